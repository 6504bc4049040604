//! Compares the CPU time per query of the static program with that of the dynamic one. Ends with status 1 if the
//! static program needs clearly more.
//!
//! Run it with `make bench-static`, on an idle machine with at least two cores. The speed of a machine drifts, so both
//! programs run at the same time on one core, and their clients on another.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stdout, clippy::print_stderr)]
#![allow(clippy::disallowed_methods, clippy::wildcard_enum_match_arm)]

#[path = "../common/mod.rs"]
mod common;

use std::fs;
use std::process::{Child, Command, ExitCode, Stdio};

use vedette_test_support as support;

use common::sheet::median;
use support::group::NAME;
use support::node::NodeSpec;
use support::{Node, Program, Sentinel, Spec};

/// Number of connections, queries in a pipeline, total number of queries.
const LOADS: [(u32, u32, u32); 3] = [(1, 1, 10_000), (50, 1, 20_000), (50, 16, 200_000)];
const ROUNDS: usize = 21;
/// The highest ratio that counts as equal. The ratio varies by about one percent from run to run.
const NOISE: f64 = 1.03;

fn main() -> ExitCode {
    let path = std::env::args().nth(1).expect("the path of the static program");
    let programs = [Program::subject_at(fs::canonicalize(path).unwrap()), Program::subject()];
    let primary = Node::start(&NodeSpec::default());
    let mut result = ExitCode::SUCCESS;
    println!("| connections | pipeline | static | dynamic | static / dynamic |");
    println!("| ---: | ---: | ---: | ---: | ---: |");
    for load @ (connections, pipeline, _) in LOADS {
        let rounds: Vec<[f64; 2]> =
            (0..ROUNDS).map(|_| microseconds_per_query(&programs, &primary, load)).collect();
        let median_of =
            |value: fn([f64; 2]) -> f64| median(&Vec::from_iter(rounds.iter().copied().map(value)));
        let (own, dynamic) = (median_of(|[own, _]| own), median_of(|[_, dynamic]| dynamic));
        let ratio = median_of(|[own, dynamic]| own / dynamic);
        println!("| {connections} | {pipeline} | {own:.2} us | {dynamic:.2} us | {ratio:.2} |");
        if ratio > NOISE {
            result = ExitCode::FAILURE;
        }
    }
    result
}

/// Each round has new processes, because their speed depends on the random layout of their memory.
fn microseconds_per_query(
    programs: &[Program; 2],
    primary: &Node,
    (connections, pipeline, count): (u32, u32, u32),
) -> [f64; 2] {
    let mut daemons = programs
        .each_ref()
        .map(|program| Sentinel::start(&Spec::default().sentinel(program, primary.port())));
    let pids = daemons.each_mut().map(|daemon| daemon.process().pid());
    wait(pids.map(|pid| taskset(&format!("--all-tasks --pid --cpu-list 0 {pid}"))));
    let before = pids.map(nanoseconds_on_cpu);
    wait(daemons.each_ref().map(Sentinel::port).map(|port| {
        taskset(&format!(
            "--cpu-list 1 redis-benchmark -q -p {port} -c {connections} -P {pipeline} -n {count} \
             SENTINEL GET-MASTER-ADDR-BY-NAME {NAME}"
        ))
    }));
    [0, 1].map(|which| (nanoseconds_on_cpu(pids[which]) - before[which]) / 1000.0 / f64::from(count))
}

fn taskset(arguments: &str) -> Child {
    Command::new("taskset")
        .args(arguments.split(' '))
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap()
}

fn wait(commands: [Child; 2]) {
    for command in commands {
        let output = command.wait_with_output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
}

/// The CPU time of all threads. The times in `/proc/PID/stat` have steps of 10 ms, which is too coarse here.
fn nanoseconds_on_cpu(pid: u32) -> f64 {
    let threads = fs::read_dir(format!("/proc/{pid}/task")).unwrap();
    let lines = threads.filter_map(|thread| fs::read_to_string(thread.ok()?.path().join("schedstat")).ok());
    lines.map(|line| line.split(' ').next().unwrap().parse::<f64>().unwrap()).sum()
}
