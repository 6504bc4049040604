//! The log, in Sentinel's format or as JSON. All `tracing` events of this program are written to it, too.
//!
//! A thread of its own writes the lines, so that a slow disk doesn't block the event loop. It opens the file
//! again for every batch of lines. So log rotation may rename the file, and needs no signal.

mod format;
mod layer;
mod sink;
mod syslog;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use jiff::Zoned;
use tracing::{Subscriber, event};
use tracing_subscriber::layer::SubscriberExt as _;

use self::layer::LineLayer;
use self::sink::Sink;
use crate::types::action::{Event, Level};
use crate::types::ids::GroupName;

/// Destination and format of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogConfig {
    /// Lowest level that is written.
    pub level: Level,
    /// Absolute path of the file. None: standard output.
    pub file: Option<PathBuf>,
    /// Format of the lines.
    pub format: LogFormat,
    /// Also write to the system log.
    pub syslog: Option<Syslog>,
}

impl Default for LogConfig {
    fn default() -> Self {
        Self { level: Level::Notice, file: None, format: LogFormat::Sentinel, syslog: None }
    }
}

/// Parameters of the system log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Syslog {
    /// `syslog-ident`.
    pub ident: String,
    /// Number of the facility: 1 is user, 16 to 23 are local0 to local7.
    pub facility: u8,
}

/// The log of the process. Clones write to the same place.
#[derive(Clone, Debug)]
pub struct Telemetry {
    threshold: Threshold,
    format: LogFormat,
    sink: Sink,
}

/// The lowest level that is written. It can be changed at any time.
#[derive(Clone, Debug)]
struct Threshold(Arc<AtomicU8>);

impl Threshold {
    const LEVELS: [Level; 5] = [Level::Debug, Level::Verbose, Level::Notice, Level::Warning, Level::Nothing];

    fn new(level: Level) -> Self {
        Self(Arc::new(AtomicU8::new(level as u8)))
    }

    fn set(&self, level: Level) {
        self.0.store(level as u8, Ordering::Relaxed);
    }

    fn get(&self) -> Level {
        let number = usize::from(self.0.load(Ordering::Relaxed));
        Self::LEVELS.get(number).copied().unwrap_or(Level::Notice)
    }

    fn admits(&self, level: Level) -> bool {
        level != Level::Nothing && level >= self.get()
    }
}

impl Telemetry {
    /// Starts the log and makes it the destination of all `tracing` events of this process.
    ///
    /// # Errors
    /// The log's thread can't be started, or there is already a log.
    pub fn init(config: LogConfig) -> io::Result<Self> {
        let (telemetry, subscriber) = Self::build(config)?;
        tracing::subscriber::set_global_default(subscriber).map_err(io::Error::other)?;
        Ok(telemetry)
    }

    /// A log and its `tracing` subscriber, which isn't installed yet.
    #[doc(hidden)]
    pub fn build(config: LogConfig) -> io::Result<(Self, impl Subscriber + Send + Sync)> {
        let threshold = Threshold::new(config.level);
        let format = config.format;
        let sink = Sink::start(config)?;
        let layer = LineLayer::new(threshold.clone(), format, sink.clone());
        Ok((Self { threshold, format, sink }, tracing_subscriber::registry().with(layer)))
    }

    /// The lowest level that is written now.
    #[must_use]
    pub fn level(&self) -> Level {
        self.threshold.get()
    }

    /// Changes the lowest level that is written.
    pub fn set_level(&self, level: Level) {
        self.threshold.set(level);
    }

    /// Writes an event of the engine: its name, a space and its payload.
    pub fn event(&self, event: &Event) {
        macro_rules! write_event {
            ($level:expr) => {
                event!(
                    target: "vedette",
                    $level,
                    event = event.name,
                    group = event.group.as_ref().map(GroupName::as_str),
                    run_id = event.run_id.as_deref(),
                    epoch = event.epoch,
                    "{} {}",
                    event.name,
                    event.payload
                )
            };
        }
        match event.level {
            Level::Debug => write_event!(tracing::Level::TRACE),
            Level::Verbose => write_event!(tracing::Level::DEBUG),
            Level::Notice => write_event!(tracing::Level::INFO),
            Level::Warning => write_event!(tracing::Level::WARN),
            Level::Nothing => {}
        }
    }

    /// Writes one line. Line breaks in `text` become spaces.
    pub fn line(&self, level: Level, group: Option<&GroupName>, text: &str) {
        let group = group.map(GroupName::as_str);
        match level {
            Level::Debug => event!(target: "vedette", tracing::Level::TRACE, group, "{text}"),
            Level::Verbose => event!(target: "vedette", tracing::Level::DEBUG, group, "{text}"),
            Level::Notice => event!(target: "vedette", tracing::Level::INFO, group, "{text}"),
            Level::Warning => event!(target: "vedette", tracing::Level::WARN, group, "{text}"),
            Level::Nothing => {}
        }
    }

    /// Writes one line about a signal. Sentinel's format has a special form for such lines.
    pub fn signal(&self, text: &str) {
        if self.threshold.admits(Level::Warning) {
            let line = match self.format {
                LogFormat::Sentinel => format::signal(text),
                LogFormat::Json => format::plain(self.format, Level::Warning, text, &Zoned::now()),
            };
            self.sink.send(Level::Warning, line, text);
        }
    }

    /// Waits until all lines are written, at most one second.
    pub fn flush(&self) {
        self.sink.flush();
    }
}

/// The system's text for an error, without the error number that Rust adds.
#[doc(hidden)]
pub fn strerror(error: &io::Error) -> String {
    let text = error.to_string();
    match text.rfind(" (os error") {
        Some(end) => text[..end].to_owned(),
        None => text,
    }
}

#[cfg(test)]
mod tests;

/// Format of the log's lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LogFormat {
    /// Sentinel's own.
    #[default]
    Sentinel,
    /// One JSON object a line.
    Json,
}
