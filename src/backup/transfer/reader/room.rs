//! How much a request may ask of a server that has clients. It does no IO.
//!
//! A reply counts for `maxmemory` until it is sent, so one large reply makes a cache evict keys, and makes a server
//! without eviction refuse its clients' writes. The same limits protect both.

use crate::node::Node;
use crate::types::explanation::{grouped, size};

/// The limits of the bytes that one request or pipeline reads.
const REQUEST_BYTES: [u64; 2] = [8 << 10, 1 << 20];
/// A request gets this part of the free memory. A reply can be several times as large as a compact value.
const SHARE: u64 = 16;
/// The free memory that is assumed if exceeding `maxmemory` does no harm, or the user allows it.
const ASSUMED_FREE: u64 = 4 << 20;
/// The most elements of one page.
const MOST_ELEMENTS: u64 = 2000;
/// The same while a value may still have elements that are much larger than those so far.
const FEW_ELEMENTS: u64 = 4;
/// The bytes that the protocol adds to an element.
pub(crate) const FRAME_BYTES: u64 = 16;

/// The most that one request for a whole value may cost a primary, in bytes. It copies so many in about 50 ms.
const MOST_AT_ONCE: u64 = 32 << 20;
/// An element takes a server as long as so many bytes.
const ELEMENT_COST: u64 = 48;

/// Why one request must not read a whole value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Obstacle {
    /// The reply would make the server exceed `maxmemory`.
    Memory,
    /// The server's clients would wait too long.
    Time,
}

/// Whether a server takes so long for a reply that its other clients notice.
pub(crate) const fn is_slow(bytes: u64, elements: u64) -> bool {
    bytes.saturating_add(elements.saturating_mul(ELEMENT_COST)) > MOST_AT_ONCE
}

/// What a server does while a reply keeps it above `maxmemory`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Harm {
    EvictsKeys,
    RefusesWrites,
    /// Its data alone exceed the limit, so it refuses writes with or without a scan. A scan may be the only way to
    /// move those data to a larger server.
    KeepsRefusingWrites,
}

impl Harm {
    /// `None` for a replica without eviction, which applies its primary's writes in any case.
    fn of(node: &Node) -> Option<Self> {
        let details = node.details();
        if details.evictable_bytes().is_some_and(|bytes| bytes > 0) {
            Some(Self::EvictsKeys)
        } else if !node.is_primary() {
            None
        } else if node.memory_limit().is_some_and(|limit| details.steady_bytes() >= Some(limit)) {
            Some(Self::KeepsRefusingWrites)
        } else {
            Some(Self::RefusesWrites)
        }
    }
}

/// The memory of a source. The default has no limit.
#[derive(Debug, Default)]
pub(crate) struct Room {
    /// The user accepts each [`Harm`], and slow requests.
    pub(crate) allows_evictions: bool,
    /// It is a replica with `replica-ignore-maxmemory yes`, or would be one.
    pub(super) ignores_limit_as_replica: bool,
    /// Bytes below `maxmemory`.
    free: Option<u64>,
    /// `None` if the user accepts it.
    harm: Option<Harm>,
    /// Its count of OOM errors at the last INFO, if it accepted writes then.
    refusals: Option<u64>,
    is_primary: bool,
    counter: Option<u64>,
    /// The keys that it has evicted since the first INFO.
    pub(crate) evicted: u64,
    /// A check has failed.
    pub(crate) has_stopped: bool,
}

