//! The simulated world: machines with processes, a network, a clock, and the invariants.
//!
//! Each event reaches one process, and the actions of that process are executed before the next event. Every
//! fact is checked against every invariant.

mod administrator;
#[cfg(test)]
mod answers;
mod boot;
mod daemon;
mod deliver;
mod elections;
mod faults;
mod forger;
mod incidents;
mod less_data;
mod node;
mod observe;
mod settle;
mod wire;
mod writer;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use self::daemon::Daemon;
use self::forger::Forgery;
use self::incidents::SecondFault;
use self::node::DataHost;
use self::writer::Writes;
use super::facts::{Fact, Seen};
use super::invariants;
use super::invariants::Invariant;
use super::ledger::Ledger;
use super::net::{Due, HostId, NetId, Network, Packet, Side};
use super::plan::{File, Plan};
use super::queue::Queue;
use super::rng::Rng;
use super::trace::Trace;
use crate::types::ids::{JobId, ResolveId};
use crate::types::input::ScriptExit;
use crate::types::time::Time;

/// The port of every daemon.
pub(crate) const DAEMON_PORT: u16 = 26379;
/// The port of every data node.
pub(crate) const NODE_PORT: u16 = 6379;

/// Maximum number of events in a run; more mean that it doesn't come to rest.
const MAX_EVENTS: u64 = 3_000_000;

/// The violation of an invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// Name of the invariant.
    pub rule: &'static str,
    /// What happened.
    pub what: String,
}

/// Counters of a run, to see that the simulation exercises enough.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Figures {
    /// Simulated events.
    pub events: u64,
    /// Failover attempts.
    pub attempts: usize,
    /// Attempts that promoted a replica.
    pub promotions: usize,
    /// Promotions in planned switchovers.
    pub handovers: usize,
    /// Attempts without a majority.
    pub not_elected: usize,
    /// Votes given to another daemon.
    pub votes: usize,
    /// Switches that a daemon took over from another daemon's configuration.
    pub adopted: usize,
    /// Data nodes reconfigured outside a failover.
    pub corrected: usize,
    /// Restarts of processes.
    pub restarts: usize,
    /// Times that a daemon lost state: it started from another file than its last one, or received SENTINEL
    /// REMOVE or RESET.
    pub forgotten: usize,
    /// Nodes and daemons that the simulated administrator had to reconfigure after daemons lost state.
    pub repaired_by_hand: usize,
    /// Times that a daemon entered TILT.
    pub tilts: usize,
    /// Replicas that refused SLAVEOF or could not synchronize, and second faults.
    pub incidents: usize,
    /// Acknowledged writes.
    pub writes: u32,
    /// Acknowledged writes that the data nodes have lost.
    pub lost: u64,
    /// Milliseconds from the end of the faults until the fleet agreed.
    pub settled_after_ms: u64,
    /// Two nodes were promoted in one epoch, as Sentinel's protocol allows after SENTINEL FAILOVER or lost
    /// state.
    pub contested: bool,
}

#[derive(Debug)]
enum Event {
    Arrive {
        net: NetId,
        to: Side,
        packet: Packet,
    },
    /// Packets held back by a cut path continue.
    Release {
        net: NetId,
        to: Side,
    },
    /// A timer of a process.
    Wake {
        host: HostId,
        life: u64,
        token: u64,
    },
    /// A result inside a machine, such as the end of a write.
    Local {
        host: HostId,
        life: u64,
        result: LocalResult,
    },
    /// A step of the plan.
    Step(usize),
    /// The end of a fault.
    Undo(Undo),
    /// The client asks for a primary and writes there.
    Client,
    /// A forged message is sent.
    Forge(Forgery),
    /// Clients write every few milliseconds.
    Burst {
        group: usize,
        until: Time,
    },
}

/// Input of a process. It waits while the process is stopped.
#[derive(Debug)]
enum Delivery {
    Accepted(NetId),
    Packet { net: NetId, side: Side, packet: Packet },
    Reset { net: NetId, side: Side },
    Local(LocalResult),
}

#[derive(Clone, Debug)]
enum LocalResult {
    DiskDone,
    Resolved(ResolveId, Option<std::net::IpAddr>),
    ScriptStarted(JobId, u32),
    ScriptEnded(JobId, ScriptExit),
}

/// The end of a fault.
#[derive(Clone, Debug)]
enum Undo {
    Boot { host: HostId, loading: Duration, lose_data: bool, file: File },
    Resume(HostId),
    Heal(Vec<(HostId, HostId)>),
    NoDelay,
    Monitor { daemon: usize, group: usize },
    Latency(HostId, HostId, Duration),
    FastDisk(usize),
    WorkingDisk(usize),
    Resolver(usize),
    AllowSlaveof(usize),
    WorkingCopies(usize),
}

