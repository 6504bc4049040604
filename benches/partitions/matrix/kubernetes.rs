//! What a run with Leases needs of Kubernetes: a namespace with a Service, and a Pod for each server.
//!
//! All runs share one API server without controllers. The player starts and stops the servers as for the other
//! contenders, so a Pod keeps its address, and only its status changes.

use std::fs;
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use k8s_openapi::api::coordination::v1::Lease;
use kube::Api;
use serde_json::{Value, json};
use socket2::SockRef;
use tempfile::NamedTempFile;
use vedette::types::names;

use super::kubelet::{Kubelet, pod_name};
use crate::servers::{DAEMONS, DOWN_AFTER, FAILOVER_TIMEOUT, Servers};
use crate::support::group::NAME;
use crate::support::k8s::ControlPlane;
use crate::support::k8s::admin::kubeconfig;
use crate::support::k8s::member::FLEET;
use crate::support::k8s::world::POD;
use crate::support::{Host, Node, proxy};

pub(super) struct Namespace {
    pub(super) kubelet: Kubelet,
    plane: Arc<ControlPlane>,
    name: String,
    kubeconfig: NamedTempFile,
    relays: Vec<Relay>,
}

impl Namespace {
    /// Creates the objects for servers that are running already.
    pub(super) fn create(plane: &Arc<ControlPlane>, nodes: &[Node], annotations: &[(&str, &str)]) -> Self {
        let account = plane.account();
        let name = account.namespace().to_owned();
        let user = format!("token: {}", account.new_token());
        let file = NamedTempFile::new().unwrap();
        fs::write(&file, kubeconfig(plane.address(), plane.authority(), &user, &name)).unwrap();

        plane.admin().apply(service(&name, annotations));
        for (index, node) in nodes.iter().enumerate() {
            plane.admin().apply(pod(&name, index, node.port()));
        }
        let kubelet = Kubelet::start(plane, &name, nodes);
        Self { kubelet, plane: Arc::clone(plane), name, kubeconfig: file, relays: Vec::new() }
    }

    pub(super) fn start_daemons(&mut self, servers: &mut Servers) {
        let api_server = self.plane.address().trim_start_matches("https://").parse().unwrap();
        servers.set_daemon_variable("KUBECONFIG", self.kubeconfig.path().to_str().unwrap());
        for index in 0..DAEMONS {
            let host = servers.network.host(index);
            self.relays.push(Relay::start(host, api_server));
            let lines = vec![
                format!("sentinel announce-ip {}", host.address()),
                "vedette coordination kubernetes".to_owned(),
                format!("vedette fleet {FLEET}"),
                format!("vedette fleet-size {DAEMONS}"),
                format!("vedette member vedette-{index}"),
            ];
            servers.start_daemon(index, lines);
        }
    }

    /// Saves the group's Lease beside the logs, because it has the history of the failovers.
    pub(super) fn keep_lease(&self, logs: &Path) {
        let namespace = self.name.clone();
        let lease = self.plane.admin().run(|client| async move {
            Api::<Lease>::namespaced(client, &namespace).get(&names::group_lease(FLEET, NAME)).await
        });
        let Ok(mut lease) = lease else { return };
        lease.metadata.managed_fields = None;
        if let Err(error) = fs::write(logs.join("lease.json"), format!("{:#}\n", json!(lease))) {
            eprintln!("failed to keep the Lease in {}: {error}", logs.display());
        }
    }
}

fn service(namespace: &str, further_annotations: &[(&str, &str)]) -> Value {
    let mut annotations = json!({
        "vedette.dev/down-after-milliseconds": DOWN_AFTER.as_millis().to_string(),
        "vedette.dev/failover-timeout": FAILOVER_TIMEOUT.as_millis().to_string(),
    });
    for &(name, value) in further_annotations {
        annotations[name] = value.into();
    }
    json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {
            "name": "redis",
            "namespace": namespace,
            "labels": {"vedette.dev/group": NAME},
            "annotations": annotations,
        },
        // The target port is a name, because each server listens on another number.
        "spec": {"selector": {"app": "redis"}, "ports": [{"port": 6379, "targetPort": "redis"}]},
    })
}

fn pod(namespace: &str, node: usize, port: u16) -> Value {
    let name = pod_name(node);
    json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": namespace, "labels": {"app": "redis", POD: name}},
        "spec": {
            "securityContext": {"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}},
            "containers": [{
                "name": "redis",
                "image": "redis",
                "ports": [{"name": "redis", "containerPort": port}],
                "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
            }],
        },
    })
}

/// Makes the API server's loopback address work on a daemon's host, which has no route out of its run's network.
struct Relay(TcpListener);

impl Relay {
    fn start(host: &Host, address: SocketAddr) -> Self {
        let listener = host.run(|| TcpListener::bind(address).unwrap());
        let relay = Self(listener.try_clone().unwrap());
        thread::spawn(move || {
            while let Ok((inside, _)) = listener.accept() {
                let Ok(outside) = TcpStream::connect(address) else { continue };
                inside.set_nodelay(true).unwrap();
                outside.set_nodelay(true).unwrap();
                proxy::join(inside, outside, Duration::ZERO);
            }
        });
        relay
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        // This makes `accept` fail, which ends the thread.
        let _ = SockRef::from(&self.0).shutdown(Shutdown::Both);
    }
}
