//! Seeded simulations of several engines that coordinate by Sentinel's protocol, with simulated data nodes
//! and a simulated network.
//!
//! A long run prints its progress every 10,000 seeds, and can be continued from there. A failing seed prints
//! its trace, reduced to the steps that cause the failure, and the command that repeats it.

use std::fmt::Write as _;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;

use super::range::{RUNS, number, repeat, seeds};
use vedette_engine::sim::{Figures, Keep, Outcome, Plan, run, shrink};

/// Number of seeds between two progress lines.
const PROGRESS_EVERY: u64 = 10_000;
/// Number of lines of the trace that a failure prints.
const TAIL: usize = 200;

/// Runs a seed. A panic counts as a failure.
fn play(seed: u64) -> Result<Outcome, String> {
    catch_unwind(AssertUnwindSafe(|| run(&Plan::from_seed(seed), Keep::Nothing)))
        .map_err(|_| report(seed, "a panic", None))
        .and_then(|outcome| match &outcome.violation {
            None => Ok(outcome),
            Some(violation) if number("VEDETTE_SIM_LIST").is_some() => {
                Err(format!("seed {seed} violates '{}': {}", violation.rule, violation.what))
            }
            Some(violation) => Err(report(seed, violation.rule, Some(&violation.what))),
        })
}

/// The report of a failing seed.
fn report(seed: u64, rule: &str, what: Option<&str>) -> String {
    let mut text = format!("seed {seed} violates '{rule}'");
    let mut plan = Plan::from_seed(seed);
    if let Some(what) = what {
        let _ = write!(text, ": {what}");
        plan = shrink(&plan, rule);
        let whole = std::env::var("VEDETTE_SIM_TRACE").ok();
        let outcome = run(&plan, if whole.is_some() { Keep::All } else { Keep::Tail(TAIL) });
        if let Some(path) = whole {
            std::fs::write(&path, outcome.trace.text()).unwrap();
            return format!("{text}\n{plan:#?}\nThe trace is in {path}\n");
        }
        let _ = write!(
            text,
            "\n\nThe last lines, with only the steps that it needs ({} of {}):\n{}\n{plan:#?}\n",
            plan.len(),
            Plan::from_seed(seed).len(),
            outcome.trace.text(),
        );
    }
    let _ = writeln!(text, "\n\n{}", repeat("sentinel_seeds", seed));
    text
}

/// The sums of the counters of all runs.
#[derive(Debug, Default)]
struct Sum {
    runs: u64,
    events: u64,
    attempts: usize,
    promotions: usize,
    handovers: usize,
    not_elected: usize,
    votes: usize,
    adopted: usize,
    corrected: usize,
    restarts: usize,
    tilts: usize,
    incidents: usize,
    writes: u64,
    lost: u64,
    slowest_ms: u64,
    contested: u64,
    forgotten: usize,
    repaired_by_hand: usize,
}

impl Sum {
    fn add(&mut self, figures: &Figures) {
        self.join(&Self {
            runs: 1,
            events: figures.events,
            attempts: figures.attempts,
            promotions: figures.promotions,
            handovers: figures.handovers,
            not_elected: figures.not_elected,
            votes: figures.votes,
            adopted: figures.adopted,
            corrected: figures.corrected,
            restarts: figures.restarts,
            tilts: figures.tilts,
            incidents: figures.incidents,
            writes: u64::from(figures.writes),
            lost: figures.lost,
            slowest_ms: figures.settled_after_ms,
            contested: u64::from(figures.contested),
            forgotten: figures.forgotten,
            repaired_by_hand: figures.repaired_by_hand,
        });
    }

    fn join(&mut self, other: &Self) {
        self.runs += other.runs;
        self.events += other.events;
        self.attempts += other.attempts;
        self.promotions += other.promotions;
        self.handovers += other.handovers;
        self.not_elected += other.not_elected;
        self.votes += other.votes;
        self.adopted += other.adopted;
        self.corrected += other.corrected;
        self.restarts += other.restarts;
        self.tilts += other.tilts;
        self.incidents += other.incidents;
        self.writes += other.writes;
        self.lost += other.lost;
        self.slowest_ms = self.slowest_ms.max(other.slowest_ms);
        self.contested += other.contested;
        self.forgotten += other.forgotten;
        self.repaired_by_hand += other.repaired_by_hand;
    }

    /// Checks that enough happened in the runs. Low counters mean that the faults no longer happen, so that
    /// the rules are hardly tested.
    fn assert_enough_happened(&self) {
        let runs = usize::try_from(self.runs).unwrap();
        assert!(self.promotions > runs, "{self:?}");
        assert!(self.adopted > 2 * runs, "{self:?}");
        assert!(self.votes > runs, "{self:?}");
        assert!(self.restarts > runs, "{self:?}");
        assert!(self.corrected > runs / 2, "{self:?}");
        assert!(self.handovers > runs / 10, "{self:?}");
        assert!(self.not_elected > runs / 50, "{self:?}");
        assert!(self.tilts > runs / 50, "{self:?}");
        assert!(self.incidents > runs / 10, "{self:?}");
        assert!(self.contested < self.runs / 20, "{self:?}");
    }
}

#[test]
fn the_rules_hold_in_every_run_and_the_fleet_recovers() {
    let (first, runs) = seeds();
    println!("{runs} seeds, from seed {first}");
    let next = AtomicU64::new(first);
    let reports = Mutex::new(Vec::new());
    let failed = AtomicBool::new(false);
    let threads = thread::available_parallelism().map_or(1, usize::from);
    let work = || {
        let mut sum = Sum::default();
        while !failed.load(Ordering::Relaxed) {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= first + runs {
                break;
            }
            // Each thread may still run one earlier seed, which doesn't count as done.
            if seed > first && (seed - first).is_multiple_of(PROGRESS_EVERY) {
                let (played, broken) = (seed - first - threads as u64, reports.lock().unwrap().len());
                println!("{played} seeds done, from seed {first}: {broken} failed");
            }
            match play(seed) {
                Ok(outcome) => sum.add(&outcome.figures),
                Err(report) => {
                    if number("VEDETTE_SIM_LIST").is_some() {
                        println!("{report}");
                    }
                    reports.lock().unwrap().push(report);
                    failed.store(number("VEDETTE_SIM_LIST").is_none(), Ordering::Relaxed);
                }
            }
        }
        sum
    };
    let results: Vec<Sum> = thread::scope(|scope| {
        let workers: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        workers.into_iter().map(|worker| worker.join().unwrap()).collect()
    });
    let mut all = Sum::default();
    results.iter().for_each(|sum| all.join(sum));
    let reports = reports.into_inner().unwrap();
    println!("{all:?}");
    assert!(reports.is_empty(), "{}", reports.join("\n"));
    if runs >= RUNS {
        all.assert_enough_happened();
    }
}

#[test]
fn the_same_seed_always_gives_the_same_trace() {
    let (first, _) = seeds();
    let mut lines = 0;
    for seed in first..first + 10 {
        let plan = Plan::from_seed(seed);
        let once = run(&plan, Keep::All);
        let again = run(&plan, Keep::All);
        assert!(once.trace.text() == again.trace.text(), "seed {seed}");
        lines += once.trace.text().lines().count();
        assert_eq!(once.digest, run(&plan, Keep::Nothing).digest, "seed {seed}: tracing changes the result");
    }
    // A run that ends early has a short trace.
    assert!(lines > 1_000, "the traces from seed {first} on have only {lines} lines");
}
