//! A replica with priority 0 is never promoted.
//!
//! Source: Redis's Sentinel documentation, "Replica selection and priority". Only replicas report their
//! priority, so the rule can't hold for a node that is a primary.

use super::Invariant;
use crate::sim::facts::{Fact, Seen};

#[derive(Debug)]
pub(super) struct PriorityZero;

impl Invariant for PriorityZero {
    fn name(&self) -> &'static str {
        "a replica with priority 0 is never promoted"
    }

    fn check_fact(&mut self, seen: &Seen<'_>) -> Result<(), String> {
        if let Fact::Slaveof { group, node, priority: Some(0), target: None, .. } = seen.fact {
            let handover =
                seen.ledger.current(seen.daemon, group).and_then(|attempt| attempt.handover.as_ref());
            // A planned switchover is undone: the node was the primary before.
            if handover.is_some_and(|(old, _)| old == node) {
                return Ok(());
            }
            return Err(format!("d{} promotes {node}", seen.daemon));
        }
        Ok(())
    }
}
