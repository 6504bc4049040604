//! What people decide, and groups whose running nodes have no primary.

use std::time::Duration;

use super::scenarios::in_both;
use super::{Coordination, Fleet, SIZE};
use crate::protocol::resp::Reply;
use crate::sim::redis::Durable;

/// Plays a scenario with both coordinations, in strict mode and in the default mode.
fn in_all(play: impl Fn(&mut Fleet)) {
    in_both(3, 1, &play);
    in_both(3, 1, |fleet| {
        fleet.leave_strict_mode();
        play(fleet);
    });
}

impl Fleet {
    fn wait(&mut self, seconds: u64) {
        self.run_for(Duration::from_secs(seconds));
    }

    fn leave_strict_mode(&mut self) {
        self.set_strict("0");
        self.wait(10);
    }

    fn pause(&mut self) {
        self.world.command(0, &["SENTINEL", "PAUSE", "g", "3600000"]);
        self.wait(2);
    }

    fn resume(&mut self) {
        self.world.command(0, &["SENTINEL", "RESUME", "g"]);
        self.wait(40);
    }

    fn address(&self, pod: usize) -> String {
        format!("{}:6379", self.world.pods[pod].ip)
    }

    fn fail_over_to(&mut self, pod: usize, option: &str) -> String {
        let to = self.address(pod);
        let reply = self.world.command(1, &["SENTINEL", "FAILOVER", "g", "TO", &to, option]);
        self.world.note(|| format!("SENTINEL FAILOVER: {reply:?}"));
        reply.unwrap().text().unwrap().to_owned()
    }

    /// Waits until all running nodes follow this primary, or any, and it confirms writes.
    fn expect_primary(&mut self, pod: Option<usize>) {
        self.wait(1);
        let works = |it: &Self| it.primary().is_some_and(|primary| pod.is_none_or(|pod| pod == primary));
        let works = self.run_to(Duration::from_secs(25), works);
        self.expect("the expected primary works", works);
    }

    fn holders(&self, write: u32) -> usize {
        let running = self.world.pods.iter().filter_map(|pod| pod.redis.as_ref());
        running.filter(|redis| redis.data().contains(&write)).count()
    }

    /// Pauses, stops all nodes, and gives one of them a backup. Returns a confirmed write that the backup lacks.
    fn stop_for_restore(&mut self, pod: usize) -> u32 {
        let backup = Durable { replica_of: None, ..self.world.pods[0].redis.as_ref().unwrap().durable() };
        self.pause();
        (0..3).rev().for_each(|pod| self.world.kill_container(pod));
        self.world.pods[pod].durable = backup;
        std::mem::take(&mut self.confirmed).pop_last().unwrap()
    }

    fn cut_nodes(&mut self, pairs: &[(usize, usize)]) {
        for (one, other) in pairs {
            let [one, other] = [one, other].map(|pod| self.world.pods[*pod].ip.clone());
            self.world.cut_path(&one, &other);
        }
    }
}

#[test]
fn a_primary_that_is_restored_during_a_pause_stays() {
    in_both(3, 1, |fleet| {
        let damage = fleet.stop_for_restore(0);
        for pod in 0..3 {
            fleet.world.has_boot_guard = pod > 0;
            fleet.world.start_container(pod, false);
        }
        fleet.expect_primary(Some(0));
        fleet.resume();
        fleet.expect("the restore lasts", fleet.is_protected() && fleet.holders(damage) == 0);
    });
}

#[test]
fn a_parked_primary_that_is_restored_during_a_pause_regains_its_role_in_the_default_mode() {
    in_both(3, 1, |fleet| {
        fleet.leave_strict_mode();
        let damage = fleet.stop_for_restore(0);
        (0..3).for_each(|pod| fleet.world.start_container(pod, false));
        fleet.expect_primary(Some(0));
        fleet.resume();
        fleet.expect("the restore lasts", fleet.primary() == Some(0) && fleet.holders(damage) == 0);
    });
}

