//! Tests of a member that only observes.

use std::time::Duration;

use super::tests_world::{World, config, primary};
use super::*;
use crate::types::time::Time;

fn observer() -> FailoverMachine {
    FailoverMachine::new(Config { observe: true, ..config("m") })
}

fn followed(pod: &str, epoch: u64) -> Input {
    Input::SentinelsReport(Box::new(at(pod, epoch)), true)
}

fn at(pod: &str, epoch: u64) -> Primary {
    let instance = Instance { pod: pod.to_owned(), uid: pod.into(), ..primary().instance };
    Primary { instance, epoch, ..primary() }
}

#[test]
fn without_a_lease_it_goes_by_the_sentinels_reports() {
    let (mut world, mut member) = (World::new(), observer());
    world.lease = None;
    world.service = Service { epoch: 0, pod: String::new(), ..world.service };
    world.feed(&mut member, Input::ServiceSeen(world.service.clone()));
    world.feed(&mut member, followed("a", 0));
    assert_eq!(
        world.take_log(),
        Vec::<String>::new(),
        "the member doesn't know yet whether there is a Lease"
    );
    world.feed(&mut member, Input::Seen(None));
    world.feed(&mut member, followed("a", 0));
    assert_eq!(world.take_log(), ["switched a 0", "service a 0"]);
    world.feed(&mut member, followed("b", 3));
    assert_eq!(world.take_log(), ["switched b 3", "service b 3"]);
    // The epoch never goes back, and at the same epoch the Pod never changes.
    world.feed(&mut member, followed("a", 2));
    world.feed(&mut member, followed("a", 3));
    assert_eq!(world.take_log(), Vec::<String>::new());
    assert_eq!(member.next_deadline(), None);
    world.now = Time::from_millis(60_000);
    world.feed(&mut member, Input::Tick);
    assert!(member.claimed().is_none() && world.lease.is_none());
}

#[test]
fn a_lease_takes_precedence_over_sentinels() {
    let (mut world, mut member) = (World::new(), observer());
    world.feed(&mut member, Input::Seen(world.shown()));
    world.feed(&mut member, Input::ServiceSeen(world.service.clone()));
    world.take_log();
    world.feed(&mut member, followed("b", 9));
    assert_eq!(world.take_log(), Vec::<String>::new());
    world.lease = None;
    world.feed(&mut member, Input::Seen(None));
    world.feed(&mut member, followed("b", 9));
    assert_eq!(world.take_log(), ["switched b 9", "service b 9"]);
}

#[test]
fn a_lease_without_a_primary_does_not_count() {
    let (mut world, mut member) = (World::new(), observer());
    let lease = world.lease.take().unwrap();
    world.lease = Some(GroupLease { primary: None, holder: Some("x".into()), ..lease.clone() });
    world.feed(&mut member, Input::ServiceSeen(world.service.clone()));
    world.feed(&mut member, Input::Seen(world.shown()));
    world.feed(&mut member, followed("b", 9));
    assert_eq!(world.take_log(), ["switched b 9", "service b 9"]);
    // The new Lease is above all known epochs.
    world.lease = Some(GroupLease { primary: Some(at("b", 1009)), ..lease });
    world.version += 1;
    world.feed(&mut member, Input::Seen(world.shown()));
    assert_eq!(world.take_log(), ["switched b 1009", "service b 1009"]);
    world.feed(&mut member, followed("a", 2000));
    assert_eq!(world.take_log(), Vec::<String>::new());
}

#[test]
fn a_new_lease_is_read_before_the_service_is_patched() {
    let (mut world, mut member) = (World::new(), observer());
    let lease = world.lease.take();
    world.feed(&mut member, Input::ServiceSeen(world.service.clone()));
    world.feed(&mut member, Input::Seen(None));
    // The fleet has created the Lease, but the watch hasn't delivered it to this member yet.
    world.lease = lease;
    world.feed(&mut member, followed("b", 9));
    assert_eq!(world.take_log(), ["switched b 9"]);
    assert_eq!(world.service.pod, "a");
}

#[test]
fn a_report_to_another_member_is_announced_but_not_routed() {
    let (mut world, mut member) = (World::new(), observer());
    world.lease = None;
    world.feed(&mut member, Input::Seen(None));
    world.feed(&mut member, Input::SentinelsReport(Box::new(at("a", 7)), false));
    // After an edit by hand, only a member that received the Sentinels' reports itself corrects the Service.
    let edited = Service { pod: "b".to_owned(), ..world.service.clone() };
    world.service = edited.clone();
    world.feed(&mut member, Input::ServiceSeen(edited));
    assert_eq!(world.take_log(), ["switched a 7"]);
    world.feed(&mut member, followed("a", 7));
    assert_eq!(world.take_log(), ["switched a 7", "service a 7"]);
}

#[test]
fn a_member_that_acts_ignores_sentinels() {
    let mut world = World::new();
    world.lease = None;
    let mut member = world.member("m");
    world.feed(&mut member, followed("b", 9));
    assert_eq!(world.take_log(), Vec::<String>::new());
}

/// Lets time pass for a member that may act, while a Sentinel is connected to the nodes in `watched`.
fn act(world: &mut World, member: &mut FailoverMachine, seconds: u64, watched: &[&str]) {
    for _ in 0..seconds * 20 {
        world.now = world.now + Duration::from_millis(50);
        let (mut outputs, mut at) = (Vec::new(), 0);
        handle(member, Input::Tick, world.now, &mut outputs);
        while at < outputs.len() {
            let input = match &outputs[at] {
                Output::Fence { node, call, .. } if watched.contains(&node.as_str()) => {
                    let void = Input::NodeAnswered(node.clone(), *call, None);
                    handle(member, Input::SentinelSeen, world.now, &mut outputs);
                    Some(void)
                }
                _ => world.carry_out(outputs[at].clone()),
            };
            at += 1;
            if let Some(input) = input {
                world.answer(member, input, &mut outputs);
            }
        }
    }
}

#[test]
fn no_new_lease_is_committed_while_a_sentinel_listens() {
    let mut world = World::new();
    world.lease = None;
    let mut member = world.member("m");
    // Not even if the Sentinels have lost one of the nodes, and not after the longest wait.
    act(&mut world, &mut member, 60, &["a", "b"]);
    assert!(member.is_creating_lease());
    assert_eq!(world.lease().primary, None);
    let done: Vec<String> = world.take_log().into_iter().filter(|line| line != "c Ask").collect();
    assert!(done.iter().all(|line| line == "put claimed 0"), "{done:?}");
    act(&mut world, &mut member, 5, &[]);
    assert_eq!(world.lease().primary.as_ref().map(|primary| primary.instance.pod.as_str()), Some("a"));
}
