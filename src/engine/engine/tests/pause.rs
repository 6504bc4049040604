//! The pause of automatic failovers, with votes.

use super::*;
use crate::types::maintenance::SavedPause;

const UNKNOWN: Reply = Reply::err("ERR unknown subcommand 'pause-state'. Try SENTINEL HELP.");

fn state(serial: i64, left: i64) -> Reply {
    Reply::Array(vec![Reply::Int(serial), Reply::Int(left)])
}

fn started() -> World {
    let mut world = World::new(settings());
    world.run(11_000);
    world
}

/// Another daemon has passed a pause on.
fn paused(millis: &str) -> World {
    let mut world = started();
    assert_eq!(
        world.ask(&["SENTINEL", "PAUSE-STATE", "mymaster", "5", millis]),
        state(5, millis.parse().unwrap())
    );
    world
}

fn saved(world: &World) -> SavedPause {
    world.engine.snapshot().groups[0].pause
}

/// Sends a command that waits for the other daemons, and returns the text of its error.
fn refusal(world: &mut World, words: &[&str]) -> String {
    world.send_command(words);
    world.run(5_000);
    world.replies.pop().unwrap().1.text().unwrap().to_owned()
}

#[test]
fn the_failover_begins_only_when_the_pause_has_expired() {
    let mut world = paused("30000");
    world.peers_answer(&opinion(true, &id('a'), 1));
    world.kill(PRIMARY);
    world.run(29_000);
    assert!(world.saw("+odown") && !world.saw("+try-failover"), "{:#?}", world.events);
    let explanation = world.engine.explain(&["mymaster".to_owned()], world.now).remove(0);
    let doing = explanation.doing.line.render(explanation.facts.now, &|_| String::new());
    assert_eq!(doing, "paused: no automatic failover for 1.0 s");
    assert!(explanation.remedies[0].command.starts_with("vedette resume mymaster"));
    world.until("-pause master mymaster 127.0.0.1 6379 #expired");
    world.until("+switch-master");
}

#[test]
fn a_paused_daemon_gives_no_vote() {
    let mut world = paused("30000");
    let candidate = id('b');
    let question = ["SENTINEL", "IS-MASTER-DOWN-BY-ADDR", "127.0.0.1", "6379", "1", &candidate];
    assert_eq!(world.ask(&question), opinion(false, "*", 0));
    assert_eq!(world.ask(&["SENTINEL", "PAUSE-STATE", "mymaster", "6", "0"]), state(6, 0));
    assert_eq!(world.ask(&question), opinion(false, &candidate, 1));
}

#[test]
fn a_pause_ends_an_election() {
    let mut world = started();
    world.peers_answer(&opinion(true, "*", 0));
    world.kill(PRIMARY);
    world.until("+try-failover");
    world.send_command(&["SENTINEL", "PAUSE-STATE", "mymaster", "5", "600000"]);
    world.peers_answer(&opinion(true, &id('a'), 1));
    world.run(60_000);
    assert!(world.saw("-failover-abort-paused") && !world.saw("+elected-leader"), "{:#?}", world.events);
}

#[test]
fn a_requested_failover_works_and_the_pause_stays() {
    let mut world = paused("600000");
    world.kill(PRIMARY);
    world.run(2_000);
    world.send_command(&["SENTINEL", "FAILOVER", "mymaster"]);
    world.until("+switch-master");
    assert!(saved(&world).until > 0);
}

#[test]
fn the_highest_serial_number_counts() {
    let mut world = paused("600000");
    assert_eq!(world.ask(&["SENTINEL", "PAUSE-STATE", "mymaster", "4", "0"]), state(5, 600_000));
    assert!(world.sent.contains(&format!("{PEER_A}: SENTINEL pause-state mymaster 5 600000")));
    // This daemon has missed the resume.
    world.fake(PEER_B).opinion = state(9, 0);
    world.until("-pause master mymaster 127.0.0.1 6379 #resumed");
    assert_eq!(saved(&world), SavedPause { serial: 9, until: 0 });
    world.sent.clear();
    world.run(10_000);
    assert!(!world.sent.iter().any(|line| line.contains("pause-state")), "{:#?}", world.sent);
}

#[test]
fn a_restarted_daemon_keeps_the_end_of_the_pause() {
    let world = paused("600000");
    for (later, left) in [(100_000, Some(511_000)), (700_000, None)] {
        let node = Node { port: 26379, began_at: later, ..Node::default() };
        let restarted = World::on(node, world.engine.snapshot());
        assert_eq!(restarted.engine.view(restarted.now).groups[0].paused_for_ms, left);
    }
}

#[test]
fn a_daemon_that_lost_the_pause_by_a_wrong_clock_gets_it_back() {
    let node = Node { port: 26379, began_at: 700_000, ..Node::default() };
    let mut world = World::on(node, paused("600000").engine.snapshot());
    for (left, taken) in [("2000", 0), ("500000", 500_000)] {
        assert_eq!(world.ask(&["SENTINEL", "PAUSE-STATE", "mymaster", "5", left]), state(5, taken));
    }
}

#[test]
fn a_pause_is_refused_beside_a_daemon_that_does_not_know_it() {
    let mut world = started();
    world.fake(PEER_A).opinion = state(0, 0);
    world.fake(PEER_B).opinion = UNKNOWN;
    let text = refusal(&mut world, &["SENTINEL", "PAUSE", "mymaster", "60000"]);
    assert!(text.contains("127.0.0.1:26381: it is a redis-sentinel"), "{text}");
    assert_eq!(saved(&world), SavedPause::default());
}

#[test]
fn a_pause_needs_a_majority_in_both_rounds() {
    let mut world = started();
    world.kill(PEER_B);
    world.fake(PEER_A).up = false;
    let text = refusal(&mut world, &["SENTINEL", "PAUSE", "mymaster", "60000"]);
    assert!(text.starts_with("ERR Nothing was changed: 1 of 3 daemons confirmed"), "{text}");
    assert_eq!(saved(&world), SavedPause::default());

    let mut world = started();
    world.peers_answer(&state(0, 0));
    let text = refusal(&mut world, &["SENTINEL", "PAUSE", "mymaster", "60000"]);
    assert!(text.contains("don't rely on it: 1 of 3 daemons confirmed"), "{text}");
}

#[test]
fn a_client_that_waits_is_answered_when_the_group_is_removed() {
    let mut world = started();
    world.fake(PEER_A).up = false;
    world.send_command(&["SENTINEL", "RESUME", "mymaster"]);
    world.send_command(&["SENTINEL", "REMOVE", "mymaster"]);
    assert_eq!(world.replies[0].1, Reply::NO_SUCH_GROUP);
}

#[test]
fn with_a_fleet_key_an_unsigned_pause_is_refused() {
    let mut world = World::on(Node { port: 26379, has_fleet_key: true, ..Node::default() }, settings());
    let secret = crate::types::input::Secret::FleetKey;
    world.handle(Input::Secret { secret, value: Some("key".to_owned()), former: None });
    let reply = world.ask(&["SENTINEL", "PAUSE-STATE", "mymaster", "5", "1000"]);
    assert!(reply.text().unwrap().contains("isn't signed"));
    let signed = crate::protocol::signature::sign("key", "pause mymaster 5", "1000");
    assert_eq!(world.ask(&["SENTINEL", "PAUSE-STATE", "mymaster", "5", &signed]), state(5, 1000));
}
