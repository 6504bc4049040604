//! What this member knows about the fleet, and about the Lease, Pods and Services of each group.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::calls::Calls;
use super::failover::{Admission, Config, FailoverMachine, Gathered, Input, Listed, Presence, Rules, Step};
use super::heartbeat::Membership;
use super::labels::Scope;
use super::objects::Objects;
use super::outside::OutsidePods;
use super::periods::Periods;
use super::repairs::{Edits, WrongRoles};
use super::sentinels::Sentinels;
use super::turn::Turn;
use crate::engine::fence::connection::FencedConnection;
use crate::engine::state::addresses::Address;
use crate::engine::state::context::{Context, Shared};
use crate::engine::state::duties::Duties;
use crate::engine::state::group::Group;
use crate::engine::state::instance::InstanceRef;
use crate::engine::state::timers::Key;
use crate::engine::state::{State, jitter};
use crate::types::action::{Action, Actions, Level};
use crate::types::ids::{CallNo, ClaimId, ConnId, GroupId, GroupName, PodUid, RunId, Version};
use crate::types::lease::Purpose;
use crate::types::time::Time;
use crate::types::{names, settings};

/// Objects that changed, so that their groups must be updated.
#[derive(Debug, Default)]
pub(crate) struct Stale {
    /// All objects.
    pub(crate) all: bool,
    /// Services that were added, changed or deleted.
    pub(crate) services: BTreeSet<String>,
    /// Pods that were added, changed or deleted.
    pub(crate) pods: BTreeSet<String>,
}

impl Stale {
    pub(crate) fn is_empty(&self) -> bool {
        !self.all && self.services.is_empty() && self.pods.is_empty()
    }
}

/// Logged problems of Kubernetes objects. Each is logged once as long as it lasts.
#[derive(Debug, Default)]
pub(crate) struct Problems(BTreeMap<(String, String), String>);

impl Problems {
    /// Most problems that are remembered. Beyond that, all are logged again.
    const MOST: usize = 1000;

    /// Logs what is wrong at one place of an object, such as an annotation.
    pub(crate) fn log(&mut self, object: &str, place: &str, text: String, out: &mut Actions) {
        let key = (object.to_owned(), place.to_owned());
        if self.0.get(&key) == Some(&text) {
            return;
        }
        if self.0.len() >= Self::MOST {
            self.0.clear();
        }
        out.push(Action::Log { level: Level::Warning, group: None, text: text.clone() });
        self.0.insert(key, text);
    }

    /// Nothing is wrong at that place any more. If the problem comes back, it is logged again.
    pub(crate) fn resolved(&mut self, object: &str, place: &str) {
        if !self.0.is_empty() {
            self.0.remove(&(object.to_owned(), place.to_owned()));
        }
    }
}

impl LeaseGroup {
    pub(crate) fn new(group: &Group, config: &settings::Fleet, member: &RunId, life: u64) -> Self {
        let name: GroupName = group.name.clone();
        let machine = FailoverMachine::new(Config {
            member: member.clone(),
            life,
            group: name.clone(),
            fence_wait: FENCE_WAIT,
            cold_start_wait: config.cold_start_wait,
            retry_after: PAUSE_AFTER_UNDONE,
            parallel_syncs: usize::try_from(group.options.parallel_syncs).unwrap_or(usize::MAX).max(1),
            observe: group.duties.observe,
            began_at: config.began_at,
            rules: Rules::default(),
        });
        Self {
            machine,
            primary_run_id: None,
            turn: jitter::hash(&[member.as_str(), name.as_str()], 0),
            lease: names::group_lease(&config.name, name.as_str()),
            scope: Scope::default(),
            pods: BTreeMap::new(),
            pending_pods: BTreeMap::new(),
            force_deleted: None,
            foreign: BTreeSet::new(),
            further_services: Turn::default(),
            listed: BTreeMap::new(),
            gathered: None,
            record_version: None,
            strict_work: None,
            wrong_roles: WrongRoles::default(),
            connections: BTreeMap::new(),
            delayed: Vec::new(),
            failures: 0,
            failed_at: Time::ZERO,
            unreadable: None,
            refused: None,
            ended: false,
            switchover_at: None,
            progress: None,
            edits: Edits::default(),
            periods: Periods::default(),
            leaving_since: None,
            diverged: false,
            unknown_data: BTreeMap::new(),
            data_kept: BTreeSet::new(),
            answers: BTreeMap::new(),
            veto_until: None,
            sentinels: Sentinels::default(),
            sentinel_warning: None,
            outside: None,
        }
    }

