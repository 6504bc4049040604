//! A monitored instance: a primary, a replica or a peer, as this daemon sees it.

use std::time::Duration;

use bytes::Bytes;

use super::addresses::Address;
use super::ballot::Ballot;
use super::copies::Promotion;
use super::displaced::Displaced;
use super::freshness::Freshness;
use super::links::{Link, LinkId};
use super::newer_config::{NewerConfig, PeerConfig};
use super::recent::Rise;
use super::refusals::{RefusedWrites, RoleCheck};
use super::replication::Replication;
use super::signs::Sign;
use super::strict::{RulesPoll, WriteRules};
use crate::engine::policy::Disk;
use crate::engine::state::addresses::Names;
use crate::protocol::copy::DataCopy;
use crate::protocol::history::{History, ReplId};
use crate::protocol::mark::Mark;
use crate::protocol::role::Role;
use crate::types::explanation::WriteRefusal;
use crate::types::ids::ConnId;
use crate::types::strict::PARKED;
use crate::types::text::with_port;
use crate::types::time::Time;

/// A node that replies with an error does so again within this time, as long as it runs.
pub(crate) const ERROR_VALIDITY: Duration = Duration::from_secs(5);

/// What an instance is by the configuration of its group, whatever it reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Primary,
    Replica,
    Peer,
}

impl Kind {
    /// Sentinel's word on the wire.
    pub(crate) const fn word(self) -> &'static str {
        match self {
            Self::Primary => "master",
            Self::Replica => "slave",
            Self::Peer => "sentinel",
        }
    }
}

/// Progress of a replica's reconfiguration in the running failover.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Reconf {
    #[default]
    None,
    /// SLAVEOF was sent at that time.
    Sent(Time),
    /// It reports that it follows the new primary.
    InProgress,
    /// Its link to the new primary is up.
    Done,
}

/// Whether a replica has been missing the primary's writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Absence {
    None,
    /// It was down or had no link at the primary's last report, but the primary has been idle since it left.
    Harmless,
    /// The primary has accepted a write without it. This is when that was first seen.
    MissedWrites(Time),
}

