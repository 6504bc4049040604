//! Decides the next size of a group. Each decision has at most one step.

use jiff::{SignedDuration, Timestamp};

use super::history::{BUSY_TIME, History, Sample};
use super::record::{Change, Record, Refusal};
use super::size::Resource::{Memory, Shards, Storage};
use super::size::{MIB, Parts, Range, Resource, memory_for, volume_for};
use crate::operator::render::maxmemory;
use crate::types::conditions::Reason;
use crate::types::text::cut;

/// Percent of `maxmemory` above which a group grows.
const FULL: u64 = 80;
/// Percent of a core above which a primary is busy.
const BUSY: u64 = 70;
/// Percent that the peaks must stay below after a step down. A trend counts only above it, so no step undoes the last.
const LOW: u64 = 60;
/// Percent of the mean up to which the fullest or busiest primary counts as one among equals.
const EVEN: u64 = 110;
/// A trend counts if it reaches `maxmemory` within this time.
const HORIZON: SignedDuration = SignedDuration::from_mins(2);
/// The time between a step that was taken back and the next attempt.
const RETRY: SignedDuration = SignedDuration::from_hours(1);
/// The time that a step may take before the status reports the wait.
const PATIENCE: SignedDuration = SignedDuration::from_mins(5);
/// Longest cause that is recorded, in bytes.
const LONGEST_CAUSE: usize = 600;

/// What a decision needs besides the load.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::operator) struct Situation {
    pub(in crate::operator) name: String,
    pub(in crate::operator) generation: i64,
    pub(in crate::operator) range: Range,
    pub(in crate::operator) record: Record,
    /// `config.maxmemory` in bytes, if it is set.
    pub(in crate::operator) own_maxmemory: Option<u64>,
    /// The instances have the recorded size, and nothing else changes.
    pub(in crate::operator) is_settled: bool,
    pub(in crate::operator) has_slots_to_move: bool,
    /// The keys of these slots don't fit into their targets.
    pub(in crate::operator) is_move_too_large: bool,
    /// The bytes of the smallest volume, if the servers save their data.
    pub(in crate::operator) volume: Option<u64>,
    pub(in crate::operator) is_volume_full: bool,
    /// Thousandths of a core that a main thread can get.
    pub(in crate::operator) cpu: u64,
    /// The main thread then uses its core also while it waits for the others.
    pub(in crate::operator) has_io_threads: bool,
    /// The bytes of data and the shards for which a restore has found no room. Otherwise 0.
    pub(in crate::operator) restored_data: u64,
    pub(in crate::operator) restored_shards: u64,
    /// Why Kubernetes doesn't provide the recorded amount.
    pub(in crate::operator) no_room: Parts<Option<String>>,
    /// A rule of the namespace refuses the memory. Unlike a full node, it may accept more.
    pub(in crate::operator) is_memory_refused: bool,
    /// The data no longer fit into the amount before the last step.
    pub(in crate::operator) is_in_use: Parts<bool>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::operator) struct Decision {
    pub(in crate::operator) record: Record,
    /// The step that the record has got.
    pub(in crate::operator) change: Option<Change>,
    /// For the condition `CanGrow`. The message has no measured value, which would change with each sample.
    pub(in crate::operator) reason: Reason,
    pub(in crate::operator) message: String,
}

/// Why a step isn't possible.
type Obstacle = (Reason, String);

struct Decider<'a> {
    own: &'a Situation,
    size: Parts<u64>,
    now: Timestamp,
    /// The newest first.
    recent: Vec<Sample>,
}

pub(in crate::operator) fn decide(own: &Situation, history: &History, now: Timestamp) -> Decision {
    let decider = Decider { own, size: own.record.size(&own.range), now, recent: history.recent(now) };
    let growth = || decider.growth(history);
    // A step that can neither end nor be taken back stops no other growth.
    let reversal =
        decider.reversal().map(|own| own.or_else(|obstacle| growth().and_then(Result::ok).ok_or(obstacle)));
    match reversal.or_else(growth).or_else(|| decider.shrinking(history).map(Ok)) {
        Some(Ok(step)) => step,
        Some(Err(obstacle)) => decider.no_step(obstacle),
        None if decider.recent.len() < 2 => {
            decider.no_step((Reason::LoadUnknown, "The load of a primary is not known yet".to_owned()))
        }
        None => decider.no_step(no_obstacle()),
    }
}

