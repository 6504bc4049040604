//! The desired state of a group.
//!
//! Each rule in CEL is checked by the API server, so the operator can rely on it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Autoscale, Backup, Forwarder, PublishPods, Quantity, Service, Source};

/// Desired state. An empty spec creates one primary and two replicas, without volumes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(extend("x-kubernetes-validations" = [
    {"rule": "has(self.storage) == has(oldSelf.storage)",
     "message": "storage cannot be added or removed after creation; create a new RedisGroup instead"},
    {"rule": "has(self.source) == has(oldSelf.source)",
     "message": "source cannot be added or removed after creation; create a new RedisGroup instead"},
    {"rule": "self.replicas > 0 || has(self.storage)",
     "message": "replicas can be 0 only with storage: without volumes, all data would be lost"},
    {"rule": "!has(self.failover) || !has(self.failover.minReplicas) || self.failover.minReplicas < self.replicas || self.replicas == 0",
     "message": "failover.minReplicas must be less than replicas"},
    {"rule": "!has(self.failover) || !has(self.failover.strictReplicas) || self.failover.strictReplicas == 0 || self.replicas >= self.failover.strictReplicas + 2 || self.replicas == 0",
     "message": "failover.strictReplicas needs 2 more replicas than its value, so that writes go on after the loss of one instance; raise replicas, or lower strictReplicas"},
    {"rule": "!has(self.shards) || !has(self.failover) || !has(self.failover.strictReplicas) || self.failover.strictReplicas == 0",
     "message": "failover.strictReplicas cannot be used with shards: a Redis Cluster does its own failovers"},
    {"rule": "!has(self.shards) || !has(self.forwarder)",
     "message": "forwarder cannot be used with shards: a client of a Redis Cluster must reach each instance"},
    {"rule": "!has(self.forwarder) || !has(self.forwarder.confirm) || !self.forwarder.confirm || has(self.failover) && has(self.failover.strictReplicas) && self.failover.strictReplicas > 0",
     "message": "forwarder.confirm needs failover.strictReplicas: without strict mode, a failover can lose confirmed writes"},
    {"rule": "has(self.shards) == has(oldSelf.shards)",
     "message": "shards cannot be added or removed after creation; create a new RedisGroup, and restore a backup into it"},
    {"rule": "!has(self.shards) || self.shards * self.replicas <= 1024",
     "message": "shards times replicas can be at most 1024; use fewer and larger instances"},
    {"rule": "!has(self.shards) || has(self.tls) == has(oldSelf.tls) && (!has(self.tls) || (has(self.tls.plain) && self.tls.plain) == (has(oldSelf.tls.plain) && oldSelf.tls.plain))",
     "message": "with shards, tls cannot be added or removed and tls.plain cannot be changed; create a new RedisGroup, and restore a backup into it"},
    {"rule": "!has(self.shards) || !has(self.source) || has(self.source.backup) || has(self.source.object)",
     "message": "with shards, source must be backup or object; for other data, create the group empty and run 'vedette restore --into-group'"},
    {"rule": "!has(self.shards) || !has(self.source) || !has(self.source.object) || !has(self.source.object.position)",
     "message": "source.object.position belongs to one shard: with shards, use time or before"},
    {"rule": "!has(self.shards) || !has(self.service) || !has(self.service.perInstance) || !has(self.tls) || !has(self.tls.issuer)",
     "message": "with shards and service.perInstance, the certificate needs the outside addresses: use tls.secretName instead of tls.issuer"},
    {"rule": "!has(self.shards) || !has(self.service) || !has(self.service.replicas)",
     "message": "with shards there is no Service for replicas: remove service.replicas, and let clients send READONLY"},
    {"rule": "!has(self.shards) || !has(self.service) || !has(self.service.type) || self.service.type == 'ClusterIP' || has(self.service.perInstance)",
     "message": "a client of a Redis Cluster must reach each instance: set service.perInstance, or use the type ClusterIP"},
])))]
#[serde(rename_all = "camelCase", default)]
pub struct GroupSpec {
    /// Number of instances, including the primary. With shards, the number in each shard. 0 stops all instances and keeps
    /// the volumes; it requires storage. Default: 3.
    #[cfg_attr(test, schemars(range(min = 0, max = 16)))]
    pub replicas: i32,
    /// Number of shards of a Redis Cluster. It needs Redis 7.0 or later, or Valkey, and clients that support Redis Cluster.
    /// Without this field, the group has one primary. The number can change, but the field cannot be added or removed after
    /// creation.
    #[cfg_attr(test, schemars(range(min = 3, max = 256)))]
    pub shards: Option<i32>,
    /// Image with redis-server 6.2 or later, or with valkey-server. The image needs nothing else. Without
    /// this field, the operator uses its default image at creation, and keeps that image when its default
    /// changes.
    #[cfg_attr(test, schemars(length(min = 1, max = 512)))]
    pub image: Option<String>,
    /// Secrets for the image registry.
    #[cfg_attr(test, schemars(length(max = 8), extend("x-kubernetes-list-type" = "atomic")))]
    pub image_pull_secrets: Vec<SecretReference>,
    /// Directives of redis.conf, in lower case. A value is a text, a number, a boolean, or a list for a directive that
    /// is repeated. The operator applies a change with CONFIG SET. If the server refuses that at run time, the
    /// instances are restarted one by one, the primary last. Without maxmemory here, maxmemory is 75 % of the memory
    /// limit.
    #[cfg_attr(test, schemars(schema_with = "super::definition::config"))]
    #[serde(serialize_with = "super::config::serialize", deserialize_with = "super::config::deserialize")]
    pub config: BTreeMap<String, String>,
    /// CPU and memory of each instance.
    pub resources: Resources,
    /// One volume for each instance. Without this field, data is held in memory only: an instance that
    /// restarts gets its data from another instance, and data is lost when all instances stop. The field
    /// cannot be added or removed after creation.
    pub storage: Option<Storage>,
    /// Bounds up to which the group grows by itself. resources, storage and shards are then its smallest size, and
    /// status.size has the present one. The operator never changes the spec.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) autoscale: Option<Autoscale>,
    /// Password of the default user, which applications use. The Secret NAME-auth has what they need to connect.
    pub auth: Auth,
    /// Additional ACL users. The Secret NAME-user-USER has what such a user needs to connect. Users that are
    /// missing here are removed from the instances.
    #[cfg_attr(test, schemars(length(max = 64), extend(
        "x-kubernetes-list-type" = "map",
        "x-kubernetes-list-map-keys" = ["name"],
        "x-kubernetes-validations" = [{
            "rule": "self.all(user, user.name != 'default' && !user.name.startsWith('vedette'))",
            "message": "users cannot contain 'default' or a name that starts with 'vedette': these names are reserved; choose another name",
        }],
    )))]
    pub users: Vec<User>,
    /// TLS at port 6380, for clients and for replication. Without this field, the instances use port 6379 without
    /// TLS. To add it to a running group without an outage of its clients, first set tls.plain.
    pub tls: Option<Tls>,
    /// Services through which clients reach the instances.
    pub service: Service,
    /// Forwarders behind the Service NAME-forwarder. Their clients stay connected in a switchover or an update, and need no
    /// support for Sentinel. Adding, changing or removing it restarts no instance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) forwarder: Option<Forwarder>,
    /// How instances are spread over nodes and zones.
    pub placement: Placement,
    /// When the primary is considered down, and how many replicas it needs for writes.
    pub failover: Failover,
    /// How instances are replaced.
    pub update: Update,
    /// When and where the data are backed up. Adding, changing or removing it restarts no instance.
    pub backup: Option<Backup>,
    /// Where the first data or the instances come from. Without this field, the group starts empty. The field cannot be
    /// added, changed or removed after creation.
    pub source: Option<Source>,
    /// Keeps one hash for each selected Pod of the namespace in the group, with its status, node, zone and address. Adding,
    /// changing or removing it restarts no instance.
    pub publish_pods: Option<PublishPods>,
    /// Any part of a Pod template, for example sidecars, volumes, tolerations, priorities or labels. It is
    /// merged into the Pod template that the operator creates; lists are merged by their keys, for example
    /// containers by name. The container of the server is named redis.
    #[cfg_attr(test, schemars(schema_with = "super::definition::any_object"))]
    pub template: Option<Value>,
    /// While this is true, the operator changes no object of this group. Failover continues. Default: false.
    pub paused: bool,
}

