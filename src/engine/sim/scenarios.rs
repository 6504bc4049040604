//! Sequences that once violated an invariant, and tests that the invariants detect mistakes.

use std::time::Duration;

use super::plan::{File, Step, StepKind, Target};
use super::*;

pub(super) fn seconds(count: f64) -> Duration {
    Duration::from_secs_f64(count)
}

pub(super) fn step(after: f64, kind: StepKind) -> Step {
    Step { after: seconds(after), kind }
}

pub(super) fn kill(target: Target, lasts: f64) -> StepKind {
    StepKind::Kill {
        target,
        lasts: seconds(lasts),
        power: false,
        lose_data: false,
        loading: Duration::ZERO,
        file: File::Kept,
    }
}

fn lose_file(daemon: usize) -> StepKind {
    StepKind::Kill {
        target: Target::Daemon(daemon),
        lasts: seconds(0.1),
        power: false,
        lose_data: false,
        loading: Duration::ZERO,
        file: File::Lost,
    }
}

/// Runs a plan with three daemons and one group on several seeds. The steps are the same, the exact times
/// differ.
#[track_caller]
pub(super) fn run_all(change: impl Fn(&mut Plan)) -> Vec<Figures> {
    let play = |seed| {
        let mut plan = Plan::calm(seed, 3, 1);
        change(&mut plan);
        let outcome = run(&plan, Keep::Tail(200));
        assert_eq!(outcome.violation, None, "seed {seed}\n{}", outcome.trace.text());
        outcome.figures
    };
    (1..=12).map(play).collect()
}

#[test]
fn without_faults_nothing_changes() {
    for figures in run_all(|_| {}) {
        assert_eq!((figures.attempts, figures.adopted, figures.tilts), (0, 0, 0));
        assert!(figures.writes > 50, "{figures:?}");
    }
}

#[test]
fn a_killed_primary_is_replaced_once() {
    for figures in run_all(|plan| plan.steps.push(step(1.0, kill(Target::PrimaryOf(0), 10.0)))) {
        assert_eq!((figures.promotions, figures.adopted), (1, 2), "{figures:?}");
    }
}

/// `down-after` is longer than the run, so only `fast_down_after` can cause the failover.
#[test]
fn a_killed_primary_is_replaced_early_with_fast_down_after() {
    let figures = run_all(|plan| {
        plan.groups[0].down_after = seconds(30.0);
        plan.groups[0].fast_down_after = seconds(0.1);
        plan.steps.push(step(1.0, kill(Target::PrimaryOf(0), 15.0)));
        plan.chaos = seconds(10.0);
    });
    assert!(figures.iter().all(|figures| figures.promotions == 1), "{figures:?}");
}

/// A node that is cut off or has no power doesn't refuse connections. A primary that only the daemons can't
/// reach keeps its replicas.
#[test]
fn an_unreachable_primary_does_not_count_as_killed() {
    let faults = [
        StepKind::Kill {
            target: Target::Node(0),
            lasts: seconds(5.0),
            power: true,
            lose_data: false,
            loading: Duration::ZERO,
            file: File::Kept,
        },
        StepKind::Partition { side: vec![Target::Node(0)], one_way: false, lasts: seconds(5.0) },
        StepKind::Partition {
            side: (0..3).map(Target::Daemon).collect(),
            one_way: false,
            lasts: seconds(5.0),
        },
        StepKind::Reset { target: Target::Node(0) },
    ];
    for fault in faults {
        for figures in run_all(|plan| {
            plan.groups[0].down_after = seconds(30.0);
            plan.groups[0].fast_down_after = seconds(0.1);
            plan.steps.push(step(1.0, fault.clone()));
        }) {
            assert_eq!((figures.attempts, figures.promotions), (0, 0), "{fault:?}: {figures:?}");
        }
    }
}

#[test]
fn sentinel_failover_moves_a_healthy_primary() {
    let command = StepKind::Failover { daemon: 1, group: 0 };
    for figures in run_all(|plan| plan.steps.push(step(1.0, command.clone()))) {
        assert_eq!((figures.attempts, figures.promotions, figures.adopted), (1, 1, 2), "{figures:?}");
        assert_eq!(
            (figures.handovers, figures.corrected),
            (1, 0),
            "the old primary is a replica: {figures:?}"
        );
    }
}

/// Seed 11: opinions about the first primary counted for the second one.
#[test]
fn opinions_count_only_for_the_primary_that_they_are_about() {
    let figures = run_all(|plan| {
        plan.groups[0].down_after = Duration::from_millis(300);
        plan.steps.push(step(1.0, kill(Target::PrimaryOf(0), 20.0)));
        plan.steps.push(step(3.0, kill(Target::PrimaryOf(0), 20.0)));
    });
    assert!(figures.iter().all(|figures| figures.promotions >= 2), "{figures:?}");
}

