//! Tests of how a missing Lease is created: above all epochs that may have been committed before.

use super::tests_world::{NOWHERE, World, instance, status};
use super::*;
use crate::types::ids::PodUid;
use crate::types::time::Time;

#[test]
fn a_missing_lease_is_created_as_a_claim_above_all_epochs() {
    let mut world = World::new();
    world.lease = None;
    let mut member = world.member("m");
    world.now = Time::from_millis(4999);
    world.feed(&mut member, Input::Tick);
    assert!(world.take_log().is_empty());
    world.now = Time::from_millis(5000);
    world.feed(&mut member, Input::Tick);
    let log = world.take_log();
    assert_eq!(log[..4], ["put claimed 0", "put chosen 0", "put committed 1007", "switched a 1007"]);
    assert!(log.contains(&"service a 1007".to_owned()));
    assert_eq!((world.lease().epoch(), world.lease().holder.clone()), (1007, None));
}

/// A member that creates the Lease until it needs the record of its promise, and all its outputs.
fn member_that_promised(world: &mut World) -> (FailoverMachine, Vec<Output>) {
    world.lease = None;
    let mut member = world.member("m");
    world.now = Time::from_millis(5000);
    let outputs = world.feed_except(&mut member, Input::Tick, |output| matches!(output, Output::Promise(_)));
    (member, outputs)
}

#[test]
fn a_new_lease_waits_until_its_epoch_is_recorded_elsewhere() {
    let mut world = World::new();
    let (mut member, outputs) = member_that_promised(&mut world);
    assert_eq!(world.take_log(), ["put claimed 0", "put chosen 0"]);
    assert!(outputs.contains(&Output::Promise(1007)));
    assert!(member.next_deadline().is_some_and(|at| at <= Time::from_millis(5100)));
    let mut outputs = Vec::new();
    handle(&mut member, Input::PromiseRecorded(1006), world.now, &mut outputs);
    assert_eq!(outputs, [Output::Promise(1007)]);
    world.feed(&mut member, Input::PromiseRecorded(1007));
    assert_eq!(world.lease().epoch(), 1007);
}

/// Time passes, but the watch delivers nothing, not even the new Lease.
fn tick_without_watch(world: &mut World, member: &mut FailoverMachine) {
    let mut outputs = Vec::new();
    handle(member, Input::Tick, world.now, &mut outputs);
    while !outputs.is_empty() {
        if let Some(input) = world.carry_out(outputs.remove(0)) {
            handle(member, input, world.now, &mut outputs);
        }
    }
}

#[test]
fn a_new_lease_exceeds_epochs_that_were_promised_before() {
    let mut world = World::new();
    world.lease = None;
    let mut member = world.member("m");
    world.now = Time::from_millis(5000);
    tick_without_watch(&mut world, &mut member);
    assert_eq!(world.take_log(), ["put claimed 0"]);
    world.feed(&mut member, Input::Promised(1007));
    assert_eq!(world.lease().epoch(), 0);
    let shown = world.shown();
    world.feed(&mut member, Input::Seen(shown));
    assert_eq!(world.lease().epoch(), 2007);
}

#[test]
fn a_new_lease_that_the_watch_does_not_deliver_is_abandoned() {
    let mut world = World::new();
    world.lease = None;
    let mut member = world.member("m");
    for at in 100..200 {
        world.now = Time::from_millis(at * 50);
        tick_without_watch(&mut world, &mut member);
    }
    assert!(member.claimed().is_some());
    world.now = Time::from_millis(10_000);
    handle(&mut member, Input::Tick, world.now, &mut Vec::new());
    assert_eq!((member.claimed(), world.lease().epoch()), (None, 0));
}

#[test]
fn a_node_that_answered_at_the_choice_is_recorded_at_the_commit() {
    let mut world = World::new();
    let (mut member, outputs) = member_that_promised(&mut world);
    let connection = outputs.iter().find_map(|output| match output {
        Output::Fence { node, call, .. } if node.as_str() == "c" => Some(*call),
        _ => None,
    });
    world.down.push("c");
    world.feed(&mut member, Input::NodeAnswered(PodUid::from("c"), connection.unwrap(), None));
    world.feed(&mut member, Input::PromiseRecorded(1007));
    let replicas = &world.lease().replicas;
    assert_eq!(world.lease().epoch(), 1007);
    assert!(replicas.allowed.contains(&PodUid::from("c")) && replicas.names.contains("c"), "{replicas:?}");
}

