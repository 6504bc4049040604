//! A group: one primary, its replicas, and the peers that monitor it too.

use std::collections::BTreeMap;
use std::time::Duration;

use super::assessment::{Assessment, DownEvidence};
use super::ballot;
use super::ballot::Ballot;
use super::copies::Copies;
use super::decisions::Decisions;
use super::demotions::Demotions;
use super::duties::Duties;
use super::failover::{Adoption, Failover, FailoverState};
use super::fast_down::FastDown;
use super::forwarders::Forwarders;
use super::instance::{DataNode, Instance, InstanceRef, Kind};
use super::instances::Instances;
use super::maintenance::{Pause, Rounds};
use super::marker::Marker;
use super::newer_config::{Inquiry, Outvoted};
use super::refusals::Refusals;
use super::reply_cache::CachedReply;
use super::strict::{ByHand, SeenRole, Strict};
use super::switchover::MissingRights;
use super::syncs::Syncs;
use crate::engine::state::attempts::Attempts;
use crate::engine::switchover::Order;
use crate::protocol::history::ReplId;
use crate::protocol::role::Role;
use crate::types::ids::{GroupId, GroupName};
use crate::types::settings::{Durability, HostPort};
use crate::types::time::Time;

/// The period of redis-sentinel's timer.
const TICK: Duration = Duration::from_millis(100);
/// A group with more instances than this is evaluated with pauses in between.
const LARGE_GROUP: usize = 100;
/// The pause for each instance of such a group. An evaluation visits all instances, so the pause grows with
/// their number and the share of CPU time stays the same.
const PAUSE_PER_INSTANCE: Duration = Duration::from_micros(20);

/// The configuration of a group.
#[derive(Clone, Debug)]
pub(crate) struct Options {
    /// As configured. [`Group::quorum`] is the effective value.
    pub(crate) quorum: u32,
    /// `vedette quorum NAME majority`.
    pub(crate) majority_quorum: bool,
    pub(crate) down_after: Duration,
    pub(crate) failover_timeout: Duration,
    pub(crate) parallel_syncs: u32,
    pub(crate) notification_script: Option<String>,
    pub(crate) client_reconfig_script: Option<String>,
    pub(crate) auth_pass: Option<String>,
    /// The password before SENTINEL SET changed it.
    pub(crate) former_pass: Option<String>,
    pub(crate) auth_user: Option<String>,
    pub(crate) reboot_down_after: Duration,
    /// Zero: off.
    pub(crate) fast_down_after: Duration,
    /// How long the primary's return is awaited if no replica has all data.
    /// `None` unless it is configured.
    pub(crate) empty_replica_wait: Option<Duration>,
    /// With Leases: how long a former primary stays closed. `None` unless it is configured.
    pub(crate) closed_for: Option<Duration>,
    /// `vedette strict`: what this daemon wants. The record decides what is in force.
    pub(crate) strict: u32,
    pub(crate) durability: Durability,
    /// Commands in lower case, with the word to send instead.
    pub(crate) renamed: Vec<(String, String)>,
}

