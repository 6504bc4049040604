//! Tests of what a release publishes: the Debian package in fresh systems, and the release workflow. `make dist`
//! runs them.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::disallowed_methods)]

mod debian;
mod packages;
mod release;

use vedette_test_support as support;
use vedette_test_support::k8s::manifests;