/// A new group whose nodes are empty. No member knows of an earlier group.
fn world_of_empty_nodes() -> World {
    let mut world = World::new();
    (world.service.pod, world.service.epoch) = (String::new(), 0);
    world.nodes.values_mut().for_each(|node| node.empty = true);
    world
}

/// The status of c with data.
fn with_data() -> NodeStatus {
    status("c1", Some(NOWHERE), 9)
}

/// Found by fleet simulation seed 804752: a node with data started between the choice of an empty one and its
/// commit.
#[test]
fn an_empty_candidate_is_not_committed_if_data_has_appeared() {
    let mut world = world_of_empty_nodes();
    world.nodes.get_mut(&PodUid::from("a")).unwrap().role = Role::Replica { of: NOWHERE.to_owned() };
    world.down.push("c");
    world.lease = None;
    let mut member = world.member("m");
    world.feed(&mut member, Input::PromiseRecorded(1000));
    let promotes = |output: &Output| matches!(output, Output::Command { command: Command::Promote, .. });
    let mut promotion = None;
    for at in 5..36 {
        world.now = Time::from_millis(at * 1000);
        let outputs = world.feed_except(&mut member, Input::Tick, promotes);
        promotion = promotion.or_else(|| outputs.into_iter().find(promotes));
    }
    // c answers over a fenced connection, before monitoring notices that it is up.
    world.nodes.insert(PodUid::from("c"), with_data());
    world.down.clear();
    world.now = Time::from_millis(35_200);
    world.feed_except(&mut member, Input::Tick, promotes);
    let promoted = world.carry_out(promotion.unwrap()).unwrap();
    world.feed(&mut member, promoted);
    world.now = Time::from_millis(35_400);
    world.feed(&mut member, Input::Tick);
    assert_eq!(world.lease().primary.as_ref().unwrap().instance, instance("c"), "{:?}", world.log);
}

/// Found by fleet simulation seed 911785: a Pod was being recreated at the moment of the choice.
#[test]
fn an_empty_candidate_is_not_committed_before_new_nodes_answer() {
    let mut world = world_of_empty_nodes();
    world.nodes.remove(&PodUid::from("c"));
    let (mut member, _) = member_that_promised(&mut world);
    assert_eq!(world.take_log(), ["put claimed 0", "put chosen 0"]);
    world.nodes.insert(PodUid::from("c"), with_data());
    let mut outputs = Vec::new();
    handle(&mut member, world.listed(), world.now, &mut outputs);
    world.feed(&mut member, Input::PromiseRecorded(1000));
    assert!(world.lease().primary.is_none(), "{:?}", world.log);
    for output in outputs {
        let input = world.carry_out(output);
        input.into_iter().for_each(|input| world.feed(&mut member, input));
    }
    assert_eq!(world.lease().primary.as_ref().unwrap().instance, instance("c"), "{:?}", world.log);
    assert!(world.log.contains(&"a Follow(\"c:6379\")".to_owned()), "{:?}", world.log);
}

#[test]
fn data_that_appears_after_the_choice_is_unknown_to_a_new_group() {
    let mut world = World::new();
    world.nodes.remove(&PodUid::from("c"));
    let (mut member, _) = member_that_promised(&mut world);
    let unknown = NodeStatus { replication_id: "another".to_owned(), ..status("c1", None, 500) };
    world.nodes.insert(PodUid::from("c"), unknown);
    let listed = world.listed();
    world.feed(&mut member, listed);
    world.feed(&mut member, Input::PromiseRecorded(1007));
    assert_eq!(world.lease().primary.as_ref().unwrap().instance, instance("a"), "{:?}", world.log);
    let replicas = &world.lease().replicas;
    assert!(replicas.names.contains("b") && !replicas.names.contains("c"), "{replicas:?}");
    assert!(world.log.contains(&"c holds unknown data".to_owned()), "{:?}", world.log);
    assert!(!world.log.iter().any(|line| line.starts_with("c Follow")), "{:?}", world.log);
}
