//! Removes all processes and temporary files, also when the run is interrupted.

use std::fs;
use std::path::{Path, PathBuf};
use std::process;
use std::thread;

use rustix::process::{Pid, Resource, Signal, getpid, getrlimit, kill_process, setrlimit};
use tempfile::TempDir;
use tokio::signal::unix::{SignalKind, signal};

/// File descriptors that the largest row needs, in this process and in a daemon.
const DESCRIPTORS: u64 = 12_000;

/// Owns the folder of all temporary files. On SIGINT, SIGTERM or SIGHUP it kills the child processes and
/// removes the folder. After a panic, each process is killed when its owner is dropped.
pub(crate) struct Guard {
    _dir: TempDir,
}

impl Guard {
    /// Starts to wait for signals, and raises the limit of open files for this process and its children.
    /// Temporary files are created in `folder`.
    pub(crate) fn new(folder: &Path) -> Self {
        let dir = TempDir::with_prefix_in("vedette-bench", folder).unwrap();
        tempfile::env::override_temp_dir(dir.path()).unwrap();
        let path = dir.path().to_owned();
        thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            runtime.block_on(async {
                let mut interrupt = signal(SignalKind::interrupt()).unwrap();
                let mut terminate = signal(SignalKind::terminate()).unwrap();
                let mut hangup = signal(SignalKind::hangup()).unwrap();
                tokio::select! {
                    _ = interrupt.recv() => {}
                    _ = terminate.recv() => {}
                    _ = hangup.recv() => {}
                }
            });
            end_all(&path);
        });
        let mut limit = getrlimit(Resource::Nofile);
        if limit.current.is_some_and(|current| current < DESCRIPTORS) {
            limit.current = limit.maximum;
            setrlimit(Resource::Nofile, limit).unwrap();
            assert!(
                limit.maximum.is_none_or(|most| most >= DESCRIPTORS),
                "the limit of open files must be at least {DESCRIPTORS}: see `ulimit -Hn`"
            );
        }
        Self { _dir: dir }
    }
}

/// Kills the child processes and removes the folder. Repeated, because a child may have been started
/// meanwhile.
fn end_all(dir: &PathBuf) -> ! {
    for _ in 0..2 {
        for pid in children() {
            let _ = kill_process(pid, Signal::KILL);
        }
    }
    let _ = fs::remove_dir_all(dir);
    eprintln!("interrupted");
    process::exit(130)
}

fn children() -> Vec<Pid> {
    let own = getpid();
    let entries = fs::read_dir("/proc").unwrap();
    let pids = entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse::<i32>().ok());
    pids.filter(|pid| {
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
        // After the name in parentheses come the state and the parent's pid.
        let parent = stat.rsplit(')').next().and_then(|rest| rest.split_whitespace().nth(1)?.parse().ok());
        parent == Some(own.as_raw_nonzero().get())
    })
    .filter_map(Pid::from_raw)
    .collect()
}
