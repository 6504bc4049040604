//! Planned switchovers: SENTINEL FAILOVER while the primary works.

use std::collections::BTreeSet;
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use crate::support::group::NAME;
use crate::support::node::{VALKEY, redis_8_8};
use crate::support::{Client, Group, Login, Port, Program, Sentinel, Spec, Value, eventually, poll, rounds};

/// How a client finds the new primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ClientKind {
    /// It asks a Sentinel when its connection fails.
    Asks,
    /// It subscribes to `+switch-master`.
    Subscribes,
    /// It always connects to the first primary again.
    Stays,
}

/// The pause between two writes.
const PACE: Duration = Duration::from_micros(500);

/// What a client has recorded about its writes.
#[derive(Debug, Default)]
struct Account {
    acknowledged: Vec<u64>,
    last: Option<Instant>,
    longest: Duration,
}

/// A client that writes many times a second. Each value has its own key.
struct Load {
    client_kind: ClientKind,
    account: Arc<Mutex<Account>>,
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

impl Load {
    fn start(group: &Group, client_kind: ClientKind) -> Self {
        let sentinels: Vec<u16> = group.sentinels.iter().map(Sentinel::port).collect();
        let login = group.spec.node_login.clone();
        let place = Arc::new(Mutex::new(group.primary_port()));
        let account = Arc::new(Mutex::new(Account::default()));
        let stop = Arc::new(AtomicBool::new(false));
        let mut threads = Vec::new();
        if client_kind == ClientKind::Subscribes {
            let (place, stop, port) = (Arc::clone(&place), Arc::clone(&stop), sentinels[0]);
            threads.push(thread::spawn(move || follow_events(port, &place, &stop)));
        }
        let (mine, ended) = (Arc::clone(&account), Arc::clone(&stop));
        threads.push(thread::spawn(move || {
            let mut number = 0;
            while !ended.load(Ordering::SeqCst) {
                let port = *place.lock().unwrap();
                let stale = || *place.lock().unwrap() != port || ended.load(Ordering::SeqCst);
                // After any error the next round looks for the primary again.
                let _ = write(port, &login, client_kind, &mut number, &mine, stale);
                if client_kind == ClientKind::Asks
                    && let Some(port) = ask(&sentinels)
                {
                    *place.lock().unwrap() = port;
                }
                thread::sleep(Duration::from_millis(1));
            }
        }));
        Self { client_kind, account, stop, threads }
    }

    fn count(&self) -> usize {
        self.account.lock().unwrap().acknowledged.len()
    }

    /// Waits until 200 more writes are acknowledged.
    #[track_caller]
    fn wait_for_writes(&self) {
        let before = self.count();
        eventually("writes are acknowledged", || self.count() > before + 200);
    }

    /// The longest time without an acknowledgement since the last call.
    fn longest(&self) -> Duration {
        std::mem::take(&mut self.account.lock().unwrap().longest)
    }

