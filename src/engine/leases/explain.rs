//! What the coordination by Leases knows about a group, for its explanation.

use super::failover::{Step, preview};
use super::state::Leases;
use super::{commands, node_status};
use crate::engine::coordination::Plan;
use crate::engine::select::Candidate;
use crate::engine::state::group::Group;
use crate::protocol::resp::Reply;
use crate::types::explanation::{Activity, Obstacle};
use crate::types::time::Time;

pub(super) fn explain(fleet: &Leases, group: &Group, now: Time) -> Plan {
    Plan {
        ranking: ranking(fleet, group),
        activity: activity(fleet, group).unwrap_or(Activity::Watching),
        majority: fleet.config.size / 2 + 1,
        problems: commands::obstacles(fleet, group, now).1,
    }
}

/// What is done for the group under its Lease. `None` if the Lease is free and nothing is to be done.
fn activity(fleet: &Leases, group: &Group) -> Option<Activity> {
    if group.duties.observe {
        return Some(Activity::Observing);
    }
    let leased = fleet.groups.get(&group.id)?;
    let lease = &leased.machine.observed()?.lease;
    if let Some(holder) = lease.holder.as_ref().filter(|_| leased.machine.claimed().is_none()) {
        return Some(Activity::Running { step: format!("Member {holder} leads a failover") });
    }
    leased.machine.claimed()?;
    let step = match leased.progress.as_ref().map(|progress| progress.step) {
        None | Some(Step::Claimed) => "Disconnecting other daemons, and choosing a replica",
        Some(Step::Chosen) => "Promoting the chosen replica",
        Some(Step::Committed) => "Making the replicas follow the new primary",
    };
    Some(Activity::Running { step: step.to_owned() })
}

/// The group's replicas in the order in which they would be promoted if all of them could be fenced now.
fn ranking(fleet: &Leases, group: &Group) -> Vec<(Candidate, Option<Obstacle>)> {
    let lease = fleet.groups.get(&group.id).and_then(|leased| leased.machine.observed());
    let Some(lease) = lease.map(|observed| &observed.lease) else { return Vec::new() };
    let status = |name: &String| {
        let text = group.replicas.get(name)?.data()?.info_text.clone()?;
        Some((name.clone(), node_status::parse(&Reply::Bulk(text))?))
    };
    let statuses: Vec<_> = group.replicas.names().filter_map(status).collect();
    let mut all = preview(&statuses, lease);
    for (candidate, obstacle) in &mut all {
        if let Some(down_since) = group.replicas.get(&candidate.name).and_then(|replica| replica.down_since) {
            *obstacle = Some(Obstacle::Down { since: Some(down_since.as_millis()) });
            candidate.is_excluded = true;
        }
    }
    all.sort_by_cached_key(|(candidate, _)| (!candidate.is_eligible(), candidate.rank()));
    all
}