#[test]
fn a_parked_primary_with_older_data_waits_for_overwrite() {
    in_both(3, 1, |fleet| {
        let damage = fleet.stop_for_restore(0);
        (0..3).for_each(|pod| fleet.world.start_container(pod, false));
        fleet.wait(30);
        fleet.expect("no node is changed", fleet.holders(damage) == 2);
        fleet.fail_over_to(0, "OVERWRITE");
        fleet.expect_primary(Some(0));
        fleet.resume();
        fleet.expect("the restore lasts", fleet.primary() == Some(0) && fleet.holders(damage) == 0);
    });
}

#[test]
fn overwrite_promotes_a_node_of_another_history_while_the_others_are_down() {
    in_all(|fleet| {
        let damage = fleet.stop_for_restore(2);
        fleet.world.pods[2].durable.history.clear();
        fleet.world.start_container(2, false);
        fleet.wait(5);
        fleet.fail_over_to(2, "OVERWRITE");
        fleet.wait(8);
        let names_it = |at| fleet.world.answer(at).is_some_and(|(ip, _)| ip == fleet.world.pods[2].ip);
        fleet.expect("all daemons name it", (0..SIZE).all(names_it));
        (0..2).for_each(|pod| fleet.world.start_container(pod, false));
        fleet.resume();
        fleet.expect("its data count", fleet.primary() == Some(2) && fleet.holders(damage) == 0);
    });
}

#[test]
fn overwrite_works_in_a_healthy_group() {
    in_all(|fleet| {
        for pod in [0, 2] {
            assert_eq!(fleet.fail_over_to(pod, "OVERWRITE"), "OK");
            // The client rests, because this failover may lose writes.
            fleet.world.run_for(Duration::from_secs(3));
            fleet.expect_primary(Some(pod));
        }
    });
}

#[test]
fn overwrite_refuses_a_node_that_is_silent_or_would_erase_the_others() {
    in_all(|fleet| {
        fleet.stop_for_restore(1);
        (1..3).for_each(|pod| fleet.world.start_container(pod, pod == 2));
        fleet.wait(5);
        assert!(fleet.fail_over_to(0, "OVERWRITE").contains("doesn't answer"));
        assert!(fleet.fail_over_to(2, "OVERWRITE").contains("is empty"));
    });
}

#[test]
fn a_replica_that_is_promoted_by_hand_during_an_outage_or_a_pause_stays() {
    for (is_paused, restarts) in [(false, false), (false, true), (true, false)] {
        in_both(3, 1, |fleet| {
            if is_paused {
                fleet.pause();
            }
            fleet.isolate(if is_paused { &[0] } else { &[0, 1] });
            if restarts {
                fleet.world.kill_container(2);
                fleet.world.start_container(2, false);
            }
            fleet.wait(5);
            fleet.world.ask_node(2, &["SLAVEOF", "NO", "ONE"]);
            fleet.wait(2);
            fleet.world.cut.clear();
            fleet.expect_primary(Some(2));
        });
    }
}

#[test]
fn a_replica_that_is_promoted_beside_a_working_primary_during_a_pause_waits_for_a_decision() {
    in_all(|fleet| {
        fleet.pause();
        fleet.world.ask_node(2, &["SLAVEOF", "NO", "ONE"]);
        fleet.resume();
        let are_unchanged =
            [0, 2].iter().all(|pod| fleet.world.pods[*pod].redis.as_ref().unwrap().is_primary());
        fleet.expect("neither is overwritten", are_unchanged && fleet.has_logged("vedette promote"));
        fleet.fail_over_to(0, "OVERWRITE");
        fleet.expect_primary(Some(0));
    });
}

#[test]
fn a_replica_that_is_promoted_by_hand_while_a_failover_waits_stays() {
    in_both(3, 1, |fleet| {
        fleet.isolate(&[0]);
        fleet.run_to(Duration::from_secs(20), |it| it.has_logged("+strict-wait"));
        fleet.run_for(Duration::from_millis(4400));
        fleet.world.ask_node(2, &["SLAVEOF", "NO", "ONE"]);
        fleet.wait(2);
        fleet.world.cut.clear();
        fleet.expect_primary(Some(2));
    });
}

