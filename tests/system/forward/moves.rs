//! Connections that block, subscribe, scan, watch or send long pipelines, through planned switchovers.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::net::TcpStream;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use super::{after, begin_switchover, holding, last_words, patient, switch_over, unmoved};
use crate::support::group::NAME;
use crate::support::node::{newest_redis, newest_valkey};
use crate::support::{Client, Forwarder, Group, Login, Node, Program, Spec, Value, eventually};

/// Each receives one number for each command of the producer.
const RECEIVERS: [(&str, &str); 7] = [
    ("SELECT 0", "BRPOP list 0"),
    ("HELLO 3", "BZPOPMIN sorted 300"),
    (
        "XGROUP CREATE stream workers 0 MKSTREAM",
        "XREADGROUP GROUP workers w COUNT 1 BLOCK 300000 STREAMS stream >",
    ),
    ("SUBSCRIBE news", ""),
    ("HELLO 3, PSUBSCRIBE ne*", ""),
    ("SSUBSCRIBE shard", ""),
    ("SELECT 0", "BLMOVE source done RIGHT LEFT 0"),
];

/// The last word of a reply.
fn last_number(reply: &Value) -> u64 {
    match reply {
        Value::Array(items) | Value::Push(items) => last_number(items.last().unwrap()),
        word => word.text().parse().unwrap_or_else(|_| panic!("{word:?}")),
    }
}

/// Workers and subscribers get each number once and in order, while `switch` runs. The last one is 0.
pub(crate) fn pass_numbers(connect: &dyn Fn() -> Client, switch: impl FnOnce()) {
    let (mut producer, stop) = (connect(), AtomicBool::new(false));
    let receivers = RECEIVERS.map(|(setup, command)| (after(connect(), setup), command));
    let mut produce = |number: u64, score: u64| {
        let commands = format!(
            "LPUSH list {number}\r\nZADD sorted {score} {number}\r\nXADD stream * n {number}\r\nPUBLISH news {number}\r\n\
             SPUBLISH shard {number}\r\nLPUSH source {number}\r\n"
        );
        producer.send_bytes(commands.as_bytes()).unwrap();
        (0..6).for_each(|_| assert!(!producer.read().unwrap().is_error()));
    };
    thread::scope(|scope| {
        let receivers = receivers.map(|(mut client, command)| {
            scope.spawn(move || {
                let words: Vec<&str> = command.split_whitespace().collect();
                let next = || {
                    let reply = if words.is_empty() { client.read().unwrap() } else { client.call(&words) };
                    // The score follows the member.
                    last_number(if command.starts_with("BZ") { &reply.items()[1] } else { &reply })
                };
                std::iter::repeat_with(next).take_while(|number| *number != 0).collect::<Vec<_>>()
            })
        });
        let producing = scope.spawn(|| {
            let mut count = 0;
            while !stop.load(Ordering::Relaxed) {
                count += 1;
                produce(count, count);
                thread::sleep(Duration::from_millis(3));
            }
            produce(0, count + 1);
            count
        });
        let switched = catch_unwind(AssertUnwindSafe(switch));
        stop.store(true, Ordering::Relaxed);
        let count = producing.join().unwrap();
        switched.unwrap();
        for (receiver, kind) in receivers.into_iter().zip(RECEIVERS) {
            assert!(receiver.join().unwrap().into_iter().eq(1..=count), "{kind:?}");
        }
    });
}

pub(super) fn pass_numbers_through_switchovers(group: &Group, forwarders: &[&Forwarder]) {
    let next = std::cell::Cell::new(0);
    let connect = || forwarders[next.replace(next.get() + 1) % forwarders.len()].connect();
    let mut late = connect();
    late.send(&["XREAD", "BLOCK", "0", "STREAMS", "events", "$"]).unwrap();
    pass_numbers(&connect, || {
        for _ in 0..3 {
            group.wait_until_settled();
            switch_over(group);
        }
    });
    connect().call(&["XADD", "events", "*", "n", "7"]);
    assert_eq!(last_number(&late.read().unwrap()), 7);
}

#[test]
fn workers_and_subscribers_of_two_forwarders_notice_no_switchover_of_redis() {
    let group = Spec { server: newest_redis(), ..patient() }.start();
    pass_numbers_through_switchovers(&group, &[&holding(&group, &[]), &holding(&group, &[])]);
}

