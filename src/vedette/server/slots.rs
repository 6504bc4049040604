//! Limits the number of connections. Unauthenticated ones have a limit of their own and are closed first. If
//! there are none, the host with the most connections loses one.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use tokio::time::Instant;

use super::access::must_authenticate;
use super::client::{Client, Ending};
use super::descriptors;
use super::inner::Inner;
use super::peer::{HostKey, Peer};
use crate::types::action::Level;
use crate::types::ids::ClientId;

/// Timeout for logging in. Programs log in at once, but a person may have to type AUTH.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);
/// Half of the possible clients may be unauthenticated, but at least [`MIN_UNAUTHENTICATED`].
const UNAUTHENTICATED_SHARE: usize = 2;
const MIN_UNAUTHENTICATED: usize = 16;

/// All connections, and separately those that still have to log in or finish their TLS handshake.
#[derive(Debug, Default)]
pub(super) struct Slots {
    all: Share,
    unauthenticated: Share,
}

impl Slots {
    /// Counts a new connection. It is unauthenticated until [`Slots::mark_authenticated`] is called.
    pub(super) fn take(&mut self, client: &Client) {
        let host = client.peer.host_key();
        self.all.add(host, client.id);
        self.unauthenticated.add(host, client.id);
    }

    /// A connection has logged in, or needs no login.
    pub(super) fn mark_authenticated(&mut self, client: &Client) {
        self.unauthenticated.remove(client.peer.host_key(), client.id);
    }

    /// A connection has ended.
    pub(super) fn free(&mut self, client: &Client) {
        self.mark_authenticated(client);
        self.all.remove(client.peer.host_key(), client.id);
    }
}

impl Inner {
    /// Whether a new connection may be accepted. If necessary, another one is closed.
    pub(super) fn free_slot(&self, peer: &Peer, descriptor: i32) -> bool {
        let full = self.slots.borrow().all.len >= self.max_clients || descriptors::are_scarce(descriptor);
        let most = (self.max_clients / UNAUTHENTICATED_SHARE).max(MIN_UNAUTHENTICATED);
        let victim = {
            let slots = self.slots.borrow();
            if !full && slots.unauthenticated.len < most {
                return true;
            }
            // Close the oldest unauthenticated connection, because it had the most time to log in. If there
            // is none, close the newest connection of the host with the most.
            let unauthenticated = slots.unauthenticated.largest().and_then(|(_, ids)| ids.first());
            let client = || {
                let (host, ids) = slots.all.largest()?;
                let own = slots.all.of(peer.host_key());
                (*host != peer.host_key() && own + 1 < ids.len()).then(|| ids.last())?
            };
            unauthenticated.or_else(client).and_then(|id| self.client(*id))
        };
        let Some(victim) = victim else { return !full };
        self.slots.borrow_mut().free(&victim);
        self.log(Level::Verbose, "Closing a client to make room for a new one");
        victim.end(Ending::Now);
        true
    }

    /// Closes connections that have not logged in within [`LOGIN_TIMEOUT`].
    pub(super) fn close_unauthenticated(&self, now: Instant) {
        let ids: Vec<ClientId> = self.slots.borrow().unauthenticated.ids().collect();
        let late = |client: &Rc<Client>| now.duration_since(client.connected_at) > LOGIN_TIMEOUT;
        for client in ids.into_iter().filter_map(|id| self.client(id)).filter(late) {
            if must_authenticate(self, &client) {
                self.log(Level::Verbose, "Closing a client that has not logged in");
                client.end(Ending::Now);
            } else {
                // A password is no longer required.
                self.slots.borrow_mut().mark_authenticated(&client);
            }
        }
    }
}

/// Connections, grouped by host.
#[derive(Debug, Default)]
struct Share {
    hosts: BTreeMap<HostKey, BTreeSet<ClientId>>,
    by_size: BTreeSet<(usize, HostKey)>,
    len: usize,
}

impl Share {
    fn add(&mut self, host: HostKey, id: ClientId) {
        let ids = self.hosts.entry(host).or_default();
        let before = ids.len();
        if ids.insert(id) {
            self.len += 1;
            self.by_size.remove(&(before, host));
            self.by_size.insert((before + 1, host));
        }
    }

    fn remove(&mut self, host: HostKey, id: ClientId) {
        let Some(ids) = self.hosts.get_mut(&host) else { return };
        let before = ids.len();
        if ids.remove(&id) {
            self.len -= 1;
            self.by_size.remove(&(before, host));
            if before > 1 {
                self.by_size.insert((before - 1, host));
            } else {
                self.hosts.remove(&host);
            }
        }
    }

    fn of(&self, host: HostKey) -> usize {
        self.hosts.get(&host).map_or(0, BTreeSet::len)
    }

    /// The host with the most connections.
    fn largest(&self) -> Option<(&HostKey, &BTreeSet<ClientId>)> {
        let (_, host) = self.by_size.last()?;
        self.hosts.get_key_value(host)
    }

    fn ids(&self) -> impl Iterator<Item = ClientId> {
        self.hosts.values().flatten().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_host_with_the_most_connections_is_found() {
        let host = |number: u8| Peer::tcp_host([10, 0, 0, number].into());
        let mut share = Share::default();
        for (id, number) in [(1, 1), (2, 2), (3, 2), (4, 3), (5, 2), (5, 2)] {
            share.add(host(number), ClientId(id));
        }
        let largest = |share: &Share| share.largest().map(|(host, ids)| (*host, ids.len()));
        assert_eq!((largest(&share), share.len, share.of(host(1))), (Some((host(2), 3)), 5, 1));
        for id in [2, 3, 3, 9] {
            share.remove(host(2), ClientId(id));
        }
        share.add(host(1), ClientId(6));
        assert_eq!((largest(&share), share.len), (Some((host(1), 2)), 4));
        for (id, number) in [(1, 1), (6, 1), (5, 2), (4, 3)] {
            share.remove(host(number), ClientId(id));
        }
        assert!(share.largest().is_none() && share.hosts.is_empty() && share.by_size.is_empty());
    }
}
