//! The IO that vedette's daemon, backups and operator share: files, names, logs, metrics, and connections.

#![cfg_attr(
    test,
    allow(
        clippy::wildcard_enum_match_arm,
        clippy::disallowed_methods,
        reason = "a test looks for the one variant that it is about, and may read the clock"
    )
)]

#[doc(hidden)]
pub mod dns;
#[doc(hidden)]
pub mod files;
pub mod kubernetes;
pub mod link;
pub mod metrics;
pub mod random;
#[doc(hidden)]
pub mod sql;
pub mod telemetry;
#[doc(hidden)]
pub mod web;

use vedette_core::{protocol, redis_cluster, types};
