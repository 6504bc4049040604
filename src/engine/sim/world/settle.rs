//! Checks that the fleet recovers and agrees after the faults.

use std::time::Duration;

use super::World;
use crate::engine::Engine;
use crate::sim::facts::{address, canonical};
use crate::sim::plan::Target;
use crate::sim::redis::FakeRedis;
use crate::types::machine::Machine;
use crate::types::time::Time;
use crate::types::view::InstanceView;

/// How long the daemons may take to discover each other and the replicas before the faults.
const DISCOVERY: Duration = Duration::from_secs(60);
/// How long the fleet may take to agree after the faults: TILT, waits between attempts and slow corrections
/// may follow each other.
const SETTLING: Duration = Duration::from_secs(300);
/// When the administrator intervenes.
const ADMINISTRATOR_DELAY: Duration = Duration::from_secs(60);
/// How long the agreement must last.
const STEADY: Duration = Duration::from_secs(3);
/// Time between two checks of the agreement.
const CHECK_EVERY: Duration = Duration::from_millis(500);

impl World {
    /// Runs until every daemon knows every node and every daemon.
    pub(crate) fn discover(&mut self) {
        let end = self.now + DISCOVERY;
        while self.violation.is_none() {
            match self.disagreement() {
                None => return,
                Some(what) if self.now >= end => {
                    self.break_rule("the daemons discover each other and the replicas", what);
                }
                Some(_) => self.run_for(CHECK_EVERY),
            }
        }
    }

    /// Kills the primary of each group for the rest of the run. The fleet must replace it and agree.
    pub(crate) fn kill_primaries_for_good(&mut self) {
        if self.violation.is_some() {
            return;
        }
        for group in 0..self.plan.groups.len() {
            let host = self.host_of(Target::PrimaryOf(group));
            let node = host - self.plan.daemons;
            let nodes = &self.plan.groups[group].nodes;
            let has_candidate =
                nodes.iter().any(|other| *other != node && self.nodes[*other].config.priority > 0);
            if has_candidate && self.hosts[host].running {
                self.trace.line(|| format!("--- n{node} is killed for the rest of the run"));
                self.kill(host, false);
                self.dead_for_good.insert(node);
            }
        }
        self.settle();
    }

    /// Runs until the fleet has agreed for [`STEADY`].
    pub(crate) fn settle(&mut self) {
        let begin = self.now;
        let mut since: Option<Time> = None;
        while self.violation.is_none() {
            match self.disagreement() {
                None => {
                    let since = *since.get_or_insert(self.now);
                    if self.now.since(since) >= STEADY {
                        self.figures.settled_after_ms = since.millis_since(begin);
                        return;
                    }
                }
                Some(what) => {
                    since = None;
                    // After two promotions in one epoch the daemons may never agree: in Sentinel's protocol a
                    // configuration with an equal epoch changes nothing.
                    if self.figures().contested {
                        return;
                    }
                    if self.now.since(begin) >= ADMINISTRATOR_DELAY {
                        self.repair_by_administrator();
                    }
                    if self.now.since(begin) >= SETTLING {
                        self.trace_all_views();
                        self.break_rule("the fleet recovers and agrees", what);
                        return;
                    }
                }
            }
            self.run_for(CHECK_EVERY);
        }
    }

    /// Why daemons and data nodes don't agree yet. They agree if each group has one primary, all other nodes are
    /// replicas with the same data, and all daemons know that.
    pub(crate) fn disagreement(&self) -> Option<String> {
        for group in &self.plan.groups {
            let mut first: Option<(String, u64)> = None;
            for daemon in 0..self.plan.daemons {
                let Some(engine) = &self.daemons[daemon].engine else {
                    return Some(format!("d{daemon} isn't running"));
                };
                let settings = engine.snapshot();
                let Some(held) = settings.groups.iter().find(|held| held.name.as_str() == group.name) else {
                    return Some(format!("d{daemon} doesn't know {}", group.name));
                };
                let known_primary = (address(held), held.config_epoch);
                let first = first.get_or_insert_with(|| known_primary.clone());
                if *first != known_primary {
                    return Some(format!(
                        "d{daemon} has {known_primary:?} for {}, d0 has {first:?}",
                        group.name
                    ));
                }
                let (replicas, peers) = (held.known_replicas.len(), held.known_sentinels.len());
                if (replicas, peers) != (group.nodes.len() - 1, self.plan.daemons - 1) {
                    return Some(format!(
                        "d{daemon} knows {replicas} replicas and {peers} peers of {}",
                        group.name
                    ));
                }
                if let Some(what) = self.unsettled_view(engine, daemon, &group.name) {
                    return Some(what);
                }
            }
            if let Some(what) = self.replication_problem(&group.nodes, &first?.0) {
                return Some(what);
            }
        }
        (0..self.plan.daemons).find_map(|daemon| {
            let unanswered = self.unanswered(daemon);
            let is_ok = self.daemons[daemon].disk.is_busy() || unanswered.is_empty();
            (!is_ok).then(|| format!("d{daemon} hasn't answered {unanswered:?}"))
        })
    }

