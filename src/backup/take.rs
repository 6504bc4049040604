//! Stores a new snapshot.

use std::io::{self, Write};
use std::mem;

use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

use super::catalog::{Catalog, Snapshot};
use super::fleet::Address;
use super::format::{self, Manifest, Provenance};
use super::keys::Recipients;
use super::source::{Origin, Source};
use super::store::Part;
use super::stream::Position;
use super::traces::Traces;
use super::{Error, Screen, Work, blocking, codec, shards};

/// The smallest part that S3 accepts, in bytes.
const SMALLEST_PART: u64 = 5 << 20;
/// S3 accepts 10,000 parts. The size of the snapshot is only estimated.
const MOST_PARTS: u64 = 9000;
/// How often the snapshot of a cluster is begun.
const CLUSTER_ATTEMPTS: u32 = 3;

/// What is written beside the data.
pub struct Labels<'a> {
    pub group: &'a str,
    pub owner: Option<&'a str>,
    pub recipients: &'a Recipients,
    pub command: &'static str,
    pub tags: format::Tags,
    /// Called with each shard's number and replication position, before its data arrive.
    pub begun: &'a dyn Fn(usize, Position),
}

/// Adds a snapshot to the store, and to the end of the catalog.
pub async fn take(
    source: &Source,
    catalog: &mut Catalog,
    labels: &Labels<'_>,
    screen: &Screen,
) -> Result<(), Error> {
    check_origin(source, catalog)?;
    catalog.mark().await?;
    let mut manifest = match source.cluster_entry().await? {
        Some(entry) => take_cluster(source, &entry, catalog, labels, screen).await?,
        None => receive(source, catalog, None, labels, screen).await?,
    };
    manifest.origin = Some(origin_of(source, &manifest, catalog).await);
    let (object, document) = (manifest.object(), format::seal(&manifest));
    if document.len() as u64 > format::LARGEST_DOCUMENT {
        let shards = manifest.shards.len();
        return Err(Error::Failed(format!("the manifest for {shards} shards would be larger than 1 MiB")));
    }
    catalog.store.write(&object, document).await?;
    let objects = [object].into_iter().chain(manifest.parts().iter().map(Manifest::data_object)).collect();
    catalog.snapshots.push(Snapshot { manifest, objects, ..Snapshot::default() });
    Ok(())
}

/// A file shows nothing about whose data it has, and a restore must not take it for that group's newest snapshot.
pub(super) fn check_origin(source: &Source, catalog: &Catalog) -> Result<(), Error> {
    if source.file().is_some()
        && catalog.origin.is_none()
        && catalog.snapshots.iter().any(|one| one.manifest.origin.is_none())
    {
        return Err(Error::Usage(format!(
            "{} has snapshots of an unknown origin: store the file under another name, or add --origin if it has that group's data",
            catalog.group.place()
        )));
    }
    Ok(())
}

pub(super) async fn origin_of(source: &Source, manifest: &Manifest, catalog: &Catalog) -> Provenance {
    let mut traces = match source.file() {
        Some(path) => Traces::of_file(path),
        None => Traces::of(&source.nodes, &source.login).await,
    };
    traces.all.extend(manifest.parts().into_iter().take(1).map(|part| part.replication_id));
    catalog.identify(&traces)
}