    /// Ends the client. Returns the number of acknowledged writes that the primary lacks.
    fn lost(mut self, group: &Group, primary: u16) -> usize {
        self.stop.store(true, Ordering::SeqCst);
        for thread in self.threads.drain(..) {
            thread.join().unwrap();
        }
        let node = group.nodes.iter().find(|node| node.port() == primary).unwrap();
        let mut client = node.connect().unwrap();
        let acknowledged = std::mem::take(&mut self.account.lock().unwrap().acknowledged);
        assert!(!acknowledged.is_empty());
        let mut lost = 0;
        for some in acknowledged.chunks(500) {
            let keys: Vec<String> = some.iter().map(|number| key(self.client_kind, *number)).collect();
            let mut words = vec!["MGET"];
            words.extend(keys.iter().map(String::as_str));
            let reply = client.call(&words);
            lost += reply.items().iter().filter(|item| **item == Value::Null).count();
        }
        lost
    }
}

fn key(client_kind: ClientKind, number: u64) -> String {
    format!("{client_kind:?}:{number}")
}

fn write(
    port: u16,
    login: &Login,
    client_kind: ClientKind,
    number: &mut u64,
    account: &Mutex<Account>,
    stale: impl Fn() -> bool,
) -> io::Result<()> {
    let mut client = Client::connect("127.0.0.1", port)?.login(login)?;
    while !stale() {
        *number += 1;
        let reply = client.command(&["SET", &key(client_kind, *number), "x"])?;
        if reply.is_error() {
            return Err(io::Error::other(reply.text()));
        }
        let mut account = account.lock().unwrap();
        account.acknowledged.push(*number);
        let now = Instant::now();
        let gap = account.last.replace(now).map_or(Duration::ZERO, |last| now - last);
        account.longest = account.longest.max(gap);
        drop(account);
        thread::sleep(PACE);
    }
    Ok(())
}

fn ask(sentinels: &[u16]) -> Option<u16> {
    let mut client = sentinels.iter().find_map(|port| Client::connect("127.0.0.1", *port).ok())?;
    let reply = client.command(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME]).ok()?;
    reply.items().get(1)?.text().parse().ok()
}

/// Updates `place` when a Sentinel publishes `+switch-master`.
fn follow_events(sentinel: u16, place: &Mutex<u16>, stop: &AtomicBool) {
    let mut stream = TcpStream::connect(("127.0.0.1", sentinel)).unwrap();
    stream.set_read_timeout(Some(Duration::from_millis(100))).unwrap();
    stream.write_all(b"SUBSCRIBE +switch-master\r\n").unwrap();
    let mut text = String::new();
    let mut part = [0; 4096];
    while !stop.load(Ordering::SeqCst) {
        let Ok(size) = stream.read(&mut part) else { continue };
        text.push_str(&String::from_utf8_lossy(&part[..size]));
        while let Some(at) = text.find(&format!("{NAME} ")) {
            let Some(end) = text[at..].find("\r\n") else { break };
            let port = text[at..at + end].rsplit(' ').next().unwrap().parse().unwrap();
            *place.lock().unwrap() = port;
            text.drain(..at + end);
        }
    }
}

fn full_syncs(group: &Group) -> u64 {
    group.nodes.iter().map(|node| node.info("sync_full").parse::<u64>().unwrap()).sum()
}

/// Asks the first daemon for several switchovers while three kinds of clients write. No write may be
/// lost. Returns the longest pauses.
fn moves_without_loss(mut spec: Spec, times: usize) -> Vec<Duration> {
    spec.node_lines.push("repl-backlog-size 64mb".to_owned());
    // A busy machine must not undo a switchover. Its pause may last half of `down_after`.
    spec.down_after = Duration::from_secs(60);
    if spec.programs.iter().all(|program| *program == Program::subject()) {
        spec.head.push(format!("vedette switchover-pause-milliseconds {NAME} 30000"));
    }
    let group = spec.start();
    let loads =
        [ClientKind::Asks, ClientKind::Subscribes].map(|client_kind| Load::start(&group, client_kind));
    loads.iter().for_each(Load::wait_for_writes);
    wait_for_streams(&group);
    let copies = full_syncs(&group);
    let mut pauses = Vec::new();
    for _ in 0..times {
        let old = group.primary_port();
        let stays = Load::start(&group, ClientKind::Stays);
        stays.wait_for_writes();
        loads.iter().for_each(|load| {
            load.longest();
        });
        failover(&group);
        let new = group.wait_for_switch_from(old);
        loads.iter().for_each(Load::wait_for_writes);
        pauses.extend(loads.iter().map(Load::longest));
        group.wait_for_replicas(new);
        assert_eq!(stays.lost(&group, new), 0, "writes lost by the client 'Stays'");
        group.wait_until_settled();
    }
    let primary = group.primary_port();
    for load in loads {
        let client_kind = load.client_kind;
        assert_eq!(load.lost(&group, primary), 0, "lost by the client '{client_kind:?}'");
    }
    assert_eq!(full_syncs(&group), copies, "a replica needed a full synchronization");
    eprintln!("longest pauses of writers: {pauses:?}");
    pauses
}

