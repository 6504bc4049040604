//! Measures a daemon under heavy load: two hundred SENTINEL SETs a second, a configuration file whose fsync
//! takes 200 ms, and a thousand subscribers. No PING may be later than a tenth of down-after, and no query
//! may wait for the disk.
//!
//! The daemon's process and the connections are real; strace slows the fsync. The data nodes are threads of
//! this program that record when PINGs arrive. redis-sentinel gets the same load afterwards, for comparison
//! only. Ends with status 1 if vedette exceeds a limit.
//!
//! Run it with `cargo bench --bench figure`; `-- --seconds N` changes the length of each run, `-- --only
//! vedette` leaves redis-sentinel out.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stdout, clippy::print_stderr)]
#![allow(clippy::disallowed_methods, clippy::wildcard_enum_match_arm)]

mod load;
mod node;
mod stats;

use std::process::{Command, ExitCode};
use std::thread;
use std::time::{Duration, Instant};

use vedette_test_support as support;

use load::{Query, SetClients, Subscribers, machine};
use node::FakeNodes;
use stats::Sample;
use support::group::NAME;
use support::sentinel::SentinelSpec;
use support::{Process, Program, Sentinel, poll};

const DOWN_AFTER: Duration = Duration::from_millis(1000);
const SUBSCRIBERS: usize = 1000;
const SETS_PER_SECOND: u32 = 200;
const FSYNC: Duration = Duration::from_millis(200);
/// The maximum delay of a PING.
const PING_LIMIT: Duration = Duration::from_millis(100);
/// The maximum time of a query. Saves run all the time and each takes two fsyncs, so a query that takes half
/// an fsync may have waited for the disk.
const QUERY_LIMIT: Duration = Duration::from_millis(100);
/// How long the load runs before anything is recorded.
const WARM_UP: Duration = Duration::from_secs(2);

/// The results of one program under the load.
struct Results {
    name: &'static str,
    pings: Sample,
    queries: Sample,
    sets: Sample,
    machine: Sample,
    set_errors: usize,
    messages: u64,
    lost_subscribers: usize,
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().collect();
    let value = |name: &str| {
        let at = arguments.iter().position(|argument| argument == name)?;
        arguments.get(at + 1)
    };
    let seconds = value("--seconds").map_or(20, |text| text.parse().expect("a number of seconds"));
    let only = value("--only").map(String::as_str);
    let length = Duration::from_secs(seconds);
    if Command::new("strace").arg("-V").output().is_err() {
        eprintln!("strace is missing: apt-get install strace");
        return ExitCode::from(2);
    }
    println!(
        "{SETS_PER_SECOND} SENTINEL SETs a second, {SUBSCRIBERS} subscribers of all events, every fsync takes {} ms,",
        FSYNC.as_millis()
    );
    println!("down-after {} ms, one primary and two replicas, {seconds} s each\n", DOWN_AFTER.as_millis());
    let subject = Program::subject();
    let genuine = Program::genuine();
    let mut rows = Vec::new();
    for (name, program) in [("vedette", &subject), ("redis-sentinel", &genuine)] {
        if only.is_none_or(|only| only == name) {
            rows.push(run(name, program, length));
        }
    }
    rows.iter().for_each(report);
    let Some(vedette) = rows.iter().find(|results| results.name == "vedette") else {
        return ExitCode::SUCCESS;
    };
    let problems = exceeded_limits(vedette, length);
    for problem in &problems {
        println!("FAILED: {problem}");
    }
    if !problems.is_empty() {
        return ExitCode::FAILURE;
    }
    println!(
        "PASSED: no PING of vedette was later than {} ms, no query waited for the disk",
        PING_LIMIT.as_millis()
    );
    ExitCode::SUCCESS
}