impl Default for GroupSpec {
    fn default() -> Self {
        Self {
            replicas: 3,
            shards: None,
            image: None,
            image_pull_secrets: Vec::new(),
            config: BTreeMap::new(),
            resources: Resources::default(),
            storage: None,
            autoscale: None,
            auth: Auth::default(),
            users: Vec::new(),
            tls: None,
            service: Service::default(),
            forwarder: None,
            placement: Placement::default(),
            failover: Failover::default(),
            update: Update::default(),
            backup: None,
            source: None,
            publish_pods: None,
            template: None,
            paused: false,
        }
    }
}

/// The port without TLS.
pub const PLAIN_PORT: u16 = 6379;
/// The port with TLS.
pub const TLS_PORT: u16 = 6380;
/// The port at which the nodes of a Redis Cluster talk to each other.
pub(in crate::operator) const BUS_PORT: u16 = 16379;

impl GroupSpec {
    /// Whether replication and the vedettes use TLS.
    #[must_use]
    pub fn is_encrypted(&self) -> bool {
        self.tls.as_ref().is_some_and(|tls| !tls.plain)
    }

    /// The memory limit that `template` gives the server, in the place of that in `resources`.
    pub(crate) fn memory_in_template(&self) -> Option<Quantity> {
        let mut containers = self.template.as_ref()?["spec"]["containers"].as_array()?.iter();
        let server = containers.find(|container| container["name"] == "redis")?;
        Quantity::deserialize(&server["resources"]["limits"]["memory"]).ok()
    }

