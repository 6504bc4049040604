//! `vedette switchover`: moves the primary's role to the best replica, or to a chosen one.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::addresses::member;
use super::args::SwitchoverArgs;
use super::report::Report;
use super::source::Source;
use super::table::Terminal;
use super::{Exit, Failure, nodes, outlook, within};
use crate::agent::unmoved;
use crate::types::explanation::{Activity, Explanation, Facts, millis, shell_word, size};
use crate::types::history::FailoverRecord;
use crate::types::maintenance::{NO_WRITE_PAUSE, is_unknown_subcommand};

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How long the daemon may fail to answer while the switchover runs.
const LONGEST_SILENCE: Duration = Duration::from_secs(3);

pub(super) async fn run(args: &SwitchoverArgs, report: &mut Report) -> Result<Exit, Failure> {
    let mut source = Source::new(&args.connect)?;
    let explanation = source.explain_one(&args.group).await?;
    let facts = &explanation.facts;
    let from = facts.primary.address.clone();
    let replicas = || facts.replicas.iter().map(|replica| replica.node.address.as_str());
    let args = &SwitchoverArgs {
        to: args.to.as_deref().map(|to| member(to, replicas()).to_owned()),
        ..args.clone()
    };
    if let Some(to) = args.to.as_ref().filter(|_| source.is_genuine) {
        return Err(Failure::Refused(by_hand(
            facts,
            to,
            facts.check_choice(Some(to), false).is_err() && args.accept_loss,
        )));
    }
    let is_up = facts.writes.has_primary();
    // The daemon is asked for the replica that the prompt names, also if another one is the best by then.
    let best = facts.fit().next().filter(|_| !source.is_genuine).map(|best| best.node.address.as_str());
    let to = args.to.as_deref().or(best);
    report.set("from", &from);
    report.set("to", to);
    check(facts, to, args)?;
    let loss = if is_up { unheld_writes(&mut source, facts).await? } else { None };
    // A genuine Sentinel never holds back writes, and scripts rely on this command there. It gets only the warning.
    if let Some(why) = loss.as_ref().filter(|_| !args.accept_loss && !source.is_genuine) {
        return Err(Failure::Refused(format!(
            "{why}, so the last writes would be lost. Nothing was changed. --accept-loss switches over nevertheless"
        )));
    }
    report.set("may_lose_writes", loss.is_some() || args.accept_loss);
    announce(facts, to, loss.as_deref(), args, &mut report.terminal)?;
    let warning = outlook::before(facts, to);
    let warnings: Vec<String> =
        warning.iter().cloned().chain(nodes::warnings(facts, to, &args.connect).await).collect();
    report.set("warning", (!warnings.is_empty()).then(|| warnings.join(" ")));
    warnings.iter().try_for_each(|text| report.terminal.paragraph("", text))?;
    if source.is_genuine && !args.reason.is_empty() {
        report.terminal.line("This Sentinel keeps no history: the reason is not recorded.")?;
    }
    if !report.confirms(args.yes, "Switch over?")? {
        return Ok(Exit::Found);
    }
    if report.is_dry_run() {
        return Ok(Exit::Done);
    }
    if !args.yes {
        let now = source.explain_one(&args.group).await?.facts;
        if now.primary.address != from || now.writes.has_primary() != is_up {
            return Err(Failure::Refused(
                "the primary has changed since the question: nothing was done".to_owned(),
            ));
        }
    }
    let before = source.failovers(Some(&args.group)).await?.and_then(|all| all.into_iter().next());
    let person = ["USER", "LOGNAME"].iter().find_map(|name| std::env::var(name).ok()).unwrap_or_default();
    let mut words = vec!["SENTINEL", "FAILOVER", &args.group];
    if let Some(to) = to {
        // With COORDINATED the daemon gives up rather than lose a write.
        words.extend(["TO", to, if args.accept_loss { "ACCEPT-LOSS" } else { "COORDINATED" }]);
    }
    if !source.is_genuine {
        words.extend(["BY", &person, "REASON", &args.reason]);
    }
    if let Err(text) = source.ask(&words).await? {
        return Err(Failure::Refused(format!("the daemon refuses: {text}")));
    }
    let what = format!("the switchover of '{}'", args.group);
    let deadline = Instant::now() + Duration::from_secs(args.timeout);
    let following = follow(&mut source, &args.group, &from, to, before.as_ref(), report);
    let mut done = within(args.timeout, &what, following).await?;
    report.set("switched", true);
    report_unmoved(&source.unmoved_clients(&args.group).await, report)?;
    if is_up {
        outlook::after(&mut source, facts, to, deadline).await?;
    } else if warning.is_some() {
        // Replacing a primary that is down is a step forward, also if writes need one more.
        done = "The primary was replaced. The warning above about writes still holds.".to_owned();
    }
    report.terminal.line(&done)?;
    Ok(Exit::Done)
}