/// Seed 1419: a leader that still reconfigured replicas received a newer epoch in which its old primary was
/// the primary again. It took the epoch over, but continued to announce its own replica under it.
#[test]
fn a_newer_configuration_with_the_old_primary_ends_an_attempt_past_its_promotion() {
    let figures = run_all(|plan| {
        plan.groups[0].nodes.truncate(3);
        plan.groups[0].priorities = vec![100, 0, 100];
        plan.groups[0].failover_timeout = Duration::from_secs(12);
        plan.plain_switchover = true;
        // Replicas can't reach the promoted node, so the attempt stays in the phase that reconfigures them.
        for (from, to) in [(0, 1), (0, 2), (1, 2)] {
            let (from, to, lasts) = (Target::Node(from), Target::Node(to), seconds(20.0));
            plan.steps.push(step(0.9, StepKind::Cut { from, to, one_way: false, lasts }));
        }
        plan.steps.push(step(1.0, StepKind::Failover { daemon: 0, group: 0 }));
        plan.steps.push(step(2.0, kill(Target::PrimaryOf(0), 10.0)));
    });
    assert!(figures.iter().all(|figures| figures.promotions >= 2), "{figures:?}");
}

/// Seed 10360: a daemon had demoted a node that an administrator had promoted, and had received no INFO from it
/// since. Ten milliseconds after it voted for a peer that promoted that node, it demoted the node again. The
/// node then followed a dead primary, and the other replica had been disconnected for too long to be
/// promoted.
#[test]
fn a_node_that_a_peer_just_promoted_is_not_demoted() {
    let figures = run_all(|plan| {
        plan.groups[0].nodes.truncate(3);
        plan.groups[0].priorities = vec![100, 100, 50];
        plan.groups[0].quorum = 1;
        plan.groups[0].down_after = Duration::from_millis(600);
        plan.steps.push(step(0.5, StepKind::PromoteByHand { node: 2 }));
        plan.steps.push(step(18.0, kill(Target::PrimaryOf(0), 100.0)));
        plan.chaos = Duration::from_secs(45);
    });
    assert!(figures.iter().all(|figures| figures.promotions == 1), "{figures:?}");
    assert!(figures.iter().any(|figures| figures.corrected > 1), "{figures:?}");
}

/// Seed 190: after a restart the primary's INFO listed a replica before the host name of that replica in the
/// file was resolved. The replica was then registered twice.
#[test]
fn a_replica_with_a_host_name_is_not_registered_twice_after_a_restart() {
    run_all(|plan| {
        plan.names = Some(true);
        plan.steps.push(step(1.0, kill(Target::PrimaryOf(0), 1.5)));
        plan.steps.push(step(25.0, kill(Target::Daemon(0), 1.0)));
        plan.steps.push(step(26.0, kill(Target::Daemon(1), 1.0)));
    });
}

/// A leader that received SENTINEL RESET while it reconfigured replicas returned to the old primary, under
/// the epoch of the new one.
#[test]
fn a_reset_during_a_failover_keeps_the_promotion() {
    for after in [0.05, 0.1, 0.2, 0.3, 0.5, 1.0] {
        run_all(|plan| {
            plan.disk = (20, 200);
            plan.steps.push(step(1.0, StepKind::Failover { daemon: 1, group: 0 }));
            plan.steps.push(step(1.0 + after, StepKind::ResetGroup { daemon: 1, group: 0 }));
        });
    }
}

/// A disk write takes one second. An administrator removes the group from the leader after the leader has promoted
/// a replica, and before it has saved the promotion.
#[test]
fn a_daemon_follows_a_switchover_that_nobody_recorded() {
    run_all(|plan| {
        plan.disk = (1000, 1000);
        let remove = StepKind::Remove { daemon: 0, group: 0, lasts: seconds(1.0) };
        plan.steps.push(step(1.0, StepKind::Failover { daemon: 0, group: 0 }));
        plan.steps.push(step(2.6, remove));
        plan.steps.push(step(5.0, kill(Target::Daemon(2), 1.0)));
    });
}

#[test]
fn many_groups_that_fail_together_need_one_attempt_each() {
    const GROUPS: usize = 50;
    let mut plan = Plan::calm(1, 3, GROUPS);
    (plan.disk, plan.chaos) = ((2, 6), seconds(6.0));
    plan.steps.extend((0..GROUPS).map(|group| step(1.0, kill(Target::PrimaryOf(group), 4.0))));
    let outcome = run(&plan, Keep::Nothing);
    assert_eq!(outcome.violation, None);
    assert_eq!((outcome.figures.attempts, outcome.figures.promotions), (50, 50));
}

/// A daemon that had lost its file received its own earlier hello, and registered itself as a peer.
#[test]
fn a_daemon_that_lost_its_file_is_not_its_own_peer() {
    let figures = run_all(|plan| {
        plan.steps
            .push(step(0.5, StepKind::DelayPackets { permille: 300, by: seconds(2.0), lasts: seconds(9.0) }));
        for (daemon, after) in [(0, 2.0), (0, 6.0)] {
            plan.steps.push(step(after, lose_file(daemon)));
        }
    });
    assert!(figures.iter().all(|figures| figures.forgotten == 2), "{figures:?}");
}

