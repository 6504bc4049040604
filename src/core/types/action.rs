//! What the engine asks the daemon to do. Actions are carried out in the order in which the engine returns
//! them.

use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;

use super::ids::{CallNo, CheckId, ClientId, ConnId, GroupName, JobId, ResolveId, SaveNo};
use super::lease::Purpose;
use super::objects;
use super::rescue::{self, Discarded};
use crate::protocol::resp::Reply;

/// The ordered list that [`super::Machine::handle`] appends to.
pub type Actions = Vec<Action>;

/// One request of the engine.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// Open a connection. `Send` may follow at once; the requests wait for the connection. The answer is
    /// `Connected`, later followed by `Disconnected`, or `Disconnected` alone.
    Connect {
        /// Id of the new connection.
        conn: ConnId,
        /// Address.
        ip: IpAddr,
        /// Port.
        port: u16,
        /// What it is for, for metrics and spans.
        role: LinkRole,
        /// Open it before connections that wait in the queue: it leads to a configured or chosen node, not to
        /// one that was only reported by others.
        first: bool,
    },
    /// Close a connection and drop its queued requests. No further input comes from it.
    Close {
        /// The connection.
        conn: ConnId,
    },
    /// Send one request (RESP2, multibulk).
    Send {
        /// The connection.
        conn: ConnId,
        /// Command and arguments. They may contain passwords: never log them.
        args: Vec<Bytes>,
    },
    /// Answer a client's command.
    Reply {
        /// The client.
        client: ClientId,
        /// The answer.
        reply: Reply,
    },
    /// An event: one log line `name payload`, and unless its level is debug a message on the channel `name`.
    Event(Event),
    /// A message that is published only to clients outside of the cluster. On the channel
    /// [`super::outside::SWITCH`] they receive nothing else.
    PublishOutside {
        /// The channel.
        channel: &'static str,
        /// The message, with addresses that are reachable from outside.
        payload: String,
    },
    /// A log line that isn't an event.
    Log {
        /// Level.
        level: Level,
        /// The group it is about.
        group: Option<GroupName>,
        /// Text without line breaks.
        text: String,
    },
    /// The state changed: save it and answer with `Persisted`. One write can answer several requests; it
    /// contains the state as it is when the write begins.
    Persist {
        /// Number of the request.
        save: SaveNo,
    },
    /// Resolve a host name. If that takes more than a few seconds, the answer is "no address".
    Resolve {
        /// Id of the question.
        id: ResolveId,
        /// The host name.
        host: String,
    },
    /// Check which of these scripts this process can execute (access(2) with X_OK). Paths may be relative to
    /// the working directory. The answer, `Executable`, must come soon because a client waits for it, but
    /// never during the call of [`super::Machine::handle`].
    CheckExecutable {
        /// Id of the question.
        id: CheckId,
        /// The paths.
        paths: Vec<String>,
    },
    /// Start a script as a direct child, without a shell. It inherits only the standard descriptors.
    RunScript {
        /// Id of the run.
        job: JobId,
        /// Program and arguments; the path may be relative to the working directory.
        argv: Vec<String>,
    },
    /// SIGKILL a running script.
    KillScript {
        /// The run.
        job: JobId,
    },
    /// Save a snapshot of an old primary. The answer is [`super::Input::Rescued`].
    Rescue(Box<rescue::Request>),
    /// Change the log level.
    SetLogLevel(Level),
    /// Update the metrics.
    Observe(Observation),
    /// On Kubernetes: call the API server. The answer is [`super::Input::Answered`], at the latest after
    /// `limit`.
    Api {
        /// Number of the call.
        call: CallNo,
        /// The request.
        request: objects::Call,
        /// Time limit.
        limit: Duration,
    },
    /// The answer to [`super::Input::Terminate`]: nothing is left to hand over, the process can exit.
    Ended,
    /// End the process at once with exit status 99 (SENTINEL SIMULATE-FAILURE).
    Crash,
}

/// What a connection is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LinkRole {
    /// Commands to a data node.
    DataCommand,
    /// Subscription at a data node.
    DataPubSub,
    /// Commands to another daemon.
    Peer,
    /// Commands of a Lease holder to a data node, after it has cut the connections of all other daemons
    /// there.
    Claim,
}

