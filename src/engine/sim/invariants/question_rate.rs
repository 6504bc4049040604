//! A daemon asks a peer about a primary at a limited rate. A request must not cause another request in return
//! without end.
//!
//! Source: Redis's Sentinel documentation, "SDOWN and ODOWN failure state": opinions are requested once a
//! second. This daemon also asks at once when something changes; the limit keeps that from becoming a storm.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::Invariant;
use crate::sim::facts::{Fact, Seen};
use crate::sim::plan::DaemonId;
use crate::types::time::Time;

/// Maximum number of requests to one peer about one group within a second.
const MOST: usize = 20;

#[derive(Debug, Default)]
pub(super) struct QuestionRate {
    asked: BTreeMap<(DaemonId, DaemonId, String), VecDeque<Time>>,
}

impl Invariant for QuestionRate {
    fn name(&self) -> &'static str {
        "peers are asked at a limited rate"
    }

    fn check_fact(&mut self, seen: &Seen<'_>) -> Result<(), String> {
        let Fact::Asked { peer, group, .. } = seen.fact else { return Ok(()) };
        let times = self.asked.entry((seen.daemon, *peer, group.clone())).or_default();
        times.push_back(seen.at);
        while times.front().is_some_and(|at| seen.at.since(*at) > Duration::from_secs(1)) {
            times.pop_front();
        }
        if times.len() <= MOST {
            return Ok(());
        }
        Err(format!("d{} asks d{peer} about {group} {} times within a second", seen.daemon, times.len()))
    }
}
