//! What a scenario consists of. It is fixed before it is played, so that every mode meets the same faults at the same times.

use std::fmt;
use std::time::Duration;

use crate::sim::redis::details::DiskFault;

/// The server that is the primary before the incident.
pub(super) const PRIMARY: usize = 0;

#[derive(Debug)]
pub(super) struct Scenario {
    pub(super) seed: u64,
    pub(super) incident: &'static str,
    pub(super) setup: Setup,
    pub(super) steps: Vec<Step>,
}

/// The group before the incident.
#[derive(Debug)]
pub(super) struct Setup {
    /// `replica-priority` of each server.
    pub(super) priorities: Vec<u32>,
    pub(super) storage: Storage,
    pub(super) load: Load,
    pub(super) down_after: Duration,
    /// Zero disables it.
    pub(super) fast_down_after: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Storage {
    /// `appendfsync always`.
    Aof,
    /// The same with Redis 8, which derives an offset from the file.
    AofWithOffset,
    /// Each server saves a snapshot some time before the incident, and at a shutdown.
    Rdb,
    /// No server saves, but a replica keeps the file of its last full synchronization.
    Cache,
    /// No server has any file.
    DisklessCache,
}

/// When the client writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Load {
    Always,
    /// From the moment at which the primary fails, so a disconnected replica has missed nothing.
    AfterFailure,
    Never,
}

/// One event of an incident. A number is the index of a server or of a daemon.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Wait(Duration),
    /// The replica's link is closed, and it can't reach the primary. The daemons reach both.
    Disconnect(usize),
    /// The same, but neither side notices it before `repl-timeout`.
    DropPackets(usize),
    Lag(usize, Duration),
    /// Ends the three faults above.
    RepairNetwork,
    /// The server's ACL denies SLAVEOF.
    DenySlaveof(usize),
    Stop(usize, Exit),
    EraseFiles(usize),
    /// The server starts, and loads its files for this time.
    Start(usize, Duration),
    /// The server starts as the replica of an address that no longer exists. With Leases it is in a new Pod.
    Redeploy(usize),
    Freeze(usize),
    Resume(usize),
    StopDaemon(usize),
    StartDaemon(usize),
    /// Unless the group works, a person sends REPLICAOF NO ONE to the server, and writes to it.
    PromoteByHand(usize),
    FillDisk(usize, DiskFault),
    FreeDisks,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Exit {
    Shutdown,
    Kill,
    /// No connection is closed, and the kubelet reports nothing.
    PowerLoss,
}

impl Setup {
    pub(super) fn servers(&self) -> std::ops::Range<usize> {
        0..self.priorities.len()
    }

    pub(super) fn replicas(&self) -> std::ops::Range<usize> {
        1..self.priorities.len()
    }

    /// The replicas whose priority allows a promotion.
    pub(super) fn candidates(&self) -> impl Iterator<Item = usize> {
        self.replicas().filter(|replica| self.priorities[*replica] != 0)
    }
}

impl Scenario {
    pub(super) fn is_lagging(&self, server: usize) -> bool {
        self.steps.iter().any(|step| matches!(step, Step::Lag(replica, _) if *replica == server))
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "seed {}: {}\n  {:?}\n  {:?}", self.seed, self.incident, self.setup, self.steps)
    }
}
