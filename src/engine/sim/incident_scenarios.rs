//! Each kind of incident alone: refused commands, replicas without data, slow daemons, second faults.

use super::Plan;
use super::plan::{StepKind, Target};
use super::scenarios::{kill, run_all, seconds, step};

/// A fleet that waits for `failover-timeout` doesn't recover in time.
fn patient(plan: &mut Plan) {
    plan.groups[0].failover_timeout = seconds(600.0);
}

#[test]
fn roles_change_although_an_optional_command_is_unknown() {
    for command in ["CONFIG", "CLIENT", "MULTI"] {
        for fault in [StepKind::Failover { daemon: 1, group: 0 }, kill(Target::Node(0), 10.0)] {
            for figures in run_all(|plan| {
                patient(plan);
                plan.groups[0].unknown_command = Some(command);
                plan.steps.push(step(1.0, fault.clone()));
                plan.chaos = seconds(12.0);
            }) {
                // Without CLIENT PAUSE a switchover is cancelled.
                let is_cancelled = command == "CLIENT" && matches!(fault, StepKind::Failover { .. });
                assert_eq!(
                    figures.adopted,
                    if is_cancelled { 0 } else { 2 },
                    "{command}, {fault:?}: {figures:?}"
                );
            }
        }
    }
}

#[test]
fn a_replica_that_refuses_its_promotion_is_passed_over() {
    for figures in run_all(|plan| {
        plan.groups[0].failover_timeout = seconds(30.0);
        plan.groups[0].priorities[1] = 1;
        plan.steps.push(step(0.5, StepKind::RefuseSlaveof { node: 1, lasts: seconds(10.0) }));
        plan.steps.push(step(1.0, kill(Target::Node(0), 10.0)));
        plan.chaos = seconds(12.0);
    }) {
        assert_eq!(figures.adopted, 2, "{figures:?}");
    }
}

#[test]
fn a_replica_that_never_synchronizes_is_not_preferred() {
    for figures in run_all(|plan| {
        plan.groups[0].priorities[1] = 1;
        plan.steps.push(step(2.0, StepKind::NeverSynchronize { node: 1, lasts: seconds(10.0) }));
        plan.steps.push(step(5.0, kill(Target::Node(0), 10.0)));
        plan.chaos = seconds(15.0);
    }) {
        assert!(figures.promotions == 1 && figures.lost <= 1, "{figures:?}");
    }
}

#[test]
fn an_empty_replica_is_promoted_only_after_the_wait() {
    for (outage, loses_data) in [(10.0, false), (80.0, true)] {
        for figures in run_all(|plan| {
            for node in plan.groups[0].nodes.clone().into_iter().skip(1) {
                plan.steps.push(step(12.0, StepKind::NeverSynchronize { node, lasts: seconds(6.0) }));
            }
            plan.steps.push(step(15.0, kill(Target::Node(0), outage)));
            plan.chaos = seconds(15.0 + outage);
        }) {
            // About fifty writes come before the outage.
            assert_eq!(figures.lost > 30, loses_data, "after {outage} s: {figures:?}");
        }
    }
}

/// The two remaining daemons stand for election before the other's request arrives.
#[test]
fn slow_daemons_elect_a_leader_without_the_daemon_of_the_primary() {
    for figures in run_all(|plan| {
        patient(plan);
        for daemon in 0..3 {
            plan.steps
                .push(step(0.5, StepKind::SlowDaemon { daemon, by: seconds(0.3), lasts: seconds(30.0) }));
        }
        let side = vec![Target::Node(0), Target::Daemon(0)];
        plan.steps.push(step(1.0, StepKind::Partition { side, one_way: false, lasts: seconds(25.0) }));
    }) {
        assert!(figures.promotions >= 1, "{figures:?}");
    }
}

#[test]
fn a_new_primary_that_dies_at_once_is_replaced_without_the_third_daemon() {
    for after in [0.0, 0.3] {
        for figures in run_all(|plan| {
            patient(plan);
            let second =
                StepKind::SecondFault { group: 0, after: seconds(after), cut: false, lasts: seconds(8.0) };
            plan.steps.push(step(0.5, second));
            plan.steps.push(step(0.5, kill(Target::Daemon(0), 12.0)));
            plan.steps.push(step(1.0, kill(Target::Node(0), 12.0)));
            plan.chaos = seconds(13.0);
        }) {
            assert_eq!(figures.promotions, 2, "after {after} s: {figures:?}");
        }
    }
}
