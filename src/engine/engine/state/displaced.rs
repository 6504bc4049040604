//! A replaced primary, and whether it may be demoted without Sentinel's wait.

use crate::protocol::history::{History, ReplId};
use crate::types::time::Time;

/// A primary that was replaced since this process started, and that has not reported itself as a replica
/// since.
#[derive(Clone, Debug)]
pub(crate) struct Displaced {
    /// When it was replaced.
    pub(crate) at: Time,
    /// The run id of its process. Empty if unknown.
    pub(crate) run_id: String,
    /// The replication id that it had as a primary, if known.
    pub(crate) history: Option<ReplId>,
    /// The replication id of the last replaced primary whose data descend from `history`.
    descendant: Option<ReplId>,
    /// That process had just started, so its history is no later than the failover.
    pub(crate) had_restarted: bool,
    /// Since when it is seen to report itself as a primary again.
    pub(crate) reports_primary_since: Option<Time>,
    /// When it was last sent SLAVEOF.
    pub(crate) slaveof_sent_at: Option<Time>,
}

impl Displaced {
    pub(crate) const fn new(at: Time, run_id: String, history: Option<ReplId>, had_restarted: bool) -> Self {
        let descendant = None;
        Self {
            at,
            run_id,
            history,
            descendant,
            had_restarted,
            reports_primary_since: None,
            slaveof_sent_at: None,
        }
    }

    /// A later primary with this history is replaced, too. A history names only the one before it, so the line of
    /// primaries must be recorded.
    pub(crate) fn after_switch_from(mut self, replaced: Option<History>) -> Self {
        if let Some(History { id, previous: Some(previous), .. }) = replaced
            && Some(previous) == self.descendant.or(self.history)
        {
            self.descendant = Some(id);
        }
        self
    }

    /// Whether the node is still the old primary, or a restart of it, and was not promoted since. `now` is
    /// its history, `successor` that of the primary that replaced it. A promoted replica starts a new history
    /// and names the one that it continues. This shows the order of events without a clock:
    /// - The successor continues the history that this node still writes, or one that descends from it: the successor was
    ///   promoted later.
    /// - The history continues no other one: this process was never a replica, so nothing promoted it.
    /// - Another process than before continues the history that the node wrote itself: it loaded its own
    ///   data.
    /// - It was replaced after a restart, and still writes the history that it began then.
    pub(crate) fn is_stale_primary(&self, run_id: &str, now: &History, successor: &History) -> bool {
        let descends = self.descendant.is_some_and(|id| successor.previous == Some(id));
        let still_written = successor.previous == Some(now.id) || descends && self.history == Some(now.id);
        let continues_none = now.id != successor.id && now.previous.is_none();
        let another_process = !self.run_id.is_empty() && self.run_id != run_id;
        let own_data = another_process && now.previous.is_some() && now.previous == self.history;
        let is_restart = self.had_restarted && self.history == Some(now.id) && now.id != successor.id;
        still_written || continues_none || own_data || is_restart
    }

    /// Whether this is certainly the node that was replaced, and not another node at the same address: it is
    /// the same process, or writes or continues the same history.
    pub(crate) fn is_same_node(&self, run_id: &str, now: &History, successor: &History) -> bool {
        let same_process = !self.run_id.is_empty() && self.run_id == run_id;
        let same_history =
            successor.previous == Some(now.id) || self.history.is_some_and(|id| now.continues(id));
        same_process || same_history
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history(id: u8) -> History {
        History { id: [id; 20], previous: None, offset: 0 }
    }

    #[test]
    fn stale_primary_is_recognized_by_its_replication_history() {
        let displaced = Displaced::new(Time::from_millis(1), "a".to_owned(), Some([1; 20]), false);
        let from = |id: u8, previous: u8| History { previous: Some([previous; 20]), ..history(id) };
        let successor = from(2, 1);
        assert!(displaced.is_stale_primary("a", &history(1), &successor), "resumed after a freeze");
        assert!(
            displaced.is_stale_primary("a", &from(1, 8), &successor),
            "resumed after a freeze; it had been promoted before"
        );
        assert!(displaced.is_stale_primary("b", &history(3), &successor), "restarted without data");
        assert!(displaced.is_stale_primary("b", &from(3, 1), &successor), "restarted with its data");
        assert!(
            !displaced.is_stale_primary("a", &from(3, 1), &successor),
            "the same process was a replica in between"
        );
        assert!(
            !displaced.is_stale_primary("b", &from(3, 2), &successor),
            "it was a replica of the successor"
        );
        assert!(
            !displaced.is_stale_primary("b", &from(3, 8), &successor),
            "it was a replica of another node"
        );
        assert!(
            !displaced.is_stale_primary("a", &history(2), &successor),
            "it is a replica of the successor"
        );
        let later = History { previous: None, ..successor };
        assert!(
            !displaced.is_stale_primary("a", &from(1, 8), &later),
            "the order of the promotions is unknown"
        );
        let thrice = displaced.clone().after_switch_from(Some(successor)).after_switch_from(Some(from(3, 2)));
        assert!(thrice.is_stale_primary("a", &from(1, 8), &from(4, 3)), "two more primaries have followed");
        assert!(!thrice.is_stale_primary("a", &from(5, 3), &from(4, 3)), "it was promoted again");
        let apart = displaced.clone().after_switch_from(Some(from(2, 9)));
        assert!(!apart.is_stale_primary("a", &from(1, 8), &from(3, 2)), "the later ones have other data");
        let restarted = Displaced { history: Some([3; 20]), had_restarted: true, ..displaced.clone() };
        assert!(restarted.is_stale_primary("a", &from(3, 1), &successor), "replaced after its restart");
        assert!(!restarted.is_stale_primary("a", &from(4, 3), &successor), "promoted since");
        let unknown_history = Displaced { history: None, ..displaced };
        assert!(
            !unknown_history.is_stale_primary("b", &from(3, 1), &successor),
            "its own history is unknown"
        );
    }
}
