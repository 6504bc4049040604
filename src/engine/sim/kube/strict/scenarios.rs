//! Single incidents in a strict group, each with both coordinations.

use std::time::Duration;

use super::{Coordination, DOWN_AFTER, Fleet, SIZE};
use crate::protocol::resp::Reply;

pub(super) fn in_both(nodes: usize, replicas: usize, play: impl Fn(&mut Fleet)) {
    for coordination in [Coordination::Votes, Coordination::Leases] {
        let mut fleet = Fleet::new(1, coordination, nodes, replicas);
        fleet.run_for(Duration::from_secs(6));
        play(&mut fleet);
        assert_eq!(fleet.failure(150).inspect(|text| println!("{text}")), None);
    }
}

impl Fleet {
    pub(super) fn expect(&mut self, what: &'static str, holds: bool) {
        if !holds {
            self.world.rules.break_rule(what, String::new());
        }
    }

    pub(super) fn has_logged(&self, text: &str) -> bool {
        self.world.log.iter().any(|line| line.contains(text))
    }

    /// Cuts these nodes from all other hosts.
    pub(super) fn isolate(&mut self, pods: &[usize]) {
        let world = &mut self.world;
        let (near, far): (Vec<_>, Vec<_>) =
            world.pods.iter().enumerate().partition(|(at, _)| pods.contains(at));
        let far: Vec<String> = far
            .iter()
            .map(|(_, pod)| pod.ip.clone())
            .chain(world.daemons.iter().map(|it| it.ip.clone()))
            .collect();
        for one in near.iter().map(|(_, pod)| pod.ip.clone()).collect::<Vec<_>>() {
            far.iter().for_each(|other| world.cut_path(&one, other));
        }
    }

    /// The time until another primary than the present one confirms a write.
    pub(super) fn outage(&mut self) -> Duration {
        let (began, before) = (self.world.now, self.newest);
        let is_over =
            self.run_to(Duration::from_secs(60), |it| it.newest > before && it.confirmed_at >= it.newest);
        self.expect("another primary confirms writes", is_over);
        self.confirmed_at.since(began)
    }

    pub(super) fn set_strict(&mut self, replicas: &str) {
        let daemons = if self.coordination == Coordination::Votes { SIZE } else { 1 };
        for at in 0..daemons {
            self.world.command(at, &["SENTINEL", "SET", "g", "strict", replicas]);
        }
    }
}

#[test]
fn a_primary_that_is_cut_off_with_a_replica_is_replaced_after_the_wait() {
    in_both(5, 2, |fleet| {
        fleet.isolate(&[0, 1]);
        let outage = fleet.outage();
        // A PING may have been answered just before the cut.
        fleet.expect("the outage is short", outage <= DOWN_AFTER * 2 + Duration::from_secs(5));
        fleet.expect("it waits", fleet.has_logged("+strict-wait"));
        fleet.world.cut.clear();
        fleet.settle("the old primary follows");
    });
}

#[test]
fn a_failover_is_refused_until_a_node_is_back() {
    in_both(3, 1, |fleet| {
        fleet.isolate(&[0, 1]);
        fleet.run_for(Duration::from_secs(20));
        let text = "it must compare 2 of 3 data nodes, and has 1.";
        fleet.expect("the log says what is missing", fleet.has_logged(text));
        let reply = fleet.world.command(0, &["SENTINEL", "FAILOVER", "g"]);
        fleet.expect("so does the reply", matches!(reply, Some(Reply::Error(error)) if error.contains(text)));
        fleet.expect("no node is changed", !fleet.has_logged("SLAVEOF"));
        fleet.world.cut.clear();
        fleet.isolate(&[0]);
        fleet.outage();
        fleet.expect("the promises hold", fleet.void == 0);
    });
}

