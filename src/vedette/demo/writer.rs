//! A client that writes continuously, and a record of the acknowledged writes.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

use super::error::Error;
use super::events::Events;
use super::processes::{GROUP, Map, Place};
use crate::link::client::{self, Client};
use crate::protocol::resp::Reply;

/// Time between two writes.
const PACE: Duration = Duration::from_millis(2);
/// Time between two attempts to find the primary.
const RETRY_EVERY: Duration = Duration::from_millis(5);
/// Time limit for a reply. Healthy processes on the same machine need less.
const LIMIT: Duration = Duration::from_millis(500);
/// Number of keys. At the writer's pace they are reused after more than three minutes, longer than a
/// recording lasts.
const KEYS: u64 = 100_000;
/// Number of keys that one request reads back.
const BATCH: usize = 250;

/// An acknowledged write.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ack {
    /// The number that was written.
    pub(super) number: u64,
    /// Port of the node that acknowledged.
    pub(super) port: u16,
    /// Arrival time of the acknowledgement.
    pub(super) at: Instant,
}

/// The acknowledged writes.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// Number of acknowledged writes since the start.
    pub(super) total: u64,
    /// Port of the node that acknowledged the last write; `None` while writes fail.
    pub(super) at: Option<u16>,
    /// The last acknowledged write.
    last: Option<Ack>,
    /// The recording: writes since [`Ledger::open`], and the last one before.
    window: Option<Vec<Ack>>,
}

impl Ledger {
    /// Starts a recording. It includes the last write before, from which the first gap is measured.
    pub(super) fn open(&mut self) {
        self.window = Some(self.last.into_iter().collect());
    }

    /// The writes since [`Ledger::open`].
    pub(super) fn window(&self) -> &[Ack] {
        self.window.as_deref().unwrap_or_default()
    }

    /// Ends the recording and returns it.
    pub(super) fn close(&mut self) -> Vec<Ack> {
        self.window.take().unwrap_or_default()
    }

    fn acknowledged(&mut self, number: u64, port: u16) {
        self.total += 1;
        self.at = Some(port);
        let ack = Ack { number, port, at: Instant::now() };
        self.last = Some(ack);
        if let Some(window) = &mut self.window {
            window.push(ack);
        }
    }
}

/// Writes continuously, as client libraries do: it asks the daemons for the primary, writes there until an
/// error or a +switch-master event, and asks again. Never returns.
pub(super) async fn write(map: Map, ledger: Rc<RefCell<Ledger>>, events: Rc<RefCell<Events>>) {
    let mut number = 0;
    loop {
        let switches = events.borrow().switches();
        if let Some(port) = find(&map.daemons).await {
            let stale = || events.borrow().switches() != switches;
            // After any error the daemons are asked again.
            let _ = write_at(port, &mut number, &ledger, stale).await;
        }
        ledger.borrow_mut().at = None;
        sleep(RETRY_EVERY).await;
    }
}

/// The primary's port, from the first daemon that replies.
async fn find(daemons: &[Place]) -> Option<u16> {
    for daemon in daemons {
        let question = ["SENTINEL", "GET-MASTER-ADDR-BY-NAME", GROUP];
        if let Ok(reply) = Client::new("127.0.0.1", daemon.port, LIMIT).ask(&question).await {
            return reply.elements()?.get(1)?.text()?.parse().ok();
        }
    }
    None
}

/// Writes to one node until an error, or until `stale` returns true because another node may be the primary.
async fn write_at(
    port: u16,
    number: &mut u64,
    ledger: &RefCell<Ledger>,
    stale: impl Fn() -> bool,
) -> Result<(), client::Error> {
    let mut client = Client::new("127.0.0.1", port, LIMIT);
    let mut pace = interval(PACE);
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while !stale() {
        pace.tick().await;
        *number += 1;
        client.ask(&["SET", &key(*number), &number.to_string()]).await?;
        ledger.borrow_mut().acknowledged(*number, port);
    }
    Ok(())
}

fn key(number: u64) -> String {
    format!("demo:{}", number % KEYS)
}

/// The acknowledged writes that `node` doesn't have.
pub(super) async fn lost(node: Place, acks: &[Ack]) -> Result<Vec<Ack>, Error> {
    let mut missing = Vec::new();
    let mut client = Client::new("127.0.0.1", node.port, LIMIT);
    for batch in acks.chunks(BATCH) {
        let keys: Vec<String> = batch.iter().map(|ack| key(ack.number)).collect();
        let question: Vec<&str> = std::iter::once("MGET").chain(keys.iter().map(String::as_str)).collect();
        let reply = client.ask(&question).await;
        let reply = reply.map_err(|error| Error::of_request(node.name, "MGET", error))?;
        let mut values = reply.elements().unwrap_or_default().iter();
        missing.extend(
            batch.iter().filter(|ack| values.next().and_then(Reply::text) != Some(&ack.number.to_string())),
        );
    }
    Ok(missing)
}

/// The longest time between two acknowledgements, also of different nodes.
pub(super) fn longest_gap(acks: &[Ack]) -> Duration {
    let times: BTreeSet<Instant> = acks.iter().map(|ack| ack.at).collect();
    let next = times.iter().skip(1);
    times.iter().zip(next).map(|(one, other)| *other - *one).max().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_are_recorded_only_while_a_recording_runs() {
        let mut ledger = Ledger::default();
        ledger.acknowledged(1, 7001);
        assert!(ledger.window().is_empty());
        ledger.open();
        ledger.acknowledged(2, 7001);
        ledger.acknowledged(3, 7002);
        assert_eq!(ledger.window().len(), 3);
        let numbers: Vec<(u64, u16)> = ledger.close().iter().map(|ack| (ack.number, ack.port)).collect();
        assert_eq!(numbers, [(1, 7001), (2, 7001), (3, 7002)]);
        assert_eq!((ledger.total, ledger.at, ledger.window().len()), (3, Some(7002), 0));
    }

    #[test]
    fn the_longest_gap_is_found() {
        let start = Instant::now();
        let ack = |millis| Ack { number: millis, port: 7001, at: start + Duration::from_millis(millis) };
        assert_eq!(longest_gap(&[ack(0), ack(2), ack(1002), ack(1004)]), Duration::from_secs(1));
        assert_eq!(longest_gap(&[ack(7)]), Duration::ZERO);
        assert_eq!(longest_gap(&[]), Duration::ZERO);
    }

    #[tokio::test]
    async fn a_write_that_the_node_lacks_is_lost() {
        use tokio::io::{AsyncReadExt, AsyncWriteExt};
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let node = Place { name: "n1", port: listener.local_addr().unwrap().port(), admin: None };
        let server = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = vec![0; 1000];
            let length = stream.read(&mut request).await.unwrap();
            stream.write_all(b"*3\r\n$1\r\n1\r\n$-1\r\n$1\r\n9\r\n").await.unwrap();
            String::from_utf8(request[..length].to_vec()).unwrap()
        });
        let ack = |number| Ack { number, port: 7001, at: Instant::now() };
        let missing = lost(node, &[ack(1), ack(2), ack(3)]).await.unwrap();
        assert_eq!(missing.iter().map(|ack| ack.number).collect::<Vec<_>>(), [2, 3]);
        assert!(server.await.unwrap().contains("demo:1\r\n"));
    }
}
