//! The condition `Forwarding`.

use k8s_openapi::api::core::v1::Pod;
use rustls::client::verify_server_name;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;

use crate::operator::plan::observed::model::Observed;
use crate::operator::plan::observed::{forwarders, jobs, pods, times};
use crate::operator::plan::rules::forwarder;
use crate::operator::render;
use crate::operator::types::{Condition, FORWARDING, Forwarder, GroupStatus, RedisGroup};
use crate::types::conditions::Status;
use crate::types::text::cut;

/// The reasons. A status has the name of the variant, and users match it. So no variant may be renamed.
#[derive(Clone, Copy, Debug)]
enum Reason {
    ForwardersReady,
    LoginsReady,
    ForwardersChanging,
    ForwardersWaiting,
    ForwardersUnknown,
    ForwarderFails,
    PodNotStarted,
    NameTaken,
    WriteRefused,
}

impl Reason {
    const fn status(self) -> Status {
        match self {
            Self::ForwardersReady | Self::LoginsReady => Status::True,
            Self::ForwardersChanging | Self::ForwardersWaiting | Self::ForwardersUnknown => Status::Unknown,
            Self::ForwarderFails | Self::PodNotStarted | Self::NameTaken | Self::WriteRefused => {
                Status::False
            }
        }
    }
}

/// `has_steps`: the plan has writes for the forwarders. `None` without `spec.forwarder`, once its objects are deleted.
pub(in crate::operator) fn condition(
    group: &RedisGroup,
    seen: &Observed,
    has_steps: bool,
) -> Option<Condition> {
    let found = match (&seen.forwarders.error, &group.spec.forwarder) {
        (Some(why), _) => {
            (Reason::ForwardersUnknown, format!("The operator can't read the forwarders: {why}"))
        }
        (None, Some(spec)) => find(group, spec, seen, has_steps),
        (None, None) if has_steps || group.spec.paused && !seen.forwarders.objects.is_empty() => {
            (Reason::ForwardersChanging, "The objects of the forwarders aren't deleted yet".to_owned())
        }
        (None, None) => return None,
    };
    Some(written(group, seen, found))
}

/// Changes the status after the API server refused one of `Plan::forwarder_steps`.
pub(in crate::operator) fn forwarder_refused(
    group: &RedisGroup,
    seen: &Observed,
    status: &mut GroupStatus,
    why: &str,
) {
    let message = format!("The API server refuses a write for the forwarders: {why}");
    status.conditions.retain(|condition| condition.kind != FORWARDING);
    status.conditions.push(written(group, seen, (Reason::WriteRefused, message)));
}

fn written(group: &RedisGroup, seen: &Observed, (reason, message): (Reason, String)) -> Condition {
    let known = group.status.condition(FORWARDING).filter(|known| known.has(reason.status()));
    Condition {
        kind: FORWARDING.to_owned(),
        status: reason.status().as_str().to_owned(),
        reason: format!("{reason:?}"),
        message,
        last_transition_time: known
            .map_or_else(|| times::written(seen.now), |known| known.last_transition_time.clone()),
        observed_generation: group.metadata.generation.unwrap_or_default(),
    }
}

fn find(group: &RedisGroup, spec: &Forwarder, seen: &Observed, has_steps: bool) -> (Reason, String) {
    let name = group.forwarder_name();
    if let Some(id) = forwarders::taken(group, seen) {
        let message = format!(
            "The {} '{}' exists and doesn't belong to this RedisGroup. Delete it, or remove spec.forwarder",
            id.kind, id.name
        );
        return (Reason::NameTaken, message);
    }
    if let Some(why) = forwarder::delay(group, spec, seen).filter(|_| spec.replicas > 0) {
        return (Reason::ForwardersWaiting, why.to_owned());
    }
    if has_steps || seen.forwarders.objects.is_empty() {
        return (Reason::ForwardersChanging, "The objects of the forwarders aren't written yet".to_owned());
    }
    if spec.replicas == 0 {
        return (Reason::LoginsReady, format!("The Secret '{name}' has the logins for sidecars"));
    }
    if forwarder::is_stopped(group, seen) {
        return (Reason::ForwardersWaiting, "No forwarder runs while spec.replicas is 0".to_owned());
    }
    if is_complete(spec, seen) {
        let confirms = if spec.confirm { ", and confirm each write" } else { "" };
        let warning = if lacks_name(group, seen) == Some(true) {
            format!(
                ". The certificate of spec.tls lacks the name '{}', which clients may check",
                group.forwarder_host()
            )
        } else {
            String::new()
        };
        return (
            Reason::ForwardersReady,
            format!("The forwarders of the Service '{name}' are ready{confirms}{warning}"),
        );
    }
    let staying = || forwarders::pods(seen).filter(|pod| !pods::is_leaving(pod));
    let of_pods = staying().filter(|pod| !pods::is_ready(pod)).find_map(|pod| fault(pod, seen));
    of_pods.or_else(|| of_deployment(&name, seen)).unwrap_or_else(|| {
        let ready = staying().filter(|pod| pods::is_ready(pod)).count();
        let message = format!(
            "Forwarders are started, replaced or removed. {ready} are ready, and the spec has {}",
            spec.replicas
        );
        (Reason::ForwardersChanging, message)
    })
}

/// Whether the wanted Pods are ready, and no older one is left.
fn is_complete(spec: &Forwarder, seen: &Observed) -> bool {
    forwarders::deployment(seen).is_some_and(|own| {
        own["status"]["observedGeneration"] == own["metadata"]["generation"]
            && ["updatedReplicas", "readyReplicas"].iter().all(|field| own["status"][field] == spec.replicas)
            && i32::try_from(forwarders::pods(seen).count()) == Ok(spec.replicas)
    })
}

fn fault(pod: &Pod, seen: &Observed) -> Option<(Reason, String)> {
    let name = pods::name(pod);
    let mut containers = pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
    if let Some(why) = containers.find_map(jobs::failure) {
        return Some((Reason::ForwarderFails, format!("Pod '{name}' has exited: {why}")));
    }
    let why = jobs::start_obstacle(pod, jobs::is_late(&pod.metadata, seen))?;
    Some((Reason::PodNotStarted, format!("Pod '{name}' can't start: {why}")))
}

fn of_deployment(name: &str, seen: &Observed) -> Option<(Reason, String)> {
    let mut conditions = forwarders::deployment(seen)?["status"]["conditions"].as_array()?.iter();
    let failed = conditions.find(|one| {
        one["type"] == "ReplicaFailure" && one["status"] == "True"
            || one["reason"] == "ProgressDeadlineExceeded"
    })?;
    let why = cut(failed["message"].as_str()?, jobs::LONGEST);
    Some((Reason::PodNotStarted, format!("The Deployment '{name}' lacks a ready Pod: {why}")))
}

/// Whether the group's certificate isn't valid for the forwarders' name. `None` without a certificate that can be read.
fn lacks_name(group: &RedisGroup, seen: &Observed) -> Option<bool> {
    let text = render::text(seen.secret(group, &group.tls_secret()?)?, "tls.crt")?;
    let certificate = CertificateDer::from_pem_slice(text.as_bytes()).ok()?;
    let name = ServerName::try_from(group.forwarder_host()).ok()?;
    Some(verify_server_name(&ParsedCertificate::try_from(&certificate).ok()?, &name).is_err())
}
