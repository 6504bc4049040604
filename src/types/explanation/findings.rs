//! What would make a failover fail, or cost data. Everything is concluded from what the daemon knows already:
//! no check sends a command.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::addresses::is_loopback;
use super::facts::{Activity, Daemon, Facts, Obstacle, Replica};
use super::remedies::{daemon_cli, host, redis_cli, vedette_cli};
use super::text::span;
use super::verdict::{Found, Severity, Verdict, advice, advice_with};
use super::{addresses, servers};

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
    ("replicas", replicas),
    ("quorum", quorum),
    (Finding::AGREEMENT, agreement),
    ("stale-daemons", stale_daemons),
    ("spare-daemon", spare_daemon),
    ("hosts", hosts),
    ("lone-quorum", lone_quorum),
    ("numbers", super::numbers::numbers),
    ("rights", rights),
    ("refusals", refusals),
    ("second-replica", second_replica),
    ("addresses", addresses::addresses),
    ("unreachable", addresses::unreachable),
    ("same-id", addresses::same_id),
    ("resynchronization", servers::resynchronization),
    ("versions", servers::versions),
    ("clocks", servers::clocks),
    ("latency", servers::latency),
    ("persistence", servers::persistence),
    ("cut-off-primary", servers::cut_off_primary),
];

/// Runs all checks.
pub(super) fn check(facts: &Facts) -> Checkup {
    let mut checkup = Checkup::default();
    for (name, check) in CHECKS {
        match check(facts) {
            Verdict::Passed => checkup.passed += 1,
            Verdict::NotChecked => checkup.not_checked += 1,
            Verdict::Found(severity, Found { title, why, remedy, command, short }) => {
                let (group, check) = (facts.group.clone(), (*name).to_owned());
                let title = title.to_owned();
                checkup.findings.push(Finding { group, check, severity, title, why, remedy, command, short });
            }
        }
    }
    checkup.findings.sort_by_key(|finding| finding.severity);
    checkup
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
            let command = format!("{} config set replica-priority 100", redis_cli(at));
            (why, "Allow a replica to be promoted:".to_owned(), command, format!("Allow {at} to be promoted"))
        }
        (Some(_), None) => {
            let remedy = "Start the replicas again, or repair their links to the primary.".to_owned();
            (why, remedy, String::new(), format!("Repair the replicas of {}", facts.group))
        }
    };
    Verdict::Found(Severity::Fails, Found { title: "Nothing could be promoted", why, remedy, command, short })
}

/// Why a replica can't be promoted, as a sentence.
#[must_use]
pub fn why_not(facts: &Facts, replica: &Replica) -> String {
    let at = &replica.node.address;
    match &replica.obstacle {
        None => format!("{at} can be promoted."),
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
    let (up, needed, known) = (facts.daemons_up(), facts.votes_needed(), facts.daemons.len());
    if up >= needed && facts.problems.is_empty() {
        return Verdict::Passed;
    }
    let down = facts.daemons.iter().find(|daemon| daemon.down);
    let (why, remedy, short) = match (facts.problems.first(), down) {
        (Some(problem), _) if up >= needed => {
            (format!("{problem}."), "Repair this first.".to_owned(), format!("Repair {}", facts.group))
        }
        _ if needed > known => (
            format!("{needed} daemons must agree, but only {known} are known."),
            format!("Start more daemons, or lower the quorum of {}.", facts.group),
            "Start more daemons".to_owned(),
        ),
        (_, Some(daemon)) => (
            format!("{up} of {known} daemons are up; {needed} are needed."),
            format!("Start {} again.", daemon.address),
            format!("Start the daemon {} again", daemon.address),
        ),
        (_, None) => (
            format!("{up} of {known} daemons are up; {needed} are needed."),
            "Start more daemons.".to_owned(),
            "Start more daemons".to_owned(),
        ),
    };
    let found = Found { title: "Too few daemons can agree", why, remedy, command: String::new(), short };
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
    let command = vedette_cli(facts, &format!("reset {} --stale", facts.group));
    advice_with("A daemon that is gone still counts", why, "Forget it on every daemon:", command)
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

/// After the loss of one host, enough daemons and a replica must be left.
fn hosts(facts: &Facts) -> Verdict {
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
    let command = format!("{} set {} quorum {}", daemon_cli(facts), facts.group, facts.majority);
    advice_with("One daemon alone declares the primary down", why, "Raise it on every daemon:", command)
}

fn rights(facts: &Facts) -> Verdict {
    let Some(right) = facts.missing_rights.first() else { return Verdict::Passed };
    let at = &facts.primary.address;
    let why = format!("The daemon's user lacks the right +{right} on the data nodes.");
    let command = format!("{} acl setuser USER \"+{right}\"", redis_cli(at));
    advice_with("Switchovers can lose writes", why, "Grant it on every data node:", command)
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
