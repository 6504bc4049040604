//! A data node, as strict mode sees it.

use crate::engine::fence::fences::Fences;
use crate::engine::fence::messages::{Details, NodeStatus, Role};
use crate::engine::state::strict::ByHand;
use crate::types::ids::CallNo;
use crate::types::strict::{PARKED, Record};
use crate::types::time::Time;

#[derive(Clone, Debug, Default)]
pub(crate) struct Node {
    /// Its name in the record.
    pub(crate) name: String,
    /// `host:port`, as other nodes are told to follow it.
    pub(crate) address: String,
    /// `None` if it has not answered, or while a command is pending.
    pub(crate) status: Option<NodeStatus>,
    pub(crate) details: Details,
    /// When it reported this status to the claim.
    pub(crate) answered_at: Time,
    /// The claim's fenced connection to it.
    pub(crate) connection: Option<CallNo>,
    /// Monitoring considers it down.
    pub(crate) is_down: bool,
    /// It is about to be stopped.
    pub(crate) is_leaving: bool,
    /// Clients could not reach it yet, so a switchover chooses it last.
    pub(crate) is_unready: bool,
    /// It is never changed: it holds the data of another group, or a person must decide about it.
    pub(crate) is_foreign: bool,
    /// A person has made it a primary.
    pub(crate) is_by_hand: bool,
}

impl Node {
    /// Adds what the node has reported over the claim's connection.
    pub(crate) fn with_answer<K: Ord + Clone>(self, fences: &Fences<K>, key: &K) -> Self {
        let (connection, answered_at) = fences.connection(key).unzip();
        let (status, details) = (fences.status(key).cloned(), fences.details(key));
        Self { status, details, connection, answered_at: answered_at.unwrap_or_default(), ..self }
    }

    /// Adds which nodes people have made primaries.
    pub(crate) fn with_promotions(self, by_hand: &ByHand) -> Self {
        let is_by_hand = by_hand.successor.as_ref() == Some(&self.name);
        Self {
            is_by_hand,
            is_foreign: self.is_foreign || !is_by_hand && by_hand.kept.contains(&self.name),
            ..self
        }
    }

    /// Whether a command to it has no reply yet.
    pub(crate) const fn is_pending(&self) -> bool {
        self.connection.is_some() && self.status.is_none()
    }

    /// Whether it has not answered, although it is up.
    pub(crate) const fn is_awaited(&self) -> bool {
        self.status.is_none() && !self.is_down
    }

    pub(crate) fn follows(&self, address: &str) -> bool {
        self.status
            .as_ref()
            .is_some_and(|status| matches!(&status.role, Role::Replica { of } if of == address))
    }

    /// Whether it has keys, or a file with their removal.
    pub(crate) fn has_data(&self) -> bool {
        self.status.as_ref().is_some_and(|status| !status.empty || !self.details.copy(status).has_nothing())
    }

    /// Whether only an administrator may promote it, because it has priority 0. The primary may keep its role.
    pub(crate) fn is_barred(&self, record: &Record) -> bool {
        self.name != record.primary && self.status.as_ref().is_some_and(|status| status.priority == 0)
    }

    pub(crate) fn is_parked(&self) -> bool {
        self.follows(PARKED)
    }

    pub(crate) fn is_primary(&self) -> bool {
        self.status.as_ref().is_some_and(|status| status.role == Role::Primary)
    }

    /// Whether the process that answers has caught up with the primary.
    pub(crate) fn is_recorded(&self, record: &Record) -> bool {
        self.status.as_ref().is_some_and(|status| record.has_process(&self.name, status.run_id.as_str()))
    }

    /// Whether it is the recorded primary, and still has that role.
    pub(crate) fn leads(&self, record: &Record) -> bool {
        self.name == record.primary && self.is_recorded(record) && self.is_primary()
    }
}

pub(crate) fn find<'n>(nodes: &'n [Node], name: &str) -> Option<&'n Node> {
    nodes.iter().find(|node| node.name == name)
}
