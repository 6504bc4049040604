//! The recent samples of one instance.

use std::collections::VecDeque;

use super::reading::Reading;
use crate::operator::insight::{InstanceLoad, LoadSample};

/// How long a sample counts as the present value, in milliseconds.
pub(super) const FRESH: i64 = 120_000;

#[derive(Default)]
pub(super) struct History {
    /// The reading of the newest sample. `None` if a later request has failed.
    last: Option<Reading>,
    pub(super) samples: VecDeque<LoadSample>,
}

impl History {
    /// Notes the result of a request, and keeps `most` samples.
    pub(super) fn add(&mut self, reply: Option<(i64, Reading)>, most: usize) {
        let last = self.last.take().zip(self.samples.back().map(|sample| sample.at));
        let Some((at, new)) = reply else { return };
        let last = last.filter(|(old, since)| {
            old.run_id == new.run_id && old.commands <= new.commands && (1..=FRESH).contains(&(at - since))
        });
        let (old, seconds) = last.map(|(old, since)| (old, (at - since) as f64 / 1000.0)).unzip();
        let rise = |counter: fn(&Reading) -> Option<u64>| {
            Some(counter(&new)?.checked_sub(counter(old.as_ref()?)?)? as f64)
        };
        let ratio = |part: Option<f64>, whole: Option<f64>| {
            Some((part? / whole?) as f32).filter(|ratio| ratio.is_finite() && *ratio >= 0.0)
        };
        let hits = rise(|one| one.hits);
        let sample = LoadSample {
            at,
            keys: new.keys,
            memory: new.memory,
            cpu: ratio(
                old.as_ref().and_then(|old| Some(new.main_thread_seconds? - old.main_thread_seconds?)),
                seconds,
            ),
            clients: new.clients.and_then(|count| count.try_into().ok()),
            hit_rate: ratio(hits, rise(|one| one.misses).zip(hits).map(|(misses, hits)| misses + hits)),
            evictions: ratio(rise(|one| one.evicted), seconds),
        };
        self.samples.retain(|old| old.at < at);
        self.samples.drain(..self.samples.len().saturating_sub(most.saturating_sub(1)));
        self.samples.push_back(sample);
        self.samples.shrink_to(most);
        self.last = Some(new);
    }

    pub(super) fn load(&self, name: &str, now: i64) -> InstanceLoad {
        let fresh = self.samples.back().copied().filter(|sample| now - sample.at <= FRESH);
        let (limit, latest) = self.last.as_ref().map(|last| last.maxmemory).zip(fresh).unzip();
        InstanceLoad { name: name.to_owned(), limit: limit.filter(|bytes| *bytes > 0), latest }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An instance whose counters follow `work`.
    fn reading(run_id: &str, work: u64) -> Reading {
        Reading {
            run_id: run_id.to_owned(),
            commands: work,
            main_thread_seconds: Some(work as f64 / 2.0),
            hits: Some(3 * work),
            misses: Some(work),
            evicted: Some(2 * work),
            ..Reading::default()
        }
    }

    #[test]
    fn a_rate_needs_two_successive_readings_of_the_same_counters() {
        let (mut history, mut at) = (History::default(), 0);
        let (busy, unknown) = (Some([Some(0.5), Some(0.75), Some(2.0)]), Some([None; 3]));
        for (case, reading, rates) in [
            ("first", Some(reading("a", 10)), unknown),
            ("busy", Some(reading("a", 20)), busy),
            ("idle", Some(reading("a", 20)), Some([Some(0.0), None, Some(0.0)])),
            ("restart", Some(reading("b", 30)), unknown),
            ("CONFIG RESETSTAT", Some(reading("b", 1)), unknown),
            ("no answer", None, None),
            ("after the gap", Some(reading("b", 50)), unknown),
            ("busy again", Some(reading("b", 60)), busy),
        ] {
            at += 10_000;
            history.add(reading.map(|reading| (at, reading)), 3);
            let latest = history.load("", at).latest;
            assert_eq!(latest.map(|one| [one.cpu, one.hit_rate, one.evictions]), rates, "{case}");
        }
        assert_eq!((history.samples.len(), history.load("", at + FRESH + 1).latest), (3, None));
    }
}
