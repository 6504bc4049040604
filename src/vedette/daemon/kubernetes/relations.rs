//! Finds out from the watched Pods and Services what a client is. It needs no request to the API server.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use k8s_openapi::api::core::v1::{Pod, Service};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::Cluster;
use super::replicas::ClusterView;
use super::translate::controller;
use crate::kubernetes::logins::{BACKUP_OF, OWN_PASSWORD, REPORTER};
use crate::server::Relations;
use crate::types::objects::POD_KEY;

/// The label of a Service that defines a group.
const GROUP: &str = "vedette.dev/group";
/// The label of that Service with the fingerprint of the password of the group's forwarders.
const FORWARDER_LOGIN: &str = "vedette.dev/forwarder-login";

fn label<'m>(object: &'m ObjectMeta, name: &str) -> Option<&'m str> {
    object.labels.as_ref()?.get(name).map(String::as_str)
}

fn selector(service: &Service) -> Option<&BTreeMap<String, String>> {
    service.spec.as_ref()?.selector.as_ref()
}

/// Whether there are Pods with this address, and all of them pass `test`. A Pod that has ended keeps an address that
/// another may have by now, and Pods in the network of a node share one.
fn is_only_of(view: &ClusterView, ip: IpAddr, test: impl Fn(&ObjectMeta) -> bool) -> bool {
    let has_address = |pod: &&Pod| {
        let running = pod
            .status
            .iter()
            .filter(|status| !matches!(status.phase.as_deref(), Some("Succeeded" | "Failed")));
        running.flat_map(|status| status.pod_ips.iter().flatten()).any(|own| own.ip.parse() == Ok(ip))
    };
    let mut pods = view.pods.values().filter(has_address).peekable();
    pods.peek().is_some() && pods.all(|pod| test(&pod.metadata))
}

fn services<'v>(view: &'v ClusterView, group: &str) -> impl Iterator<Item = &'v Service> {
    view.services.values().filter(move |service| label(&service.metadata, GROUP) == Some(group))
}

impl Cluster {
    /// The groups whose data nodes have a password of their own.
    pub(crate) fn groups_with_own_password(&self) -> BTreeSet<String> {
        let view = self.replicas.borrow();
        let marked =
            view.services.values().filter(|service| label(&service.metadata, OWN_PASSWORD) == Some("yes"));
        marked.filter_map(|service| label(&service.metadata, GROUP)).map(str::to_owned).collect()
    }
}

impl Relations for Cluster {
    fn is_member(&self, ip: IpAddr) -> bool {
        let view = self.replicas.borrow();
        let own = view.pods.get(&self.setup.fleet.member).and_then(|pod| controller(&pod.metadata));
        own.is_some() && is_only_of(&view, ip, |pod| controller(pod) == own)
    }

    fn is_node(&self, ip: IpAddr, group: &str) -> bool {
        let view = self.replicas.borrow();
        is_only_of(&view, ip, |pod| {
            services(&view, group).filter_map(selector).any(|selector| {
                let mut keys = selector.iter().filter(|(key, _)| *key != POD_KEY).peekable();
                keys.peek().is_some() && keys.all(|(key, value)| label(pod, key) == Some(value))
            })
        })
    }

    fn is_backup(&self, ip: IpAddr, fingerprint: Option<&str>, group: &str) -> bool {
        let view = self.replicas.borrow();
        // A short Job can end before the kubelet has reported its address, so the address alone isn't enough.
        fingerprint.is_some()
            && services(&view, group).any(|service| label(&service.metadata, REPORTER) == fingerprint)
            || is_only_of(&view, ip, |pod| label(pod, BACKUP_OF) == Some(group))
    }

    fn is_forwarder(&self, fingerprint: &str, group: &str) -> bool {
        let view = self.replicas.borrow();
        services(&view, group).any(|service| label(&service.metadata, FORWARDER_LOGIN) == Some(fingerprint))
    }

    fn is_primary_deleted(&self, group: &str) -> bool {
        let view = self.replicas.borrow();
        services(&view, group)
            .filter_map(|service| view.pods.get(selector(service)?.get(POD_KEY)?))
            .any(|pod| pod.metadata.deletion_timestamp.is_some())
    }
}
