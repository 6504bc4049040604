//! Tests of a claim from the first opinion to the end, and of what can happen in between.

use super::tests_world::{World, instance, left_at_b, status};
use super::*;
use crate::types::ids::{CallNo, ClaimId, PodUid, Version};
use crate::types::time::Time;

#[test]
fn a_primary_that_is_down_is_replaced_step_by_step() {
    let mut world = World::new();
    world.down.push("a");
    let mut member = world.member("m");
    assert_eq!(world.take_log(), ["switched a 7"]);
    let gathered = world.gathered();
    world.feed(&mut member, gathered);
    let steps = [
        "put claimed 7",
        "put chosen 7",
        "b Promote",
        "put committed 8",
        "switched b 8",
        "c Follow(\"b:6379\")",
        "service b 8",
        "put rest 8",
    ];
    let mut log = world.take_log();
    let mut wanted: Vec<String> = steps.map(str::to_owned).into();
    // The Service is patched while the nodes are reconfigured.
    log[5..].sort();
    wanted[5..].sort();
    assert_eq!(log, wanted);
    assert!(member.claimed().is_none());
    let lease = world.lease();
    assert_eq!((lease.holder.clone(), lease.failover.clone(), lease.transitions), (None, None, 1));
    assert_eq!(lease.history[0].outcome, Outcome::Done);
    assert_eq!((lease.history[0].from.as_str(), lease.history[0].to.as_str()), ("a", "b"));
    // The opinions were about the old primary and have no effect any more.
    world.feed(&mut member, Input::Tick);
    assert!(world.take_log().is_empty());
}

#[test]
fn only_one_of_two_claims_succeeds() {
    let mut world = World::new();
    world.down.push("a");
    let (mut first, mut second) = (world.member("m"), world.member("n"));
    let gathered = world.gathered();
    world.feed_limited(&mut first, gathered.clone(), 1);
    assert!(first.claimed().is_some());
    world.take_log();
    // The second member's view is old. Its write conflicts, it reads the Lease and finds the other claim.
    world.feed(&mut second, gathered);
    assert!(second.claimed().is_none());
    assert!(world.take_log().is_empty());
}

#[test]
fn a_claim_whose_answer_is_lost_is_found_by_reading() {
    for lands in [true, false] {
        let mut world = World::new();
        world.down.push("a");
        world.puts = vec![(lands, false)];
        let mut member = world.member("m");
        let gathered = world.gathered();
        world.feed(&mut member, gathered);
        // A write that hasn't landed may still land. So the member gives this attempt up, and begins another
        // one on the version that it read.
        assert_eq!(world.lease().epoch(), 8);
        assert_eq!(world.lease().transitions, 1);
        let log = world.take_log();
        assert_eq!(log.iter().filter(|line| line.starts_with("put claimed")).count(), 1);
    }
}

#[test]
fn a_commit_whose_answer_is_lost_is_made_once() {
    for lands in [true, false] {
        let mut world = World::new();
        world.down.push("a");
        world.puts = vec![(true, true), (true, true), (lands, false)];
        let mut member = world.member("m");
        let gathered = world.gathered();
        world.feed(&mut member, gathered);
        let log = world.take_log();
        assert_eq!(log.iter().filter(|line| *line == "put committed 8").count(), 1, "{log:?}");
        assert_eq!(world.lease().epoch(), 8);
    }
}

/// The claimant dies after any number of outputs. Another member continues at the next epoch when the claim
/// has expired, and not before.
#[test]
fn another_member_continues_an_expired_claim() {
    for steps in 1..20 {
        let mut world = World::new();
        world.down.push("a");
        let (mut first, mut second) = (world.member("m"), world.member("n"));
        let gathered = world.gathered();
        world.feed_limited(&mut first, gathered, steps);
        let left = world.lease().clone();
        let shown = world.shown();
        world.feed(&mut second, Input::Seen(shown));
        let late = world.take_log().len();
        assert!(late >= 1);
        world.now = Time::from_millis(4999);
        world.feed(&mut second, Input::Tick);
        let early = world.take_log();
        assert!(early.iter().all(|line| line.starts_with("service")), "{early:?}");
        world.now = Time::from_millis(5000);
        world.feed(&mut second, Input::Tick);
        let lease = world.lease();
        assert_eq!(lease.holder, None, "after {steps}");
        assert_eq!(lease.primary.as_ref().unwrap().instance.pod, "b");
        let committed = left.epoch() == 8;
        assert_eq!(lease.epoch(), if committed { 8 } else { 9 }, "after {steps}");
        assert_eq!(world.service.pod, "b");
        assert_eq!(world.nodes["c"].role, Role::Replica { of: "b:6379".to_owned() });
    }
}

