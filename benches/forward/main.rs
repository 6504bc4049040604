//! Measures `vedette forward`, with HAProxy and redis-sentinel as its peers. docs/internals/benchmarks.md describes the method.
//!
//! Run it with `make bench-forward OPTIONS=--help`, on an idle machine. `VEDETTE_BENCH_PROGRAM` names a program that is
//! built already, and `VEDETTE_BENCH_FORWARDER` another one for the forwarder alone.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stdout, clippy::print_stderr)]
#![allow(clippy::disallowed_methods, clippy::wildcard_enum_match_arm)]

mod applications;
mod busy;
mod clients;
#[path = "../common/mod.rs"]
mod common;
mod cost;
mod haproxy;
mod stall;
mod switches;

use std::num::NonZeroUsize;
use std::process::ExitCode;
use std::{env, fs};

use vedette_test_support as support;

use clap::{Parser, ValueEnum};
use common::cleanup::Guard;

/// Measures the forwarder. Exits with 1 if a figure is beyond its limit.
#[derive(Parser)]
struct Options {
    /// Only these rows, separated by commas
    #[arg(long, value_delimiter = ',')]
    rows: Vec<Row>,
    /// The number of switchovers through the forwarder [default: 100; 20 in the rows applications, busy, duration and stall]
    #[arg(long)]
    switchovers: Option<NonZeroUsize>,
    /// The number of switchovers through HAProxy
    #[arg(long, default_value_t = 6)]
    peer_switchovers: usize,
    /// The number of switchovers by redis-sentinel, in the row applications
    #[arg(long, default_value_t = 20)]
    sentinel_switchovers: usize,
    /// The row switchovers uses a strict group, and a forwarder with --confirm
    #[arg(long)]
    confirm: bool,
    /// The number of failovers
    #[arg(long, default_value = "10")]
    failovers: NonZeroUsize,
    /// How often the CPU time of each proxy is measured
    #[arg(long, default_value = "5")]
    rounds: NonZeroUsize,
    /// The SETs, or pipelines of SETs, in each of these rounds. As many GETs follow
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(5000..=100_000_000))]
    requests: u32,
    /// Cargo passes this.
    #[arg(long = "bench", hide = true)]
    _bench: bool,
}

impl Options {
    fn switchovers_or(&self, default: usize) -> usize {
        self.switchovers.map_or(default, NonZeroUsize::get)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Row {
    /// Errors, repeated and lost writes, and the longest reply of 50 clients without retries
    Switchovers,
    /// Errors, and lost and repeated work, of Celery, BullMQ, Socket.IO, a consumer group and two caches
    Applications,
    /// Lost and repeated requests with large replies, long pipelines and slow transactions, and a small client's stall
    Busy,
    /// The duration of a switchover when no client is busy
    Duration,
    /// The longest reply beside 200 blocked workers and 200 subscribers
    Stall,
    /// The time from the daemon's switch to the first write
    Failover,
    /// CPU time per command, with and without pipelines
    Cpu,
    /// Memory per idle client
    Memory,
}

/// One line of the table.
struct Figure {
    name: String,
    /// The measurements that `result` comes from.
    detail: String,
    result: f64,
    /// The peer's figures have none.
    limit: Option<f64>,
}

impl Figure {
    fn is_missed(&self) -> bool {
        self.limit.is_some_and(|limit| self.result > limit)
    }

    fn print(&self) {
        let limit = self.limit.map(|limit| limit.to_string()).unwrap_or_default();
        let verdict = if self.is_missed() { " MISSED" } else { "" };
        println!(
            "| {} | {} | {} | {limit}{verdict} |",
            self.name,
            self.detail,
            (self.result * 100.0).round() / 100.0
        );
    }
}

fn main() -> ExitCode {
    let options = Options::parse();
    let program = env::var("VEDETTE_BENCH_PROGRAM").unwrap_or_else(|_| support::vedette().to_owned());
    let program = fs::canonicalize(program).expect("VEDETTE_BENCH_PROGRAM");
    let (_guard, mut is_missed) = (Guard::new(&env::temp_dir()), false);
    println!("{}.\n", common::document::machine());
    println!("| figure | measured | result | limit |\n| --- | --- | ---: | ---: |");
    for row in if options.rows.is_empty() { Row::value_variants() } else { &options.rows } {
        let figures = match row {
            Row::Switchovers => switches::switchovers(&program, &options),
            Row::Applications => {
                applications::measure(&program, options.switchovers_or(20), options.sentinel_switchovers)
            }
            Row::Busy => busy::measure(&program, options.switchovers_or(20)),
            Row::Duration => vec![busy::quiet_duration(&program, options.switchovers_or(20))],
            Row::Stall => stall::measure(&program, options.switchovers_or(20)),
            Row::Failover => vec![switches::failovers(&program, options.failovers.get())],
            Row::Cpu => [1, 16].map(|pipeline| cost::cpu(&program, pipeline, &options)).into(),
            Row::Memory => [1000, 10_000].map(|clients| cost::memory(&program, clients)).into(),
        };
        figures.iter().for_each(Figure::print);
        is_missed |= figures.iter().any(Figure::is_missed);
    }
    ExitCode::from(u8::from(is_missed))
}
