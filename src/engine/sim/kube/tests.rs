//! Scenarios of a fleet on Kubernetes.

mod overrides;
mod pause;
mod service;
mod stalls;

use std::time::Duration;

use super::run::{SIZE, run_fleet, world};
use super::world::World;
use crate::engine::leases::failover::{Outcome, Step};
use crate::types::machine::Machine;

impl World {
    pub(super) fn fail(&self, what: &str) -> ! {
        for line in &self.log {
            println!("{line}");
        }
        panic!("{what}: {:?}", self.rules.broken);
    }

    pub(super) fn assert_rules_hold(&self) {
        if self.rules.broken.is_some() {
            self.fail("a rule is violated");
        }
    }

    pub(super) fn wait_for(&mut self, what: &str, seconds: u64, holds: impl Fn(&Self) -> bool) {
        let came = self.run_to(Duration::from_secs(seconds), holds);
        self.assert_rules_hold();
        if !came {
            self.fail(what);
        }
    }

    /// Waits until the fleet agrees on the first primary.
    pub(super) fn wait_until_started(&mut self) {
        self.wait_for("the fleet starts", 30, |world| world.agree_on(0));
    }

    pub(super) fn switches(&self, at: usize) -> usize {
        self.daemons[at].events.iter().filter(|event| event.starts_with("+switch-master")).count()
    }
}

#[test]
fn a_healthy_fleet_only_renews_its_member_leases() {
    let mut world = world(1, &[("vedette.dev/quorum", "2")]);
    world.wait_until_started();
    assert!(world.rules.commands.is_empty(), "{:?}", world.rules.commands);
    for at in 0..SIZE {
        assert_eq!(world.switches(at), 0);
    }
    let before = world.api.writes;
    world.run_for(Duration::from_secs(20));
    world.assert_rules_hold();
    let writes = world.api.writes - before;
    assert!((28..=33).contains(&writes), "{writes} writes in 20 s at rest");
}

#[test]
fn a_primary_whose_container_dies_is_replaced_once() {
    let mut world = world(2, QUICK);
    world.wait_until_started();
    world.kill_container(0);
    world.wait_for("a new primary", 10, |world| world.agree_on(1) || world.agree_on(2));
    for at in 0..SIZE {
        assert_eq!(world.switches(at), 1, "{:?}", world.daemons[at].events);
    }
    let lease = world.lease().unwrap();
    assert_eq!(lease.history.len(), 2, "the first commit and the failover");
    // The old primary restarts as a primary and is demoted.
    let new = if world.agree_on(1) { 1 } else { 2 };
    world.start_container(0, false);
    world.wait_for("the old primary follows", 30, |world| world.agree_on(new));
    for at in 0..SIZE {
        assert_eq!(world.switches(at), 1);
    }
}

#[test]
fn refused_connections_start_a_failover_early() {
    let mut world =
        world(3, &[("vedette.dev/quorum", "2"), ("vedette.dev/fast-down-after-milliseconds", "100")]);
    world.wait_until_started();
    world.kill_container(0);
    let since = world.now;
    world.wait_for("a new primary", 10, |world| world.agree_on(1) || world.agree_on(2));
    assert!(world.now.since(since) < Duration::from_millis(1000), "{:?}", world.now.since(since));
}

#[test]
fn a_primary_whose_pod_is_recreated_at_once_keeps_its_role_only_with_its_data() {
    for loses_data in [false, true] {
        let mut world = world(4, QUICK);
        world.wait_until_started();
        world.recreate_pod(0, loses_data);
        world.wait_for("a primary", 20, |world| (0..3).any(|pod| world.agree_on(pod)));
        assert_eq!(world.agree_on(0), !loses_data);
    }
}

#[test]
fn writes_after_a_pod_was_deleted_by_force_are_kept() {
    let mut world = world(7, QUICK);
    world.wait_until_started();
    world.force_delete_pod(0);
    let mut taken = Vec::new();
    for id in 100..300 {
        world.run_for(Duration::from_millis(5));
        if world.write(0, id) {
            taken.push(id);
        }
    }
    assert!(!taken.is_empty());
    world.end_process(0, true);
    world.wait_for("a new primary", 5, |world| world.agree_on(1) || world.agree_on(2));
    let new = if world.agree_on(1) { 1 } else { 2 };
    let kept = world.pods[new].redis.as_ref().unwrap().data();
    assert!(taken.iter().all(|id| kept.contains(id)), "{taken:?}, {kept:?}");
}

