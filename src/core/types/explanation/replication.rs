//! What a failover would lose, and the members that are missing while the primary works.

use super::facts::{Facts, Obstacle, Replica};
use super::text::size;
use super::verdict::{Found, Severity, Verdict};

/// A replica that lacks fewer bytes counts as up to date.
const LEAST_LAG: u64 = 1_000_000;
/// A replica acknowledges once a second, so it may seem to lack the writes of this many seconds.
const USUAL_LAG_SECONDS: u64 = 3;

impl Facts {
    /// What a replica lacks, if that is more than the writes of the last moment.
    fn lack(&self, replica: &Replica) -> Option<String> {
        let usual =
            self.primary.server.input_rate.unwrap_or(0).saturating_mul(USUAL_LAG_SECONDS).max(LEAST_LAG);
        match replica.behind {
            _ if self.is_settling() || replica.node.reported_at.is_none() && !self.is_genuine() => None,
            Some(behind) if behind > usual => Some(size(behind)),
            _ if replica.linked => None,
            Some(behind) if behind > 0 => Some(format!("at least {}", size(behind))),
            Some(_) | None if self.writes.lacks_primary() => {
                Some("any writes that only the primary has".to_owned())
            }
            Some(_) | None => Some("all further writes".to_owned()),
        }
    }

    /// What the replica that would be promoted lacks.
    pub(super) fn loss_by_failover(&self) -> Option<String> {
        self.lack(self.fit().next()?)
    }
}

/// Reports the first replica that is up, and doesn't follow the primary closely.
pub(super) fn replication(facts: &Facts) -> Verdict {
    if facts.writes.lacks_primary() || facts.activity.is_acting() {
        return Verdict::NotChecked;
    }
    let follows = |replica: &&Replica| {
        !replica.node.down
            && !matches!(replica.obstacle, Some(Obstacle::OtherGroup { .. } | Obstacle::Synchronizing))
    };
    let mut lacking =
        facts.replicas.iter().filter(follows).filter_map(|replica| Some((replica, facts.lack(replica)?)));
    let Some((replica, lack)) = lacking.next() else { return Verdict::Passed };
    let at = &replica.node.address;
    let (state, remedy) = if replica.linked {
        ("is behind the primary", "Check the network between them, and the load of the replica.")
    } else if facts.is_parked(at) {
        (
            "is parked",
            "The daemons let it follow the primary within seconds. If they don't, their logs say why.",
        )
    } else {
        (
            "has no link to the primary",
            "Its log says why. Usual causes: masterauth, the rights of its user, the network.",
        )
    };
    let found = Found {
        title: if facts.loss_by_failover().is_some() {
            "A failover would lose writes"
        } else {
            "A replica lacks writes"
        },
        why: format!("{at} {state}, and lacks {lack}."),
        remedy: remedy.to_owned(),
        command: facts.describe_pod(&replica.node),
        short: format!("Repair the replication to {at}"),
    };
    Verdict::Found(Severity::Advice, found)
}

/// What to do about the first replica or daemon that is down, and why. Neither comes back by anything that vedette does.
pub(super) fn missing_member(facts: &Facts) -> Option<(String, String)> {
    let Some(replica) = facts.replicas.iter().find(|replica| replica.node.down) else {
        let Some(daemon) = facts.daemons.iter().find(|daemon| daemon.down) else {
            return facts
                .without_vote()
                .map(|(what, why)| (what, format!("{why}.")))
                .or_else(|| missing_pod(facts));
        };
        let why = format!(
            "It doesn't reply to this daemon. {} of {} daemons are up.",
            facts.daemons_up(),
            facts.daemons.len()
        );
        return Some((format!("Start the daemon {} again, or check the network to it", daemon.address), why));
    };
    let (at, copies) = (&replica.node.address, facts.nodes_up().len());
    let what = if replica.node.refuses_login {
        format!("Give {at} the password of the other data nodes")
    } else if replica.node.replies_with_errors {
        format!("See why {at} answers PING with an error, such as MISCONF for a failed save")
    } else {
        format!("Start {at} again, or check the network to it")
    };
    Some((
        what,
        format!("It is down for this daemon. {copies} of {} data nodes are up.", facts.replicas.len() + 1),
    ))
}

/// On Kubernetes, a member without an address is in no list.
fn missing_pod(facts: &Facts) -> Option<(String, String)> {
    let names = facts.access.kubernetes.as_ref()?;
    if let Some(pod) = names.pending_pods.first() {
        return Some((
            format!("See why Pod {pod} doesn't run"),
            "The group lacks this data node.".to_owned(),
        ));
    }
    let (up, size) = (facts.daemons_up(), names.fleet_size);
    (up < size).then(|| {
        ("See why a Pod of the vedettes doesn't run".to_owned(), format!("{up} of {size} daemons are up."))
    })
}
