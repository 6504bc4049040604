//! The head of a shard is the node that has its slots, or is to get them. The others become its replicas.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::owners::Owners;
use super::world::{Fate, Member, World};

/// The id of the head of each shard. It may be an absent node.
pub(super) type Heads<'a> = Vec<Option<&'a str>>;

/// The head of a shard, if it answers.
pub(super) fn member<'w, 'a>(world: &'w World<'a>, heads: &Heads, shard: usize) -> Option<&'w Member<'a>> {
    world.member(heads[shard]?)
}

pub(super) fn choose<'a>(world: &World<'a>, owners: &Owners<'a>) -> Heads<'a> {
    let mut heads: Heads = vec![None; world.shards];
    let mut by_size: Vec<&str> = owners.slots.keys().copied().collect();
    by_size.sort_by_cached_key(|id| Reverse(owners.count(id)));
    for id in by_size {
        if let Some(shard) = world.shard_of(id) {
            heads[shard].get_or_insert(id);
        }
    }
    let mut choices = vec![Vec::new(); world.shards];
    let mut primaries = BTreeMap::<&str, Vec<usize>>::new();
    for (shard, head) in heads.iter().enumerate() {
        match head.map(|id| world.member(id)) {
            Some(Some(head)) => primaries.entry(&head.instance.host).or_default().push(shard),
            Some(None) => {}
            None => choices[shard] = candidates(world, owners, shard),
        }
    }
    for shard in (0..world.shards).filter(|shard| !choices[*shard].is_empty()) {
        (1..=world.shards).any(|most| place(shard, most, &choices, &mut primaries, &mut BTreeSet::new()));
    }
    for (host, shards) in primaries {
        for shard in shards {
            let chosen = choices[shard].iter().find(|member| member.instance.host == host);
            heads[shard] = heads[shard].or(chosen.map(|member| member.id));
        }
    }
    heads
}

/// The primaries of a shard without slots that are equally fit to be its head.
pub(super) fn candidates<'w, 'a>(world: &'w World<'a>, owners: &Owners, shard: usize) -> Vec<&'w Member<'a>> {
    let is_followed = |id| world.members_of(shard).any(|member| member.follows(id));
    let rank = |member: &Member<'a>| {
        let has_data = member.report.keys > 0 || member.is_moving() || owners.dropped.contains_key(member.id);
        (has_data, !member.instance.is_leaving, !member.instance.hands_over, is_followed(member.id))
    };
    // A primary that is only away keeps its place, and so does one whose failover the reports show in part.
    let is_away = |id| world.absent.get(id).is_some_and(|absent| absent.fate != Fate::Gone);
    let is_taken = world.members_of(shard).any(|member| {
        member.me.primary.as_deref().is_some_and(is_away)
            || !member.me.is_primary && owners.dropped.contains_key(member.id)
    });
    let primaries = || world.members_of(shard).filter(|member| member.me.is_primary && !is_taken);
    let best = primaries().map(rank).max();
    primaries().filter(|member| Some(rank(member)) == best).collect()
}

/// Finds a host with fewer than `most` primaries for a shard. It may change the choices for other shards.
fn place<'a>(
    shard: usize,
    most: usize,
    choices: &[Vec<&Member<'a>>],
    primaries: &mut BTreeMap<&'a str, Vec<usize>>,
    tried: &mut BTreeSet<&'a str>,
) -> bool {
    let hosts = || choices[shard].iter().map(|member| member.instance.host.as_str());
    if let Some(host) = hosts().find(|host| primaries.get(host).map_or(0, Vec::len) < most) {
        primaries.entry(host).or_default().push(shard);
        return true;
    }
    for host in hosts() {
        if !tried.insert(host) {
            continue;
        }
        for other in primaries.get(host).cloned().unwrap_or_default() {
            if place(other, most, choices, primaries, tried) {
                let shards = primaries.entry(host).or_default();
                shards.retain(|shard| *shard != other);
                shards.push(shard);
                return true;
            }
        }
    }
    false
}
