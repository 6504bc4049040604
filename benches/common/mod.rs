//! Shared parts of the benches that produce a table: rows and limits, the table, writers, subscribers.

#![allow(dead_code, unused_imports)]

pub(crate) mod chapter;
pub(crate) mod cleanup;
pub(crate) mod discovery;
pub(crate) mod document;
pub(crate) mod events;
pub(crate) mod fleet;
pub(crate) mod forwarder;
pub(crate) mod kind;
pub(crate) mod probe;
pub(crate) mod run;
pub(crate) mod sheet;
pub(crate) mod timing;
pub(crate) mod writer;

pub(crate) use chapter::{Chapter, Measure, Plan};
pub(crate) use events::{Event, Events};
pub(crate) use kind::Kind;
pub(crate) use run::{Bench, run};
pub(crate) use sheet::{Figure, Limit, Row, Sheet};
pub(crate) use timing::{ms, spread};
pub(crate) use writer::{Ack, Writer};
