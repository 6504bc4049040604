//! The claimant's fenced connections to data nodes, and the status that each node reported on it. When a
//! connection breaks, the node's status is void.

use std::collections::BTreeMap;
use std::time::Duration;

use super::messages::{Command, Details, NodeStatus};
use crate::types::ids::{CallNo, RunId};
use crate::types::time::Time;

/// Time between two attempts to connect to a node.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// Time before a command is repeated if a node didn't carry it out.
const PACE: Duration = Duration::from_millis(15);

/// Time before a status request is repeated.
const ASK_PACE: Duration = Duration::from_millis(2);

fn pace(command: &Command) -> Duration {
    if *command == Command::Ask { ASK_PACE } else { PACE }
}

/// The connection to one node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum NodeFence {
    /// The connection is being opened. If an earlier one broke, `until` is how long to wait for it at least.
    Opening { call: CallNo, until: Option<Time> },
    /// The node is fenced.
    Open {
        connection: CallNo,
        status: NodeStatus,
        /// When it reported this status.
        answered_at: Time,
        pending: Option<CallNo>,
        /// The last command, and when it was sent.
        last: Option<(Command, Time)>,
        /// It was sent a command to follow another node.
        sent_follow: bool,
    },
    /// The node didn't answer, or the connection broke. `until`: how long to wait for the node at least.
    Shut { at: Time, until: Option<Time> },
}

/// The connections of one claim. `K` identifies a node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Fences<K> {
    nodes: BTreeMap<K, NodeFence>,
    details: BTreeMap<K, Details>,
}

impl<K> Default for Fences<K> {
    fn default() -> Self {
        Self { nodes: BTreeMap::new(), details: BTreeMap::new() }
    }
}

impl<K: Ord + Clone> Fences<K> {
    /// Returns a connection to open for each node that has none, and removes those of nodes that are no longer listed.
    pub(crate) fn open<V>(
        &mut self,
        nodes: &BTreeMap<K, V>,
        now: Time,
        call: &mut impl FnMut() -> CallNo,
    ) -> Vec<(K, CallNo)> {
        self.nodes.retain(|uid, _| nodes.contains_key(uid));
        let mut opened = Vec::new();
        for uid in nodes.keys() {
            let until = match self.nodes.get(uid) {
                None => None,
                Some(NodeFence::Shut { at, until }) if now >= *at + RETRY_INTERVAL => {
                    until.filter(|until| now < *until)
                }
                Some(NodeFence::Shut { .. } | NodeFence::Opening { .. } | NodeFence::Open { .. }) => continue,
            };
            let call = call();
            self.nodes.insert(uid.clone(), NodeFence::Opening { call, until });
            opened.push((uid.clone(), call));
        }
        opened
    }

    /// Keeps the details of the answer that [`Self::answered`] gets next.
    pub(crate) fn note_details(&mut self, node: &K, details: Details) {
        self.details.insert(node.clone(), details);
    }

    pub(crate) fn details(&self, node: &K) -> Details {
        self.details.get(node).copied().unwrap_or_default()
    }

    /// The number of the node's fenced connection, and the time of its last answer.
    pub(crate) fn connection(&self, node: &K) -> Option<(CallNo, Time)> {
        match self.nodes.get(node)? {
            NodeFence::Open { connection, answered_at, .. } => Some((*connection, *answered_at)),
            NodeFence::Opening { .. } | NodeFence::Shut { .. } => None,
        }
    }

    /// Processes an answer. `None` ends the connection, and `wait` is how long to wait for a new one. Returns
    /// whether the answer was expected.
    pub(crate) fn answered(
        &mut self,
        node: &K,
        call: CallNo,
        answer: Option<NodeStatus>,
        wait: Duration,
        now: Time,
    ) -> bool {
        let Some(fence) = self.nodes.get_mut(node) else { return false };
        match (&mut *fence, answer) {
            (NodeFence::Opening { call: opening, .. }, Some(status)) if *opening == call => {
                *fence = NodeFence::Open {
                    connection: call,
                    status,
                    answered_at: now,
                    pending: None,
                    last: None,
                    sent_follow: false,
                };
            }
            (NodeFence::Opening { call: opening, until }, None) if *opening == call => {
                *fence = NodeFence::Shut { at: now, until: *until };
            }
            (NodeFence::Open { status, answered_at, pending, .. }, Some(new)) if *pending == Some(call) => {
                // Another process answered. The status of the first one is void, and the new one isn't
                // fenced.
                if new.run_id == status.run_id {
                    (*status, *answered_at, *pending) = (new, now, None);
                } else {
                    *fence = NodeFence::Shut { at: now, until: Some(now + wait) };
                }
            }
            (NodeFence::Open { connection, pending, .. }, None)
                if *pending == Some(call) || *connection == call =>
            {
                *fence = NodeFence::Shut { at: now, until: Some(now + wait) };
            }
            (NodeFence::Opening { .. } | NodeFence::Open { .. } | NodeFence::Shut { .. }, _) => return false,
        }
        true
    }

