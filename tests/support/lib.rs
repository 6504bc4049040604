//! Real processes for the tests: data nodes, Sentinels, a RESP client, certificates, a port mapping.
//!
//! All processes listen on loopback or on a host of [`Network`], and use a temporary folder. They end when
//! their owner is dropped, also after a panic.
//!
//! The program under test is `vedette`. `VEDETTE_TEST_SENTINEL` names another one, for example
//! the genuine `redis-sentinel`, to check the tests themselves.

#![allow(missing_docs, clippy::new_without_default, clippy::len_without_is_empty)]
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stderr)]
#![allow(clippy::disallowed_methods, clippy::wildcard_enum_match_arm)]

pub mod applications;
pub mod churn;
pub mod cluster;
pub mod documents;
pub mod events;
pub mod external;
pub mod fake;
pub mod forwarder;
pub mod group;
pub mod hosts;
pub mod k8s;
pub mod names;
pub mod node;
mod paths;
pub mod poll;
pub mod ports;
pub mod process;
pub mod proxy;
pub mod released;
pub mod resp;
pub mod sentinel;
pub mod store_proxy;
pub mod stores;
pub mod tls;
pub mod writer;

pub use cluster::Cluster;
pub use documents::printed;
pub use events::Events;
pub use external::{external, newest};
pub use fake::FakeNodes;
pub use forwarder::Forwarder;
pub use group::{Group, Spec};
pub use hosts::{Host, Network};
pub use names::{NameServer, Names};
pub use node::Node;
pub use paths::{project, vedette};
pub use poll::{eventually, poll, rounds};
pub use ports::Port;
pub use process::Process;

pub use proxy::PortMap;
pub use resp::{Client, Login, Value};
pub use sentinel::{Program, Sentinel};
pub use tls::Certs;
pub use writer::Writer;
