//! Copies keys from one scratch server to one primary, by DUMP and RESTORE.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::Error;
use super::copy::Copied;
use super::node::Node;
use super::peer::{Peer, number};
use super::targets::Target;
use crate::link::client::Refusal;
use crate::link::wire::Side;
use crate::protocol::cluster::{Slots, slot_of};
use crate::protocol::hex::hex;
use crate::protocol::resp::Reply;
use crate::types::explanation::size;

/// No server refuses a smaller value for its size.
const SMALLEST_LIMIT: usize = 1 << 20;

pub(super) struct Transfer<'a> {
    pub(super) from: &'a mut Peer,
    pub(super) to: &'a mut Peer,
    pub(super) target: &'a Target,
    pub(super) replace: bool,
    /// Whether the scratch server is.
    pub(super) is_before_7: bool,
    /// The size of the largest value in the present pipeline.
    pub(super) largest: usize,
}

/// A new key in one of these slots.
fn random_key(slots: &Slots) -> Vec<u8> {
    let start = hex(&rand::random::<[u8; 16]>());
    // The CRC-16 of two bytes takes every value.
    let mut keys = (0..=u16::MAX).map(|end| [b"vedette:", start.as_bytes(), &end.to_be_bytes()].concat());
    keys.find(|key| slots.contains(slot_of(key))).unwrap_or_default()
}

