//! Plays a scenario in one mode, and measures what the client experiences.

use std::collections::BTreeMap;
use std::time::Duration;

use super::client::Client;
use super::outcome::Outcome;
use super::scenario::{Load, PRIMARY, Scenario, Storage};
use crate::engine::policy::Rules;
use crate::engine::state::faults::Faults;
use crate::sim::kube::run::{SIZE, add_service};
use crate::sim::kube::strict::file;
use crate::sim::kube::world::World;
use crate::sim::redis::files::Persistence;
use crate::sim::redis::{Durable, FakeRedis};

/// The client writes at this interval.
pub(super) const PACE: Duration = Duration::from_millis(100);
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(30);
/// A run ends when the group has been whole for this long.
const STABLE_FOR: Duration = Duration::from_secs(5);
/// Otherwise it ends this long after the last step, which is later than every timed wait.
const PATIENCE: Duration = Duration::from_secs(100);

#[derive(Clone, Copy, Debug)]
pub(super) enum Mode {
    Votes(Rules),
    Leases,
}

pub(super) struct Play<'a> {
    pub(super) scenario: &'a Scenario,
    pub(super) mode: Mode,
    pub(super) world: World,
    pub(super) client: Client,
    /// The last data that each server with a full disk could save.
    pub(super) full_disks: BTreeMap<usize, Durable>,
    pub(super) unpowered: Vec<usize>,
    outage: Duration,
}

pub(super) fn play(scenario: &Scenario, mode: Mode) -> Outcome {
    let mut play = Play::new(scenario, mode);
    play.set_up();
    for step in &scenario.steps {
        play.take(*step);
    }
    play.settle();
    play.into_outcome()
}

impl<'a> Play<'a> {
    fn new(scenario: &'a Scenario, mode: Mode) -> Self {
        let mut world = World::empty(scenario.seed);
        world.delayed = Some(Vec::new());
        world.loses_unsent_stream = true;
        world.has_boot_guard = matches!(mode, Mode::Leases);
        world.persistence = Some(match scenario.setup.storage {
            Storage::Aof => Persistence::Aof,
            Storage::AofWithOffset => Persistence::AofWithOffset,
            Storage::Rdb | Storage::Cache => Persistence::Rdb,
            Storage::DisklessCache => Persistence::Nothing,
        });
        Self {
            scenario,
            mode,
            world,
            client: Client::default(),
            full_disks: BTreeMap::new(),
            unpowered: Vec::new(),
            outage: Duration::ZERO,
        }
    }

    /// Builds a working group. Some keys are deleted after the first synchronization, so only its file still has them.
    fn set_up(&mut self) {
        for server in self.scenario.setup.servers() {
            let follows = (server != PRIMARY).then(|| self.ip(PRIMARY));
            self.world.add_pod(follows);
            self.configure(server, Duration::ZERO);
        }
        self.client.add_keys(&mut self.world, PRIMARY, 200);
        self.world.run_for(Duration::from_secs(6));
        self.client.delete_first_keys(&mut self.world, PRIMARY, 50);
        self.start_daemons();
        self.world.run_for(Duration::from_secs(6));
        for server in self.scenario.setup.servers() {
            self.save_if_configured(server);
        }
        // The daemons see the saves in their next INFO.
        self.run_for(Duration::from_secs(11));
        assert!(self.outage.is_zero() && self.is_whole(), "{}", self.world.log.join("\n"));
    }

    fn start_daemons(&mut self) {
        let setup = &self.scenario.setup;
        let annotations = [
            ("vedette.dev/quorum", "2"),
            ("vedette.dev/down-after-milliseconds", &setup.down_after.as_millis().to_string()),
            ("vedette.dev/fast-down-after-milliseconds", &setup.fast_down_after.as_millis().to_string()),
            ("vedette.dev/failover-timeout", &FAILOVER_TIMEOUT.as_millis().to_string()),
        ];
        add_service(&mut self.world, &annotations);
        for _ in 0..SIZE {
            self.world.add_daemon();
        }
        for at in 0..SIZE {
            if let Mode::Votes(rules) = self.mode {
                let mut settings = file(&self.world, at);
                settings.groups[0].down_after = setup.down_after;
                settings.groups[0].failover_timeout = FAILOVER_TIMEOUT;
                let daemon = &mut self.world.daemons[at];
                daemon.fast_down_after.insert(settings.groups[0].name.clone(), setup.fast_down_after);
                daemon.file = Some(settings);
                daemon.faults = Faults::default().with_policy(rules);
            }
            self.world.start_daemon(at, SIZE);
        }
    }

