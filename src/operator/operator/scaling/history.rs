//! The load of a group: its last samples, and its peaks. It is only in the operator's memory.

use std::collections::VecDeque;

use jiff::{SignedDuration, Timestamp};

/// The time for which the primaries must be busy before a shard is added.
pub(super) const BUSY_TIME: SignedDuration = SignedDuration::from_mins(5);
/// How long a sample counts as the present load.
const FRESH: SignedDuration = SignedDuration::from_secs(30);
/// A longer gap may hide a peak. That of a failover is shorter.
const LONGEST_GAP: SignedDuration = SignedDuration::from_mins(2);
/// Enough for [`BUSY_TIME`].
const MOST_SAMPLES: usize = 80;
/// The time before a step down is divided into this many periods, with one peak for each.
const PERIODS: u8 = 48;

/// What one primary has reported.
#[derive(Clone, Debug)]
pub(in crate::operator) struct Primary {
    pub(in crate::operator) run_id: String,
    /// Bytes, without buffers.
    pub(in crate::operator) data: u64,
    pub(in crate::operator) maxmemory: u64,
    /// CPU time of its main thread since its start.
    pub(in crate::operator) cpu_seconds: Option<f64>,
    /// When it is full, it evicts keys and goes on accepting writes.
    pub(in crate::operator) is_cache: bool,
}

/// A value of all primaries.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Spread {
    pub(super) highest: u64,
    pub(super) mean: u64,
}

impl Spread {
    fn of(values: &[u64]) -> Self {
        let sum = values.iter().copied().fold(0, u64::saturating_add);
        Self { highest: values.iter().copied().max().unwrap_or(0), mean: sum / values.len().max(1) as u64 }
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Sample {
    pub(super) at: Timestamp,
    pub(super) primaries: u64,
    pub(super) data: Spread,
    pub(super) is_cache: bool,
    /// The lowest of all primaries.
    pub(super) maxmemory: u64,
    /// Thousandths of a core since the sample before. `None` if a primary is new.
    cpu: Option<Spread>,
}

/// The highest load of a period, as if each primary had that of the worst.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Peak {
    pub(super) data: u64,
    /// `None` if no sample had it.
    pub(super) cpu: Option<u64>,
}

impl Peak {
    fn max(self, other: Self) -> Self {
        Self { data: self.data.max(other.data), cpu: self.cpu.max(other.cpu) }
    }
}

#[derive(Clone, Debug, Default)]
pub(in crate::operator) struct History {
    last: Vec<Primary>,
    samples: VecDeque<Sample>,
    /// Each with the start of its period.
    peaks: VecDeque<(Timestamp, Peak)>,
}

impl History {
    /// Adds the reports of all primaries. Peaks are kept for the time `kept`.
    pub(in crate::operator) fn add(
        &mut self,
        at: Timestamp,
        all: Vec<Primary>,
        kept: Option<SignedDuration>,
    ) {
        let elapsed = self.samples.back().map(|last| at.duration_since(last.at));
        if elapsed.is_some_and(|elapsed| !elapsed.is_positive() || elapsed > LONGEST_GAP) {
            *self = Self::default();
        }
        let cpu = |new: &Primary| {
            let old = self.last.iter().find(|old| old.run_id == new.run_id)?;
            Some(((new.cpu_seconds? - old.cpu_seconds?) * 1000.0 / elapsed?.as_secs_f64()) as u64)
        };
        let sample = Sample {
            at,
            is_cache: all.iter().all(|one| one.is_cache),
            primaries: all.len() as u64,
            data: Spread::of(&Vec::from_iter(all.iter().map(|one| one.data))),
            maxmemory: all.iter().map(|one| one.maxmemory).min().unwrap_or(0),
            cpu: all.iter().map(cpu).collect::<Option<Vec<u64>>>().as_deref().map(Spread::of),
        };
        let total = |spread: Spread| spread.highest.saturating_mul(sample.primaries);
        let peak = Peak { data: total(sample.data), cpu: sample.cpu.map(total) };
        match self.peaks.back_mut() {
            Some((start, known))
                if at.duration_since(*start) < kept.unwrap_or_default() / i32::from(PERIODS) =>
            {
                *known = known.max(peak);
            }
            Some(_) | None => self.peaks.push_back((at, peak)),
        }
        self.samples.push_back(sample);
        self.peaks.drain(..self.peaks.len().saturating_sub(usize::from(PERIODS) + 2));
        self.samples.drain(..self.samples.len().saturating_sub(MOST_SAMPLES));
        self.last = all;
    }

    /// Up to three samples, the newest first. Empty if the present load is unknown.
    pub(super) fn recent(&self, now: Timestamp) -> Vec<Sample> {
        let is_fresh = |sample: &Sample| now.duration_since(sample.at).abs() <= FRESH;
        self.samples.iter().rev().copied().take(3).take_while(is_fresh).collect()
    }

    /// The CPU load that nine of ten samples have reached during [`BUSY_TIME`]. `None` if the primaries have changed.
    pub(super) fn lasting_cpu(&self, now: Timestamp) -> Option<Spread> {
        let first = self.samples.iter().rposition(|sample| now.duration_since(sample.at) >= BUSY_TIME)?;
        let all: Vec<Spread> =
            self.samples.range(first + 1..).map(|sample| sample.cpu).collect::<Option<_>>()?;
        let low = |of: fn(&Spread) -> u64| {
            let mut values = Vec::from_iter(all.iter().map(of));
            values.sort_unstable();
            values.get(values.len() / 10).copied()
        };
        Some(Spread { highest: low(|one| one.highest)?, mean: low(|one| one.mean)? })
    }

    /// The highest load during this time before now. `None` if a part of that time is unknown.
    pub(super) fn peak(&self, now: Timestamp, time: SignedDuration) -> Option<Peak> {
        let first = self.peaks.iter().rposition(|(start, _)| now.duration_since(*start) >= time)?;
        self.peaks.range(first..).map(|(_, peak)| *peak).reduce(Peak::max)
    }
}
