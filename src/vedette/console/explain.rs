//! `vedette explain`: which replica would be promoted and why, why the others would not, and what helps.

use super::args::{ExplainArgs, Output};
use super::source::Source;
use super::table::Terminal;
use super::{Exit, Failure, doctor, status};
use crate::types::explanation::{Explanation, Lost, Obstacle, Preference, Replica, Writes, size, span};

pub(super) async fn run(args: &ExplainArgs, terminal: &mut Terminal) -> Result<Exit, Failure> {
    let lost = args.without.as_deref().map(Lost::parse).transpose().map_err(Failure::Usage)?;
    let explanation = Source::new(&args.connect)?.explain_one(&args.group).await?;
    if let Some(lost) = lost {
        explanation.facts.check_member(&lost).map_err(Failure::Usage)?;
        let aftermath = explanation.facts.without(&lost);
        match args.output {
            Output::Json => terminal.json(&aftermath)?,
            Output::Text => terminal.paragraph("", &aftermath.text)?,
        }
        return Ok(if aftermath.promoted.is_some() { Exit::Done } else { Exit::Found });
    }
    match args.output {
        Output::Json => terminal.json(&explanation)?,
        Output::Text => print(&explanation, terminal)?,
    }
    Ok(status::exit(explanation.status))
}

fn print(explanation: &Explanation, terminal: &mut Terminal) -> Result<(), Failure> {
    terminal.explanation(explanation)?;
    let replicas = &explanation.facts.replicas;
    if !replicas.is_empty() {
        terminal.line("")?;
        let head = ["  REPLICA", "BEHIND", "IF THE PRIMARY FAILS"].map(str::to_owned).to_vec();
        let mut number = 0;
        let row = |replica: &Replica| {
            number += usize::from(replica.obstacle.is_none());
            let behind = replica.behind.map_or_else(|| "?".to_owned(), size);
            let parked = if explanation.facts.is_parked(&replica.node.address) { "parked; " } else { "" };
            let reason = format!("{parked}{}", reason(explanation, replica, number));
            vec![format!("  {}", replica.node.address), behind, reason]
        };
        let rows: Vec<_> = std::iter::once(head).chain(replicas.iter().map(row)).collect();
        terminal.columns(&rows, &[])?;
    }
    let lacks_primary = explanation.facts.writes.lacks_primary();
    if let Some(refusal) = explanation.facts.strict_refusal().filter(|_| lacks_primary) {
        terminal.line("")?;
        terminal.paragraph("", refusal)?;
    }
    for finding in explanation.checkup.findings.iter().filter(|finding| finding.is_about_promises()) {
        terminal.line("")?;
        doctor::print_finding(finding, "", terminal)?;
    }
    for refusal in &explanation.facts.refusals {
        terminal.line("")?;
        terminal.paragraph("", &refusal.text(explanation.facts.now))?;
    }
    for (index, remedy) in explanation.remedies.iter().enumerate() {
        if index == 0 {
            terminal.line("")?;
            terminal.line("What you can do, best first:")?;
        }
        terminal.paragraph(&format!("  {}. ", index + 1), &remedy.text)?;
        terminal.commands(7, &remedy.command)?;
        terminal.paragraph("     ", &format!("{}.", remedy.loss))?;
    }
    Ok(())
}

/// Why a replica has its rank in the order of promotion, or why it can't be promoted.
fn reason(explanation: &Explanation, replica: &Replica, number: usize) -> String {
    let since = |since: u64| span(explanation.facts.now.saturating_sub(since));
    if let Some(why) = explanation.facts.why_uncounted(replica).filter(|_| !replica.node.down) {
        return format!("not promoted: it {why}");
    }
    if replica.obstacle.is_none() && explanation.facts.strict_refusal().is_some() {
        return "not promoted until more data nodes count".to_owned();
    }
    let Some(obstacle) = &replica.obstacle else {
        let place = match number {
            1 => "promoted first",
            2 => "promoted second",
            _ => "promoted after these",
        };
        let why = match replica.preferred {
            None => return place.to_owned(),
            Some(Preference::Followed) => "the old primary follows it already",
            Some(Preference::Role) => "it is a replica, the next one is not",
            Some(Preference::Data) => "it has its data, the next one doesn't",
            Some(Preference::Priority) => "its priority number is lower",
            Some(Preference::Offset) => "same priority, more data",
            Some(Preference::RunId) => "same priority and data, smaller run id",
        };
        return format!("{place}: {why}");
    };
    match obstacle {
        Obstacle::Down { since: Some(at) } => format!("not promoted: down for {}", since(*at)),
        Obstacle::Down { since: None } => "not promoted: down".to_owned(),
        Obstacle::Disconnected => "not promoted: this daemon has no connection to it".to_owned(),
        Obstacle::Silent => "not promoted: its last report is too old".to_owned(),
        Obstacle::PriorityZero => "replica-priority is 0: never promote it".to_owned(),
        Obstacle::LinkBroken { before_ms, allowed_ms } => {
            let when = if matches!(explanation.facts.writes, Writes::Down { .. }) {
                " before the primary failed"
            } else {
                ""
            };
            format!("link broke {}{when}; the limit is {}", span(*before_ms), span(*allowed_ms))
        }
        Obstacle::Synchronizing => "not promoted: it is copying the primary's data".to_owned(),
        Obstacle::LacksData => "not promoted: it doesn't have the primary's data".to_owned(),
        Obstacle::OtherGroup { because } => format!("not promoted: it belongs to another group; {because}"),
    }
}
