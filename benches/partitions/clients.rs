//! Clients that add numbers to a set, and remember which of them were acknowledged and confirmed.

use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use jiff::Timestamp;

use crate::lab::{self, Lab};
use crate::scenarios::Scenario;
use crate::support::group::NAME;
use crate::support::{Client, Value, eventually};

pub(crate) const KEY: &str = "numbers";
/// Timeout for connecting, and for the replies that find the primary.
const SEARCH_TIMEOUT: Duration = Duration::from_millis(300);
const WRITE_TIMEOUT: Duration = Duration::from_secs(1);
const PATIENT_TIMEOUT: Duration = Duration::from_secs(60);
const WAIT_MS: &str = "500";

/// A write that got a reply without an error.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Write {
    pub(crate) number: u64,
    pub(crate) at: Timestamp,
    /// The site of the node that acknowledged it. A forwarder hides it.
    pub(crate) site: Option<usize>,
    /// The index of its writer.
    writer: usize,
    pub(crate) is_confirmed: bool,
}

#[derive(Default)]
struct Shared {
    next: AtomicU64,
    stop: AtomicBool,
    writes: Mutex<Vec<Write>>,
}

/// They write until they are dropped.
pub(crate) struct Clients {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

struct Writer {
    index: usize,
    /// If set, the writer connects to nothing else, and each reply is a confirmation.
    forwarder: Option<SocketAddr>,
    /// That of its own site comes first.
    daemons: Vec<SocketAddr>,
    nodes: Vec<SocketAddr>,
    /// The argument of WAIT. 0: it sends none.
    replicas: usize,
    pause: Duration,
    timeout: Duration,
    shared: Arc<Shared>,
}

impl Clients {
    /// Starts two clients at each site, of which one sends `WAIT replicas`. Returns when a write is confirmed.
    ///
    /// With forwarders, that client sends no WAIT. It is patient instead, so that it receives a reply that comes late.
    pub(crate) fn start(lab: &Lab, scenario: &Scenario, replicas: usize) -> Self {
        let address = |host: &str, port| SocketAddr::new(host.parse().unwrap(), port);
        let mut clients = Self { shared: Arc::default(), threads: Vec::new() };
        // Outages of milliseconds need a short pause. Then one site makes enough load.
        let (sites, pause) = if scenario.rounds > 1 { (1, 2) } else { (lab.sites, 50) };
        for (site, replicas) in (0..sites).flat_map(|site| [(site, 0), (site, replicas)]) {
            let forwarder = lab.forwarders.get(site).map(|one| address("127.0.0.1", one.port()));
            let is_patient = (scenario.is_patient && site == 0) || (forwarder.is_some() && replicas > 0);
            let mut writer = Writer {
                index: clients.threads.len(),
                forwarder,
                daemons: lab.group.sentinels.iter().map(|one| address(one.host(), one.port())).collect(),
                nodes: lab.group.nodes.iter().map(|one| address(one.host(), one.port())).collect(),
                replicas: if forwarder.is_some() { 0 } else { replicas },
                pause: Duration::from_millis(pause),
                timeout: if is_patient { PATIENT_TIMEOUT } else { WRITE_TIMEOUT },
                shared: clients.shared.clone(),
            };
            writer.daemons.rotate_left(site);
            let host = lab.network.host(lab::client(site)).clone();
            clients.threads.push(thread::spawn(move || {
                host.enter();
                writer.run();
            }));
        }
        eventually("a write is confirmed", || {
            clients.shared.writes.lock().unwrap().iter().any(|one| one.is_confirmed)
        });
        clients
    }

    pub(crate) fn wait_until_all_write(&self) {
        let known = self.shared.writes.lock().unwrap().len();
        for index in 0..self.threads.len() {
            eventually(&format!("client {index} writes again"), || {
                self.shared.writes.lock().unwrap()[known..].iter().any(|write| write.writer == index)
            });
        }
    }

    /// Ends the clients. Returns their writes, the earliest first.
    pub(crate) fn finish(mut self) -> Vec<Write> {
        self.shared.stop.store(true, Ordering::Relaxed);
        self.threads.drain(..).for_each(|thread| thread.join().unwrap());
        let mut writes = std::mem::take(&mut *self.shared.writes.lock().unwrap());
        writes.sort_by_key(|write| write.at);
        writes
    }
}

impl Drop for Clients {
    fn drop(&mut self) {
        self.shared.stop.store(true, Ordering::Relaxed);
    }
}

impl Writer {
    /// Like most libraries, it keeps its connection until a command fails.
    fn run(&self) {
        let mut primary = None;
        while !self.shared.stop.load(Ordering::Relaxed) {
            thread::sleep(self.pause);
            primary = primary.or_else(|| self.open());
            primary = primary
                .and_then(|(mut client, site)| self.write(&mut client, site).then_some((client, site)));
        }
    }

    /// A connection for writes, and the site of its node if that is known.
    fn open(&self) -> Option<(Client, Option<usize>)> {
        let Some(forwarder) = &self.forwarder else {
            let (client, site) = self.daemons.iter().find_map(|daemon| self.primary_of(daemon))?;
            return Some((client, Some(site)));
        };
        let (client, socket) = connect(forwarder)?;
        socket.set_read_timeout(Some(self.timeout)).ok()?;
        Some((client, None))
    }

    /// The node that this daemon names, and its site, if the node reports that it is a primary.
    fn primary_of(&self, daemon: &SocketAddr) -> Option<(Client, usize)> {
        let reply = connect(daemon)?.0.command(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME]).ok()?;
        let Value::Array(named) = reply else { return None };
        let site = self.nodes.iter().position(|node| node.ip().to_string() == named[0].text())?;
        let (mut client, socket) = connect(&self.nodes[site])?;
        let Value::Array(role) = client.command(&["ROLE"]).ok()? else { return None };
        socket.set_read_timeout(Some(self.timeout)).ok()?;
        (role[0].text() == "master").then_some((client, site))
    }

    /// Returns whether the connection can be used again.
    fn write(&self, client: &mut Client, site: Option<usize>) -> bool {
        let number = self.shared.next.fetch_add(1, Ordering::Relaxed);
        let Ok(Value::Int(1)) = client.command(&["SADD", KEY, &number.to_string()]) else { return false };
        let at = Timestamp::now();
        let reached = match (self.replicas > 0)
            .then(|| client.command(&["WAIT", &self.replicas.to_string(), WAIT_MS]))
        {
            None => Some(0),
            Some(Ok(Value::Int(count))) => usize::try_from(count).ok(),
            Some(_) => None,
        };
        let is_confirmed = self.forwarder.is_some() || reached >= Some(self.replicas.max(1));
        self.shared.writes.lock().unwrap().push(Write { number, at, site, writer: self.index, is_confirmed });
        reached.is_some()
    }
}

/// The second value changes the timeouts of the first.
pub(crate) fn connect(address: &SocketAddr) -> Option<(Client, TcpStream)> {
    let socket = TcpStream::connect_timeout(address, SEARCH_TIMEOUT).ok()?;
    socket.set_read_timeout(Some(SEARCH_TIMEOUT)).ok()?;
    Some((Client::over(socket.try_clone().ok()?).ok()?, socket))
}
