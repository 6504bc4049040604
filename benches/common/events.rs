//! The events that the daemons publish, with their arrival times.

use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Instant;

use crate::support::group::NAME;
use crate::support::{Client, Host, Value, poll};

#[derive(Clone, Debug)]
pub(crate) struct Event {
    /// Index of the daemon.
    pub(crate) daemon: usize,
    /// Arrival time.
    pub(crate) at: Instant,
    /// The event, such as `+switch-master`.
    pub(crate) name: String,
    /// The event's payload.
    pub(crate) text: String,
}

/// Subscriptions to all events of the daemons, until dropped.
pub(crate) struct Events {
    log: Arc<Mutex<Vec<Event>>>,
    /// Number of +switch-master events of the group from all daemons, and the new primary in the last one.
    switched: Arc<Mutex<(u64, Option<SocketAddr>)>>,
    streams: Vec<TcpStream>,
    threads: Vec<JoinHandle<()>>,
    daemons: usize,
}

impl Events {
    /// Subscribes to the daemons, from `place` if given. Returns when all subscriptions are confirmed.
    pub(crate) fn follow(place: Option<&Host>, daemons: &[SocketAddr]) -> Self {
        let log: Arc<Mutex<Vec<Event>>> = Arc::default();
        let switched: Arc<Mutex<(u64, Option<SocketAddr>)>> = Arc::default();
        let (mut streams, mut threads) = (Vec::new(), Vec::new());
        for (daemon, address) in daemons.iter().enumerate() {
            let stream = match place {
                Some(host) => host.run(|| TcpStream::connect(address)).unwrap(),
                None => TcpStream::connect(address).unwrap(),
            };
            streams.push(stream.try_clone().unwrap());
            let mut client = Client::over(stream).unwrap();
            client.call(&["PSUBSCRIBE", "*"]);
            let (log, switched) = (Arc::clone(&log), Arc::clone(&switched));
            threads.push(thread::spawn(move || {
                while let Ok(Value::Array(items)) = client.read() {
                    let at = Instant::now();
                    let (name, text) = (items[2].text(), items[3].text());
                    if name == "+switch-master" && text.starts_with(NAME) {
                        let mut switched = switched.lock().unwrap();
                        *switched = (switched.0 + 1, new_primary(&text));
                    }
                    log.lock().unwrap().push(Event { daemon, at, name, text });
                }
            }));
        }
        Self { log, switched, streams, threads, daemons: daemons.len() }
    }

    /// A number that changes with each +switch-master of the group, and the new primary in the last one.
    pub(crate) fn switched(&self) -> (u64, Option<SocketAddr>) {
        *self.switched.lock().unwrap()
    }

    /// The events called `name` that arrived at or after `since` and whose payload starts with `begins`.
    pub(crate) fn since(&self, since: Instant, name: &str, begins: &str) -> Vec<Event> {
        let log = self.log.lock().unwrap();
        let matches =
            |event: &&Event| event.at >= since && event.name == name && event.text.starts_with(begins);
        log.iter().filter(matches).cloned().collect()
    }

    /// Waits until every daemon has published a matching event. Returns the time of each daemon's first one.
    pub(crate) fn first_of_each(&self, since: Instant, name: &str, begins: &str) -> Vec<Instant> {
        poll(&format!("every daemon publishes {name}"), || {
            let events = self.since(since, name, begins);
            let firsts: Vec<Instant> = (0..self.daemons)
                .filter_map(|daemon| events.iter().find(|event| event.daemon == daemon))
                .map(|event| event.at)
                .collect();
            if firsts.len() == self.daemons { Ok(firsts) } else { Err(events) }
        })
    }
}

impl Drop for Events {
    fn drop(&mut self) {
        for stream in &self.streams {
            let _ = stream.shutdown(Shutdown::Both);
        }
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}

/// The new primary in the payload of a +switch-master.
fn new_primary(text: &str) -> Option<SocketAddr> {
    let mut words = text.rsplit(' ');
    let port = words.next()?.parse().ok()?;
    Some(SocketAddr::new(words.next()?.parse().ok()?, port))
}
