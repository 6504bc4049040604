//! A daemon's disk. A write saves the state as it was when the write began, and is lost if the process ends
//! before it.

use std::collections::VecDeque;
use std::time::Duration;

use super::rng::Rng;
use crate::types::ids::SaveNo;
use crate::types::settings::Settings;

/// Number of earlier files that are kept, for restarts from an old file.
const KEPT: usize = 30;

/// The file on a daemon's disk, and the write in progress.
#[derive(Debug)]
pub(crate) struct Disk {
    saved: Settings,
    /// Earlier files, the newest last.
    earlier: VecDeque<Settings>,
    writing: Option<(Settings, SaveNo)>,
    requested: Option<SaveNo>,
    /// Bounds of a write in milliseconds.
    bounds: (u64, u64),
    pub(crate) slow: Option<Duration>,
    /// Number of active faults that make writes fail.
    pub(crate) broken: u32,
    /// The last write failed: later state exists in memory only.
    write_failed: bool,
    /// Reports success without writing.
    drops_writes: bool,
}

impl Disk {
    pub(crate) const fn new(saved: Settings, bounds: (u64, u64), drops_writes: bool) -> Self {
        let earlier = VecDeque::new();
        Self {
            saved,
            earlier,
            writing: None,
            requested: None,
            bounds,
            slow: None,
            broken: 0,
            write_failed: false,
            drops_writes,
        }
    }

    /// The state that a restart would load.
    pub(crate) const fn saved(&self) -> &Settings {
        &self.saved
    }

    pub(crate) const fn write_failed(&self) -> bool {
        self.write_failed
    }

    /// Whether writes succeed, and take at most this time.
    pub(crate) fn writes_within(&self, time: Duration) -> bool {
        self.broken == 0 && self.slow.unwrap_or(Duration::from_millis(self.bounds.1)) <= time
    }

    /// Checks at the start of a process whether writes fail. Returns true if they do.
    pub(crate) const fn probe_fails(&mut self) -> bool {
        self.write_failed = self.broken > 0;
        self.write_failed
    }

    /// Saves `state` at once, even on a failing disk.
    pub(crate) fn force_write(&mut self, state: Settings) {
        self.write_failed = false;
        self.keep(state);
    }

    /// Requests a write.
    pub(crate) fn request_write(&mut self, save: SaveNo) {
        self.requested = self.requested.max(Some(save));
    }

    pub(crate) const fn wants_to_write(&self) -> bool {
        self.requested.is_some() && self.writing.is_none()
    }

    pub(crate) const fn is_busy(&self) -> bool {
        self.writing.is_some()
    }

    /// Begins to write `state`. Returns the duration of the write.
    pub(crate) fn begin(&mut self, state: Settings, rng: &mut Rng) -> Option<Duration> {
        let upto = self.requested.take()?;
        self.writing = Some((state, upto));
        Some(self.slow.unwrap_or_else(|| rng.millis(self.bounds.0, self.bounds.1)))
    }

    /// Ends the write. Returns the last request that it covers, and whether it succeeded.
    pub(crate) fn end(&mut self) -> Option<(SaveNo, bool)> {
        let (state, upto) = self.writing.take()?;
        self.write_failed = self.broken > 0;
        if self.write_failed {
            return Some((upto, false));
        }
        if !self.drops_writes {
            self.keep(state);
        }
        Some((upto, true))
    }

    /// The process has ended. A write in progress succeeds or is lost at random.
    pub(crate) fn end_process(&mut self, rng: &mut Rng) {
        self.requested = None;
        self.write_failed = false;
        if let Some((state, _)) = self.writing.take()
            && rng.chance(500)
            && self.broken == 0
            && !self.drops_writes
        {
            self.keep(state);
        }
    }

    /// Replaces the file by an earlier one if `old`, else by `first`. Returns false if there is no earlier
    /// file.
    pub(crate) fn replace_file(&mut self, old: bool, first: Settings, rng: &mut Rng) -> bool {
        let earlier =
            if old { self.earlier.get(rng.index(self.earlier.len())).cloned() } else { Some(first) };
        let Some(earlier) = earlier else { return false };
        self.keep(earlier);
        true
    }

    fn keep(&mut self, state: Settings) {
        if self.earlier.len() >= KEPT {
            self.earlier.pop_front();
        }
        self.earlier.push_back(std::mem::replace(&mut self.saved, state));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state(epoch: u64) -> Settings {
        Settings { current_epoch: epoch, ..Settings::default() }
    }

    #[test]
    fn one_write_covers_all_requests_before_it() {
        let mut rng = Rng::new(1, 1);
        let mut disk = Disk::new(state(0), (1, 1), false);
        disk.request_write(SaveNo(1));
        disk.request_write(SaveNo(2));
        assert_eq!(disk.begin(state(5), &mut rng), Some(Duration::from_millis(1)));
        disk.request_write(SaveNo(3));
        assert!(!disk.wants_to_write());
        assert_eq!(disk.saved().current_epoch, 0);
        assert_eq!(disk.end(), Some((SaveNo(2), true)));
        assert_eq!(disk.saved().current_epoch, 5);
        assert!(disk.wants_to_write());
    }

    #[test]
    fn a_failed_write_and_a_dropped_write_keep_the_old_state() {
        let mut rng = Rng::new(1, 1);
        let mut disk = Disk::new(state(0), (0, 1), false);
        disk.broken = 1;
        disk.request_write(SaveNo(1));
        disk.begin(state(5), &mut rng);
        assert_eq!(disk.end(), Some((SaveNo(1), false)));
        let mut dropping = Disk::new(state(0), (0, 1), true);
        dropping.request_write(SaveNo(1));
        dropping.begin(state(5), &mut rng);
        assert_eq!(dropping.end(), Some((SaveNo(1), true)));
        assert_eq!((disk.saved().current_epoch, dropping.saved().current_epoch), (0, 0));
    }
}
