//! How clients reach the instances, and how many may be unavailable.

use serde_json::{Value, json};

use super::secrets::forwarder_passwords;
use super::{
    Budget, GROUP_LABEL, IDENTITY, Inputs, Wanted, fleet, forwarder, merge, object, selector, strict,
};
use crate::kubernetes::logins::{OWN_PASSWORD, REPORTER, fingerprint};
use crate::operator::types::{BUS_PORT, PLAIN_PORT, RedisGroup, ServiceType, TLS_PORT};
use crate::types::hang;
use crate::types::objects::{AWAIT_PRIMARY, FALL_BACK, TLS_CA, TLS_CLIENT_FILE};

const MARKS: &str = "vedette.dev/marks";

/// The Service that leads to the primary. The fleet adds the primary's Pod to its selector, and server-side apply
/// treats a selector as one value. So the operator sets the selector only at creation.
pub(super) fn primary_service(group: &RedisGroup, inputs: &Inputs<'_>) -> Wanted {
    let failover = &group.spec.failover;
    let mut service = service(group, "", json!({"type": group.spec.service.kind}));
    merge::merge(&mut service, &json!({"metadata": {"annotations": group.spec.service.annotations}}));
    merge::merge(
        &mut service,
        &json!({"metadata": {
            "labels": {"vedette.dev/group": group.name()},
            "annotations": {
                "vedette.dev/auth-user": "vedette",
                "vedette.dev/replica-service": format!("{}-replicas", group.name()),
                "vedette.dev/down-after-milliseconds": milliseconds(&failover.down_after).to_string(),
                "vedette.dev/fast-down-after-milliseconds": milliseconds(&failover.fast_down_after).to_string(),
            },
        }}),
    );
    if group.spec.storage.is_some() {
        // The primary's volume has the data, and an empty successor would overwrite it. So only a person decides that.
        service["metadata"]["annotations"]["vedette.dev/empty-replica-wait-milliseconds"] =
            u32::MAX.to_string().into();
        // They show which volume is ahead after a restart.
        if !group.spec.service.annotations.contains_key(MARKS) {
            service["metadata"]["annotations"][MARKS] = "yes".into();
        }
    }
    if inputs.strict_replicas > 0 {
        service["metadata"]["annotations"][strict::WANTED] = inputs.strict_replicas.to_string().into();
    }
    if let Some(waits) = failover.strict_wait {
        service["metadata"]["annotations"]["vedette.dev/strict-wait"] =
            if waits { "yes" } else { "no" }.into();
    }
    if inputs.awaits_last_primary {
        service["metadata"]["annotations"][AWAIT_PRIMARY] = "yes".into();
    }
    if group.source_set().is_some() || group.data_source().is_some_and(|source| source.address.is_some()) {
        let observe = if group.may_change() && !inputs.awaits_cutover { "no" } else { "yes" };
        service["metadata"]["annotations"]["vedette.dev/observe"] = observe.into();
    }
    if let Some(authority) = inputs.authority.filter(|_| group.spec.is_encrypted()) {
        service["metadata"]["annotations"][TLS_CA] = authority.into();
    }
    if group.spec.requires_client_certificates() {
        service["metadata"]["annotations"][TLS_CLIENT_FILE] =
            format!("{}/{IDENTITY}", fleet::client_dir(group)).into();
    }
    let mut first = service.clone();
    merge::merge(&mut first, &json!({"spec": {"selector": selector(group)}}));
    // An apply can't remove what was created under another field manager.
    if let Some(annotations) = first["metadata"]["annotations"].as_object_mut() {
        annotations.retain(|name, _| name == "vedette.dev/observe");
    }
    // These are labels, because a member reads each annotation as a directive.
    let labels = &mut service["metadata"]["labels"];
    labels[REPORTER] = fingerprint(inputs.passwords.report().as_bytes()).into();
    if inputs.passwords.fleet.is_own {
        labels[OWN_PASSWORD] = "yes".into();
    }
    if group.spec.forwarder.is_some() {
        let [_, for_fleet] = forwarder_passwords(&inputs.passwords.operator);
        labels[forwarder::LOGIN] = fingerprint(for_fleet.as_bytes()).into();
    }
    Wanted::created(first, service)
}

/// The Service of a Redis Cluster. It leads to all ready instances, and each of them gives a client the others' addresses.
pub(super) fn cluster_service(group: &RedisGroup) -> Wanted {
    let mut service =
        service(group, "", json!({"type": group.spec.service.kind, "selector": selector(group)}));
    merge::merge(&mut service, &json!({"metadata": {"annotations": group.spec.service.annotations}}));
    Wanted::applied(service)
}

/// The Service that leads to the replicas. The fleet writes its endpoints.
pub(super) fn replica_service(group: &RedisGroup) -> Wanted {
    let own = group.spec.service.replicas.clone().unwrap_or_default();
    let mut service = service(group, "-replicas", json!({"type": own.kind}));
    merge::merge(&mut service, &json!({"metadata": {"annotations": own.annotations}}));
    service["metadata"]["annotations"][FALL_BACK] = "yes".into();
    Wanted::applied(service)
}

