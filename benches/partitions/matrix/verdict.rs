//! What a run has shown, and whether that breaks a promise.

use std::collections::BTreeMap;
use std::fmt;
use std::time::{Duration, Instant};

use super::client::{Write, Writes};
use super::plan::{Files, Persistence, Plan};
use super::replies::{Sample, ranges};

/// Writes within this time of a fault may be lost by chance.
const AROUND: Duration = Duration::from_millis(100);
/// Two outages may differ by this by chance: the client's timeout, or a replica's period for connections.
pub(super) const MARGIN: Duration = Duration::from_millis(1500);

/// The names of the phases after the start of a node begin with this.
pub(super) const AFTER_START: &str = "started: ";

/// The time from one step of the plan to the next.
#[derive(Clone, Debug)]
pub(super) struct Phase {
    pub(super) name: String,
    pub(super) since: Instant,
    /// It begins with a fault or a restart.
    pub(super) is_fault: bool,
    /// When the first step began. A stop takes several steps, and `since` is the end of the last one.
    pub(super) first_step: Instant,
}

impl Phase {
    /// Whether a write at this time may be lost by chance, such as one between the last SAVE and the kill.
    fn excuses(&self, write: Instant) -> bool {
        self.is_fault && self.first_step < write + AROUND && write < self.since + AROUND
    }
}

/// A way in which a run is worse than redis-sentinel's.
pub(super) enum Shortfall {
    LostWrites { phase: String, count: usize },
    Outage(Duration),
    NoPrimary,
    NotWhole,
}

impl fmt::Display for Shortfall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::LostWrites { phase, count } => write!(f, "has lost {count} writes of the phase '{phase}'"),
            Self::Outage(outage) => write!(f, "accepts no write for {outage:.1?}"),
            Self::NoPrimary => f.write_str("accepts no writes at the end"),
            Self::NotWhole => f.write_str("doesn't end with one primary that all nodes follow"),
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Outcome {
    pub(super) phases: Vec<Phase>,
    pub(super) writes: Vec<Write>,
    pub(super) samples: Vec<Sample>,
    /// When the first primary stopped, and how many writes had begun by then.
    pub(super) stopped_at: Option<Instant>,
    pub(super) first_primary: usize,
    /// The primary at the end.
    pub(super) last: Option<Sample>,
    /// All nodes that run follow it.
    pub(super) is_whole: bool,
    /// Strict mode has refused, and the command of `explain` was sent.
    pub(super) was_refused: bool,
    /// A daemon has said that strict mode's promises are void.
    pub(super) is_void: bool,
    /// How many daemons report a loss.
    pub(super) reports: usize,
}

impl Outcome {
    /// The acknowledged writes that the last primary lacks, each with its number.
    fn lost(&self) -> impl Iterator<Item = (usize, &Write)> {
        let is_lost = |number: &usize| self.last.as_ref().is_some_and(|last| !last.writes.contains(number));
        self.writes.iter().filter_map(move |write| Some((write.number.filter(is_lost)?, write)))
    }

    /// The number of lost writes that no fault excuses, for each phase.
    pub(super) fn losses(&self) -> BTreeMap<&str, usize> {
        let mut losses = BTreeMap::new();
        for (_, Write { at, .. }) in self.lost() {
            let phase = self.phases.iter().rfind(|phase| phase.since <= *at).unwrap_or(&self.phases[0]);
            if !self.phases.iter().any(|phase| phase.excuses(*at)) {
                *losses.entry(phase.name.as_str()).or_default() += 1;
            }
        }
        losses
    }

    /// The lost writes that a node still had after the faults.
    pub(super) fn discarded(&self, only_confirmed: bool) -> Writes {
        let was_held = |number| self.samples.iter().any(|it| it.is_final && it.writes.contains(&number));
        let lost = self
            .lost()
            .filter(|(number, write)| was_held(*number) && (write.is_confirmed || !only_confirmed));
        lost.map(|(number, _)| number).collect()
    }

