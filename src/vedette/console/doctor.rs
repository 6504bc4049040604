//! `vedette doctor`: what would make a failover fail, or cost data.

use std::collections::BTreeSet;

use super::args::{DoctorArgs, Output};
use super::gaps::{self, Gap, Reason};
use super::source::Source;
use super::table::Terminal;
use super::votes::Votes;
use super::{Exit, Failure, cluster, daemons, nodes};
use crate::types::explanation::{Checkup, Explanation, Facts, Finding, Severity, Tone};

/// The kubectl plugin passes its options in this environment variable.
pub(super) const KUBECTL: &str = "VEDETTE_KUBECTL";

pub(super) async fn run(args: &DoctorArgs, terminal: &mut Terminal) -> Result<Exit, Failure> {
    let mut explanations = Source::new(&args.connect)?.explain(args.group.as_deref()).await?;
    let compared = daemons::compare(&mut explanations, &args.connect).await?;
    let missing = if args.group.is_none() { compared.missing_groups(&explanations) } else { Vec::new() };
    let votes = Votes::read(&explanations, &compared.silent, &args.connect).await?;
    let mut gaps = Vec::new();
    for explanation in &mut explanations {
        let mut skipped = nodes::check(explanation, &args.connect).await?;
        skipped.extend(votes.check(explanation));
        gaps.extend(not_checked(explanation, skipped, &compared.silent));
    }
    let mut of_resources = Vec::new();
    if let Some(options) = args.kubectl.clone().or_else(|| std::env::var(KUBECTL).ok()) {
        cluster::check(&mut explanations, &options)?;
        of_resources = cluster::check_resources(args.group.as_deref(), &options);
    }
    if args.output == Output::Text {
        print_note_on_marks(&explanations, terminal)?;
    }
    let checkups: Vec<Checkup> = explanations.into_iter().map(|explanation| explanation.checkup).collect();
    let mut findings: Vec<&Finding> =
        checkups.iter().flat_map(|checkup| &checkup.findings).chain(&of_resources).chain(&missing).collect();
    findings.sort_by_key(|finding| (finding.severity, finding.check.clone(), finding.group.clone()));
    let fails = findings.iter().filter(|finding| finding.severity == Severity::Fails).count();
    match args.output {
        Output::Json => terminal.json(&findings.iter().copied().chain(&gaps).collect::<Vec<_>>())?,
        Output::Text => print(&checkups, &findings, &gaps, fails, args.connect.has_node_login(), terminal)?,
    }
    Ok(if fails > 0 { Exit::Found } else { Exit::Done })
}

/// Whether the group's AOFs contain marks.
fn has_marked_files(facts: &Facts) -> bool {
    let mut nodes = std::iter::once(&facts.primary).chain(facts.replicas.iter().map(|replica| &replica.node));
    facts.access.has_marks && nodes.any(|node| node.server.appends == Some(true))
}

/// This is a note and not a finding, because it applies to healthy groups, and nothing needs to be fixed.
fn print_note_on_marks(explanations: &[Explanation], terminal: &mut Terminal) -> Result<(), Failure> {
    let mut marked = explanations.iter().map(|one| &one.facts).filter(|facts| has_marked_files(facts));
    let Some(first) = marked.next() else { return Ok(()) };
    let more = more_groups(marked.count());
    let turn_off = if first.primary.server.is_of_operator() {
        "set vedette.dev/marks to \"no\" in spec.service.annotations of the RedisGroup".to_owned()
    } else if first.access.kubernetes.as_ref().is_some_and(|names| names.service.is_some()) {
        "annotate the Service with vedette.dev/marks=no".to_owned()
    } else {
        format!("restart each daemon with 'vedette marks {} no' in its file", first.group)
    };
    let text = format!(
        "{}{more}: The AOFs contain marks, so a server won't start if rename-command renames or removes FUNCTION. \
         Restrict it by ACLs instead, or remove the marks first: {turn_off}, wait until FUNCTION LIST shows no \
         vedette_mark, and let BGREWRITEAOF finish on every server.",
        first.group
    );
    terminal.paragraph("note    ", &text)?;
    Ok(())
}

