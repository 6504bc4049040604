//! Checks what a group needs for the promises of strict mode, and concludes whether it is protected.

use serde::{Deserialize, Serialize};

use super::facts::{Facts, Node, Replica};
use super::findings::{Checkup, Finding};
use super::next_primary::Promotion;
use super::outlook::{Cause, Hindrance, Outlook};
use super::strict_facts::{NodeSettings, StrictFacts};
use super::verdict::{Found, Severity, Verdict};

const NOT_PROTECTED: &str = "Strict mode doesn't protect the group";
const UNKNOWN: &str = "The protection by strict mode is unknown";
const MARKS: &str = "strict-marks";

/// Whether strict mode protects a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
pub struct Protection {
    /// The result.
    #[doc(hidden)]
    pub state: ProtectionState,
    /// The result with its first reason, such as `not protected, because ...`. The findings have all reasons and
    /// their remedies.
    #[doc(hidden)]
    pub text: String,
}

/// The result of all checks of strict mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[doc(hidden)]
pub enum ProtectionState {
    /// The group has all that strict mode needs.
    Protected,
    /// It lacks something.
    NotProtected,
    /// No check fails, but the daemon can't make all of them.
    Unknown,
}

/// What a check has found.
struct Gap {
    state: ProtectionState,
    /// The reason, as words that follow "because".
    because: String,
    /// The remedy: in a few words, in a sentence, and as a command.
    short: String,
    remedy: (String, String),
}

fn gap(because: String, short: &str, remedy: (String, String)) -> Gap {
    Gap { state: ProtectionState::NotProtected, because, short: short.to_owned(), remedy }
}

fn in_words(remedy: impl Into<String>) -> (String, String) {
    (remedy.into(), String::new())
}

type Check = fn(&Facts, &StrictFacts) -> Option<Gap>;

/// A cause comes before its effects.
const CHECKS: &[(&str, Check)] = &[
    ("strict-daemons", daemons),
    ("strict-nodes", nodes),
    ("strict-min-replicas", min_replicas),
    ("strict-max-lag", max_lag),
    ("strict-backlog", backlog),
    ("strict-priority", priority),
    ("strict-record", record),
    ("strict-outside", outside),
    (Finding::STRICT_FAILOVER, failover),
    ("strict-writes", writes),
    ("strict-settings", settings),
    (MARKS, marks),
];

/// Adds the results of the checks to `checkup`. `None` for a group in the default mode.
pub(super) fn check(facts: &Facts, checkup: &mut Checkup) -> Option<Protection> {
    let strict = facts.strict.as_ref()?;
    let mut gaps = Vec::new();
    for (name, check) in CHECKS {
        let Some(Gap { state, because, short, remedy: (remedy, command) }) = check(facts, strict) else {
            checkup.add(facts, name, Verdict::Passed);
            continue;
        };
        let (severity, title) = match state {
            ProtectionState::NotProtected if *name == Finding::STRICT_FAILOVER => {
                (Severity::Fails, "Too few data nodes count")
            }
            ProtectionState::NotProtected => (Severity::Fails, NOT_PROTECTED),
            ProtectionState::Unknown => (Severity::Advice, UNKNOWN),
            ProtectionState::Protected if *name == MARKS => {
                (Severity::Advice, "A restart of several data nodes may need a person")
            }
            ProtectionState::Protected => (Severity::Advice, "A data node doesn't count in a failover"),
        };
        let why = format!("{}.", because.replacen("the ", "The ", usize::from(because.starts_with("the "))));
        checkup.add(facts, name, Verdict::Found(severity, Found { title, why, remedy, command, short }));
        gaps.push((state, because));
    }
    let first = |state, words| {
        let (_, because) = gaps.iter().find(|(found, _)| *found == state)?;
        Some(Protection { state, text: format!("{words}, because {because}") })
    };
    let but = if strict.skips_wait { ", but two primaries can accept unconfirmed writes" } else { "" };
    let protected = || Protection {
        state: ProtectionState::Protected,
        text: format!("protected: no failover loses a write that WAIT {} confirmed{but}", strict.replicas),
    };
    let worst = first(ProtectionState::NotProtected, "not protected");
    Some(worst.or_else(|| first(ProtectionState::Unknown, "unknown")).unwrap_or_else(protected))
}

