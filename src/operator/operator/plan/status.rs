//! The status of a group, with a reason whenever it isn't ready.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Node, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::instances::{Instances, Next, Waiting};
use super::model::{Observed, Problem, id};
use super::set::Set;
use super::source::{self, RESTORED, Stage};
use super::{
    backups, causes, cluster_status, data, follower, outside, passwords, pods, primaries, publishing,
    requests, shards, spread, strict, volumes,
};
use crate::operator::render::GROUP_LABEL;
use crate::operator::types::{Binding, Condition, GroupStatus, Instance, RedisGroup, Request};
use crate::types::objects::LEAVING;

/// The label of a node that names its zone.
const ZONE: &str = "topology.kubernetes.io/zone";

/// What the status names: a problem of the group, or else that of a StatefulSet or of the cluster.
pub(super) fn first_problem(
    group: &RedisGroup,
    seen: &Observed,
    of_group: Option<Problem>,
    sets: &[(&Set<'_>, &Instances, Next)],
) -> Option<Problem> {
    let of_sets = |counts: fn(Next) -> bool| {
        let mut counted = sets.iter().filter(|(.., next)| counts(*next));
        counted.find_map(|(set, instances, next)| reason(&set.group, instances, &set.seen, *next))
    };
    let outside = || sets.iter().find_map(|(set, ..)| outside::problem(set));
    let Some(cluster) = &seen.cluster else { return of_group.or_else(|| of_sets(|_| true)).or_else(outside) };
    // A cluster that isn't asked, or that is stopped, seems to have lost all its instances.
    let of_cluster =
        cluster_status::problem(group, cluster).filter(|_| seen.servers.are_asked && group.spec.replicas > 0);
    let of_pods = || {
        sets.iter()
            .filter(|(.., next)| *next != Next::Rest)
            .find_map(|(set, ..)| cause(&set.group, &set.seen))
    };
    let is_stalled = |problem: &Option<Problem>| problem.as_ref().is_some_and(|problem| problem.is_stalled);
    if is_stalled(&of_cluster) && !is_stalled(&of_group) {
        return of_cluster;
    }
    if !is_stalled(&of_group)
        && !group.spec.paused
        && sets.iter().any(|(set, ..)| cluster_status::awaits_failover(set))
        && let Some(problem) =
            of_cluster.as_ref().filter(|problem| ["PrimaryDown", "NoMajority"].contains(&problem.reason))
    {
        let message = format!("{}. {}", problem.message, cluster_status::TAKEOVER);
        return Some(Problem::passing(problem.reason, message));
    }
    // The cluster knows best why an instance isn't ready or in sync.
    let is_own = |next| {
        !matches!(
            next,
            Next::Wait(
                Waiting::Instance(_)
                    | Waiting::Link(_)
                    | Waiting::Primary
                    | Waiting::Turn
                    | Waiting::Switchover(_)
            )
        )
    };
    let first = of_group.or_else(of_pods).or_else(|| of_sets(is_own)).or(of_cluster);
    first
        .or_else(|| of_sets(|next| !matches!(next, Next::Wait(Waiting::Turn | Waiting::Switchover(_)))))
        .or_else(|| of_sets(|_| true))
        .or_else(outside)
}

/// The status that follows from what exists.
pub(super) fn status(
    group: &RedisGroup,
    seen: &Observed,
    sets: &[Set<'_>],
    problem: Option<Problem>,
    requests: Vec<Request>,
) -> GroupStatus {
    let ready = seen.pods.iter().filter(|pod| works(pod, seen)).count();
    let binding = id(group, "v1", "Secret", &format!("{}-auth", group.name()));
    let has_binding = !passwords::replaced(group, seen).contains(&binding);
    GroupStatus {
        observed_generation: group.metadata.generation.unwrap_or_default(),
        primary: seen.primary().map(str::to_owned),
        ready: format!("{ready}/{}", group.spec.replicas * group.spec.shards.unwrap_or(1)),
        replicas: i32::try_from(sets.iter().map(|set| set.seen.pods.len()).max().unwrap_or_default())
            .unwrap_or(i32::MAX),
        selector: format!("{GROUP_LABEL}={}", group.name()),
        binding: has_binding.then_some(Binding { name: binding.name }),
        instances: sets
            .iter()
            .flat_map(|set| set.seen.pods.iter().map(|pod| instance(group, pod, &set.seen)))
            .collect(),
        shards: seen
            .cluster
            .as_ref()
            .map(|cluster| cluster_status::entries(cluster, sets, shards::kept(group, seen)))
            .unwrap_or_default(),
        slots_to_move: seen
            .cluster
            .as_ref()
            .and_then(|cluster| cluster.to_move.try_into().ok())
            .filter(|count| *count > 0),
        last_backup: backups::last(group, seen),
        restorable: follower::restorable(group, seen),
        requests,
        conditions: conditions(group, seen, sets, problem),
    }
}

/// Kubernetes calls the Pods of a lost node ready for most of a minute. If no server answers, the fault may be in the
/// operator's network.
fn works(pod: &Pod, seen: &Observed) -> bool {
    pods::is_ready(pod)
        && !(seen.servers.is_silent(pods::name(pod)) && seen.servers.reports().next().is_some())
}

pub(super) fn zone(node: &Node) -> Option<String> {
    node.metadata.labels.as_ref()?.get(ZONE).cloned()
}

fn instance(group: &RedisGroup, pod: &Pod, seen: &Observed) -> Instance {
    let name = pods::name(pod);
    let role = match (seen.primary() == Some(name), works(pod, seen)) {
        (true, _) => "Primary",
        (false, true) => "Replica",
        (false, false) => "None",
    };
    let address = pod.status.as_ref().and_then(|status| status.pod_ip.as_ref());
    let lag = data::primary(seen).zip(address).and_then(|(primary, address)| primary.lags.get(address));
    Instance {
        name: name.to_owned(),
        role: role.to_owned(),
        node: pods::node(pod).to_owned(),
        zone: seen.node_of(pod).and_then(zone),
        version: seen.servers.report(name).map(|report| report.product.clone()),
        // A replica acknowledges once a second, so 1 would come and go.
        lag: lag.and_then(|lag| i64::try_from(if *lag < 2 { 0 } else { *lag }).ok()),
        outside: outside::address(group, seen, pod),
    }
}

/// If other instances run and wait only for this Pod, adds how to go on without its data.
fn with_way_out(mut problem: Problem, group: &RedisGroup, pod: &Pod, seen: &Observed) -> Problem {
    let awaited = data::awaited_primary(group, seen).map(volumes::name);
    let own = pods::claim(pod, &seen.claims).map(volumes::name);
    let has_other_data = seen.servers.reports().any(|(_, report)| report.used_databases > 0);
    if let Some(claim) = awaited.filter(|_| awaited == own && has_other_data) {
        problem.message = format!(
            "{}. The other instances wait for this Pod, because its volume has the last writes. To give these up, run \
             'kubectl delete pvc {claim} --wait=false'",
            problem.message
        );
    }
    problem
}

/// What Kubernetes says about the first Pod that doesn't start.
fn cause(group: &RedisGroup, seen: &Observed) -> Option<Problem> {
    let of_pod = |pod: &Pod| Some(with_way_out(causes::of_pod(pod, seen)?, group, pod, seen));
    seen.pods.iter().filter(|pod| !pods::is_ready(pod)).find_map(of_pod).or_else(|| causes::refused_pod(seen))
}

/// Why the instances of a StatefulSet aren't ready. `None` if they are.
fn reason(group: &RedisGroup, instances: &Instances, seen: &Observed, next: Next) -> Option<Problem> {
    if let Some(problem) = cause(group, seen).filter(|_| next != Next::Rest) {
        return Some(problem);
    }
    if let Next::Evict(ordinal) = next
        && let Some(problem) = data::only_copy(group, seen, ordinal)
    {
        return Some(problem);
    }
    // Who moves the role of the primary.
    let log = if group.is_cluster() { "the log of the operator" } else { "'kubectl logs vedette-0'" };
    let updates = instances.pods.iter().any(|pod| !pod.is_updated);
    let waiting = if updates { "UpdatingReplicas" } else { "WaitingForInstance" };
    let pod = |ordinal| format!("{}-{ordinal}", group.set_name());
    let (reason, message) = match next {
        Next::Rest => return None,
        Next::Scale(count) if group.is_cluster() => {
            ("Scaling", format!("The shard '{}' gets {count} instances", group.set_name()))
        }
        Next::Scale(count) => ("Scaling", format!("The number of instances changes to {count}")),
        Next::HandOver(ordinal) => {
            let message = format!(
                "The primary '{}' hands over its role and is removed. If this takes long, see {log}",
                pod(ordinal)
            );
            ("Scaling", message)
        }
        Next::SwitchOver(_) => {
            ("SwitchingOver", format!("The primary hands over its role. If this takes long, see {log}"))
        }
        Next::Wait(Waiting::Writes) => (
            "Scaling",
            "Writes are stopped. All instances stop when the replicas have the last one".to_owned(),
        ),
        Next::Wait(Waiting::Record) => return strict::waiting(group, seen, instances),
        Next::Wait(Waiting::Files) => return data::conversion(group, seen),
        Next::Wait(Waiting::Persistence) => {
            let message = "The instances keep running, because the next ones would find no file with the data. Remove \
                           'appendonly' from spec.config, or set spec.replicas back until the takeover is complete";
            return Some(Problem::stalled("NotPersistent", message.to_owned()));
        }
        Next::Evict(ordinal) if instances.primary == Some(ordinal) => {
            let message = format!(
                "The primary '{}' hands over its role and is replaced. If this takes long, see {log}",
                pod(ordinal)
            );
            ("UpdatingPrimary", message)
        }
        Next::Evict(ordinal) => ("UpdatingReplicas", format!("The replica '{}' is replaced", pod(ordinal))),
        Next::Wait(Waiting::Instance(ordinal)) if instances.pods.iter().all(|pod| pod.ordinal != ordinal) => {
            let message = format!(
                "The Pod '{}' doesn't exist yet. If this takes long, see 'kubectl describe statefulset {}'",
                pod(ordinal),
                group.set_name()
            );
            (waiting, message)
        }
        Next::Wait(Waiting::Instance(ordinal)) => {
            let name = pod(ordinal);
            let is_leaving = instances.pods.iter().any(|pod| pod.ordinal == ordinal && pod.is_leaving);
            let state = if is_leaving { "being deleted" } else { "starting or synchronizing" };
            let message = format!(
                "The instance '{name}' is {state}. If this takes long, see 'kubectl describe pod {name}' and \
                 'kubectl logs {name} -c redis'"
            );
            (waiting, message)
        }
        Next::Wait(Waiting::Link(ordinal)) => {
            let name = pod(ordinal);
            let message = format!(
                "The instance '{name}' has no link to a primary. If this takes long, see 'kubectl logs {name} -c redis' \
                 and {log}"
            );
            (waiting, message)
        }
        Next::Wait(Waiting::Turn) => (
            waiting,
            format!(
                "The shard '{}' waits until no slot moves, and each other shard is whole",
                group.set_name()
            ),
        ),
        Next::Wait(Waiting::Primary) if group.is_cluster() => {
            ("WaitingForPrimary", format!("The shard '{}' has no primary that is ready", group.set_name()))
        }
        Next::Wait(Waiting::Primary) => {
            let message = "The fleet has not chosen a primary yet. If this takes long, see 'kubectl logs vedette-0' and \
                           'kubectl describe service'";
            ("WaitingForPrimary", message.to_owned())
        }
        Next::Wait(Waiting::Switchover(ordinal)) => {
            let name = pod(ordinal);
            let command = if seen.pods.len() > 1 {
                format!("annotate pod {name} {LEAVING}=yes")
            } else {
                format!("delete pod {name}")
            };
            let who = if group.is_cluster() {
                format!("The primary of '{}'", group.set_name())
            } else {
                "Only the primary".to_owned()
            };
            let message = format!(
                "{who} is not updated, because spec.update.primary is Manual. To switch over and replace \
                 it, run 'kubectl {command}'"
            );
            ("WaitingForSwitchover", message)
        }
        Next::Wait(Waiting::Controller) => {
            let message = format!(
                "The group's objects are being written. If this takes long, see 'kubectl describe statefulset {}'",
                group.set_name()
            );
            ("Applying", message)
        }
    };
    Some(Problem::passing(reason, message))
}

/// A condition of an object that has the `known` ones.
pub(super) fn condition(
    object: &ObjectMeta,
    known: &[Condition],
    now: Timestamp,
    [kind, status, reason, message]: [&str; 4],
) -> Condition {
    let known = known.iter().find(|known| known.kind == kind && known.status == status);
    Condition {
        kind: kind.to_owned(),
        status: status.to_owned(),
        reason: reason.to_owned(),
        message: message.to_owned(),
        last_transition_time: known
            .map_or_else(|| passwords::written(now), |known| known.last_transition_time.clone()),
        observed_generation: object.generation.unwrap_or_default(),
    }
}

/// The status, the reason and the message of the condition `Available`, for a group with one primary.
fn availability(seen: &Observed) -> (&'static str, &'static str, String) {
    let (status, reason, message) = match seen.primary_pod().filter(|pod| pods::is_ready(pod)) {
        None => ("False", "NoPrimary", "No primary is ready"),
        Some(pod) if seen.servers.is_silent(pods::name(pod)) => {
            ("Unknown", "PrimarySilent", "The primary doesn't answer the operator")
        }
        Some(pod) if seen.servers.report(pods::name(pod)).is_some_and(|report| !report.is_primary) => {
            ("False", "NoPrimary", "The Service leads to an instance that is not a primary")
        }
        Some(_) if data::refuses_writes(seen) => (
            "False",
            "WritesRefused",
            "The primary has too few replicas in sync, has a full volume, or is stopping",
        ),
        Some(_) => ("True", "PrimaryReady", "The Service leads to a primary that is ready"),
    };
    (status, reason, message.to_owned())
}

pub(super) fn conditions(
    group: &RedisGroup,
    seen: &Observed,
    sets: &[Set<'_>],
    problem: Option<Problem>,
) -> Vec<Condition> {
    let condition = |kind: &str, status: &str, reason: &str, message: &str| {
        condition(&group.metadata, &group.status.conditions, seen.now, [kind, status, reason, message])
    };
    let (status, reason, message) = seen
        .cluster
        .as_ref()
        .map_or_else(|| availability(seen), |cluster| cluster_status::availability(cluster, seen, sets));
    let mut all = vec![condition("Available", status, reason, &message)];
    match problem {
        None => all.push(condition("Ready", "True", "Ready", "The instances are as the spec describes them")),
        Some(Problem { reason, message, is_stalled }) => {
            all.push(condition("Ready", "False", reason, &message));
            all.push(condition(if is_stalled { "Stalled" } else { "Reconciling" }, "True", reason, &message));
        }
    }
    all.extend(
        strict::condition(group, seen)
            .map(|(status, reason, message)| condition(strict::PROTECTED, status, reason, &message)),
    );
    let of_primaries = || Some(("Crowded", primaries::warning(&primaries::places(sets)?)?));
    let crowded = sets.iter().find_map(|set| spread::warning(&set.group, &set.seen)).or_else(of_primaries);
    all.extend(crowded.map(|(reason, message)| condition("Spread", "False", reason, &message)));
    let emptied = sets.iter().find_map(|set| cluster_status::emptied(seen.cluster.as_ref()?, set));
    all.extend(emptied.map(|message| condition("DataKept", "False", "RestartedEmpty", &message)));
    all.extend(
        passwords::line_feed(group, seen)
            .map(|message| condition("PasswordClean", "False", "LineFeed", &message)),
    );
    let restored = source::progress(group, seen).filter(|progress| progress.stage == Stage::Done);
    all.extend(restored.map(|progress| condition(RESTORED, "True", RESTORED, &progress.note)));
    all.extend(
        requests::refusal(group)
            .map(|message| condition("RequestAccepted", "False", "RequestRefused", &message)),
    );
    let published = publishing::condition(group, seen);
    all.extend(
        published
            .map(|[status, reason, message]| condition(publishing::PUBLISHED, &status, &reason, &message)),
    );
    for (kind, found) in [
        (backups::BACKED_UP, backups::condition(group, seen)),
        (follower::FOLLOWING, follower::condition(group, seen)),
    ] {
        all.extend(found.map(|(status, reason, message)| condition(kind, status, reason, &message)));
    }
    all
}
