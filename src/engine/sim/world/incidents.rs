//! Executes the steps of incidents: refusing nodes, endless synchronizations, slow daemons, second faults.

use std::time::Duration;

use super::{Event, Undo, World};
use crate::sim::plan::{DaemonId, File, NodeId, Step, StepKind, Target, kill};

/// How long a node that is restarted empty is away.
const RESTART: Duration = Duration::from_millis(50);

/// A [`StepKind::SecondFault`] that waits for a promotion.
#[derive(Clone, Copy, Debug)]
pub(super) struct SecondFault {
    pub(super) after: Duration,
    pub(super) cut: bool,
    pub(super) lasts: Duration,
}

impl World {
    pub(super) fn refuse_slaveof(&mut self, node: NodeId, refuses: bool) {
        if let Some(process) = &mut self.nodes[node].process {
            process.refuses = refuses.then_some("SLAVEOF");
        }
    }

    /// Restarts a replica without its data. Its full synchronizations fail until the fault ends.
    pub(super) fn never_synchronize(&mut self, node: NodeId, lasts: Duration) {
        if self.nodes[node].process.as_ref().is_none_or(|process| process.is_primary()) {
            return;
        }
        self.figures.incidents += 1;
        self.nodes[node].failing_copies += 1;
        self.later(lasts, Undo::WorkingCopies(node));
        let host = self.node_host(node);
        self.kill(host, false);
        self.later(RESTART, Undo::Boot { host, loading: Duration::ZERO, lose_data: true, file: File::Kept });
    }

    /// Everything that the daemon sends or saves takes this long.
    pub(super) fn slow_down(&mut self, daemon: DaemonId, by: Duration, lasts: Duration) {
        self.execute(StepKind::SlowDisk { daemon, write: by, lasts });
        let others =
            (0..self.plan.daemons).map(Target::Daemon).chain((0..self.nodes.len()).map(Target::Node));
        for to in others {
            self.execute(StepKind::Slow { from: Target::Daemon(daemon), to, latency: by, lasts });
        }
    }

    /// A daemon has promoted the node. Schedules the group's second fault, if there is one.
    pub(super) fn schedule_second_fault(&mut self, leader: DaemonId, node: NodeId) {
        let Some(fault) = self.second_faults.remove(&self.plan.group_of(node)) else { return };
        let at = self.now + fault.after;
        if at >= self.chaos_end() {
            return;
        }
        self.figures.incidents += 1;
        let kind = if fault.cut {
            // The node shares its host with the leader, or with another daemon.
            let daemon = if self.rng.chance(300) { leader } else { (leader + 1) % self.plan.daemons };
            let side = vec![Target::Node(node), Target::Daemon(daemon)];
            StepKind::Partition { side, one_way: false, lasts: fault.lasts }
        } else {
            kill(Target::Node(node), fault.lasts, false)
        };
        self.queue.push(at, Event::Step(self.plan.steps.len()));
        self.plan.steps.push(Step { after: fault.after, kind });
    }
}
