//! The forwarders of a group: `spec.forwarder`.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{GroupSpec, ReplicaService, Resources};

/// The type of the condition that describes the forwarders.
pub(crate) const FORWARDING: &str = "Forwarding";

/// Pods that run `vedette forward`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub(crate) struct Forwarder {
    /// Number of forwarders. With 0, the operator creates only the Secret NAME-forwarder, which has the logins for
    /// sidecars. Default: 2.
    #[cfg_attr(test, schemars(range(min = 0, max = 64)))]
    pub(crate) replicas: i32,
    /// Whether a client gets the reply to a write only when as many replicas have it as failover.strictReplicas says. No
    /// failover then loses that write, and the client needs no WAIT. It requires failover.strictReplicas. Default: false.
    pub(crate) confirm: bool,
    /// CPU and memory of each forwarder. Default: at most 512Mi of memory.
    pub(crate) resources: Option<Resources>,
    /// The Service NAME-forwarder. Without this field, it has the type ClusterIP.
    pub(crate) service: Option<ReplicaService>,
    /// Any part of a Pod template. It is merged into that of the forwarders, as spec.template is for the instances. The
    /// container is named forwarder.
    #[cfg_attr(test, schemars(schema_with = "super::definition::any_object"))]
    pub(crate) template: Option<Value>,
}

impl Default for Forwarder {
    fn default() -> Self {
        Self { replicas: 2, confirm: false, resources: None, service: None, template: None }
    }
}

impl GroupSpec {
    /// `forwarder`, if it asks for Pods and a Service.
    pub(crate) fn forwarder_with_pods(&self) -> Option<&Forwarder> {
        self.forwarder.as_ref().filter(|own| own.replicas > 0)
    }
}
