//! A Pod of the simulated kubelet, and its status.

use std::path::PathBuf;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use k8s_openapi::api::core::v1 as core;
use rustix::process::Signal;
use serde_json::{Value, json};

use super::container::{Container, Launch};
use super::task::Task;
use super::volumes::Volumes;
use crate::{Host, Process};

/// A Pod with one container. A container that ends is restarted at once, without back-off.
#[derive(Debug)]
pub(super) struct Pod {
    pub(super) uid: String,
    pub(super) node: String,
    pub(super) host: Host,
    name: String,
    dir: PathBuf,
    launch: Launch,
    /// The command of the preStop hook. Empty if there is no hook.
    pre_stop: Vec<String>,
    image: String,
    container_name: String,
    container: Container,
    /// The `lastState` of the container: how the previous one ended.
    last: Value,
    restarts: u32,
    began: Timestamp,
    /// Whether the Pod is ready, and when that last changed.
    ready_since: (bool, Timestamp),
    /// The end of the grace period, once the Pod is being deleted.
    kill_deadline: Option<Instant>,
    /// The running preStop hook. The container gets SIGTERM when the hook has ended.
    hook: Option<Process>,
    /// If set, a container that ends isn't restarted.
    pub(super) held: bool,
    /// The status that the API server has.
    pub(super) reported: Value,
}

impl Pod {
    /// Starts what `pod` describes, with its files in `dir`. With `volumes`, its init containers run first.
    pub(super) fn start(
        pod: &core::Pod,
        node: &str,
        host: Host,
        dir: PathBuf,
        volumes: Option<&Volumes>,
    ) -> Self {
        let name = pod.metadata.name.clone().expect("a name");
        let spec = pod.spec.as_ref().expect("a spec");
        let container = &spec.containers[0];
        if let Some(volumes) = volumes.filter(|_| !Task::is_needed(pod)) {
            for init in spec.init_containers.iter().flatten() {
                Launch::new(init, Some(volumes.root(init))).run(&host, &dir);
            }
        }
        let launch = Launch::new(container, volumes.map(|volumes| volumes.root(container)));
        let hook = container.lifecycle.as_ref().and_then(|lifecycle| lifecycle.pre_stop.as_ref());
        let pre_stop = hook.and_then(|hook| hook.exec.as_ref()?.command.clone()).unwrap_or_default();
        let now = Timestamp::now();
        Self {
            uid: pod.metadata.uid.clone().expect("a uid"),
            node: node.to_owned(),
            container: Container::start(&name, &host, &dir, &launch),
            name,
            dir,
            launch,
            pre_stop,
            host,
            image: container.image.clone().unwrap_or_default(),
            container_name: container.name.clone(),
            last: json!({}),
            restarts: 0,
            began: now,
            ready_since: (false, now),
            kill_deadline: None,
            hook: None,
            held: false,
            reported: Value::Null,
        }
    }

    pub(super) fn signal(&self, signal: Signal) {
        self.container.signal(signal);
    }

    /// Sends SIGSTOP to the container and waits until it takes effect.
    pub(super) fn pause(&self) {
        self.container.pause();
    }

    /// Starts a command inside the container.
    pub(super) fn exec(&self, name: &str, command: &[String]) -> Process {
        self.launch.inside(self.container.pid(), name, command, &self.host, &self.dir)
    }

    /// Restarts a container that has ended, unless the Pod is held or being deleted.
    pub(super) fn keep_running(&mut self) {
        if let Some(status) = self.container.ended()
            && !self.held
            && self.kill_deadline.is_none()
        {
            self.last = self.terminated(status);
            self.container = Container::start(&self.name, &self.host, &self.dir, &self.launch);
            self.restarts += 1;
        }
    }

    /// Does the next step of a deletion: runs the preStop hook, sends SIGTERM when it has ended, and kills
    /// the container at the end of the grace period. Returns whether the container has ended.
    pub(super) fn terminate(&mut self, grace: Duration) -> bool {
        if self.container.ended().is_some() {
            return true;
        }
        match self.kill_deadline {
            None => {
                self.kill_deadline = Some(Instant::now() + grace);
                self.hook = (!self.pre_stop.is_empty()).then(|| self.exec("preStop", &self.pre_stop));
                if self.hook.is_none() {
                    self.container.signal(Signal::TERM);
                }
            }
            Some(at) if Instant::now() >= at => self.container.kill(),
            Some(_) => {
                if self.hook.as_mut().is_some_and(|hook| hook.ended().is_some()) {
                    self.hook = None;
                    self.container.signal(Signal::TERM);
                }
            }
        }
        false
    }

    fn terminated(&self, status: ExitStatus) -> Value {
        use std::os::unix::process::ExitStatusExt;
        let code = status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or_default());
        json!({"terminated": {
            "containerID": self.container.id,
            "exitCode": code,
            "reason": if code == 0 { "Completed" } else { "Error" },
            "startedAt": stamp(self.container.started),
            "finishedAt": stamp(Timestamp::now()),
        }})
    }

    /// The current status, as a kubelet reports it. No limit is enforced, so each resize of `spec` is applied at once.
    pub(super) fn status(&mut self, node_address: &str, spec: &core::Container) -> Value {
        let ended = self.container.ended();
        let ready = ended.is_none() && self.kill_deadline.is_none() && self.container.ready();
        if self.ready_since.0 != ready {
            self.ready_since = (ready, Timestamp::now());
        }
        let state = match ended {
            // `finishedAt` must be the same in each report.
            Some(status) => match self.reported.pointer("/containerStatuses/0/state") {
                Some(reported) if reported["terminated"]["containerID"] == self.container.id.as_str() => {
                    reported.clone()
                }
                _ => self.terminated(status),
            },
            None => json!({"running": {"startedAt": stamp(self.container.started)}}),
        };
        let condition = |kind: &str, holds: bool, since: Timestamp| {
            json!({
                "type": kind,
                "status": if holds { "True" } else { "False" },
                "lastTransitionTime": stamp(since),
                "lastProbeTime": null,
            })
        };
        let addresses: Vec<Value> = self.host.addresses().iter().map(|ip| json!({"ip": ip})).collect();
        json!({
            "phase": "Running",
            "hostIP": node_address,
            "hostIPs": [{"ip": node_address}],
            "podIP": self.host.address(),
            "podIPs": addresses,
            "startTime": stamp(self.began),
            "conditions": [
                condition("PodReadyToStartContainers", true, self.began),
                condition("Initialized", true, self.began),
                condition("Ready", ready, self.ready_since.1),
                condition("ContainersReady", ready, self.ready_since.1),
                condition("PodScheduled", true, self.began),
            ],
            "containerStatuses": [{
                "name": self.container_name,
                "image": self.image,
                "imageID": format!("simulated://{}", self.image),
                "containerID": self.container.id,
                "ready": ready,
                "started": ended.is_none(),
                "restartCount": self.restarts,
                "resources": spec.resources,
                "state": state,
                "lastState": self.last,
            }],
        })
    }
}

/// The status of a Pod whose image doesn't exist.
pub(super) fn without_image(container: &core::Container) -> Value {
    json!({"phase": "Pending", "containerStatuses": [{
        "name": container.name,
        "image": container.image,
        "imageID": "",
        "ready": false,
        "restartCount": 0,
        "state": {"waiting": {"reason": "ImagePullBackOff", "message": "not found"}},
    }]})
}

fn stamp(time: Timestamp) -> String {
    format!("{time:.0}")
}
