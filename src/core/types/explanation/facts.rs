//! What a daemon knows about one group, as plain values. The engine fills them in with the same functions that make
//! its decisions. For a genuine Sentinel, values that it doesn't report are missing.

use serde::{Deserialize, Serialize};

use super::access::Access;
use super::refusal::Refusal;
use super::strict_facts::StrictFacts;
use super::text::Moment;
pub(super) use super::writes::{WriteRefusal, Writes};

/// After a switch, the connections to the replicas are made again. Their INFO replies arrive within this time, in
/// milliseconds.
const SETTLED_AFTER: u64 = 5000;

/// Everything that the explanation of a group is made of.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
pub struct Facts {
    /// The group's name.
    pub group: String,
    /// The time of this report.
    pub now: Moment,
    /// The version of the daemon that reports. Empty if unknown.
    #[serde(default)]
    pub version: String,
    /// Epoch of the present configuration.
    pub epoch: u64,
    /// Whether clients can write.
    pub writes: Writes,
    /// What the daemon does for the group.
    pub activity: Activity,
    /// The node whose address clients receive.
    pub primary: Node,
    /// All other data nodes, in the order in which they would be promoted.
    pub replicas: Vec<Replica>,
    /// The daemons that monitor the group. The first is the one that reports.
    pub daemons: Vec<Daemon>,
    /// Daemons that send hellos, but don't count.
    #[serde(default)]
    pub uncounted: Vec<Uncounted>,
    /// An address that two data nodes announce, by the primary's report.
    #[serde(default)]
    pub doubled_address: Option<String>,
    /// Full synchronizations that the primary's replicas began within the last hour.
    #[serde(default)]
    pub full_syncs: Option<u64>,
    /// How many daemons must agree that the primary is down.
    pub quorum: usize,
    /// How many daemons must vote for the one that leads a failover.
    pub majority: usize,
    /// Why no failover is possible although enough daemons are up. Empty if nothing prevents it.
    pub problems: Vec<String>,
    /// `down-after-milliseconds`.
    pub down_after_ms: u64,
    /// `failover-timeout`, in milliseconds.
    #[serde(default)]
    pub failover_timeout_ms: u64,
    /// How many replicas synchronize with a new primary at the same time.
    #[serde(default)]
    pub parallel_syncs: u32,
    /// Numbers in the configuration file that contained other text when the daemon started.
    #[serde(default)]
    pub misread_numbers: Vec<crate::types::misread::MisreadNumber>,
    /// Who last requested a switchover from this daemon.
    #[serde(default)]
    pub requested: Option<Requested>,
    /// Rights that the daemon's user lacks at the data nodes, as in ACL rules.
    pub missing_rights: Vec<String>,
    /// Commands of this daemon that data nodes have refused within the last day, and not accepted since.
    #[serde(default)]
    pub refusals: Vec<Refusal>,
    /// What the commands of remedies need.
    #[serde(default)]
    pub access: Access,
    /// The pause of automatic failovers. Absent if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub paused: Option<crate::types::maintenance::Paused>,
    /// Strict mode. Absent unless it is in force, or this daemon has the setting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub strict: Option<StrictFacts>,
}

/// Who requested a switchover, and why. The caller supplies both; they are not verified.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
pub struct Requested {
    /// A name. Empty if none was given.
    pub by: String,
    /// The reason. Empty if none was given.
    pub why: String,
}

/// What the daemon does for a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[serde(tag = "state", rename_all = "snake_case")]
pub enum Activity {
    /// It monitors the group. Nothing is to be done.
    Watching,
    /// The process was stopped or overloaded. In TILT it starts no failover.
    Tilt {
        /// The end of TILT.
        until: Moment,
    },
    /// The primary's reply is late. It doesn't count as down yet.
    Suspecting {
        /// When it counts as down, if it stays silent.
        until: Moment,
    },
    /// The primary is down for this daemon, and it asks the others.
    Agreeing {
        /// Daemons that agree, this one included.
        agree: usize,
    },
    /// The primary refuses this daemon's connection or password, and always has.
    Refused,
    /// The primary is objectively down. The daemon waits for its turn.
    WaitingForTurn {
        /// When it starts a failover, if no other daemon does.
        until: Moment,
    },
    /// It has voted for another daemon, which leads.
    Following {
        /// The address of the leader, or its id.
        leader: String,
        /// When this daemon starts its own attempt.
        until: Moment,
    },
    /// No replica can be promoted.
    NoReplica {
        /// The time of the next attempt. The daemon retries earlier if a replica can be promoted.
        until: Option<Moment>,
    },
    /// It asks for votes.
    Electing {
        /// The epoch of the attempt.
        epoch: u64,
        /// Votes that it has.
        votes: usize,
        /// Votes that it needs.
        needed: usize,
        /// The end of the attempt.
        until: Moment,
    },
    /// It chooses a replica.
    Choosing {
        /// The epoch of the attempt.
        epoch: u64,
    },
    /// It promotes a replica.
    Promoting {
        /// The epoch of the attempt.
        epoch: u64,
        /// The replica.
        replica: String,
        /// Whether this is a planned switchover from a working primary.
        planned: bool,
        /// The end of the attempt.
        until: Moment,
    },
    /// Clients have the new address. The other replicas are reconfigured to follow the new primary.
    Reconfiguring {
        /// The epoch of the attempt.
        epoch: u64,
        /// The new primary.
        replica: String,
        /// Replicas that follow it.
        done: usize,
        /// All other replicas.
        all: usize,
    },
    /// Another daemon has promoted a node. The new configuration is being saved.
    Adopting {
        /// The new primary.
        primary: String,
    },
    /// A failover runs, and only its step is known: a Lease holder or a genuine Sentinel leads it.
    Running {
        /// What it does.
        step: String,
    },
    /// This daemon only observes.
    Observing,
}

