use super::*;
use crate::types::machine::Machine;

#[test]
fn a_healthy_group_causes_no_events() {
    let mut world = World::new(settings());
    world.run(60_000);
    assert_eq!(world.events, ["+monitor master mymaster 127.0.0.1 6379 quorum 2"]);
}

#[test]
fn a_silent_primary_is_down_after_down_after_milliseconds() {
    let mut world = World::new(settings());
    world.run(5_000);
    world.fake(PRIMARY).up = false;
    let frozen_at = world.now;
    // The last PING before it hung was answered. The next one is sent within a PING period.
    world.run(999);
    assert!(!world.saw("+sdown"), "{:?}", world.events);
    let after = world.until("+sdown").millis_since(frozen_at);
    assert!((1000..=2001).contains(&after), "{after} ms");
    assert_eq!(world.events.last().unwrap(), "+sdown master mymaster 127.0.0.1 6379");
}

#[test]
fn sdown_ends_with_the_first_valid_reply() {
    let mut world = World::new(settings());
    world.kill(PRIMARY);
    world.run(3_000);
    assert!(world.saw("+sdown master mymaster"));
    world.fake(PRIMARY).up = true;
    world.run(1_100);
    assert!(world.saw("-sdown master mymaster"), "{:#?} {:#?}", world.events, world.sent);
}

#[test]
fn an_error_is_no_valid_reply_to_ping_except_loading() {
    let mut world = World::new(settings());
    world.fake(PRIMARY).pong = "MISCONF Errors writing to the AOF file";
    world.fake(REPLICA_A).pong = "LOADING Redis is loading the dataset in memory";
    world.run(3_000);
    assert!(world.saw("+sdown master mymaster"));
    assert!(!world.saw("+sdown slave"));
}

#[test]
fn a_suspended_process_enters_tilt_and_marks_no_instance_as_down() {
    let mut world = World::new(settings());
    world.run(5_000);
    world.now = world.now + Duration::from_millis(10_000);
    world.handle(Input::Timer { complete_until: world.now });
    assert_eq!(world.events.last().unwrap(), "+tilt #tilt mode entered");
    assert!(!world.saw("+sdown"));
    world.run(29_900);
    assert!(!world.saw("-tilt"));
    world.run(200);
    assert_eq!(world.events.last().unwrap(), "-tilt #tilt mode exited");
    assert!(!world.saw("+sdown"));
}

#[test]
fn after_a_short_delay_waiting_replies_are_read_first() {
    let mut world = World::new(settings());
    world.run(5_000);
    // The loop was blocked for longer than `down-after-milliseconds`, but not long enough for TILT.
    for fake in world.fakes.values_mut() {
        fake.up = false;
    }
    world.run(900);
    for fake in world.fakes.values_mut() {
        fake.up = true;
    }
    world.now = world.now + Duration::from_millis(1_800);
    world.handle(Input::Timer { complete_until: world.now });
    assert!(!world.saw("+sdown") && !world.saw("+tilt"), "{:?}", world.events);
}

/// The primary hangs and its connections have broken. The new ones are queued.
fn with_queued_connections() -> World {
    let mut world = World::new(settings());
    world.run(5_000);
    let primary = world.fake(PRIMARY);
    (primary.waits, primary.up) = (true, false);
    world.reset(PRIMARY);
    world
}

#[test]
fn an_instance_is_not_silent_while_the_connection_to_it_is_queued() {
    let mut world = with_queued_connections();
    world.run(3_000);
    assert!(!world.saw("+sdown"), "{:?}", world.events);
    // Requests must not pile up for the queued connection.
    let command = world.command(PRIMARY);
    assert_eq!(
        world.engine.state.shared.links.find(command).map(|(id, _)| world
            .engine
            .state
            .shared
            .links
            .get(id)
            .unwrap()
            .pending()),
        Some(3)
    );
    world.handle(Input::Begun { conn: command });
    let begun_at = world.now;
    world.run(950);
    assert!(!world.saw("+sdown"), "{:?}", world.events);
    let after = world.until("+sdown master").millis_since(begun_at);
    assert!((950..=1100).contains(&after), "{after} ms");
    // It stays down while the daemon connects again.
    world.cut(command);
    world.run(5_000);
    assert!(!world.saw("-sdown"), "{:?}", world.events);
}

#[test]
fn the_time_in_the_queue_counts_from_the_request_to_connect() {
    let mut world = World::new(settings());
    world.run(5_000);
    let primary = world.fake(PRIMARY);
    (primary.up, primary.refuses) = (false, false);
    world.reset(PRIMARY);
    world.now = world.now + Duration::from_millis(900);
    let conn = world.command(PRIMARY);
    world.handle(Input::Waiting { conn });
    world.handle(Input::Begun { conn });
    world.run(950);
    assert!(!world.saw("+sdown"), "{:?}", world.events);
    world.run(150);
    assert!(world.saw("+sdown master"), "{:?}", world.events);
}

