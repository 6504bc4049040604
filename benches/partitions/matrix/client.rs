//! The client that writes throughout a run. Each write concerns one key, so a node's keys show which writes it has.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use super::plan::Data;
use crate::clients::connect;
use crate::lab::Subject;
use crate::servers::{SPARE_HOST, Servers};
use crate::support::group::NAME;
use crate::support::{Client, Value};

/// The keys at the start, and the most writes that change data.
pub(super) const KEYS: usize = 3000;
const PAUSE: Duration = Duration::from_millis(50);
const TIMEOUT: Duration = Duration::from_secs(1);

pub(super) type Writes = BTreeSet<usize>;

/// An acknowledged command.
#[derive(Clone, Copy, Debug)]
pub(super) struct Write {
    /// `None` if it has changed nothing.
    pub(super) number: Option<usize>,
    pub(super) at: Instant,
    pub(super) is_confirmed: bool,
}

#[derive(Default)]
pub(super) struct Shared {
    /// The number of the next write.
    pub(super) next: AtomicUsize,
    pub(super) is_idle: AtomicBool,
    has_ended: AtomicBool,
    pub(super) writes: Mutex<Vec<Write>>,
}

pub(super) struct Writer {
    pub(super) shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

/// A script that returns the numbers of a node's writes, separated by spaces.
pub(super) fn listing(data: Data) -> String {
    let test = match data {
        Data::Growing | Data::Idle => "redis.call('GET', 'new:' .. n)",
        Data::Changing => "redis.call('GET', 'key:' .. n) == '1'",
        Data::Drained => "not redis.call('GET', 'key:' .. n)",
    };
    format!(
        "local all = {{}} for n = 0, math.min(tonumber(ARGV[1]), {KEYS}) - 1 do if {test} then all[#all + 1] = n end end \
         return table.concat(all, ' ')"
    )
}

impl Writer {
    /// Like most libraries, it keeps its connection until a command fails.
    pub(super) fn start(servers: &Servers, data: Data) -> Self {
        let shared = Arc::<Shared>::default();
        let daemons =
            servers.fleet().iter().map(|one| SocketAddr::new(one.host().parse().unwrap(), one.port()));
        let (daemons, confirms) = (daemons.collect::<Vec<_>>(), servers.subject == Subject::Strict);
        let (host, state) = (servers.network.host(SPARE_HOST).clone(), shared.clone());
        let thread = thread::spawn(move || {
            host.enter();
            let (mut primary, mut daemons) = (None, daemons.iter().cycle());
            while !state.has_ended.load(Ordering::Relaxed) {
                thread::sleep(PAUSE);
                primary = primary.or_else(|| open(daemons.next()?));
                primary = primary
                    .and_then(|mut client| write(&mut client, data, confirms, &state).map(|()| client));
            }
        });
        Self { shared, thread: Some(thread) }
    }

    pub(super) fn finish(&mut self) -> Vec<Write> {
        self.shared.has_ended.store(true, Ordering::Relaxed);
        self.thread.take().unwrap().join().unwrap();
        self.shared.writes.lock().unwrap().clone()
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.shared.has_ended.store(true, Ordering::Relaxed);
    }
}

fn open(daemon: &SocketAddr) -> Option<Client> {
    let reply = connect(daemon)?.0.command(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME]).ok()?;
    let Value::Array(named) = reply else { return None };
    let (mut client, socket) = connect(&format!("{}:{}", named[0].text(), named[1].text()).parse().ok()?)?;
    let Value::Array(role) = client.command(&["ROLE"]).ok()? else { return None };
    socket.set_read_timeout(Some(TIMEOUT)).ok()?;
    (role[0].text() == "master").then_some(client)
}

/// `None` if the connection must be closed.
fn write(client: &mut Client, data: Data, confirms: bool, shared: &Shared) -> Option<()> {
    let is_idle = shared.is_idle.load(Ordering::Relaxed);
    let number =
        (!is_idle).then(|| shared.next.fetch_add(1, Ordering::Relaxed)).filter(|number| *number < KEYS);
    let reply = match (number, data) {
        (None, _) => client.command(&["DEL", "absent"]),
        (Some(n), Data::Growing | Data::Idle) => client.command(&["SET", &format!("new:{n}"), "1"]),
        (Some(n), Data::Changing) => client.command(&["SET", &format!("key:{n}"), "1"]),
        (Some(n), Data::Drained) => client.command(&["DEL", &format!("key:{n}")]),
    };
    let number = match reply.ok().filter(|reply| !reply.is_error())? {
        Value::Int(0) => None,
        _ => number,
    };
    let at = Instant::now();
    let replicas = confirms.then(|| client.command(&["WAIT", "1", "200"]));
    let is_confirmed = matches!(replicas, Some(Ok(Value::Int(1..))));
    shared.writes.lock().unwrap().push(Write { number, at, is_confirmed });
    replicas.transpose().ok().map(|_| ())
}
