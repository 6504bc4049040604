//! Checks of the data nodes' servers, by their INFO.

use super::facts::{Facts, Node, Replica};
use super::remedies::redis_cli;
use super::text::short_span;
use super::verdict::{Verdict, advice, advice_with};

/// Clocks that differ by less, in milliseconds, are taken to be equal. A slow reply to INFO makes a difference,
/// too.
const SAME_CLOCK: u64 = 2_000;
/// This many full synchronizations in an hour are normal, plus two for each replica.
const FEW_SYNCS: u64 = 2;

/// Product and version numbers of `Redis 7.2.5`.
pub(super) fn version(text: &str) -> Option<(&str, Vec<u32>)> {
    let (product, numbers) = text.split_once(' ')?;
    Some((product, numbers.split('.').map_while(|part| part.parse().ok()).collect()))
}

pub(super) fn versions(facts: &Facts) -> Verdict {
    let Some(primary) = facts.primary.server.version.as_deref() else { return Verdict::NotChecked };
    let is_older = |replica: &&Replica| {
        let known = replica.node.server.version.as_deref().and_then(version).zip(version(primary));
        known.is_some_and(|((product, own), (of, newest))| product == of && own < newest)
    };
    let Some(replica) = facts.replicas.iter().find(is_older) else { return Verdict::Passed };
    let own = replica.node.server.version.as_deref().unwrap_or_default();
    advice(
        "A replica is older than its primary",
        format!(
            "{} runs {own}, the primary {primary}. An older server may not read its data.",
            replica.node.address
        ),
        "Update replicas before the primary.",
    )
}

pub(super) fn latency(facts: &Facts) -> Verdict {
    let Some(ping) = facts.primary.slowest_ping_us else { return Verdict::NotChecked };
    if ping / 1000 <= facts.down_after_ms / 2 {
        return Verdict::Passed;
    }
    advice(
        "A slow reply could start a failover",
        format!(
            "The slowest PING of the last hour took {}, and down-after-milliseconds is {}.",
            short_span(ping / 1000),
            facts.down_after_ms
        ),
        "Find out what blocks the primary (SLOWLOG GET), or raise down-after-milliseconds.",
    )
}

/// Advice to change a directive: by this command, unless the operator would undo that.
fn setting_advice(
    facts: &Facts,
    check: &str,
    title: &'static str,
    why: String,
    remedy: &str,
    command: String,
) -> Verdict {
    match facts.primary.server.remedy_by_field(check) {
        Some(remedy) => advice(title, why, remedy),
        None => advice_with(title, why, remedy, command),
    }
}

pub(super) fn persistence(facts: &Facts) -> Verdict {
    match facts.primary.server.persistent {
        None => Verdict::NotChecked,
        Some(true) => Verdict::Passed,
        Some(false) => setting_advice(
            facts,
            "persistence",
            "A restart of the whole group loses all data",
            format!("{} saves nothing to its disk.", facts.primary.address),
            "Turn on the append-only file, on each data node:",
            format!("{} config set appendonly yes", redis_cli(&facts.primary.address)),
        ),
    }
}

pub(super) fn cut_off_primary(facts: &Facts) -> Verdict {
    match facts.primary.server.guards_writes {
        None => Verdict::NotChecked,
        Some(true) => Verdict::Passed,
        Some(false) => setting_advice(
            facts,
            "cut-off-primary",
            "A primary that is cut off takes writes",
            "min-replicas-to-write is 0. These writes are lost when it comes back.".to_owned(),
            "Set it to 1, on each data node:",
            format!("{} config set min-replicas-to-write 1", redis_cli(&facts.primary.address)),
        ),
    }
}

/// Keys expire by the clock of their server.
pub(super) fn clocks(facts: &Facts) -> Verdict {
    // What the server's clock showed when the daemon's own clock was at zero.
    let start =
        |node: &Node| node.server.clock.zip(node.reported_at).map(|(clock, at)| clock.saturating_sub(at));
    let Some(primary) = start(&facts.primary) else { return Verdict::NotChecked };
    let differs =
        |replica: &&Replica| start(&replica.node).is_some_and(|own| own.abs_diff(primary) > SAME_CLOCK);
    let Some(replica) = facts.replicas.iter().find(differs) else { return Verdict::Passed };
    let own = start(&replica.node).unwrap_or(primary);
    let (by, word) = (short_span(own.abs_diff(primary)), if own > primary { "ahead of" } else { "behind" });
    let at = &replica.node.address;
    advice(
        "Keys would expire at a wrong time after a failover",
        format!("The clock of {at} is {by} {word} that of the primary."),
        "Synchronize the clocks of all hosts, for example by chrony.",
    )
}

/// A replica that synchronizes again and again is never ready to take over, and each time loads the primary.
pub(super) fn resynchronization(facts: &Facts) -> Verdict {
    let Some(count) = facts.full_syncs else { return Verdict::NotChecked };
    if count <= FEW_SYNCS + 2 * u64::try_from(facts.replicas.len()).unwrap_or(u64::MAX) {
        return Verdict::Passed;
    }
    advice_with(
        "Replicas copy all data again and again",
        format!(
            "{count} full synchronizations began within an hour. Usual cause: the primary's output buffer is full."
        ),
        "Raise its limit on the primary:",
        format!(
            "{} config set client-output-buffer-limit \"replica 1gb 512mb 60\"",
            redis_cli(&facts.primary.address)
        ),
    )
}
