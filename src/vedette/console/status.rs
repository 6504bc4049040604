//! `vedette status`: the answers for all groups, or everything about one.

use std::collections::BTreeMap;

use super::args::{Output, StatusArgs};
use super::source::Source;
use super::table::{Terminal, sentence};
use super::{Exit, Failure, history};
use crate::types::explanation::{
    BackupStatus, Explanation, Facts, Fleet, GroupDetails, Obstacle, Row, Status, rfc3339, shell_word,
    short_span, size,
};
use crate::types::history::{CHECK as HISTORY_CHECK, FailoverRecord};

/// Groups that are listed without `--all`, unless more need attention.
const LISTED: usize = 10;
/// Only the newest gaps of a continuous backup are listed.
const LISTED_GAPS: usize = 3;

pub(super) async fn run(args: &StatusArgs, terminal: &mut Terminal) -> Result<Exit, Failure> {
    let mut source = Source::new(&args.connect)?;
    if let Some(name) = &args.group {
        let details = source.details_of(name).await?;
        match args.output {
            Output::Json => terminal.json(&details)?,
            Output::Text => one(&details, terminal)?,
        }
        return Ok(exit(details.explanation.status));
    }
    let details = source.details(None).await?;
    if args.output == Output::Json {
        terminal.json(&details)?;
    }
    let explanations: Vec<Explanation> = details.into_iter().map(|details| details.explanation).collect();
    if args.output == Output::Text {
        let records = source.failovers(None).await?;
        all(&explanations, records.as_deref(), args.all, source.is_genuine, terminal)?;
    }
    let worst =
        explanations.iter().map(|explanation| exit(explanation.status)).find(|exit| *exit != Exit::Done);
    Ok(worst.unwrap_or(Exit::Done))
}

pub(super) const fn exit(status: Status) -> Exit {
    if status.needs_attention() { Exit::Found } else { Exit::Done }
}

fn all(
    explanations: &[Explanation],
    records: Option<&[FailoverRecord]>,
    whole: bool,
    is_sentinel: bool,
    terminal: &mut Terminal,
) -> Result<(), Failure> {
    let now = explanations.first().map_or(0, |explanation| explanation.facts.now);
    let mut rows: Vec<Row> = explanations.iter().map(Explanation::row).collect();
    rows.sort_by_key(|row| (!row.status.needs_attention(), row.group.clone()));
    let ready: BTreeMap<&str, usize> =
        explanations.iter().map(|one| (one.facts.group.as_str(), ready(&one.facts))).collect();
    let fleet = Fleet::new(&rows);
    terminal.answers([&fleet.can_write, &fleet.doing, &fleet.advice], now)?;
    if rows.is_empty() {
        return Ok(());
    }
    let urgent = rows.iter().filter(|row| row.status.needs_attention()).count();
    let shown = if whole { rows.len() } else { urgent.max(LISTED) };
    let head = ["  GROUP", "PRIMARY", "FOR", "REPLICAS", "LAST FAILOVER"].map(str::to_owned).to_vec();
    let mut findings = explanations.iter().flat_map(|explanation| &explanation.checkup.findings);
    let is_complete = findings.all(|finding| finding.check != HISTORY_CHECK);
    let line = |row: &Row| {
        let mark = if row.status.needs_attention() { "!" } else { " " };
        let age = row.since.filter(|_| row.writable).map(|since| short_span(now.saturating_sub(since)));
        let fit = ready.get(row.group.as_str()).unwrap_or(&0);
        let last = match records {
            None => "?".to_owned(),
            Some(records) => {
                let last = records.iter().find(|record| record.group == row.group);
                last.map_or_else(|| if is_complete { "-" } else { "?" }.to_owned(), history::summary)
            }
        };
        vec![
            format!("{mark} {}", row.group),
            row.primary.clone(),
            age.unwrap_or_else(|| "-".to_owned()),
            format!("{fit} of {}", row.nodes.len()),
            last,
        ]
    };
    terminal.line("")?;
    terminal
        .columns(&std::iter::once(head).chain(rows.iter().take(shown).map(line)).collect::<Vec<_>>(), &[])?;
    for row in rows.iter().take(shown) {
        if let Some(protection) = &row.protection {
            terminal.paragraph("  ", &format!("Strict mode of {}: {}", row.group, protection.text))?;
        }
    }
    if rows.len() > shown {
        terminal.line(&format!("  ... {} more without a problem; --all shows them", rows.len() - shown))?;
    }
    if let Some(row) = rows.iter().find(|row| row.is_unconfirmed()) {
        let text = if is_sentinel {
            "redis-sentinel doesn't tell whether the next primary would accept writes. 'vedette doctor' does, with a \
             login for the data nodes."
                .to_owned()
        } else {
            let group = shell_word(&row.group);
            format!("'vedette status {group}' says why a failover is not confirmed.")
        };
        terminal.paragraph("  ", &text)?;
    }
    Ok(())
}

