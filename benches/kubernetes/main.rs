//! The table for Kubernetes: it compares vedette with redis-sentinel on the same data nodes, and measures
//! vedette's load on the API server. Ends with status 1 if vedette exceeds a limit.
//!
//! Run it as root with `cargo bench --all-features --bench kubernetes -- OPTIONS`:
//!
//! - `--rows kill,rest` measures only these rows or chapters; `--list` prints their names
//! - `--rounds N` changes the number of rounds (10)
//! - `--only vedette` measures only vedette
//! - `--docs` replaces the table in docs/internals/benchmarks.md
//!
//! The API server, etcd (which syncs to the disk) and the controllers for EndpointSlices and StatefulSets are
//! real. Pods are processes in network namespaces, run by a simulated kubelet. There is no kube-proxy:
//! clients of the Service connect to the ready addresses in its EndpointSlices.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stdout, clippy::print_stderr)]
#![allow(clippy::disallowed_methods, clippy::wildcard_enum_match_arm)]

mod audit;
#[path = "../common/mod.rs"]
mod common;
mod create;
mod endpoints;
mod faults;
mod fleet;
mod many_groups;
mod rows;
mod scale;
mod update;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use vedette_test_support::{self as support, k8s};

use common::{Bench, Kind};
use k8s::world;

const BENCH: Bench = Bench {
    chapters: rows::CHAPTERS,
    kinds: &[Kind::Redis, Kind::Vedette],
    mark: "<!-- table: cargo bench --all-features --bench kubernetes -- --docs -->\n",
    remark: "",
};

fn main() -> ExitCode {
    // The folder must be on a disk, because etcd's syncs are part of the measurement.
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let target = std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| root.join("target"), PathBuf::from);
    common::run(&BENCH, &target)
}