impl Transfer<'_> {
    /// Fails if the primary takes no values of the scratch server.
    pub(super) async fn check_format(&mut self, scratch: &Node) -> Result<(), Error> {
        let key = random_key(&self.target.slots);
        self.from.ask(&[b"SET", &key, b""]).await?;
        let reply = self.offer(&key).await?;
        self.from.ask(&[b"DEL", &key]).await?;
        let (own, theirs) = (scratch.server().program(), self.target.before.server().program());
        match reply.as_str() {
            text if text.contains("payload version") => Err(Error::Failed(format!(
                "{} runs {theirs}, and can't read the values of the scratch server, {own}; name a program of its \
                 version in --server. If the snapshot is from a newer server, the primary must be upgraded first",
                self.to.name
            ))),
            // A user may have rights only for the keys that are to be copied.
            text if text == "OK" || (Refusal::of(text) == Refusal::MissingRight && text.contains("key")) => {
                Ok(())
            }
            text => Err(self.to.refused(b"RESTORE", text)),
        }
    }

    /// The memory that these keys add to the primary.
    pub(super) async fn growth(&mut self, keys: &[Bytes], exist: &[Reply]) -> Result<u64, Error> {
        // By default five elements stand for all.
        let usage: [&[&[u8]]; 2] = [&[b"MEMORY", b"USAGE"], &[b"SAMPLES", b"0"]];
        let sizes = self.from.ask_each(usage, keys).await?;
        let mut present = vec![Reply::Nil; keys.len()];
        if self.replace {
            present = self.to.ask_each(usage, keys).await?;
        }
        let written =
            sizes.iter().zip(&present).zip(exist).filter(|(_, exists)| self.replace || number(exists) == 0);
        Ok(written.map(|((new, old), _)| number(new).saturating_sub(number(old))).sum())
    }

    /// Fails if a key has a type that the primary doesn't know. `known` are the types that it has taken.
    pub(super) async fn check_types(
        &mut self,
        keys: &[Bytes],
        known: &mut BTreeSet<String>,
    ) -> Result<(), Error> {
        let types = self.from.ask_each([&[b"TYPE"], &[]], keys).await?;
        for (key, kind) in keys.iter().zip(&types).filter_map(|(key, kind)| Some((key, kind.text()?))) {
            if known.insert(kind.to_owned()) && self.offer(key).await?.contains("Bad data format") {
                let (primary, key) = (&self.to.name, key[..key.len().min(100)].escape_ascii());
                return Err(Error::Failed(format!(
                    "{primary} lacks the module for the type {kind} of the key '{key}'"
                )));
            }
        }
        Ok(())
    }

    /// Sends the value of a key under a random name, and as one that has expired. The primary reads it and stores
    /// nothing. Returns its reply.
    async fn offer(&mut self, key: &[u8]) -> Result<String, Error> {
        self.from.wire.queue(&[b"DUMP", key]);
        self.from.flush().await?;
        if self.relay([&[b"RESTORE", &random_key(&self.target.slots), b"1"], &[b"ABSTTL"]]).await?.is_none() {
            return Ok("OK".to_owned());
        }
        self.to.flush().await?;
        Ok(self.to.reply().await?.text().unwrap_or_default().to_owned())
    }

    /// Passes the next reply to DUMP on, between these words. Returns its size; `None` if the key has expired.
    async fn relay(&mut self, words: [&[&[u8]]; 2]) -> Result<Option<usize>, Error> {
        let Some(length) = self.from.wire.length().await.map_err(|error| self.from.broken(&error))? else {
            return Ok(None);
        };
        self.largest = self.largest.max(length);
        match self.to.wire.relay(words, &mut self.from.wire, length).await {
            Ok(()) => Ok(Some(length)),
            Err(Side::Reading(error)) => Err(self.from.broken(&error)),
            Err(Side::Writing(error)) => Err(self.to.broken(&error)),
        }
    }

    /// Fails as soon as the copy costs the primary a key.
    pub(super) async fn check_evictions(&mut self) -> Result<(), Error> {
        if self.target.before.memory_limit().is_none() {
            return Ok(());
        }
        let present = Node::new(&self.to.name.clone(), &self.to.ask(&[b"INFO", b"stats"]).await?);
        let counts = present.details().evicted_keys.zip(self.target.before.details().evicted_keys);
        match counts.map(|(now, before)| now.saturating_sub(before)) {
            None | Some(0) => Ok(()),
            Some(_) => Err(Error::Failed(format!(
                "{} has reached its maxmemory and evicts keys: raise it",
                present.address
            ))),
        }
    }

    /// As [`Self::pipeline`]. A server closes the connection if a value is too large, and doesn't say why.
    pub(super) async fn copy_keys(&mut self, keys: &[Bytes], copied: &mut Copied) -> Result<usize, Error> {
        self.largest = 0;
        self.pipeline(keys, copied).await.map_err(|error| {
            let limits = "raise the primary's proto-max-bulk-len and client-query-buffer-limit above that";
            let hint = format!("; a value has {}: if this repeats, {limits}", size(self.largest as u64));
            error.map(|text| if self.largest >= SMALLEST_LIMIT { text + &hint } else { text })
        })
    }

    /// One pipeline. No value is held as a whole. Returns the size of the values.
    async fn pipeline(&mut self, keys: &[Bytes], copied: &mut Copied) -> Result<usize, Error> {
        // Before 7.0 a server has no PEXPIRETIME. The expiry is then PTTL plus this machine's time.
        let (command, since): (&[u8], u64) =
            if self.is_before_7 { (b"PTTL", super::millis(super::now())) } else { (b"PEXPIRETIME", 0) };
        for key in keys {
            self.from.wire.queue(&[command, key]);
            self.from.wire.queue(&[b"DUMP", key]);
        }
        self.from.flush().await?;
        let options: &[&[u8]] = if self.replace { &[b"ABSTTL", b"REPLACE"] } else { &[b"ABSTTL"] };
        let (mut sent, mut bytes) = (Vec::new(), 0);
        for key in keys {
            let reply = self.from.reply().await?;
            let Reply::Int(time) = reply else {
                return Err(self.from.refused(command, reply.text().unwrap_or_default()));
            };
            let expiry = u64::try_from(time).map_or(0, |time| since + time).to_string();
            let Some(length) = self.relay([&[b"RESTORE", key, expiry.as_bytes()], options]).await? else {
                copied.expired += 1;
                continue;
            };
            sent.push(key);
            bytes += length;
        }
        self.to.flush().await?;
        let mut refusal = None;
        for key in sent {
            match self.to.reply().await?.text().unwrap_or_default() {
                "OK" => copied.keys += 1,
                text if text.starts_with("BUSYKEY") => copied.existed += 1,
                text => drop(refusal.get_or_insert_with(|| {
                    self.to.refused(&[b"the key '", &key[..key.len().min(100)], b"'"].concat(), text)
                })),
            }
        }
        refusal.map_or(Ok(bytes), Err)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_random_key_is_found_for_a_single_slot() {
        for slot in [0, 7777, 16383] {
            assert_eq!(slot_of(&random_key(&Slots::from_iter([slot]))), slot);
        }
    }
}
