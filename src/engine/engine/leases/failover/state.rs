//! What one member knows about one group's Lease and its failover.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::held_lease::{After, HeldLease, Pending, Stage};
use super::lease::{GroupLease, Primary, Replicas};
use super::linked::LinkList;
use super::messages::{Command, Gathered, Listed, Output};
use super::observed::ObservedLease;
use super::progress::{FORCED, Failover, SWITCHOVER};
use super::request::FailoverRequest;
use super::rules::{Rule, Rules};
use super::service::Router;
use crate::engine::policy::Situation;
use crate::engine::state::strict::ByHand;
use crate::engine::strict::step::Note;
use crate::engine::switchover::HandOver;
use crate::types::ids::{CallNo, ClaimId, GroupName, PodUid, RunId, Version};
use crate::types::lease::Purpose;
use crate::types::time::Time;

/// Added to the highest known epoch when a Lease is recreated. It must exceed the number of commits that no
/// member knows about.
const EPOCH_GAP: u64 = 1000;

impl FailoverMachine {
    /// A member that knows nothing about the group yet.
    #[must_use]
    pub fn new(config: Config) -> Self {
        Self {
            config,
            view: View::Unknown,
            nodes: BTreeMap::new(),
            gathered: None,
            monitored: None,
            held_back: BTreeSet::new(),
            unready: BTreeSet::new(),
            has_no_candidate: false,
            link_list: None,
            is_coordinated: false,
            successor: None,
            strict: StrictFacts::default(),
            roles_differ: false,
            request: None,
            terminating: false,
            ended: false,
            highest_epoch: 0,
            promised: 0,
            recorded_promise: 0,
            remembered: None,
            sentinel_primary: None,
            former_replicas: Replicas::default(),
            hold: None,
            router: Router::default(),
            reading_service: None,
            admission: Admission::Any,
            queues: None,
            calls: 0,
            attempts: 0,
        }
    }

    /// Limits which claims may begin from now on.
    pub const fn set_admission(&mut self, admission: Admission) {
        self.admission = admission;
    }

    /// The [`Admission`] that the waiting claim needs to begin; `None` if no claim waits.
    #[must_use]
    pub const fn queues(&self) -> Option<Admission> {
        self.queues
    }

    /// The committed primary that clients are answered with. It never goes back to an earlier epoch.
    #[must_use]
    pub fn committed(&self) -> Option<&Primary> {
        self.remembered.as_ref()
    }

    /// Whether the Lease records an earlier commit than [`FailoverMachine::committed`].
    #[must_use]
    pub fn is_outdated(&self) -> bool {
        let Some(lease) = self.observed().map(|observed| &observed.lease) else { return false };
        let epoch = |primary: &Primary| primary.epoch;
        // A Lease that is being recreated has no primary yet.
        let being_recreated =
            lease.failover.as_ref().is_some_and(|failover| failover.kind == Purpose::Missing);
        !being_recreated && lease.primary.as_ref().map(epoch) < self.remembered.as_ref().map(epoch)
    }

    /// The claim that this member holds or tries to get.
    #[must_use]
    pub fn claimed(&self) -> Option<&ClaimId> {
        self.hold.as_ref().map(|hold| &hold.id)
    }

    /// Whether a requested failover or switchover waits for its claim.
    pub(crate) fn has_request(&self, now: Time) -> bool {
        self.request.as_ref().is_some_and(|request| now < request.until)
    }

    /// Whether the committed primary is down, or its Pod is gone.
    pub(crate) fn primary_is_down(&self) -> bool {
        let node = |primary: &Primary| self.nodes.get(&primary.instance.uid);
        self.remembered.as_ref().is_some_and(|primary| node(primary).is_none_or(|node| node.down))
    }

    /// SENTINEL FAILOVER with OVERWRITE. The next input acts on it.
    pub(crate) fn request_overwrite(&mut self, target: super::messages::Target, now: Time) {
        let request = FailoverRequest::new(None, Some(target), true, self.config.cold_start_wait, now);
        self.request = Some(FailoverRequest { overwrites: true, ..request });
    }

