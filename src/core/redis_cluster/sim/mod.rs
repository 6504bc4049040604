//! A model of a Redis Cluster, for the tests of this folder and of the operator.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::wildcard_enum_match_arm,
    reason = "only tests run the model"
)]

pub mod commands;
pub mod model;
pub mod server;