#[test]
fn other_primaries_are_still_demoted() {
    in_both(3, 1, |fleet| {
        fleet.world.ask_node(2, &["SLAVEOF", "NO", "ONE"]);
        fleet.expect_primary(Some(0));
        fleet.pause();
        fleet.world.kill_container(1);
        (fleet.world.has_boot_guard, fleet.world.pods[1].durable.replica_of) = (false, None);
        fleet.world.start_container(1, false);
        fleet.expect_primary(Some(0));
    });
}

#[test]
fn a_primary_that_has_lost_only_its_replicas_is_replaced() {
    in_both(3, 1, |fleet| {
        fleet.cut_nodes(&[(0, 1), (0, 2)]);
        fleet.outage();
        fleet.expect("the promises hold", fleet.void == 0);
    });
}

#[test]
fn nodes_that_are_all_cut_from_each_other_cause_one_failover() {
    in_both(3, 1, |fleet| {
        fleet.cut_nodes(&[(0, 1), (0, 2), (1, 2)]);
        fleet.wait(120);
        let chosen = fleet.world.log.iter().filter(|line| line.contains("+selected-slave")).count();
        fleet.expect(
            "one node is promoted",
            chosen == 1 + usize::from(fleet.coordination == Coordination::Leases),
        );
        fleet.world.cut.clear();
        fleet.settle("the group recovers");
    });
}

#[test]
fn accept_loss_promotes_a_replica_that_cannot_reach_the_primary() {
    in_both(3, 1, |fleet| {
        fleet.cut_nodes(&[(0, 2)]);
        fleet.wait(3);
        fleet.fail_over_to(2, "ACCEPT-LOSS");
        fleet.outage();
        fleet.world.cut.clear();
        fleet.expect_primary(Some(2));
    });
}

#[test]
fn a_primary_that_restarts_parked_during_a_pause_does_not_stay_parked() {
    for (is_empty, is_new_pod) in [(false, false), (true, false), (true, true)] {
        in_all(|fleet| {
            fleet.pause();
            if is_new_pod && fleet.coordination == Coordination::Leases {
                fleet.world.recreate_pod(0, is_empty);
            } else {
                fleet.world.kill_container(0);
                fleet.world.start_container(0, is_empty);
            }
            fleet.expect_primary((!is_empty && fleet.coordination == Coordination::Votes).then_some(0));
        });
    }
}

#[test]
fn nodes_that_follow_each_other_get_a_primary_during_a_pause() {
    in_all(|fleet| {
        fleet.pause();
        let ip = fleet.world.pods[1].ip.clone();
        fleet.world.ask_node(0, &["SLAVEOF", &ip, "6379"]);
        fleet.expect_primary(None);
    });
}

#[test]
fn parked_nodes_get_a_primary_after_a_reset() {
    in_all(|fleet| {
        (0..3).rev().for_each(|pod| fleet.world.kill_container(pod));
        (0..SIZE).for_each(|at| _ = fleet.world.command(at, &["SENTINEL", "RESET", "g"]));
        fleet.wait(5);
        (0..3).for_each(|pod| fleet.world.start_container(pod, false));
        fleet.expect_primary(None);
    });
}

#[test]
fn a_detached_node_stays_away_also_after_a_failover() {
    for is_strict in [true, false] {
        let mut fleet = Fleet::new(1, Coordination::Votes, 4, 1);
        if !is_strict {
            fleet.leave_strict_mode();
        }
        let step = |fleet: &mut Fleet, at, pod, step| {
            let node = fleet.address(pod);
            matches!(
                fleet.world.command(at, &["SENTINEL", "DETACH", "g", &node, step]),
                Some(Reply::Error(_))
            )
        };
        assert!(step(&mut fleet, 0, 0, "CHECK"), "the primary is refused");
        assert!(step(&mut fleet, 0, 3, "STOP"), "STOP without FORGET is refused");
        (0..SIZE).for_each(|at| assert!(!step(&mut fleet, at, 3, "FORGET")));
        fleet.wait(2);
        assert!(!step(&mut fleet, 0, 3, "STOP"));
        assert_eq!(step(&mut fleet, 0, 2, "CHECK"), is_strict, "strict mode keeps three nodes");
        fleet.wait(30);
        fleet.world.kill_container(0);
        fleet.outage();
        fleet.wait(30);
        let node = fleet.world.pods[3].redis.as_ref().unwrap();
        assert!(node.is_primary() && !node.data().is_empty() && node.replicas_at(0) == 0);
        assert_eq!(fleet.failure(150), None);
    }
}

