//! The channels and patterns of one connection.

use std::collections::BTreeSet;

use bytes::{Bytes, BytesMut};

use super::replies::Unreadable;
use super::requests::Request;
use crate::protocol::resp::encode::{bulk, header};

/// Memory for the names of each kind, as [`size`] counts it.
const MAX_BYTES: usize = 256 << 10;
const COMMANDS: [&[u8]; 3] = [b"SUBSCRIBE", b"PSUBSCRIBE", b"SSUBSCRIBE"];

fn size(name: &Bytes) -> usize {
    size_of::<Bytes>() + name.len()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Channels {
    Named,
    Patterns,
    Sharded,
}

/// A command that begins or ends subscriptions.
#[derive(Clone)]
pub(super) struct Change {
    kind: Channels,
    begins: bool,
    /// It names a channel or a pattern of keyspace notifications.
    pub(super) is_for_keyspace: bool,
    /// `None` if there are too many.
    names: Option<Vec<Bytes>>,
    /// About the memory that it takes.
    pub(super) size: usize,
    /// The replies that it still gets. With 0 it ends all such subscriptions, and gets a reply for each.
    replies: usize,
}

impl Change {
    /// `name` is in lower case.
    pub(super) fn new(kind: Channels, name: &[u8], request: &Request<'_>) -> Self {
        let names = request.whole().map(|mut words| words.split_off(1));
        let bytes: usize = names.iter().flatten().map(size).sum();
        let names = names.filter(|_| bytes <= MAX_BYTES);
        let size = size_of::<Self>() + if names.is_some() { bytes } else { 0 };
        let is_for_keyspace = names.iter().flatten().any(|name| name.starts_with(b"__key"));
        Self {
            kind,
            begins: !name.ends_with(b"unsubscribe"),
            is_for_keyspace,
            names,
            size,
            replies: request.count - 1,
        }
    }
}

#[derive(Clone, Default)]
struct Kind {
    /// As the server has counted them.
    count: u64,
    names: BTreeSet<Bytes>,
    size: usize,
    is_beyond: bool,
}

#[derive(Clone, Default)]
pub(super) struct Subscriptions([Kind; 3]);

impl Subscriptions {
    pub(super) fn is_empty(&self) -> bool {
        self.0.iter().all(|kind| kind.count == 0)
    }

    /// Whether it listens for the invalidations of connections that track with REDIRECT, perhaps through another proxy.
    pub(super) fn receives_invalidations(&self) -> bool {
        self.0[Channels::Named as usize].names.contains(b"__redis__:invalidate".as_slice())
    }

    pub(super) fn are_known(&self) -> bool {
        self.0.iter().all(|kind| !kind.is_beyond && kind.names.len() as u64 == kind.count)
    }

    /// Takes a reply with this count. Returns whether the command gets further ones.
    pub(super) fn apply(&mut self, change: &mut Change, count: u64) -> Result<bool, Unreadable> {
        // The server counts channels and patterns together.
        let others = match change.kind {
            Channels::Named => self.0[Channels::Patterns as usize].count,
            Channels::Patterns => self.0[Channels::Named as usize].count,
            Channels::Sharded => 0,
        };
        let kind = &mut self.0[change.kind as usize];
        kind.count = count.checked_sub(others).ok_or(Unreadable)?;
        if change.replies > 1 || change.replies == 0 && kind.count > 0 {
            change.replies = change.replies.saturating_sub(1);
            return Ok(true);
        }
        for name in change.names.iter().flatten().filter(|_| !kind.is_beyond) {
            if change.begins && kind.names.insert(name.clone()) {
                kind.size += size(name);
            } else if !change.begins && kind.names.remove(name) {
                kind.size -= size(name);
            }
        }
        if kind.count == 0 || kind.size > MAX_BYTES || change.names.is_none() {
            *kind = Kind { count: kind.count, is_beyond: kind.count > 0, ..Kind::default() };
        }
        Ok(false)
    }

    /// Appends the commands that begin them all. Returns the number of their replies.
    pub(super) fn repeat(&self, out: &mut BytesMut) -> usize {
        for (kind, command) in self.0.iter().zip(COMMANDS).filter(|(kind, _)| !kind.names.is_empty()) {
            header(b'*', kind.names.len() + 1, out);
            bulk(command, out);
            kind.names.iter().for_each(|name| bulk(name, out));
        }
        self.0.iter().map(|kind| kind.names.len()).sum()
    }
}
