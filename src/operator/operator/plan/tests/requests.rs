//! Requests by annotations. In the group with one primary, the operator is killed after each write.

use serde_json::json;

use super::cluster::{Cluster, State};
use super::namespace::{Namespace, any_index};
use super::problems::{condition, outcome, report};
use super::{reconcile, settle};
use crate::operator::plan::{Step, contact, id, publication};
use crate::operator::render::{password_hash, text};
use crate::operator::types::RequestState::{Done, Ignored, Refused, Withdrawn};
use crate::operator::types::{NEW_PASSWORD, REPLACE, RedisGroup, RequestState, SWITCHOVER};
use crate::protocol::copy::DataCopy;

pub(super) fn annotate(group: &mut RedisGroup, annotation: &str, value: &str) {
    group.metadata.annotations.get_or_insert_default().insert(annotation.to_owned(), value.to_owned());
}

fn last(group: &RedisGroup) -> (RequestState, &str) {
    let request = group.status.requests.last().unwrap();
    (request.state, &request.message)
}

fn at_rest(replicas: i32) -> Cluster {
    let mut cluster = Cluster::new(false);
    cluster.is_calm = true;
    cluster.edit("replicas", json!(replicas));
    settle(&mut cluster, &[any_index()]);
    cluster
}

/// Makes a request, and returns all steps until the group is at rest.
fn request(cluster: &mut Cluster, annotation: &str, value: &str) -> Vec<Step> {
    annotate(&mut cluster.group, annotation, value);
    let mut steps = Vec::new();
    for _ in 0..30 {
        steps.extend(cluster.plan().steps.into_iter().take(1));
        reconcile(cluster, 1);
        while cluster.advance(any_index()) {}
    }
    steps
}

fn reason(group: &RedisGroup) -> &str {
    &group.status.condition("Ready").unwrap().reason
}

fn uids(cluster: &Cluster) -> Vec<String> {
    cluster.pods.values().map(|pod| pod.uid.clone()).collect()
}

#[test]
fn a_switchover_restarts_no_pod_and_is_not_repeated_by_an_old_manifest() {
    let mut cluster = at_rest(2);
    let (first, before) = (cluster.primary().unwrap(), uids(&cluster));
    let steps = request(&mut cluster, SWITCHOVER, &format!("cache-{first}/a"));
    assert!(matches!(steps[..], [Step::BeginSwitchover(_), Step::EndSwitchover(_)]), "{steps:?}");
    assert_eq!((cluster.primary(), last(&cluster.group).0), (Some(1 - first), Done));
    request(&mut cluster, SWITCHOVER, &format!("cache-{}/b", 1 - first));
    assert_eq!(request(&mut cluster, SWITCHOVER, &format!("cache-{first}/a")), []);
    assert_eq!((cluster.primary(), uids(&cluster), reason(&cluster.group)), (Some(first), before, "Ready"));
}

#[test]
fn a_request_continues_a_manual_update() {
    for annotation in [SWITCHOVER, REPLACE] {
        let mut cluster = at_rest(3);
        let primary = cluster.primary().unwrap();
        cluster.edit("update", json!({"primary": "Manual"}));
        cluster.edit("image", json!("valkey:9"));
        request(&mut cluster, annotation, "");
        assert_eq!(reason(&cluster.group), "WaitingForSwitchover");
        let value = format!("cache-{primary}/{}", cluster.pods[&primary].uid);
        request(&mut cluster, annotation, &value);
        assert_eq!((reason(&cluster.group), cluster.outdated()), ("Ready", vec![]));
    }
}

#[test]
fn the_only_instance_is_replaced_once_and_keeps_its_data() {
    let mut cluster = at_rest(1);
    cluster.write();
    let before = uids(&cluster);
    let steps = request(&mut cluster, REPLACE, "cache-0/2099-01-01T00:00:00Z");
    assert_eq!(steps.iter().filter(|step| matches!(step, Step::Evict(..))).count(), 1);
    assert!(uids(&cluster) != before && cluster.pods.len() == 1, "{cluster}");
    assert_eq!((cluster.server(0).unwrap().data, last(&cluster.group).0), (1, Done));
}

