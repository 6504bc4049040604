//! What is known when a decision is made.
//!
//! An old fact is evidence of what a server had then, and of nothing since. A fact that can be unknown is an `Option`.
//! Past events are given by their age, because they can be from before this daemon's start.

use std::time::Duration;

use super::rules::{Rule, Rules};
use crate::protocol::copy::{DataCopy, Place};
use crate::types::time::Time;

/// The default of `empty-replica-wait-milliseconds`.
pub(crate) const EMPTY_REPLICA_WAIT: Duration = Duration::from_secs(60);

/// One group, as one daemon sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Situation {
    pub(crate) primary: PrimaryFacts,
    /// All other servers, whatever role they report.
    pub(crate) replicas: Vec<NodeFacts>,
    /// An administrator has paused automatic failovers.
    pub(crate) is_paused: bool,
    pub(crate) request: Option<Request>,
    /// When a server that could be promoted first answered in this outage. Only a primary that has finished loading and
    /// serves clients ends an outage.
    pub(crate) waiting_since: Option<Time>,
    pub(crate) limits: Limits,
    pub(crate) now: Time,
}

/// SENTINEL FAILOVER.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Request {
    /// The replica to promote. `None` stands for the best one.
    pub(crate) to: Option<String>,
    pub(crate) accepts_loss: bool,
}

/// The group's settings.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Limits {
    /// `down-after-milliseconds`.
    pub(crate) down_after: Duration,
    /// `master-reboot-down-after-period`, if it is set.
    pub(crate) reboot_down_after: Option<Duration>,
    /// The periods of INFO and of the hellos: 10 s and 2 s.
    pub(crate) info_period: Duration,
    pub(crate) hello_period: Duration,
    /// `fast-down-after-milliseconds` is set.
    pub(crate) is_fast: bool,
    /// `empty-replica-wait-milliseconds`, which also applies to a replica with outdated files.
    pub(crate) empty_replica_wait: Duration,
    /// `cold-start-wait-milliseconds` with Leases, and zero with votes.
    pub(crate) cold_start_wait: Duration,
    /// `wait-for-last-primary`, which only Leases have.
    pub(crate) awaits_last_primary: bool,
    /// Strict mode is configured. It is in force once its first record is written.
    pub(crate) wants_strict: bool,
    pub(crate) is_strict: bool,
    /// All rules. Only tests switch some off, to compare them with the baseline.
    pub(crate) rules: Rules,
}

/// The primary is the server of the highest epoch, until a successor is promoted. It remains "the primary" here while
/// it is down, after a restart, and while it reports the role of a replica.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct PrimaryFacts {
    /// The process at its address. On Kubernetes this can be a new Pod with its name.
    pub(crate) server: NodeFacts,
    /// Set while it owes a valid reply to PING: when `down-after-milliseconds` is over.
    pub(crate) overdue_at: Option<Time>,
    /// The holder of a Lease claim acts on the opinions of the quorum, even if it has no diagnosis of its own.
    pub(crate) is_agreed_down: bool,
    /// For how long it has been down for this daemon.
    pub(crate) down_for: Duration,
    /// How long ago a daemon last saw it serve clients, not counting a process that has just restarted.
    pub(crate) served_ago: Option<Duration>,
    /// This daemon has never seen it serve clients, but a daemon that is still running has.
    pub(crate) is_better_known_to_peer: bool,
    /// What it had when it last reported as a primary, which can be an INFO period before it stopped.
    pub(crate) reported: Option<Data>,
    /// How fast its replication stream was growing then.
    pub(crate) bytes_per_second: Option<u64>,
    /// What its earlier process had, if the present one has just started as a primary.
    pub(crate) before_restart: Option<Data>,
    pub(crate) restart: Option<Restart>,
    /// When its restart was noticed, if it has not answered PONG since.
    pub(crate) rebooted_at: Option<Time>,
    /// It answers PING with MISCONF: it can't save, so it refuses writes, but it serves reads.
    pub(crate) serves_only_reads: bool,
    pub(crate) end: Option<End>,
    /// In strict mode: since when it refuses all writes for lack of replicas, although this daemon reaches them.
    pub(crate) lost_replicas_at: Option<Time>,
}

/// The primary has a new process, whose data the group has not accepted yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Restart {
    /// For how long it has accepted writes. This is zero while it loads, or has the role of a replica.
    pub(crate) served_for: Duration,
    /// The Lease names the earlier process, so even a primary that stays must be committed again.
    pub(crate) needs_commit: bool,
}

/// What a server with the role of a replica follows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) enum Upstream {
    /// Nothing. A "parked" server is started as the replica of a closed port, and waits for its role.
    #[default]
    Parked,
    /// The server of this group that has this name.
    Member(String),
    /// An address outside the group.
    Outside,
}

/// Evidence that the primary's process no longer runs. Silence is no such evidence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum End {
    /// For `fast-down-after-milliseconds` its host has refused connections, and no replica has had a link.
    PortClosed,
    ContainerExited,
    PodDeleted,
}

/// One server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct NodeFacts {
    pub(crate) name: String,
    pub(crate) contact: Contact,
    /// Its last reply to INFO, which is outdated unless it [answers](Contact::Answers).
    pub(crate) report: Report,
    pub(crate) history: History,
    /// Whether it is on the Lease's list of the Pods that were linked to the primary.
    pub(crate) is_listed: Option<bool>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) enum Contact {
    /// It gives valid replies to PING, and its INFO is fresh.
    Answers,
    #[default]
    Down,
    Disconnected,
    /// Its last reply, or its last INFO, is too old.
    Silent,
    /// A server of another group answers at its address.
    OtherGroup,
}