/// The words that follow the name of the first group.
fn more_groups(count: usize) -> String {
    match count {
        0 => String::new(),
        1 => " and 1 more group".to_owned(),
        more => format!(" and {more} more groups"),
    }
}

/// What wasn't checked in a group. `silent` are the daemons whose views couldn't be compared.
fn not_checked(explanation: &mut Explanation, mut skipped: Vec<Gap>, silent: &[String]) -> Option<Finding> {
    let Explanation { facts, checkup, .. } = explanation;
    let silent = silent.iter().filter(|at| facts.daemons.iter().any(|daemon| daemon.address == **at));
    skipped.extend(silent.map(|at| Gap { check: "views", at: at.clone(), reason: Reason::NoAnswer }));
    let mut without_data = facts.skipped_checks();
    let count = without_data.len();
    without_data.retain(|check| !nodes::has_answered(check, facts, &skipped));
    checkup.not_checked = checkup.not_checked.saturating_sub(count - without_data.len());
    gaps::report(facts, &without_data, &skipped)
}

fn print(
    checkups: &[Checkup],
    findings: &[&Finding],
    gaps: &[Finding],
    fails: usize,
    with_nodes: bool,
    terminal: &mut Terminal,
) -> Result<(), Failure> {
    let mut sorted = findings.to_vec();
    sorted.sort_by_key(|finding| (finding.severity, finding.check.clone(), finding.title.clone()));
    let (mut rest, mut advice) = (sorted.as_slice(), 0);
    while let Some((first, others)) = rest.split_first() {
        // The same advice for many groups or nodes is printed once, and counts once.
        let same = others.iter().take_while(|other| other.check == first.check && other.title == first.title);
        advice += usize::from(first.severity == Severity::Advice);
        let same = if first.severity == Severity::Advice { same.count() } else { 0 };
        let groups: BTreeSet<&str> = rest.iter().take(same + 1).map(|one| one.group.as_str()).collect();
        let more = more_groups(groups.len() - 1);
        print_finding(first, &more, terminal)?;
        rest = others.get(same..).unwrap_or_default();
    }
    if let Some((first, others)) = gaps.split_first() {
        terminal.paragraph("", &format!("{}: {}", first.group, first.why))?;
        if !others.is_empty() {
            terminal.line("--output json names what was left out in the other groups.")?;
        }
    }
    let all =
        findings.len() + checkups.iter().map(|checkup| checkup.passed + checkup.not_checked).sum::<usize>();
    let not_checked: usize = checkups.iter().map(|checkup| checkup.not_checked).sum();
    let groups =
        if checkups.len() == 1 { "1 group".to_owned() } else { format!("{} groups", checkups.len()) };
    let how = if with_nodes || not_checked == 0 { "" } else { " (--node-user)" };
    terminal.line(&format!(
        "{groups}, {all} checks: {fails} fail, {advice} advice, {not_checked} not checked{how}"
    ))?;
    Ok(())
}

/// `more` follows the name of the group.
pub(super) fn print_finding(finding: &Finding, more: &str, terminal: &mut Terminal) -> Result<(), Failure> {
    let (word, tone) = match finding.severity {
        Severity::Fails => ("FAILS", Tone::Warning),
        Severity::Advice => ("advice", Tone::Plain),
    };
    terminal.toned(tone, &format!("{word:8}{}{more}: {}", finding.group, finding.title))?;
    let row = |label: &str, text: &str| vec!["      ".to_owned(), label.to_owned(), text.to_owned()];
    terminal.columns(&[row("why", &finding.why), row("what to do", &finding.remedy)], &[])?;
    terminal.commands(8, &finding.command)?;
    Ok(())
}
