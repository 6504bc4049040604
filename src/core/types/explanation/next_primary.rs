//! The [`Outlook`] for the replicas of a monitored group, and the checks that report it.

use super::facts::{Facts, Node, Obstacle, Replica, WriteRefusal, Writes};
use super::logins::account;
use super::node_rules::{NodeRules, ReplicationLogin};
use super::outlook::{Cause, Duty, Hindrance, Outlook, Stray, StrayReason};
use super::verdict::{Found, Severity, Verdict};
use super::writes::WriteState;

/// The names of the checks.
pub(super) const WRITES: &str = "next-primary";
pub(super) const LOGIN: &str = "replication-login";

/// redis-sentinel sends INFO every ten seconds. After this many milliseconds it has asked a new primary again.
const SENTINEL_ASKS_WITHIN: u64 = 12_000;

/// How a replica becomes the primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum Promotion {
    /// The primary is lost.
    Failover,
    /// The primary becomes a replica.
    Switchover,
}

impl Facts {
    /// An older daemon and redis-sentinel report no rules. Then only the need for replicas is known.
    pub(super) fn rules(&self, node: &Node) -> NodeRules {
        if let Some(rules) = self.access.nodes.iter().find(|rules| rules.address == node.address) {
            return rules.clone();
        }
        let mut settings = self.strict.iter().flat_map(|strict| &strict.settings);
        let read = settings.find(|one| one.address == node.address && one.max_lag != Some(0));
        let unguarded = node.server.good_replicas.is_none().then_some(0);
        let needed_replicas = read.and_then(|one| one.min_replicas).or(unguarded);
        NodeRules { address: node.address.clone(), needed_replicas, ..NodeRules::default() }
    }

    const fn needs_login(&self) -> bool {
        self.access.node_password || self.access.tls.is_some()
    }

    /// The nodes that would be sent to follow the replica at `to`.
    fn followers(&self, to: &str, promotion: Promotion) -> Vec<(NodeRules, Duty)> {
        let obeys = |node: &Node| {
            let is_refusing = self.refusals.iter().any(|one| one.prevents_promotion(&node.address, self.now));
            node.address != to && !node.down && !is_refusing
        };
        let follows = |replica: &&Replica| {
            let counts = self.strict_in_force().is_none_or(|it| it.counting.contains(&replica.node.address));
            obeys(&replica.node) && counts && !matches!(replica.obstacle, Some(Obstacle::OtherGroup { .. }))
        };
        let replicas = self.replicas.iter().filter(follows).map(|replica| {
            (
                self.rules(&replica.node),
                if replica.linked { Duty::LinkedReplica } else { Duty::UnlinkedReplica },
            )
        });
        let stays = promotion == Promotion::Switchover && obeys(&self.primary);
        replicas.chain(stays.then(|| (self.rules(&self.primary), Duty::Primary))).collect()
    }

    /// Whether clients could write after the promotion of this replica.
    #[doc(hidden)]
    pub fn outlook(&self, next: &Node, promotion: Promotion) -> Outlook {
        Outlook::after_promotion(
            &self.rules(next),
            &self.followers(&next.address, promotion),
            self.needs_login(),
        )
    }

    /// The replicas that a failover may promote. Their offsets decide, and those change all the time.
    fn candidates(&self) -> impl Iterator<Item = &Node> {
        let best = self.fit().next().map(|first| first.priority);
        let may_win =
            move |replica: &&Replica| Some(replica.priority) == best || self.strict_in_force().is_some();
        self.fit().filter(may_win).map(|replica| &replica.node)
    }

    /// The worst outlook of the replicas that may be promoted. `None` if there is none.
    #[doc(hidden)]
    pub fn worst_outlook(&self, promotion: Promotion) -> Option<Outlook> {
        let outlooks = self.candidates().map(|next| self.outlook(next, promotion));
        // A replica that refuses is passed over. A recent refusal of all is a failure of its own.
        let has_refused =
            |next: &Replica| self.refusals.iter().any(|one| one.is_about_role(&next.node.address));
        let is_doubtful = self.fit().all(has_refused) && !self.all_fit_refuse();
        let doubted = if is_doubtful { self.fit().next() } else { None };
        let doubt = doubted.map(|next| Hindrance { node: next.node.address.clone(), cause: Cause::Role });
        Outlook::worst(outlooks.chain(doubt.map(Outlook::Unknown)))
    }

    /// Whether a failover would work now: a replica would be promoted, and is known to accept writes then. In a
    /// group on several machines, that must also hold if the primary's whole machine is lost.
    #[must_use]
    pub fn could_fail_over(&self) -> bool {
        self.would_failover_work() == Some(true)
    }

    /// The same. `None` if it is unknown whether the new primary would accept writes.
    #[doc(hidden)]
    pub fn would_failover_work(&self) -> Option<bool> {
        if !self.could_promote() || self.ambiguous_server().is_some() || self.machine_shortage().is_some() {
            return Some(false);
        }
        let mut outlook = self.worst_outlook(Promotion::Failover);
        if outlook == Some(Outlook::Accepts)
            && self.writes.has_primary()
            && let Some(left) = self.with_remote_replicas()
        {
            outlook = left.worst_outlook(Promotion::Failover);
        }
        match outlook {
            Some(Outlook::Accepts) => Some(true),
            Some(Outlook::Unknown(_)) => None,
            Some(Outlook::Refuses(_)) | None => Some(false),
        }
    }