/// What a server says about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Report {
    pub(crate) run_id: String,
    /// `None` if it has the role of a primary.
    pub(crate) upstream: Option<Upstream>,
    pub(crate) link: Link,
    pub(crate) priority: u32,
    pub(crate) offset: u64,
    /// `None` while it is loading, or if it has never reported.
    pub(crate) data: Option<Data>,
    pub(crate) has_aof: bool,
    pub(crate) is_in_full_sync: bool,
    pub(crate) disk: Disk,
    /// It has lately refused SLAVEOF.
    pub(crate) refuses_promotion: bool,
}

/// A replica's link to its primary.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) enum Link {
    /// This process has never had one. INFO then shows -1 as the link's downtime.
    #[default]
    Never,
    /// It is up and the primary works, so the replica has more by now than it has reported.
    Flowing,
    /// It is reported as up, as it also is for a minute after a network partition or a power failure.
    Up {
        silent_for: Duration,
    },
    Down {
        since: Duration,
    },
}

/// A copy of the data set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Data {
    /// How far it reaches in the replication stream. A running server and an RDB file know that exactly. An AOF doesn't
    /// record it, so it can be compared with other copies only if the group has marks: positions that the daemons
    /// write into the data set.
    pub(crate) copy: DataCopy,
    pub(crate) traffic: Traffic,
}

/// What a server's reports have shown about the writes in its stream. Pings and hellos raise the offset too.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Traffic {
    /// There is certainly a write after this place.
    pub(crate) wrote_after: Option<Place>,
    /// There is certainly none after this place.
    pub(crate) quiet_since: Option<Place>,
    /// The number of keys at the end.
    pub(crate) keys: Option<u64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) enum Disk {
    #[default]
    Works,
    /// It is writing its AOF anew, which may still fail.
    Rewriting,
    /// Its last attempt to write an AOF or an RDB file has failed.
    Fails,
}

/// What this daemon has observed of a server earlier.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct History {
    /// When the primary was first seen to accept a write while this server was down or had no link.
    pub(crate) missed_writes_at: Option<Time>,
    /// Whether it kept its files up to date before it restarted. It is false only if it is configured without persistence.
    /// Such a replica still has the RDB file of its last full synchronization.
    pub(crate) has_persisted: Option<bool>,
    pub(crate) promotion: Option<Promotion>,
    /// Since when it reports its present role.
    pub(crate) role_since: Time,
    pub(crate) started_in_pause: bool,
    /// Its earlier process had not finished its first AOF after a full synchronization, so the disk had an older one.
    pub(crate) has_outdated_file: bool,
}

/// The server was seen as a replica, and now the same process reports the role of a primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Promotion {
    /// The primary had stopped serving by then.
    AfterPrimaryStopped,
    /// The primary has stopped too, and it is unknown which came first.
    AroundPrimarysStop,
    /// The primary has gone on serving.
    BesidePrimary,
}

impl Situation {
    pub(super) const fn applies(&self, rule: Rule) -> bool {
        self.limits.rules.contains(rule)
    }

    /// The replicas whose reports are fresh.
    pub(super) fn answering(&self) -> impl Iterator<Item = &NodeFacts> {
        self.replicas.iter().filter(|node| node.answers())
    }

    pub(crate) fn replica(&self, name: &str) -> Option<&NodeFacts> {
        self.replicas.iter().find(|node| node.name == name)
    }

    /// The situation if the primary were lost now.
    pub(crate) fn without_primary(mut self) -> Self {
        self.primary.server.contact = Contact::Down;
        self.primary.overdue_at = Some(self.now);
        self
    }
}

impl PrimaryFacts {
    /// Since when it reports the role of a replica, unless another fleet has made it one.
    pub(crate) fn demoted_at(&self) -> Option<Time> {
        let is_demoted = !self.server.has_primary_role() && self.server.contact != Contact::OtherGroup;
        is_demoted.then_some(self.server.history.role_since)
    }

    /// Whether this daemon itself has seen it serve clients.
    pub(super) const fn was_seen(&self) -> bool {
        self.served_ago.is_some() && !self.is_better_known_to_peer
    }

    /// What it had before it stopped or restarted.
    pub(crate) fn earlier_data(&self) -> Option<Data> {
        self.before_restart.or(self.reported)
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            down_after: Duration::from_secs(30),
            reboot_down_after: None,
            info_period: Duration::from_secs(10),
            hello_period: Duration::from_secs(2),
            is_fast: false,
            empty_replica_wait: EMPTY_REPLICA_WAIT,
            cold_start_wait: Duration::ZERO,
            awaits_last_primary: false,
            wants_strict: false,
            is_strict: false,
            rules: Rules::ALL,
        }
    }
}

impl NodeFacts {
    pub(crate) fn answers(&self) -> bool {
        self.contact == Contact::Answers
    }

    pub(crate) fn is_loading(&self) -> bool {
        self.answers() && self.report.data.is_none()
    }

    pub(crate) const fn has_primary_role(&self) -> bool {
        self.report.upstream.is_none()
    }

    pub(crate) const fn is_linked(&self) -> bool {
        matches!(self.report.link, Link::Flowing | Link::Up { .. })
    }

    /// Whether its data come from its own files, and not from a link to the primary. A former primary counts too.
    pub(crate) fn has_restarted(&self) -> bool {
        self.report.link == Link::Never
            && self.history.promotion.is_none_or(|it| it == Promotion::BesidePrimary)
    }

    /// Whether it has no keys, and nothing shows that clients have deleted them.
    pub(crate) fn has_nothing(&self) -> bool {
        self.report.data.is_some_and(|data| data.copy.has_nothing())
    }
}
