//! Servers that hang, damaged files and drains, with and without shards.

use std::sync::Arc;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::namespace::Namespace;
use super::problems::{at_rest, condition, outcome, report, with_status};
use super::typed;
use crate::operator::plan::observed::pods;
use crate::operator::plan::observed::set::Set;
use crate::operator::plan::rules::instances::{drains, rollout};
use crate::operator::plan::{Answer, Failure, Observed, Report, Step, id, may_hang, survey};
use crate::operator::render::Budget;
use crate::operator::types::RedisGroup;

fn minute(count: i64) -> Timestamp {
    Timestamp::from_second(count * 60).unwrap()
}

fn status(is_ready: bool, since: i64, state: &Value) -> Value {
    let ready = if is_ready { "True" } else { "False" };
    json!({
        "podIP": "10.0.0.9",
        "conditions": [{"type": "Ready", "status": ready, "lastTransitionTime": minute(since).to_string()}],
        "containerStatuses": [{"name": "redis", "ready": is_ready, "restartCount": 1, "state": state}],
    })
}

/// Groups in minute 10 whose primary is ready since minute `ready`, with its name and that of a replica.
fn groups(ready: i64) -> [(RedisGroup, Observed, [String; 2]); 2] {
    let namespace = Namespace::at_rest(2, true);
    let (seen, mut names) = (namespace.read().1, ["cache-1-0", "cache-1-1"].map(str::to_owned));
    names.sort_by_key(|name| !seen.servers.report(name).unwrap().is_primary);
    [at_rest(), (namespace.group, seen, names)].map(|(group, mut seen, names)| {
        for pod in &mut seen.pods {
            let claim =
                json!([{"persistentVolumeClaim": {"claimName": format!("data-{}", pods::name(pod))}}]);
            pod.spec.as_mut().unwrap().volumes = typed(&claim);
            pod.metadata.creation_timestamp = Some(minute(ready).into());
            pod.status.as_mut().unwrap().conditions = typed(&status(true, ready, &Value::Null)["conditions"]);
        }
        seen.claims.iter_mut().for_each(|claim| claim.metadata.creation_timestamp = Some(minute(0).into()));
        report(&mut seen, &names[0]).used_databases = 0;
        seen.now = minute(10);
        (group, seen, names)
    })
}

fn repairs(group: &RedisGroup, seen: &mut Observed) -> Vec<Step> {
    survey(group, seen);
    let mut steps = outcome(group, seen).steps;
    steps.retain(|step| !matches!(step, Step::Apply(_)));
    steps
}

#[test]
fn a_silent_server_is_killed_only_if_its_probe_reports_a_hang_and_the_primary_has_its_data() {
    // A primary that is ready since minute 9 has started empty after the fault.
    for (ready, index, hangs, is_killed) in
        [(0, 1, true, true), (0, 1, false, false), (0, 0, true, false), (9, 1, true, false)]
    {
        for (group, mut seen, names) in groups(ready) {
            for is_ready in [true, false] {
                with_status(&mut seen, &names[index], &status(is_ready, 5, &json!({"running": {}})));
                let failure = Some(Failure::Silent("timed out".to_owned()));
                seen.servers
                    .answers
                    .insert(names[index].clone(), Answer { failure, hangs, ..Answer::default() });
                assert_eq!(
                    may_hang(&seen).is_empty(),
                    is_ready,
                    "only the operator is cut off from a ready Pod"
                );
            }
            match &repairs(&group, &mut seen)[..] {
                [Step::Kill(pod, _)] if is_killed => assert_eq!(pod.name, names[index]),
                steps => assert!(steps.is_empty() && !is_killed, "{steps:?}"),
            }
            let ready = condition(&group, &seen, "Ready");
            if group.is_cluster() && index == 0 {
                assert_eq!(ready.reason, "PrimaryDown");
            } else {
                assert_eq!(ready.message.contains("hangs"), hangs, "{ready:?}");
            }
        }
    }
}

#[test]
fn damaged_files_are_discarded_only_if_the_primary_has_the_data() {
    let damage = "# Bad file format reading the append only file";
    for (ready, index, log, is_replaced) in [
        (0, 1, damage, true),
        (0, 1, "'/data/nodes.conf' is damaged (it is cut off)", true),
        (0, 1, "--- RDB ERROR DETECTED --- Can't handle RDB format version 14", false),
        (0, 1, "MASTER <-> REPLICA sync: Loading DB in memory\nInternal error in RDB reading", false),
        (0, 1, "Bad directive", false),
        (0, 0, damage, false),
        (9, 1, damage, false),
    ] {
        for (group, mut seen, names) in groups(ready) {
            let ended = json!({"terminated": {"exitCode": 1, "message": log}});
            let primary = report(&mut seen, &names[0]);
            (primary.used_databases, primary.has_complete_file) = (1, false);
            with_status(&mut seen, &names[index], &status(false, 5, &ended));
            let steps = repairs(&group, &mut seen);
            assert_eq!(steps.len(), usize::from(is_replaced), "{log}: {steps:?}");
            if is_replaced {
                assert!(matches!(&steps[0], Step::DeleteClaim(claim, _) if claim.name.ends_with(&names[1])));
                let of_primary = Some(format!("data-{}", names[0]));
                let claim = seen.claims.iter_mut().find(|claim| claim.metadata.name == of_primary).unwrap();
                claim.metadata.creation_timestamp = Some(minute(2).into());
                assert_eq!(
                    repairs(&group, &mut seen),
                    [],
                    "the primary may have started with an empty volume"
                );
            }
        }
    }
}

