//! What a claim sends to a data node, and what the node reports.

use std::time::Duration;

use crate::engine::policy::{Disk, Fitness};
use crate::engine::state::copies::Evidence;
use crate::engine::state::life::Earlier;
use crate::protocol::copy::DataCopy;
use crate::protocol::mark::Mark;
use crate::types::ids::RunId;

/// The role that a data node reports.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Role {
    /// It accepts writes.
    Primary,
    /// It replicates from another node.
    Replica {
        /// That node's address, `host:port`.
        of: String,
    },
}

/// A data node's status: its answer to INFO on one connection.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct NodeStatus {
    /// The run id of the server that answered.
    pub run_id: RunId,
    /// Its role.
    pub role: Role,
    /// The id of its replication history (`master_replid`).
    pub replication_id: String,
    /// The history that its own one continues (`master_replid2`); empty if there is none.
    pub earlier_id: String,
    /// Its replication offset, in bytes.
    pub offset: u64,
    /// It loads its data set, or a full synchronization is in progress.
    pub busy: bool,
    /// It loads its data set. What it will hold, and up to which offset, isn't known yet.
    pub loading: bool,
    /// Its replication link is up.
    pub linked: bool,
    /// It is a primary, or its replication link was up at least once since the server started. Otherwise its
    /// data may be old.
    pub was_linked: bool,
    /// `replica-priority`. A node with 0 is never promoted.
    pub priority: u32,
    /// It holds no keys.
    pub empty: bool,
}

/// How a node's copy compares with what the primary had at its last report.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) enum Lag {
    #[default]
    Unknown,
    /// It lacks a part of that.
    Behind,
    /// It kept running, and has all of that.
    KeptUp,
}

/// What else the same answer shows, and what monitoring knows about that node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Details {
    /// The offset at which its earlier history ends.
    pub(crate) fork: Option<u64>,
    /// How many replicas are connected to it, including clients without a port.
    pub(crate) replicas: usize,
    /// How many of them count for `min-replicas-to-write`. `None` if that setting is off.
    pub(crate) good_replicas: Option<usize>,
    /// `None` while it loads its data.
    pub(crate) evidence: Option<Evidence>,
    pub(crate) mark: Option<Mark>,
    pub(crate) earlier: Option<Earlier>,
    pub(crate) has_persisted: Option<bool>,
    /// That is unknown, and monitoring is about to ask for its save points.
    pub(crate) is_persistence_pending: bool,
    pub(crate) keys: Option<u64>,
    pub(crate) lag: Lag,
    /// It reports a link, but has received nothing for longer than a primary waits between two pings.
    pub(crate) is_silent: bool,
    /// This process was running when the node entered the record of a strict group.
    pub(crate) has_just_joined: bool,
    /// `appendfsync always`. Only known in strict groups.
    pub(crate) syncs_always: bool,
    /// It was promoted during a pause, and keeps its role until a person decides.
    pub(crate) is_left_alone: bool,
    /// It has given up its data for a full synchronization, although it still reports their replication id.
    pub(crate) is_emptied: bool,
    pub(crate) disk: Disk,
    /// For how long its link has been down, or has been up and silent.
    pub(crate) link_age: Duration,
}

impl Details {
    /// Its fitness for a promotion. `is_ready` is false if something else has to finish first.
    pub(crate) const fn fitness(&self, is_ready: bool) -> Fitness {
        match self.disk {
            Disk::Fails => Fitness::CannotSave,
            Disk::Works | Disk::Rewriting if is_ready => Fitness::Fit,
            Disk::Works | Disk::Rewriting => Fitness::NotYet,
        }
    }

    /// Whether a node without keys has the data of the primary whose copy is `line`, because clients have deleted the
    /// keys. A snapshot with a mark can be from before the first key.
    pub(crate) fn has_deleted_its_keys(&self, status: &NodeStatus, line: &DataCopy) -> bool {
        self.evidence.is_some_and(|it| {
            (it.appends || status.was_linked) && it.copy.mark().is_some() && it.copy.descends_from(line)
        })
    }

    /// The copy of the node that has reported this status.
    pub(crate) fn copy(&self, status: &NodeStatus) -> DataCopy {
        let stated = || {
            DataCopy::new(&status.replication_id, status.offset, status.empty)
                .continuing(&status.earlier_id, self.fork)
        };
        self.evidence.map_or_else(stated, |evidence| evidence.copy)
    }
}

/// A command for a data node. It is sent in one MULTI together with INFO.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Command {
    /// REPLICAOF NO ONE and CLIENT KILL.
    Promote,
    /// REPLICAOF this address, and CLIENT KILL.
    Follow(String),
    /// Only INFO.
    Ask,
    /// CLIENT PAUSE WRITE for this time.
    BlockWrites(Duration),
    /// REPLICAOF this address, while writes are paused.
    Demote(String),
    /// CLIENT UNPAUSE.
    UnblockWrites,
    /// CLIENT KILL and CLIENT UNPAUSE.
    DisconnectClients,
}
