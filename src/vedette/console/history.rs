//! `vedette history`: the failovers that a daemon has seen, and the phases of one.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;

use super::args::{HistoryArgs, Output};
use super::source::Source;
use super::table::{Terminal, date, day};
use super::{Exit, Failure};
use crate::agent::options::address;
use crate::types::explanation::{Explanation, grouped, millis, size, span};
use crate::types::history::{CHECK, FailoverRecord, PROMISES_VOID, Reason, WRITES_DISCARDED};
use crate::types::rescue::Discarded;

/// Limit for the number of other daemons that are asked for their records.
const MOST_DAEMONS: usize = 32;
/// Timeout for the records of another daemon. Its address may be valid only inside of a cluster.
const LEADER_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) async fn run(args: &HistoryArgs, terminal: &mut Terminal) -> Result<Exit, Failure> {
    let mut source = Source::new(&args.connect)?;
    let group = args.group.as_deref();
    // Asked first: a history that is complete by now has all its records in the next reply.
    let explained = source.explain(group).await;
    let Some(mut records) = source.history(group).await? else {
        let text = "this Sentinel keeps no history; its log has the events +switch-master and +failover-end";
        return Err(Failure::Refused(text.to_owned()));
    };
    let explanations = match explained {
        // An unknown group is an error, and not an empty list. A removed group still has its records.
        Err(failure) if records.is_empty() => return Err(failure),
        explained => explained.unwrap_or_default(),
    };
    let mut findings = explanations.iter().flat_map(|explanation| &explanation.checkup.findings);
    let incomplete = findings.find(|finding| finding.check == CHECK);
    let incomplete =
        incomplete.map(|finding| Failure::Refused(format!("{} {}", finding.why, finding.remedy)));
    records.retain(|record| args.epoch.is_none_or(|epoch| record.epoch == epoch));
    if records.is_empty() {
        if let Some(failure) = incomplete {
            return Err(failure);
        }
        if let (Some(group), Some(epoch)) = (group, args.epoch) {
            return Err(Failure::Usage(format!(
                "no failover of '{group}' has epoch {epoch} on {}",
                source.at
            )));
        }
    }
    ask_leaders(&mut records, &explanations, args).await;
    match args.output {
        Output::Json => terminal.json(&records)?,
        Output::Text if args.epoch.is_some() => {
            for record in &records {
                phases(record, terminal)?;
            }
        }
        Output::Text => list(&records, group.is_none(), terminal)?,
    }
    incomplete.filter(|_| args.epoch.is_none()).map_or(Ok(Exit::Done), Err)
}

/// Replaces the records of failovers that other daemons led by the records of those daemons. A record stays if its
/// leader doesn't answer. Adds what the old primaries have discarded: any daemon may have demoted them.
async fn ask_leaders(records: &mut [FailoverRecord], explanations: &[Explanation], args: &HistoryArgs) {
    let lacks_snapshot = |record: &FailoverRecord| {
        args.epoch.is_some()
            && record.is_switched()
            && record.discarded.as_ref().is_none_or(|one| one.snapshot.is_none())
    };
    let foreign = records.iter().filter(|record| record.is_led_by_another() || lacks_snapshot(record));
    let groups: BTreeSet<&str> = foreign.map(|record| record.group.as_str()).collect();
    let concerned = explanations.iter().filter(|one| groups.contains(one.facts.group.as_str()));
    let others = concerned.flat_map(|one| one.facts.daemons.iter().skip(1)).filter(|daemon| !daemon.down);
    let others: BTreeSet<&str> = others.map(|daemon| daemon.address.as_str()).collect();
    let answers = join_all(others.into_iter().take(MOST_DAEMONS).map(|at| records_of(at, args))).await;
    let all: Vec<(&str, FailoverRecord)> = answers.into_iter().flatten().flatten().collect();
    for record in records.iter_mut().filter(|record| record.is_switched()) {
        let same: Vec<_> = all.iter().filter(|(_, other)| is_same_switch(record, other)).collect();
        let elsewhere = same.iter().filter_map(|(at, other)| {
            let Discarded { bytes, snapshot } = other.discarded.clone()?;
            Some(Discarded {
                bytes,
                snapshot: snapshot.map(|arguments| format!("{arguments} (on the machine of {at})")),
            })
        });
        let discarded = record.discarded.take().into_iter().chain(elsewhere).reduce(Discarded::completed_by);
        let led = same.iter().find(|(_, other)| other.leader == FailoverRecord::OWN);
        if let Some((at, better)) = led.filter(|_| record.is_led_by_another()) {
            *record = FailoverRecord { leader: (*at).to_owned(), ..better.clone() };
        }
        record.discarded = discarded;
    }
}

