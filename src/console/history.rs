//! `vedette history`: the failovers that a daemon has seen, and the phases of one.

use super::args::{HistoryArgs, Output};
use super::source::Source;
use super::table::{Terminal, date, day};
use super::{Exit, Failure};
use crate::types::explanation::{grouped, millis, size, span};
use crate::types::history::{FailoverRecord, Reason};

pub(super) async fn run(args: &HistoryArgs, terminal: &mut Terminal) -> Result<Exit, Failure> {
    let mut source = Source::new(&args.connect)?;
    let group = args.group.as_deref();
    let Some(mut records) = source.history(group).await? else {
        let text = "this Sentinel keeps no history; its log has the events +switch-master and +failover-end";
        return Err(Failure::Refused(text.to_owned()));
    };
    if let Some(group) = group.filter(|_| records.is_empty()) {
        // An unknown group is an error, and not an empty list.
        source.explain_one(group).await?;
    }
    if let Some(epoch) = args.epoch {
        records.retain(|record| record.epoch == epoch);
        if records.is_empty() {
            return Err(Failure::Usage(format!(
                "no failover of '{}' has epoch {epoch}",
                group.unwrap_or_default()
            )));
        }
    }
    match args.output {
        Output::Json => terminal.json(&records)?,
        Output::Text if args.epoch.is_some() => {
            for record in &records {
                phases(record, terminal)?;
            }
        }
        Output::Text => list(&records, group.is_none(), terminal)?,
    }
    Ok(Exit::Done)
}

/// The day and length of a failover, for the list of groups.
pub(super) fn summary(record: &FailoverRecord) -> String {
    match (&record.result, record.without_primary_us) {
        (None, _) if record.epoch == 0 => "waits".to_owned(),
        (None, _) => "runs".to_owned(),
        (Some(_), Some(without)) if without < 1_000_000 => {
            format!("{:6}  {}", day(record.started_at), millis(without))
        }
        (Some(_), Some(without)) => format!("{:6}  {}", day(record.started_at), span(without / 1000)),
        (Some(result), None) => format!("{:6}  {}", day(record.started_at), result.replace('_', " ")),
    }
}

/// The old and the new primary. If they are on different hosts, the ports are left out.
fn primaries(record: &FailoverRecord) -> [String; 2] {
    let host = |address: &str| address.rsplit_once(':').map_or(address, |(host, _)| host).to_owned();
    match &record.to {
        Some(to) if host(to) != host(&record.from) => [host(&record.from), host(to)],
        Some(to) => [record.from.clone(), to.clone()],
        None => [record.from.clone(), "-".to_owned()],
    }
}

fn cause(record: &FailoverRecord) -> &'static str {
    match record.reason {
        Reason::PrimaryDown => "primary down",
        Reason::Requested => "requested",
        Reason::Unknown => "unknown",
    }
}

/// Who requested it.
fn asked(record: &FailoverRecord) -> Option<String> {
    let requested = record.requested.as_ref().filter(|requested| !requested.by.is_empty())?;
    Some(format!("by {}", requested.by))
}

fn list(records: &[FailoverRecord], with_group: bool, terminal: &mut Terminal) -> Result<(), Failure> {
    if records.is_empty() {
        terminal.line("This daemon has seen no failover.")?;
        return Ok(());
    }
    let head = ["EPOCH", "WHEN", "FROM", "TO", "NO PRIMARY", if with_group { "GROUP" } else { "REASON" }];
    let row = |record: &FailoverRecord| {
        let reason = match (&record.result, record.reason) {
            (Some(result), _) if result != "switched" => result.replace('_', " "),
            _ => asked(record).unwrap_or_else(|| cause(record).to_owned()),
        };
        let [from, to] = primaries(record);
        vec![
            format!("{:>5}", record.epoch),
            date(record.started_at),
            from,
            to,
            record.without_primary_us.map_or_else(|| "-".to_owned(), millis),
            if with_group { record.group.clone() } else { reason },
        ]
    };
    let rows: Vec<_> =
        std::iter::once(head.map(str::to_owned).to_vec()).chain(records.iter().map(row)).collect();
    terminal.columns(&rows, &[4])?;
    Ok(())
}

/// The phases of one failover. "Copy as text" on the web page gives the same text.
fn phases(record: &FailoverRecord, terminal: &mut Terminal) -> Result<(), Failure> {
    let to = record.to.as_deref().unwrap_or("no replica");
    terminal.line(&format!("{}, {}: {} -> {to}", record.group, date(record.started_at), record.from))?;
    let result = record.result.as_deref().unwrap_or("still runs").replace('_', " ");
    let without = record
        .without_primary_us
        .map_or_else(String::new, |us| format!(", {} without a primary", millis(us)));
    let behind =
        record.behind.map_or_else(String::new, |behind| format!(", replica {} behind", size(behind)));
    terminal.line(&format!("{result}{without}{behind}"))?;
    let why = record.requested.as_ref().map_or("", |requested| requested.why.as_str());
    let who = asked(record).unwrap_or_else(|| cause(record).to_owned());
    terminal.paragraph("", &[who.as_str(), why].join(if why.is_empty() { "" } else { ": " }))?;
    terminal.line("")?;
    let tenths = |us: u64| format!("{}.{}", grouped(us / 1000), us % 1000 / 100);
    let head = ["  PHASE", "AT MS", "TOOK MS", "DETAIL"].map(str::to_owned).to_vec();
    let rows = record.steps.iter().map(|step| {
        let took = step.took_us.map_or_else(|| "...".to_owned(), tenths);
        vec![format!("  {}", step.phase.name()), tenths(step.at_us), took, step.detail.clone()]
    });
    terminal.columns(&std::iter::once(head).chain(rows).collect::<Vec<_>>(), &[1, 2])?;
    Ok(())
}
