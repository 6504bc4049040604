//! A deterministic simulation: several engines, simulated data nodes, a simulated network and a virtual
//! clock, all driven by one seed.
//!
//! [`Plan::from_seed`] draws a fleet and its faults, [`run`] executes them. The invariants are checked after
//! every event. After the last fault the fleet must recover. The same seed always gives the same run, so a
//! run that fails is repeated with a trace; without one it takes milliseconds.

#[cfg(test)]
mod claims;
mod disk;
mod facts;
#[cfg(test)]
mod incident_scenarios;
mod invariants;
mod kube;
mod ledger;
mod net;
mod plan;
mod queue;
mod redis;
mod rng;
#[cfg(test)]
mod scenarios;
#[cfg(test)]
mod strict_model;
mod trace;
mod world;

pub use kube::{FleetOutcome, run_fleet};
pub use plan::Plan;
pub use trace::{Keep, Trace};
pub use world::{Figures, Violation};

use world::World;

/// The result of a run.
#[derive(Debug)]
pub struct Outcome {
    /// The first invariant that was violated.
    pub violation: Option<Violation>,
    /// Counters of what happened.
    pub figures: Figures,
    /// Hash of all events and their times: equal for two runs of the same seed.
    pub digest: u64,
    /// The part of the trace that [`Keep`] asked for.
    pub trace: Trace,
}

/// Runs a plan: discovery, faults, recovery.
#[must_use]
pub fn run(plan: &Plan, keep: Keep) -> Outcome {
    let mut world = World::new(plan.clone(), Trace::new(keep));
    world.discover();
    world.begin_chaos();
    world.run_until(world.chaos_end());
    world.settle();
    world.account_for_writes();
    if plan.kill_primaries_at_end {
        world.kill_primaries_for_good();
    }
    Outcome {
        violation: world.violation().cloned(),
        figures: world.figures(),
        digest: world.digest(),
        trace: world.into_trace(),
    }
}

/// Removes steps one by one, as long as the plan still violates `rule`.
#[must_use]
pub fn shrink(plan: &Plan, rule: &str) -> Plan {
    let mut plan = plan.clone();
    let mut at = 0;
    while at < plan.len() {
        let smaller = plan.without(at);
        if run(&smaller, Keep::Nothing).violation.is_some_and(|violation| violation.rule == rule) {
            plan = smaller;
        } else {
            at += 1;
        }
    }
    plan
}