impl Activity {
    /// Whether a failover runs, or is about to.
    #[must_use]
    pub const fn is_acting(&self) -> bool {
        !matches!(
            self,
            Self::Watching | Self::Tilt { .. } | Self::Refused | Self::NoReplica { .. } | Self::Observing
        )
    }
}

/// A data node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
pub struct Node {
    /// `host:port`.
    pub address: String,
    /// Whether it is subjectively down.
    pub down: bool,
    /// Since when it is.
    #[serde(default)]
    pub down_since: Option<Moment>,
    /// Whether it has just refused the daemon's password or certificate.
    #[serde(default)]
    pub refuses_login: bool,
    /// Whether it runs, and answers PING with errors.
    #[serde(default)]
    pub replies_with_errors: bool,
    /// Its last valid reply to PING.
    pub last_reply: Option<Moment>,
    /// The time that its last PING took, in microseconds.
    pub ping_us: Option<u64>,
    /// The longest time that a PING took within the last hour, in microseconds.
    #[serde(default)]
    pub slowest_ping_us: Option<u64>,
    /// The replication offset that it last reported.
    pub offset: Option<u64>,
    /// When it last replied to INFO.
    #[serde(default)]
    pub reported_at: Option<Moment>,
    /// What its last INFO says about the server.
    pub server: Server,
}

/// What INFO says about a server. Each value is absent if the line is missing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
pub struct Server {
    /// Product and version, such as `Redis 7.2.5`.
    pub version: Option<String>,
    /// Received data, in bytes per second.
    pub input_rate: Option<u64>,
    /// Its clock, in milliseconds since 1970, when it replied.
    #[serde(default)]
    pub clock: Option<u64>,
    /// Connected clients.
    pub clients: Option<u64>,
    /// `min-replicas-to-write` is above 0.
    pub guards_writes: Option<bool>,
    /// Its data are saved to the disk.
    pub persistent: Option<bool>,
    /// It has an append-only file.
    #[serde(default)]
    pub appends: Option<bool>,
    /// How many replicas count for `min-replicas-to-write`, if that is above 0.
    #[serde(default)]
    pub good_replicas: Option<usize>,
    /// The path of its configuration file.
    #[serde(default)]
    pub config_file: Option<String>,
    /// `repl-backlog-size`, in bytes.
    #[serde(default)]
    pub backlog_bytes: Option<u64>,
}

/// A replica, or another data node that is not the primary.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
pub struct Replica {
    /// The node.
    pub node: Node,
    /// `replica-priority`.
    pub priority: u32,
    /// Bytes of the replication stream that it lacks, by the last reports.
    pub behind: Option<u64>,
    /// Whether its link to the primary is up.
    pub linked: bool,
    /// When it last received something from the primary, at the earliest.
    #[serde(default)]
    pub contact_at: Option<Moment>,
    /// Whether the primary lists it as a replica that is online.
    #[serde(default)]
    pub online: bool,
    /// Why it can't be promoted. Absent if it can.
    pub obstacle: Option<Obstacle>,
    /// Why it ranks before the next replica. Absent for the last one that can be promoted.
    pub preferred: Option<Preference>,
}

/// Why a replica can't be promoted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[serde(tag = "reason", rename_all = "snake_case")]
pub enum Obstacle {
    /// It is down.
    Down {
        /// Its last reply, if known.
        since: Option<Moment>,
    },
    /// This daemon has no connection to it.
    Disconnected,
    /// Its last reply, or its last INFO, is too old.
    Silent,
    /// `replica-priority` is 0.
    PriorityZero,
    /// Its link to the primary was interrupted for too long.
    LinkBroken {
        /// For how long before the primary failed, in milliseconds.
        before_ms: u64,
        /// The longest time that is allowed, in milliseconds.
        allowed_ms: u64,
    },
    /// It is loading its data, or copies them from the primary.
    Synchronizing,
    /// It doesn't have the data that the primary has lost.
    LacksData,
    /// It belongs to another group.
    OtherGroup {
        /// How that is known.
        because: String,
    },
}

