//! Tests of what can get lost: commits that a Lease no longer shows, a candidate's connection, the answer to
//! a renewal.

use std::time::Duration;

use super::tests_world::{World, config, instance, primary, status};
use super::*;
use crate::engine::fence::messages::Details;
use crate::engine::policy::Disk;
use crate::types::ids::{ClaimId, PodUid};
use crate::types::time::Time;

/// The Lease is set back to epoch 3, when c was the primary.
fn set_back(world: &mut World) {
    let old = Primary { instance: instance("c"), epoch: 3, ..primary() };
    world.lease.as_mut().unwrap().primary = Some(old);
    world.version += 1;
}

#[test]
fn an_outdated_lease_is_recreated_above_the_last_commit() {
    let mut world = World::new();
    let mut member = world.member("m");
    world.take_log();
    set_back(&mut world);
    let shown = world.shown();
    world.feed(&mut member, Input::Seen(shown));
    assert!(member.is_outdated());
    assert_eq!(member.committed().unwrap().instance, instance("a"), "clients never get an older primary");
    assert_eq!(member.next_deadline(), Some(Time::from_millis(10_000)));
    world.now = Time::from_millis(9999);
    world.feed(&mut member, Input::Tick);
    assert_eq!(world.take_log(), Vec::<String>::new(), "an earlier write may still land");
    world.now = Time::from_millis(10_000);
    world.feed(&mut member, Input::Tick);
    let lease = world.lease();
    assert_eq!(lease.primary.as_ref().unwrap().instance, instance("a"));
    assert_eq!(lease.epoch(), 1007);
    assert_eq!(lease.holder, None);
    assert!(!member.is_outdated());
    let log = world.take_log();
    assert!(!log.iter().any(|line| line.contains("Promote") || line.contains("Follow")), "{log:?}");
    assert!(log.contains(&"service a 1007".to_owned()), "{log:?}");
}

#[test]
fn an_outdated_lease_is_left_to_its_holder() {
    let mut world = World::new();
    let mut member = world.member("m");
    set_back(&mut world);
    world.lease.as_mut().unwrap().holder = Some(ClaimId::from("other.1.1"));
    let shown = world.shown();
    world.feed(&mut member, Input::Seen(shown));
    world.now = Time::from_millis(9999);
    world.feed(&mut member, Input::Tick);
    assert_eq!(member.claimed(), None);
    // The other claim has expired.
    world.now = Time::from_millis(10_000);
    world.feed(&mut member, Input::Tick);
    assert_eq!(world.lease().epoch(), 1007);
}

#[test]
fn a_member_that_saw_no_later_commit_accepts_an_outdated_lease() {
    let mut world = World::new();
    set_back(&mut world);
    let mut member = world.member("m");
    world.now = Time::from_millis(20_000);
    world.feed(&mut member, Input::Tick);
    assert!(!member.is_outdated());
    assert_eq!(member.committed().unwrap().instance, instance("c"));
}

/// A member whose connection to its candidate b broke when it sent the promotion. From then on b can't be
/// fenced.
fn member_that_lost_b(world: &mut World) -> FailoverMachine {
    world.down.push("a");
    let wait = Config { fence_wait: Duration::from_millis(500), ..config("m") };
    let mut member = FailoverMachine::new(wait);
    let (listed, shown, gathered) = (world.listed(), world.shown(), world.gathered());
    world.feed(&mut member, listed);
    world.feed(&mut member, Input::Seen(shown));
    advance_without_b(world, &mut member, gathered);
    member
}

fn advance_without_b(world: &mut World, member: &mut FailoverMachine, input: Input) {
    let mut outputs = Vec::new();
    handle(member, input, world.now, &mut outputs);
    let mut at = 0;
    while at < outputs.len() && at < 1000 {
        let output = outputs[at].clone();
        at += 1;
        let answer = match output {
            Output::Command { node, call, command: Command::Promote, .. } if node.as_str() == "b" => {
                world.log.push("b is lost".to_owned());
                Some(Input::NodeAnswered(node, call, None))
            }
            Output::Fence { node, call, .. }
                if node.as_str() == "b" && world.log.iter().any(|line| line == "b is lost") =>
            {
                Some(Input::NodeAnswered(node, call, None))
            }
            output => world.carry_out(output),
        };
        if let Some(input) = answer {
            handle(member, input, world.now, &mut outputs);
        }
    }
}