/// Waits until every replica has received everything that the primary holds now. After a full synchronization
/// the replication stream starts up to a second later than the link is reported as up.
fn wait_for_streams(group: &Group) {
    let primary = group.nodes.iter().find(|node| node.info("role") == "master").unwrap();
    let sent: u64 = primary.info("master_repl_offset").parse().unwrap();
    for node in group.nodes.iter().filter(|node| node.port() != primary.port()) {
        eventually("the replica has received everything", || {
            node.info("slave_repl_offset").parse::<u64>().is_ok_and(|have| have >= sent)
        });
    }
}

/// Sends SENTINEL FAILOVER to the first daemon, until it is accepted. It is refused while another failover
/// runs or no replica qualifies.
fn failover(group: &Group) {
    poll("SENTINEL FAILOVER is accepted", || {
        let reply = group.sentinels[0].call(&["SENTINEL", "FAILOVER", NAME]);
        if reply == Value::Simple("OK".to_owned()) { Ok(()) } else { Err(reply) }
    });
}

#[test]
fn no_acknowledged_write_is_lost_and_no_full_synchronization_is_needed() {
    moves_without_loss(Spec::default(), 4 * rounds());
}

#[test]
fn switchovers_between_valkey_servers_lose_no_write() {
    moves_without_loss(Spec { server: VALKEY, ..Spec::default() }, 2 * rounds());
}

#[test]
fn switchovers_between_servers_of_redis_8_8_lose_no_write() {
    moves_without_loss(Spec { server: redis_8_8(), ..Spec::default() }, 2 * rounds());
}

#[test]
fn genuine_sentinels_follow_a_planned_switchover() {
    let programs = vec![Program::subject(), Program::genuine(), Program::genuine()];
    moves_without_loss(Spec { programs, ..Spec::default() }, 2 * rounds());
}

/// A proxy in front of a data node that can delay its replies.
struct SlowProxy {
    port: u16,
    late_ms: Arc<AtomicU64>,
    _port: Port,
}

impl SlowProxy {
    fn open(to: u16) -> Self {
        let reserved = Port::reserve();
        let port = reserved.number();
        let listener = TcpListener::bind(("127.0.0.1", port)).unwrap();
        let late_ms = Arc::new(AtomicU64::new(0));
        let late = Arc::clone(&late_ms);
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let server = TcpStream::connect(("127.0.0.1", to)).unwrap();
                let (client2, server2) = (client.try_clone().unwrap(), server.try_clone().unwrap());
                let late = Arc::clone(&late);
                thread::spawn(move || carry(client, server, &AtomicU64::new(0)));
                thread::spawn(move || carry(server2, client2, &late));
            }
        });
        Self { port, late_ms, _port: reserved }
    }
}

/// Forwards bytes until one side closes its connection. Each piece is delayed by `late_ms`.
fn carry(mut from: TcpStream, mut to: TcpStream, late_ms: &AtomicU64) {
    let mut part = vec![0; 1 << 20];
    while let Ok(size) = from.read(&mut part) {
        thread::sleep(Duration::from_millis(late_ms.load(Ordering::SeqCst)));
        if size == 0 || to.write_all(&part[..size]).is_err() {
            break;
        }
    }
    let _ = to.shutdown(std::net::Shutdown::Both);
}

/// A primary with one replica. The long `failover-timeout` keeps the daemons from
/// repairing what a test arranges.
fn pair() -> Spec {
    Spec {
        replicas: 1,
        down_after: Duration::from_secs(30),
        failover_timeout: Duration::from_secs(180),
        ..Spec::default()
    }
}