#[derive(Debug)]
pub(crate) struct Group {
    pub(crate) id: GroupId,
    pub(crate) name: GroupName,
    pub(crate) options: Options,
    pub(crate) primary: Instance,
    pub(crate) replicas: Instances,
    pub(crate) peers: Instances,
    /// Nodes that are not listed, as after SENTINEL RESET, until it is known whether they belong to the group.
    pub(crate) former: Instances,
    /// Replication ids that the group's primaries have had.
    pub(crate) histories: Vec<ReplId>,
    pub(crate) copies: Copies,
    pub(crate) marker: Marker,
    /// Hellos have named its primary as that of another group, too. So such hellos show no other owner of a node.
    pub(crate) has_second_name: bool,
    /// Objectively down since.
    pub(crate) odown_since: Option<Time>,
    /// Evidence that the primary is down before down-after is over.
    pub(crate) fast: FastDown,
    pub(crate) config_epoch: u64,
    /// The last vote that this daemon gave.
    pub(crate) ballot: Ballot,
    pub(crate) attempts: Attempts,
    pub(crate) failover: Option<Failover>,
    /// When SENTINEL FAILOVER was last accepted.
    pub(crate) failover_ordered_at: Option<Time>,
    /// That request becomes a forced failover if the primary of this epoch doesn't answer.
    pub(crate) forceable_epoch: Option<u64>,
    /// The last accepted SENTINEL FAILOVER.
    pub(crate) order: Order,
    /// The primary was asked to block writes until this time, PUBLISH included.
    pub(crate) writes_held_until: Option<Time>,
    /// Rights that a planned switchover needs and that the user at the data nodes lacks.
    pub(crate) missing_rights: MissingRights,
    /// The primary refused CLIENT PAUSE at the last SENTINEL CHECK-FAILOVER.
    pub(crate) refuses_write_pause: bool,
    /// The pause of automatic failovers.
    pub(crate) pause: Pause,
    pub(crate) assessment: Assessment,
    pub(crate) decisions: Decisions,
    /// Commands of clients that wait for the replies of other instances.
    pub(crate) rounds: Rounds,
    pub(crate) syncs: Syncs,
    pub(crate) refusals: Refusals,
    pub(crate) demotions: Demotions,
    pub(crate) forwarders: Forwarders,
    pub(crate) strict: Strict,
    pub(crate) adoption: Option<Adoption>,
    /// Hellos name a newer configuration, which is being verified.
    pub(crate) inquiry: Option<Inquiry>,
    /// The majority doesn't accept this daemon's configuration.
    pub(crate) outvoted: Option<Outvoted>,
    /// When a verification last found that no such configuration exists.
    pub(crate) refuted_at: Option<Time>,
    /// Counts the primaries that this group has had. A reply about an earlier one is void.
    pub(crate) generation: u64,
    /// The last round in which the peers were asked whether they hold the same primary.
    pub(crate) confirmation: Option<Confirmation>,
    /// Until this time some peers may be unknown: the group began without any, or SENTINEL RESET removed
    /// them.
    pub(crate) discovery_until: Option<Time>,
    /// After SENTINEL RESET nothing is discovered until this time.
    pub(crate) discovery_paused_until: Option<Time>,
    /// When the last extra hello for new peers was sent, or is due.
    pub(crate) early_hello_at: Option<Time>,
    /// The last reply to SENTINEL GET-MASTER-ADDR-BY-NAME.
    pub(crate) reply_cache: Option<CachedReply>,
    /// The node that the configuration names as the primary has reported that it is one.
    pub(crate) primary_confirmed: bool,
    /// When the group was last evaluated.
    pub(crate) stepped_at: Option<Time>,
    pub(crate) duties: Duties,
    /// The Kubernetes Service whose label defines the group. `None` for a group from the configuration file
    /// or from SENTINEL MONITOR.
    pub(crate) service: Option<String>,
    /// The primary's address in the configuration file. It is written back while no primary is known.
    pub(crate) configured_primary: HostPort,
    /// The primary's Pod doesn't exist. Whatever replies at its address is another instance.
    pub(crate) primary_is_absent: bool,
    pub(crate) down_evidence: Option<DownEvidence>,
}

impl Group {
    /// What must hold after each evaluation. Only debug builds check it.
    pub(crate) fn check_invariants(&self) {
        debug_assert_eq!(self.primary.kind, Kind::Primary);
        debug_assert!(self.replicas.values().all(|node| node.kind == Kind::Replica));
        debug_assert!(!self.primary.is_down() || self.assessment.trouble().is_some(), "down without a cause");
        debug_assert!(
            self.primary.is_down() || self.assessment.verdict().is_none(),
            "a verdict without an outage"
        );
        if let Some(failover) = &self.failover {
            debug_assert!(
                failover.forced || failover.switchover.is_none(),
                "a switchover needs an administrator's request"
            );
            debug_assert!(
                failover.committing.is_none() || failover.promoted.is_some(),
                "a commit without a server"
            );
            debug_assert!(
                failover.state < FailoverState::ReconfReplicas || failover.epoch <= self.config_epoch,
                "announced without its epoch"
            );
        }
    }

