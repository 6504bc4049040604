//! Whether gossip has done its work, so that all members give clients the same answers.

use std::collections::BTreeMap;

use super::Plan;
use super::owners::Owners;
use super::world::{Member, World};
use crate::types::conditions::Reason;

pub(super) fn check(world: &World, owners: &Owners, plan: &mut Plan) {
    if plan.trouble.is_some() {
        return;
    }
    let staying = || world.members.iter().filter(|member| !member.instance.is_leaving);
    let difference = staying().find_map(|member| {
        let (other, matter) =
            world.members.iter().find_map(|other| Some((other, differs(member, other)?)))?;
        Some(format!("{} {matter} {}", member.name, other.name))
    });
    let failing = || {
        let member = staying().find(|member| !member.report.is_ok)?;
        Some(format!("{} reports cluster_state:fail", member.name))
    };
    let contested = || {
        let member = staying().find(|member| member.me.slots.len() != owners.count(member.id))?;
        Some(format!("{} claims slots that a newer primary has", member.name))
    };
    if let Some(message) =
        difference.or_else(contested).or_else(|| same_epoch(world, owners)).or_else(failing)
    {
        // The reports of a move that runs differ by their times.
        if !world.is_moving() {
            plan.wait(Reason::Settling, message);
        }
    }
}

/// How the entry that `member` has for `other` differs from the latter's own.
fn differs(member: &Member, other: &Member) -> Option<&'static str> {
    let Some(node) = member.view.get(other.id) else {
        return (!other.instance.is_leaving).then_some("doesn't know");
    };
    if node.is_primary != other.me.is_primary || node.primary != other.me.primary {
        Some("doesn't know the present role of")
    } else if node.slots != other.me.slots {
        Some("doesn't know the present slots of")
    } else if !node.slots.is_empty() && node.epoch < other.me.epoch {
        Some("doesn't know the present epoch of")
    } else if node.is_suspected || node.has_failed {
        Some("reports a failure of")
    } else {
        None
    }
}

/// One of two primaries with the same epoch takes a new one. If that is the source of a move, it wins the slot back.
fn same_epoch(world: &World, owners: &Owners) -> Option<String> {
    let mut by_epoch = BTreeMap::new();
    world.members.iter().filter(|member| member.me.is_primary).find_map(|member| {
        let other: &Member = by_epoch.insert(member.me.epoch, member)?;
        let matters = owners.has_slots(member.id) || owners.has_slots(other.id);
        matters.then(|| format!("{} and {} have the same epoch", other.name, member.name))
    })
}