#[test]
fn a_switchover_is_undone_if_the_replica_does_not_catch_up() {
    let group = pair().start();
    let primary = group.primary_port();
    let proxy = SlowProxy::open(primary);
    group.nodes[1].call(&["REPLICAOF", "127.0.0.1", &proxy.port.to_string()]);
    eventually("the replica uses the proxy", || group.nodes[1].follows(proxy.port));
    let load = Load::start(&group, ClientKind::Asks);
    load.wait_for_writes();
    failover_with_slow_stream(&group, &proxy);
    eventually("the switchover is aborted", || {
        group.sentinels[0].log().contains("-failover-abort-master-timeout master mymaster")
    });
    load.wait_for_writes();
    assert_eq!(group.primary_port(), primary);
    assert_eq!(group.nodes[0].info("role"), "master");
    assert_eq!(group.nodes[1].info("role"), "slave");
    assert!(!group.sentinels[0].log().contains("+promoted-slave"));
    proxy.late_ms.store(0, Ordering::SeqCst);
    assert_eq!(load.lost(&group, primary), 0);
    // Now a switchover works.
    failover(&group);
    let new = group.wait_for_switch_from(primary);
    group.wait_for_replicas(new);
}

/// Sends SENTINEL FAILOVER as soon as the replica's link is up again. The replication
/// stream is slow from then on.
fn failover_with_slow_stream(group: &Group, proxy: &SlowProxy) {
    eventually("the daemon knows the replica's new address", || {
        group.sentinels[0].replica(NAME, group.nodes[1].port()).is_some_and(|row| {
            row["master-port"] == proxy.port.to_string() && row["master-link-status"] == "ok"
        })
    });
    // The delay is longer than the limit for pausing writes. It is shorter than the timeout of the check that the
    // replica receives the stream.
    proxy.late_ms.store(1_500, Ordering::SeqCst);
    // The other clients may not get to write before the pause.
    assert_eq!(group.nodes[0].call(&["SET", "late", "yes"]).text(), "OK");
    failover(group);
}

#[test]
fn writes_are_not_paused_for_a_frozen_replica() {
    let mut group = pair().start();
    let primary = group.primary_port();
    let load = Load::start(&group, ClientKind::Asks);
    load.wait_for_writes();
    group.nodes[1].pause();
    failover(&group);
    eventually("the switchover is aborted", || {
        group.sentinels[0].log().contains("-failover-abort-slave-timeout")
    });
    group.nodes[1].resume();
    load.wait_for_writes();
    assert_eq!(group.nodes[0].info("cmdstat_client|pause"), "");
    assert_eq!(group.primary_port(), primary);
    assert_eq!(load.lost(&group, primary), 0);
}

#[test]
fn a_switchover_works_without_the_client_pause_permission_and_warns_once() {
    let admin = Port::reserve();
    let lines = |lines: &[&str]| lines.iter().map(|line| (*line).to_owned()).collect();
    let group = Spec {
        programs: vec![Program::subject()],
        quorum: 1,
        head: vec![format!("vedette admin 127.0.0.1:{}", admin.number())],
        node_lines: lines(&[
            super::security::OLD,
            "user replica on >replicapass -@all +psync +replconf +ping",
            "user admin on >adminpass ~* &* +@all",
            "user default off",
            "masteruser replica",
            "masterauth replicapass",
        ]),
        group_lines: lines(&["auth-pass mymaster sentinelpass", "auth-user mymaster sentinel"]),
        node_login: Login::user("admin", "adminpass"),
        ..Spec::default()
    }
    .start();
    for _ in 0..2 {
        let old = group.primary_port();
        failover(&group);
        let new = group.wait_for_switch_from(old);
        group.wait_for_replicas(new);
        group.wait_until_settled();
    }
    let log = group.sentinels[0].log();
    assert_eq!(log.matches("lacks the right +client|pause").count(), 1, "{log}");
    let metrics = scrape(admin.number());
    assert!(
        metrics.contains("vedette_missing_right{master_name=\"mymaster\",right=\"client|pause\"} 1"),
        "{metrics}"
    );
    let manual = "vedette_failovers_total{reason=\"manual\",result=\"switched\"} 2";
    assert!(metrics.contains(manual), "{metrics}");
}