/// The DNS names of the Pods.
pub(super) fn pod_service(group: &RedisGroup) -> Wanted {
    let spec = json!({"clusterIP": "None", "publishNotReadyAddresses": true, "selector": selector(group)});
    Wanted::applied(service(group, "-pods", spec))
}

/// The ports of each Service.
pub(super) fn ports(group: &RedisGroup) -> Vec<Value> {
    // The vedettes use the first port. Its number never changes, so that clients needn't change it either.
    let mut ports = vec![json!({"name": "redis", "port": PLAIN_PORT, "targetPort": group.spec.port()})];
    if group.spec.tls.is_some() {
        ports.push(json!({"name": "redis-tls", "port": TLS_PORT, "targetPort": TLS_PORT}));
    }
    ports
}

pub(super) fn service(group: &RedisGroup, suffix: &str, spec: Value) -> Value {
    // Those of a load balancer name its address or its DNS name, which only one Service can have.
    let is_shared = group.spec.service.kind == ServiceType::ClusterIp;
    let annotations = if is_shared { json!(group.spec.service.annotations) } else { json!({}) };
    let mut service = object(
        group,
        "v1",
        "Service",
        suffix,
        json!({
            "metadata": {"annotations": annotations},
            "spec": {
                "ipFamilyPolicy": "PreferDualStack",
                "ports": ports(group),
            },
        }),
    );
    merge::merge(&mut service, &json!({"spec": spec}));
    service
}

/// Evictions take at most one instance at a time. Those that aren't ready block a drain only if none is.
pub(super) fn disruption_budget(group: &RedisGroup, inputs: &Inputs<'_>) -> Wanted {
    let (limit, count, unready) = match (inputs.budget, inputs.forbids_evictions) {
        (Budget::KeepsUnready, _) => ("maxUnavailable", 0, "IfHealthyBudget"),
        (Budget::KeepsAll, _) | (_, true) => ("maxUnavailable", 0, "AlwaysAllow"),
        (Budget::KeepsOne, false) => ("minAvailable", 1, "AlwaysAllow"),
        (Budget::OneAtATime, false) => ("maxUnavailable", 1, "AlwaysAllow"),
    };
    let spec = json!({
        (limit): count,
        "unhealthyPodEvictionPolicy": unready,
        "selector": {"matchLabels": selector(group)},
    });
    let suffix = group.shard.as_ref().map(|(number, _)| format!("-{number}")).unwrap_or_default();
    Wanted::applied(object(group, "policy/v1", "PodDisruptionBudget", &suffix, json!({"spec": spec})))
}

/// Pods of the namespace and the operator may connect. Any client may connect if the Service is reachable from
/// outside.
pub(super) fn client_rule(group: &RedisGroup, operator_namespace: &str) -> Value {
    let ports = group.spec.ports().into_iter();
    let ports: Vec<Value> = ports.map(|(_, port)| json!({"port": port, "protocol": "TCP"})).collect();
    let replicas = group.spec.service.replicas.as_ref().map(|own| own.kind).unwrap_or_default();
    let mut rule = json!({"ports": ports});
    if [group.spec.service.kind, replicas] == [ServiceType::ClusterIp; 2]
        && group.spec.service.per_instance.is_none()
    {
        rule["from"] = json!([{"podSelector": {}}, operator_pods(operator_namespace)]);
    }
    rule
}

/// The NetworkPolicy of the instances.
pub(super) fn policy(group: &RedisGroup, operator_namespace: &str) -> Wanted {
    let rule = client_rule(group, operator_namespace);
    // The bus has no password.
    let own = json!({"podSelector": {"matchLabels": {(GROUP_LABEL): group.name()}}});
    let bus =
        group.is_cluster().then(|| json!({"ports": [{"port": BUS_PORT, "protocol": "TCP"}], "from": [own]}));
    let probe = json!({"ports": [{"port": hang::PORT, "protocol": "TCP"}], "from": [operator_pods(operator_namespace)]});
    let rules: Vec<Value> = [rule].into_iter().chain(bus).chain([probe]).collect();
    let spec = json!({
        "podSelector": {"matchLabels": selector(group)},
        "policyTypes": ["Ingress"],
        "ingress": rules,
    });
    Wanted::applied(object(group, "networking.k8s.io/v1", "NetworkPolicy", "", json!({"spec": spec})))
}

/// The operator as a peer of a NetworkPolicy.
pub(super) fn operator_pods(namespace: &str) -> Value {
    json!({
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
        "podSelector": {"matchLabels": {"app.kubernetes.io/name": "vedette-operator"}},
    })
}

/// The milliseconds of a duration such as `5s`. The definition allows no other form.
pub(in crate::operator) fn milliseconds(text: &str) -> u64 {
    let number = text.trim_end_matches(|letter: char| letter.is_ascii_alphabetic());
    let factor = match text.strip_prefix(number) {
        Some("ms") => 1,
        Some("m") => 60_000,
        Some("h") => 3_600_000,
        Some("d") => 86_400_000,
        _ => 1000,
    };
    number.parse::<u64>().unwrap_or_default().saturating_mul(factor)
}