#[test]
fn restarted_replicas_wait_while_the_primary_loads_its_data() {
    let mut world = world(8, QUICK);
    world.wait_until_started();
    world.has_boot_guard = true;
    // The replicas miss the primary's last write.
    world.kill_container(1);
    world.kill_container(2);
    assert!(world.write(0, 77));
    world.run_for(Duration::from_secs(2));
    world.kill_container(0);
    world.start_container(1, false);
    world.start_container(2, false);
    world.run_for(Duration::from_secs(8));
    world.loads = true;
    world.start_container(0, false);
    world.wait_for("the same primary", 60, |world| world.agree_on(0));
    assert!(world.pods.iter().all(|pod| pod.redis.as_ref().unwrap().data().contains(&77)));
}

#[test]
fn a_primary_that_restarts_empty_does_not_overwrite_its_replicas() {
    let mut world = world(5, QUICK);
    world.wait_until_started();
    world.kill_container(0);
    world.start_container(0, true);
    world.wait_for("a new primary with data", 20, |world| world.agree_on(1) || world.agree_on(2));
    assert!(world.pods.iter().all(|pod| pod.redis.as_ref().is_some_and(|redis| redis.data().len() == 3)));
}

pub(super) const QUICK: &[(&str, &str)] =
    &[("vedette.dev/quorum", "2"), ("vedette.dev/down-after-milliseconds", "1000")];

/// The index of the daemon that holds the claim.
pub(super) fn claimant(world: &World) -> Option<usize> {
    let holder = world.lease()?.holder?;
    let id = holder.as_str().split('.').next()?.to_owned();
    world
        .daemons
        .iter()
        .position(|daemon| daemon.engine.as_ref().is_some_and(|engine| engine.my_id().as_str() == id))
}

/// Kills the primary and waits until its failover reaches `step`. Returns the world and the claimant.
fn failover_at(seed: u64, step: Step) -> (World, usize) {
    let mut world = world(seed, QUICK);
    world.wait_until_started();
    world.kill_container(0);
    world.wait_for("the step of the failover", 10, |world| {
        world.lease().is_some_and(|lease| lease.failover.is_some_and(|failover| failover.step == step))
    });
    let holder = claimant(&world).unwrap();
    (world, holder)
}

#[test]
fn another_member_continues_when_the_claimant_is_killed() {
    for step in [Step::Claimed, Step::Chosen, Step::Committed] {
        let (mut world, holder) = failover_at(6, step);
        world.kill_daemon(holder);
        world.wait_for("a new primary", 30, |world| world.agree_on(1) || world.agree_on(2));
        world.start_daemon(holder, SIZE);
        world.wait_for("the restarted daemon agrees", 30, |world| world.agree_on(1) || world.agree_on(2));
        assert!(world.switches(holder) <= 1, "no +switch-master at its start");
    }
}

#[test]
fn a_claimant_that_is_stopped_for_longer_than_its_claim_changes_nothing() {
    for step in [Step::Claimed, Step::Chosen, Step::Committed] {
        let (mut world, holder) = failover_at(7, step);
        world.daemons[holder].frozen_until = Some(world.now + Duration::from_secs(8));
        world.run_for(Duration::from_secs(9));
        world.assert_rules_hold();
        world.start_container(0, false);
        world.wait_for("all follow", 60, |world| world.agree_on(1) || world.agree_on(2));
    }
}

#[test]
fn without_the_api_server_no_role_changes() {
    let mut world = world(8, QUICK);
    world.wait_until_started();
    world.set_api_unreachable(true);
    world.run_for(Duration::from_secs(5));
    world.kill_container(0);
    world.run_for(Duration::from_secs(25));
    world.assert_rules_hold();
    assert!(world.rules.commands.is_empty(), "{:?}", world.rules.commands);
    let answer = world.command(0, &["SENTINEL", "CKQUORUM", "g"]).unwrap();
    assert!(answer.text().unwrap().starts_with("NOQUORUM"), "{answer:?}");
    let address = world.command(0, &["SENTINEL", "GET-MASTER-ADDR-BY-NAME", "g"]).unwrap();
    assert_eq!(address.elements().unwrap()[0].text(), Some(world.pods[0].ip.as_str()));
    world.set_api_unreachable(false);
    world.wait_for("a new primary", 30, |world| world.agree_on(1) || world.agree_on(2));
}

#[test]
fn a_deleted_lease_is_created_again_with_a_higher_epoch() {
    let mut world = world(9, QUICK);
    world.wait_until_started();
    let before = world.lease().unwrap().epoch();
    let seen = world.api.delete_lease("v-group-g");
    world.notify_watches(&seen);
    world.wait_for("the same primary", 30, |world| world.agree_on(0));
    assert!(world.lease().unwrap().epoch() > before + 999);
    assert!(world.rules.commands.is_empty(), "{:?}", world.rules.commands);
}

#[test]
fn all_pods_recreated_with_their_data_at_other_addresses() {
    let mut world = world(11, QUICK);
    world.wait_until_started();
    for at in 0..3 {
        world.recreate_pod(at, false);
    }
    world.wait_for("a primary", 60, |world| (0..3).any(|at| world.agree_on(at)));
    assert!(world.pods.iter().all(|pod| pod.redis.as_ref().is_some_and(|redis| redis.data().len() == 3)));
}

