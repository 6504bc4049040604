//! Errors of the demo.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use crate::link::client;

/// Why the demo failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No program for the data nodes was found.
    #[error(
        "neither redis-server nor valkey-server is on the PATH\n\
         \x20 Debian, Ubuntu:  apt install redis-server   (or valkey-server)\n\
         \x20 Fedora, RHEL:    dnf install valkey\n\
         \x20 Alpine:          apk add redis              (or valkey)\n\
         \x20 macOS:           brew install redis         (or valkey)\n\
         or give the path with --server-program PATH"
    )]
    NoServer,
    /// A program given as an argument can't be run.
    #[error("'{}' isn't an executable file", path.display())]
    NotExecutable {
        /// The argument.
        path: PathBuf,
    },
    /// The path of the running program is unknown.
    #[error("can't find the path of the running vedette program")]
    OwnPath {
        /// The operating system's error.
        source: io::Error,
    },
    /// A file operation in the temporary folder failed.
    #[error("can't {action} '{}'", path.display())]
    Folder {
        /// The operation.
        action: &'static str,
        /// The file or folder.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// Too few free ports on 127.0.0.1.
    #[error("can't get free ports on 127.0.0.1")]
    Ports {
        /// The operating system's error.
        source: io::Error,
    },
    /// A process can't be started.
    #[error("can't start '{}'", program.display())]
    Spawn {
        /// The program.
        program: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// A process ended unexpectedly.
    #[error("{name} ended ({status}) while waiting for {stage}\n{log}")]
    Ended {
        /// Name of the process in the demo.
        name: String,
        /// Its exit status.
        status: String,
        /// What the demo was waiting for.
        stage: String,
        /// The last lines of its log.
        log: String,
    },
    /// A condition did not hold in time.
    #[error("timed out after {} s waiting for {what}{detail}", limit.as_secs())]
    TooLong {
        /// What the demo was waiting for.
        what: String,
        /// The time limit.
        limit: Duration,
        /// The state of the demo, after a line break; may be empty.
        detail: String,
    },
    /// A connection failed.
    #[error("connection to {name} failed")]
    Connection {
        /// Name of the process in the demo.
        name: String,
        /// The error.
        source: io::Error,
    },
    /// An unexpected reply.
    #[error("unexpected reply of {name} to {command}: {reply}")]
    Reply {
        /// Name of the process in the demo.
        name: String,
        /// The command.
        command: String,
        /// The reply.
        reply: String,
    },
    /// Standard output can't be written.
    #[error("can't write to standard output")]
    Output {
        /// The operating system's error.
        source: io::Error,
    },
    /// The async runtime can't be started.
    #[error("can't start the async runtime")]
    Runtime {
        /// The operating system's error.
        source: io::Error,
    },
}

impl Error {
    /// The request `command` to the process `name` failed.
    pub(super) fn of_request(name: &str, command: &str, error: client::Error) -> Self {
        let name = name.to_owned();
        match error {
            client::Error::Silent(source) => Self::Connection { name, source },
            client::Error::Refused(_, reply) => Self::Reply { name, command: command.to_owned(), reply },
        }
    }
}