    /// A node's status. It is unknown while a command is pending.
    pub(crate) fn status(&self, node: &K) -> Option<&NodeStatus> {
        match self.nodes.get(node)? {
            NodeFence::Open { status, pending: None, .. } => Some(status),
            NodeFence::Open { .. } | NodeFence::Opening { .. } | NodeFence::Shut { .. } => None,
        }
    }

    /// All nodes whose status is known.
    pub(crate) fn statuses(&self) -> impl Iterator<Item = (&K, &NodeStatus)> {
        self.nodes.keys().filter_map(|uid| Some((uid, self.status(uid)?)))
    }

    /// Nodes whose last answer is older than `age`, with their run ids.
    pub(crate) fn stale(&self, age: Duration, now: Time) -> Vec<(K, RunId)> {
        let old = |(uid, fence): (&K, &NodeFence)| match fence {
            NodeFence::Open { status, answered_at, pending: None, .. } if now >= *answered_at + age => {
                Some((uid.clone(), status.run_id.clone()))
            }
            NodeFence::Open { .. } | NodeFence::Opening { .. } | NodeFence::Shut { .. } => None,
        };
        self.nodes.iter().filter_map(old).collect()
    }

    /// Whether a command to a fenced node is pending.
    pub(crate) fn has_pending_command(&self, node: &K) -> bool {
        matches!(self.nodes.get(node), Some(NodeFence::Open { pending: Some(_), .. }))
    }

    /// Whether the node was sent a command to follow another one, over the current connection.
    pub(crate) fn was_sent_follow(&self, node: &K) -> bool {
        matches!(self.nodes.get(node), Some(NodeFence::Open { sent_follow: true, .. }))
    }

    /// Whether any answer of the node is pending.
    pub(crate) fn awaits_answer(&self, node: &K) -> bool {
        matches!(
            self.nodes.get(node),
            Some(NodeFence::Opening { .. } | NodeFence::Open { pending: Some(_), .. })
        )
    }

    /// Until when to wait for a node that doesn't answer: until `over`, or longer if it was fenced before.
    pub(crate) fn waits_until(&self, node: &K, over: Time) -> Option<Time> {
        match self.nodes.get(node) {
            Some(NodeFence::Shut { until, .. }) => Some(until.unwrap_or(over)),
            Some(NodeFence::Opening { .. } | NodeFence::Open { .. }) | None => None,
        }
    }

    /// Returns the connection for a command, unless another command is pending or the same one was sent just before.
    pub(crate) fn send(&mut self, node: &K, command: &Command, now: Time, call: CallNo) -> Option<CallNo> {
        if let Some(NodeFence::Open { connection, pending: pending @ None, last, sent_follow, .. }) =
            self.nodes.get_mut(node)
            && last.as_ref().is_none_or(|(known, at)| known != command || now >= *at + pace(known))
        {
            (*pending, *last) = (Some(call), Some((command.clone(), now)));
            *sent_follow |= matches!(command, Command::Follow(_) | Command::Demote(_));
            return Some(*connection);
        }
        None
    }

    /// When to act again if there is no answer.
    pub(crate) fn next_deadline(&self) -> Option<Time> {
        let due = |fence: &NodeFence| match fence {
            NodeFence::Shut { at, .. } => Some(*at + RETRY_INTERVAL),
            NodeFence::Open { pending: None, last, .. } => last.as_ref().map(|(known, at)| *at + pace(known)),
            NodeFence::Open { .. } | NodeFence::Opening { .. } => None,
        };
        self.nodes.values().filter_map(due).min()
    }
}
