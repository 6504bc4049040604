//! Slots that no instance knows: the first assignment, its completion, and what remains after the loss of all.

use super::heads::{self, Heads};
use super::owners::Owners;
use super::world::{Member, World, list};
use super::{Action, Plan, loss};
use crate::protocol::cluster::{SLOTS, Slots};
use crate::types::conditions::Reason;

/// The slots that a shard gets at first.
fn first_slots(shard: usize, shards: usize) -> Slots {
    let bound = |shard| u16::try_from(shard * usize::from(SLOTS) / shards).unwrap_or(SLOTS);
    (bound(shard)..bound(shard + 1)).collect()
}

/// Returns whether the other rules apply. They don't while instances that have never met wait for the rest.
pub(super) fn assign(world: &World, owners: &Owners, heads: &Heads, plan: &mut Plan) -> bool {
    if owners.unknown.is_empty() {
        return true;
    }
    if !world.missing.is_empty() {
        let names = list(world.missing.iter().map(|instance| instance.name.as_str()));
        let count = owners.unknown.len();
        let message =
            format!("No instance that answers knows an owner of {count} slots. Waiting for {names}");
        plan.wait(Reason::WaitingForInstances, message);
        return !world.members.iter().all(Member::is_alone);
    }
    // A failover can drop the slot that was moved last. Its keys show where it belongs.
    let holds = |member: &&Member| !member.report.strays.intersection(&owners.unknown).is_empty();
    if let Some(holder) = world.members.iter().find(holds) {
        loss::give(holder, &holder.report.strays.intersection(&owners.unknown), owners, None, plan);
        return true;
    }
    let is_new = world.cluster.may_create && world.members.iter().all(|member| member.report.keys == 0);
    let subject = format!("No instance knows an owner of {}", loss::slots_text(&owners.unknown));
    if !is_new && !loss::is_accepted(world, &[fingerprint(world)], &subject, plan) {
        return true;
    }
    let shards = world.cluster.shards;
    let takers: Option<Vec<&Member>> = (0..shards)
        .map(|shard| heads::member(world, heads, shard).filter(|head| !head.instance.is_leaving))
        .collect();
    let Some(takers) = takers else {
        plan.wait(
            Reason::Creating,
            format!("{subject}, and not every shard has a primary that can take them"),
        );
        return true;
    };
    plan.wait(Reason::Creating, format!("Assigning {} slots to {shards} shards", owners.unknown.len()));
    // Primaries with the same epoch would have to settle that by gossip, and all instances begin as primaries.
    let mut epoch = owners.epoch;
    for member in world.members.iter().filter(|member| member.is_alone() && member.me.epoch == 0) {
        epoch += 1;
        plan.commands.push(member.command(Action::SetEpoch(epoch)));
    }
    for (shard, head) in takers.into_iter().enumerate() {
        let slots = first_slots(shard, shards).intersection(&owners.unknown);
        if !slots.is_empty() {
            let sentence = loss::accepted_text(head, &slots);
            let command = head.command(Action::Claim { slots, release: Slots::default() });
            plan.commands.push(if is_new { command } else { command.with_event(loss::ACCEPTED, sentence) });
        }
    }
    true
}

/// Stands for the present ids. Instances that lose their data again have others.
fn fingerprint(world: &World) -> String {
    let bytes = world.members.iter().flat_map(|member| member.id.bytes());
    format!("{:08x}", bytes.fold(0_u32, |sum, byte| sum.wrapping_mul(31).wrapping_add(byte.into())))
}
