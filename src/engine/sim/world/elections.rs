//! The rule that an election ends in bounded time once a majority can talk.
//!
//! A daemon is a candidate from its vote for itself until any daemon is elected or the outage ends. Its time runs
//! only while it could win: see [`World::can_be_elected`].

use std::time::Duration;

use super::World;
use crate::sim::plan::DaemonId;
use crate::types::action::Event;
use crate::types::machine::Machine;
use crate::types::view::{GroupView, View};

const RULE: &str = "an election ends once a majority can talk";

/// The time for an election: a candidate may vote for a daemon that fails then, and waits ten seconds for it.
/// A round takes more than a second if messages and saves are slow.
const BOUND: Duration = Duration::from_secs(15);
/// Daemons can talk if each message and each save takes this long at most.
const SLOWEST: Duration = Duration::from_millis(300);

impl World {
    pub(super) fn note_candidate(&mut self, daemon: DaemonId, name: &str) {
        let forced = self.ledger.current(daemon, name).is_none_or(|attempt| attempt.forced);
        if let Some(group) = self.group_named(name).filter(|_| !forced) {
            self.candidates.entry((daemon, group)).or_insert(self.now);
        }
    }

    /// Records the events that end an election or begin an outage.
    pub(super) fn note_election_event(&mut self, daemon: DaemonId, event: &Event) {
        let Some(group) = event.group.as_ref().and_then(|name| self.group_named(name.as_str())) else {
            return;
        };
        match event.name {
            "+elected-leader" => self.candidates.retain(|(_, of), _| *of != group),
            "-odown" | "+switch-master" | "+reset-master" | "-monitor" => {
                self.candidates.remove(&(daemon, group));
            }
            "+sdown" if event.payload.starts_with("master ") => {
                self.primary_down_at.insert((daemon, group), self.clock(daemon));
            }
            _ => {}
        }
    }

    /// Called regularly, and after each step of the plan, so that no short fault is missed.
    pub(super) fn check_elections(&mut self) {
        if self.candidates.is_empty() {
            return;
        }
        self.candidates.retain(|(daemon, _), _| self.daemons[*daemon].engine.is_some());
        let views: Vec<Option<View>> =
            (0..self.plan.daemons).map(|daemon| self.view_of_voter(daemon)).collect();
        for ((daemon, group), since) in self.candidates.clone() {
            let took = self.now.since(since);
            if !self.can_be_elected(daemon, group, &views) {
                self.candidates.insert((daemon, group), self.now);
            } else if took > BOUND {
                let name = &self.plan.groups[group].name;
                let what =
                    format!("d{daemon} could be elected in {name} for {took:?}, but there is no leader");
                self.break_rule(RULE, what);
            }
        }
    }

    /// The state of a daemon that runs and can save a vote.
    fn view_of_voter(&self, daemon: DaemonId) -> Option<View> {
        let machine = &self.daemons[daemon];
        let works = self.hosts[daemon].stopped == 0 && machine.disk.writes_within(SLOWEST);
        Some(machine.engine.as_ref().filter(|_| works)?.view(self.clock(daemon)))
    }

    /// Whether the candidate can talk to enough daemons that know it and have the same primary. A daemon with
    /// redis-sentinel's timing repeats no election, and forged requests use up votes.
    fn can_be_elected(&self, daemon: DaemonId, group: usize, views: &[Option<View>]) -> bool {
        let name = &self.plan.groups[group].name;
        let group_of = |daemon: DaemonId| -> Option<&GroupView> {
            views[daemon].as_ref()?.groups.iter().find(|group| group.name == *name)
        };
        let (Some(view), Some(own)) = (&views[daemon], group_of(daemon)) else { return false };
        // Without a replica to promote, attempts are rare on purpose.
        let is_needed = own.primary.flags.contains("o_down")
            && own.replicas.iter().any(|replica| self.is_usable_with_data(replica));
        if !is_needed || view.tilt || self.plan.slow.contains(&daemon) || self.now < self.forged_until {
            return false;
        }
        let knows = |group: &GroupView, other: DaemonId| {
            let id = views[other].as_ref().map(|view| &view.my_id);
            group.sentinels.iter().any(|peer| Some(&peer.run_id) == id && !peer.disconnected)
        };
        let votes = |other: &DaemonId| {
            group_of(*other).is_some_and(|theirs| {
                self.net.delivers_within(daemon, *other, SLOWEST)
                    && knows(own, *other)
                    && knows(theirs, daemon)
                    && self.node_of(&theirs.primary) == self.node_of(&own.primary)
            })
        };
        let voters = 1 + (0..self.plan.daemons).filter(|other| *other != daemon).filter(votes).count();
        voters * 2 > self.plan.daemons.max(own.sentinels.len() + 1) && voters as u64 >= u64::from(own.quorum)
    }

    fn group_named(&self, name: &str) -> Option<usize> {
        self.plan.groups.iter().position(|group| group.name == name)
    }
}
