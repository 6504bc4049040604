//! The faults. Site 0 has the primary at the start. All faults end when a scenario returns.

use std::thread::sleep;
use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::Options;
use crate::lab::{Lab, daemon, hosts, node};
use crate::support::group::NAME;
use crate::support::poll;

/// How long a fault lasts.
const HOLD: Duration = Duration::from_secs(12);
/// Longer than the wait of twice `failover-timeout` before a second attempt.
const LONG_HOLD: Duration = Duration::from_secs(30);

pub(crate) struct Scenario {
    pub(crate) name: &'static str,
    pub(crate) sites: usize,
    pub(crate) play: fn(&mut Lab, &Options),
    /// With more than one, the outage is their median.
    pub(crate) rounds: usize,
    /// `None`: a majority.
    pub(crate) quorum: Option<usize>,
    /// The site whose node `replica-priority` prefers.
    pub(crate) preferred: Option<usize>,
    /// The clients of site 0 wait a minute for a reply.
    pub(crate) is_patient: bool,
    pub(crate) down_after: Duration,
}

const fn scenario(name: &'static str, sites: usize, play: fn(&mut Lab, &Options)) -> Scenario {
    Scenario {
        name,
        sites,
        play,
        rounds: 1,
        quorum: None,
        preferred: None,
        is_patient: false,
        down_after: Duration::from_secs(2),
    }
}

pub(crate) const SCENARIOS: &[Scenario] = &[
    scenario("isolated", 3, |lab, _| hold(lab, Fault::Isolate)),
    scenario("isolated-with-replica", 5, |lab, _| hold(lab, Fault::IsolateWithReplica)),
    scenario("cut-from-daemons", 3, |lab, _| hold(lab, Fault::CutFromDaemons)),
    scenario("cut-from-replicas", 3, |lab, _| hold(lab, Fault::CutFromReplicas)),
    scenario("one-way-out", 3, |lab, _| hold(lab, Fault::DropOutgoing)),
    scenario("one-way-in", 3, |lab, _| hold(lab, Fault::DropIncoming)),
    scenario("one-way-heal", 3, |lab, _| {
        hold(lab, Fault::Isolate);
        lab.network.heal_one_way(&lab.besides(0), &hosts([0]));
        // TCP repeats a lost packet less and less often.
        sleep(LONG_HOLD);
    }),
    scenario("best-unreachable", 3, |lab, _| {
        let_site_2_lag(lab);
        lab.network.split_off(&[node(1)]);
        hold(lab, Fault::Kill);
    }),
    Scenario {
        preferred: Some(2),
        ..scenario("priority-lags", 3, |lab, _| {
            let_site_2_lag(lab);
            hold(lab, Fault::Kill);
        })
    },
    Scenario { is_patient: true, ..scenario("frozen", 3, |lab, _| hold(lab, Fault::Freeze)) },
    scenario("second-cut", 3, |lab, _| {
        Fault::Isolate.apply(lab, 0, 1);
        let promoted = wait_for_promotion(lab, 0);
        sleep(Duration::from_secs(1));
        lab.network.split_off_only(&hosts([promoted]));
        sleep(LONG_HOLD);
    }),
    scenario("second-kill", 5, |lab, _| {
        lab.kill(0);
        let promoted = wait_for_promotion(lab, 0);
        sleep(Duration::from_millis(300));
        lab.kill(promoted);
        sleep(LONG_HOLD);
    }),
    Scenario { quorum: Some(1), ..scenario("split-vote", 3, split_vote) },
    scenario("mix", 5, mix),
    Scenario { rounds: 9, ..scenario("switchover", 3, switchover) },
    Scenario {
        rounds: 9,
        down_after: Duration::from_secs(1),
        ..scenario("kill", 3, |lab, _| {
            let primary = lab.last_promoted();
            lab.kill(primary);
            wait_for_promotion(lab, primary);
            sleep(Duration::from_secs(1));
        })
    },
    Scenario {
        rounds: 3,
        ..scenario("restart", 3, |lab, _| {
            let primary = lab.last_promoted();
            lab.restart_parked(primary);
        })
    },
];