fn report_unmoved(lines: &[String], report: &mut Report) -> Result<(), Failure> {
    report.set("unmoved", lines);
    if !lines.is_empty() {
        report.terminal.paragraph("", unmoved::WARNING)?;
    }
    Ok(lines.iter().try_for_each(|line| report.terminal.paragraph("  ", line))?)
}

/// Rejects a switchover that can't succeed. The error suggests an alternative.
fn check(facts: &Facts, to: Option<&str>, args: &SwitchoverArgs) -> Result<(), Failure> {
    let group = &args.group;
    if let Err(why) = facts.check_choice(to, args.accept_loss && to.is_some()) {
        let could_lose = args.to.is_some() && facts.check_choice(args.to.as_deref(), true).is_ok();
        let hint = if could_lose {
            "--accept-loss promotes it nevertheless".to_owned()
        } else {
            format!("vedette explain {} says what helps", shell_word(group))
        };
        return Err(Failure::Refused(format!("no replica can be promoted: {why} {hint}")));
    }
    let is_in_order = facts.writes.has_primary() && facts.activity == Activity::Watching;
    if !is_in_order && !args.accept_loss {
        let is_stuck = facts.paused.is_some() && facts.activity == Activity::Watching;
        let hint = if is_stuck { ". --accept-loss replaces a primary that is down" } else { "" };
        return Err(Failure::Refused(format!(
            "'{group}' is not ready for a switchover: see vedette status {}{hint}",
            shell_word(group)
        )));
    }
    Ok(())
}

/// Why the primary would accept writes during the switchover. `None` if no reason is known.
async fn unheld_writes(source: &mut Source, facts: &Facts) -> Result<Option<String>, Failure> {
    if source.is_genuine {
        return Ok(Some("This Sentinel doesn't hold back writes".to_owned()));
    }
    Ok(match source.ask(&["SENTINEL", "CHECK-FAILOVER", &facts.group]).await? {
        Ok(_) => None,
        // An older daemon knows it only from an earlier switchover.
        Err(text) if is_unknown_subcommand(&text) => {
            let lacks = facts.missing_rights.iter().any(|right| right == "client|pause");
            lacks
                .then(|| "The daemon's user lacked the right +client|pause at the last switchover".to_owned())
        }
        Err(text) => text.strip_prefix(NO_WRITE_PAUSE).map(|why| why.trim().to_owned()),
    })
}

/// Says what will happen. Without `to`, a genuine Sentinel chooses the replica.
fn announce(
    facts: &Facts,
    to: Option<&str>,
    loss: Option<&str>,
    args: &SwitchoverArgs,
    terminal: &mut Terminal,
) -> Result<(), Failure> {
    let next = facts.replicas.iter().find(|replica| Some(replica.node.address.as_str()) == to);
    let behind = next.and_then(|next| next.behind);
    let behind = behind.map_or_else(String::new, |behind| format!(" ({} behind)", size(behind)));
    let to = to.unwrap_or("the replica that this Sentinel chooses");
    terminal.line(&format!("{} -> {to}{behind}.", facts.primary.address))?;
    let text = match loss {
        Some(why) => format!("{why}: the last writes can be lost."),
        None if args.accept_loss && facts.strict_in_force().is_some() => {
            "With --accept-loss the promises of strict mode are void: writes that WAIT confirmed can be lost."
                .to_owned()
        }
        None if !facts.writes.has_primary() => {
            "The primary is down. The writes that the replica lacks are lost.".to_owned()
        }
        None if args.accept_loss => "With --accept-loss the last writes can be lost.".to_owned(),
        None => "Writes wait 1 s at most. If the switchover needs longer, it is undone.".to_owned(),
    };
    Ok(terminal.paragraph("", &text)?)
}

