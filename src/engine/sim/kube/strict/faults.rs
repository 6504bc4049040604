//! Seeded runs with random faults. `VEDETTE_SIM_STRICT` sets their number, and `VEDETTE_SIM_FROM` the first seed.

use std::sync::Mutex;
use std::time::Duration;

use super::{Coordination, Fleet, SIZE};
use crate::sim::redis::Durable;
use crate::types::time::Time;

const RUNS: u64 = 200;

/// The end of a fault.
#[derive(Debug)]
enum Undo {
    /// The node starts with these data.
    Start(usize, Box<Durable>),
    Thaw(usize),
    Daemon(usize),
    Heal(Vec<(String, String)>),
    Api,
    Disk(usize),
}

impl Fleet {
    fn cause_fault(&mut self, snapshots: &[Durable]) -> Option<Undo> {
        let world = &mut self.world;
        let leader =
            world.pods.iter().position(|pod| pod.redis.as_ref().is_some_and(|redis| redis.is_primary()));
        let any = world.rng.index(world.pods.len());
        let pod = leader.filter(|_| world.rng.chance(500)).unwrap_or(any);
        let daemon = world.rng.index(SIZE);
        let (runs, answers) = (world.pods[pod].redis.is_some(), world.daemons[daemon].engine.is_some());
        let votes = self.coordination == Coordination::Votes;
        match world.rng.below(14) {
            0 | 1 if runs => {
                world.kill_container(pod);
                let kept = [world.pods[pod].durable.clone(), snapshots[pod].clone(), Durable::default()];
                Some(Undo::Start(pod, Box::new(kept[world.rng.index(kept.len())].clone())))
            }
            2 if runs => {
                world.note(|| format!("redis-{pod} freezes"));
                world.pods[pod].frozen = true;
                Some(Undo::Thaw(pod))
            }
            3 | 4 if answers => {
                world.kill_daemon(daemon);
                Some(Undo::Daemon(daemon))
            }
            5 if answers => {
                world.note(|| format!("d{daemon} freezes"));
                world.daemons[daemon].frozen_until =
                    Some(world.now + Duration::from_millis(world.rng.range(100, 8000)));
                None
            }
            6..=9 => {
                let hosts = world
                    .pods
                    .iter()
                    .map(|pod| pod.ip.clone())
                    .chain(world.daemons.iter().map(|it| it.ip.clone()));
                let (own, hosts) = (world.pods[pod].ip.clone(), hosts.collect::<Vec<_>>());
                let (near, far): (Vec<_>, Vec<_>) =
                    hosts.into_iter().partition(|ip| *ip == own || world.rng.chance(250));
                let mut paths: Vec<_> = near
                    .iter()
                    .flat_map(|one| far.iter().map(|other| (one.clone(), other.clone())))
                    .collect();
                let share = if world.rng.chance(700) { 1000 } else { 500 };
                paths.retain(|_| world.rng.chance(share));
                world.note(|| format!("cut: {paths:?}"));
                world.cut.extend(
                    paths.iter().flat_map(|(one, other)| {
                        [(one.clone(), other.clone()), (other.clone(), one.clone())]
                    }),
                );
                Some(Undo::Heal(paths))
            }
            10 | 11 if answers => {
                let reply = world.command(daemon, &["SENTINEL", "FAILOVER", "g"]);
                world.note(|| format!("SENTINEL FAILOVER at d{daemon}: {reply:?}"));
                None
            }
            12 if votes => {
                world.save_lag = Duration::from_millis(world.rng.below(300));
                None
            }
            12 if runs => {
                world.recreate_pod(pod, false);
                None
            }
            13 if votes => {
                world.daemons[daemon].has_full_disk = true;
                Some(Undo::Disk(daemon))
            }
            13 => {
                (world.api_faults.refused, world.api_faults.failed) =
                    (world.rng.below(300), world.rng.below(300));
                world.api_faults.watch_lag = Duration::from_millis(world.rng.below(3000));
                Some(Undo::Api)
            }
            _ => None,
        }
    }

    /// Some nodes restart with data of unknown origin. If the daemons then can't tell the best copy, a person sends the
    /// command that they offer. That failover counts as void.
    fn answer_refusal(&mut self) {
        if self.run_to(Duration::from_secs(60), Self::is_protected) {
            return;
        }
        let refusal = self.world.log.iter().rfind(|line| line.contains("log Strict mode refuses")).cloned();
        if let Some((_, command)) =
            refusal.as_ref().and_then(|line| line.split_once("Compare their data, and choose one: "))
        {
            self.world.command(0, &command.split(' ').collect::<Vec<_>>());
        }
    }