/// What only data nodes have.
#[derive(Debug)]
pub(crate) struct DataNode {
    pub(crate) info_at: Option<Time>,
    pub(crate) info_sent_at: Option<Time>,
    /// INFO requests without a reply.
    pub(crate) info_pending: u32,
    pub(crate) info_text: Option<Bytes>,
    pub(crate) role: Role,
    pub(crate) role_at: Time,
    /// How recent its last report of its role is.
    pub(crate) freshness: Freshness,
    pub(crate) primary_host: Option<String>,
    pub(crate) primary_port: u16,
    /// When the reported primary last changed.
    pub(crate) primary_changed_at: Time,
    pub(crate) link_down_ms: u64,
    pub(crate) link_up: bool,
    /// Replicas: this process has not finished a synchronization yet.
    pub(crate) never_linked: bool,
    pub(crate) replication: Replication,
    /// Full synchronizations that its replicas began.
    pub(crate) full_syncs: Rise,
    /// Replicas: this process was linked to the group's present primary, so it holds that primary's data.
    pub(crate) was_linked: bool,
    /// The run id that it had when it was last linked, as a replica, to another node of this group. It is
    /// kept when another node becomes the primary. Empty if there was none.
    pub(crate) linked_run_id: String,
    /// The primary: when a replica first got a new link to it after it had gone down.
    pub(crate) return_reported_at: Option<Time>,
    /// Replicas: they received something from their primary at this time or later.
    pub(crate) primary_contact_at: Option<Time>,
    /// Replicas: for how long they had received nothing at their last INFO.
    pub(crate) silent_for: Duration,
    pub(crate) priority: u32,
    pub(crate) offset: u64,
    pub(crate) announced: bool,
    pub(crate) reconf: Reconf,
    /// SCRIPT KILL was sent since it went down.
    pub(crate) script_kill_sent: bool,
    /// When the run id changed. Cleared by the PONG that ends the reboot (only with
    /// master-reboot-down-after-period).
    pub(crate) rebooted_at: Option<Time>,
    /// When its run id last changed, if it has since the instance got its present role in the group.
    pub(crate) restarted_at: Option<Time>,
    pub(crate) history: Option<History>,
    /// `None` while it loads its data.
    pub(crate) copy: Option<DataCopy>,
    /// What it replied just before its last INFO.
    pub(crate) mark: Option<Mark>,
    pub(crate) lacks_functions: bool,
    /// The run id that it had when it entered the record of a strict group. Empty if this daemon didn't see that.
    pub(crate) joined_run_id: String,
    pub(crate) promotion: Option<Promotion>,
    pub(crate) absence: Absence,
    /// Replicas: the link is reported as up, but what the primary has sent doesn't arrive.
    pub(crate) is_stalled: bool,
    pub(crate) is_in_full_sync: bool,
    pub(crate) disk: Disk,
    /// When it last replied in the role of a primary, with its data loaded.
    pub(crate) served_at: Option<Time>,
    /// When its connection ended right after such a reply. For a process that has exited, this is the exact time.
    pub(crate) closed_at: Option<Time>,
    /// Whether this process has save points, or refuses to say. Only a replica with a doubtful file is asked.
    pub(crate) may_save: Option<bool>,
    /// The primary: when its host last refused a connection.
    pub(crate) refused_at: Option<Time>,
    /// The replicas that it had while it was itself a linked replica.
    pub(crate) sub_replicas: Vec<String>,
    /// Its last INFO came during a pause.
    pub(crate) reported_in_pause: bool,
    /// The history that it held when it last reported itself as a replica.
    pub(crate) replica_history: Option<ReplId>,
    /// Primaries: why it refuses writes, by its last INFO.
    pub(crate) write_refusal: Option<WriteRefusal>,
    pub(crate) refused_writes: Option<RefusedWrites>,
    /// Only known for strict groups.
    pub(crate) write_rules: Option<WriteRules>,
    pub(crate) rules_poll: RulesPoll,
    pub(crate) role_check: Option<RoleCheck>,
    /// It is loading its data.
    pub(crate) loading: bool,
    /// Since when it answers PING with LOADING.
    pub(crate) loading_since: Option<Time>,
    /// When it last answered PING with PONG.
    pub(crate) alive_at: Option<Time>,
    /// When it last answered PING, if the reply was MISCONF.
    pub(crate) misconf_at: Option<Time>,
    /// This daemon has published a hello there, and not yet received it.
    pub(crate) awaits_own_hello: bool,
    /// Hellos on its channel that name another group's primary.
    pub(crate) sign: Option<Sign>,
    /// Set if this node is a primary and lists a replica that isn't in this group.
    pub(crate) other_replica: Option<String>,
    /// The log already shows why it is left unchanged.
    pub(crate) left_unchanged: bool,
    /// When ROLE was last sent.
    pub(crate) role_sent_at: Option<Time>,
    /// That ROLE has no reply yet.
    pub(crate) role_pending: bool,
    pub(crate) displaced: Option<Displaced>,
    /// Replicas: a hello names this node as the primary of a newer configuration.
    pub(crate) newer_config: Option<NewerConfig>,
}

impl DataNode {
    /// Whether it reports itself as a replica of that address.
    pub(crate) fn follows(&self, primary: &Address, names: &Names) -> bool {
        self.role == Role::Replica
            && self.primary_host.as_deref().is_some_and(|host| names.equals(primary, host, self.primary_port))
    }

    /// Whether it is the replica of a closed port, and waits for its role.
    pub(crate) fn is_parked(&self) -> bool {
        self.role == Role::Replica
            && self.primary_host.as_deref().is_some_and(|host| with_port(host, self.primary_port) == PARKED)
    }

