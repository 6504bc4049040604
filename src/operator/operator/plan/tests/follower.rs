//! The follower of a continuous backup, and the restore of a point.

use std::sync::Arc;
use std::time::Duration;

use jiff::SignedDuration;
use serde_json::{Value, json};

use super::namespace::Namespace;
use super::problems::{at_rest, commands, condition, outcome, report, sets};
use super::typed;
use crate::kubernetes::ObjectId;
use crate::operator::plan::{Observed, Report, Step, backup_refused, follower_address, id};
use crate::operator::render::{MANAGER, digest};
use crate::operator::types::{RedisGroup, StreamNote};
use crate::types::restorable::{Following, Gap, Restorable};

/// An object as the API server stores it.
pub(super) fn stored(object: &Value) -> Value {
    let mut object = object.clone();
    object["metadata"]["uid"] = "u".into();
    object["metadata"]["managedFields"] = json!([{"manager": MANAGER, "operation": "Apply", "fieldsV1": {}}]);
    object
}

/// Carries out the applies of one plan. Returns the kinds of the objects.
fn write(group: &RedisGroup, seen: &mut Observed) -> Vec<String> {
    let (plan, mut kinds) = (outcome(group, seen), Vec::new());
    for step in plan.steps.iter().chain(&plan.backup_steps) {
        let Step::Apply(object) = step else { panic!("{step:?}") };
        let id = ObjectId::of(object);
        kinds.push(id.kind.clone());
        if id.name.ends_with("follow") {
            seen.backups.follower.objects[usize::from(id.kind == "Deployment")] = Some(stored(object));
        } else {
            Arc::make_mut(&mut seen.objects).insert(id, stored(object));
        }
    }
    kinds
}

fn deployment(seen: &Observed) -> &Value {
    &seen.backups.follower.objects[1].as_ref().unwrap()["spec"]
}

/// A group whose Deployment is written. It has no schedule.
fn followed() -> (RedisGroup, Observed) {
    let (mut group, mut seen, _) = at_rest();
    group.spec.backup = typed(&json!({"continuous": {}, "destination": {"claimName": "store"}}));
    seen.backups.records = Err("A follower needs no RedisBackups".to_owned());
    assert_eq!(write(&group, &mut seen), ["Secret"], "the follower needs its password first");
    assert_eq!(write(&group, &mut seen), ["NetworkPolicy", "Deployment"]);
    assert_eq!(write(&group, &mut seen), [""; 0]);
    (group, seen)
}

fn add_pod(seen: &mut Observed, status: &Value) {
    let mut pod = deployment(seen)["template"].clone();
    (pod["metadata"]["name"], pod["status"]) = ("cache-follow-1".into(), status.clone());
    seen.backups.pods = vec![typed(&pod)];
}

fn running() -> Value {
    let containers = json!([{"name": "backup", "state": {"running": {}}}]);
    json!({"podIP": "10.0.0.9", "conditions": [{"type": "Ready", "status": "True"}], "containerStatuses": containers})
}

/// Lets so many seconds pass. The follower then reports that it has stored all writes.
fn advance(seen: &mut Observed, seconds: i64, gaps: &[Gap]) {
    seen.now += SignedDuration::from_secs(seconds);
    let to_ms = seen.now.as_millisecond().try_into().unwrap();
    let restorable = Restorable { from_ms: 1, to_ms, gaps: gaps.to_vec(), ..Restorable::default() };
    seen.backups.follower.answer =
        Some(Ok(Following { restorable: Some(restorable), stored_bytes: 1, ..Following::default() }));
}

