//! Nodes that belong to another group, data that a restarted primary has lost, and replicas that are found
//! only after a delay.

use super::roles::{announce_switch, failed_over, slaveof_count};
use super::*;

const KEYS: &str = "db0:keys=1000,expires=0,avg_ttl=0\r\n";

/// A replica dies, and its address is reused by another node with its own replication history.
fn with_reused_address(follows: Option<u16>) -> World {
    let mut world = World::new(settings());
    world.run(3_000);
    world.kill(REPLICA_B);
    world.run(3_000);
    replace(&mut world, REPLICA_B, follows);
    world
}

fn replace(world: &mut World, port: u16, follows: Option<u16>) {
    let fake = world.fake(port);
    (fake.follows, fake.history, fake.run_id) = (follows, ('d', '0'), id('d'));
    world.sent.clear();
    world.revive(port);
}

/// Runs for `seconds`, while another daemon publishes `hello` at a data node every two seconds.
fn run_with_hellos(world: &mut World, at: u16, hello: &str, seconds: usize) {
    for _ in 0..seconds / 2 {
        world.run(2_000);
        receive_hello_on_latest(world, at, hello);
    }
}

/// Receives a hello on the latest subscription at a port. The list still contains older ones that were
/// refused.
pub(super) fn receive_hello_on_latest(world: &mut World, at: u16, hello: &str) {
    let conn = *world.conns.iter().rfind(|(_, (port, subscribed))| *port == at && *subscribed).unwrap().0;
    let words = ["message", "__sentinel__:hello", hello].map(|word| Reply::bulk(word.to_owned()));
    world.handle(Input::Frame { conn, reply: Reply::Array(words.to_vec()) });
}

fn hello_of(group: &str, primary: u16) -> String {
    format!("127.0.0.1,26999,{},0,{group},127.0.0.1,{primary},0", id('e'))
}

fn warnings(world: &World) -> usize {
    world.logs.iter().filter(|text| text.contains("belongs to another group")).count()
}

#[test]
fn a_primary_that_other_daemons_monitor_is_not_reconfigured() {
    let mut world = with_reused_address(None);
    run_with_hellos(&mut world, REPLICA_B, &hello_of("other", REPLICA_B), 60);
    assert_eq!((slaveof_count(&world, REPLICA_B), warnings(&world)), (0, 1), "{:#?}", world.logs);
    assert!(world.logs.iter().any(|text| text.contains("'mymaster'") && text.contains("'other'")));
    // Without further hellos the node counts as a former replica.
    world.run(30_000);
    assert_eq!(slaveof_count(&world, REPLICA_B), 1);
}

#[test]
fn a_single_hello_does_not_protect_a_node() {
    let mut world = with_reused_address(None);
    world.run(2_000);
    receive_hello_on_latest(&mut world, REPLICA_B, &hello_of("other", REPLICA_B));
    world.run(30_000);
    assert_eq!((slaveof_count(&world, REPLICA_B), warnings(&world)), (1, 0));
}

#[test]
fn hellos_do_not_protect_a_node_with_the_data_of_this_group() {
    let mut world = with_reused_address(None);
    world.fake(REPLICA_B).history = ('1', '0');
    run_with_hellos(&mut world, REPLICA_B, &hello_of("other", REPLICA_B), 40);
    assert!(slaveof_count(&world, REPLICA_B) > 0);
}

#[test]
fn a_primary_with_its_own_replicas_is_not_reconfigured() {
    let mut world = with_reused_address(None);
    world.fake(REPLICA_B).extra = "slave0:ip=127.0.0.1,port=7001,state=online\r\n".to_owned();
    world.run(60_000);
    assert_eq!((slaveof_count(&world, REPLICA_B), warnings(&world)), (0, 1));
}

#[test]
fn a_replica_of_another_group_is_neither_reconfigured_nor_promoted() {
    let mut world = with_reused_address(Some(7000));
    world.fake(REPLICA_B).offset = 9_999;
    world.run(40_000);
    assert_eq!((slaveof_count(&world, REPLICA_B), warnings(&world)), (0, 1));
    world.peers_answer(&opinion(true, &id('a'), 1));
    world.kill(PRIMARY);
    world.run(3_000);
    assert!(world.saw("+switch-master mymaster 127.0.0.1 6379 127.0.0.1 6380"), "{:#?}", world.events);
    assert_eq!(slaveof_count(&world, REPLICA_B), 0);
}

