//! Commands that change a data node, and that the node has refused.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::engine::state::retry::LastAsked;
use crate::types::time::Time;

/// A refusal is reported for this time, unless the node restarts or accepts the command.
const KEPT_FOR: Duration = Duration::from_secs(24 * 3600);
/// Most refusals that are kept for a group.
const MOST: usize = 64;
/// Most characters that are kept of a server's reply.
const LONGEST_REPLY: usize = 200;

/// A command that changes a data node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Change {
    Role,
    Rewrite,
    Kill,
    Pause,
    Unpause,
    KillScript,
}

impl Change {
    pub(crate) const fn command(self) -> &'static str {
        match self {
            Self::Role => "SLAVEOF",
            Self::Rewrite => "CONFIG REWRITE",
            Self::Kill => "CLIENT KILL",
            Self::Pause => "CLIENT PAUSE",
            Self::Unpause => "CLIENT UNPAUSE",
            Self::KillScript => "SCRIPT KILL",
        }
    }

    /// What follows if the node refuses it, as a sentence.
    pub(crate) const fn effect(self) -> &'static str {
        match self {
            Self::Role => "Its role can't be changed.",
            Self::Rewrite => "After a restart it may have its former role.",
            Self::Kill => "Its clients stay connected, and don't learn of a new primary.",
            Self::Pause => "It can't hand over the role of the primary without a loss of writes.",
            Self::Unpause => "After a switchover its clients wait until the pause is over.",
            Self::KillScript => "It answers nothing until its script ends.",
        }
    }
}

/// The last refusal of one command by one node.
#[derive(Debug)]
pub(crate) struct Refused {
    /// The server's words.
    pub(crate) reply: String,
    pub(crate) at: Time,
    /// The process that refused. Empty if unknown.
    run_id: String,
}

impl Refused {
    pub(crate) fn new(reply: &str, run_id: &str, at: Time) -> Self {
        let reply = reply.chars().filter(|c| !c.is_control()).take(LONGEST_REPLY).collect::<String>();
        Self { reply: reply.trim_end().to_owned(), at, run_id: run_id.to_owned() }
    }

    /// Whether it still describes the node, whose process has this run id.
    pub(crate) fn holds_for(&self, run_id: &str, now: Time) -> bool {
        (self.run_id.is_empty() || run_id.is_empty() || self.run_id == run_id)
            && now.since(self.at) < KEPT_FOR
    }
}

/// The refusals of a group's nodes, by their addresses: a switch makes new instances of all nodes.
#[derive(Debug, Default)]
pub(crate) struct Refusals(BTreeMap<(String, Change), Refused>);

impl Refusals {
    /// Records a refusal. Returns whether it is news.
    pub(crate) fn refused(&mut self, node: &str, change: Change, refused: Refused) -> bool {
        let key = (node.to_owned(), change);
        let is_known =
            |known: Refused| known.reply == refused.reply && known.holds_for(&refused.run_id, refused.at);
        let is_news = !self.0.remove(&key).is_some_and(is_known);
        let oldest = self.0.iter().min_by_key(|(_, known)| known.at).map(|(key, _)| key.clone());
        if let Some(oldest) = oldest.filter(|_| self.0.len() >= MOST) {
            self.0.remove(&oldest);
        }
        self.0.insert(key, refused);
        is_news
    }

    pub(crate) fn accepted(&mut self, node: &str, change: Change) {
        self.0.remove(&(node.to_owned(), change));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The refusals of one node.
    pub(crate) fn of<'a>(&'a self, node: &str) -> impl Iterator<Item = (Change, &'a Refused)> + use<'a> {
        let range = (node.to_owned(), Change::Role)..=(node.to_owned(), Change::KillScript);
        self.0.range(range).map(|((_, change), refused)| (*change, refused))
    }
}

/// A request that shows whether a node allows SLAVEOF, and changes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RoleProbe {
    /// ACL DRYRUN.
    DryRun,
    /// SLAVEOF without a valid port.
    Invalid,
}

/// A node's last [`RoleProbe`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct RoleCheck {
    pub(crate) asked: LastAsked,
    /// The node has run the invalid SLAVEOF, and has counted an error.
    pub(crate) has_run: bool,
}

/// The writes of clients that a node had refused at its last INFO.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RefusedWrites {
    pub(crate) for_replicas: u64,
    pub(crate) for_memory: u64,
    /// The replicas that counted for `min-replicas-to-write`.
    pub(crate) good_replicas: Option<usize>,
}

/// Whether an error is temporary: the node loads its data, or a script runs or has just ended.
pub(crate) fn is_temporary(text: &str) -> bool {
    ["LOADING", "BUSY", "NOTBUSY"].iter().any(|code| text.starts_with(code))
}

/// Whether an error says that a password is missing or wrong.
pub(crate) fn is_wrong_password(text: &str) -> bool {
    text.starts_with("NOAUTH") || text.starts_with("WRONGPASS")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_is_news_once_for_each_process_and_reply() {
        let mut refusals = Refusals::default();
        let mut note =
            |reply, run_id| refusals.refused("a:1", Change::Role, Refused::new(reply, run_id, Time::ZERO));
        let news = [note("ERR x", "1"), note("ERR x", "1"), note("ERR y", "1"), note("ERR y", "2")];
        assert_eq!(news, [true, false, true, true]);
    }

    #[test]
    fn the_oldest_refusal_makes_room() {
        let mut refusals = Refusals::default();
        for node in 0..=MOST as u64 {
            refusals.refused(
                &node.to_string(),
                Change::Kill,
                Refused::new("ERR", "", Time::from_millis(node)),
            );
        }
        assert_eq!((refusals.0.len(), refusals.of("0").count(), refusals.of("1").count()), (MOST, 0, 1));
    }
}