fn scrape(port: u16) -> String {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    write!(stream, "GET /metrics HTTP/1.0\r\nHost: x\r\n\r\n").unwrap();
    let mut text = String::new();
    stream.read_to_string(&mut text).unwrap();
    text
}

#[test]
fn the_group_recovers_if_the_daemon_ends_during_a_switchover() {
    for flag in ["crash-after-election", "crash-after-promotion"] {
        let mut group = Group::start();
        for sentinel in group.running() {
            // A primary that reports the role of a replica counts as down after two INFO periods.
            sentinel.ok(&["SENTINEL", "DEBUG", "info-period", "1000"]);
        }
        let load = Load::start(&group, ClientKind::Asks);
        load.wait_for_writes();
        let old = group.primary_port();
        wait_for_streams(&group);
        group.sentinels[0].ok(&["SENTINEL", "SIMULATE-FAILURE", flag]);
        failover(&group);
        group.sentinels[0].process().wait();
        group.sentinels[0].forget_process();
        if flag == "crash-after-election" {
            load.wait_for_writes();
            assert_eq!(group.primary_port(), old, "the primary must stay the same");
        } else {
            // The other daemons start a failover by themselves.
            group.wait_for_switch_from(old);
        }
        load.wait_for_writes();
        group.sentinels[0].restart();
        group.wait_until_settled();
        group.wait_for_replicas(group.primary_port());
    }
}

#[test]
fn the_group_recovers_if_the_daemon_ends_after_demoting_the_primary() {
    let mut group = Group::start();
    for sentinel in group.running() {
        sentinel.ok(&["SENTINEL", "DEBUG", "info-period", "1000"]);
    }
    let load = Load::start(&group, ClientKind::Asks);
    load.wait_for_writes();
    let old = group.primary_port();
    let (candidate, client) = (group.nodes[1].port().to_string(), group.node(old).connect());
    // Simulate a daemon that sends these commands and then crashes.
    let mut client = client.unwrap();
    client.call(&["CLIENT", "PAUSE", "60000", "WRITE"]);
    wait_for_streams(&group);
    client.call(&["SLAVEOF", "127.0.0.1", &candidate]);
    client.call(&["CLIENT", "UNPAUSE"]);
    drop(client);
    group.sentinels[0].kill();
    eventually("the primary regains its role", || group.node(old).info("role") == "master");
    load.wait_for_writes();
    group.wait_for_replicas(old);
    assert_eq!(load.lost(&group, old), 0);
}

#[test]
fn the_option_coordinated_of_valkey_9_is_accepted() {
    let mut group = Group::start();
    let old = group.primary_port();
    let first = &group.sentinels[0];
    let refused = |words: &[&str]| first.call(words).text();
    for options in [&["now"][..], &["COORDINATED", "now"]] {
        let words = [&["SENTINEL", "FAILOVER", NAME][..], options].concat();
        assert_eq!(refused(&words), "ERR Unknown failover option specified");
    }
    wait_for_streams(&group);
    first.ok(&["SENTINEL", "FAILOVER", NAME, "coordinated"]);
    let new = group.wait_for_switch_from(old);
    group.wait_for_replicas(new);
    let ports: BTreeSet<u16> = group.nodes.iter().map(|node| node.port()).collect();
    assert!(ports.contains(&new));
    group.node(new).pause();
    eventually("the primary is down", || {
        group.sentinels[0].master_field(NAME, "flags").contains("s_down")
            || group.sentinels[0].address(NAME).is_some_and(|(_, port)| port != new)
    });
    group.node(new).resume();
}
