//! `spec.service.perInstance`: a Service for each instance, and the address that clients outside Kubernetes get for it.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::Pod;
use serde_json::Value;

use crate::kubernetes::ObjectId;
use crate::operator::plan::observed::ids::id;
use crate::operator::plan::observed::model::Observed;
use crate::operator::plan::observed::servers::Report;
use crate::operator::plan::observed::set::Set;
use crate::operator::plan::observed::{pods, shards};
use crate::operator::plan::rules::objects;
use crate::operator::plan::rules::problem::Problem;
use crate::operator::plan::rules::step::Step;
use crate::operator::render::Wanted;
use crate::operator::render::outside::{WITH_SERVICE, service, service_name};
use crate::operator::types::{OutsideType, PLAIN_PORT, RedisGroup, TLS_PORT};
use crate::types::conditions::Reason;
use crate::types::objects::OUTSIDE;
use crate::types::text::with_port;

const HOSTNAME: &str = "cluster-announce-hostname";
/// By this name `vedette boot` finds a node whose host name is that of the outside.
const NODENAME: &str = "cluster-announce-human-nodename";
/// The directives that change a port for clients only, and the ports of the Service that they stand for.
const CLIENT_PORTS: [(&str, u16); 2] =
    [("cluster-announce-client-port", PLAIN_PORT), ("cluster-announce-client-tls-port", TLS_PORT)];
/// The directives that an instance of a Redis Cluster is asked for.
pub(in crate::operator) const DIRECTIVES: [&str; 4] =
    [HOSTNAME, NODENAME, CLIENT_PORTS[0].0, CLIENT_PORTS[1].0];

fn service_id(group: &RedisGroup, pod: &str) -> ObjectId {
    id(group, "v1", "Service", &service_name(pod))
}

fn recorded<'s>(group: &RedisGroup, seen: &'s Observed) -> impl Iterator<Item = &'s str> + use<'s> {
    seen.recorded(group, WITH_SERVICE).unwrap_or_default().split_whitespace()
}

/// The Pods that are to have a Service. A Pod that is being replaced keeps it, and so its address.
fn wanted(group: &RedisGroup, seen: &Observed) -> BTreeSet<String> {
    if group.spec.service.per_instance.is_none() {
        return BTreeSet::new();
    }
    let shards = (0..shards::kept(group, seen)).map(|number| format!("{}-{number}", group.name()));
    let sets: Vec<String> =
        if group.is_cluster() { shards.collect() } else { vec![group.set_name().to_owned()] };
    let planned =
        sets.iter().flat_map(|set| (0..group.spec.replicas).map(move |ordinal| format!("{set}-{ordinal}")));
    planned.chain(seen.pods.iter().map(|pod| pods::name(pod).to_owned())).collect()
}

/// The Services that exist or are to.
pub(in crate::operator) fn ids(group: &RedisGroup, seen: &Observed) -> Vec<ObjectId> {
    let mut all = wanted(group, seen);
    all.extend(recorded(group, seen).map(str::to_owned));
    all.iter().map(|pod| service_id(group, pod)).collect()
}

/// What the ConfigMap records. It is written before the Services, so a later plan finds each one that it must delete.
pub(in crate::operator) fn to_record(group: &RedisGroup, seen: &Observed) -> Option<String> {
    let mut all = wanted(group, seen);
    all.extend(
        recorded(group, seen)
            .filter(|pod| seen.objects.contains_key(&service_id(group, pod)))
            .map(str::to_owned),
    );
    (!all.is_empty()).then(|| Vec::from_iter(all).join(" "))
}

pub(in crate::operator) fn services(group: &RedisGroup, seen: &Observed) -> Vec<Wanted> {
    let of_pod = |name: &String| {
        let pod = seen.pods.iter().find(|pod| pods::name(pod) == name);
        let known =
            || seen.objects.get(&service_id(group, name))?["metadata"]["annotations"][OUTSIDE].as_str();
        let address = pod.and_then(|pod| address(group, seen, pod));
        service(group, name, address.as_deref().or_else(known))
    };
    wanted(group, seen).iter().map(of_pod).collect()
}

pub(in crate::operator) fn removals(group: &RedisGroup, seen: &Observed) -> Vec<Step> {
    let wanted = wanted(group, seen);
    let surplus = recorded(group, seen).filter(|pod| !wanted.contains(*pod));
    surplus.filter_map(|pod| objects::deletion(group, seen, service_id(group, pod))).collect()
}

