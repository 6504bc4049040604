//! Seeded runs: faults of all kinds, after which the fleet must agree.

use std::time::Duration;

use super::world::World;
use crate::types::ids::Version;
use crate::types::input::Input;
use crate::types::objects::{Service, TargetPort};

/// Number of daemons.
pub(super) const SIZE: usize = 3;
/// Number of data nodes.
const PODS: usize = 3;
/// How long the fleet may take to agree after the faults.
const HEAL: Duration = Duration::from_secs(150);

/// Three daemons and three data nodes; the first node is the primary and has data.
pub(super) fn world(seed: u64, annotations: &[(&str, &str)]) -> World {
    let mut world = without_daemons(seed, annotations);
    for at in 0..SIZE {
        world.start_daemon(at, SIZE);
    }
    world
}

/// The same, with the daemons not started.
pub(super) fn without_daemons(seed: u64, annotations: &[(&str, &str)]) -> World {
    let mut world = World::empty(seed);
    populate(&mut world, annotations);
    world
}

/// Adds these nodes and daemons to an empty world.
pub(super) fn populate(world: &mut World, annotations: &[(&str, &str)]) {
    let first = world.add_pod(None);
    for _ in 0..2 {
        let ip = world.pods[first].ip.clone();
        world.add_pod(Some(ip));
    }
    add_service(world, annotations);
    for _ in 0..SIZE {
        world.add_daemon();
    }
    world.run_for(Duration::from_millis(500));
    for at in 0..3 {
        world.write(first, at);
    }
}

/// Creates the Service that defines the group.
pub(super) fn add_service(world: &mut World, annotations: &[(&str, &str)]) {
    let text = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
    let service = Service {
        name: "redis".to_owned(),
        version: Version::from(""),
        labels: [("vedette.dev/group".to_owned(), "g".to_owned())].into(),
        annotations: annotations.iter().map(text).collect(),
        selector: [("app".to_owned(), "redis".to_owned())].into(),
        port: Some(TargetPort::Number(6379)),
        headless: false,
        publishes_unready: false,
        created: 0,
        manager: "kubectl".to_owned(),
        deleting: false,
    };
    world.api.put_service(service);
}