    /// Whether strict mode is in force.
    pub(crate) const fn is_strict(&self) -> bool {
        self.strict.record.is_some()
    }

    pub(crate) const fn is_strict_or_wanted(&self) -> bool {
        self.is_strict() || self.options.strict > 0
    }

    /// Whether this daemon writes and reads marks.
    pub(crate) fn has_marks(&self) -> bool {
        !self.duties.observe && self.options.durability.marks.unwrap_or(self.is_strict_or_wanted())
    }

    /// Whether a pause prevents a failover. The policy makes exceptions, and strict mode has its own.
    pub(crate) fn is_failover_paused(&self, now: Time) -> bool {
        self.pause.holds(now) && (self.is_strict() || !self.assessment.can_promote())
    }

    /// The nodes of a strict group that people have made primaries.
    pub(crate) fn promoted_by_hand(&self) -> ByHand {
        let epoch = self.strict.record.as_ref().map(|record| record.epoch);
        let has_taken_over =
            |seen: &SeenRole| seen.was_open || !seen.was_paused && self.odown_since.is_some();
        let all = self.strict.roles.iter().filter(|(_, seen)| seen.is_by_hand && Some(seen.epoch) == epoch);
        let kept: Vec<_> = all.filter(|(_, seen)| seen.was_paused || has_taken_over(seen)).collect();
        let successor = kept.first().filter(|(_, seen)| kept.len() == 1 && has_taken_over(seen));
        ByHand {
            successor: successor.map(|(name, _)| (*name).clone()),
            kept: kept.into_iter().map(|(name, _)| name.clone()).collect(),
        }
    }

    /// The daemons for which the primary is down, this one included.
    pub(crate) fn daemons_reporting_down(&self) -> usize {
        let peers = self.peers.values().filter_map(Instance::peer).filter(|peer| peer.reports_down);
        peers.count() + usize::from(self.primary.is_down())
    }

    /// The instance whose address clients are given: from state reconf_slaves on, the promoted replica.
    pub(crate) fn current(&self) -> &Instance {
        if let Some(failover) = &self.failover
            && failover.state >= FailoverState::ReconfReplicas
            && let Some(promoted) = failover.promoted.as_ref().and_then(|name| self.replicas.get(name))
        {
            return promoted;
        }
        &self.primary
    }

    /// The group is not evaluated again before this time. `None` for a group of usual size.
    pub(crate) fn pause_end(&self) -> Option<Time> {
        let count = self.replicas.len() + self.peers.len();
        let count = u32::try_from(count).ok().filter(|_| count > LARGE_GROUP)?;
        Some(self.stepped_at? + PAUSE_PER_INSTANCE * count)
    }

    /// When redis-sentinel would evaluate the group again.
    pub(crate) fn next_tick(&self) -> Option<Time> {
        Some(self.stepped_at? + TICK)
    }

    pub(crate) fn get(&self, which: &InstanceRef) -> Option<&Instance> {
        match which {
            InstanceRef::Primary => Some(&self.primary),
            InstanceRef::Replica(name) => self.replicas.get(name),
            InstanceRef::Peer(run_id) => self.peers.get(run_id),
            InstanceRef::Former(name) => self.former.get(name),
        }
    }

    pub(crate) fn get_mut(&mut self, which: &InstanceRef) -> Option<&mut Instance> {
        match which {
            InstanceRef::Primary => Some(&mut self.primary),
            InstanceRef::Replica(name) => self.replicas.get_mut(name),
            InstanceRef::Peer(run_id) => self.peers.get_mut(run_id),
            InstanceRef::Former(name) => self.former.get_mut(name),
        }
    }

    /// All instances, in the order in which Sentinel processes them.
    pub(crate) fn instance_refs(&self) -> Vec<InstanceRef> {
        std::iter::once(InstanceRef::Primary)
            .chain(self.replicas.names().cloned().map(InstanceRef::Replica))
            .chain(self.peers.names().cloned().map(InstanceRef::Peer))
            .chain(self.former.names().cloned().map(InstanceRef::Former))
            .collect()
    }