    pub(crate) fn new(role: Role, now: Time) -> Self {
        Self {
            info_at: None,
            info_sent_at: None,
            info_pending: 0,
            info_text: None,
            role,
            role_at: now,
            freshness: Freshness::NONE,
            primary_host: None,
            primary_port: 0,
            primary_changed_at: now,
            link_down_ms: 0,
            link_up: false,
            never_linked: false,
            replication: Replication::new(now),
            full_syncs: Rise::default(),
            was_linked: false,
            return_reported_at: None,
            linked_run_id: String::new(),
            primary_contact_at: None,
            priority: 100,
            offset: 0,
            announced: true,
            reconf: Reconf::None,
            script_kill_sent: false,
            rebooted_at: None,
            restarted_at: None,
            write_refusal: None,
            refused_writes: None,
            write_rules: None,
            rules_poll: RulesPoll::default(),
            role_check: None,
            history: None,
            copy: None,
            mark: None,
            lacks_functions: false,
            joined_run_id: String::new(),
            promotion: None,
            absence: Absence::None,
            is_stalled: false,
            is_in_full_sync: false,
            disk: Disk::Works,
            served_at: None,
            closed_at: None,
            may_save: None,
            refused_at: None,
            sub_replicas: Vec::new(),
            silent_for: Duration::ZERO,
            reported_in_pause: false,
            replica_history: None,
            loading: false,
            loading_since: None,
            alive_at: None,
            misconf_at: None,
            awaits_own_hello: false,
            sign: None,
            other_replica: None,
            left_unchanged: false,
            role_sent_at: None,
            role_pending: false,
            displaced: None,
            newer_config: None,
        }
    }
}

/// What only peers have.
#[derive(Debug)]
pub(crate) struct Peer {
    pub(crate) hello_at: Time,
    /// Its current epoch, from its last hello.
    pub(crate) epoch: u64,
    /// The epoch of its configuration of this group, from its last hello.
    pub(crate) config_epoch: u64,
    /// It reports that the primary is down.
    pub(crate) reports_down: bool,
    /// When it last answered, and when it was last asked, for its opinion.
    pub(crate) answered_at: Option<Time>,
    pub(crate) asked_at: Option<Time>,
    /// When it last answered that request with an error.
    pub(crate) refused_at: Option<Time>,
    /// It is to be asked before the regular period is over.
    pub(crate) urgent: bool,
    /// The last vote that it reports.
    pub(crate) ballot: Ballot,
    /// The serial number of the last pause or resume that it reports, and when it was last sent this daemon's.
    pub(crate) pause_serial: u64,
    pub(crate) pause_sent_at: Option<Time>,
    /// The connection on which it was last sent the reports of losses, and their serial number.
    pub(crate) reports_sent: Option<(ConnId, u64)>,
    /// The configuration that it reports.
    pub(crate) config: PeerConfig,
    /// The different primary that it reports, and the time of its first such hello.
    other_primary: Option<(Box<Address>, Time)>,
}

impl Peer {
    /// After a failover, the daemons agree within this time: three hello periods.
    const AGREE_WITHIN: Duration = Duration::from_secs(6);
    /// An older hello says nothing about the peer's present primary.
    const HELLO_VALIDITY: Duration = Duration::from_secs(10);

    pub(crate) fn new(now: Time) -> Self {
        Self {
            hello_at: now,
            epoch: 0,
            config_epoch: 0,
            reports_down: false,
            answered_at: None,
            asked_at: None,
            refused_at: None,
            urgent: false,
            ballot: Ballot::restored(0),
            pause_serial: 0,
            pause_sent_at: None,
            reports_sent: None,
            config: PeerConfig::default(),
            other_primary: None,
        }
    }

    /// Records a hello. `other_primary` is the hello's primary if it differs from this daemon's.
    pub(crate) fn note_hello(&mut self, other_primary: Option<&Address>, now: Time) {
        let before = self.other_primary.take().filter(|_| now.since(self.hello_at) < Self::HELLO_VALIDITY);
        let since = before.map_or(now, |(_, since)| since);
        self.other_primary = other_primary.map(|address| (Box::new(address.clone()), since));
        self.hello_at = now;
    }

    /// The primary that the peer keeps reporting instead of `own`.
    pub(crate) fn other_primary(&self, own: &Address, now: Time) -> Option<&Address> {
        let (address, since) = self.other_primary.as_ref()?;
        let is_recent = now.since(self.hello_at) < Self::HELLO_VALIDITY;
        (is_recent && self.hello_at.since(*since) >= Self::AGREE_WITHIN && !address.same(own))
            .then_some(address)
    }
}

/// The part that differs by kind.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "a box would cost each peer an allocation")]
pub(crate) enum Detail {
    Data(Box<DataNode>),
    Peer(Peer),
}

