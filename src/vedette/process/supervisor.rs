//! Notifies systemd or upstart of the start and end of the daemon.

use std::ffi::OsString;
use std::{env, io};

use crate::config::general::Supervised;

/// The service manager that started the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Supervisor {
    /// None, or it doesn't need notifications.
    None,
    /// systemd. It receives messages on its notify socket.
    Systemd,
    /// upstart. It waits until the process stops itself with SIGSTOP.
    Upstart,
}

impl Supervisor {
    /// The supervisor that is configured, if the environment shows that it started the process.
    #[must_use]
    pub fn find(wanted: Supervised) -> Self {
        Self::find_in(wanted, |name| env::var_os(name))
    }

    fn find_in(wanted: Supervised, variable: impl Fn(&str) -> Option<OsString>) -> Self {
        let systemd = variable("NOTIFY_SOCKET").is_some_and(|value| !value.is_empty());
        let upstart = variable("UPSTART_JOB").is_some_and(|value| !value.is_empty());
        match wanted {
            Supervised::Systemd | Supervised::Auto if systemd => Self::Systemd,
            Supervised::Upstart | Supervised::Auto if upstart => Self::Upstart,
            Supervised::No | Supervised::Systemd | Supervised::Upstart | Supervised::Auto => Self::None,
        }
    }

    /// Reports that the daemon is ready.
    ///
    /// # Errors
    /// The message can't be sent.
    pub fn ready(self) -> io::Result<()> {
        match self {
            Self::None => Ok(()),
            Self::Systemd => sd_notify::notify(&[
                sd_notify::NotifyState::Status("Ready to accept connections"),
                sd_notify::NotifyState::Ready,
            ]),
            Self::Upstart => {
                Ok(rustix::process::kill_process(rustix::process::getpid(), rustix::process::Signal::STOP)?)
            }
        }
    }

    /// Reports that the daemon is about to end.
    ///
    /// # Errors
    /// The message can't be sent.
    pub fn stopping(self) -> io::Result<()> {
        match self {
            Self::None | Self::Upstart => Ok(()),
            Self::Systemd => sd_notify::notify(&[sd_notify::NotifyState::Stopping]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_supervisor_must_be_configured_and_present() {
        let find = |wanted, variable: &'static str| {
            Supervisor::find_in(wanted, move |name| (name == variable).then(|| "x".into()))
        };
        assert_eq!(find(Supervised::Systemd, "NOTIFY_SOCKET"), Supervisor::Systemd);
        assert_eq!(find(Supervised::Auto, "NOTIFY_SOCKET"), Supervisor::Systemd);
        assert_eq!(find(Supervised::Auto, "UPSTART_JOB"), Supervisor::Upstart);
        assert_eq!(find(Supervised::Upstart, "NOTIFY_SOCKET"), Supervisor::None);
        assert_eq!(find(Supervised::No, "NOTIFY_SOCKET"), Supervisor::None);
        assert_eq!(find(Supervised::Systemd, ""), Supervisor::None);
    }
}
