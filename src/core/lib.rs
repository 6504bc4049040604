//! The protocols and the plain values that every part of vedette uses, and the rules for a Redis Cluster. No IO.

#![cfg_attr(
    test,
    allow(
        clippy::wildcard_enum_match_arm,
        clippy::disallowed_methods,
        reason = "a test looks for the one variant that it is about, and may read the clock"
    )
)]

pub mod protocol;
#[cfg(feature = "daemon")]
#[doc(hidden)]
pub mod redis_cluster;
pub mod types;
