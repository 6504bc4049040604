//! The Deployment that runs `vedette forward`, and the objects around it.

use serde_json::{Value, json};

use super::merge::merge;
use super::secrets::{FORWARDER_USER, forwarder_passwords};
use super::store::Task;
use super::{
    AUTHORITY, MANAGED_BY, Wanted, digest, leave_ids_open, monitoring, network, object, pods, secret_data,
};
use crate::operator::settings::Settings;
use crate::operator::types::{Forwarder, GroupSpec, RedisGroup, ServiceType, TLS_PORT};

/// The label of its Pods, with the group's name. The label of the instances would make them count as such.
pub(in crate::operator) const FORWARDER_OF: &str = "vedette.dev/forwarder-of";
/// The annotation of a Pod with the least number of replicas that confirm a write. It is missing without `confirm`.
pub(in crate::operator) const CONFIRMS: &str = "vedette.dev/confirm-replicas";
/// The label of the group's Service with the fingerprint of the forwarders' password for the fleet.
pub(super) const LOGIN: &str = "vedette.dev/forwarder-login";
/// The label of a Pod with a digest of its template.
const REVISION: &str = "vedette.dev/forwarder-revision";
/// The fields of a Pod's spec that the forwarders take from the instances.
const INHERITED: [&str; 3] = ["tolerations", "nodeSelector", "imagePullSecrets"];
/// What follows the group's name in those of the objects.
pub(super) const SUFFIX: &str = "-forwarder";
/// The same for the NetworkPolicy. It can't be the name of another group's policy.
pub(in crate::operator) const POLICY_SUFFIX: &str = ".forwarder";
/// The keys of the Secret with the passwords for the instances and for the fleet.
const PASSWORDS: [&str; 2] = ["node-password", "fleet-password"];
/// The name of a container, and the name and number of its port for probes and metrics. One process can't accept
/// clients with and without TLS, so `tls.plain` needs the second.
const CONTAINERS: [(&str, &str, u16); 2] =
    [("forwarder", "admin", 9355), ("forwarder-tls", "admin-tls", 9356)];
/// How long a forwarder accepts clients after its Pod is deleted. kube-proxy learns of that late.
const STOP_DELAY: &str = "5s";
/// User and group of vedette's image.
const USER: u32 = 65532;

/// What the objects need besides the group.
pub(in crate::operator) struct Forwarders<'a> {
    pub(in crate::operator) spec: &'a Forwarder,
    /// The Pod template of the instances.
    pub(in crate::operator) instance: &'a Value,
    /// The operator's password, from which those of the forwarders are derived.
    pub(in crate::operator) operator: &'a str,
    /// The value of [`CONFIRMS`].
    pub(in crate::operator) confirms: Option<u32>,
    pub(in crate::operator) runs: bool,
}

fn selector(group: &RedisGroup) -> Value {
    json!({"app.kubernetes.io/name": "vedette-forward", (FORWARDER_OF): group.name()})
}

/// The logins, also for sidecars. During a change of the CA, `authority` has the former one too.
pub(in crate::operator) fn secret(group: &RedisGroup, operator: &str, authority: Option<&str>) -> Wanted {
    let passwords = PASSWORDS.into_iter().zip(forwarder_passwords(operator));
    let all = passwords.chain(authority.map(|text| (AUTHORITY, text.to_owned())));
    let data = secret_data(all.map(|(key, text)| (key.to_owned(), text)));
    Wanted::applied(object(group, "v1", "Secret", SUFFIX, json!({"data": data})))
}