/// The Service of a Pod, if it has the type of the spec, and the host at which it is reached.
fn reach<'s>(group: &RedisGroup, seen: &'s Observed, pod: &'s Pod) -> Option<(&'s Value, &'s str)> {
    let kind = group.spec.service.per_instance?;
    let service = seen.objects.get(&service_id(group, pods::name(pod)))?;
    let host = match kind {
        _ if service["spec"]["type"] != serde_json::json!(kind) => None,
        OutsideType::LoadBalancer => {
            let first = &service["status"]["loadBalancer"]["ingress"][0];
            first["hostname"].as_str().or(first["ip"].as_str())
        }
        OutsideType::NodePort => {
            let addresses = seen.node_of(pod).and_then(|node| node.status.as_ref()?.addresses.as_ref());
            let external = addresses.into_iter().flatten().find(|address| address.type_ == "ExternalIP");
            external
                .map(|one| &one.address)
                .or_else(|| pod.status.as_ref()?.host_ip.as_ref())
                .map(String::as_str)
        }
    };
    Some((service, host?))
}

/// The port at which clients outside reach this port of a Service.
fn outer_port(service: &Value, port: u16) -> Option<u16> {
    let own = service["spec"]["ports"].as_array()?.iter().find(|one| one["port"] == port)?;
    if service["spec"]["type"] == "NodePort" { own["nodePort"].as_u64()?.try_into().ok() } else { Some(port) }
}

/// `HOST:PORT` of a Pod for clients outside.
pub(in crate::operator) fn address(group: &RedisGroup, seen: &Observed, pod: &Pod) -> Option<String> {
    let (service, host) = reach(group, seen, pod)?;
    Some(with_port(host, outer_port(service, group.spec.port())?))
}

/// Why a node of a Redis Cluster can't tell clients this host, while the other nodes use its Pod's address.
fn obstacle(group: &RedisGroup, report: &Report, host: &str) -> Option<&'static str> {
    if host.contains(':') {
        Some(
            "can't announce an IPv6 address to clients. Use load balancers that have names or IPv4 addresses",
        )
    } else if report.setting(NODENAME).is_none() {
        Some(
            "would not be found after a restart with a host name of the outside. Use Redis 7.2 or later, or Valkey",
        )
    } else if group.spec.service.per_instance == Some(OutsideType::NodePort)
        && report.setting(CLIENT_PORTS[0].0).is_none()
    {
        Some(
            "can't announce a port to clients only. Use Valkey 9 or later, or set spec.service.perInstance to LoadBalancer",
        )
    } else {
        None
    }
}

/// The directives by which a node of a Redis Cluster announces itself to clients.
pub(in crate::operator) fn settings(
    group: &RedisGroup,
    seen: &Observed,
    pod: &Pod,
    report: &Report,
) -> BTreeMap<String, String> {
    let outer = reach(group, seen, pod).filter(|(_, host)| obstacle(group, report, host).is_none());
    let host = outer.map_or_else(|| group.host_of(pods::name(pod)), |(_, host)| host.to_owned());
    let ports = CLIENT_PORTS.map(|(name, port)| {
        let outer = outer.and_then(|(service, _)| outer_port(service, port)).filter(|outer| *outer != port);
        (name, outer.unwrap_or_default().to_string())
    });
    let known =
        ports.into_iter().chain([(HOSTNAME, host)]).filter(|(name, _)| report.setting(name).is_some());
    known.map(|(name, value)| (name.to_owned(), value)).collect()
}

/// Reports the first instance that clients outside can't reach.
pub(in crate::operator) fn problem(set: &Set<'_>) -> Option<Problem> {
    let (group, seen) = (&*set.group, &*set.seen);
    group.spec.service.per_instance?;
    seen.pods.iter().filter(|pod| pods::may_run(pod) && !pods::is_leaving(pod)).find_map(|pod| {
        let name = pods::name(pod);
        let Some((_, host)) = reach(group, seen, pod) else {
            let service = service_name(name);
            let message = format!(
                "The Service '{service}' has no address yet. If this takes long, see 'kubectl describe service {service}'"
            );
            return Some(Problem::passing(Reason::WaitingForAddress, message));
        };
        let report = seen.servers.report(name).filter(|_| group.is_cluster())?;
        let message = format!("Pod '{name}' runs {}, and {}", report.product, obstacle(group, report, host)?);
        Some(Problem::stalled(Reason::OutsideUnsupported, message))
    })
}
