//! What prevents messages to a receiver, for `vedette doctor`.

use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::types::explanation::{Finding, Severity};

/// The problems of one receiver. Its task writes them, and the event loop reads them.
#[derive(Debug)]
pub(super) struct Health {
    /// The file with the receiver's URL.
    file: PathBuf,
    problems: Mutex<Problems>,
}

#[derive(Debug, Default)]
pub(super) struct Problems {
    /// What is wrong with the URL, the proxy's URL or the CA certificates.
    pub(super) setup: Option<String>,
    /// Why the last request failed.
    pub(super) delivery: Option<String>,
}

impl Health {
    pub(super) fn new(file: PathBuf) -> Self {
        Self { file, problems: Mutex::default() }
    }

    pub(super) fn problems(&self) -> MutexGuard<'_, Problems> {
        self.problems.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The problem as a sentence.
    fn describe(&self) -> Option<String> {
        let (file, problems) = (self.file.display(), self.problems());
        let setup = |error| format!("No message can be sent to the URL in '{file}': {error}.");
        let delivery = |error| format!("The last message to the URL in '{file}' failed: {error}.");
        problems.setup.as_ref().map(setup).or_else(|| problems.delivery.as_ref().map(delivery))
    }
}

/// One finding for all receivers that have a problem.
pub(super) fn finding<'a>(group: &str, receivers: impl Iterator<Item = &'a Health>) -> Option<Finding> {
    let problems: Vec<String> = receivers.filter_map(Health::describe).collect();
    (!problems.is_empty()).then(|| Finding {
        group: group.to_owned(),
        check: "notifications".to_owned(),
        severity: Severity::Advice,
        title: "A failover would not be announced".to_owned(),
        why: problems.join(" "),
        remedy: "Correct this on the daemon's host. Only a changed environment variable needs a restart."
            .to_owned(),
        command: String::new(),
        short: String::new(),
    })
}
