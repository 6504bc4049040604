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
    catalog.store.write(&verification.object(), format::seal(verification)).await
}

async fn examine(
    store: &Store,
    snapshot: &Snapshot,
    loader: Option<&Loader>,
    screen: &Screen,
) -> Result<(Verdict, String), Error> {
    if let Some(loader) = loader {
        let scratch = loader.load(store, snapshot, None, screen).await?;
        let server = scratch.node.server();
        let keys = server.keys();
        let detail = format!(
            "{} has loaded {} key{}",
            server.program(),
            grouped(keys),
            if keys == 1 { "" } else { "s" }
        );
        return Ok(match scratch.expired() {
            0 => (Verdict::Loaded, detail),
            expired => (Verdict::Loaded, format!("{detail}; {} more have expired", grouped(expired))),
        });
    }
    let (expected, input) = restore::open(store, snapshot).await?;
    screen.begin("Reading back", Work::Bytes(Some(expected.stored.bytes)));
    let screen = screen.clone();
    blocking(move || expected.check(input, &*screen)).await?;
    Ok((Verdict::Checksum, String::new()))
}
