//! The state of the shards, for the caller.

use std::collections::BTreeSet;

use super::balance::{self, Transfer};
use super::heads::{self, Heads};
use super::owners::Owners;
use super::world::{Member, World};
use super::{Decision, Plan, Shard};

pub(super) fn decision(
    world: &World,
    owners: &Owners,
    heads: &Heads,
    transfers: &[Transfer],
    plan: Plan,
) -> Decision {
    let mut shards: Vec<Shard> = (0..world.shards).map(|number| shard(world, heads, number)).collect();
    let mut served = 0;
    for (id, slots) in &owners.slots {
        if let Some(shard) = world.shard_of(id) {
            shards[shard].slots = shards[shard].slots.union(slots);
        }
        served += world.member(id).filter(|owner| owner.report.is_ok).map_or(0, |_| slots.len());
    }
    let mut in_use = BTreeSet::new();
    for member in &world.members {
        let owners = member.view.values().filter(|node| !node.slots.is_empty()).map(|node| node.id.as_str());
        in_use.extend(owners.chain(member.partners()));
        in_use.extend(member.is_moving().then_some(member.id));
    }
    for number in in_use.into_iter().filter_map(|id| world.shard_of(id)) {
        shards[number].is_removable = false;
    }
    let Plan { commands, trouble } = plan;
    let has_strays = (0..world.shards)
        .filter_map(|shard| heads::member(world, heads, shard))
        .any(|head| !head.report.strays.is_empty());
    let is_moving = world.is_moving() || has_strays;
    Decision { commands, trouble, shards, served, to_move: balance::total(transfers), is_moving }
}

fn shard(world: &World, heads: &Heads, number: usize) -> Shard {
    let head = heads::member(world, heads, number);
    let absent = heads[number].filter(|id| !world.is_gone(id)).and_then(|id| world.absent.get(id)?.name);
    let members = || world.members_of(number);
    let is_in_sync =
        |member: &&Member| head.is_some_and(|head| member.id == head.id || member.is_linked_to(head));
    let keys = match head {
        Some(_) => members().filter(|member| member.me.is_primary).map(|member| member.report.keys).sum(),
        None => members().map(|member| member.report.keys).max().unwrap_or(0),
    };
    Shard {
        primary: head.map(|head| head.name).or(absent).map(str::to_owned),
        keys,
        is_removable: world.missing_of(number).next().is_none() && members().all(|one| one.report.keys == 0),
        in_sync: members().filter(is_in_sync).map(|member| member.name.to_owned()).collect(),
        ..Shard::default()
    }
}