    /// When to reconcile the group again if no input arrives before.
    pub(crate) fn next_deadline(&self, now: Time) -> Option<Time> {
        let connections = self.connections.values().filter_map(FencedConnection::until);
        let delayed = self.delayed.iter().map(|(at, _)| *at);
        let claim = self.machine.next_deadline();
        let all = connections
            .chain(delayed)
            .chain(claim)
            .chain(self.wrong_roles.next_deadline())
            .chain(self.switchover_at)
            .chain(self.edits.next_deadline())
            .chain(self.periods.due_at)
            .chain(self.periods.change.due_at)
            .chain(self.veto_until)
            .chain(self.force_deleted.as_ref().map(|_| now + FORCE_DELETED_CHECK))
            .chain(self.further_services.due_at)
            .chain(self.sentinels.next_deadline());
        let late = if self.machine.queues().is_some() { QUEUE_CHECK } else { OVERDUE_CHECK };
        all.map(|at| if at > now { at } else { now + late }).min()
    }

    /// The instance that runs in a Pod.
    pub(crate) fn which(&self, uid: &PodUid, group: &Group) -> Option<InstanceRef> {
        let place = self.pods.get(uid)?;
        if group.primary.address.same(&place.address) {
            // Another Pod can have the address that the missing primary had. It isn't that primary.
            let committed = self.machine.committed().is_some_and(|primary| primary.instance.uid == *uid);
            return committed.then_some(InstanceRef::Primary);
        }
        group.replicas.contains(&place.shown).then(|| InstanceRef::Replica(place.shown.clone()))
    }
}

/// How long a claim waits for a data node that isn't down, before it chooses a replica without it.
const FENCE_WAIT: Duration = Duration::from_millis(500);

/// How often a force-deleted Pod's process is checked.
const FORCE_DELETED_CHECK: Duration = Duration::from_millis(100);

/// How long after an undone failover the same primary isn't failed over again.
const PAUSE_AFTER_UNDONE: Duration = Duration::from_secs(5);

/// Pause before an expired deadline is checked again, if it had no effect.
const OVERDUE_CHECK: Duration = Duration::from_millis(50);

/// The same for claims that wait for admission. They are woken when admitted, so this is only a safeguard.
const QUEUE_CHECK: Duration = Duration::from_secs(1);

/// A Pod of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct GroupPod {
    pub(crate) pod: String,
    /// The address of its data node.
    pub(crate) address: Address,
    /// `host:port` in the form that is compared. Stored, because it is needed after each input.
    pub(crate) shown: String,
}

impl GroupPod {
    pub(crate) fn new(pod: String, address: Address) -> Self {
        let shown = address.shown_with_port(false);
        Self { pod, address, shown }
    }
}

/// What the functions that reconcile one group can use.
pub(crate) struct LeaseContext<'d, 'c> {
    pub(crate) base: &'d mut Context<'c>,
    pub(crate) group: &'d mut Group,
    pub(crate) config: &'d settings::Fleet,
    pub(crate) me: &'d RunId,
    pub(crate) life: u64,
    pub(crate) objects: &'d Objects,
    pub(crate) outside: &'d OutsidePods,
    pub(crate) members: &'d BTreeMap<String, Presence>,
    pub(crate) membership: &'d mut Membership,
    pub(crate) calls: &'d mut Calls,
    pub(crate) conns: &'d mut BTreeMap<ConnId, (GroupId, CallNo)>,
}

