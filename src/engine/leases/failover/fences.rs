//! The claimant's fenced connections to data nodes, and the status that each node reported on it. When a
//! connection breaks, the node's status is void.

use std::collections::BTreeMap;
use std::time::Duration;

use super::instance::Instance;
use super::messages::{Command, Listed, NodeStatus, Output, Role};
use crate::types::ids::{CallNo, PodUid, RunId};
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

/// The connections of one claim.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Fences(BTreeMap<PodUid, NodeFence>);

impl Fences {
    /// Opens a connection to each node that has none, and removes those of nodes that are no longer listed.
    pub(crate) fn open(
        &mut self,
        nodes: &BTreeMap<PodUid, Listed>,
        cut: bool,
        now: Time,
        call: &mut impl FnMut() -> CallNo,
        out: &mut Vec<Output>,
    ) {
        self.0.retain(|uid, _| nodes.contains_key(uid));
        for uid in nodes.keys() {
            let until = match self.0.get(uid) {
                None => None,
                Some(NodeFence::Shut { at, until }) if now >= *at + RETRY_INTERVAL => {
                    until.filter(|until| now < *until)
                }
                Some(NodeFence::Shut { .. } | NodeFence::Opening { .. } | NodeFence::Open { .. }) => continue,
            };
            let call = call();
            self.0.insert(uid.clone(), NodeFence::Opening { call, until });
            out.push(Output::Fence { node: uid.clone(), call, cut });
        }
    }

    /// Processes an answer. `None` ends the connection, and `wait` is how long to wait for a new one. Returns
    /// whether the answer was expected.
    pub(crate) fn answered(
        &mut self,
        node: &PodUid,
        call: CallNo,
        answer: Option<NodeStatus>,
        wait: Duration,
        now: Time,
    ) -> bool {
        let Some(fence) = self.0.get_mut(node) else { return false };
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
    pub(crate) fn status(&self, node: &PodUid) -> Option<&NodeStatus> {
        match self.0.get(node)? {
            NodeFence::Open { status, pending: None, .. } => Some(status),
            NodeFence::Open { .. } | NodeFence::Opening { .. } | NodeFence::Shut { .. } => None,
        }
    }

    /// All nodes whose status is known.
    pub(crate) fn statuses(&self) -> impl Iterator<Item = (&PodUid, &NodeStatus)> {
        self.0.keys().filter_map(|uid| Some((uid, self.status(uid)?)))
    }

    /// Nodes whose last answer is older than `age`, with their run ids.
    pub(crate) fn stale(&self, age: Duration, now: Time) -> Vec<(PodUid, RunId)> {
        let old = |(uid, fence): (&PodUid, &NodeFence)| match fence {
            NodeFence::Open { status, answered_at, pending: None, .. } if now >= *answered_at + age => {
                Some((uid.clone(), status.run_id.clone()))
            }
            NodeFence::Open { .. } | NodeFence::Opening { .. } | NodeFence::Shut { .. } => None,
        };
        self.0.iter().filter_map(old).collect()
    }

    /// Whether a command to a fenced node is pending.
    pub(crate) fn has_pending_command(&self, node: &PodUid) -> bool {
        matches!(self.0.get(node), Some(NodeFence::Open { pending: Some(_), .. }))
    }

    /// Whether the node was sent a command to follow another one, over the current connection.
    pub(crate) fn was_sent_follow(&self, node: &PodUid) -> bool {
        matches!(self.0.get(node), Some(NodeFence::Open { sent_follow: true, .. }))
    }

    /// Whether any answer of the node is pending.
    pub(crate) fn awaits_answer(&self, node: &PodUid) -> bool {
        matches!(self.0.get(node), Some(NodeFence::Opening { .. } | NodeFence::Open { pending: Some(_), .. }))
    }

    /// Until when to wait for a node that doesn't answer: until `over`, or longer if it was fenced before.
    pub(crate) fn waits_until(&self, node: &PodUid, over: Time) -> Option<Time> {
        match self.0.get(node) {
            Some(NodeFence::Shut { until, .. }) => Some(until.unwrap_or(over)),
            Some(NodeFence::Opening { .. } | NodeFence::Open { .. }) | None => None,
        }
    }

    /// Whether this process is fenced and is a replica. Then no earlier command can promote it any more.
    pub(crate) fn is_replica(&self, instance: &Instance) -> bool {
        self.status(&instance.uid).is_some_and(|status| {
            matches!(status.role, Role::Replica { .. }) && status.run_id == instance.run_id
        })
    }

    /// Whether this process is a primary. `None` if its Pod has not answered.
    pub(crate) fn is_primary(&self, instance: &Instance) -> Option<bool> {
        let status = self.status(&instance.uid)?;
        Some(status.role == Role::Primary && status.run_id == instance.run_id)
    }

    /// Sends a command, unless another one is pending or the same one was sent just before.
    pub(crate) fn send(
        &mut self,
        node: &PodUid,
        run_id: &RunId,
        command: Command,
        now: Time,
        call: CallNo,
        out: &mut Vec<Output>,
    ) {
        if let Some(NodeFence::Open { connection, pending: pending @ None, last, sent_follow, .. }) =
            self.0.get_mut(node)
            && last.as_ref().is_none_or(|(known, at)| *known != command || now >= *at + pace(known))
        {
            (*pending, *last) = (Some(call), Some((command.clone(), now)));
            *sent_follow |= matches!(command, Command::Follow(_) | Command::Demote(_));
            let (node, run_id, connection) = (node.clone(), run_id.clone(), *connection);
            out.push(Output::Command { node, connection, call, run_id, command });
        }
    }

    /// When to act again if there is no answer.
    pub(crate) fn next_deadline(&self) -> Option<Time> {
        let due = |fence: &NodeFence| match fence {
            NodeFence::Shut { at, .. } => Some(*at + RETRY_INTERVAL),
            NodeFence::Open { pending: None, last, .. } => last.as_ref().map(|(known, at)| *at + pace(known)),
            NodeFence::Open { .. } | NodeFence::Opening { .. } => None,
        };
        self.0.values().filter_map(due).min()
    }
}