/// Takes back a step up that hasn't ended. `None` if there is none.
pub(in crate::operator) fn take_back(
    own: &Situation,
    resource: Resource,
    why: &str,
    now: Timestamp,
) -> Option<Decision> {
    let decider = Decider { own, size: own.record.size(&own.range), now, recent: Vec::new() };
    let before = decider.before(resource).filter(|before| *before < decider.size[resource])?;
    let why = cause(why).to_owned();
    let Decision { mut record, change, .. } = decider.step(Change::GrowthTakenBack, resource, before, &why);
    let refusal = Refusal { why, until: now.checked_add(RETRY).ok()?, generation: own.generation };
    let (reason, message) = refused(resource, &refusal);
    (record.before[resource], record.refusals[resource]) = (None, Some(refusal));
    Some(Decision { record, change, reason, message })
}

fn cause(why: &str) -> &str {
    cut(why, LONGEST_CAUSE).trim_end_matches('.')
}

fn no_obstacle() -> Obstacle {
    (Reason::WithinBounds, "The group has what it needs, or is getting it".to_owned())
}

fn refused(resource: Resource, refusal: &Refusal) -> Obstacle {
    let Refusal { why, until, .. } = refusal;
    let (reason, what) = match resource {
        Memory => (Reason::NoRoom, "more memory"),
        Storage => (Reason::VolumeCannotGrow, "larger volumes"),
        Shards => (Reason::NoRoom, "more shards"),
    };
    (
        reason,
        format!(
            "The group needs {what}: {why}. The next attempt is at {until:.0}, or after an edit of the spec"
        ),
    )
}

fn percent(part: u64, whole: u64) -> u64 {
    part.saturating_mul(100) / whole.max(1)
}

