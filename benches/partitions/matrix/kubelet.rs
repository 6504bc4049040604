//! Reports the servers' processes as the containers of their Pods.
//!
//! A thread sends the reports, so that a slow API server doesn't delay the steps of a plan.

use std::collections::BTreeMap;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Weak};
use std::thread;
use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use crate::support::Node;
use crate::support::k8s::ControlPlane;

/// A real kubelet looks for containers that have exited once a second.
const EXIT_DELAY: Duration = Duration::from_secs(1);
const POLL_PERIOD: Duration = Duration::from_millis(50);

pub(super) fn pod_name(node: usize) -> String {
    format!("redis-{node}")
}

pub(super) struct Kubelet {
    containers: Vec<Container>,
    reports: Sender<Report>,
}

#[derive(Clone)]
struct Container {
    pod: String,
    address: String,
    restarts: u32,
    is_running: bool,
}

struct Report {
    container: Container,
    due: Instant,
}

impl Kubelet {
    /// Reports all servers as running before it returns.
    pub(super) fn start(plane: &Arc<ControlPlane>, namespace: &str, nodes: &[Node]) -> Self {
        let reporter = Reporter { plane: Arc::downgrade(plane), namespace: namespace.to_owned() };
        let mut containers = Vec::new();
        for (index, node) in nodes.iter().enumerate() {
            let address = node.host().to_owned();
            let container = Container { pod: pod_name(index), address, restarts: 0, is_running: true };
            reporter.send(&container);
            containers.push(container);
        }
        let (reports, receiver) = mpsc::channel();
        thread::spawn(move || reporter.run(&receiver));
        Self { containers, reports }
    }

    pub(super) fn report_exit(&mut self, node: usize) {
        self.containers[node].is_running = false;
        self.report(node, EXIT_DELAY);
    }

    pub(super) fn report_restart(&mut self, node: usize) {
        self.containers[node].is_running = true;
        self.containers[node].restarts += 1;
        self.report(node, Duration::ZERO);
    }

    fn report(&self, node: usize, delay: Duration) {
        let report = Report { container: self.containers[node].clone(), due: Instant::now() + delay };
        self.reports.send(report).expect("the API server has accepted the earlier reports");
    }
}

impl Container {
    fn id(&self, restarts: u32) -> String {
        format!("simulated://{}-{restarts}", self.pod)
    }

    fn terminated(&self, restarts: u32) -> Value {
        json!({"terminated": {"containerID": self.id(restarts), "exitCode": 137}})
    }

    fn pod_status(&self) -> Value {
        let state = if self.is_running { json!({"running": {}}) } else { self.terminated(self.restarts) };
        let last_state = if self.restarts == 0 { json!({}) } else { self.terminated(self.restarts - 1) };
        json!({
            "phase": "Running",
            "podIP": self.address,
            "podIPs": [{"ip": self.address}],
            "conditions": [{"type": "Ready", "status": if self.is_running { "True" } else { "False" }}],
            "containerStatuses": [{
                "name": "redis",
                "image": "redis",
                "imageID": "simulated://redis",
                "containerID": self.id(self.restarts),
                "ready": self.is_running,
                "restartCount": self.restarts,
                "state": state,
                "lastState": last_state,
            }],
        })
    }
}

struct Reporter {
    /// Weak, because the API server must stop with the bench even if this thread is still running.
    plane: Weak<ControlPlane>,
    namespace: String,
}

impl Reporter {
    /// Sends each report when it is due, unless a newer one for the same Pod has replaced it.
    fn run(&self, reports: &Receiver<Report>) {
        let mut waiting = BTreeMap::new();
        loop {
            match reports.recv_timeout(POLL_PERIOD) {
                Ok(report) => {
                    waiting.insert(report.container.pod.clone(), report);
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
            let now = Instant::now();
            for report in waiting.values().filter(|report| report.due <= now) {
                self.send(&report.container);
            }
            waiting.retain(|_, report| report.due > now);
        }
    }

    fn send(&self, container: &Container) {
        let Some(plane) = self.plane.upgrade() else { return };
        let namespace = self.namespace.clone();
        let pod = container.pod.clone();
        let patch = Patch::Merge(json!({"status": container.pod_status()}));
        plane.admin().run(|client| async move {
            let pods = Api::<Pod>::namespaced(client, &namespace);
            pods.patch_status(&pod, &PatchParams::default(), &patch).await.unwrap();
        });
    }
}
