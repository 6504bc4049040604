//! Limits the memory that all clients together use for incomplete requests, unread replies, names and
//! subscriptions. If it is exceeded, the clients that use the most are closed, as Redis does with
//! `maxmemory-clients`.

use std::cmp::Reverse;
use std::rc::Rc;

use super::client::{Client, Ending};
use super::counters::{bump, shift};
use super::inner::Inner;
use crate::config::General;
use crate::types::action::Level;

/// Default limit for all clients together, in bytes. A daemon with a thousand groups needs 75 MiB for itself,
/// and the Kubernetes manifests give it 128 MiB.
const ALL_CLIENTS: usize = 40 * 1024 * 1024;
/// The default limit is at least this many bytes for each client that `maxclients` allows: enough for names
/// and some subscriptions.
const EACH_CLIENT: usize = 4 * 1024;

/// The limit for all clients together, in bytes.
pub(super) fn limit(general: &General, max_clients: usize) -> usize {
    match usize::try_from(general.maxmemory_clients) {
        Ok(0) | Err(_) => ALL_CLIENTS.max(max_clients.saturating_mul(EACH_CLIENT)),
        Ok(limit) => limit,
    }
}

impl Inner {
    /// Updates the memory that a client uses, and closes clients if the limit is exceeded.
    pub(super) fn count_memory(&self, client: &Client) {
        // The memory of a client that is being closed will soon be free.
        let used = if client.ending.get() == Some(Ending::Now) { 0 } else { client.memory() };
        let before = client.counted.replace(used);
        if before != used {
            shift(&self.counters.memory, before, used);
            if self.counters.memory.get() > self.memory_limit {
                self.evict();
            }
        }
    }

    /// Closes the clients that use the most memory. It closes a few more than needed, so that this search
    /// isn't repeated with every further byte.
    fn evict(&self) {
        let enough = self.memory_limit / 8 * 7;
        let mut clients: Vec<Rc<Client>> = self.clients.borrow().values().cloned().collect();
        // CLIENT NO-EVICT is ignored: otherwise other clients would be closed because of one that uses much
        // memory.
        clients.sort_by_key(|client| Reverse(client.counted.get()));
        for client in clients {
            if self.counters.memory.get() <= enough {
                return;
            }
            self.close_for(&client, "all clients together use too much memory");
        }
    }

    /// Closes the client with the largest `size`.
    pub(super) fn close_largest(&self, why: &str, size: impl Fn(&Client) -> usize) {
        let clients = self.clients.borrow();
        let open = clients.values().filter(|client| client.ending.get().is_none());
        if let Some(client) = open.max_by_key(|client| size(client)) {
            self.close_for(client, why);
            // The client's task ends later. Until then its subscriptions would still count, and more clients
            // would be closed.
            self.pubsub.borrow_mut().unsubscribe_all(client);
        }
    }

    fn close_for(&self, client: &Client, why: &str) {
        if client.ending.get() == Some(Ending::Now) {
            return;
        }
        bump(&self.counters.evicted);
        self.log(Level::Warning, &format!("Evicting client: {why}: {}", super::describe::line(client)));
        client.end(Ending::Now);
        shift(&self.counters.memory, client.counted.replace(0), 0);
    }
}
