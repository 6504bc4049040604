//! Reads a snapshot back, and records the result in the store.

use super::catalog::Catalog;
use super::format::{self, Verification};
use super::restore::{self, Loader};
use super::{Error, Screen, Work, blocking};
use crate::types::backup::Verdict;
use crate::types::explanation::{counted, grouped};

/// Verifies the checksum; with a loader, also that a server loads the snapshot. Damage is a result. An error says nothing
/// about the snapshot: the store is gone, or the server lacks a module.
pub async fn verify(
    catalog: &mut Catalog,
    index: usize,
    loader: Option<&Loader>,
    screen: &Screen,
) -> Result<Verification, Error> {
    let examined = match loader {
        Some(loader) => load(catalog, index, loader, screen).await.map(|detail| (Verdict::Loaded, detail)),
        None => read_back(catalog, index, screen).await.map(|()| (Verdict::Checksum, String::new())),
    };
    let snapshot = &mut catalog.snapshots[index];
    let (result, detail) = match examined {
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
pub async fn record(catalog: &Catalog, verification: &Verification) -> Result<(), Error> {
    let snapshot = catalog.snapshots.iter().find(|one| one.manifest.name == verification.snapshot);
    let is_of_cluster = snapshot.is_some_and(|one| !one.manifest.shards.is_empty());
    catalog.store.write(&verification.object(is_of_cluster), format::seal(verification)).await
}

/// Lets a server load a snapshot, with the writes that were added to it. Says how many keys it has.
pub async fn load(
    catalog: &Catalog,
    index: usize,
    loader: &Loader,
    screen: &Screen,
) -> Result<String, Error> {
    let (mut program, mut keys, mut expired) = (String::new(), 0, 0);
    // One shard at a time, so the memory of one is enough.
    for part in catalog.snapshots[index].parts() {
        let scratch = loader.load(&catalog.store, &part, None, screen).await?;
        let server = scratch.node.server();
        (program, keys, expired) = (server.program(), keys + server.keys(), expired + scratch.expired());
    }
    let detail = format!("{program} has loaded {}", counted(keys, "key"));
    // A replay keeps expired keys, because a later write may prolong them.
    if !catalog.snapshots[index].replays.is_empty() {
        return Ok(format!("{detail}, including any that have expired since"));
    }
    Ok(if expired == 0 { detail } else { format!("{detail}; {} more have expired", grouped(expired)) })
}

async fn read_back(catalog: &Catalog, index: usize, screen: &Screen) -> Result<(), Error> {
    for part in catalog.snapshots[index].parts() {
        let (expected, input) = restore::open(&catalog.store, &part).await?;
        screen.begin("Reading back", Work::Bytes(Some(expected.stored.bytes)));
        let screen = screen.clone();
        blocking(move || expected.check(input, &*screen)).await?;
    }
    Ok(())
}
