//! The progress bar. It is shown on standard error, and only on a terminal.

use std::io::Write as _;
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};

use crate::backup::import::{Account, Scanned};
use crate::backup::{Progress, Work};
use crate::console::table::printable;

pub(super) struct Bar {
    bar: ProgressBar,
    account: OnceLock<Account>,
    scans: Mutex<Vec<Scanned>>,
}

impl Bar {
    pub(super) fn new() -> Self {
        Self { bar: ProgressBar::no_length(), account: OnceLock::new(), scans: Mutex::default() }
    }

    /// What was read from the files in `--file`.
    pub(super) fn account(&self) -> Option<&Account> {
        self.account.get()
    }

    /// The last scan of each server.
    pub(super) fn scans(&self) -> Vec<Scanned> {
        self.scans.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Removes the bar until the next step begins.
    pub(super) fn clear(&self) {
        self.bar.finish_and_clear();
    }
}

impl Progress for Bar {
    fn begin(&self, title: &str, work: Work) {
        let (template, length) = match work {
            Work::Wait => ("{msg} ({elapsed})", None),
            Work::Bytes(None) => ("{msg}: {decimal_bytes}, {decimal_bytes_per_sec}", None),
            Work::Bytes(length) => ("{msg} [{wide_bar}] {decimal_bytes}, {decimal_bytes_per_sec}", length),
            Work::Keys(length) => ("{msg} [{wide_bar}] {human_pos} keys", Some(length)),
        };
        if let Ok(style) = ProgressStyle::with_template(template) {
            self.bar.set_style(style.progress_chars("=> "));
        }
        self.bar.set_length(length.unwrap_or(0));
        self.bar.set_message(printable(title));
        self.bar.reset();
        if !self.bar.is_hidden() {
            self.bar.enable_steady_tick(Duration::from_millis(200));
        }
    }

    fn advance(&self, count: u64) {
        self.bar.inc(count);
    }

    fn imported(&self, account: &Account) {
        self.account.get_or_init(|| account.clone());
    }

    fn scanned(&self, scanned: Scanned) {
        let mut scans = self.scans.lock().unwrap_or_else(PoisonError::into_inner);
        scans.retain(|earlier| earlier.address != scanned.address);
        scans.push(scanned);
    }

    fn note(&self, text: &str) {
        // If standard error is closed, nothing can be reported.
        let _ = self.bar.suspend(|| writeln!(std::io::stderr(), "{}", printable(text)));
    }
}
