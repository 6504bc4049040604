//! `vedette boot`: makes a data node start without a role, as a replica of a closed port, whatever its role
//! was before.
//!
//! The command of the data node's own container sets this, not the init container: when only that container
//! restarts, Kubernetes runs its command again, but not the init container.

use std::ffi::{OsStr, OsString};
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use clap::{Args, Subcommand};
use thiserror::Error;

use super::cluster::{self, ClusterBootArgs};
use crate::files::modules;

/// Path of this program while it runs.
const SELF: &str = "/proc/self/exe";
/// The directive that makes a data node a replica of a closed port on its own loopback address.
const CLOSED_PORT: [&str; 3] = ["replicaof", "127.0.0.1", "1"];
/// A configuration file that redis.conf can include.
const INCLUDE: &str = "boot.conf";

/// Arguments of `vedette boot`.
#[derive(Args, Clone, Debug)]
#[command(args_conflicts_with_subcommands = true)]
pub struct BootArgs {
    /// Folder that both containers mount. The program and boot.conf are written into it.
    #[arg(long, value_name = "FOLDER", default_value = "/vedette")]
    pub into: PathBuf,
    /// Without a subcommand, the shared folder is filled.
    #[command(subcommand)]
    pub command: Option<BootCommand>,
}

/// What `vedette boot` does in the data node's own container.
#[derive(Clone, Debug, Subcommand)]
pub enum BootCommand {
    /// Start redis-server as a replica of a closed port
    ///
    /// For the command of the data node's container. The server replaces this process and gets its arguments
    /// unchanged, followed by "--replicaof 127.0.0.1 1", which overrides the configuration file.
    Exec {
        /// The server and its arguments. The entry point script of the image may come first.
        #[arg(value_name = "SERVER", required = true, allow_hyphen_values = true, trailing_var_arg = true)]
        server: Vec<OsString>,
    },
    /// Start a node of a Redis Cluster, also if it and the other nodes have new addresses
    ///
    /// For the command of the data node's container. It writes the current addresses into nodes.conf, and the
    /// server replaces this process. A primary that has lost its data starts only after a replica has taken its
    /// slots, or if no replica has data.
    Cluster(Box<ClusterBootArgs>),
}

/// Why the shared folder could not be filled, or the server could not be started.
#[derive(Debug, Error)]
pub enum Error {
    /// The shared folder doesn't exist.
    #[error("there is no folder '{0}': mount an emptyDir volume there, or name another folder with --into")]
    Folder(PathBuf),
    /// A file in the shared folder could not be written.
    #[error("'{0}' could not be written")]
    Write(PathBuf, #[source] io::Error),
    /// The command starts a Sentinel.
    #[error("'--sentinel' starts a Sentinel, but 'vedette boot exec' starts only data nodes")]
    Sentinel,
    /// The program is unknown, so arguments can't be added to its command.
    #[error(
        "'{0}' is neither redis-server nor valkey-server, so the role can't be added to its arguments: end its \
         redis.conf with an 'include' of {INCLUDE} instead"
    )]
    Server(String),
    /// The server could not be started.
    #[error("'{0}' could not be started")]
    Exec(String, #[source] io::Error),
    /// The node of a Redis Cluster was not started.
    #[error("{0}")]
    Cluster(String),
}

/// Fills the shared folder and returns a message for the user. With a subcommand, the server replaces this
/// process, and the function doesn't return.
///
/// # Errors
/// A file can't be written, or the server can't be started.
pub fn boot(args: &BootArgs) -> Result<String, Error> {
    match &args.command {
        None => prepare(&args.into, Path::new(SELF)),
        Some(BootCommand::Cluster(args)) => {
            cluster::boot(args).map(|()| String::new()).map_err(|error| Error::Cluster(format!("{error:#}")))
        }
        Some(BootCommand::Exec { server }) => {
            let mut command = without_role(server)?;
            // An entry point script before the server's name loads the modules itself.
            if let [program, arguments @ ..] = &server[..]
                && is_server(program)
                && !arguments.iter().any(|word| prints_and_exits(word))
            {
                command.extend(modules::missing(&modules::folder(), arguments));
            }
            let mut words = command.iter();
            let program = words.next().map_or(OsStr::new(""), OsString::as_os_str);
            let mut error = Command::new(program).args(words.clone()).exec();
            // A Valkey image may have no program named `redis-server`.
            if program == "redis-server" && error.kind() == io::ErrorKind::NotFound {
                error = Command::new("valkey-server").args(words).exec();
            }
            Err(Error::Exec(program.to_string_lossy().into_owned(), error))
        }
    }
}

fn prepare(folder: &Path, program: &Path) -> Result<String, Error> {
    if !folder.is_dir() {
        return Err(Error::Folder(folder.to_owned()));
    }
    put(&folder.join("vedette"), 0o755, |path| fs::copy(program, path).map(drop))?;
    let include =
        format!("# A replica of a closed port, until the fleet assigns a role.\n{}\n", CLOSED_PORT.join(" "));
    put(&folder.join(INCLUDE), 0o644, |path| fs::write(path, &include))?;
    let linked = if cfg!(target_feature = "crt-static") {
        ""
    } else {
        " (not a static build: it runs only in images that have the same C library)"
    };
    Ok(format!("vedette and {INCLUDE} are in {}{linked}\n", folder.display()))
}

