//! Writes the EndpointSlices of Services for replicas, because a selector can't express "all Pods but the
//! primary". All members compute the same slices from the Service of the primary and from the Pods. The first
//! member to do it writes them.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

use k8s_openapi::api::core::v1::{ObjectReference, Pod, Service};
use k8s_openapi::api::discovery::v1::{Endpoint, EndpointConditions, EndpointPort, EndpointSlice};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use tokio::time::Instant;

use super::Cluster;
use super::endpoints::selected;
use super::translate::{controller, target};
use crate::daemon::random;
use crate::kubernetes::Seen;
use crate::types::action::Level;
use crate::types::objects::{FALL_BACK, POD_KEY, TLS_CA, TargetPort, closed_replicas};
use crate::types::settings::Fleet;

/// The annotation of a group's Service that names its Service for replicas.
const REPLICA_SERVICE: &str = "vedette.dev/replica-service";
pub(crate) const SERVICE_NAME: &str = "kubernetes.io/service-name";
pub(crate) const MANAGED_BY: &str = "endpointslice.kubernetes.io/managed-by";
const MANAGER: &str = "vedette";
/// Changes within this time are written together. Each member adds a random time, so that mostly only one
/// writes.
const BATCH_DELAY: Duration = Duration::from_millis(20);
const MAX_RANDOM_DELAY_MS: u64 = 150;
/// The delay after a Service has got another primary. kube-proxy changes its rules at most once a second, so an earlier
/// write could keep the clients of that Service waiting for that second.
const PRIMARY_FIRST: Duration = Duration::from_millis(400);
/// Timeout of a write, and the pause after a failure.
const LIMIT: Duration = Duration::from_secs(5);
const RETRY_PAUSE: Duration = Duration::from_secs(2);
/// The time before the same slice is written again. A member of another version may want other endpoints.
const REPEAT_PAUSE: Duration = Duration::from_secs(5);

/// The Services of one group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Route {
    primary: String,
    replicas: String,
    /// The labels of the group's Pods, if the primary's Service doesn't define them.
    pods: Option<BTreeMap<String, String>>,
}

impl Route {
    /// The groups of a fleet that have a Service for replicas.
    pub(crate) fn all(fleet: &Fleet) -> Vec<Self> {
        let routes = fleet.services.iter().filter_map(|(group, routes)| {
            let pods = fleet.pods.get(group).map(|pods| pods.labels.clone());
            Some(Self { primary: routes.primary.clone(), replicas: routes.replicas.clone()?, pods })
        });
        routes.collect()
    }
}

/// The objects as the watches showed them last.
#[derive(Debug, Default)]
pub(crate) struct ClusterView {
    pub(super) pods: BTreeMap<String, Pod>,
    pub(super) services: BTreeMap<String, Service>,
    slices: BTreeMap<String, EndpointSlice>,
    /// Services for replicas that wrongly have a selector. Each is logged once.
    logged: Vec<String>,
    /// When a Service last got another primary.
    switched_at: Option<Instant>,
}

impl ClusterView {
    pub(crate) fn pod(&mut self, seen: &Seen<Pod>) {
        note(&mut self.pods, seen, |pod| &pod.metadata);
    }

    pub(crate) fn service(&mut self, seen: &Seen<Service>) {
        if let Seen::Changed(service) = seen {
            let before =
                service.metadata.name.as_ref().and_then(|name| self.services.get(name)).and_then(selected);
            if before.is_some() && before != selected(service) {
                self.switched_at = Some(Instant::now());
            }
        }
        note(&mut self.services, seen, |service| &service.metadata);
    }

    /// The routes in the configuration, and those in the annotations of Services.
    fn routes(&self, configured: &[Route]) -> Vec<Route> {
        let annotated = self.services.iter().filter_map(|(name, service)| {
            let replicas = service.metadata.annotations.as_ref()?.get(REPLICA_SERVICE)?.clone();
            Some(Route { primary: name.clone(), replicas, pods: None })
        });
        configured.iter().cloned().chain(annotated).collect()
    }

