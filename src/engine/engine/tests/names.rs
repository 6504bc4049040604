//! Host names that have no address yet, and a `monitor` line that names a replica.

use super::*;

fn named() -> Settings {
    let mut settings = settings();
    settings.resolve_hostnames = true;
    settings.groups[0].known_replicas.clear();
    settings.groups[0].known_sentinels.clear();
    settings
}

fn listed(names: &[(&str, u16)]) -> String {
    let lines = names.iter().enumerate();
    let lines = lines.map(|(n, (host, port))| format!("slave{n}:ip={host},port={port},state=online\r\n"));
    format!("role:master\r\n{}", lines.collect::<String>())
}

impl World {
    /// Answers all open questions for a host name. There must be at least one.
    fn resolve(&mut self, host: &str, ip: Option<[u8; 4]>) {
        let questions = std::mem::take(&mut self.questions);
        let (about, rest): (Vec<_>, Vec<_>) = questions.into_iter().partition(|(_, name)| name == host);
        self.questions = rest;
        assert!(!about.is_empty(), "there is no question for {host}");
        for (id, _) in about {
            self.handle(Input::Resolved { id, ip: ip.map(IpAddr::from) });
        }
    }

    /// The daemon restarts with its first configuration file.
    fn restart(&mut self) {
        let node = Node { port: 26379, ..Node::default() };
        self.engine = Engine::new(named(), node, 1, Level::Notice, self.now);
        self.conns.clear();
        self.events.clear();
        let mut out = Vec::new();
        self.engine.start(self.now, &mut out);
        self.carry_out(out);
    }

    /// The names of the replicas, and of the other daemons.
    fn known(&self) -> (Vec<String>, Vec<String>) {
        let group = self.engine.state.groups.values().next().unwrap();
        (group.replicas.names().cloned().collect(), group.peers.names().cloned().collect())
    }
}

#[test]
fn a_name_is_resolved_each_second_until_it_has_an_address() {
    let mut settings = named();
    settings.groups[0].primary.host = "db".to_owned();
    let mut world = World::new(settings);
    let asked = ["sentinel", "get-master-addr-by-name", "mymaster"];
    for _ in 0..100 {
        world.resolve("db", None);
        world.run(1_000);
    }
    assert_eq!(world.ask(&asked), Reply::NilArray);
    assert_eq!(world.logs.iter().filter(|line| line.contains("'db'")).count(), 1, "{:?}", world.logs);
    world.resolve("db", Some([127, 0, 0, 1]));
    assert_eq!(world.ask(&asked).elements().unwrap()[0], Reply::bulk("127.0.0.1"));
    world.run(100);
    assert!(world.saw("-sdown master"), "{:?}", world.events);
    world.run(5_000);
    assert!(world.questions.is_empty(), "a name with a working address is not resolved again");
}

#[test]
fn the_name_of_a_node_that_is_down_is_resolved_again() {
    let mut settings = named();
    settings.groups[0].primary.host = "db".to_owned();
    let mut world = World::new(settings);
    world.resolve("db", Some([127, 0, 0, 1]));
    world.run(3_000);
    world.fake(PRIMARY).up = false;
    world.until("+sdown master");
    for _ in 0..3 {
        world.run(1_000);
        world.resolve("db", None);
    }
    world.run(30_000);
    // Its connections were closed meanwhile, and it returns with another address.
    world.revive(PRIMARY);
    world.resolve("db", Some([127, 0, 0, 2]));
    assert_eq!(world.engine.snapshot().groups[0].primary.host, "127.0.0.2");
    world.until("-sdown master");
}

#[test]
fn replicas_are_listed_before_their_names_have_an_address() {
    let mut settings = named();
    settings.groups[0].down_after = Duration::from_secs(5);
    let mut world = World::new(settings);
    world.primary_sends_info(&listed(&[("one", REPLICA_A), ("127.0.0.1", REPLICA_B)]));
    let hello = format!("peer,{PEER_A},{},0,mymaster,127.0.0.1,{PRIMARY},0", id('b'));
    world.receive_hello(&hello);
    // A daemon is listed after it has answered.
    assert_eq!(world.known(), (vec!["127.0.0.1:6381".to_owned(), "one:6380".to_owned()], vec![]));
    for host in ["one", "peer"] {
        world.resolve(host, None);
    }
    world.run(1_100);
    world.receive_hello(&hello);
    for host in ["one", "peer"] {
        world.resolve(host, Some([127, 0, 0, 1]));
    }
    assert_eq!(
        world.known().0,
        ["127.0.0.1:6380", "127.0.0.1:6381"],
        "as if the address had been known from the beginning"
    );
    assert_eq!(world.known().1, [id('b')]);
    assert!(world.connects[&REPLICA_A] > 0 && world.connects[&PEER_A] > 0);
}

