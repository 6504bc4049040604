//! Tests of claims that wait for data nodes: changes are noticed meanwhile, and every claim ends.

use std::time::Duration;

use super::tests_world::{NOWHERE, World, config, instance, left_at_b, status};
use super::*;
use crate::types::ids::{PodUid, RunId};
use crate::types::time::Time;

fn run(world: &mut World, member: &mut FailoverMachine, seconds: u64) {
    for _ in 0..seconds * 20 {
        world.now = world.now + Duration::from_millis(50);
        world.feed(member, Input::Tick);
    }
}

/// A member that repairs, while b is in a full synchronization and c has no role yet.
fn one_syncs_and_one_waits(world: &mut World) -> FailoverMachine {
    world.nodes.get_mut(&PodUid::from("b")).unwrap().busy = true;
    world.nodes.insert(PodUid::from("c"), status("c1", Some("127.0.0.1:1"), 0));
    let mut member = world.member("m");
    world.feed(&mut member, Input::RolesDiffer(true));
    member
}

#[test]
fn a_full_sync_that_ends_makes_room_for_the_next() {
    let mut world = World::new();
    let mut member = one_syncs_and_one_waits(&mut world);
    assert!(member.claimed().is_some());
    world.nodes.get_mut(&PodUid::from("b")).unwrap().busy = false;
    run(&mut world, &mut member, 120);
    let log = world.take_log();
    assert!(
        log.iter().any(|line| line.starts_with("c Follow")),
        "claimed: {:?}, {} lines",
        member.claimed(),
        log.len()
    );
}

#[test]
fn a_repair_ends_when_its_primary_is_down() {
    let mut world = World::new();
    let mut member = one_syncs_and_one_waits(&mut world);
    assert!(member.claimed().is_some());
    world.down.push("a");
    let listed = world.listed();
    world.feed(&mut member, listed);
    assert!(member.claimed().is_none());
    assert_eq!(world.lease().holder, None);
}

#[test]
fn the_limit_of_parallel_syncs_holds_while_an_answer_is_pending() {
    let mut world = World::new();
    let mut member = one_syncs_and_one_waits(&mut world);
    world.take_log();
    world.now = Time::from_millis(200);
    let (mut outputs, mut asked) = (Vec::new(), false);
    handle(&mut member, Input::Tick, world.now, &mut outputs);
    let mut at = 0;
    while at < outputs.len() {
        let output = outputs[at].clone();
        at += 1;
        // b answers late.
        if matches!(&output, Output::Command { node, command: Command::Ask, .. } if node.as_str() == "b") {
            asked = true;
        } else if let Some(input) = world.carry_out(output) {
            handle(&mut member, input, world.now, &mut outputs);
        }
    }
    assert!(asked);
    let log = world.take_log();
    assert!(log.contains(&"c Ask".to_owned()), "{log:?}");
    assert!(!log.iter().any(|line| line.contains("Follow")), "{log:?}");
}

#[test]
fn loading_nodes_are_asked_again() {
    let mut world = World::new();
    world.lease = None;
    for (_, node) in world.nodes.iter_mut() {
        node.role = Role::Replica { of: "127.0.0.1:1".to_owned() };
        node.busy = true;
    }
    let mut member = FailoverMachine::new(config("m"));
    let listed = world.listed();
    world.feed(&mut member, listed);
    world.feed(&mut member, Input::Seen(None));
    world.now = Time::from_millis(5001);
    world.feed(&mut member, Input::Tick);
    world.nodes.values_mut().for_each(|node| node.busy = false);
    run(&mut world, &mut member, 300);
    let log = world.take_log();
    assert!(
        log.iter().any(|line| line.starts_with("switched")),
        "{} lines, e.g. {:?}",
        log.len(),
        log.last()
    );
}

