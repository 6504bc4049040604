//! A new group gets its first data from a store, or from a running server.

use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};

use super::cluster::{Cluster, State};
use super::node::Task;
use super::problems::{commands, condition, outcome, report, sets, with_status};
use super::{reconcile, settle, typed};
use crate::operator::plan::{Command, Observed};
use crate::operator::types::RedisGroup;

fn from_store(has_volumes: bool) -> Cluster {
    let mut cluster = Cluster::new(has_volumes);
    cluster.edit("source", json!({"object": {"destination": {"claimName": "store"}, "group": "old/cache"}}));
    cluster
}

fn restores(template: &Value) -> bool {
    template.to_string().contains("--skip-if-data")
}

/// Lets the operator write all objects, and starts the servers.
fn started(mut cluster: Cluster) -> Cluster {
    while reconcile(&mut cluster, usize::MAX) {}
    cluster.run(Task::ObserveSet);
    for ordinal in 0..cluster.replicas() {
        for task in
            [Task::CreatePod(ordinal), Task::StartServer(ordinal), Task::ChangePod(ordinal, State::Unlinked)]
        {
            cluster.run(task);
        }
    }
    cluster
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn only_a_lone_first_pod_restores(
        has_volumes: bool,
        turns in proptest::collection::vec((0..12_usize, any::<Index>(), proptest::bool::weighted(0.1)), 0..40),
        order in proptest::collection::vec(any::<Index>(), 1..8),
    ) {
        let mut cluster = from_store(has_volumes);
        let mut had_primary = false;
        for (number, (writes, task, changes_image)) in turns.into_iter().enumerate() {
            if changes_image {
                cluster.edit("image", format!("valkey:{number}").into());
            }
            reconcile(&mut cluster, writes);
            cluster.advance(task);
            had_primary |= cluster.serving().is_some();
            let is_restoring = cluster.set().is_some_and(restores);
            prop_assert!(is_restoring || had_primary || cluster.set().is_none(), "{}", cluster);
            prop_assert!(!is_restoring || cluster.replicas() == 1, "{}", cluster);
        }
        settle(&mut cluster, &order);
        let status = cluster.plan().status;
        prop_assert_eq!(&status.condition("Ready").unwrap().reason, "Ready", "{}", cluster);
        prop_assert!(status.condition("Restored").is_some());
        prop_assert!(!cluster.pods.values().any(|pod| restores(&pod.template)));

        // The volumes count for the same source, and are never taken for another one.
        cluster.create_again();
        (0..3).for_each(|ordinal| cluster.run(Task::RemovePod(ordinal)));
        let applied = format!("{:?}", cluster.plan().steps);
        prop_assert_eq!(applied.contains("--skip-if-data"), !has_volumes);
        let restored = cluster.plan().status.condition("Restored").map(|restored| restored.message.clone());
        prop_assert_eq!(restored.is_some_and(|text| text.starts_with("Nothing was restored now")), has_volumes);
        cluster.edit("source", json!({"object": {"destination": {"claimName": "store"}, "group": "other"}}));
        let stalled = cluster.plan().status.condition("Stalled").map(|stalled| stalled.reason.clone());
        prop_assert_eq!(stalled.as_deref(), has_volumes.then_some("SourceUnsuitable"));
    }
}

#[test]
fn a_failed_restore_shows_its_error() {
    let (group, mut seen) = started(from_store(true)).read();
    let report = json!({
        "command": "restore", "group": "cache", "store": "s", "stored_as": "cache", "ended_ms": 1, "error": "no key fits",
    });
    let ended = json!({"terminated": {"exitCode": 1, "message": report.to_string()}});
    let container = json!({"name": "restore", "state": {"running": {}}, "lastState": ended});
    with_status(&mut seen, "cache-0", &json!({"initContainerStatuses": [container]}));
    let stalled = condition(&group, &seen, "Stalled");
    assert!(stalled.reason == "RestoreFailed" && stalled.message.contains(": no key fits."), "{stalled:?}");
    assert!(outcome(&group, &seen).status.condition("Restored").is_none());
}

