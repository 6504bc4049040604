//! Builds values by ordinary commands: a small one at once, and a large one in pieces.

mod sequence;

use std::collections::BTreeMap;

use bytes::Bytes;

use super::reader::{Key, Kind, Reader};
use super::streams;
use super::temporary::ABANDONED_AFTER;
use super::writer::{Abilities, Writer};
use crate::peer::{bytes, items, number};
use crate::protocol::resp::Reply;
use crate::{Error, millis, now};

/// The limits of one piece. The server answers other clients between two pieces.
const PIECE_BYTES: usize = 256 << 10;
const PIECE_ELEMENTS: u64 = 2000;
/// A server frees this many elements without a noticeable pause.
const QUICKLY_FREED: u64 = 100_000;
/// A field that expires within these milliseconds may do so before its hash is complete.
const SOON: u64 = 6 * 3_600_000;
/// The milliseconds by which the target's clock may be ahead.
const CLOCK_ERROR: u64 = 60_000;

/// The fields of a hash that expire soon, by the second. Only their expiry may explain that fields are missing.
#[derive(Default)]
struct Expiring(BTreeMap<u64, u64>);

impl Expiring {
    fn add(&mut self, times: &[u64]) {
        times.iter().for_each(|time| *self.0.entry(time / 1000).or_default() += 1);
    }

    fn gone_at(&self, time: u64) -> u64 {
        self.0.range(..=(time + CLOCK_ERROR) / 1000).map(|(_, count)| count).sum()
    }
}

/// The command that adds to a collection.
fn add_command(kind: &Kind) -> &'static [u8] {
    match kind {
        Kind::List => b"RPUSH",
        Kind::Set => b"SADD",
        Kind::SortedSet => b"ZADD",
        Kind::Hash => b"HSET",
        Kind::String | Kind::Stream | Kind::Other(_) => b"SET",
    }
}

/// Queues the request for a whole value.
pub(super) fn queue_read(from: &mut Reader, Key { name, kind, .. }: &Key) {
    let wire = &mut from.peer.wire;
    match kind {
        Kind::String => wire.queue(&[b"GET", name]),
        Kind::List => wire.queue(&[b"LRANGE", name, b"0", b"-1"]),
        Kind::Set => wire.queue(&[b"SMEMBERS", name]),
        Kind::SortedSet => wire.queue(&[b"ZRANGE", name, b"0", b"-1", b"WITHSCORES"]),
        Kind::Hash => wire.queue(&[b"HGETALL", name]),
        Kind::Stream => wire.queue(&[b"XINFO", b"STREAM", name, b"FULL", b"COUNT", b"0"]),
        Kind::Other(_) => wire.queue(&[b"DUMP", name]),
    }
}

/// Queues elements in the form in which they were read. A score stays text, so it is not rounded.
pub(super) fn write_elements(to: &mut Writer, name: &[u8], kind: &Kind, elements: &mut [Bytes]) {
    if *kind == Kind::SortedSet {
        elements.chunks_exact_mut(2).for_each(|pair| pair.swap(0, 1));
    }
    for piece in elements.chunks(2 * PIECE_ELEMENTS as usize) {
        to.write_all(&[add_command(kind), name], piece);
    }
}

/// Queues the TTLs in a reply to HPEXPIRETIME. Returns the times of the fields that have expired, or will soon.
pub(super) fn write_field_ttls(
    to: &mut Writer,
    name: &[u8],
    fields: &[Bytes],
    times: Option<&Reply>,
) -> Vec<u64> {
    let (soon, mut expiring) = (millis(now()) + SOON, Vec::new());
    for (index, field) in fields.iter().enumerate() {
        match times.and_then(|times| items(times).get(index)) {
            Some(Reply::Int(-1)) => {}
            Some(Reply::Int(time @ 0..)) => {
                to.write(&[b"HPEXPIREAT", name, time.to_string().as_bytes(), b"FIELDS", b"1", field]);
                expiring.extend(Some(time.unsigned_abs()).filter(|time| *time < soon));
            }
            // It has expired since its value was read.
            Some(_) | None => {
                to.write(&[b"HDEL", name, field]);
                expiring.push(0);
            }
        }
    }
    expiring
}

