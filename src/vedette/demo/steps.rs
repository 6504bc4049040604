//! The steps of the demo.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::error::Error;
use super::processes::{GROUP, Map, Place};
use super::session::Session;
use super::text::{Line, Tone, grouped, millis};
use super::timeline::{Timeline, about};
use super::writer;
use super::writer::Ack;
use crate::link::client::{self, Client};

const STEPS: usize = 7;
const START_LIMIT: Duration = Duration::from_secs(30);
const WRITER_LIMIT: Duration = Duration::from_secs(15);
const FAILOVER_LIMIT: Duration = Duration::from_secs(60);
const RETURN_LIMIT: Duration = Duration::from_secs(60);
const COMMAND_LIMIT: Duration = Duration::from_secs(2);
/// Writes to wait for before a failover, and at the new primary after it.
const WARM_UP: u64 = 300;
/// Wait before a process that ended is restarted.
const RESTART: Duration = Duration::from_secs(5);

/// Starts the processes and shows both failovers and the restore.
pub(super) async fn run_steps(session: &mut Session<'_>) -> Result<(), Error> {
    start_group(session).await?;
    let first = session.map.nodes[0];
    kill_primary(session, first).await?;
    restart_old_primary(session, first).await?;
    switch_over(session).await?;
    session.begin(7, STEPS, "FLUSHALL deletes all keys, and a continuous backup undoes it");
    let Some(store) = super::backup::start(session).await? else { return Ok(()) };
    // These writes are later than the snapshot, so only the stream has them.
    record_writes(session).await?;
    let acks = session.ledger.borrow_mut().close();
    super::backup::undo_flush(session, &store, &acks).await
}

async fn start_group(session: &mut Session<'_>) -> Result<(), Error> {
    session.begin(1, STEPS, "a primary and two replicas start");
    for node in session.map.nodes {
        session.processes.start(node)?;
    }
    let primary = session.map.nodes[0];
    session
        .wait("the replicas to be in sync", START_LIMIT, |scene, _, _| scene.all_follow(primary.port, None))
        .await?;
    session.done();

    session.begin(2, STEPS, "three daemons start and discover each other");
    for daemon in session.map.daemons {
        session.processes.start(daemon)?;
    }
    session
        .wait("the daemons to discover each other", START_LIMIT, |scene, _, events| {
            scene.knows_all() && scene.agreed_on(primary.port) && events.subscribed == scene.daemons.len()
        })
        .await?;
    session.done();

    session.begin(3, STEPS, "a client asks a daemon for the primary and writes");
    session.start_writer();
    session.wait("the writer", WRITER_LIMIT, |_, ledger, _| ledger.total >= WARM_UP).await?;
    session.done();
    session.show_picture();
    Ok(())
}

/// Records writes from here on, and waits for some: the last writes before a failover can be lost.
async fn record_writes(session: &mut Session<'_>) -> Result<(), Error> {
    session.ledger.borrow_mut().open();
    let enough = usize::try_from(WARM_UP).unwrap_or(usize::MAX);
    session.wait("the writer", WRITER_LIMIT, |_, ledger, _| ledger.window().len() >= enough).await
}

async fn kill_primary(session: &mut Session<'_>, old: Place) -> Result<(), Error> {
    session.begin(4, STEPS, &format!("kill -9 {}: the primary dies", old.name));
    record_writes(session).await?;
    let mark = session.events.borrow().next();
    session.down = Some(old);
    let start = Instant::now();
    session.processes.kill(old);
    show_failover(session, old, start, mark, &format!("kill -9 of {}, the primary", old.name)).await
}

async fn restart_old_primary(session: &mut Session<'_>, old: Place) -> Result<(), Error> {
    let primary = session.scene.borrow().primary();
    let text = format!("{} restarts as a primary and becomes a replica of {}", old.name, primary.name);
    session.begin(5, STEPS, &text);
    session.processes.start(old)?;
    session.down = None;
    session
        .wait("the old primary to become a replica", RETURN_LIMIT, |scene, _, _| {
            scene.all_follow(primary.port, None) && scene.agreed_on(primary.port) && scene.knows_all()
        })
        .await?;
    session.done();
    Ok(())
}

