//! A client that asks daemons for the primary and writes there, and an administrator that configures daemons again
//! after they lost state.

use std::time::Duration;

use super::{Event, World};
use crate::engine::Engine;
use crate::sim::facts::{address, canonical, group, host_name};
use crate::types::machine::Machine;
use crate::types::settings::GroupSettings;

/// Time between two requests of the client.
const CLIENT_EVERY: Duration = Duration::from_millis(300);

impl World {
    /// The client asks a random daemon for a primary, and sometimes for its epoch.
    pub(super) fn client(&mut self) {
        self.queue.push(self.now + CLIENT_EVERY, Event::Client);
        self.configure_daemons();
        let daemon = self.rng.index(self.plan.daemons);
        let name = self.plan.groups[self.rng.index(self.plan.groups.len())].name.clone();
        if self.rng.chance(200) {
            self.command(daemon, &["SENTINEL", "MASTER", &name]);
        }
        self.command(daemon, &["SENTINEL", "GET-MASTER-ADDR-BY-NAME", &name]);
    }

    /// The client writes to the address that it received.
    pub(super) fn write_at(&mut self, address: &str) {
        if let Some(node) = self.node_at(address) {
            self.note_known_to_clients(node);
            self.write_to(node);
        }
    }

    /// The administrator adds missing groups to daemons, and then sets their options.
    fn configure_daemons(&mut self) {
        for daemon in 0..self.plan.daemons {
            for at in 0..self.plan.groups.len() {
                let Some(engine) = &self.daemons[daemon].engine else { continue };
                let name = self.plan.groups[at].name.clone();
                let watched = engine.state.find(&name).is_some();
                if !watched && !self.removed.contains(&(daemon, at)) {
                    self.monitor(daemon, at);
                } else if watched && self.without_options.contains(&(daemon, name)) {
                    self.set_options(daemon, at);
                }
            }
        }
    }

    /// SENTINEL MONITOR, with the address that another daemon reports.
    fn monitor(&mut self, daemon: usize, at: usize) {
        let plan = &self.plan.groups[at];
        let others = (1..self.plan.daemons).map(|n| (daemon + n) % self.plan.daemons);
        let reported = others
            .filter_map(|other| self.daemons[other].engine.as_ref())
            .map(Engine::snapshot)
            .find_map(|settings| group(&settings, &plan.name).map(address));
        // If no daemon knows the primary, the administrator looks at the nodes.
        let is_primary =
            |node: &usize| self.nodes[*node].process.as_ref().is_some_and(|process| process.is_primary());
        let found = || plan.nodes.iter().copied().find(is_primary).map(|node| self.node_address(node));
        let Some(reported) = reported.or_else(found) else { return };
        let Some((ip, port)) = reported.rsplit_once(':') else { return };
        let host = if self.plan.names.is_some() { host_name(&canonical(ip)) } else { ip.to_owned() };
        let (name, quorum) = (plan.name.clone(), plan.options_of(daemon).0.to_string());
        let port = port.to_owned();
        self.without_options.insert((daemon, name.clone()));
        self.command(daemon, &["SENTINEL", "MONITOR", &name, &host, &port, &quorum]);
    }

    /// SENTINEL SET of the options that SENTINEL MONITOR doesn't take.
    fn set_options(&mut self, daemon: usize, at: usize) {
        if self.hosts[daemon].stopped > 0 {
            return;
        }
        let plan = self.plan.groups[at].clone();
        self.without_options.remove(&(daemon, plan.name.clone()));
        let options = [
            ("down-after-milliseconds", plan.options_of(daemon).1.as_millis().to_string()),
            ("failover-timeout", plan.failover_timeout.as_millis().to_string()),
            ("parallel-syncs", plan.parallel_syncs.to_string()),
            ("master-reboot-down-after-period", plan.reboot_down_after.as_millis().to_string()),
            ("auth-pass", plan.password.clone().unwrap_or_default()),
        ];
        for (option, value) in options.iter().filter(|(_, value)| !value.is_empty()) {
            self.command(daemon, &["SENTINEL", "SET", &plan.name, option, value]);
        }
    }

    /// After daemons lost state, the protocol alone can't repair some groups. The administrator keeps the primary
    /// that most daemons agree on.
    pub(super) fn repair_by_administrator(&mut self) {
        if self.figures.forgotten == 0 {
            return;
        }
        for at in 0..self.plan.groups.len() {
            let name = self.plan.groups[at].name.clone();
            let daemons = self.daemons.iter().enumerate();
            let views = daemons.filter_map(|(daemon, machine)| Some((daemon, machine.engine.as_ref()?)));
            let held: Vec<(usize, GroupSettings)> = views
                .filter_map(|(daemon, engine)| Some((daemon, group(&engine.snapshot(), &name)?.clone())))
                .collect();
            let reported =
                |primary: &String| held.iter().filter(|(_, group)| address(group) == *primary).count();
            let most = |primary: &String| reported(primary) > self.plan.daemons / 2;
            let Some(primary) = held.iter().map(|(_, group)| address(group)).find(most) else { continue };
            self.remove_wrong_groups(&held, &primary);
            self.demote_unknown_nodes(at, &held, &primary);
        }
    }

    /// Removes the group from daemons that have another primary, so that it is added again. A daemon that was
    /// configured while all others were down may have found another node that was a primary; at equal epochs
    /// no hello corrects it.
    fn remove_wrong_groups(&mut self, held: &[(usize, GroupSettings)], primary: &str) {
        for (daemon, group) in held {
            if self.forgot_state.contains(daemon) && address(group) != primary {
                self.trace.line(|| {
                    format!("--- the administrator removes the group from d{daemon}, to add it again")
                });
                self.figures.repaired_by_hand += 1;
                self.command(*daemon, &["SENTINEL", "REMOVE", group.name.as_str()]);
            }
        }
    }

    /// Sends SLAVEOF to the nodes that no daemon lists as replicas. A daemon that lost its file may know only
    /// such a node, and can't discover the others through it.
    fn demote_unknown_nodes(&mut self, at: usize, held: &[(usize, GroupSettings)], primary: &str) {
        for node in self.plan.groups[at].nodes.clone() {
            let own = self.node_address(node);
            let known = |host: &str, port: u16| format!("{}:{port}", canonical(host)) == own;
            let mut replicas = held.iter().flat_map(|(_, group)| &group.known_replicas);
            let unknown = own != primary && !replicas.any(|at| known(&at.host, at.port));
            if unknown && let Some((ip, port)) = primary.rsplit_once(':') {
                self.trace.line(|| format!("--- the administrator makes n{node} follow {primary}"));
                self.figures.repaired_by_hand += 1;
                self.allow_losses(node);
                self.command_node(node, &["SLAVEOF", ip, port]);
            }
        }
    }
}