/// A fault of the primary. Some also concern another site.
#[derive(Clone, Copy, Debug)]
enum Fault {
    Isolate,
    IsolateWithReplica,
    CutFromDaemons,
    CutFromReplicas,
    DropOutgoing,
    DropIncoming,
    IsolateReplica,
    Kill,
    Freeze,
    KillWithDaemon,
    KillReplicaAndIsolate,
}

const MIXED: [Fault; 9] = [
    Fault::Isolate,
    Fault::IsolateWithReplica,
    Fault::CutFromDaemons,
    Fault::DropOutgoing,
    Fault::IsolateReplica,
    Fault::Kill,
    Fault::Freeze,
    Fault::KillWithDaemon,
    Fault::KillReplicaAndIsolate,
];

impl Fault {
    fn apply(self, lab: &mut Lab, primary: usize, other: usize) {
        lab.note(&format!("{self:?}: the primary is at site {primary}, the other site is {other}"));
        match self {
            Self::KillWithDaemon => lab.group.sentinels[other].kill(),
            Self::KillReplicaAndIsolate => lab.kill(other),
            _ => {}
        }
        let (own, network) = (hosts([primary]), &lab.network);
        match self {
            Self::Isolate | Self::KillReplicaAndIsolate => network.split_off(&own),
            Self::IsolateWithReplica => network.split_off(&hosts([primary, other])),
            Self::CutFromDaemons => network.cut(&[node(primary)], &lab.daemons()),
            Self::CutFromReplicas => network.cut(&[node(primary)], &Vec::from_iter((0..lab.sites).map(node))),
            Self::DropOutgoing => network.cut_one_way(&own, &lab.besides(primary)),
            Self::DropIncoming => network.cut_one_way(&lab.besides(primary), &own),
            Self::IsolateReplica => network.split_off(&hosts([other])),
            Self::Kill | Self::KillWithDaemon => lab.kill(primary),
            Self::Freeze => lab.freeze(primary),
        }
    }
}

fn hold(lab: &mut Lab, fault: Fault) {
    fault.apply(lab, 0, 1);
    sleep(HOLD);
}

/// Afterwards only the replica of site 1 has the last writes.
fn let_site_2_lag(lab: &Lab) {
    lab.network.cut(&[node(0)], &[node(2)]);
    sleep(Duration::from_secs(2));
}

/// The site of the next promotion. Polls more often than [`poll`], because the next fault is timed from it.
fn wait_for_promotion(lab: &Lab, old: usize) -> usize {
    let start = Instant::now();
    while lab.last_promoted() == old {
        assert!(start.elapsed() < 2 * LONG_HOLD, "no replica was promoted");
        sleep(Duration::from_millis(20));
    }
    lab.last_promoted()
}

/// The two daemons that are left lose each other just when they stand for election.
fn split_vote(lab: &mut Lab, _: &Options) {
    Fault::Isolate.apply(lab, 0, 1);
    sleep(Duration::from_millis(1700));
    lab.network.cut(&[daemon(1)], &[daemon(2)]);
    sleep(Duration::from_secs(1));
    lab.network.split_off_only(&hosts([0]));
    sleep(LONG_HOLD);
}

/// The same seed gives each subject the same faults. Their places are counted from the node that was promoted last.
fn mix(lab: &mut Lab, options: &Options) {
    let (mut random, mut planned_ms) = (StdRng::seed_from_u64(options.seed), 0);
    while planned_ms < options.mix_seconds * 1000 {
        let (fault, distance) =
            (MIXED[random.random_range(0..MIXED.len())], random.random_range(1..lab.sites));
        let (fault_ms, rest_ms) = (random.random_range(2000..8000), random.random_range(0..4000));
        let primary = lab.last_promoted();
        fault.apply(lab, primary, (primary + distance) % lab.sites);
        sleep(Duration::from_millis(fault_ms));
        lab.repair();
        sleep(Duration::from_millis(rest_ms));
        planned_ms += fault_ms + rest_ms;
    }
}

fn switchover(lab: &mut Lab, _: &Options) {
    let old = lab.last_promoted();
    poll("SENTINEL FAILOVER is accepted", || {
        let reply = lab.group.sentinels[0].call(&["SENTINEL", "FAILOVER", NAME]);
        if reply.is_error() { Err(reply) } else { Ok(()) }
    });
    wait_for_promotion(lab, old);
}