#[test]
fn the_follower_has_the_login_of_the_jobs_is_no_instance_and_goes_with_its_field() {
    let (mut group, mut seen) = followed();
    let backup = group.spec.backup.as_mut().unwrap();
    backup.encrypt_to = vec!["age1a".to_owned()];
    backup.template =
        Some(json!({"spec": {"restartPolicy": "OnFailure", "activeDeadlineSeconds": 9, "priority": 1}}));
    assert_eq!(write(&group, &mut seen), ["Deployment"]);
    let (labels, pod) =
        (&deployment(&seen)["template"]["metadata"]["labels"], &deployment(&seen)["template"]["spec"]);
    let expected = format!(
        "backup follow cache --store=/vedette-store/shop --as=cache --owner={} --window=7d --interval=10s --encrypt-to=age1a \
         --at=vedette:26379 --node-user=vedette-backup --node-pass-file=/auth/backup --sentinel-user=default --admin=[::]:9355",
        group.uid()
    );
    assert_eq!(typed::<Vec<String>>(&pod["containers"][0]["args"]).join(" "), expected);
    assert!(labels["vedette.dev/redisgroup"].is_null() && labels["app.kubernetes.io/instance"].is_null());
    let fields = ["automountServiceAccountToken", "restartPolicy", "activeDeadlineSeconds", "priority"];
    assert_eq!(json!(fields.map(|field| &pod[field])), json!([false, "Always", null, 1]));

    group.spec.backup.as_mut().unwrap().schedule = Some("@daily".to_owned());
    let job_affinity = |group: &RedisGroup| {
        let Step::Apply(cron_job) = outcome(group, &seen).backup_steps.remove(0) else {
            panic!("no CronJob")
        };
        cron_job["spec"]["jobTemplate"]["spec"]["template"]["spec"]["affinity"].clone()
    };
    assert!(pod["affinity"].is_object() && job_affinity(&group) == pod["affinity"], "they share the claim");
    group.spec.backup.as_mut().unwrap().continuous = None;
    assert!(job_affinity(&group).is_null());

    group.spec.backup = None;
    let plan = outcome(&group, &seen);
    let [Step::Delete(policy, _), Step::Delete(own, _)] = &plan.backup_steps[..] else { panic!("{plan:?}") };
    assert_eq!([&policy.name, &own.name], ["cache.follow", "cache-follow"]);
    assert!(plan.status.condition("Following").is_none());
    group.spec.paused = true;
    assert_eq!(outcome(&group, &seen).backup_steps, []);
}

#[test]
fn a_changed_secret_replaces_the_follower_once_the_instances_have_their_certificate() {
    let (mut group, mut seen) = followed();
    group.spec.backup.as_mut().unwrap().destination = typed(&json!({"url": "s3://b", "secretName": "keys"}));
    assert_eq!(condition(&group, &seen, "Following").reason, "SecretMissing");
    assert_eq!(write(&group, &mut seen), [""; 0]);
    for (key, is_renewing, is_replaced) in
        [("YQ==", false, true), ("YQ==", false, false), ("Yg==", true, false), ("Yg==", false, true)]
    {
        Arc::make_mut(&mut seen.objects)
            .insert(id(&group, "v1", "Secret", "keys"), json!({"data": {"KEY": key}}));
        report(&mut seen, "cache-0").has_old_certificate = is_renewing;
        assert_eq!(write(&group, &mut seen) == ["Deployment"], is_replaced, "{key} {is_renewing}");
    }
}

#[test]
fn no_follower_runs_before_the_data_have_arrived_or_after_the_instances_have_stopped() {
    let (group, seen) = followed();
    let count = |group: &RedisGroup, seen: &Observed| match outcome(group, seen).backup_steps.last() {
        Some(Step::Apply(object)) => {
            (object["spec"]["replicas"].clone(), condition(group, seen, "Following").reason)
        }
        _ => (deployment(seen)["replicas"].clone(), String::new()),
    };
    let waits = (json!(0), "FollowerWaiting".to_owned());
    let (mut stopped, mut empty) = (group.clone(), seen.clone());
    stopped.spec.replicas = 0;
    assert_eq!(count(&stopped, &seen).0, 1);
    (empty.pods, empty.set) = (Vec::new(), None);
    assert_eq!(count(&stopped, &empty), waits);
    for source in [
        json!({"group": "old"}),
        json!({"address": {"host": "old"}}),
        json!({"statefulSet": {"name": "old"}}),
    ] {
        let mut filled = group.clone();
        filled.spec.source = typed(&source);
        assert_eq!(count(&filled, &empty), waits, "{source}");
    }
}

#[test]
fn the_backlog_follows_maxmemory_and_restarts_no_instance() {
    let (mut group, mut seen) = followed();
    let backlog =
        |group: &RedisGroup, seen: &Observed| sets(&commands(group, seen, "cache-0"), "repl-backlog-size");
    assert_eq!(backlog(&group, &seen), None);
    for (config, expected) in [
        (json!({"maxmemory": "2g", "repl-backlog-size": "3mb"}), "3mb"),
        (json!({"maxmemory": "2g"}), "100000000"),
    ] {
        group.spec.config = typed(&config);
        assert_eq!(backlog(&group, &seen).as_deref(), Some(expected));
        assert_eq!(write(&group, &mut seen), ["ConfigMap"]);
    }
    group.spec.backup.as_mut().unwrap().continuous = None;
    seen.backups.follower.objects = [None, None];
    assert_eq!((backlog(&group, &seen), write(&group, &mut seen)), (None, vec!["ConfigMap".to_owned()]));
}