/// The part of a group that only exists with coordination by Leases.
#[derive(Debug)]
pub(crate) struct LeaseGroup {
    pub(crate) machine: FailoverMachine,
    /// The run id of the committed primary, as this daemon monitors it.
    pub(crate) primary_run_id: Option<String>,
    /// Its position among the claims that wait for admission. Each member has another order, so that they don't
    /// all begin with the same groups.
    pub(crate) turn: u64,
    pub(crate) lease: String,
    pub(crate) scope: Scope,
    pub(crate) pods: BTreeMap<PodUid, GroupPod>,
    /// Pods without an address.
    pub(crate) pending_pods: BTreeMap<PodUid, String>,
    /// The committed primary's Pod, if it was deleted by force and its process still replies.
    pub(crate) force_deleted: Option<PodUid>,
    /// Pods of other controllers that have the group's labels. Each was logged.
    pub(crate) foreign: BTreeSet<PodUid>,
    pub(crate) further_services: Turn,
    /// The Pods as the state machine received them last.
    pub(crate) listed: BTreeMap<PodUid, Listed>,
    pub(crate) gathered: Option<Gathered>,
    pub(crate) wrong_roles: WrongRoles,
    /// The version of the Lease from which the record of strict mode was last read.
    pub(crate) record_version: Option<Version>,
    /// What a repair has to do for strict mode.
    pub(crate) strict_work: Option<String>,
    pub(crate) connections: BTreeMap<CallNo, FencedConnection<PodUid>>,
    /// Inputs that are delayed, so that a failing API server isn't called without pause.
    pub(crate) delayed: Vec<(Time, Input)>,
    /// Failed calls in a row, and when the last one failed.
    pub(crate) failures: u32,
    pub(crate) failed_at: Time,
    /// Why the Lease is unreadable, as it was logged last.
    pub(crate) unreadable: Option<String>,
    /// The last error of a data node that rejected a claim's command.
    pub(crate) refused: Option<String>,
    /// After the request to end: the state machine holds no claim any more.
    pub(crate) ended: bool,
    /// When to start the next switchover away from a terminating primary.
    pub(crate) switchover_at: Option<Time>,
    pub(crate) progress: Option<Progress>,
    pub(crate) edits: Edits,
    pub(crate) periods: Periods,
    /// Since when the primary's Pod is about to end.
    pub(crate) leaving_since: Option<Time>,
    /// It was logged that the data nodes hold data of different histories.
    pub(crate) diverged: bool,
    /// Pods with data of another history, and until when each is left unchanged.
    pub(crate) unknown_data: BTreeMap<PodUid, Time>,
    /// Pods that hold data while the primary is empty. Each was logged.
    pub(crate) data_kept: BTreeSet<PodUid>,
    /// The last answer of each node during this member's claim.
    pub(crate) answers: BTreeMap<PodUid, super::failover::NodeStatus>,
    /// The end of a replica's veto against a failover.
    pub(crate) veto_until: Option<Time>,
    /// The hello messages of Sentinels, while this fleet only observes.
    pub(crate) sentinels: Sentinels,
    /// The last warning about Sentinels, so that it is logged once.
    pub(crate) sentinel_warning: Option<String>,
    /// The primary's address for clients outside of the cluster, as it was published last.
    pub(crate) outside: Option<settings::HostPort>,
}

/// The fleet and its groups, as this member knows them.
#[derive(Debug)]
pub(crate) struct Leases {
    pub(crate) config: settings::Fleet,
    /// This member's id.
    pub(crate) me: RunId,
    /// A number that no other run of this process has.
    pub(crate) life: u64,
    pub(crate) objects: Objects,
    pub(crate) outside: OutsidePods,
    /// The other members, by the names of their Leases.
    pub(crate) members: BTreeMap<String, Presence>,
    pub(crate) membership: Membership,
    pub(crate) groups: BTreeMap<GroupId, LeaseGroup>,
    pub(crate) by_lease: BTreeMap<String, GroupId>,
    /// The group of each labelled Service.
    pub(crate) by_service: BTreeMap<String, GroupName>,
    /// The labelled Services of each group. The first one has the group's options.
    pub(crate) labelled: BTreeMap<GroupName, Vec<String>>,
    pub(crate) calls: Calls,
    /// Groups whose claims wait for admission, in the order in which they begin.
    pub(crate) queue: BTreeSet<(Admission, u64, GroupId)>,
    /// Connections of claims to data nodes, each with the number of the call that fenced the node.
    pub(crate) conns: BTreeMap<ConnId, (GroupId, CallNo)>,
    pub(crate) stale: Stale,
    pub(crate) problems: Problems,
    /// Set when the process was asked to end: the latest time for it.
    pub(crate) ends_at: Option<Time>,
    /// [`Action::Ended`] was sent.
    pub(crate) ended: bool,
}

