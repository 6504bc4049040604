//! Whether the keys fit below a primary's `maxmemory`.

use crate::Error;
use crate::node::Node;
use crate::transfer::reader::{Key, LARGE};
use crate::types::explanation::size;

/// The directives that decide how much memory a value needs. All versions know the older names.
/// The policy decides whether a server loads the idle times of the keys, or their access counters.
pub(super) const ENCODINGS: [&str; 12] = [
    "maxmemory-policy",
    "hash-max-ziplist-entries",
    "hash-max-ziplist-value",
    "zset-max-ziplist-entries",
    "zset-max-ziplist-value",
    "set-max-intset-entries",
    "set-max-listpack-entries",
    "set-max-listpack-value",
    "list-max-ziplist-size",
    "list-compress-depth",
    "stream-node-max-bytes",
    "stream-node-max-entries",
];

/// What a copy does to the memory of one primary, in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Demand {
    pub(super) added: u64,
    pub(super) freed: u64,
    /// The part of `added` that has a TTL.
    volatile: u64,
    largest: u64,
    /// The largest old value that stays while its replacement is built.
    doubled: u64,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Fit {
    Fits,
    /// Only if a large key is deleted before its new value is built.
    Barely,
    /// The primary will evict about so many bytes.
    Evicts(u64),
}

/// Whether the server evicts keys when it is full.
pub(super) fn may_evict(node: &Node) -> bool {
    let has_policy = |start| node.info.contains(&format!("maxmemory_policy:{start}-"));
    node.memory_limit().is_some() && (has_policy("allkeys") || has_policy("volatile"))
}

impl Demand {
    /// `old` is the size of the value that the key replaces.
    pub(super) fn add(&mut self, key: &Key, old: u64) {
        self.added += key.memory;
        self.freed += old;
        self.volatile += key.expiry.map_or(0, |_| key.memory);
        self.largest = self.largest.max(key.memory);
        if key.memory > LARGE && old > LARGE {
            self.doubled = self.doubled.max(old);
        }
    }

    pub(super) fn check(&self, node: &Node) -> Result<Fit, Error> {
        let Some(limit) = node.memory_limit() else { return Ok(Fit::Fits) };
        // If the use is unknown, the limit is still an upper bound.
        let used = node.details().counted_bytes().unwrap_or(0);
        let free = limit.saturating_sub(used.saturating_sub(self.freed));
        if self.added <= free {
            return Ok(if self.added + self.doubled <= free { Fit::Fits } else { Fit::Barely });
        }
        let evictable = node.details().evictable_bytes().unwrap_or(0);
        // No eviction frees the server's own overhead, which may be above the limit.
        let room_without = |bytes: u64| limit.saturating_sub(used.saturating_sub(bytes));
        let (staying, room) = if node.info.contains("maxmemory_policy:allkeys-") {
            (self.largest, room_without(evictable.max(self.freed)))
        } else if node.info.contains("maxmemory_policy:volatile-") {
            (self.added.saturating_sub(self.volatile).max(self.largest), room_without(self.freed + evictable))
        } else {
            (self.added, free)
        };
        if staying <= room {
            return Ok(Fit::Evicts(self.added - free));
        }
        Err(Error::Failed(format!(
            "the keys need about {} of memory, but {} has only {} below its maxmemory, and can't evict enough; raise \
             maxmemory, or select fewer keys with --keys",
            size(self.added),
            node.address,
            size(free)
        )))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::tests::node;

    #[test]
    fn only_what_cannot_be_evicted_must_fit() {
        let fit = |policy: &str, demand: Demand| {
            let info =
                format!("maxmemory:100 used_memory:60 mem_not_counted_for_evict:0 maxmemory_policy:{policy}");
            demand.check(&node("a", &info)).ok()
        };
        let demand = Demand { added: 50, largest: 10, ..Demand::default() };
        assert_eq!(fit("noeviction", demand), None);
        assert_eq!(fit("noeviction", Demand { freed: 20, ..demand }), Some(Fit::Fits));
        assert_eq!(fit("noeviction", Demand { freed: 20, doubled: 20, ..demand }), Some(Fit::Barely));
        assert_eq!(fit("allkeys-lru", demand), Some(Fit::Evicts(10)));
        assert_eq!(fit("allkeys-lru", Demand { added: 150, largest: 150, ..demand }), None);
        assert_eq!(fit("allkeys-lru", Demand { largest: 50, ..demand }), None);
        assert_eq!(fit("volatile-lru", demand), None);
        assert_eq!(fit("volatile-lru", Demand { volatile: 30, ..demand }), Some(Fit::Evicts(10)));
    }
}
