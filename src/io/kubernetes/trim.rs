//! Removes unused fields of objects, to save memory. Nearly all fields of a Pod are unused, and there can be
//! thousands of Pods.

use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Container, Node, NodeSpec, Pod, PodSpec, PodStatus, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::core::PartialObjectMeta;

use crate::types::objects::{LEAVING, OUTSIDE};

/// A kind of objects with unused fields. Don't write a trimmed object back: the removed fields would be lost.
/// The only exception is a Lease, because only its `managedFields` are removed, and the API server maintains
/// them.
pub trait Trim {
    /// Returns the object without unused fields.
    #[must_use]
    fn trim(self) -> Self;
}

impl Trim for Pod {
    fn trim(mut self) -> Self {
        self.metadata.managed_fields = None;
        if let Some(annotations) = &mut self.metadata.annotations {
            annotations.retain(|name, _| [LEAVING, OUTSIDE].contains(&name.as_str()));
        }
        self.spec = self.spec.map(|spec| PodSpec {
            node_name: spec.node_name,
            containers: spec.containers.into_iter().map(named_with_ports).collect(),
            ..PodSpec::default()
        });
        self.status = self.status.map(|status| PodStatus {
            phase: status.phase,
            pod_ip: status.pod_ip,
            pod_ips: status.pod_ips,
            conditions: status.conditions,
            container_statuses: status.container_statuses,
            ..PodStatus::default()
        });
        self
    }
}

fn named_with_ports(container: Container) -> Container {
    Container { name: container.name, ports: container.ports, ..Container::default() }
}

impl Trim for Node {
    fn trim(mut self) -> Self {
        self.metadata.managed_fields = None;
        self.metadata.annotations = None;
        self.spec = self.spec.map(|spec| NodeSpec {
            unschedulable: spec.unschedulable,
            taints: spec.taints,
            ..NodeSpec::default()
        });
        // The status lists every image on the node.
        self.status = None;
        self
    }
}

impl Trim for Lease {
    fn trim(mut self) -> Self {
        self.metadata.managed_fields = None;
        self
    }
}

/// `managedFields` are needed: they show who wrote the selector last.
impl Trim for Service {
    fn trim(self) -> Self {
        self
    }
}

impl Trim for EndpointSlice {
    fn trim(self) -> Self {
        self
    }
}

/// Only the change of the object matters. An annotation of `kubectl apply` can contain all data of a Secret.
impl<K> Trim for PartialObjectMeta<K> {
    fn trim(mut self) -> Self {
        self.metadata.managed_fields = None;
        self.metadata.annotations = None;
        self
    }
}
