//! Compares the roles of the data nodes and the primary's replication id with the group's Lease. If they
//! differ, requests a claim to repair them.

use std::time::Duration;

use super::failover::LinkList;
use super::failover::{GroupLease, Input, is_recorded, start_after};
use super::repairs::{Repair, WrongRoles};
use super::state::{LeaseContext, LeaseGroup};
use super::{actions, opinions};
use crate::engine::fence::node_status;
use crate::engine::monitor::promotions;
use crate::engine::state::group::Group;
use crate::engine::state::instance::Absence;
use crate::engine::state::instance::{Instance, InstanceRef};
use crate::engine::state::links::Link;
use crate::protocol::history::repl_id;
use crate::protocol::role::Role;
use crate::types::action::Level;

/// The pause after the first repair. Each further one is twice as long.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
/// Number of doublings after which the pause stays the same.
const DOUBLINGS: u32 = 6;
/// After this time with correct roles, the pause starts from the beginning.
const REPAIRED_AFTER: Duration = Duration::from_secs(10);

/// How long the record of linked Pods may be outdated. A short break of a link costs no write of the Lease.
const LINKS_DELAY: Duration = Duration::from_secs(2);
/// A replica whose link has been down for this time, in ms, is no longer recorded.
const UNLINKED_AFTER: u64 = 5_000;

/// Requests a repair when it is this member's turn.
pub(crate) fn request_repair(leased: &mut LeaseGroup, cx: &mut LeaseContext<'_, '_>) {
    let now = cx.base.now;
    let wrong = roles_are_wrong(leased, cx);
    leased.wrong_roles.due_at = None;
    let Some(reason) = wrong else {
        leased.wrong_roles.since = None;
        if leased.wrong_roles.pause_until.is_some_and(|until| now > until + REPAIRED_AFTER) {
            leased.wrong_roles.repairs = 0;
            leased.data_kept.clear();
        }
        if std::mem::take(&mut leased.wrong_roles.reported) {
            actions::process_input(leased, Input::RolesDiffer(false), cx);
        }
        return;
    };
    // A restart in a strict group takes several repairs, and the group isn't protected until the last one.
    // The record of links must not use up the short pauses of real repairs.
    let (is_about_links, last) = (reason == Repair::Links, leased.wrong_roles.reason.as_ref());
    let is_new_work = cx.group.is_strict_or_wanted() || is_about_links || last == Some(&Repair::Links);
    if is_new_work && last != Some(&reason) {
        let reported = leased.wrong_roles.reported;
        leased.wrong_roles = WrongRoles { reason: Some(reason.clone()), reported, ..WrongRoles::default() };
    }
    let since = *leased.wrong_roles.since.get_or_insert(now);
    let Some(primary) = leased.machine.committed() else { return };
    let count = opinions::count(primary, cx);
    let delay = if is_about_links { LINKS_DELAY } else { Duration::ZERO };
    let turn = since + delay + start_after(cx.me, &count.alive, &cx.group.name, primary.epoch);
    let due = leased.wrong_roles.pause_until.map_or(turn, |until| turn.max(until));
    if now < due {
        leased.wrong_roles.due_at = Some(due);
        return;
    }
    let pause = FIRST_PAUSE * (1 << leased.wrong_roles.repairs.min(DOUBLINGS));
    leased.wrong_roles.repairs = leased.wrong_roles.repairs.saturating_add(1);
    leased.wrong_roles.pause_until = Some(now + pause);
    leased.wrong_roles.due_at = leased.wrong_roles.pause_until;
    leased.wrong_roles.reported = true;
    let reason = match &reason {
        Repair::Nodes(reason) => reason,
        Repair::Links => "its Lease doesn't say which Pods are linked to the primary",
    };
    let text = format!("Repairing the group: {reason}");
    cx.base.log(Level::Notice, Some(cx.group), text);
    actions::process_input(leased, Input::RolesDiffer(true), cx);
}

