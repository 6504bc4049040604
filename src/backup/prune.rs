//! Deletes old snapshots.

use std::collections::BTreeSet;

use jiff::SignedDuration;
use serde::Serialize;

use super::catalog::{Catalog, Snapshot, much_larger};
use super::store::Object;
use super::{Error, format};

/// After this time an object without a manifest belongs to no running command, whose longest timeout is one day.
const ABANDONED_AFTER: SignedDuration = SignedDuration::from_hours(48);

/// Which snapshots stay.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Retention<'a> {
    pub(crate) keep: usize,
    /// Snapshots of other owners are neither counted nor deleted.
    pub(crate) owner: Option<&'a str>,
    /// The snapshot that was just taken. Others look newer if a clock is wrong.
    pub(crate) taken: Option<&'a str>,
}

#[derive(Debug, Serialize)]
pub(crate) struct Pruned {
    pub(crate) deleted: Vec<String>,
    pub(crate) kept: Vec<String>,
    pub(crate) dry_run: bool,
}

/// The names of the snapshots to delete. `snapshots` begins with the oldest.
fn surplus(snapshots: &[Snapshot], retention: Retention<'_>) -> BTreeSet<String> {
    let own = snapshots.iter().rev().filter(|one| one.manifest.owner.as_deref() == retention.owner);
    let own = own.filter(|one| !one.is_from_future());
    let whole = own.clone().filter(|one| one.damage().is_none());
    let Some(oldest_counted) = whole.clone().nth(retention.keep.saturating_sub(1)) else {
        return BTreeSet::new();
    };
    // Neither snapshots that no verification has passed, nor those of a group that has lost its data, displace good ones.
    let verified = whole.clone().filter(|one| one.is_verified());
    let most_keys =
        whole.clone().take(retention.keep).map(|one| one.manifest.server.keys()).max().unwrap_or(0);
    let emptied = with_emptied_shards(&whole.clone().collect::<Vec<_>>(), retention.keep);
    let kept = verified.take(retention.keep).chain(much_larger(whole, most_keys)).chain(emptied);
    let kept = kept.map(|one| &*one.manifest.name);
    let kept: BTreeSet<&str> = kept.chain(retention.taken).collect();
    let older =
        own.map(|one| &*one.manifest.name).skip_while(|name| *name != oldest_counted.manifest.name).skip(1);
    older.filter(|name| !kept.contains(name)).map(str::to_owned).collect()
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

/// Deletes the oldest snapshots first. After each deleted object, a snapshot is whole or gone.
pub(crate) async fn prune(
    catalog: &mut Catalog,
    retention: Retention<'_>,
    dry_run: bool,
) -> Result<Pruned, Error> {
    let surplus = surplus(&catalog.snapshots, retention);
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
        remove_leftovers(catalog).await?;
    }
    Ok(Pruned { deleted, kept, dry_run })
}

async fn remove_leftovers(catalog: &Catalog) -> Result<(), Error> {
    let now = super::now();
    let is_abandoned = |object: &Object| {
        now.duration_since(object.written) > ABANDONED_AFTER && format::classify(&object.name).is_some()
    };
    for object in catalog.leftovers.iter().filter(|object| is_abandoned(object)) {
        catalog.store.delete(&object.name).await?;
    }
    for (path, _) in catalog.store.unfinished_files().iter().filter(|(_, object)| is_abandoned(object)) {
        let failed = |error| Error::Failed(format!("failed to delete {}: {error}", path.display()));
        std::fs::remove_file(path).map_err(failed)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::backup::format::Verification;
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
        let gone = surplus(&snapshots(letters), Retention { keep, owner: None, taken });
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
        let gone = surplus(&all, Retention { keep: 2, owner: None, taken: None });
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
