//! Whether the disk with the configuration file hangs.

use std::time::Duration;

use crate::types::ids::SaveNo;
use crate::types::time::Time;

/// A disk hangs if one write takes this long.
const HANGS_AFTER: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(crate) struct Disk {
    /// When the present write began, and the last save that was requested.
    writing: Option<(Time, SaveNo)>,
    /// The save that will hold a primary which this daemon names already.
    pub(crate) overtaken: Option<SaveNo>,
}

impl Disk {
    pub(crate) fn requested(&mut self, save: SaveNo, now: Time) {
        self.writing = Some((self.writing.map_or(now, |(since, _)| since), save));
    }

    pub(crate) fn answered(&mut self, upto: SaveNo, now: Time) {
        self.writing = self.writing.filter(|(_, last)| *last > upto).map(|(_, last)| (now, last));
        self.overtaken.take_if(|save| *save <= upto);
    }

    /// From when on the disk counts as hanging. `None` while nothing is written.
    pub(crate) fn hangs_at(&self) -> Option<Time> {
        self.writing.map(|(since, _)| since + HANGS_AFTER)
    }

    pub(crate) fn hangs(&self, now: Time) -> bool {
        self.hangs_at().is_some_and(|at| at <= now)
    }
}
