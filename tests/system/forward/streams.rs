//! Large values, long pipelines, slow clients, and the ends of connections.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpStream};

use rustix::process::Signal;

use super::bad_input::alone;
use super::{after, closed, last_words};
use crate::support::{Forwarder, Value, eventually};

#[test]
fn a_client_that_reads_nothing_costs_little_memory_and_stops_no_other() {
    let group = alone();
    let forwarder = Forwarder::start(&group, &[]);
    let mut other = after(forwarder.connect(), "PING");
    let before = forwarder.process.resident_kb();
    let mut slow = TcpStream::connect(("127.0.0.1", forwarder.port())).unwrap();
    let value = format!("$40000000\r\n{}\r\n", "v".repeat(40_000_000));
    // The second value passes although the reply to the first is stuck.
    slow.write_all(format!("*2\r\n$4\r\nECHO\r\n{value}").repeat(2).as_bytes()).unwrap();
    slow.write_all(&b"SELECT 0\r\n".repeat(100_000)).unwrap();
    slow.write_all(b"SET done 1\r\nQUIT\r\n").unwrap();
    eventually("the server has all commands", || other.call(&["EXISTS", "done"]) == Value::Int(1));
    assert!(forwarder.process.resident_kb() < before + 16_000);
    let mut replies = String::new();
    slow.read_to_string(&mut replies).unwrap();
    assert!(replies == value.repeat(2) + &"+OK\r\n".repeat(100_002));
}

#[test]
fn each_side_sees_the_other_one_end() {
    let group = alone();
    let (mut forwarder, server) = (Forwarder::start(&group, &["--max-clients=2"]), &group.nodes[0]);
    let mut half = TcpStream::connect(("127.0.0.1", forwarder.port())).unwrap();
    half.write_all(b"INCR a\r\nINCR").and_then(|()| half.shutdown(Shutdown::Write)).unwrap();
    assert_eq!(std::io::read_to_string(half).unwrap(), ":1\r\n");
    forwarder.wait_for("clients", 0);

    let (mut blocked, mut wrong) = (forwarder.connect(), forwarder.connect());
    assert_eq!(last_words(&mut forwarder.connect()), "-ERR max number of clients reached\r\n");
    forwarder.wait_for(&closed("too_many_clients"), 1);
    wrong.send_bytes(b"*1\r\n+PING\r\n").unwrap();
    assert!(last_words(&mut wrong).starts_with("-ERR Protocol error"));
    blocked.send(&["BLPOP", "jobs", "0"]).unwrap();
    eventually("the client is blocked", || server.info("blocked_clients") == "1");
    drop(blocked);
    eventually("no element can go to the closed connection", || server.info("blocked_clients") == "0");
    forwarder.wait_for("clients", 0);

    let mut killed = after(forwarder.connect(), "PING");
    server.call(&["CLIENT", "KILL", "TYPE", "normal"]);
    assert_eq!(last_words(&mut killed), "");

    let (text, page) =
        (forwarder.get("/metrics").unwrap(), include_str!("../../../docs/reference/metrics.md"));
    let names = text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next());
    let names: Vec<&str> = names.collect();
    assert_eq!(names.len(), page.matches("\n| `vedette_forward_").count());
    for word in names.into_iter().chain(text.split('"').skip(1).step_by(2)) {
        assert!(page.contains(&format!("`{word}`")), "{word} is not documented");
    }
    forwarder.process.signal(Signal::TERM);
    assert!(forwarder.process.wait().success());
}
