//! The plan of a run: fleet, groups, network, faults and administrators' commands, all drawn from one seed.

mod draw;
mod incidents;
mod step;

use std::time::Duration;

use super::rng::Rng;
use crate::engine::state::faults::{Faults, Mistake};

pub(crate) use self::incidents::kill;
pub(crate) use self::step::{File, ForgedMessage, Step, StepKind, Target};

pub(crate) type DaemonId = usize;
/// Index of a data node among those of all groups.
pub(crate) type NodeId = usize;

/// The plan of a run.
#[derive(Clone, Debug)]
pub struct Plan {
    pub(crate) seed: u64,
    pub(crate) daemons: usize,
    pub(crate) groups: Vec<GroupPlan>,
    /// Bounds of the network's latency in microseconds.
    pub(crate) latency: (u64, u64),
    /// Bounds of a disk write in milliseconds.
    pub(crate) disk: (u64, u64),
    /// The daemons' files list all replicas and peers from the start; otherwise the daemons must discover
    /// them.
    pub(crate) knows_all_at_start: bool,
    /// The disks report writes that they don't make. A test uses it to show that the invariants detect this.
    pub(crate) disks_drop_writes: bool,
    /// `Some` if primaries are configured by host name; true if names are also announced.
    pub(crate) names: Option<bool>,
    /// SENTINEL FAILOVER promotes without a planned switchover, as Sentinel does.
    pub(crate) plain_switchover: bool,
    /// After the recovery the primaries are killed and don't return.
    pub(crate) kill_primaries_at_end: bool,
    /// The speed of each daemon's clock in thousandths; empty if all are exact.
    pub(crate) rates: Vec<u64>,
    /// Daemons that react as slowly as redis-sentinel.
    pub(crate) slow: Vec<DaemonId>,
    /// A deliberate mistake in all daemons, which the invariants must detect.
    pub(crate) mistakes: Faults,
    /// How long the faults last, after discovery.
    pub(crate) chaos: Duration,
    pub(crate) steps: Vec<Step>,
}

#[derive(Clone, Debug)]
pub(crate) struct GroupPlan {
    pub(crate) name: String,
    /// The first node starts as the primary.
    pub(crate) nodes: Vec<NodeId>,
    pub(crate) quorum: u32,
    pub(crate) down_after: Duration,
    pub(crate) failover_timeout: Duration,
    pub(crate) parallel_syncs: u32,
    pub(crate) reboot_down_after: Duration,
    pub(crate) password: Option<String>,
    /// `replica-priority` of each node.
    pub(crate) priorities: Vec<u32>,
    pub(crate) scripts: bool,
    /// Zero turns it off.
    pub(crate) fast_down_after: Duration,
    /// How long the daemons wait before they promote an empty replica.
    pub(crate) empty_replica_wait: Duration,
    /// A command that is renamed away on all nodes. The daemons don't know that.
    pub(crate) unknown_command: Option<&'static str>,
    /// Quorum and down-after of each daemon; empty if all are equal.
    pub(crate) daemon_options: Vec<(u32, Duration)>,
}

impl Plan {
    /// Draws a plan.
    #[must_use]
    pub fn from_seed(seed: u64) -> Self {
        let mut rng = Rng::new(seed, 1);
        let daemons = if rng.chance(300) { 5 } else { 3 };
        let mut plan = Self::calm(seed, daemons, if rng.chance(200) { 2 } else { 1 });
        plan.latency = if rng.chance(150) { (5_000, 40_000) } else { (50, 2_000) };
        plan.disk = if rng.chance(150) { (20, 300) } else { (0, 8) };
        plan.knows_all_at_start = rng.chance(700);
        plan.names = rng.chance(200).then(|| rng.chance(500));
        plan.kill_primaries_at_end = rng.chance(300);
        plan.chaos = Duration::from_secs(rng.range(10, 45));
        for group in &mut plan.groups {
            group.vary(daemons, &mut rng);
        }
        // Clocks differ by a third at most.
        if rng.chance(300) {
            plan.rates = (0..daemons).map(|_| rng.range(860, 1140)).collect();
        }
        if rng.chance(350) {
            plan.slow = (0..daemons).filter(|_| rng.chance(500)).collect();
        }
        for _ in 0..rng.range(2, 14) {
            let after = Duration::from_millis(rng.below(u64::try_from(plan.chaos.as_millis()).unwrap_or(0)));
            let kind = plan.draw(&mut rng);
            plan.steps.push(Step { after, kind });
        }
        plan.plain_switchover = rng.chance(200);
        plan.add_incident(&mut Rng::new(seed, 6));
        plan
    }