/// Copies one large value to a temporary name.
pub(super) struct Pieces<'a> {
    pub(super) from: &'a mut Reader,
    pub(super) to: &'a mut Writer,
    pub(super) key: &'a Key,
    pub(super) name: &'a [u8],
}

impl Pieces<'_> {
    /// False if the value is incomplete: the source has lost the key meanwhile, or the target the temporary one.
    pub(super) async fn copy(&mut self, abilities: &Abilities) -> Result<bool, Error> {
        let Key { name: key, kind, weight, .. } = self.key;
        let Some(length) = self.from.ask(&[kind.length_command(), key]).await? else { return Ok(false) };
        let length = number(&length);
        let page = (length.saturating_mul(PIECE_BYTES as u64) / weight.max(&1)).clamp(1, PIECE_ELEMENTS);
        let least = match kind {
            Kind::String | Kind::List if self.from.is_live => self.copy_sequence(length).await?,
            Kind::String => self.copy_string(length).await?,
            Kind::Stream => {
                streams::copy((self.from, self.to), (self.key, self.name), (length, page), abilities).await?
            }
            Kind::List | Kind::Set | Kind::SortedSet | Kind::Hash => {
                self.copy_collection(length, page).await?
            }
            Kind::Other(_) => None,
        };
        let Some(least) = least else { return Ok(false) };
        let exists = number(&self.from.peer.ask(&[b"EXISTS", key]).await?) == 1;
        Ok(exists && number(&self.to.peer.ask(&[kind.length_command(), self.name]).await?) >= least)
    }

    /// The last piece goes first, so the server allocates the string once. With APPEND it would copy it many times.
    async fn copy_string(&mut self, length: u64) -> Result<Option<u64>, Error> {
        for start in (0..length.div_ceil(PIECE_BYTES as u64)).rev().map(|number| number * PIECE_BYTES as u64)
        {
            let [first, last] = [start, length.min(start + PIECE_BYTES as u64) - 1].map(|at| at.to_string());
            let piece =
                self.from.ask(&[b"GETRANGE", &self.key.name, first.as_bytes(), last.as_bytes()]).await?;
            let Some(piece) = piece.as_ref().and_then(bytes) else { return Ok(None) };
            self.to.write(&[b"SETRANGE", self.name, first.as_bytes(), &piece]);
            self.to.write(&[b"PEXPIRE", self.name, ABANDONED_AFTER]);
            // The replies are the whole length and 1, unless the earlier pieces are lost.
            if self.to.settle(&self.key.name).await? != length + 1 {
                return Ok(None);
            }
        }
        Ok(Some(length))
    }

    /// Returns the number of elements that the target must have.
    async fn copy_collection(&mut self, length: u64, page: u64) -> Result<Option<u64>, Error> {
        let Key { name: key, kind, .. } = self.key;
        let has_ttls = *kind == Kind::Hash && self.from.may_have_field_ttls(key).await?;
        // Otherwise the expiry would block the primary. The next restore then deletes an abandoned value.
        let may_expire = length <= QUICKLY_FREED
            || self.to.peer.setting("lazyfree-lazy-expire").await?.is_some_and(|lazy| lazy == "yes");
        // A sorted set is built fastest in its order, but the ranks change in a server that has clients.
        let scan: Option<&[u8]> = match kind {
            Kind::Set => Some(b"SSCAN"),
            Kind::Hash => Some(b"HSCAN"),
            Kind::SortedSet if self.from.is_live => Some(b"ZSCAN"),
            Kind::SortedSet | Kind::List | Kind::String | Kind::Stream | Kind::Other(_) => None,
        };
        let (mut cursor, mut start, mut added, mut expiring) =
            (Bytes::from_static(b"0"), 0, 0, Expiring::default());
        let is_paged = self.from.is_live && scan.is_some();
        let mut pager = is_paged.then(|| self.from.pager(self.key, length)).transpose()?;
        loop {
            self.from.watch().await?;
            let page = pager.map_or(page, |pager| pager.count(&self.from.room, PIECE_BYTES as u64));
            let [first, last, count] = [start, start + page - 1, page].map(|at| at.to_string().into_bytes());
            let at = cursor.clone();
            let request: &[&[u8]] = match scan {
                Some(scan) => &[scan, key, &at, b"COUNT", &count],
                None if *kind == Kind::List => &[b"LRANGE", key, &first, &last],
                None => &[b"ZRANGE", key, &first, &last, b"WITHSCORES"],
            };
            let Some(words) = self.from.begin_page(request, scan.map(|_| &mut cursor)).await? else {
                return Ok(None);
            };
            let mut fields = Vec::new();
            let (replied, size) = self.copy_page(words, has_ttls.then_some(&mut fields)).await?;
            if let Some(pager) = &mut pager {
                pager.note(words as u64 / if *kind == Kind::Set { 1 } else { 2 }, size);
            }
            // A scan may repeat an element, so the replies count. RPUSH replies with the whole length.
            added += if *kind == Kind::List { words as u64 } else { replied };
            if !fields.is_empty() {
                self.from.queue_field_ttls(key, &fields);
                self.from.peer.flush().await?;
                expiring.add(&write_field_ttls(
                    self.to,
                    self.name,
                    &fields,
                    self.from.value().await?.as_ref(),
                ));
            }
            if may_expire {
                self.to.write(&[b"PEXPIRE", self.name, ABANDONED_AFTER]);
            }
            self.to.settle(key).await?;
            start += page;
            if scan.map_or(start >= length, |_| cursor == "0") {
                return Ok(Some(added.saturating_sub(expiring.gone_at(millis(now())))));
            }
        }
    }

    /// Passes on the words of one reply, which can have any size. Returns the sum of the target's replies, and the bytes.
    async fn copy_page(
        &mut self,
        words: usize,
        mut fields: Option<&mut Vec<Bytes>>,
    ) -> Result<(u64, u64), Error> {
        let Key { name: key, kind, .. } = self.key;
        let (from, has_pairs) = (&mut self.from.peer, matches!(kind, Kind::Hash | Kind::SortedSet));
        let (mut piece, mut held, mut sum, mut size) = (Vec::new(), 0, 0, 0);
        for left in (0..if has_pairs { words / 2 } else { words }).rev() {
            let first = if has_pairs { Some(from.word().await?) } else { None };
            if let Some(fields) = &mut fields {
                // A part of the input would keep the values in memory, too.
                fields.extend(first.as_deref().map(Bytes::copy_from_slice));
            }
            let length = from.length(b'$').await?.map_err(|_| from.unreadable())?;
            held += length + first.as_ref().map_or(0, Bytes::len);
            if length > PIECE_BYTES {
                write_elements(self.to, self.name, kind, &mut piece);
                piece.clear();
                let start =
                    Vec::from_iter([add_command(kind), self.name].into_iter().chain(first.as_deref()));
                self.to.relay([&start, &[]], from, length).await?;
            } else {
                piece.extend(first);
                piece.push(from.body(length).await?);
            }
            if held >= PIECE_BYTES || left == 0 {
                write_elements(self.to, self.name, kind, &mut piece);
                piece.clear();
                size += std::mem::take(&mut held) as u64;
                sum += self.to.settle(key).await?;
            }
        }
        Ok((sum, size))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_may_be_missing_only_after_its_time() {
        let mut expiring = Expiring::default();
        expiring.add(&[0, 1_000_000, 1_000_001, 3_600_000]);
        assert_eq!([1, 1_000_000, 3_600_000].map(|time| expiring.gone_at(time)), [1, 3, 4]);
    }
}