#[test]
fn a_candidate_whose_connection_broke_is_awaited_before_another_is_chosen() {
    let mut world = World::new();
    // The choice is made late, when nodes that never answered are no longer waited for.
    world.nodes.insert(PodUid::from("c"), status("c1", Some("a:6379"), 8));
    let mut member = member_that_lost_b(&mut world);
    let lost_at = world.now;
    assert!(world.log.contains(&"b is lost".to_owned()), "{:?}", world.log);
    let promoted = |world: &World| world.log.iter().any(|line| line == "c Promote");
    for _ in 0..9 {
        world.now = world.now + Duration::from_millis(50);
        advance_without_b(&mut world, &mut member, Input::Tick);
        assert!(!promoted(&world), "after {:?}", world.now.since(lost_at));
    }
    for _ in 0..10 {
        world.now = world.now + Duration::from_millis(50);
        advance_without_b(&mut world, &mut member, Input::Tick);
    }
    assert!(promoted(&world), "{:?}", world.log);
}

#[test]
fn a_repeated_renewal_counts_from_the_first_attempt() {
    let mut world = World::new();
    // A claim that is held for long: b is in a full synchronization, and c waits for its turn.
    world.nodes.get_mut(&PodUid::from("b")).unwrap().busy = true;
    world.nodes.insert(PodUid::from("c"), status("c1", Some("127.0.0.1:1"), 0));
    let mut member = world.member("m");
    world.feed(&mut member, Input::RolesDiffer(true));
    world.now = Time::from_millis(1700);
    let mut outputs = Vec::new();
    handle(&mut member, Input::Tick, world.now, &mut outputs);
    let call = outputs.iter().find_map(|output| match output {
        Output::Put(call, ..) => Some(*call),
        _ => None,
    });
    // There is no answer for a second, and the Lease doesn't show the write.
    world.now = Time::from_millis(2700);
    outputs.clear();
    handle(&mut member, Input::Put(call.unwrap(), Written::Unknown), world.now, &mut outputs);
    let [Output::Read(read)] = outputs[..] else { panic!("{outputs:?}") };
    let shown = world.shown();
    world.feed(&mut member, Input::Read(read, Some(shown)));
    let claimed = member.acts_until().unwrap();
    assert_eq!(claimed, acts_until(Time::from_millis(1700), CLAIM_SECONDS));
}

#[test]
fn a_primary_that_is_down_is_not_replaced_by_itself() {
    let mut world = World::new();
    let mut member = world.member("m");
    world.down.extend(["b", "c"]);
    let (listed, gathered) = (world.listed(), world.gathered());
    world.feed(&mut member, listed);
    world.feed(&mut member, gathered);
    for _ in 0..600 {
        world.now = world.now + Duration::from_millis(100);
        world.feed(&mut member, Input::Tick);
    }
    assert_eq!(world.lease().epoch(), 7, "{:?}", world.lease().history);
}

/// The primary accepted writes that no replica has yet, and restarted. It is still considered down, but
/// answers, with a new replication id.
fn only_the_restarted_one_has_data(world: &mut World) -> (FailoverMachine, Input) {
    let mut member = world.member("m");
    for uid in ["b", "c"] {
        world.nodes.get_mut(&PodUid::from(uid)).unwrap().empty = true;
    }
    let role = Role::Replica { of: "127.0.0.1:1".to_owned() };
    let restarted =
        NodeStatus { role, replication_id: "next".to_owned(), linked: false, ..status("a2", None, 1) };
    world.nodes.insert(PodUid::from("a"), restarted);
    let gathered = world.gathered();
    let Input::Nodes(mut listed) = world.listed() else { unreachable!() };
    listed.get_mut(&PodUid::from("a")).unwrap().down = true;
    world.feed(&mut member, Input::Nodes(listed));
    (member, gathered)
}

