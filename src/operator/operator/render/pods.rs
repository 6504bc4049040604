//! The StatefulSet and its Pod template.

use serde_json::{Value, json};

use super::store::named;
use super::{
    GROUP_LABEL, Inputs, Wanted, cluster, digest, directives, leave_ids_open, merge, object, resources,
    selector, server,
};
use crate::operator::settings::Settings;
use crate::operator::types::{Delete, GroupSpec, RedisGroup, Spread};
use crate::types::hang;

/// The annotation of the ConfigMap with the Pod template as it was rendered.
pub(in crate::operator) const TEMPLATE: &str = "vedette.dev/template";
/// The annotation with the names of the directives that the operator has set on the instances.
pub(super) const SETTINGS: &str = "vedette.dev/settings";
/// The annotation with a digest of the settings for which the instances were restarted last.
const RESTART_FOR: &str = "vedette.dev/restart-for";
/// The annotation with the server's image for a spec without one. It is chosen once.
pub(in crate::operator) const SERVER_IMAGE: &str = "vedette.dev/server-image";
/// The annotation with the digest of the fields that the template was rendered for.
const TEMPLATE_FOR: &str = "vedette.dev/template-for";
/// Time limit for the preStop hook, in seconds: the primary waits for a replica that synchronizes. All other
/// Pods end at once.
const GRACE_SECONDS: u32 = 600;
/// How long the preStop hook waits at most, in seconds.
pub(super) const LEAVE_SECONDS: u32 = GRACE_SECONDS - 20;
/// The annotation of the ConfigMap with what was taken over from `spec.source`.
pub(in crate::operator) const ADOPTED: &str = "vedette.dev/adopted";
/// The annotation of the ConfigMap that says how far the data of `spec.source` are.
pub(in crate::operator) const SOURCE: &str = "vedette.dev/source";
/// The annotation of the ConfigMap with the CA certificates that are trusted.
pub(in crate::operator) const TRUSTED: &str = "vedette.dev/trusted";
/// The annotation of the ConfigMap with the number of instances that the group last ran with.
pub(in crate::operator) const INSTANCES: &str = "vedette.dev/instances";
/// The annotation of the ConfigMap with the namespace and the name of the Lease of the operator that wrote it.
pub(in crate::operator) const WRITER: &str = "vedette.dev/operator";
/// The annotation of a Pod with the emptyDirs that the Cluster Autoscaler may delete, and its value. The
/// PodDisruptionBudget protects the data.
pub(in crate::operator) const DISPOSABLE: (&str, &str) = (
    "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes",
    "data,vedette,vedette-scratch,vedette-socket",
);
/// User and group of the official images.
const USER: u32 = 999;
/// Where the probes and the preStop hook reach the server. With TLS they would fail after a change of the CA, until the
/// operator lets the server load the new files.
pub(super) const SOCKET: &str = "/vedette-socket/redis.sock";

/// The StatefulSet. The operator itself replaces its Pods, so the StatefulSet does so only when one is
/// deleted.
pub(super) fn stateful_set(group: &RedisGroup, inputs: &Inputs<'_>, template: &Value) -> Wanted {
    let mut spec = json!({
        "serviceName": format!("{}-pods", group.name()),
        "replicas": inputs.replicas,
        // All Pods start at once. Otherwise, after an outage, one that can't start would block the others.
        "podManagementPolicy": "Parallel",
        "updateStrategy": {"type": "OnDelete"},
        "selector": {"matchLabels": selector(group)},
        "template": template,
    });
    if let Some(storage) = &group.spec.storage {
        let size = inputs.volume_size.clone().unwrap_or_else(|| json!(storage.size));
        let mut claim = json!({
            "accessModes": ["ReadWriteOnce"],
            "resources": {"requests": {"storage": size}},
        });
        if let Some(class) = &storage.storage_class_name {
            claim["storageClassName"] = class.as_str().into();
        }
        let metadata = json!({"name": data_volume(group), "labels": selector(group)});
        spec["volumeClaimTemplates"] = json!([{"metadata": metadata, "spec": claim}]);
        let deleted = match storage.on_delete {
            Delete::Retain => "Retain",
            Delete::Delete => "Delete",
        };
        spec["persistentVolumeClaimRetentionPolicy"] =
            json!({"whenDeleted": deleted, "whenScaled": "Retain"});
    }
    let body = json!({"metadata": {"name": group.set_name()}, "spec": spec});
    Wanted::applied(object(group, "apps/v1", "StatefulSet", "", body))
}

