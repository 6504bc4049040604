//! A server that loads a snapshot for one command. It has only a Unix socket, saves nothing, and ends with the command.

use std::collections::BTreeSet;
use std::env;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Seek as _};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::process::{Pid, Signal};
use tempfile::TempDir;
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep};

use super::Error;
use super::format::Server;
use super::node::Node;
use crate::files::modules;
use crate::link::client::Client;
use crate::types::explanation::size;

/// The longest time in which a server neither answers nor loads.
pub(super) const STALL: Duration = Duration::from_secs(300);
/// Timeout for a reply. One large key can take long.
pub(super) const REPLY_TIMEOUT: Duration = Duration::from_secs(60);
/// The latest expiry that a hash field can have. Redis 8 ignores HPERSIST for a field whose expiry has passed by now,
/// also as a replica and while it loads an append-only file. So a scratch server first gets HPEXPIREAT with this time.
pub(super) const FAR_FUTURE: &str = "70368744177663";
const POLL_PERIOD: Duration = Duration::from_millis(20);
const MOST_PROGRAMS: usize = 16;
const LOG: &str = "log";
/// How the names of the variables with passwords and keys begin.
const LOGINS: [&str; 6] =
    ["REDISCLI_AUTH", "VEDETTE_SENTINEL_PASS", "VEDETTE_NODE_PASS", "AWS_", "AZURE_", "GOOGLE_"];
/// Fewer databases would fail, and a server without the directive has so many.
const DEFAULT_DATABASES: u32 = 16;

/// Which program is the server.
#[derive(Clone, Debug, Default)]
pub struct Program {
    /// A path, or a name on the PATH.
    pub given: Option<PathBuf>,
    /// Directives, such as `--loadmodule FILE`.
    pub arguments: Vec<OsString>,
}

pub(crate) struct Scratch {
    pub(super) client: Client,
    /// Its INFO after it has loaded the file.
    pub(super) node: Node,
    _child: Child,
    folder: TempDir,
}

impl Program {
    /// The programs to try, those of `product` first.
    pub(super) fn candidates(&self, product: &str) -> Result<Vec<PathBuf>, Error> {
        if self.arguments.first().is_some_and(|first| !first.as_encoded_bytes().starts_with(b"--")) {
            let text = "the arguments after -- must be directives of the server, such as --loadmodule FILE";
            return Err(Error::Usage(text.to_owned()));
        }
        let [redis, valkey] = ["redis-server", "valkey-server"].map(Path::new);
        let names = match self.given.as_deref() {
            // A Valkey image may have no program of that name.
            Some(given) if given == redis => vec![redis, valkey],
            Some(given) => vec![given],
            None if product == "valkey" => vec![valkey, redis],
            None => vec![redis, valkey],
        };
        let most = if self.given.is_some() { 1 } else { MOST_PROGRAMS };
        // An old version may come first on the PATH, and two folders there may be the same.
        let mut seen = BTreeSet::new();
        let all = names.iter().flat_map(|name| find(name));
        let found: Vec<PathBuf> =
            all.filter(|path| seen.insert(path.canonicalize().ok())).take(most).collect();
        match &self.given {
            _ if !found.is_empty() => Ok(found),
            Some(given) => Err(Error::Usage(format!("--server is '{}', which is no program", given.display()))),
            None => Err(Error::Usage(
                "a server must load the snapshot: install redis-server or valkey-server, or name one in --server".to_owned(),
            )),
        }
    }

    /// Starts the server with an RDB file that has no name, so that no decrypted data outlasts the command.
    /// `last` are directives that override the user's.
    pub(super) async fn start(
        &self,
        program: &Path,
        mut rdb: File,
        databases: u32,
        last: &[&str],
    ) -> Result<Scratch, Error> {
        let failed =
            |error: io::Error| Error::Failed(format!("failed to start {}: {error}", program.display()));
        let private = fs::Permissions::from_mode(0o700);
        let folder =
            tempfile::Builder::new().prefix("vedette-").permissions(private).tempdir().map_err(failed)?;
        let socket = folder.path().join("socket");
        for name in ["dump.rdb", "appendonly.aof"] {
            std::os::unix::fs::symlink("/dev/stdin", folder.path().join(name)).map_err(failed)?;
        }
        rdb.rewind().map_err(failed)?;
        let log = File::create(folder.path().join(LOG)).map_err(failed)?;
        let mut command = Command::new("/proc/self/exe");
        command
            .arg0("vedette")
            .args(["backup", "run-server", &std::process::id().to_string(), "--"])
            .arg(program);
        command.args(["--databases", &databases.max(DEFAULT_DATABASES).to_string()]);
        // The server changes its folder, so a module's path must be absolute.
        let mut previous = None;
        for argument in &self.arguments {
            let is_module = previous.replace(argument).is_some_and(|word| word == "--loadmodule");
            command.arg(if is_module {
                std::path::absolute(argument).map_err(failed)?.into()
            } else {
                argument.clone()
            });
        }
        command.args(modules::missing(&modules::folder(), &self.arguments));
        command.args([
            "--port",
            "0",
            "--save",
            "",
            "--appendonly",
            "no",
            "--daemonize",
            "no",
            "--logfile",
            "",
        ]);
        command
            .args(["--dbfilename", "dump.rdb", "--dir"])
            .arg(folder.path())
            .arg("--unixsocket")
            .arg(&socket)
            .args(last);
        command.stdin(rdb).stderr(log.try_clone().map_err(failed)?).stdout(log);
        // The server and its modules need no login of this command.
        for (name, _) in env::vars_os() {
            if LOGINS.iter().any(|start| name.as_encoded_bytes().starts_with(start.as_bytes())) {
                command.env_remove(name);
            }
        }
        // Ctrl-C must reach only this process.
        let mut child = command.process_group(0).kill_on_drop(true).spawn().map_err(failed)?;
        let mut client = Client::new("", 0, REPLY_TIMEOUT);
        client.socket = Some(socket);
        let node = tokio::select! {
            node = loaded(&mut client, program) => node?,
            status = child.wait() => {
                let (status, words) = (status.map_err(failed)?, last_words(folder.path()));
                return Err(Error::Failed(format!("{} ended ({status}): {words}", program.display())));
            }
        };
        Ok(Scratch { client, node, _child: child, folder })
    }
}

