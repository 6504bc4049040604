//! Builds a stream by commands, with its groups, consumers and pending entries.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::reader::{Key, LARGE, Reader};
use super::temporary::ABANDONED_AFTER;
use super::writer::{Abilities, Writer};
use crate::peer::{bytes, field, items, number, words};
use crate::protocol::resp::Reply;
use crate::{Error, millis, now};

/// The most pending entries of all groups in one page.
const MOST_PENDING: usize = 4000;
/// About the size of one in a reply.
const PENDING_BYTES: u64 = 100;

/// The time is in the upper half, and the sequence number in the lower.
type Id = u128;

fn parse_id(reply: &Reply) -> Option<Id> {
    let (time, sequence) = reply.text()?.split_once('-')?;
    Some(Id::from(time.parse::<u64>().ok()?) << 64 | Id::from(sequence.parse::<u64>().ok()?))
}

fn id_word(id: Id) -> Vec<u8> {
    format!("{}-{}", id >> 64, id & Id::from(u64::MAX)).into_bytes()
}

fn parse_entry(reply: &Reply) -> Option<(Id, Vec<Bytes>)> {
    let [id, fields] = items(reply) else { return None };
    Some((parse_id(id)?, words(fields)))
}

fn name_of(reply: &Reply) -> Bytes {
    bytes(field(reply, "name")).unwrap_or_default()
}

struct Pending {
    group: Bytes,
    id: Id,
    consumer: Bytes,
    /// Milliseconds since 1970. It is 0, and the consumer is empty, after XNACK.
    delivered: u64,
    deliveries: u64,
}

impl Pending {
    /// XINFO gives the time of the delivery. XPENDING gives the time from then until `asked`.
    fn parse(group: &Reply, reply: &Reply, asked: Option<u64>) -> Option<Self> {
        let [id, consumer, Reply::Int(time), deliveries] = items(reply) else { return None };
        let delivered =
            u64::try_from(*time).map_or(0, |time| asked.map_or(time, |asked| asked.saturating_sub(time)));
        let consumer = bytes(consumer).unwrap_or_default();
        Some(Self {
            group: name_of(group),
            id: parse_id(id)?,
            consumer,
            delivered,
            deliveries: number(deliveries),
        })
    }
}

/// Queues the commands for one stream.
struct Builder<'a> {
    to: &'a mut Writer,
    name: &'a [u8],
    abilities: &'a Abilities,
    /// The entries that it has so far.
    length: u64,
}

impl Builder<'_> {
    fn add_group(&mut self, group: &Reply, consumers: &Reply) {
        let group = name_of(group);
        self.to.write(&[b"XGROUP", b"CREATE", self.name, &group, b"0", b"MKSTREAM"]);
        for consumer in items(consumers) {
            self.to.write(&[b"XGROUP", b"CREATECONSUMER", self.name, &group, &name_of(consumer)]);
        }
    }

    /// Adds the entries and the pending entries of one range of ids.
    fn add_range(&mut self, mut entries: BTreeMap<Id, Vec<Bytes>>, pending: &[Pending]) {
        let (first, count) = (entries.keys().next().copied(), entries.len() as u64);
        // A deleted entry can be pending, but XCLAIM needs one that exists. So it exists for a moment.
        let mut deleted = Vec::new();
        for one in pending {
            entries.entry(one.id).or_insert_with(|| {
                deleted.push(one.id);
                vec![Bytes::new(); 2]
            });
        }
        for (id, fields) in &entries {
            self.to.write_all(&[b"XADD", self.name, &id_word(*id)], fields);
        }
        for Pending { group, id, consumer, delivered, deliveries } in pending {
            let (id, time, count) = (id_word(*id), delivered.to_string(), deliveries.to_string());
            let start: &[&[u8]] = if consumer.is_empty() && *delivered == 0 && self.abilities.has_xnack {
                &[b"XNACK", self.name, group, b"FAIL", b"IDS", b"1", &id]
            } else {
                &[b"XCLAIM", self.name, group, consumer, b"0", &id, b"TIME", time.as_bytes(), b"JUSTID"]
            };
            self.to.write(&[start, &[b"RETRYCOUNT", count.as_bytes(), b"FORCE"]].concat());
        }
        // XDEL sets the stream's greatest deleted id, which nothing resets. XTRIM doesn't.
        let (leading, inner): (Vec<Id>, Vec<Id>) =
            deleted.iter().partition(|id| self.length == 0 && first.is_none_or(|first| **id < first));
        for id in inner {
            self.to.write(&[b"XDEL", self.name, &id_word(id)]);
        }
        if !leading.is_empty() {
            self.to.write(&[b"XTRIM", self.name, b"MAXLEN", count.to_string().as_bytes()]);
        }
        self.length += count;
    }

    /// Sets the counters. Those of the groups are last, because a server limits them to those of the stream.
    fn finish(&mut self, info: &Reply, groups: &[Reply]) {
        if self.length == 0 && groups.is_empty() {
            self.to.write(&[b"XGROUP", b"CREATE", self.name, b"new", b"0", b"MKSTREAM"]);
            self.to.write(&[b"XGROUP", b"DESTROY", self.name, b"new"]);
        }
        let has_counters = !self.abilities.is_before_7;
        let mut rest = Vec::from_iter(bytes(field(info, "last-generated-id")));
        if let Some(deleted) = bytes(field(info, "max-deleted-entry-id")).filter(|_| has_counters) {
            let added = number(field(info, "entries-added")).to_string();
            rest.extend(["ENTRIESADDED".into(), added.into(), "MAXDELETEDID".into(), deleted]);
        }
        self.to.write_all(&[b"XSETID", self.name], &rest);
        for group in groups {
            let mut rest = Vec::from_iter(bytes(field(group, "last-delivered-id")));
            if has_counters && let Reply::Int(read) = field(group, "entries-read") {
                rest.extend([Bytes::from("ENTRIESREAD"), read.to_string().into()]);
            }
            self.to.write_all(&[b"XGROUP", b"SETID", self.name, &name_of(group)], &rest);
        }
    }
}