#[test]
fn a_follower_on_a_lost_node_is_replaced_unless_it_works() {
    let (group, mut seen) = followed();
    let expect = |seen: &Observed, reason: &str, is_replaced: bool| {
        assert_eq!(condition(&group, seen, "Following").reason, reason);
        let step = Step::Abandon(id(&group, "v1", "Pod", "cache-follow-1"), String::new());
        assert_eq!(outcome(&group, seen).backup_steps, Vec::from_iter(is_replaced.then_some(step)));
    };
    let mut status = running();
    add_pod(&mut seen, &status);
    seen.backups.follower.answer = Some(Err("timeout".to_owned()));
    expect(&seen, "FollowerSilent", false);
    status["conditions"] = json!([
        {"type": "Ready", "status": "False", "lastTransitionTime": "1970-01-01T00:00:00Z"},
        {"type": "ContainersReady", "status": "True"},
    ]);
    add_pod(&mut seen, &status);
    expect(&seen, "NodeLost", true);
    advance(&mut seen, 1, &[]);
    expect(&seen, "WritesStored", false);

    add_pod(&mut seen, &json!({"phase": "Pending"}));
    seen.backups.follower.answer = None;
    seen.backups.pods[0].spec.as_mut().unwrap().node_name = Some("off".to_owned());
    seen.nodes.push(Arc::new(typed(&json!({"metadata": {"name": "off"}}))));
    expect(&seen, "NodeLost", true);
    seen.pods.iter_mut().for_each(|pod| pod.status = None);
    expect(&seen, "NodeLost", false);
}

#[test]
fn the_follower_is_no_replica() {
    let info = "role:master\r\nconnected_slaves:2\r\nslave0:ip=10.0.0.9,port=65536,state=online,offset=0,lag=7\r\n\
                slave1:ip=10.0.0.2,port=6379,state=online,offset=5,lag=0\r\n";
    assert_eq!(Report::from_info(info).lags, [("10.0.0.2".to_owned(), 0)].into());
}

#[test]
fn the_condition_says_why_the_time_does_not_advance_and_the_group_stays_ready() {
    let (group, mut seen) = followed();
    let expect = |seen: &Observed, reason: &str, text: &str| {
        let found = condition(&group, seen, "Following");
        assert!(found.reason == reason && found.message.contains(text), "{found:?}");
        assert_eq!(condition(&group, seen, "Ready").status, "True");
    };
    expect(&seen, "FollowerStarting", "no Pod yet");
    let quota = json!({"type": "ReplicaFailure", "status": "True", "message": "exceeded quota"});
    seen.backups.follower.objects[1].as_mut().unwrap()["status"] = json!({"conditions": [quota]});
    expect(&seen, "PodNotStarted", "exceeded quota");
    let unscheduled = json!({"type": "PodScheduled", "status": "False", "message": "no such claim"});
    add_pod(&mut seen, &json!({"phase": "Pending", "conditions": [unscheduled]}));
    expect(&seen, "PodNotStarted", "no such claim");
    let ended = json!({"terminated": {"exitCode": 2, "message": "no such key"}});
    add_pod(
        &mut seen,
        &json!({"podIP": "10.0.0.9", "containerStatuses": [{"name": "backup", "lastState": ended}]}),
    );
    expect(&seen, "FollowerFailing", "no such key");
    assert_eq!(follower_address(&group, &seen), None);
    add_pod(&mut seen, &running());
    assert_eq!(follower_address(&group, &seen), Some("10.0.0.9"));
    seen.backups.follower.answer = Some(Err("timeout".to_owned()));
    expect(&seen, "FollowerSilent", "timeout");
    seen.backups.follower.answer =
        Some(Ok(Following { error: Some("The store is full.".to_owned()), ..Following::default() }));
    expect(&seen, "FollowerFailing", "The store is full. See");
    advance(&mut seen, 1, &[]);
    seen.backups.follower.answer.as_mut().unwrap().as_mut().unwrap().stored_bytes = 0;
    expect(&seen, "FollowerStarting", "has stored no writes yet");
    assert!(condition(&group, &seen, "BackedUp").message.contains("Following"));
    advance(&mut seen, 1, &[]);
    expect(&seen, "WritesStored", "");
    assert_eq!(outcome(&group, &seen).again, Some(Duration::from_secs(30)));
    seen.now += SignedDuration::from_mins(6);
    expect(&seen, "FollowerBehind", "newest restorable time");

    let (mut status, own) =
        (outcome(&group, &seen).status, seen.backups.follower.objects[1].clone().unwrap());
    backup_refused(&group, &seen, &mut status, &Step::Apply(own), "denied");
    assert_eq!(
        ["Following", "BackedUp"].map(|kind| &*status.condition(kind).unwrap().reason),
        ["WriteRefused", "NoBackupYet"]
    );
    seen.backups.follower.objects[1] =
        Some(json!({"kind": "Deployment", "metadata": {"name": "cache-follow", "uid": "x"}}));
    expect(&seen, "NameTaken", "Deployment 'cache-follow'");
    assert_eq!(outcome(&group, &seen).backup_steps, []);
    seen.backups.follower.error = Some("forbidden".to_owned());
    expect(&seen, "FollowerUnknown", "forbidden");
}

