//! Tests of a claim when the Service is missing, was changed or can't be read.

use super::tests_world::{World, config, instance, primary};
use super::*;
use crate::types::ids::{CallNo, ClaimId, Version};
use crate::types::time::Time;

#[test]
fn failed_reads_of_the_service_are_repeated_slowly() {
    let world = World::new();
    let mut member = FailoverMachine::new(config("m"));
    let mut outputs = Vec::new();
    handle(&mut member, world.listed(), Time::ZERO, &mut outputs);
    handle(&mut member, Input::Seen(None), Time::ZERO, &mut outputs);
    let mut reads = 0;
    for now in (5001..7001).map(Time::from_millis) {
        handle(&mut member, Input::Tick, now, &mut outputs);
        while let Some(output) = outputs.pop() {
            if let Output::ReadService(call) = output {
                reads += 1;
                handle(&mut member, Input::Service(call, None), now, &mut outputs);
            }
        }
    }
    assert!((5..=11).contains(&reads), "{reads}");
    assert!(member.claimed().is_none(), "the epoch may be recorded only in the Service");
}

#[test]
fn a_group_without_a_service_gets_a_lease() {
    let mut world = World::new();
    world.lease = None;
    world.service = Service::none();
    let mut member = FailoverMachine::new(config("m"));
    world.feed(&mut member, world.listed());
    world.feed(&mut member, Input::Seen(None));
    world.now = Time::from_millis(5001);
    world.feed(&mut member, Input::Tick);
    assert_eq!(world.lease().primary.as_ref().map(|primary| primary.epoch), Some(1000));
    // The Service was deleted after it was seen. It isn't patched, and the reads end.
    let seen = Service { version: Version::from("s"), pod: "z".to_owned(), epoch: 0 };
    world.take_log();
    world.feed(&mut member, Input::ServiceSeen(seen));
    assert!(!world.take_log().iter().any(|line| line.starts_with("service")));
}

#[test]
fn other_members_patch_the_service_after_a_head_start() {
    let mut world = World::new();
    let mut other = world.member("n");
    let mut lease = world.lease().clone();
    lease.holder = Some(ClaimId::from("m-1"));
    lease.primary = Some(Primary { instance: instance("b"), epoch: 8, ..primary() });
    assert!(matches!(world.put(Some(Version::from("1")), lease), Written::Landed(_)));
    world.take_log();
    let commit = Input::Seen(world.shown());
    world.feed(&mut other, commit);
    assert_eq!(world.take_log(), ["switched b 8"], "clients are answered at once");
    assert_eq!(other.next_deadline(), Some(Time::from_millis(150)));
    world.now = Time::from_millis(149);
    world.feed(&mut other, Input::Tick);
    assert!(world.take_log().is_empty());
    world.now = Time::from_millis(150);
    world.feed(&mut other, Input::Tick);
    assert_eq!(world.take_log(), ["service b 8"]);
}

/// A failover from a to b. Returns all outputs. If `intercept` returns an input, that replaces the real
/// answer to the output.
fn fail_over(
    world: &mut World,
    mut intercept: impl FnMut(&mut World, &mut FailoverMachine, &Output) -> Option<Input>,
) -> Vec<Output> {
    let mut member = world.member("m");
    let mut outputs = Vec::new();
    handle(&mut member, world.gathered(), world.now, &mut outputs);
    let mut at = 0;
    while let Some(output) = outputs.get(at).cloned() {
        at += 1;
        if let Some(input) = intercept(world, &mut member, &output).or_else(|| world.carry_out(output)) {
            handle(&mut member, input, world.now, &mut outputs);
        }
    }
    outputs
}

fn reads(outputs: &[Output]) -> usize {
    outputs.iter().filter(|output| matches!(output, Output::Read(_) | Output::ReadService(_))).count()
}

#[test]
fn the_member_that_commits_routes_without_a_read() {
    let mut world = World::new();
    let outputs = fail_over(&mut world, |_, _, _| None);
    assert_eq!((world.service.pod.as_str(), world.service.epoch), ("b", 8));
    assert_eq!(reads(&outputs), 0);
}