#[test]
fn the_only_copy_beside_an_empty_primary_is_not_replaced() {
    let mut cluster = at_rest(2);
    let ordinal = 1 - cluster.primary().unwrap();
    let [primary, replica] = [1 - ordinal, ordinal].map(|ordinal| format!("cache-{ordinal}"));
    annotate(&mut cluster.group, REPLACE, &format!("{replica}/{}", cluster.pods[&ordinal].uid));
    reconcile(&mut cluster, 0);
    let (group, mut seen) = cluster.read();
    let own = report(&mut seen, &replica);
    (own.copy, own.is_linked) = (Some(DataCopy::new("a", 9, false)), false);
    for is_empty in [true, false] {
        report(&mut seen, &primary).copy = Some(DataCopy::new("b", 0, is_empty).continuing("c", Some(0)));
        let mut steps = outcome(&group, &seen).steps;
        steps.retain(|step| !matches!(step, Step::Apply(object) if object["spec"]["maxUnavailable"] == 0));
        assert_eq!((steps, condition(&group, &seen, "Stalled").reason), (vec![], "OnlyCopy".into()));
    }
    // Clients have deleted all keys since.
    report(&mut seen, &primary).copy = Some(DataCopy::new("a", 20, true));
    assert!(matches!(outcome(&group, &seen).steps[..], [Step::Evict(..)]));
}

#[test]
fn a_new_password_is_generated_once_and_the_old_one_stays_valid() {
    let mut cluster = at_rest(2);
    let read =
        |cluster: &Cluster, name, key| text(&cluster.objects[&id(&cluster.group, "v1", "Secret", name)], key);
    for (value, count) in [("a", 1), ("b", 1), ("a", 0)] {
        let old = read(&cluster, "cache-auth", "password").unwrap();
        let steps = request(&mut cluster, NEW_PASSWORD, value);
        assert_eq!(steps.iter().filter(|step| matches!(step, Step::NewPassword { .. })).count(), count);
        assert_eq!(read(&cluster, "cache-auth", "password").unwrap() == old, count == 0);
        assert!(read(&cluster, "cache-users", "users.acl").unwrap().contains(&password_hash(&old)));
    }
    for auth in [json!({"enabled": false}), json!({"secretName": "cache-auth"})] {
        cluster.edit("auth", auth.clone());
        request(&mut cluster, NEW_PASSWORD, &auth.to_string());
        assert_eq!(last(&cluster.group).0, Refused);
    }
}

#[test]
fn an_impossible_request_says_why_and_blocks_nothing() {
    let mut cluster = at_rest(1);
    for (annotation, value, state, why) in [
        (SWITCHOVER, "cache-0", Refused, "POD/ID"),
        (SWITCHOVER, "cache-7/a", Refused, "no Pod 'cache-7'"),
        (SWITCHOVER, "cache-0/a", Refused, "no replica"),
        (REPLACE, "cache-0/yesterday", Refused, "POD/UID"),
        (REPLACE, "cache-0/1960-01-01T00:00:00Z", Ignored, "not created before"),
        (REPLACE, &format!("cache-0/{}", "f".repeat(36)), Ignored, "another uid"),
        (NEW_PASSWORD, &"ä".repeat(9000), Refused, "18000 bytes"),
    ] {
        cluster.group.metadata.annotations = None;
        annotate(&mut cluster.group, annotation, value);
        assert!(reconcile(&mut cluster, 0) && !reconcile(&mut cluster, 0));
        let (found, message) = last(&cluster.group);
        assert!(found == state && message.contains(why), "{found:?} {message}");
        assert_eq!(cluster.group.status.condition("RequestAccepted").is_some(), state == Refused);
        assert_eq!(reason(&cluster.group), "Ready");
    }
    for number in 0..40 {
        annotate(&mut cluster.group, SWITCHOVER, &number.to_string());
        reconcile(&mut cluster, 0);
    }
    let known = &cluster.group.status.requests;
    assert!(
        known.len() == 32 && known[0].annotation == NEW_PASSWORD,
        "a present annotation is never forgotten"
    );
}

