//! `vedette status` and `vedette doctor` when the address is that of a node of a Redis Cluster.

mod checks;

use serde::Serialize;

use self::checks::{Checks, Coverage, ranges};
use super::args::{ConnectArgs, DoctorArgs, Output, StatusArgs, TIMEOUT};
use super::table::Terminal;
use super::{Exit, Failure, doctor};
use crate::link::client::{Error, Refusal};
use crate::link::cluster::survey::{Survey, shown};
use crate::protocol::cluster::{Node, SLOTS};
use crate::types::explanation::{Finding, Severity, Tone, shell_word};

/// The output of `vedette status --output json`. Sets of slots are texts such as `0-5460,6000`.
#[derive(Serialize)]
struct Status {
    served: String,
    down: String,
    unknown: String,
    uncovered: String,
    nodes: Vec<Member>,
    findings: Vec<Finding>,
}

/// A node. What only the node itself knows is `None` if it doesn't answer.
#[derive(Serialize)]
struct Member {
    id: String,
    address: String,
    hostname: Option<String>,
    /// Replicas: the id of the primary.
    primary: Option<String>,
    slots: String,
    state: &'static str,
    keys: Option<u64>,
}

/// Asks all nodes. `refusal` is the error for a server that is not in cluster mode.
async fn examine(connect: &ConnectArgs, refusal: Failure) -> Result<(Survey, Vec<Finding>), Failure> {
    let first = connect.address()?;
    let login = connect.cluster_login()?;
    let survey = Survey::take(&login, &first, TIMEOUT).await.map_err(|error| match error {
        Error::Refused(kind, text)
            if kind == Refusal::UnknownCommand || text.contains("support disabled") =>
        {
            refusal
        }
        Error::Refused(kind, text) if kind.is_about_login() => Failure::NoAnswer(format!(
            "{} refuses: {text} (the data nodes' login: --node-user, --node-pass-file)",
            shown(&first)
        )),
        Error::Refused(_, text) => Failure::NoAnswer(format!("{} refuses: {text}", shown(&first))),
        Error::Silent(error) => Failure::NoAnswer(format!("{} does not answer: {error}", shown(&first))),
    })?;
    let mut cli = "redis-cli".to_owned();
    if let Some(user) = &login.user {
        cli += &format!(" --user {}", shell_word(user));
    }
    if login.tls.is_some() {
        cli += " --tls";
        cli.extend(
            connect
                .tls_files()
                .iter()
                .map(|(option, path)| format!(" {option} {}", shell_word(&path.to_string_lossy()))),
        );
    }
    let findings = Checks::run(&survey, &shown(&first), &cli);
    Ok((survey, findings))
}

fn failures(findings: &[Finding]) -> usize {
    findings.iter().filter(|finding| finding.severity == Severity::Fails).count()
}

fn exit(findings: &[Finding]) -> Exit {
    if failures(findings) > 0 { Exit::Found } else { Exit::Done }
}

pub(super) async fn doctor(
    args: &DoctorArgs,
    refusal: Failure,
    terminal: &mut Terminal,
) -> Result<Exit, Failure> {
    let (survey, findings) = examine(&args.connect, refusal).await?;
    match args.output {
        Output::Json => terminal.json(&findings)?,
        Output::Text => {
            for finding in &findings {
                doctor::print_finding(finding, "", terminal)?;
            }
            let (fails, answers, nodes) = (failures(&findings), survey.answers.len(), survey.nodes.len());
            terminal.line(&format!(
                "{answers} of {nodes} nodes answer: {fails} fail, {} advice",
                findings.len() - fails
            ))?;
        }
    }
    Ok(exit(&findings))
}

pub(super) async fn status(
    args: &StatusArgs,
    refusal: Failure,
    terminal: &mut Terminal,
) -> Result<Exit, Failure> {
    let (survey, findings) = examine(&args.connect, refusal).await?;
    let (coverage, nodes, exit) = (Coverage::of(&survey), in_order(&survey), exit(&findings));
    if args.output == Output::Json {
        let [served, down, unknown, uncovered] =
            [coverage.served, coverage.down, coverage.unknown, coverage.uncovered]
                .map(|slots| slots.to_string());
        let nodes = nodes.into_iter().map(|node| member(&survey, node)).collect();
        terminal.json(&Status { served, down, unknown, uncovered, nodes, findings })?;
        return Ok(exit);
    }
    let refused = coverage.down.len() + coverage.uncovered.len() + coverage.read_only.len();
    let (tone, can_write) = match (refused, coverage.unknown.len()) {
        (0, 0) => (Tone::Plain, format!("yes, to all {SLOTS} slots")),
        (0, unknown) => (Tone::Warning, format!("unknown for {unknown} of {SLOTS} slots")),
        (lost, 0) => (Tone::Failure, format!("no, not to {lost} of {SLOTS} slots")),
        (lost, unknown) => {
            (Tone::Failure, format!("no, not to {lost} of {SLOTS} slots; unknown for {unknown}"))
        }
    };
    terminal.toned(tone, &format!("Clients can write   {can_write}"))?;
    let (shards, answers) = (survey.owners().count(), survey.answers.len());
    terminal
        .line(&format!("Redis Cluster       shards: {shards}; {answers} of {} nodes answer", nodes.len()))?;
    let mut titles: Vec<String> = Vec::new();
    for title in findings.iter().map(|finding| finding.title.to_lowercase()) {
        if !titles.contains(&title) {
            titles.push(title);
        }
    }
    let advice = if titles.is_empty() {
        "do nothing".to_owned()
    } else {
        format!("run vedette doctor: {}", titles.join("; "))
    };
    terminal.paragraph("You should          ", &advice)?;
    let mut rows = vec![["  ROLE", "NODE", "STATE", "KEYS", "SLOTS"].map(str::to_owned).to_vec()];
    for node in nodes {
        let Member { address, state, keys, .. } = member(&survey, node);
        let role = if node.primary.is_some() { "  replica" } else { "  primary" };
        let keys = keys.map_or_else(|| "?".to_owned(), |keys| keys.to_string());
        rows.push(vec![role.to_owned(), address, state.to_owned(), keys, ranges(&node.slots)]);
    }
    terminal.line("")?;
    terminal.columns(&rows, &[3])?;
    Ok(exit)
}

/// By the first slot of the shard, and the primary before its replicas.
fn in_order(survey: &Survey) -> Vec<&Node> {
    let mut nodes: Vec<&Node> = survey.nodes.values().collect();
    nodes.sort_by_cached_key(|node| {
        let primary = node.primary.as_ref().unwrap_or(&node.id);
        let first = survey.nodes.get(primary).and_then(|primary| primary.slots.iter().next());
        (first.unwrap_or(SLOTS), primary.clone(), node.primary.is_some(), survey.address(node))
    });
    nodes
}

fn member(survey: &Survey, node: &Node) -> Member {
    let answer = survey.answers.get(&node.id);
    let state = match answer {
        None if survey.has_failed(node) => "failed",
        None => "unknown",
        Some(answer) if node.primary.is_some() && answer.is_linked => "linked",
        Some(_) if node.primary.is_some() => "unlinked",
        Some(answer) if answer.serves => "ok",
        Some(_) => "refusing",
    };
    Member {
        id: node.id.clone(),
        address: shown(&survey.address(node)),
        hostname: node.hostname.clone(),
        primary: node.primary.clone(),
        slots: node.slots.to_string(),
        state,
        keys: answer.map(|answer| answer.keys),
    }
}