#[test]
fn an_administrator_accepts_the_loss() {
    in_both(5, 2, |fleet| {
        (0..3).for_each(|pod| fleet.world.kill_container(pod));
        fleet.run_for(Duration::from_secs(10));
        let to = format!("{}:6379", fleet.world.pods[4].ip);
        let reply = fleet.world.command(1, &["SENTINEL", "FAILOVER", "g", "TO", &to, "ACCEPT-LOSS"]);
        fleet.expect("the command is accepted", reply == Some(Reply::OK));
        fleet.run_for(Duration::from_secs(10));
        (0..3).for_each(|pod| fleet.world.start_container(pod, false));
        fleet.settle("the group recovers");
        let is_marked =
            fleet.world.lease().is_none_or(|lease| lease.history.last().is_some_and(|it| it.promises_void()));
        fleet.expect("the Lease's history says so", is_marked);
        fleet.expect("the named node is the primary", fleet.primary() == Some(4) && fleet.void == 1);
    });
}

#[test]
fn a_switchover_and_a_restart_of_the_primary_need_no_wait() {
    in_both(3, 1, |fleet| {
        let to = format!("{}:6379", fleet.world.pods[2].ip);
        fleet.world.command(0, &["SENTINEL", "FAILOVER", "g", "TO", &to]);
        let outage = fleet.outage();
        fleet.settle("the switchover ends");
        fleet
            .expect("it goes to the target at once", fleet.primary() == Some(2) && outage.as_millis() <= 100);
        fleet.run_for(Duration::from_secs(2));
        fleet.world.kill_container(2);
        fleet.world.start_container(2, true);
        fleet.outage();
        fleet.settle("the restarted node counts again");
        fleet.expect("nothing waits", !fleet.has_logged("+strict-wait") && fleet.void == 0);
    });
}

#[test]
fn after_a_power_cut_the_promises_are_void_and_the_node_with_data_is_chosen() {
    in_both(3, 1, |fleet| {
        (0..3).for_each(|pod| fleet.world.kill_container(pod));
        (0..SIZE).for_each(|daemon| fleet.world.kill_daemon(daemon));
        (0..SIZE).for_each(|daemon| fleet.world.start_daemon(daemon, SIZE));
        (0..2).for_each(|pod| fleet.world.start_container(pod, true));
        fleet.run_for(Duration::from_secs(90));
        fleet.expect("the last node is awaited", !fleet.has_logged("NO ONE"));
        fleet.world.start_container(2, false);
        fleet.settle("the group recovers");
        fleet.expect("the data are kept", fleet.primary() == Some(2) && fleet.void == 1);
    });
}

#[test]
fn nodes_join_and_leave_and_the_setting_changes() {
    in_both(3, 1, |fleet| {
        let primary = fleet.world.pods[0].ip.clone();
        (0..2).for_each(|_| _ = fleet.world.add_pod(Some(primary.clone())));
        for replicas in [2, 1] {
            fleet.set_strict(&replicas.to_string());
            fleet.replicas = replicas;
            fleet.settle("the record has five nodes and the new setting");
        }
        fleet.world.delete_pod(4);
        fleet.run_for(Duration::from_secs(12));
        if fleet.coordination == Coordination::Votes {
            let address = format!("{}:6379", fleet.world.pods[4].ip);
            fleet.world.command(0, &["SENTINEL", "FORGET", "g", &address]);
        }
        fleet.settle("the node leaves the record");
        fleet.set_strict("0");
        let is_off = fleet.run_to(Duration::from_secs(20), |it| (0..SIZE).all(|at| it.record(at).is_none()));
        fleet.expect("strict mode ends", is_off);
        fleet.world.kill_container(0);
        fleet.outage();
        fleet.expect("the default mode fails over", !fleet.has_logged("+strict-park"));
    });
}

#[test]
fn only_a_daemon_that_an_administrator_removes_leaves_the_majority() {
    let mut fleet = Fleet::new(1, Coordination::Votes, 3, 1);
    fleet.world.kill_daemon(2);
    fleet.world.command(0, &["SENTINEL", "RESET", "g"]);
    fleet.run_for(Duration::from_secs(30));
    assert_eq!(fleet.record(1).unwrap().daemons, 3);
    assert!(!fleet.has_logged("the number of daemons has changed"));
    fleet.world.command(1, &["SENTINEL", "FORGET", "g", &format!("{:040}", 2)]);
    assert!(fleet.run_to(Duration::from_secs(30), |it| it.record(0).unwrap().daemons == 2));
}

