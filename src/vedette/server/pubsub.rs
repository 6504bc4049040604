//! Subscriptions to channels and patterns, and the delivery of messages.

use std::collections::BTreeMap;
use std::rc::Rc;

use bytes::{Bytes, BytesMut};

use super::client::Client;
use super::counters::shift;
use crate::protocol::glob;
use crate::protocol::resp::Protocol;
use crate::protocol::resp::encode::{bulk, header};
use crate::types::ids::ClientId;

/// Channels and patterns that one client may be subscribed to, in total. There are about fifty channels, one
/// for each event.
pub(super) const MAX_SUBSCRIPTIONS: usize = 1024;
/// Longest channel or pattern, in bytes. The longest event's name has 34.
pub(super) const MAX_NAME: usize = 1024;
/// Different patterns of all clients together. Each event is compared with all of them.
const MAX_PATTERNS: usize = 8192;
/// Approximate memory of a subscription without its name, in bytes.
const ENTRY: usize = 256;

type Subscribers = BTreeMap<ClientId, Rc<Client>>;

/// All subscriptions.
#[derive(Debug, Default)]
pub(super) struct PubSub {
    channels: BTreeMap<Bytes, Subscribers>,
    patterns: BTreeMap<Bytes, Subscribers>,
}

/// Channel or pattern.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Channel,
    Pattern,
}

impl PubSub {
    /// Subscribes a client. No effect if it is already subscribed.
    pub(super) fn subscribe(&mut self, client: &Rc<Client>, kind: Kind, name: &Bytes) {
        let mut names = subscriptions(client, kind).borrow_mut();
        if !names.contains(name) {
            // Copied, because the name may be a small part of a large read buffer.
            let name = Bytes::copy_from_slice(name);
            self.of(kind).entry(name.clone()).or_default().insert(client.id, Rc::clone(client));
            shift(&client.remembered, 0, ENTRY + name.len());
            names.insert(name);
        }
    }

    /// Ends a subscription. No effect if there is none.
    pub(super) fn unsubscribe(&mut self, client: &Client, kind: Kind, name: &Bytes) {
        if subscriptions(client, kind).borrow_mut().remove(name) {
            shift(&client.remembered, ENTRY + name.len(), 0);
            self.forget(client.id, kind, name);
        }
    }

    /// Ends all subscriptions of a client that has disconnected.
    pub(super) fn unsubscribe_all(&mut self, client: &Client) {
        for kind in [Kind::Channel, Kind::Pattern] {
            for name in std::mem::take(&mut *subscriptions(client, kind).borrow_mut()) {
                self.forget(client.id, kind, &name);
            }
        }
    }

    /// Whether there are so many patterns that comparing them would delay events.
    pub(super) fn has_too_many_patterns(&self) -> bool {
        self.patterns.len() > MAX_PATTERNS
    }

    /// Number of channels that have subscribers.
    pub(super) fn channel_count(&self) -> usize {
        self.channels.len()
    }

    /// Number of patterns that have subscribers.
    pub(super) fn pattern_count(&self) -> usize {
        self.patterns.len()
    }

    /// Calls `send` for each subscriber with the bytes for it, and returns the number of calls. Subscribers
    /// for which `payload` returns `None` are skipped. The bytes are encoded only once for each protocol and
    /// payload.
    pub(super) fn publish<'p>(
        &self,
        channel: &[u8],
        payload: impl Fn(&Client) -> Option<&'p str>,
        mut send: impl FnMut(&Client, &[u8]),
    ) -> usize {
        let mut sent = 0;
        let mut deliver = |subscribers: &Subscribers, head: &[&[u8]]| {
            let mut frames = Frames { head, made: Vec::new() };
            for client in subscribers.values() {
                if let Some(payload) = payload(client) {
                    send(client, frames.of(client.protocol.get(), payload));
                    sent += 1;
                }
            }
        };
        if let Some(subscribers) = self.channels.get(channel) {
            deliver(subscribers, &[b"message", channel]);
        }
        for (pattern, subscribers) in &self.patterns {
            if glob::matches(pattern, channel, false) {
                deliver(subscribers, &[b"pmessage", pattern, channel]);
            }
        }
        sent
    }

    fn of(&mut self, kind: Kind) -> &mut BTreeMap<Bytes, Subscribers> {
        match kind {
            Kind::Channel => &mut self.channels,
            Kind::Pattern => &mut self.patterns,
        }
    }

    fn forget(&mut self, client: ClientId, kind: Kind, name: &Bytes) {
        let all = self.of(kind);
        if let Some(subscribers) = all.get_mut(name) {
            subscribers.remove(&client);
            if subscribers.is_empty() {
                all.remove(name);
            }
        }
    }
}

/// The channels or patterns that a client is subscribed to.
pub(super) fn subscriptions(
    client: &Client,
    kind: Kind,
) -> &std::cell::RefCell<std::collections::BTreeSet<Bytes>> {
    match kind {
        Kind::Channel => &client.channels,
        Kind::Pattern => &client.patterns,
    }
}

/// The encodings of a message, each made when it is first needed: for two protocols, and for two payloads if
/// there are clients outside the Kubernetes cluster.
struct Frames<'a, 'p> {
    /// The words before the payload.
    head: &'a [&'a [u8]],
    made: Vec<(Protocol, &'p str, BytesMut)>,
}

impl<'p> Frames<'_, 'p> {
    fn of(&mut self, protocol: Protocol, payload: &'p str) -> &[u8] {
        let known = self.made.iter().position(|(one, text, _)| (*one, *text) == (protocol, payload));
        let at = known.unwrap_or_else(|| {
            let kind = match protocol {
                Protocol::Resp2 => b'*',
                Protocol::Resp3 => b'>',
            };
            let mut out = BytesMut::new();
            header(kind, self.head.len() + 1, &mut out);
            self.head.iter().for_each(|word| bulk(word, &mut out));
            bulk(payload.as_bytes(), &mut out);
            self.made.push((protocol, payload, out));
            self.made.len() - 1
        });
        &self.made[at].2
    }
}
