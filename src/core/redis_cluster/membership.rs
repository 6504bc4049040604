//! Every member knows every other at its present address, and no node that is gone.

use std::collections::{BTreeMap, BTreeSet};

use super::heads::{self, Heads};
use super::owners::Owners;
use super::world::{Fate, Member, World, list};
use super::{Action, Plan};
use crate::types::conditions::Reason;

/// Most MEETs of one decision. Gossip and the next decisions do the rest.
const MAX_MEETINGS: usize = 512;

pub(super) fn report_foreign(world: &World, plan: &mut Plan) {
    let is_harmless = |member: &Member| member.is_alone() && member.report.keys == 0;
    let names = list(world.foreign.iter().filter(|member| !is_harmless(member)).map(|member| member.name));
    if !names.is_empty() {
        let message = format!(
            "The cluster of {names} has no node in common with the other instances, and has some of their slots. \
             Joining them would delete keys. Save the keys that you need, and delete the volumes and Pods of one side"
        );
        plan.stall(Reason::ForeignInstance, message);
    }
    for member in world.foreign.iter().filter(|member| is_harmless(member)) {
        plan.wait(
            Reason::Joining,
            format!("Resetting {}, which has no keys and claims slots of others", member.name),
        );
        plan.commands.push(member.command(Action::Reset));
    }
}

/// Whether the cluster has forgotten a member, which has returned with nothing of its own.
///
/// For a minute after CLUSTER FORGET, servers drop that id again whenever gossip reminds them, also after a MEET and
/// even if it has slots by then. No command shows that minute, so such a member gets a new id.
fn needs_new_id(world: &World, owners: &Owners, heads: &Heads, member: &Member) -> bool {
    let primaries = || owners.slots.keys().filter_map(|id| world.member(id));
    let is_known = |primary: &Member| {
        primary.view.contains_key(member.id)
            || primary.report.nodes.0.iter().any(|node| node.is_handshake && member.is_at(node))
    };
    let is_copy = || {
        let head = heads::member(world, heads, member.shard);
        !member.me.is_primary && head.is_some_and(|head| head.report.keys > 0)
    };
    !primaries().any(is_known)
        && primaries().any(|primary| member.view.contains_key(primary.id))
        && member.me.slots.is_empty()
        && !member.is_moving()
        && (member.report.keys == 0 || is_copy())
}

pub(super) fn meet(world: &World, owners: &Owners, heads: &Heads, plan: &mut Plan) {
    let mut members = Vec::new();
    for member in world.members.iter().filter(|member| !member.instance.is_leaving) {
        if needs_new_id(world, owners, heads, member) {
            plan.wait(
                Reason::Joining,
                format!("Resetting {}, which was removed from the cluster", member.name),
            );
            plan.commands.push(member.command(Action::Reset));
        } else {
            members.push(member);
        }
    }
    let is_reset: BTreeSet<&str> = (plan.commands.iter())
        .filter_map(|command| (command.action == Action::Reset).then_some(command.to.id.as_str()))
        .collect();
    members.retain(|member| !is_reset.contains(member.id));
    // A primary with slots meets all others first, so that none of them looks forgotten.
    members.sort_by_key(|member| (!owners.has_slots(member.id), heads[member.shard] != Some(member.id)));
    let mut meetings = Vec::new();
    for (rank, from) in members.iter().enumerate() {
        for (other_rank, to) in members.iter().enumerate().filter(|(_, to)| from.entry(to).is_none()) {
            let is_mutual = !from.view.contains_key(to.id) && !to.view.contains_key(from.id);
            if !(is_mutual && other_rank < rank) {
                meetings.push((rank > 0, from.shard != to.shard, *from, *to));
            }
        }
    }
    meetings.sort_by_key(|(is_later, is_far, ..)| (*is_later, *is_far));
    if let Some((.., from, to)) = meetings.first() {
        if from.view.contains_key(to.id) {
            plan.wait(
                Reason::RepairingAddresses,
                format!("{} doesn't have the present address of {}", from.name, to.name),
            );
        } else {
            plan.wait(Reason::Joining, format!("{} doesn't know {} yet", from.name, to.name));
        }
    }
    let commands = meetings.into_iter().map(|(.., from, to)| from.in_any_role(Action::Meet(to.peer())));
    plan.commands.extend(commands.take(MAX_MEETINGS));
}

/// All members forget a node in one decision: one that still knew it a minute later would tell the others.
pub(super) fn forget(world: &World, owners: &Owners, plan: &mut Plan) {
    // The gone nodes may be all that the members have in common with the owners of these slots.
    if !owners.unknown.is_empty() {
        return;
    }
    let mut by_member = BTreeMap::<&str, Vec<String>>::new();
    for (id, absent) in &world.absent {
        // Forgetting a node also removes the marks of the slots that are open with it.
        let is_needed = |member: &Member| {
            member.follows(id)
                || member.partners().any(|partner| partner == *id)
                || member.view.get(id).is_some_and(|node| !node.slots.is_empty())
        };
        let node = world.describe(id);
        match absent.fate {
            Fate::Silent | Fate::Down(_) => {}
            Fate::Stranger => {
                plan.wait(
                    Reason::UnknownNode,
                    format!("The cluster has a link to {node}, which is none of the instances"),
                );
            }
            Fate::Gone => {
                if let Some(member) = world.members.iter().find(|member| is_needed(member)) {
                    plan.wait(
                        Reason::Settling,
                        format!("{} still relies on {node}, which is gone", member.name),
                    );
                    continue;
                }
                plan.wait(Reason::Forgetting, format!("Removing {node} from the cluster"));
                for member in world.members.iter().filter(|member| member.view.contains_key(id)) {
                    by_member.entry(member.id).or_default().push((*id).to_owned());
                }
            }
        }
    }
    for (id, gone) in by_member {
        plan.commands.extend(world.member(id).map(|member| member.in_any_role(Action::Forget(gone))));
    }
}
