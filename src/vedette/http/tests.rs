use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use prometheus::Registry;
use tokio::sync::mpsc;

use super::*;
use crate::daemon::ClientStats;
use crate::metrics::{Metrics, Snapshot};
use crate::types::view::View;

/// The admin port. The test's thread takes the place of the event loop.
struct Port {
    addr: SocketAddr,
    asked: mpsc::Receiver<Query>,
}

fn open() -> Port {
    let bound = Bound::open("127.0.0.1:0").unwrap();
    let addr = bound.addr();
    let (ask, asked) = mpsc::channel(WAITING);
    let hub = Hub::new(tokio::sync::watch::Sender::new(0).subscribe());
    let exposition = Metrics::new(Registry::new()).unwrap().exposition();
    let state = routes::State::new(ask, exposition, hub, Access::default());
    bound.ports.into_iter().next().unwrap().serve(routes::router(state)).unwrap();
    Port { addr, asked }
}

impl Port {
    fn get(&self, target: &str) -> std::thread::JoinHandle<(u16, String)> {
        let (addr, request) =
            (self.addr, format!("GET {target} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"));
        std::thread::spawn(move || {
            let mut stream = TcpStream::connect(addr).unwrap();
            stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
            stream.write_all(request.as_bytes()).unwrap();
            let mut text = String::new();
            stream.read_to_string(&mut text).unwrap();
            let status = text.split(' ').nth(1).unwrap().parse().unwrap();
            (status, text.split_once("\r\n\r\n").unwrap().1.to_owned())
        })
    }

    fn answer(&mut self, ready: bool) {
        match self.asked.blocking_recv().unwrap() {
            Query::Live(answer) => answer.send(()).unwrap(),
            Query::Ready(answer) => answer.send(ready).unwrap(),
            Query::Snapshot(answer) => answer.send(Box::new(snapshot(ready))).unwrap(),
            Query::Explain(_, answer) => answer.send(Vec::new()).unwrap(),
            Query::Verdicts(_, answer) => answer.send(Vec::new()).unwrap(),
            Query::Names(answer) | Query::Changed(answer) => answer.send(Vec::new()).unwrap(),
            Query::Details(_, answer) => answer.send(None).unwrap(),
            Query::History(_, answer) => answer.send(Vec::new()).unwrap(),
            Query::HistoryProblem(_, answer) => answer.send(None).unwrap(),
            Query::Command { answer, .. } => answer.send(Reply::OK).unwrap(),
        }
    }

    /// Answers with a state of `size` bytes.
    fn answer_long(&mut self, size: usize) {
        let Query::Snapshot(answer) = self.asked.blocking_recv().unwrap() else { panic!("no snapshot") };
        let mut snapshot = snapshot(true);
        snapshot.view.my_id = "x".repeat(size);
        answer.send(Box::new(snapshot)).unwrap();
    }

    /// The status of a response that may or may not query the event loop.
    fn get_now(&mut self, target: &str) -> u16 {
        let getting = self.get(target);
        while !getting.is_finished() {
            if let Ok(Query::Snapshot(answer)) = self.asked.try_recv() {
                let _ = answer.send(Box::new(snapshot(true)));
            }
            std::thread::sleep(Duration::from_millis(5));
        }
        getting.join().unwrap().0
    }

    fn exchange(&mut self, target: &str, ready: bool) -> (u16, String) {
        let getting = self.get(target);
        self.answer(ready);
        getting.join().unwrap()
    }
}

fn snapshot(ready: bool) -> Snapshot {
    Snapshot {
        view: View {
            my_id: "0123".to_owned(),
            current_epoch: 4,
            tilt: false,
            tilt_since_ms: None,
            running_scripts: 0,
            queued_scripts: 0,
            next_deadline_in_ms: Some(5),
            next_deadline_why: Some("ping"),
            groups: vec![],
        },
        simulate_failure_flags: 0,
        clients: ClientStats::default(),
        ready,
        history_waiting: 0,
    }
}

#[test]
fn each_path_has_its_response() {
    let mut port = open();
    assert_eq!(port.exchange("/live", false), (200, "live\n".to_owned()));
    assert_eq!(port.exchange("/ready", true), (200, "ready\n".to_owned()));
    assert_eq!(
        port.exchange("/ready", false),
        (503, "not ready: the daemon has not saved its state yet\n".to_owned())
    );
    let (status, metrics) = port.exchange("/metrics", true);
    assert_eq!(status, 200);
    assert!(metrics.contains("\nredis_sentinel_masters 0\n"), "{metrics}");
    let (status, state) = port.exchange("/state", true);
    let state: serde_json::Value = serde_json::from_str(&state).unwrap();
    assert_eq!(
        (status, state["my_id"].as_str(), state["next_deadline_why"].as_str()),
        (200, Some("0123"), Some("ping"))
    );
    assert_eq!(port.get("/nothing").join().unwrap().0, 404);
}

#[test]
fn requests_fail_while_the_event_loop_hangs() {
    let port = open();
    let all: Vec<_> = ["/live", "/ready", "/metrics", "/state", "/primary?group=a&node=b:1"]
        .map(|target| port.get(target))
        .into();
    for getting in all {
        assert_eq!(
            getting.join().unwrap(),
            (503, "the daemon's event loop did not answer within 2 seconds\n".to_owned())
        );
    }
}

#[test]
fn a_health_check_is_answered_despite_many_slow_connections() {
    let mut port = open();
    let slow = |_| {
        let mut stream = TcpStream::connect(port.addr).unwrap();
        stream.write_all(b"GET /live HTTP/1.1\r\nX").unwrap();
        stream
    };
    let mut slow: Vec<_> = (0..300).map(slow).collect();
    assert_eq!(port.exchange("/live", true).0, 200);
    // The first ones were closed.
    slow[0].set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    assert!(matches!(slow[0].read(&mut [0; 8]), Ok(0) | Err(_)));
    assert_eq!(port.exchange("/ready", true).0, 200);
}

#[test]
fn the_length_of_requests_is_limited() {
    let port = open();
    let mut stream = TcpStream::connect(port.addr).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    let long = [b"GET /live HTTP/1.1\r\nX: ".to_vec(), vec![b'x'; 20_000]].concat();
    let _ = stream.write_all(&long);
    let mut rest = Vec::new();
    // The connection may also be reset.
    let _ = stream.read_to_end(&mut rest);
    assert!(!rest.starts_with(b"HTTP/1.1 200"));
}

#[test]
fn the_number_of_long_responses_is_limited() {
    let mut port = open();
    let mut lazy = Vec::new();
    for _ in 0..4 {
        let mut stream = TcpStream::connect(port.addr).unwrap();
        // The response is longer than the system's buffers.
        stream.write_all("GET /state HTTP/1.1\r\nHost: x\r\n\r\n".as_bytes()).unwrap();
        port.answer_long(16 << 20);
        lazy.push(stream);
    }
    assert_eq!(port.get("/state").join().unwrap().0, 503);
    assert_eq!(port.exchange("/live", true).0, 200);
    drop(lazy);
    while port.get_now("/state") != 200 {}
}

#[test]
fn the_error_names_a_port_in_use() {
    let first = Bound::open("127.0.0.1:0").unwrap();
    let error = Bound::open(&first.addr().to_string()).unwrap_err().to_string();
    assert!(error.contains(&first.addr().to_string()) && error.contains("Address already in use"), "{error}");
}