impl Leases {
    /// Also sets what monitoring does for the groups.
    pub(crate) fn new(config: settings::Fleet, shared: &mut Shared) -> Self {
        shared.duties = Duties::with_leases(config.observe);
        // The majority is that of the configured fleet size, not of the known peers.
        shared.node.majority_quorum.clear();
        let (me, life) = (RunId::from(shared.my_id.as_str()), shared.jitter.next());
        let membership = Membership::new(names::member_lease(&config.name, &config.member), me.clone());
        Self {
            config,
            me,
            life,
            objects: Objects::default(),
            outside: OutsidePods::default(),
            members: BTreeMap::new(),
            membership,
            groups: BTreeMap::new(),
            by_lease: BTreeMap::new(),
            by_service: BTreeMap::new(),
            labelled: BTreeMap::new(),
            calls: Calls::default(),
            queue: BTreeSet::new(),
            conns: BTreeMap::new(),
            stale: Stale { all: true, ..Stale::default() },
            problems: Problems::default(),
            ends_at: None,
            ended: false,
        }
    }

    /// Whether a Service has the group's options.
    pub(crate) fn leads(&self, group: &GroupName, service: &str) -> bool {
        self.labelled.get(group).and_then(|services| services.first()).is_some_and(|first| first == service)
    }

    /// Whether the groups were updated since the last change of an object.
    pub(crate) fn is_up_to_date(&self) -> bool {
        self.stale.is_empty()
    }

    /// Runs `then` on one group, and updates its timer and its place in the queue.
    pub(crate) fn on_group(
        &mut self,
        group: &mut Group,
        base: &mut Context<'_>,
        then: impl FnOnce(&mut LeaseGroup, &mut LeaseContext<'_, '_>),
    ) {
        let (id, now) = (group.id, base.now);
        let Some(leased) = self.groups.get_mut(&id) else { return };
        let mut cx = LeaseContext {
            base,
            group,
            config: &self.config,
            me: &self.me,
            life: self.life,
            objects: &self.objects,
            outside: &self.outside,
            members: &self.members,
            membership: &mut self.membership,
            calls: &mut self.calls,
            conns: &mut self.conns,
        };
        let before = leased.machine.queues();
        then(leased, &mut cx);
        let place = |admission| (admission, leased.turn, id);
        if let Some(admission) = before {
            self.queue.remove(&place(admission));
        }
        self.queue.extend(leased.machine.queues().map(place));
        let wake = leased.next_deadline(now).map(|at| (at, "claim"));
        base.shared.timers.set(Key::Coordination(Some(id)), wake);
    }

    /// Removes a group.
    pub(crate) fn forget(&mut self, id: GroupId, out: &mut Actions) {
        let Some(leased) = self.groups.remove(&id) else { return };
        if let Some(admission) = leased.machine.queues() {
            self.queue.remove(&(admission, leased.turn, id));
        }
        self.by_lease.remove(&leased.lease);
        for connection in leased.connections.values() {
            self.conns.remove(&connection.conn);
            out.push(Action::Close { conn: connection.conn });
        }
    }
}

/// The progress of this member's claim when it was last reported.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Progress {
    pub(crate) claim: ClaimId,
    pub(crate) kind: Purpose,
    /// Requested by an administrator, or because the primary's Pod is terminating.
    pub(crate) asked: bool,
    pub(crate) step: Step,
    pub(crate) candidate: Option<PodUid>,
    pub(crate) phase_at: Time,
}

/// Runs `then` on one group, if it exists.
pub(crate) fn with_group(
    fleet: &mut Leases,
    state: &mut State,
    id: GroupId,
    now: Time,
    out: &mut Actions,
    then: impl FnOnce(&mut LeaseGroup, &mut LeaseContext<'_, '_>),
) {
    let (mut base, groups) = state.split(now, out);
    if let Some(group) = groups.get_mut(&id) {
        fleet.on_group(group, &mut base, then);
    }
}
