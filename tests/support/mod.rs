//! Real processes for the tests: data nodes, Sentinels, a RESP client, certificates, a port mapping.
//!
//! All processes listen on loopback or on a host of [`Network`], and use a temporary folder. They end when
//! their owner is dropped, also after a panic.
//!
//! The program under test is this package's binary. `VEDETTE_TEST_SENTINEL` names another one, for example
//! the genuine `redis-sentinel`, to check the tests themselves.

// Each test program uses only a part of this module.
#![allow(dead_code, unused_imports)]
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stderr)]
#![allow(clippy::disallowed_methods, clippy::wildcard_enum_match_arm)]

pub(crate) mod churn;
pub(crate) mod cluster;
pub(crate) mod documents;
pub(crate) mod events;
pub(crate) mod external;
pub(crate) mod fake;
pub(crate) mod group;
pub(crate) mod hosts;
pub(crate) mod names;
pub(crate) mod node;
pub(crate) mod poll;
pub(crate) mod ports;
pub(crate) mod process;
pub(crate) mod proxy;
pub(crate) mod resp;
pub(crate) mod sentinel;
pub(crate) mod store_proxy;
pub(crate) mod stores;
pub(crate) mod tls;
pub(crate) mod writer;

pub(crate) use cluster::Cluster;
pub(crate) use documents::printed;
pub(crate) use events::Events;
pub(crate) use external::{external, newest};
pub(crate) use fake::FakeNodes;
pub(crate) use group::{Group, Spec};
pub(crate) use hosts::{Host, Network};
pub(crate) use names::{NameServer, Names};
pub(crate) use node::Node;
pub(crate) use poll::{eventually, poll, rounds};
pub(crate) use ports::Port;
pub(crate) use process::Process;

pub(crate) use proxy::PortMap;
pub(crate) use resp::{Client, Login, Value};
pub(crate) use sentinel::{Program, Sentinel};
pub(crate) use tls::Certs;
pub(crate) use writer::Writer;
