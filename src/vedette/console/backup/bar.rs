//! The progress bar. It is shown on standard error, and only on a terminal.

use std::io::Write as _;
use std::sync::OnceLock;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};

use crate::backup::import::Account;
use crate::backup::{Progress, Work};
use crate::console::table::printable;

pub(super) struct Bar(ProgressBar, OnceLock<Account>);

impl Bar {
    pub(super) fn new() -> Self {
        Self(ProgressBar::no_length(), OnceLock::new())
    }

    /// What was read from the files in `--file`.
    pub(super) fn account(&self) -> Option<&Account> {
        self.1.get()
    }

    /// Removes the bar until the next step begins.
    pub(super) fn clear(&self) {
        self.0.finish_and_clear();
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
            self.0.set_style(style.progress_chars("=> "));
        }
        self.0.set_length(length.unwrap_or(0));
        self.0.set_message(printable(title));
        self.0.reset();
        if !self.0.is_hidden() {
            self.0.enable_steady_tick(Duration::from_millis(200));
        }
    }

    fn advance(&self, count: u64) {
        self.0.inc(count);
    }

    fn imported(&self, account: &Account) {
        self.1.get_or_init(|| account.clone());
    }

    fn note(&self, text: &str) {
        // If standard error is closed, nothing can be reported.
        let _ = self.0.suspend(|| writeln!(std::io::stderr(), "{}", printable(text)));
    }
}