#[test]
fn a_request_waits_for_a_pause_and_for_a_replica_and_can_be_withdrawn() {
    let mut cluster = at_rest(2);
    let primary = cluster.primary().unwrap();
    request(&mut cluster, SWITCHOVER, &format!("cache-{}/a", 1 - primary));
    assert_eq!(last(&cluster.group).0, Refused);
    cluster.edit("paused", json!(true));
    assert_eq!(request(&mut cluster, SWITCHOVER, &format!("cache-{primary}/a")), []);
    assert_eq!(reason(&cluster.group), "Paused");
    cluster.edit("paused", json!(false));
    cluster.pods.get_mut(&(1 - primary)).unwrap().state = State::Unlinked;
    assert!(reconcile(&mut cluster, usize::MAX), "the budget forbids evictions");
    assert!(!reconcile(&mut cluster, usize::MAX));
    assert_eq!(reason(&cluster.group), "SwitchingOver");

    // The fleet doesn't follow the annotation of the Pod.
    cluster.pods.get_mut(&(1 - primary)).unwrap().state = State::InSync;
    assert!(reconcile(&mut cluster, usize::MAX), "the budget allows them again");
    assert!(reconcile(&mut cluster, usize::MAX) && cluster.pods[&primary].is_asked_to_leave);
    cluster.group.metadata.annotations = None;
    cluster.edit("paused", json!(true));
    (0..3).for_each(|_| _ = reconcile(&mut cluster, usize::MAX));
    assert!(!cluster.pods[&primary].is_asked_to_leave);
    cluster.edit("paused", json!(false));
    reconcile(&mut cluster, usize::MAX);
    assert_eq!((last(&cluster.group).0, reason(&cluster.group)), (Withdrawn, "Ready"));
}

#[test]
fn a_restored_object_repeats_no_request() {
    let mut cluster = at_rest(2);
    request(&mut cluster, NEW_PASSWORD, "a");
    cluster.group.status = Default::default();
    assert_eq!(request(&mut cluster, REPLACE, "cache-0/2099-01-01T00:00:00Z"), []);
    assert!(cluster.group.status.requests.iter().map(|request| request.state).eq([Ignored; 2]));
}

#[test]
fn a_shard_switches_over_and_another_replaces_its_primary() {
    let mut namespace = Namespace::at_rest(2, false);
    namespace.edit("update", json!({"primary": "Manual"}));
    let primaries = |namespace: &Namespace| {
        Vec::from_iter(namespace.group.status.shards.iter().map(|shard| shard.primary.clone().unwrap()))
    };
    let uids = |namespace: &Namespace| Vec::from_iter(namespace.pods.values().map(|pod| pod.uid.clone()));
    let (old, before) = (primaries(&namespace), uids(&namespace));
    annotate(&mut namespace.group, SWITCHOVER, &format!("{}/a", old[2]));
    annotate(&mut namespace.group, REPLACE, &format!("{}/{}", old[1], namespace.pods[&old[1]].uid));
    assert_eq!(namespace.run(1).0, "SwitchingOver");
    assert_eq!(namespace.run(25).0, "Ready");
    assert!(primaries(&namespace).iter().zip(&old).map(|(new, old)| new == old).eq([true, false, false]));
    assert_eq!(uids(&namespace).iter().filter(|uid| before.contains(uid)).count(), 5);
    assert!(namespace.pods.values().all(|pod| pod.leaving.is_none()));
    let shards = &namespace.group.status.shards;
    assert!(shards[0].slot_ranges.as_ref().unwrap().starts_with("0-546"), "{shards:?}");

    assert!(contact(&namespace.group, &namespace.read().1).is_complete);
    namespace.servers.pods.retain(|pod| pod.shard != 1);
    assert!(!contact(&namespace.group, &namespace.read().1).is_complete);
}

#[test]
fn no_pod_is_published_before_the_first_data_have_arrived() {
    let mut cluster = Cluster::new(false);
    cluster.edit("publishPods", json!({"prefix": "pod:"}));
    let (group, seen) = cluster.read();
    assert_eq!(publication(&group, &seen).unwrap().selector, "vedette.dev/redisgroup=cache");
    cluster.edit("source", json!({"group": "other"}));
    let (group, seen) = cluster.read();
    assert_eq!(publication(&group, &seen), None);
    assert_eq!(cluster.plan().status.condition("PodsPublished").unwrap().reason, "WaitingForSource");
}
