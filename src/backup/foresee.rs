//! What a snapshot would be, for `--dry-run`. No server forks or is scanned, and nothing is stored.

use tokio::time::Instant;

use super::catalog::{Catalog, Snapshot};
use super::fleet::examine;
use super::format::{self, Manifest, SCAN, Verification};
use super::node::{Node, Unfit};
use super::peer::Peer;
use super::source::{Origin, Source};
use super::take::{check_origin, origin_of};
use super::{Error, Screen, blocking, now, pipe, shards};
use crate::types::backup::Verdict;

/// The manifest that a snapshot would have, without the facts about its data object.
pub async fn foresee(source: &Source, screen: &Screen) -> Result<Manifest, Error> {
    let whole = match source.cluster_entry().await? {
        Some(entry) => {
            let layout = source.layout(&entry, Instant::now() + source.timeout, &**screen).await?;
            let mut parts = Vec::new();
            for owner in &layout.0 {
                parts.push(part(&source.of_shard(owner).await, screen).await?);
            }
            shards::join(&entry, &layout, parts)
        }
        None => part(source, screen).await?,
    };
    let time = if source.file().is_some() { whole.time } else { now() };
    Ok(Manifest { name: format::new_name(time), time, ..whole })
}

async fn part(source: &Source, screen: &Screen) -> Result<Manifest, Error> {
    if source.file().is_some() {
        // Only a scratch server shows whether files can be loaded.
        let discard = async |Origin { server, time, .. }, mut reader: pipe::Reader| {
            let failed = |error| Error::from_io(error, |error| Error::Failed(error.to_string()));
            blocking(move || std::io::copy(&mut reader, &mut std::io::sink()).map_err(failed)).await?;
            Ok(Manifest { time, server, ..Manifest::default() })
        };
        return source.receive(screen, discard).await;
    }
    let node =
        if source.import.is_some() { scanned_node(source, screen).await? } else { sender(source).await? };
    let mut server = node.server();
    if source.import.is_some() {
        SCAN.clone_into(&mut server.role);
    }
    Ok(Manifest { replication_id: node.parsed().replication_id.to_owned(), server, ..Manifest::default() })
}

async fn scanned_node(source: &Source, screen: &Screen) -> Result<Node, Error> {
    let mut examined = examine(&source.login, &source.nodes.primary().await?).await?;
    match source.lacks_data(&mut examined, &**screen).await {
        Some(Unfit::ForGood(why) | Unfit::ForNow(why)) => {
            Err(Error::Failed(format!("{} {why}", examined.1.address)))
        }
        None => Ok(examined.1),
    }
}

/// The first node that would send a snapshot.
async fn sender(source: &Source) -> Result<Node, Error> {
    let mut refusals = Vec::new();
    for (client, node) in source.candidates().await? {
        match Peer::connect(&client, &node.address).await?.refusal_of_snapshot().await? {
            Some(text) => refusals.push(format!("{} refuses to send a snapshot ({text})", node.address)),
            None => return Ok(node),
        }
    }
    Err(Error::Failed(format!("{}; --scan reads the keys by SCAN", refusals.join("; "))))
}

/// Adds the snapshot to the end of the catalog, as if it were stored and verified.
pub async fn assume(source: &Source, mut manifest: Manifest, catalog: &mut Catalog) -> Result<(), Error> {
    check_origin(source, catalog)?;
    manifest.origin = Some(origin_of(source, &manifest, catalog).await);
    let (snapshot, detail) = (manifest.name.clone(), String::new());
    let verification = Some(Verification { snapshot, time: now(), result: Verdict::Checksum, detail });
    catalog.snapshots.push(Snapshot { manifest, verification, ..Snapshot::default() });
    Ok(())
}
