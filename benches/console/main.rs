//! Measures the console: how fast its page is with 1,000 groups, and what it costs the daemon.
//!
//! Run it with `make bench-console`. docs/internals/benchmarks.md has the results and the limits.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stdout, clippy::print_stderr)]
#![allow(clippy::disallowed_methods, clippy::wildcard_enum_match_arm)]

#[path = "../common/mod.rs"]
mod common;

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, thread};

use vedette_test_support as support;

use common::fleet::{Fleet, local};
use common::probe::cpu;
use common::sheet::median;
use common::{Kind, ms, spread};
use serde_json::json;
use support::sentinel::SentinelSpec;
use support::{Client, FakeNodes, Port, Sentinel, eventually, external};
use vedette::config::HistoryPlace;
use vedette::history::History;
use vedette::types::history::Reason;

const GROUPS: usize = 1000;
const PAGES: usize = 50;
/// How long CPU time is measured: two INFO periods.
const PERIOD: Duration = Duration::from_secs(20);
/// Requests to each path of the API.
const REQUESTS: usize = 101;
/// Records of each group in the history. This fills the daemon's history.
const RECORDS: u64 = 10;
/// Failovers with the console, and as many without it.
const FAILOVERS: usize = 15;

fn main() {
    failovers();
    // It comes last, because it changes how this process is scheduled.
    many_groups();
}

fn many_groups() {
    let (nodes, admin) = (FakeNodes::start(GROUPS, 1), Port::reserve());
    let mut lines = nodes.lines(1, &[]);
    let folder = tempfile::tempdir().unwrap();
    let history = folder.path().join("history");
    fill_history(&history);
    lines.extend([admin_line(&admin), format!("vedette history sqlite:{}", history.display())]);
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

    let mut browser = Command::new("node");
    browser.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/benches/console/page.mjs"));
    browser.args([admin.number().to_string(), daemon.port().to_string(), GROUPS.to_string()]);
    assert!(browser.env("NODE_PATH", external("browser").join("node_modules")).status().unwrap().success());

    print_engine_delays(daemon.port(), &admin, "shared cores");
    reserve_core(&daemon.process().pid().to_string());
    print_engine_delays(daemon.port(), &admin, "reserved core");
}

/// Reserves core 0 for the daemon's engine and this thread, and lets this thread run first. Then a query waits only
/// for the engine, and not for a free core. Needs root.
fn reserve_core(daemon: &str) {
    let run = |program: &str, args: &[&str]| {
        let output = Command::new(program).args(args).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    };
    let bench = std::process::id().to_string();
    for pid in [daemon, &bench] {
        run("taskset", &["--all-tasks", "--pid", "--cpu-list", "1", pid]);
        run("taskset", &["--pid", "--cpu-list", "0", pid]);
    }
    run("chrt", &["--fifo", "--pid", "1", &bench]);
}

fn print_engine_delays(port: u16, admin: &Port, setup: &str) {
    for path in ["groups", "findings", "failovers"] {
        let [without, with] = engine_delay(port, admin, path);
        println!(
            "{setup}: slowest query during a request for {path}: {with:.2} ms; without it: {without:.2} ms"
        );
    }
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
    let [without, with] = times.map(|samples| median(&samples));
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

fn fill_history(file: &Path) {
    let (history, _) = History::start(HistoryPlace::Sqlite(file.to_owned()), "bench".to_owned()).unwrap();
    let step =
        json!({"phase": "detect", "at_us": 0, "took_us": 1, "detail": "down-after-milliseconds is 1000"});
    for epoch in 1..=RECORDS {
        for group in 0..GROUPS {
            let record = json!({
                "group": FakeNodes::name(group), "epoch": epoch, "reason": Reason::PrimaryDown, "result": "switched",
                "leader": "10.0.0.9:26379", "from": "10.0.0.1:6379", "to": "10.0.0.2:6379",
                "started_at": 1_790_000_000_000 + epoch * 10_000_000, "steps": vec![&step; 6],
            });
            history.save(serde_json::from_value(record).unwrap());
        }
        eventually("the records are saved", || history.waiting() == 0);
    }
}

/// How long the engine has to wait without a request to the API, and during one: medians in milliseconds.
fn engine_delay(port: u16, admin: &Port, path: &str) -> [f64; 2] {
    let mut client = Client::connect("127.0.0.1", port).unwrap();
    let (mut without, mut with) = (Vec::new(), Vec::new());
    for _ in 0..REQUESTS {
        let begin = Instant::now();
        with.push(slowest_query(&mut client, || drop(get(admin, path))));
        let took = begin.elapsed();
        without.push(slowest_query(&mut client, || thread::sleep(took)));
    }
    [without, with].map(|samples| median(&samples))
}

/// The slowest query while `work` runs, in milliseconds. The engine answers queries, so each of its delays shows here.
fn slowest_query(client: &mut Client, work: impl FnOnce() + Send) -> f64 {
    let name = FakeNodes::name(0);
    thread::scope(|scope| {
        let (work, mut slowest) = (scope.spawn(work), 0.0);
        while !work.is_finished() {
            let begin = Instant::now();
            client.call(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", &name]);
            slowest = ms(begin, Instant::now()).max(slowest);
        }
        slowest
    })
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
