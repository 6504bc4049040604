//! Replaces Pods that Kubernetes alone never replaces: those of a lost node, and those whose volume is lost.
//!
//! An instance is replaced only while another one is a ready primary, from which the new Pod gets the data.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::{Observed, Step, id, pods};
use crate::kubernetes::ObjectId;
use crate::operator::types::RedisGroup;

/// How long a working kubelet may need to remove a Pod after its grace period has ended.
const KUBELET_DELAY: SignedDuration = SignedDuration::from_secs(30);

/// The next steps for the instances, and for the members of the fleet if the operator created it.
pub(super) fn steps(
    group: &RedisGroup,
    seen: &Observed,
    primary: Option<&str>,
    has_own_fleet: bool,
) -> Vec<Step> {
    let has_primary = seen.pods.iter().any(|pod| Some(pods::name(pod)) == primary && pods::is_ready(pod));
    let replicas = || seen.pods.iter().filter(|pod| has_primary && !pods::is_ready(pod));
    let members = seen.members.iter().filter(|_| has_own_fleet);
    let abandoned = replicas().chain(members).filter(|pod| is_abandoned(pod, seen.now)).map(|pod| {
        let (pod, uid) = identify(group, "Pod", pod);
        Step::Abandon(pod, uid)
    });
    abandoned.chain(replicas().filter_map(|pod| replace_volume(group, seen, pod))).collect()
}

/// The time until the next Pod that is being deleted counts as abandoned.
pub(super) fn due_in(seen: &Observed) -> Option<Duration> {
    let deadlines = seen.pods.iter().chain(&seen.members).filter_map(deadline);
    deadlines.filter_map(|deadline| deadline.duration_since(seen.now).try_into().ok()).min()
}

/// Whether a deleted Pod still exists although its kubelet should have killed and removed it. Kubernetes deletes the
/// Pods of a node that doesn't answer, but then waits for that node without a limit.
pub(super) fn is_abandoned(pod: &Value, now: Timestamp) -> bool {
    deadline(pod).is_some_and(|deadline| deadline < now)
}

/// `deletionTimestamp` is the end of the grace period.
fn deadline(pod: &Value) -> Option<Timestamp> {
    let end: Timestamp = pod["metadata"]["deletionTimestamp"].as_str()?.parse().ok()?;
    // The API server first sets the grace period to 0, and then removes the Pod. If the request ends in between, it must
    // be repeated. Repeating it doesn't help against a finalizer.
    let is_forced = pod["metadata"]["deletionGracePeriodSeconds"] == 0;
    let awaits_finalizer = is_forced && pod["metadata"]["finalizers"].get(0).is_some();
    end.checked_add(KUBELET_DELAY).ok().filter(|_| !awaits_finalizer)
}

/// A claim in the phase `Lost` has no volume any more, so its deletion deletes no data. It stays until its Pod is
/// evicted. The StatefulSet controller then creates both again.
fn replace_volume(group: &RedisGroup, seen: &Observed, pod: &Value) -> Option<Step> {
    let claim = pods::claim(pod, &seen.claims).filter(|claim| claim["status"]["phase"] == "Lost")?;
    if claim["metadata"].get("deletionTimestamp").is_none() {
        let (claim, uid) = identify(group, "PersistentVolumeClaim", claim);
        return Some(Step::DeleteClaim(claim, uid));
    }
    let (id, uid) = identify(group, "Pod", pod);
    (!pods::is_leaving(pod)).then_some(Step::Evict(id, uid))
}

/// The id and the uid of an item of a list, which lacks its kind.
fn identify(group: &RedisGroup, kind: &str, object: &Value) -> (ObjectId, String) {
    let text = |field: &str| object["metadata"][field].as_str().unwrap_or_default();
    (id(group, "v1", kind, text("name")), text("uid").to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pod(name: &str, is_ready: bool) -> Value {
        json!({
            "metadata": {"name": name, "uid": "u"},
            "spec": {"volumes": [{"persistentVolumeClaim": {"claimName": format!("data-{name}")}}]},
            "status": {"conditions": [{"type": "Ready", "status": if is_ready { "True" } else { "False" }}]},
        })
    }

    /// The grace period ends one minute after the epoch.
    fn deleted(name: &str) -> Value {
        let mut pod = pod(name, false);
        pod["metadata"]["deletionTimestamp"] = "1970-01-01T00:01:00Z".into();
        pod
    }

    fn at(second: i64, pods: Vec<Value>) -> Observed {
        Observed { pods, now: Timestamp::from_second(second).unwrap(), ..Observed::default() }
    }

    fn plan(seen: &Observed) -> Vec<Step> {
        steps(&RedisGroup::default(), seen, Some("a"), true)
    }

    fn named(kind: &str, name: &str) -> ObjectId {
        id(&RedisGroup::default(), "v1", kind, name)
    }

    #[test]
    fn a_deleted_replica_is_abandoned_only_after_its_grace_period() {
        let pods = vec![pod("a", true), deleted("b")];
        let early = at(89, pods.clone());
        assert_eq!((plan(&early), due_in(&early)), (vec![], Some(Duration::from_secs(1))));
        let mut late = at(91, pods);
        assert_eq!((plan(&late), due_in(&late)), (vec![Step::Abandon(named("Pod", "b"), "u".into())], None));
        late.pods[1]["metadata"]["deletionGracePeriodSeconds"] = 0.into();
        assert_eq!(plan(&late).len(), 1, "an interrupted deletion must be repeated");
        late.pods[1]["metadata"]["finalizers"] = json!(["example.com/keep"]);
        assert_eq!(plan(&late), [], "the step must not be repeated without end");
    }

    #[test]
    fn no_instance_is_abandoned_without_a_ready_primary() {
        assert_eq!(plan(&at(91, vec![deleted("a"), pod("b", true)])), []);
        assert_eq!(plan(&at(91, vec![pod("a", false), deleted("b")])), []);
    }

    #[test]
    fn members_of_a_fleet_of_the_user_are_never_abandoned() {
        let seen = Observed { members: vec![deleted("vedette-0")], ..at(91, vec![]) };
        assert_eq!(plan(&seen), [Step::Abandon(named("Pod", "vedette-0"), "u".into())]);
        assert_eq!(steps(&RedisGroup::default(), &seen, None, false), []);
    }

    #[test]
    fn only_a_lost_claim_of_a_failed_replica_is_deleted() {
        let with = |is_ready: [bool; 2], phase: &str| {
            let claim = |name| json!({"metadata": {"name": name, "uid": "u"}, "status": {"phase": phase}});
            let pods = vec![pod("a", is_ready[0]), pod("b", is_ready[1])];
            plan(&Observed { claims: ["data-a", "data-b"].map(claim).into(), ..at(0, pods) })
        };
        let deletion = Step::DeleteClaim(named("PersistentVolumeClaim", "data-b"), "u".into());
        assert_eq!(with([true, false], "Lost"), [deletion]);
        assert_eq!(with([true, false], "Bound"), []);
        assert_eq!(with([true, true], "Lost"), []);
        assert_eq!(with([false, false], "Lost"), []);
    }
}
