//! The last step of the demo: `vedette backup follow`, FLUSHALL and `vedette restore --before FLUSHALL`.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::error::Error;
use super::process::Process;
use super::processes::{GROUP, Place};
use super::session::Session;
use super::text::{Line, Tone};
use super::writer::{self, Ack};
use crate::link::client::Client;
use crate::protocol::resp::Reply;

/// Timeout for a request, and for a command of vedette.
const LIMIT: Duration = Duration::from_secs(60);
/// The pause before a command is repeated.
const PAUSE: Duration = Duration::from_millis(200);
/// The oldest version of Redis that a continuous backup works with.
const OLDEST_SERVER: u32 = 7;

/// Starts the follower, and waits until it has a restorable time. Returns the store, or `None` if the step is skipped.
pub(super) async fn start(session: &mut Session<'_>) -> Result<Option<PathBuf>, Error> {
    let primary = session.scene.borrow().primary();
    let mut client = Client::new("127.0.0.1", primary.port, LIMIT);
    let info = ask(&mut client, primary, &["INFO", "server"]).await?;
    let version = info.text().and_then(|text| text.split("redis_version:").nth(1)?.split('.').next());
    if version.and_then(|major| major.parse::<u32>().ok()).is_some_and(|major| major < OLDEST_SERVER) {
        session.done();
        session.print(&Line::of("    skipped: a continuous backup needs Redis 7.0 or later, or Valkey"));
        return Ok(None);
    }
    let folder = session.processes.new_folder("follow")?;
    let store = folder.join("store");
    let mut follow = vedette(&store, &["backup", "follow"])?;
    // It runs as long as the demo, and must not fill the disk.
    follow.args(["--at", &daemon(session), "--interval", "1s", "--window", "10m", "--snapshot-every", "10m"]);
    session.processes.follower = Some(Process::start_command("vedette backup follow", &mut follow, &folder)?);
    let mut list = vedette(&store, &["backup", "list"])?;
    // Only a restorable time has this field.
    repeat(session, "list", list.args(["--output", "json"]), "\"to_ms\"").await?;
    Ok(Some(store))
}

/// Shows the rest of the step, and ends it. `acks` are the writes that are read back.
pub(super) async fn undo_flush(session: &mut Session<'_>, store: &Path, acks: &[Ack]) -> Result<(), Error> {
    let primary = session.scene.borrow().primary();
    ask(&mut Client::new("127.0.0.1", primary.port, LIMIT), primary, &["FLUSHALL"]).await?;
    let flushed = writer::lost(primary, acks).await?.len();
    let mut find = vedette(store, &["backup", "find"])?;
    repeat(session, "find", find.args(["--command", "FLUSHALL", "--output", "json"]), "\"position\"").await?;
    let mut restore = vedette(store, &["restore"])?;
    restore.args([
        "--before",
        "FLUSHALL",
        "--into-group",
        GROUP,
        "--at",
        &daemon(session),
        "--yes",
        "--server",
    ]);
    restore.arg(&session.processes.programs().server);
    let folder = session.processes.new_folder("restore")?;
    run(session, &folder, "vedette restore", &mut restore, Instant::now() + LIMIT).await?;
    if let Some(process) = session.processes.command.as_mut()
        && process.ended().is_some_and(|status| !status.success())
    {
        process.check("its result")?;
    }
    let restored = writer::lost(primary, acks).await?.len();
    session.done();

    let line = |command: &str, tone: Tone, result: String| {
        Line::default().to(4).and(Tone::Plain, command).to(44).and(tone, result)
    };
    let missing = |command: &str, lost: usize| {
        let result = format!("{lost} of {} checked keys missing", acks.len());
        line(command, if lost == 0 { Tone::Good } else { Tone::Bad }, result)
    };
    session.print_all(&[
        line(
            &format!("vedette backup follow {GROUP}"),
            Tone::Plain,
            "stores the writes each second".to_owned(),
        ),
        missing("FLUSHALL", flushed),
        missing(&format!("vedette restore {GROUP} --before FLUSHALL"), restored),
        Line::default(),
    ]);
    Ok(())
}

async fn ask(client: &mut Client, node: Place, words: &[&str]) -> Result<Reply, Error> {
    client.ask(words).await.map_err(|error| Error::of_request(node.name, words[0], error))
}

fn daemon(session: &Session<'_>) -> String {
    format!("127.0.0.1:{}", session.map.daemons[0].port)
}

/// A command of this program for the demo's group.
fn vedette(store: &Path, words: &[&str]) -> Result<Command, Error> {
    let mut command = Command::new(std::env::current_exe().map_err(|source| Error::OwnPath { source })?);
    command.args(words).args([GROUP, "--store"]).arg(store);
    // The demo's servers have no password and no TLS, whatever the user's fleet has.
    let settings = std::env::vars_os().map(|(name, _)| name);
    for name in settings.filter(|name| name.as_encoded_bytes().starts_with(b"VEDETTE")) {
        command.env_remove(name);
    }
    command.env_remove("REDISCLI_AUTH").env("VEDETTE_CONFIG", "/dev/null");
    Ok(command)
}

/// Runs `vedette backup NAME` again and again, until it prints `wanted`.
async fn repeat(
    session: &mut Session<'_>,
    name: &str,
    command: &mut Command,
    wanted: &str,
) -> Result<(), Error> {
    let (folder, deadline) = (session.processes.new_folder(name)?, Instant::now() + LIMIT);
    loop {
        run(session, &folder, &format!("vedette backup {name}"), command, deadline).await?;
        if session.processes.command.as_ref().is_some_and(|process| process.output().contains(wanted)) {
            return Ok(());
        }
        sleep(PAUSE).await;
    }
}

/// Runs a command until it ends, with any exit status.
async fn run(
    session: &mut Session<'_>,
    folder: &Path,
    what: &str,
    command: &mut Command,
    deadline: Instant,
) -> Result<(), Error> {
    session.processes.command = Some(Process::start_command(what, command, folder)?);
    loop {
        session.check(what)?;
        let processes = &mut session.processes;
        if Instant::now() >= deadline {
            let logs = processes.command.iter().chain(&processes.follower);
            let detail = logs.flat_map(|process| ["\n".to_owned(), process.log_end()]).collect();
            return Err(Error::TooLong { what: what.to_owned(), limit: LIMIT, detail });
        }
        if processes.command.as_mut().is_none_or(|process| process.ended().is_some()) {
            return Ok(());
        }
        sleep(Duration::from_millis(10)).await;
    }
}
