//! Forwarders hold their clients during a planned switchover.

use super::*;

fn ask(world: &mut World, id: &str, confirmed: &str) -> Reply {
    world.ask(&["sentinel", "forwarder", "mymaster", id, confirmed])
}

/// A switchover has run for 100 ms. The forwarders registered `age` milliseconds before it.
fn begun(forwarders: &[&str], age: u64) -> World {
    let mut world = World::new(settings());
    world.run(11_000);
    for id in forwarders {
        assert_eq!(ask(&mut world, id, "0").field("hold"), None);
    }
    world.run(age);
    assert_eq!(world.ask(&["sentinel", "failover", "mymaster"]), Reply::OK);
    world.run(100);
    world
}

fn has_paused(world: &World) -> bool {
    world.sent.iter().any(|line| line.contains("CLIENT PAUSE"))
}

const HOLD: &str = "+hold master mymaster 127.0.0.1 6379";
const RELEASE: &str = "-hold master mymaster 127.0.0.1 6379";

#[test]
fn writes_are_blocked_when_all_forwarders_have_confirmed_this_hold() {
    let mut world = begun(&["a", "b"], 0);
    assert!(world.saw(HOLD));
    for (id, confirmed) in [("a", "1"), ("b", "0"), ("b", "2"), ("c", "1")] {
        assert_eq!(ask(&mut world, id, confirmed).field("hold"), Some("1"));
        world.run(10);
        assert!(!has_paused(&world));
    }
    ask(&mut world, "b", "1");
    world.run(50);
    let reply = ask(&mut world, "a", "1");
    assert_eq!((reply.field("hold"), reply.field("handed-over-from")), (None, Some("0")));
    assert!(world.saw(RELEASE));
}

#[test]
fn a_silent_forwarder_delays_a_switchover_by_a_quarter_of_a_second() {
    let mut world = begun(&["a"], 0);
    world.run(140);
    assert!(!has_paused(&world));
    world.run(40);
    assert!(has_paused(&world));
}

#[test]
fn without_a_running_forwarder_nothing_is_held() {
    for world in [begun(&[], 0), begun(&["*"], 0), begun(&["a"], 3000)] {
        assert!(has_paused(&world) && !world.saw(HOLD));
    }
}

#[test]
fn a_switchover_that_is_undone_ends_the_hold() {
    let mut world = begun(&["a"], 0);
    world.fake(PRIMARY).burst = 100;
    ask(&mut world, "a", "1");
    world.run(450);
    let reply = ask(&mut world, "a", "1");
    assert_eq!((reply.field("hold"), reply.field("handed-over-from")), (None, None));
    assert!(world.saw(RELEASE));
}

#[test]
fn a_switchover_that_is_forced_after_its_hold_lets_no_connection_move() {
    let mut world = World::new(settings());
    world.run(11_000);
    ask(&mut world, "a", "0");
    world.fake(PRIMARY).burst = 100;
    world.ask(&["sentinel", "failover", "mymaster", "to", "127.0.0.1:6381", "accept-loss"]);
    world.run(3000);
    assert!(world.saw(HOLD) && world.saw("+switch-master mymaster 127.0.0.1 6379 127.0.0.1 6381"));
    assert_eq!(ask(&mut world, "a", "1").field("handed-over-from"), None);
}

#[test]
fn wrong_arguments_and_too_many_forwarders_are_refused() {
    let mut world = World::new(settings());
    for (id, confirmed) in [("", "0"), ("a\nb", "0"), (&"a".repeat(129), "0"), ("a", "-1")] {
        assert!(matches!(ask(&mut world, id, confirmed), Reply::Error(_)));
    }
    let refused = (0..5000).position(|id| matches!(ask(&mut world, &id.to_string(), "0"), Reply::Error(_)));
    assert_eq!(refused, Some(4096));
}

fn step(world: &mut World, id: &str, word: &str) -> Reply {
    world.ask(&["sentinel", "forwarder", "mymaster", id, "1", word])
}

fn count_sent(world: &World, part: &str) -> usize {
    world.sent.iter().filter(|line| line.contains(part)).count()
}

#[test]
fn the_primary_is_demoted_when_the_forwarders_have_subscribed_and_the_candidate_keeps_its_clients() {
    let kills = [false, true].map(|has_subscribers| {
        let mut world = begun(&["a", "b"], 0);
        ask(&mut world, "b", "1");
        if has_subscribers {
            assert_eq!(step(&mut world, "a", "SUBSCRIBING").field("port"), None);
            world.run(100);
            assert!(has_paused(&world) && count_sent(&world, "SLAVEOF") == 0);
            assert!(step(&mut world, "a", "SUBSCRIBED").field("port").is_some());
        } else {
            ask(&mut world, "a", "1");
        }
        world.run(50);
        assert_eq!(ask(&mut world, "a", "1").field("handed-over-from"), Some("0"));
        count_sent(&world, "KILL TYPE pubsub")
    });
    assert_eq!(kills[0], kills[1] + 1);
}

#[test]
fn a_forwarder_that_subscribes_too_late_gets_no_proof_and_stops_no_switchover() {
    let mut world = begun(&["a"], 0);
    step(&mut world, "a", "SUBSCRIBING");
    world.run(300);
    let reply = step(&mut world, "a", "SUBSCRIBED");
    assert_eq!((reply.field("port"), reply.field("handed-over-from")), (None, Some("0")));
    assert!(matches!(step(&mut world, "a", "OTHER"), Reply::Error(_)));
}
