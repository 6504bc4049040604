//! The state machine that makes all decisions of a vedette daemon, and its simulation. No IO.

#![cfg_attr(
    test,
    allow(
        clippy::wildcard_enum_match_arm,
        clippy::disallowed_methods,
        reason = "a test looks for the one variant that it is about, and may read the clock"
    )
)]

pub mod engine;
#[cfg(any(test, feature = "sim"))]
pub mod sim;

use vedette_core::{protocol, types};