/// Daemons that lost state recover it, also during a failover.
#[test]
fn lost_state_is_recovered() {
    let figures = run_all(|plan| {
        plan.steps.push(step(0.5, StepKind::Remove { daemon: 0, group: 0, lasts: seconds(5.0) }));
        plan.steps.push(step(1.0, kill(Target::PrimaryOf(0), 10.0)));
        plan.steps.push(step(5.0, StepKind::ResetGroup { daemon: 1, group: 0 }));
        plan.steps.push(step(8.0, lose_file(2)));
    });
    assert!(figures.iter().all(|figures| figures.promotions >= 1), "{figures:?}");
}

/// The only replica is down when its primary dies. Without this rule the next attempt would begin two minutes
/// later.
#[test]
fn a_returning_replica_starts_the_next_attempt_at_once() {
    let figures = run_all(|plan| {
        plan.groups[0].nodes.truncate(2);
        plan.groups[0].priorities.truncate(2);
        plan.groups[0].failover_timeout = seconds(60.0);
        plan.steps.push(step(1.0, StepKind::Pause { target: Target::Node(1), lasts: seconds(8.0) }));
        plan.steps.push(step(1.5, kill(Target::Node(0), 100.0)));
    });
    assert!(figures.iter().all(|figures| figures.promotions == 1), "{figures:?}");
}

/// No daemon was running when the primary died, so its replicas have been disconnected for longer than a
/// candidate usually may.
#[test]
fn a_primary_that_died_while_the_daemons_were_down_is_replaced() {
    let figures = run_all(|plan| {
        plan.groups[0].down_after = seconds(0.4);
        for daemon in 0..3 {
            plan.steps.push(step(1.0, kill(Target::Daemon(daemon), 12.0)));
        }
        plan.steps.push(step(1.5, kill(Target::Node(0), 100.0)));
    });
    assert!(figures.iter().all(|figures| figures.promotions == 1), "{figures:?}");
}

#[test]
fn a_reset_after_the_primary_died_does_not_prevent_a_failover() {
    let figures = run_all(|plan| {
        plan.steps.push(step(1.0, kill(Target::Node(0), 100.0)));
        for daemon in 0..3 {
            plan.steps.push(step(1.5, StepKind::ResetGroup { daemon, group: 0 }));
        }
    });
    assert!(figures.iter().all(|figures| figures.promotions >= 1), "{figures:?}");
}

/// The primary replies to PING while it loads. Before the restart all daemons have seen that its replicas are
/// connected.
#[test]
fn a_primary_that_loads_for_long_keeps_its_role() {
    let figures = run_all(|plan| {
        plan.steps.push(step(
            11.0,
            StepKind::Kill {
                target: Target::Node(0),
                lasts: seconds(0.2),
                power: false,
                lose_data: false,
                loading: seconds(15.0),
                file: File::Kept,
            },
        ));
    });
    assert!(figures.iter().all(|figures| figures.promotions == 0 && figures.lost == 0), "{figures:?}");
}

/// Clocks whose speeds differ by a third, and daemons that react as slowly as redis-sentinel.
#[test]
fn slow_daemons_with_wrong_clocks_replace_a_primary() {
    for slow in [vec![0], vec![0, 1], vec![0, 1, 2]] {
        let figures = run_all(|plan| {
            plan.slow.clone_from(&slow);
            plan.rates = vec![860, 1000, 1140];
            plan.steps.push(step(1.0, kill(Target::PrimaryOf(0), 10.0)));
        });
        assert!(figures.iter().all(|figures| figures.promotions == 1), "{figures:?}");
    }
}

/// Each request about a primary that was down caused a request in return.
#[test]
fn peers_are_asked_at_a_limited_rate_without_a_quorum() {
    run_all(|plan| {
        plan.groups[0].quorum = 3;
        plan.steps.push(step(
            0.5,
            StepKind::Partition { side: vec![Target::Daemon(2)], one_way: false, lasts: seconds(25.0) },
        ));
        plan.steps.push(step(1.0, kill(Target::PrimaryOf(0), 20.0)));
    });
}

/// A disk that reports writes without making them violates an invariant.
#[test]
fn a_disk_that_drops_writes_is_detected() {
    let mut plan = Plan::calm(1, 3, 1);
    plan.disks_drop_writes = true;
    plan.steps.push(step(1.0, kill(Target::PrimaryOf(0), 10.0)));
    let violation = run(&plan, Keep::Nothing).violation.map(|violation| violation.rule);
    assert_eq!(violation, Some("saved before it is sent"));
}

#[test]
fn a_plan_is_reduced_to_the_steps_that_violate_the_rule() {
    let mut plan = Plan::calm(1, 3, 1);
    plan.disks_drop_writes = true;
    plan.steps.push(step(0.5, StepKind::Flush { daemon: 0 }));
    plan.steps.push(step(1.0, kill(Target::PrimaryOf(0), 10.0)));
    plan.steps.push(step(2.0, StepKind::Reset { target: Target::Daemon(1) }));
    assert_eq!(shrink(&plan, "saved before it is sent").len(), 1);
}
