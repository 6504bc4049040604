//! The shards of a Redis Cluster: where their snapshots come from, and which of them a new server gets.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use super::fleet::{Address, Nodes, examine};
use super::folder::Folder;
use super::format::{Manifest, Server, Shard};
use super::layout::{Layout, Owner, PATIENCE, abridged};
use super::restore::Loader;
use super::source::Source;
use super::{Error, Progress, Screen};
use crate::protocol::hex::hex;
use crate::types::text::with_port;

/// The longest wait for a replica to receive what its primary had when the slots were read.
const CATCH_UP: Duration = Duration::from_secs(10);
const POLL_PERIOD: Duration = Duration::from_millis(100);
/// Most shards that a message lists.
const MOST_LISTED: usize = 16;

impl Source {
    /// The named node, if it belongs to a cluster.
    pub(super) async fn cluster_entry(&self) -> Result<Option<Address>, Error> {
        let Nodes::One(address) = &self.nodes else { return Ok(None) };
        let (_, node) = examine(&self.login, address).await.map_err(|error| untaken(error.into()))?;
        Ok(node.is_in_cluster().then(|| address.clone()))
    }

    /// Waits for at most half the time that is left, so that the error can say what is wrong.
    pub(super) async fn layout(
        &self,
        entry: &Address,
        deadline: Instant,
        progress: &dyn Progress,
    ) -> Result<Layout, Error> {
        let patience = PATIENCE.min(deadline.saturating_duration_since(Instant::now()) / 2);
        Layout::wait(&self.login, entry, patience, progress).await.map_err(untaken)
    }

    /// The source of one shard. Waits a moment if all its usable replicas are behind.
    pub(super) async fn of_shard(&self, owner: &Owner) -> Self {
        let (offset, start) = (owner.offset, Instant::now());
        while self.import.is_none() && start.elapsed() < CATCH_UP {
            let answers = join_all(owner.replicas.iter().map(|replica| examine(&self.login, replica))).await;
            let usable = answers.iter().flatten().filter(|(_, node)| node.unfit().is_none());
            if usable.filter_map(|(_, node)| node.details().offset).max().is_none_or(|best| best >= offset) {
                break;
            }
            sleep(POLL_PERIOD).await;
        }
        let nodes = Nodes::Shard { primary: owner.address.clone(), replicas: owner.replicas.clone(), offset };
        Self { nodes, ..self.clone() }
    }
}

fn untaken(error: Error) -> Error {
    error.map(|why| format!("no snapshot was taken: {why}"))
}

/// The manifest of a cluster, still without name and time. `parts` has one for each shard of the layout.
pub(super) fn join(entry: &Address, layout: &Layout, parts: Vec<Manifest>) -> Manifest {
    let Manifest { group, rdb_magic, recipients, server, taken_by, owner, .. } =
        parts.first().cloned().unwrap_or_default();
    let (address, role) = (with_port(&entry.0, entry.1), "cluster".to_owned());
    let server = Server { address, role, databases: [].into(), memory: 0, ..server };
    let mut whole = Manifest { group, rdb_magic, recipients, server, taken_by, owner, ..Manifest::default() };
    for (owner, part) in layout.0.iter().zip(parts) {
        let Manifest { time, replication_id, offset, rdb_magic, rdb_bytes, stored, server, .. } = part;
        whole.rdb_bytes += rdb_bytes;
        whole.stored.bytes += stored.bytes;
        whole.server.memory = whole.server.memory.saturating_add(server.memory);
        for (database, keys) in &server.databases {
            let sum = whole.server.databases.entry(*database).or_default();
            *sum = sum.saturating_add(*keys);
        }
        let slots = owner.slots.to_string();
        whole.shards.push(Shard {
            slots,
            time,
            replication_id,
            offset,
            rdb_magic,
            rdb_bytes,
            stored,
            server,
        });
    }
    whole
}

/// The values of `--shard` and `--shards`.
#[derive(Clone, Copy, Debug)]
pub struct Choice {
    shard: Option<usize>,
    shards: Option<usize>,
}

