//! The recorded size takes the place of the spec's.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::cluster::{Cluster, settings};
use super::kubelet::Resizes;
use super::namespace::{Namespace, any_index};
use super::{reconcile, settle, typed};
use crate::operator::plan::rules::shards::turns::moves_slots;
use crate::operator::plan::{Command, Step, after_refused_growth, commands, plan};
use crate::operator::scaling::{History, Primary, SIZE};

/// Two samples in which each primary has so many MiB.
pub(super) fn load(primaries: usize, mib: u64) -> History {
    let mut history = History::default();
    let primary = Primary {
        run_id: String::new(),
        data: mib << 20,
        maxmemory: u64::MAX,
        cpu_seconds: None,
        is_cache: false,
    };
    for age in [5, 0] {
        history.add(
            Timestamp::UNIX_EPOCH - SignedDuration::from_secs(age),
            vec![primary.clone(); primaries],
            None,
        );
    }
    history
}

fn growing() -> Cluster {
    let mut cluster = Cluster::new(true);
    cluster.edit("resources", json!({"limits": {"memory": "256Mi"}}));
    cluster.edit("autoscale", json!({"maxMemory": "1Gi", "maxStorage": "2Gi"}));
    settle(&mut cluster, &[any_index()]);
    cluster
}

/// The memory, the volumes and the reason of `CanGrow` at rest.
fn state(cluster: &mut Cluster) -> String {
    settle(cluster, &[any_index()]);
    let server = &cluster.set().unwrap()["spec"]["template"]["spec"]["containers"][0];
    let reason = cluster.group.status.condition("CanGrow").map_or("-", |own| &own.reason);
    format!("{} {} {reason}", server["resources"]["limits"]["memory"], cluster.claims[&0].size)
        .replace('"', "")
}

/// Sets the memory in a part of the record.
fn edit_record(cluster: &mut Cluster, part: &str, mib: u64) {
    let (_, map) =
        cluster.objects.iter_mut().find(|(id, _)| id.kind == "ConfigMap" && id.name == "cache").unwrap();
    let note = &mut map["metadata"]["annotations"][SIZE];
    let mut record: Value = serde_json::from_str(note.as_str().unwrap()).unwrap();
    record[part]["memory"] = (mib << 20).into();
    *note = record.to_string().into();
}

#[test]
fn the_size_outlasts_the_status_and_the_config_map_but_not_its_bound() {
    let mut cluster = growing();
    cluster.load = load(1, 160);
    cluster.edit("paused", true.into());
    assert_eq!(state(&mut cluster), "256Mi 1Gi LoadUnknown");
    cluster.edit("paused", false.into());
    cluster.load = load(1, 190);
    assert_eq!(state(&mut cluster), "384Mi 2Gi WithinBounds");
    cluster.load = load(1, 400);
    assert_eq!(state(&mut cluster), "546Mi 2Gi AtBound");
    cluster.load = History::default();
    cluster.objects.retain(|id, _| id.kind != "ConfigMap");
    assert_eq!(state(&mut cluster), "546Mi 2Gi LoadUnknown");
    cluster.group.status = typed(&json!({}));
    assert_eq!(state(&mut cluster), "546Mi 2Gi LoadUnknown");
    cluster.edit("autoscale", Value::Null);
    assert_eq!(state(&mut cluster), "256Mi 2Gi -");
    cluster.edit("autoscale", json!({"maxMemory": "1Gi"}));
    assert_eq!(state(&mut cluster), "256Mi 2Gi LoadUnknown");
    assert_eq!(json!(cluster.group.status.size)["storage"], "2Gi");
}

#[test]
fn only_an_automatic_request_for_volumes_is_taken_back() {
    let mut cluster = growing();
    let back = |cluster: &mut Cluster| {
        let (group, seen) = cluster.read();
        after_refused_growth(&group, &seen, &Step::Grow(cluster.set_id(), typed(&json!("2Gi"))), "forbidden")
    };
    assert_eq!(back(&mut cluster), None);
    cluster.load = load(1, 190);
    reconcile(&mut cluster, 1);
    let step = back(&mut cluster).unwrap();
    cluster.carry_out(&step);
    assert_eq!(state(&mut cluster), "273Mi 1Gi VolumeCannotGrow");
}