    /// The longest time without a write since the first primary stopped. `None` if writes don't work at the end.
    pub(super) fn outage(&self) -> Option<Duration> {
        if self.last.is_some() { self.longest_pause_since(self.stopped_at?) } else { None }
    }

    fn longest_pause_since(&self, start: Instant) -> Option<Duration> {
        let later = self.writes.iter().map(|write| write.at).filter(|at| *at > start);
        let times: Vec<Instant> = [start].into_iter().chain(later).collect();
        times.windows(2).map(|pair| pair[1] - pair[0]).max()
    }

    pub(super) fn total_loss(&self) -> usize {
        self.losses().values().sum()
    }

    /// Whether the client never waited longer than this for a write after the plan's last step.
    pub(super) fn recovers_within(&self, limit: Duration) -> bool {
        let pause = self.phases.last().and_then(|phase| self.longest_pause_since(phase.since));
        pause.is_some_and(|pause| pause <= limit)
    }

    /// What a node held just after the faults. `None` if it never returned.
    fn after_faults(&self, node: usize) -> Option<&Sample> {
        self.samples.iter().find(|sample| sample.node == node && sample.is_final)
    }

    /// Whether the faults left this node with less than the first primary had before it stopped.
    pub(super) fn lacks_writes(&self, node: usize) -> bool {
        let primary = self.samples.iter().rfind(|sample| sample.node == 0 && !sample.is_final);
        primary.zip(self.after_faults(node)).is_some_and(|(primary, own)| primary.has_more_than(own))
    }

    /// Whether the faults left this node with data that the other one lacks.
    pub(super) fn is_ahead(&self, node: usize, other: usize) -> bool {
        let samples = self.after_faults(node).zip(self.after_faults(other));
        samples.is_some_and(|(own, other)| own.has_more_than(other))
    }

    /// The longest outage of these runs of redis-sentinel. `None` if it hasn't played, or has ended without a primary.
    pub(super) fn reference_outage(sentinels: &[Self]) -> Option<Duration> {
        let outages: Option<Vec<Duration>> = sentinels.iter().map(Self::outage).collect();
        outages?.into_iter().max()
    }

    /// The ways in which the result is worse than each of these runs of redis-sentinel. Ending without a primary counts
    /// whatever redis-sentinel did, because every plan leaves node 1 running with a priority other than 0.
    pub(super) fn shortfalls(&self, sentinels: &[Self]) -> Vec<Shortfall> {
        let Some(outage) = self.outage() else { return vec![Shortfall::NoPrimary] };
        let Some(longest_outage) = Self::reference_outage(sentinels) else { return Vec::new() };

        let mut shortfalls = Vec::new();
        for (phase, count) in self.losses() {
            if sentinels.iter().all(|sentinel| !sentinel.losses().contains_key(phase)) {
                shortfalls.push(Shortfall::LostWrites { phase: phase.to_owned(), count });
            }
        }
        if !self.is_whole && sentinels.iter().all(|sentinel| sentinel.is_whole) {
            shortfalls.push(Shortfall::NotWhole);
        }
        if outage > longest_outage + MARGIN {
            shortfalls.push(Shortfall::Outage(outage));
        }
        shortfalls
    }

    /// For strict mode. A loss is allowed only if it is announced, and the marks couldn't show it.
    pub(super) fn broken_promise(&self, plan: Plan) -> Option<String> {
        let lost = self.discarded(true);
        let finals = || self.samples.iter().filter(|it| it.is_final && it.mark.is_some());
        let is_tied = |number: &usize| {
            finals().filter(|it| it.writes.contains(number)).all(|holder| {
                finals().any(|other| other.mark == holder.mark && !other.writes.contains(number))
            })
        };
        let has_whole_file = plan.persistence == Persistence::Always
            && matches!(plan.files, Files::Fresh | Files::Rewritten)
            && finals().any(|it| it.node == 0);
        let is_allowed = self.is_void && !has_whole_file && lost.iter().all(is_tied);
        if !lost.is_empty() && !is_allowed {
            return Some(format!("has lost the confirmed writes {}", ranges(&lost)));
        }
        (!self.is_whole).then(|| Shortfall::NotWhole.to_string())
    }
}
