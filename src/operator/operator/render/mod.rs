//! The Kubernetes objects of a group, as JSON.
//!
//! Rendering reads no clock and no random numbers: the same inputs always give the same objects. An object
//! contains only the fields that the operator sets, so that fields of others survive each apply.

pub(super) mod backups;
pub(super) mod cluster;
pub(super) mod directives;
pub(super) mod effective;
pub(super) mod fleet;
pub(super) mod follower;
pub(super) mod forwarder;
mod lease;
mod merge;
mod monitoring;
mod network;
pub(super) mod outside;
mod pods;
pub(super) mod resources;
mod restore;
mod secrets;
mod server;
mod store;
pub(super) mod strict;
pub(super) mod tasks;

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

pub(super) use self::lease::{first_lease, lease_name};
pub(super) use self::network::milliseconds;
pub(super) use self::pods::{
    ADOPTED, DISPOSABLE, INSTANCES, SERVER_IMAGE, SOURCE, TEMPLATE, TRUSTED, WRITER, is_resize,
};
pub(super) use self::restore::{Origin, RESTORE};
pub(super) use self::secrets::{
    BACKUP, BACKUP_USER, FORWARDER_USER, FleetLogin, IDENTITY, OPERATOR, OPERATOR_USER, PUBLISHER_USER,
    Password, Passwords, REPORT, SOURCE_CA, needed_replicas, password_hash, publisher_password, record_keys,
    text, user_secret,
};
pub(super) use self::server::{
    APPENDONLY, AUTH_CLIENTS, DISKLESS_LOAD, MAX_LAG, MAXMEMORY, MIN_REPLICAS, backlog, maxmemory, mistake,
    recorded, reset_by_restart, settings,
};
pub(super) use self::store::{AUTHORITY, PRIVATE_KEY};
use super::settings::Settings;
use super::types::{API_GROUP, KIND, RedisGroup, VERSION};
use crate::protocol::hex::hex;

/// The label of each object of a group, with the group's name. It also selects the Pods.
pub(crate) const GROUP_LABEL: &str = "vedette.dev/redisgroup";
/// The label of each object that the operator created, and its value.
pub(super) const MANAGED_BY: (&str, &str) = ("app.kubernetes.io/managed-by", MANAGER);
/// The field manager of the operator's applies.
pub(super) const MANAGER: &str = "vedette-operator";
/// The annotation with the digest of what was applied last.
pub(super) const APPLIED: &str = "vedette.dev/applied";

/// What rendering needs besides the RedisGroup.
#[derive(Clone, Debug, Default)]
pub(super) struct Inputs<'a> {
    /// What the operator is configured with.
    pub(super) settings: Settings,
    /// The server's image in the StatefulSet of `spec.source`, until that is replaced.
    pub(super) source_image: Option<&'a str>,
    /// All passwords.
    pub(super) passwords: Passwords,
    /// The claims that keep the passwords and the ConfigMap in existence, as owner references.
    pub(super) claims: Vec<Value>,
    /// Directives that keep this value in the file for now, or stay out of it.
    pub(super) held: BTreeMap<&'static str, Option<String>>,
    /// Settings that the running instances can only change by a restart.
    pub(super) needs_restart: BTreeMap<String, String>,
    /// The ConfigMap as it exists. It records the Pod template, which is kept as long as the user changes nothing
    /// that concerns it.
    pub(super) record: Option<&'a Value>,
    /// The size of the volumes that the StatefulSet has, if it exists. It can't be changed by an apply.
    pub(super) volume_size: Option<Value>,
    /// The CA certificates of the instances. `None` without TLS.
    pub(super) authority: Option<&'a str>,
    /// The last certificate that all instances had loaded, and its private key. `None` without TLS.
    pub(super) identity: Option<&'a str>,
    /// Whether the vedettes must wait for the volume of the last primary.
    pub(super) awaits_last_primary: bool,
    /// The number of instances that the StatefulSet is to have.
    pub(super) replicas: i32,
    /// What the ConfigMap records about the first data.
    pub(super) progress: Option<String>,
    /// Where the first Pod gets its data, until it is the primary.
    pub(super) origin: Option<Origin<'a>>,
    /// The group whose follower has mounted the claim of that origin.
    pub(super) claim_user: Option<&'a str>,
    /// Whether the operator links the instances to `spec.source.address`.
    pub(super) is_moving: bool,
    /// Whether the fleet must leave those instances unchanged.
    pub(super) awaits_cutover: bool,
    /// The CA certificates of that server.
    pub(super) source_authority: Option<String>,
    /// The number of replicas for strict mode that the vedettes are asked for. 0 is off.
    pub(super) strict_replicas: u32,
    /// The DNS name of the forwarders, for the Secrets of applications.
    pub(super) forwarder_host: Option<String>,
    /// Whether no further instance may be evicted.
    pub(super) forbids_evictions: bool,
    /// Which may be evicted otherwise.
    pub(super) budget: Budget,
    /// Further annotations of the ConfigMap.
    pub(super) records: BTreeMap<&'static str, String>,
}

