//! The safety rules of a claim. A model of the failover (`tests/simulation/claim_model/`) shows that each of
//! them is needed: with the feature `sim` a rule can be switched off, and the model finds what breaks without
//! it.

/// One safety rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Rule {
    /// Only a claimant changes data nodes, even for a repair.
    Repair,
    /// The claimant relies on a node's answers, and sends it commands, only over a connection of its own,
    /// after all other connections that could bring commands were closed.
    Fence,
    /// A server is promoted or followed only if its run id is the recorded one.
    RunId,
    /// A failover is closed as undone only when every candidate is known to be a replica.
    Tried,
    /// The Service is patched only after a direct read of the Lease that follows the read of the Service.
    Route,
    /// A missing Lease is created only after a wait, as a claim, and with an epoch above all known ones.
    Missing,
    /// A claim ends earlier for its holder than for the members that watch it.
    TwoThirds,
    /// A claim's time runs from the start of a write, not from its answer.
    FromTheStart,
}

/// The rules that apply: all of them, except in the model.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Rules {
    #[cfg(feature = "sim")]
    lacking: Option<Rule>,
}

#[cfg(feature = "sim")]
impl Rules {
    /// All rules except this one.
    #[must_use]
    pub const fn without(rule: Rule) -> Self {
        Self { lacking: Some(rule) }
    }

    pub(crate) fn applies(self, rule: Rule) -> bool {
        self.lacking != Some(rule)
    }
}

#[cfg(not(feature = "sim"))]
impl Rules {
    pub(crate) const fn applies(self, _: Rule) -> bool {
        true
    }
}
