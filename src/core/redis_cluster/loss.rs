//! Slots whose owner is gone and has no replica with data, and slots that their owner has dropped.

use super::heads::{self, Heads};
use super::owners::Owners;
use super::world::{Member, World, list, short};
use super::{Action, Plan, Trouble, failover};
use crate::protocol::cluster::Slots;
use crate::types::conditions::Reason;

/// The reason of the event.
pub(super) const ACCEPTED: &str = "DataLossAccepted";

pub(super) fn reassign(world: &World, owners: &Owners, heads: &Heads, plan: &mut Plan) {
    take_back_dropped(world, owners, heads, plan);
    let mut lost = Vec::new();
    for (id, slots) in owners.slots.iter().filter(|(id, _)| world.is_gone(id)) {
        if world.members.iter().any(|member| failover::has_copy(member, id)) {
            continue;
        }
        let shard = world.shard_of(id);
        let relatives = || world.members.iter().filter(|member| shard.is_none_or(|one| member.shard == one));
        let awaited = world.missing.iter().filter(|instance| shard.is_none_or(|one| instance.shard == one));
        let awaited = list(awaited.map(|instance| instance.name.as_str()));
        let subject = format!("The owner of {}, {}, is gone", slots_text(slots), world.describe(id));
        if let Some(holder) = world.members.iter().find(|member| holds(member, shard, slots)) {
            give(holder, slots, owners, None, plan);
        } else if !awaited.is_empty() {
            plan.wait(
                Reason::PrimaryLost,
                format!("{subject}. Waiting for {awaited}, which may have the keys"),
            );
        } else if let Some(older) = relatives().find(|member| has_older_copy(world, owners, member)) {
            failover::promote_older_copy(world, owners, older, plan);
        } else {
            lost.push((*id, slots, subject));
        }
    }
    let Some((.., subject)) = lost.first() else { return };
    let others =
        if lost.len() > 1 { format!(", as are {} more primaries", lost.len() - 1) } else { String::new() };
    let tokens: Vec<String> = lost.iter().map(|(id, ..)| short(id).to_owned()).collect();
    if !is_accepted(world, &tokens, &format!("{subject}{others}, and no replica has the keys"), plan) {
        return;
    }
    // One at a time: each needs an epoch of its own.
    let (id, slots, subject) = &lost[0];
    let shard = world.shard_of(id);
    let heir = match shard {
        Some(shard) => heir_in(world, owners, shard),
        None => {
            let answering = (0..world.cluster.shards).filter_map(|shard| heads::member(world, heads, shard));
            answering.min_by_key(|head| owners.count(head.id))
        }
    };
    let empty_replica = || world.members_of(shard?).find(|member| member.report.keys == 0);
    if let Some(heir) = heir.filter(|heir| !heir.instance.is_leaving) {
        give(heir, slots, owners, Some(accepted_text(heir, slots)), plan);
    } else if let Some(replica) = empty_replica().filter(|member| !member.me.is_primary) {
        plan.wait(
            Reason::Recovering,
            format!("{subject}. Resetting the empty {} to take its place", replica.name),
        );
        plan.commands.push(replica.command(Action::Reset));
    } else {
        plan.wait(Reason::PrimaryLost, format!("{subject}, and no instance can take its place"));
    }
}

fn heir_in<'w, 'a>(world: &'w World<'a>, owners: &Owners, shard: usize) -> Option<&'w Member<'a>> {
    let owner = world.members_of(shard).find(|member| owners.has_slots(member.id));
    owner.or_else(|| heads::candidates(world, owners, shard).first().copied())
}

/// Whether a primary has the keys of these slots of a gone node of `shard`.
fn holds(member: &Member, shard: Option<usize>, slots: &Slots) -> bool {
    let (me, report) = (member.me, member.report);
    let is_relative = me.is_primary && shard == Some(member.shard) && me.importing.is_empty();
    // It was a replica, and the slot was the last that its primary has imported.
    let has_missed_one = slots.len() == 1 && !me.slots.is_empty();
    let was_replica = me.slots.is_empty() && report.keys > 0;
    let has_keys = !report.strays.intersection(slots).is_empty();
    slots.difference(&me.slots).is_empty() || is_relative && (has_missed_one || was_replica || has_keys)
}