    /// The name of the chosen replica, while a failover has one.
    pub(crate) fn promoted(&self) -> Option<&str> {
        self.failover.as_ref().and_then(|failover| failover.promoted.as_deref())
    }

    /// Votes needed: a majority of all known daemons, including this one and those that are down.
    pub(crate) fn majority(&self) -> usize {
        // In a strict group, SENTINEL RESET doesn't lower it.
        let recorded = self.strict.record.as_ref().map_or(0, |record| record.daemons.saturating_sub(1));
        ballot::majority(self.peers.len().max(recorded))
    }

    /// The primary is up and reports that it is a primary.
    pub(crate) fn primary_works(&self) -> bool {
        let is_primary = |data: &DataNode| data.role == Role::Primary && data.info_at.is_some();
        !self.primary.is_down() && self.primary.data().is_some_and(is_primary)
    }

    /// Daemons that are up, this one included (SENTINEL CKQUORUM).
    pub(crate) fn usable(&self) -> usize {
        1 + self.peers.values().filter(|peer| !peer.is_down()).count()
    }

    pub(crate) fn quorum_usable(&self) -> bool {
        usize::try_from(self.quorum()).is_ok_and(|quorum| self.usable() >= quorum)
    }

    /// Opinions needed for `+odown`.
    pub(crate) fn quorum(&self) -> u32 {
        self.options.quorum.max(self.least_quorum())
    }

    /// With `vedette quorum NAME majority`, a majority of the known daemons. The configured number counts
    /// while it is higher: a daemon that knows no other one yet must not decide alone.
    pub(crate) fn least_quorum(&self) -> u32 {
        if self.options.majority_quorum { u32::try_from(self.majority()).unwrap_or(u32::MAX) } else { 1 }
    }

    /// Called when an administrator has removed a daemon. With `vedette quorum NAME majority`, the quorum becomes
    /// a majority of the remaining daemons.
    pub(crate) fn lower_quorum(&mut self) {
        if self.options.majority_quorum {
            self.options.quorum = self.least_quorum();
        }
    }

    /// The word to send for a command, which may be renamed on the data nodes.
    pub(crate) fn renamed<'a>(&'a self, command: &'a str) -> &'a str {
        self.options
            .renamed
            .iter()
            .find(|(old, _)| old.eq_ignore_ascii_case(command))
            .map_or(command, |(_, new)| new.as_str())
    }

    /// This daemon replaces the primary, or is about to adopt a newer configuration. It still returns the old
    /// primary, because the new one is not on its disk yet.
    const fn is_replacing(&self) -> bool {
        self.failover.is_some() || self.adoption.is_some()
    }

    /// The Pod of that instance doesn't exist, so nothing is sent to its address.
    pub(crate) fn is_absent(&self, which: &InstanceRef) -> bool {
        *which == InstanceRef::Primary && self.primary_is_absent
    }

    /// The chosen replica, and since when the failover is in its present state.
    pub(crate) fn chosen(&self) -> Option<(InstanceRef, Time)> {
        let failover = self.failover.as_ref()?;
        Some((InstanceRef::Replica(failover.promoted.clone()?), failover.state_at))
    }

    /// Asks all peers for their opinion as soon as the rate limit allows.
    pub(crate) fn ask_all_peers(&mut self) {
        self.peers.values_mut().filter_map(Instance::peer_mut).for_each(|peer| peer.urgent = true);
    }

    /// Another daemon asked for an opinion, so the primary is down for it. Asks the peers that have not
    /// reported the primary as down. If all were asked, two daemons would ask each other without end.
    pub(crate) fn ask_remaining_peers(&mut self) {
        let peers = self.peers.values_mut().filter_map(Instance::peer_mut);
        peers.filter(|peer| !peer.reports_down).for_each(|peer| peer.urgent = true);
    }

