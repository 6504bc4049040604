//! Rule 7, strict mode, which `vedette strict` turns on: a server is promoted only if it provably has every write that
//! replicas have confirmed. The proof needs all servers stopped and counted, so it is a protocol of its own, in
//! [`crate::engine::strict`]. It takes the place of rules 3 and 5, and orders the servers that pass by the common
//! [`Rank`](super::ranking::Rank).
//!
//! Strict mode also replaces a primary that refuses all writes because it has lost its replicas.
//!
//! Example: a network partition separates the primary from both replicas, while the daemons reach all three. For
//! redis-sentinel nothing is wrong. With this rule one replica is promoted, and the other confirms its writes.

use std::time::Duration;

use super::decision::{Diagnosis, Trouble};
use super::facts::Situation;
use super::rules::Rule;

/// Replicas reconnect once a second, and the primary counts them once a second.
const SHORTEST_WAIT: Duration = Duration::from_secs(3);

pub(super) fn diagnose(situation: &Situation) -> Option<Diagnosis> {
    if situation.is_paused || !situation.applies(Rule::StrictMode) {
        return None;
    }
    let since = situation.primary.lost_replicas_at?;
    Some(Trouble::NoReplicas.from(since + situation.limits.down_after.max(SHORTEST_WAIT)))
}
