//! The idle times and access counters by which a cache chooses the keys to evict.

use bytes::Bytes;

use super::{Key, Reader};
use crate::Error;
use crate::peer::{Peer, number};
use crate::protocol::info::fields;
use crate::protocol::resp::Reply;

/// If so many keys are no older than their scratch server, its snapshot has no idle times.
const SAMPLE: usize = 100;

/// What a server records about the use of each key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Usage {
    /// Seconds since the last access.
    Idle,
    /// The counter of an LFU policy.
    Frequency,
}

impl Usage {
    /// `None` if the server doesn't evict by it. Its snapshots then lack it, too.
    pub(crate) fn of_policy(info: &str) -> Option<Self> {
        let (_, policy) = fields(info.as_bytes()).find(|(name, _)| *name == "maxmemory_policy")?;
        match policy.rsplit('-').next() {
            Some("lru") => Some(Self::Idle),
            Some("lfu") => Some(Self::Frequency),
            _ => None,
        }
    }

    /// The subcommand of OBJECT, and the option of RESTORE.
    pub(crate) const fn word(self) -> &'static [u8] {
        match self {
            Self::Idle => b"IDLETIME",
            Self::Frequency => b"FREQ",
        }
    }

    /// A policy with which a server saves it.
    pub(crate) const fn policy(self) -> &'static str {
        match self {
            Self::Idle => "allkeys-lru",
            Self::Frequency => "allkeys-lfu",
        }
    }

    /// `None` for a key that is gone, and if the server refuses OBJECT. This is no access.
    pub(crate) async fn read(self, peer: &mut Peer, names: &[Bytes]) -> Result<Vec<Option<u64>>, Error> {
        let replies = peer.try_each([&[b"OBJECT", self.word()], &[]], names).await?;
        Ok(replies.iter().map(|reply| matches!(reply, Reply::Int(_)).then(|| number(reply))).collect())
    }
}

impl Reader {
    /// As [`Self::describe`], for keys that are copied next. Those of a scratch server get their usage.
    pub(crate) async fn describe_for_copy(&mut self, names: &[Bytes]) -> Result<Vec<Option<Key>>, Error> {
        let Some(usage) = self.usage else { return self.describe(names).await };
        let values = usage.read(&mut self.peer, names).await?;
        // The question costs time, and most snapshots have no answer.
        if let Some(started) = self.idle_since.filter(|_| names.len() >= SAMPLE) {
            self.idle_since = None;
            let uptime = (crate::millis(crate::now()) / 1000).saturating_sub(started);
            if values.iter().flatten().all(|idle| *idle <= uptime + 2) {
                self.usage = None;
            }
        }
        let mut keys = self.describe(names).await?;
        for (key, value) in keys.iter_mut().zip(values) {
            if let Some(key) = key {
                key.usage = value.map(|value| (usage, value));
            }
        }
        Ok(keys)
    }
}