#[test]
fn a_failover_ends_if_its_candidate_has_restarted() {
    let mut world = World::new();
    world.nodes.remove(&PodUid::from("c"));
    world.down.push("a");
    let mut member = world.member("m");
    let gathered = world.gathered();
    // The member claims, fences the nodes and records the candidate. Then it dies.
    world.feed_limited(&mut member, gathered, 4);
    // The primary is back. b restarted without data and without a role.
    world.down.clear();
    let mut other = status("b2", Some("127.0.0.1:1"), 0);
    other.empty = true;
    other.replication_id = "other".to_owned();
    world.nodes.insert(PodUid::from("b"), other);
    let mut second = world.member("n");
    world.now = world.now + Duration::from_secs(6);
    world.feed(&mut second, Input::Tick);
    run(&mut world, &mut second, 300);
    assert!(world.lease().holder.is_none(), "still {:?}", world.lease().failover);
}

#[test]
fn a_failover_ends_a_claim_time_after_its_candidates_pod_is_gone() {
    let mut world = World::new();
    world.nodes.remove(&PodUid::from("c"));
    world.down.push("a");
    let mut member = world.member("m");
    let gathered = world.gathered();
    world.feed_limited(&mut member, gathered, 4);
    assert_eq!(world.lease().failover.as_ref().map(|left| left.tried.len()), Some(1));
    world.down.clear();
    world.nodes.remove(&PodUid::from("b"));
    let mut second = world.member("n");
    run(&mut world, &mut second, 9);
    assert!(world.lease().holder.is_some(), "a command to b may still be on its way");
    run(&mut world, &mut second, 2);
    assert_eq!(world.lease().holder, None);
    assert_eq!(world.lease().history[0].outcome, Outcome::Undone);
}

#[test]
fn candidates_that_have_ended_are_removed_from_the_record() {
    let mut world = World::new();
    world.down.push("a");
    let mut member = world.member("m");
    let gathered = world.gathered();
    world.feed_limited(&mut member, gathered, 1);
    let lease = world.lease.as_mut().unwrap();
    let left = lease.failover.as_mut().unwrap();
    // Each candidate was an earlier run of b.
    let run = |n: usize| Instance { run_id: RunId::from(format!("run {n}")), ..instance("b") };
    left.tried = (0..MOST_TRIED).map(run).collect();
    lease.holder = None;
    world.version += 1;
    let mut second = world.member("n");
    world.feed(&mut second, Input::Tick);
    assert_eq!(world.lease().primary.as_ref().unwrap().instance, instance("b"));
    assert_eq!(world.lease().holder, None);
}

/// An unfinished switchover from a to b. a had already become a replica.
fn yielded() -> Failover {
    Failover { why: "switchover".to_owned(), ..left_at_b("dead.1.1") }
}

#[test]
fn the_old_primary_is_promoted_again_if_the_candidate_died() {
    let mut world = World::new();
    world.nodes.remove(&PodUid::from("c"));
    // The switchover from a to b is recorded, a follows b already, and then b died.
    let mut lease = world.lease.clone().unwrap();
    lease.failover = Some(yielded());
    world.lease = Some(lease);
    world.nodes.insert(PodUid::from("a"), status("a1", Some("b:6379"), 9));
    world.nodes.insert(PodUid::from("b"), {
        let mut fresh = status("b2", Some("127.0.0.1:1"), 0);
        fresh.empty = true;
        fresh.replication_id = "other".to_owned();
        fresh
    });
    let mut member = world.member("m");
    run(&mut world, &mut member, 300);
    assert!(
        world.nodes.values().any(|node| node.role == Role::Primary),
        "no node is a primary after five minutes"
    );
}

/// With three nodes: the old primary holds all acknowledged writes.
#[test]
fn the_old_primary_is_chosen_before_a_replica_that_is_behind() {
    let mut world = World::new();
    let mut lease = world.lease.clone().unwrap();
    lease.failover = Some(yielded());
    world.lease = Some(lease);
    world.nodes.insert(PodUid::from("a"), status("a1", Some("b:6379"), 9));
    world.down.push("b");
    let mut member = world.member("m");
    world.feed(&mut member, Input::Tick);
    run(&mut world, &mut member, 10);
    assert_eq!(world.lease().primary.as_ref().unwrap().instance, instance("a"));
    assert_eq!(world.nodes["a"].role, Role::Primary);
    assert_eq!(world.nodes["c"].role, Role::Replica { of: "a:6379".to_owned() });
}