#[test]
fn a_daemon_that_has_lost_its_file_follows_the_strict_rules() {
    let mut fleet = Fleet::new(1, Coordination::Votes, 3, 1);
    fleet.world.kill_daemon(2);
    fleet.world.daemons[2].file = Some(super::file(&fleet.world, 2));
    fleet.world.start_daemon(2, SIZE);
    assert!(fleet.run_to(Duration::from_secs(10), |it| it.record(2).is_some()));
    fleet.world.kill_daemon(0);
    fleet.isolate(&[0]);
    fleet.outage();
    assert!(fleet.has_logged("+strict-wait"));
    assert_eq!(fleet.failure(150), None);
}

#[test]
fn a_new_replica_is_recorded_within_two_seconds() {
    in_both(3, 1, |fleet| {
        fleet.run_for(Duration::from_secs(60));
        fleet.world.add_pod(Some(fleet.world.pods[0].ip.clone()));
        let is_recorded = fleet.run_to(Duration::from_secs(2), |it| it.record(0).unwrap().nodes.len() == 4);
        fleet.expect("the record has it", is_recorded);
    });
}

#[test]
fn daemons_that_cannot_save_are_named_as_the_reason() {
    let mut fleet = Fleet::new(1, Coordination::Votes, 3, 1);
    (1..SIZE).for_each(|daemon| fleet.world.daemons[daemon].has_full_disk = true);
    fleet.isolate(&[0]);
    fleet.run_for(Duration::from_secs(10));
    assert!(!fleet.has_logged("SLAVEOF"));
    for daemon in 0..SIZE {
        let reply = fleet.world.command(daemon, &["SENTINEL", "CKQUORUM", "g"]);
        assert!(
            matches!(&reply, Some(Reply::Error(error)) if error.contains("configuration files")),
            "{reply:?}"
        );
    }
    fleet.world.daemons[1].has_full_disk = false;
    fleet.outage();
    assert_eq!(fleet.failure(150), None);
}

#[test]
fn a_daemon_that_has_forgotten_the_others_does_not_act_alone() {
    let mut fleet = Fleet::new(1, Coordination::Votes, 3, 1);
    fleet.run_for(Duration::from_secs(2));
    (1..SIZE).for_each(|daemon| fleet.world.kill_daemon(daemon));
    fleet.world.command(0, &["SENTINEL", "RESET", "g"]);
    fleet.run_for(Duration::from_secs(20));
    let reply = fleet.world.command(0, &["SENTINEL", "FAILOVER", "g"]);
    assert!(matches!(&reply, Some(Reply::Error(error)) if error.starts_with("NOQUORUM")), "{reply:?}");
}

#[test]
fn the_client_notices_what_the_default_mode_loses() {
    let mut fleet = Fleet::new(1, Coordination::Votes, 5, 1);
    fleet.set_strict("0");
    fleet.run_for(Duration::from_secs(10));
    fleet.isolate(&[0, 1]);
    fleet.run_for(Duration::from_secs(10));
    assert_eq!(fleet.world.rules.broken.map(|(rule, _)| rule), Some("no confirmed write is lost"));
}

#[test]
fn claims_on_a_slow_network_do_not_undo_each_other() {
    for seed in 0..10 {
        let mut fleet = Fleet::new(seed, Coordination::Votes, 5, 2);
        fleet.run_for(Duration::from_secs(6));
        fleet.world.latency = Duration::from_millis(200);
        fleet.isolate(&[0, 1]);
        let outage = fleet.outage();
        fleet.expect("the outage is short", outage < Duration::from_secs(20));
        fleet.expect("nothing is refused", !fleet.has_logged("Strict mode refuses"));
        fleet.world.cut.clear();
        let is_repaired = fleet.run_to(Duration::from_secs(25), Fleet::is_protected);
        fleet.expect("the repair is quick", is_repaired);
        assert_eq!(fleet.failure(150).inspect(|text| println!("{text}")), None);
    }
}
