//! What one instance reports.

use std::time::Duration;

use crate::protocol::cluster::{Nodes, Slots};

/// From INFO, CLUSTER INFO, CLUSTER NODES and the list of migrations.
#[derive(Clone, Debug, Default)]
pub(crate) struct Report {
    pub(crate) nodes: Nodes,
    /// In all databases.
    pub(crate) keys: u64,
    /// `cluster_state:ok`.
    pub(crate) is_ok: bool,
    /// `cluster_current_epoch`.
    pub(crate) current_epoch: u64,
    /// Replicas: the link to the primary.
    pub(crate) link: Option<Link>,
    /// The replication offset, id and previous id.
    pub(crate) offset: u64,
    pub(crate) history: String,
    pub(crate) previous_history: String,
    pub(crate) memory: Memory,
    /// `None`: it moves slots only key by key.
    pub(crate) atomic: Option<Dialect>,
    /// Primaries: the atomic migrations that it remembers, the newest first.
    pub(crate) migrations: Vec<Migration>,
    /// Primaries: slots in which it has keys, and which it doesn't own. Redis doesn't replicate that a slot is open,
    /// so after a failover only these keys may show a move. See [`Report::slots_to_search`].
    pub(crate) strays: Slots,
}

impl Report {
    /// The slots in which keys of an interrupted move can be. Searching all would cost too much: a move takes the
    /// highest slot of its source, and a slot that a failover has dropped has no owner, or one with few others.
    pub(crate) fn slots_to_search(&self) -> Slots {
        let me = self.nodes.myself().filter(|me| me.is_primary);
        // The keys that an atomic migration leaves behind are outdated, and the server deletes them.
        let Some(me) = me.filter(|_| self.keys > 0 && self.atomic.is_none()) else {
            return Slots::default();
        };
        if me.slots.is_empty() {
            return Slots::all();
        }
        let others = || self.nodes.0.iter().filter(|node| !node.is_myself);
        let unowned = self.nodes.0.iter().fold(Slots::all(), |rest, node| rest.difference(&node.slots));
        unowned.union(&others().filter_map(|node| node.slots.iter().next_back()).collect())
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Link {
    /// Where the replica looks for its primary.
    pub(crate) ip: String,
    pub(crate) port: u16,
    pub(crate) is_up: bool,
    /// It has been up since the server's start.
    pub(crate) was_up: bool,
}

/// In bytes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Memory {
    /// `maxmemory`; 0 means no limit.
    pub(crate) limit: u64,
    /// What the server compares with the limit.
    pub(crate) used: u64,
    /// The part of it that holds keys.
    pub(crate) data: u64,
}

/// The commands for atomic slot migration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Dialect {
    /// Redis 8.4: CLUSTER MIGRATION IMPORT, sent to the target.
    Redis,
    /// Valkey 9: CLUSTER MIGRATESLOTS, sent to the source.
    Valkey,
}

#[derive(Clone, Debug)]
pub(crate) struct Migration {
    /// Node ids.
    pub(crate) source: String,
    pub(crate) target: String,
    pub(crate) progress: Progress,
    /// The server's words for the last failure. Empty if there was none.
    pub(crate) error: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    Runs,
    /// It has failed this many times, and the server tries again by itself.
    Retries(u64),
    /// It failed this long ago.
    Failed(Duration),
    /// It was completed or cancelled.
    Ended,
}

impl Migration {
    pub(crate) const fn is_active(&self) -> bool {
        matches!(self.progress, Progress::Runs | Progress::Retries(_))
    }
}
