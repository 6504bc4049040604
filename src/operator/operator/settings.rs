//! What the operator is configured with.

use serde_json::Value;

/// The settings that apply to all groups.
#[derive(Clone, Debug, Default)]
pub(super) struct Settings {
    /// The image that contains vedette.
    pub(super) vedette_image: String,
    /// The server's image for groups that name none.
    pub(super) server_image: String,
    /// The namespace of the operator, which connects to the instances.
    pub(super) namespace: String,
    /// The name of its Lease there.
    pub(super) lease: String,
    /// The DNS domain of the Kubernetes cluster.
    pub(super) cluster_domain: String,
    /// Merged into the Pod template of each fleet.
    pub(super) fleet_template: Option<Value>,
    /// Whether the Kubernetes cluster assigns the ids of users and groups, so that Pods must name none.
    pub(super) has_assigned_ids: bool,
}