/// The result of a run.
#[derive(Debug)]
pub struct FleetOutcome {
    /// The rule that was violated, and what happened.
    pub violation: Option<(&'static str, String)>,
    /// The trace, line by line.
    pub trace: Vec<String>,
    /// Number of `+switch-master` events of all daemons.
    pub switches: usize,
    /// Hash of the trace: equal for two runs of the same seed.
    pub digest: u64,
}

/// The end of a fault.
#[derive(Debug)]
enum Undo {
    Container(usize, bool),
    Pod(usize),
    Recreate(usize),
    Daemon(usize),
    Api,
    ApiFaults,
    Cut(String, String),
    /// A second Service with the group's label.
    Copy,
}

/// The name of the second Service. It sorts before the name of the first one, `redis`.
const COPY: &str = "external";

/// Runs one seed with random faults.
#[must_use]
pub fn run_fleet(seed: u64) -> FleetOutcome {
    let mut world = world(
        seed,
        &[
            ("vedette.dev/quorum", "2"),
            ("vedette.dev/down-after-milliseconds", if seed.is_multiple_of(3) { "5000" } else { "1000" }),
            ("vedette.dev/fast-down-after-milliseconds", if seed.is_multiple_of(2) { "100" } else { "0" }),
        ],
    );
    world.has_boot_guard = seed % 4 < 2;
    world.loads = seed % 5 < 3;
    if !world.has_boot_guard {
        // Without the boot guard restarted nodes are primaries, and without a commit in the Lease only an
        // administrator can choose between them.
        world.run_to(HEAL, |world| world.lease().is_some_and(|lease| lease.primary.is_some()));
    }
    let mut undo: Vec<(crate::types::time::Time, Undo)> = Vec::new();
    let end = world.now + Duration::from_secs(world.rng.range(10, 60));
    while world.now < end && world.rules.broken.is_none() {
        let step = Duration::from_millis(world.rng.range(50, 4000));
        let next = world.now + step;
        loop {
            let first =
                undo.iter().enumerate().min_by_key(|(_, (at, _))| *at).map(|(index, (at, _))| (index, *at));
            let Some((index, at)) = first.filter(|(_, at)| *at <= next) else { break };
            world.run_until(at);
            let (_, what) = undo.swap_remove(index);
            world.undo(what);
        }
        world.run_until(next);
        if let Some((after, what)) = world.draw_fault() {
            undo.push((world.now + after, what));
        }
    }
    undo.sort_by_key(|(at, _)| *at);
    for (_, what) in undo {
        world.undo(what);
    }
    world.end_all_faults();
    let writes = world.rng.below(1_000_000);
    let all_agree = |world: &World| (0..PODS).any(|at| world.agree_on(at));
    let agreed =
        world.run_to(HEAL, all_agree) || (world.remove_foreign_data() && world.run_to(HEAL, all_agree));
    if !agreed {
        let what =
            (0..SIZE).map(|at| format!("d{at} {:?}", world.owned_answer(at))).collect::<Vec<_>>().join(", ");
        world.rules.break_rule("the fleet agrees after the faults", what);
    }
    let switches = world.daemons.iter().flat_map(|daemon| &daemon.events);
    let switches = switches.filter(|event| event.starts_with("+switch-master")).count();
    let digest = world.log.iter().fold(writes, |sum, line| {
        line.bytes().fold(sum, |sum, byte| sum.rotate_left(5).wrapping_mul(0x9E37_79B9) ^ u64::from(byte))
    });
    FleetOutcome { violation: world.rules.broken.take(), trace: world.log, switches, digest }
}

impl World {
    /// Causes a random fault. Returns its end, and when that is due.
    fn draw_fault(&mut self) -> Option<(Duration, Undo)> {
        let (pod, daemon) = (self.rng.index(PODS), self.rng.index(SIZE));
        let long = Duration::from_millis(self.rng.range(100, 12_000));
        match self.rng.below(16) {
            0..=2 if self.pods[pod].redis.is_some() => {
                self.kill_container(pod);
                // A node loses its data only while all others are running, so that the data never disappear.
                let others = self.pods.iter().filter(|other| other.redis.is_some()).count();
                let empty = self.has_boot_guard && others == PODS - 1 && self.rng.chance(200);
                Some((long, Undo::Container(pod, empty)))
            }
            3 if self.pods[pod].redis.is_some() => {
                if self.rng.chance(500) {
                    self.recreate_pod(pod, false);
                    return None;
                }
                if self.rng.chance(300) {
                    self.force_delete_pod(pod);
                    return Some((Duration::from_millis(self.rng.range(50, 2000)), Undo::Recreate(pod)));
                }
                // A normal deletion: the node has time to hand its role over.
                self.mark_deleting(pod);
                Some((long, Undo::Recreate(pod)))
            }
            4 if self.pods[pod].redis.is_some() => {
                self.note(|| format!("redis-{pod} freezes"));
                self.pods[pod].frozen = true;
                Some((long, Undo::Pod(pod)))
            }
            5 if self.daemons[daemon].engine.is_some() => {
                self.kill_daemon(daemon);
                Some((long, Undo::Daemon(daemon)))
            }
            6 if self.daemons[daemon].engine.is_some() => {
                self.note(|| format!("d{daemon} freezes for {long:?}"));
                self.daemons[daemon].frozen_until = Some(self.now + long);
                None
            }
            7 if !self.api_faults.unreachable => {
                self.set_api_unreachable(true);
                Some((long, Undo::Api))
            }
            8 | 9 => {
                self.api_faults.refused = self.rng.below(300);
                self.api_faults.failed = self.rng.below(300);
                self.api_faults.watch_lag = Duration::from_millis(self.rng.below(3000));
                Some((long, Undo::ApiFaults))
            }
            // Only with the boot guard: see `run_fleet`.
            10 if self.has_boot_guard && self.rng.chance(300) && !self.api_faults.unreachable => {
                self.note(|| "the group Lease is deleted".to_owned());
                let seen = self.api.delete_lease("v-group-g");
                self.notify_watches(&seen);
                None
            }
            11 => {
                if let Some(mut service) = self.api.services.get("redis").cloned() {
                    let name = self.pods[pod].name.clone();
                    self.note(|| format!("an administrator changes the Service's selector to {name}"));
                    service.selector.insert("statefulset.kubernetes.io/pod-name".to_owned(), name);
                    let seen = self.api.put_service(service);
                    self.notify_watches(&seen);
                }
                None
            }
            12 if self.daemons[daemon].engine.is_some() => {
                self.command(daemon, &["SENTINEL", "FAILOVER", "g"]);
                None
            }
            13 => {
                let from = self.daemons[daemon].ip.clone();
                let other = (daemon + 1) % SIZE;
                let to = if self.rng.chance(500) {
                    self.pods[pod].ip.clone()
                } else {
                    self.daemons[other].ip.clone()
                };
                self.cut_path(&from, &to);
                Some((long, Undo::Cut(from, to)))
            }
            14 if self.daemons[daemon].engine.is_some() => {
                let life = (daemon, self.daemons[daemon].life);
                self.daemon_takes(life, Input::Terminate);
                Some((Duration::from_secs(2), Undo::Daemon(daemon)))
            }
            // As by `kubectl expose service redis --name=external`.
            15 if !self.api.services.contains_key(COPY) => {
                let mut copy = self.api.services.get("redis").cloned()?;
                self.note(|| "the Service is copied".to_owned());
                (copy.name, copy.created) = (COPY.to_owned(), 1);
                copy.annotations.clear();
                let seen = self.api.put_service(copy);
                self.notify_watches(&seen);
                self.rng.chance(500).then_some((long, Undo::Copy))
            }
            _ => None,
        }
    }

