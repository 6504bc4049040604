//! The rules that the simulation checks after every event. One rule per file, with the source that states it.

mod down_event_pairs;
mod early_demotion;
mod epochs_rise;
mod majority;
mod newest_known;
mod one_leader;
mod one_primary;
mod one_vote;
mod parallel_syncs;
mod priority_zero;
mod question_rate;
mod quorum;
mod saved_before_sent;
mod spaced_attempts;
mod switch_chain;
mod tilt;

pub(crate) use self::one_vote::vote;
use super::facts::Seen;

pub(crate) trait Invariant {
    /// The rule, as reports quote it.
    fn name(&self) -> &'static str;

    /// Records a fact and checks the rule.
    ///
    /// # Errors
    ///
    /// A description of the violation.
    fn check_fact(&mut self, seen: &Seen<'_>) -> Result<(), String>;
}

/// All invariants, for a new run.
pub(crate) fn all() -> Vec<Box<dyn Invariant>> {
    vec![
        Box::new(one_vote::OneVote::default()),
        Box::new(saved_before_sent::SavedBeforeSent::default()),
        Box::new(one_leader::OneLeader),
        Box::new(majority::Majority::default()),
        Box::new(quorum::Quorum::default()),
        Box::new(one_primary::OnePrimary::default()),
        Box::new(epochs_rise::EpochsRise::default()),
        Box::new(newest_known::NewestKnown::default()),
        Box::new(early_demotion::EarlyDemotion::default()),
        Box::new(question_rate::QuestionRate::default()),
        Box::new(priority_zero::PriorityZero),
        Box::new(spaced_attempts::SpacedAttempts::default()),
        Box::new(down_event_pairs::DownEventPairs::default()),
        Box::new(parallel_syncs::ParallelSyncs::default()),
        Box::new(tilt::Tilt::default()),
        Box::new(switch_chain::SwitchChain::default()),
    ]
}
