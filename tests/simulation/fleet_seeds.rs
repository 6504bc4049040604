//! Seeded simulations of a fleet on Kubernetes, with a model of the API server and random faults.
//!
//! A failing seed prints its trace and the command that repeats it.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::thread;

use super::range::{RUNS, number, repeat, seeds};
use vedette_engine::sim::run_fleet;

/// Number of lines of the trace that a failure prints.
const TAIL: usize = 400;

/// The report of a failure, after the last lines of the trace.
fn with_trace(trace: &[String], shown: usize, line: String) -> String {
    if let Ok(path) = std::env::var("VEDETTE_SIM_TRACE") {
        std::fs::write(path, trace.join("\n")).unwrap();
    }
    let mut lines = trace[trace.len().saturating_sub(shown)..].to_vec();
    lines.push(line);
    lines.join("\n")
}

#[test]
fn the_rules_hold_in_every_run_and_the_fleet_recovers() {
    let (first, runs) = seeds();
    println!("{runs} seeds, from seed {first}");
    let list = number("VEDETTE_SIM_LIST").is_some();
    let (next, switches) = (AtomicU64::new(first), AtomicUsize::new(0));
    let reports = Mutex::new(Vec::new());
    let work = || {
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= first + runs || !list && !reports.lock().unwrap().is_empty() {
                break;
            }
            match catch_unwind(AssertUnwindSafe(|| run_fleet(seed))) {
                Ok(outcome) => {
                    switches.fetch_add(outcome.switches, Ordering::Relaxed);
                    if let Some((rule, what)) = outcome.violation {
                        let line =
                            format!("seed {seed} violates '{rule}': {what}\n{}", repeat("fleet_seeds", seed));
                        let shown = if list { 0 } else { TAIL };
                        reports.lock().unwrap().push(with_trace(&outcome.trace, shown, line));
                    }
                }
                Err(_) => reports
                    .lock()
                    .unwrap()
                    .push(format!("seed {seed} panics\n{}", repeat("fleet_seeds", seed))),
            }
        }
    };
    let threads = thread::available_parallelism().map_or(1, usize::from);
    thread::scope(|scope| (0..threads).for_each(|_| drop(scope.spawn(work))));
    let (reports, switches) = (reports.into_inner().unwrap(), switches.into_inner());
    println!("{runs} runs, {switches} switches");
    assert!(reports.is_empty(), "{}", reports.join("\n"));
    // Too few switches mean that the faults no longer happen, so that the rules are hardly tested.
    if runs >= RUNS {
        assert!(switches as u64 > runs * 3, "{switches}");
    }
}