    /// The primary's `min-replicas-to-write`, if it is known.
    #[doc(hidden)]
    pub fn needed_replicas(&self) -> Option<u64> {
        self.rules(&self.primary).needed_replicas
    }

    /// The outlook for a failover, unless it may only be bad because replicas are still finding a new primary.
    pub(super) fn settled_outlook(&self) -> Option<Outlook> {
        let outlook = self.worst_outlook(Promotion::Failover)?;
        let may_pass = match &outlook {
            Outlook::Accepts => false,
            Outlook::Unknown(_) => true,
            Outlook::Refuses(why) => {
                matches!(why.cause, Cause::Replicas { stray: None, .. })
                    && self.replicas.iter().all(|replica| !replica.node.down)
            }
        };
        (!may_pass || !self.is_settling()).then_some(outlook)
    }

    /// Why the primary refuses writes, by its last INFO and its settings.
    fn write_refusal(&self) -> Option<WriteRefusal> {
        if let Writes::Refused { cause } = &self.writes {
            return Some(cause.clone());
        }
        let state = WriteState { good_replicas: self.primary.server.good_replicas, ..WriteState::default() };
        state.refusal(self.needed_replicas().and_then(|needed| needed.try_into().ok()))
    }

    /// The same as a part of a sentence, also for a primary that is new.
    #[doc(hidden)]
    pub fn why_no_writes(&self) -> Option<String> {
        let at = &self.primary.address;
        let disk = || Hindrance { node: at.clone(), cause: Cause::Disk }.text();
        let refusal = self.write_refusal().map(|cause| cause.text(at));
        refusal.or_else(|| self.rules(&self.primary).has_failed_write.then(disk))
    }
}

/// INFO alone shows too few replicas only if there is none, or after a client's write was refused.
pub(super) fn with_known_refusal(mut facts: Facts) -> Facts {
    let Writes::Yes { since, .. } = facts.writes else { return facts };
    let is_reliable = if facts.is_genuine() {
        since.is_none_or(|since| facts.now >= since.saturating_add(SENTINEL_ASKS_WITHIN))
    } else {
        facts.needed_replicas().is_some() && !facts.is_settling()
    };
    if is_reliable
        && !facts.activity.is_acting()
        && let Some(cause) = facts.write_refusal()
    {
        facts.writes = Writes::Refused { cause };
    }
    facts
}

pub(super) fn writes(facts: &Facts) -> Verdict {
    if !facts.writes.has_primary() || facts.activity.is_acting() {
        return Verdict::NotChecked;
    }
    let (severity, title, hindrance) = match facts.settled_outlook() {
        None => return Verdict::NotChecked,
        Some(Outlook::Accepts) => return Verdict::Passed,
        Some(Outlook::Unknown(why)) => {
            (Severity::Advice, "It is unknown whether clients could write after a failover", why)
        }
        Some(Outlook::Refuses(why)) => {
            (Severity::Fails, "Clients would not be able to write after a failover", why)
        }
    };
    let is_reported_by_strict_mode = facts.strict_in_force().is_some()
        && matches!(hindrance.cause, Cause::Replicas { stray: None, .. } | Cause::UnknownNumber { .. });
    if is_reported_by_strict_mode {
        return Verdict::NotChecked;
    }
    let (short, (remedy, command)) = remedy(facts, &hindrance);
    Verdict::Found(severity, Found { title, why: format!("{}.", hindrance.text()), remedy, command, short })
}

/// A node that can't log in stays without a link after a failover, even if clients can write.
pub(super) fn login(facts: &Facts) -> Verdict {
    let Some(next) = facts.fit().next().map(|replica| facts.rules(&replica.node)) else {
        return Verdict::NotChecked;
    };
    if next.login.is_none() {
        return if facts.needs_login() { Verdict::NotChecked } else { Verdict::Passed };
    }
    let followers = facts.followers(&next.address, Promotion::Switchover);
    let strays: Vec<Stray> = followers
        .iter()
        .filter_map(|(node, duty)| Stray::find(node, *duty, &next, facts.needs_login()))
        .filter(|stray| stray.why != StrayReason::NoLink)
        .collect();
    let is_suspect = |stray: &&Stray| stray.why.is_certain() || stray.why == StrayReason::OtherLogin;
    let Some(stray) = strays.iter().find(is_suspect) else {
        return if strays.is_empty() { Verdict::Passed } else { Verdict::NotChecked };
    };
    let (short, (remedy, command)) = repair(facts, stray);
    let title = "A data node may not replicate from the next primary";
    Verdict::Found(
        Severity::Advice,
        Found { title, why: format!("{}.", stray.text()), remedy, command, short },
    )
}

/// In a few words, and as a sentence with its command.
type Help = (String, (String, String));

fn in_words(short: String, text: impl Into<String>) -> Help {
    (short, (text.into(), String::new()))
}

