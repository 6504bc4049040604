//! `vedette switchover`: moves the primary's role to the best replica, or to a chosen one.

use std::io::{IsTerminal as _, Write as _};
use std::time::Duration;

use tokio::time::sleep;

use super::args::SwitchoverArgs;
use super::source::Source;
use super::table::Terminal;
use super::{Exit, Failure, within};
use crate::types::explanation::{Activity, Explanation, Facts, Writes, millis, size};
use crate::types::history::FailoverRecord;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub(super) async fn run(args: &SwitchoverArgs, terminal: &mut Terminal) -> Result<Exit, Failure> {
    let mut source = Source::new(&args.connect)?;
    let explanation = source.explain_one(&args.group).await?;
    let facts = &explanation.facts;
    let from = facts.primary.address.clone();
    if let Some(to) = args.to.as_ref().filter(|_| source.is_genuine) {
        return Err(Failure::Refused(by_hand(facts, to, args.accept_loss)));
    }
    check(facts, args)?;
    announce(facts, args, source.is_genuine, terminal)?;
    if !args.yes && !confirmed()? {
        terminal.line("Nothing was changed.")?;
        return Ok(Exit::Found);
    }
    let before = source.history(Some(&args.group)).await?.and_then(|all| all.into_iter().next());
    let person = ["USER", "LOGNAME"].iter().find_map(|name| std::env::var(name).ok()).unwrap_or_default();
    let mut words = vec!["SENTINEL", "FAILOVER", &args.group];
    words.extend(args.to.iter().flat_map(|to| ["TO", to]));
    words.extend(args.accept_loss.then_some("ACCEPT-LOSS"));
    if !source.is_genuine {
        words.extend(["BY", &person, "REASON", &args.reason]);
    }
    if let Err(text) = source.ask(&words).await? {
        return Err(Failure::Refused(format!("the daemon refuses: {text}")));
    }
    let what = format!("the switchover of '{}'", args.group);
    within(args.timeout, &what, follow(&mut source, args, &from, before.as_ref(), terminal)).await
}

/// Rejects a switchover that can't succeed. The error suggests an alternative.
fn check(facts: &Facts, args: &SwitchoverArgs) -> Result<(), Failure> {
    let group = &args.group;
    if let Err(why) = facts.check_choice(args.to.as_deref(), args.accept_loss) {
        let could_lose = args.to.is_some() && facts.check_choice(args.to.as_deref(), true).is_ok();
        let hint = if could_lose {
            "--accept-loss promotes it nevertheless".to_owned()
        } else {
            format!("'vedette explain {group}' says what helps")
        };
        return Err(Failure::Refused(format!("no replica can be promoted: {why} {hint}")));
    }
    let is_in_order = matches!(facts.writes, Writes::Yes { .. }) && facts.activity == Activity::Watching;
    if !is_in_order && !args.accept_loss {
        return Err(Failure::Refused(format!(
            "'{group}' is not ready for a switchover: see 'vedette status {group}'"
        )));
    }
    Ok(())
}

/// Says what will happen.
fn announce(
    facts: &Facts,
    args: &SwitchoverArgs,
    is_genuine: bool,
    terminal: &mut Terminal,
) -> Result<(), Failure> {
    let from = &facts.primary.address;
    let chosen = facts.replicas.iter().find(|replica| Some(&replica.node.address) == args.to.as_ref());
    let next = chosen.or_else(|| facts.fit().next());
    let behind = next.and_then(|next| next.behind);
    let behind = behind.map_or_else(String::new, |behind| format!(" ({} behind)", size(behind)));
    let at = next.map_or("", |next| next.node.address.as_str());
    // The daemon asks the replicas again before it chooses. It may then choose another replica of equal rank.
    let best = if args.to.is_some() { "" } else { "the best replica, now " };
    terminal.line(&format!("{from} -> {best}{at}{behind}."))?;
    if is_genuine {
        terminal.line("This Sentinel doesn't hold back writes: the last ones can be lost.")?;
        if !args.reason.is_empty() {
            terminal.line("It keeps no history: the reason is not recorded.")?;
        }
    } else if matches!(facts.writes, Writes::Yes { .. }) {
        terminal.line("Writes wait 1 s at most. If the switchover needs longer, it is undone.")?;
    } else {
        terminal.line("The primary is down. The writes that this replica lacks are lost.")?;
    }
    Ok(())
}

/// How to choose a replica if the Sentinel can't.
fn by_hand(facts: &Facts, to: &str, accept_loss: bool) -> String {
    let (host, port) = to.rsplit_once(':').unwrap_or((to, "6379"));
    let (group, quorum) = (&facts.group, facts.quorum);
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

/// Asks on the terminal. Fails if standard input is not a terminal.
fn confirmed() -> Result<bool, Failure> {
    if !std::io::stdin().is_terminal() {
        return Err(Failure::Usage("standard input is not a terminal: add --yes".to_owned()));
    }
    let mut out = std::io::stdout();
    out.write_all(b"Switch over? [y/N] ")?;
    out.flush()?;
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer)?;
    Ok(["y", "yes"].contains(&answer.trim().to_ascii_lowercase().as_str()))
}

/// Waits until another node is the primary, or the attempt has failed. `before` is the last failover before this
/// attempt.
async fn follow(
    source: &mut Source,
    args: &SwitchoverArgs,
    from: &str,
    before: Option<&FailoverRecord>,
    terminal: &mut Terminal,
) -> Result<Exit, Failure> {
    let (group, mut began) = (args.group.as_str(), false);
    loop {
        // Read the history first, so that the explanation is at least as recent.
        let records = source.history(Some(group)).await?;
        let explanation = source.explain_one(group).await?;
        let moved = explanation.facts.primary.address != from;
        let runs = explanation.facts.activity.is_acting();
        if moved && !runs {
            check_result(args.to.as_deref(), &explanation.facts.primary.address)?;
            return report(source, group, &explanation, terminal).await;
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

/// Fails if another replica than the chosen one was promoted: an attempt of the daemons can come first.
fn check_result(chosen: Option<&str>, primary: &str) -> Result<(), Failure> {
    match chosen.filter(|chosen| *chosen != primary) {
        Some(chosen) => Err(Failure::Refused(format!("now {primary} is the primary, not {chosen}"))),
        None => Ok(()),
    }
}

async fn report(
    source: &mut Source,
    group: &str,
    now: &Explanation,
    terminal: &mut Terminal,
) -> Result<Exit, Failure> {
    let last: Option<FailoverRecord> =
        source.history(Some(group)).await?.and_then(|all| all.into_iter().next());
    let primary = &now.facts.primary.address;
    let text = match last.as_ref().and_then(|record| Some((record.took_us?, record.without_primary_us?))) {
        Some((took, without)) => {
            format!(
                "Done after {}: {primary} is the primary. Writes waited {}.",
                millis(took),
                millis(without)
            )
        }
        None => format!("Done: {primary} is the primary."),
    };
    terminal.line(&text)?;
    Ok(Exit::Done)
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