/// Levels of Sentinel's log, each with its mark in a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// `.`
    Debug,
    /// `-`
    Verbose,
    /// `*`
    Notice,
    /// `#`
    Warning,
    /// Only valid as configured level: nothing is logged.
    Nothing,
}

impl Level {
    /// The name in the configuration.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Debug => "debug",
            Self::Verbose => "verbose",
            Self::Notice => "notice",
            Self::Warning => "warning",
            Self::Nothing => "nothing",
        }
    }

    /// The level with this name, in any case.
    #[must_use]
    pub fn parse(word: &str) -> Option<Self> {
        [Self::Debug, Self::Verbose, Self::Notice, Self::Warning, Self::Nothing]
            .into_iter()
            .find(|level| level.name().eq_ignore_ascii_case(word))
    }
}

/// An event with Sentinel's name and payload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// Level of the log line.
    pub level: Level,
    /// `+sdown` and so on; also the channel's name.
    pub name: &'static str,
    /// The text after the name, in Sentinel's format.
    pub payload: String,
    /// The group it is about.
    pub group: Option<GroupName>,
    /// Run id of the instance it is about, if known.
    pub run_id: Option<String>,
    /// The daemon's current epoch.
    pub epoch: u64,
}

/// A change of a metric.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Observation {
    /// A phase of a failover that this daemon leads is over.
    Phase {
        /// The phase.
        phase: Phase,
        /// How long it took.
        took: Duration,
    },
    /// A failover that this daemon began has ended.
    Failover {
        /// Why it began.
        reason: FailoverReason,
        /// How it ended.
        result: FailoverResult,
    },
    /// The data nodes' user lacks a right that a planned switchover needs, or has it again.
    Right {
        /// The group.
        group: GroupName,
        /// The name of the right in ACL rules, for example `client|pause`.
        right: &'static str,
        /// Whether the right is missing.
        missing: bool,
    },
    /// This member claimed a group by its Lease.
    Claim {
        /// Purpose of the claim.
        kind: Purpose,
        /// Whether it continues the work of an earlier claim.
        resumed: bool,
    },
    /// A Service was edited by something other than vedette, and its selector was restored.
    ServiceRepaired,
    /// This daemon gave a vote.
    Vote,
    /// A primary was marked down early, by the rules of `fast-down-after-milliseconds`.
    FastDown,
    /// An old primary that was made a replica had writes that the new one lacks, or may have had.
    Discarded {
        /// The group.
        group: GroupName,
        /// The old primary, as events name it.
        node: String,
        /// What it had.
        discarded: Discarded,
    },
    /// The attempt to save a snapshot of an old primary has ended.
    Rescue {
        /// Whether it succeeded.
        is_saved: bool,
    },
    /// The engine was called later than its deadline; the value is the delay.
    Late(Duration),
}

/// Phases of a failover, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// From `+sdown` of the primary to `+odown`.
    Agree,
    /// From `+try-failover` to `+elected-leader`.
    Elect,
    /// From `+elected-leader` to `+selected-slave`.
    Select,
    /// From `+selected-slave` to `+promoted-slave`.
    Promote,
    /// From CLIENT PAUSE to `+promoted-slave`, in a planned switchover.
    Pause,
    /// From `+promoted-slave` to `+failover-end`.
    Reconfigure,
}

/// Why a failover began.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FailoverReason {
    /// The primary is objectively down.
    Down,
    /// SENTINEL FAILOVER.
    Manual,
}

/// How a failover ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FailoverResult {
    /// The group has a new primary.
    Switched,
    /// The group has a new primary, but some replicas were not reconfigured in time.
    SwitchedLate,
    /// No majority of votes.
    NotElected,
    /// No replica could be promoted.
    NoGoodReplica,
    /// The chosen replica did not become a primary in time.
    ReplicaTimeout,
    /// A planned switchover was undone: the replica did not reach the primary's replication offset in time.
    PrimaryTimeout,
    /// A planned switchover was undone: the primary refused a command that it needs.
    PrimaryRefused,
    /// Aborted because the group was reset, removed or changed by a newer configuration.
    Superseded,
}