impl Decider<'_> {
    fn before(&self, resource: Resource) -> Option<u64> {
        Some(self.own.range.clamp(resource, self.own.record.before[resource]?))
    }

    /// `maxmemory` with this memory limit. 0 means no limit.
    fn room(&self, limit: u64) -> u64 {
        self.own.own_maxmemory.unwrap_or(maxmemory(limit))
    }

    fn is_unchanged_for(&self, time: SignedDuration) -> bool {
        self.own.record.changed_at.is_none_or(|at| self.now.duration_since(at) >= time)
    }

    /// Whether the recorded amount is in effect.
    fn has(&self, resource: Resource) -> bool {
        match resource {
            Memory => self.recent.first().is_some_and(|last| last.maxmemory >= self.room(self.size.memory)),
            Storage => self.own.volume.is_none_or(|volume| volume >= self.size.storage),
            Shards => self.own.is_settled,
        }
    }

    fn step(&self, change: Change, resource: Resource, amount: u64, why: &str) -> Decision {
        let (mut record, old) = (self.own.record.clone(), self.size[resource]);
        let verb = match change {
            Change::Grown => "raised",
            Change::Shrunk => "lowered",
            Change::GrowthTakenBack => "set back",
        };
        let [from, to] = [old, amount].map(|amount| resource.written(amount));
        let sentence =
            format!("{} of '{}' {verb} from {from} to {to}: {why}.", resource.title(), self.own.name);
        record.chosen[resource] = amount;
        record.before[resource] = record.before[resource].filter(|_| !self.has(resource)).or(Some(old));
        record.refusals[resource] = None;
        (record.last_step, record.changed_at) = (Some((sentence, self.now)), Some(self.now));
        let (reason, message) = no_obstacle();
        Decision { record, change: Some(change), reason, message }
    }

    /// Notes the steps that have ended. A lower bound counts only then: until then the user can take it back.
    fn no_step(&self, (reason, message): Obstacle) -> Decision {
        let mut record = self.own.record.clone();
        let has_ended =
            |resource: &Resource| self.own.is_settled && (*resource != Storage || self.has(Storage));
        for resource in Resource::ALL.into_iter().filter(has_ended) {
            let amount = self.size[resource];
            record.chosen[resource] = if amount > self.own.range.smallest[resource] { amount } else { 0 };
            if record.before[resource].take().is_some() {
                record.changed_at = Some(self.now);
            }
        }
        Decision { record, change: None, reason, message }
    }

    /// Ends a step that can't succeed.
    fn reversal(&self) -> Option<Result<Decision, Obstacle>> {
        if let Some(before) = self.before(Shards).filter(|before| *before > self.size.shards)
            && !self.own.is_settled
            && (self.own.is_move_too_large || self.filling(|sample| sample.data.highest).is_some())
        {
            return Some(Ok(self.step(Change::Grown, Shards, before, "its data have grown again")));
        }
        if let Some(before) = self.before(Memory).filter(|before| *before > self.size.memory)
            && let Some(why) = self.own.no_room.memory.as_ref().filter(|_| self.own.is_memory_refused)
        {
            // No refusal is recorded, because that would stop growth.
            let mut step = self.step(Change::Grown, Memory, before, cause(why));
            step.record.before.memory = None;
            return Some(Ok(step));
        }
        Resource::ALL.into_iter().find_map(|resource| {
            let why = self.own.no_room[resource].as_ref()?;
            let step = take_back(self.own, resource, why, self.now)?;
            Some(if self.own.is_in_use[resource] { Err((Reason::NoRoom, why.clone())) } else { Ok(step) })
        })
    }

    /// Says why these data need more than the recorded memory. So a step that is under way causes no second one.
    fn filling(&self, data: fn(&Sample) -> u64) -> Option<String> {
        let limit = Some(self.room(self.size.memory)).filter(|limit| *limit > 0)?;
        let [last, before, ..] = &self.recent[..] else { return None };
        let used = percent(data(last), limit);
        // Another controller may have enlarged the running Pods.
        let share = if last.maxmemory > limit {
            format!("its data needed {used} % of the maxmemory that a new Pod would get")
        } else {
            format!("its data used {used} % of maxmemory")
        };
        if used >= FULL && percent(data(before), limit) >= FULL {
            return Some(share);
        }
        // A single jump is no trend, and neither are keys that arrive with their slots.
        let rises = |pair: &[Sample]| {
            let intervals = HORIZON.div_duration_f64(pair[0].at.duration_since(pair[1].at)) as u64;
            let growth = data(&pair[0]).saturating_sub(data(&pair[1])).saturating_mul(intervals);
            pair[0].primaries == pair[1].primaries && growth > limit.saturating_sub(data(last))
        };
        let may_count =
            used >= LOW && self.recent.len() > 2 && self.has(Memory) && !self.own.has_slots_to_move;
        (may_count && self.recent.windows(2).all(rises))
            .then(|| format!("{share}, and would have filled it within 2 minutes"))
    }

    /// The first step that is needed and possible, or else the first obstacle. `None` if the group needs nothing.
    fn growth(&self, history: &History) -> Option<Result<Decision, Obstacle>> {
        let needs = [self.for_restore(), self.for_data(), self.for_files(), self.for_cpu(history)];
        needs.into_iter().flatten().min_by_key(|need| match need {
            Ok(_) => 0,
            Err((Reason::WithinBounds | Reason::CacheAtBound, _)) => 2,
            Err(_) => 1,
        })
    }

    fn for_restore(&self) -> Option<Result<Decision, Obstacle>> {
        let Situation { restored_data: data, restored_shards: shards, .. } = *self.own;
        if shards > self.size.shards && self.size.shards > 0 {
            let step = || self.step(Change::Grown, Shards, shards, "its source has so many");
            return Some(self.allows(Shards, shards).map(|()| step()));
        }
        (self.room(self.size.memory) > 0 && data > self.room(self.size.memory))
            .then(|| self.more_memory(data, "the data of its source didn't fit"))
    }

    fn for_data(&self) -> Option<Result<Decision, Obstacle>> {
        let data = self.recent.first()?.data;
        let Some(why) = self.filling(|sample| sample.data.highest) else {
            let is_late = self.before(Memory).is_some() && !self.has(Memory);
            return is_late.then(|| Err(self.waiting("the instances don't have their new memory yet")));
        };
        let of_memory = match self.more_memory(data.highest, &why) {
            Err(obstacle) if self.size.shards > 0 && obstacle.0 != Reason::WithinBounds => obstacle,
            result => return Some(result.map_err(|obstacle| self.as_cache(obstacle))),
        };
        let is_even =
            percent(data.highest, data.mean) <= EVEN || self.filling(|sample| sample.data.mean).is_some();
        let result = if is_even || !self.own.is_settled {
            self.more_shards(&why)
        } else {
            Err(uneven("full", "large"))
        };
        Some(result.map_err(|of_shards| match (of_memory.0, of_shards.0) {
            (Reason::AtBound, Reason::AtBound) => {
                self.as_cache((Reason::AtBound, format!("{}, or autoscale.maxShards", of_memory.1)))
            }
            (_, Reason::AtBound) => of_memory,
            _ => of_shards,
        }))
    }

    fn as_cache(&self, obstacle: Obstacle) -> Obstacle {
        if obstacle.0 != Reason::AtBound || !self.recent.iter().all(|sample| sample.is_cache) {
            return obstacle;
        }
        (Reason::CacheAtBound, "The group has its largest size. When it is full, it evicts keys".to_owned())
    }

    fn for_files(&self) -> Option<Result<Decision, Obstacle>> {
        let volume =
            self.own.volume.filter(|_| self.own.range.largest.storage > self.own.range.smallest.storage)?;
        // A server keeps its error for a while after its volume has grown. On a very large volume the error has another cause.
        let data = self.recent.first().map_or(0, |last| last.data.highest).max(self.room(self.size.memory));
        if self.own.is_volume_full && volume / 2 < volume_for(data) && self.is_unchanged_for(PATIENCE) {
            return Some(self.larger_volumes(0, "a server couldn't write its files"));
        }
        let needed = volume_for(self.recent.get(..2)?.iter().map(|sample| sample.data.highest).min()?);
        (needed > volume)
            .then(|| self.larger_volumes(needed, "its files can need 5 times the size of its data"))
    }

    fn for_cpu(&self, history: &History) -> Option<Result<Decision, Obstacle>> {
        let has_bound = self.own.range.largest.shards > self.own.range.smallest.shards;
        let counts = has_bound
            && !self.own.has_io_threads
            && !self.recent.is_empty()
            && self.own.is_settled
            && self.is_unchanged_for(BUSY_TIME);
        let cpu =
            history.lasting_cpu(self.now).filter(|_| counts && self.own.record.before.shards.is_none())?;
        let used = percent(cpu.mean, self.own.cpu);
        if used >= BUSY {
            return Some(
                self.more_shards(&format!("its primaries used {used} % of their CPU for 5 minutes")),
            );
        }
        (percent(cpu.highest, self.own.cpu) >= BUSY && percent(cpu.highest, cpu.mean) > EVEN)
            .then(|| Err(uneven("busy", "hot")))
    }

    fn allows(&self, resource: Resource, amount: u64) -> Result<(), Obstacle> {
        let largest = self.own.range.largest[resource];
        if amount > largest {
            let largest = resource.written(largest);
            let need = match resource {
                Memory => format!("more than {largest} of memory. Set a higher autoscale.maxMemory"),
                Storage => {
                    format!("volumes of more than {largest} for its files. Set a higher autoscale.maxStorage")
                }
                Shards => format!("more than {largest} shards. Set a higher autoscale.maxShards"),
            };
            return Err((Reason::AtBound, format!("The group needs {need}")));
        }
        if let Some(why) = &self.own.no_room[resource] {
            return Err((Reason::NoRoom, why.clone()));
        }
        let holds =
            |refusal: &&Refusal| self.now < refusal.until && refusal.generation == self.own.generation;
        self.own.record.refusals[resource]
            .as_ref()
            .filter(holds)
            .map_or(Ok(()), |one| Err(refused(resource, one)))
    }

    fn waiting(&self, why: &str) -> Obstacle {
        if !self.is_unchanged_for(PATIENCE) {
            return no_obstacle();
        }
        (Reason::GrowthWaits, format!("The group needs more, but {why}. The other conditions say why"))
    }

    fn more_memory(&self, data: u64, why: &str) -> Result<Decision, Obstacle> {
        self.allows(Memory, self.size.memory + 1)?;
        let fits = |amount: &u64| *amount > self.size.memory && percent(data, maxmemory(*amount)) < FULL;
        let mut amount = self.own.range.steps(Memory).find(fits).unwrap_or(self.own.range.largest.memory);
        let needed = volume_for(maxmemory(amount));
        if let Some(volume) = self.own.volume.filter(|volume| *volume < needed) {
            amount = memory_for(volume);
            let first =
                self.larger_volumes(needed, &format!("{why}, and more memory needs more room for files"));
            if first.is_ok() || amount <= self.size.memory {
                return first;
            }
        }
        Ok(self.step(Change::Grown, Memory, amount, why))
    }

    /// They at least double, because clouds limit how often a volume grows.
    fn larger_volumes(&self, needed: u64, why: &str) -> Result<Decision, Obstacle> {
        if !self.has(Storage) {
            return Err(self.waiting("its volumes haven't grown yet"));
        }
        let present = self.own.volume.unwrap_or(self.size.storage);
        self.allows(Storage, present + 1)?;
        let amount = needed.div_ceil(MIB).saturating_mul(MIB).max(present.saturating_mul(2));
        Ok(self.step(Change::Grown, Storage, self.own.range.clamp(Storage, amount), why))
    }

    fn more_shards(&self, why: &str) -> Result<Decision, Obstacle> {
        let is_current = |sample: &Sample| sample.primaries == self.size.shards;
        if !self.own.is_settled || self.before(Shards).is_some() || !self.recent.iter().all(is_current) {
            return Err(self.waiting("shards are only added while the group is ready"));
        }
        self.allows(Shards, self.size.shards + 1)?;
        let amount = self.own.range.steps(Shards).find(|amount| *amount > self.size.shards);
        Ok(self.step(Change::Grown, Shards, amount.unwrap_or(self.size.shards), why))
    }

    /// Shards go first, as they came last.
    fn shrinking(&self, history: &History) -> Option<Decision> {
        let is_calm = self.own.is_settled && self.before(Memory).or(self.before(Shards)).is_none();
        let time = self.own.range.shrink_after.filter(|time| is_calm && self.is_unchanged_for(*time))?;
        let peak = history.peak(self.now, time).filter(|_| !self.recent.is_empty())?;
        [Shards, Memory].into_iter().find_map(|resource| {
            let mut size = self.size;
            size[resource] =
                self.own.range.steps(resource).take_while(|amount| *amount < self.size[resource]).last()?;
            let data = peak.data / size.shards.max(1);
            let fits = self.room(size.memory) == 0 || percent(data, self.room(size.memory)) < LOW;
            let is_enough = resource == Memory
                || percent(peak.cpu? / size.shards, self.own.cpu) < LOW
                    && self.own.volume.is_none_or(|volume| volume_for(data) <= volume);
            let why = format!("its peak load of the last {time:#} needs less than {LOW} % of that");
            (fits && is_enough).then(|| self.step(Change::Shrunk, resource, size[resource], &why))
        })
    }
}

fn uneven(state: &str, key: &str) -> Obstacle {
    let message = format!(
        "One shard is {state}, and the others aren't. More shards don't divide a {key} key or a hash tag: split it, or \
         allow larger instances"
    );
    (Reason::Uneven, message)
}
