//! Every instance but the head of a shard replicates that head. REPLICATE discards the instance's keys, so it is sent
//! only if they are a copy of what a running primary has.

use super::heads::{self, Heads};
use super::owners::Owners;
use super::world::{Member, World, list};
use super::{Action, Manner, Plan, Presence, failover};
use crate::types::conditions::Reason;

pub(super) fn attach(world: &World, owners: &Owners, heads: &Heads, plan: &mut Plan) {
    for shard in 0..world.shards {
        let is_staying = |member: &&Member| !member.instance.is_leaving;
        match heads::member(world, heads, shard) {
            Some(head) => {
                let others = world.members_of(shard).filter(|member| member.id != head.id);
                others.filter(is_staying).for_each(|member| join(world, owners, member, head, plan));
            }
            None if heads[shard].is_none() => find_head(world, owners, shard, plan),
            None => {}
        }
    }
}

fn join(world: &World, owners: &Owners, member: &Member, head: &Member, plan: &mut Plan) {
    let (name, keys) = (member.name, member.report.keys);
    if member.is_linked_to(head) || owners.has_slots(member.id) || member.is_moving() {
        return;
    }
    if member.follows(head.id) && member.dials(head) {
        return plan.wait(Reason::Synchronizing, format!("{name} isn't in sync with {} yet", head.name));
    }
    if member.me.is_primary && !member.me.slots.is_empty() {
        return plan.wait(Reason::Settling, format!("{name} claims slots that a newer primary has"));
    }
    if member.me.is_primary && keys > 0 {
        let message = format!(
            "{name} has {keys} keys and no slots. As a replica of {} it would lose them. Save them if you need them, \
             and send it FLUSHALL",
            head.name
        );
        return plan.stall(Reason::UnassignedKeys, message);
    }
    let primary = member.me.primary.as_deref().filter(|id| *id != head.id);
    if let Some(id) = primary {
        let source = world.member(id).filter(|source| source.me.is_primary);
        if source.is_some_and(|source| source.shard == member.shard && owners.has_slots(id)) {
            // A second primary of the shard keeps its replicas until its slots have moved.
            return;
        }
        let is_absent_owner = source.is_none() && owners.has_slots(id);
        let is_copy = source.is_some_and(|source| source.report.keys > 0) || owners.has_slots(head.id);
        if is_absent_owner || keys > 0 && !is_copy {
            if !is_absent_owner && world.is_gone(id) {
                return failover::promote_older_copy(world, owners, member, plan);
            }
            let former = world.describe(id);
            return plan.wait(Reason::Settling, format!("{name} keeps its copy of the keys of {former}"));
        }
    }
    if member.follows(head.id) {
        plan.wait(
            Reason::RepairingAddresses,
            format!("{name} replicates from an old address of {}", head.name),
        );
    } else {
        plan.wait(Reason::Joining, format!("{name} becomes a replica of {}", head.name));
    }
    if !failover::has_outlived(world, member, head) && member.entry(head).is_some_and(|node| node.is_primary)
    {
        plan.commands.push(member.command(Action::Replicate(head.peer())));
    }
}

/// A shard without slots has only replicas.
fn find_head(world: &World, owners: &Owners, shard: usize, plan: &mut Plan) {
    let staying = || world.members_of(shard).filter(|member| !member.instance.is_leaving);
    let Some(member) = staying().max_by_key(|member| (member.report.keys, member.report.offset)) else {
        return;
    };
    let id = member.me.primary.as_deref().unwrap_or_default();
    if world.is_gone(id) && !owners.has_slots(id) && member.report.keys > 0 {
        return failover::promote_older_copy(world, owners, member, plan);
    }
    plan.wait(Reason::Joining, format!("Shard {shard} has no primary that answers"));
    if member.me.is_primary || world.missing_of(shard).next().is_some() {
        return;
    }
    match world.member(id) {
        // Redis makes a primary that gives away all its slots at once a replica of the receiver.
        Some(source) if source.me.is_primary => {
            let is_copy = source.shard != shard && (source.report.keys > 0 || member.report.keys == 0);
            plan.commands.extend(is_copy.then(|| member.command(Action::Reset)));
        }
        // Replicas of each other. Each must know that, or the reports show two sides of one failover.
        Some(_) => {
            let is_replica = |one: &Member| {
                let primary = one.me.primary.as_deref().and_then(|id| one.view.get(id));
                primary.is_some_and(|node| !node.is_primary)
            };
            if world.members_of(shard).all(is_replica) {
                plan.commands.push(member.command(Action::Promote(Manner::Takeover)));
            }
        }
        None if world.is_gone(id) && !owners.has_slots(id) => {
            plan.commands.push(member.command(Action::Reset));
        }
        None => {}
    }
}

pub(super) fn report_missing(world: &World, plan: &mut Plan) {
    let names = |is_wanted: fn(&Presence) -> bool| {
        list(world.missing.iter().filter(|one| is_wanted(&one.presence)).map(|one| one.name.as_str()))
    };
    let kinds = [
        (Reason::InstanceDown, "No server runs in", names(|presence| matches!(presence, Presence::Down(_)))),
        (Reason::InstanceSilent, "No report from", names(|presence| matches!(presence, Presence::Silent))),
        (
            Reason::OtherServer,
            "A server with the name or the node id of another Pod answers at the address of",
            names(|presence| matches!(presence, Presence::Answers(_))),
        ),
    ];
    for (reason, text, names) in kinds.into_iter().filter(|(.., names)| !names.is_empty()) {
        plan.wait(reason, format!("{text} {names}"));
    }
}