    fn undo(&mut self, what: Undo) {
        match what {
            Undo::Container(pod, empty) => {
                if self.pods[pod].redis.is_none() {
                    self.start_container(pod, empty);
                }
            }
            Undo::Pod(pod) => self.resume(pod),
            Undo::Recreate(pod) => self.recreate_pod(pod, false),
            Undo::Daemon(daemon) => {
                if self.daemons[daemon].engine.is_some() {
                    self.kill_daemon(daemon);
                }
                self.start_daemon(daemon, SIZE);
            }
            Undo::Api => self.set_api_unreachable(false),
            Undo::ApiFaults => {
                (self.api_faults.refused, self.api_faults.failed) = (0, 0);
                self.api_faults.watch_lag = Duration::ZERO;
            }
            Undo::Cut(from, to) => self.heal_path(&from, &to),
            Undo::Copy => {
                let seen = self.api.delete_service(COPY);
                self.notify_watches(&seen);
            }
        }
    }

    /// Ends all faults.
    fn end_all_faults(&mut self) {
        self.note(|| "all faults end".to_owned());
        self.undo(Undo::ApiFaults);
        if self.api_faults.unreachable {
            self.set_api_unreachable(false);
        }
        for pod in 0..PODS {
            if self.pods[pod].redis.is_none() {
                self.start_container(pod, false);
            }
            if self.pods[pod].frozen {
                self.resume(pod);
            }
        }
        for daemon in 0..SIZE {
            if self.daemons[daemon].engine.is_none() {
                self.start_daemon(daemon, SIZE);
            }
        }
    }

    /// Does what the Event DataDiverged asks an administrator to do: deletes data that seem to belong to another
    /// database. Returns whether there were any.
    ///
    /// A node's data seem to be foreign if the node has lost its replication id, and was down when its group
    /// was first recorded or while the record was lost. If no primary is recorded at all, the administrator keeps
    /// the node with the most data.
    fn remove_foreign_data(&mut self) -> bool {
        let reported = |what: &str| {
            let start = format!("DataDiverged g: {what} ");
            self.has_boot_guard && self.api.events.iter().any(|event| event.starts_with(&start))
        };
        let held = |at: &usize| self.pods[*at].redis.as_ref().map_or(0, |redis| redis.data().len());
        let recorded = self.lease().is_some_and(|lease| lease.primary.is_some());
        let foreign: Vec<usize> = if recorded {
            (0..PODS)
                .filter(|at| reported(&format!("Pod '{}'", self.pods[*at].name)) && !self.is_recorded(*at))
                .collect()
        } else {
            let kept = (0..PODS).max_by_key(held);
            let others = (0..PODS).filter(|at| Some(*at) != kept && held(at) > 0);
            others.filter(|_| reported("The data nodes hold data of different histories, and")).collect()
        };
        for at in &foreign {
            self.recreate_pod(*at, true);
        }
        !foreign.is_empty()
    }

    /// Whether all daemons, the Service, the Lease and the data nodes agree on this Pod as the primary.
    pub(super) fn agree_on(&self, pod: usize) -> bool {
        let ip = &self.pods[pod].ip;
        // Called every simulated millisecond, so the most expensive checks come last.
        (0..self.daemons.len()).all(|at| {
            self.daemons[at].engine.is_none() || self.answer(at).is_some_and(|(host, _)| host == ip)
        }) && self.api.services.keys().all(|name| self.selected(name).as_ref() == Some(&self.pods[pod].name))
            && self.pods.iter().enumerate().all(|(at, other)| match &other.redis {
                Some(redis) if at == pod => redis.is_primary(),
                Some(redis) => redis.following().is_some_and(|(host, _, up)| host == ip && up),
                None => at != pod,
            })
            && self.lease().is_some_and(|lease| lease.holder.is_none() && lease.failover.is_none())
    }
}