#[test]
fn shards_that_a_quota_refuses_are_taken_back() {
    let mut namespace = Namespace::new(1, false);
    namespace.edit("resources", json!({"limits": {"memory": "256Mi"}}));
    namespace.edit("autoscale", json!({"maxShards": 5}));
    namespace.settle(&[any_index()]);
    (namespace.load, namespace.first_refused) = (load(3, 190), 3);
    namespace.run(5);
    assert_eq!(namespace.group.status.ready, "3/5");
    let (group, mut seen) = namespace.read();
    seen.failed_creations =
        vec![typed(&json!({"regarding": {"uid": "u"}, "note": "forbidden: exceeded quota"}))];
    plan(&group, &seen, &settings()).steps.iter().for_each(|step| namespace.carry_out(step));
    namespace.settle(&[any_index()]);
    assert_eq!(namespace.group.status.ready, "3/3");
    assert_eq!(namespace.group.status.condition("CanGrow").unwrap().reason, "NoRoom");
    (namespace.group.metadata.generation, namespace.first_refused) = (Some(2), usize::MAX);
    namespace.settle(&[any_index()]);
    assert_eq!(namespace.group.status.ready, "5/5");
}

#[test]
fn a_step_without_room_costs_neither_the_last_replica_nor_a_restart() {
    for resizes in [Resizes::Infeasible, Resizes::OverNode, Resizes::OverQuota] {
        let mut cluster = growing();
        cluster.edit("replicas", 2.into());
        state(&mut cluster);
        let created = cluster.created;
        (cluster.load, cluster.resizes) = (load(1, 190), resizes);
        assert_eq!((state(&mut cluster), cluster.created), ("256Mi 2Gi NoRoom".to_owned(), created));
    }
}

#[test]
fn new_memory_counts_as_used_while_the_primary_is_silent() {
    let mut cluster = growing();
    cluster.load = load(1, 190);
    state(&mut cluster);
    edit_record(&mut cluster, "before", 256);
    let (group, mut seen) = cluster.read();
    for is_in_use in [false, true] {
        assert_eq!(plan(&group, &seen, &settings()).situation.unwrap().is_in_use.memory, is_in_use);
        seen.servers.answers.clear();
    }
}

#[test]
fn a_server_with_the_file_of_a_larger_pod_keeps_its_data_but_gets_no_more() {
    let mut cluster = growing();
    cluster.edit("resources", json!({"limits": {"memory": "1Gi"}}));
    let (group, mut seen) = cluster.read();
    for report in seen.servers.answers.values_mut().filter_map(|answer| answer.report.as_mut()) {
        report.data_bytes = 210_000_000;
        report.settings.insert("maxmemory".into(), "805306350".into());
    }
    let capped = Command::Set("maxmemory".into(), "210000000".into());
    assert!(commands(&group, &seen)["cache-0"].contains(&capped));
}

#[test]
fn no_shard_is_removed_by_an_edit_that_leaves_too_little_memory() {
    let mut namespace = Namespace::new(1, false);
    namespace.edit("shards", 4.into());
    namespace.settle(&[any_index()]);
    namespace.edit("shards", 3.into());
    namespace.edit("autoscale", json!({"maxShards": 3}));
    namespace.edit("resources", json!({"limits": {"memory": "256Mi"}}));
    let (group, mut seen) = namespace.read();
    for (data, moves) in [(1, true), (1 << 30, false)] {
        seen.servers
            .answers
            .values_mut()
            .for_each(|answer| answer.report.as_mut().unwrap().data_bytes = data);
        let plan = plan(&group, &seen, &settings());
        assert_eq!(plan.cluster_commands.iter().any(moves_slots), moves);
        assert_eq!(plan.status.size.unwrap().shards, Some(if moves { 3 } else { 4 }));
    }
}

