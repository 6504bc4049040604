//! Checks of the data nodes' servers, by their INFO.

use super::facts::{Facts, Node, Replica};
use super::text::short_span;
use super::verdict::{Found, Severity, Verdict, advice, advice_with};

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

impl Facts {
    /// The remedy for data nodes that save nothing: a sentence, and the command.
    #[doc(hidden)]
    pub fn turn_on_persistence(&self) -> (String, String) {
        if self.primary.server.is_of_operator() {
            return (
                "Use a RedisGroup with spec.storage, or else turn appendonly on in redis.conf.".to_owned(),
                String::new(),
            );
        }
        self.set_on_nodes(&self.nodes_up(), "appendonly", "yes")
    }

    /// The remedy for a primary that takes writes while it is cut off: a sentence, and the command.
    #[doc(hidden)]
    pub fn guard_writes(&self) -> (String, String) {
        let price = "Then no write is possible while no replica is in sync.";
        let is_operators = self.primary.server.is_of_operator();
        // After a failover the new primary needs a replica, too.
        if self.replicas.iter().filter(|replica| replica.linked && !replica.node.down).count() < 2 {
            let setting = if is_operators { "spec.failover.minReplicas" } else { "min-replicas-to-write" };
            return (format!("When two replicas are in sync, set {setting} to 1. {price}"), String::new());
        }
        if is_operators {
            let text = "Set spec.failover.minReplicas of the RedisGroup to 1, or else min-replicas-to-write in redis.conf.";
            return (format!("{text} {price}"), String::new());
        }
        let (text, command) = self.set_on_nodes(&self.nodes_up(), "min-replicas-to-write", "1");
        (format!("Let a primary refuse writes while no replica is in sync. {text}"), command)
    }

    /// The remedy for a right that the daemon's user lacks: a sentence, and the command.
    #[doc(hidden)]
    pub fn grant(&self, user: &str, right: &str) -> (String, String) {
        self.grant_all(user, &[right])
    }

    /// The same for several rights.
    #[doc(hidden)]
    pub fn grant_all(&self, user: &str, rights: &[&str]) -> (String, String) {
        let rules: Vec<String> = rights.iter().map(|right| format!("+{right}")).collect();
        if self.access.kubernetes.is_some() {
            return (
                format!("Add {} to the user '{user}' in the configuration of the Pods.", rules.join(" ")),
                String::new(),
            );
        }
        let words: Vec<&str> =
            ["acl", "setuser", user].into_iter().chain(rules.iter().map(String::as_str)).collect();
        let command = self.change_nodes(&self.nodes_up(), &words);
        let it = if rights.len() == 1 { "it" } else { "them" };
        let save = if self.strict.is_some() {
            format!(", and write {it} into its configuration file")
        } else {
            String::new()
        };
        (format!("Grant {it} on each data node{save}. With an aclfile, also run ACL SAVE there:"), command)
    }
}

/// The name of the check.
pub(super) const CONNECTIONS: &str = "connections";

/// A replica's clients are disconnected at its promotion, so its limit prevents no failover.
pub(super) fn connections(facts: &Facts) -> Verdict {
    let full =
        facts.nodes_up().into_iter().find_map(|node| Some((node, facts.rules(node).exhausted_clients?)));
    let Some((node, limit)) = full else { return Verdict::Passed };
    let at = &node.address;
    let found = Found {
        title: "New clients can't connect",
        why: format!("{at} has reached its maxclients of {limit}."),
        remedy: "Close the connections that are not needed, or raise maxclients on each data node."
            .to_owned(),
        command: String::new(),
        short: format!("Close connections to {at}, or raise its maxclients"),
    };
    Verdict::Found(if *at == facts.primary.address { Severity::Fails } else { Severity::Advice }, found)
}

pub(super) fn persistence(facts: &Facts) -> Verdict {
    match facts.primary.server.persistent {
        None => Verdict::NotChecked,
        Some(true) => Verdict::Passed,
        Some(false) => advice_with(
            "A restart of the whole group loses all data",
            format!("{} saves nothing to its disk.", facts.primary.address),
            facts.turn_on_persistence(),
        ),
    }
}

pub(super) fn cut_off_primary(facts: &Facts) -> Verdict {
    // Strict mode has its own check, with the right number.
    if facts.strict.is_some() {
        return Verdict::Passed;
    }
    match facts.primary.server.guards_writes.filter(|_| !facts.writes.lacks_primary()) {
        None => Verdict::NotChecked,
        Some(true) => Verdict::Passed,
        Some(false) => advice_with(
            "A primary that is cut off takes writes",
            "min-replicas-to-write is 0. These writes are lost when it comes back.".to_owned(),
            facts.guard_writes(),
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
            "{count} full synchronizations began within the last hour. Usual cause: the primary's output buffer is full."
        ),
        facts.set_on_nodes(&facts.nodes_up(), "client-output-buffer-limit", "replica 1gb 512mb 60"),
    )
}