#[derive(Debug, Default)]
struct Host {
    running: bool,
    powered: bool,
    /// Number of active faults that stop the process.
    stopped: u32,
    /// Changes with each start and end of a process, so that events for an earlier process are dropped.
    life: u64,
    mailbox: VecDeque<Delivery>,
    wake_at: Option<Time>,
    wake_token: u64,
}

pub(crate) struct World {
    now: Time,
    plan: Plan,
    queue: Queue<Event>,
    net: Network,
    rng: Rng,
    trace: Trace,
    hosts: Vec<Host>,
    daemons: Vec<Daemon>,
    nodes: Vec<DataHost>,
    host_of_ip: BTreeMap<String, HostId>,
    ledger: Ledger,
    invariants: Vec<Box<dyn Invariant>>,
    violation: Option<Violation>,
    figures: Figures,
    /// Begin and end of the faults. The times of the plan's steps count from the beginning.
    chaos: Option<(Time, Time)>,
    writes: Writes,
    /// Data nodes that were killed for the rest of the run.
    dead_for_good: BTreeSet<usize>,
    /// Data nodes that were ever primaries: from the start, or promoted by a daemon or an administrator.
    promoted: BTreeSet<usize>,
    /// Daemons that ever lost state: see [`Figures::forgotten`].
    forgot_state: BTreeSet<usize>,
    /// Groups that SENTINEL REMOVE removed, by daemon, until they are added again.
    removed: BTreeSet<(usize, usize)>,
    /// Groups added by SENTINEL MONITOR whose options are not set yet, by daemon.
    without_options: BTreeSet<(usize, String)>,
    /// Faults that wait for the next promotion, by group.
    second_faults: BTreeMap<usize, SecondFault>,
    /// By daemon and group: since when the daemon could have been elected.
    candidates: BTreeMap<(usize, usize), Time>,
    /// By daemon and group: the primary's last `+sdown`, on the daemon's clock.
    primary_down_at: BTreeMap<(usize, usize), Time>,
    /// When the last forged message is sent.
    forged_until: Time,
    digest: u64,
}

impl World {
    pub(crate) fn new(plan: Plan, trace: Trace) -> Self {
        let hosts = plan.daemons + plan.node_count();
        let net = Network::new(Rng::new(plan.seed, 3), hosts, plan.latency.0, plan.latency.1);
        let mut world = Self {
            now: Time::ZERO,
            queue: Queue::new(),
            net,
            rng: Rng::new(plan.seed, 4),
            trace,
            hosts: (0..hosts).map(|_| Host { powered: true, ..Host::default() }).collect(),
            daemons: Vec::new(),
            nodes: Vec::new(),
            host_of_ip: BTreeMap::new(),
            ledger: Ledger::default(),
            invariants: invariants::all(),
            violation: None,
            figures: Figures::default(),
            chaos: None,
            writes: Writes::default(),
            dead_for_good: BTreeSet::new(),
            promoted: plan.groups.iter().map(|group| group.nodes[0]).collect(),
            forgot_state: BTreeSet::new(),
            removed: BTreeSet::new(),
            without_options: BTreeSet::new(),
            second_faults: BTreeMap::new(),
            candidates: BTreeMap::new(),
            primary_down_at: BTreeMap::new(),
            forged_until: Time::ZERO,
            digest: 0xcbf2_9ce4_8422_2325,
            plan,
        };
        for host in 0..hosts {
            world.host_of_ip.insert(world.ip(host), host);
        }
        world.make_nodes();
        world.make_daemons();
        world.queue.push(Time::from_millis(500), Event::Client);
        world
    }

    pub(crate) const fn violation(&self) -> Option<&Violation> {
        self.violation.as_ref()
    }

    pub(crate) fn figures(&self) -> Figures {
        let (attempts, promotions) = self.ledger.counts();
        let contested = self.plan.groups.iter().any(|group| self.ledger.ever_contested(&group.name));
        Figures { attempts, promotions, contested, ..self.figures }
    }

    /// See [`super::Outcome::digest`].
    pub(crate) const fn digest(&self) -> u64 {
        self.digest
    }

    pub(crate) fn into_trace(self) -> Trace {
        self.trace
    }

    /// Runs until `end`, or until an invariant is violated.
    pub(crate) fn run_until(&mut self, end: Time) {
        while self.violation.is_none() {
            let Some((at, event)) = self.queue.pop_until(end) else { break };
            self.step(at, event);
        }
        self.now = self.now.max(end);
        self.trace.set_now(self.now);
    }

    pub(crate) fn run_for(&mut self, period: Duration) {
        self.run_until(self.now + period);
    }

