//! Draws the scenario of a seed. Each incident comes with its mirror image: the primary returns or it doesn't, and a
//! disconnected replica has missed writes or it hasn't.

use std::time::Duration;

use super::scenario::{Exit, Load, PRIMARY, Scenario, Setup, Step, Storage};
use crate::sim::kube::run::SIZE;
use crate::sim::redis::details::DiskFault;
use crate::sim::rng::Rng;

pub(super) const LONGEST_LOAD_BEFORE_CRASH: Duration = Duration::from_secs(3);

type Incident = fn(&mut Script);

/// Consecutive seeds take these in turn, so that a small sample has them all.
const INCIDENTS: [(&str, Incident); 12] = [
    ("the primary dies for good", Script::die),
    ("the primary's machine reboots", Script::reboot),
    ("the primary restarts at once", Script::restart),
    ("the primary loads slowly", Script::load_slowly),
    ("the primary crashes at each load", Script::crash_loop),
    ("all servers restart", Script::restart_all),
    ("all servers are redeployed", Script::redeploy),
    ("a replica returns after the primary has failed", Script::return_replica_first),
    ("a replica is promoted by hand", Script::promote_by_hand),
    ("disks are full", Script::fill_disks),
    ("the preferred replica has a fault", Script::harm_preferred_replica),
    ("the primary freezes", Script::freeze),
];

pub(super) fn draw(seed: u64) -> Scenario {
    let mut rng = Rng::new(seed, 78);
    let setup = draw_setup(&mut rng);
    let mut script = Script { rng, setup, steps: Vec::new(), stopped_replicas: Vec::new() };
    // The incident begins anywhere between two of the daemons' INFO requests.
    script.wait(0, 10_000);
    let (incident, write_steps) = INCIDENTS[seed as usize % INCIDENTS.len()];
    write_steps(&mut script);
    Scenario { seed, incident, setup: script.setup, steps: script.steps }
}

fn draw_setup(rng: &mut Rng) -> Setup {
    use Storage::{Aof, AofWithOffset, Cache, DisklessCache, Rdb};
    let mut priorities = vec![100];
    for _ in 0..rng.range(1, 2) {
        priorities.push(pick(rng, &[100, 100, 100, 100, 100, 1, 1, 0]));
    }
    Setup {
        priorities,
        storage: pick(rng, &[Aof, Aof, AofWithOffset, Rdb, Rdb, Cache, DisklessCache]),
        load: pick(rng, &[Load::Always, Load::Always, Load::Always, Load::AfterFailure, Load::Never]),
        down_after: Duration::from_secs(pick(rng, &[1, 2, 5, 10])),
        fast_down_after: Duration::from_millis(pick(rng, &[0, 0, 200])),
    }
}

fn pick<T: Copy>(rng: &mut Rng, choices: &[T]) -> T {
    choices[rng.index(choices.len())]
}

/// A scenario while it is being drawn.
struct Script {
    rng: Rng,
    setup: Setup,
    steps: Vec<Step>,
    stopped_replicas: Vec<usize>,
}

/// The incidents.
impl Script {
    fn die(&mut self) {
        self.harm_some_replicas();
        self.stop(PRIMARY);
        if self.rng.chance(250) {
            self.steps.push(Step::StopDaemon(0));
            self.wait(0, 5000);
            self.steps.push(Step::StartDaemon(0));
        }
        self.wait(0, 8000);
        self.repair_replicas();
    }

    fn reboot(&mut self) {
        self.harm_some_replicas();
        self.stop(PRIMARY);
        if self.rng.chance(600) {
            self.steps.push(Step::StopDaemon(0));
            self.wait(3000, 10_000);
            self.steps.push(Step::StartDaemon(0));
        }
        self.wait(3000, 20_000);
        self.repair_replicas();
        self.start(PRIMARY);
    }

    fn restart(&mut self) {
        self.harm_some_replicas();
        self.stop_process(PRIMARY);
        self.wait(0, 500);
        self.maybe_erase(PRIMARY);
        self.start(PRIMARY);
        self.wait(0, 2000);
        self.repair_replicas();
    }

    fn load_slowly(&mut self) {
        self.use_persistence();
        self.harm_some_replicas();
        self.stop_process(PRIMARY);
        self.wait(0, 500);
        let loading = self.duration(4000, 30_000);
        self.steps.push(Step::Start(PRIMARY, loading));
        self.repair_replicas();
    }

    fn crash_loop(&mut self) {
        self.use_persistence();
        self.steps.push(Step::Stop(PRIMARY, Exit::Kill));
        if self.rng.chance(600) {
            for replica in self.setup.replicas() {
                self.steps.extend([Step::Stop(replica, Exit::Kill), Step::EraseFiles(replica)]);
                self.start(replica);
            }
        }
        for _ in 0..self.rng.range(2, 6) {
            self.wait(12_000, 20_000);
            self.steps.push(Step::Start(PRIMARY, Duration::from_secs(60)));
            self.wait(1000, LONGEST_LOAD_BEFORE_CRASH.as_millis() as u64);
            self.steps.push(Step::Stop(PRIMARY, Exit::Kill));
        }
        if self.rng.chance(300) {
            self.start(PRIMARY);
        }
    }

    fn restart_all(&mut self) {
        self.harm_some_replicas();
        let daemons = pick(&mut self.rng, &[0, 0, 1, SIZE]);
        self.stop_all();
        self.steps.extend((0..daemons).map(Step::StopDaemon));
        self.steps.push(Step::RepairNetwork);
        let unlucky = self.rng.index(self.setup.servers().len());
        self.maybe_erase(unlucky);
        self.wait(0, 3000);
        self.steps.extend((0..daemons).map(Step::StartDaemon));
        let longest_gap = pick(&mut self.rng, &[300, 300, 15_000]);
        for server in self.shuffled_servers() {
            self.start(server);
            self.wait(0, longest_gap);
        }
    }