/// The failovers of the daemon at this address, each with that address. `None` if it doesn't answer.
async fn records_of<'a>(at: &'a str, args: &HistoryArgs) -> Option<Vec<(&'a str, FailoverRecord)>> {
    let connect = args.connect.to(address(at).ok()?);
    let mut source = Source::new(&connect).ok()?;
    let answer = tokio::time::timeout(LEADER_TIMEOUT, source.history(args.group.as_deref())).await;
    Some(answer.ok()?.ok()??.into_iter().map(|record| (at, record)).collect())
}

/// Whether `led` is the leader's record of the promotion in `seen`. The leader may still reconfigure replicas. A
/// daemon that was down learns of a failover much later.
fn is_same_switch(seen: &FailoverRecord, led: &FailoverRecord) -> bool {
    let has_same_primary = (&seen.group, seen.epoch, &seen.to) == (&led.group, led.epoch, &led.to);
    (led.is_switched() && led.is_same(seen))
        || (has_same_primary && (led.is_switched() || led.result.is_none()))
}

/// The day and length of a failover, for the list of groups.
pub(super) fn summary(record: &FailoverRecord) -> String {
    match (&record.result, record.without_primary_us) {
        (None, _) if record.epoch == 0 => "waits".to_owned(),
        (None, _) => "runs".to_owned(),
        (Some(_), _) if record.refusal().is_some() => {
            format!("{:6}  no writes after it", day(record.started_at))
        }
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
    for record in records.iter().filter(|record| record.promises_void) {
        terminal.paragraph("", &format!("{}, epoch {}: {PROMISES_VOID}", record.group, record.epoch))?;
    }
    for record in records.iter().filter(|record| record.refusal().is_some()) {
        terminal.paragraph("", &format!("Epoch {}, {}", record.epoch, record.summary()))?;
    }
    for (record, discarded) in records.iter().filter_map(|record| Some((record, record.discarded.as_ref()?)))
    {
        let (group, when, amount) = (&record.group, date(record.started_at), discarded.amount());
        terminal.paragraph("", &format!("{group}, {when}: {} discarded {amount} of writes.", record.from))?;
    }
    let unknown =
        records.iter().filter(|record| record.reason == Reason::Unknown && !record.leader.is_empty());
    let daemons = Vec::from_iter(unknown.map(|record| record.leader.as_str()).collect::<BTreeSet<_>>());
    if !daemons.is_empty() {
        terminal
            .paragraph("", &format!("For the unknown reasons, ask {} with --at.", daemons.join(" and ")))?;
    }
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
    if let Some(discarded) = &record.discarded {
        terminal.line(&format!("{} discarded {} of writes", record.from, discarded.amount()))?;
        if let Some(arguments) = &discarded.snapshot {
            terminal.line(&format!("its snapshot: {arguments}"))?;
        }
    }
    if record.promises_void {
        terminal.line(PROMISES_VOID)?;
    }
    if record.result.as_deref() == Some(WRITES_DISCARDED) {
        return Ok(());
    }
    if record.reason == Reason::Unknown {
        let daemon = if record.leader.is_empty() { "Another daemon" } else { &record.leader };
        let text =
            format!("{daemon} announced the new primary. Ask it for the reason and the phases, with --at.");
        return Ok(terminal.paragraph("", &text)?);
    }
    let why = record.requested.as_ref().map_or("", |requested| requested.why.as_str());
    let who = asked(record).unwrap_or_else(|| cause(record).to_owned());
    terminal.paragraph("", &[who.as_str(), why].join(if why.is_empty() { "" } else { ": " }))?;
    if !record.leader.is_empty() {
        terminal.paragraph("", &format!("led by {}", record.leader))?;
    }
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