/// Time passes. The nodes in `refusing` don't carry out the promotion, as if the command were renamed there.
fn run_with_refusals(world: &mut World, member: &mut FailoverMachine, refusing: &[&str], seconds: u64) {
    for _ in 0..seconds * 20 {
        world.now = world.now + Duration::from_millis(50);
        let mut outputs = Vec::new();
        handle(member, Input::Tick, world.now, &mut outputs);
        let mut at = 0;
        while at < outputs.len() && at < 1000 {
            let output = outputs[at].clone();
            at += 1;
            let input = match output {
                Output::Command { node, call, command: Command::Promote, .. }
                    if refusing.contains(&node.as_str()) =>
                {
                    world.log.push(format!("{node} refuses"));
                    Some(Input::NodeAnswered(node.clone(), call, world.nodes.get(&node).cloned()))
                }
                output => world.carry_out(output),
            };
            if let Some(input) = input {
                handle(member, input, world.now, &mut outputs);
            }
        }
    }
}

/// The primary is down, and the member has enough opinions to replace it as soon as time passes.
fn about_to_fail_over(world: &mut World) -> FailoverMachine {
    world.down.push("a");
    let mut member = world.member("m");
    let Input::Gathered(Some(gathered)) = world.gathered() else { unreachable!() };
    let soon = Gathered { start_after: Duration::from_millis(1), ..gathered };
    world.feed(&mut member, Input::Gathered(Some(soon)));
    member
}

#[test]
fn if_a_candidate_refuses_another_one_is_promoted() {
    let mut world = World::new();
    let mut member = about_to_fail_over(&mut world);
    run_with_refusals(&mut world, &mut member, &["b"], 3);
    assert!(world.take_log().iter().any(|line| line == "b refuses"));
    assert_eq!(world.lease().primary.as_ref().unwrap().instance, instance("c"));
    assert_eq!(world.nodes["b"].role, Role::Replica { of: "c:6379".to_owned() });
    assert_eq!(world.lease().holder, None);
}

#[test]
fn if_all_candidates_refuse_they_are_tried_again() {
    let mut world = World::new();
    let mut member = about_to_fail_over(&mut world);
    run_with_refusals(&mut world, &mut member, &["b", "c"], 30);
    let log = world.take_log();
    for refusal in ["b refuses", "c refuses"] {
        assert!(log.iter().any(|line| line == refusal), "{log:?}");
    }
    let left = world.lease().failover.clone().unwrap();
    assert!(left.tried.len() <= 2, "{:?}", left.tried);
    run_with_refusals(&mut world, &mut member, &[], 5);
    assert_eq!(world.lease().epoch(), 8);
    assert_eq!(world.lease().holder, None);
}

#[test]
fn under_load_repairs_wait_longest_and_administrators_never_wait() {
    let mut world = World::new();
    world.nodes.insert(PodUid::from("c"), status("c1", Some("127.0.0.1:1"), 0));
    let mut member = world.member("m");
    member.set_admission(Admission::Urgent);
    world.feed(&mut member, Input::RolesDiffer(true));
    assert_eq!((member.claimed(), member.queues()), (None, Some(Admission::Any)));

    member.set_admission(Admission::Requested);
    world.down.push("a");
    let (listed, gathered) = (world.listed(), world.gathered());
    world.feed(&mut member, listed);
    world.feed(&mut member, gathered);
    assert_eq!((member.claimed(), member.queues()), (None, Some(Admission::Urgent)));

    let mut other = member.clone();
    world.take_log();
    other.set_admission(Admission::Urgent);
    world.feed_limited(&mut other, Input::Tick, 1);
    assert_eq!((world.take_log(), other.queues()), (vec!["put claimed 7".to_owned()], None));

    world.feed(&mut member, Input::FailoverRequested);
    assert_eq!(member.queues(), None);
    // The other member has claimed the group first, and its failover continues.
    assert!(member.claimed().is_none());
    assert!(world.take_log().is_empty());
}

