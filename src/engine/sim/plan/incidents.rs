//! Incidents: faults that matter only together with a failover, and so come with the loss of a primary.

use std::time::Duration;

use super::{File, Plan, Step, StepKind, Target};
use crate::sim::rng::Rng;

/// How long the messages and saves of a daemon on a busy machine take.
const BUSY_MACHINE: Duration = Duration::from_millis(300);

impl Plan {
    /// Adds at most one incident. Some groups lose a command, or wait less for their primary.
    pub(super) fn add_incident(&mut self, rng: &mut Rng) {
        for group in &mut self.groups {
            let commands = ["CONFIG", "CONFIG", "CLIENT", "MULTI"];
            group.unknown_command = rng.chance(100).then(|| commands[rng.index(commands.len())]);
            // The default is longer than any fault.
            if rng.chance(600) {
                group.empty_replica_wait = rng.millis(1_000, 10_000);
            }
        }
        if !rng.chance(300) {
            return;
        }
        // Fewer other faults keep the run short, and let the incident take its course.
        self.steps.truncate(self.steps.len() / 2);
        let group = rng.index(self.groups.len());
        let nodes = &self.groups[group].nodes;
        let node = nodes[1 + rng.index(nodes.len() - 1)];
        let begin = rng.millis(0, 4_000);
        let (loss_at, lasts) = (begin + rng.millis(100, 4_000), rng.millis(5_000, 30_000));
        let (primary, daemon) = (Target::PrimaryOf(group), Target::Daemon(rng.index(self.daemons)));
        let mut loss = if rng.chance(500) {
            kill(primary, lasts, rng.chance(300))
        } else {
            StepKind::Partition { side: vec![primary, daemon], one_way: false, lasts }
        };
        let mut add = |after, kind| self.steps.push(Step { after, kind });
        match rng.below(4) {
            0 => {
                add(begin, StepKind::RefuseSlaveof { node, lasts });
                if rng.chance(400) {
                    loss = StepKind::Failover { daemon: 0, group };
                }
            }
            1 => add(begin, StepKind::NeverSynchronize { node, lasts: lasts + loss_at }),
            2 => {
                for daemon in 0..self.daemons {
                    add(begin, StepKind::SlowDaemon { daemon, by: BUSY_MACHINE, lasts: lasts + loss_at });
                }
            }
            _ => {
                let (after, cut) = (rng.millis(0, 1_500), rng.chance(500));
                add(begin, StepKind::SecondFault { group, after, cut, lasts: rng.millis(3_000, 20_000) });
            }
        }
        add(loss_at, loss);
    }
}

/// Kills a process that comes back with its data or its file.
pub(crate) const fn kill(target: Target, lasts: Duration, power: bool) -> StepKind {
    StepKind::Kill { target, lasts, power, lose_data: false, loading: Duration::ZERO, file: File::Kept }
}
