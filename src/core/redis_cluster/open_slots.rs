//! Completes moves that were begun key by key. A move is never undone: clients may have written to its target.

use std::collections::BTreeSet;

use super::heads::{self, Heads};
use super::owners::Owners;
use super::world::{Member, World};
use super::{Action, Command, Plan};
use crate::types::conditions::Reason;

/// Most slots that one decision looks at. Only other tools leave more than one open.
const MAX_SLOTS: usize = 64;

/// Returns whether a slot is open.
pub(super) fn finish(world: &World, owners: &Owners, heads: &Heads, plan: &mut Plan) -> bool {
    let marked = world.members.iter().flat_map(Member::open_slots).map(|(slot, _)| slot);
    let strays = (0..world.shards).filter_map(|shard| heads::member(world, heads, shard));
    let slots: BTreeSet<u16> = marked.chain(strays.flat_map(|head| head.report.strays.iter())).collect();
    for slot in slots.iter().copied().take(MAX_SLOTS) {
        match step(world, owners, heads, slot) {
            Ok((command, message)) => {
                plan.wait(Reason::Resharding, message);
                // One at a time: a move changes slots and epochs.
                plan.commands.push(command);
                break;
            }
            Err(reason) => {
                plan.wait(Reason::Resharding, format!("The move of slot {slot} is unfinished: {reason}"));
            }
        }
    }
    !slots.is_empty()
}

/// Valkey replicates SETSLOT only while a replica is online. A replica that misses the end of a move keeps the slot open,
/// until its primary closes the slot once more. Call this only while no primary has an open slot.
pub(super) fn close_on_replicas(world: &World, plan: &mut Plan) {
    for replica in &world.members {
        let primary = replica.me.primary.as_deref().and_then(|id| world.member(id));
        let Some(primary) = primary.filter(|primary| replica.is_linked_to(primary)) else { continue };
        for &slot in replica.me.migrating.keys().chain(replica.me.importing.keys()).take(MAX_SLOTS) {
            plan.wait(Reason::Settling, format!("Closing slot {slot} on {}", replica.name));
            plan.commands.push(primary.command(Action::CloseOnReplicas(slot)));
        }
    }
}

/// The next command for an open slot with its description, or why there is none.
fn step(world: &World, owners: &Owners, heads: &Heads, slot: u16) -> Result<(Command, String), String> {
    let id = owners.of(slot).ok_or("it has no owner")?;
    let owner = world.member(id).ok_or_else(|| format!("{} doesn't answer", world.describe(id)))?;
    let others = || world.members.iter().filter(|member| member.me.is_primary && member.id != id);
    let close = |member: &Member| {
        Ok((member.command(Action::Close(slot)), format!("Closing slot {slot} on {}", member.name)))
    };
    // After a failover, the mark names the former primary of the target's shard.
    let named = owner.me.migrating.get(&slot).map(|id| {
        let primary = world.member(id).filter(|member| member.me.is_primary);
        (id, primary.or_else(|| heads::member(world, heads, world.shard_of(id)?)))
    });
    if let Some(rival) = others().find(|member| member.me.slots.contains(slot)) {
        let is_target = named.is_some_and(|(_, target)| target.is_some_and(|target| target.id == rival.id));
        return if is_target && owners.is_current(rival) {
            Ok((
                rival.command(Action::BumpEpoch),
                format!("Completing the move of slot {slot} to {}", rival.name),
            ))
        } else {
            Err(format!("{} and {} both claim it", owner.name, rival.name))
        };
    }
    let has_begun = |member: &&Member| {
        let is_head = heads[member.shard] == Some(member.id);
        member.me.importing.contains_key(&slot) || is_head && member.report.strays.contains(slot)
    };
    let named_target = named.and_then(|(_, target)| target).filter(|target| target.id != id);
    let target = named_target.filter(has_begun).or_else(|| others().find(has_begun)).or(named_target);
    let Some(target) = target else {
        return match named {
            // Its keys may be on an instance that is away, or on a replica that is about to be promoted.
            Some((other, None)) if world.shard_of(other).is_some() || !world.missing.is_empty() => {
                Err(format!("the shard of {} has no primary that answers", world.describe(other)))
            }
            Some(_) | None => {
                let is_marked = |member: &&Member| member.open_slots().any(|(open, _)| open == slot);
                close(world.members.iter().find(is_marked).unwrap_or(owner))
            }
        };
    };
    let has_older_keys = |replica: &Member| {
        replica.report.keys > 0 && replica.me.primary.as_deref().is_some_and(|id| world.is_gone(id))
    };
    if !owners.has_slots(target.id) && world.members_of(target.shard).any(has_older_keys) {
        return Err(format!("a replica of shard {} has some of its keys", target.shard));
    }
    let knows = |one: &Member, other: &Member| {
        one.entry(other).is_some_and(|node| node.is_primary && node.epoch >= other.me.epoch)
    };
    if !knows(owner, target) || !knows(target, owner) || !owner.report.is_ok || !target.report.is_ok {
        return Err(format!("{} and {} aren't both ready and known to each other", owner.name, target.name));
    }
    let corrects_owner = target.view.get(id).is_some_and(|node| !node.slots.contains(slot));
    let action = Action::Move { target: target.peer(), slots: vec![slot], corrects_owner };
    Ok((
        owner.command(action),
        format!("Completing the move of slot {slot} from {} to {}", owner.name, target.name),
    ))
}