    /// Whether a request with ACCEPT-LOSS may wait for the end of the present claim: the primary is down, the
    /// members began the claim by themselves, and it has chosen no replica.
    pub(crate) fn can_be_overridden(&self) -> bool {
        let is_open = |failover: &Failover| {
            failover.candidate.is_none() && ![FORCED, SWITCHOVER].contains(&failover.why.as_str())
        };
        self.primary_is_down()
            && self.hold.as_ref().is_none_or(|hold| !hold.forced)
            && self.observed().and_then(|observed| observed.lease.failover.as_ref()).is_none_or(is_open)
    }

    /// Whether this member's claim is for creating the group's Lease.
    #[must_use]
    pub fn is_creating_lease(&self) -> bool {
        self.hold.as_ref().is_some_and(|hold| hold.kind == Purpose::Missing)
    }

    /// Until when the claim allows commands to data nodes.
    #[must_use]
    pub fn acts_until(&self) -> Option<Time> {
        self.hold.as_ref().map(HeldLease::acts_until)
    }

    /// The Lease as it was last seen, and since when it is unchanged.
    #[must_use]
    pub fn observed(&self) -> Option<&ObservedLease<GroupLease>> {
        match &self.view {
            View::Present(observed) => Some(observed),
            View::Unknown | View::Missing { .. } => None,
        }
    }

    /// Whether it is still unknown if the Lease exists.
    pub(crate) const fn is_unseen(&self) -> bool {
        matches!(self.view, View::Unknown)
    }

    /// The last seen version of the Lease; `None` if there is no Lease, or none was seen yet.
    #[must_use]
    pub fn seen(&self) -> Option<&Version> {
        self.observed().map(|observed| &observed.version)
    }

    /// The last seen version of the Service; `None` if none was seen yet.
    #[must_use]
    pub fn service_seen(&self) -> Option<&Version> {
        self.router.version()
    }

    /// The Pod that the Service selected when it was last seen or read.
    pub(crate) fn routed_pod(&self) -> Option<&str> {
        self.router.service.as_ref().map(|service| service.pod.as_str())
    }

    /// Forgets which versions of the Lease were replaced. After a restore of the API server's store, one of them is the present one.
    pub(crate) fn forget_versions(&mut self) {
        if let (View::Present(observed), None) = (&mut self.view, &self.hold) {
            observed.forget_earlier();
        }
    }

    /// The steps of the planned switchover under this member's claim.
    pub(crate) fn planned(&mut self) -> Option<&mut HandOver> {
        let hold = self.hold.as_mut()?;
        hold.run.as_mut().map_or(hold.planned.as_mut(), |run| run.planned())
    }

    /// The name of the Pod that it has chosen.
    pub(crate) fn planned_pod(&self) -> Option<&str> {
        let hold = self.hold.as_ref()?;
        match &hold.run {
            Some(run) => run.candidate(),
            None => Some(&hold.failover()?.candidate.as_ref()?.pod),
        }
    }

