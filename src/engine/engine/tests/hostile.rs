//! Excessive and malformed input: each table has a limit, and the configuration file stays valid.

use super::*;
use crate::engine::state::group::MAX_PEERS;
use crate::engine::votes::hello::MAX_DAEMONS;
use crate::protocol::info::MAX_REPLICAS;
use crate::types::machine::Machine;

impl World {
    /// Delivers `info` as the primary's next reply to INFO.
    pub(super) fn primary_sends_info(&mut self, info: &str) {
        let conn = *self.conns.iter().find(|(_, (port, sub))| *port == PRIMARY && !*sub).unwrap().0;
        let group = *self.engine.state.groups.keys().next().unwrap();
        let link = self.engine.state.groups[&group].primary.link;
        let command = self.engine.state.shared.links.get_mut(link).unwrap().command.as_mut().unwrap();
        command.pending.push_front(Tag::Info(self.now));
        self.handle(Input::Frame { conn, reply: Reply::bulk(info.to_owned()) });
    }

    fn replicas(&self) -> Vec<HostPort> {
        self.engine.snapshot().groups[0].known_replicas.clone()
    }
}

#[test]
fn the_number_of_daemons_in_a_group_is_limited() {
    let mut world = World::new(settings());
    world.unknown_daemons_answer = true;
    for number in 0..MAX_PEERS + 100 {
        let (port, id) = (1000 + number % 1000, format!("{number:040x}"));
        world.receive_hello(&format!(
            "10.0.{}.{},{port},{id},0,mymaster,127.0.0.1,{PRIMARY},0",
            number / 200,
            number % 200
        ));
    }
    assert_eq!(world.engine.snapshot().groups[0].known_sentinels.len(), MAX_PEERS);
    world.receive_hello(&format!("10.9.9.9,1,{},5,mymaster,127.0.0.1,{PRIMARY},0", id('f')));
    assert!(!world.saw("+new-epoch"));
    // Known daemons stay, and their hellos still count.
    world.fake(REPLICA_A).follows = None;
    world.run(10);
    world.receive_hello(&format!("127.0.0.1,{PEER_A},{},0,mymaster,127.0.0.1,{REPLICA_A},7", id('b')));
    world.run(1_000);
    assert!(world.saw("+switch-master"));
}

#[test]
fn the_number_of_daemons_in_all_groups_is_limited() {
    let mut many = settings();
    let first = many.groups[0].clone();
    for number in 1..=MAX_DAEMONS / MAX_PEERS {
        many.groups.push(GroupSettings { name: format!("g{number}").into(), ..first.clone() });
    }
    let names: Vec<String> = many.groups.iter().map(|group| group.name.as_str().to_owned()).collect();
    let mut world = World::new(many);
    world.unknown_daemons_answer = true;
    for (at, name) in names.iter().enumerate() {
        for number in 0..MAX_PEERS {
            let (id, host) = (format!("{at:020x}{number:020x}"), format!("10.{at}.0.{}", number % 256));
            world.receive_hello(&format!("{host},1,{id},0,{name},127.0.0.1,{PRIMARY},0"));
        }
    }
    assert_eq!(world.engine.state.shared.peer_links.len(), MAX_DAEMONS);
    // A daemon that is known already can be added to another group.
    let known = format!("{:020x}{:020x}", 0, 1);
    let last = world.engine.state.groups.values().last().unwrap();
    assert!(last.peers.len() < MAX_PEERS);
    let name = last.name.clone();
    world.receive_hello(&format!("10.0.0.1,1,{known},0,{name},127.0.0.1,{PRIMARY},0"));
    assert!(world.engine.state.groups.values().last().unwrap().peers.contains(&known));
}

#[test]
fn a_hello_with_an_impossible_address_is_ignored() {
    let mut world = World::new(settings());
    for primary in ["127.0.0.1,0", "0.0.0.0,6379", "::,6379", "224.0.0.1,6379", "nowhere,6379", ",6379"] {
        world.receive_hello(&format!("127.0.0.1,{PEER_A},{},0,mymaster,{primary},7", id('b')));
    }
    let saved = &world.engine.snapshot().groups[0];
    assert_eq!((saved.primary.port, saved.config_epoch), (PRIMARY, 0));
}

