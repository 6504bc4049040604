//! What all reports of one server process show together.

use crate::protocol::copy::Place;
use crate::protocol::info::Info;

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
    pub(crate) keys: u64,
    /// About the most keys that its files can have had. `None` unless it reported right after it had loaded them.
    pub(crate) most_keys: Option<u64>,
    /// No client is known to have changed the data that it has loaded.
    pub(crate) is_as_loaded: bool,
    /// After this place it has received only pings and hellos.
    pub(crate) quiet_since: Option<Place>,
    /// It may have received a write since its previous report.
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
            keys: info.keys,
            most_keys: is_young.then_some(info.keys.saturating_add(info.events)),
            // The commands of an append-only file count as changes.
            is_as_loaded: info.is_unchanged() || info.has_append_base(),
            quiet_since: end,
            has_changed: false,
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
        // A full synchronization brings writes that aren't counted.
        let has_same_link = (self.is_linked || !info.link_up) && info.keys == self.keys;
        let is_quiet = |since: &Place| {
            has_no_write && has_same_link && end.is_some_and(|end| end.stream == since.stream)
        };
        Self {
            keys: info.keys,
            is_as_loaded: self.is_as_loaded && (has_no_write || has_synchronized),
            quiet_since: self.quiet_since.filter(is_quiet).or(end),
            has_changed: !has_no_write,
            has_saved: info.has_saved(),
            lacks_file: (self.lacks_file || info.link_up && !self.is_linked) && info.appends && info.rewrites,
            counters: now,
            is_linked: info.link_up,
            ..self
        }
    }
}
