//! Where each data node was last seen. This outlasts a restart of the node, a switch, and SENTINEL RESET.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use super::addresses::Address;
use crate::protocol::copy::{DataCopy, Excess};
use crate::protocol::info::{Files, Info};
use crate::protocol::role::Role;
use crate::types::time::Time;

/// How many nodes are remembered besides the listed ones.
const SPARE: usize = 8;
/// The bytes of a snapshot without keys, by the server's version.
const EMPTY_SNAPSHOT: RangeInclusive<u64> = 80..=100;

/// What one reply to INFO says about a node's data, and where they can have come from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Evidence {
    pub(crate) copy: DataCopy,
    pub(crate) is_primary: bool,
    pub(crate) appends: bool,
    /// A replica that has finished a synchronization. Its data don't come from its own files.
    has_synchronized: bool,
    /// A primary that continues no stream, and has loaded no snapshot with keys.
    has_loaded_nothing: bool,
    files: Files,
}

impl Evidence {
    /// `None` while the node loads its data.
    pub(crate) fn of(info: &Info<'_>) -> Option<Self> {
        let is_primary = info.role == Some(Role::Primary);
        // Servers before Redis 7 don't say what they have loaded.
        let is_all_new = info.files.changes.is_some_and(|changes| changes >= info.keys);
        let has_no_snapshot = !info.appends && info.files.loaded_keys.map_or(is_all_new, |keys| keys == 0);
        Some(Self {
            copy: DataCopy::of(info)?,
            is_primary,
            appends: info.appends,
            has_synchronized: !is_primary && !info.was_never_linked(),
            has_loaded_nothing: is_primary
                && info.previous_id.is_empty()
                && (info.keys == 0 || has_no_snapshot),
            files: info.files,
        })
    }
}

/// A node's last report.
#[derive(Clone, Debug)]
pub(crate) struct Sighting {
    pub(crate) run_id: String,
    pub(crate) at: Time,
    /// [`super::group::Group::generation`] at that time.
    pub(crate) generation: u64,
    pub(crate) evidence: Evidence,
    /// The primary's offset when it had lost this replica.
    pub(crate) left_at: Option<u64>,
    /// Its machine has closed the connection, so it was running when the process ended, and kept the files whole.
    pub(crate) has_closed: bool,
}

impl Sighting {
    /// What the next process has read from an append-only file. Such a file has no replication id.
    fn reloaded(&self, files: &Files) -> DataCopy {
        let Evidence { copy, is_primary, files: before, .. } = self.evidence;
        let limit = self.left_at.unwrap_or(u64::MAX).max(copy.offset());
        let has_shrunk = files.append_size < before.append_size;
        let has_empty_base = files.loaded_keys == Some(0)
            && files.append_base.is_some_and(|size| size == 0 || EMPTY_SNAPSHOT.contains(&size));
        // A server's first base counts as 0 bytes until it restarts. Before Redis 7, all that it loads counts as the base.
        let has_same_base = files.append_base == before.append_base
            || has_empty_base && before.append_base == Some(0)
            || files.loaded_keys.is_none() && !has_shrunk;
        let is_earlier = if has_same_base { has_shrunk } else { has_empty_base && !copy.is_empty() };
        if is_earlier {
            copy.reaching(0, copy.offset().saturating_sub(1))
        } else if !has_same_base {
            // It was rewritten since, or is an old file.
            copy.reaching(0, limit)
        } else if is_primary && self.has_closed {
            copy.whole()
        } else {
            copy.reaching(copy.offset(), limit)
        }
    }
}

/// The copy of one of the group's primaries.
#[derive(Clone, Debug)]
pub(crate) struct Line {
    pub(crate) copy: DataCopy,
    /// `host:port`, as people see it.
    pub(crate) node: String,
    pub(crate) run_id: String,
    pub(crate) at: Time,
    pub(crate) appends: bool,
}

