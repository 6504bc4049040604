//! What the failover state machine receives ([`Input`]) and what it asks for ([`Output`]).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::instance::Instance;
use super::lease::{GroupLease, Primary};
use super::progress::Fence;
pub use crate::engine::fence::messages::{Command, NodeStatus, Role};
use crate::types::ids::{CallNo, PodUid, RunId, Version};

/// The group's Lease with its version; `None` if it doesn't exist.
pub type Shown = Option<(Version, GroupLease)>;

/// A data node of this group, as discovery lists it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Listed {
    /// The Pod's name.
    pub pod: String,
    /// `host:port`. Empty while its Pod has no address: then no server runs there yet, and the data that it
    /// will hold is unknown.
    pub address: String,
    /// This member considers it down. No step waits for it.
    pub down: bool,
    /// Its Pod is being deleted, or its Kubernetes node is being drained. A switchover doesn't choose it.
    pub leaving: bool,
}

/// The node that an administrator requested as the next primary.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Target {
    /// Its Pod.
    pub uid: PodUid,
    /// It is promoted even if it lacks writes, or has priority 0.
    pub accepts_loss: bool,
}

/// Enough opinions to claim the group.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Gathered {
    /// The primary that the opinions are about. For any other primary they are void.
    pub about: Primary,
    /// The members that consider it down.
    pub opinions: BTreeSet<RunId>,
    /// Why the primary can't acknowledge writes, if that is known without any action.
    pub fence: Fence,
    /// How long this member waits before it claims the group, so that another member can do it first.
    pub start_after: Duration,
}

/// The result of a write to the API server.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Written {
    /// The write succeeded; the object has this version now.
    Landed(Version),
    /// The write was refused, because the object had changed.
    Conflict,
    /// There was no answer, or an error. The write may have landed, or may still land.
    Unknown,
}

/// The Service, as far as routing needs it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Service {
    /// Its resource version.
    pub version: Version,
    /// The Pod that it selects; empty if its selector names no Pod.
    pub pod: String,
    /// Its epoch annotation; 0 without one.
    pub epoch: u64,
}

impl Service {
    /// Stands for a Service that doesn't exist.
    #[must_use]
    pub fn none() -> Self {
        Self { version: Version::from(""), pod: String::new(), epoch: 0 }
    }

    /// Whether the Service doesn't exist.
    #[must_use]
    pub fn is_none(&self) -> bool {
        self.version.as_str().is_empty()
    }
}

/// An event for the state machine.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Input {
    /// All data nodes of the group, as discovery lists them.
    Nodes(BTreeMap<PodUid, Listed>),
    /// Enough members consider the primary down; `None` if not, or no longer.
    Gathered(Option<Gathered>),
    /// A Sentinel is connected to a data node, while this member is about to create the group's Lease.
    SentinelSeen,
    /// Another member or the Service reports this committed epoch.
    EpochSeen(u64),
    /// A member was about to commit this epoch, and may have done it.
    Promised(u64),
    /// The answer to [`Output::Promise`]: the epoch is recorded in this member's own Lease.
    PromiseRecorded(u64),
    /// Sentinels report this primary, and the fleet only observes. Its run id isn't known. It counts only
    /// while no Lease names a primary. `true` if this member received the report itself; `false` if another
    /// one did, and the Service shows it.
    SentinelsReport(Box<Primary>, bool),
    /// Whether monitoring sees roles that differ from those in the Lease.
    RolesDiffer(bool),
    /// The watch delivered the group's Lease.
    Seen(Shown),
    /// The answer to [`Output::Read`]; `None` if there was none.
    Read(CallNo, Option<Shown>),
    /// The answer to [`Output::Put`].
    Put(CallNo, Written),
    /// The answer to [`Output::Fence`] or [`Output::Command`]; `None` if it didn't arrive in time. With the
    /// number of a fenced connection and `None`: that connection broke. Either way the node must be fenced
    /// again.
    NodeAnswered(PodUid, CallNo, Option<NodeStatus>),
    /// The watch delivered the Service.
    ServiceSeen(Service),
    /// The answer to [`Output::ReadService`]; `None` if there was none.
    Service(CallNo, Option<Service>),
    /// The answer to [`Output::Patch`].
    Patched(CallNo, Written),
    /// An administrator requests a failover, whatever the members' opinions are.
    FailoverRequested,
    /// A failover to this node is requested. If the primary works, writes may be paused for that time, as in a
    /// planned switchover.
    FailoverTo(Target, Option<Duration>),
    /// A planned switchover is requested, which may pause writes for at most this time.
    Switchover(Duration),
    /// The process is about to end.
    Terminate,
    /// Time has passed.
    Tick,
}

/// What the state machine asks for. Outputs must be carried out in their order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Output {
    /// Read the group's Lease from the API server, not from a cache.
    Read(CallNo),
    /// Replace this version of the group's Lease, or create it if there is no version. The caller must not
    /// retry.
    Put(CallNo, Option<Version>, Box<GroupLease>),
    /// Record in this member's own Lease that it is about to commit this epoch. The record survives if the
    /// group's Lease is deleted. Repeated until [`Input::PromiseRecorded`] arrives.
    Promise(u64),
    /// Fence a data node: connect to it, ask for its status, and close all other connections that could bring
    /// it a command. From then on `call` is the number of this connection.
    Fence {
        /// The data node.
        node: PodUid,
        /// The number of this call and of the connection.
        call: CallNo,
        /// Whether to close the other connections: always, except in the model.
        cut: bool,
    },
    /// Send a command to a data node, over this fenced connection only, and within the time that is left to
    /// the claim.
    Command {
        /// The data node.
        node: PodUid,
        /// The number of the fenced connection.
        connection: CallNo,
        /// The number of this call.
        call: CallNo,
        /// The run id of the server that the command is for.
        run_id: RunId,
        /// The command.
        command: Command,
    },
    /// Close all fenced connections.
    Release,
    /// Read the Service from the API server, not from a cache.
    ReadService(CallNo),
    /// Patch the Service's selector and epoch, on this version.
    Patch(CallNo, Service),
    /// A new primary is committed: answer clients with it, and notify subscribers.
    Switched(Box<Primary>),
    /// Data nodes hold different data, and it isn't known which is the group's. None of them is changed.
    Diverged,
    /// This node holds data of another history and isn't known to belong to the group. It is left unchanged.
    UnknownData(PodUid),
    /// This node holds the group's data, but the primary is empty. The node isn't made a replica, to keep its
    /// data.
    DataKept(PodUid),
    /// After [`Input::Terminate`]: this member holds no claim any more.
    Ended,
}

impl Gathered {
    /// Whether the opinions are about exactly this primary: the same process at the same epoch.
    pub(crate) fn is_about(&self, primary: &Primary) -> bool {
        self.about.epoch == primary.epoch && self.about.instance.same(&primary.instance)
    }
}

/// Whether a node holds data, or may: a node that is still loading can look empty.
pub(crate) const fn may_hold_data(status: &NodeStatus) -> bool {
    !status.empty || status.busy
}

/// Identifies the process that reported this status; `None` if its Pod is no longer listed.
pub(crate) fn instance(
    uid: &PodUid,
    status: &NodeStatus,
    nodes: &BTreeMap<PodUid, Listed>,
) -> Option<Instance> {
    let Listed { pod, address, .. } = nodes.get(uid)?;
    let (pod, address) = (pod.clone(), address.clone());
    Some(Instance { pod, uid: uid.clone(), address, run_id: status.run_id.clone() })
}