    /// When [`super::messages::Input::Tick`] is due if no other input comes first.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Time> {
        let view = match &self.view {
            View::Unknown => None,
            // A member that only observes never claims, and waits for none of this.
            View::Missing { .. } | View::Present(_) if self.config.observe => None,
            View::Missing { since } => Some(*since + self.claim_time()),
            View::Present(observed) => {
                let expiry =
                    observed.lease.holder.is_some().then(|| observed.expires_at(observed.lease.seconds));
                self.recreate_at().or(expiry).or_else(|| self.postponed_until())
            }
        };
        match &self.hold {
            Some(hold) => [
                Some(hold.renews_at()),
                Some(hold.acts_until()),
                hold.fences.next_deadline(),
                hold.next_check,
                hold.planned.as_ref().map(HandOver::deadline),
            ]
            .into_iter()
            .flatten()
            .chain(self.router.next_deadline())
            .min(),
            None => {
                let gathered = self.gathered.as_ref().filter(|_| !self.config.observe && !self.is_futile());
                let start = gathered.map(|(_, at)| (*at).max(self.retry_at().unwrap_or(*at)));
                [view, start, self.router.next_deadline()].into_iter().flatten().min()
            }
        }
    }

    pub(crate) fn next_call(&mut self) -> CallNo {
        self.calls += 1;
        CallNo(self.calls)
    }

    pub(crate) fn claim_time(&self) -> Duration {
        Duration::from_secs(
            self.observed().map_or(super::lease::CLAIM_SECONDS, |observed| observed.lease.seconds),
        )
    }

    /// Forgets the claim and closes its connections, without a write of the Lease.
    pub(crate) fn end_claim(&mut self, out: &mut Vec<Output>) {
        if self.hold.take().is_some() {
            self.router.not_committed();
            out.push(Output::Release);
        }
    }

    pub(crate) fn put(&mut self, lease: GroupLease, after: After, began: Time, out: &mut Vec<Output>) {
        let call = self.next_call();
        let Some(hold) = &mut self.hold else { return };
        hold.put = Some(Pending { call, reading: false, began, lease: lease.clone(), after });
        out.push(Output::Put(call, hold.version.clone(), Box::new(lease)));
    }

    /// Asks the nodes whose last answer is older than `age` for their status. Returns whether there were any.
    pub(crate) fn refresh(&mut self, age: Duration, now: Time, out: &mut Vec<Output>) -> bool {
        let stale = self.hold.as_ref().map(|hold| hold.fences.stale(age, now)).unwrap_or_default();
        for (node, run_id) in &stale {
            self.send_command(node, run_id, Command::Ask, now, out);
        }
        !stale.is_empty()
    }

    pub(crate) fn send_command(
        &mut self,
        node: &PodUid,
        run_id: &RunId,
        command: Command,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let call = self.next_call();
        if let Some(connection) =
            self.hold.as_mut().and_then(|hold| hold.fences.send(node, &command, now, call))
        {
            out.push(Output::Command {
                node: node.clone(),
                connection,
                call,
                run_id: run_id.clone(),
                command,
            });
        }
    }

    /// Whether the group existed before. Then nodes with its data may still appear.
    pub(crate) fn group_existed(&self) -> bool {
        let is_routed = self.router.service.as_ref().is_some_and(|service| service.epoch > 0);
        is_routed || self.remembered.is_some() || self.former_replicas != Replicas::default()
    }

    /// An epoch above all known ones. It must also exceed the Service's epoch, because a Service with a later
    /// epoch is never patched.
    pub(crate) fn next_epoch(&self, kind: Purpose) -> u64 {
        let gap = kind == Purpose::Missing && self.config.rules.applies(Rule::Missing);
        self.highest_epoch.max(self.promised).saturating_add(if gap { EPOCH_GAP } else { 1 })
    }
}

/// The configuration of a [`FailoverMachine`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Config {
    /// This member's id.
    pub member: RunId,
    /// A number that is different in each run of this process. It separates this run's claims from those of
    /// earlier runs.
    pub life: u64,
    /// The group's name.
    pub group: GroupName,
    /// How long to wait for a node that isn't down but doesn't answer. Then the choice is made without it.
    pub fence_wait: Duration,
    /// How long to wait for all listed nodes when no Lease names the primary.
    pub cold_start_wait: Duration,
    /// Back-off after an undone failover: the obstacle may still exist.
    pub retry_after: Duration,
    /// How many replicas may be in a full synchronization at the same time; at least 1.
    pub parallel_syncs: usize,
    /// Only watch and route, never claim.
    pub observe: bool,
    /// The time zero in milliseconds since 1970, UTC. 0 if it is unknown.
    pub began_at: u64,
    /// All rules, except in the model.
    pub rules: Rules,
}

/// What is known about the group's Lease.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum View {
    /// Nothing was seen yet.
    Unknown,
    /// The Lease doesn't exist. Holds the time when this member noticed that.
    Missing {
        since: Time,
    },
    Present(Box<ObservedLease<GroupLease>>),
}

/// Which claims may begin. If the writes of a new claim had to wait behind many others, the claim would
/// expire before its work is done, and the next claimant would add even more writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Admission {
    /// Only requested failovers and switchovers.
    Requested,
    /// Requested claims, and failovers of a primary that is down.
    Urgent,
    /// All.
    Any,
}

/// What monitoring knows about a strict group, and what the claim has to report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct StrictFacts {
    /// The setting, if the members agree on one.
    pub(crate) wanted: Option<u32>,
    pub(crate) daemons: usize,
    pub(crate) max_lag: Duration,
    pub(crate) skips_wait: bool,
    /// Too few nodes would count, so no claim for an automatic failover begins.
    pub(crate) is_refused: bool,
    /// The Pods that people have made primaries.
    pub(crate) by_hand: ByHand,
    pub(crate) notes: Vec<Note>,
}

