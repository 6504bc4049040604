//! The simulation of a fleet on Kubernetes: real engines, a model of the API server, and data nodes in Pods
//! that are deleted and created again.

mod api;
mod daemon;
mod delays;
#[cfg(test)]
mod differential;
mod node;
mod rules;
mod run;
#[cfg(test)]
mod sequences;
#[cfg(test)]
mod strict;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod tests_answers;
#[cfg(test)]
mod tests_memory;
#[cfg(test)]
mod tests_observe;
mod world;

pub use run::{FleetOutcome, run_fleet};