#[test]
fn an_address_is_not_listed_twice() {
    let mut known = settings();
    known.resolve_hostnames = true;
    let mut world = World::new(known);
    let before = world.known();
    // These names may belong to the two replicas that are known.
    world.primary_sends_info(&listed(&[("one", REPLICA_A), ("two", REPLICA_B)]));
    world.receive_hello(&format!("peer,{PEER_A},{},0,mymaster,127.0.0.1,{PRIMARY},0", id('b')));
    assert_eq!(world.known(), before);
    world.resolve("one", Some([127, 0, 0, 1]));
    // This name has no address at first, so it is listed as another replica.
    world.resolve("two", None);
    world.primary_sends_info(&listed(&[("one", REPLICA_A), ("two", REPLICA_B)]));
    assert_eq!(world.known().0, ["127.0.0.1:6380", "127.0.0.1:6381", "two:6381"]);
    world.run(1_100);
    world.resolve("two", Some([127, 0, 0, 1]));
    assert_eq!(world.known(), before);
    // Another id at a known address, with another host name.
    world.run(100);
    world.receive_hello(&format!("other,{PEER_A},{},0,mymaster,127.0.0.1,{PRIMARY},0", id('d')));
    assert_eq!(world.known().1, [id('b'), id('c')]);
    world.resolve("other", Some([127, 0, 0, 1]));
    assert_eq!(world.known().1, [id('c'), id('d')]);
}

#[test]
fn a_host_name_is_logged_if_names_are_not_resolved() {
    let mut world = World::new(settings());
    for _ in 0..2 {
        world.primary_sends_info(&listed(&[("one", 1)]));
    }
    assert_eq!(
        world.logs.iter().filter(|line| line.contains("resolve-hostnames")).count(),
        1,
        "{:?}",
        world.logs
    );
}

#[test]
fn info_is_requested_each_second_until_replicas_are_linked() {
    let mut world = World::new(named());
    let infos = |world: &World| {
        let group = world.engine.state.groups.values().next().unwrap();
        group.primary.data().unwrap().info_sent_at.unwrap()
    };
    for _ in 0..10 {
        let before = infos(&world);
        world.run(1_100);
        assert!(infos(&world) > before);
    }
    world.run(60_000);
    let before = infos(&world);
    world.run(5_000);
    world.run(5_000);
    assert!(infos(&world).millis_since(before) >= 9_000, "in the end INFO is requested every 10 s");
}

/// The configured node is a replica, and its primary is a replica, too.
#[test]
fn the_primary_of_a_configured_replica_is_monitored_instead() {
    let mut world = World::new(named());
    world.fake(PRIMARY).follows = Some(REPLICA_A);
    world.fake(REPLICA_A).follows = Some(REPLICA_B);
    world.fake(REPLICA_B).follows = None;
    world.restart();
    world.run(10_000);
    assert!(world.saw("+switch-master mymaster 127.0.0.1 6379 127.0.0.1 6380"), "{:?}", world.events);
    assert!(world.saw("+switch-master mymaster 127.0.0.1 6380 127.0.0.1 6381"), "{:?}", world.events);
    assert!(
        world.logs.iter().any(|line| line.contains("is a replica of '127.0.0.1:6381'")),
        "{:?}",
        world.logs
    );
    assert_eq!(world.known().0, ["127.0.0.1:6379", "127.0.0.1:6380"]);
    world.run(60_000);
    assert!(!world.saw("+sdown"), "{:?}", world.events);
}

#[test]
fn two_replicas_of_each_other_cause_one_switch_only() {
    let mut world = World::new(named());
    world.fake(REPLICA_A).follows = Some(PRIMARY);
    world.fake(PRIMARY).follows = Some(REPLICA_A);
    world.restart();
    world.run(15_000);
    let switches = world.events.iter().filter(|line| line.starts_with("+switch-master")).count();
    assert_eq!(switches, 1, "{:?}", world.events);
}

#[test]
fn names_in_hellos_do_not_block_the_resolver() {
    let mut world = World::new(named());
    for number in 0..1_000 {
        let text = format!("h{number},1,{number:040x},0,mymaster,p{number},1,0");
        assert_eq!(world.ask(&["publish", "__sentinel__:hello", &text]), Reply::Int(1));
    }
    assert_eq!(world.questions.len(), 64);
    world.send_command(&["sentinel", "monitor", "other", "db", "6379", "1"]);
    world.resolve("db", Some([127, 0, 0, 1]));
}
