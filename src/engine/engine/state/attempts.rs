//! The failover attempts that this daemon has begun or voted for, and when it may begin the next one.

use std::time::Duration;

use super::retry::doubled;
use crate::types::time::Time;

/// Votes for other daemons delay this daemon's own attempt by at most this time, plus up to a second at random.
/// The delay is longer while such a daemon runs its failover. An election takes less.
pub(crate) const DELAY_AFTER_VOTE: Duration = Duration::from_secs(9);
/// The time from the start of an attempt that failed to the next one, at first and at most.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(32);

#[derive(Debug, Default)]
pub(crate) struct Attempts {
    /// The start of this daemon's last attempt.
    own_at: Option<Time>,
    /// Its votes for other daemons since then.
    votes: Option<VotesForOthers>,
    /// Its attempts that have failed in this outage, although they could have succeeded.
    failed: u32,
    turn_at: Option<Time>,
    delay_logged_for: Option<Time>,
}

#[derive(Clone, Copy, Debug)]
struct VotesForOthers {
    first_at: Time,
    /// Until when the election is left to the daemon that got the last vote.
    wait_until: Time,
}

impl Attempts {
    /// The start of the last attempt, by this daemon or by one that it voted for.
    pub(crate) fn last_at(&self) -> Option<Time> {
        self.voted_at().or(self.own_at)
    }

    /// Set if the last attempt is that of another daemon.
    pub(crate) fn voted_at(&self) -> Option<Time> {
        self.votes.map(|votes| votes.first_at)
    }

    /// When it is this daemon's turn. It is set while the primary is objectively down.
    pub(crate) const fn turn_at(&self) -> Option<Time> {
        self.turn_at
    }

    /// `None` ends the outage.
    pub(crate) const fn set_turn(&mut self, at: Option<Time>) {
        self.turn_at = at;
        if at.is_none() {
            self.failed = 0;
        }
    }

    pub(crate) const fn begin(&mut self, at: Time) {
        self.own_at = Some(at);
        self.votes = None;
    }

    pub(crate) const fn count_failure(&mut self) {
        self.failed = self.failed.saturating_add(1);
    }

    /// Only the first vote of an outage starts the longest delay. Otherwise repeated requests could prevent this daemon's
    /// own attempt for ever.
    pub(crate) fn vote_for_other(
        &mut self,
        outage_since: Time,
        wait_until: Time,
        start: impl FnOnce() -> Time,
    ) {
        let first_at =
            self.voted_at().filter(|at| outage_since < *at + DELAY_AFTER_VOTE).unwrap_or_else(start);
        self.votes = Some(VotesForOthers { first_at, wait_until });
    }

    /// Until when its votes delay this daemon. `spacing` is redis-sentinel's time between two attempts.
    pub(crate) fn end_of_votes_delay(&self, spacing: Duration) -> Option<Time> {
        self.votes.map(|votes| votes.wait_until.min(votes.first_at + DELAY_AFTER_VOTE.min(spacing)))
    }

    /// When the next attempt may begin, if there was one before. The whole `spacing` applies only if it couldn't succeed.
    pub(crate) fn next_at(&self, spacing: Duration, can_succeed: bool) -> Option<Time> {
        if !can_succeed {
            let after_vote = self.voted_at().map(|at| at + DELAY_AFTER_VOTE.min(spacing));
            return self.own_at.map(|at| at + spacing).max(after_vote);
        }
        let pause = doubled(FIRST_PAUSE, self.failed.saturating_sub(1), LONGEST_PAUSE);
        self.own_at.map(|at| at + pause.min(spacing)).max(self.end_of_votes_delay(spacing))
    }

    /// True once for each attempt.
    pub(crate) fn is_delay_news(&mut self) -> bool {
        let last_at = self.last_at();
        std::mem::replace(&mut self.delay_logged_for, last_at) != last_at
    }
}
