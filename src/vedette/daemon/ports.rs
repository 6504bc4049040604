//! Traits for what the driver uses, so that tests can replace it.

use std::future::Future;
use std::pin::Pin;
use std::time::Duration;

use crate::types::action::{Event, Level};
use crate::types::ids::{CallNo, GroupName};
use crate::types::objects::Call;
use crate::types::settings::Settings;

/// The Kubernetes API server: [`super::kubernetes::Cluster`], or a fake in tests.
pub trait Api {
    /// Starts a call. The result is delivered exactly once as [`crate::types::Input::Answered`], after this
    /// function has returned and within `limit`.
    fn call(&self, call: CallNo, request: Call, limit: Duration);
    /// Called before Prometheus reads the metrics. Updates those that aren't updated continuously.
    fn scraped(&self);
}

/// The log.
pub trait Journal {
    /// Logs an event.
    fn event(&self, event: &Event);
    /// Logs a line.
    fn line(&self, level: Level, group: Option<&GroupName>, text: &str);
    /// Logs a line about a signal, in the format of Sentinel's signal handlers.
    fn signal(&self, text: &str);
    /// Sets the lowest level that is logged.
    fn set_level(&self, level: Level);
    /// Waits until everything is written, at most one second. Called before the process ends.
    fn flush(&self) {}
}

/// Saves the state.
pub trait Saver {
    /// Writes `settings` to the disk without blocking the loop. The error is the system's text.
    fn save(&self, settings: Settings) -> Saving;
}

/// A running save.
pub type Saving = Pin<Box<dyn Future<Output = Result<(), String>>>>;
