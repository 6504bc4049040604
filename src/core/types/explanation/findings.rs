//! What would make a failover fail, or cost data. Everything is concluded from what the daemon knows already:
//! no check sends a command.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::addresses::is_loopback;
use super::commands::host;
use super::facts::{Activity, Daemon, Facts, Obstacle, Replica, Writes};
use super::outage::Outage;
use super::remedies::remedies;
use super::text::span;
use super::verdict::{Found, Severity, Verdict, advice, advice_with};
use super::{addresses, fleet_key, machines, next_primary, servers};

/// A member that has not replied for this time is taken to be gone.
pub const STALE_AFTER: Duration = Duration::from_secs(3600);

/// A result of a check that needs attention.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
pub struct Finding {
    /// The group.
    pub group: String,
    /// The check.
    pub check: String,
    /// How bad it is.
    pub severity: Severity,
    /// What goes wrong, or would.
    pub title: String,
    /// The reason, with the measured values.
    pub why: String,
    /// The remedy, in a sentence.
    pub remedy: String,
    /// The command of the remedy. Empty if there is none.
    pub command: String,
    /// The remedy in a few words.
    pub short: String,
}

impl Finding {
    /// The check that compares the primaries that the daemons report.
    pub const AGREEMENT: &str = "agreement";
    /// The check that lists the commands that data nodes have refused to the daemon.
    #[doc(hidden)]
    pub const REFUSALS: &str = "refusals";
    /// The check that finds too few nodes for a strict failover.
    pub(super) const STRICT_FAILOVER: &str = "strict-failover";

    /// Whether it is about the promises of strict mode, and a failover would work all the same.
    #[doc(hidden)]
    pub fn is_about_promises(&self) -> bool {
        self.check.starts_with("strict-") && self.check != Self::STRICT_FAILOVER
    }

    /// Whether daemons report different primaries.
    #[must_use]
    pub fn is_disagreement(&self) -> bool {
        self.check == Self::AGREEMENT
    }
}

/// The results of all checks of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
pub struct Checkup {
    /// Findings, the worst first.
    pub findings: Vec<Finding>,
    /// Checks that found nothing.
    pub passed: usize,
    /// Checks that were skipped because data was missing.
    pub not_checked: usize,
}

type Check = fn(&Facts) -> Verdict;

const CHECKS: &[(&str, Check)] = &[
    ("writes", writes),
    (servers::CONNECTIONS, servers::connections),
    ("pause", super::pause::check),
    ("addresses", addresses::addresses),
    ("replicas", replicas),
    ("quorum", quorum),
    (Finding::AGREEMENT, agreement),
    (next_primary::WRITES, next_primary::writes),
    (next_primary::LOGIN, next_primary::login),
    ("votes", fleet_key::votes),
    ("replication", super::replication::replication),
    ("stale-daemons", stale_daemons),
    ("spare-daemon", spare_daemon),
    (machines::CHECK, hosts),
    ("lone-quorum", lone_quorum),
    ("numbers", super::numbers::numbers),
    ("rights", rights),
    (Finding::REFUSALS, refusals),
    ("second-replica", second_replica),
    ("unreachable", addresses::unreachable),
    ("same-id", addresses::same_id),
    ("resynchronization", servers::resynchronization),
    ("versions", servers::versions),
    ("clocks", servers::clocks),
    ("latency", servers::latency),
    ("persistence", servers::persistence),
    ("cut-off-primary", servers::cut_off_primary),
];

impl Checkup {
    /// Adds the result of the check `name`.
    pub(super) fn add(&mut self, facts: &Facts, name: &str, verdict: Verdict) {
        match verdict {
            Verdict::Passed => self.passed += 1,
            Verdict::NotChecked => self.not_checked += 1,
            Verdict::Found(severity, Found { title, why, remedy, command, short }) => {
                let (group, check, title) = (facts.group.clone(), name.to_owned(), title.to_owned());
                self.findings.push(Finding { group, check, severity, title, why, remedy, command, short });
            }
        }
    }
}

/// Runs the checks that every group gets.
pub(super) fn check(facts: &Facts) -> Checkup {
    let mut checkup = Checkup::default();
    for (name, check) in CHECKS {
        checkup.add(facts, name, check(facts));
    }
    checkup
}