    fn redeploy(&mut self) {
        self.stop_all();
        for server in self.shuffled_servers() {
            self.wait(0, 1000);
            self.steps.push(Step::Redeploy(server));
        }
    }

    fn return_replica_first(&mut self) {
        for replica in self.setup.replicas() {
            self.stop_replica(replica);
            self.wait(2000, 12_000);
        }
        self.stop(PRIMARY);
        self.wait(0, 8000);
        self.repair_replicas();
        if self.rng.chance(600) {
            self.wait(5000, 45_000);
            self.start(PRIMARY);
        }
    }

    fn promote_by_hand(&mut self) {
        self.setup.down_after = Duration::from_secs(pick(&mut self.rng, &[5, 10]));
        self.stop(PRIMARY);
        self.wait(1000, 4000);
        self.steps.push(Step::PromoteByHand(self.setup.replicas().end - 1));
        if self.rng.chance(500) {
            self.wait(12_000, 20_000);
            self.start(PRIMARY);
        }
    }

    /// A replica that can't save loses writes only if it restarts before there is room again.
    fn fill_disks(&mut self) {
        self.setup.storage = Storage::Aof;
        self.setup.load = Load::Always;
        if self.rng.chance(800) {
            self.setup.priorities[1] = 1;
            self.steps.push(Step::FillDisk(1, DiskFault::Rewrite));
            self.wait(2000, 12_000);
        }
        self.steps.push(Step::FillDisk(PRIMARY, DiskFault::Append));
        self.wait(15_000, 25_000);
        if self.rng.chance(400) {
            self.steps.push(Step::FreeDisks);
            return;
        }
        self.stop_all();
        self.steps.push(Step::FreeDisks);
        for server in self.shuffled_servers() {
            self.start(server);
        }
    }

    fn harm_preferred_replica(&mut self) {
        self.setup.priorities = vec![100, 1, 100];
        if self.rng.chance(200) {
            self.steps.push(Step::DenySlaveof(1));
        } else {
            self.harm_replica(1);
            self.wait(3000, 13_000);
        }
        self.stop(PRIMARY);
        self.repair_replicas();
    }

    fn freeze(&mut self) {
        self.harm_some_replicas();
        self.steps.push(Step::Freeze(PRIMARY));
        self.wait(500, 20_000);
        self.steps.push(Step::Resume(PRIMARY));
        self.repair_replicas();
    }
}

/// The parts that incidents share.
impl Script {
    /// A time between these milliseconds, in tenths of a second.
    fn duration(&mut self, least: u64, most: u64) -> Duration {
        Duration::from_millis(self.rng.range(least / 100, most / 100) * 100)
    }

    fn wait(&mut self, least: u64, most: u64) {
        let duration = self.duration(least, most);
        self.steps.push(Step::Wait(duration));
    }

    fn use_persistence(&mut self) {
        self.setup.storage = pick(&mut self.rng, &[Storage::Aof, Storage::AofWithOffset, Storage::Rdb]);
    }

    fn shuffled_servers(&mut self) -> Vec<usize> {
        let mut servers: Vec<usize> = self.setup.servers().collect();
        servers.sort_by_cached_key(|_| self.rng.next());
        servers
    }

    /// The faults last for a few seconds, or clearly longer than redis-sentinel's limit of ten times `down-after`.
    fn harm_some_replicas(&mut self) {
        if self.rng.chance(250) {
            return;
        }
        for replica in self.setup.replicas() {
            if replica == 1 || self.rng.chance(400) {
                self.harm_replica(replica);
            }
        }
        if self.setup.down_after <= Duration::from_secs(2) && self.rng.chance(600) {
            self.steps.push(Step::Wait(self.setup.down_after * 20));
        } else {
            self.wait(1000, 7000);
        }
    }

    fn harm_replica(&mut self, replica: usize) {
        match self.rng.below(6) {
            0..3 => self.steps.push(Step::Disconnect(replica)),
            3 => self.steps.push(Step::DropPackets(replica)),
            4 => {
                let lag = self.duration(1000, 5000);
                self.steps.push(Step::Lag(replica, lag));
            }
            _ => self.stop_replica(replica),
        }
    }

    fn stop_replica(&mut self, replica: usize) {
        self.stop_process(replica);
        self.stopped_replicas.push(replica);
    }

    fn repair_replicas(&mut self) {
        self.steps.push(Step::RepairNetwork);
        for replica in std::mem::take(&mut self.stopped_replicas) {
            self.start(replica);
        }
    }

    fn draw_exit(&mut self) -> Exit {
        pick(&mut self.rng, &[Exit::Shutdown, Exit::Kill, Exit::PowerLoss])
    }

    fn stop(&mut self, server: usize) {
        let exit = self.draw_exit();
        self.steps.push(Step::Stop(server, exit));
    }

    /// The machine keeps running.
    fn stop_process(&mut self, server: usize) {
        let exit = pick(&mut self.rng, &[Exit::Shutdown, Exit::Kill]);
        self.steps.push(Step::Stop(server, exit));
    }

    fn stop_all(&mut self) {
        let exit = self.draw_exit();
        for server in self.setup.servers() {
            if !self.stopped_replicas.contains(&server) {
                self.steps.push(Step::Stop(server, exit));
            }
        }
    }

    fn maybe_erase(&mut self, server: usize) {
        if self.rng.chance(300) {
            self.steps.push(Step::EraseFiles(server));
        }
    }

    fn start(&mut self, server: usize) {
        let loading = Duration::from_millis(pick(&mut self.rng, &[0, 0, 300]));
        self.steps.push(Step::Start(server, loading));
    }
}