async fn switch_over(session: &mut Session<'_>) -> Result<(), Error> {
    session.begin(6, STEPS, "SENTINEL FAILOVER: a healthy primary is replaced");
    let old = session.scene.borrow().primary();
    let daemon = session.map.daemons[0];
    let deadline = Instant::now() + FAILOVER_LIMIT;
    record_writes(session).await?;
    let (mark, start) = loop {
        let mark = session.events.borrow().next();
        let start = Instant::now();
        let mut client = Client::new("127.0.0.1", daemon.port, COMMAND_LIMIT);
        let Err(error) = client.ask(&["SENTINEL", "FAILOVER", GROUP]).await else { break (mark, start) };
        // The reply can be NOGOODSLAVE until the daemon has fresh INFO from the restarted node.
        session.check("SENTINEL FAILOVER")?;
        if matches!(error, client::Error::Silent(_)) || Instant::now() >= deadline {
            return Err(Error::of_request(daemon.name, "SENTINEL FAILOVER", error));
        }
        sleep(Duration::from_millis(200)).await;
    };
    show_failover(session, old, start, mark, &format!("SENTINEL FAILOVER {GROUP}, sent to {}", daemon.name))
        .await
}

/// Waits until another node has taken over, then prints the timeline and the number of lost writes.
async fn show_failover(
    session: &mut Session<'_>,
    old: Place,
    start: Instant,
    mark: usize,
    title: &str,
) -> Result<(), Error> {
    let down = session.down;
    let enough = usize::try_from(WARM_UP).unwrap_or(usize::MAX);
    session
        .wait("the failover to end", FAILOVER_LIMIT, |scene, ledger, _| {
            let primary = scene.primary();
            let there = ledger.window().iter().rev().take_while(|ack| ack.port == primary.port).count();
            primary != old
                && scene.agreed_on(primary.port)
                && scene.all_follow(primary.port, down)
                && there >= enough
        })
        .await?;
    session.done();
    let primary = session.scene.borrow().primary();
    let acks = session.ledger.borrow_mut().close();
    let lost = writer::lost(primary, &acks).await?;
    let timeline = Timeline::new(start, old, &session.map, session.events.borrow().since(mark), &acks);
    session.print(&Line::default());
    session.show_timeline(title, &timeline);
    session.print(&write_summary(&acks, &lost, primary));
    session.print(&Line::default());
    session.show_picture();
    session.print(&Line::default());
    Ok(())
}

/// Numbers of acknowledged and lost writes, and the longest time without an acknowledged write.
fn write_summary(acks: &[Ack], lost: &[Ack], primary: Place) -> Line {
    let count = |acks: &[Ack]| grouped(u64::try_from(acks.len()).unwrap_or(u64::MAX));
    let tone = if lost.is_empty() { Tone::Good } else { Tone::Bad };
    Line::of(format!("    {} writes acknowledged, ", count(acks)))
        .and(tone, format!("{} lost", count(lost)))
        .and(
            Tone::Plain,
            format!(
                " (read back from {}), none for {} ms",
                primary.name,
                grouped(millis(writer::longest_gap(acks)))
            ),
        )
}