impl Room {
    /// Takes in an INFO. The error says why the reading must stop.
    pub(super) fn note(&mut self, node: &Node) -> Result<(), String> {
        let details = node.details();
        if let Some(counter) = details.evicted_keys {
            // CONFIG RESETSTAT lowers it.
            self.evicted += self.counter.replace(counter).map_or(0, |last| counter.saturating_sub(last));
        }
        self.is_primary = node.is_primary();
        let limit =
            if self.is_primary || !self.ignores_limit_as_replica { node.memory_limit() } else { None };
        let free = limit.zip(details.counted_bytes()).map(|(limit, used)| limit.saturating_sub(used));
        self.harm = if self.allows_evictions { None } else { Harm::of(node) };
        let is_at_risk = matches!(self.harm, Some(Harm::EvictsKeys | Harm::RefusesWrites));
        self.free = free.map(|free| if is_at_risk { free } else { free.max(ASSUMED_FREE) });
        if self.evicted > 0 && !self.allows_evictions {
            self.has_stopped = true;
            return Err(format!("has evicted keys since the scan began: {}", grouped(self.evicted)));
        }
        let before = self.refusals;
        self.refusals = is_at_risk.then(|| node.parsed().refused_for_memory);
        if let Some((before, now)) = before.zip(self.refusals)
            && now > before
        {
            self.has_stopped = true;
            return Err(format!(
                "has refused writes with OOM since the scan began: {}",
                grouped(now - before)
            ));
        }
        self.check(REQUEST_BYTES[0] * SHARE, "any scan")
    }

    /// Fails if a reply of this size would make the server evict keys or refuse writes.
    pub(crate) fn check(&mut self, bytes: u64, what: &str) -> Result<(), String> {
        let harm = match self.harm {
            Some(Harm::EvictsKeys) => "evict keys",
            Some(Harm::RefusesWrites) => "refuse writes",
            Some(Harm::KeepsRefusingWrites) | None => return Ok(()),
        };
        let needed = bytes.saturating_add(bytes / 4);
        let Some(free) = self.free.filter(|free| *free < needed) else { return Ok(()) };
        self.has_stopped = true;
        Err(format!(
            "would {harm}: it has {} free below maxmemory, and {what} needs {}",
            size(free),
            size(needed)
        ))
    }

    pub(crate) fn request_bytes(&self) -> u64 {
        (self.free.unwrap_or(u64::MAX) / SHARE).clamp(REQUEST_BYTES[0], REQUEST_BYTES[1])
    }

    /// Whether a reply of this size leaves the clients enough memory.
    fn fits(&self, bytes: u64) -> bool {
        self.free.is_none_or(|free| bytes <= free / 2)
    }

    /// Why a reply of this size must not be requested, even if no smaller one gives the value.
    pub(crate) fn obstacle(&self, bytes: u64, elements: u64) -> Option<Obstacle> {
        // This also holds for a full server: the consumers of a queue can make room at any moment.
        if self.harm.is_some() && !self.fits(bytes) {
            return Some(Obstacle::Memory);
        }
        (self.is_primary && !self.allows_evictions && is_slow(bytes, elements)).then_some(Obstacle::Time)
    }

    pub(super) const fn has_limit(&self) -> bool {
        self.free.is_some()
    }
}

/// Chooses how many elements of one value the next request asks for. No command gives their sizes in advance.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pager {
    /// The memory and the number of the elements that aren't read yet.
    memory: u64,
    elements: u64,
    /// The memory that an element needs besides its bytes.
    overhead: u64,
    /// The elements of the last page, and their average bytes.
    last: (u64, u64),
}

impl Pager {
    /// `memory` is 0 if it is unknown.
    pub(crate) const fn new(memory: u64, elements: u64, overhead: u64) -> Self {
        Self { memory, elements, overhead, last: (0, 0) }
    }

    /// The memory of so many elements like the last ones. An allocator rounds sizes up.
    const fn cost(&self, elements: u64) -> u64 {
        elements.saturating_mul(self.last.1 + self.last.1 / 8 + self.overhead)
    }

    pub(crate) fn count(&self, room: &Room, most_bytes: u64) -> u64 {
        let each = (self.memory / self.elements.max(1)).max(self.last.1) + FRAME_BYTES;
        let unexplained = self.memory.saturating_sub(self.cost(self.elements));
        let most = if room.fits(unexplained) { MOST_ELEMENTS } else { FEW_ELEMENTS };
        (room.request_bytes().min(most_bytes) / each).min(self.last.0.saturating_mul(4)).clamp(1, most)
    }