/// How to choose a replica if the Sentinel can't.
fn by_hand(facts: &Facts, to: &str, accept_loss: bool) -> String {
    let (host, port) = to.rsplit_once(':').unwrap_or((to, "6379"));
    let (group, quorum) = (shell_word(&facts.group), facts.quorum);
    if accept_loss {
        return format!(
            "this Sentinel promotes no replica that lacks writes. By hand: 'redis-cli -h {host} -p {port} replicaof \
             no one', then on each Sentinel 'sentinel remove {group}' and 'sentinel monitor {group} {host} {port} \
             {quorum}'"
        );
    }
    format!(
        "this Sentinel chooses the replica itself. Give {to} the lowest priority number, and run this command \
         without --to: redis-cli -h {host} -p {port} config set replica-priority 1"
    )
}

/// Waits until another node is the primary, or the attempt has failed. `before` is the last failover before this
/// attempt.
async fn follow(
    source: &mut Source,
    group: &str,
    from: &str,
    to: Option<&str>,
    before: Option<&FailoverRecord>,
    report: &mut Report,
) -> Result<String, Failure> {
    let mut began = false;
    loop {
        let (records, explanation) = look(source, group).await?;
        let moved = explanation.facts.primary.address != from;
        let runs = explanation.facts.activity.is_acting();
        if moved && !runs {
            check_result(to, &explanation.facts.primary.address)?;
            return Ok(conclude(source, group, &explanation, report).await);
        }
        let is_new = |record: &FailoverRecord| before.is_none_or(|before| before.epoch != record.epoch);
        let last = records.into_iter().flatten().find(|record| record.result.is_some() && is_new(record));
        if !runs && (began || last.is_some()) {
            let why = last.and_then(|record| record.result).unwrap_or_else(|| "undone".to_owned());
            return Err(Failure::Refused(format!(
                "undone, {from} is still the primary: {}",
                why.replace('_', " ")
            )));
        }
        began |= runs;
        sleep(POLL_INTERVAL).await;
    }
}

/// The failovers and the explanation of a group whose switchover was ordered. A poll that fails is repeated.
async fn look(
    source: &mut Source,
    group: &str,
) -> Result<(Option<Vec<FailoverRecord>>, Explanation), Failure> {
    let mut silent_since = None;
    loop {
        // Read the history first, so that the explanation is at least as recent.
        let answer = match source.failovers(Some(group)).await {
            Ok(records) => source.explain_one(group).await.map(|explanation| (records, explanation)),
            Err(error) => Err(error),
        };
        let Err(Failure::NoAnswer(why)) = &answer else { return answer };
        if silent_since.get_or_insert_with(Instant::now).elapsed() >= LONGEST_SILENCE {
            return Err(Failure::NoAnswer(format!(
                "{why}. The switchover was ordered, and may be done: see vedette status {} before you repeat it",
                shell_word(group)
            )));
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Fails if another replica than the chosen one was promoted: an attempt of the daemons can come first.
fn check_result(chosen: Option<&str>, primary: &str) -> Result<(), Failure> {
    match chosen.filter(|chosen| *chosen != primary) {
        Some(chosen) => Err(Failure::Refused(format!("now {primary} is the primary, not {chosen}"))),
        None => Ok(()),
    }
}

/// The line that reports the success.
async fn conclude(source: &mut Source, group: &str, now: &Explanation, report: &mut Report) -> String {
    // The record only adds the times.
    let last = source.failovers(Some(group)).await.ok().flatten().and_then(|all| all.into_iter().next());
    let primary = &now.facts.primary.address;
    report.set("to", primary);
    report.set("took_us", last.as_ref().and_then(|record| record.took_us));
    report.set("without_primary_us", last.as_ref().and_then(|record| record.without_primary_us));
    match last.as_ref().and_then(|record| Some((record.took_us?, record.without_primary_us?))) {
        Some((took, without)) => {
            format!(
                "Done after {}: {primary} is the primary. Writes waited {}.",
                millis(took),
                millis(without)
            )
        }
        None => format!("Done: {primary} is the primary."),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_switchover_has_failed_if_another_replica_than_the_chosen_one_is_the_primary() {
        assert!(check_result(None, "b:1").is_ok() && check_result(Some("b:1"), "b:1").is_ok());
        let result = check_result(Some("c:1"), "b:1");
        assert!(
            matches!(result, Err(Failure::Refused(text)) if text.ends_with("b:1 is the primary, not c:1"))
        );
    }
}