fn daemons(facts: &Facts, strict: &StrictFacts) -> Option<Gap> {
    if let Some(other) = strict.daemons.iter().find(|other| other.lacks_strict) {
        let at = &other.address;
        let because =
            format!("the daemon {at} has no strict mode: it is a redis-sentinel, or an older vedette");
        let remedy = format!("Replace {at} by this version of vedette, or remove it from the group.");
        return Some(gap(because, &format!("Replace the daemon {at}"), in_words(remedy)));
    }
    let own = strict.wanted;
    if let Some((at, theirs)) = strict.daemons.iter().find_map(|other| Some((&other.address, other.wanted?)))
    {
        let because =
            format!("the daemon {at} has the setting 'strict {theirs}', and this one 'strict {own}'");
        let value = if own == 0 { theirs } else { own }.to_string();
        let text = format!("Give all daemons the same value, for example {value}.");
        let remedy = (text, facts.set_on_daemons("strict", &value));
        return Some(gap(because, "Give all daemons the same value of 'strict'", remedy));
    }
    // The record shows that a daemon that is down has agreed.
    let is_down = |at: &str| facts.daemons.iter().any(|daemon| daemon.address == at && daemon.down);
    let at = &strict.daemons.iter().find(|other| !strict.in_force || !is_down(&other.address))?.address;
    let remedy = format!(
        "Start {at} if it is down. If the daemons have users, the user for other daemons needs the right \
         +sentinel|is-master-down-by-addr."
    );
    let found = gap(
        format!("the daemon {at} has not reported its setting"),
        &format!("Check the daemon {at}"),
        in_words(remedy),
    );
    Some(if strict.in_force { Gap { state: ProtectionState::Unknown, ..found } } else { found })
}

fn nodes(facts: &Facts, strict: &StrictFacts) -> Option<Gap> {
    let (has, needs) = (strict.nodes, strict.confirming().saturating_add(2));
    let more = needs.checked_sub(has).filter(|more| *more > 0)?;
    let because =
        format!("the group has {has} of the {needs} data nodes that 'strict {}' needs", strict.replicas);
    let remedy =
        format!("Add {more} more. Otherwise a new primary would have too few replicas to accept writes.");
    Some(gap(because, &format!("Add a replica to {}", facts.group), in_words(remedy)))
}

/// The gap for the nodes on which the directive `name` has a wrong value.
fn directive(
    facts: &Facts,
    strict: &StrictFacts,
    (name, good): (&str, u64),
    wrong_value: impl Fn(&NodeSettings) -> Option<u64>,
    effect: &str,
) -> Option<Gap> {
    let (at, value) = strict.settings.iter().find_map(|node| Some((&node.address, wrong_value(node)?)))?;
    let is_wrong = |node: &&Node| {
        strict.settings.iter().any(|one| one.address == node.address && wrong_value(one).is_some())
    };
    let nodes: Vec<&Node> = facts.nodes_up().into_iter().filter(is_wrong).collect();
    let remedy = if facts.primary.server.is_of_operator() {
        in_words(format!(
            "Set spec.failover.strictReplicas of the RedisGroup. The operator then sets {name}."
        ))
    } else {
        facts.set_on_nodes(&nodes, name, &good.to_string())
    };
    Some(gap(format!("{at} has {name} {value}: {effect}"), &format!("Set {name} to {good}"), remedy))
}

fn min_replicas(facts: &Facts, strict: &StrictFacts) -> Option<Gap> {
    let least = u64::from(strict.replicas);
    let wrong = |node: &NodeSettings| node.min_replicas.filter(|value| *value < least);
    directive(
        facts,
        strict,
        ("min-replicas-to-write", least),
        wrong,
        "it would accept writes beside a new primary",
    )
}

fn max_lag(facts: &Facts, strict: &StrictFacts) -> Option<Gap> {
    let wrong = |node: &NodeSettings| node.max_lag.filter(|value| *value == 0);
    directive(facts, strict, ("min-replicas-max-lag", 2), wrong, "that turns min-replicas-to-write off")
}

fn backlog(facts: &Facts, strict: &StrictFacts) -> Option<Gap> {
    let wrong = |node: &NodeSettings| node.backlog_ttl.filter(|value| *value != 0);
    let effect = "as a primary without replicas it would change its replication id";
    directive(facts, strict, ("repl-backlog-ttl", 0), wrong, effect)
}

fn priority(facts: &Facts, _: &StrictFacts) -> Option<Gap> {
    let is_never = |replica: &&Replica| replica.priority == 0 && replica.node.reported_at.is_some();
    let node = &facts.replicas.iter().find(is_never)?.node;
    let because = format!("{} has replica-priority 0, and may hold the only copy of a write", node.address);
    let remedy = facts.set_on_nodes(&[node], "replica-priority", "100");
    Some(gap(because, &format!("Allow {} to be promoted", node.address), remedy))
}

fn record(_: &Facts, strict: &StrictFacts) -> Option<Gap> {
    let remedy = format!(
        "The daemons create the record when all have the same setting, the primary works, and at least {} of its \
         replicas have caught up. Until then failovers are those of the default mode.",
        strict.replicas
    );
    let because = "the daemons have no record of the data nodes yet".to_owned();
    (!strict.in_force).then(|| gap(because, "Wait for the record, or repair the replicas", in_words(remedy)))
}