    /// Lets all peers be asked for their vote at once, however recently they were asked for their opinion.
    pub(crate) fn ask_for_votes(&mut self) {
        self.peers.values_mut().filter_map(Instance::peer_mut).for_each(|peer| peer.asked_at = None);
    }

    /// The group has another primary. All opinions, and all replies still under way, are about the old one.
    pub(crate) fn void_opinions(&mut self) {
        self.generation += 1;
        for peer in self.peers.values_mut().filter_map(Instance::peer_mut) {
            peer.reports_down = false;
            peer.ballot.leader = None;
            peer.answered_at = None;
            peer.asked_at = None;
            peer.urgent = false;
        }
    }

    /// Whether a PUBLISH to that instance would block, and with it every later command.
    pub(crate) fn holds_writes(&self, which: &InstanceRef, now: Time) -> bool {
        // Before a switchover the administrator may have paused the writes already.
        let is_handing_over = self.failover.as_ref().is_some_and(|failover| {
            let is_released =
                failover.state >= FailoverState::ReconfReplicas && self.writes_held_until.is_none();
            failover.switchover.is_some() && !is_released
        });
        *which == InstanceRef::Primary
            && (is_handing_over || self.writes_held_until.is_some_and(|until| now < until))
    }

    /// Sentinel's flags of an instance, in its order, separated by commas.
    pub(crate) fn flags(&self, instance: &Instance, disconnected: bool) -> String {
        use crate::engine::state::instance::Reconf;
        let primary = instance.kind == Kind::Primary;
        let promoted = instance.kind == Kind::Replica && self.promoted() == Some(instance.name.as_str());
        let reconf = instance.data().map_or(Reconf::None, |data| data.reconf);
        let words = [
            (instance.is_down(), "s_down"),
            (primary && self.odown_since.is_some(), "o_down"),
            (true, instance.kind.word()),
            (disconnected, "disconnected"),
            (instance.peer().is_some_and(|peer| peer.reports_down), "master_down"),
            (primary && self.is_replacing(), "failover_in_progress"),
            (promoted, "promoted"),
            (matches!(reconf, Reconf::Sent(_)), "reconf_sent"),
            (reconf == Reconf::InProgress, "reconf_inprog"),
            (reconf == Reconf::Done, "reconf_done"),
            (primary && self.failover.as_ref().is_some_and(|failover| failover.forced), "force_failover"),
            (instance.data().is_some_and(|data| data.script_kill_sent), "script_kill_sent"),
            (instance.data().is_some_and(|data| data.rebooted_at.is_some()), "master_reboot"),
        ];
        words.into_iter().filter_map(|(set, word)| set.then_some(word)).collect::<Vec<_>>().join(",")
    }
}

/// One round in which all peers are asked whether they hold the same primary.
#[derive(Debug)]
pub(crate) struct Confirmation {
    pub(crate) asked_at: Time,
    /// The replies, by the ids of the peers.
    pub(crate) answers: BTreeMap<String, Answer>,
}

/// What one peer has answered so far.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Answer {
    /// From SENTINEL MASTER.
    pub(crate) view: Option<PrimaryView>,
    /// The epoch of its last vote isn't later than that of this daemon's configuration.
    pub(crate) voted_no_later: Option<bool>,
}

/// How a peer sees the primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PrimaryView {
    /// The same primary at the same epoch, and up.
    Same,
    /// Another primary or an older epoch, or the primary is not up for the peer.
    Different,
    /// The peer knows a later epoch, or is replacing the primary.
    Newer,
}

impl Answer {
    pub(crate) const fn is_complete(self) -> bool {
        self.view.is_some() && self.voted_no_later.is_some()
    }

    pub(crate) fn confirms(self) -> bool {
        self.view == Some(PrimaryView::Same) && self.voted_no_later == Some(true)
    }
}

/// Most peers of one group that are added because of hellos. Any client that may PUBLISH on a data node can
/// invent peers. A known peer is never removed to make room: it counts for the majority even while it can't
/// be reached.
pub(crate) const MAX_PEERS: usize = 256;