/// The replicas that can be promoted. While the primary works, they must also have a link to it.
fn ready(facts: &Facts) -> usize {
    facts.fit().filter(|replica| replica.linked || !facts.writes.has_primary()).count()
}

fn one(details: &GroupDetails, terminal: &mut Terminal) -> Result<(), Failure> {
    let explanation = &details.explanation;
    let facts = &explanation.facts;
    terminal.explanation(explanation)?;
    terminal.line("")?;
    let primary = &facts.primary;
    let rate = primary.server.input_rate.map_or_else(String::new, |rate| format!("{}/s", size(rate)));
    let state = if primary.down { "down".to_owned() } else { rate };
    let version = |text: &Option<String>| text.clone().unwrap_or_default();
    let mut rows = vec![vec![
        "  primary".to_owned(),
        primary.address.clone(),
        state,
        version(&primary.server.version),
        String::new(),
    ]];
    for (index, replica) in facts.replicas.iter().enumerate() {
        let behind = match replica.behind {
            _ if facts.writes.has_primary() && (!replica.linked || replica.node.down) => "no link".to_owned(),
            Some(behind) => format!("{} behind", size(behind)),
            None => "?".to_owned(),
        };
        let remark = match &replica.obstacle {
            _ if facts.is_parked(&replica.node.address) => "parked",
            None if facts.strict_refusal().is_some() => "",
            None if index == 0 => "promoted first",
            None => "",
            Some(Obstacle::Down { .. }) => "down",
            Some(_) => "can't be promoted",
        };
        rows.push(vec![
            "  replica".to_owned(),
            replica.node.address.clone(),
            behind,
            version(&replica.node.server.version),
            remark.to_owned(),
        ]);
    }
    for (index, daemon) in facts.daemons.iter().enumerate() {
        let ping = daemon
            .ping_us
            .map_or_else(String::new, |us| format!("ping {}.{} ms", us / 1000, us % 1000 / 100));
        let state = if daemon.down { "down".to_owned() } else { ping };
        let own = if index == 0 { "answered this" } else { "" };
        rows.push(vec!["  daemon".to_owned(), daemon.address.clone(), state, own.to_owned(), String::new()]);
    }
    terminal.columns(&rows, &[])?;
    if let Some(backup) = &details.backup {
        backups(backup, terminal)?;
    }
    if !explanation.remedies.is_empty() {
        terminal.line("")?;
        terminal.line(&format!("vedette explain {} says why, and what helps.", shell_word(&facts.group)))?;
    }
    let note = sentence(&explanation.note, facts.now);
    if explanation.status == Status::AtRisk && !note.is_empty() {
        terminal.line("")?;
        terminal.line(&note)?;
    }
    Ok(())
}

fn backups(backup: &BackupStatus, terminal: &mut Terminal) -> Result<(), Failure> {
    const INDENT: &str = "           ";
    terminal.paragraph("  backup   ", &backup.text)?;
    if let Some(snapshot) = &backup.snapshot {
        terminal.paragraph(INDENT, &format!("{} in {}", snapshot.summary.name, snapshot.store))?;
    }
    for failure in &backup.failures {
        terminal.paragraph(INDENT, &failure.text())?;
    }
    for follower in &backup.followers {
        terminal.paragraph("  stream   ", &follower.text)?;
        if let Some(error) = &follower.error {
            terminal.paragraph(INDENT, &format!("its last error: {error}"))?;
        }
        let Some(all) = &follower.restorable else { continue };
        terminal
            .paragraph(INDENT, &format!("{} can restore {}", follower.store, follower.restorable_text))?;
        for gap in &all.gaps[all.gaps.len().saturating_sub(LISTED_GAPS)..] {
            let remark = if gap.has_writes { "; --before and --position work in it" } else { "" };
            let (from, to) = (rfc3339(gap.from_ms), rfc3339(gap.to_ms));
            terminal.paragraph(INDENT, &format!("gap from {from} to {to}{remark}"))?;
        }
        terminal.commands(INDENT.len(), &follower.restore_command)?;
    }
    Ok(())
}