#[test]
fn down_after_milliseconds_begin_at_the_start() {
    let made_at = Time::from_millis(1_000_000);
    let mut engine = Engine::new(settings(), Node::default(), 1, Level::Notice, made_at);
    let now = made_at + Duration::from_millis(5_000);
    let mut out = Vec::new();
    engine.start(now, &mut out);
    engine.handle(Input::Timer { complete_until: now }, now, &mut out);
    let events =
        |out: &[Action]| out.iter().filter(|a| matches!(a, Action::Event(e) if e.name == "+sdown")).count();
    assert_eq!(events(&out), 0);
    for millis in (0..1_200).step_by(10) {
        let at = now + Duration::from_millis(millis);
        engine.handle(Input::Timer { complete_until: at }, at, &mut out);
    }
    assert_eq!(events(&out), 5, "no instance answers");
}

#[test]
fn an_instance_whose_connection_stays_queued_is_down_in_the_end() {
    let mut world = with_queued_connections();
    let from = world.now;
    let after = world.until("+sdown master").millis_since(from);
    assert!((10_900..=11_100).contains(&after), "{after} ms");
}

#[test]
fn the_time_in_the_queue_counts_until_the_next_reply() {
    let mut world = with_queued_connections();
    for attempt in 0..3 {
        world.run(2_000);
        let conn = world.command(PRIMARY);
        world.handle(Input::Begun { conn });
        world.run(200);
        assert!(!world.saw("+sdown"), "{:?}", world.events);
        if attempt == 2 {
            world.fake(PRIMARY).waits = false;
            world.revive(PRIMARY);
        }
        world.cut(conn);
    }
    world.run(2_000);
    world.fake(PRIMARY).up = false;
    let frozen_at = world.now;
    let after = world.until("+sdown master").millis_since(frozen_at);
    assert!((1000..=1101).contains(&after), "{after} ms");
}

#[test]
fn no_instance_is_down_while_its_reply_may_be_unread() {
    let mut world = World::new(settings());
    world.run(5_000);
    world.fake(PRIMARY).up = false;
    // Its reply is overdue, but other inputs come first.
    let before = world.now;
    let mut other = || {
        world.now = world.now + Duration::from_millis(40);
        world.handle(Input::Resolved { id: ResolveId(99), ip: None });
        world.now.millis_since(before)
    };
    while other() < 1_400 {}
    assert!(!world.saw("+sdown") && !world.saw("+tilt"), "{:?}", world.events);
    // Only what arrived in the first 900 ms has been read. The reply can have arrived later.
    world.handle(Input::Timer { complete_until: before + Duration::from_millis(900) });
    assert!(!world.saw("+sdown"), "{:?}", world.events);
    assert!(
        world.engine.next_deadline().is_some_and(|(at, _)| at <= world.now),
        "the decision is still pending"
    );
    world.handle(Input::Timer { complete_until: world.now });
    assert!(world.saw("+sdown master"), "{:?}", world.events);
}

#[test]
fn a_primary_that_reports_to_be_a_replica_is_down_in_the_end() {
    let mut world = World::new(settings());
    world.run(1_000);
    world.fake(PRIMARY).follows = Some(2);
    world.run(11_000);
    assert!(world.saw("-role-change master mymaster 127.0.0.1 6379 new reported role is slave"));
    assert!(!world.saw("+sdown"));
    world.run(21_100);
    assert!(world.saw("+sdown master mymaster"), "{:?}", world.events);
}

#[test]
fn a_daemon_is_discovered_by_its_hello() {
    let mut bare = settings();
    bare.groups[0].known_replicas.clear();
    bare.groups[0].known_sentinels.clear();
    let mut world = World::new(bare);
    let hello = format!("127.0.0.1,{PEER_A},{},0,mymaster,127.0.0.1,{PRIMARY},0", id('b'));
    world.receive_hello(&hello);
    assert_eq!(
        world.events.last().unwrap(),
        &format!("+sentinel sentinel {} 127.0.0.1 {PEER_A} @ mymaster 127.0.0.1 {PRIMARY}", id('b'))
    );
    let saved = world.engine.snapshot();
    assert_eq!(saved.groups[0].known_sentinels.len(), 1);
}

#[test]
fn an_error_on_a_subscription_closes_the_connection() {
    let mut world = World::new(settings());
    let subscription = world.subscription(PRIMARY);
    // SETNAME and SUBSCRIBE were answered already. An unexpected error closes the connection, too.
    world.handle(Input::Frame { conn: subscription, reply: Reply::err("NOPERM") });
    assert!(!world.conns.contains_key(&subscription));
}

fn hellos_to(world: &World, port: u16) -> usize {
    let start = format!("{port}: PUBLISH __sentinel__:hello");
    world.sent.iter().filter(|line| line.starts_with(&start)).count()
}

#[test]
fn the_first_hello_follows_the_subscription() {
    let world = World::new(settings());
    for port in [PRIMARY, REPLICA_A, REPLICA_B] {
        assert_eq!(hellos_to(&world, port), 1);
        let lines: Vec<_> = world.sent.iter().filter(|line| line.starts_with(&port.to_string())).collect();
        let at = |word: &str| lines.iter().position(|line| line.contains(word)).unwrap();
        assert!(at("SUBSCRIBE") < at("PUBLISH"), "{lines:?}");
    }
}

