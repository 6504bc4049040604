//! Where each data node was last seen. This outlasts a restart of the node, a switch, and SENTINEL RESET.

use std::collections::BTreeMap;

use super::addresses::Address;
use super::life::{Earlier, Life};
use super::reports::Reports;
use crate::engine::policy::{Data, Traffic};
use crate::protocol::copy::{DataCopy, Excess};
use crate::protocol::info::Info;
use crate::protocol::mark::Mark;
use crate::protocol::role::Role;
use crate::types::time::Time;

/// How many nodes are remembered besides the listed ones.
const SPARE: usize = 8;

/// What one reply to INFO says about a node's data, and where they can have come from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[allow(clippy::struct_excessive_bools)] // independent facts
pub(crate) struct Evidence {
    pub(crate) copy: DataCopy,
    pub(crate) is_primary: bool,
    pub(crate) appends: bool,
    /// A replica that has finished a synchronization. Its data don't come from its own files.
    pub(crate) has_synchronized: bool,
    /// Its replication ids say nothing about what it has loaded.
    has_no_origin: bool,
    /// A primary that continues no stream, and has loaded no data.
    has_loaded_nothing: bool,
}

impl Evidence {
    /// `None` while the node loads its data.
    pub(crate) fn of(info: &Info<'_>) -> Option<Self> {
        let (copy, is_primary) = (DataCopy::of(info)?, info.role == Some(Role::Primary));
        // Servers before Redis 7 don't say what they have loaded.
        let is_all_new = info.files.changes.is_some_and(|changes| changes >= info.keys);
        let has_no_snapshot = !info.appends && info.files.loaded_keys.map_or(is_all_new, |keys| keys == 0);
        // Redis 8 derives an offset from an append-only file, and keeps it when it is parked.
        let has_no_stream = info.offset() <= 1 || info.appends && info.has_backlog == Some(false);
        let has_no_origin =
            info.previous_id.is_empty() && (is_primary || info.was_never_linked() && has_no_stream);
        Some(Self {
            copy,
            is_primary,
            appends: info.appends,
            has_synchronized: !is_primary && !info.was_never_linked(),
            has_no_origin,
            has_loaded_nothing: is_primary && has_no_origin && (copy.has_nothing() || has_no_snapshot),
        })
    }

    /// Adds the mark that the node has reported just before.
    pub(crate) fn marked(self, mark: Option<Mark>) -> Self {
        let Some(copy) = mark.map(|mark| self.copy.marked(mark.place)) else { return self };
        let copy = if self.has_no_origin { copy.placed_by_mark(self.is_primary) } else { copy };
        Self { copy, has_loaded_nothing: self.has_loaded_nothing && !copy.has_origin(), ..self }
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
    pub(crate) life: Life,
    /// Its machine has closed the connection, so the machine outlived the process.
    pub(crate) has_closed: bool,
    /// This process first reported during a pause.
    pub(crate) started_in_pause: bool,
}

impl Sighting {
    /// This report, for the node's next process. A process that only held its files passes on the report before it.
    pub(crate) fn as_earlier(&self) -> Option<Earlier> {
        let is_idle = self.life.is_as_loaded && !self.evidence.has_synchronized && !self.evidence.is_primary;
        let own = || {
            let end = self.evidence.copy.end()?;
            let Life { has_saved, lacks_file, .. } = self.life;
            Some(Earlier { end, has_closed: self.has_closed, has_saved, lacks_file })
        };
        self.life.earlier.filter(|_| is_idle).or_else(own)
    }

    /// Whether it is a restarted process without writes of its own, and `primary` has all that the process before it was
    /// seen with.
    pub(crate) fn is_accounted_for(&self, primary: &DataCopy) -> bool {
        let Life { earlier, most_keys, is_as_loaded, .. } = self.life;
        is_as_loaded && most_keys.is_some() && earlier.is_some_and(|earlier| primary.reaches(earlier.end))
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
    pub(crate) traffic: Traffic,
    pub(crate) bytes_per_second: Option<u64>,
}

impl Line {
    pub(crate) const fn data(&self) -> Data {
        Data { copy: self.copy, traffic: self.traffic }
    }

