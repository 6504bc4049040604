//! A client that records every acknowledged write, so that lost writes can be counted.

use std::collections::BTreeSet;
use std::io;
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use crate::support::group::NAME;
use crate::support::{Client, Host, Node, Value, eventually};

/// Timeout of a client's connection attempts and requests.
const TIMEOUT: Duration = Duration::from_millis(500);
/// A client that follows the daemons asks them at this interval.
const ASKED_AGAIN: Duration = Duration::from_millis(100);
const PAUSE: Duration = Duration::from_millis(5);

/// How a client notices a new primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientKind {
    /// It keeps its connection until that fails, as simple client libraries do.
    Stays,
    /// It also asks the daemons regularly.
    Follows,
}

/// An acknowledged write.
#[derive(Clone, Copy, Debug)]
struct Write {
    number: u64,
    at: Instant,
    /// The port of the data node that acknowledged it.
    node: u16,
}

/// The acknowledged writes that a client lost.
#[derive(Clone, Debug)]
pub(crate) struct Loss {
    /// The number of acknowledged writes.
    pub(crate) acknowledged: usize,
    /// Lost writes that were acknowledged before the cut.
    pub(crate) before: usize,
    /// Lost writes that were acknowledged during the cut.
    pub(crate) during: usize,
    /// Lost writes that were acknowledged after the cut was healed.
    pub(crate) after: usize,
    /// The time from the end of the network partition to the last lost write.
    pub(crate) last: Option<Duration>,
}

/// Adds numbers to a set until it is dropped.
#[derive(Debug)]
pub(crate) struct Ledger {
    key: String,
    writes: Arc<Mutex<Vec<Write>>>,
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Ledger {
    /// Starts a client on `host`. It asks `daemons` in turn for the primary. Each client needs its own `key`.
    pub(crate) fn start(
        host: &Host,
        key: &str,
        client_kind: ClientKind,
        daemons: Vec<(String, u16)>,
    ) -> Self {
        let (writes, stop) = (Arc::new(Mutex::new(Vec::new())), Arc::new(AtomicBool::new(false)));
        let (record, ended, host) = (Arc::clone(&writes), Arc::clone(&stop), host.clone());
        let name = key.to_owned();
        let thread = thread::spawn(move || {
            host.enter();
            let mut number = 0;
            while !ended.load(Ordering::SeqCst) {
                let Some((mut client, node)) = primary(&daemons) else {
                    thread::sleep(PAUSE);
                    continue;
                };
                let mut asked = Instant::now();
                while !ended.load(Ordering::SeqCst) {
                    number += 1;
                    let Ok(Value::Int(_)) = client.command(&["SADD", &name, &u64::to_string(&number)]) else {
                        break;
                    };
                    record.lock().unwrap().push(Write { number, at: Instant::now(), node });
                    if client_kind == ClientKind::Follows && asked.elapsed() > ASKED_AGAIN {
                        if named(&daemons).is_some_and(|(_, port)| port != node) {
                            break;
                        }
                        asked = Instant::now();
                    }
                    thread::sleep(PAUSE);
                }
            }
        });
        Self { key: key.to_owned(), writes, stop, thread: Some(thread) }
    }

    /// The number of writes that `node`, or any data node, has acknowledged.
    pub(crate) fn acknowledged(&self, node: Option<u16>) -> usize {
        self.writes.lock().unwrap().iter().filter(|write| node.is_none_or(|node| node == write.node)).count()
    }

    /// Waits until `node`, or any data node, has acknowledged twenty more writes.
    #[track_caller]
    pub(crate) fn wait_for_writes(&self, node: Option<u16>) {
        let before = self.acknowledged(node);
        eventually("the client's writes are acknowledged", || self.acknowledged(node) > before + 20);
    }

    /// Ends the client and compares its record with the data of `primary`. Writes that `primary` itself
    /// acknowledged after the cut must not be lost.
    #[track_caller]
    pub(crate) fn lost(mut self, primary: &Node, cut: Instant, healed: Instant) -> Loss {
        self.end();
        let kept: BTreeSet<u64> = primary
            .call(&["SMEMBERS", &self.key])
            .items()
            .iter()
            .map(|member| member.text().parse().unwrap())
            .collect();
        let writes = self.writes.lock().unwrap();
        let lost: Vec<&Write> = writes.iter().filter(|write| !kept.contains(&write.number)).collect();
        let own = lost.iter().filter(|write| write.node == primary.port() && write.at > cut).count();
        assert_eq!(own, 0, "the final primary lost writes that it acknowledged itself");
        let count = |keep: &dyn Fn(Instant) -> bool| lost.iter().filter(|write| keep(write.at)).count();
        Loss {
            acknowledged: writes.len(),
            before: count(&|at| at <= cut),
            during: count(&|at| at > cut && at <= healed),
            after: count(&|at| at > healed),
            last: lost.last().and_then(|write| write.at.checked_duration_since(healed)),
        }
    }

    fn end(&mut self) {
        self.stop.store(true, Ordering::SeqCst);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

impl Drop for Ledger {
    fn drop(&mut self) {
        self.end();
    }
}

fn connect(address: &(String, u16)) -> io::Result<Client> {
    let address = SocketAddr::new(address.0.parse().map_err(io::Error::other)?, address.1);
    let stream = TcpStream::connect_timeout(&address, TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    Client::over(stream)
}

/// The address that the first answering daemon names.
fn named(daemons: &[(String, u16)]) -> Option<(String, u16)> {
    daemons.iter().find_map(|daemon| {
        let words = ["SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME];
        match connect(daemon).and_then(|mut client| client.command(&words)) {
            Ok(Value::Array(items)) => Some((items[0].text(), items[1].text().parse().ok()?)),
            _ => None,
        }
    })
}

/// A connection to the named data node, if it reports that it is a primary.
fn primary(daemons: &[(String, u16)]) -> Option<(Client, u16)> {
    let address = named(daemons)?;
    let mut client = connect(&address).ok()?;
    match client.command(&["ROLE"]) {
        Ok(Value::Array(items)) if items[0].text() == "master" => Some((client, address.1)),
        _ => None,
    }
}