#[test]
fn the_restorable_time_is_written_twice_a_minute_and_outlasts_the_follower() {
    let (mut group, mut seen) = followed();
    add_pod(&mut seen, &running());
    let gap = [Gap { from_ms: 2, to_ms: 3, has_writes: true }];
    for (seconds, gaps, is_written) in
        [(1, &[][..], true), (29, &[], false), (1, &[], true), (1, &gap, true), (1, &gap, false)]
    {
        advance(&mut seen, seconds, gaps);
        let status = outcome(&group, &seen).status;
        assert_eq!(status != group.status, is_written, "{status:?}");
        group.status = status;
    }
    let known = group.status.restorable.clone();
    assert_eq!(known.as_ref().unwrap().gaps[0].from, "1970-01-01T00:00:00.002Z");
    let empty = |sent_ms| Some(Ok(Following { sent_ms, ..Following::default() }));
    for (answer, stays) in
        [(empty(1000), true), (empty(90_000), false), (Some(Err(String::new())), true), (None, true)]
    {
        seen.backups.follower.answer = answer;
        assert_eq!(outcome(&group, &seen).status.restorable == known, stays);
    }
    group.spec.backup.as_mut().unwrap().destination.claim_name = Some("other".to_owned());
    assert_eq!((outcome(&group, &seen).status.restorable, follower_address(&group, &seen)), (None, None));
}

fn restoring(point: &Value) -> Namespace {
    let mut object = json!({"destination": {"claimName": "store"}, "group": "old"});
    object.as_object_mut().unwrap().extend(point.as_object().unwrap().clone());
    let mut namespace = Namespace::new(2, true);
    namespace.edit("source", json!({"object": object}));
    namespace
}

/// The options of the first Pod of a shard that select a point.
fn point_of(namespace: &Namespace, shard: usize) -> Option<String> {
    let pod = &namespace.pods.get(&format!("cache-{shard}-0"))?.template["spec"];
    let mut words: Vec<String> = typed(&pod["initContainers"].as_array().unwrap().last().unwrap()["command"]);
    words.retain(|word| {
        ["--snapshot", "--time", "--before", "--position"].iter().any(|option| word.starts_with(option))
    });
    Some(words.concat())
}

/// Lets the first Pod of a shard report its restore.
fn end_restore(seen: &mut Observed, shard: usize, point: &Value) {
    let snapshot = json!({"name": "base", "taken_ms": 1, "keys": 5, "bytes": 9, "stored_bytes": 7, "server": "", "encrypted": false});
    let report = json!({"command": "restore", "group": "old", "store": "s", "stored_as": "old", "ended_ms": 1, "snapshot": snapshot, "point": point});
    let state = json!({"terminated": {"exitCode": 0, "message": report.to_string()}});
    let pod = seen.pods.iter_mut().find(|pod| pod.metadata.name == Some(format!("cache-{shard}-0"))).unwrap();
    pod.status.as_mut().unwrap().init_container_statuses =
        typed(&json!([{"name": "restore", "state": state}]));
}

