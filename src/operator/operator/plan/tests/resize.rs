//! Changes of CPU and memory: which Pods stay, and which `maxmemory` their servers have.

use std::sync::Arc;

use jiff::SignedDuration;
use serde_json::{Value, json};

use super::cluster::{Cluster, State};
use super::kubelet::Resizes;
use super::namespace::{Namespace, any_index};
use super::node::Task;
use super::problems::{commands, condition, outcome, report, sets, with_status};
use super::{reconcile, settle, typed};
use crate::operator::plan::Step;
use crate::operator::plan::rules::instances::resize::{NoRoom, no_room};
use crate::operator::plan::rules::shards::turns::moves_slots;

fn limit(memory: &str) -> Value {
    json!({"limits": {"memory": memory}})
}

fn change(cluster: &mut Cluster, field: &str, value: Value) {
    cluster.edit(field, value);
    settle(cluster, &[any_index()]);
}

/// A group with volumes and a limit of 200M, and the uids of its Pods.
fn started(replicas: usize, resizes: Resizes) -> (Cluster, Vec<String>) {
    let mut cluster = Cluster::new(true);
    cluster.resizes = resizes;
    cluster.edit("replicas", json!(replicas));
    change(&mut cluster, "resources", limit("200M"));
    let uids = uids(&cluster);
    (cluster, uids)
}

fn uids(cluster: &Cluster) -> Vec<String> {
    cluster.pods.values().map(|pod| pod.uid.clone()).collect()
}

/// The ordinals, that of the primary first.
fn by_role(cluster: &Cluster) -> Vec<usize> {
    (0..cluster.pods.len()).map(|step| (cluster.primary().unwrap() + step) % cluster.pods.len()).collect()
}

/// In millions of bytes, that of the primary first.
fn maxmemory(cluster: &Cluster) -> Vec<u64> {
    let servers = by_role(cluster).into_iter().filter_map(|ordinal| cluster.server(ordinal));
    servers.map(|server| server.settings["maxmemory"].parse::<u64>().unwrap() / 1_000_000).collect()
}

fn reason(cluster: &mut Cluster) -> String {
    cluster.plan().status.condition("Ready").unwrap().reason.clone()
}

fn lack(cluster: &mut Cluster) -> Option<NoRoom> {
    let (group, seen) = cluster.read();
    no_room(&group, &seen)
}

/// Edits the limit, and lets the StatefulSet get it.
fn begin(cluster: &mut Cluster, memory: &str) {
    cluster.edit("resources", limit(memory));
    reconcile(cluster, usize::MAX);
    cluster.run(Task::ObserveSet);
}

#[test]
fn maxmemory_rises_when_the_kubelet_has_applied_the_limit_and_on_the_primary_last() {
    let (mut cluster, before) = started(3, Resizes::Applied);
    begin(&mut cluster, "400M");
    for (ordinal, expected) in
        by_role(&cluster).into_iter().rev().zip([[150; 3], [150, 150, 300], [150, 300, 300]])
    {
        (0..2).for_each(|_| _ = reconcile(&mut cluster, usize::MAX));
        assert_eq!((maxmemory(&cluster), reason(&mut cluster)), (expected.into(), "Resizing".into()));
        let primary = cluster.primary().unwrap();
        assert_eq!(cluster.pods[&primary].size.attempt.is_some(), ordinal == primary);
        cluster.run(Task::Resize(ordinal));
    }
    // The next step needn't wait for the end of this one.
    change(&mut cluster, "resources", limit("800M"));
    assert_eq!((maxmemory(&cluster), uids(&cluster), cluster.outdated()), (vec![600; 3], before, vec![]));
    assert_eq!(cluster.pods[&0].size.actual.requests["memory"].0, "800M");
}

#[test]
fn pods_are_replaced_for_less_memory_or_if_they_cannot_be_resized() {
    for (resizes, memory, expected) in [
        (Resizes::Applied, "160M", 120),
        (Resizes::Deferred, "400M", 300),
        (Resizes::Infeasible, "400M", 300),
        (Resizes::Refused, "400M", 300),
    ] {
        let (mut cluster, before) = started(3, resizes);
        change(&mut cluster, "resources", limit(memory));
        assert!(uids(&cluster).iter().all(|uid| !before.contains(uid)), "{resizes:?}");
        assert_eq!((maxmemory(&cluster), lack(&mut cluster)), (vec![expected; 3], None));
    }
}

