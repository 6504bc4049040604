//! The record of a strict group: its primary, and the data nodes that can hold confirmed writes.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::protocol::hello::ABSURD_EPOCH;
use crate::protocol::info::MAX_REPLICAS;

/// The annotation of a group's Lease that holds the record.
pub const ANNOTATION: &str = "vedette.dev/strict";
/// The address that a parked node replicates from. No server listens there.
pub const PARKED: &str = "127.0.0.1:1";
/// The last word of SENTINEL STRICT from a daemon that has a record. A daemon that has lost its file then asks for it.
pub const RECORDED: &str = "recorded";
/// Most data nodes in a record.
pub const MOST_NODES: usize = MAX_REPLICAS + 1;
/// Longest name or id in a record, in bytes.
const LONGEST_TEXT: usize = 300;

/// What a failover of a strict group must know. Only the newest claim can replace it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Record {
    /// A write is confirmed when this many replicas have it.
    pub replicas: u32,
    /// The epoch of the primary.
    pub epoch: u64,
    /// The primary's name in `nodes`.
    pub primary: String,
    /// The primary's replication id.
    pub id: String,
    /// The replication id that it continues; empty if there is none.
    pub earlier_id: String,
    /// The offset of its promotion. A node that is behind this may lack confirmed writes of earlier primaries.
    pub fork: u64,
    /// All data nodes, by `host:port` or by the names of their Pods. Each has the run id of the process that has
    /// caught up with the primary, or an empty text.
    pub nodes: BTreeMap<String, String>,
    /// The number of daemons. It keeps the majority the same while a daemon has forgotten the others.
    pub daemons: usize,
}

impl Record {
    /// Reads a record from JSON. The error says what is wrong.
    pub fn parse(text: &str) -> Result<Self, String> {
        let record: Self = serde_json::from_str(text).map_err(|error| error.to_string())?;
        record.check().map(|()| record)
    }

    pub fn print(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }

    fn check(&self) -> Result<(), String> {
        let mut texts =
            self.nodes.iter().flat_map(|(name, run)| [name, run]).chain([&self.id, &self.earlier_id]);
        if self.nodes.len() > MOST_NODES || texts.any(|text| text.len() > LONGEST_TEXT) {
            Err(format!("the limits are {MOST_NODES} nodes, and {LONGEST_TEXT} bytes for a name or id"))
        } else if self.replicas == 0 || self.confirming() >= self.nodes.len() {
            Err(format!("replicas is {}, but there are {} nodes", self.replicas, self.nodes.len()))
        } else if !self.nodes.contains_key(&self.primary) {
            Err("the primary is not among the nodes".to_owned())
        } else if self.epoch >= ABSURD_EPOCH {
            Err(format!("the epoch {} is too high", self.epoch))
        } else {
            Ok(())
        }
    }

    /// [`Self::replicas`], for comparisons with numbers of nodes.
    pub fn confirming(&self) -> usize {
        usize::try_from(self.replicas).unwrap_or(usize::MAX)
    }

    /// How many nodes a failover must compare, so that one of them has each confirmed write.
    pub fn needed(&self) -> usize {
        self.nodes.len().saturating_sub(self.confirming())
    }

    /// Whether this process of a node has caught up with the primary.
    pub fn has_process(&self, name: &str, run_id: &str) -> bool {
        !run_id.is_empty() && self.nodes.get(name).is_some_and(|recorded| recorded == run_id)
    }
}

/// Identifies a claim among daemons that vote. A later claim has a higher ticket.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Ticket {
    pub number: u64,
    /// The id of the daemon that claims.
    pub daemon: String,
}

/// One write of the record among daemons that vote.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Stored {
    /// The claim that wrote it.
    pub ticket: Ticket,
    /// Counts the writes of that claim.
    pub serial: u64,
    /// `None`: strict mode is off.
    pub record: Option<Record>,
}

impl Stored {
    pub fn is_newer_than(&self, other: &Self) -> bool {
        (&self.ticket, self.serial) > (&other.ticket, other.serial)
    }

    fn is_valid(&self) -> bool {
        self.ticket.is_valid() && self.record.as_ref().is_none_or(|record| record.check().is_ok())
    }
}