#[test]
fn two_groups_with_the_same_name_stay_separate() {
    let mut world = with_reused_address(None);
    run_with_hellos(&mut world, REPLICA_B, &hello_of("mymaster", REPLICA_B), 40);
    assert_eq!((slaveof_count(&world, REPLICA_B), warnings(&world)), (0, 1));
    assert_eq!(world.engine.state.groups.values().next().unwrap().peers.len(), 2);
    assert!(!world.sent.iter().any(|line| line.starts_with(&format!("{REPLICA_B}: PUBLISH"))));
}

#[test]
fn a_hello_before_the_first_info_of_a_node_adds_no_daemon() {
    let mut world = World::new(settings());
    world.unknown_daemons_answer = true;
    world.run(3_000);
    world.kill(REPLICA_B);
    // The new connections stay open, but INFO has no reply yet.
    world.fake(REPLICA_B).refuses = false;
    world.run(3_000);
    receive_hello_on_latest(&mut world, REPLICA_B, &hello_of("mymaster", REPLICA_B));
    assert!(!world.saw("+sentinel"), "{:#?}", world.events);
}

#[test]
fn the_address_of_the_old_primary_can_be_reused_too() {
    let mut world = failed_over();
    announce_switch(&mut world);
    replace(&mut world, PRIMARY, None);
    world.run(500);
    run_with_hellos(&mut world, PRIMARY, &hello_of("other", PRIMARY), 40);
    assert_eq!((slaveof_count(&world, PRIMARY), warnings(&world)), (0, 1), "{:#?}", world.events);
}

#[test]
fn a_failover_without_a_usable_replica_is_repeated_when_there_is_one() {
    let mut settings = settings();
    settings.groups[0].failover_timeout = Duration::from_secs(180);
    let mut world = World::new(settings);
    world.run(3_000);
    world.peers_answer(&opinion(true, &id('a'), 1));
    for port in [REPLICA_A, REPLICA_B, PRIMARY] {
        world.kill(port);
    }
    world.until("-failover-abort-no-good-slave");
    world.run(20_000);
    let tries = world.events.iter().filter(|line| line.starts_with("+try-failover")).count();
    assert_eq!(tries, 1, "no attempt without a replica");
    world.peers_answer(&opinion(true, &id('a'), 2));
    world.revive(REPLICA_A);
    world.run(2_500);
    assert!(world.saw("+switch-master"), "{:#?}", world.events);
}

/// This daemon starts long after its primary has died. `replicas`: the port of each replica, and for how many
/// seconds it has had no link. With `seen_alive` the primary dies only after the start.
fn start_after_primary_died(seen_alive: bool, replicas: &[(u16, u32)]) -> World {
    let mut settings = settings();
    settings.groups[0].known_replicas.truncate(replicas.len());
    settings.groups[0].primary.port = if seen_alive { PRIMARY } else { 6399 };
    let mut world = World::new(settings);
    for (port, seconds) in replicas {
        let replica = world.fake(*port);
        replica.follows = Some(if seen_alive { PRIMARY } else { 6399 });
        replica.linked = *seconds == 0;
        replica.offset -= u64::from(*seconds / 1000);
        replica.extra = format!("db0:keys=1\r\nmaster_link_down_since_seconds:{seconds}\r\n");
    }
    // By its priority, the replica that was cut off first would be preferred.
    world.fake(REPLICA_A).priority = 1;
    world.peers_answer(&opinion(true, &id('a'), 1));
    world.run(100);
    world.kill(PRIMARY);
    world.run(9_000);
    world
}

#[test]
fn a_replica_that_lost_its_primary_before_the_daemon_started_is_the_last_resort() {
    let world = start_after_primary_died(false, &[(REPLICA_A, 3600)]);
    assert!(world.saw("+selected-slave slave 127.0.0.1:6380"), "{:#?}", world.events);
    assert!(world.logs.iter().any(|text| text.contains("although it may lack writes")));
}

#[test]
fn a_replica_that_lacks_later_writes_of_the_primary_is_never_promoted() {
    let world = start_after_primary_died(true, &[(REPLICA_A, 3600)]);
    assert!(world.saw("-failover-abort-no-good-slave"), "{:#?}", world.events);
}

#[test]
fn of_several_last_resorts_the_one_that_was_cut_off_last_is_promoted() {
    let world = start_after_primary_died(false, &[(REPLICA_A, 86_400), (REPLICA_B, 3600)]);
    assert!(world.saw("+selected-slave slave 127.0.0.1:6381"), "{:#?}", world.events);
}

