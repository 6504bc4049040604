//! The Kubernetes objects of a group, as JSON.
//!
//! Rendering reads no clock and no random numbers: the same inputs always give the same objects. An object
//! contains only the fields that the operator sets, so that fields of others survive each apply.

pub(super) mod fleet;
mod lease;
mod merge;
mod network;
mod pods;
mod secrets;
mod server;

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

pub(super) use self::lease::{first_lease, lease_name};
pub(super) use self::network::milliseconds;
pub(super) use self::pods::{ADOPTED, TRUSTED};
pub(super) use self::secrets::{
    IDENTITY, OPERATOR, OPERATOR_USER, Password, Passwords, password, password_hash, record_keys, text,
    user_rules, user_secret,
};
pub(super) use self::server::{AUTH_CLIENTS, FILE as CONFIG_FILE, MAXMEMORY, maxmemory, settings};
use super::types::{API_GROUP, KIND, RedisGroup, VERSION};
use crate::protocol::hex::hex;

/// The label of each object of a group, with the group's name. It also selects the Pods.
pub(super) const GROUP_LABEL: &str = "vedette.dev/redisgroup";
/// The label of each object that the operator created, and its value.
pub(super) const MANAGED_BY: (&str, &str) = ("app.kubernetes.io/managed-by", MANAGER);
/// The field manager of the operator's applies.
pub(super) const MANAGER: &str = "vedette-operator";
/// The annotation with the digest of what was applied last.
pub(super) const APPLIED: &str = "vedette.dev/applied";

/// What rendering needs besides the RedisGroup.
#[derive(Clone, Debug)]
pub(super) struct Inputs<'a> {
    /// The image that contains vedette.
    pub(super) vedette_image: &'a str,
    /// The server's image for groups that name none.
    pub(super) server_image: &'a str,
    /// The namespace of the operator, which connects to the instances.
    pub(super) operator_namespace: &'a str,
    /// All passwords.
    pub(super) passwords: &'a Passwords,
    /// Settings that the running instances can only change by a restart.
    pub(super) needs_restart: &'a BTreeMap<String, String>,
    /// The ConfigMap as it exists. It records the Pod template, which is kept as long as the user changes nothing
    /// that concerns it.
    pub(super) record: Option<&'a Value>,
    /// The size of the volumes that the StatefulSet has, if it exists. It can't be changed by an apply.
    pub(super) volume_size: Option<&'a Value>,
    /// The CA certificates of the instances. `None` without TLS.
    pub(super) authority: Option<&'a str>,
    /// The last certificate that all instances had loaded, and its private key. `None` without TLS.
    pub(super) identity: Option<&'a str>,
    /// The number of instances that the StatefulSet is to have.
    pub(super) replicas: i32,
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
pub(super) fn certificate(group: &RedisGroup) -> Option<Wanted> {
    let issuer = group.spec.tls.as_ref()?.issuer.as_ref()?;
    let (name, namespace) = (group.name(), group.namespace());
    let services = ["", "-replicas"].iter().flat_map(|suffix| {
        ["".to_owned(), format!(".{namespace}"), format!(".{namespace}.svc")]
            .map(|end| format!("{name}{suffix}{end}"))
    });
    let pods = format!("*.{name}-pods.{namespace}.svc");
    let spec = json!({
        "secretName": group.tls_secret(),
        "issuerRef": {"group": "cert-manager.io", "kind": issuer.kind, "name": issuer.name},
        "dnsNames": services.chain([pods]).collect::<Vec<_>>(),
        // A replica presents it to the primary.
        "usages": ["server auth", "client auth"],
    });
    Some(Wanted::applied(object(group, "cert-manager.io/v1", "Certificate", "-tls", json!({"spec": spec}))))
}

/// All objects of a group, in the order in which they are created.
pub(super) fn objects(group: &RedisGroup, inputs: &Inputs<'_>) -> Vec<Wanted> {
    let (template, record) = pods::template(group, inputs);
    let config = json!({
        "metadata": {"annotations": record},
        "data": {server::FILE: server::config(&group.spec)},
    });
    // The Secrets with the passwords come before the one with their hashes.
    let users = group.spec.users.iter().zip(&inputs.passwords.users);
    let mut objects: Vec<Wanted> =
        users.map(|(user, password)| secrets::user(group, &user.name, &password.current)).collect();
    objects.extend([
        secrets::binding(group, &inputs.passwords.default_user.current),
        secrets::users(group, inputs),
        Wanted::applied(object(group, "v1", "ConfigMap", "", config)),
        network::primary_service(group, inputs.authority),
        network::replica_service(group),
        network::pod_service(group),
        network::disruption_budget(group),
        network::policy(group, inputs.operator_namespace),
        pods::stateful_set(group, inputs, &template),
    ]);
    objects.extend(certificate(group));
    objects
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

/// The labels that select the Pods and claims of a group.
pub(super) fn selector(group: &RedisGroup) -> Value {
    match &group.adopted {
        Some(adopted) => json!(adopted.selector),
        None => json!({(GROUP_LABEL): group.name()}),
    }
}

/// The garbage collector deletes an object when all its owners are deleted.
fn owner(group: &RedisGroup, controller: bool) -> Value {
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
