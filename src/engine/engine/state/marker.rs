//! What a daemon remembers while it writes the marks of a group.

use crate::protocol::mark::Mark;
use crate::types::time::Time;

#[derive(Debug, Default)]
pub(crate) struct Marker {
    /// When the primary was last asked, and when it is asked again.
    pub(crate) asked_at: Time,
    pub(crate) next_at: Time,
    /// The primary's write commands, separated by spaces.
    pub(crate) writes: String,
    /// The primary's mark in the present round. `None` if the reply didn't say whether it has one.
    pub(crate) read: Option<Found>,
    /// The mark that this daemon last read or wrote.
    pub(crate) known: Option<Mark>,
    /// Why the primary refuses marks, if waiting won't help.
    pub(crate) refusal: Option<String>,
    /// Marks are turned off, and the primary has none.
    pub(crate) is_removed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Found {
    Nothing,
    Mark(Mark),
}

/// Which request a reply on the connection for marks answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MarkStep {
    /// COMMAND LIST.
    Commands,
    /// `FCALL_RO`.
    Read,
    /// INFO.
    Report,
    /// A command that replaces the mark.
    Queued,
    /// The last of them.
    Written,
}
