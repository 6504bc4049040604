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

fn report(world: &mut World, id: &str, attempt: &str, step: &str) -> Reply {
    world.ask(&["sentinel", "forwarder", "mymaster", id, attempt, step])
}

/// The proxies "a" and "b" have been given the first notice. `old` are proxies that only know holds.
fn announced(old: &[&str]) -> World {
    let mut world = World::new(settings());
    world.run(11_000);
    for id in ["a", "b"] {
        assert_eq!(report(&mut world, id, "0", "LISTENING").field("gives-notice"), Some("1"));
    }
    for id in old {
        ask(&mut world, id, "0");
    }
    world.run(10);
    assert_eq!(world.ask(&["sentinel", "failover", "mymaster"]), Reply::OK);
    world.run(100);
    world
}

/// Lets "a" and "b" report the same step.
fn both(world: &mut World, attempt: &str, step: &str) {
    for id in ["a", "b"] {
        report(world, id, attempt, step);
    }
    world.run(10);
}

#[test]
fn the_hold_begins_when_all_proxies_that_take_a_notice_are_ready() {
    let mut world = announced(&["old"]);
    let reply = report(&mut world, "a", "1", "READY");
    assert_eq!((reply.field("notice"), reply.field("hold")), (Some("1"), None));
    assert!(reply.field("next-port").is_some());
    world.run(10);
    assert!(!world.saw(HOLD));
    both(&mut world, "1", "READY");
    assert!(world.saw(HOLD));
    both(&mut world, "1", "READY");
    ask(&mut world, "old", "1");
    world.run(10);
    assert!(!has_paused(&world), "READY doesn't confirm the hold");
    both(&mut world, "1", "HELD");
    assert!(has_paused(&world));
}

#[test]
fn a_notice_waits_a_second_for_a_running_proxy_and_less_for_a_silent_one() {
    for (is_running, millis) in [(true, 880), (false, 130)] {
        let mut world = announced(&[]);
        if is_running {
            report(&mut world, "a", "0", "LISTENING");
        }
        world.run(millis);
        assert!(!world.saw(HOLD));
        world.run(50);
        assert!(world.saw(HOLD));
        world.run(260);
        assert_eq!(has_paused(&world), !is_running, "only a running proxy gets another attempt");
    }
}

#[test]
fn a_declined_hold_releases_all_proxies_and_its_confirmations_expire() {
    let mut world = announced(&[]);
    both(&mut world, "1", "READY");
    report(&mut world, "a", "1", "HELD");
    report(&mut world, "b", "1", "BUSY");
    world.run(1);
    both(&mut world, "2", "READY");
    let reply = ask(&mut world, "*", "0");
    assert_eq!((reply.field("notice"), reply.field("hold")), (Some("2"), None));
    assert!(world.saw(RELEASE));
    world.run(50);
    report(&mut world, "a", "1", "HELD");
    report(&mut world, "b", "2", "HELD");
    world.run(10);
    assert!(!has_paused(&world));
    both(&mut world, "2", "HELD");
    assert!(has_paused(&world));
}

#[test]
fn after_three_seconds_the_switchover_goes_ahead_and_names_the_busy_clients() {
    let mut world = announced(&[]);
    let last = (1..40).map(|attempt| attempt.to_string()).find(|attempt| {
        both(&mut world, attempt, "READY");
        world.run(80);
        let is_last = ask(&mut world, "*", "0").field("hold-repeatable") == Some("0");
        both(&mut world, attempt, "BUSY");
        is_last
    });
    let last = last.unwrap();
    assert!((29..=32).contains(&last.parse().unwrap()), "{last}");
    assert!(!has_paused(&world));
    let words = |clients| ["sentinel", "forwarder", "mymaster", "a", &last, "HELD", clients];
    assert!(matches!(world.ask(&words("two\nlines")), Reply::Error(_)));
    world.ask(&words("10.0.0.9:4000: it was inside MULTI"));
    both(&mut world, &last, "HELD");
    world.run(50);
    let named = "proxy 'a': 10.0.0.9:4000: it was inside MULTI";
    assert_eq!(ask(&mut world, "*", "0").field("unmoved"), Some(named));
    assert!(world.logs.iter().any(|line| line.contains(named)));
}

#[test]
fn the_attempts_end_when_the_primary_is_down() {
    let mut world = announced(&[]);
    world.kill(PRIMARY);
    for _ in 0..20 {
        both(&mut world, "0", "LISTENING");
        world.run(90);
    }
    let reply = ask(&mut world, "*", "0");
    assert_eq!((reply.field("notice"), reply.field("hold")), (None, None));
}

#[test]
fn clients_are_released_if_the_candidate_falls_behind_and_held_again_when_it_has_caught_up() {
    let mut world = announced(&[]);
    both(&mut world, "1", "READY");
    world.fake(PRIMARY).offset += 5 << 20;
    both(&mut world, "1", "BUSY");
    both(&mut world, "2", "READY");
    world.run(50);
    both(&mut world, "2", "HELD");
    world.run(250);
    assert_eq!(ask(&mut world, "*", "0").field("hold"), None);
    world.fake(PRIMARY).offset -= 5 << 20;
    world.run(100);
    assert!(!has_paused(&world));
    both(&mut world, "3", "READY");
    both(&mut world, "3", "HELD");
    assert!(has_paused(&world));
}