impl Facts {
    /// The names of the checks that lack the data for an answer.
    #[doc(hidden)]
    pub fn skipped_checks(&self) -> Vec<&'static str> {
        let skipped = CHECKS.iter().filter(|(_, check)| matches!(check(self), Verdict::NotChecked));
        skipped.map(|(name, _)| *name).collect()
    }
}

/// Replaces the results of the checks for the facts `before` by those for the facts `after`.
pub(super) fn check_again(checkup: &mut Checkup, before: &Facts, after: &Facts) {
    let (old, new) = (check(before), check(after));
    checkup.findings.retain(|finding| old.findings.iter().all(|stale| stale.check != finding.check));
    checkup.findings.splice(..0, new.findings);
    checkup.findings.sort_by_key(|finding| finding.severity);
    checkup.passed = (checkup.passed + new.passed).saturating_sub(old.passed);
    checkup.not_checked = (checkup.not_checked + new.not_checked).saturating_sub(old.not_checked);
}

fn replicas(facts: &Facts) -> Verdict {
    if facts.fit().next().is_some() {
        return Verdict::Passed;
    }
    if facts.activity != Activity::Watching || facts.is_settling() {
        return Verdict::NotChecked;
    }
    let zero = facts.replicas.iter().find(|replica| replica.obstacle == Some(Obstacle::PriorityZero));
    let why = facts.replicas.iter().map(|replica| why_not(facts, replica)).collect::<Vec<_>>().join(" ");
    let (why, remedy, command, short) = match (facts.replicas.first(), zero) {
        (None, _) => {
            let remedy = "Add a replica on another host.".to_owned();
            (
                "The group has no replica.".to_owned(),
                remedy,
                String::new(),
                format!("Add a replica to {}", facts.group),
            )
        }
        (_, Some(replica)) => {
            let at = &replica.node.address;
            let (remedy, command) = facts.set_on_nodes(&[&replica.node], "replica-priority", "100");
            (why, remedy, command, format!("Allow {at} to be promoted"))
        }
        (Some(_), None) => {
            let remedy = if facts.replicas.iter().any(|replica| replica.node.replies_with_errors) {
                "Repair what the replicas' logs name. After a failed save, the usual cause is a full disk."
            } else {
                "Start the replicas again, or repair their links to the primary."
            }
            .to_owned();
            (why, remedy, String::new(), format!("Repair the replicas of {}", facts.group))
        }
    };
    Verdict::Found(Severity::Fails, Found { title: "Nothing could be promoted", why, remedy, command, short })
}

/// Why a replica can't be promoted, as a sentence.
#[must_use]
pub fn why_not(facts: &Facts, replica: &Replica) -> String {
    let at = &replica.node.address;
    if let Some(why) = facts.why_uncounted(replica).filter(|_| !replica.node.down) {
        return format!("{at} {why}.");
    }
    match &replica.obstacle {
        None => format!("{at} can be promoted."),
        Some(Obstacle::Down { .. }) if replica.node.replies_with_errors && !replica.node.refuses_login => {
            format!("{at} runs, but answers PING with an error, such as MISCONF for a failed save.")
        }
        Some(Obstacle::Down { since: Some(since) }) => {
            format!("{at} has been down for {}.", span(facts.now.saturating_sub(*since)))
        }
        Some(Obstacle::Down { since: None }) => format!("{at} is down."),
        Some(Obstacle::Disconnected) => format!("{at} is not connected to this daemon."),
        Some(Obstacle::Silent) => format!("{at} has not reported its state lately."),
        Some(Obstacle::PriorityZero) => format!("{at} has replica-priority 0: never promote it."),
        Some(Obstacle::LinkBroken { before_ms, allowed_ms }) => format!(
            "The link of {at} to the primary was down for {}; {} are allowed.",
            span(*before_ms),
            span(*allowed_ms)
        ),
        Some(Obstacle::Synchronizing) => format!("{at} is copying the data of the primary."),
        Some(Obstacle::LacksData) => format!("{at} doesn't have the data of the primary."),
        Some(Obstacle::OtherGroup { because }) => format!("{at} belongs to another group: {because}."),
    }
}

