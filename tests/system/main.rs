//! Tests with many processes: real servers and Sentinels, mixed fleets, a Kubernetes
//! API server, client libraries, the commands of the guides.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stdout, clippy::print_stderr)]
#![allow(clippy::disallowed_methods, clippy::wildcard_enum_match_arm)]

mod backup;
mod clients;
mod databases;
mod drills;
mod field;
mod fleets;
mod forward;
mod guides;
mod kubernetes;
mod real;
mod recovery;
mod redis_cluster;

use vedette_test_support::{self as support, k8s};
