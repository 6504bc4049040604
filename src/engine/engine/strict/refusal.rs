//! Why a strict failover can't promote a node, and what an administrator can do.

use std::fmt::Write as _;

use crate::engine::state::strict::Why;
use crate::types::strict::Record;

/// Most nodes that a refusal names.
const MOST_NAMED: usize = 5;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Lack {
    /// Only this many nodes count.
    Nodes(usize),
    /// No node has reached the offset at which the primary was promoted.
    Fork,
    /// Only a node with priority 0 could be promoted.
    Priority,
    /// The requested node can't be promoted.
    Target(String),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Refusal {
    pub(crate) lack: Lack,
    /// The nodes that don't count.
    pub(crate) missing: Vec<(String, Why)>,
    /// The address of the node with the most data among those that answer.
    pub(crate) offer: Option<String>,
    /// How many recorded nodes answer.
    pub(crate) answering: usize,
}

impl Refusal {
    /// One line for the log, a reply and an Event.
    pub(crate) fn text(&self, group: &str, record: &Record) -> String {
        let mut text = format!("Strict mode refuses a failover of '{group}': ");
        let (all, needed) = (record.nodes.len(), record.needed());
        let _ = match &self.lack {
            Lack::Nodes(counted) => {
                write!(text, "it must compare {needed} of {all} data nodes, and has {counted}.")
            }
            Lack::Fork => write!(text, "no node that answers has all the data that the primary began with."),
            Lack::Priority => write!(text, "the node with the most data has replica-priority 0."),
            Lack::Target(name) => write!(text, "'{name}' may lack confirmed writes."),
        };
        for (name, why) in self.missing.iter().take(MOST_NAMED) {
            let _ = write!(text, " '{name}' {}.", why.text());
        }
        let Some(offer) = &self.offer else { return text + " Start the data nodes" };
        if matches!(self.lack, Lack::Target(_)) {
            return format!("{text} The node with the most data is {offer}");
        }
        let advice = if self.lack == Lack::Priority {
            "To promote it anyway"
        } else if self.answering < all {
            "Confirmed writes may exist only there. Bring a node back, or give these writes up"
        } else {
            "It is unknown which node has all confirmed writes. Compare their data, and choose one"
        };
        let _ = write!(text, " {advice}: SENTINEL FAILOVER {group} TO {offer} ACCEPT-LOSS");
        if self.answering <= record.confirming() {
            let replicas = self.answering - 1;
            let _ = write!(
                text,
                ". That node then accepts writes only after CONFIG SET min-replicas-to-write {replicas}"
            );
        }
        text
    }
}
