//! The state of the engine: groups, instances, links and deadlines. It sends no requests and makes no
//! decisions.

pub(crate) mod addresses;
pub(crate) mod assessment;
pub(crate) mod attempts;
pub mod ballot;
pub(crate) mod context;
pub(crate) mod copies;
pub(crate) mod decisions;
pub(crate) mod demotions;
pub(crate) mod disk;
pub(crate) mod displaced;
pub(crate) mod duties;
pub(crate) mod epoch;
pub(crate) mod failover;
pub(crate) mod fast_down;
pub mod faults;
pub(crate) mod forwarders;
pub(crate) mod freshness;
pub(crate) mod group;
pub(crate) mod groups;
pub(crate) mod instance;
pub(crate) mod instances;
pub(crate) mod introductions;
pub(crate) mod jitter;
pub(crate) mod life;
pub(crate) mod links;
pub(crate) mod maintenance;
pub(crate) mod marker;
pub(crate) mod newer_config;
pub(crate) mod outages;
pub(crate) mod owners;
pub(crate) mod periods;
pub(crate) mod recent;
pub(crate) mod refusals;
pub(crate) mod registry;
pub(crate) mod replication;
pub(crate) mod reply_cache;
pub(crate) mod reports;
pub(crate) mod resolved;
pub(crate) mod retry;
pub mod saves;
pub(crate) mod scripts;
pub(crate) mod signs;
pub(crate) mod strict;
pub(crate) mod switchover;
pub(crate) mod syncs;
pub(crate) mod tilt;
pub(crate) mod timers;
pub(crate) mod unlisted;
pub(crate) mod waiting;

use std::collections::{BTreeMap, BTreeSet};

use self::addresses::Names;
use self::context::{Context, Shared};
use self::disk::Disk;
use self::duties::Duties;
use self::epoch::RecentEpoch;
use self::faults::Faults;
use self::group::Group;
use self::groups::GroupIndex;
use self::instance::InstanceRef;
use self::introductions::Introductions;
use self::jitter::Jitter;
use self::links::{LinkId, Links};
use self::outages::Outages;
use self::owners::Owner;
use self::periods::Periods;
use self::saves::Saves;
use self::scripts::Scripts;
use self::tilt::Tilt;
use self::timers::Timers;
use self::waiting::{Checks, WaitingMonitor};
use crate::types::action::{Actions, Level};
use crate::types::ids::{GroupId, RunId};
use crate::types::settings::{Node, Settings};
use crate::types::time::Time;
use crate::types::warning_history::WarningHistory;

/// All groups, in the order in which they were added.
pub(crate) type Groups = BTreeMap<GroupId, Group>;

/// The whole state, except what the coordination keeps for itself.
#[derive(Debug)]
pub(crate) struct State {
    pub(crate) shared: Shared,
    pub(crate) groups: Groups,
    pub(crate) next_group: u64,
    /// Groups were added or removed since the coordination last checked.
    pub(crate) groups_changed: bool,
    /// Commands that wait for a host name to be resolved.
    pub(crate) waiting: Vec<WaitingMonitor>,
    /// Commands that wait for the check whether their scripts can be executed.
    pub(crate) checks: Checks,
    /// The id was created at this start and is not saved yet.
    pub(crate) new_id: bool,
}

impl State {
    /// The state that the configuration describes, without its groups.
    pub(crate) fn new(settings: &Settings, node: Node, seed: u64, log_level: Level) -> Self {
        let mut jitter = Jitter::new(seed);
        let my_id = settings.my_id.as_ref().map_or_else(|| jitter.run_id(), |id| id.as_str().to_owned());
        let epochs = settings.groups.iter().map(|group| group.config_epoch);
        let epoch = epochs.fold(settings.current_epoch, u64::max);
        let shared = Shared {
            my_id,
            node,
            current_epoch: epoch,
            durable_epoch: epoch,
            allow_scripts_reconfig: settings.allow_scripts_reconfig,
            announce_hostnames: settings.announce_hostnames,
            announce_ip: settings.announce_ip.clone(),
            announce_port: settings.announce_port,
            sentinel_user: settings.sentinel_user.clone(),
            sentinel_pass: settings.sentinel_pass.clone(),
            secrets: BTreeMap::new(),
            former_passes: BTreeMap::new(),
            log_level,
            periods: Periods::default(),
            names: Names::new(settings.resolve_hostnames),
            links: Links::default(),
            owners: BTreeMap::new(),
            timers: Timers::default(),
            duties: Duties::SENTINEL,
            durability: BTreeMap::new(),
            peer_links: BTreeMap::new(),
            introductions: Introductions::default(),
            own_id_at: None,
            other_fleet_keys: BTreeMap::new(),
            scripts: Scripts::default(),
            tilt: Tilt::default(),
            jitter,
            last_save_failed: false,
            saves: Saves::default(),
            disk: Disk::default(),
            no_vote_until: None,
            warning_history: WarningHistory::default(),
            faults: Faults::default(),
            crash_after_election: false,
            crash_after_promotion: false,
            no_sdown_before: Time::ZERO,
            input_complete_until: Time::ZERO,
            sdown_awaits_input: BTreeSet::new(),
            marked: BTreeSet::new(),
            index: GroupIndex::default(),
            recent_epoch: RecentEpoch::new(epoch),
            outages: Outages::default(),
        };
        Self {
            shared,
            groups: BTreeMap::new(),
            next_group: 0,
            groups_changed: true,
            waiting: Vec::new(),
            checks: Checks::default(),
            new_id: settings.my_id.is_none(),
        }
    }

    /// This daemon's id.
    pub(crate) fn my_id(&self) -> RunId {
        RunId::from(self.shared.my_id.as_str())
    }

    /// Splits the state into the context in which the rules of a group run, and the groups.
    pub(crate) fn split<'a>(&'a mut self, now: Time, out: &'a mut Actions) -> (Context<'a>, &'a mut Groups) {
        (Context { shared: &mut self.shared, now, out, wake: None }, &mut self.groups)
    }

    /// The group of that name.
    pub(crate) fn find(&self, name: &str) -> Option<GroupId> {
        self.shared.index.named(name)
    }

    /// The earliest deadline, and its reason.
    pub(crate) fn next_deadline(&self) -> Option<(Time, &'static str)> {
        self.shared.timers.first().map(|(at, _, why)| (at, why))
    }

    /// The instances that use a link.
    pub(crate) fn users(&self, id: LinkId) -> Vec<(GroupId, InstanceRef)> {
        match self.shared.owners.get(&id) {
            Some(Owner::Node(group, which)) => vec![(*group, which.clone())],
            Some(Owner::Peer(run_id)) => self
                .groups
                .values()
                .filter(|group| group.peers.contains(run_id))
                .map(|group| (group.id, InstanceRef::Peer(run_id.clone())))
                .collect(),
            None => Vec::new(),
        }
    }

    /// The instance of that group that uses a link.
    pub(crate) fn user(&self, id: LinkId, group: GroupId) -> Option<InstanceRef> {
        match self.shared.owners.get(&id)? {
            Owner::Node(owner, which) => (*owner == group).then(|| which.clone()),
            Owner::Peer(run_id) => Some(InstanceRef::Peer(run_id.clone())),
        }
    }

    /// Marks the groups that use a link, so that they are evaluated again.
    pub(crate) fn mark(&mut self, id: LinkId) {
        for (group, _) in self.users(id) {
            self.shared.marked.insert(group);
        }
    }
}