#[test]
fn a_claimant_stops_after_two_thirds_of_the_claim_time() {
    let mut world = World::new();
    world.down.push("a");
    let mut member = world.member("m");
    let gathered = world.gathered();
    world.feed_limited(&mut member, gathered, 1);
    world.take_log();
    let mut outputs = Vec::new();
    let until = acts_until(Time::ZERO, CLAIM_SECONDS);
    handle(&mut member, Input::Tick, until, &mut outputs);
    assert_eq!(outputs, [Output::Release]);
    assert!(member.claimed().is_none());
}

#[test]
fn a_long_claim_is_renewed() {
    let mut world = World::new();
    world.down.push("a");
    let mut member = world.member("m");
    // The data nodes' answers get lost, and the claim lasts until it must be renewed.
    world.nodes.get_mut("b").unwrap().role = Role::Replica { of: "a:6379".to_owned() };
    let gathered = world.gathered();
    world.feed_limited(&mut member, gathered, 1);
    let before = world.version;
    world.now = Time::from_millis(1700);
    let deadline = member.next_deadline().unwrap();
    assert!(deadline <= world.now);
    world.feed(&mut member, Input::Put(CallNo(1), Written::Landed(Version::from(before.to_string()))));
    assert!(world.version > before);
}

#[test]
fn a_false_alarm_of_a_dead_claimant_is_undone() {
    let mut world = World::new();
    let (mut first, mut second) = (world.member("m"), world.member("n"));
    let gathered = world.gathered();
    world.feed_limited(&mut first, gathered, 1);
    world.take_log();
    let shown = world.shown();
    world.feed(&mut second, Input::Seen(shown));
    world.now = Time::from_millis(5000);
    world.feed(&mut second, Input::Tick);
    assert_eq!(world.take_log(), ["put claimed 7", "put rest 7"]);
    assert_eq!(world.lease().history[0].outcome, Outcome::Undone);
}

#[test]
fn an_administrators_request_needs_no_opinions_and_expires() {
    for (wait, begins) in [(0, true), (9_999, true), (10_000, false)] {
        let mut world = World::new();
        left_with_b(&mut world);
        world.lease.as_mut().unwrap().failover = None;
        let mut member = world.member("m");
        // Another claim is held until the watch shows that it ended.
        world.feed(&mut member, Input::FailoverRequested);
        assert!(member.claimed().is_none());
        world.now = Time::from_millis(wait);
        world.lease.as_mut().unwrap().holder = None;
        world.version += 1;
        let shown = world.shown();
        world.feed(&mut member, Input::Seen(shown));
        assert_eq!(world.lease().epoch(), if begins { 8 } else { 7 }, "after {wait} ms");
        if begins {
            assert_eq!(world.lease().history[0].why, "operator");
        }
    }
}

#[test]
fn a_known_fence_is_recorded_with_the_candidate() {
    let mut world = World::new();
    world.down.push("a");
    let mut member = world.member("m");
    let gathered = world.gathered();
    world.feed_limited(&mut member, gathered, 5);
    let failover = world.lease().failover.clone().unwrap();
    assert_eq!((failover.step, failover.fence), (Step::Chosen, Fence::Refused));
}

#[test]
fn after_an_undone_failover_the_next_one_waits() {
    let mut world = World::new();
    world.down.push("a");
    for node in ["b", "c"] {
        world.nodes.get_mut(node).unwrap().priority = 0;
    }
    let mut member = world.member("m");
    let gathered = world.gathered();
    world.feed(&mut member, gathered);
    assert_eq!(world.lease().history.len(), 1);
    world.now = Time::from_millis(3999);
    world.feed(&mut member, Input::Tick);
    assert_eq!(world.lease().history.len(), 1);
    assert_eq!(member.next_deadline(), Some(Time::from_millis(4000)));
    world.now = Time::from_millis(4000);
    world.feed(&mut member, Input::Tick);
    assert_eq!(world.lease().history.len(), 2);
}