    /// Takes in a page.
    pub(crate) fn note(&mut self, elements: u64, bytes: u64) {
        if let Some(average) = bytes.checked_div(elements) {
            self.last = (elements, average);
            self.elements = self.elements.saturating_sub(elements);
            self.memory =
                if self.elements == 0 { 0 } else { self.memory.saturating_sub(self.cost(elements)) };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::tests::node;

    const FREE: u64 = 8_000_000;

    fn info(more: &str) -> Node {
        let memory = "maxmemory:80000000 used_memory:72000000 maxmemory_policy:allkeys-lru evicted_keys:7";
        node("a", &format!("role:master db0:keys=5,expires=0 {memory} {more}"))
    }

    #[test]
    fn only_a_server_that_would_evict_keys_or_refuse_writes_stops_the_scan() {
        for (more, stops) in [
            ("", false),
            ("evicted_keys:8", true),
            ("evicted_keys:0", false),
            ("used_memory:79990000", true),
            ("used_memory:79990000 maxmemory:0", false),
            ("used_memory:79990000 role:slave", false),
            ("used_memory:79990000 maxmemory_policy:noeviction", true),
            ("used_memory:79990000 maxmemory_policy:volatile-lru", true),
            ("used_memory:79990000 maxmemory_policy:noeviction role:slave", false),
            ("maxmemory_policy:noeviction", false),
            ("maxmemory_policy:noeviction errorstat_OOM:count=1", true),
            ("used_memory:81000000 maxmemory_policy:noeviction errorstat_OOM:count=1", false),
            ("used_memory:81000000 maxmemory_policy:noeviction mem_clients_normal:2000000", true),
        ] {
            for allows_evictions in [false, true] {
                let mut room = Room { allows_evictions, ignores_limit_as_replica: true, ..Room::default() };
                room.note(&info("")).unwrap();
                assert_eq!(room.note(&info(more)).is_err(), stops && !allows_evictions, "{more}");
            }
        }
    }

    #[test]
    fn a_large_reply_is_refused_only_if_it_could_do_harm_that_the_user_has_not_accepted() {
        for (more, allows_evictions, expected) in [
            ("", false, false),
            ("", true, true),
            ("maxmemory_policy:noeviction", false, false),
            ("maxmemory_policy:noeviction", true, true),
            ("maxmemory_policy:noeviction role:slave", false, true),
        ] {
            let mut room = Room { allows_evictions, ..Room::default() };
            room.note(&info(more)).unwrap();
            let allowed = [FREE / 4, FREE].map(|bytes| room.obstacle(bytes, 1).is_none());
            assert_eq!(allowed, [true, expected], "{more}");
        }
    }

    #[test]
    fn a_slow_reply_needs_a_replica_or_the_consent_of_the_user() {
        for (role, allows_evictions, expected) in
            [("master", false, Some(Obstacle::Time)), ("master", true, None), ("slave", false, None)]
        {
            let mut room = Room { allows_evictions, ..Room::default() };
            room.note(&info(&format!("maxmemory:0 role:{role}"))).unwrap();
            assert_eq!([room.obstacle(40_000_000, 1), room.obstacle(0, 1_000_000)], [expected; 2], "{role}");
            assert_eq!(room.obstacle(10_000_000, 100_000), None);
        }
    }

    #[test]
    fn no_page_of_an_uneven_list_fills_the_free_memory() {
        let mut room = Room::default();
        room.note(&info("")).unwrap();
        for (runs, most_pages) in [
            ([(400_000, 100), (0, 0)], 300),
            ([(100_000, 10), (200, 200_000)], 26_000),
            ([(200, 200_000), (100_000, 10)], 300),
        ] {
            let sizes = runs.map(|(count, bytes)| vec![bytes; count]).concat();
            let memory = sizes.iter().map(|bytes: &u64| bytes + 3).sum();
            let (mut pager, mut rest, mut pages) = (Pager::new(memory, sizes.len() as u64, 4), &sizes[..], 0);
            while !rest.is_empty() {
                let page;
                (page, rest) = rest.split_at(rest.len().min(pager.count(&room, 256 << 10) as usize));
                assert!(page.iter().sum::<u64>() < FREE / 2, "{runs:?}");
                pager.note(page.len() as u64, page.iter().sum());
                pages += 1;
            }
            assert!(pages <= most_pages, "{runs:?}: {pages}");
        }
    }
}
