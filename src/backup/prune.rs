//! Deletes old snapshots and segments.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::Serialize;

use super::catalog::{Catalog, Snapshot, much_larger};
use super::stream::history::History;
use super::{Error, format, millis};

/// A follower takes a snapshot each day. One that is so much older than the first mark leads to no time of its own.
const UNRELATED_MS: u64 = 48 * 3_600_000;

/// Which snapshots stay.
#[derive(Clone, Copy, Debug)]
pub struct Retention<'a> {
    /// The number of snapshots of `take`. `None`: all.
    pub keep: Option<usize>,
    /// The time that stays restorable. `None`: all segments, and all snapshots of a follower.
    pub window: Option<Duration>,
    /// Snapshots of other owners are neither counted nor deleted.
    pub owner: Option<&'a str>,
    /// The snapshot that was just taken. Others look newer if a clock is wrong.
    pub taken: Option<&'a str>,
}

#[derive(Debug, Serialize)]
pub struct Pruned {
    pub deleted: Vec<String>,
    pub kept: Vec<String>,
    /// `None` without a window.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deleted_segments: Option<usize>,
    pub dry_run: bool,
}

/// The names of the snapshots that `keep` has no room for. `snapshots` begins with the oldest.
fn surplus(snapshots: &[Snapshot], retention: Retention<'_>) -> BTreeSet<String> {
    let Some(keep) = retention.keep else { return BTreeSet::new() };
    let own = snapshots.iter().rev().filter(|one| one.manifest.owner.as_deref() == retention.owner);
    let own = own.filter(|one| !one.is_from_future() && !one.manifest.is_by_follower());
    let whole = own.clone().filter(|one| one.damage().is_none());
    let Some(oldest_counted) = whole.clone().nth(keep.saturating_sub(1)) else {
        return BTreeSet::new();
    };
    // Neither snapshots that no verification has passed, nor those of a group that has lost its data, displace good ones.
    let verified = whole.clone().filter(|one| one.is_verified());
    let most_keys = whole.clone().take(keep).map(|one| one.manifest.server.keys()).max().unwrap_or(0);
    let emptied = with_emptied_shards(&whole.clone().collect::<Vec<_>>(), keep);
    let kept = verified.take(keep).chain(much_larger(whole, most_keys)).chain(emptied);
    let kept = kept.map(|one| &*one.manifest.name);
    let kept: BTreeSet<&str> = kept.chain(retention.taken).collect();
    let older =
        own.map(|one| &*one.manifest.name).skip_while(|name| *name != oldest_counted.manifest.name).skip(1);
    older.filter(|name| !kept.contains(name)).map(str::to_owned).collect()
}

/// The snapshots that undo restores can be of several targets, and none displaces another's.
fn surplus_of_each_origin(snapshots: &[Snapshot], retention: Retention<'_>) -> BTreeSet<String> {
    let origins = BTreeSet::from_iter(snapshots.iter().map(|one| &one.origin));
    let own = |origin: &Option<String>| {
        Vec::from_iter(snapshots.iter().filter(|one| one.origin == *origin).cloned())
    };
    origins.into_iter().flat_map(|origin| surplus(&own(origin), retention)).collect()
}

/// For each shard that has lost most of its keys in the first `keep` snapshots, the snapshot in which it has the most.
/// The sum of a cluster's keys doesn't show such a loss. `snapshots` begins with the newest.
fn with_emptied_shards<'a>(snapshots: &[&'a Snapshot], keep: usize) -> Vec<&'a Snapshot> {
    let largest = |slots: &str, count: usize| {
        let sizes = snapshots.iter().take(count).filter_map(|one| {
            let shard = one.manifest.shards.iter().find(|shard| shard.slots == slots)?;
            Some((shard.server.keys(), *one))
        });
        sizes.max_by_key(|(keys, one)| (*keys, one.is_verified(), one.manifest.time))
    };
    let shards = snapshots.first().into_iter().flat_map(|newest| &newest.manifest.shards);
    let emptied = shards.filter_map(|shard| {
        let ((now, _), (most, one)) = largest(&shard.slots, keep).zip(largest(&shard.slots, usize::MAX))?;
        (most > now.saturating_mul(2)).then_some(one)
    });
    emptied.collect()
}