/// The Lease with an unfinished claim that had recorded b.
fn left_with_b(world: &mut World) {
    let lease = world.lease.as_mut().unwrap();
    lease.holder = Some(ClaimId::from("x"));
    lease.failover = Some(left_at_b("x"));
}

#[test]
fn a_failover_is_not_undone_while_a_candidate_may_be_promoted() {
    let mut world = World::new();
    left_with_b(&mut world);
    world.down.push("b");
    let mut member = world.member("m");
    world.now = Time::from_millis(5000);
    world.feed(&mut member, Input::Tick);
    // b didn't answer and may have been promoted. So the failover continues, although a works.
    assert_eq!(world.lease().primary.as_ref().unwrap().instance.pod, "c");
    assert_eq!(world.lease().epoch(), 9);
}

#[test]
fn a_restarted_candidate_is_not_promoted() {
    let mut world = World::new();
    left_with_b(&mut world);
    world.down.push("a");
    world.nodes.insert(PodUid::from("b"), NodeStatus { empty: true, ..status("b2", None, 0) });
    let mut member = world.member("m");
    world.now = Time::from_millis(5000);
    world.feed(&mut member, Input::Tick);
    assert_eq!(world.lease().primary.as_ref().unwrap().instance, instance("c"));
    assert_eq!(world.nodes["b"].role, Role::Replica { of: "c:6379".to_owned() });
}

#[test]
fn a_repair_corrects_roles_and_keeps_the_epoch() {
    let mut world = World::new();
    world.nodes.get_mut("c").unwrap().role = Role::Primary;
    let mut member = world.member("m");
    world.feed(&mut member, Input::RolesDiffer(true));
    assert_eq!(world.nodes["c"].role, Role::Replica { of: "a:6379".to_owned() });
    assert_eq!((world.lease().epoch(), world.lease().transitions), (7, 1));
    assert!(world.lease().history.is_empty());
}

#[test]
fn a_new_replica_is_recorded_before_its_link_is_up() {
    let mut world = World::new();
    for (linked, empty) in [(true, false), (false, true)] {
        let d = NodeStatus { linked, empty, replication_id: "its own".to_owned(), ..status("d1", None, 0) };
        world.nodes.insert(PodUid::from("d"), d);
        let mut member = world.member("m");
        world.feed(&mut member, Input::RolesDiffer(true));
        let replicas = &world.lease().replicas;
        assert_eq!(
            (replicas.allowed.contains(&PodUid::from("d")), replicas.names.contains("d")),
            (empty, empty)
        );
    }
}

#[test]
fn a_repair_records_the_primarys_new_history() {
    let mut world = World::new();
    world.nodes.get_mut("a").unwrap().replication_id = "begun".to_owned();
    let mut member = world.member("m");
    world.feed(&mut member, Input::RolesDiffer(true));
    assert_eq!(world.lease().primary.as_ref().unwrap().replication_id, "begun");
    assert_eq!(world.lease().epoch(), 7);
}

#[test]
fn a_repair_adds_no_replica_to_a_restarted_or_empty_primary() {
    for (run_id, empty) in [("a2", false), ("a1", true)] {
        let mut world = World::new();
        world.nodes.insert(PodUid::from("a"), NodeStatus { empty, ..status(run_id, None, 0) });
        world.nodes.get_mut("c").unwrap().role = Role::Replica { of: "b:6379".to_owned() };
        let mut member = world.member("m");
        world.take_log();
        world.feed(&mut member, Input::RolesDiffer(true));
        let reported = if empty { &["c keeps its data"][..] } else { &[] };
        assert_eq!(world.take_log(), [&["put claimed 7"], reported, &["put rest 7"]].concat());
    }
}

#[test]
fn a_member_that_terminates_releases_its_claim() {
    let mut world = World::new();
    world.down.push("a");
    let (mut first, mut second) = (world.member("m"), world.member("n"));
    let gathered = world.gathered();
    let mut outputs = Vec::new();
    handle(&mut first, gathered, world.now, &mut outputs);
    handle(&mut first, Input::Terminate, world.now, &mut outputs);
    assert_eq!(outputs.len(), 1, "the member waits for the claim's answer: {outputs:?}");
    world.take_log();
    let answer = world.carry_out(outputs.remove(0)).unwrap();
    world.feed(&mut first, answer);
    assert_eq!(world.take_log(), ["put claimed 7", "put claimed 7", "ended"]);
    assert_eq!(world.lease().holder, None);
    let shown = world.shown();
    world.feed(&mut second, Input::Seen(shown));
    assert_eq!(world.lease().epoch(), 9, "at once");
}