#[test]
fn data_that_are_lost_before_their_first_copy_never_give_a_ready_group() {
    let mut cluster = started(from_store(false));
    cluster.run(Task::Promote(0));
    let (group, mut seen) = cluster.read();
    report(&mut seen, "cache-0").used_databases = 1;
    outcome(&group, &seen).steps.iter().for_each(|step| cluster.carry_out(step));
    cluster.run(Task::RemovePod(0));
    cluster.edit("backup", json!({"schedule": "@daily", "destination": {"claimName": "store"}}));
    let mut cluster = started(cluster);
    cluster.run(Task::Promote(0));
    (1..3).for_each(|ordinal| cluster.run(Task::Replicate(ordinal)));
    // A client writes before the operator sees the new primary.
    let (group, mut seen) = cluster.read();
    report(&mut seen, "cache-0").used_databases = 1;
    assert_eq!(condition(&group, &seen, "Ready").reason, "RestoreFailed");
    let steps = format!("{:?}", outcome(&group, &seen).backup_steps);
    assert!(steps.contains(r#""suspend": Bool(true)"#), "{steps}");
}

#[test]
fn the_files_of_an_unfinished_group_do_not_stand_in_for_another_source() {
    let mut cluster = started(from_store(true));
    while reconcile(&mut cluster, usize::MAX) {}
    cluster.create_again();
    cluster.run(Task::RemovePod(0));
    assert!(cluster.plan().status.condition("Stalled").is_none());
    cluster.edit("source", json!({"object": {"destination": {"claimName": "store"}, "group": "other"}}));
    assert_eq!(cluster.plan().status.condition("Stalled").unwrap().reason, "SourceUnsuitable");
}

#[test]
fn a_missing_source_creates_no_instance() {
    let keys = json!({"destination": {"url": "s3://b", "secretName": "keys"}, "group": "cache"});
    for source in [json!({"backup": "gone"}), json!({"group": "gone"}), json!({"object": keys})] {
        let mut cluster = Cluster::new(false);
        cluster.edit("source", source);
        while reconcile(&mut cluster, usize::MAX) {}
        assert_eq!(cluster.plan().status.condition("Stalled").unwrap().reason, "SourceMissing");
        assert_eq!(cluster.set(), None);
    }
}

fn followed(group: &RedisGroup, seen: &Observed, pod: &str) -> Option<String> {
    commands(group, seen, pod).into_iter().find_map(|command| match command {
        Command::Follow(host, port) => Some(format!("{host}:{port}")),
        _ => None,
    })
}

#[test]
fn the_cutover_waits_for_the_first_synchronization_and_is_never_taken_back() {
    let mut cluster = Cluster::new(false);
    cluster.edit("source", json!({"address": {"host": "old"}}));
    let (mut group, mut seen) = started(cluster).read();
    let priority =
        |group: &RedisGroup, seen: &Observed, pod| sets(&commands(group, seen, pod), "replica-priority");
    let lets_fleet_act = |group: &RedisGroup, seen: &Observed| {
        format!("{:?}", outcome(group, seen).steps).contains(r#""vedette.dev/observe": String("no")"#)
    };
    group.metadata.annotations = typed(&json!({"vedette.dev/cutover": "yes"}));
    for (was_never_linked, is_receiving) in [(true, false), (true, true), (false, true)] {
        let first = report(&mut seen, "cache-0");
        (first.was_never_linked, first.is_receiving) = (was_never_linked, is_receiving);
        assert_eq!(followed(&group, &seen, "cache-0").as_deref(), Some("old:6379"));
        assert_eq!(sets(&commands(&group, &seen, "cache-0"), "masterauth").as_deref(), Some(""));
        assert!(priority(&group, &seen, "cache-0").is_none() && !lets_fleet_act(&group, &seen));
    }

    let first = report(&mut seen, "cache-0");
    (first.is_linked, first.is_receiving, first.data_bytes) = (true, false, 9 << 30);
    first.settings.insert("maxmemory".into(), (8_u64 << 30).to_string());
    assert_eq!(condition(&group, &seen, "Stalled").reason, "MemoryTooSmall");
    assert!(!lets_fleet_act(&group, &seen));

    report(&mut seen, "cache-0").data_bytes = 0;
    assert_eq!(commands(&group, &seen, "cache-0")[0], Command::Follow("127.0.0.1".into(), "1".into()));
    assert_eq!(["cache-0", "cache-1"].map(|pod| priority(&group, &seen, pod)), [Some("100".into()), None]);
    assert!(lets_fleet_act(&group, &seen));

    group.metadata.annotations = None;
    assert_eq!(followed(&group, &seen, "cache-1").as_deref(), Some("10.0.0.0:6379"));
    assert_eq!(condition(&group, &seen, "Ready").reason, "WaitingForCutover");
    report(&mut seen, "cache-0").settings.insert("replica-priority".into(), "100".into());
    assert_eq!(followed(&group, &seen, "cache-0").as_deref(), Some("127.0.0.1:1"));
    report(&mut seen, "cache-0").is_primary = true;
    assert_eq!(followed(&group, &seen, "cache-0"), None);
}

#[test]
fn a_snapshot_that_was_not_loaded_is_not_requested_again() {
    let mut cluster = Cluster::new(false);
    cluster.edit("source", json!({"address": {"host": "old"}}));
    let (group, mut seen) = started(cluster).read();
    for (is_receiving, expected) in [(true, None), (false, Some("127.0.0.1:1"))] {
        let first = report(&mut seen, "cache-0");
        (first.was_never_linked, first.is_receiving, first.replicated_bytes) = (true, is_receiving, 40_000);
        first.followed = ("old".into(), "6379".into());
        assert_eq!(followed(&group, &seen, "cache-0").as_deref(), expected);
    }
    assert!(condition(&group, &seen, "Stalled").message.contains("spec.image"));
}