    pub(super) fn ip(&self, server: usize) -> String {
        self.world.pods[server].ip.clone()
    }

    pub(super) fn process(&self, server: usize) -> Option<&FakeRedis> {
        self.world.pods[server].redis.as_ref()
    }

    /// Runs with the client. It writes in the middle of each interval, so that no write is in transit at a step.
    pub(super) fn run_for(&mut self, period: Duration) {
        let end = self.world.now + period;
        while self.world.now < end {
            self.world.run_for(PACE / 2);
            match self.writable_primary() {
                Some(primary) if self.is_client_active() => self.client.write(&mut self.world, primary),
                Some(_) => {}
                None => self.outage += PACE,
            }
            self.world.run_for(PACE / 2);
        }
    }

    fn is_client_active(&self) -> bool {
        match self.scenario.setup.load {
            Load::Always => true,
            Load::AfterFailure => !self.outage.is_zero() || self.world.pods[PRIMARY].life > 1,
            Load::Never => false,
        }
    }

    /// The server that the client is sent to: by the Service, or by the daemon with the highest epoch.
    fn named_primary(&self) -> Option<usize> {
        match self.mode {
            Mode::Votes(_) => {
                let answers = (0..SIZE).filter_map(|daemon| self.world.answer(daemon));
                let (host, _) = answers.max_by_key(|(_, epoch)| *epoch)?;
                self.world.pod_at(host)
            }
            Mode::Leases => {
                let selected = self.world.selected("redis")?;
                self.world.pods.iter().position(|pod| pod.name == selected)
            }
        }
    }

    pub(super) fn writable_primary(&mut self) -> Option<usize> {
        let primary = self.named_primary()?;
        let pod = &mut self.world.pods[primary];
        let is_writable = !pod.frozen && pod.redis.as_mut()?.accepts_writes(self.world.now);
        is_writable.then_some(primary)
    }

    /// Whether there is a writable primary, and all running servers that accept SLAVEOF replicate it.
    fn is_whole(&mut self) -> bool {
        let Some(primary) = self.writable_primary() else { return false };
        let address = self.ip(primary);
        let others = self.scenario.setup.servers().filter(|server| *server != primary);
        others
            .filter_map(|server| self.process(server))
            .filter(|redis| redis.refuses.is_none())
            .all(|redis| redis.following().is_some_and(|(host, _, is_up)| is_up && host == address))
    }

    fn settle(&mut self) {
        let end = self.world.now + PATIENCE;
        let mut whole_since = self.world.now;
        while self.world.now < end && self.world.now.since(whole_since) < STABLE_FOR {
            self.run_for(PACE);
            if !self.is_whole() {
                whole_since = self.world.now;
            }
        }
    }

    fn into_outcome(mut self) -> Outcome {
        let primary = self.writable_primary();
        let is_whole = self.is_whole();
        let running = self.scenario.setup.servers().filter_map(|server| self.process(server));
        let held: Vec<u32> = running.flat_map(FakeRedis::data).copied().collect();
        let unrecoverable = self.client.lost_in(&held);
        let served = primary.and_then(|primary| self.process(primary)).map(FakeRedis::data);
        Outcome {
            uses_leases: matches!(self.mode, Mode::Leases),
            primary,
            is_whole,
            lost: served.map_or(unrecoverable, |data| self.client.lost_in(data)),
            unrecoverable,
            resurrected: served.map_or(0, |data| self.client.resurrected_in(data)),
            outage: self.outage,
            violation: self.world.rules.broken.map(|(rule, what)| format!("'{rule}': {what}")),
            log: self.world.log,
        }
    }
}