#[test]
fn votes_are_given_to_valid_and_known_ids_only() {
    let mut world = World::new(settings());
    let words = |candidate| ["sentinel", "is-master-down-by-addr", "127.0.0.1", "6379", "3", candidate];
    let long = "x".repeat(65);
    for candidate in ["", "a b", "a\nb", "\u{e9}", &long] {
        assert_eq!(world.ask(&words(candidate)), opinion(false, "*", 0), "{candidate:?}");
    }
    assert_eq!(world.ask(&words("x")), opinion(false, "*", 0), "an unknown daemon");
    let peer = id('b');
    assert_eq!(world.ask(&words(&peer)), opinion(false, &peer, 3));
}

#[test]
fn the_number_of_replicas_is_limited() {
    let mut world = World::new(settings());
    let mut info = "role:master\r\n".to_owned();
    for number in 0..2 * MAX_REPLICAS {
        info +=
            &format!("slave{number}:ip=10.1.{}.{},port=6379,state=online\r\n", number / 200, number % 200);
    }
    world.primary_sends_info(&info);
    assert_eq!(world.replicas().len(), MAX_REPLICAS);
    // With this many replicas, the group is not evaluated for each of their messages.
    let group = *world.engine.state.groups.keys().next().unwrap();
    world.now = world.now + Duration::from_secs(1);
    world.handle(Input::Timer { complete_until: world.now });
    let before = world.engine.state.groups[&group].stepped_at;
    world.now = world.now + Duration::from_millis(1);
    world.receive_hello(&format!("127.0.0.1,{PEER_A},{},0,mymaster,127.0.0.1,{PRIMARY},0", id('b')));
    assert_eq!(world.engine.state.groups[&group].stepped_at, before);
    world.run(1000);
    assert_ne!(world.engine.state.groups[&group].stepped_at, before);
}

#[test]
fn a_primary_that_lists_itself_does_not_become_a_replica() {
    let mut world = World::new(settings());
    world.primary_sends_info(&format!("role:master\r\nslave0:ip=127.0.0.1,port={PRIMARY},state=online\r\n"));
    assert_eq!(world.replicas().len(), 2);
    world.run(30_000);
    assert!(!world.saw("+convert-to-slave"), "{:?}", world.events);
}

#[test]
fn a_replica_address_that_leads_to_the_primary_is_not_reconfigured() {
    let mut world = World::new(settings());
    let same = world.fake(PRIMARY).run_id.clone();
    world.fake(REPLICA_A).follows = None;
    world.fake(REPLICA_A).run_id = same;
    world.run(60_000);
    assert!(!world.saw("+convert-to-slave"), "{:?}", world.events);
    // Another process at that address is reconfigured.
    world.fake(REPLICA_A).run_id = id('d');
    world.run(60_000);
    assert!(world.saw("+convert-to-slave"), "{:?}", world.events);
}

#[test]
fn a_long_info_is_evaluated_but_not_stored() {
    let mut world = World::new(settings());
    let info = format!("role:master\r\nslave0:ip=127.0.0.9,port=1,state=online\r\n#{}", "x".repeat(200_000));
    world.primary_sends_info(&info);
    assert_eq!(world.replicas().len(), 3);
    let Reply::Array(rows) = world.ask(&["sentinel", "info-cache", "mymaster"]) else { panic!("no rows") };
    let Reply::Array(nodes) = &rows[1] else { panic!("no nodes") };
    assert_eq!(nodes[0].elements().unwrap()[1], Reply::Nil);
}

#[test]
fn two_names_of_one_replica_are_saved_as_one() {
    let mut named = settings();
    named.resolve_hostnames = true;
    let host = |host: &str| HostPort { host: host.to_owned(), port: REPLICA_A };
    named.groups[0].known_replicas = vec![host("one"), host("two")];
    let mut world = World::new(named);
    assert_eq!(world.replicas().len(), 2);
    for number in 1..=2 {
        let ip = Some([127, 0, 0, 1].into());
        world.handle(Input::Resolved { id: ResolveId(number), ip });
    }
    assert_eq!(world.replicas(), [host("127.0.0.1")]);
}

#[test]
fn a_name_is_not_saved_when_names_are_forbidden() {
    let mut named = settings();
    named.resolve_hostnames = true;
    named.groups[0].known_replicas.push(HostPort { host: "nowhere".to_owned(), port: 1 });
    named.groups[0].known_sentinels[0].addr.host = "nowhere".to_owned();
    let mut world = World::new(named);
    assert_eq!(world.replicas().len(), 3);
    assert_eq!(world.ask(&["sentinel", "config", "set", "resolve-hostnames", "no"]), Reply::OK);
    assert_eq!(world.replicas().len(), 2);
    assert_eq!(world.engine.snapshot().groups[0].known_sentinels.len(), 1);
}
