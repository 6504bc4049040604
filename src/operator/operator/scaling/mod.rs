//! `spec.autoscale`: a pure function from the load of a group to its size.
//!
//! The size is recorded before it is used. The plan then takes it for the spec's, so a step passes the same guards as an
//! edit by hand.

mod decision;
mod history;
mod record;
#[cfg(test)]
mod released;
mod size;
#[cfg(test)]
mod tests;

pub(super) use self::decision::{Decision, Situation, decide, take_back};
pub(super) use self::history::{History, Primary};
pub(super) use self::record::{Change, Record, SIZE};
pub(crate) use self::size::sized;
pub(super) use self::size::{Parts, Range, Resource, memory_for, quantity};