fn damaged_since(since: i64) -> Value {
    status(false, since, &json!({"terminated": {"exitCode": 1, "message": "RDB ERROR DETECTED"}}))
}

fn claim_in(seen: &mut Observed, pod: &str, at: i64) {
    let claim = seen.claims.iter_mut().find(|claim| claim.metadata.name == Some(format!("data-{pod}")));
    claim.unwrap().metadata.creation_timestamp = Some(minute(at).into());
}

#[test]
fn a_primary_that_may_have_started_empty_is_no_copy() {
    // The damaged Pod was created again after the primary had become ready.
    for (databases, offset, appends, claimed, is_replaced) in [
        (0, 1, true, 0, false),
        (1, 1, false, 0, false),
        (1, 1, true, 3, false),
        (1, 900, true, 3, false),
        (1, 900, false, 0, true),
        (1, 1, true, 0, true),
    ] {
        for (group, mut seen, names) in groups(3) {
            with_status(&mut seen, &names[1], &damaged_since(5));
            claim_in(&mut seen, &names[0], claimed);
            let info = format!("run_id:{}\r\nrole:master\r\nsecond_repl_offset:{offset}\r\n", "a".repeat(40));
            let primary = report(&mut seen, &names[0]);
            primary.was_promoted = Report::from_info(&info).was_promoted;
            (primary.used_databases, primary.has_complete_file) = (databases, appends);
            primary.has_loaded_keys = true;
            let steps = repairs(&group, &mut seen);
            assert_eq!(steps.len(), usize::from(is_replaced), "{databases} {offset} {appends} {claimed}");
            report(&mut seen, &names[0]).has_loaded_keys = false;
            assert!(offset > 1 || repairs(&group, &mut seen).is_empty(), "its volume may have been emptied");
        }
    }
}

#[test]
fn a_new_volume_whose_pod_was_never_ready_is_kept() {
    for (failed, is_replaced) in [(5, false), (6, true)] {
        for (group, mut seen, names) in groups(0) {
            let mut status = damaged_since(failed);
            status["startTime"] = minute(5).to_string().into();
            with_status(&mut seen, &names[1], &status);
            claim_in(&mut seen, &names[1], 2);
            seen.pods.iter_mut().for_each(|pod| pod.metadata.creation_timestamp = Some(minute(2).into()));
            report(&mut seen, &names[0]).used_databases = 1;
            assert_eq!(repairs(&group, &mut seen).len(), usize::from(is_replaced));
        }
    }
}

#[test]
fn a_drain_waits_for_a_link_unless_the_operator_evicts_that_replica() {
    for (outdated, budget) in [(0, Budget::KeepsAll), (1, Budget::OneAtATime)] {
        for (mut group, mut seen, _) in groups(0) {
            group.spec.storage = None;
            survey(&group, &mut seen);
            let set = Set::all(&group, &seen).remove(usize::from(group.is_cluster()));
            let mut instances = rollout::instances(&set);
            (instances.wanted, instances.replicas, instances.is_manual) = (2, 2, true);
            (instances.primary, instances.is_converting) = (Some(0), false);
            instances.pods.retain(|pod| pod.ordinal < 2);
            for pod in &mut instances.pods {
                (pod.is_updated, pod.is_in_sync) = (pod.ordinal != outdated, pod.ordinal == 0);
            }
            assert_eq!(drains::budget(&set, &instances), budget);
        }
    }
}

/// The spec of an object of shard 1 after the next plan.
fn spec_of(group: &RedisGroup, seen: &mut Observed, [version, kind]: [&str; 2]) -> Value {
    survey(group, seen);
    let applied = outcome(group, seen).steps.into_iter().find_map(|step| match step {
        Step::Apply(object) if object["kind"] == kind && object["metadata"]["name"] == "cache-1" => {
            Some(object)
        }
        _ => None,
    });
    applied.unwrap_or_else(|| seen.objects[&id(group, version, kind, "cache-1")].clone())["spec"].take()
}

#[test]
fn a_drain_never_takes_the_only_copy_of_a_shard() {
    let (budget, set) = (["policy/v1", "PodDisruptionBudget"], ["apps/v1", "StatefulSet"]);
    let node = |name: &str, is_cordoned: bool| {
        let ready = json!({"conditions": [{"type": "Ready", "status": "True"}]});
        Arc::new(typed(
            &json!({"metadata": {"name": name}, "spec": {"unschedulable": is_cordoned}, "status": ready}),
        ))
    };
    for has_volumes in [false, true] {
        let namespace = Namespace::at_rest(1, has_volumes);
        let (group, mut seen) = (&namespace.group, namespace.read().1);
        assert_eq!(spec_of(group, &mut seen, budget)["minAvailable"].is_null(), has_volumes);
        seen.nodes = vec![node("node-0", true), node("node-1", false)];
        assert_eq!(spec_of(group, &mut seen, set)["replicas"], if has_volumes { 1 } else { 2 });
        with_status(&mut seen, "cache-1-0", &status(false, 0, &json!({"running": {}})));
        assert_eq!(
            spec_of(group, &mut seen, budget)["unhealthyPodEvictionPolicy"] == "AlwaysAllow",
            has_volumes
        );
    }
    let namespace = Namespace::at_rest(2, false);
    let (group, mut seen) = (&namespace.group, namespace.read().1);
    assert_eq!(spec_of(group, &mut seen, budget)["maxUnavailable"], 1);
    seen.servers.answers.remove("cache-1-0");
    assert_eq!(spec_of(group, &mut seen, budget)["maxUnavailable"], 0, "Kubernetes hasn't noticed the loss");
}