fn quorum(facts: &Facts) -> Verdict {
    if facts.has_quorum() {
        return Verdict::Passed;
    }
    let missing = facts.missing_daemons();
    let (remedy, short) = if let Some((what, _)) = facts.key_problem() {
        (format!("{what}."), what)
    } else if facts.api_problem().is_some() || facts.daemons_up() >= facts.votes_needed() {
        let repair = facts
            .without_vote()
            .filter(|_| facts.problems.is_empty())
            .map(|(what, _)| (format!("{what}."), what));
        repair.unwrap_or_else(|| ("Repair this first.".to_owned(), format!("Repair {}", facts.group)))
    } else if facts.votes_needed() > facts.daemons.len() {
        let remedy = if facts.access.uses_fleet_key {
            "Start more daemons. If they run, check that each can read the key in 'vedette fleet-key-file'."
                .to_owned()
        } else if facts.daemons.len() < 3 {
            "Start more daemons. If they run, check that they reach the data nodes and each other.".to_owned()
        } else {
            format!("Start more daemons, or lower the quorum of {}.", facts.group)
        };
        (remedy, "Start more daemons".to_owned())
    } else {
        (
            format!(
                "Start {missing} again. To forget daemons that are gone for good, use vedette reset --stale."
            ),
            format!("Start a missing daemon: {missing}"),
        )
    };
    let (why, command) =
        (format!("{}.", facts.why_no_quorum()), facts.kubectl(&["get", "pods", "-o", "wide"]));
    Verdict::Found(Severity::Fails, Found { title: "Too few daemons can agree", why, remedy, command, short })
}

/// An outage is a finding, too.
fn writes(facts: &Facts) -> Verdict {
    if !facts.writes.lacks_primary() && !matches!(facts.writes, Writes::Refused { .. }) {
        return if facts.writes == Writes::Unknown { Verdict::NotChecked } else { Verdict::Passed };
    }
    let is_uncertain = facts.outage().is_some_and(Outage::is_uncertain);
    let title = if is_uncertain { "This daemon can't use the primary" } else { "Clients can't write" };
    let found = match remedies(facts).into_iter().next() {
        Some(best) => {
            let remedy = if best.loses { format!("{} {}.", best.text, best.loss) } else { best.text };
            Found { title, why: best.because, remedy, command: best.command, short: best.short }
        }
        None => Found {
            title,
            why: format!("{} doesn't work as a primary.", facts.primary.address),
            remedy: "Wait for it, or for the failover.".to_owned(),
            command: String::new(),
            short: "Wait".to_owned(),
        },
    };
    Verdict::Found(Severity::Fails, found)
}

fn agreement(facts: &Facts) -> Verdict {
    let other =
        facts.daemons.iter().find_map(|daemon| Some((&daemon.address, daemon.other_primary.as_ref()?)));
    let Some((at, theirs)) = other else { return Verdict::Passed };
    let found = Found {
        title: "The daemons disagree about the primary",
        why: format!("This daemon reports {}, {at} reports {theirs}.", facts.primary.address),
        remedy: "Compare their 'sentinel monitor' lines, and check that both reach the data nodes."
            .to_owned(),
        command: String::new(),
        short: format!("Compare this daemon with {at}"),
    };
    Verdict::Found(Severity::Fails, found)
}

fn stale_daemons(facts: &Facts) -> Verdict {
    let age = |since: Option<u64>| facts.now.saturating_sub(since.unwrap_or(facts.now));
    let is_stale = |daemon: &Daemon| u128::from(age(daemon.last_reply)) > STALE_AFTER.as_millis();
    let mut stale = facts.daemons.iter().filter(|daemon| daemon.down && is_stale(daemon));
    let Some(daemon) = stale.next() else { return Verdict::Passed };
    let why = format!(
        "{} last replied {} ago. With it, {} of {} daemons must vote.",
        daemon.address,
        span(age(daemon.last_reply)),
        facts.majority,
        facts.daemons.len()
    );
    let command =
        if facts.is_genuine() { facts.reset_sentinels() } else { facts.vedette("reset", &["--stale"]) };
    advice_with("A daemon that is gone still counts", why, ("Forget it on every daemon:".to_owned(), command))
}

