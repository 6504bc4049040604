//! How a user reaches the data nodes and the daemons of a group.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::node_rules::NodeRules;

/// How the data nodes and the daemons are reached. It contains no secret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[serde(default)]
pub struct Access {
    /// Whether the daemon sends the data nodes a password.
    #[doc(hidden)]
    pub node_password: bool,
    /// Whether it reads this password from a file.
    #[doc(hidden)]
    pub password_file: bool,
    /// Its user on the data nodes. Absent for the default user.
    #[doc(hidden)]
    pub node_user: Option<String>,
    /// Whether the daemons ask for a password.
    #[doc(hidden)]
    pub daemon_password: bool,
    /// With TLS: the files on the daemon's host, by the options of redis-cli that take them.
    #[doc(hidden)]
    pub tls: Option<BTreeMap<String, String>>,
    /// Absent unless the daemons are coordinated by Kubernetes Leases.
    #[doc(hidden)]
    pub kubernetes: Option<KubernetesNames>,
    /// What each data node that has replied requires for writes and for replication.
    #[doc(hidden)]
    pub nodes: Vec<NodeRules>,
    /// Whether the daemon has the setting `vedette fleet-key-file`.
    #[doc(hidden)]
    pub uses_fleet_key: bool,
    /// Whether it has that setting, and has read no key.
    #[doc(hidden)]
    pub lacks_fleet_key: bool,
    /// The daemons whose recent hellos have another fleet key, as `host:port`. No key also counts as another one.
    #[doc(hidden)]
    pub other_fleet_keys: Vec<String>,
    /// The machines of the servers and daemons whose `host:port` doesn't show it, such as the IP address for a host name.
    #[doc(hidden)]
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub machines: BTreeMap<String, String>,
    /// Whether marks are turned on for the group.
    #[doc(hidden)]
    pub has_marks: bool,
}

/// The names of a group's objects on Kubernetes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[serde(default)]
#[doc(hidden)]
pub struct KubernetesNames {
    pub namespace: String,
    /// The Service whose annotations are the group's options. Absent for a group from the configuration file.
    pub service: Option<String>,
    /// The Pods of the data nodes, by `host:port`.
    pub pods: BTreeMap<String, String>,
    /// The Pods of the group that have no address.
    pub pending_pods: Vec<String>,
    /// How many members the fleet should have.
    pub fleet_size: usize,
}
