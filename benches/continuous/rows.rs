//! The measurements.

use std::fmt::Write as _;
use std::time::{Duration, Instant};
use std::{fs, thread};

use crate::Figure;
use crate::common::probe::cpu;
use crate::common::sheet::median;
use crate::lab::{Lab, now_ms, server};
use crate::support::churn::{Churn, Point};
use crate::support::group::NAME;
use crate::support::{Client, Group, Node, Value, eventually, poll};

const KEYS: u64 = 100_000;
const REPLAY_ROUNDS: usize = 5;
const LOSS_ROUNDS: u32 = 8;

/// Kills the primary twice and then requests a switchover, in turn. Restores a point of each primary.
pub(crate) fn failovers(lab: &Lab, count: usize) -> Vec<Figure> {
    let mut group = lab.group();
    let _follower = lab.follow_group(&group, "--interval 1s");
    let (churn, mut points) = (Churn::in_group(&group), Vec::new());
    for round in 0..=count {
        let port = group.primary_port();
        points.push(churn.point(group.node(port)));
        // A failover may lose a point that no replica has.
        group.node(port).write_replicated("round", &round.to_string(), 2);
        if round < count {
            eprintln!("failover {} of {count}", round + 1);
            if round % 3 == 2 {
                switch_over(&group, port);
            } else {
                group.fail_over();
            }
        }
    }
    drop(churn);
    lab.wait_until_stored();
    drop(group);

    let is_equal = |point: &Point| match lab.restore(&format!("--position {}", point.position)) {
        Ok(()) => Point::of(&lab.serve()).content == point.content,
        Err(output) => {
            eprintln!("{}", String::from_utf8_lossy(&output.stderr));
            false
        }
    };
    let different = Vec::from_iter((0..points.len()).filter(|index| !is_equal(&points[*index])));
    let listed = lab.listed();
    let (restorable, snapshots) = (&listed["restorable"], listed["snapshots"].as_array().unwrap().len());
    let gaps = restorable["gap_count"].as_f64().unwrap();
    if gaps > 0.0 || !different.is_empty() {
        eprintln!("{}\n{restorable}\nThese points differ: {different:?}", lab.log());
    }
    let name = format!("{count} failovers under writes");
    vec![
        Figure {
            name: format!("{name}: gaps"),
            detail: format!(
                "failovers in the store: {}; snapshots: {snapshots}",
                restorable["failover_count"]
            ),
            result: gaps,
            limit: 0.0,
        },
        Figure {
            name: format!("{name}: restores that differ"),
            detail: format!("{} restores", points.len()),
            result: different.len() as f64,
            limit: 0.0,
        },
    ]
}

fn switch_over(group: &Group, old: u16) {
    poll("the switchover begins", || match group.sentinels[0].call(&["SENTINEL", "FAILOVER", NAME]) {
        Value::Error(text) => Err(text),
        _ => Ok(()),
    });
    group.wait_for_replicas(group.wait_for_switch_from(old));
    group.wait_until_settled();
}

/// Sets sessions of about 150 bytes in one pipeline.
fn write_sessions(client: &mut Client, numbers: std::ops::Range<u64>) {
    let mut request = String::new();
    for number in numbers.clone() {
        let (key, token) = (format!("session:{}", number * 7919 % KEYS), rand::random::<u128>());
        let value = format!(
            r#"{{"id":{number},"token":"{token:x}","basket":[{},{}],"language":"en-GB","client":"shop-app/4.2 (Android 15)"}}"#,
            number * 13 % 99991,
            number * 17 % 99989,
        );
        write!(request, "*3\r\n$3\r\nSET\r\n${}\r\n{key}\r\n${}\r\n{value}\r\n", key.len(), value.len())
            .unwrap();
    }
    client.send_bytes(request.as_bytes()).unwrap();
    numbers.for_each(|_| assert!(!client.read().unwrap().is_error()));
}

