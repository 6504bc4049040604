//! A cluster client that appends numbers to lists, and remembers which were acknowledged.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crate::support::{Client, Value, poll};

const LISTS: usize = 500;

struct Connections {
    seed: u16,
    open: BTreeMap<u16, Client>,
}

impl Connections {
    /// Follows redirections.
    fn call(&mut self, words: &[&str]) -> io::Result<Value> {
        let (mut port, mut is_asking) = (self.seed, false);
        for _ in 0..5 {
            let mut client =
                self.open.remove(&port).map_or_else(|| Client::connect("127.0.0.1", port), Ok)?;
            if is_asking {
                client.command(&["ASKING"])?;
            }
            let reply = client.command(words)?;
            self.open.insert(port, client);
            let Value::Error(text) = &reply else { return Ok(reply) };
            is_asking = text.starts_with("ASK ");
            let next = text.rsplit(':').next().and_then(|port| port.parse().ok());
            port = next.ok_or_else(|| io::Error::other(text.clone()))?;
        }
        Err(io::Error::other("too many redirections"))
    }
}

pub(super) struct Writer {
    /// Dropping the writer, as a failed test does, ends the thread as well.
    has_ended: Arc<AtomicBool>,
    thread: JoinHandle<(Connections, Vec<usize>)>,
}

impl Writer {
    /// `seed` is the port of a node that keeps running.
    pub(super) fn start(seed: u16) -> Self {
        let has_ended = Arc::new(AtomicBool::new(false));
        let flag = Arc::downgrade(&has_ended);
        let thread = thread::spawn(move || {
            let (mut connections, mut acknowledged) =
                (Connections { seed, open: BTreeMap::new() }, Vec::new());
            for number in
                (0..).take_while(|_| flag.upgrade().is_some_and(|flag| !flag.load(Ordering::Relaxed)))
            {
                let reply =
                    connections.call(&["RPUSH", &format!("list:{}", number % LISTS), &number.to_string()]);
                acknowledged.extend(reply.ok().map(|_| number));
                thread::sleep(Duration::from_millis(1));
            }
            (connections, acknowledged)
        });
        Self { has_ended, thread }
    }

    /// Stops, and checks that the lists have every acknowledged number.
    pub(super) fn verify(self) {
        self.has_ended.store(true, Ordering::Relaxed);
        let (mut connections, acknowledged) = self.thread.join().unwrap();
        let mut stored = BTreeSet::new();
        for list in (0..LISTS).map(|list| format!("list:{list}")) {
            stored
                .extend(poll("the list is read", || connections.call(&["LRANGE", &list, "0", "-1"])).texts());
        }
        let lost: Vec<_> =
            acknowledged.iter().filter(|number| !stored.contains(&number.to_string())).collect();
        assert!(
            !acknowledged.is_empty() && lost.is_empty(),
            "of {} writes, lost {lost:?}",
            acknowledged.len()
        );
    }
}
