//! Runs the scripts in the queue of [`super::state::scripts`], and records their results.

use super::state::context::Context;
use super::state::scripts::{Job, JobState, MAX_RUNNING};
use crate::types::action::{Action, Level};
use crate::types::ids::JobId;
use crate::types::input::ScriptExit;

/// Sentinel's exit code of a script that can't be executed.
const NO_PROGRAM: i32 = 2;

/// A script was started. `pid` is `None` if there is no such program: then it is not run again.
pub(crate) fn started(job: JobId, pid: Option<u32>, cx: &mut Context<'_>) {
    let Some(index) = cx.shared.scripts.find(job) else { return };
    let Some(number) = pid else {
        if let Some(job) = cx.shared.scripts.jobs.remove(index) {
            cx.own_event(Level::Warning, "-script-error", format!("{} 0 {NO_PROGRAM}", job.path()));
        }
        return;
    };
    if let Some(Job { state: JobState::Running { pid, .. }, .. }) = cx.shared.scripts.jobs.get_mut(index) {
        *pid = Some(number);
    }
    cx.own_event(Level::Debug, "+script-child", number.to_string());
}

/// A script has ended.
pub(crate) fn ended(job: JobId, exit: ScriptExit, cx: &mut Context<'_>) {
    let Some(index) = cx.shared.scripts.find(job) else { return };
    let Some(known) = cx.shared.scripts.jobs.get(index) else { return };
    let pid = match known.state {
        JobState::Running { pid, .. } => pid,
        JobState::Scheduled(_) => None,
    };
    let path = known.path().to_owned();
    let (code, signal) = match exit {
        ScriptExit::Code(code) => (code, 0),
        ScriptExit::Signal(signal) => (0, signal),
    };
    if let Some(pid) = pid {
        cx.own_event(Level::Debug, "-script-child", format!("{pid} {code} {signal}"));
    }
    let delay = cx.shared.periods.script_retry_delay();
    if (signal != 0 || code == 1) && cx.shared.scripts.fail(index, delay, cx.now) {
        return;
    }
    cx.shared.scripts.jobs.remove(index);
    if signal != 0 || code != 0 {
        cx.own_event(Level::Warning, "-script-error", format!("{path} {signal} {code}"));
    }
}

/// Starts the scripts that are due, oldest first, and kills those that run for too long.
pub(crate) fn run(cx: &mut Context<'_>) {
    let limit = cx.shared.periods.script_max_runtime();
    let mut running = cx.shared.scripts.running();
    for index in 0..cx.shared.scripts.jobs.len() {
        let Some(job) = cx.shared.scripts.jobs.get_mut(index) else { break };
        match job.state {
            JobState::Scheduled(_) if running >= MAX_RUNNING => {}
            JobState::Scheduled(Some(at)) if at > cx.now => cx.wake_at(at, "script retry"),
            JobState::Scheduled(_) => {
                cx.shared.scripts.next += 1;
                let id = JobId(cx.shared.scripts.next);
                job.runs += 1;
                job.state = JobState::Running { job: id, since: cx.now, pid: None, killed: false };
                let argv = job.argv.clone();
                running += 1;
                cx.out.push(Action::RunScript { job: id, argv });
                cx.wake_at(cx.now + limit, "script-max-runtime");
            }
            JobState::Running { killed: true, .. } => {}
            // The script can't be killed before its pid is known. This function runs again when the pid
            // arrives.
            JobState::Running { pid: None, since, .. } => cx.wake_at(since + limit, "script-max-runtime"),
            JobState::Running { job: id, since, pid: Some(pid), .. } => {
                if since + limit > cx.now {
                    cx.wake_at(since + limit, "script-max-runtime");
                    continue;
                }
                job.state = JobState::Running { job: id, since, pid: Some(pid), killed: true };
                let path = job.path().to_owned();
                cx.own_event(Level::Warning, "-script-timeout", format!("{path} {pid}"));
                cx.out.push(Action::KillScript { job: id });
            }
        }
    }
}

#[cfg(test)]
mod tests;