/// Which evictions a PodDisruptionBudget allows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Budget {
    #[default]
    OneAtATime,
    /// One ready instance must stay.
    KeepsOne,
    /// Until one is ready, those that run must stay.
    KeepsUnready,
    /// All ready instances must stay.
    KeepsAll,
}

/// An object that is to exist.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Wanted {
    /// What is applied.
    pub(super) object: Value,
    /// Some objects have fields that the operator sets only once. They are created with this content first.
    pub(super) first: Option<Value>,
}

impl Wanted {
    fn applied(object: Value) -> Self {
        Self { object: with_digest(object), first: None }
    }

    fn created(first: Value, object: Value) -> Self {
        Self { object: with_digest(object), first: Some(first) }
    }
}

/// The certificate that cert-manager issues, if the group names an issuer.
pub(super) fn certificate(group: &RedisGroup, settings: &Settings) -> Option<Wanted> {
    let issuer = group.spec.tls.as_ref()?.issuer.as_ref()?;
    let (name, namespace) = (group.name(), group.namespace());
    let domain = &settings.cluster_domain;
    let ends = [
        String::new(),
        format!(".{namespace}"),
        format!(".{namespace}.svc"),
        format!(".{namespace}.svc.{domain}"),
    ];
    let services = ["", "-replicas"]
        .into_iter()
        .chain(group.spec.forwarder_with_pods().map(|_| forwarder::SUFFIX))
        .flat_map(|suffix| ends.iter().map(move |end| format!("{name}{suffix}{end}")));
    let pods = ends[2..].iter().map(|end| format!("*.{name}-pods{end}"));
    let spec = json!({
        "secretName": group.tls_secret(),
        "issuerRef": {"group": "cert-manager.io", "kind": issuer.kind, "name": issuer.name},
        "dnsNames": services.chain(pods).collect::<Vec<_>>(),
        // A replica presents it to the primary.
        "usages": ["server auth", "client auth"],
    });
    Some(Wanted::applied(object(group, "cert-manager.io/v1", "Certificate", "-tls", json!({"spec": spec}))))
}

/// The objects that a group has once, in the order in which they are created.
pub(super) fn objects(group: &RedisGroup, inputs: &Inputs<'_>) -> Vec<Wanted> {
    let (_, record) = pods::template(group, inputs);
    let config = json!({
        "metadata": {"annotations": record, "ownerReferences": lasting_owners(group, inputs)},
        "data": {server::FILE: server::config(&group.spec, &inputs.held)},
    });
    // The Secrets with the passwords come before the one with their hashes.
    let users = group.spec.users.iter().zip(&inputs.passwords.users);
    let mut objects: Vec<Wanted> =
        users.map(|(user, password)| secrets::user(group, inputs, &user.name, &password.current)).collect();
    objects.extend([
        secrets::binding(group, inputs),
        secrets::users(group, inputs),
        Wanted::applied(object(group, "v1", "ConfigMap", "", config)),
    ]);
    if group.is_cluster() {
        objects.push(network::cluster_service(group));
    } else {
        objects.extend([network::primary_service(group, inputs), network::replica_service(group)]);
    }
    objects.extend([network::pod_service(group), network::policy(group, &inputs.settings.namespace)]);
    objects.extend(certificate(group, &inputs.settings));
    objects
}

