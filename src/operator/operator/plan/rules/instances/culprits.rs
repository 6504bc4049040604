//! The part of the spec that keeps a Pod from starting.

use jiff::SignedDuration;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};

use crate::operator::plan::observed::model::Observed;
use crate::operator::plan::observed::{pods, volumes};
use crate::operator::plan::rules::problem::Problem;
use crate::operator::types::RedisGroup;
use crate::types::conditions::Reason;

/// A claim without a StorageClass gets a volume that was made by hand within this time, or never.
const BINDING: SignedDuration = SignedDuration::from_secs(30);
/// A volume that isn't provisioned within this time needs a person.
const PROVISIONING: SignedDuration = SignedDuration::from_mins(5);

/// Replaces the problem of a Pod by a more exact one, if there is one.
pub(in crate::operator) fn refine(
    problem: Problem,
    group: &RedisGroup,
    pod: &Pod,
    seen: &Observed,
) -> Problem {
    let exact = if problem.reason == Reason::InstanceFails {
        refusal(group, pod).map(|message| Problem::stalled(Reason::SettingRefused, message))
    } else if problem.reason == Reason::WaitingForVolume {
        unbound(group, pod, seen, &problem.message).map(|message| Problem::stalled(problem.reason, message))
    } else {
        None
    };
    exact.unwrap_or(problem)
}

/// What the server has refused at its start. The log isn't quoted, because the refused line may have a password.
fn refusal(group: &RedisGroup, pod: &Pod) -> Option<String> {
    let server = pods::server_status(pod).filter(|_| !pods::may_run(pod))?;
    let end = server.state.iter().chain(&server.last_state).find_map(|state| state.terminated.as_ref())?;
    let log = end.message.as_deref()?;
    let is_refused = |name: &&String| {
        [format!(">>> '{name} "), format!("Module Configuration: {name}\n")]
            .iter()
            .any(|text| log.contains(text))
    };
    let (what, remedy) = if let Some(name) = group.spec.config.keys().find(is_refused) {
        (format!("refuses the directive '{name}'"), "Correct its name or its value in spec.config")
    } else if log.contains("Can't load module from") {
        ("can't load a module".to_owned(), "Correct loadmodule in spec.config, or spec.image")
    } else if log.contains("Module Configuration detected") {
        (
            "doesn't know a directive".to_owned(),
            "Correct spec.config, or load the module that has the directive",
        )
    } else if log.contains("Failed to configure TLS") {
        (
            "can't set up TLS".to_owned(),
            "Correct the Secret of spec.tls, or the directives for TLS in spec.config",
        )
    } else if log.contains("because of ACL errors") {
        ("refuses the rules of a user".to_owned(), "Correct spec.users")
    } else {
        return None;
    };
    let name = pods::name(pod);
    Some(format!(
        "The server in Pod '{name}' {what}, and exits. {remedy}. 'kubectl logs {name} -c redis' has the error"
    ))
}

/// Why the claim of a Pod won't get a volume by itself. `usual` is the message while it still may.
fn unbound(group: &RedisGroup, pod: &Pod, seen: &Observed, usual: &str) -> Option<String> {
    let claim = pods::claim(pod, &seen.claims).filter(|claim| volumes::phase(claim) == "Pending")?;
    let age = seen.now.duration_since(claim.metadata.creation_timestamp.as_ref()?.0);
    let (name, class) = (volumes::name(claim), claim.spec.as_ref()?.storage_class_name.as_ref());
    // While the StatefulSet exists, it creates a deleted claim again.
    let again = format!(
        "Or, if the group has no data yet, run 'kubectl delete redisgroup {} --cascade=foreground', then delete its pending \
         claims, and create it again with the right spec.storage.storageClassName",
        group.name()
    );
    match group.spec.storage.as_ref()?.storage_class_name.as_ref() {
        Some(wanted) if class != Some(wanted) && age > BINDING => Some(format!(
            "The claim '{name}' has no volume, and doesn't ask for the StorageClass '{wanted}'. An earlier group may have left \
             it. Run 'kubectl delete pvc {name}' and 'kubectl delete pod {}'",
            pods::name(pod)
        )),
        None if class.is_none() && age > BINDING => Some(format!(
            "The claim '{name}' gets no volume, because the cluster has no default StorageClass. Make one the default. {again}"
        )),
        Some(class) if lacks_class(claim, seen) => Some(format!(
            "The claim '{name}' gets no volume, because the StorageClass '{class}' doesn't exist. Create it. {again}"
        )),
        Some(_) | None => (age > PROVISIONING).then(|| usual.to_owned()),
    }
}

/// Whether the Events about claims are needed.
pub(in crate::operator) fn lacks_volume(seen: &Observed) -> bool {
    seen.claims.iter().any(|claim| volumes::phase(claim) == "Pending")
}

/// The operator may not read StorageClasses, but an Event of the claim says that its class is missing.
fn lacks_class(claim: &PersistentVolumeClaim, seen: &Observed) -> bool {
    let own = seen
        .provisionings
        .iter()
        .filter(|event| event.regarding.as_ref().is_some_and(|it| it.uid == claim.metadata.uid));
    let mut notes = own.filter_map(|event| event.note.as_deref());
    notes.any(|note| note.starts_with("storageclass.storage.k8s.io") && note.ends_with("not found"))
}
