//! Once faults stand still, the answers of each member are true.

use std::time::Duration;

use super::run::{SIZE, world};
use super::world::World;
use crate::sim::claims::{self, Claims, FAILOVER, STILL};

impl World {
    /// Causes a fault that doesn't end, and describes it.
    fn lasting_fault(&mut self) -> String {
        let (pod, daemon) = (self.rng.index(self.pods.len()), self.rng.index(SIZE));
        let other = match self.rng.below(9) {
            0 | 1 if self.pods[pod].redis.is_some() => {
                self.kill_container(pod);
                return format!("redis-{pod} is killed");
            }
            2 => {
                self.pods[pod].frozen = true;
                return format!("redis-{pod} freezes");
            }
            3 | 4 if self.daemons[daemon].engine.is_some() => {
                self.kill_daemon(daemon);
                return format!("d{daemon} is killed");
            }
            5 if !self.api_faults.unreachable => {
                self.set_api_unreachable(true);
                return "the API server is lost".to_owned();
            }
            6 => self.daemons[(daemon + 1) % SIZE].ip.clone(),
            _ => self.pods[pod].ip.clone(),
        };
        let own = self.daemons[daemon].ip.clone();
        self.cut_path(&own, &other);
        format!("{own} is cut from {other}")
    }

    fn claims(&mut self) -> Vec<Claims> {
        let now = self.now;
        self.daemons.iter_mut().filter_map(|daemon| Claims::of(daemon.engine.as_mut()?, "g", now)).collect()
    }

    fn pod_named_by(&self, claims: &Claims) -> Option<usize> {
        self.pod_at(claims.primary.rsplit_once(':')?.0)
    }

    fn takes_write(&mut self, pod: usize) -> bool {
        !self.pods[pod].frozen && self.write(pod, 1000)
    }
}

fn run(seed: u64) -> Result<Vec<Claims>, String> {
    let mut world = world(seed, &[("vedette.dev/down-after-milliseconds", "1000")]);
    assert!(world.run_to(STILL, |world| world.agree_on(0)));
    let mut faults = Vec::new();
    for _ in 0..world.rng.below(4) {
        faults.push(world.lasting_fault());
        let pause = world.rng.millis(10, 8_000);
        world.run_for(pause);
    }
    world.run_for(STILL);
    let all = world.claims();
    let wrong = |claims: &Claims, what: &str| format!("{:?}, but {what}, after {faults:?}", claims.lines);
    for claims in &all {
        let primary = world.pod_named_by(claims).filter(|pod| world.takes_write(*pod));
        if claims.can_write && primary.is_none() {
            return Err(wrong(claims, "a write fails"));
        }
        let all_work = world.pods.iter().all(|pod| !pod.frozen) && all.len() == SIZE;
        if claims.needs_no_action && !(all_work && primary.is_some_and(|pod| world.agree_on(pod))) {
            return Err(wrong(claims, "the group has not healed"));
        }
    }
    if let Some(claims) = all.iter().find(|claims| claims.would_fail_over) {
        world.kill_container(world.pod_named_by(claims).unwrap());
        let has_failed_over = (0..FAILOVER.as_secs()).any(|_| {
            world.run_for(Duration::from_secs(1));
            let named: Vec<usize> = world.claims().iter().filter_map(|now| world.pod_named_by(now)).collect();
            named.into_iter().any(|pod| world.takes_write(pod))
        });
        if !has_failed_over {
            return Err(wrong(claims, "no failover follows"));
        }
    }
    world.rules.broken.take().map_or(Ok(all), |broken| Err(format!("{broken:?} after {faults:?}")))
}

#[test]
fn the_answers_are_true_once_faults_stand_still() {
    claims::check_all(run);
}