/// Queues a small stream from its `XINFO STREAM FULL`. `None` if that can't be read.
pub(super) fn write_whole(to: &mut Writer, name: &[u8], info: &Reply, abilities: &Abilities) -> Option<()> {
    let (mut builder, mut pending) = (Builder { to, name, abilities, length: 0 }, Vec::new());
    let groups = field(info, "groups").elements()?;
    for group in groups {
        builder.add_group(group, field(group, "consumers"));
        for one in field(group, "pending").elements()? {
            pending.push(Pending::parse(group, one, None)?);
        }
    }
    builder.add_range(
        field(info, "entries").elements()?.iter().map(parse_entry).collect::<Option<_>>()?,
        &pending,
    );
    builder.finish(info, groups);
    Some(())
}

/// Copies a large stream in pages of up to `page` entries. Returns its length; `None` if it has changed.
pub(super) async fn copy(
    (from, to): (&mut Reader, &mut Writer),
    (key, name): (&Key, &[u8]),
    (length, page): (u64, u64),
    abilities: &Abilities,
) -> Result<Option<u64>, Error> {
    let mut pager = from.is_live.then(|| from.pager(key, length)).transpose()?;
    let page = page as usize;
    let (mut builder, key) = (Builder { to, name, abilities, length: 0 }, &key.name[..]);
    let Some(groups) = from.ask(&[b"XINFO", b"GROUPS", key]).await? else { return Ok(None) };
    let Some(info) = from.ask(&[b"XINFO", b"STREAM", key]).await? else { return Ok(None) };
    let groups = items(&groups);
    for group in groups {
        let Some(consumers) = from.ask(&[b"XINFO", b"CONSUMERS", key, &name_of(group)]).await? else {
            return Ok(None);
        };
        builder.add_group(group, &consumers);
        builder.to.settle(key).await?;
    }
    let last = parse_id(field(&info, "last-generated-id")).ok_or_else(|| from.peer.unreadable())?;
    let busy: Vec<_> = groups.iter().filter(|group| number(field(group, "pending")) > 0).collect();
    let all_pending = MOST_PENDING.min((from.room.request_bytes() / PENDING_BYTES) as usize);
    let (most_pending, mut start, mut count) = (all_pending.div_ceil(busy.len().max(1)), 0, page);
    loop {
        from.watch().await?;
        count = pager.map_or(count, |pager| pager.count(&from.room, LARGE / 2) as usize);
        // The range ends where the first of the lists is incomplete.
        let (mut end, mut entries, mut pending, mut held) = (last, BTreeMap::new(), Vec::new(), 0);
        let (first, limit) = (id_word(start), count.to_string());
        let request = [b"XRANGE", key, &first, &id_word(last), b"COUNT", limit.as_bytes()];
        let Some(listed) = from.begin_page(&request, None).await? else { return Ok(None) };
        for _ in 0..listed {
            let (id, fields) =
                parse_entry(&from.peer.reply().await?).ok_or_else(|| from.peer.unreadable())?;
            if held < LARGE {
                held += fields.iter().map(|word| word.len() as u64 + 16).sum::<u64>();
                entries.insert(id, fields);
                if held >= LARGE || entries.len() == count {
                    end = id;
                }
            }
        }
        for group in &busy {
            let (limit, asked) = (most_pending.to_string(), millis(now()));
            let request = [b"XPENDING", key, &name_of(group), &first, &id_word(end), limit.as_bytes()];
            let Some(listed) = from.ask(&request).await? else { return Ok(None) };
            for (one, number) in items(&listed).iter().zip(1..) {
                let one = Pending::parse(group, one, Some(asked)).ok_or_else(|| from.peer.unreadable())?;
                if most_pending == number {
                    end = one.id;
                }
                pending.push(one);
            }
        }
        entries.retain(|id, _| *id <= end);
        pending.retain(|one| one.id <= end);
        if let Some(pager) = &mut pager {
            pager.note(entries.len() as u64, entries.values().flatten().map(|word| word.len() as u64).sum());
        }
        count = (entries.len() * 2).clamp(1, page);
        builder.add_range(entries, &pending);
        if end >= last {
            builder.finish(&info, groups);
            return builder.to.settle(key).await.map(|_| Some(builder.length));
        }
        builder.to.write(&[b"PEXPIRE", name, ABANDONED_AFTER]);
        builder.to.settle(key).await?;
        start = end + 1;
    }
}