    /// The annotations of the Service that selects the data node with this address, if they ask for TLS.
    pub(super) fn tls_annotations(&self, ip: IpAddr) -> Option<&BTreeMap<String, String>> {
        let has_tls = |service: &&Service| {
            service.metadata.annotations.as_ref().is_some_and(|all| all.contains_key(TLS_CA))
        };
        let mut services = self.services.values().filter(has_tls).peekable();
        services.peek()?;
        let ip = ip.to_string();
        let has_ip = |pod: &&Pod| {
            let mut ips = pod.status.iter().flat_map(|status| status.pod_ips.iter().flatten());
            ips.any(|own| own.ip == ip)
        };
        let labels = self.pods.values().find(has_ip)?.metadata.labels.as_ref()?;
        let selects = |service: &&Service| {
            let selector = service.spec.as_ref().and_then(|spec| spec.selector.as_ref());
            let mut keys = selector.into_iter().flatten().filter(|(key, _)| *key != POD_KEY).peekable();
            keys.peek().is_some() && keys.all(|(key, value)| labels.get(key) == Some(value))
        };
        services.find(selects)?.metadata.annotations.as_ref()
    }
}

fn note<K: Clone>(known: &mut BTreeMap<String, K>, seen: &Seen<K>, metadata: impl Fn(&K) -> &ObjectMeta) {
    let name = |object: &K| metadata(object).name.clone().unwrap_or_default();
    match seen {
        Seen::All(all) => *known = all.iter().map(|one| (name(one), one.clone())).collect(),
        Seen::Changed(one) => drop(known.insert(name(one), one.clone())),
        Seen::Removed(one) => drop(known.remove(&name(one))),
        Seen::Open | Seen::Lost(_) => {}
    }
}

/// Keeps the EndpointSlices up to date until the process ends.
pub(crate) async fn keep(cluster: Rc<Cluster>) {
    let mut follows = false;
    // The last error, so that it is logged once.
    let mut failure = String::new();
    let mut written: BTreeMap<Option<String>, (EndpointSlice, Instant)> = BTreeMap::new();
    loop {
        cluster.replicas_changed.notified().await;
        let routes = cluster.replicas.borrow().routes(&cluster.routes);
        if routes.is_empty() {
            continue;
        }
        if !std::mem::replace(&mut follows, true) {
            tokio::task::spawn_local(follow(cluster.clone()));
        }
        let random_delay = Duration::from_millis(random::seed() % MAX_RANDOM_DELAY_MS);
        tokio::time::sleep(BATCH_DELAY + random_delay).await;
        let switched_at = cluster.replicas.borrow().switched_at;
        if let Some(at) = switched_at {
            tokio::time::sleep_until(at + PRIMARY_FIRST + random_delay).await;
        }
        let due: Vec<_> = routes.iter().flat_map(|route| due(&cluster, route)).collect();
        written.retain(|_, (_, at)| at.elapsed() < REPEAT_PAUSE);
        let mut waits = false;
        for slice in due {
            if written.get(&slice.metadata.name).is_some_and(|(last, _)| *last == slice) {
                waits = true;
                continue;
            }
            match write(&cluster, &slice).await {
                Ok(()) => {
                    failure.clear();
                    written.insert(slice.metadata.name.clone(), (slice, Instant::now()));
                }
                Err(text) => {
                    if text != failure {
                        let said =
                            format!("can't write the EndpointSlices of the Service for replicas: {text}");
                        cluster.log(Level::Warning, &said);
                        failure = text;
                    }
                    tokio::time::sleep(RETRY_PAUSE).await;
                    cluster.replicas_changed.notify_one();
                    break;
                }
            }
        }
        if waits {
            let _ = tokio::time::timeout(REPEAT_PAUSE, cluster.replicas_changed.notified()).await;
            cluster.replicas_changed.notify_one();
        }
    }
}

async fn follow(cluster: Rc<Cluster>) {
    let mut watch = cluster.slices.watch(&format!("{MANAGED_BY}={MANAGER}"));
    loop {
        let seen = cluster.next(&mut watch).await;
        if let Seen::Lost(error) = &seen {
            cluster.failed(error);
        }
        note(&mut cluster.replicas.borrow_mut().slices, &seen, |slice| &slice.metadata);
        cluster.replicas_changed.notify_one();
    }
}

