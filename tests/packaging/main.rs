//! Tests of what a release publishes: the Debian package in fresh systems, and the release workflow. `make dist`
//! runs them.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::disallowed_methods)]

#[path = "../support/kube/manifests.rs"]
#[allow(dead_code)]
mod manifests;
#[path = "../support/mod.rs"]
mod support;

mod debian;
mod packages;
mod release;
