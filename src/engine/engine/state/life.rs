//! What all reports of one server process show together.

use crate::engine::policy::Traffic;
use crate::protocol::copy::Place;
use crate::protocol::info::Info;
use crate::protocol::role::Role;

/// The last report of a node's previous process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Earlier {
    pub(crate) end: Place,
    /// Its machine outlived it.
    pub(crate) has_closed: bool,
    pub(crate) has_saved: bool,
    /// See [`Life::lacks_file`].
    pub(crate) lacks_file: bool,
}

#[derive(Clone, Copy, Debug)]
#[allow(clippy::struct_excessive_bools)] // independent facts
pub(crate) struct Life {
    pub(crate) earlier: Option<Earlier>,
    /// About the most keys that its files can have had. `None` unless it reported right after it had loaded them.
    pub(crate) most_keys: Option<u64>,
    /// No client is known to have changed the data that it has loaded.
    pub(crate) is_as_loaded: bool,
    pub(crate) traffic: Traffic,
    end: Option<Place>,
    /// It was never seen as a primary, or with a link.
    pub(crate) has_only_its_files: bool,
    /// It has received a write since its previous report, or doesn't count its writes.
    pub(crate) has_changed: bool,
    /// It has written a snapshot.
    pub(crate) has_saved: bool,
    /// It has been writing its append-only file ever since it synchronized. So its disk has only the file from before.
    pub(crate) lacks_file: bool,
    /// One of these differs after each write. The first is `None` if the server doesn't report it.
    counters: [Option<u64>; 3],
    is_linked: bool,
}

const fn counters(info: &Info<'_>) -> [Option<u64>; 3] {
    [info.files.changes, info.files.saved_at, info.files.loaded_keys]
}

impl Life {
    /// From the first report of a process, whose data end at `end`. `is_young`: it has just loaded them.
    pub(crate) fn new(info: &Info<'_>, end: Option<Place>, earlier: Option<Earlier>, is_young: bool) -> Self {
        Self {
            earlier,

            most_keys: is_young.then_some(info.keys.saturating_add(info.events)),
            // The commands of an append-only file count as changes.
            is_as_loaded: info.is_unchanged() || info.has_append_base(),
            traffic: Traffic { wrote_after: None, quiet_since: end, keys: Some(info.keys) },
            end,
            has_changed: false,
            has_only_its_files: info.role == Some(Role::Replica) && info.was_never_linked(),
            has_saved: info.has_saved(),
            lacks_file: is_young && info.link_up && info.appends && info.rewrites,
            counters: counters(info),
            is_linked: info.link_up,
        }
    }

    /// After a further report. `has_synchronized`: its data now come from a primary.
    pub(crate) fn continued(self, info: &Info<'_>, end: Option<Place>, has_synchronized: bool) -> Self {
        let now = counters(info);
        let has_no_write = now[0].is_some() && now == self.counters;
        // A save resets the count of changes, so it leaves open whether there was a write before it.
        let has_written = now[0] > Some(0) && now[0] != self.counters[0];
        // A full synchronization brings writes that aren't counted.
        let has_same_link = (self.is_linked || !info.link_up) && Some(info.keys) == self.traffic.keys;
        let is_quiet = |since: &Place| {
            has_no_write && has_same_link && end.is_some_and(|end| end.stream == since.stream)
        };
        Self {
            is_as_loaded: self.is_as_loaded && (has_no_write || has_synchronized),
            traffic: Traffic {
                wrote_after: if has_written { self.end } else { self.traffic.wrote_after },
                quiet_since: self.traffic.quiet_since.filter(is_quiet).or(end),
                keys: Some(info.keys),
            },
            end,
            has_changed: has_written || now[0].is_none() || Some(info.keys) != self.traffic.keys,
            has_only_its_files: self.has_only_its_files
                && info.role == Some(Role::Replica)
                && !has_synchronized,
            has_saved: info.has_saved(),
            lacks_file: (self.lacks_file || info.link_up && !self.is_linked) && info.appends && info.rewrites,
            counters: now,
            is_linked: info.link_up,
            ..self
        }
    }
}