impl Obstacle {
    /// Whether the user can still promote the replica by accepting the loss of writes.
    #[must_use]
    pub const fn costs_only_writes(&self) -> bool {
        match self {
            Self::PriorityZero | Self::LinkBroken { .. } | Self::LacksData => true,
            Self::Down { .. }
            | Self::Disconnected
            | Self::Silent
            | Self::Synchronizing
            | Self::OtherGroup { .. } => false,
        }
    }
}

/// Why one replica is promoted rather than the next one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum Preference {
    /// The primary follows it already.
    Followed,
    /// It reports itself as a replica.
    Role,
    /// It has its data.
    Data,
    /// Its priority number is lower.
    Priority,
    /// It has more data.
    Offset,
    /// Its run id is smaller, or its address.
    RunId,
}

/// A daemon that monitors the group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
pub struct Daemon {
    /// `host:port`.
    pub address: String,
    /// Its id.
    pub id: String,
    /// Whether it is down for the daemon that reports.
    pub down: bool,
    /// Its last reply. Absent for the daemon that reports.
    pub last_reply: Option<Moment>,
    /// The time that its last PING took, in microseconds.
    pub ping_us: Option<u64>,
    /// Whether the primary is down for it.
    pub reports_down: bool,
    /// The id of the daemon that it voted for in the group's latest election. Absent if it didn't vote.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vote: Option<String>,
    /// The primary that its hellos keep naming, as `host:port`. Absent if both daemons report the same primary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub other_primary: Option<String>,
    /// Why it takes no part in a failover, although it is up. Absent if it does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cannot_vote: Option<NoVote>,
}

/// Why a daemon that is up doesn't vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum NoVote {
    /// It sends no hello about the group, so it probably doesn't monitor it.
    NoHello,
    /// It has just refused the request for its opinion.
    Refuses,
}

/// A daemon that sends hellos about the group, but is not counted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
pub struct Uncounted {
    /// The address that it announces.
    pub address: String,
    /// It has the id of the daemon that reports. Otherwise it doesn't reply at that address.
    pub has_own_id: bool,
}

impl Facts {
    /// Daemons that are up.
    #[must_use]
    pub fn daemons_up(&self) -> usize {
        self.daemons.iter().filter(|daemon| !daemon.down).count()
    }

    /// Whether a redis-sentinel or valkey-sentinel reports.
    pub(super) const fn is_genuine(&self) -> bool {
        self.version.is_empty()
    }

    /// Another primary that a majority of the daemons report, and their number.
    pub(super) fn other_primary(&self) -> Option<(&str, usize)> {
        let named = || self.daemons.iter().filter_map(|daemon| daemon.other_primary.as_deref());
        let counted = named().map(|primary| (primary, named().filter(|other| *other == primary).count()));
        counted.max_by_key(|(_, count)| *count).filter(|(_, count)| *count >= self.majority)
    }

    /// The daemons that are up, and take part in a failover.
    pub(super) fn voters(&self) -> impl Iterator<Item = &Daemon> {
        self.daemons.iter().filter(|daemon| !daemon.down && daemon.cannot_vote.is_none())
    }

    /// Votes that a failover needs.
    #[must_use]
    pub fn votes_needed(&self) -> usize {
        self.quorum.max(self.majority)
    }

    /// Replicas that can be promoted, in order.
    pub fn fit(&self) -> impl Iterator<Item = &Replica> {
        self.replicas.iter().filter(|replica| replica.obstacle.is_none())
    }

    /// Whether the primary is so new that the reports of its replicas may still be missing.
    #[must_use]
    pub fn is_settling(&self) -> bool {
        let Writes::Yes { since: Some(since), .. } = self.writes else { return false };
        self.now < since.saturating_add(SETTLED_AFTER)
    }

    /// Whether there are replicas that can be promoted, and all of them have just refused to change their role.
    pub(super) fn all_fit_refuse(&self) -> bool {
        let refuses = |replica: &Replica| {
            self.refusals.iter().any(|refusal| refusal.prevents_promotion(&replica.node.address, self.now))
        };
        self.fit().next().is_some() && self.fit().all(refuses)
    }

    /// Whether the daemons would promote a replica if the primary were lost now.
    #[doc(hidden)]
    pub fn could_promote(&self) -> bool {
        let voters = self.voters().filter(|daemon| daemon.other_primary.is_none());
        self.problems.is_empty()
            && !self.access.lacks_fleet_key
            && self.paused.is_none()
            && self.strict_refusal().is_none()
            && voters.count() >= self.votes_needed()
            && self.fit().next().is_some()
            && !self.all_fit_refuse()
    }
}