/// The name of the volume with the data.
fn data_volume(group: &RedisGroup) -> &str {
    let claim = group.adopted.as_ref().and_then(|adopted| adopted.claim.as_ref());
    claim.map_or("data", |(name, _)| name)
}

/// The labels of the Pods. Pods of a StatefulSet that was taken over keep their old labels too, because the user's
/// own Services may select them.
fn pod_labels(group: &RedisGroup) -> Value {
    let mut labels = super::labels(group);
    if let Some(adopted) = &group.adopted {
        let kept = adopted.labels.iter().filter(|(name, _)| *name != super::MANAGED_BY.0);
        kept.chain(&adopted.selector).for_each(|(name, value)| labels[name] = value.as_str().into());
    }
    labels
}

/// The Pod template, and annotations of the ConfigMap that record it.
///
/// The template stays as it was rendered first until the user changes a field that concerns it. So a new
/// version of the operator, with other defaults, restarts no instance. A change of the size alone keeps the rest of
/// the template, so that the Pods of an earlier version can be resized in place.
pub(super) fn template(group: &RedisGroup, inputs: &Inputs<'_>) -> (Value, Value) {
    let annotation = |name| {
        inputs.record.and_then(|record| record["metadata"]["annotations"].get(name)).and_then(Value::as_str)
    };
    let settings = super::settings(&group.spec);
    let known = annotation(RESTART_FOR).unwrap_or_default();
    // Only a restart gives a directive its default again.
    let removed = annotation(SETTINGS).unwrap_or_default().split_whitespace();
    let removed: Vec<&str> = removed.filter(|name| !settings.contains_key(*name)).collect();
    // CONFIG GET doesn't know these directives, so they are compared with the file.
    let mut needs_restart = inputs.needs_restart.clone();
    let mut has_changed = false;
    for name in directives::AT_START {
        let value = group.spec.config.get(name);
        let lines = value.map(|value| directives::lines(name, value)).unwrap_or_default();
        has_changed |= inputs.record.is_some_and(|record| server::values(record, name).ne(&lines));
        needs_restart.extend(value.map(|value| (name.to_owned(), value.clone())));
    }
    let restart_for = if !inputs.needs_restart.is_empty() {
        digest(&json!(needs_restart))
    } else if has_changed {
        digest(&json!([known, needs_restart]))
    } else if !removed.is_empty() {
        digest(&json!([known, removed]))
    } else {
        known.to_owned()
    };
    let digest_for = |spec: &GroupSpec| {
        let mut concerning = vec![concerning_pods(spec), json!(restart_for)];
        concerning.extend(group.adopted.iter().map(|adopted| json!(adopted)));
        concerning.extend(group.is_cluster().then(|| json!("cluster")));
        digest(&json!(concerning))
    };
    let wanted = digest_for(&group.spec);
    let needs_only_size = |kept: &Value, known: &str| {
        let old = resources::read(&named(&kept["spec"]["containers"], "redis")["resources"]);
        resources::differ_only_in_size(&old, &group.spec.resources)
            && digest_for(&GroupSpec { resources: old, ..group.spec.clone() }) == known
    };
    let server_image =
        inputs.source_image.or(annotation(SERVER_IMAGE)).unwrap_or(&inputs.settings.server_image);
    let kept = annotation(TEMPLATE).and_then(|text| serde_json::from_str::<Value>(text).ok());
    let kept = kept.filter(|_| annotation(SERVER_IMAGE) == Some(server_image));
    let template = match (kept, annotation(TEMPLATE_FOR)) {
        (Some(kept), Some(known)) if known == wanted => kept,
        (Some(kept), Some(known)) if needs_only_size(&kept, known) => with_size(kept, &group.spec),
        _ => {
            let image = group.spec.image.as_deref().unwrap_or(server_image);
            render(group, &inputs.settings, image, &restart_for)
        }
    };
    let mut annotations = json!({
        (TEMPLATE): template.to_string(),
        (TEMPLATE_FOR): wanted,
        (WRITER): format!("{}/{}", inputs.settings.namespace, inputs.settings.lease),
        (SERVER_IMAGE): server_image,
        (SETTINGS): server::reset_by_restart(&group.spec).join(" "),
        (RESTART_FOR): restart_for,
    });
    let running = (inputs.replicas > 0).then(|| inputs.replicas.to_string());
    if let Some(count) = running.as_deref().or(annotation(INSTANCES)).filter(|_| group.spec.storage.is_some())
    {
        annotations[INSTANCES] = count.into();
    }
    if let Some(adopted) = &group.adopted {
        annotations[ADOPTED] = json!(adopted).to_string().into();
    }
    if let Some(progress) = &inputs.progress {
        annotations[SOURCE] = progress.as_str().into();
    }
    if let Some(authority) = inputs.authority {
        annotations[TRUSTED] = authority.into();
    }
    for (name, text) in &inputs.records {
        annotations[name] = text.as_str().into();
    }
    (template, annotations)
}