/// All objects but the Secret, in the order in which they are written.
pub(in crate::operator) fn objects(
    group: &RedisGroup,
    own: &Forwarders<'_>,
    settings: &Settings,
) -> [Wanted; 4] {
    let wish = own.spec.service.clone().unwrap_or_default();
    let mut service =
        network::service(group, SUFFIX, json!({"type": wish.kind, "selector": selector(group)}));
    merge(&mut service, &json!({"metadata": {"annotations": wish.annotations}}));
    let budget = json!({
        "maxUnavailable": 1,
        "unhealthyPodEvictionPolicy": "AlwaysAllow",
        "selector": {"matchLabels": selector(group)},
    });
    let deployment = json!({
        "replicas": if own.runs { own.spec.replicas } else { 0 },
        "revisionHistoryLimit": 1,
        "strategy": {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}},
        "selector": {"matchLabels": selector(group)},
        "template": template(group, own, settings),
    });
    let policy = policy(group, wish.kind, settings);
    [
        object(group, "networking.k8s.io/v1", "NetworkPolicy", POLICY_SUFFIX, json!({"spec": policy})),
        service,
        object(group, "policy/v1", "PodDisruptionBudget", SUFFIX, json!({"spec": budget})),
        object(group, "apps/v1", "Deployment", SUFFIX, json!({"spec": deployment})),
    ]
    .map(Wanted::applied)
}

/// The clients of the instances may connect, and Prometheus may read the metrics.
fn policy(group: &RedisGroup, kind: ServiceType, settings: &Settings) -> Value {
    let mut clients = network::client_rule(group, &settings.namespace);
    if kind != ServiceType::ClusterIp {
        merge(&mut clients, &json!({"from": null}));
    }
    let admin = CONTAINERS.map(|(.., port)| json!({"port": port, "protocol": "TCP"}));
    json!({
        "podSelector": {"matchLabels": selector(group)},
        "policyTypes": ["Ingress"],
        "ingress": [clients, {"ports": admin, "from": [monitoring::prometheus(settings)]}],
    })
}

/// The fields of the spec that [`template`] depends on.
pub(in crate::operator) fn concerning_pods(spec: &GroupSpec, own: &Forwarder) -> Value {
    let inherited =
        INHERITED.map(|field| spec.template.as_ref().and_then(|template| template["spec"].get(field)));
    let confirms = own.confirm.then_some(spec.failover.strict_replicas);
    let limits_cpu = own.resources.is_none() && spec.resources.limits.contains_key("cpu");
    let tls = spec.tls.as_ref().map(|tls| (&tls.secret_name, tls.plain, spec.requires_client_certificates()));
    json!([
        confirms,
        own.resources,
        own.template,
        limits_cpu,
        tls,
        spec.placement,
        spec.image_pull_secrets,
        inherited
    ])
}

/// It has nothing of the servers' image, size or directives, so that their update restarts no forwarder.
fn template(group: &RedisGroup, own: &Forwarders<'_>, settings: &Settings) -> Value {
    let mut pod = json!({
        "automountServiceAccountToken": false,
        "enableServiceLinks": false,
        "securityContext": {
            "runAsNonRoot": true,
            "runAsUser": USER,
            "runAsGroup": USER,
            "fsGroup": USER,
            "seccompProfile": {"type": "RuntimeDefault"},
        },
    });
    leave_ids_open(&mut pod, settings);
    for field in INHERITED {
        merge(&mut pod, &json!({field: own.instance["spec"][field]}));
    }
    for (port, names) in group.spec.ports().into_iter().zip(CONTAINERS) {
        merge(&mut pod, &container(group, own, settings, port, names));
    }
    // The fleet knows a connection by the password with which it was opened. So new passwords need new Pods.
    let mut annotations = json!({"vedette.dev/secrets": digest(&json!(forwarder_passwords(own.operator)))});
    merge(&mut annotations, &json!({(CONFIRMS): own.confirms.map(|number| number.to_string())}));
    let metadata = json!({"labels": {(MANAGED_BY.0): MANAGED_BY.1}, "annotations": annotations});
    let mut template = json!({"metadata": metadata, "spec": pod});
    // Only Pods of one revision avoid each other. Otherwise the old ones would push the new ones together, or block them.
    let mut labels = selector(group);
    labels[REVISION] = digest(&json!([template, own.spec.template, group.spec.placement])).into();
    merge(&mut template, &json!({"spec": {"affinity": pods::anti_affinity(group, &labels)}}));
    if let Some(more) = &own.spec.template {
        merge(&mut template, more);
    }
    merge(&mut template, &json!({"metadata": {"labels": labels}}));
    template
}