/// Whether it has keys from an earlier primary, which is gone as well.
fn has_older_copy(world: &World, owners: &Owners, member: &Member) -> bool {
    let primary = member.me.primary.as_deref();
    member.report.keys > 0 && primary.is_some_and(|id| world.is_gone(id) && !owners.has_slots(id))
}

/// A slot can end without an owner if the target of a move fails before its replica or its file knows of the move.
fn take_back_dropped(world: &World, owners: &Owners, heads: &Heads, plan: &mut Plan) {
    let is_migrating = |member: &Member| member.report.migrations.iter().any(super::Migration::is_active);
    let Some((id, slots)) = owners.dropped.first_key_value() else { return };
    let has_keys = |member: &&Member| {
        let is_importing = member.me.importing.keys().any(|slot| slots.contains(*slot));
        member.me.is_primary && (is_importing || !member.report.strays.intersection(slots).is_empty())
    };
    let named = || {
        let named = world.member(id)?;
        let head = heads::member(world, heads, named.shard).filter(|head| owners.has_slots(head.id));
        if named.me.is_primary { Some(named) } else { head }
    };
    let can_tell = world.missing.is_empty() && !world.members.iter().any(is_migrating);
    match world.members.iter().find(has_keys).or_else(named).filter(|_| can_tell) {
        Some(holder) => give(holder, slots, owners, None, plan),
        None => {
            let (name, slots) = (world.describe(id), slots_text(slots));
            plan.wait(
                Reason::Settling,
                format!("Other instances take {name} for the owner of {slots}, and it doesn't"),
            );
        }
    }
}

/// Makes a primary the owner of slots that no running node has.
pub(super) fn give(heir: &Member, slots: &Slots, owners: &Owners, loss: Option<String>, plan: &mut Plan) {
    plan.wait(Reason::Recovering, format!("Giving {} to {}", slots_text(slots), heir.name));
    if !owners.is_current(heir) {
        return;
    }
    // The epoch comes first: with a lower one, gossip would take the slots away again.
    if heir.me.epoch == 0 || heir.me.epoch < owners.epoch {
        plan.commands.push(heir.command(Action::BumpEpoch));
    }
    let slots = slots.difference(&heir.me.slots);
    if !slots.is_empty() {
        let known = heir.view.values().fold(Slots::default(), |known, node| known.union(&node.slots));
        let command = heir.command(Action::Claim { release: known.intersection(&slots), slots });
        plan.commands.push(match loss {
            Some(sentence) => command.with_event(ACCEPTED, sentence),
            None => command,
        });
    }
}

/// Whether the user has accepted each of these losses. If not, that is the trouble.
pub(super) fn is_accepted(world: &World, tokens: &[String], subject: &str, plan: &mut Plan) -> bool {
    let accepted = world.cluster.accepts_loss.as_deref().unwrap_or_default();
    if tokens.iter().all(|token| accepted.split(',').any(|word| word.trim() == token)) {
        return true;
    }
    let message = format!("{subject}. Restore a backup, or accept the loss to go on with these slots empty");
    plan.note(Trouble { reason: Reason::DataLost, message, is_stalled: true, loss: Some(tokens.join(",")) });
    false
}

pub(super) fn accepted_text(heir: &Member, slots: &Slots) -> String {
    format!("The loss was accepted: {} serves {} without the former keys", heir.name, slots_text(slots))
}

/// Slots for a message.
pub(super) fn slots_text(slots: &Slots) -> String {
    match (slots.len(), slots.ranges().count()) {
        (1, _) => format!("slot {slots}"),
        (_, ..=3) => format!("slots {slots}"),
        (count, _) => format!("{count} slots"),
    }
}
