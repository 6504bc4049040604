//! Measures the console: how fast its page is with 1,000 groups, and what it costs the daemon.
//!
//! Run it with `make bench-console`. docs/benchmarks.md has the results and the limits.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stdout, clippy::print_stderr)]
#![allow(clippy::disallowed_methods, clippy::wildcard_enum_match_arm)]

#[path = "../common/mod.rs"]
mod common;
#[path = "../../tests/support/mod.rs"]
mod support;

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, thread};

use common::fleet::{Fleet, local};
use common::probe::cpu;
use common::{Kind, ms, spread};
use support::sentinel::SentinelSpec;
use support::{Client, FakeFleet, Port, Sentinel, eventually, external};

const GROUPS: usize = 1000;
const PAGES: usize = 50;
/// How long CPU time is measured: two INFO periods.
const PERIOD: Duration = Duration::from_secs(20);
/// Queries for one measurement of their latency.
const QUERIES: usize = 5000;
/// Failovers with the console, and as many without it.
const FAILOVERS: usize = 15;

fn main() {
    many_groups();
    failovers();
}

fn many_groups() {
    let (nodes, admin) = (FakeFleet::start(GROUPS, 1), Port::reserve());
    let mut lines = nodes.lines(1, &[]);
    lines.push(admin_line(&admin));
    let mut daemon = Sentinel::start(&SentinelSpec { lines, ..SentinelSpec::default() });
    eventually("the daemon knows all replicas", || {
        daemon.call(&["INFO", "sentinel"]).text().matches("slaves=1").count() == GROUPS
    });
    // New groups are asked for INFO more often.
    thread::sleep(PERIOD);

    let idle = usage(&mut daemon);
    let pages: Vec<OpenPage> = (0..PAGES).map(|_| OpenPage::new(&admin)).collect();
    let open = usage(&mut daemon);
    println!("{PAGES} open pages: {:.1} % of one core, {:.1} MiB", open.0 - idle.0, open.1 - idle.1);
    drop(pages);

    let port = daemon.port();
    let alone = query_latency(port);
    let loaded = thread::scope(|scope| {
        let queries = scope.spawn(|| query_latency(port));
        for path in ["findings", "groups", "failovers"].iter().cycle().take_while(|_| !queries.is_finished())
        {
            io::copy(&mut get(&admin, path), &mut io::sink()).unwrap();
        }
        queries.join().unwrap()
    });
    println!("a query, median and 99th percentile: {alone:.2?} ms; while the API is read: {loaded:.2?} ms");

    let mut browser = Command::new("node");
    browser.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/benches/console/page.mjs"));
    browser.args([admin.number().to_string(), daemon.port().to_string(), GROUPS.to_string()]);
    assert!(browser.env("NODE_PATH", external("browser").join("node_modules")).status().unwrap().success());
}

/// Kills the primaries of two fleets in turn. One has a history, and an open page at each daemon.
fn failovers() {
    let start = |head: &[&str]| Fleet::start(Kind::Vedette, Duration::from_secs(1), head, &[]);
    let mut fleets = [start(&["vedette history off"]), start(&[])];
    let mut pages = Vec::new();
    for daemon in &mut fleets[1].0.sentinels {
        let admin = Port::reserve();
        daemon.terminate();
        fs::write(daemon.conf(), format!("{}\n{}", admin_line(&admin), daemon.conf_text())).unwrap();
        daemon.restart();
        pages.push((OpenPage::new(&admin), admin));
    }
    let mut times = [Vec::new(), Vec::new()];
    for round in 0..FAILOVERS {
        for (fleet, times) in fleets.iter_mut().zip(&mut times) {
            let old = fleet.restore();
            let writer = fleet.follower(&Arc::new(fleet.events()));
            writer.wait_for_writes(1);
            spread(round);
            let begin = Instant::now();
            fleet.node(old).kill();
            times.push(ms(begin, writer.first_elsewhere(begin, local(old))));
            fleet.0.wait_for_switch_from(old);
        }
    }
    let [without, with] = times.map(|mut times| percentile(&mut times, 50));
    println!(
        "kill -9 to the first write: {without:.1} ms without console and history, {with:.1} ms with them"
    );
}

fn admin_line(port: &Port) -> String {
    format!("vedette admin {}", local(port.number()))
}

/// CPU time in percent of one core, and memory in MiB.
fn usage(daemon: &mut Sentinel) -> (f64, f64) {
    let process = daemon.process();
    let before = cpu(process.pid());
    thread::sleep(PERIOD);
    ((cpu(process.pid()) - before) * 100.0 / PERIOD.as_secs_f64(), process.resident_kb() as f64 / 1024.0)
}

/// The median and the 99th percentile, in milliseconds.
fn query_latency(port: u16) -> [f64; 2] {
    let (mut client, name) = (Client::connect("127.0.0.1", port).unwrap(), FakeFleet::name(0));
    let query = |_| {
        thread::sleep(Duration::from_millis(4));
        let begin = Instant::now();
        client.call(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", &name]);
        ms(begin, Instant::now())
    };
    let mut times: Vec<f64> = (0..QUERIES).map(query).collect();
    [50, 99].map(|percent| percentile(&mut times, percent))
}

fn percentile(samples: &mut [f64], percent: usize) -> f64 {
    samples.sort_by(f64::total_cmp);
    samples[samples.len() * percent / 100]
}

/// Requests a path of the API, and checks the status. Returns the connection with the rest of the response.
fn get(admin: &Port, path: &str) -> TcpStream {
    let mut stream = TcpStream::connect(local(admin.number())).unwrap();
    stream.write_all(format!("GET /api/v1/{path} HTTP/1.0\r\nHost: localhost\r\n\r\n").as_bytes()).unwrap();
    let mut status = [0; 12];
    stream.read_exact(&mut status).unwrap();
    assert_eq!(&status, b"HTTP/1.0 200", "{path}");
    stream
}

/// Reads the event stream until it is dropped, as an open page does.
struct OpenPage(TcpStream);

impl OpenPage {
    fn new(admin: &Port) -> Self {
        let stream = get(admin, "events");
        let mut events = stream.try_clone().unwrap();
        thread::spawn(move || io::copy(&mut events, &mut io::sink()));
        Self(stream)
    }
}

impl Drop for OpenPage {
    fn drop(&mut self) {
        self.0.shutdown(Shutdown::Both).unwrap();
    }
}
