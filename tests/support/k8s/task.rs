//! Containers that run to their end, one after the other: those of a Job, or the init containers of a restore.

use std::collections::VecDeque;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1 as core;
use rustix::process::Signal;
use serde_json::{Value, json};

use super::container::Launch;
use super::volumes::Volumes;
use crate::{Host, Process};

/// The file for a container's last words. The containers share `/dev` with the machine, so they get another path.
const MESSAGE: &str = "/dev/termination-log";
/// The wait before an init container that has failed runs again.
const BACK_OFF: Duration = Duration::from_secs(1);

/// A Pod whose containers haven't all ended.
#[derive(Debug)]
pub(super) struct Task {
    pub(super) host: Host,
    pub(super) volumes: Volumes,
    dir: PathBuf,
    is_job: bool,
    /// The index of each container that hasn't succeeded yet.
    left: VecDeque<usize>,
    containers: Vec<core::Container>,
    statuses: Vec<Value>,
    process: Option<Process>,
    due: Instant,
    has_failed: bool,
    /// The status that the API server has.
    pub(super) reported: Value,
}

impl Task {
    /// Whether a Pod needs this. The init container `boot` alone ends at once, and never fails.
    pub(super) fn is_needed(pod: &core::Pod) -> bool {
        let spec = pod.spec.as_ref().expect("a spec");
        is_job(spec) || spec.init_containers.iter().flatten().any(|container| container.name == "restore")
    }

    pub(super) fn new(pod: &core::Pod, host: Host, dir: &Path, volumes: Volumes) -> Self {
        let spec = pod.spec.as_ref().expect("a spec");
        let own = spec.containers.iter().filter(|_| is_job(spec));
        let containers: Vec<_> = spec.init_containers.iter().flatten().chain(own).cloned().collect();
        let waiting = |container: &core::Container| {
            json!({
                "name": container.name, "image": container.image, "imageID": "", "ready": false, "restartCount": 0,
                "state": {"waiting": {"reason": "PodInitializing"}},
            })
        };
        Self {
            host,
            volumes,
            dir: dir.to_owned(),
            is_job: is_job(spec),
            left: (0..containers.len()).collect(),
            statuses: containers.iter().map(waiting).collect(),
            containers,
            process: None,
            due: Instant::now(),
            has_failed: false,
            reported: Value::Null,
        }
    }

    pub(super) fn has_ended(&self) -> bool {
        self.left.is_empty()
    }

    pub(super) const fn is_job(&self) -> bool {
        self.is_job
    }

    /// Starts the next container, or notes the end of the running one. With `holds_restore`, a restore stands still.
    pub(super) fn advance(&mut self, holds_restore: bool) {
        let Some(&index) = self.left.front() else { return };
        let (file, status) = (self.dir.join("message"), &mut self.statuses[index]);
        let Some(process) = &mut self.process else {
            if Instant::now() >= self.due {
                let mut container = self.containers[index].clone();
                for word in container.command.iter_mut().chain(&mut container.args).flatten() {
                    *word = word.replace(MESSAGE, file.to_str().unwrap());
                }
                fs::write(&file, "").unwrap();
                let launch = Launch::new(&container, Some(self.volumes.root(&container)));
                self.process = Some(launch.spawn(&container.name, &self.host, &self.dir));
                status["state"] = json!({"running": {}});
                self.advance(holds_restore);
            }
            return;
        };
        let Some(end) = process.ended() else {
            if status["name"] == "restore" {
                process.signal(if holds_restore { Signal::STOP } else { Signal::CONT });
            }
            return;
        };
        self.process = None;
        let mut message = fs::read_to_string(&file).unwrap();
        if message.is_empty() && !end.success() {
            message = fs::read_to_string(self.dir.join("err.txt")).unwrap().chars().take(2048).collect();
        }
        let ended = json!({"terminated": {"exitCode": end.code().unwrap_or(137), "message": message}});
        if end.success() {
            status["state"] = ended;
            self.left.pop_front();
        } else if self.is_job {
            (status["state"], self.has_failed) = (ended, true);
            self.left.clear();
        } else {
            (status["lastState"], status["state"]) =
                (ended, json!({"waiting": {"reason": "CrashLoopBackOff"}}));
            self.due = Instant::now() + BACK_OFF;
        }
    }

    /// The current status, as a kubelet reports it.
    pub(super) fn status(&self) -> Value {
        if !self.is_job {
            return json!({"phase": "Pending", "initContainerStatuses": self.statuses});
        }
        let phase = match (self.has_ended(), self.has_failed) {
            (false, _) => "Running",
            (true, false) => "Succeeded",
            (true, true) => "Failed",
        };
        let (first, own) = self.statuses.split_at(self.statuses.len() - 1);
        json!({"phase": phase, "initContainerStatuses": first, "containerStatuses": own})
    }
}

fn is_job(spec: &core::PodSpec) -> bool {
    spec.restart_policy.as_deref() == Some("Never")
}