fn outside(_: &Facts, strict: &StrictFacts) -> Option<Gap> {
    let at = strict.outside.first()?;
    let (because, remedy) = match at.strip_suffix(":0") {
        Some(host) => (
            format!("the primary counts a client on {host} as a replica, such as 'redis-cli --replica'"),
            "End that client, or let it read from a replica. CLIENT LIST TYPE replica on the primary shows it.",
        ),
        None => (
            format!("the replica {at} is not in the record, so a failover wouldn't stop it"),
            "A new node of the group is recorded within seconds. Disconnect any other server, or let it replicate from the primary, so that it joins the group.",
        ),
    };
    Some(gap(because, "Let only recorded nodes replicate", in_words(remedy)))
}

fn failover(facts: &Facts, strict: &StrictFacts) -> Option<Gap> {
    if !strict.in_force || (strict.refusal.is_none() && strict.uncounted.is_empty()) {
        return None;
    }
    let (counting, needed) = (strict.counting.len(), strict.needed());
    let reasons = Some(strict.why_uncounted()).filter(|why| !why.is_empty()).map(|why| format!(". {why}"));
    let because = format!(
        "the failover needs {needed} data nodes, and without the primary {counting} would count{}",
        reasons.unwrap_or_default()
    );
    let text = "Start the nodes that are down, or repair their links to the primary. A node counts when it has caught up.";
    let short = match strict.uncounted.first() {
        Some(one)
            if facts.nodes_up().iter().all(|node| node.address != one.node)
                && !facts.is_parked(&one.node) =>
        {
            format!("Bring {} back", one.node)
        }
        Some(one) => format!("Let {} catch up with the primary", one.node),
        None => format!("Repair the replicas of {}", facts.group),
    };
    let found = gap(because, &short, (text.to_owned(), facts.kubectl(&["get", "pods"])));
    Some(if strict.refusal.is_some() { found } else { Gap { state: ProtectionState::Protected, ..found } })
}

/// The next primary must accept writes. Its replicas are the other nodes that count.
fn writes(facts: &Facts, strict: &StrictFacts) -> Option<Gap> {
    // The other checks report these.
    if !strict.in_force || strict.refusal.is_some() || nodes(facts, strict).is_some() {
        return None;
    }
    if strict.counting.is_empty() {
        let because = "no replica has caught up with the primary since it started".to_owned();
        let remedy = "If the nodes stay parked, decide whose data count with 'vedette promote'.";
        return Some(gap(because, "Let the replicas catch up", in_words(remedy)));
    }
    let (left, least) = (strict.counting.len().saturating_sub(1) as u64, u64::from(strict.replicas));
    let wrong = |node: &NodeSettings| {
        let mut counting = facts.replicas.iter().filter(|one| strict.counting.contains(&one.node.address));
        let next = counting.find(|one| one.node.address == node.address)?;
        match facts.outlook(&next.node, Promotion::Failover) {
            Outlook::Refuses(Hindrance { cause: Cause::Replicas { needed, stray: None, .. }, .. }) => needed,
            Outlook::Refuses(_) | Outlook::Unknown(_) | Outlook::Accepts => None,
        }
    };
    let effect = format!("as the next primary it would refuse all writes, with only {left} in sync");
    let found = directive(facts, strict, ("min-replicas-to-write", least), wrong, &effect)?;
    if strict.uncounted.is_empty() {
        return Some(found);
    }
    let remedy = format!("{}. Start the nodes that are down, and let all catch up.", strict.why_uncounted());
    Some(gap(found.because, &format!("Repair the replicas of {}", facts.group), in_words(remedy)))
}

fn settings(facts: &Facts, strict: &StrictFacts) -> Option<Gap> {
    let refused = strict.settings.iter().find_map(|node| Some((&node.address, node.error.as_ref()?)));
    let found = if let Some((at, error)) = refused {
        let remedy = if error.starts_with("NOPERM") {
            facts.grant(facts.access.node_user.as_deref().unwrap_or("default"), "config|get")
        } else {
            in_words("If CONFIG is renamed, give each daemon the new name by 'sentinel rename-command'.")
        };
        gap(
            format!("{at} refuses CONFIG GET: {error}"),
            "Let the daemons read the settings of the data nodes",
            remedy,
        )
    } else {
        let is_unknown =
            |node: &&NodeSettings| [node.min_replicas, node.max_lag, node.backlog_ttl].contains(&None);
        let at = &strict.settings.iter().find(is_unknown)?.address;
        let remedy = in_words("Wait some seconds. If this lasts, check the network to it.");
        gap(format!("{at} has not reported its settings yet"), &format!("Check {at}"), remedy)
    };
    Some(Gap { state: ProtectionState::Unknown, ..found })
}

/// The promises hold without marks, but more failovers are refused.
fn marks(_: &Facts, strict: &StrictFacts) -> Option<Gap> {
    let because = format!("the daemons can't compare append-only files: {}", strict.lacks_marks.as_ref()?);
    let remedy = "Marks need Redis 7 or Valkey with Lua on each data node, and these rights for the daemons' user: \
                  +fcall_ro +function|load +function|delete +command|list.";
    Some(Gap {
        state: ProtectionState::Protected,
        ..gap(because, "Let the daemons write marks", in_words(remedy))
    })
}

#[cfg(test)]
mod tests;