#[test]
fn a_size_without_room_is_reported_and_taken_back_without_a_restart() {
    for (replicas, resizes, expected) in
        [(3, Resizes::OverQuota, "PodRefused"), (1, Resizes::Deferred, "Unschedulable")]
    {
        let (mut cluster, before) = started(replicas, Resizes::Applied);
        begin(&mut cluster, "400M");
        // The API server accepts the first resize.
        reconcile(&mut cluster, 1);
        cluster.resizes = resizes;
        settle(&mut cluster, &[any_index()]);
        assert_eq!((reason(&mut cluster).as_str(), maxmemory(&cluster)[0]), (expected, 150));
        assert_eq!(matches!(lack(&mut cluster).unwrap(), NoRoom::Quota(_)), resizes == Resizes::OverQuota);
        cluster.edit("resources", limit("200M"));
        assert_eq!(lack(&mut cluster), None);
        cluster.resizes = if replicas == 1 { resizes } else { Resizes::Applied };
        settle(&mut cluster, &[any_index()]);
        assert_eq!((uids(&cluster), reason(&mut cluster)), (before, "Ready".into()));
        cluster.assert_all_follows_the_spec();
    }
}

#[test]
fn a_resize_goes_on_when_the_quota_is_raised() {
    let (mut cluster, before) = started(2, Resizes::OverQuota);
    change(&mut cluster, "resources", limit("400M"));
    cluster.resizes = Resizes::Applied;
    cluster.pods.values_mut().for_each(|pod| pod.size.wait_a_minute());
    settle(&mut cluster, &[any_index()]);
    assert_eq!((maxmemory(&cluster), uids(&cluster)), (vec![300; 2], before));
}

#[test]
fn no_pod_is_evicted_for_one_that_a_quota_or_a_limit_range_would_refuse() {
    let (mut cluster, _) = started(3, Resizes::Applied);
    cluster.edit("image", json!("valkey:9"));
    begin(&mut cluster, "400M");
    let quota = |hard: &str, scope: &str| {
        let status = json!({"hard": {"requests.memory": hard}, "used": {"requests.memory": "600M"}});
        json!([{"metadata": {"name": "team"}, "spec": {"scopes": [scope]}, "status": status}])
    };
    let range = |most: &str| json!([{"metadata": {"name": "team"}, "spec": {"limits": [{"type": "Container", "max": {"memory": most}}]}}]);
    for (quotas, ranges, is_refused) in [
        (quota("799M", "NotTerminating"), range("400M"), true),
        (quota("800M", "NotTerminating"), range("400M"), false),
        (quota("799M", "Terminating"), json!([]), false),
        (json!([]), range("399M"), true),
    ] {
        let (group, mut seen) = cluster.read();
        let own = Arc::make_mut(&mut seen.for_resize);
        (own.quotas, own.ranges) = (typed(&quotas), typed(&ranges));
        assert_eq!(matches!(outcome(&group, &seen).steps[..], [Step::Evict(..)]), !is_refused);
        assert_eq!(matches!(no_room(&group, &seen), Some(NoRoom::Quota(_))), is_refused);
        assert_eq!(condition(&group, &seen, "Ready").message.contains("'team'"), is_refused);
    }
}

#[test]
fn a_pod_without_a_node_lacks_room_after_three_minutes_and_is_replaced_by_a_smaller_one() {
    let (mut cluster, _) = started(3, Resizes::Applied);
    let replica = format!("cache-{}", by_role(&cluster)[1]);
    let pending = |cluster: &mut Cluster, why: &str, seconds| {
        let (group, mut seen) = cluster.read();
        let scheduled = json!({"type": "PodScheduled", "status": "False", "message": why, "lastTransitionTime": "1970-01-01T00:00:00Z"});
        with_status(&mut seen, &replica, &json!({"conditions": [scheduled]}));
        seen.now += SignedDuration::from_secs(seconds);
        (no_room(&group, &seen), outcome(&group, &seen).steps)
    };
    assert_eq!(pending(&mut cluster, "3 Insufficient memory", 179).0, None);
    assert_eq!(pending(&mut cluster, "3 Insufficient cpu", 180).0, None);
    assert!(matches!(pending(&mut cluster, "3 Insufficient memory", 180).0, Some(NoRoom::Node(_))));
    begin(&mut cluster, "160M");
    let (lack, steps) = pending(&mut cluster, "3 Insufficient memory", 180);
    assert!(lack.is_none() && matches!(&steps[..], [Step::Evict(pod, _)] if pod.name == replica));
}

