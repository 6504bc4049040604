//! A deterministic simulation of several daemons, data nodes, a network and a clock.

#[cfg(feature = "daemon")]
#[doc(hidden)]
pub mod cluster_driver;

pub use vedette_engine::sim::*;
