//! Strict mode: no failover loses a write that `WAIT n` confirmed. This is pure logic for both coordinations.
//!
//! A confirmed write is on n + 1 of the N recorded nodes. A failover first parks N - n of them. So one of the parked
//! nodes has the write, and the old primary keeps too few replicas to confirm another one.
//!
//! A coordination provides a claim that reads the newest record, and a write that succeeds only for the newest claim.
//! [`run::Run`] is the work under such a claim. `sim/strict_model` checks the rules.

mod admit;
pub(crate) mod choose;
pub(crate) mod decision;
mod follow;
mod hand_over;
pub(crate) mod node;
pub(crate) mod refusal;
pub(crate) mod run;
pub(crate) mod step;
mod survivor;
#[cfg(test)]
mod tests;