#[test]
fn a_replica_that_left_in_a_pause_does_not_replace_the_primary_later() {
    in_both(3, 1, |fleet| {
        fleet.pause();
        fleet.world.ask_node(2, &["SLAVEOF", "NO", "ONE"]);
        fleet.wait(10);
        let write = *fleet.confirmed.last().unwrap();
        fleet.world.kill_container(1);
        fleet.wait(15);
        fleet.expect("the primary keeps its writes", fleet.holders(write) == 1);
        fleet.world.start_container(1, false);
        fleet.wait(5);
        fleet.fail_over_to(0, "OVERWRITE");
        fleet.expect_primary(Some(0));
    });
}

#[test]
fn a_coordinated_switchover_is_never_forced() {
    in_both(3, 1, |fleet| {
        fleet.cut_nodes(&[(0, 2)]);
        fleet.wait(3);
        let to = fleet.address(2);
        fleet.world.command(1, &["SENTINEL", "FAILOVER", "g", "COORDINATED", "TO", &to, "ACCEPT-LOSS"]);
        fleet.wait(15);
        fleet.world.cut.clear();
        fleet.expect_primary(Some(0));
    });
}

#[test]
fn an_empty_primary_waits_for_the_nodes_that_a_reset_has_removed() {
    in_all(|fleet| {
        let write = *fleet.confirmed.first().unwrap();
        fleet.pause();
        (0..3).for_each(|pod| fleet.world.kill_container(pod));
        (0..SIZE).for_each(|at| _ = fleet.world.command(at, &["SENTINEL", "RESET", "g"]));
        fleet.world.start_container(0, true);
        fleet.wait(90);
        (1..3).for_each(|pod| fleet.world.start_container(pod, false));
        fleet.resume();
        fleet.expect("the data last", fleet.holders(write) == 3);
    });
}

impl Fleet {
    /// Only a request can replace the primary within a test.
    fn make_patient(&mut self) {
        for daemon in 0..SIZE {
            self.world.command(daemon, &["SENTINEL", "SET", "g", "down-after-milliseconds", "300000"]);
            self.wait(1);
        }
    }

    fn request_failover(&mut self) {
        let reply = self.world.command(1, &["SENTINEL", "FAILOVER", "g"]);
        self.expect("the request is accepted", reply == Some(Reply::OK));
    }

    fn expect_successor(&mut self) {
        let is_replaced = self.run_to(Duration::from_secs(12), |it| {
            it.world.answer(1).is_some_and(|(host, _)| host != it.world.pods[0].ip)
        });
        self.expect("a replica is promoted", is_replaced);
    }
}

#[test]
fn sentinel_failover_replaces_a_frozen_primary() {
    for seconds in [0, 4] {
        in_all(|fleet| {
            fleet.make_patient();
            fleet.world.pods[0].frozen = true;
            fleet.wait(seconds);
            fleet.request_failover();
            fleet.expect_successor();
        });
    }
}

#[test]
fn sentinel_failover_replaces_a_primary_that_stops_right_after_it() {
    in_all(|fleet| {
        fleet.make_patient();
        fleet.request_failover();
        fleet.world.kill_container(0);
        fleet.expect_successor();
    });
}

#[test]
fn sentinel_failover_is_not_forced_after_a_short_stall() {
    in_all(|fleet| {
        fleet.make_patient();
        fleet.world.pods[0].frozen = true;
        fleet.request_failover();
        fleet.run_for(Duration::from_millis(800));
        fleet.world.resume(0);
        fleet.expect_successor();
        fleet.wait(12);
        fleet.expect("nothing is forced", !fleet.world.log.iter().any(|line| line.contains("is forced")));
    });
}