    /// Whether `tls.clients` is Required.
    #[must_use]
    pub fn requires_client_certificates(&self) -> bool {
        self.tls.as_ref().is_some_and(|tls| tls.clients == ClientCertificates::Required)
    }

    /// The open ports with their names. The first one is that of replication and the vedettes.
    #[must_use]
    pub fn ports(&self) -> Vec<(&'static str, u16)> {
        let plain = (!self.is_encrypted()).then_some(("redis", PLAIN_PORT));
        plain.into_iter().chain(self.tls.as_ref().map(|_| ("redis-tls", TLS_PORT))).collect()
    }

    /// The port of replication and the vedettes.
    #[must_use]
    pub fn port(&self) -> u16 {
        if self.is_encrypted() { TLS_PORT } else { PLAIN_PORT }
    }
}

/// Reference to one Secret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SecretReference {
    /// Name of the Secret.
    #[cfg_attr(test, schemars(length(min = 1, max = 253)))]
    pub name: String,
}

/// CPU and memory of each instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Resources {
    /// Amounts that the scheduler reserves on the node.
    #[cfg_attr(test, schemars(extend("maxProperties" = 16)))]
    pub requests: BTreeMap<String, Quantity>,
    /// Amounts that an instance cannot exceed.
    #[cfg_attr(test, schemars(extend("maxProperties" = 16)))]
    pub limits: BTreeMap<String, Quantity>,
}

/// One volume for each instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(extend("x-kubernetes-validations" = [
    {"rule": "has(self.storageClassName) == has(oldSelf.storageClassName) && (!has(self.storageClassName) || self.storageClassName == oldSelf.storageClassName)",
     "message": "storage.storageClassName cannot be changed; to use another class, create a new RedisGroup"},
])))]
#[serde(rename_all = "camelCase")]
pub struct Storage {
    /// Size of each volume. It can be increased, and set back as long as the volumes have not grown.
    pub size: Quantity,
    /// StorageClass of the volumes. It cannot be changed.
    #[cfg_attr(test, schemars(length(max = 253)))]
    pub storage_class_name: Option<String>,
    /// Whether the volumes are kept (Retain) or deleted (Delete) when this RedisGroup is deleted. Default:
    /// Retain.
    #[serde(default)]
    pub on_delete: Delete,
}

