//! The [`Outlook`] for the replicas of a monitored group, and the checks that report it.

use super::facts::{Facts, Node, Obstacle, Replica, WriteRefusal, Writes};
use super::node_rules::NodeRules;
use super::outlook::{Cause, Duty, Hindrance, Outlook, Stray, StrayReason};
use super::verdict::{Found, Severity, Verdict};

/// The names of the checks.
pub(super) const WRITES: &str = "next-primary";
pub(super) const LOGIN: &str = "replication-login";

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
    fn rules(&self, node: &Node) -> NodeRules {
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
        Outlook::worst(self.candidates().map(|next| self.outlook(next, promotion)))
    }

    /// Whether a failover would work now: a replica would be promoted, and is known to accept writes then.
    #[must_use]
    pub fn could_fail_over(&self) -> bool {
        self.would_failover_work() == Some(true)
    }

    /// The same. `None` if it is unknown whether the new primary would accept writes.
    #[doc(hidden)]
    pub fn would_failover_work(&self) -> Option<bool> {
        match self.worst_outlook(Promotion::Failover) {
            _ if !self.could_promote() => Some(false),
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
}

/// INFO alone shows too few replicas only if there is none, or after a client's write was refused.
pub(super) fn with_known_refusal(mut facts: Facts) -> Facts {
    let is_watched =
        matches!(facts.writes, Writes::Yes { .. }) && !facts.is_settling() && !facts.activity.is_acting();
    if let (Some(good), Some(needed)) = (facts.primary.server.good_replicas, facts.needed_replicas())
        && is_watched
        && (good as u64) < needed
    {
        facts.writes = Writes::Refused { cause: WriteRefusal::Replicas { good } };
    }
    facts
}

pub(super) fn writes(facts: &Facts) -> Verdict {
    if !facts.writes.has_primary() || facts.activity.is_acting() {
        return Verdict::NotChecked;
    }
    let (severity, title, hindrance) = match facts.worst_outlook(Promotion::Failover) {
        None => return Verdict::NotChecked,
        Some(Outlook::Accepts) => return Verdict::Passed,
        // The replicas are still connecting to a new primary.
        Some(_) if facts.is_settling() => return Verdict::NotChecked,
        Some(Outlook::Unknown(why)) => {
            (Severity::Advice, "It is unknown whether clients could write after a failover", why)
        }
        Some(Outlook::Refuses(why)) => (Severity::Fails, "Clients couldn't write after a failover", why),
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
    let mut strays =
        followers.iter().filter_map(|(node, duty)| Stray::find(node, *duty, &next, facts.needs_login()));
    let is_about_login =
        |stray: &Stray| !matches!(stray.why, StrayReason::NoLink | StrayReason::UnknownLogin);
    let Some(stray) = strays.find(is_about_login) else { return Verdict::Passed };
    let (short, (remedy, command)) = repair(facts, &stray);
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

fn read_settings(facts: &Facts) -> Help {
    let short = "Let the daemons read the settings of the data nodes".to_owned();
    match &facts.access.node_user {
        _ if facts.is_genuine() => {
            in_words(short, "redis-sentinel doesn't read them. vedette doctor does, with --node-user.")
        }
        Some(user) if !facts.primary.server.is_of_operator() => {
            let (text, command) = facts.grant(user, "config|get");
            (
                short,
                (
                    format!(
                        "The user '{user}' needs the right +config|get, which also shows passwords. {text}"
                    ),
                    command,
                ),
            )
        }
        Some(_) => in_words(
            short,
            "Compare spec.failover.minReplicas of the RedisGroup with this number of replicas.",
        ),
        None => in_words(short, "They need CONFIG GET. If it is renamed, set 'sentinel rename-command'."),
    }
}

fn repair(facts: &Facts, stray: &Stray) -> Help {
    let at = &stray.node;
    let short = format!("Let {at} log in as a replica");
    let is_default_user =
        facts.access.nodes.iter().filter_map(|node| node.login.as_ref()).all(|it| it.user.is_empty());
    let node = facts.nodes_up().into_iter().find(|node| node.address == *at);
    match (stray.why, node) {
        (StrayReason::LacksPassword | StrayReason::OtherLogin, Some(node))
            if is_default_user && facts.access.node_password && facts.access.kubernetes.is_none() =>
        {
            let save = if facts.strict.is_some() {
                ", and write it into the configuration file by hand"
            } else {
                ""
            };
            (
                short,
                (
                    format!("Set masterauth on {at} to the password of the data nodes{save}:"),
                    facts.set_masterauth(node),
                ),
            )
        }
        (
            StrayReason::LacksPassword
            | StrayReason::LacksUser
            | StrayReason::NeedlessPassword
            | StrayReason::OtherLogin,
            _,
        ) => in_words(short, "Give all data nodes the same masteruser and masterauth, the primary too."),
        (StrayReason::OtherTransport, _) => {
            in_words(short, "Give all data nodes the same tls-replication, the primary too.")
        }
        (StrayReason::UnknownLogin, _) => read_settings(facts),
        (StrayReason::NoLink, _) => in_words(
            format!("Repair the replication to {at}"),
            "Wait if it synchronizes. Otherwise its log says why.",
        ),
    }
}