#[derive(Debug)]
pub(crate) struct Instance {
    pub(crate) kind: Kind,
    /// The group's name, the replica's `ip:port` at its creation, or the peer's id.
    pub(crate) name: String,
    /// Empty while unknown.
    pub(crate) run_id: String,
    pub(crate) address: Address,
    pub(crate) link: LinkId,
    /// Subjectively down since.
    pub(crate) down_since: Option<Time>,
    /// When it last went down, also after it recovered.
    pub(crate) last_down_at: Option<Time>,
    /// When it last recovered.
    pub(crate) last_up_at: Option<Time>,
    /// When a hello was last sent to it. After a failure an earlier time, so that the retry comes sooner.
    pub(crate) published_at: Time,
    /// An extra hello is due at this time, if the regular one is later.
    pub(crate) hello_wanted_at: Option<Time>,
    pub(crate) detail: Detail,
}

impl Instance {
    pub(crate) fn new(kind: Kind, name: String, address: Address, link: LinkId, now: Time) -> Self {
        let detail = match kind {
            Kind::Primary => Detail::Data(Box::new(DataNode::new(Role::Primary, now))),
            Kind::Replica => Detail::Data(Box::new(DataNode::new(Role::Replica, now))),
            Kind::Peer => Detail::Peer(Peer::new(now)),
        };
        Self {
            kind,
            name,
            run_id: String::new(),
            address,
            link,
            down_since: None,
            last_down_at: None,
            last_up_at: None,
            published_at: now,
            hello_wanted_at: None,
            detail,
        }
    }

    pub(crate) const fn data(&self) -> Option<&DataNode> {
        match &self.detail {
            Detail::Data(data) => Some(data),
            Detail::Peer(_) => None,
        }
    }

    pub(crate) const fn data_mut(&mut self) -> Option<&mut DataNode> {
        match &mut self.detail {
            Detail::Data(data) => Some(data),
            Detail::Peer(_) => None,
        }
    }

    /// Its copy of the data, by its last INFO.
    pub(crate) fn copy(&self) -> Option<DataCopy> {
        self.data()?.copy
    }

    pub(crate) const fn peer(&self) -> Option<&Peer> {
        match &self.detail {
            Detail::Peer(peer) => Some(peer),
            Detail::Data(_) => None,
        }
    }

    pub(crate) const fn peer_mut(&mut self) -> Option<&mut Peer> {
        match &mut self.detail {
            Detail::Peer(peer) => Some(peer),
            Detail::Data(_) => None,
        }
    }

    /// Whether its present process was a replica in this group. If it is a primary now, it was promoted.
    pub(crate) fn was_replica(&self) -> bool {
        !self.run_id.is_empty() && self.data().is_some_and(|data| data.linked_run_id == self.run_id)
    }

    pub(crate) const fn is_down(&self) -> bool {
        self.down_since.is_some()
    }

    /// Whether it still runs, and answers PING with MISCONF: it can't write its append-only file or its snapshot.
    pub(crate) fn cannot_save(&self, now: Time) -> bool {
        self.data().and_then(|data| data.misconf_at).is_some_and(|at| now.since(at) < ERROR_VALIDITY)
    }

    /// Whether it did not go down within `period` before `now` (Sentinel's "no recent down").
    pub(crate) fn no_recent_down(&self, period: Duration, now: Time) -> bool {
        self.last_down_at.is_none_or(|at| now.since(at) > period)
    }

    /// Whether it is up, and neither went down nor recovered within `period` before `now`. An instance that
    /// has just recovered may have received commands from daemons that this one couldn't reach either.
    pub(crate) fn is_stable_for(&self, period: Duration, now: Time) -> bool {
        self.no_recent_down(period, now)
            && !self.is_down()
            && self.last_up_at.is_none_or(|at| now.since(at) > period)
    }

    /// Milliseconds since an acceptable reply to PING is due, as SENTINEL MASTER shows them. 0 if none is
    /// due.
    pub(crate) fn owed_ms(&self, link: &Link, now: Time) -> u64 {
        link.owed_since.map_or(0, |at| now.millis_since(at))
    }
}

/// Which instance of a group.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum InstanceRef {
    Primary,
    Replica(String),
    Peer(String),
    /// A replica that SENTINEL RESET removed from the list.
    Former(String),
}
