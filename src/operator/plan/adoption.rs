//! Takes over the StatefulSet of `spec.source`.
//!
//! Until the user sets `vedette.dev/cutover`, the vedettes only observe the group, and the user's objects stay
//! unchanged. Then the vedettes record the primary, and the StatefulSet is replaced by the operator's. Its Pods
//! stay, and get one rolling update. If the annotation is removed, the operator stops changing the instances.

use serde_json::Value;

use super::{Observed, Problem, Step, id, is_owned};
use crate::kubernetes::ObjectId;
use crate::operator::render::{ADOPTED, lease_name};
use crate::operator::types::{Adopted, RedisGroup};

/// What the takeover needs next.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Takeover {
    /// Nothing: the instances are the operator's.
    Done,
    /// The user or the vedettes must do something first.
    Wait(Problem),
    /// The user's StatefulSet must be deleted, without its Pods.
    Replace(Step),
}

/// The Lease in which the vedettes record the primary.
pub(super) fn lease(group: &RedisGroup) -> ObjectId {
    id(group, "coordination.k8s.io/v1", "Lease", &lease_name(group))
}

/// What the group keeps of its former StatefulSet. The ConfigMap records it, because that StatefulSet is deleted.
pub(in crate::operator) fn adopted(group: &RedisGroup, seen: &Observed) -> Option<Adopted> {
    group.spec.source.as_ref()?;
    let set = seen.objects.get(&id(group, "apps/v1", "StatefulSet", group.set_name()));
    let record = seen.objects.get(&id(group, "v1", "ConfigMap", group.name()));
    let recorded = || {
        let text = record?["metadata"]["annotations"].get(ADOPTED)?.as_str()?;
        serde_json::from_str(text).ok()
    };
    let theirs = set.filter(|set| !is_owned(group, set)).map(Adopted::from_set);
    theirs.or_else(recorded).or_else(|| set.map(Adopted::from_set))
}

/// Decides what the takeover needs next.
pub(super) fn takeover(group: &RedisGroup, set: Option<&Value>, seen: &Observed) -> Takeover {
    let Some(source) = &group.spec.source else { return Takeover::Done };
    let (name, set_name) = (group.name(), &source.stateful_set.name);
    let problem = |reason, message| Takeover::Wait(Problem { reason, message, is_stalled: false });
    let invalid = |message| Takeover::Wait(Problem { reason: "SourceUnsuitable", message, is_stalled: true });
    let Some(adopted) = &group.adopted else {
        return invalid(format!("The StatefulSet '{set_name}' of spec.source doesn't exist"));
    };
    let theirs = set.filter(|set| !is_owned(group, set));
    if theirs.is_some() {
        if adopted.selector.is_empty() {
            return invalid(format!(
                "The StatefulSet '{set_name}' of spec.source selects its Pods without matchLabels"
            ));
        }
        if adopted.claim.is_some() != group.spec.storage.is_some() {
            let (has, do_what) =
                if adopted.claim.is_some() { ("has volumes", "with") } else { ("has no volumes", "without") };
            return invalid(format!(
                "The StatefulSet '{set_name}' of spec.source {has}: create the RedisGroup again {do_what} spec.storage"
            ));
        }
        if group.spec.tls.is_some() {
            return invalid(
                "spec.tls can only be added after the instances of spec.source are taken over".to_owned(),
            );
        }
        if let Some((pod, why)) = seen.applied.unreachable.first_key_value() {
            return problem(
                "InstanceUnreachable",
                format!("The operator can't log in to Pod '{pod}': {why}"),
            );
        }
    }
    if !group.may_change() {
        return problem(
            "WaitingForCutover",
            format!(
                "The vedettes observe the instances of '{set_name}', and nothing changes. To take them over, first remove \
                 the group from its Sentinels, if it has any, and then run \
                 'kubectl annotate redisgroup {name} vedette.dev/cutover=yes'"
            ),
        );
    }
    let Some(theirs) = theirs else { return Takeover::Done };
    let recorded = seen.objects.get(&lease(group));
    if recorded.is_none_or(|lease| lease["metadata"]["annotations"].get("vedette.dev/primary").is_none()) {
        return problem(
            "WaitingForPrimary",
            format!(
                "The vedettes have not taken over the group yet. They wait while a Sentinel monitors it. If this takes \
                 long, see 'kubectl describe service {name}'"
            ),
        );
    }
    let uid = theirs["metadata"]["uid"].as_str().unwrap_or_default().to_owned();
    Takeover::Replace(Step::Replace(id(group, "apps/v1", "StatefulSet", set_name), uid))
}
