//! Which Pods belong to a group, and which Services select its primary.

use std::collections::BTreeMap;

use super::failover::PREFIX;
use super::objects::Objects;
use crate::engine::state::addresses::{Address, literal};
use crate::engine::state::group::Group;
use crate::types::ids::GroupName;
use crate::types::objects::{POD_KEY, Pod, Service, TargetPort};
use crate::types::settings::{Fleet, Routes};

/// The label of a Service that defines a group.
pub(crate) const GROUP_LABEL: &str = "vedette.dev/group";
/// The annotation of a Service whose group is only observed.
const OBSERVE: &str = "vedette.dev/observe";
/// The annotation of a Service with the epoch of the commit that it follows.
pub(crate) const EPOCH: &str = "vedette.dev/epoch";
/// The port of data nodes if neither the Service nor the Pod names one.
const DEFAULT_PORT: u16 = 6379;

/// The Pods and Services of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Scope {
    /// Labels that a Pod must have. `None` while they are unknown.
    pub(crate) selector: Option<BTreeMap<String, String>>,
    /// The port of the data nodes.
    port: Option<TargetPort>,
    /// The Services that select the primary and the replicas.
    pub(crate) routes: Option<Routes>,
    /// The configuration file selects the Pods (`vedette pods`).
    pub(crate) given: bool,
    /// Further Services that select the primary too.
    pub(crate) further_services: Vec<String>,
}

/// The labelled Services of each group, the oldest first. The first one selects the Pods and has the options.
/// Further ones, such as `kubectl expose` creates, only follow the primary. Headless Services come last.
pub(crate) fn labelled(objects: &Objects) -> BTreeMap<GroupName, Vec<&Service>> {
    let mut labelled: BTreeMap<GroupName, Vec<&Service>> = BTreeMap::new();
    for service in objects.services.values() {
        if let Some(group) = group_of(service) {
            labelled.entry(GroupName::from(group)).or_default().push(service);
        }
    }
    // The sort is stable: Services of the same second stay in the order of their names.
    labelled
        .values_mut()
        .for_each(|services| services.sort_by_key(|service| (service.headless, service.created)));
    labelled
}

/// The group that a Service's label names.
pub(crate) fn group_of(service: &Service) -> Option<&str> {
    service.labels.get(GROUP_LABEL).map(String::as_str).filter(|name| !name.is_empty() && !service.deleting)
}

impl Scope {
    /// The Pods and Services of a group, by the configuration file and by labels.
    pub(crate) fn of(group: &Group, config: &Fleet, labelled: &[String], objects: &Objects) -> Self {
        let name = &group.name;
        let first = || Some(Routes { primary: labelled.first()?.clone(), replicas: None });
        let routes = config.services.get(name).cloned().or_else(first);
        let leads = |service: &&String| routes.as_ref().is_some_and(|routes| routes.primary == **service);
        let headless = |name: &String| objects.services.get(name).is_none_or(|service| service.headless);
        let further_services: Vec<String> =
            labelled.iter().filter(|service| !leads(service) && !headless(service)).cloned().collect();
        let service = routes.as_ref().and_then(|routes| objects.services.get(&routes.primary));
        let given = config.pods.get(name);
        let of_service = |service: &Service| {
            let mut selector = service.selector.clone();
            selector.remove(POD_KEY);
            selector
        };
        let selector = given.map(|given| given.labels.clone()).or_else(|| service.map(of_service));
        let port = given.and_then(|given| given.port).map(TargetPort::Number);
        let port = port.or_else(|| service.and_then(|service| service.port.clone()));
        Self {
            selector: selector.filter(|selector| !selector.is_empty()),
            port,
            routes,
            further_services,
            given: given.is_some(),
        }
    }

    /// Whether a Pod belongs to the group and has an address.
    pub(crate) fn holds(&self, pod: &Pod) -> bool {
        self.matches(pod) && !pod.ips.is_empty()
    }

    /// Whether a Pod belongs to the group, with an address or without. A finished Pod doesn't: it never runs
    /// again.
    pub(crate) fn matches(&self, pod: &Pod) -> bool {
        let matches = |selector: &BTreeMap<String, String>| {
            selector.iter().all(|(key, value)| pod.labels.get(key) == Some(value))
        };
        self.selector.as_ref().is_some_and(matches) && !pod.over
    }

    /// The address of the data node in a Pod.
    pub(crate) fn address(&self, pod: &Pod) -> Option<Address> {
        let ip = *pod.ips.first()?;
        let mut declared = pod.containers.iter().flat_map(|container| &container.ports);
        let port = match &self.port {
            Some(TargetPort::Number(port)) => Some(*port),
            Some(TargetPort::Name(wanted)) => {
                declared.find(|(name, _)| name == wanted).map(|(_, port)| *port)
            }
            None => declared.next().map(|(_, port)| *port),
        };
        Some(literal(ip, port.unwrap_or(DEFAULT_PORT)))
    }
}

/// Whether the fleet only observes the group of this Service. Every value except `no` means yes, because acting
/// beside Sentinels does harm.
pub(crate) fn is_observed(service: &Service, config: &Fleet) -> bool {
    config.observe || service.annotations.get(OBSERVE).is_some_and(|value| value != "no")
}

/// The epoch annotation of a Service. 0 if it is missing, invalid, or too high for a later epoch.
pub(crate) fn epoch_of(service: &Service) -> u64 {
    const ABOVE_ALL: u64 = 1 << 53;
    let epoch = service.annotations.get(EPOCH).and_then(|text| text.parse().ok());
    epoch.filter(|epoch| *epoch < ABOVE_ALL).unwrap_or(0)
}

/// The annotation's name for a directive.
pub(crate) fn annotation(directive: &str) -> String {
    format!("{PREFIX}{directive}")
}
