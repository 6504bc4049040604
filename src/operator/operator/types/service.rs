//! The Services of a group.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Services through which clients reach the instances.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct Service {
    /// Type of the Service that leads to the primary, or with shards to all ready instances. Default: ClusterIP.
    #[serde(rename = "type")]
    pub kind: ServiceType,
    /// Annotations of that Service. With the type ClusterIP, the other Services get them too.
    #[cfg_attr(test, schemars(extend("maxProperties" = 64, "additionalProperties" = {"type": "string", "maxLength": 4096})))]
    pub annotations: BTreeMap<String, String>,
    /// The Service NAME-replicas. Without this field, a new one has the type ClusterIP.
    pub replicas: Option<ReplicaService>,
    /// Gives each instance a Service POD-outside of this type, so that Sentinel clients and cluster clients work from
    /// outside Kubernetes. With shards, NodePort needs Valkey 9 or later, and LoadBalancer needs Redis 7.2 or later, or Valkey.
    pub per_instance: Option<OutsideType>,
    /// Annotations of those Services.
    #[cfg_attr(test, schemars(extend("maxProperties" = 64, "additionalProperties" = {"type": "string", "maxLength": 4096})))]
    pub per_instance_annotations: BTreeMap<String, String>,
}

/// The Service that leads to the replicas, or to the primary while no replica is ready.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct ReplicaService {
    /// Type of the Service. Default: ClusterIP.
    #[serde(rename = "type")]
    pub kind: ServiceType,
    /// Annotations of the Service.
    #[cfg_attr(test, schemars(extend("maxProperties" = 64, "additionalProperties" = {"type": "string", "maxLength": 4096})))]
    pub annotations: BTreeMap<String, String>,
}

/// The type of a Service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum ServiceType {
    /// Reachable inside the Kubernetes cluster.
    #[default]
    #[serde(rename = "ClusterIP")]
    ClusterIp,
    /// Reachable at a port of each node.
    NodePort,
    /// Reachable through a load balancer.
    LoadBalancer,
}

/// The type of a Service that clients outside Kubernetes can reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum OutsideType {
    /// Reachable at a port of each node.
    NodePort,
    /// Reachable through a load balancer.
    LoadBalancer,
}