#[test]
fn workers_and_subscribers_notice_no_switchover_of_valkey_also_without_the_right_to_unblock() {
    let mut spec = Spec { server: newest_valkey(), ..patient() };
    spec.node_lines.push("user forwarder on >secret +role +info +command".to_owned());
    let mut group = spec.start();
    group.spec.node_login = Login::user("forwarder", "secret");
    let forwarder = holding(&group, &[]);
    pass_numbers_through_switchovers(&group, &[&forwarder]);
    forwarder.wait_for_log("Failed to end the blocked commands");

    let mut scripted = after(forwarder.connect(), "EVAL return 0");
    switch_over(&group);
    assert_eq!(last_words(&mut scripted), "");
    forwarder.wait_for(&unmoved("scripts"), 1);
}

#[test]
fn workers_and_subscribers_notice_no_switchover_by_the_last_release() {
    let group = Spec { programs: vec![Program::last_release(); 3], ..patient() }.start();
    pass_numbers_through_switchovers(&group, &[&holding(&group, &[])]);
}

#[test]
fn a_switchover_that_is_undone_leaves_workers_and_subscribers_where_they_are() {
    let mut group = patient().start();
    let forwarder = holding(&group, &[]);
    let (port, leader) = (forwarder.port(), &mut group.sentinels[2]);
    pass_numbers(&|| Client::connect("127.0.0.1", port).unwrap(), || {
        // Another forwarder asks for the second step, and never ends it.
        assert!(!leader.call(&["SENTINEL", "FORWARDER", NAME, "slow", "0"]).is_error());
        leader.ok(&["SENTINEL", "FAILOVER", NAME]);
        eventually("both nodes are still", || {
            let state = leader.call(&["SENTINEL", "FORWARDER", NAME, "slow", "1", "SUBSCRIBING"]);
            state.fields().contains_key("port")
        });
        let subscribed = |node: &Node| node.call(&["PUBSUB", "NUMSUB", "news"]).texts()[1] == "1";
        eventually("the forwarder subscribes at the candidate", || group.nodes[1..].iter().any(subscribed));
        leader.kill();
        group.nodes[0].call(&["CLIENT", "UNPAUSE"]);
        eventually("it has left the candidate", || !group.nodes[1..].iter().any(subscribed));
    });
}

#[test]
fn a_scan_misses_no_key_a_watch_becomes_a_conflict_and_a_long_pipeline_goes_on() {
    let group = patient().start();
    let forwarder = holding(&group, &[]);
    // The open WATCH can delay a hold by a part of this time.
    group.set_period("HOLD-WAIT", 5000);
    group.nodes[0].call(&["EVAL", "for i = 1, 2000 do redis.call('sadd', 'set', 'm' .. i) end", "0"]);
    let (mut found, mut cursor) = (BTreeSet::new(), "0".to_owned());
    let mut scan = |client: &mut Client| {
        let reply = client.call(&["SSCAN", "set", &cursor, "COUNT", "500"]);
        found.extend(reply.items()[1].texts());
        cursor = reply.items()[0].text();
        cursor != "0"
    };
    assert!(scan(&mut forwarder.connect()));
    let mut watcher = after(forwarder.connect(), "WATCH a");

    let mut writer = TcpStream::connect(("127.0.0.1", forwarder.port())).unwrap();
    let (mut reader, stop) = (Client::over(writer.try_clone().unwrap()).unwrap(), AtomicBool::new(false));
    thread::scope(|scope| {
        scope.spawn(|| {
            while !stop.load(Ordering::Relaxed) {
                writer.write_all(&b"INCR count\r\n".repeat(5000)).unwrap();
            }
            writer.write_all(b"PING\r\n").unwrap();
        });
        scope.spawn(|| {
            let replies =
                std::iter::repeat_with(|| reader.read().unwrap()).take_while(|reply| reply.text() != "PONG");
            replies.zip(1..).for_each(|(reply, count)| assert_eq!(reply, Value::Int(count)));
        });
        let old = begin_switchover(&group);
        let switched = catch_unwind(AssertUnwindSafe(|| group.wait_for_switch_from(old)));
        stop.store(true, Ordering::Relaxed);
        switched.unwrap();
    });

    let mut other = forwarder.connect();
    while scan(&mut other) {}
    assert_eq!(found.len(), 2000);
    watcher = after(watcher, "MULTI, INCR a");
    assert_eq!(watcher.raw(&["EXEC"]), b"*-1\r\n");
    assert_eq!(after(watcher, "WATCH a, MULTI, INCR a").call(&["EXEC"]).items(), [Value::Int(1)]);
}
