//! Fleets of several daemons: with different programs, with network partitions, with many faults in a row.
//!
//! `make test-all` runs each scenario once, with a short `down-after-milliseconds`. `make soak` sets
//! `VEDETTE_TEST_ROUNDS` to repeat them. The tables with the results are printed and added to the file that
//! `VEDETTE_SOAK_REPORT` names.

mod administrators;
mod elections;
mod endurance;
mod faults;
pub(crate) mod fleet;
mod health;
mod ledger;
mod mixed;
mod one_way;
mod partitions;
mod report;
mod rescue;
mod upgrade;