#[test]
fn a_replica_that_kept_its_link_is_preferred_to_a_last_resort() {
    let mut world = start_after_primary_died(false, &[(REPLICA_A, 3600), (REPLICA_B, 0)]);
    assert!(world.saw("+selected-slave slave 127.0.0.1:6381"), "{:#?}", world.events);
    // Without such a replica the last resort is promoted.
    world = start_after_primary_died(false, &[(REPLICA_A, 3600)]);
    assert!(world.saw("+selected-slave slave 127.0.0.1:6380"), "{:#?}", world.events);
}

#[test]
fn after_a_reset_the_replicas_of_a_dead_primary_are_found_again() {
    let mut world = World::new(settings());
    world.run(3_000);
    world.kill(PRIMARY);
    world.fake(REPLICA_B).follows = Some(7000);
    let replicas = |world: &World| world.engine.state.groups.values().next().unwrap().replicas.len();
    assert_eq!(world.ask(&["SENTINEL", "RESET", "mymaster"]), Reply::Int(1));
    world.run(90);
    assert_eq!(replicas(&world), 0);
    world.run(1_000);
    assert_eq!(replicas(&world), 1);
    assert!(world.saw("+slave slave 127.0.0.1:6380"), "{:#?}", world.events);
}

#[test]
fn a_reset_forgets_unreachable_replicas_while_the_primary_works() {
    let mut world = World::new(settings());
    world.run(3_000);
    world.fake(PRIMARY).extra = format!("slave0:ip=127.0.0.1,port={REPLICA_A},state=online\r\n");
    world.kill(REPLICA_B);
    world.ask(&["SENTINEL", "RESET", "mymaster"]);
    world.run(1_000);
    world.revive(REPLICA_B);
    world.run(5_000);
    assert_eq!(world.engine.snapshot().groups[0].known_replicas.len(), 1);
}

/// The primary restarts without data, and its replicas hold a thousand keys. `change` is called before the
/// restart.
fn restart_without_data(change: impl Fn(&mut World)) -> World {
    let mut settings = settings();
    settings.groups[0].down_after = Duration::from_secs(30);
    let mut world = World::new(settings);
    world.run(3_000);
    for port in [REPLICA_A, REPLICA_B] {
        world.fake(port).extra = KEYS.to_owned();
    }
    world.kill(PRIMARY);
    world.run(300);
    world.fake(PRIMARY).offset = 0;
    change(&mut world);
    replace(&mut world, PRIMARY, None);
    world.run(50);
    world
}

#[test]
fn a_primary_that_restarts_without_its_data_is_replaced_at_once() {
    let mut world = restart_without_data(|_| {});
    assert!(world.saw("+sdown master"), "{:#?}", world.events);
    assert!(world.logs.iter().any(|text| text.contains("has restarted without writes")), "{:#?}", world.logs);
    world.peers_answer(&opinion(true, &id('a'), 1));
    world.run(1_500);
    assert!(world.saw("+switch-master"), "{:#?}", world.events);
}

#[test]
fn a_primary_that_restarts_with_its_data_or_loads_it_is_not_replaced() {
    for extra in [KEYS, "loading:1\r\n"] {
        let world = restart_without_data(|world| world.fake(PRIMARY).extra = extra.to_owned());
        assert!(world.saw("+reboot master") && !world.saw("+sdown master"), "{extra}: {:#?}", world.events);
    }
}

/// The primary restarts and loads its data. `change` is called before the restart.
fn restart_and_load(change: impl Fn(&mut World)) -> World {
    let mut world = World::new(settings());
    world.run(3_000);
    world.kill(PRIMARY);
    world.fake(PRIMARY).pong = "LOADING Redis is loading the dataset in memory";
    world.fake(PRIMARY).extra = "loading:1\r\n".to_owned();
    change(&mut world);
    replace(&mut world, PRIMARY, None);
    world.run(3_000);
    world
}

#[test]
fn a_primary_that_loads_for_long_is_down_only_by_its_reboot_period() {
    for (period, is_down) in [("0", false), ("1000", true)] {
        let world = restart_and_load(|world| {
            world.ask(&["SENTINEL", "SET", "mymaster", "master-reboot-down-after-period", period]);
        });
        assert_eq!(world.saw("+sdown master"), is_down);
    }
}

/// If a replica was restarted too, its data may be older than what the primary loads.
#[test]
fn a_primary_that_loads_is_waited_for_if_no_replica_has_the_data() {
    let world = restart_and_load(|world| {
        for port in [REPLICA_A, REPLICA_B] {
            world.kill(port);
            world.fake(port).run_id = id('7');
            world.fake(port).linked = false;
            world.revive(port);
        }
    });
    assert!(!world.saw("+sdown master"), "{:#?}", world.events);
}