fn spare_daemon(facts: &Facts) -> Verdict {
    let (up, needed, known) = (facts.daemons_up(), facts.votes_needed(), facts.daemons.len());
    if up != needed {
        return Verdict::Passed;
    }
    let why = format!("{up} of {known} daemons are up, and {needed} are needed.");
    advice(
        "One more lost daemon stops failovers",
        why,
        "Run three daemons on three hosts, or start those that are down.",
    )
}

/// After the loss of one host, enough daemons and a replica must be left. Only the loss of the primary's host
/// needs a failover, so the others get advice.
fn hosts(facts: &Facts) -> Verdict {
    if let Some(shortage) = facts.machine_shortage() {
        return Verdict::Found(Severity::Fails, shortage.finding(facts));
    }
    let (up, needed) = (facts.daemons_up(), facts.votes_needed());
    let daemons = || facts.daemons.iter().filter(|daemon| !daemon.down && !is_loopback(&daemon.address));
    for daemon in daemons() {
        let at = host(&daemon.address);
        let there = daemons().filter(|other| host(&other.address) == at).count();
        // `quorum` and `spare-daemon` already cover the loss of a single daemon.
        if there > 1 && up - there < needed {
            let why = format!("{there} of {up} daemons are on {at}, and {needed} are needed.");
            return advice("One lost host stops failovers", why, "Run each daemon on a host of its own.");
        }
    }
    let at = host(&facts.primary.address);
    let mut fit = facts.fit().peekable();
    if fit.peek().is_none()
        || is_loopback(&facts.primary.address)
        || fit.any(|replica| host(&replica.node.address) != at)
    {
        return Verdict::Passed;
    }
    let why = format!("The primary and all replicas that could take over are on {at}.");
    advice("One lost host stops all data nodes", why, "Run a replica on another host.")
}

fn lone_quorum(facts: &Facts) -> Verdict {
    if facts.quorum > 1 || facts.daemons.len() < 3 {
        return Verdict::Passed;
    }
    let why = "The quorum is 1, so one daemon with a broken network starts failovers.".to_owned();
    let command = facts.set_on_daemons("quorum", &facts.majority.to_string());
    advice_with(
        "One daemon alone declares the primary down",
        why,
        (format!("Raise it to {} on every daemon.", facts.majority), command),
    )
}

fn rights(facts: &Facts) -> Verdict {
    let Some(right) = facts.missing_rights.first() else { return Verdict::Passed };
    let user = facts.access.node_user.as_deref().unwrap_or("default");
    let why = format!("The daemon's user '{user}' lacks the right +{right} on the data nodes.");
    advice_with("Switchovers can lose writes", why, facts.grant(user, right))
}

fn refusals(facts: &Facts) -> Verdict {
    const MOST_SHOWN: usize = 3;
    if facts.refusals.is_empty() {
        return Verdict::Passed;
    }
    let shown = facts.refusals.iter().take(MOST_SHOWN).map(|refusal| refusal.text(facts.now));
    let more = facts.refusals.len().saturating_sub(MOST_SHOWN);
    let why = shown.chain((more > 0).then(|| format!("'vedette explain' lists {more} more.")));
    let found = Found {
        title: "A data node has refused a command",
        why: why.collect::<Vec<_>>().join(" "),
        remedy:
            "Correct the node's configuration or the rights of the daemon's user. For a renamed command, set \
                 'sentinel rename-command'."
                .to_owned(),
        command: String::new(),
        short: format!("Let the data nodes of {} accept the daemon's commands", facts.group),
    };
    Verdict::Found(if facts.all_fit_refuse() { Severity::Fails } else { Severity::Advice }, found)
}

fn second_replica(facts: &Facts) -> Verdict {
    if facts.fit().count() != 1 {
        return Verdict::Passed;
    }
    if let Some(replica) = facts.replicas.iter().find(|replica| replica.obstacle.is_some()) {
        let why = format!("One replica is fit. {}", why_not(facts, replica));
        return advice("A second failure would find no replica", why, "Start or repair the other replicas.");
    }
    advice(
        "A second failure would find no replica",
        "It has one replica.".to_owned(),
        "Add a replica on a third host.",
    )
}
