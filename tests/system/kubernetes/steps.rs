//! A claimant that is killed or stopped at each step of a failover. A proxy in front of the API server holds
//! its writes back at that step.

use std::thread;
use std::time::{Duration, Instant};

use rustix::process::Signal;

use crate::k8s::gate::Fault;
use crate::k8s::world::{GROUP, World};
use crate::support::poll;

/// Longer than a claim lasts.
const STOPPED: Duration = Duration::from_secs(8);

/// A step of the failover at which the claimant is killed or stopped.
struct Point {
    /// What the claimant has done so far, for messages.
    done: &'static str,
    /// Recognizes the request that belongs to the step.
    at: fn(&str) -> bool,
    /// Whether the request still reaches the API server.
    arrives: bool,
}

/// Steps that write nothing to the API server are covered by the points around them: the barrier, the
/// promotion and its verification, and the reconfiguration of the other data nodes.
const POINTS: [Point; 9] = [
    Point { done: "it claimed", at: |request| records(request, "claimed"), arrives: true },
    Point { done: "it has chosen a replica", at: |request| records(request, "chosen"), arrives: false },
    Point { done: "it recorded the chosen replica", at: |request| records(request, "chosen"), arrives: true },
    Point { done: "it promoted", at: |request| records(request, "committed"), arrives: false },
    Point { done: "it committed", at: |request| records(request, "committed"), arrives: true },
    Point { done: "it is about to change the Service", at: routes, arrives: false },
    Point { done: "it changed the Service", at: routes, arrives: true },
    Point { done: "it reconfigured the other data nodes", at: closes, arrives: false },
    Point { done: "it released the Lease", at: closes, arrives: true },
];

fn writes(request: &str) -> bool {
    let line = request.lines().next().unwrap_or_default();
    line.starts_with("PUT ") && line.contains(&format!("-group-{GROUP}"))
}

/// The step of a failover is recorded in the group's Lease, in an annotation that contains JSON.
fn records(request: &str, step: &str) -> bool {
    writes(request) && request.contains(&format!(r#"\"step\":\"{step}\""#)) && !closes(request)
}

fn closes(request: &str) -> bool {
    writes(request) && !request.contains("holderIdentity")
}

fn routes(request: &str) -> bool {
    request.lines().next().unwrap_or_default().starts_with("PATCH ") && request.contains("/services/")
}

/// Kills the primary's container and waits until a member reaches `point`. Returns the member's number.
fn wait_for_step(world: &World, first: &str, point: &Point) -> usize {
    // An empty replica would not be promoted, so the old primary would return.
    world.put_a_key_everywhere(first);
    let gate = world.gate.as_ref().unwrap();
    let before = gate.stalled().len();
    gate.rule_where(point.at, Fault::Stall { arrives: point.arrives }, Some(1));
    world.kubelet.kill_and_hold(first);
    let from = poll(point.done, || match gate.stalled().get(before) {
        Some(from) => Ok(from.to_string()),
        None => Err("no member has reached it yet"),
    });
    let member = world.members.iter().position(|member| member.address() == from);
    member.unwrap_or_else(|| panic!("no member has the address {from}"))
}

#[test]
fn another_member_continues_if_the_claimant_is_killed_at_any_step() {
    let mut world = World::behind_a_gate();
    let writer = world.service_writer();
    for point in &POINTS {
        let first = world.wait_for_primary();
        let member = wait_for_step(&world, &first, point);
        world.members[member].kill();
        world.release_when_replaced(&first);
        let second = world.wait_for_other_primary(&first);
        writer.wait_for_writes();
        world.members[member].start();
        assert_eq!(world.wait_for_primary(), second, "{}", point.done);
    }
}

#[test]
fn a_claimant_that_is_stopped_at_any_step_does_no_harm_when_it_resumes() {
    let mut world = World::behind_a_gate();
    let writer = world.service_writer();
    for point in &POINTS {
        let first = world.wait_for_primary();
        let member = wait_for_step(&world, &first, point);
        world.members[member].process().pause();
        let resumes_at = Instant::now() + STOPPED;
        world.release_when_replaced(&first);
        thread::sleep(resumes_at.saturating_duration_since(Instant::now()));
        let (epoch, second) = (world.epoch(), world.primary());
        world.members[member].process().signal(Signal::CONT);
        world.wait_for_other_primary(&first);
        writer.wait_for_writes();
        assert_eq!((world.epoch(), world.primary()), (epoch, second), "{}", point.done);
    }
}

#[test]
fn a_watch_that_is_five_seconds_late_prevents_no_failover() {
    let mut world = World::behind_a_gate();
    let first = world.wait_for_primary();
    let writer = world.service_writer();
    writer.wait_for_writes();
    let gate = world.gate.as_ref().unwrap();
    gate.rule("GET ", "watch=true", Fault::Lag(Duration::from_secs(5)), None);
    // The delay applies only to new watches, so the members restart.
    for member in &mut world.members {
        member.kill();
        member.start();
    }
    assert_eq!(world.wait_for_primary(), first);
    world.crash_primary(&first);
    let second = world.wait_for_other_primary(&first);
    writer.wait_for_writes();
    world.gate.as_ref().unwrap().heal();
    assert_eq!(world.wait_for_primary(), second);
}
