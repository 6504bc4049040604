//! The faults and commands that a plan consists of.

use std::time::Duration;

use super::{DaemonId, NodeId};

/// A fault or command, and its time after the discovery.
#[derive(Clone, Debug)]
pub(crate) struct Step {
    pub(crate) after: Duration,
    pub(crate) kind: StepKind,
}

/// The machine that a step affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Target {
    Daemon(DaemonId),
    Node(NodeId),
    /// The node that the group's first daemon has as the primary at that moment.
    PrimaryOf(usize),
}

/// The file that a restarted daemon reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum File {
    /// The last file.
    Kept,
    /// An earlier file, such as a restored backup.
    Old,
    /// The administrator's original file: no id of the daemon, no discovered replicas or peers.
    Lost,
}

/// A message from an attacker who may publish on the data nodes and reaches the daemons' ports. `ahead` is
/// how far its epochs are above those that the daemon has saved.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ForgedMessage {
    /// A hello in the name of a real daemon: a replica is the primary.
    Primary { node: NodeId, ahead: u64 },
    /// A hello in the name of a real daemon: the primary is an address outside the group.
    UnknownPrimary { ahead: u64 },
    /// A hello of a daemon that doesn't exist.
    UnknownDaemon,
    /// A vote request in the name of a real daemon.
    VoteRequest { ahead: u64 },
}

/// Faults end after `lasts`.
#[derive(Clone, Debug)]
pub(crate) enum StepKind {
    /// A forged message is sent every `every`, to all daemons in turn.
    Forge { message: ForgedMessage, in_name_of: DaemonId, group: usize, every: Duration, lasts: Duration },
    /// The process is killed. With `power` the machine loses power, so other machines aren't notified. After
    /// `lasts` it starts again: a data node without data if `lose_data`, a daemon from `file`.
    Kill { target: Target, lasts: Duration, power: bool, lose_data: bool, loading: Duration, file: File },
    /// SIGSTOP, then SIGCONT after `lasts`.
    Pause { target: Target, lasts: Duration },
    /// No packet from `from` reaches `to`, nor back unless `one_way`.
    Cut { from: Target, to: Target, one_way: bool, lasts: Duration },
    /// The machines in `side` are cut off from the others. With `one_way` they still receive packets, but
    /// those that they send are held back.
    Partition { side: Vec<Target>, one_way: bool, lasts: Duration },
    /// This many of a thousand packets are delayed by up to `by`. Later packets of the same connection wait
    /// behind them, those of other connections overtake them.
    DelayPackets { permille: u64, by: Duration, lasts: Duration },
    /// All connections of a machine are reset.
    Reset { target: Target },
    /// Packets from `from` to `to` take `latency`.
    Slow { from: Target, to: Target, latency: Duration, lasts: Duration },
    /// Writes of a daemon's file take this long.
    SlowDisk { daemon: DaemonId, write: Duration, lasts: Duration },
    /// Writes of a daemon's file fail.
    BrokenDisk { daemon: DaemonId, lasts: Duration },
    /// A daemon can't resolve host names.
    BrokenResolver { daemon: DaemonId, lasts: Duration },
    /// A data node runs a script and replies with BUSY.
    Busy { target: Target, lasts: Duration, killable: bool },
    /// A data node's ACL denies SLAVEOF.
    RefuseSlaveof { node: NodeId, lasts: Duration },
    /// A replica restarts empty, and its link breaks at the end of each full synchronization.
    NeverSynchronize { node: NodeId, lasts: Duration },
    /// Each message of a daemon and each write of its file takes `by`.
    SlowDaemon { daemon: DaemonId, by: Duration, lasts: Duration },
    /// `after` the group's next promotion the new primary is killed, or is `cut` off together with a daemon.
    SecondFault { group: usize, after: Duration, cut: bool, lasts: Duration },
    /// An administrator sends SLAVEOF to a replica, with another node of its group.
    SlaveofByHand { node: NodeId, to: NodeId },
    /// An administrator sends SLAVEOF NO ONE to a replica.
    PromoteByHand { node: NodeId },
    /// SENTINEL FAILOVER, at one daemon.
    Failover { daemon: DaemonId, group: usize },
    /// SENTINEL SIMULATE-FAILURE.
    Simulate { daemon: DaemonId, flag: &'static str },
    /// SENTINEL FLUSHCONFIG.
    Flush { daemon: DaemonId },
    /// SENTINEL SET of a number, at one daemon.
    Set { daemon: DaemonId, group: usize, option: &'static str, value: u64 },
    /// SENTINEL RESET, at one daemon.
    ResetGroup { daemon: DaemonId, group: usize },
    /// SENTINEL REMOVE at one daemon. After `lasts` SENTINEL MONITOR, with the address that another daemon
    /// reports.
    Remove { daemon: DaemonId, group: usize, lasts: Duration },
}