impl Scratch {
    /// Reads its INFO again. One long command may keep it from answering.
    pub(super) async fn refresh(&mut self) -> Result<(), Error> {
        let failed = |error| super::fleet::explain(&self.node.address, "INFO", &error);
        let mut wire = self.client.wire(STALL).await.map_err(failed)?;
        let reply = wire.ask(&[b"INFO"]).await.map_err(|error| failed(error.into()))?;
        self.node = Node::new(&self.node.address, &reply);
        Ok(())
    }

    pub(super) fn last_words(&self) -> String {
        last_words(self.folder.path())
    }

    /// The keys whose time had passed when they were loaded, as far as the server counts them: from Redis 7 on.
    pub(super) fn expired(&self) -> u64 {
        let log = crate::files::read(&self.folder.path().join(LOG), 16 << 20).unwrap_or_default();
        self.node.details().expired_at_load.unwrap_or(0) + emptied_keys(&String::from_utf8_lossy(&log))
    }
}

/// Replaces this process by a server that the kernel ends with `parent`, even if that is killed. Returns only if it fails.
pub fn run_server(parent: i32, command: &[OsString]) -> io::Error {
    if let Err(error) = rustix::process::set_parent_process_death_signal(Some(Signal::KILL)) {
        return error.into();
    }
    // If memory runs out, this server must end, and not a real one on the same machine.
    let _ = fs::write("/proc/self/oom_score_adj", "1000");
    match command {
        [program, arguments @ ..] if rustix::process::getppid() == Pid::from_raw(parent) => {
            std::process::Command::new(program).args(arguments).exec()
        }
        _ => io::Error::other("the command that needs the server has ended"),
    }
}

/// Waits until the server has loaded its file.
async fn loaded(client: &mut Client, program: &Path) -> Result<Node, Error> {
    let (mut bytes, mut since) = (None, Instant::now());
    loop {
        let why = match client.ask(&["INFO"]).await.map(|reply| Node::new("the scratch server", &reply)) {
            Ok(node) if !node.parsed().loading => return Ok(node),
            Ok(node) => {
                if node.details().loaded_bytes != bytes {
                    (bytes, since) = (node.details().loaded_bytes, Instant::now());
                }
                "it loads no more".to_owned()
            }
            Err(error @ crate::link::client::Error::Refused(..)) => {
                return Err(super::fleet::explain(&program.display().to_string(), "INFO", &error));
            }
            Err(error) => error.to_string(),
        };
        if since.elapsed() > STALL {
            return Err(Error::Timeout(format!("{} doesn't become ready: {why}", program.display())));
        }
        sleep(POLL_PERIOD).await;
    }
}

/// The hashes that a server hasn't loaded because all their fields had expired. Only its log counts them.
fn emptied_keys(log: &str) -> u64 {
    let summary = log.lines().find_map(|line| line.split_once("Done loading RDB, ")).unwrap_or_default().1;
    let counts = summary.trim_end_matches('.').split(", ").filter_map(|count| count.split_once(": "));
    let emptied =
        counts.filter(|(name, _)| name.starts_with("empty keys") || name.contains("fields expired"));
    emptied.filter_map(|(_, count)| count.parse::<u64>().ok()).sum()
}

/// What the server's log says about its end.
fn last_words(folder: &Path) -> String {
    let log = crate::files::read(&folder.join(LOG), 16 << 20).unwrap_or_default();
    let log = String::from_utf8_lossy(&log);
    let warnings = log.lines().filter_map(|line| Some(line.split_once(" # ")?.1));
    let mut lines: Vec<&str> =
        warnings.filter(|line| !line.starts_with("WARNING") && !line.contains("nitialized")).collect();
    if lines.is_empty() {
        lines = log.lines().filter(|line| !line.trim().is_empty()).collect();
    }
    lines[lines.len().saturating_sub(3)..].join("; ").chars().take(600).collect()
}

/// The executable file with this path, or all with this name on the PATH.
fn find(name: &Path) -> Vec<PathBuf> {
    let folders =
        if name.components().count() > 1 { ".".into() } else { env::var_os("PATH").unwrap_or_default() };
    let is_program = |path: &PathBuf| {
        path.metadata().is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
    };
    env::split_paths(&folders).map(|folder| folder.join(name)).filter(is_program).collect()
}

/// Fails if the data doesn't fit into the memory of this machine or container.
pub(super) fn check_memory(server: &Server) -> Result<(), Error> {
    let number = |file: &str, name: &str| -> Option<u64> {
        let text = fs::read_to_string(file).ok()?;
        text.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok()
    };
    let machine = number("/proc/meminfo", "MemAvailable:").map(|kilobytes| kilobytes.saturating_mul(1024));
    match machine.into_iter().chain(number("/sys/fs/cgroup/memory.max", "")).min() {
        Some(free) if free < server.memory => Err(Error::Failed(format!(
            "loading the snapshot needs about {} of memory, but only {} are available here",
            size(server.memory),
            size(free)
        ))),
        Some(_) | None => Ok(()),
    }
}
