//! The queue of notification and reconfiguration scripts: which run, which wait, and which are run again.

use std::collections::VecDeque;
use std::time::Duration;

use crate::types::ids::JobId;
use crate::types::time::Time;

/// Most jobs that run at a time.
pub(crate) const MAX_RUNNING: usize = 16;
/// Most jobs in the queue, the running ones included.
const MAX_QUEUED: usize = 256;
/// Most runs of one job.
const MAX_RUNS: u32 = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum JobState {
    /// Waits until that time, or starts at once.
    Scheduled(Option<Time>),
    /// Runs since that time. The pid is known when the process has started.
    Running { job: JobId, since: Time, pid: Option<u32>, killed: bool },
}

#[derive(Debug)]
pub(crate) struct Job {
    pub(crate) argv: Vec<String>,
    pub(crate) state: JobState,
    /// How often it was started, the present run included.
    pub(crate) runs: u32,
}

impl Job {
    pub(crate) fn path(&self) -> &str {
        self.argv.first().map_or("", String::as_str)
    }
}

/// One job as SENTINEL PENDING-SCRIPTS shows it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Row<'a> {
    pub(crate) argv: &'a [String],
    pub(crate) running: bool,
    /// 0 if it doesn't run.
    pub(crate) pid: u32,
    /// Milliseconds: the age of the run, or the time until it starts.
    pub(crate) millis: u64,
    pub(crate) runs: u32,
}

/// The queue is lost at a restart.
#[derive(Debug, Default)]
pub(crate) struct Scripts {
    pub(crate) jobs: VecDeque<Job>,
    pub(crate) next: u64,
}

impl Scripts {
    /// Adds a job, which is started before the present input is done. A full queue drops its oldest waiting
    /// job.
    pub(crate) fn queue(&mut self, argv: Vec<String>) {
        self.jobs.push_back(Job { argv, state: JobState::Scheduled(None), runs: 0 });
        if self.jobs.len() > MAX_QUEUED
            && let Some(oldest) = self.jobs.iter().position(|job| matches!(job.state, JobState::Scheduled(_)))
        {
            self.jobs.remove(oldest);
        }
    }

    pub(crate) fn running(&self) -> usize {
        self.jobs.iter().filter(|job| matches!(job.state, JobState::Running { .. })).count()
    }

    /// The number of jobs, including those that run.
    pub(crate) fn len(&self) -> usize {
        self.jobs.len()
    }

    /// All jobs, oldest first.
    pub(crate) fn rows(&self, now: Time) -> impl Iterator<Item = Row<'_>> {
        self.jobs.iter().map(move |job| {
            let (running, pid, millis) = match job.state {
                JobState::Scheduled(at) => (false, 0, at.map_or(0, |at| at.millis_since(now))),
                JobState::Running { since, pid, .. } => (true, pid.unwrap_or(0), now.millis_since(since)),
            };
            Row { argv: &job.argv, running, pid, millis, runs: job.runs }
        })
    }

    pub(crate) fn find(&self, wanted: JobId) -> Option<usize> {
        self.jobs.iter().position(|job| matches!(job.state, JobState::Running { job, .. } if job == wanted))
    }

    /// A run has failed. Schedules the next one, or returns false if this was the last.
    pub(crate) fn fail(&mut self, index: usize, delay: Duration, now: Time) -> bool {
        let Some(job) = self.jobs.get_mut(index) else { return false };
        if job.runs >= MAX_RUNS {
            return false;
        }
        let doubled = delay.saturating_mul(1 << job.runs.saturating_sub(1).min(31));
        job.state = JobState::Scheduled(Some(now + doubled));
        true
    }
}
