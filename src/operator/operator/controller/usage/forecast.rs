//! Finds a trend in the size of a group's data, and the time at which they fill it. It does no IO.
//!
//! A fitted line would also rise in the morning of a daily wave, and after a single import. So each peak is compared
//! with the one a fixed time earlier, and a trend is a rise that these comparisons agree on.

use std::collections::VecDeque;

use super::reading::Reading;
use crate::operator::insight::Forecast;
use crate::operator::plan::saves;
use crate::operator::render;
use crate::operator::scaling::{Range, memory_for};
use crate::operator::types::GroupSpec;

const MINUTE: i64 = 60_000;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;
/// With less than this mean, relative to the fullest shard, the autoscaler adds no shard.
const EVEN: f64 = 0.8;

/// One way to look for a trend.
struct Rule {
    /// The number of peaks that are looked at, and the distance between two that are compared.
    window: usize,
    lag: usize,
    /// How many comparisons may show less than half of the median rise.
    exceptions: usize,
    /// How far the trend is continued, in milliseconds.
    horizon: i64,
}

/// Minutes can't tell growth from a wave, so this looks only a little ahead.
const BURST: Rule = Rule { window: 15, lag: 3, exceptions: 0, horizon: 2 * HOUR };
/// Hours. A daily wave has a time without growth within this window.
const STEADY: Rule = Rule { window: 28, lag: 3, exceptions: 0, horizon: 7 * DAY };
/// Hours. The lag cancels a daily wave, and a single jump raises only half of the comparisons.
const DAILY: Rule = Rule { window: 72, lag: 24, exceptions: 8, horizon: 30 * DAY };

/// The highest value of each of the last `MOST` periods of `PERIOD` milliseconds.
#[derive(Default)]
struct Peaks<const PERIOD: i64, const MOST: usize> {
    /// The number of the running period since 1970.
    period: i64,
    /// The running period first. 0: no sample.
    bytes: VecDeque<u64>,
}

/// A trend, in bytes and milliseconds.
struct Rise {
    speed: f64,
    /// The recent peak from which it continues.
    level: u64,
    span: i64,
    horizon: i64,
}

impl<const PERIOD: i64, const MOST: usize> Peaks<PERIOD, MOST> {
    fn add(&mut self, at: i64, bytes: u64) {
        let period = at / PERIOD;
        // After the clock was set back, the age of the peaks is unknown.
        let passed = usize::try_from(period - self.period).map_or(MOST, |passed| passed.min(MOST));
        self.bytes.resize(MOST, 0);
        self.bytes.rotate_right(passed);
        self.bytes.range_mut(..passed).for_each(|peak| *peak = 0);
        self.bytes[0] = self.bytes[0].max(bytes);
        self.period = period;
    }

    fn rise(&self, rule: &Rule) -> Option<Rise> {
        let peak = |age: usize| self.bytes.get(age).filter(|bytes| **bytes > 0).map(|bytes| *bytes as f64);
        // The samples must cover the whole window, apart from short gaps.
        (rule.window..MOST).find_map(peak)?;
        let wanted = rule.window - rule.lag;
        let rises: Vec<f64> =
            (1..=wanted).filter_map(|age| Some(peak(age)? - peak(age + rule.lag)?)).collect();
        let mut sorted = rises.clone();
        sorted.sort_by(f64::total_cmp);
        let median = *sorted.get(sorted.len() / 2)?;
        let is_low = |rise: &&f64| **rise < median / 2.0;
        let has_ended = rises.iter().take(2).all(|rise| is_low(&rise));
        let agree = rises.len() * 5 >= wanted * 4 && rises.iter().filter(is_low).count() <= rule.exceptions;
        (median > 0.0 && agree && !has_ended).then_some(Rise {
            speed: median / (rule.lag as i64 * PERIOD) as f64,
            level: *self.bytes.iter().take(rule.lag + 1).max()?,
            span: rule.window as i64 * PERIOD,
            horizon: rule.horizon,
        })
    }
}

/// What `spec.autoscale` lets a group grow to. 0: no more than it has.
#[derive(Clone, Copy, Default)]
pub(super) struct Ceiling {
    pub(super) maxmemory: u64,
    pub(super) shards: usize,
}

impl Ceiling {
    pub(super) fn of(spec: &GroupSpec) -> Self {
        if spec.autoscale.is_none() {
            return Self::default();
        }
        let largest = Range::of(spec).largest;
        let held = if saves(spec, None) { memory_for(largest.storage) } else { u64::MAX };
        let memory = if spec.config.contains_key(render::MAXMEMORY) { 0 } else { largest.memory.min(held) };
        Self { maxmemory: render::maxmemory(memory), shards: largest.shards as usize }
    }
}

/// The data of all primaries together: a move of slots doesn't change that sum.
#[derive(Default)]
pub(super) struct Trend {
    minutes: Peaks<MINUTE, 18>,
    hours: Peaks<HOUR, { 9 * 24 }>,
}

fn total(primaries: &[Reading]) -> u64 {
    primaries.iter().map(|one| one.data).fold(0, u64::saturating_add)
}

/// The total at which the first primary is full, if all grow in proportion. `None` if none can become full.
fn capacity(primaries: &[Reading], ceiling: Ceiling) -> Option<f64> {
    let limited = primaries.iter().filter(|one| one.maxmemory > 0 && !one.is_cache);
    let factors = limited.map(|one| one.maxmemory.max(ceiling.maxmemory) as f64 / one.data.max(1) as f64);
    let mean = total(primaries) as f64 / primaries.len() as f64;
    let is_even = primaries.iter().all(|one| mean >= EVEN * one.data as f64);
    let shards = primaries.len().max(if is_even { ceiling.shards } else { 0 });
    Some(factors.reduce(f64::min)? * mean * shards as f64)
}

impl Trend {
    pub(super) fn add(&mut self, at: i64, primaries: &[Reading]) {
        self.minutes.add(at, total(primaries));
        self.hours.add(at, total(primaries));
    }

    /// Estimates when the group is full. `at` and `primaries` are the time and the readings of the newest sample.
    pub(super) fn forecast(&self, at: i64, primaries: &[Reading], ceiling: Ceiling) -> Option<Forecast> {
        let (present, most) = (capacity(primaries, Ceiling::default())?, capacity(primaries, ceiling)?);
        let rises = [self.minutes.rise(&BURST), self.hours.rise(&DAILY), self.hours.rise(&STEADY)];
        rises.into_iter().flatten().find_map(|rise| {
            // Data that return to an earlier size are part of a wave, such as a weekly one.
            let mut earlier = self.hours.bytes.iter().skip((rise.span / HOUR) as usize + 1);
            let left = ((most - rise.level as f64) / rise.speed) as i64;
            (earlier.all(|peak| *peak < rise.level) && (1..=rise.horizon).contains(&left)).then(|| Forecast {
                full_at: at + left,
                bytes_per_hour: (rise.speed * HOUR as f64) as u64,
                since: at - rise.span,
                counts_autoscale: most > present,
            })
        })
    }
}

#[cfg(test)]
mod tests;
