//! Reads a snapshot back, and records the result in the store.

use super::catalog::{Catalog, Snapshot};
use super::format::{self, Verification};
use super::restore::{self, Loader};
use super::store::Store;
use super::{Error, Screen, Work, blocking};
use crate::types::backup::Verdict;
use crate::types::explanation::grouped;

/// Verifies the checksum; with a loader, also that a server loads the snapshot. Damage is a result. An error says nothing
/// about the snapshot: the store is gone, or the server lacks a module.
pub(crate) async fn verify(
    catalog: &mut Catalog,
    index: usize,
    loader: Option<&Loader>,
    screen: &Screen,
) -> Result<Verification, Error> {
    let snapshot = &mut catalog.snapshots[index];
    let (result, detail) = match examine(&catalog.store, snapshot, loader, screen).await {
        Ok(passed) => passed,
        Err(Error::Damaged(why)) => (Verdict::Damaged, why),
        Err(error) => return Err(error),
    };
    // The latest record counts, so it must be the latest even if this machine's clock is behind.
    let after_last = snapshot
        .verification
        .as_ref()
        .and_then(|last| last.time.checked_add(jiff::SignedDuration::from_millis(1)).ok());
    let time = after_last.unwrap_or_default().max(super::now());
    let verification = Verification { snapshot: snapshot.manifest.name.clone(), time, result, detail };
    snapshot.verification = Some(verification.clone());
    Ok(verification)
}

/// Writes the result into the store.
pub(crate) async fn record(catalog: &Catalog, verification: &Verification) -> Result<(), Error> {
    let snapshot = catalog.snapshots.iter().find(|one| one.manifest.name == verification.snapshot);
    let is_of_cluster = snapshot.is_some_and(|one| !one.manifest.shards.is_empty());
    catalog.store.write(&verification.object(is_of_cluster), format::seal(verification)).await
}

async fn examine(
    store: &Store,
    snapshot: &Snapshot,
    loader: Option<&Loader>,
    screen: &Screen,
) -> Result<(Verdict, String), Error> {
    if let Some(loader) = loader {
        let (mut program, mut keys, mut expired) = (String::new(), 0, 0);
        // One shard at a time, so the memory of one is enough.
        for part in snapshot.parts() {
            let scratch = loader.load(store, &part, None, screen).await?;
            let server = scratch.node.server();
            (program, keys, expired) = (server.program(), keys + server.keys(), expired + scratch.expired());
        }
        let detail =
            format!("{program} has loaded {} key{}", grouped(keys), if keys == 1 { "" } else { "s" });
        return Ok(match expired {
            0 => (Verdict::Loaded, detail),
            expired => (Verdict::Loaded, format!("{detail}; {} more have expired", grouped(expired))),
        });
    }
    for part in snapshot.parts() {
        let (expected, input) = restore::open(store, &part).await?;
        screen.begin("Reading back", Work::Bytes(Some(expected.stored.bytes)));
        let screen = screen.clone();
        blocking(move || expected.check(input, &*screen)).await?;
    }
    Ok((Verdict::Checksum, String::new()))
}