#[test]
fn a_new_daemon_is_answered_with_a_hello_at_once_and_several_together() {
    let mut bare = settings();
    bare.groups[0].known_sentinels.clear();
    let mut world = World::new(bare);
    world.unknown_daemons_answer = true;
    world.run(1_000);
    let before = hellos_to(&world, PRIMARY);
    let new_daemon = |n: u16| {
        format!(
            "127.0.0.1,{},{},0,mymaster,127.0.0.1,{PRIMARY},0",
            30_000 + n,
            id('b')[..30].to_owned() + &n.to_string()
        )
    };
    world.receive_hello(&new_daemon(0));
    assert_eq!(hellos_to(&world, PRIMARY), before + 1, "at once");
    for n in 1..50 {
        world.receive_hello(&new_daemon(n));
    }
    assert_eq!(hellos_to(&world, PRIMARY), before + 1, "one hello for all that arrive together");
    world.run(100);
    assert_eq!(hellos_to(&world, PRIMARY), before + 2);
    // Known daemons only get the periodic hello.
    for n in 0..50 {
        world.receive_hello(&new_daemon(n));
    }
    world.run(500);
    assert_eq!(hellos_to(&world, PRIMARY), before + 2);
}

#[test]
fn periodic_requests_are_sent_in_common_ticks() {
    let mut calm = settings();
    calm.groups[0].down_after = Duration::from_secs(30);
    let mut world = World::new(calm);
    // Connections that were opened at different times.
    for (port, after) in [(REPLICA_A, 1_237), (REPLICA_B, 1_451), (PEER_A, 333)] {
        world.run(after);
        world.reset(port);
    }
    world.run(2_000);
    world.now = Time::from_millis(world.now.as_micros() / 100_000 * 100 + 50);
    let asked = |world: &World| {
        let infos = world.engine.state.groups.values().flat_map(|group| group.replicas.values());
        let infos: Vec<_> = infos.map(|replica| replica.data().unwrap().info_sent_at).collect();
        (world.pings.clone(), world.sent.len(), infos)
    };
    let before = world.pings.clone();
    for _ in 0..9_000 {
        let (at, earlier) = (world.now, asked(&world));
        world.run(1);
        assert!(
            asked(&world) == earlier || world.now.as_micros().is_multiple_of(100_000),
            "a request was sent outside of a tick, at {at:?}"
        );
    }
    for (port, pings) in &before {
        assert_eq!(world.pings[port] - pings, 9, "PINGs to {port} in 9 s");
    }
}

#[test]
fn a_shorter_period_has_shorter_ticks() {
    let (turn, at) = (crate::engine::monitor::turn_after, Time::from_micros);
    let millis = Duration::from_millis;
    assert_eq!(turn(at(5_000_300), millis(1_000)), at(6_000_000));
    assert_eq!(turn(at(5_000_300), millis(10_000)), at(15_000_000));
    assert_eq!(turn(at(5_013_300), millis(100)), at(5_110_000));
    assert_eq!(turn(at(5_013_300), millis(10)), at(5_023_000));
    assert_eq!(turn(at(5_013_300), Duration::ZERO), at(5_013_300));
}

#[test]
fn a_group_is_evaluated_only_for_messages_with_news() {
    let mut world = World::new(settings());
    world.run(5_050);
    let evaluated_at = |world: &World| world.engine.state.groups.values().next().unwrap().stepped_at;
    let hello = |epoch: u64| format!("127.0.0.1,{PEER_A},{},{epoch},mymaster,127.0.0.1,{PRIMARY},0", id('b'));
    world.receive_hello(&hello(1));
    assert_eq!(evaluated_at(&world), Some(world.now));
    world.run(3);
    world.receive_hello(&hello(1));
    assert!(evaluated_at(&world) < Some(world.now));
    world.receive_hello(&hello(2));
    assert_eq!(evaluated_at(&world), Some(world.now));
}

#[test]
fn a_replica_without_data_is_not_offered_for_reads() {
    const KEYS: &str = "db0:keys=5,expires=0\r\n";
    let loading = format!("loading:1\r\n{KEYS}");
    for (primary, replica, is_offered) in
        [(KEYS, "", false), (KEYS, &loading, false), (KEYS, KEYS, true), ("", "", true)]
    {
        let mut world = World::new(settings());
        let offers = |world: &mut World| {
            world.run(11_000);
            let reply = world.ask(&["sentinel", "replicas", "mymaster"]);
            let row = &reply.elements().unwrap()[0];
            [!row.field("flags").unwrap().contains("s_down"), row.field("s-down-time").is_none()]
        };
        world.fake(PRIMARY).extra = primary.to_owned();
        (world.fake(REPLICA_A).extra, world.fake(REPLICA_A).linked) = (replica.to_owned(), false);
        assert_eq!(offers(&mut world), [is_offered; 2], "{replica}");
        world.fake(REPLICA_A).linked = true;
        assert_eq!(offers(&mut world), [true; 2]);
        assert_eq!((world.saw("+slave "), world.saw("+sdown")), (!is_offered, false));
    }
}