#[test]
fn two_primaries_with_different_data_are_not_changed() {
    let mut world = World::new();
    world.lease = None;
    let other = NodeStatus { replication_id: "other".to_owned(), ..status("b1", None, 5) };
    world.nodes.insert(PodUid::from("b"), other);
    let mut member = world.member("m");
    world.now = Time::from_millis(5000);
    world.feed(&mut member, Input::Tick);
    let log = world.take_log();
    assert_eq!(log, ["put claimed 0", "diverged", "put claimed 0"]);
}

/// The primary restarted with its data, and c followed it before any member claimed the group. With `b_too`,
/// b did as well.
fn restarted_and_followed(world: &mut World, b_too: bool) {
    let with_new_history = |run_id: &str, of: Option<&str>, offset| NodeStatus {
        replication_id: "anew".to_owned(),
        ..status(run_id, of, offset)
    };
    world.nodes.insert(PodUid::from("a"), with_new_history("a2", None, 3));
    world.nodes.insert(PodUid::from("c"), with_new_history("c1", Some("a:6379"), 3));
    if b_too {
        world.nodes.insert(PodUid::from("b"), with_new_history("b1", Some("a:6379"), 2));
    }
}

#[test]
fn a_primary_that_restarts_with_data_is_committed_again_whatever_its_replicas_do() {
    for (b_too, down) in [(true, vec![]), (false, vec![]), (true, vec!["b"])] {
        let mut world = World { down, ..World::new() };
        restarted_and_followed(&mut world, b_too);
        let mut member = world.member("m");
        world.feed(&mut member, world.gathered());
        let primary = world.lease().primary.clone().unwrap();
        assert_eq!((primary.instance.run_id.as_str(), primary.epoch), ("a2", 8));
        assert_eq!(world.lease().holder, None);
    }
}

/// Nodes that never held any data, in a group that no member knows.
fn empty_world() -> World {
    let mut world = World::new();
    world.lease = None;
    for node in ["a", "b", "c"] {
        let history = format!("{node}s own");
        let fresh =
            NodeStatus { replication_id: history, empty: true, ..status(&format!("{node}1"), None, 0) };
        world.nodes.insert(PodUid::from(node), fresh);
    }
    (world.service.pod, world.service.epoch) = (String::new(), 0);
    world
}

#[test]
fn among_empty_primaries_the_first_pod_is_chosen() {
    let mut world = empty_world();
    let mut member = world.member("m");
    world.now = Time::from_millis(5000);
    world.feed(&mut member, Input::Tick);
    assert_eq!(world.lease().primary.as_ref().unwrap().instance, instance("a"));
    for node in ["b", "c"] {
        assert_eq!(world.nodes[node].role, Role::Replica { of: "a:6379".to_owned() });
    }
}

#[test]
fn a_promised_epoch_is_exceeded_but_is_no_sign_of_data() {
    let service = Service { version: Version::from("t"), pod: String::new(), epoch: 1000 };
    for (input, epoch) in [
        (Input::Promised(1000), 2000),
        // This may be another group's epoch.
        (Input::EpochSeen(1000), 2000),
        (Input::ServiceSeen(service), 0),
    ] {
        let mut world = empty_world();
        let mut member = world.member("m");
        world.feed(&mut member, input);
        world.now = Time::from_millis(5000);
        world.feed(&mut member, Input::Tick);
        assert_eq!(
            world.lease().epoch(),
            epoch,
            "the member waits for data only if the group existed before"
        );
    }
}

#[test]
fn a_service_with_a_later_epoch_is_not_patched() {
    let mut world = World::new();
    world.service = Service { version: Version::from("s"), pod: "b".to_owned(), epoch: 9 };
    let mut member = world.member("m");
    world.feed(&mut member, Input::Tick);
    assert_eq!(world.take_log(), ["switched a 7"]);
}
