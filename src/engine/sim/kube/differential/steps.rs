//! What each step of a scenario does to the simulated servers and their network.

use std::time::Duration;

use super::play::{Mode, Play};
use super::scenario::{Exit, PRIMARY, Step, Storage};
use crate::sim::kube::run::SIZE;
use crate::sim::kube::world::{Event, PORT};
use crate::sim::redis::Durable;
use crate::sim::redis::details::DiskFault;
use crate::sim::rng::Rng;

/// No simulated host has this address.
const DEAD_ADDRESS: &str = "10.0.9.9";

impl Play<'_> {
    pub(super) fn take(&mut self, step: Step) {
        self.world.note(|| format!("--- {step:?}"));
        match step {
            Step::Wait(period) => self.run_for(period),
            Step::Disconnect(replica) => self.disconnect(replica),
            Step::DropPackets(replica) => self.world.cut_path(&self.ip(PRIMARY), &self.ip(replica)),
            Step::Lag(replica, lag) => self.world.pods[replica].lag = lag,
            Step::RepairNetwork => self.repair_network(),
            Step::DenySlaveof(server) => {
                self.world.pods[server].redis.as_mut().unwrap().refuses = Some("SLAVEOF");
            }
            Step::Stop(server, exit) => self.stop(server, exit),
            Step::EraseFiles(server) => self.replace_files(server, Durable::default()),
            Step::Start(server, loading) => self.start(server, loading),
            Step::Redeploy(server) => self.redeploy(server),
            Step::Freeze(server) => self.world.pods[server].frozen = true,
            Step::Resume(server) => self.world.resume(server),
            Step::StopDaemon(daemon) => self.world.kill_daemon(daemon),
            Step::StartDaemon(daemon) => self.world.start_daemon(daemon, SIZE),
            Step::PromoteByHand(server) => self.promote_by_hand(server),
            Step::FillDisk(server, fault) => self.fill_disk(server, fault),
            Step::FreeDisks => self.free_disks(),
        }
        self.world.deliver_delayed();
    }

    fn disconnect(&mut self, server: usize) {
        self.world.cut_path(&self.ip(PRIMARY), &self.ip(server));
        for (link, (replica, primary)) in self.world.links.clone() {
            if let Some(primary) = primary
                && replica.0 == server
            {
                self.world.links.remove(&link);
                self.world.repl_gone(replica, link);
                self.world.replica_gone(primary, link);
            }
        }
    }

    fn repair_network(&mut self) {
        for replica in self.scenario.setup.replicas() {
            self.world.pods[replica].lag = Duration::ZERO;
            if !self.unpowered.contains(&PRIMARY) && !self.unpowered.contains(&replica) {
                self.world.heal_path(&self.ip(PRIMARY), &self.ip(replica));
            }
        }
    }

    /// The addresses of the daemons, and of the other servers whose machines are running.
    fn hosts_besides(&self, server: usize) -> Vec<String> {
        let mut hosts: Vec<String> = self.world.daemons.iter().map(|daemon| daemon.ip.clone()).collect();
        for other in self.scenario.setup.servers() {
            if other != server && !self.unpowered.contains(&other) {
                hosts.push(self.ip(other));
            }
        }
        hosts
    }

    fn stop(&mut self, server: usize, exit: Exit) {
        if exit == Exit::Shutdown {
            self.save_if_configured(server);
        }
        let files = self.files(server);
        // The end of a link overtakes a lagging stream, but it doesn't cross a network partition.
        for (link, (replica, primary)) in self.world.links.clone() {
            if primary.is_some_and(|(primary, _)| primary == server) {
                self.world.queue.push(self.world.now, Event::ReplGone { to: replica, link });
            }
        }
        match exit {
            Exit::Shutdown | Exit::Kill => self.world.kill_container(server),
            Exit::PowerLoss => self.power_off(server),
        }
        self.replace_files(server, files);
    }

    fn power_off(&mut self, server: usize) {
        for host in self.hosts_besides(server) {
            self.world.cut_path(&self.ip(server), &host);
        }
        self.unpowered.push(server);
        self.world.end_process(server, false);
    }

    pub(super) fn save_if_configured(&mut self, server: usize) {
        if self.scenario.setup.storage == Storage::Rdb {
            self.world.pods[server].redis.as_mut().unwrap().save(self.world.now);
        }
    }

    /// The data on the disk of a running server.
    fn files(&self, server: usize) -> Durable {
        if let Some(saved) = self.full_disks.get(&server) {
            return saved.clone();
        }
        let redis = self.process(server).unwrap();
        match self.scenario.setup.storage {
            Storage::Aof | Storage::AofWithOffset => redis.durable(),
            Storage::Rdb | Storage::Cache => redis.snapshot(),
            Storage::DisklessCache => Durable::default(),
        }
    }

    /// The configuration file stays.
    fn replace_files(&mut self, server: usize, files: Durable) {
        let durable = &mut self.world.pods[server].durable;
        *durable = Durable { replica_of: durable.replica_of.take(), ..files };
    }

    fn start(&mut self, server: usize, loading: Duration) {
        if self.unpowered.contains(&server) {
            self.unpowered.retain(|other| *other != server);
            for host in self.hosts_besides(server) {
                self.world.heal_path(&self.ip(server), &host);
            }
        }
        // Run ids break ties between replicas, so a process must get the same one in every mode.
        let process = self.world.pods[server].life * 100 + server as u64;
        self.world.rng = Rng::new(self.scenario.seed, process);
        self.world.start_container(server, false);
        self.configure(server, loading);
    }

    fn redeploy(&mut self, server: usize) {
        match self.mode {
            Mode::Votes(_) => {
                self.world.pods[server].durable.replica_of = Some((DEAD_ADDRESS.to_owned(), PORT));
            }
            Mode::Leases => {
                self.world.delete_pod(server);
                self.world.create_pending_pod(server);
                self.world.pods[server].ip = self.world.new_ip();
            }
        }
        self.start(server, Duration::ZERO);
    }

    /// Applies the scenario's settings to a process that has just started.
    pub(super) fn configure(&mut self, server: usize, loading: Duration) {
        let redis = self.world.pods[server].redis.as_mut().unwrap();
        let loading = if redis.data().is_empty() { Duration::ZERO } else { loading };
        redis.config.priority = self.scenario.setup.priorities[server];
        let is_cache = matches!(self.scenario.setup.storage, Storage::Cache | Storage::DisklessCache);
        redis.enable_details(self.world.now, loading, is_cache);
    }

    fn promote_by_hand(&mut self, server: usize) {
        if self.writable_primary().is_none() {
            self.world.ask_node(server, &["SLAVEOF", "NO", "ONE"]);
            self.client.add_keys(&mut self.world, server, 50);
        }
    }

    fn fill_disk(&mut self, server: usize, fault: DiskFault) {
        self.full_disks.insert(server, self.files(server));
        self.world.pods[server].redis.as_mut().unwrap().set_disk_fault(Some(fault));
    }

    fn free_disks(&mut self) {
        self.full_disks.clear();
        for redis in self.world.pods.iter_mut().filter_map(|pod| pod.redis.as_mut()) {
            redis.set_disk_fault(None);
        }
    }
}