/// Gives the server of a template the resources of the spec. Those in `spec.template` take precedence.
fn with_size(mut template: Value, spec: &GroupSpec) -> Value {
    let own =
        spec.template.as_ref().and_then(|own| named(&own["spec"]["containers"], "redis").get("resources"));
    for resources in [&Value::Null, &json!(spec.resources)].into_iter().chain(own) {
        merge::merge(
            &mut template,
            &json!({"spec": {"containers": [{"name": "redis", "resources": resources}]}}),
        );
    }
    template
}

/// Whether running Pods can get all that an edit changes in them.
pub(in crate::operator) fn is_resize(old: &GroupSpec, new: &GroupSpec) -> bool {
    let resized = GroupSpec { resources: new.resources.clone(), ..old.clone() };
    resources::fit_in_place(&old.resources, &new.resources)
        && concerning_pods(&resized) == concerning_pods(new)
}

/// The fields of the spec that a Pod depends on.
fn concerning_pods(spec: &GroupSpec) -> Value {
    json!([spec.image, spec.image_pull_secrets, spec.resources, spec.placement, spec.template, spec.tls])
}

/// The options by which a command of vedette reaches the server of its Pod.
pub(super) const OWN_SERVER: [&str; 6] =
    ["--node-socket", SOCKET, "--user", "vedette", "--pass-file", "/auth/vedette"];

/// A command of vedette that asks the instance and the fleet.
fn agent<'a>(words: &[&'a str]) -> Vec<&'a str> {
    [&["/vedette/vedette"], words, &OWN_SERVER, &["--vedettes", "vedette:26379"]].concat()
}