    /// The rate of the stream up to a later report. Reports in quick succession are no measure.
    pub(crate) fn rate_until(&self, copy: &DataCopy, now: Time) -> Option<u64> {
        let millis = now.millis_since(self.at);
        if millis < 500 || !copy.has_stream_of(&self.copy) {
            return self.bytes_per_second;
        }
        Some(copy.offset().saturating_sub(self.copy.offset()).saturating_mul(1000) / millis)
    }
}

/// The group has a new primary process, whose data are being compared with those of the one before.
#[derive(Clone, Debug)]
pub(crate) struct Succession {
    /// After a restart this includes what the replicas have received.
    pub(crate) before: Line,
    pub(crate) since: Time,
    /// The new process has the address of the old one.
    pub(crate) is_restart: bool,
    /// It has started from a snapshot, and has sent a replica all its data.
    pub(crate) has_sent_all: bool,
    /// Whether it lacks writes, if a replica that kept running has shown that.
    pub(crate) lacks_writes: Option<bool>,
    /// Its file has fewer keys than such a replica, or lacks a mark of the earlier process.
    pub(crate) may_lack_end: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Copies {
    /// Boxed, because a map reserves room for several values.
    seen: BTreeMap<String, Box<Sighting>>,
    /// With Leases: the names of the Pods. A Pod keeps its name and its volume, but not its address.
    pub(crate) pods: Vec<(String, Address)>,
    /// What the primary held when it last reported.
    pub(crate) line: Option<Line>,
    /// The primary's last reply before its connection last ended.
    pub(crate) alive_until: Option<Time>,
    pub(crate) succession: Option<Box<Succession>>,
    pub(crate) reports: Reports,
    /// The run id of the primary that was last promoted again, whatever it had lost.
    pub(crate) accepted: String,
}

impl Copies {
    /// The primary has just restarted, and no administrator has decided that its data count.
    pub(crate) fn restart(&self) -> Option<&Succession> {
        let is_open = || self.line.as_ref().is_some_and(|line| line.run_id != self.accepted);
        self.succession.as_deref().filter(|succession| succession.is_restart && is_open())
    }

    /// The primary's copy, by its last report.
    pub(crate) fn of_primary(&self) -> Option<DataCopy> {
        self.line.as_ref().map(|line| line.copy)
    }

    /// Whether a server without a link has more than the leftover file of a synchronization. It does if there is an AOF,
    /// if the `earlier` process has saved, or if its data lack nothing. Only its settings can show the opposite.
    pub(crate) fn has_persisted(
        &self,
        loaded: &Evidence,
        earlier: Option<Earlier>,
        may_save: Option<bool>,
    ) -> Option<bool> {
        let own = loaded.copy;
        let line = self.restart().map(|succession| &succession.before).or(self.line.as_ref());
        let is_up_to_date = line.is_some_and(|line| {
            line.copy.beyond(&own) == Excess::Nothing
                || line.traffic.quiet_since.is_some_and(|place| own.reaches(place))
        });
        let has_saved =
            earlier.is_some_and(|it| it.has_saved || own.reaches(it.end) && own.offset() > it.end.offset);
        if loaded.appends || is_up_to_date || has_saved {
            return Some(true);
        }
        (may_save == Some(false) && line.is_none_or(|line| !line.appends)).then_some(false)
    }

    /// The name under which the node at this address is remembered.
    pub(crate) fn key(&self, at: &Address) -> String {
        let pod = self.pods.iter().find(|(_, address)| address.same(at));
        pod.map_or_else(|| at.shown_with_port(false), |(name, _)| name.clone())
    }

    /// The last report of the node at this address.
    pub(crate) fn last(&self, at: &Address) -> Option<&Sighting> {
        self.seen.get(&self.key(at)).map(Box::as_ref)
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
    /// When the primary was last seen not to serve, since this promotion.
    pub(crate) primary_away_at: Option<Time>,
    /// The primary had stopped before the promotion, or a pause shows that both were planned.
    pub(crate) is_takeover: bool,
}

#[cfg(test)]
mod recorded;
