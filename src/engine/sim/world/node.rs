//! The data nodes and their machines, and checks of the commands that daemons send them.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Delivery, NODE_PORT, NetId, Packet, Side, World};
use crate::protocol::resp::Reply;
use crate::sim::facts::{Fact, canonical};
use crate::sim::net::HostId;
use crate::sim::plan::{DaemonId, NodeId};
use crate::sim::redis::{Durable, Effect, FakeRedis, NodeConfig, ReplMsg};
use crate::sim::rng::Rng;
use crate::types::time::Time;

#[derive(Debug)]
pub(super) struct DataHost {
    pub(super) config: NodeConfig,
    pub(super) durable: Durable,
    pub(super) process: Option<FakeRedis>,
    /// Number of active faults that break its link at the end of a full synchronization.
    pub(super) failing_copies: u32,
    primary: Option<NetId>,
    /// Accepted connections.
    clients: BTreeSet<NetId>,
    /// When it last became a primary without a daemon's command, and the daemons that sent SLAVEOF since.
    unplanned_since: Option<Time>,
    sent_slaveof_by: BTreeSet<DaemonId>,
    /// When a daemon last sent it SLAVEOF with an address.
    last_slaveof_at: Option<Time>,
}

/// How long it can take until a daemon notices that a node that it demoted is a primary again. Packets can be
/// three seconds late, and the daemon relies on reports that are up to one second old.
const NOTICE_DELAY: Duration = Duration::from_secs(5);

impl World {
    pub(super) fn make_nodes(&mut self) {
        for group in self.plan.groups.clone() {
            for (at, node) in group.nodes.iter().enumerate() {
                let ip = self.ip(self.node_host(*node));
                let primary = self.ip(self.node_host(group.nodes[0]));
                let config = NodeConfig {
                    ip,
                    port: NODE_PORT,
                    priority: group.priorities[at],
                    password: group.password.clone(),
                    repl_timeout: Duration::from_secs(15),
                    backlog: 60,
                    transfer: self.rng.millis(20, 1500),
                    info_has_keyspace: true,
                    unknown_command: group.unknown_command,
                };
                let replica_of = (at > 0).then_some((primary, NODE_PORT));
                let durable = Durable { replica_of, ..Durable::default() };
                self.nodes.push(DataHost {
                    config,
                    durable,
                    process: None,
                    failing_copies: 0,
                    primary: None,
                    clients: BTreeSet::new(),
                    unplanned_since: None,
                    sent_slaveof_by: BTreeSet::new(),
                    last_slaveof_at: None,
                });
            }
        }
        for node in 0..self.nodes.len() {
            self.boot_node(node, Duration::ZERO, false);
        }
    }

    pub(super) fn boot_node(&mut self, node: NodeId, loading: Duration, lose_data: bool) {
        if lose_data {
            self.allow_losses(node);
        }
        let host = self.node_host(node);
        let rng = Rng::new(self.rng.next(), 5);
        let data_host = &mut self.nodes[node];
        let mut durable = std::mem::take(&mut data_host.durable);
        let undone = durable.demoted && durable.replica_of.is_none();
        if lose_data {
            durable = Durable {
                replica_of: durable.replica_of,
                primary_period: durable.primary_period,
                ..Durable::default()
            };
        }
        let process = FakeRedis::boot(data_host.config.clone(), durable, rng, self.now, loading);
        data_host.process = Some(process);
        if undone {
            self.note_unplanned_primary(node);
        }
        self.hosts[host].running = true;
        self.hosts[host].life += 1;
        self.wake_node(node);
    }

    /// A node becomes a primary without a daemon's command: an administrator promotes it, or it was killed before
    /// it saved that it is a replica. The daemons don't notice at once, and writes that it accepts until it
    /// is demoted are lost.
    pub(super) fn note_unplanned_primary(&mut self, node: NodeId) {
        self.nodes[node].unplanned_since = Some(self.now);
        self.promoted.insert(node);
        self.nodes[node].sent_slaveof_by.clear();
        self.allow_losses(node);
    }

    /// Ends the process; its disk remains.
    pub(super) fn end_node(&mut self, node: NodeId) {
        let data_host = &mut self.nodes[node];
        if let Some(process) = data_host.process.take() {
            let primary_period = process.primary_since().map(|since| (since, self.now));
            data_host.durable =
                Durable { primary_period, demoted: !process.is_primary(), ..process.durable() };
        }
        data_host.primary = None;
        data_host.clients.clear();
    }

    pub(super) fn wake_node(&mut self, node: NodeId) {
        let mut effects = Vec::new();
        if let Some(process) = &mut self.nodes[node].process {
            process.timer(self.now, &mut effects);
        }
        self.carry_out(node, effects);
    }

