//! Log lines at the start, pid file, and messages to the supervisor.

use std::fs;
use std::path::PathBuf;

use super::Supervisor;
use crate::config::Config;
use crate::protocol::identity::Identity;
use crate::telemetry::Telemetry;
use crate::types::action::Level;

/// The real process, as opposed to the one in tests.
#[derive(Debug)]
pub struct ProcessHost {
    log: Telemetry,
    supervisor: Supervisor,
    pidfile: Option<PathBuf>,
    identity: Identity,
    /// The port that is logged.
    port: u16,
}

impl ProcessHost {
    /// Reads the settings from the configuration.
    #[must_use]
    pub fn new(config: &Config, supervisor: Supervisor, background: bool, log: Telemetry) -> Self {
        let default = match config.identity {
            Identity::Redis70 | Identity::Redis80 | Identity::Redis88 => "/var/run/redis.pid",
            Identity::Valkey80 | Identity::Valkey91 => "/var/run/valkey.pid",
        };
        let named = config.general.pidfile.clone();
        let pidfile = named.or_else(|| background.then(|| default.to_owned()));
        let general = &config.general;
        Self {
            log,
            supervisor,
            pidfile: pidfile.map(|file| general.dir.join(file)),
            identity: config.identity,
            port: if general.port == 0 { general.tls.port } else { general.port },
        }
    }

    /// Logs the first lines, as Redis does.
    pub fn starting(&self) {
        let product = self.identity.product();
        // Redis 7.0 logs them as warnings.
        let level = match self.identity {
            Identity::Redis70 => Level::Warning,
            Identity::Redis80 | Identity::Redis88 | Identity::Valkey80 | Identity::Valkey91 => Level::Notice,
        };
        self.log.line(level, None, &format!("oO0OoO0OoO0Oo {product} is starting oO0OoO0OoO0Oo"));
        let version = self.identity.version();
        let text = format!(
            "{product} version={version}, bits={}, commit=00000000, modified=0, pid={}, just started",
            usize::BITS,
            std::process::id()
        );
        self.log.line(level, None, &text);
        self.log.line(level, None, "Configuration loaded");
        self.notice(concat!("This is vedette ", env!("CARGO_PKG_VERSION")));
        self.notice("monotonic clock: POSIX clock_gettime");
    }

    fn notice(&self, text: &str) {
        self.log.line(Level::Notice, None, text);
    }
}

impl Host for ProcessHost {
    fn bound(&self) {
        if let Some(file) = &self.pidfile
            && let Err(error) = fs::write(file, format!("{}\n", std::process::id()))
        {
            self.notice(&format!("Failed to write PID file {}: {error}", file.display()));
        }
        self.notice(&format!("Running mode=sentinel, port={}.", self.port));
    }

    fn ready(&self) {
        if let Err(error) = self.supervisor.ready() {
            let text = format!("failed to notify the supervisor that the daemon is ready: {error}");
            self.log.line(Level::Warning, None, &text);
        }
    }

    fn stopping(&self) {
        if let Err(error) = self.supervisor.stopping() {
            let text = format!("failed to notify the supervisor that the daemon is stopping: {error}");
            self.log.line(Level::Warning, None, &text);
        }
        if let Some(file) = &self.pidfile {
            self.notice("Removing the pid file.");
            // This fails if the file could not be written.
            let _ = fs::remove_file(file);
        }
    }
}

/// Is called when the daemon's state changes. Tests replace it.
pub trait Host {
    /// The sockets are open. Nothing is served or written yet.
    fn bound(&self);
    /// The daemon serves clients.
    fn ready(&self);
    /// The daemon is about to end.
    fn stopping(&self);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Sources;
    use crate::telemetry::LogConfig;

    fn host(text: &str, background: bool) -> ProcessHost {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("s.conf");
        fs::write(&path, text).unwrap();
        let sources = Sources { file: Some(path), ..Sources::default() };
        let config = crate::config::load(&sources, &crate::config::system::RealSystem).unwrap().config;
        let (log, _) = Telemetry::build(LogConfig::default()).unwrap();
        ProcessHost::new(&config, Supervisor::None, background, log)
    }

    #[test]
    fn the_pid_file_is_written_and_removed() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("pid");
        let host = host(&format!("pidfile {}\n", file.display()), false);
        host.bound();
        assert_eq!(fs::read_to_string(&file).unwrap(), format!("{}\n", std::process::id()));
        host.stopping();
        assert!(!file.exists());
        // Errors with the pid file don't stop the daemon.
        fs::create_dir(&file).unwrap();
        host.bound();
        host.stopping();
        assert!(file.is_dir());
    }

    #[test]
    fn only_a_background_process_has_a_default_pid_file() {
        assert_eq!(host("", false).pidfile, None);
        assert_eq!(host("", true).pidfile, Some(PathBuf::from("/var/run/redis.pid")));
        let valkey = host("vedette identity valkey-8.0\n", true);
        assert_eq!(valkey.pidfile, Some(PathBuf::from("/var/run/valkey.pid")));
    }
}