/// What happens to volumes when their group is deleted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum Delete {
    /// They are kept.
    #[default]
    Retain,
    /// They are deleted.
    Delete,
}

/// An existing StatefulSet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct SourceSet {
    /// Name of the StatefulSet.
    #[cfg_attr(test, schemars(length(min = 1, max = 52)))]
    pub name: String,
    /// The present password of its instances. The group keeps it. Without this field, the instances have no password.
    pub password: Option<SecretKey>,
}

/// One key of a Secret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct SecretKey {
    /// Name of the Secret.
    #[cfg_attr(test, schemars(length(min = 1, max = 253)))]
    pub secret_name: String,
    /// Name of the key.
    #[cfg_attr(test, schemars(length(min = 1, max = 253)))]
    pub key: String,
}

/// Password of the default user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct Auth {
    /// Whether the default user needs a password. With false, everybody who can connect has all rights. Default: true.
    pub enabled: bool,
    /// Your own Secret with the password. The operator copies the password to NAME-auth. Without this field,
    /// the operator generates a password, which can be changed in NAME-auth.
    #[cfg_attr(test, schemars(length(min = 1, max = 253)))]
    pub secret_name: Option<String>,
    /// The key of that Secret that has the password. Default: password.
    #[cfg_attr(test, schemars(length(min = 1, max = 253)))]
    pub secret_key: Option<String>,
    /// Time for which the previous password stays valid after a change. 0s revokes it at once. Default: 24h.
    #[cfg_attr(test, schemars(length(max = 16), regex(pattern = "^[0-9]+(ms|s|m|h)$")))]
    pub grace: String,
}

impl Default for Auth {
    fn default() -> Self {
        Self { enabled: true, secret_name: None, secret_key: None, grace: "24h".to_owned() }
    }
}

/// One ACL user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct User {
    /// Name of the user. default and names that start with vedette are reserved.
    #[cfg_attr(
        test,
        schemars(length(min = 1, max = 32), regex(pattern = "^[a-z0-9]([a-z0-9-]*[a-z0-9])?$"))
    )]
    pub name: String,
    /// Rights of the user in the syntax of ACL SETUSER, without passwords. Default: ~* &* +@all -@admin
    /// -@dangerous.
    #[cfg_attr(test, schemars(length(max = 2048)))]
    #[serde(default = "ordinary_rights")]
    pub rules: String,
    /// Your own Secret with the password. The operator copies the password to NAME-user-USER. Without this
    /// field, the operator generates a password, which can be changed in NAME-user-USER.
    #[cfg_attr(test, schemars(length(min = 1, max = 253)))]
    pub secret_name: Option<String>,
    /// The key of that Secret that has the password. Default: password.
    #[cfg_attr(test, schemars(length(min = 1, max = 253)))]
    pub secret_key: Option<String>,
}

fn ordinary_rights() -> String {
    "~* &* +@all -@admin -@dangerous".to_owned()
}

/// TLS for connections to the instances. A renewed certificate takes effect without a restart.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(extend("x-kubernetes-validations" = [
    {"rule": "has(self.secretName) != has(self.issuer)", "message": "tls needs exactly one of secretName and issuer"},
])))]
#[serde(rename_all = "camelCase", default)]
pub struct Tls {
    /// Name of a Secret of type kubernetes.io/tls with the keys tls.crt, tls.key and ca.crt, as cert-manager writes
    /// it. Set either this field or issuer.
    #[cfg_attr(test, schemars(length(min = 1, max = 253)))]
    pub secret_name: Option<String>,
    /// Issuer from which cert-manager requests the certificate. Set either this field or secretName.
    pub issuer: Option<CertificateIssuer>,
    /// Whether clients present a certificate of the same CA: they must (Required), they may (Optional), or the server
    /// doesn't ask for one (None). Default: None.
    pub clients: ClientCertificates,
    /// Whether port 6379 without TLS stays open beside port 6380. Use it while clients change to TLS. Until it is
    /// false, replication uses no TLS. Default: false.
    pub plain: bool,
    /// Whether Required must wait, because the vedettes don't present a certificate yet.
    #[serde(skip)]
    pub is_requirement_postponed: bool,
}