#[test]
fn a_patch_is_based_on_the_service_before_the_commit() {
    let mut world = World::new();
    let outputs = fail_over(&mut world, |_, member, output| {
        if let Output::Put(_, _, lease) = output
            && lease.failover.as_ref().is_some_and(|failover| failover.step == Step::Committed)
        {
            // The watch delivers a change of the Service between the commit and its answer.
            let later = Service { version: Version::from("t"), pod: "a".to_owned(), epoch: 7 };
            handle(member, Input::ServiceSeen(later), Time::ZERO, &mut Vec::new());
        }
        None
    });
    let patched = outputs.iter().find_map(|output| match output {
        Output::Patch(_, service) => Some(service.version.as_str()),
        _ => None,
    });
    assert_eq!(patched, Some("s"));
}

#[test]
fn a_service_that_was_changed_before_the_commit_is_read_at_once() {
    let mut world = World::new();
    let mut refused = 0;
    let outputs = fail_over(&mut world, |world, member, output| match output {
        // An earlier attempt has just failed.
        Output::Fence { .. } => {
            member.router.failed(world.now);
            None
        }
        Output::Patch(call, service) if service.version.as_str() == "s" => {
            refused += 1;
            world.service.version = Version::from("t");
            Some(Input::Patched(*call, Written::Conflict))
        }
        _ => None,
    });
    assert_eq!((refused, reads(&outputs)), (1, 2));
    assert_eq!((world.service.pod.as_str(), world.service.epoch), ("b", 8));
}

#[test]
fn a_commit_without_an_answer_is_read_before_it_is_routed() {
    let mut world = World::new();
    let mut lost = 0;
    let outputs = fail_over(&mut world, |world, _, output| match output {
        Output::Put(call, version, lease)
            if lost == 0 && lease.failover.as_ref().is_some_and(|one| one.step == Step::Committed) =>
        {
            lost += 1;
            assert!(matches!(world.put(version.clone(), *lease.clone()), Written::Landed(_)));
            Some(Input::Put(*call, Written::Unknown))
        }
        _ => None,
    });
    // One read of the Lease to check the commit, then one of the Service and one of the Lease.
    assert_eq!(reads(&outputs), 3);
    assert_eq!((world.service.pod.as_str(), world.service.epoch), ("b", 8));
}

/// The Service after an edit by hand: it has the commit's epoch, but selects another Pod.
fn edited() -> Service {
    Service { version: Version::from("u"), pod: "a".to_owned(), epoch: 8 }
}

#[test]
fn an_edit_that_is_seen_before_the_answer_to_a_patch_is_corrected() {
    let mut world = World::new();
    let mut edits = 0;
    fail_over(&mut world, |world, member, output| match output {
        Output::Patch(call, _) if edits == 0 => {
            edits += 1;
            world.service = edited();
            handle(member, Input::ServiceSeen(edited()), world.now, &mut Vec::new());
            Some(Input::Patched(*call, Written::Landed(Version::from("t"))))
        }
        _ => None,
    });
    assert_eq!((edits, world.service.pod.as_str(), world.service.epoch), (1, "b", 8));
}

#[test]
fn an_edit_that_is_seen_before_the_answer_to_a_read_is_corrected() {
    let mut world = World::new();
    let mut other = world.member("n");
    let mut lease = world.lease().clone();
    lease.primary = Some(Primary { instance: instance("b"), epoch: 8, ..primary() });
    assert!(matches!(world.put(Some(Version::from("1")), lease), Written::Landed(_)));
    let mut outputs = Vec::new();
    handle(&mut other, Input::Seen(world.shown()), world.now, &mut outputs);
    let reads: Vec<CallNo> = outputs
        .iter()
        .filter_map(|output| if let Output::ReadService(call) = output { Some(*call) } else { None })
        .collect();
    let [read] = reads[..] else { panic!("{outputs:?}") };
    let before = Service { version: Version::from("t"), pod: "b".to_owned(), epoch: 8 };
    world.service = edited();
    world.feed(&mut other, Input::ServiceSeen(edited()));
    world.feed(&mut other, Input::Service(read, Some(before)));
    assert_eq!((world.service.pod.as_str(), world.service.epoch), ("b", 8));
}