/// The failover state machine of one group, as one member runs it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct FailoverMachine {
    pub(crate) config: Config,
    pub(crate) view: View,
    pub(crate) nodes: BTreeMap<PodUid, Listed>,
    /// The opinions, and from when this member may act on them.
    pub(crate) gathered: Option<(Gathered, Time)>,
    /// What monitoring knows, while an input is handled. [`super::messages::Input`] is released, and can't carry it.
    pub(crate) monitored: Option<Box<Situation>>,
    /// Old primaries whose snapshots are being saved. The other nodes follow first.
    pub(crate) held_back: BTreeSet<PodUid>,
    /// The Pods to which the Service could not lead, because they aren't ready. A switchover chooses them last.
    pub(crate) unready: BTreeSet<PodUid>,
    /// By what monitoring knows, the failover policy would promote no server now.
    pub(crate) has_no_candidate: bool,
    /// How the Lease records which Pods are linked to the primary. Strict mode has its own record.
    pub(crate) link_list: Option<LinkList>,
    /// The last request has COORDINATED, so its switchover is never forced.
    pub(crate) is_coordinated: bool,
    /// The epoch of this member's last planned switchover, and the process that has got all data in it.
    pub(crate) successor: Option<(u64, RunId)>,
    pub(crate) strict: StrictFacts,
    pub(crate) roles_differ: bool,
    /// A requested failover or switchover that hasn't begun yet.
    pub(crate) request: Option<FailoverRequest>,
    pub(crate) terminating: bool,
    pub(crate) ended: bool,
    /// The highest committed epoch that this member knows.
    pub(crate) highest_epoch: u64,
    /// The highest epoch that any member was about to commit, as far as this member knows.
    pub(crate) promised: u64,
    /// The highest such epoch that is recorded in this member's own Lease.
    pub(crate) recorded_promise: u64,
    /// The commit with the highest epoch that was ever seen. Clients are answered with this primary.
    pub(crate) remembered: Option<Primary>,
    /// The primary that Sentinels report, if this member only observes and no Lease names a primary.
    pub(crate) sentinel_primary: Option<Primary>,
    /// The replicas that were recorded in a Lease that no longer exists.
    pub(crate) former_replicas: Replicas,
    pub(crate) hold: Option<HeldLease>,
    pub(crate) router: Router,
    /// The read of the Service that precedes the creation of a Lease.
    pub(crate) reading_service: Option<CallNo>,
    pub(crate) admission: Admission,
    /// The [`Admission`] that the waiting claim needs to begin.
    pub(crate) queues: Option<Admission>,
    pub(crate) calls: u64,
    pub(crate) attempts: u64,
}

impl FailoverMachine {
    /// Whether this member goes by the Sentinels' reports: it only observes, and no Lease names a primary. A
    /// primary in a Lease takes precedence.
    #[must_use]
    pub const fn follows_sentinels(&self) -> bool {
        let open = match &self.view {
            View::Unknown => false,
            View::Missing { .. } => true,
            View::Present(observed) => observed.lease.primary.is_none(),
        };
        self.config.observe && open
    }

    /// Whether the Service is routed by the Sentinels' reports.
    #[must_use]
    pub const fn routes_by_sentinels(&self) -> bool {
        self.sentinel_primary.is_some()
    }
}

impl FailoverMachine {
    pub(crate) fn enter(&mut self, stage: Stage) {
        self.change_hold(|hold| hold.stage = stage);
    }

    pub(crate) fn change_hold(&mut self, change: impl FnOnce(&mut HeldLease)) {
        if let Some(hold) = &mut self.hold {
            change(hold);
        }
    }

    /// The epoch at which a Lease is being created, if no other Lease records it yet. If the new Lease were
    /// deleted now, the same epoch could be committed twice. The gap between epochs of recreated Leases
    /// covers later commits.
    #[must_use]
    pub fn unrecorded_epoch(&self) -> Option<u64> {
        let hold = self.hold.as_ref().filter(|hold| hold.kind == Purpose::Missing)?;
        let epoch = hold.failover()?.epoch;
        (self.recorded_promise < epoch).then_some(epoch)
    }
}
