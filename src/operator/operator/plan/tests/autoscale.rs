//! The recorded size takes the place of the spec's.

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::cluster::{Cluster, settings};
use super::namespace::{Namespace, any_index};
use super::{reconcile, settle, typed};
use crate::operator::plan::{Step, after_refused_growth, plan};
use crate::operator::scaling::{History, Primary};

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
