//! `vedette doctor`: what would make a failover fail, or cost data.

use std::collections::BTreeSet;

use super::args::{DoctorArgs, Output};
use super::source::Source;
use super::table::Terminal;
use super::{Exit, Failure, cluster, daemons, nodes};
use crate::types::explanation::{Checkup, Explanation, Finding, Severity, Tone};

/// The kubectl plugin passes its options in this environment variable.
pub(super) const KUBECTL: &str = "VEDETTE_KUBECTL";

pub(super) async fn run(args: &DoctorArgs, terminal: &mut Terminal) -> Result<Exit, Failure> {
    let mut explanations = Source::new(&args.connect)?.explain(args.group.as_deref()).await?;
    let compared = daemons::compare(&mut explanations, &args.connect).await?;
    let missing = if args.group.is_none() { compared.missing_groups(&explanations) } else { Vec::new() };
    let mut gaps = Vec::new();
    for explanation in &mut explanations {
        let of_nodes = nodes::check(explanation, args).await?;
        gaps.extend(not_checked(explanation, of_nodes, &compared.silent));
    }
    let mut of_resources = Vec::new();
    if let Some(options) = args.kubectl.clone().or_else(|| std::env::var(KUBECTL).ok()) {
        cluster::check(&mut explanations, &options)?;
        of_resources = cluster::check_resources(args.group.as_deref(), &options);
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

/// What wasn't checked in a group. The JSON output is a list of findings, so this has the form of one.
fn not_checked(explanation: &Explanation, of_nodes: Vec<String>, silent: &[String]) -> Option<Finding> {
    let facts = &explanation.facts;
    let own = facts.skipped_checks().into_iter().map(|name| format!("the check '{name}'"));
    let silent = silent.iter().filter(|at| facts.daemons.iter().any(|daemon| daemon.address == **at));
    let all: Vec<String> = own.chain(of_nodes).chain(silent.map(|at| format!("the daemon {at}"))).collect();
    (!all.is_empty()).then(|| Finding {
        group: facts.group.clone(),
        check: "not-checked".to_owned(),
        severity: Severity::Advice,
        title: "Not everything was checked".to_owned(),
        why: format!("Left out: {}.", all.join(", ")),
        remedy: "For the settings of the data nodes, add --node-user or --node-pass-file. Other checks lack data for now."
            .to_owned(),
        command: String::new(),
        short: String::new(),
    })
}

fn print(
    checkups: &[Checkup],
    findings: &[&Finding],
    gaps: &[Finding],
    fails: usize,
    with_nodes: bool,
    terminal: &mut Terminal,
) -> Result<(), Failure> {
    let mut rest = findings;
    while let Some((first, others)) = rest.split_first() {
        // The same advice for many groups or nodes is printed once.
        let same =
            others.iter().take_while(|other| other.check == first.check && other.severity == first.severity);
        let same = if first.severity == Severity::Advice { same.count() } else { 0 };
        let groups: BTreeSet<&str> = rest.iter().take(same + 1).map(|one| one.group.as_str()).collect();
        let more = match groups.len() - 1 {
            0 => String::new(),
            1 => " and 1 more group".to_owned(),
            more => format!(" and {more} more groups"),
        };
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
    let advice = findings.len() - fails;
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