/// Runs one program under the load and returns the results.
fn run(name: &'static str, program: &Program, length: Duration) -> Results {
    let nodes = FakeNodes::start(3);
    let spec = SentinelSpec {
        program: program.clone(),
        lines: vec![
            format!("sentinel monitor {NAME} 127.0.0.1 {} 2", nodes.primary()),
            format!("sentinel down-after-milliseconds {NAME} {}", DOWN_AFTER.as_millis()),
        ],
        ..SentinelSpec::default()
    };
    let sentinel = Sentinel::prepare(&spec);
    let mut process = launch(program, &sentinel);
    poll("the daemon answers", || {
        assert!(process.ended().is_none(), "{name} ended: {}", sentinel.log());
        sentinel.connect()?.command(&["PING"])
    });
    poll("the daemon knows the replicas", || {
        let replicas = sentinel.master_field(NAME, "num-slaves");
        if replicas == "2" && nodes.all_pinged() { Ok(()) } else { Err(replicas) }
    });
    let port = sentinel.port();
    let subscribers = Subscribers::start(port, SUBSCRIBERS);
    let begin = Instant::now() + WARM_UP;
    let end = begin + length;
    let setters = SetClients::start(port, SETS_PER_SECOND, begin, end);
    let queries = [
        vec!["SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME],
        vec!["SENTINEL", "MASTER", NAME],
        vec!["SENTINEL", "REPLICAS", NAME],
    ]
    .map(|words| Query::start(port, words, begin, end));
    let machine = machine(begin, end);
    thread::sleep(begin.saturating_duration_since(Instant::now()));
    nodes.note_from(begin);
    let messages = subscribers.messages();
    thread::sleep(end.saturating_duration_since(Instant::now()));
    let pings = nodes.lateness(DOWN_AFTER, end);
    let messages = subscribers.messages() - messages;
    let lost_subscribers = subscribers.lost();
    let (queries, sets) = (queries.map(Query::stop), setters.stop());
    assert!(process.ended().is_none(), "{name} ended: {}", sentinel.log());
    process.kill();
    Results {
        name,
        pings,
        queries: Sample::merged(queries),
        set_errors: sets.errors,
        sets: sets.latency,
        machine: machine.join().unwrap(),
        messages,
        lost_subscribers,
    }
}

/// Starts the program with a slow fsync. With -D, strace detaches itself, so the child process is the daemon
/// and not strace.
fn launch(program: &Program, sentinel: &Sentinel) -> Process {
    let mut command = Command::new("strace");
    let delay = FSYNC.as_micros();
    command
        .args(["-D", "-f", "--seccomp-bpf", "-qq", "-o", "/dev/null", "-e", "trace=fsync,fdatasync", "-e"])
        .arg(format!("inject=fsync,fdatasync:delay_exit={delay}"))
        .arg(program.path())
        .arg(sentinel.conf())
        .current_dir(sentinel.dir());
    Process::spawn("daemon", command, sentinel.dir())
}

fn report(results: &Results) {
    println!("{}", results.name);
    println!(
        "  {:<36} {:>8} {:>10} {:>10} {:>10} {:>10}",
        "milliseconds", "count", "median", "p99", "worst", "no answer"
    );
    for (what, sample) in [
        ("PING later than its time", &results.pings),
        ("query (address, MASTER, REPLICAS)", &results.queries),
        ("SENTINEL SET, saved", &results.sets),
        ("(this machine: delay of a wake-up)", &results.machine),
    ] {
        let [median, p99, worst] =
            sample.figures().map(|figure| format!("{:.1}", figure.as_secs_f64() * 1e3));
        println!(
            "  {what:<36} {:>8} {median:>10} {p99:>10} {worst:>10} {:>10}",
            sample.len(),
            sample.unanswered()
        );
    }
    println!(
        "  {} events delivered, {} subscribers lost, {} SETs refused\n",
        results.messages, results.lost_subscribers, results.set_errors
    );
}

/// The limits that the daemon exceeds. Also checks that the load was applied at all.
fn exceeded_limits(results: &Results, length: Duration) -> Vec<String> {
    let mut problems = Vec::new();
    let mut expect = |good: bool, text: String| {
        if !good {
            problems.push(text);
        }
    };
    let asked = u64::from(SETS_PER_SECOND) * length.as_secs();
    let done = (results.sets.len() - results.sets.unanswered()) as u64;
    let delivered = results.messages / SUBSCRIBERS as u64;
    let [_, _, ping] = results.pings.figures();
    let [_, _, query] = results.queries.figures();
    expect(ping <= PING_LIMIT, format!("a PING was {ping:?} late"));
    expect(query <= QUERY_LIMIT, format!("a query took {query:?}"));
    expect(
        results.pings.len() as u64 >= 3 * (length.as_secs() - 2),
        format!("only {} PINGs", results.pings.len()),
    );
    expect(done * 100 >= asked * 95, format!("only {done} of {asked} SETs were done"));
    expect(results.set_errors == 0, format!("{} SETs were refused", results.set_errors));
    expect(results.lost_subscribers == 0, format!("{} subscribers were lost", results.lost_subscribers));
    expect(
        delivered * 100 >= asked * 95,
        format!("only {delivered} of {asked} events reached the subscribers"),
    );
    let fastest = results.sets.fastest();
    expect(fastest >= FSYNC, format!("a SET was answered after {fastest:?}, faster than one fsync"));
    problems
}
