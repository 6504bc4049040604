//! Once faults stand still, the answers of each daemon are true.

use std::time::Duration;

use super::World;
use crate::sim::claims::{self, Claims, FAILOVER, STILL};
use crate::sim::plan::{File, Plan, StepKind, Target};
use crate::sim::redis::FakeRedis;
use crate::sim::rng::Rng;
use crate::sim::trace::{Keep, Trace};

/// No fault ends during a run.
const FOR_GOOD: Duration = Duration::from_secs(3600);

fn lasting_fault(plan: &Plan, rng: &mut Rng) -> StepKind {
    let all: Vec<Target> =
        (0..plan.daemons).map(Target::Daemon).chain((0..plan.node_count()).map(Target::Node)).collect();
    let mut any = || if rng.chance(250) { Target::PrimaryOf(0) } else { all[rng.index(all.len())] };
    let (target, other, lasts) = (any(), any(), FOR_GOOD);
    match rng.below(8) {
        0..3 => StepKind::Kill {
            target,
            lasts,
            power: rng.chance(400),
            lose_data: false,
            loading: Duration::ZERO,
            file: File::Kept,
        },
        3 => StepKind::Pause { target, lasts },
        4 | 5 => StepKind::Cut { from: target, to: other, one_way: rng.chance(400), lasts },
        6 => StepKind::Busy { target, lasts, killable: false },
        _ => StepKind::Partition {
            side: all.into_iter().filter(|_| rng.chance(400)).collect(),
            one_way: false,
            lasts,
        },
    }
}

impl World {
    fn works(&self, host: usize) -> bool {
        self.hosts[host].running && self.hosts[host].stopped == 0
    }

    fn claims(&mut self) -> Vec<Claims> {
        let (name, daemons) = (self.plan.groups[0].name.clone(), self.plan.daemons);
        let of = |daemon| {
            let now = Some(self.clock(daemon)).filter(|_| self.works(daemon))?;
            Claims::of(self.daemons[daemon].engine.as_mut()?, &name, now)
        };
        (0..daemons).filter_map(of).collect()
    }

    /// Whether all processes work, and all other data nodes are linked to this one.
    fn is_whole(&self, primary: usize) -> bool {
        let follows = |node: usize| {
            let following = self.nodes[node].process.as_ref().and_then(FakeRedis::following);
            following.is_some_and(|(host, _, is_up)| is_up && host == self.nodes[primary].config.ip)
        };
        (0..self.hosts.len()).all(|host| self.works(host))
            && (0..self.nodes.len()).all(|node| node == primary || follows(node))
    }
}

fn run(seed: u64) -> Result<Vec<Claims>, String> {
    let mut rng = Rng::new(seed, 7);
    let mut plan = Plan::calm(seed, if rng.chance(250) { 5 } else { 3 }, 1);
    plan.chaos = FOR_GOOD;
    plan.groups[0].priorities.iter_mut().filter(|_| rng.chance(150)).for_each(|priority| *priority = 0);
    let mut world = World::new(plan.clone(), Trace::new(Keep::Nothing));
    world.discover();
    world.begin_chaos();
    let faults: Vec<StepKind> = (0..rng.below(4)).map(|_| lasting_fault(&plan, &mut rng)).collect();
    for fault in &faults {
        world.execute(fault.clone());
        world.run_for(rng.millis(10, 8_000));
    }
    world.run_for(STILL);
    let all = world.claims();
    let wrong = |claims: &Claims, what: &str| format!("{:?}, but {what}, after {faults:?}", claims.lines);
    for claims in &all {
        let primary =
            world.node_at(&claims.primary).ok_or_else(|| wrong(claims, "its primary is unknown"))?;
        let is_written = world.write_to(primary);
        if claims.can_write && !is_written {
            return Err(wrong(claims, "a write fails"));
        }
        if claims.needs_no_action && !(is_written && world.is_whole(primary)) {
            return Err(wrong(claims, "the group has not healed"));
        }
    }
    if let Some(claims) = all.iter().find(|claims| claims.would_fail_over) {
        let primary = world.node_at(&claims.primary).unwrap();
        world.kill(world.node_host(primary), false);
        let is_replaced = |world: &mut World| {
            let named: Vec<Option<usize>> =
                world.claims().iter().map(|now| world.node_at(&now.primary)).collect();
            named.into_iter().flatten().any(|node| world.write_to(node))
        };
        let has_failed_over = (0..FAILOVER.as_secs()).any(|_| {
            world.run_for(Duration::from_secs(1));
            is_replaced(&mut world)
        });
        if !has_failed_over {
            return Err(wrong(claims, "no failover follows"));
        }
    }
    world.violation.map_or(Ok(all), |violation| Err(format!("{violation:?} after {faults:?}")))
}

#[test]
fn the_answers_are_true_once_faults_stand_still() {
    claims::check_all(run);
}