/// The part of a Pod's spec for the clients of one port.
fn container(
    group: &RedisGroup,
    own: &Forwarders<'_>,
    settings: &Settings,
    (port_name, port): (&str, u16),
    (name, admin_name, admin): (&str, &str, u16),
) -> Value {
    let mut task = Task::without_report(&["forward", group.name()]);
    task.option("listen", format!("[::]:{port}"));
    task.option("admin", format!("[::]:{admin}"));
    task.option("stop-delay", STOP_DELAY);
    // The NetworkPolicy admits only clients that reach the instances too, also if these need no password.
    task.words.push("--allow-anyone".to_owned());
    // The Service outlasts the addresses of all members, and each member names the others.
    task.option("at", "vedette:26379");
    let [for_nodes, for_fleet] = PASSWORDS;
    task.option("sentinel-user", "default");
    task.option("sentinel-pass-file", format!("/auth/{for_fleet}"));
    task.option("node-user", FORWARDER_USER);
    task.option("node-pass-file", format!("/auth/{for_nodes}"));
    let keys: Vec<&str> = PASSWORDS.into_iter().chain(group.spec.tls.as_ref().map(|_| AUTHORITY)).collect();
    task.mount_secret("auth", &group.forwarder_name(), &keys);
    if let Some(secret) = group.tls_secret().filter(|_| port == TLS_PORT) {
        use_tls(&mut task, group, &secret);
    }
    if let Some(replicas) = own.confirms {
        task.words.push("--confirm".to_owned());
        task.option("confirm-replicas", replicas);
    }
    let resources = own.spec.resources.as_ref().map_or_else(|| usual_resources(group), |own| json!(own));
    let (mut container, mut pod) = task.finish(name, &json!(settings.vedette_image), &resources);
    let get = |path: &str| json!({"path": path, "port": admin_name});
    let more = json!({
        "env": null,
        "ports": [{"name": port_name, "containerPort": port}, {"name": admin_name, "containerPort": admin}],
        // A new Pod gets clients when it has found the primary. It then stays in the Service, and they wait there in a failover.
        "startupProbe": {"httpGet": get("/ready"), "periodSeconds": 1, "timeoutSeconds": 5, "failureThreshold": i32::MAX},
        "readinessProbe": {"httpGet": get("/live"), "periodSeconds": 3, "timeoutSeconds": 5},
        "livenessProbe": {"httpGet": get("/live"), "periodSeconds": 10, "timeoutSeconds": 5, "failureThreshold": 6},
    });
    merge(&mut container, &more);
    pod["containers"] = json!([container]);
    pod
}

/// Presents the group's certificate to the clients, and to the instances if they require one.
fn use_tls(task: &mut Task, group: &RedisGroup, secret: &str) {
    const CERT: &str = "/tls/tls.crt";
    const KEY: &str = "/tls/tls.key";
    let (authority, is_required) = (format!("/auth/{AUTHORITY}"), group.spec.requires_client_certificates());
    task.mount_secret("tls", secret, &["tls.crt", "tls.key"]);
    task.option("listen-cert", CERT);
    task.option("listen-key", KEY);
    if is_required {
        task.option("listen-cacert", &authority);
    }
    if group.spec.is_encrypted() {
        task.option("tls", "node");
        task.option("cacert", &authority);
        if is_required {
            task.option("cert", CERT);
            task.option("key", KEY);
        }
    }
}

fn usual_resources(group: &RedisGroup) -> Value {
    let mut usual = json!({"requests": {"cpu": "50m", "memory": "64Mi"}, "limits": {"memory": "512Mi"}});
    // A ResourceQuota for CPU limits needs one in each container. A forwarder has one thread for its clients.
    if group.spec.resources.limits.contains_key("cpu") {
        usual["limits"]["cpu"] = "1".into();
    }
    usual
}