impl Choice {
    pub fn new(shard: Option<usize>, shards: Option<usize>) -> Result<Self, Error> {
        match shard.zip(shards) {
            Some((shard, shards)) if shard >= shards => Err(Error::Usage(format!(
                "--shard is {shard}, but with --shards {shards} it must be from 0 to {}",
                shards.saturating_sub(1)
            ))),
            Some(_) | None => Ok(Self { shard, shards }),
        }
    }

    /// The part of the snapshot that the folder gets, with the `nodes.conf` that this adds. `None` if it gets nothing.
    pub fn part_of(self, manifest: &Manifest, folder: Option<&mut Folder>) -> Result<Option<usize>, Error> {
        let slots: Vec<String> = manifest.shards.iter().map(|shard| shard.slots.clone()).collect();
        self.choose(&format!("snapshot {}", manifest.name), &slots, folder)
    }

    /// As [`Self::part_of`], for the snapshot that a running source would send.
    pub fn part_of_source(self, foreseen: &Manifest) -> Result<Option<usize>, Error> {
        self.choose(
            "the source",
            &Vec::from_iter(foreseen.shards.iter().map(|shard| shard.slots.clone())),
            None,
        )
    }

    /// `slots` are those of each shard of `source`. A single server has no shard.
    fn choose(
        self,
        source: &str,
        slots: &[String],
        folder: Option<&mut Folder>,
    ) -> Result<Option<usize>, Error> {
        let (count, copy) = (slots.len(), "copy its keys to a running cluster with --into-node");
        match self.shard {
            None if count == 0 => Ok(Some(0)),
            None => {
                let named =
                    |(number, slots): (usize, &String)| format!("{number} has the slots {}", abridged(slots));
                let mut listed: Vec<String> = slots.iter().enumerate().take(MOST_LISTED).map(named).collect();
                listed.extend((count > MOST_LISTED).then(|| format!("and so on, up to {}", count - 1)));
                Err(Error::Usage(format!(
                    "{source} has the shards of a Redis Cluster, and a folder takes one: name it in --shard ({}), or \
                     copy all keys to a running server or cluster with --into-node",
                    listed.join("; ")
                )))
            }
            Some(_) if count == 0 => Err(Error::Failed(format!(
                "{source} has the data of a single server, and no shards: restore it without shards, or {copy}"
            ))),
            Some(shard) => {
                if let Some(shards) = self.shards.filter(|shards| *shards < count) {
                    return Err(Error::Failed(format!(
                        "{source} has {count} shards, but the new cluster only {shards}: give it {count} shards and \
                         reduce them afterwards, or {copy}"
                    )));
                }
                if let Some(folder) = folder {
                    folder.nodes = slots.get(shard).map(|slots| nodes_file(shard, slots));
                }
                Ok((shard < count).then_some(shard))
            }
        }
    }
}

/// A `nodes.conf` for a primary that knows no other node. Each shard has another epoch, so none collide when they meet.
fn nodes_file(shard: usize, slots: &str) -> String {
    let (id, epoch, slots) = (hex(&rand::random::<[u8; 20]>()), shard + 1, slots.replace(',', " "));
    format!(
        "{id} :0@0 myself,master - 0 0 {epoch} connected {slots}\nvars currentEpoch {epoch} lastVoteEpoch 0\n"
    )
}

/// Writes the files for a new server from a running group, or from one shard of a running cluster. The manifest describes
/// what was received. `None` if the cluster lacks this shard.
pub async fn clone_files(
    loader: &Loader,
    source: &Source,
    choice: Choice,
    mut folder: Folder,
    screen: &Screen,
) -> Result<Option<Manifest>, Error> {
    let owners = match source.cluster_entry().await? {
        Some(entry) => source.layout(&entry, Instant::now() + source.timeout, &**screen).await?.0,
        None => Vec::new(),
    };
    let slots: Vec<String> = owners.iter().map(|owner| owner.slots.to_string()).collect();
    let Some(part) = choice.choose("the source", &slots, Some(&mut folder))? else { return Ok(None) };
    let cloned = match owners.get(part) {
        Some(owner) => loader.clone_files(&source.of_shard(owner).await, Some(owner), folder, screen).await,
        None => loader.clone_files(source, None, folder, screen).await,
    };
    cloned.map(Some)
}
