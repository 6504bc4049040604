//! Where the first data of a group come from.

use serde::{Deserialize, Serialize};

use super::{Destination, PLAIN_PORT, SourceSet};

/// Existing data or instances.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(extend("x-kubernetes-validations" = [
    {"rule": "self == oldSelf", "message": "source cannot be changed after creation; create a new RedisGroup instead"},
    {"rule": "[has(self.backup), has(self.object), has(self.group), has(self.address), has(self.statefulSet)].exists_one(given, given)",
     "message": "source needs exactly one of backup, object, group, address and statefulSet"},
])))]
#[serde(rename_all = "camelCase", default)]
pub struct Source {
    /// An existing StatefulSet in this namespace. Its Pods and volumes are adopted and keep their names. Nothing of it
    /// changes before the RedisGroup has the annotation vedette.dev/cutover.
    // Its name is empty if the source is of another kind.
    #[serde(skip_serializing_if = "is_missing")]
    pub stateful_set: SourceSet,
    /// Name of a RedisBackup in this namespace. Its snapshot is restored.
    #[cfg_attr(test, schemars(length(min = 1, max = 253)))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
    /// A snapshot or a point in time in a store. It is restored. No RedisBackup is needed, so it may come from another namespace or another
    /// Kubernetes cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub object: Option<SourceObject>,
    /// Name of a running RedisGroup in this namespace. Its data are copied once.
    #[cfg_attr(test, schemars(length(min = 1, max = 40), regex(pattern = "^[a-z][a-z0-9-]*$")))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// Any running Redis or Valkey. The group replicates from it until the RedisGroup has the annotation
    /// vedette.dev/cutover.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address: Option<SourceAddress>,
}

const fn is_missing(set: &SourceSet) -> bool {
    set.name.is_empty()
}

/// A snapshot or a point in time in a store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(extend("x-kubernetes-validations" = [
    {"rule": "[has(self.name), has(self.time), has(self.before), has(self.position)].filter(given, given).size() <= 1",
     "message": "source.object can have only one of name, time, before and position"},
])))]
#[serde(rename_all = "camelCase")]
pub struct SourceObject {
    /// The store, as in backup.destination of the group that was backed up.
    pub destination: Destination,
    /// The group that was backed up, as NAMESPACE/NAME. NAME alone is a group of this namespace. /NAME is a group that
    /// 'vedette backup take' has stored directly at the destination.
    #[cfg_attr(
        test,
        schemars(length(max = 320), regex(pattern = "^([a-z0-9-]*/)?[A-Za-z0-9_][A-Za-z0-9_.:-]*$"))
    )]
    pub group: String,
    /// Name of the snapshot, such as 20270104T030000Z-7f3a. Without name, time, before and position, the newest state is
    /// restored.
    #[cfg_attr(test, schemars(length(max = 64), regex(pattern = "^[0-9]{8}T[0-9A-Za-z.-]+$")))]
    pub name: Option<String>,
    /// A time of a continuous backup, with its zone, such as 2027-01-04T14:02:10Z. No later write is restored.
    // The ConfigMap has a digest of the source, which a field that is missing must not change.
    #[cfg_attr(test, schemars(length(max = 40), extend("format" = "date-time")))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<String>,
    /// A command, such as FLUSHALL. The state just before its last use in a continuous backup is restored.
    #[cfg_attr(test, schemars(length(max = 64), regex(pattern = "^[A-Za-z][A-Za-z0-9_.-]*$")))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<String>,
    /// A position in a continuous backup, as 'vedette backup find' prints it.
    #[cfg_attr(test, schemars(length(max = 64), regex(pattern = "^[0-9a-f]{40}:[0-9]{1,20}$")))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub position: Option<String>,
    /// Secret whose key identity has the private age key. An encrypted snapshot needs it.
    #[cfg_attr(test, schemars(length(min = 1, max = 253)))]
    pub identity_secret_name: Option<String>,
}

/// A running server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(extend("x-kubernetes-validations" = [
    {"rule": "self.tls == has(self.caSecretName)",
     "message": "source.address.tls and caSecretName belong together: set both, or neither"},
])))]
#[serde(rename_all = "camelCase")]
pub struct SourceAddress {
    /// Host name or IP address, without a port.
    #[cfg_attr(
        test,
        schemars(
            length(max = 253),
            regex(pattern = "^([A-Za-z0-9_.-]+|[0-9A-Fa-f]*:[0-9A-Fa-f]*:[0-9A-Fa-f:.]*)$")
        )
    )]
    pub host: String,
    /// Port. Default: 6379.
    #[cfg_attr(test, schemars(range(min = 1, max = 65535)))]
    #[serde(default = "usual_port")]
    pub port: i32,
    /// Secret with the key password, and with the key username for another user than default. The user needs the rights
    /// +psync +replconf +ping. Without this field, the server has no password.
    #[cfg_attr(test, schemars(length(min = 1, max = 253)))]
    pub secret_name: Option<String>,
    /// Whether to connect with TLS. It requires caSecretName and spec.tls. Default: false.
    #[serde(default)]
    pub tls: bool,
    /// Secret whose key ca.crt has the CA certificate of the server.
    #[cfg_attr(test, schemars(length(min = 1, max = 253)))]
    pub ca_secret_name: Option<String>,
}

fn usual_port() -> i32 {
    PLAIN_PORT.into()
}