    fn end_fault(&mut self, undo: Undo) {
        let world = &mut self.world;
        match undo {
            Undo::Start(pod, data) => {
                world.pods[pod].durable = *data;
                world.start_container(pod, false);
            }
            Undo::Thaw(pod) => world.resume(pod),
            Undo::Daemon(daemon) => world.start_daemon(daemon, SIZE),
            Undo::Heal(paths) => {
                world.note(|| format!("healed: {paths:?}"));
                world.cut.retain(|(one, other)| {
                    !paths.iter().any(|(a, b)| (a, b) == (one, other) || (b, a) == (one, other))
                });
            }
            Undo::Disk(daemon) => world.daemons[daemon].has_full_disk = false,
            Undo::Api => world.api_faults = Default::default(),
        }
    }
}

fn run(seed: u64) -> Fleet {
    let coordination = if seed.is_multiple_of(2) { Coordination::Votes } else { Coordination::Leases };
    let (nodes, replicas) = [(3, 1), (3, 1), (4, 1), (5, 2)][usize::try_from(seed / 2 % 4).unwrap()];
    let mut fleet = Fleet::new(seed, coordination, nodes, replicas);
    fleet.world.loads = seed.is_multiple_of(5);
    // On a slow network, claims begin at the same time and compete.
    if coordination == Coordination::Votes && seed.is_multiple_of(3) {
        fleet.world.latency = Duration::from_millis(fleet.world.rng.below(200));
    }
    let mut snapshots = vec![Durable::default(); nodes];
    let mut undo: Vec<(Time, Undo)> = Vec::new();
    for _ in 0..fleet.world.rng.range(3, 16) {
        // Short pauses let a fault hit the middle of a failover.
        let longest = [20, 2000, 9000][fleet.world.rng.index(3)];
        let next = fleet.world.now + Duration::from_millis(fleet.world.rng.range(1, longest));
        undo.sort_by_key(|(at, _)| std::cmp::Reverse(*at));
        while let Some((at, what)) = undo.pop_if(|(at, _)| *at <= next) {
            fleet.run_for(at.since(fleet.world.now));
            fleet.end_fault(what);
        }
        for (snapshot, pod) in snapshots.iter_mut().zip(&fleet.world.pods) {
            pod.redis.iter().for_each(|redis| *snapshot = redis.durable());
        }
        fleet.run_for(next.since(fleet.world.now));
        let end = fleet.world.now + Duration::from_millis(fleet.world.rng.range(100, 16_000));
        undo.extend(fleet.cause_fault(&snapshots).map(|what| (end, what)));
    }
    undo.sort_by_key(|(at, _)| *at);
    for (at, what) in undo {
        fleet.run_for(at.since(fleet.world.now));
        fleet.end_fault(what);
    }
    fleet.run_for(Duration::from_secs(9));
    fleet.answer_refusal();
    fleet.settle("the group is protected after the faults");
    fleet
}

#[test]
fn no_confirmed_write_is_lost_and_no_old_primary_accepts_one() {
    let number = |name: &str| std::env::var(name).ok().map(|text| text.parse::<u64>().unwrap());
    let (first, runs) =
        (number("VEDETTE_SIM_FROM").unwrap_or(0), number("VEDETTE_SIM_STRICT").unwrap_or(RUNS));
    let seeds = Mutex::new(first..first + runs);
    let totals = Mutex::new((0, 0, 0, Vec::new()));
    let work = || {
        while let Some(seed) = { seeds.lock().unwrap().next() } {
            let fleet = run(seed);
            let (confirmed, promotions, void, failures) = &mut *totals.lock().unwrap();
            *confirmed += fleet.confirmed.len();
            *promotions +=
                fleet.world.log.iter().filter(|line| line.contains("+promoted-slave")).count() as u64;
            *void += fleet.void as u64;
            let lines = if runs == 1 { usize::MAX } else { 0 };
            failures.extend(fleet.failure(lines).map(|text| format!("{text} (seed {seed})")));
        }
    };
    std::thread::scope(|scope| (0..2).for_each(|_| drop(scope.spawn(work))));
    let (confirmed, promotions, void, failures) = totals.into_inner().unwrap();
    println!("{runs} runs, {confirmed} confirmed writes, {promotions} promotions, {void} of them void");
    assert!(
        failures.is_empty(),
        "{}\nVEDETTE_SIM_STRICT=1 VEDETTE_SIM_FROM=SEED shows a trace",
        failures.concat()
    );
    // Otherwise the faults no longer happen, or most failovers promise nothing.
    assert!(runs < RUNS || promotions > runs && void * 4 < promotions);
}

/// The leader is killed after it has stored a record, and before any daemon follows it. Then the recorded primary goes
/// down, and the network is so slow that a claim ends before a node has answered.
#[test]
fn the_daemons_follow_a_record_whose_primary_is_down() {
    assert_eq!(run(711_216).failure(50), None);
}