#[test]
fn a_restarted_primary_with_data_is_chosen_before_empty_replicas() {
    let mut world = World::new();
    let (mut member, gathered) = only_the_restarted_one_has_data(&mut world);
    world.feed(&mut member, gathered);
    let committed = world.lease().primary.clone().unwrap();
    assert_eq!((committed.instance.run_id.as_str(), committed.epoch), ("a2", 8));
}

#[test]
fn no_empty_replica_is_chosen_before_a_restarted_primary_answers() {
    let mut world = World::new();
    let (mut member, gathered) = only_the_restarted_one_has_data(&mut world);
    let mut outputs = Vec::new();
    handle(&mut member, gathered, world.now, &mut outputs);
    let (mut at, mut late) = (0, None);
    while at < outputs.len() && at < 1000 {
        let output = outputs[at].clone();
        at += 1;
        match &output {
            Output::Fence { node, .. } if node.as_str() == "a" && late.is_none() => late = Some(output),
            _ => {
                if let Some(input) = world.carry_out(output) {
                    handle(&mut member, input, world.now, &mut outputs);
                }
            }
        }
    }
    assert_eq!(world.lease().failover.as_ref().unwrap().step, Step::Claimed, "{:?}", world.log);
    let answer = world.carry_out(late.unwrap()).unwrap();
    world.feed(&mut member, answer);
    assert_eq!(world.lease().primary.as_ref().unwrap().instance.run_id.as_str(), "a2");
}

#[test]
fn a_primary_with_a_full_disk_is_not_replaced_by_a_node_without_a_file() {
    for (down, rewriting, primary) in
        [(vec![], vec!["b"], "c"), (vec![], vec!["b", "c"], "a"), (vec!["a"], vec!["b", "c"], "b")]
    {
        let mut world = World { down, rewriting, ..World::new() };
        world.details.insert("a", Details { disk: Disk::Fails, ..Details::default() });
        let mut member = world.member("m");
        let gathered = world.gathered();
        world.feed(&mut member, gathered);
        assert_eq!(world.lease().primary.as_ref().unwrap().instance, instance(primary));
    }
}

/// The primary is down, so the claim chooses as soon as the replicas have answered.
#[test]
fn replicas_without_a_file_that_answer_before_the_full_primary_do_not_replace_it() {
    for (rewriting, primary) in [(vec!["b"], "c"), (vec!["b", "c"], "a")] {
        let mut world = World { down: vec!["a"], rewriting, ..World::new() };
        let mut member = world.member("m");
        member.knows().primary.serves_only_reads = true;
        let gathered = world.gathered();
        let is_for_a = |output: &Output| matches!(output, Output::Fence { node, .. } if node.as_str() == "a");
        world.feed_except(&mut member, gathered, is_for_a);
        assert_eq!(world.lease().primary.as_ref().unwrap().instance, instance(primary));
    }
}

#[test]
fn a_replica_without_a_link_replaces_a_full_primary_only_when_that_has_ended() {
    for (down, primary) in [(vec![], "a"), (vec!["a"], "b")] {
        let mut world = World { down, rewriting: vec!["c"], ..World::new() };
        world.nodes.get_mut(&PodUid::from("b")).unwrap().linked = false;
        let mut member = world.member("m");
        member.knows().primary.serves_only_reads = true;
        let gathered = world.gathered();
        world.feed(&mut member, gathered);
        assert_eq!(world.lease().primary.as_ref().unwrap().instance, instance(primary));
    }
}

#[test]
fn the_lease_is_claimed_only_when_the_policy_has_a_candidate() {
    let mut world = World { down: vec!["a"], ..World::new() };
    let mut member = world.member("m");
    member.has_no_candidate = true;
    world.feed(&mut member, world.gathered());
    world.pass(&mut member, Duration::from_secs(60));
    assert_eq!(world.lease().transitions, 0);
    member.has_no_candidate = false;
    world.pass(&mut member, Duration::from_secs(1));
    assert_eq!(world.lease().primary.as_ref().unwrap().instance, instance("b"));
}