#[test]
fn failing_api_calls_only_delay_a_failover() {
    for seed in 20..30 {
        let mut world = world(seed, QUICK);
        world.api_faults.refused = 150;
        world.api_faults.failed = 150;
        world.api_faults.watch_lag = Duration::from_millis(300);
        world.wait_for("the fleet starts", 120, |world| world.agree_on(0));
        world.kill_container(0);
        world.wait_for("a new primary", 120, |world| world.agree_on(1) || world.agree_on(2));
    }
}

#[test]
fn a_terminated_member_releases_its_claim_and_its_lease() {
    let mut world = world(12, QUICK);
    world.wait_until_started();
    world.kill_container(0);
    world.wait_for("a claim", 10, |world| world.lease().is_some_and(|lease| lease.holder.is_some()));
    let holder = claimant(&world).unwrap();
    let life = (holder, world.daemons[holder].life);
    world.daemon_takes(life, crate::types::input::Input::Terminate);
    let since = world.now;
    world.wait_for("its end", 3, |world| world.daemons[holder].ended);
    assert!(world.now.since(since) < Duration::from_secs(2));
    let lease = world.api.lease(&format!("v-member-vedette-{holder}")).unwrap();
    assert_eq!(lease.fields.holder, "");
    world.kill_daemon(holder);
    world.wait_for("a new primary", 10, |world| world.agree_on(1) || world.agree_on(2));
}

#[test]
fn a_planned_switchover_loses_nothing_and_holds_writes_back_briefly() {
    let mut world = world(13, QUICK);
    world.wait_until_started();
    // All members must have seen that the first claim was released.
    world.run_for(Duration::from_millis(100));
    let reply = world.command(1, &["SENTINEL", "FAILOVER", "g"]).unwrap();
    assert_eq!(reply.text(), Some("OK"), "{reply:?}");
    // A client writes every millisecond.
    let (mut id, mut refused, mut longest, mut taken) = (100, 0, 0, Vec::new());
    for _ in 0..500 {
        world.run_for(Duration::from_millis(1));
        let primary =
            (0..3).find(|at| Some(&world.pods[*at].name) == world.selected("redis").as_ref()).unwrap();
        if world.write(primary, id) {
            taken.push(id);
            refused = 0;
        } else {
            refused += 1;
        }
        longest = longest.max(refused);
        id += 1;
    }
    world.wait_for("a new primary", 10, |world| world.agree_on(1) || world.agree_on(2));
    world.run_for(Duration::from_secs(2));
    assert!((1..60).contains(&longest), "{longest} ms without writes");
    for pod in &world.pods {
        let held = pod.redis.as_ref().unwrap().data();
        assert!(taken.iter().all(|id| held.contains(id)), "{} lost writes", pod.name);
    }
    let lease = world.lease().unwrap();
    assert_eq!(lease.history.last().unwrap().why, "switchover");
}

#[test]
fn a_primary_whose_pod_is_being_deleted_hands_its_role_over() {
    let mut world = world(14, QUICK);
    world.wait_until_started();
    world.mark_deleting(0);
    world.wait_for("a new primary", 5, |world| world.agree_on(1) || world.agree_on(2));
}

#[test]
fn a_failing_switchover_is_retried_less_and_less_often() {
    let mut world = world(14, QUICK);
    world.wait_until_started();
    world.pods[0].redis.as_mut().unwrap().refuses = Some("CLIENT PAUSE");
    world.mark_deleting(0);
    world.run_for(Duration::from_secs(58));
    let undone = world.lease().unwrap().history.iter().filter(|past| past.outcome == Outcome::Undone).count();
    assert!((3..=6).contains(&undone), "{undone}");
    assert!(world.agree_on(0));
    // The switchover succeeds as soon as it can.
    world.pods[0].redis.as_mut().unwrap().refuses = None;
    world.wait_for("a new primary", 65, |world| world.agree_on(1) || world.agree_on(2));
}

#[test]
fn a_switchover_whose_claimant_dies_leaves_one_primary() {
    for delay in (0..45).step_by(5) {
        let mut world = world(15, QUICK);
        world.wait_until_started();
        world.command(1, &["SENTINEL", "FAILOVER", "g"]).unwrap();
        world.run_for(Duration::from_millis(delay));
        if world.lease().is_some_and(|lease| lease.holder.is_some()) {
            world.kill_daemon(1);
        }
        world.wait_for("one primary", 30, |world| (0..3).any(|at| world.agree_on(at)));
    }
}

