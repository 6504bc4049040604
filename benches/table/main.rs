//! The table: it compares vedette with redis-sentinel and valkey-sentinel on the same work. Ends with status
//! 1 if vedette exceeds a limit.
//!
//! Run it with `cargo bench --bench table -- OPTIONS`:
//!
//! - `--rows kill,idle` measures only these rows or chapters; `--list` prints their names
//! - `--rounds N` changes the number of rounds (10), `--cuts N` that of the row `cut` (50)
//! - `--busy N` changes the number of threads that spin in the rows for a busy machine (one for each core)
//! - `--only vedette` measures only vedette
//! - `--docs` replaces the table in docs/internals/benchmarks.md
//!
//! `VEDETTE_BENCH_BEFORE=PATH` adds a column for an earlier build of vedette.
//!
//! One process records all timestamps: writers record each acknowledged write, subscribers record each event,
//! and other threads query roles and addresses continuously.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stdout, clippy::print_stderr)]
#![allow(clippy::disallowed_methods, clippy::wildcard_enum_match_arm)]

#[path = "../common/mod.rs"]
mod common;
mod cuts;
mod faults;
mod groups;
mod load;
mod moves;
mod rows;
mod short;
mod watch;

use std::path::Path;
use std::process::ExitCode;

use vedette_test_support as support;

use common::{Bench, Kind};

const BENCH: Bench = Bench {
    chapters: rows::CHAPTERS,
    kinds: &Kind::ALL,
    mark: "<!-- table: cargo bench --bench table -- --docs -->\n",
    remark: "",
};

fn main() -> ExitCode {
    // In memory, so that the speed of the disk doesn't affect the comparison.
    let memory = Path::new("/dev/shm");
    let folder = if memory.is_dir() { memory.to_owned() } else { std::env::temp_dir() };
    common::run(&BENCH, &folder)
}