async fn write(cluster: &Cluster, slice: &EndpointSlice) -> Result<(), String> {
    let deadline = Instant::now() + LIMIT;
    if !cluster.pace.low_priority(deadline).await {
        return Err("too many writes are waiting".to_owned());
    }
    cluster.slices.apply(slice, LIMIT).await.map_err(|error| {
        cluster.failed(&error);
        error.to_string()
    })
}

/// The EndpointSlices of a route that must be written.
fn due(cluster: &Cluster, route: &Route) -> Vec<EndpointSlice> {
    let mut view = cluster.replicas.borrow_mut();
    let selects = |service: &Service| {
        service
            .spec
            .as_ref()
            .and_then(|spec| spec.selector.as_ref())
            .is_some_and(|selector| !selector.is_empty())
    };
    if view.services.get(&route.replicas).is_some_and(selects) {
        if !view.logged.contains(&route.replicas) {
            view.logged.push(route.replicas.clone());
            let text = format!(
                "Service '{}' has a selector, so its endpoints can't be limited to the replicas. Remove the selector",
                route.replicas
            );
            cluster.log(Level::Warning, &text);
        }
        return Vec::new();
    }
    let wanted = wanted(&view, route, &cluster.setup.namespace);
    let right = |slice: &EndpointSlice| {
        let known = slice.metadata.name.as_ref().and_then(|name| view.slices.get(name));
        known.is_some_and(|known| alike(known, slice))
    };
    wanted.into_iter().filter(|slice| !right(slice)).collect()
}

/// Whether two EndpointSlices have the same endpoints, ports and Service.
fn alike(one: &EndpointSlice, other: &EndpointSlice) -> bool {
    let ports = |slice: &EndpointSlice| -> Vec<(String, Option<i32>)> {
        let ports = slice.ports.iter().flatten();
        ports.map(|port| (port.name.clone().unwrap_or_default(), port.port)).collect()
    };
    let service = |slice: &EndpointSlice| slice.metadata.labels.as_ref()?.get(SERVICE_NAME).cloned();
    one.endpoints == other.endpoints && ports(one) == ports(other) && service(one) == service(other)
}

/// The EndpointSlices that a route needs. Empty while the primary is unknown.
fn wanted(view: &ClusterView, route: &Route, namespace: &str) -> Vec<EndpointSlice> {
    let spec = |name: &String| view.services.get(name).and_then(|service| service.spec.as_ref());
    let Some(mut selector) = spec(&route.primary).and_then(|spec| spec.selector.clone()) else {
        return Vec::new();
    };
    let (Some(primary), Some(own)) = (selector.remove(POD_KEY), view.services.get(&route.replicas)) else {
        return Vec::new();
    };
    let labels = route.pods.as_ref().unwrap_or(&selector);
    // Pods of other controllers can have the same labels.
    let expected = view.pods.get(&primary).and_then(|pod| controller(&pod.metadata));
    let belongs = |pod: &&Pod| {
        let theirs = pod.metadata.labels.as_ref();
        let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
        pod.metadata.name.as_ref() != Some(&primary)
            && controller(&pod.metadata) == expected
            && !labels.is_empty()
            && labels.iter().all(|(key, value)| theirs.and_then(|theirs| theirs.get(key)) == Some(value))
            && !matches!(phase, Some("Succeeded" | "Failed"))
    };
    let mut pods: Vec<&Pod> = view.pods.values().filter(belongs).collect();
    let asked = own.metadata.annotations.as_ref().and_then(|all| all.get(FALL_BACK));
    let serves = |pod: &&Pod| is_ready(pod) && pod.metadata.deletion_timestamp.is_none();
    let notes = view.services.get(&route.primary).and_then(|service| service.metadata.annotations.as_ref());
    let closed: Vec<IpAddr> = notes.into_iter().flat_map(closed_replicas).collect();
    let is_closed = |pod: &&Pod| ips(pod).any(|ip| ip.parse().is_ok_and(|ip| closed.contains(&ip)));
    let (had_replica, primary) = (pods.iter().any(serves), view.pods.get(&primary));
    // A closed replica stays if it is all that readers have.
    if pods.iter().filter(|pod| !is_closed(pod)).chain(&primary).any(serves) {
        pods.retain(|pod| !is_closed(pod));
    }
    if (had_replica || asked.is_some_and(|value| value == "yes")) && !pods.iter().any(serves) {
        pods.extend(primary);
    }
    let families = [("IPv4", "ipv4"), ("IPv6", "ipv6")].into_iter().filter_map(|(family, suffix)| {
        let name = format!("{}-vedette-{suffix}", route.replicas);
        let endpoints: Vec<Endpoint> =
            pods.iter().filter_map(|pod| endpoint(pod, family, namespace)).collect();
        // An existing slice without endpoints is emptied, not deleted.
        let needed = !endpoints.is_empty() || view.slices.contains_key(&name);
        needed.then(|| slice(name, family, endpoints, own, &pods))
    });
    families.collect()
}

