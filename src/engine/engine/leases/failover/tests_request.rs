//! Tests of a request with ACCEPT-LOSS that comes while another member tries a failover.

use std::time::Duration;

use super::tests_world::{World, left_at_b};
use super::*;
use crate::types::ids::{ClaimId, PodUid};
use crate::types::time::Time;

/// A failover of the member `n` that has chosen no replica.
fn undecided() -> Failover {
    Failover { candidate: None, tried: Vec::new(), step: Step::Claimed, ..left_at_b("n") }
}

/// The primary is down, and no replica may be promoted. The member `n` holds a claim, and has chosen nothing. The
/// returned member has got the request to promote `c`.
fn waiting() -> (World, FailoverMachine) {
    let mut world = World::new();
    world.down.push("a");
    world.nodes.values_mut().for_each(|status| status.priority = 0);
    let lease = world.lease.as_mut().unwrap();
    lease.holder = Some(ClaimId::from("n"));
    lease.failover = Some(undecided());
    let mut member = world.member("m");
    assert!(member.can_be_overridden());
    world.feed(&mut member, Input::FailoverTo(Target { uid: PodUid::from("c"), accepts_loss: true }, None));
    assert!(member.claimed().is_none());
    (world, member)
}

/// The other member ends its claim. Returns the input that shows this.
fn release(world: &mut World) -> Input {
    let lease = world.lease.as_mut().unwrap();
    (lease.holder, lease.failover) = (None, None);
    world.version += 1;
    Input::Seen(world.shown())
}

fn primary(world: &World) -> &str {
    &world.lease().primary.as_ref().unwrap().instance.pod
}

#[test]
fn the_request_outlasts_a_claim_that_waits_for_nodes_and_then_expires() {
    for (wait, expected) in [(0, "c"), (39_999, "c"), (40_000, "a")] {
        let (mut world, mut member) = waiting();
        world.now = Time::from_millis(wait);
        let released = release(&mut world);
        world.feed(&mut member, released);
        assert_eq!(primary(&world), expected, "after {wait} ms");
    }
}

#[test]
fn the_request_remains_if_another_member_claims_first() {
    let (mut world, mut member) = waiting();
    let attempt = world.lease.clone();
    let released = release(&mut world);
    world.lease = attempt;
    world.version += 1;
    world.feed(&mut member, released);
    assert_eq!((member.claimed(), primary(&world)), (None, "a"));
    let released = release(&mut world);
    world.feed(&mut member, released);
    assert_eq!(primary(&world), "c");
    assert!(!member.has_request(world.now), "the request is carried out once");
}

#[test]
fn the_request_continues_the_attempt_of_a_member_that_died() {
    let (mut world, mut member) = waiting();
    world.now = Time::from_millis(CLAIM_SECONDS * 1000);
    world.feed(&mut member, Input::Tick);
    assert_eq!(primary(&world), "c");
    assert_eq!(world.lease().history[0].why, "operator");
}

#[test]
fn the_request_follows_an_unfinished_attempt_whose_candidate_is_gone() {
    let (mut world, mut member) = waiting();
    world.lease.as_mut().unwrap().failover = Some(left_at_b("n"));
    world.nodes.get_mut(&PodUid::from("b")).unwrap().run_id = "b2".into();
    world.version += 1;
    world.feed(&mut member, Input::Seen(world.shown()));
    world.now = Time::from_millis(CLAIM_SECONDS * 1000);
    world.feed(&mut member, Input::Tick);
    let outcomes: Vec<Outcome> = world.lease().history.iter().map(|past| past.outcome).collect();
    assert_eq!((outcomes, primary(&world)), (vec![Outcome::Undone, Outcome::Done], "c"));
}

#[test]
fn a_claim_that_the_api_server_refuses_is_not_repeated() {
    let (mut world, mut member) = waiting();
    world.puts = vec![(false, false); 2];
    let released = release(&mut world);
    world.feed(&mut member, released);
    assert_eq!((world.puts.len(), member.has_request(world.now)), (1, false));
}

/// It would continue that claim as a forced failover, beside a primary that still takes writes.
#[test]
fn a_planned_switchover_is_dropped_if_another_member_claims_first() {
    let mut world = World::new();
    let mut member = world.member("m");
    let lease = world.lease.as_mut().unwrap();
    let left = Failover { why: SWITCHOVER.to_owned(), ..undecided() };
    (lease.holder, lease.failover) = (Some(ClaimId::from("n")), Some(left));
    world.version += 1;
    world.feed(&mut member, Input::Switchover(Duration::from_secs(1)));
    world.now = Time::from_millis(CLAIM_SECONDS * 1000);
    world.feed(&mut member, Input::Tick);
    assert_eq!((world.lease().history[0].outcome, primary(&world)), (Outcome::Undone, "a"));
}

#[test]
fn the_request_ends_if_the_other_attempt_commits_a_primary() {
    let (mut world, mut member) = waiting();
    let committed = world.lease.as_mut().unwrap().primary.as_mut().unwrap();
    (committed.instance, committed.epoch) = (tests_world::instance("b"), 8);
    let released = release(&mut world);
    world.feed(&mut member, released);
    assert_eq!((primary(&world), world.lease().epoch()), ("b", 8));
}

#[test]
fn the_request_ends_if_the_primary_answers_again() {
    let (mut world, mut member) = waiting();
    world.down.clear();
    world.feed(&mut member, world.listed());
    let released = release(&mut world);
    world.feed(&mut member, released);
    assert_eq!((primary(&world), world.lease().epoch()), ("a", 7));
}

#[test]
fn a_claim_that_has_a_candidate_or_was_requested_is_not_overridden() {
    let requested = Failover { why: "operator".to_owned(), ..undecided() };
    for failover in [left_at_b("n"), requested] {
        let mut world = World::new();
        world.down.push("a");
        let lease = world.lease.as_mut().unwrap();
        (lease.holder, lease.failover) = (Some(ClaimId::from("n")), Some(failover));
        assert!(!world.member("m").can_be_overridden());
    }
}