#[test]
fn a_primary_that_was_stopped_and_continues_is_demoted() {
    let mut world = world(16, QUICK);
    world.wait_until_started();
    world.pods[0].frozen = true;
    world.wait_for("a new primary", 20, |world| {
        (1..3).any(|at| {
            (0..SIZE).all(|daemon| world.owned_answer(daemon).is_some_and(|(ip, _)| ip == world.pods[at].ip))
        })
    });
    world.run_for(Duration::from_secs(3));
    world.resume(0);
    world.wait_for("it follows", 30, |world| world.agree_on(1) || world.agree_on(2));
}

#[test]
fn sentinel_set_is_saved_in_the_annotations() {
    let mut world = world(18, QUICK);
    world.wait_until_started();
    // All members must know the Service's current version, on which SENTINEL SET is based.
    world.run_for(Duration::from_millis(50));
    assert_eq!(
        world.command(0, &["SENTINEL", "SET", "g", "quorum", "3"]),
        None,
        "no reply before it is saved"
    );
    world.wait_for("the annotation is written", 5, |world| {
        world.api.services["redis"].annotations.get("vedette.dev/quorum").is_some_and(|text| text == "3")
    });
    world.run_for(Duration::from_millis(50));
    assert_eq!(world.daemons[0].replies.pop().unwrap().text(), Some("OK"));
    for at in 0..SIZE {
        let engine = world.daemons[at].engine.as_ref().unwrap();
        assert_eq!(engine.view(world.now).groups[0].quorum, 3);
    }
    for words in [&["SENTINEL", "SET", "g", "auth-pass", "x"][..], &["SENTINEL", "REMOVE", "g"]] {
        let reply = world.command(0, words).unwrap();
        assert!(reply.text().unwrap().contains("Service"), "{reply:?}");
    }
}

#[test]
fn one_seed_gives_one_run() {
    assert_eq!(run_fleet(42).digest, run_fleet(42).digest);
}

/// `VEDETTE_SIM_FROM=N` and `VEDETTE_SIM_RUNS=N` select other seeds.
#[test]
fn random_faults_violate_no_rule() {
    let number = |name| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    let from = number("VEDETTE_SIM_FROM").unwrap_or(1);
    for seed in from..from + number("VEDETTE_SIM_RUNS").unwrap_or(20) {
        let outcome = run_fleet(seed);
        if let Some(violation) = outcome.violation {
            for line in &outcome.trace {
                println!("{line}");
            }
            panic!("seed {seed}: {violation:?}");
        }
    }
}

#[test]
fn pods_that_start_one_after_another_keep_their_data() {
    for announced in [false, true] {
        let mut world = world(7, QUICK);
        world.wait_until_started();
        for at in 0..3 {
            world.delete_pod(at);
        }
        let seen = world.api.delete_lease("v-group-g");
        world.notify_watches(&seen);
        world.run_for(Duration::from_secs(6));
        world.recreate_pod(0, true);
        for at in 1..3 {
            if announced {
                world.create_pending_pod(at);
            }
        }
        world.run_for(Duration::from_secs(8));
        for at in 1..3 {
            if announced {
                world.schedule_pod(at, false);
            } else {
                world.recreate_pod(at, false);
            }
        }
        world.run_for(Duration::from_secs(10));
        world.write(0, 77);
        world.wait_for("a primary with data", 100, |world| (1..3).any(|at| world.agree_on(at)));
        let held = |at: usize| world.pods[at].redis.as_ref().map_or(0, |redis| redis.data().len());
        assert_eq!([held(0), held(1), held(2)], [3, 3, 3]);
    }
}

#[test]
fn a_pod_of_another_database_with_the_same_labels_keeps_its_data() {
    let mut world = world(8, QUICK);
    world.wait_until_started();
    let before = world.lease().unwrap().epoch();
    let foreign = world.add_pod(None);
    for id in 1000..1005 {
        assert!(world.write(foreign, id));
    }
    let untouched = |world: &World| {
        let redis = world.pods[foreign].redis.as_ref().unwrap();
        redis.is_primary() && redis.data() == [1000, 1001, 1002, 1003, 1004]
    };
    let reported = |world: &World| world.api.events.iter().any(|event| event.starts_with("DataDiverged"));
    world.wait_for("an Event reports it", 60, reported);
    world.kill_container(0);
    world.run_for(Duration::from_secs(30));
    world.start_container(0, false);
    world.wait_for("the old primary follows", 60, |world| {
        let is_primary = |at: &usize| world.pods[*at].redis.as_ref().is_some_and(|redis| redis.is_primary());
        let is_done = world.lease().is_some_and(|lease| lease.epoch() > before && lease.failover.is_none());
        is_done && (0..3).filter(is_primary).count() == 1
    });
    world.run_for(Duration::from_secs(30));
    world.assert_rules_hold();
    assert!(untouched(&world));
}
