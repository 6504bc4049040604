//! Measures `vedette backup follow` and the restore to a point. docs/internals/benchmarks.md describes the method.
//!
//! Run it with `make bench-continuous OPTIONS=--help`, on an idle machine. `VEDETTE_BENCH_PROGRAM` names a program that is
//! built already. All files are in `TMPDIR`.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stdout, clippy::print_stderr)]
#![allow(clippy::disallowed_methods, clippy::wildcard_enum_match_arm)]

#[path = "../common/mod.rs"]
mod common;
mod lab;
mod rows;

use std::process::ExitCode;
use std::{env, fs};

use vedette_test_support as support;

use clap::{Parser, ValueEnum};
use common::cleanup::Guard;
use lab::Lab;

/// Measures continuous backup. Exits with 1 if a figure is beyond its limit.
#[derive(Parser)]
struct Options {
    /// Only these rows, separated by commas
    #[arg(long, value_delimiter = ',')]
    rows: Vec<Row>,
    /// The number of failovers
    #[arg(long, default_value_t = 100)]
    failovers: usize,
    /// Writes per second for the cost. It is also measured at ten times this rate
    #[arg(long, default_value_t = 5000)]
    rate: u64,
    /// How long the cost is measured at each rate
    #[arg(long, default_value_t = 30)]
    seconds: u64,
    /// The number of writes that are replayed
    #[arg(long, default_value_t = 3_000_000)]
    writes: u64,
    /// The follower's --interval for the lost writes, in seconds
    #[arg(long, default_value_t = 10)]
    interval: u32,
    /// Cargo passes this.
    #[arg(long = "bench", hide = true)]
    _bench: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Row {
    /// Gaps, and restores that differ, after failovers under writes
    Failovers,
    /// CPU time and memory of the follower
    Cost,
    /// A restore against the load of an AOF
    Replay,
    /// The writes that are lost with the whole group and the follower
    Loss,
}

/// One line of the table.
struct Figure {
    name: String,
    /// The measurements that `result` comes from.
    detail: String,
    result: f64,
    limit: f64,
}

fn main() -> ExitCode {
    let options = Options::parse();
    let program =
        env::var("VEDETTE_BENCH_PROGRAM").unwrap_or_else(|_| env!("CARGO_BIN_EXE_vedette").to_owned());
    let program = fs::canonicalize(program).expect("VEDETTE_BENCH_PROGRAM");
    let (_guard, mut status) = (Guard::new(&env::temp_dir()), ExitCode::SUCCESS);
    println!("| figure | measured | result | limit |\n| --- | --- | ---: | ---: |");
    for row in
        Row::value_variants().iter().filter(|row| options.rows.is_empty() || options.rows.contains(row))
    {
        let lab = || Lab::new(&program);
        let figures = match row {
            Row::Failovers => rows::failovers(&lab(), options.failovers),
            Row::Cost => [1, 10]
                .iter()
                .flat_map(|times| rows::cost(&lab(), options.rate * times, options.seconds))
                .collect(),
            Row::Replay => rows::replay(&lab(), options.writes),
            Row::Loss => rows::loss(lab, options.interval),
        };
        for Figure { name, detail, result, limit } in figures {
            let verdict = if result <= limit { "" } else { " MISSED" };
            println!("| {name} | {detail} | {} | {limit}{verdict} |", (result * 100.0).round() / 100.0);
            if !verdict.is_empty() {
                status = ExitCode::FAILURE;
            }
        }
    }
    status
}