/// The StatefulSet of a group or of a shard, after its PodDisruptionBudget.
pub(super) fn set_objects(group: &RedisGroup, inputs: &Inputs<'_>) -> [Wanted; 2] {
    let (mut template, _) = pods::template(group, inputs);
    if let Some(origin) = &inputs.origin {
        template = restore::template(group, inputs, origin, &template);
    }
    if let Some((number, _)) = &group.shard {
        cluster::name_shard(&mut template, *number);
    }
    [network::disruption_budget(group, inputs), pods::stateful_set(group, inputs, &template)]
}

/// An object of a group. `suffix` follows the group's name.
fn object(group: &RedisGroup, api_version: &str, kind: &str, suffix: &str, body: Value) -> Value {
    let metadata = json!({
        "name": format!("{}{suffix}", group.name()),
        "namespace": group.namespace(),
        "labels": labels(group),
        "ownerReferences": [owner(group, true)],
    });
    let mut object = json!({"apiVersion": api_version, "kind": kind, "metadata": metadata});
    merge::merge(&mut object, &body);
    object
}

fn labels(group: &RedisGroup) -> Value {
    json!({
        "app.kubernetes.io/name": "redis",
        "app.kubernetes.io/instance": group.name(),
        (MANAGED_BY.0): MANAGED_BY.1,
        (GROUP_LABEL): group.name(),
    })
}

/// The labels that select the Pods and claims of a group, or of a shard.
pub(super) fn selector(group: &RedisGroup) -> Value {
    match (&group.adopted, &group.shard) {
        (Some(adopted), _) => json!(adopted.selector),
        (None, Some((number, _))) => {
            json!({(GROUP_LABEL): group.name(), (cluster::SHARD_LABEL): number.to_string()})
        }
        (None, None) => json!({(GROUP_LABEL): group.name()}),
    }
}

/// The owners of an object that a later group of this name needs in order to use the volumes.
fn lasting_owners(group: &RedisGroup, inputs: &Inputs<'_>) -> Vec<Value> {
    [owner(group, true)].into_iter().chain(inputs.claims.iter().cloned()).collect()
}

/// Removes the ids of the user and the group from the spec of a Pod, if the Kubernetes cluster assigns them.
fn leave_ids_open(spec: &mut Value, settings: &Settings) {
    if settings.has_assigned_ids {
        merge::merge(
            spec,
            &json!({"securityContext": {"runAsUser": null, "runAsGroup": null, "fsGroup": null}}),
        );
    }
}

/// The garbage collector deletes an object when all its owners are deleted.
pub(super) fn owner(group: &RedisGroup, controller: bool) -> Value {
    let mut owner = json!({
        "apiVersion": format!("{API_GROUP}/{VERSION}"),
        "kind": KIND,
        "name": group.name(),
        "uid": group.uid(),
    });
    if controller {
        owner["controller"] = true.into();
    }
    owner
}

/// Adds the annotation [`APPLIED`], from which the next reconcile detects whether the object is up to date.
fn with_digest(mut object: Value) -> Value {
    let digest = digest(&object);
    merge::merge(&mut object, &json!({"metadata": {"annotations": {(APPLIED): digest}}}));
    object
}

/// The first 16 hex digits of the SHA-256 of a JSON text.
pub(super) fn digest(value: &Value) -> String {
    hex(&Sha256::digest(value.to_string().as_bytes())[..8])
}

/// The `data` of a Secret.
fn secret_data<T: Into<String>>(entries: impl IntoIterator<Item = (T, T)>) -> Value {
    let encode = |text: String| BASE64_STANDARD.encode(text);
    entries.into_iter().map(|(key, text)| (key.into(), encode(text.into()))).collect()
}

#[cfg(test)]
mod tests;
