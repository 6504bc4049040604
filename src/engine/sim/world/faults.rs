//! Executes the steps of the plan, and ends their faults.

use std::time::Duration;

use super::forger::Forgery;
use super::incidents::SecondFault;
use super::{Delivery, Event, HostId, Undo, World};
use crate::sim::facts::canonical;
use crate::sim::plan::{File, StepKind, Target};
use crate::types::time::Time;

impl World {
    /// Schedules the plan's steps.
    pub(crate) fn begin_chaos(&mut self) {
        let end = self.now + self.plan.chaos;
        self.chaos = Some((self.now, end));
        for (n, step) in self.plan.steps.iter().enumerate() {
            self.queue.push(self.now + step.after, Event::Step(n));
        }
    }

    /// The time when all faults have ended.
    pub(crate) fn chaos_end(&self) -> Time {
        self.chaos.map_or(self.now, |(_, end)| end)
    }

    pub(super) fn begin(&mut self, step: usize) {
        if let Some(step) = self.plan.steps.get(step) {
            let kind = step.kind.clone();
            self.execute(kind);
            self.check_elections();
        }
    }

    pub(crate) fn execute(&mut self, kind: StepKind) {
        self.trace.line(|| format!("--- {kind:?}"));
        match kind {
            StepKind::Forge { message, in_name_of, group, every, lasts } => {
                let until = self.now + lasts;
                let until = self.chaos.map_or(until, |(_, last)| until.min(last));
                self.forged_until = self.forged_until.max(until);
                self.forge(Forgery { message, in_name_of, group, every, until, next: 0 });
            }
            StepKind::Kill { target, lasts, power, lose_data, loading, file } => {
                let host = self.host_of(target);
                if self.hosts[host].running {
                    self.kill(host, power);
                    self.later(lasts, Undo::Boot { host, loading, lose_data, file });
                }
            }
            StepKind::Pause { target, lasts } => {
                let host = self.host_of(target);
                self.hosts[host].stopped += 1;
                self.later(lasts, Undo::Resume(host));
            }
            StepKind::Cut { from, to, one_way, lasts } => {
                let (from, to) = (self.host_of(from), self.host_of(to));
                let mut paths = vec![(from, to)];
                if !one_way {
                    paths.push((to, from));
                }
                paths.retain(|(from, to)| from != to);
                self.cut(paths, lasts);
            }
            StepKind::Partition { side, one_way, lasts } => {
                let inside: Vec<HostId> = side.into_iter().map(|target| self.host_of(target)).collect();
                let hosts = 0..self.hosts.len();
                let paths = hosts.clone().flat_map(|from| hosts.clone().map(move |to| (from, to)));
                let paths = paths.filter(|(from, to)| {
                    inside.contains(from) != inside.contains(to) && (!one_way || inside.contains(from))
                });
                let paths = paths.collect();
                self.cut(paths, lasts);
            }
            StepKind::Reset { target } => {
                let host = self.host_of(target);
                for (net, _) in self.net.ends_at(host) {
                    for (end, side) in self.net.reset(net) {
                        self.deliver(end, Delivery::Reset { net, side });
                    }
                }
            }
            StepKind::Slow { from, to, latency, lasts } => {
                let (from, to) = (self.host_of(from), self.host_of(to));
                if from != to {
                    let usual = self.net.set_latency(from, to, latency);
                    self.later(lasts, Undo::Latency(from, to, usual.min(Duration::from_millis(45))));
                }
            }
            StepKind::SlowDisk { daemon, write, lasts } => {
                self.daemons[daemon].disk.slow = Some(write);
                self.later(lasts, Undo::FastDisk(daemon));
            }
            StepKind::BrokenDisk { daemon, lasts } => {
                self.daemons[daemon].disk.broken += 1;
                self.later(lasts, Undo::WorkingDisk(daemon));
            }
            StepKind::BrokenResolver { daemon, lasts } => {
                self.daemons[daemon].resolver_failures += 1;
                self.later(lasts, Undo::Resolver(daemon));
            }
            StepKind::Busy { target, lasts, killable } => {
                let until = self.now + lasts;
                if let Some(process) = self
                    .host_of(target)
                    .checked_sub(self.plan.daemons)
                    .and_then(|node| self.nodes[node].process.as_mut())
                {
                    process.make_busy(until, killable);
                }
            }
            StepKind::RefuseSlaveof { node, lasts } => {
                self.figures.incidents += 1;
                self.refuse_slaveof(node, true);
                self.later(lasts, Undo::AllowSlaveof(node));
            }
            StepKind::NeverSynchronize { node, lasts } => self.never_synchronize(node, lasts),
            StepKind::SlowDaemon { daemon, by, lasts } => self.slow_down(daemon, by, lasts),
            StepKind::SecondFault { group, after, cut, lasts } => {
                self.second_faults.insert(group, SecondFault { after, cut, lasts });
            }
            StepKind::SlaveofByHand { node, to } => {
                let group = &self.plan.groups[self.plan.group_of(node)];
                if group.nodes.contains(&to) && to != node {
                    let host = self.ip(self.node_host(to));
                    self.command_replica(node, &["SLAVEOF", &host, "6379"]);
                }
            }
            StepKind::PromoteByHand { node } => {
                self.allow_losses(node);
                if self.command_replica(node, &["SLAVEOF", "NO", "ONE"]) {
                    self.note_unplanned_primary(node);
                }
            }
            StepKind::Failover { daemon, group } => {
                let name = self.plan.groups[group].name.clone();
                self.begin_burst(group);
                self.command(daemon, &["SENTINEL", "FAILOVER", &name]);
            }
            StepKind::Simulate { daemon, flag } => {
                self.command(daemon, &["SENTINEL", "SIMULATE-FAILURE", flag]);
            }
            StepKind::Flush { daemon } => self.command(daemon, &["SENTINEL", "FLUSHCONFIG"]),
            StepKind::Set { daemon, group, option, value } => {
                let name = self.plan.groups[group].name.clone();
                self.command(daemon, &["SENTINEL", "SET", &name, option, &value.to_string()]);
            }
            StepKind::DelayPackets { permille, by, lasts } => {
                self.net.delay_packets(permille, by);
                self.later(lasts, Undo::NoDelay);
            }
            StepKind::ResetGroup { daemon, group } => {
                let name = self.plan.groups[group].name.clone();
                self.command(daemon, &["SENTINEL", "RESET", &name]);
            }
            StepKind::Remove { daemon, group, lasts } => {
                if !self.may_forget(daemon) {
                    return;
                }
                self.forgot_state.insert(daemon);
                let name = self.plan.groups[group].name.clone();
                self.removed.insert((daemon, group));
                self.command(daemon, &["SENTINEL", "REMOVE", &name]);
                self.later(lasts, Undo::Monitor { daemon, group });
            }
        }
    }