    pub(super) fn node_takes(&mut self, node: NodeId, delivery: Delivery) {
        let now = self.now;
        let data_host = &mut self.nodes[node];
        let Some(process) = &mut data_host.process else { return };
        let mut effects = Vec::new();
        match delivery {
            Delivery::Accepted(net) => {
                data_host.clients.insert(net);
                process.accept(net);
            }
            Delivery::Packet { net, side: Side::Listener, packet } => match packet {
                Packet::Request(args) => {
                    if !data_host.clients.contains(&net) {
                        return;
                    }
                    // A SLAVEOF sent during a pause of writes may arrive after it. The daemon can't know, and
                    // the writes in between are lost.
                    let follow = args.first().is_some_and(|word| word.eq_ignore_ascii_case(b"SLAVEOF"));
                    let last_slaveof_at = data_host.last_slaveof_at.filter(|_| follow);
                    let late = last_slaveof_at
                        .is_some_and(|at| process.pause_expired(now).is_some_and(|over| at < over));
                    if !process.request(net, &args, now, &mut effects) {
                        let words = args.iter().map(|word| String::from_utf8_lossy(word)).collect::<Vec<_>>();
                        let what = format!("n{node} is sent {words:?}");
                        self.break_rule("data nodes are sent only documented commands", what);
                        return;
                    }
                    // A node that loads its data refuses in either role.
                    if follow
                        && let Some(Effect::Reply(_, Reply::Error(text))) = effects.last()
                        && (!process.is_primary() || text.starts_with("LOADING"))
                    {
                        self.note_refusal(net, node);
                    }
                    if late {
                        self.allow_losses(node);
                    }
                }
                Packet::Repl(message) => process.receive_from_replica(net, message, now, &mut effects),
                Packet::Close => {
                    process.client_gone(net);
                    data_host.clients.remove(&net);
                    self.net.close_silently(net, Side::Listener);
                }
                Packet::Syn | Packet::Accept | Packet::Refuse | Packet::Reply(_) => {}
            },
            Delivery::Packet { net, side: Side::Dialer, packet } => {
                if data_host.primary != Some(net) {
                    return;
                }
                match packet {
                    Packet::Accept => process.primary_up(now, &mut effects),
                    Packet::Repl(ReplMsg::FullData { .. }) if data_host.failing_copies > 0 => {
                        process.receive_from_primary(ReplMsg::Refused, now, &mut effects);
                    }
                    Packet::Repl(message) => process.receive_from_primary(message, now, &mut effects),
                    Packet::Refuse | Packet::Close => {
                        data_host.primary = None;
                        process.primary_gone(now);
                        self.net.close_silently(net, Side::Dialer);
                    }
                    Packet::Syn | Packet::Request(_) | Packet::Reply(_) => {}
                }
            }
            Delivery::Reset { net, side: Side::Listener } => {
                process.client_gone(net);
                data_host.clients.remove(&net);
            }
            Delivery::Reset { net, side: Side::Dialer } => {
                if data_host.primary == Some(net) {
                    data_host.primary = None;
                    process.primary_gone(now);
                }
            }
            Delivery::Local(_) => {}
        }
        self.carry_out(node, effects);
    }

    /// Executes a node's actions and schedules its next wake-up.
    pub(super) fn carry_out(&mut self, node: NodeId, effects: Vec<Effect>) {
        let host = self.node_host(node);
        for effect in effects {
            match effect {
                Effect::Reply(net, reply) => {
                    let due = self.net.send(self.now, net, Side::Listener, Packet::Reply(reply));
                    self.post(due);
                }
                Effect::Close(net) => {
                    self.nodes[node].clients.remove(&net);
                    let due = self.net.close(self.now, net, Side::Listener);
                    self.post(due);
                }
                Effect::ToReplica(net, message) => {
                    let due = self.net.send(self.now, net, Side::Listener, Packet::Repl(message));
                    self.post(due);
                }
                Effect::ToPrimary(message) => {
                    if let Some(net) = self.nodes[node].primary {
                        let due = self.net.send(self.now, net, Side::Dialer, Packet::Repl(message));
                        self.post(due);
                    }
                }
                Effect::HangUp => {
                    if let Some(net) = self.nodes[node].primary.take() {
                        let due = self.net.close(self.now, net, Side::Dialer);
                        self.post(due);
                    }
                }
                Effect::Dial(name, port) => self.dial_primary(node, &name, port),
            }
        }
        let deadline = self.nodes[node].process.as_ref().and_then(FakeRedis::next_deadline);
        if let Some(at) = deadline {
            self.wake_by(host, at.max(self.now));
        }
    }

    fn dial_primary(&mut self, node: NodeId, name: &str, port: u16) {
        let from = self.node_host(node);
        let target = self
            .node_at(&format!("{}:{port}", canonical(name)))
            .map(|to| self.node_host(to))
            .filter(|to| *to != from);
        let Some(to) = target else {
            if let Some(process) = &mut self.nodes[node].process {
                process.primary_gone(self.now);
            }
            return;
        };
        let (net, due) = self.net.dial(self.now, from, to);
        self.nodes[node].primary = Some(net);
        self.post(due);
    }