/// An issuer of cert-manager.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CertificateIssuer {
    /// Name of the issuer.
    #[cfg_attr(test, schemars(length(min = 1, max = 253)))]
    pub name: String,
    /// Kind of the issuer. Default: Issuer.
    #[serde(default)]
    pub kind: IssuerKind,
}

/// The kind of an issuer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum IssuerKind {
    /// An issuer of this namespace.
    #[default]
    Issuer,
    /// An issuer of all namespaces.
    ClusterIssuer,
}

/// Whether clients present certificates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum ClientCertificates {
    /// Clients without a certificate are refused.
    Required,
    /// Certificates of clients are checked.
    Optional,
    /// Certificates of clients are ignored.
    #[default]
    None,
}

/// How instances are spread over nodes and zones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Placement {
    /// Whether each instance runs on a node of its own: always (Required), if possible (Preferred), or
    /// without a rule (Any). Default: Preferred.
    pub nodes: Spread,
    /// Whether instances are spread over zones: always (Required), if possible (Preferred), or without a rule
    /// (Any). Default: Preferred.
    pub zones: Spread,
}

/// How strictly instances are spread.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum Spread {
    /// An instance that can't be spread isn't started.
    Required,
    /// Instances are spread if possible.
    #[default]
    Preferred,
    /// The scheduler decides.
    Any,
}

/// When the primary is considered down.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct Failover {
    /// The primary is considered down if it has not replied for this time. Default: 5s.
    #[cfg_attr(test, schemars(length(max = 16), regex(pattern = "^[0-9]+(ms|s|m|h)$")))]
    pub down_after: String,
    /// The primary is also considered down if its address has refused connections and all replicas have lost
    /// their link to it for this time, or if its container has exited. This needs a replica that lacks no writes.
    /// Default: 200ms.
    #[cfg_attr(test, schemars(length(max = 16), regex(pattern = "^[0-9]+(ms|s|m|h)$")))]
    pub fast_down_after: String,
    /// Number of replicas that must be in sync for the primary to accept writes. It must be less than
    /// replicas. A primary that is cut off then refuses writes before another one is promoted. Default: 0.
    #[cfg_attr(test, schemars(range(min = 0, max = 15)))]
    pub min_replicas: i32,
    /// Strict mode: no failover loses a write that WAIT with this number has confirmed, and a primary that is cut off
    /// refuses writes before another one is promoted. A failover then takes 4.5 seconds longer, and waits while more
    /// instances than this number are missing. It needs 2 more replicas than its value: use 1 with 3 replicas, and 2 with 5. Changing
    /// it restarts no instance. The condition Protected shows whether it is in force. Default: 0, which is off.
    #[cfg_attr(test, schemars(range(min = 0, max = 14)))]
    #[serde(skip_serializing_if = "is_zero")]
    pub strict_replicas: i32,
    /// With false, a strict failover doesn't take 4.5 seconds longer. It still loses no confirmed write, but a primary that is
    /// cut off accepts unconfirmed writes beside its successor for up to 4 seconds. Default: true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub strict_wait: Option<bool>,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
const fn is_zero(number: &i32) -> bool {
    *number == 0
}

impl Default for Failover {
    fn default() -> Self {
        Self {
            down_after: "5s".to_owned(),
            fast_down_after: "200ms".to_owned(),
            min_replicas: 0,
            strict_replicas: 0,
            strict_wait: None,
        }
    }
}

/// How instances are replaced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Update {
    /// The primary is replaced last, after a switchover. Automatic does this at once. Manual waits until you
    /// start the switchover. Default: Automatic.
    pub primary: PrimaryUpdate,
}

/// Who starts the switchover of an update.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum PrimaryUpdate {
    /// The operator.
    #[default]
    Automatic,
    /// The user.
    Manual,
}