    fn step(&mut self, at: Time, event: Event) {
        self.now = self.now.max(at);
        self.trace.set_now(self.now);
        self.figures.events += 1;
        if self.figures.events > MAX_EVENTS {
            self.break_rule("a run comes to an end", format!("more than {MAX_EVENTS} events"));
            return;
        }
        let kind = match &event {
            Event::Arrive { net, .. } => 1 + net * 8,
            Event::Release { net, .. } => 7 + net * 8,
            Event::Wake { host, .. } => 2 + *host as u64 * 8,
            Event::Local { host, .. } => 3 + *host as u64 * 8,
            Event::Step(n) => 4 + *n as u64 * 8,
            Event::Undo(_) => 5,
            Event::Client => 6,
            Event::Burst { group, .. } => 9 + *group as u64 * 8,
            Event::Forge(forgery) => 10 + forgery.next as u64 * 8,
        };
        self.mix(self.now.as_micros());
        self.mix(kind);
        match event {
            Event::Arrive { net, to, packet } => self.arrive(net, to, packet),
            Event::Release { net, to } => {
                for packet in self.net.release(net, to) {
                    self.arrive(net, to, packet);
                }
            }
            Event::Wake { host, life, token } => self.wake(host, life, token),
            Event::Local { host, life, result } => {
                if self.hosts[host].life == life {
                    self.deliver(host, Delivery::Local(result));
                }
            }
            Event::Step(n) => self.begin(n),
            Event::Undo(undo) => self.undo(undo),
            Event::Client => {
                self.client();
                self.check_elections();
            }
            Event::Burst { group, until } => self.burst(group, until),
            Event::Forge(forgery) => self.forge(forgery),
        }
    }

    /// Checks a fact against all invariants.
    fn check_fact(&mut self, daemon: usize, fact: &Fact) {
        if self.violation.is_some() {
            return;
        }
        self.ledger.note(daemon, fact);
        let at = self.clock(daemon);
        let machine = &self.daemons[daemon];
        // A disk that hangs excuses an unsaved primary, but no unsaved vote.
        let is_overtaken = !matches!(fact, Fact::Voted { .. } | Fact::Asked { .. })
            && machine.engine.as_ref().is_some_and(|engine| engine.state.shared.disk.overtaken.is_some());
        let (saved, write_failed) = (machine.disk.saved(), machine.disk.write_failed() || is_overtaken);
        let removed_since_write = &machine.removed_since_write;
        let seen = Seen { at, daemon, saved, removed_since_write, write_failed, ledger: &self.ledger, fact };
        for invariant in &mut self.invariants {
            if let Err(what) = invariant.check_fact(&seen) {
                let rule = invariant.name();
                self.trace.line(|| format!("VIOLATION of '{rule}': {what}"));
                self.violation = Some(Violation { rule, what });
                return;
            }
        }
    }

    fn break_rule(&mut self, rule: &'static str, what: String) {
        self.trace.line(|| format!("VIOLATION of '{rule}': {what}"));
        self.violation.get_or_insert(Violation { rule, what });
    }

    fn post(&mut self, due: impl IntoIterator<Item = Due>) {
        for Due { at, net, to, packet } in due {
            self.queue.push(at, Event::Arrive { net, to, packet });
        }
    }

    /// Schedules a wake-up of a process, unless an earlier one is scheduled.
    fn wake_by(&mut self, host: HostId, at: Time) {
        let state = &mut self.hosts[host];
        if state.wake_at.is_some_and(|earlier| earlier <= at) {
            return;
        }
        state.wake_at = Some(at);
        state.wake_token += 1;
        self.queue.push(at, Event::Wake { host, life: state.life, token: state.wake_token });
    }

    fn schedule_local(&mut self, host: HostId, after: Duration, result: LocalResult) {
        let life = self.hosts[host].life;
        self.queue.push(self.now + after, Event::Local { host, life, result });
    }

    fn mix(&mut self, value: u64) {
        self.digest = (self.digest ^ value).wrapping_mul(0x0000_0100_0000_01B3);
    }

    /// The address of a host: 10.0.0.x for daemons, 10.0.1.x for data nodes.
    fn ip(&self, host: HostId) -> String {
        match host.checked_sub(self.plan.daemons) {
            None => format!("10.0.0.{}", host + 1),
            Some(node) => format!("10.0.1.{}", node + 1),
        }
    }

    /// The short name of a host in the trace.
    fn label(&self, host: HostId) -> String {
        match host.checked_sub(self.plan.daemons) {
            None => format!("d{host}"),
            Some(node) => format!("n{node}"),
        }
    }

    const fn node_host(&self, node: usize) -> HostId {
        self.plan.daemons + node
    }
}
