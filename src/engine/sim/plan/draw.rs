//! Draws the steps of a plan: faults and administrators' commands.

use std::time::Duration;

use super::{File, ForgedMessage, Plan, StepKind, Target};
use crate::sim::rng::Rng;

impl Plan {
    fn any_machine(&self, rng: &mut Rng) -> Target {
        match rng.below(10) {
            0..3 => Target::PrimaryOf(rng.index(self.groups.len())),
            3..6 => Target::Node(rng.index(self.node_count())),
            _ => Target::Daemon(rng.index(self.daemons)),
        }
    }

    fn some_machines(&self, rng: &mut Rng) -> Vec<Target> {
        let mut side: Vec<Target> = (0..self.daemons).map(Target::Daemon).collect();
        side.extend((0..self.node_count()).map(Target::Node));
        side.retain(|_| rng.chance(500));
        side
    }

    pub(super) fn draw(&self, rng: &mut Rng) -> StepKind {
        let target = self.any_machine(rng);
        let daemon = rng.index(self.daemons);
        let node = rng.index(self.node_count());
        let group = rng.index(self.groups.len());
        let lasts = match rng.below(4) {
            0 => rng.millis(10, 500),
            1 | 2 => rng.millis(500, 5_000),
            _ => rng.millis(5_000, 30_000),
        };
        match rng.below(128) {
            0..24 => {
                let loading = if rng.chance(300) { rng.millis(100, 8_000) } else { Duration::ZERO };
                let file = match rng.below(10) {
                    0 => File::Old,
                    1 => File::Lost,
                    _ => File::Kept,
                };
                StepKind::Kill {
                    target,
                    lasts,
                    power: rng.chance(300),
                    lose_data: rng.chance(200),
                    loading,
                    file,
                }
            }
            24..36 => StepKind::Pause { target, lasts },
            36..48 => {
                StepKind::Cut { from: target, to: self.any_machine(rng), one_way: rng.chance(400), lasts }
            }
            48..60 => StepKind::Partition { side: self.some_machines(rng), one_way: rng.chance(300), lasts },
            60..66 => StepKind::Reset { target },
            66..70 => StepKind::Slow {
                from: target,
                to: self.any_machine(rng),
                latency: rng.millis(50, 900),
                lasts,
            },
            70..75 => StepKind::SlowDisk { daemon, write: rng.millis(100, 3_000), lasts },
            75..78 => StepKind::BrokenDisk { daemon, lasts },
            78 if self.names.is_some() => StepKind::BrokenResolver { daemon, lasts },
            78..81 => StepKind::Busy { target, lasts, killable: rng.chance(700) },
            81..84 => StepKind::SlaveofByHand { node, to: rng.index(self.node_count()) },
            84..87 => StepKind::PromoteByHand { node },
            87..96 => StepKind::Failover { daemon, group },
            96..99 => {
                let flag = if rng.chance(500) { "crash-after-election" } else { "crash-after-promotion" };
                StepKind::Simulate { daemon, flag }
            }
            99..101 => StepKind::Flush { daemon },
            101..105 => self.draw_set(daemon, group, rng),
            105..110 => {
                StepKind::DelayPackets { permille: rng.range(5, 200), by: rng.millis(20, 3_000), lasts }
            }
            110..115 => StepKind::ResetGroup { daemon, group },
            115..120 => StepKind::Remove { daemon, group, lasts },
            _ => {
                let ahead = if rng.chance(200) { rng.range(1_000, 1 << 40) } else { rng.range(1, 20) };
                let nodes = &self.groups[group].nodes;
                let message = match rng.below(4) {
                    0 => ForgedMessage::Primary { node: nodes[rng.index(nodes.len())], ahead },
                    1 => ForgedMessage::UnknownPrimary { ahead },
                    2 => ForgedMessage::UnknownDaemon,
                    _ => ForgedMessage::VoteRequest { ahead },
                };
                StepKind::Forge { message, in_name_of: daemon, group, every: rng.millis(20, 2_000), lasts }
            }
        }
    }

    fn draw_set(&self, daemon: usize, group: usize, rng: &mut Rng) -> StepKind {
        let (option, value) = match rng.below(5) {
            0 => ("quorum", rng.range(1, self.daemons as u64)),
            1 => ("down-after-milliseconds", rng.range(4, 30) * 100),
            2 => ("failover-timeout", rng.range(3, 12) * 1000),
            3 => ("parallel-syncs", rng.range(1, 3)),
            _ => ("master-reboot-down-after-period", rng.below(6) * 1000),
        };
        StepKind::Set { daemon, group, option, value }
    }
}
