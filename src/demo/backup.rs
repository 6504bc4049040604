//! The last step of the demo: `vedette backup take`, FLUSHALL and `vedette restore`.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::error::Error;
use super::process::Process;
use super::processes::{GROUP, Place};
use super::session::Session;
use super::text::{Line, Tone, grouped};
use super::writer::{self, Ack};
use crate::link::client::Client;
use crate::protocol::resp::Reply;
use crate::types::backup::{Report, Verdict};
use crate::types::explanation::size;

/// Timeout for a request, and for a command of vedette.
const LIMIT: Duration = Duration::from_secs(60);
/// The oldest version of Redis into which `vedette restore` can load a snapshot.
const OLDEST_SERVER: u32 = 7;

/// Shows the step, and ends it. `acks` are the writes that are read back.
pub(super) async fn show(session: &mut Session<'_>, acks: &[Ack]) -> Result<(), Error> {
    let primary = session.scene.borrow().primary();
    let mut client = Client::new("127.0.0.1", primary.port, LIMIT);
    let info = ask(&mut client, primary, &["INFO", "server"]).await?;
    let version = info.text().and_then(|text| text.split("redis_version:").nth(1)?.split('.').next());
    if version.and_then(|major| major.parse::<u32>().ok()).is_some_and(|major| major < OLDEST_SERVER) {
        session.done();
        session.print(&Line::of("    skipped: a restore needs Redis 7.0 or later, or Valkey"));
        return Ok(());
    }
    // The snapshot comes from a replica, which must have the writes by then. WAIT covers this client's last write.
    ask(&mut client, primary, &["SET", "demo:backup", "1"]).await?;
    ask(&mut client, primary, &["WAIT", "2", "30000"]).await?;

    let folder = session.processes.new_folder("backup")?;
    let report = folder.join("report.json");
    run(
        session,
        &folder,
        "backup take",
        vedette(session, &folder, &["backup", "take"])?.arg("--report-file").arg(&report),
    )
    .await?;
    let text = std::fs::read(&report).unwrap_or_default();
    let Some(snapshot) = serde_json::from_slice::<Report>(&text).ok().and_then(|report| report.snapshot)
    else {
        let (name, command) = ("vedette".to_owned(), "backup take".to_owned());
        return Err(Error::Reply { name, command, reply: String::from_utf8_lossy(&text).into_owned() });
    };
    ask(&mut client, primary, &["FLUSHALL"]).await?;
    let flushed = writer::lost(primary, acks).await?.len();
    let mut restore = vedette(session, &folder, &["restore"])?;
    restore.args(["--into-group", GROUP, "--yes", "--server"]).arg(&session.processes.programs().server);
    run(session, &folder, "restore", &mut restore).await?;
    let restored = writer::lost(primary, acks).await?.len();
    session.done();

    let line = |command: &str, tone: Tone, result: String| {
        Line::default().to(4).and(Tone::Plain, command).to(30).and(tone, result)
    };
    let missing = |command: &str, lost: usize| {
        let result = format!("{lost} of {} checked keys are missing", acks.len());
        line(command, if lost == 0 { Tone::Good } else { Tone::Bad }, result)
    };
    let is_verified = snapshot.verified.is_some_and(|verified| verified.result != Verdict::Damaged);
    let verified = if is_verified { "verified" } else { "not verified" };
    let taken =
        format!("{} keys, stored as {}, {verified}", grouped(snapshot.keys), size(snapshot.stored_bytes));
    session.print_all(&[
        line(&format!("vedette backup take {GROUP}"), Tone::Plain, taken),
        missing("FLUSHALL", flushed),
        missing(&format!("vedette restore {GROUP}"), restored),
        Line::default(),
    ]);
    Ok(())
}

async fn ask(client: &mut Client, node: Place, words: &[&str]) -> Result<Reply, Error> {
    client.ask(words).await.map_err(|error| Error::of_request(node.name, words[0], error))
}

/// A command of this program for the demo's group, with a store in `folder`.
fn vedette(session: &Session<'_>, folder: &Path, words: &[&str]) -> Result<Command, Error> {
    let mut command = Command::new(std::env::current_exe().map_err(|source| Error::OwnPath { source })?);
    let at = format!("127.0.0.1:{}", session.map.daemons[0].port);
    command.args(words).args([GROUP, "--at", &at, "--store"]).arg(folder.join("store"));
    // The demo's servers have no password.
    command.env_remove("REDISCLI_AUTH");
    Ok(command)
}

/// Runs a command until it ends. Fails unless it succeeds.
async fn run(
    session: &mut Session<'_>,
    folder: &Path,
    name: &str,
    command: &mut Command,
) -> Result<(), Error> {
    let what = format!("vedette {name}");
    session.processes.command = Some(Process::start_command(&what, command, folder)?);
    let deadline = Instant::now() + LIMIT;
    while let Some(process) = &mut session.processes.command {
        match process.ended() {
            Some(status) if status.success() => break,
            Some(_) => return process.check("its result"),
            None if Instant::now() >= deadline => {
                return Err(Error::TooLong {
                    what,
                    limit: LIMIT,
                    detail: format!("\n{}", process.log_end()),
                });
            }
            None => session.check(&what)?,
        }
        sleep(Duration::from_millis(10)).await;
    }
    Ok(())
}