/// Compares the follower with the replica that it doesn't read from.
pub(crate) fn cost(lab: &Lab, rate: u64, seconds: u64) -> Vec<Figure> {
    let mut group = lab.group();
    let follower = lab.follow_group(&group, "");
    let is_alone = |node: &&mut Node| node.info("connected_slaves") == "0";
    let pids = [follower.pid(), group.nodes.iter_mut().find(is_alone).unwrap().process().pid()];
    let (mut client, mut written) = (group.nodes[0].connect().unwrap(), 0);
    let (before, start) = (pids.map(cpu), Instant::now());
    while start.elapsed().as_secs() < seconds {
        let due = ((start.elapsed().as_secs_f64() * rate as f64) as u64).min(written + 1000);
        write_sessions(&mut client, written..due);
        written = due;
        thread::sleep(Duration::from_millis(1));
    }
    let [own, peer] = [0, 1].map(|index| cpu(pids[index]) - before[index]);
    lab.wait_until_stored();
    assert_eq!(lab.listed()["restorable"]["gap_count"], 0, "{}", lab.log());
    let status = fs::read_to_string(format!("/proc/{}/status", pids[0])).unwrap();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix("kB")).unwrap();
    let name = format!("`follow` at {} writes per second", written / seconds);
    vec![
        Figure {
            name: format!("{name}: CPU time against a replica's"),
            detail: format!("{own:.2} s and {peer:.2} s in {seconds} s"),
            result: own / peer,
            limit: 0.25,
        },
        Figure {
            name: format!("{name}: peak memory in MiB"),
            detail: String::new(),
            result: peak.trim().parse::<f64>().unwrap() / 1024.0,
            limit: 64.0,
        },
    ]
}

/// The time of the whole command, which also writes the RDB file, against a server's start with its AOF.
pub(crate) fn replay(lab: &Lab, writes: u64) -> Vec<Figure> {
    let mut node = server(&["appendonly yes", "auto-aof-rewrite-percentage 0", "repl-backlog-size 2gb"]);
    let follower = lab.follow(&format!("--node 127.0.0.1:{}", node.port()));
    let mut client = node.connect().unwrap();
    (0..writes).step_by(1000).for_each(|first| write_sessions(&mut client, first..writes.min(first + 1000)));
    lab.wait_until_stored();
    drop(follower);
    assert_eq!(lab.listed()["snapshots"].as_array().unwrap().len(), 1, "{}", lab.log());
    eventually("the follower is gone", || node.info("connected_slaves") == "0");
    let digest = node.call(&["DEBUG", "DIGEST"]);

    let (mut own, mut peer) = (Vec::new(), Vec::new());
    for _ in 0..REPLAY_ROUNDS {
        node.shut_down();
        let start = Instant::now();
        lab.restore("").unwrap();
        own.push(start.elapsed().as_secs_f64());
        assert_eq!(lab.serve().call(&["DEBUG", "DIGEST"]), digest);

        let start = Instant::now();
        node.launch();
        while node.info("loading") != "0" {
            assert_eq!(node.process().ended(), None);
            thread::sleep(Duration::from_millis(10));
        }
        peer.push(start.elapsed().as_secs_f64());
        assert_eq!(node.call(&["DEBUG", "DIGEST"]), digest);
    }
    vec![Figure {
        name: format!("`restore --into` with {writes} writes, against loading them from an AOF"),
        detail: format!("{:.2} s and {:.2} s", median(&own), median(&peer)),
        result: median(&Vec::from_iter(own.iter().zip(&peer).map(|(own, peer)| own / peer))),
        limit: 1.2,
    }]
}

/// Kills the follower and all servers, at moments that are spread over the interval.
pub(crate) fn loss(new_lab: impl Fn() -> Lab, interval: u32) -> Vec<Figure> {
    let lost = Vec::from_iter((1..=LOSS_ROUNDS).map(|round| {
        let lab = new_lab();
        let mut group = lab.group();
        let churn = Churn::in_group(&group);
        churn.wait_for_writes();
        let mut follower = lab.follow_group(&group, &format!("--interval {interval}s"));
        // A segment has just been stored. The last round ends shortly before the next one.
        thread::sleep(Duration::from_secs(interval.into()).mul_f64(0.97) * round / LOSS_ROUNDS);
        let killed_ms = now_ms();
        follower.kill();
        group.nodes.iter_mut().for_each(Node::kill);
        drop((churn, group));
        lab.restore("").unwrap();
        let last_write_ms: i64 = lab.serve().call(&["GET", "clock"]).text().parse().unwrap();
        (killed_ms - last_write_ms) as f64 / 1000.0
    }));
    vec![Figure {
        name: format!("seconds of writes lost with the group and the follower, at `--interval {interval}s`"),
        detail: format!("the worst of {LOSS_ROUNDS} rounds; median {:.2} s", median(&lost)),
        result: lost.into_iter().fold(0.0, f64::max),
        limit: interval.into(),
    }]
}