/// The security context of each container.
pub(super) fn limited() -> Value {
    json!({"allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]}})
}

fn render(group: &RedisGroup, settings: &Settings, image: &str, restart_for: &str) -> Value {
    let name = group.name();
    let limited = limited();
    let within = LEAVE_SECONDS.to_string();
    let leave = agent(&["leave", name, "--within", &within, "--log", "/proc/1/fd/1"]);
    let ports = group.spec.ports().into_iter();
    let ports: Vec<Value> = ports.map(|(name, port)| json!({"name": name, "containerPort": port})).collect();
    let mut volumes = json!([
        {"name": "config", "configMap": {"name": name}},
        // 0440
        {"name": "auth", "secret": {"secretName": format!("{name}-users"), "defaultMode": 288}},
        {"name": "vedette", "emptyDir": {}},
        {"name": "vedette-socket", "emptyDir": {}},
    ]);
    if group.spec.storage.is_none()
        && let Some(volumes) = volumes.as_array_mut()
    {
        // For the snapshot that a replica receives.
        volumes.push(json!({"name": data_volume(group), "emptyDir": {}}));
    }
    let mut template = json!({
        "metadata": {
            "labels": pod_labels(group),
            "annotations": {(RESTART_FOR): restart_for, (DISPOSABLE.0): DISPOSABLE.1},
        },
        "spec": {
            "automountServiceAccountToken": false,
            "terminationGracePeriodSeconds": GRACE_SECONDS,
            "securityContext": {
                "runAsNonRoot": true,
                "runAsUser": USER,
                "runAsGroup": USER,
                "fsGroup": USER,
                "fsGroupChangePolicy": "OnRootMismatch",
                "seccompProfile": {"type": "RuntimeDefault"},
            },
            "initContainers": [{
                "name": "boot",
                "image": settings.vedette_image,
                "imagePullPolicy": "IfNotPresent",
                "args": ["boot", "--into", "/vedette"],
                "resources": {"requests": {"cpu": "10m", "memory": "16Mi"}, "limits": {"memory": "64Mi"}},
                "securityContext": limited,
                "volumeMounts": [{"name": "vedette", "mountPath": "/vedette"}],
            }],
            "containers": [{
                "name": "redis",
                "image": image,
                "imagePullPolicy": "IfNotPresent",
                // At each start the server is a replica without a primary, until the fleet assigns its role.
                "command": ["/vedette/vedette", "boot", "exec", "redis-server", "/config/redis.conf", "--unixsocket", SOCKET],
                "ports": ports,
                "env": [{"name": hang::PORT_VARIABLE, "value": hang::PORT.to_string()}],
                // The status of the group then knows why the server has exited.
                "terminationMessagePolicy": "FallbackToLogsOnError",
                "lifecycle": {"preStop": {"exec": {"command": leave}}},
                // Until the first success, the kubelet asks each second. It must never give up, because a replica may
                // receive its data for hours.
                "startupProbe": {
                    "exec": {"command": agent(&["ready", name])},
                    "periodSeconds": 1,
                    "timeoutSeconds": 5,
                    "failureThreshold": i32::MAX,
                },
                "readinessProbe": {
                    "exec": {"command": agent(&["ready", name])},
                    "periodSeconds": 3,
                    "timeoutSeconds": 5,
                    "failureThreshold": 2,
                },
                "resources": group.spec.resources,
                "securityContext": limited,
                "volumeMounts": [
                    {"name": "config", "mountPath": "/config", "readOnly": true},
                    {"name": "auth", "mountPath": "/auth", "readOnly": true},
                    {"name": data_volume(group), "mountPath": "/data"},
                    {"name": "vedette", "mountPath": "/vedette", "readOnly": true},
                    {"name": "vedette-socket", "mountPath": "/vedette-socket"},
                ],
            }],
            "volumes": volumes,
        },
    });
    for (field, id) in group.adopted.iter().flat_map(|adopted| &adopted.ids) {
        template["spec"]["securityContext"][field] = (*id).into();
    }
    leave_ids_open(&mut template["spec"], settings);
    let mut more = json!({"spec": {}});
    // A ResourceQuota for CPU limits needs one in each container. Of an init container only the excess counts.
    // The amounts are fixed because it can't be resized, and equal so that the Pod can have the class Guaranteed.
    if group.spec.resources.limits.contains_key("cpu") {
        let fixed = json!({"cpu": "100m", "memory": "64Mi"});
        more["spec"]["initContainers"] =
            json!([{"name": "boot", "resources": {"requests": fixed, "limits": fixed}}]);
    }
    if let Some(secret) = group.tls_secret() {
        let secret = json!({"secretName": secret, "defaultMode": 288});
        let mount = json!({"name": "tls", "mountPath": "/tls", "readOnly": true});
        more["spec"]["volumes"] = json!([{"name": "tls", "secret": secret}]);
        more["spec"]["containers"] = json!([{"name": "redis", "volumeMounts": [mount]}]);
    }
    let apart = if group.is_cluster() { cluster::of_any_shard(group) } else { selector(group) };
    if let Some(affinity) = anti_affinity(group, &apart) {
        more["spec"]["affinity"] = affinity;
    }
    if !group.spec.image_pull_secrets.is_empty() {
        more["spec"]["imagePullSecrets"] = json!(group.spec.image_pull_secrets);
    }
    merge::merge(&mut template, &more);
    if group.is_cluster() {
        merge::merge(&mut template, &cluster::pod(group));
    }
    if let Some(own) = &group.spec.template {
        merge::merge(&mut template, own);
    }
    template
}

/// Spreads the Pods with the labels `apart` over nodes and zones.
pub(super) fn anti_affinity(group: &RedisGroup, apart: &Value) -> Option<Value> {
    let placement = group.spec.placement;
    let (mut required, mut preferred) = (Vec::new(), Vec::new());
    for (spread, key) in
        [(placement.nodes, "kubernetes.io/hostname"), (placement.zones, "topology.kubernetes.io/zone")]
    {
        let term = json!({"topologyKey": key, "labelSelector": {"matchLabels": apart}});
        match spread {
            Spread::Required => required.push(term),
            Spread::Preferred => preferred.push(json!({"weight": 100, "podAffinityTerm": term})),
            Spread::Any => {}
        }
        if group.is_cluster() && spread != Spread::Any {
            // The shards share the zones and nodes evenly. The scheduler adds this weight for each Pod, so the sum for
            // all shards must stay below that for one instance of the same shard.
            let weight = (60 / group.wanted_shards().max(1)).clamp(1, 10);
            let term =
                json!({"topologyKey": key, "labelSelector": {"matchLabels": {(GROUP_LABEL): group.name()}}});
            preferred.push(json!({"weight": weight, "podAffinityTerm": term}));
        }
    }
    let mut rules = json!({});
    if !required.is_empty() {
        rules["requiredDuringSchedulingIgnoredDuringExecution"] = required.into();
    }
    if !preferred.is_empty() {
        rules["preferredDuringSchedulingIgnoredDuringExecution"] = preferred.into();
    }
    (rules != json!({})).then(|| json!({"podAntiAffinity": rules}))
}