    /// A daemon sends SLAVEOF to a node.
    pub(super) fn check_slaveof(&mut self, daemon: usize, host: HostId, target: Option<String>) {
        let node = host - self.plan.daemons;
        let group = self.plan.groups[self.plan.group_of(node)].name.clone();
        let address = self.node_address(node);
        let priority = self.nodes[node].config.priority;
        if target.is_none() && self.ledger.current(daemon, &group).is_none_or(|attempt| !attempt.is_planned())
        {
            self.allow_losses(node);
        }
        let process = self.nodes[node].process.as_ref();
        let primary_for = process.and_then(FakeRedis::primary_since).map(|since| self.now.since(since));
        let primary_for = primary_for.map(|real| self.daemons[daemon].to_local(real));
        let is_replica = |process: &FakeRedis| !process.is_primary();
        let replicas: Vec<String> = (0..self.nodes.len())
            .filter(|other| self.nodes[*other].process.as_ref().is_some_and(is_replica))
            .map(|other| self.node_address(other))
            .collect();
        let priority = replicas.contains(&address).then_some(priority);
        let promoted = target.is_none();
        if promoted {
            self.promoted.insert(node);
            self.check_data_of_promoted(daemon, node);
        } else {
            self.nodes[node].sent_slaveof_by.insert(daemon);
            self.nodes[node].last_slaveof_at = Some(self.now);
        }
        let (name, node) = (group.clone(), address.clone());
        let fact = Fact::Slaveof { group: name, node, priority, target, primary_for, replicas };
        self.check_fact(daemon, &fact);
        let handover = self.ledger.current(daemon, &group).and_then(|attempt| attempt.handover.clone());
        match handover.filter(|_| promoted) {
            Some((old, new)) if new == address => self.check_handover(daemon, &old, &new),
            Some((old, new)) if old == address => self.note_restored_primary(daemon, &new),
            Some(_) | None => {}
        }
    }

    /// A replica has replied to SLAVEOF on this connection with an error.
    fn note_refusal(&mut self, net: NetId, node: NodeId) {
        let Some(daemon) = self.net.host(net, Side::Dialer) else { return };
        let address = self.node_address(node);
        self.ledger.note_refusal(daemon, &self.plan.groups[self.plan.group_of(node)].name, &address);
    }

    /// A planned switchover is undone. If the candidate can't be reached, it may have become a primary, and
    /// the writes that it accepts until it is demoted are lost.
    fn note_restored_primary(&mut self, daemon: usize, candidate: &str) {
        let Some(node) = self.node_at(candidate) else { return };
        let to = self.node_host(node);
        let host = &self.hosts[to];
        if !host.running || host.stopped > 0 || self.net.is_disturbed(daemon, to) {
            self.allow_losses(node);
        }
    }

    /// A planned switchover promotes the candidate, which must have all writes of the old primary. The rule
    /// doesn't apply if the old primary has recently become a primary again without a daemon's command,
    /// because the daemon can't know that yet.
    fn check_handover(&mut self, daemon: usize, old: &str, new: &str) {
        let process = |world: &Self, address: &str| -> Option<Vec<u32>> {
            Some(world.nodes[world.node_at(address)?].process.as_ref()?.data().to_vec())
        };
        let (Some(held), Some(have)) = (process(self, old), process(self, new)) else { return };
        self.figures.handovers += 1;
        let unnoticed = self.node_at(old).map(|node| &self.nodes[node]).is_some_and(|node| {
            node.unplanned_since.is_some_and(|at| self.now.since(at) < NOTICE_DELAY)
                && !node.sent_slaveof_by.contains(&daemon)
        });
        if unnoticed {
            return;
        }
        let have: BTreeSet<u32> = have.into_iter().collect();
        let still_primary = |address: &str| {
            let process = self.node_at(address).and_then(|node| self.nodes[node].process.as_ref());
            process.is_some_and(FakeRedis::is_primary)
        };
        if still_primary(old) {
            let what = format!("d{daemon} promotes {new} while {old} is a primary");
            self.break_rule("a planned switchover leaves one primary", what);
        } else if let Some(write) = held.iter().find(|write| !have.contains(write)) {
            let what = format!("d{daemon} promotes {new} without write {write} of {old}");
            self.break_rule("a planned switchover loses no write", what);
        }
    }

    pub(super) fn node_address(&self, node: NodeId) -> String {
        format!("{}:{NODE_PORT}", self.ip(self.node_host(node)))
    }

    pub(super) fn node_at(&self, address: &str) -> Option<NodeId> {
        let ip = address.strip_suffix(&format!(":{NODE_PORT}"))?;
        self.host_of_ip.get(ip)?.checked_sub(self.plan.daemons)
    }
}