/// What is wrong, by INFO replies that are newer than the last change of the Lease.
fn roles_are_wrong(leased: &LeaseGroup, cx: &LeaseContext<'_, '_>) -> Option<Repair> {
    let group = &*cx.group;
    let (Some(primary), Some(observed)) = (leased.machine.committed(), leased.machine.observed()) else {
        return None;
    };
    // While a claim is held, roles are expected to differ: its holder is still changing them.
    if observed.lease.holder.is_some() || leased.machine.claimed().is_some() {
        return None;
    }
    let work = leased.strict_work.clone();
    if work.is_some() || group.down_evidence.is_some() {
        return work.map(Repair::Nodes);
    }
    let fresh = |instance: &Instance| {
        let is_recent =
            instance.data().and_then(|data| data.info_at).is_some_and(|at| at > observed.changed_at);
        let is_established = cx.base.shared.links.get(instance.link).is_some_and(Link::is_established);
        is_recent && is_established && !instance.is_down()
    };
    let leader = group.primary.data().filter(|_| fresh(&group.primary))?;
    if group.primary.run_id != primary.instance.run_id.as_str() {
        return None;
    }
    if leader.role == Role::Replica {
        return Some(Repair::Nodes("the committed primary has the role of a replica".to_owned()));
    }
    // The recorded replication id shows a later failover which data belong to the group.
    let recorded = observed.lease.primary.as_ref().and_then(|primary| repl_id(&primary.replication_id));
    if leader.history.is_some_and(|now| recorded != Some(now.id)) {
        return Some(Repair::Nodes("the primary's replication id differs from the recorded one".to_owned()));
    }
    let wrong = leased.pods.iter().find_map(|(uid, place)| {
        // If the Lease was recreated since, it may name this node as a part of the group.
        let unknown_data = || leased.unknown_data.get(uid).is_some_and(|until| cx.base.now < *until);
        if !is_recorded(&observed.lease, uid, &place.pod) && unknown_data() {
            return None;
        }
        let which @ InstanceRef::Replica(_) = leased.which(uid, group)? else { return None };
        let data = group
            .get(&which)
            .filter(|replica| fresh(replica) && !promotions::was_promoted_in_pause(replica))?
            .data()?;
        match data.role {
            Role::Primary => Some(format!("Pod '{}' is a second primary", place.pod)),
            Role::Replica => {
                let host = data.primary_host.as_deref().unwrap_or_default();
                let right = node_status::is_at(host, data.primary_port, &group.primary.address);
                let of = || node_status::address(host, data.primary_port);
                (!right).then(|| format!("Pod '{}' replicates from {}", place.pod, of()))
            }
        }
    });
    wrong
        .map(Repair::Nodes)
        .or_else(|| links_differ(leased, &observed.lease, group, fresh).then_some(Repair::Links))
}

/// Whether the Lease names a Pod that has lost the primary, or lacks one that is linked.
fn links_differ(
    leased: &LeaseGroup,
    lease: &GroupLease,
    group: &Group,
    fresh: impl Fn(&Instance) -> bool,
) -> bool {
    let Some(list) = LinkList::of(group) else { return false };
    let Some(mut recorded) = lease.linked_in(list) else { return true };
    // A Pod stays on the list until the primary accepts a write without it. With marks, its loss causes such a write.
    let absences = || group.replicas.values().filter_map(Instance::data).map(|data| data.absence);
    let is_idle = list == LinkList::WithoutMarks
        && absences().any(|absence| absence == Absence::Harmless)
        && !absences().any(|absence| matches!(absence, Absence::MissedWrites(_)));
    if is_idle && group.marker.replicas < recorded.len() {
        return false;
    }
    // A Pod that only this member can't reach still receives the writes. The primary's count shows that.
    let count = (group.marker.replicas + 1).cmp(&recorded.len());
    let differs = leased.pods.iter().any(|(uid, place)| {
        let is_recorded = recorded.remove(&place.pod);
        let replica = leased.which(uid, group).filter(|which| *which != InstanceRef::Primary);
        let data =
            replica.and_then(|which| group.get(&which)).filter(|node| fresh(node)).and_then(Instance::data);
        data.is_some_and(|data| {
            if is_recorded {
                data.never_linked || data.link_down_ms >= UNLINKED_AFTER
            } else {
                data.link_up && count.is_gt()
            }
        })
    });
    differs || count.is_lt() || !recorded.is_empty()
}