    /// Why a daemon isn't at rest: TILT, a failover, or an instance that is down or disconnected.
    fn unsettled_view(&self, engine: &Engine, daemon: usize, group: &str) -> Option<String> {
        let view = engine.view(self.clock(daemon));
        if view.tilt {
            return Some(format!("d{daemon} is in TILT"));
        }
        let group = view.groups.iter().find(|seen| seen.name == group)?;
        if let Some(state) = group.failover_state {
            return Some(format!("d{daemon} is in a failover: {state}"));
        }
        let mut all = std::iter::once(&group.primary).chain(&group.replicas).chain(&group.sentinels);
        let dead_for_good = |seen: &InstanceView| {
            self.node_at(&format!("{}:{}", canonical(&seen.host), seen.port))
                .is_some_and(|node| self.dead_for_good.contains(&node))
        };
        let bad = all.find(|seen| (seen.down || seen.disconnected) && !dead_for_good(seen))?;
        Some(format!("d{daemon} has {} as {}", bad.name, bad.flags))
    }

    /// Adds the state of all nodes and daemons to the trace.
    fn trace_all_views(&mut self) {
        let mut lines = Vec::new();
        for (node, machine) in self.nodes.iter().enumerate() {
            let process = machine.process.as_ref().map(FakeRedis::summary);
            lines.push(format!("n{node} {}: {process:?}", machine.config.ip));
        }
        for (daemon, machine) in self.daemons.iter().enumerate() {
            let Some(engine) = &machine.engine else { continue };
            let view = engine.view(self.clock(daemon));
            for group in &view.groups {
                let all = std::iter::once(&group.primary).chain(&group.replicas);
                let all: Vec<_> =
                    all.map(|seen| format!("{}:{}={}", seen.host, seen.port, seen.flags)).collect();
                lines.push(format!(
                    "d{daemon} {} config {} leader {} {}: {}",
                    group.name,
                    group.config_epoch,
                    group.leader_epoch,
                    group.failover_state.unwrap_or("-"),
                    all.join(" ")
                ));
            }
        }
        for line in lines {
            self.trace.line(|| line);
        }
    }

    /// Why the data nodes aren't one primary and its replicas.
    fn replication_problem(&self, nodes: &[usize], primary: &str) -> Option<String> {
        let at = self.node_at(primary)?;
        if self.dead_for_good.contains(&at) {
            return Some(format!("n{at} was killed, but is still the primary"));
        }
        let source = self.nodes[at].process.as_ref().filter(|process| process.is_primary());
        let Some(source) = source else { return Some(format!("n{at} isn't a primary")) };
        for node in nodes.iter().filter(|node| **node != at && !self.dead_for_good.contains(node)) {
            let process = self.nodes[*node].process.as_ref();
            let following = process.and_then(FakeRedis::following);
            let following = following.map(|(host, port, up)| (canonical(host), port, up));
            let expected = (self.nodes[at].config.ip.clone(), self.nodes[at].config.port, true);
            if following.as_ref() != Some(&expected) {
                return Some(format!("n{node} follows {following:?}, not {expected:?}"));
            }
            // A replica may miss the writes that are on their way.
            let (have, want) = (process.map_or(&[][..], FakeRedis::data), source.data());
            let same = have.len() + 3 >= want.len() && want.starts_with(have);
            if !same {
                return Some(format!("n{node} holds {} writes, its primary {}", have.len(), want.len()));
            }
        }
        None
    }
}
