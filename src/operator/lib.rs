//! vedette's Kubernetes operator, and the manager that shows and edits its resources.

#![cfg_attr(
    test,
    allow(
        clippy::wildcard_enum_match_arm,
        clippy::disallowed_methods,
        reason = "a test looks for the one variant that it is about, and may read the clock"
    )
)]

pub mod manager;
pub mod operator;

use vedette_core::{protocol, redis_cluster, types};
use vedette_io::{dns, files, kubernetes, link, metrics, random, sql, telemetry, web};