impl Ticket {
    fn is_valid(&self) -> bool {
        self.number < ABSURD_EPOCH && self.daemon.len() <= LONGEST_TEXT
    }
}

/// A request of a claim, in SENTINEL STRICT.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Ask {
    Claim(Ticket),
    Store(Stored),
    Release(Ticket),
}

impl Ask {
    /// What the signature covers besides the request.
    pub fn about(group: &str) -> String {
        format!("strict {group}")
    }

    pub const fn ticket(&self) -> &Ticket {
        match self {
            Self::Claim(ticket) | Self::Release(ticket) | Self::Store(Stored { ticket, .. }) => ticket,
        }
    }

    pub fn parse(text: &str) -> Option<Self> {
        serde_json::from_str(text).ok().filter(|ask| match ask {
            Self::Claim(ticket) | Self::Release(ticket) => ticket.is_valid(),
            Self::Store(stored) => stored.is_valid(),
        })
    }

    pub fn print(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }
}

/// The reply to SENTINEL STRICT.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer {
    /// The daemon's `vedette strict`.
    pub wants: u32,
    /// It has accepted the request, and has saved that.
    #[serde(rename = "accepted")]
    pub is_accepted: bool,
    /// The last write of its configuration file has failed.
    #[serde(rename = "cannotSave")]
    pub cannot_save: bool,
    #[serde(flatten)]
    pub share: Share,
}

impl Answer {
    pub fn parse(text: &str) -> Option<Self> {
        serde_json::from_str(text).ok().filter(|answer: &Self| answer.share.is_valid())
    }

    pub fn print(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }
}

/// One daemon's share of a group's record, as the configuration file stores it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Share {
    /// The newest claim that this daemon has granted. It refuses the writes of older ones.
    #[doc(hidden)]
    pub granted: Ticket,
    /// The newest write that it knows.
    #[doc(hidden)]
    pub stored: Stored,
}

impl Share {
    /// Whether a value from a file or from another daemon is within the limits.
    #[doc(hidden)]
    pub fn is_valid(&self) -> bool {
        self.granted.is_valid() && self.stored.is_valid()
    }

    /// Grants a claim if it is newer than all before it. No ticket is granted twice, so a daemon that has restarted
    /// can't write two different records under one ticket.
    #[doc(hidden)]
    pub fn grant(&mut self, ticket: &Ticket) -> bool {
        let is_newest = *ticket > self.granted;
        if is_newest {
            self.granted = ticket.clone();
        }
        is_newest
    }

    /// Takes a write, unless a newer claim was granted.
    #[doc(hidden)]
    pub fn store(&mut self, stored: &Stored) -> bool {
        let is_newest = stored.ticket >= self.granted;
        if is_newest {
            self.learn(stored);
        }
        is_newest
    }

    /// Takes a write that another daemon has, if it is newer. Its claim isn't told, so it never counts for a commit.
    #[doc(hidden)]
    pub fn learn(&mut self, stored: &Stored) -> bool {
        let is_newer = stored.is_newer_than(&self.stored);
        if is_newer {
            self.granted = self.granted.clone().max(stored.ticket.clone());
            self.stored = stored.clone();
        }
        is_newer
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = r#"{"replicas":1,"epoch":7,"primary":"a","id":"x","earlierId":"","fork":9,"nodes":{"a":"r1","b":"r2","c":""},"daemons":3}"#;

    #[test]
    fn a_record_keeps_its_form() {
        let record = Record::parse(TEXT).unwrap();
        assert_eq!(record.print(), TEXT);
        assert_eq!(record.needed(), 2);
        assert!(
            record.has_process("b", "r2") && !record.has_process("b", "r1") && !record.has_process("c", "")
        );
    }

    #[test]
    fn a_record_that_would_make_a_failover_count_nothing_is_refused() {
        for (from, to, error) in [
            ("\"replicas\":1", "\"replicas\":3", "replicas is 3, but there are 3 nodes"),
            ("\"replicas\":1", "\"replicas\":0", "replicas is 0"),
            ("\"primary\":\"a\"", "\"primary\":\"d\"", "not among the nodes"),
            ("\"fork\":9,", "", "missing field `fork`"),
        ] {
            let found = Record::parse(&TEXT.replace(from, to)).unwrap_err();
            assert!(found.contains(error), "{found}");
        }
    }
}