/// Stores all shards of a cluster. If slots move meanwhile, a key may be in two shards or in none, so it begins again.
async fn take_cluster(
    source: &Source,
    entry: &Address,
    catalog: &Catalog,
    labels: &Labels<'_>,
    screen: &Screen,
) -> Result<Manifest, Error> {
    let (deadline, mut attempt) = (Instant::now() + source.timeout, 1);
    loop {
        let layout = source.layout(entry, deadline, &**screen).await?;
        let (time, mut parts) = (super::now(), Vec::new());
        let name = format::new_name(time);
        // The inner error is a change of the cluster.
        let store_all = async {
            for (number, owner) in layout.0.iter().enumerate() {
                let (shard, part) = (source.of_shard(owner).await, format::part_name(&name, number));
                let received = receive(&shard, catalog, Some((number, &part)), labels, screen).await;
                let in_shard = |text| format!("shard {number}: {text}");
                let received = received.map(|part| parts.push(part)).map_err(|error| error.map(in_shard));
                if let Err(change) = owner.confirm(&source.login).await {
                    return Ok(Err(change));
                }
                received?;
            }
            Ok(layout.confirm(&source.login).await)
        };
        let outcome = timeout_at(deadline, store_all).await.unwrap_or_else(|_| Err(source.late()));
        if outcome == Ok(Ok(())) {
            return Ok(Manifest {
                name,
                time,
                tags: labels.tags.clone(),
                ..shards::join(entry, &layout, parts)
            });
        }
        for part in &parts {
            // `prune` deletes what stays.
            if catalog.store.delete(&part.data_object()).await.is_err() {
                break;
            }
        }
        if let Err(change) = outcome? {
            if attempt == CLUSTER_ATTEMPTS {
                return Err(
                    change.map(|why| format!("no snapshot was taken: the cluster keeps changing: {why}"))
                );
            }
            screen.note(&format!("Beginning again, because the cluster has changed: {change}"));
        }
        attempt += 1;
    }
}

/// Stores one RDB file, without a manifest. `part` is its number and name if it is a shard's.
async fn receive(
    source: &Source,
    catalog: &Catalog,
    part: Option<(usize, &str)>,
    labels: &Labels<'_>,
    screen: &Screen,
) -> Result<Manifest, Error> {
    let store = &catalog.store;
    let estimate = catalog.newest().map(|index| &catalog.snapshots[index].manifest);
    let estimate = estimate.map(|last| last.rdb_bytes / last.shards.len().max(1) as u64);
    let consume = async |Origin { server, time, replication_id, offset }, reader| {
        screen.begin(&format!("Receiving from {}", server.address), Work::Bytes(estimate));
        (labels.begun)(part.map_or(0, |(shard, _)| shard), Position { id: replication_id.clone(), offset });
        let name = part.map_or_else(|| format::new_name(time), |(_, name)| name.to_owned());
        let recipients = labels.recipients.names().to_vec();
        let (sender, receiver) = mpsc::channel(1);
        let size = usize::try_from(SMALLEST_PART.max(server.memory / MOST_PARTS)).unwrap_or(usize::MAX);
        let (keys, screen, first_parts) = (labels.recipients.clone(), screen.clone(), sender.clone());
        let packing = blocking(move || {
            let mut parts = Parts { size, part: Vec::new(), sender: first_parts };
            codec::pack(reader, &mut parts, &keys, &*screen).map(|packed| (packed, parts.part))
        });
        // The last part completes the object. It is sent from here, so that a dropped attempt never does that.
        let packing = async {
            let (packed, last) = packing.await?;
            // An upload that has ended has an error of its own.
            let _ = sender.send(Part::Last(last)).await;
            Ok(packed)
        };
        let object = format::data_object(&name, !recipients.is_empty());
        let ((), (rdb, stored)) = tokio::try_join!(store.upload(&object, receiver), packing)?;
        Ok(Manifest {
            name,
            group: labels.group.to_owned(),
            time,
            replication_id,
            offset,
            rdb_magic: rdb.magic,
            rdb_bytes: rdb.bytes,
            stored,
            recipients,
            server,
            taken_by: format!("{} {}", labels.command, env!("CARGO_PKG_VERSION")),
            owner: labels.owner.map(str::to_owned),
            origin: None,
            shards: Vec::new(),
            tags: labels.tags.clone(),
        })
    };
    source.receive(screen, consume).await
}

/// Cuts the stored bytes into parts, and keeps the last one.
struct Parts {
    size: usize,
    part: Vec<u8>,
    sender: mpsc::Sender<Part>,
}

impl Write for Parts {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.part.len() == self.size && !bytes.is_empty() {
            self.sender
                .blocking_send(Part::More(mem::take(&mut self.part)))
                .map_err(|_| io::ErrorKind::BrokenPipe)?;
        }
        let room = self.size - self.part.len();
        self.part.reserve_exact(room);
        self.part.write(&bytes[..bytes.len().min(room)])
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