#[test]
fn a_lower_bound_waits_until_a_server_has_loaded_the_data() {
    let mut cluster = growing();
    cluster.load = load(1, 190);
    state(&mut cluster);
    cluster.edit("replicas", 0.into());
    // The first turn only stops the writes.
    reconcile(&mut cluster, usize::MAX);
    state(&mut cluster);
    assert!(cluster.pods.is_empty());
    cluster.edit("autoscale", Value::Null);
    assert_eq!(state(&mut cluster), "384Mi 2Gi -");
    cluster.edit("replicas", 2.into());
    assert_eq!(state(&mut cluster), "256Mi 2Gi -");
}

#[test]
fn a_pod_that_runs_out_of_memory_is_not_resized() {
    let mut cluster = growing();
    cluster.edit("resources", json!({"limits": {"memory": "1Gi"}}));
    reconcile(&mut cluster, usize::MAX);
    while cluster.advance(any_index()) {}
    let (group, mut seen) = cluster.read();
    let server = json!({"name": "redis", "state": {"running": {}}, "lastState": {"terminated": {"reason": "OOMKilled"}}});
    for resizes in [true, false] {
        let steps = plan(&group, &seen, &settings()).steps;
        assert_eq!(steps.iter().any(|step| matches!(step, Step::Resize { .. })), resizes);
        seen.pods.iter_mut().for_each(|pod| pod.status = typed(&json!({"containerStatuses": [server]})));
    }
}

#[test]
fn a_step_down_that_a_limit_range_refuses_costs_no_pod_and_stops_no_growth() {
    let mut cluster = growing();
    cluster.load = load(1, 190);
    state(&mut cluster);
    let created = cluster.created;
    cluster.load = load(1, 100);
    edit_record(&mut cluster, "before", 384);
    edit_record(&mut cluster, "chosen", 256);
    reconcile(&mut cluster, usize::MAX);
    while cluster.advance(any_index()) {}
    let (group, mut seen) = cluster.read();
    assert!(matches!(plan(&group, &seen, &settings()).steps[..], [Step::Evict(..)]));
    let limits = json!([{"type": "Pod", "min": {"memory": "300Mi"}}]);
    Arc::make_mut(&mut seen.for_resize).ranges =
        vec![typed(&json!({"metadata": {"name": "team"}, "spec": {"limits": limits}}))];
    plan(&group, &seen, &settings()).steps.iter().for_each(|step| cluster.carry_out(step));
    assert_eq!(state(&mut cluster), "384Mi 2Gi WithinBounds");
    assert!(json!(cluster.group.status.size).to_string().contains("LimitRange 'team'"));
    cluster.load = load(1, 280);
    assert_eq!((state(&mut cluster), cluster.created), ("546Mi 2Gi WithinBounds".to_owned(), created));
}

#[test]
fn the_status_keeps_the_size_that_the_data_need() {
    let mut cluster = growing();
    cluster.load = load(1, 190);
    state(&mut cluster);
    for bounds in [json!({"maxMemory": "256Mi"}), Value::Null] {
        cluster.edit("autoscale", bounds);
        let (group, mut seen) = cluster.read();
        for answer in seen.servers.answers.values_mut() {
            answer.report.as_mut().unwrap().data_bytes = 250 << 20;
        }
        let status = plan(&group, &seen, &settings()).status;
        assert_eq!(status.condition("Ready").unwrap().reason, "MemoryTooSmall");
        assert_eq!(json!(status.size)["memory"], "384Mi");
    }
}

#[test]
fn a_step_of_enlarged_pods_says_which_maxmemory_it_means() {
    let mut cluster = growing();
    cluster.load = load(1, 221);
    state(&mut cluster);
    let step = cluster.group.status.size.unwrap().last_step.unwrap();
    assert!(step.ends_with("% of the maxmemory that a new Pod would get."), "{step}");
}
