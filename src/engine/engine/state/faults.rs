//! Faults that the simulation gives to an engine: it can be as slow as redis-sentinel, or make a certain
//! mistake, to prove that the simulation finds the mistake. Without the feature `sim` there are none.

use crate::engine::policy::Rules;

/// A mistake that the simulation must find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mistake {
    /// A vote is sent before it is on the disk.
    VoteBeforeSave,
    /// A daemon is elected with one vote too few.
    OneVoteShort,
    /// Opinions about an earlier primary count for the present one.
    OldOpinions,
    /// A primary in the wrong role is demoted at once, on old information.
    DemoteOnOldKnowledge,
    /// A promotion is announced before it is on the disk.
    CommitBeforeSave,
    /// A planned switchover doesn't wait until the candidate has received all writes.
    PromoteBehind,
    /// A failover continues, and nodes are reconfigured, while a newer configuration is being saved.
    ActWhileAdopting,
    /// A newer configuration is followed because of a hello alone.
    FollowUnverifiedHellos,
}

/// The faults of one engine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Faults {
    #[cfg(feature = "sim")]
    slow: bool,
    #[cfg(feature = "sim")]
    mistake: Option<Mistake>,
    #[cfg(test)]
    policy: Option<Rules>,
}

#[cfg(feature = "sim")]
impl Faults {
    /// The faults of a daemon that makes this mistake.
    #[must_use]
    pub const fn mistaken(mistake: Mistake) -> Self {
        Self {
            slow: false,
            mistake: Some(mistake),
            #[cfg(test)]
            policy: None,
        }
    }

    /// The same, as slow as redis-sentinel: it evaluates a group ten times a second, starts an election up to
    /// a second late, sends no request before its period is over, and requests INFO at most once a second.
    #[must_use]
    pub const fn slowed(self, slow: bool) -> Self {
        Self { slow, ..self }
    }

    pub(crate) const fn slow(self) -> bool {
        self.slow
    }

    pub(crate) fn makes(self, mistake: Mistake) -> bool {
        self.mistake == Some(mistake)
    }
}

#[cfg(not(feature = "sim"))]
impl Faults {
    pub(crate) const fn slow(self) -> bool {
        false
    }

    pub(crate) const fn makes(self, _: Mistake) -> bool {
        false
    }
}

impl Faults {
    /// The same, with only these rules of the failover policy.
    #[cfg(test)]
    pub(crate) const fn with_policy(mut self, rules: Rules) -> Self {
        self.policy = Some(rules);
        self
    }

    pub(crate) const fn policy(self) -> Rules {
        #[cfg(test)]
        if let Some(rules) = self.policy {
            return rules;
        }
        Rules::ALL
    }
}
