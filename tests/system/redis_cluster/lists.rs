//! A cluster client that appends numbers to lists, and remembers which were acknowledged.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

use crate::support::{Client, Value, Writer, poll};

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

/// Appends to lists in many slots. `seed` is the port of a node that keeps running.
pub(super) fn write(seed: u16) -> Writer {
    let mut connections = Connections { seed, open: BTreeMap::new() };
    Writer::repeat(None, "list", Duration::from_millis(1), move |key, number| {
        connections.call(&["RPUSH", &format!("{key}:{}", number % LISTS), &number.to_string()]).ok().map(drop)
    })
}

/// Stops the client, and checks that the lists have every acknowledged number.
pub(super) fn verify(mut writer: Writer, seed: u16) {
    writer.end();
    let mut connections = Connections { seed, open: BTreeMap::new() };
    let acknowledged: Vec<usize> = writer.acknowledged().iter().map(|write| write.number).collect();
    let mut stored = BTreeSet::new();
    for list in (0..LISTS).map(|list| format!("list:{list}")) {
        stored.extend(poll("the list is read", || connections.call(&["LRANGE", &list, "0", "-1"])).texts());
    }
    let lost: Vec<_> = acknowledged.iter().filter(|number| !stored.contains(&number.to_string())).collect();
    assert!(!acknowledged.is_empty() && lost.is_empty(), "of {} writes, lost {lost:?}", acknowledged.len());
}