fn slice(
    name: String,
    family: &str,
    endpoints: Vec<Endpoint>,
    own: &Service,
    pods: &[&Pod],
) -> EndpointSlice {
    let service = own.metadata.name.clone().unwrap_or_default();
    let labels = [(SERVICE_NAME, service.as_str()), (MANAGED_BY, MANAGER)];
    let owner = OwnerReference {
        api_version: "v1".to_owned(),
        kind: "Service".to_owned(),
        name: service.clone(),
        uid: own.metadata.uid.clone().unwrap_or_default(),
        ..OwnerReference::default()
    };
    let ports = own.spec.iter().flat_map(|spec| spec.ports.iter().flatten()).map(|port| EndpointPort {
        name: Some(port.name.clone().unwrap_or_default()),
        port: target(port).and_then(|target| number(&target, pods)),
        protocol: Some(port.protocol.clone().unwrap_or_else(|| "TCP".to_owned())),
        ..EndpointPort::default()
    });
    EndpointSlice {
        address_type: family.to_owned(),
        ports: Some(ports.collect()),
        endpoints,
        metadata: ObjectMeta {
            name: Some(name),
            labels: Some(labels.map(|(key, value)| (key.to_owned(), value.to_owned())).into()),
            owner_references: Some(vec![owner]),
            ..ObjectMeta::default()
        },
    }
}

/// The number of a port in these Pods.
fn number(target: &TargetPort, pods: &[&Pod]) -> Option<i32> {
    let name = match target {
        TargetPort::Number(number) => return Some(i32::from(*number)),
        TargetPort::Name(name) => name,
    };
    let containers = pods.iter().filter_map(|pod| pod.spec.as_ref()).flat_map(|spec| &spec.containers);
    let mut ports = containers.flat_map(|container| container.ports.iter().flatten());
    ports.find(|port| port.name.as_ref() == Some(name)).map(|port| port.container_port)
}

fn ips(pod: &Pod) -> impl Iterator<Item = &str> {
    pod.status.iter().flat_map(|status| {
        status.pod_ips.iter().flatten().map(|ip| ip.ip.as_str()).chain(status.pod_ip.as_deref())
    })
}

fn is_ready(pod: &Pod) -> bool {
    let mut conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    conditions.any(|one| one.type_ == "Ready" && one.status == "True")
}

/// The endpoint of a Pod. `None` without an address of this family.
fn endpoint(pod: &Pod, family: &str, namespace: &str) -> Option<Endpoint> {
    let of_family = |text: &&str| {
        text.parse::<IpAddr>().is_ok_and(|ip| if family == "IPv4" { ip.is_ipv4() } else { ip.is_ipv6() })
    };
    let address = ips(pod).find(of_family)?.to_owned();
    let ready = is_ready(pod);
    let terminating = pod.metadata.deletion_timestamp.is_some();
    Some(Endpoint {
        addresses: vec![address],
        conditions: Some(EndpointConditions {
            ready: Some(ready && !terminating),
            serving: Some(ready),
            terminating: Some(terminating),
        }),
        node_name: pod.spec.as_ref().and_then(|spec| spec.node_name.clone()),
        target_ref: Some(ObjectReference {
            kind: Some("Pod".to_owned()),
            name: pod.metadata.name.clone(),
            namespace: Some(namespace.to_owned()),
            uid: pod.metadata.uid.clone(),
            ..ObjectReference::default()
        }),
        ..Endpoint::default()
    })
}

#[cfg(test)]
mod tests;