#[test]
fn a_replica_that_does_not_answer_does_not_keep_the_primary_small() {
    let (mut cluster, _) = started(2, Resizes::Applied);
    let [primary, replica] = by_role(&cluster)[..] else { panic!() };
    cluster.pods.get_mut(&replica).unwrap().server = None;
    begin(&mut cluster, "400M");
    reconcile(&mut cluster, usize::MAX);
    cluster.run(Task::Resize(primary));
    reconcile(&mut cluster, usize::MAX);
    assert_eq!(maxmemory(&cluster), [300]);
}

#[test]
fn memory_from_another_controller_is_used_and_kept() {
    let (mut cluster, before) = started(2, Resizes::Applied);
    let [primary, replica] = by_role(&cluster)[..] else { panic!() };
    for (ordinal, expected) in [(primary, [150, 150]), (replica, [150, 600])] {
        cluster.pods.get_mut(&ordinal).unwrap().size.desired = typed(&limit("800M"));
        cluster.run(Task::Resize(ordinal));
        assert_eq!(cluster.plan().again.is_some_and(|wait| wait.as_secs() < 1), ordinal == replica);
        assert_eq!(maxmemory(&cluster), expected);
    }
    change(&mut cluster, "resources", json!({"requests": {"cpu": 1}, "limits": {"memory": "400M"}}));
    cluster.run(Task::StartServer(replica));
    assert_eq!((maxmemory(&cluster), uids(&cluster)), (vec![600; 2], before));

    // A server that has started with an old file gets its value before it is ready.
    let (group, mut seen) = cluster.read();
    report(&mut seen, &format!("cache-{replica}")).settings.insert("maxmemory".into(), "150000000".into());
    let sent = [primary, replica]
        .map(|ordinal| sets(&commands(&group, &seen, &format!("cache-{ordinal}")), "maxmemory"));
    assert_eq!(sent, [None, Some("600000000".into())]);

    // Data beyond the spec stop only an update.
    cluster.run(Task::ChangePod(replica, State::InSync));
    for (image, expected) in [(Value::Null, "Ready"), (json!("valkey:9"), "MemoryTooSmall")] {
        cluster.edit("image", image);
        reconcile(&mut cluster, usize::MAX);
        cluster.run(Task::ObserveSet);
        let (group, mut seen) = cluster.read();
        report(&mut seen, &format!("cache-{primary}")).data_bytes = 500_000_000;
        assert_eq!(
            (condition(&group, &seen, "Ready").reason, outcome(&group, &seen).steps),
            (expected.into(), vec![])
        );
    }
}

#[test]
fn all_shards_grow_at_once_while_slots_move() {
    let mut namespace = Namespace::new(2, false);
    namespace.edit("resources", limit("200M"));
    namespace.settle(&[any_index()]);
    namespace.edit("shards", json!(4));
    let is_moving =
        |namespace: &Namespace| namespace.read().1.cluster.unwrap().commands.iter().any(moves_slots);
    assert!((0..50).any(|_| {
        namespace.run(1);
        is_moving(&namespace)
    }));
    namespace.edit("resources", limit("400M"));
    // The StatefulSets, the replicas, the primaries, and the labels.
    for resizes in [false, true, true, false] {
        let plan = namespace.reconcile(0, 0);
        assert_eq!(plan.cluster_commands.iter().any(moves_slots), !resizes);
        plan.steps.iter().for_each(|step| namespace.carry_out(step));
        while namespace.advance(any_index()) {}
    }
    assert!(is_moving(&namespace));
    assert!(
        namespace.read().1.servers.reports().all(|(_, own)| own.setting("maxmemory") == Some("300000000"))
    );
    namespace.settle(&[any_index()]);
    assert_eq!(namespace.created, 8);
}

#[test]
fn an_autoscaler_selects_as_many_pods_as_one_shard_has() {
    let status = Namespace::at_rest(2, false).group.status;
    assert_eq!(
        (status.selector.as_str(), status.replicas),
        ("vedette.dev/redisgroup=cache,vedette.dev/shard=0", 2)
    );
}