/// The names of a follower's snapshots from before `cutoff`, except the newest snapshot and the newest verified one.
fn expired(snapshots: &[Snapshot], cutoff: u64, owner: Option<&str>) -> Vec<String> {
    let own = snapshots.iter().filter(|one| one.manifest.owner.as_deref() == owner && !one.is_from_future());
    let newest = own.clone().rfind(|one| one.is_verified()).map_or(0, |one| millis(one.manifest.time));
    let old =
        own.filter(|one| one.manifest.is_by_follower() && millis(one.manifest.time) < cutoff.min(newest));
    old.map(|one| one.manifest.name.clone()).collect()
}

/// Fails if the plan could depend on a snapshot that is unknown. One that is older than all else may be archived for
/// good, and must not stop the pruning.
fn check_knowledge(catalog: &Catalog, history: &History) -> Result<(), Error> {
    let oldest = catalog.snapshots.iter().map(|one| millis(one.manifest.time)).min().unwrap_or(0);
    let first_mark = history.index.first_ms().map(|first| first.saturating_sub(UNRELATED_MS));
    // A name tells only the second.
    let limit = first_mark.map_or(oldest, |first| first.min(oldest)).saturating_sub(1000);
    let matters = |name: &str| format::time_of(name).is_none_or(|time| millis(time) >= limit);
    match catalog.unknown.iter().find(|(name, _)| matters(name)) {
        Some((_, why)) => {
            Err(Error::Failed(format!("nothing is deleted while a snapshot is unknown: {why}")))
        }
        None => Ok(()),
    }
}

pub async fn prune(catalog: &mut Catalog, retention: Retention<'_>, dry_run: bool) -> Result<Pruned, Error> {
    let unclaimed = catalog.snapshots.iter().filter(|one| one.is_unclaimed);
    let unclaimed = Vec::from_iter(unclaimed.map(|one| one.manifest.name.clone()));
    catalog.narrow_to_proven();
    let history = History::read(catalog).await?;
    let mut pruned = prune_with(catalog, history, retention, dry_run).await?;
    pruned.kept.splice(..0, unclaimed);
    Ok(pruned)
}

