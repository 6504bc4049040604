//! Questions about the facts of a strict group.

use super::facts::{Facts, Replica};
use super::strict_facts::StrictFacts;

impl Facts {
    /// Strict mode, if failovers follow its rules.
    #[doc(hidden)]
    pub fn strict_in_force(&self) -> Option<&StrictFacts> {
        self.strict.as_ref().filter(|strict| strict.in_force)
    }

    /// Why strict mode refuses a failover, or would.
    #[doc(hidden)]
    pub fn strict_refusal(&self) -> Option<&str> {
        self.strict_in_force()?.refusal.as_deref()
    }

    /// Whether this node of a strict group is parked.
    #[doc(hidden)]
    pub fn is_parked(&self, address: &str) -> bool {
        self.strict.as_ref().is_some_and(|strict| strict.parked.iter().any(|parked| parked == address))
    }

    /// Why a strict failover wouldn't count this replica, as words that follow its name.
    #[doc(hidden)]
    pub fn why_uncounted(&self, replica: &Replica) -> Option<&str> {
        let (strict, at) = (self.strict_in_force()?, &replica.node.address);
        let uncounted = strict.uncounted.iter().find(|one| one.node == *at).map(|one| one.why.as_str());
        uncounted.or_else(|| strict.outside.contains(at).then_some("is not in the record of strict mode"))
    }
}
