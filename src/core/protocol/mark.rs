//! Marks: a library of functions that says where in the replication stream a copy of the data stands.
//!
//! A library is replicated and saved like a write, but it is no key. So it also describes an append-only file, which
//! has no replication id. `docs/internals/copies.md` has the rules.

use super::copy::Place;
use super::info::fields;
use super::resp::Reply;

/// The function that each of these libraries registers. It returns the name of its library.
pub const FUNCTION: &str = "vedette_mark";
const PREFIX: &str = "vedette_mark_";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Mark {
    /// Where the primary stood just before it got this mark.
    pub place: Place,
    /// Its [`activity`] at that time.
    pub activity: u64,
    /// Its linked replicas at that time.
    pub replicas: usize,
}

impl Mark {
    /// From the name of a library.
    pub fn parse(name: &str) -> Option<Self> {
        let mut parts = name.strip_prefix(PREFIX)?.split('_');
        let stream = u64::from_str_radix(parts.next()?, 16).ok()?;
        let place = Place { stream, offset: parts.next()?.parse().ok()? };
        let mark =
            Self { place, activity: parts.next()?.parse().ok()?, replicas: parts.next()?.parse().ok()? };
        (mark.name() == name).then_some(mark)
    }

    /// From the reply to `FCALL_RO`.
    pub fn of(reply: &Reply) -> Option<Self> {
        Self::parse(reply.text()?)
    }

    /// The name of its library. Each mark has another one, and all register the same function. So the server loads a
    /// mark only if its predecessor was deleted, and refuses one that comes late.
    pub fn name(&self) -> String {
        let Self { place: Place { stream, offset }, activity, replicas } = self;
        format!("{PREFIX}{stream:016x}_{offset}_{activity}_{replicas}")
    }

    /// The text for `FUNCTION LOAD`. With these flags a parked node answers, too.
    pub fn code(&self) -> String {
        let name = self.name();
        format!(
            "#!lua name={name}\nredis.register_function{{function_name='{FUNCTION}', \
             flags={{'no-writes','allow-stale'}}, callback=function() return '{name}' end}}"
        )
    }
}

/// A number that changes with each write, eviction and expiry, but not with a mark or a snapshot. `info` has the
/// sections `stats` and `commandstats`.
pub fn activity(info: &[u8], is_write: impl Fn(&str) -> bool) -> u64 {
    let count = |(key, value): (&str, &str)| match key.strip_prefix("cmdstat_") {
        Some(command) if is_write(command) && !command.starts_with("function|") => {
            value.strip_prefix("calls=")?.split(',').next()?.parse().ok()
        }
        None if matches!(key, "evicted_keys" | "expired_keys") => value.parse().ok(),
        Some(_) | None => None,
    };
    fields(info).filter_map(count).fold(0, u64::wrapping_add)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Users' files have these names, so later versions must read them.
    #[test]
    fn the_name_of_a_library_is_stable() {
        let name = "vedette_mark_af63dc4c8601ec8c_1200_37_2";
        let mark = Mark { place: Place::new("a", 1200), activity: 37, replicas: 2 };
        assert_eq!((Mark::parse(name), mark.name().as_str()), (Some(mark), name));
        for other in ["shop", "vedette_mark_", "vedette_mark_af_1_2_3", &format!("{name}_9")] {
            assert_eq!(Mark::parse(other), None, "{other}");
        }
    }

    #[test]
    fn only_writes_of_clients_and_removed_keys_are_activity() {
        let info = "expired_keys:1\r\nevicted_keys:20\r\ncmdstat_set:calls=300,usec=9\r\n\
                    cmdstat_get:calls=7,usec=9\r\ncmdstat_function|load:calls=5,usec=9\r\n";
        assert_eq!(activity(info.as_bytes(), |command| command != "get"), 321);
    }
}