    /// A plan without faults.
    pub(crate) fn calm(seed: u64, daemons: usize, groups: usize) -> Self {
        let mut rng = Rng::new(seed, 2);
        let mut first = 0;
        let groups = (0..groups)
            .map(|n| {
                let count = if n == 0 { usize::try_from(rng.range(3, 4)).unwrap_or(3) } else { 2 };
                let nodes: Vec<NodeId> = (first..first + count).collect();
                first += count;
                GroupPlan {
                    name: format!("group{n}"),
                    priorities: vec![100; nodes.len()],
                    nodes,
                    quorum: u32::try_from(daemons / 2 + 1).unwrap_or(2),
                    down_after: Duration::from_millis(1000),
                    failover_timeout: Duration::from_millis(5000),
                    parallel_syncs: 1,
                    reboot_down_after: Duration::ZERO,
                    password: None,
                    scripts: false,
                    fast_down_after: Duration::ZERO,
                    empty_replica_wait: Duration::from_secs(60),
                    unknown_command: None,
                    daemon_options: Vec::new(),
                }
            })
            .collect();
        Self {
            seed,
            daemons,
            groups,
            latency: (50, 1_000),
            disk: (0, 5),
            knows_all_at_start: true,
            disks_drop_writes: false,
            names: None,
            plain_switchover: false,
            kill_primaries_at_end: false,
            rates: Vec::new(),
            slow: Vec::new(),
            mistakes: Faults::default(),
            chaos: Duration::from_secs(30),
            steps: Vec::new(),
        }
    }

    /// A daemon forces a failover while another one saves the promotion of its own. Drawn plans rarely have this.
    #[doc(hidden)]
    #[must_use]
    pub fn rival_failovers(seed: u64) -> Self {
        let mut plan = Self { plain_switchover: true, ..Self::calm(seed, 3, 1) };
        let slow = StepKind::SlowDisk { daemon: 0, write: Duration::from_millis(1900), lasts: plan.chaos };
        let failover = |daemon| StepKind::Failover { daemon, group: 0 };
        let steps = [(0, slow), (1000, failover(0)), (4600, failover(1))];
        plan.steps.extend(steps.map(|(millis, kind)| Step { after: Duration::from_millis(millis), kind }));
        plan
    }

    /// The same plan with daemons that make a deliberate mistake.
    #[must_use]
    pub fn with_mistake(mut self, mistake: Mistake) -> Self {
        self.mistakes = Faults::mistaken(mistake);
        self
    }

    /// The same plan with more of what exposes mistakes: disk writes take up to 1.5 seconds, on one daemon 5 seconds,
    /// and a switchover is requested every 3 seconds.
    #[must_use]
    pub fn provoked(mut self) -> Self {
        self.disk = (100, 1500);
        self.plain_switchover = false;
        let slow = StepKind::SlowDisk { daemon: 0, write: Duration::from_secs(5), lasts: self.chaos };
        self.steps.push(Step { after: Duration::ZERO, kind: slow });
        let times = (1..self.chaos.as_secs() / 3).map(|number| Duration::from_secs(3 * number));
        self.steps
            .extend(times.map(|after| Step { after, kind: StepKind::Failover { daemon: 1, group: 0 } }));
        self
    }

    /// The same plan without one of its steps.
    #[must_use]
    pub fn without(&self, step: usize) -> Self {
        let mut plan = self.clone();
        plan.steps.remove(step);
        plan
    }

    /// The number of steps.
    #[must_use]
    pub fn len(&self) -> usize {
        self.steps.len()
    }

    /// Whether the plan has no steps.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    pub(crate) fn node_count(&self) -> usize {
        self.groups.iter().map(|group| group.nodes.len()).sum()
    }

    pub(crate) fn group_of(&self, node: NodeId) -> usize {
        self.groups.iter().position(|group| group.nodes.contains(&node)).unwrap_or(0)
    }
}

impl GroupPlan {
    fn vary(&mut self, daemons: usize, rng: &mut Rng) {
        if rng.chance(250) {
            self.quorum = u32::try_from(rng.range(1, daemons as u64 - 1)).unwrap_or(1);
        }
        self.down_after = Duration::from_millis(rng.range(4, 30) * 100);
        self.failover_timeout = Duration::from_secs(rng.range(3, 12));
        self.parallel_syncs = if rng.chance(500) { 1 } else { 3 };
        if rng.chance(150) {
            self.reboot_down_after = Duration::from_secs(rng.range(1, 6));
        }
        self.password = rng.chance(250).then(|| "a secret".to_owned());
        self.scripts = rng.chance(200);
        for priority in &mut self.priorities {
            *priority = if rng.chance(200) { 50 } else { 100 };
        }
        if self.priorities.len() > 2 && rng.chance(150) {
            let last = self.priorities.len() - 1;
            self.priorities[last] = 0;
        }
        if rng.chance(250) {
            self.fast_down_after = rng.millis(20, 500);
        }
        if rng.chance(200) {
            self.daemon_options = (0..daemons)
                .map(|_| {
                    let quorum = u32::try_from(rng.range(1, daemons as u64)).unwrap_or(1);
                    (quorum, Duration::from_millis(rng.range(4, 30) * 100))
                })
                .collect();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Plan;

    #[test]
    fn one_seed_gives_one_plan() {
        assert_eq!(format!("{:?}", Plan::from_seed(5)), format!("{:?}", Plan::from_seed(5)));
        assert_ne!(format!("{:?}", Plan::from_seed(5)), format!("{:?}", Plan::from_seed(6)));
    }

    #[test]
    fn a_step_can_be_left_out() {
        let plan = Plan::from_seed(5);
        assert_eq!(plan.without(0).len() + 1, plan.len());
        assert!(!plan.is_empty());
    }
}