fn remedy(facts: &Facts, hindrance: &Hindrance) -> Help {
    let at = &hindrance.node;
    match &hindrance.cause {
        Cause::Memory { .. } => in_words(
            format!("Raise maxmemory on {at}"),
            "Give all data nodes the same maxmemory, with room for the data. A replica ignores it until it is promoted.",
        ),
        Cause::Disk => in_words(
            format!("Repair the disk of {at}"),
            "Its log names the error. The usual cause is a full disk.",
        ),
        Cause::Role => in_words(
            "Let the replicas accept SLAVEOF".to_owned(),
            "Correct the rights of the daemon's user, or 'sentinel rename-command'. A switchover then shows that it works.",
        ),
        Cause::Replicas { stray: Some(stray), .. } => repair(facts, stray),
        Cause::Replicas { following, .. } => match facts.replicas.iter().find(|replica| replica.node.down) {
            Some(replica) => {
                let short = format!("Start {} again, or check the network to it", replica.node.address);
                (short.clone(), (format!("{short}."), facts.describe_pod(&replica.node)))
            }
            None => {
                let short = "Add a replica, or lower min-replicas-to-write".to_owned();
                if facts.primary.server.is_of_operator() {
                    return in_words(
                        short,
                        "Add an instance to the RedisGroup, or lower spec.failover.minReplicas.",
                    );
                }
                let (text, command) =
                    facts.set_on_nodes(&facts.nodes_up(), "min-replicas-to-write", &following.to_string());
                (short, (format!("Add a replica, or accept fewer copies of each write. {text}"), command))
            }
        },
        Cause::UnknownNumber { .. } => read_settings(facts),
    }
}

/// How to get an answer that the daemon lacks.
fn read_settings(facts: &Facts) -> Help {
    const DOCTOR: &str =
        "'vedette doctor' checks this if --node-user and --node-pass-file give an administrator's login.";
    let short = "Let the daemons read the settings of the data nodes".to_owned();
    match &facts.access.node_user {
        _ if facts.is_genuine() => {
            in_words(short, format!("redis-sentinel doesn't read these settings. {DOCTOR}"))
        }
        Some(user) if !facts.primary.server.is_of_operator() => {
            let (text, command) = facts.grant_all(user, &["config|get", "acl|getuser", "acl|dryrun"]);
            let text = format!(
                "{DOCTOR} The daemons check it within a minute after their user '{user}' has the rights +config|get, \
                 +acl|getuser and +acl|dryrun. The first also shows passwords. {text}"
            );
            (short, (text, command))
        }
        Some(_) => in_words(
            short,
            "Wait if a password is being changed. Otherwise compare spec.failover.minReplicas of the RedisGroup with \
             this number of replicas.",
        ),
        None => in_words(
            short,
            format!(
                "The daemons need CONFIG GET and ACL GETUSER. If one is renamed, set 'sentinel rename-command'. {DOCTOR}"
            ),
        ),
    }
}

/// The nodes whose `masterauth` should be the `requirepass` of the group. Empty unless all nodes require the same
/// password, and none logs in as another user than the default one.
fn without_common_password(facts: &Facts) -> Vec<&Node> {
    let logins: Option<Vec<_>> =
        facts.nodes_up().into_iter().map(|node| Some((node, facts.rules(node).login?))).collect();
    let logins = logins.unwrap_or_default();
    let required = logins.first().map_or(ReplicationLogin::NO_PASSWORD, |(_, login)| login.requires);
    let is_common = required != ReplicationLogin::NO_PASSWORD
        && logins.iter().all(|(_, login)| login.requires == required && account(&login.user) == "default");
    logins
        .into_iter()
        .filter(|(_, login)| is_common && login.sends != required)
        .map(|(node, _)| node)
        .collect()
}

fn repair(facts: &Facts, stray: &Stray) -> Help {
    let at = &stray.node;
    let short = format!("Let {at} log in as a replica");
    match stray.why {
        StrayReason::LacksPassword | StrayReason::RefusedLogin | StrayReason::OtherLogin => {
            let nodes = without_common_password(facts);
            if nodes.is_empty() || !facts.access.node_password || facts.access.kubernetes.is_some() {
                return in_words(
                    short,
                    "Give all data nodes the same masteruser and masterauth, the primary too. Each node must accept \
                     this login, with the rights +psync and +replconf: requirepass and users are not replicated.",
                );
            }
            let places = nodes.iter().map(|node| node.address.as_str()).collect::<Vec<_>>().join(", ");
            let save = if facts.strict.is_some() {
                ", and write it into the configuration file by hand"
            } else {
                ""
            };
            let text = format!("Set masterauth on {places} to the requirepass of the data nodes{save}:");
            (short, (text, facts.set_masterauth(&nodes)))
        }
        StrayReason::OtherTransport => {
            in_words(short, "Give all data nodes the same tls-replication, the primary too.")
        }
        StrayReason::UnprovenLogin | StrayReason::UnknownLogin => read_settings(facts),
        StrayReason::NoLink => in_words(
            format!("Repair the replication to {at}"),
            "Wait if it synchronizes. Otherwise its log says why.",
        ),
    }
}
