//! How many slots go from where to where. A plan that is made again after some of its moves has the remaining ones.

use super::heads::Heads;
use super::owners::Owners;
use super::world::World;
use crate::protocol::cluster::SLOTS;

pub(super) struct Transfer<'a> {
    /// A node id.
    pub(super) source: &'a str,
    /// The shard that receives, and its head.
    pub(super) shard: usize,
    pub(super) target: Option<&'a str>,
    pub(super) count: usize,
}

/// No node is both a source and a target.
pub(super) fn transfers<'a>(world: &World<'a>, owners: &Owners<'a>, heads: &Heads<'a>) -> Vec<Transfer<'a>> {
    let shards = world.cluster.shards;
    let is_placed = |id: &&str| world.member(id).is_some() || world.shard_of(id).is_some();
    if shards == 0 || !owners.unknown.is_empty() || !owners.slots.keys().all(is_placed) {
        return Vec::new();
    }
    let counts: Vec<usize> =
        heads[..shards].iter().map(|head| head.map_or(0, |id| owners.count(id))).collect();
    let (share, rest) = (usize::from(SLOTS) / shards, usize::from(SLOTS) % shards);
    // The slots that remain of the division stay where they are.
    let mut order: Vec<usize> = (0..shards).collect();
    order.sort_by_key(|shard| counts[*shard] <= share);
    let mut quotas = vec![share; shards];
    order[..rest].iter().for_each(|shard| quotas[*shard] += 1);

    let mut sources: Vec<(Option<usize>, &str)> =
        owners.slots.keys().map(|id| (world.shard_of(id), *id)).collect();
    sources.sort_unstable();
    let mut needs: Vec<usize> =
        (0..shards).map(|shard| quotas[shard].saturating_sub(counts[shard])).collect();
    let mut transfers = Vec::new();
    for (home, source) in sources {
        let quota =
            home.filter(|home| *home < shards && heads[*home] == Some(source)).map_or(0, |home| quotas[home]);
        let mut surplus = owners.count(source).saturating_sub(quota);
        for (shard, need) in needs.iter_mut().enumerate() {
            let count = surplus.min(*need);
            if count > 0 {
                (surplus, *need) = (surplus - count, *need - count);
                transfers.push(Transfer { source, shard, target: heads[shard], count });
            }
        }
    }
    transfers
}

pub(super) fn total(transfers: &[Transfer]) -> usize {
    transfers.iter().map(|transfer| transfer.count).sum()
}