    pub(super) fn undo(&mut self, undo: Undo) {
        self.trace.line(|| format!("--- ends: {undo:?}"));
        match undo {
            Undo::Boot { host, loading, lose_data, file } => self.boot(host, loading, lose_data, file),
            Undo::Resume(host) => self.resume(host),
            Undo::Heal(paths) => {
                for (from, to) in paths {
                    for (at, net, to) in self.net.heal(self.now, from, to) {
                        self.queue.push(at, Event::Release { net, to });
                    }
                }
            }
            Undo::Latency(from, to, usual) => {
                self.net.set_latency(from, to, usual);
            }
            Undo::NoDelay => self.net.delay_packets(0, Duration::ZERO),
            Undo::Monitor { daemon, group } => {
                self.removed.remove(&(daemon, group));
            }
            Undo::AllowSlaveof(node) => self.refuse_slaveof(node, false),
            Undo::WorkingCopies(node) => self.nodes[node].failing_copies -= 1,
            Undo::FastDisk(daemon) => self.daemons[daemon].disk.slow = None,
            Undo::Resolver(daemon) => self.daemons[daemon].resolver_failures -= 1,
            Undo::WorkingDisk(daemon) => self.daemons[daemon].disk.broken -= 1,
        }
    }

    /// Ends the process at a host. If the machine loses power, other machines aren't notified.
    pub(super) fn kill(&mut self, host: HostId, power: bool) {
        for (net, side) in self.net.ends_at(host) {
            if power {
                self.net.close_silently(net, side);
            } else {
                let due = self.net.close(self.now, net, side);
                self.post(due);
            }
        }
        let state = &mut self.hosts[host];
        state.running = false;
        state.powered = !power;
        state.mailbox.clear();
        state.life += 1;
        state.wake_at = None;
        if host < self.plan.daemons {
            self.end_daemon(host);
        } else {
            self.end_node(host - self.plan.daemons);
        }
    }

    fn boot(&mut self, host: HostId, loading: Duration, lose_data: bool, file: File) {
        if self.hosts[host].running {
            return;
        }
        self.figures.restarts += 1;
        self.hosts[host].powered = true;
        let due = self.net.power_up(self.now, host);
        self.post(due);
        if host < self.plan.daemons {
            self.boot_daemon(host, file);
        } else {
            self.boot_node(host - self.plan.daemons, loading, lose_data);
        }
    }

    fn cut(&mut self, paths: Vec<(HostId, HostId)>, lasts: Duration) {
        for (from, to) in &paths {
            self.net.cut(*from, *to);
        }
        self.later(lasts, Undo::Heal(paths));
    }

    /// Schedules the end of a fault, at the latest at the end of all faults.
    pub(super) fn later(&mut self, lasts: Duration, undo: Undo) {
        let end = self.now + lasts;
        let end = self.chaos.map_or(end, |(_, last)| end.min(last.max(self.now)));
        self.queue.push(end, Event::Undo(undo));
    }

    /// Sends an administrator's command to a node if it is a replica. Returns whether it was.
    fn command_replica(&mut self, node: usize, words: &[&str]) -> bool {
        let replica = self.nodes[node].process.as_ref().is_some_and(|process| !process.is_primary());
        if replica {
            self.command_node(node, words);
        }
        replica
    }

    /// Sends an administrator's command to a node.
    pub(super) fn command_node(&mut self, node: usize, words: &[&str]) {
        let now = self.now;
        let Some(process) = self.nodes[node].process.as_mut() else { return };
        let mut effects = Vec::new();
        process.execute_directly(words, now, &mut effects);
        self.carry_out(node, effects);
    }

    pub(super) fn host_of(&self, target: Target) -> HostId {
        match target {
            Target::Daemon(daemon) => daemon,
            Target::Node(node) => self.node_host(node),
            Target::PrimaryOf(group) => {
                let plan = &self.plan.groups[group];
                let held =
                    self.daemons[0].disk.saved().groups.iter().find(|held| held.name.as_str() == plan.name);
                let host = held.and_then(|held| self.host_of_ip.get(&canonical(&held.primary.host))).copied();
                host.unwrap_or_else(|| self.node_host(plan.nodes[0]))
            }
        }
    }
}