/// The replicas have restarted with their saved data. `a` is the status of the old primary, if it answers.
fn restarted(a: Option<NodeStatus>) -> (World, FailoverMachine) {
    let mut world = World::new();
    world.nodes.remove(&PodUid::from("a"));
    for (node, offset) in [("b", 9), ("c", 8)] {
        world.nodes.insert(PodUid::from(node), status(&format!("{node}2"), Some(NOWHERE), offset));
    }
    world.nodes.extend(a.map(|a| (PodUid::from("a"), a)));
    let mut member = world.member("m");
    let gathered = world.gathered();
    world.feed(&mut member, gathered);
    (world, member)
}

#[test]
fn a_replica_that_restarted_with_its_snapshot_waits_for_the_primary() {
    let (mut world, mut member) = restarted(None);
    run(&mut world, &mut member, 29);
    assert_eq!(world.lease().epoch(), 7, "{:?}", world.log);
    run(&mut world, &mut member, 2);
    assert_eq!(world.lease().primary.as_ref().unwrap().instance.pod, "b");
}

#[test]
fn a_loading_primary_is_awaited_without_a_limit() {
    let loads = NodeStatus { busy: true, loading: true, ..status("a2", Some(NOWHERE), 0) };
    let (mut world, mut member) = restarted(Some(loads));
    run(&mut world, &mut member, 40);
    assert_eq!(world.lease().epoch(), 7, "{:?}", world.log);
    world.nodes.insert(PodUid::from("a"), status("a2", Some(NOWHERE), 12));
    run(&mut world, &mut member, 2);
    assert_eq!(world.lease().primary.as_ref().unwrap().instance.pod, "a", "{:?}", world.log);
}

#[test]
fn a_pending_answer_of_the_primary_is_awaited() {
    let (mut world, mut member) = restarted(None);
    run(&mut world, &mut member, 29);
    world.nodes.insert(PodUid::from("a"), status("a2", Some(NOWHERE), 12));
    let listed = world.listed();
    let mut asked = world.feed_except(
        &mut member,
        listed,
        |output| matches!(output, Output::Fence { node, .. } if node.as_str() == "a"),
    );
    asked.retain(|output| matches!(output, Output::Fence { node, .. } if node.as_str() == "a"));
    run(&mut world, &mut member, 3);
    assert_eq!(world.lease().epoch(), 7, "{:?}", world.log);
    let answer = world.carry_out(asked.remove(0)).unwrap();
    world.feed(&mut member, answer);
    run(&mut world, &mut member, 1);
    assert_eq!(world.lease().primary.as_ref().unwrap().instance.pod, "a", "{:?}", world.log);
}

#[test]
fn a_repair_removes_deleted_pods_from_the_record() {
    let mut world = World::new();
    let uids =
        |names: &[&str]| names.iter().copied().map(PodUid::from).collect::<std::collections::BTreeSet<_>>();
    world.lease.as_mut().unwrap().replicas.allowed = uids(&["b", "c", "gone"]);
    let mut member = world.member("m");
    world.feed(&mut member, Input::RolesDiffer(true));
    assert_eq!(world.lease().replicas.allowed, uids(&["b", "c"]));
}

#[test]
fn a_group_without_data_that_lost_a_pod_has_a_primary_after_the_wait() {
    let mut world = World::new();
    world.nodes.remove(&PodUid::from("c"));
    world.lease.as_mut().unwrap().replicas.allowed = ["b", "c"].map(PodUid::from).into();
    for node in ["a", "b"] {
        let empty = NodeStatus { empty: true, ..status(&format!("{node}2"), Some(NOWHERE), 0) };
        world.nodes.insert(PodUid::from(node), NodeStatus { replication_id: node.to_owned(), ..empty });
    }
    let mut member = world.member("m");
    let gathered = world.gathered();
    world.feed(&mut member, gathered);
    run(&mut world, &mut member, 29);
    assert_eq!(world.lease().epoch(), 7, "{:?}", world.log);
    run(&mut world, &mut member, 2);
    assert_eq!(world.lease().primary.as_ref().unwrap().instance.pod, "a", "{:?}", world.log);
}
