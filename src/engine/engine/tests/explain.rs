//! The explanation says what the engine then does, and asking for it changes nothing.

use super::*;
use crate::types::explanation::{Activity, Explanation, Obstacle, Preference, Status, Writes};

impl World {
    fn explain(&mut self) -> Explanation {
        let before = format!("{:?}", self.engine.state);
        let explanation = self.engine.explain(&["mymaster".to_owned()], self.now).pop().unwrap();
        assert_eq!(format!("{:?}", self.engine.state), before, "an explanation must change nothing");
        explanation
    }
}

#[test]
fn the_replica_that_is_explained_is_the_one_that_is_promoted() {
    for (priority, offset, preference) in [(100, 200, Preference::Offset), (10, 50, Preference::Priority)] {
        let mut world = World::new(settings());
        (world.fake(REPLICA_B).priority, world.fake(REPLICA_B).offset) = (priority, offset);
        world.run(15_000);
        let explanation = world.explain();
        assert!(explanation.facts.could_fail_over());
        let first = &explanation.facts.replicas[0];
        assert_eq!((first.node.address.as_str(), first.preferred), ("127.0.0.1:6381", Some(preference)));
        for (port, letter) in [(PEER_A, 'b'), (PEER_B, 'c')] {
            world.receive_hello(&format!("127.0.0.1,{port},{},0,mymaster,127.0.0.1,{PRIMARY},0", id(letter)));
        }
        world.peers_answer(&opinion(true, &id('a'), 1));
        world.kill(PRIMARY);
        world.until("+switch-master mymaster 127.0.0.1 6379 127.0.0.1 6381");
        assert_eq!(world.explain().status, Status::NewPrimary);
    }
}

#[test]
fn the_remedy_for_forbidden_replicas_stays_during_an_attempt() {
    let mut world = World::new(settings());
    for port in [REPLICA_A, REPLICA_B] {
        world.fake(port).priority = 0;
    }
    world.run(3_000);
    // The other daemons agree, but give no vote, so the attempt lasts.
    world.peers_answer(&opinion(true, "*", 0));
    world.kill(PRIMARY);
    world.until("+try-failover");
    assert_eq!(world.explain().remedies[0].short, "Allow 127.0.0.1:6380 to be promoted");
}

#[test]
fn each_wait_has_its_reason_and_its_end() {
    let mut world = World::new(settings());
    world.run(3_000);
    assert_eq!(world.explain().facts.activity, Activity::Watching);
    for port in [REPLICA_A, REPLICA_B] {
        world.fake(port).priority = 0;
    }
    world.run(11_000);
    assert_eq!(world.explain().status, Status::AtRisk);
    world.kill(PRIMARY);
    let down_at = world.until("+sdown master");
    let explanation = world.explain();
    assert_eq!(explanation.facts.activity, Activity::Agreeing { agree: 1 }, "no other daemon agrees");
    assert!(
        matches!(explanation.facts.writes, Writes::Down { since: Some(since) } if since < down_at.as_millis())
    );
    world.peers_answer(&opinion(true, &id('a'), 1));
    world.until("-failover-abort-no-good-slave");
    let explanation = world.explain();
    let obstacles: Vec<_> =
        explanation.facts.replicas.iter().map(|replica| replica.obstacle.clone()).collect();
    assert_eq!(obstacles, [Some(Obstacle::PriorityZero), Some(Obstacle::PriorityZero)]);
    assert_eq!(
        explanation.remedies[0].command,
        "redis-cli -h 127.0.0.1 -p 6380 -e config set replica-priority 100 &&\nredis-cli -h 127.0.0.1 -p 6380 -e config rewrite"
    );
    let Activity::NoReplica { until: Some(until) } = explanation.facts.activity else {
        panic!("{:?}", explanation.facts.activity)
    };
    world.events.clear();
    // A daemon that knows no replica to promote lets the others go first for some seconds.
    let next = world.until("+try-failover").as_millis();
    assert!((until..=until + 3_000).contains(&next), "{next} is not {until}");
}

#[test]
fn a_late_reply_is_noticed_before_the_primary_counts_as_down() {
    let mut settings = settings();
    settings.groups[0].down_after = Duration::from_secs(5);
    let mut world = World::new(settings);
    world.run(3_000);
    world.kill(PRIMARY);
    world.run(2_500);
    let explanation = world.explain();
    assert_eq!(explanation.status, Status::FailingOver);
    assert!(matches!(explanation.facts.writes, Writes::Down { .. }));
    let Activity::Suspecting { until } = explanation.facts.activity else {
        panic!("{:?}", explanation.facts.activity)
    };
    let down_at = world.until("+sdown master").as_millis();
    assert!(down_at.abs_diff(until) < 100, "{down_at} is not {until}");
}

#[test]
fn only_a_lasting_disagreement_is_a_finding() {
    let mut world = World::new(settings());
    world.run(3_000);
    let mut is_found_after_hello = |primary: u16| {
        world.receive_hello(&format!("127.0.0.1,{PEER_A},{},0,mymaster,127.0.0.1,{primary},0", id('b')));
        world.run(4_000);
        world.explain().checkup.findings.iter().any(|finding| finding.check == "agreement")
    };
    assert_eq!([7000, 7000, 7000].map(&mut is_found_after_hello), [false, false, true]);
    assert_eq!([PRIMARY, 7000].map(is_found_after_hello), [false, false]);
}

#[test]
fn daemons_that_disagree_are_no_voters_until_their_hellos_expire() {
    let mut world = World::new(settings());
    for _ in 0..5 {
        world.run(3_000);
        for (port, letter) in [(PEER_A, 'b'), (PEER_B, 'c')] {
            world.receive_hello(&format!("127.0.0.1,{port},{},0,mymaster,127.0.0.1,7000,0", id(letter)));
        }
    }
    assert!(!world.explain().facts.could_fail_over());
    world.run(10_000);
    assert!(world.explain().facts.could_fail_over());
}

#[test]
fn a_link_is_reported_while_some_of_its_replies_are_late() {
    let is_reported = |world: &mut World| {
        let explanation = world.engine.explain(&["mymaster".to_owned()], world.now).remove(0);
        explanation.checkup.findings.iter().any(|finding| finding.check == "lossy-link")
    };
    let mut world = World::new(settings());
    for _ in 0..5 {
        world.run(1000);
        assert!(!is_reported(&mut world));
        world.fake(PRIMARY).up = false;
        world.run(300);
        world.answers_late(PRIMARY, world.now);
        world.revive(PRIMARY);
    }
    assert!(is_reported(&mut world));
    world.run(20_000);
    assert!(!is_reported(&mut world));
}