/// Prints hints and new events, and restarts processes that end. Returns only on errors.
pub(super) async fn stay_up(session: &mut Session<'_>) -> Result<(), Error> {
    session.print_all(&hints(session));
    let mut mark = session.events.borrow().next();
    let mut ended: Vec<(Place, Instant)> = Vec::new();
    loop {
        session.writable()?;
        let lines = event_lines(session, mark);
        mark = session.events.borrow().next();
        session.print_all(&lines);
        for place in session.processes.ended() {
            if !ended.iter().any(|(known, _)| *known == place) {
                ended.push((place, Instant::now()));
                session.print(
                    &Line::default()
                        .to(4)
                        .and(Tone::Bad, format!("{} ended; it restarts in 5 s", place.name)),
                );
            }
        }
        if let Some(index) = ended.iter().position(|(_, since)| since.elapsed() >= RESTART) {
            let (place, _) = ended.remove(index);
            session.processes.start(place)?;
            let pid = session.processes.pid(place).unwrap_or_default();
            session.print(
                &Line::default().to(4).and(Tone::Good, format!("{} starts again, pid {pid}", place.name)),
            );
        }
        sleep(Duration::from_millis(50)).await;
    }
}

fn event_lines(session: &Session<'_>, mark: usize) -> Vec<Line> {
    let events = session.events.borrow();
    let lines = events.since(mark).filter_map(|seen| Some((seen, about(seen, &session.map)?)));
    lines
        .map(|(seen, about)| {
            Line::default().to(4).and(Tone::Plain, &seen.name).to(24).and(Tone::Plain, about)
        })
        .collect()
}

fn hints(session: &Session<'_>) -> Vec<Line> {
    let Map { nodes, daemons } = session.map;
    let primary = session.scene.borrow().primary();
    let client = &session.processes.programs().client;
    let name = client.as_deref().and_then(|path| path.file_name()).and_then(|name| name.to_str());
    let cli = name.unwrap_or("redis-cli");
    let command = |command: String, why: &str| {
        Line::default().to(4).and(Tone::Plain, command).to(52).and(Tone::Dim, format!(" {why}"))
    };
    let [first, second, _] = daemons;
    let mut lines = vec![Line::default().and(Tone::Strong, "It stays up until Ctrl-C. In another terminal:")];
    if name.is_none() {
        lines.push(
            Line::default()
                .to(4)
                .and(Tone::Dim, "(redis-cli is not on the PATH: it comes with redis-tools or valkey-tools)"),
        );
    }
    let status = format!("{} status --at 127.0.0.1:{}", session.processes.programs().own_name, first.port);
    lines.push(Line::default().to(4).and(Tone::Plain, status));
    if let Some(admin) = first.admin {
        lines.push(command(format!("http://127.0.0.1:{admin}/"), "the page, in a browser"));
    }
    lines.push(command(format!("{cli} -p {} sentinel masters", first.port), "what v1 knows"));
    lines.push(command(format!("{cli} -p {} sentinel failover {GROUP}", second.port), "the primary moves"));
    lines.push(command(format!("{cli} -p {} psubscribe '*'", first.port), "every event"));
    lines.push(command(format!("{cli} -p {} info replication", primary.port), "what the primary reports"));
    if let Some(admin) = first.admin {
        lines.push(command(format!("curl http://127.0.0.1:{admin}/metrics"), "metrics for Prometheus"));
    }
    for place in nodes.into_iter().chain(daemons) {
        let pid = session.processes.pid(place).unwrap_or_default();
        let why =
            if place == primary { format!("{}, the primary", place.name) } else { place.name.to_owned() };
        lines.push(command(format!("kill -9 {pid}"), &why));
    }
    lines.push(Line::default().to(4).and(Tone::Dim, "A process that ends is restarted after 5 s."));
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_summary_fits_on_a_line() {
        let start = Instant::now();
        let ack = |number| Ack { number, port: 7001, at: start + Duration::from_millis(number * 2) };
        let acks: Vec<Ack> = (0..30_000).map(ack).collect();
        let primary = Place { name: "n3", port: 7003, admin: None };
        let line = write_summary(&acks, &acks[..20_000], primary);
        assert!(line.width() <= crate::demo::text::WIDTH, "{line:?}");
        let text = line.render(false);
        assert_eq!(text, "    30,000 writes acknowledged, 20,000 lost (read back from n3), none for 2 ms");
    }
}