/// Replaces a file atomically: the old program may be running, because an init container can run twice.
fn put(path: &Path, mode: u32, write: impl FnOnce(&Path) -> io::Result<()>) -> Result<(), Error> {
    let new = path.with_extension("new");
    let whole = || {
        write(&new)?;
        fs::set_permissions(&new, fs::Permissions::from_mode(mode))?;
        fs::rename(&new, path)
    };
    whole().map_err(|error| Error::Write(path.to_owned(), error))
}

/// The server's command, with arguments that make the server a replica of a closed port.
fn without_role(command: &[OsString]) -> Result<Vec<OsString>, Error> {
    let first = command.first().map(|word| word.to_string_lossy().into_owned()).unwrap_or_default();
    // The entry point scripts of the official images run the command in their arguments.
    let Some(server) = command.iter().take(2).position(|word| is_server(word)) else {
        return Err(Error::Server(first));
    };
    let (start, arguments) = command.split_at(server + 1);
    if arguments.iter().any(|word| word == "--sentinel") {
        return Err(Error::Sentinel);
    }
    let mut role = CLOSED_PORT.map(OsString::from);
    role[0] = format!("--{}", CLOSED_PORT[0]).into();
    let (before, last) = match arguments {
        [word] if prints_and_exits(word) => return Ok(command.to_vec()),
        // `-` (read more configuration from standard input) is recognized only as the first or last argument.
        [before @ .., last] if last == "-" && !before.is_empty() => (before, Some(last)),
        all => (all, None),
    };
    Ok([start, before, &role].concat().into_iter().chain(last.cloned()).collect())
}

pub(super) fn is_server(word: &OsStr) -> bool {
    Path::new(word).file_name().is_some_and(|name| name.to_string_lossy().ends_with("-server"))
}

/// Whether the server prints a text and exits when this is its only argument.
fn prints_and_exits(word: &OsStr) -> bool {
    ["-v", "--version", "-h", "--help", "--check-system"].iter().any(|option| word == *option)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn extended(command: &str) -> String {
        let words: Vec<OsString> = command.split(' ').map(OsString::from).collect();
        match without_role(&words) {
            Ok(words) => words.join(OsStr::new(" ")).into_string().unwrap(),
            Err(error) => format!("refused: {error}"),
        }
    }

    #[test]
    fn the_role_comes_last_and_nothing_else_changes() {
        for (command, expected) in [
            ("redis-server", "redis-server --replicaof 127.0.0.1 1"),
            (
                "/usr/bin/valkey-server /etc/v.conf --port 7 --replicaof other 6379",
                "/usr/bin/valkey-server /etc/v.conf --port 7 --replicaof other 6379 --replicaof 127.0.0.1 1",
            ),
            ("redis-server r.conf --port 7 -", "redis-server r.conf --port 7 --replicaof 127.0.0.1 1 -"),
            ("redis-server -", "redis-server - --replicaof 127.0.0.1 1"),
            (
                "docker-entrypoint.sh redis-server r.conf",
                "docker-entrypoint.sh redis-server r.conf --replicaof 127.0.0.1 1",
            ),
            ("redis-server --version", "redis-server --version"),
        ] {
            assert_eq!(extended(command), expected);
        }
    }

    #[test]
    fn commands_that_would_ignore_the_role_are_refused() {
        for command in
            ["sh -c redis-server", "redis-sentinel s.conf", "/entrypoint.sh", "sh -c exec redis-server"]
        {
            assert!(extended(command).starts_with("refused: '"), "{command}: {}", extended(command));
        }
        assert!(extended("redis-server s.conf --sentinel").starts_with("refused: '--sentinel'"));
        assert!(matches!(without_role(&[]), Err(Error::Server(_))));
    }

    #[test]
    fn filling_the_folder_again_replaces_the_files() {
        let folder = tempfile::tempdir().unwrap();
        let program = folder.path().join("program");
        fs::write(&program, "one").unwrap();
        let into = folder.path().join("shared");
        assert!(matches!(prepare(&into, &program), Err(Error::Folder(_))));
        fs::create_dir(&into).unwrap();
        prepare(&into, &program).unwrap();
        fs::write(&program, "two").unwrap();
        let message = prepare(&into, &program).unwrap();
        assert!(message.contains("boot.conf are in"), "{message}");
        assert_eq!(fs::read_to_string(into.join("vedette")).unwrap(), "two");
        assert_eq!(fs::metadata(into.join("vedette")).unwrap().permissions().mode() & 0o777, 0o755);
        let include = fs::read_to_string(into.join("boot.conf")).unwrap();
        assert!(include.ends_with("\nreplicaof 127.0.0.1 1\n"), "{include}");
        assert_eq!(fs::read_dir(&into).unwrap().count(), 2, "no temporary file is left");
    }
}
