//! vedette: a failover daemon for Redis and Valkey that speaks Sentinel's protocol.
//!
//! [`engine`] is a state machine that makes all decisions and does no IO. The other modules do IO for it:
//! [`server`] serves clients, [`link`] connects to data nodes and other daemons, [`config`] loads and saves
//! the configuration file, and [`daemon`] runs the event loop.

#![cfg_attr(
    test,
    allow(
        clippy::wildcard_enum_match_arm,
        clippy::disallowed_methods,
        reason = "a test looks for the one variant that it is about, and may read the clock"
    )
)]

pub mod engine;
pub mod protocol;
#[cfg(any(test, feature = "sim"))]
pub mod sim;
pub mod types;

#[cfg(feature = "daemon")]
pub mod acl;
#[cfg(feature = "daemon")]
pub mod agent;
#[cfg(feature = "daemon")]
pub mod app;
#[cfg(feature = "daemon")]
mod backup;
#[cfg(feature = "daemon")]
pub mod cli;
#[cfg(feature = "daemon")]
pub mod config;
#[cfg(feature = "daemon")]
pub mod console;
#[cfg(feature = "daemon")]
pub mod daemon;
#[cfg(feature = "daemon")]
pub mod demo;
#[cfg(feature = "daemon")]
mod dns;
#[cfg(feature = "daemon")]
mod files;
#[cfg(feature = "fuzz")]
pub mod fuzz;
#[cfg(feature = "daemon")]
pub mod history;
#[cfg(feature = "daemon")]
pub mod http;
#[cfg(feature = "daemon")]
pub mod init;
#[cfg(feature = "daemon")]
pub mod kubernetes;
#[cfg(feature = "daemon")]
pub mod link;
#[cfg(feature = "daemon")]
pub mod manager;
#[cfg(feature = "daemon")]
pub mod metrics;
#[cfg(feature = "daemon")]
pub mod notify;
#[cfg(feature = "daemon")]
pub mod operator;
#[cfg(feature = "daemon")]
pub mod process;
#[cfg(feature = "daemon")]
mod redis_cluster;
#[cfg(feature = "daemon")]
pub mod server;
#[cfg(feature = "daemon")]
mod sql;
#[cfg(feature = "daemon")]
pub mod telemetry;
#[cfg(feature = "daemon")]
mod web;