#[test]
fn all_shards_restore_a_named_point_at_once() {
    for (field, value, option) in
        [("name", "n", "--snapshot=n"), ("time", "t", "--time=t"), ("before", "DEL", "--before=DEL")]
    {
        let mut namespace = restoring(&json!({field: value}));
        namespace.run(1);
        assert_eq!([0, 2].map(|shard| point_of(&namespace, shard).unwrap()), [option; 2]);
    }
}

#[test]
fn the_server_that_replays_has_the_renamed_commands_and_those_that_are_switched_off() {
    let mut namespace = restoring(&json!({}));
    namespace.edit("config", json!({"rename-command": ["FLUSHDB wipe", "FLUSHALL \"\""]}));
    namespace.run(1);
    let containers = namespace.pods["cache-0-0"].template["spec"]["initContainers"].as_array().unwrap();
    let words = typed::<Vec<String>>(&containers.last().unwrap()["command"]).join(" ");
    assert!(words.contains("--rename-command FLUSHDB wipe") && !words.contains("FLUSHALL"), "{words}");
}

#[test]
fn without_a_point_the_other_shards_get_that_of_the_first() {
    let time = |time_ms: u64| json!({"time_ms": time_ms, "position": null, "keys": 5});
    for (point, option) in [(time(1500), "--time=1970-01-01T00:00:01.500Z"), (Value::Null, "--snapshot=base")]
    {
        let mut namespace = restoring(&json!({}));
        namespace.run(1);
        let mut seen = namespace.read().1;
        assert_eq!([0, 1].map(|shard| point_of(&namespace, shard)), [Some(String::new()), None]);
        end_restore(&mut seen, 0, &point);
        let mut loading = seen.clone();
        loading.servers.answers.clear();
        let steps = format!("{:?}", outcome(&namespace.group, &loading).steps);
        assert!(!steps.contains("\"point") && !steps.contains("StatefulSet\""), "{steps}");
        for step in outcome(&namespace.group, &seen).steps {
            let Step::Apply(object) = step else { panic!("{step:?}") };
            assert_ne!(object["kind"], "StatefulSet", "the point isn't recorded yet");
            if object["kind"] == "ConfigMap" {
                namespace.objects.insert(ObjectId::of(&object), stored(&object));
            }
        }
        namespace.run(1);
        assert_eq!([1, 2].map(|shard| point_of(&namespace, shard).unwrap()), [option; 2]);

        let mut seen = namespace.read().1;
        (0..3).for_each(|shard| end_restore(&mut seen, shard, &point));
        assert_ne!(outcome(&namespace.group, &seen).cluster_commands, []);
        end_restore(&mut seen, 2, &time(2000));
        assert_eq!(outcome(&namespace.group, &seen).cluster_commands, []);
        assert!(condition(&namespace.group, &seen, "Stalled").message.contains("different points"));
    }
}

/// With another digest, a group would not recognize the volumes that were restored by an earlier version.
#[test]
fn a_source_without_a_point_keeps_its_digest() {
    let destination = json!({"claimName": "store", "instanceCredentials": false, "allowHttp": false});
    let before = json!({"object": {"destination": destination, "group": "old", "name": null, "identitySecretName": null}});
    assert_eq!(digest(&json!(restoring(&json!({})).group.spec.source)), digest(&before));
}

#[test]
fn the_flushes_outlast_their_follower() {
    let (group, mut seen) = followed();
    let flush = |seen: &mut Observed, time: u64| {
        advance(seen, 1, &[]);
        let Some(Ok(answer)) = &mut seen.backups.follower.answer else { panic!("no answer") };
        answer.flushes = typed(&json!([{"before_ms": time, "command": "FLUSHDB"}]));
        outcome(&group, seen).backup_steps.pop()
    };
    seen.backups.records = Ok(Vec::new());
    let Some(Step::Create(record)) = flush(&mut seen, 10) else { panic!("no RedisBackup") };
    seen.backups.records = Ok(vec![Arc::new(typed(&record))]);
    for (time, count) in [(10, 1), (20, 2)] {
        let Some(Step::Note { text, .. }) = flush(&mut seen, time) else { panic!("no note") };
        assert_eq!(serde_json::from_str::<StreamNote>(&text).unwrap().flushes.len(), count);
    }
}