/// The group has a new primary process, whose data are being compared with those of the one before.
#[derive(Clone, Debug)]
pub(crate) struct Succession {
    /// After a restart this includes what the replicas have received.
    pub(crate) before: Line,
    pub(crate) since: Time,
    /// The new process has the address of the old one.
    pub(crate) is_restart: bool,
    /// It began during a pause, so an administrator has chosen its data.
    pub(crate) is_intended: bool,
    /// It has started from a snapshot, and has sent a replica all its data.
    pub(crate) has_sent_all: bool,
}

/// The last time that writes were or may have been discarded.
#[derive(Clone, Debug)]
pub(crate) struct Loss {
    pub(crate) at: Time,
    pub(crate) excess: Excess,
    /// Without a full stop.
    pub(crate) text: String,
    /// No Kubernetes Event tells of it yet.
    pub(crate) is_new: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Copies {
    /// Boxed, because a map reserves room for several values.
    seen: BTreeMap<String, Box<Sighting>>,
    /// With Leases: the names of the Pods. A Pod keeps its name and its volume, but not its address.
    pub(crate) pods: Vec<(String, Address)>,
    /// What the primary held when it last reported.
    pub(crate) line: Option<Line>,
    pub(crate) succession: Option<Box<Succession>>,
    pub(crate) loss: Option<Loss>,
    /// The run id of the primary that was last promoted again, whatever it had lost.
    pub(crate) accepted: String,
}

impl Copies {
    /// The primary has just restarted, and nobody has decided that its data count.
    pub(crate) fn restart(&self) -> Option<&Succession> {
        let is_open = || self.line.as_ref().is_some_and(|line| line.run_id != self.accepted);
        self.succession.as_deref().filter(|succession| succession.is_restart && is_open())
    }

    /// The primary's copy, by its last report.
    pub(crate) fn of_primary(&self) -> Option<DataCopy> {
        self.line.as_ref().map(|line| line.copy)
    }

    pub(crate) fn sighting(&mut self, node: &str) -> Option<&mut Sighting> {
        self.seen.get_mut(node).map(Box::as_mut)
    }

    /// Completes a node's report with all that is known about the origin of its data.
    pub(crate) fn trace(&self, node: &str, run_id: &str, evidence: Evidence) -> Evidence {
        let known =
            self.line.iter().map(|line| &line.copy).chain(self.seen.values().map(|it| &it.evidence.copy));
        let copy = known.fold(evidence.copy, DataCopy::completed_by);
        let last = self
            .seen
            .get(node)
            .filter(|last| !evidence.has_synchronized && !copy.is_related(&last.evidence.copy));
        let copy = match last {
            // A primary takes a new id when it creates or drops its backlog.
            Some(last) if last.run_id == run_id => {
                let is_renamed = last.evidence.is_primary && evidence.is_primary && !copy.has_origin();
                if is_renamed { copy.based_on(&last.evidence.copy.whole(), true) } else { copy }
            }
            Some(_) if evidence.has_loaded_nothing => copy.begun_empty(),
            Some(last) if evidence.appends && last.evidence.appends && !copy.is_empty() => {
                evidence.copy.based_on(&last.reloaded(&evidence.files), evidence.is_primary)
            }
            Some(_) | None => copy,
        };
        Evidence { copy, ..evidence }
    }

    /// Returns the node's previous sighting. `listed` is the number of the group's nodes.
    pub(crate) fn note(&mut self, node: String, sighting: Sighting, listed: usize) -> Option<Sighting> {
        if let Some(known) = self.sighting(&node) {
            return Some(std::mem::replace(known, sighting));
        }
        let oldest = self.seen.iter().min_by_key(|(_, it)| it.at).map(|(node, _)| node.clone());
        if let Some(oldest) = oldest.filter(|_| self.seen.len() >= listed + SPARE) {
            self.seen.remove(&oldest);
        }
        self.seen.insert(node, Box::new(sighting));
        None
    }
}

/// A replica has become a primary, and no switch has followed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Promotion {
    /// When it was last seen as a replica.
    pub(crate) after: Time,
    pub(crate) is_in_pause: bool,
    /// The primary has gone on working since, so both have writes of their own.
    pub(crate) is_apart: bool,
    /// Set if it has taken over from a primary that was away: when that was last the case.
    pub(crate) stood_in_at: Option<Time>,
}
