//! The sequences of commands that must stay on one server, and how long a switchover waits for them.
//!
//! These are MULTI up to EXEC, WATCH up to EXEC, SCRIPT EXISTS with the next pipeline, and CLIENT CACHING with the next
//! command. All of them are called transactions here.

use std::time::Duration;

use tokio::time::Instant;

use super::Session;
use super::scripts::ScriptCheck;
use super::send::{Admit, Turn};

/// Libraries leave WATCH active on pooled connections, and SCRIPT EXISTS may be all that a client wanted to know. Neither
/// is waited for after this time.
const ABANDONED_AFTER: Duration = Duration::from_secs(1);
/// A client that runs slow transactions back to back is never between two of them when a hold begins. So during the attempts,
/// it rests after a slow one: its next MULTI or WATCH is delayed. The first rest outlasts the daemon's pause between two
/// holds. The later ones are longer, so that the overlapping transactions of a whole pool come to an end together.
const SLOW: Duration = Duration::from_millis(40);
const FIRST_REST: Duration = Duration::from_millis(70);
const LONGEST_REST: Duration = Duration::from_millis(630);

impl Session {
    pub(super) fn is_in_transaction(&self) -> bool {
        self.expected.is_open() || self.script_check == ScriptCheck::Asked || self.is_caching_next
    }

    /// Whether a switchover waits for the client to end its transaction. That includes the pipeline of a connection that will
    /// be closed, because its library would repeat the first part.
    pub(crate) fn is_transaction_awaited(&self, now: Instant) -> bool {
        self.expected.queues
            || self.is_mid_pipeline && self.is_bound()
            || self.is_in_transaction() && self.transaction_at.is_some_and(|at| now < at + ABANDONED_AFTER)
    }

    /// Takes a command that has passed. `was_open` is the state before it. Each WATCH or SCRIPT command shows that the
    /// connection is in use again.
    pub(super) fn time_transaction(&mut self, was_open: bool, turn: Turn) {
        if self.is_in_transaction() {
            if !was_open || matches!(self.last_name.0.as_slice(), b"watch" | b"script") {
                self.transaction_at = Some(turn.now);
            }
        } else if was_open
            && turn.admit != Admit::All
            && self.transaction_at.is_some_and(|at| turn.now >= at + SLOW)
        {
            self.last_rest = (self.last_rest * 3).clamp(FIRST_REST, LONGEST_REST);
            self.rests_until = Some(turn.now + self.last_rest);
        }
    }

    /// True once after a move has made an EXEC fail.
    pub(crate) fn take_conflict(&mut self) -> bool {
        std::mem::take(&mut self.has_new_conflict)
    }

    /// Set while a notice delays the client's next transaction.
    pub(crate) const fn rests_until(&self) -> Option<Instant> {
        self.rests_until
    }

    pub(crate) const fn end_rest(&mut self) {
        self.rests_until = None;
    }
}