/// Deletes the oldest snapshots first, and then the oldest segments. After each deleted object, a snapshot is whole or
/// gone, and each time in the window can be restored.
pub(super) async fn prune_with(
    catalog: &mut Catalog,
    history: History,
    retention: Retention<'_>,
    dry_run: bool,
) -> Result<Pruned, Error> {
    check_knowledge(catalog, &history)?;
    let plan = history.plan(&catalog.snapshots);
    let window_ms =
        retention.window.map_or(u64::MAX, |window| u64::try_from(window.as_millis()).unwrap_or(u64::MAX));
    let cutoff = plan.cutoff(window_ms, millis(super::now()));
    let (mut surplus, segments) =
        (surplus_of_each_origin(&catalog.snapshots, retention), plan.surplus(cutoff, retention.owner));
    surplus.extend(expired(&catalog.snapshots, cutoff, retention.owner));
    let surplus = &surplus - &plan.needed_snapshots(cutoff);
    let names = catalog.snapshots.iter().map(|one| one.manifest.name.clone());
    let (deleted, kept): (Vec<_>, _) = names.partition(|name| surplus.contains(name));
    if !dry_run {
        while let Some(index) = catalog.snapshots.iter().position(|one| surplus.contains(&one.manifest.name))
        {
            for object in &catalog.snapshots[index].objects {
                catalog.store.delete(object).await?;
            }
            catalog.snapshots.remove(index);
        }
        for timeline in &segments {
            history.delete(timeline).await?;
        }
        for object in catalog.leftovers.iter().filter(|object| object.is_abandoned()) {
            catalog.store.delete(&object.name).await?;
        }
        catalog.store.remove_unfinished(|name| format::classify(name).is_some())?;
    }
    Ok(Pruned {
        deleted,
        kept,
        deleted_segments: retention.window.map(|_| segments.iter().map(|timeline| timeline.len()).sum()),
        dry_run,
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::format::Verification;
    use crate::types::backup::Verdict;

    /// One letter for each snapshot: verified, unverified, damaged, nearly empty and verified, from the future, or of another owner.
    fn snapshots(letters: &str) -> Vec<Snapshot> {
        let snapshot = |(index, letter): (usize, char)| {
            let mut one = Snapshot::default();
            one.manifest.name = index.to_string();
            if letter == 'f' {
                one.manifest.time = jiff::Timestamp::MAX;
            }
            one.manifest.time = one.manifest.time.max(jiff::Timestamp::from_second(index as i64).unwrap());
            one.manifest.owner = (letter == 'o').then(|| "other".to_owned());
            one.manifest.server.databases = [(0, if letter == 'e' { 1 } else { 3 })].into();
            let result = if letter == 'd' { Verdict::Damaged } else { Verdict::Checksum };
            let (snapshot, time, detail) = Default::default();
            one.verification = (letter != 'u').then_some(Verification { snapshot, time, result, detail });
            one
        };
        letters.chars().enumerate().map(snapshot).collect()
    }

    /// The letters with a dot for each deleted snapshot.
    fn pruned(letters: &str, keep: usize, taken: Option<&str>) -> String {
        let gone =
            surplus(&snapshots(letters), Retention { keep: Some(keep), window: None, owner: None, taken });
        letters
            .char_indices()
            .map(|(at, letter)| if gone.contains(&at.to_string()) { '.' } else { letter })
            .collect()
    }

    #[test]
    fn the_newest_stay_and_so_does_the_last_good_one() {
        for (letters, expected) in [
            ("vvvv", "..vv"),
            ("vvvuuv", "..v.uv"),
            ("fvvv", "f.vv"),
            ("dvvdvd", "..vdvd"),
            ("ddv", "ddv"),
            ("vveee", ".v.ee"),
            ("ovovov", "o.ovov"),
        ] {
            assert_eq!(pruned(letters, 2, None), expected);
        }
        assert_eq!(pruned("vvvv", 2, Some("0")), "v.vv");
    }

    #[test]
    fn the_last_snapshot_with_the_keys_of_an_emptied_shard_stays() {
        let mut all = snapshots("vvvvv");
        for (one, keys) in all.iter_mut().zip([90, 90, 1, 2, 3]) {
            let shard = |slots: &str, keys: u64| {
                let server = format::Server { databases: [(0, keys)].into(), ..format::Server::default() };
                format::Shard { slots: slots.to_owned(), server, ..format::Shard::default() }
            };
            one.manifest.shards = vec![shard("0-9", 100), shard("10-16383", keys)];
        }
        let gone = surplus(&all, Retention { keep: Some(2), window: None, owner: None, taken: None });
        assert_eq!(Vec::from_iter(gone), ["0", "2"]);
    }

    proptest! {
            #[test]
            fn no_kind_of_usable_snapshot_is_lost(letters in "[vudeo]{0,12}", keep in 1..5_usize) {
                let after = pruned(&letters, keep, None);
                let count = |text: &str, kinds: &str| text.chars().filter(|letter| kinds.contains(*letter)).count();
                prop_assert!(count(&after, "vue") >= count(&letters, "vue").min(keep));
                prop_assert!(count(&after, "vue") <= 2 * keep + 1);
                prop_assert_eq!(count(&after, "o"), count(&letters, "o"));
                prop_assert_eq!(count(&after, "vu") > 0, count(&letters, "vu") > 0);
    prop_assert!(count(&after, "ve") >= count(&letters, "ve").min(keep));
                let rest = after.replace('.', "");
                prop_assert_eq!(pruned(&rest, keep, None), rest);
            }
        }
}
