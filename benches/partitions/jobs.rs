//! Plays several plans, and several runs of one plan, at the same time.

use std::num::NonZeroUsize;
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;
use std::{env, fs, process, thread};

use crate::Options;

/// Calls `judge` for each plan, with a folder for its logs. `judge` also says whether the plan has failed: the logs
/// then stay. `usual` plans run at the same time, unless `--jobs` is given, and their starts are `gap` apart, because
/// the start of the servers needs the most CPU time.
pub(crate) fn for_each_plan<Plan: Send, Run: Send>(
    plans: impl Iterator<Item = (Plan, String)> + Send,
    (usual, gap): (usize, Duration),
    options: &Options,
    judge: impl Fn(Plan, &Path) -> (Vec<Run>, bool) + Sync,
) -> Vec<Run> {
    let temporary = env::temp_dir().join(format!("vedette-plans-{}", process::id()));
    let logs = options.logs.as_ref().unwrap_or(&temporary);
    let jobs = options.jobs.map_or(usual, NonZeroUsize::get).min(plans.size_hint().1.unwrap_or(usize::MAX));
    let (queue, all) = (Mutex::new(plans), Mutex::new(Vec::new()));
    let next = || queue.lock().unwrap().next();
    thread::scope(|scope| {
        for _ in 0..jobs {
            scope.spawn(|| {
                while let Some((plan, name)) = next() {
                    let folder = logs.join(name);
                    let (runs, has_failed) = judge(plan, &folder);
                    if has_failed {
                        eprintln!("FAILED: {}", folder.display());
                    } else if options.logs.is_none() {
                        fs::remove_dir_all(folder).unwrap();
                    }
                    all.lock().unwrap().extend(runs);
                }
            });
            thread::sleep(gap);
        }
    });
    // It stays if it has logs.
    let _ = fs::remove_dir(&temporary);
    all.into_inner().unwrap()
}

/// Plays all runs at the same time. A panic ends only its run, which then has no result.
pub(crate) fn at_once<Run: Send, Outcome: Send>(
    runs: impl Iterator<Item = Run>,
    play: impl Fn(Run) -> Outcome + Sync,
) -> Vec<Option<Outcome>> {
    let play = &play;
    thread::scope(|scope| {
        let threads: Vec<_> = runs.map(|run| scope.spawn(move || play(run))).collect();
        threads.into_iter().map(|thread| thread.join().ok()).collect()
    })
}
