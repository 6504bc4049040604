//! What the plan does and says when a group at rest meets one problem.

use std::sync::Arc;

use proptest::prelude::*;
use proptest::sample::Index;
use proptest::strategy::ValueTree as _;
use proptest::test_runner::TestRunner;
use serde_json::{Value, json};

use super::cluster::{Cluster, settings};
use super::{settle, typed};
use crate::operator::plan::observed::data::can_restart;
use crate::operator::plan::{
    Answer, Command, Failure, Observed, Plan, Report, Step, backup_refused, id, other_operator, plan,
    postpone, refused, switchover_refusal,
};
use crate::operator::settings::Settings;
use crate::operator::types::{Adopted, Condition, RedisGroup, RequestState};

/// Three instances with volumes at rest, and the names of the primary and of a replica.
pub(super) fn at_rest() -> (RedisGroup, Observed, [String; 2]) {
    let mut cluster = Cluster::new(true);
    settle(&mut cluster, &[any::<Index>().new_tree(&mut TestRunner::deterministic()).unwrap().current()]);
    let primary = cluster.primary().unwrap();
    let (group, seen) = cluster.read();
    (group, seen, [primary, (primary + 1) % 3].map(|ordinal| format!("cache-{ordinal}")))
}

pub(super) fn report<'s>(seen: &'s mut Observed, pod: &str) -> &'s mut Report {
    seen.servers.answers.get_mut(pod).unwrap().report.as_mut().unwrap()
}

pub(super) fn commands(group: &RedisGroup, seen: &Observed, to: &str) -> Vec<Command> {
    crate::operator::plan::commands(group, seen).remove(to).unwrap_or_default()
}

pub(super) fn outcome(group: &RedisGroup, seen: &Observed) -> Plan {
    plan(group, seen, &settings())
}

#[track_caller]
pub(super) fn condition(group: &RedisGroup, seen: &Observed, kind: &str) -> Condition {
    let status = outcome(group, seen).status;
    status.condition(kind).unwrap_or_else(|| panic!("{status:?}")).clone()
}

pub(super) fn sets(commands: &[Command], wanted: &str) -> Option<String> {
    commands.iter().find_map(|command| match command {
        Command::Set(name, value) if name == wanted => Some(value.clone()),
        _ => None,
    })
}

#[test]
fn less_memory_than_the_data_need_changes_nothing_until_eviction_is_allowed() {
    let (mut group, seen, [primary, _]) = at_rest();
    group.spec.resources = typed(&json!({"limits": {"memory": "40Mi"}}));
    let stalled = condition(&group, &seen, "Stalled");
    assert!(stalled.message.contains("need 100 MiB") && stalled.message.contains("be 29 MiB"), "{stalled:?}");
    assert_eq!(
        (outcome(&group, &seen).steps, sets(&commands(&group, &seen, &primary), "maxmemory")),
        (vec![], None)
    );
    group.metadata.annotations = typed(&json!({"vedette.dev/allow-eviction": "yes"}));
    assert_eq!(sets(&commands(&group, &seen, &primary), "maxmemory").as_deref(), Some("31457250"));
}

#[test]
fn a_replica_that_cannot_read_the_data_stops_asking_for_them() {
    let (group, mut seen, [primary, replica]) = at_rest();
    let own = report(&mut seen, &replica);
    (own.version, own.product, own.is_linked, own.was_never_linked) =
        ((7, 2), "Valkey 9.0.1".into(), false, true);
    for (version, user) in [((7, 2), None), ((8, 8), Some("vedette-stopped"))] {
        report(&mut seen, &primary).version = version;
        assert_eq!(sets(&commands(&group, &seen, &replica), "masteruser").as_deref(), user);
    }
    let stalled = condition(&group, &seen, "Stalled");
    assert!(stalled.reason == "VersionTooOld" && stalled.message.contains("Valkey 9.0.1"), "{stalled:?}");
    for (own, other, is_stopped) in [(0, 4, false), (4, 6, true), (6, 8, true), (8, 10, true)] {
        report(&mut seen, &replica).version = (8, own);
        report(&mut seen, &primary).version = (8, other);
        assert_eq!(sets(&commands(&group, &seen, &replica), "masteruser").is_some(), is_stopped, "8.{own}");
    }
}

#[test]
fn a_pod_that_does_not_answer_is_not_counted_and_its_node_is_named() {
    let (group, mut seen, [primary, _]) = at_rest();
    seen.pods.iter_mut().for_each(|pod| pod.spec.as_mut().unwrap().node_name = Some("worker2".to_owned()));
    let failure = Some(Failure::Silent("timed out".to_owned()));
    seen.servers.answers.insert(primary, Answer { failure, ..Answer::default() });
    assert_eq!(outcome(&group, &seen).status.ready, "2/3");
    assert_eq!(condition(&group, &seen, "Available").status, "Unknown");
    let ready = condition(&group, &seen, "Ready");
    assert!(
        ready.message.contains("node 'worker2'") && !ready.message.contains("NetworkPolicy"),
        "{ready:?}"
    );
}

#[test]
fn a_refusal_while_the_server_loads_is_not_reported() {
    let (group, mut seen, [_, replica]) = at_rest();
    // The errors are those of Redis 6.2.6. The system tests use newer servers.
    for (error, reason) in [
        ("ERR Only CONFIG GET is allowed during loading", "Ready"),
        ("ERR Invalid argument 'x' for CONFIG SET 'hz'", "SettingRefused"),
    ] {
        seen.servers.answers.get_mut(&replica).unwrap().errors.insert("hz".to_owned(), error.to_owned());
        assert_eq!(condition(&group, &seen, "Ready").reason, reason);
    }
}

/// Replaces the status of a Pod, whose server doesn't run.
pub(super) fn with_status(seen: &mut Observed, pod: &str, status: &Value) {
    seen.servers.answers.remove(pod);
    let pod = seen.pods.iter_mut().find(|known| known.metadata.name.as_deref() == Some(pod)).unwrap();
    pod.status = Some(typed(status));
}

#[test]
fn an_instance_that_is_not_ready_gets_only_the_settings_that_it_may_need_for_that() {
    let (mut group, mut seen, [primary, replica]) = at_rest();
    group.spec.config.insert("hz".to_owned(), "20".to_owned());
    seen.pods.iter_mut().find(|pod| pod.metadata.name.as_ref() == Some(&replica)).unwrap().status = None;
    let sent = [&primary, &replica].map(|pod| sets(&commands(&group, &seen, pod), "hz"));
    assert_eq!(sent, [Some("20".to_owned()), None]);
}

#[test]
fn the_status_has_the_remedy_for_a_pod_that_does_not_start() {
    let unschedulable = |why: &str| json!({"conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": why}]});
    let crashed = |end: Value| {
        let waiting = json!({"waiting": {"reason": "CrashLoopBackOff"}});
        json!({"containerStatuses": [{"name": "redis", "state": waiting, "lastState": {"terminated": end}}]})
    };
    let (group, seen, [_, replica]) = at_rest();
    for (status, reason, advice) in [
        (unschedulable("0/1 nodes are available: 1 Insufficient cpu."), "Unschedulable", "Add nodes"),
        (
            unschedulable("2 node(s) didn't match PersistentVolume's node affinity."),
            "WaitingForVolume",
            "kubectl delete pvc",
        ),
        (
            crashed(json!({"message": "# Bad file format reading the append only file a.aof"})),
            "InstanceFails",
            "is damaged",
        ),
        (crashed(json!({"reason": "OOMKilled"})), "InstanceFails", "out of memory"),
        (crashed(json!({"message": ">>> 'masterauth secret'"})), "InstanceFails", "--previous"),
    ] {
        let mut seen = seen.clone();
        with_status(&mut seen, &replica, &status);
        let stalled = condition(&group, &seen, "Stalled");
        assert!(stalled.reason == reason && stalled.message.contains(advice), "{stalled:?}");
        assert!(!stalled.message.contains("secret"));
    }
    let mut seen = seen;
    with_status(&mut seen, &replica, &unschedulable("pod has unbound immediate PersistentVolumeClaims."));
    seen.claims.iter_mut().for_each(|claim| claim.status = Some(typed(&json!({"phase": "Pending"}))));
    assert!(condition(&group, &seen, "Reconciling").message.contains("kubectl describe pvc"));
}

#[test]
fn a_secret_of_the_user_may_have_the_name_of_the_one_for_applications() {
    let (mut group, mut seen, _) = at_rest();
    group.spec.auth = typed(&json!({"secretName": "cache-auth", "secretKey": "redis-password"}));
    let secret = json!({"data": {"redis-password": k8s_openapi::ByteString(b"theirs\n".into())}});
    Arc::make_mut(&mut seen.objects).insert(id(&group, "v1", "Secret", "cache-auth"), secret);
    let Plan { steps, status, .. } = outcome(&group, &seen);
    let [Step::Apply(users)] = &steps[..] else { panic!("{steps:?}") };
    assert_eq!((&users["metadata"]["name"], status.binding), (&json!("cache-users"), None));
    assert_eq!(condition(&group, &seen, "PasswordClean").reason, "LineFeed");
}

#[test]
fn a_second_operator_changes_nothing_while_the_first_renews_its_lease() {
    let (mut group, mut seen, _) = at_rest();
    let second = Settings { namespace: "other".to_owned(), ..settings() };
    assert_eq!(other_operator(&group, &seen, &settings()), None);
    assert!(other_operator(&group, &seen, &second).is_some());
    group.spec.config.insert("hz".to_owned(), "20".to_owned());
    for (renewed, is_left_alone) in
        [("1969-12-31T23:59:55.000000Z", true), ("1969-12-31T23:58:00.000000Z", false)]
    {
        seen.other_operator =
            Some(typed(&json!({"spec": {"holderIdentity": "first", "renewTime": renewed}})));
        let Plan { steps, status, .. } = plan(&group, &seen, &second);
        let is_stalled = status.condition("Stalled").is_some();
        assert_eq!((steps.is_empty(), is_stalled), (is_left_alone, is_left_alone));
    }
}

#[test]
fn an_old_pod_does_not_get_less_memory_than_its_data_when_the_limit_is_raised() {
    let (mut group, mut seen, [primary, _]) = at_rest();
    group.spec.resources = typed(&json!({"limits": {"memory": "1Gi"}}));
    for (old_limit, sent) in [("200M", Some("150000000")), ("110Mi", None)] {
        let resources = json!({"limits": {"memory": old_limit}});
        seen.pods
            .iter_mut()
            .for_each(|pod| pod.spec.as_mut().unwrap().containers[0].resources = Some(typed(&resources)));
        assert_eq!(sets(&commands(&group, &seen, &primary), "maxmemory").as_deref(), sent);
    }
}

#[test]
fn the_servers_keep_their_append_only_file_until_the_next_one_would_ignore_it() {
    let (mut group, seen, [primary, _]) = at_rest();
    group.spec.config.insert("appendonly".to_owned(), "no".to_owned());
    assert_eq!(sets(&commands(&group, &seen, &primary), "appendonly"), None);
}

#[test]
fn no_instance_stops_while_the_primary_may_take_writes_or_the_data_are_in_no_file() {
    let (mut group, mut seen, [primary, _]) = at_rest();
    let stops = |group: &RedisGroup, seen: &Observed| {
        outcome(group, seen)
            .steps
            .iter()
            .any(|step| matches!(step, Step::Apply(set) if set["spec"]["replicas"] == 0))
    };
    group.spec.replicas = 0;
    assert!(!stops(&group, &seen));
    seen.servers.answers.remove(&primary);
    assert!(!stops(&group, &seen), "the primary is silent");
    with_status(&mut seen, &primary, &json!({}));
    assert!(stops(&group, &seen), "the primary has ended");
    group.spec.config =
        [("appendonly", "no"), ("save", "")].map(|(name, value)| (name.into(), value.into())).into();
    assert!(!stops(&group, &seen), "the replicas have the only copies");
}

#[test]
fn a_load_balancer_for_the_replicas_stays_until_the_user_decides() {
    let (group, mut seen, _) = at_rest();
    let kind = |seen: &Observed, service: Value| {
        let mut group = group.clone();
        group.spec.service = typed(&service);
        postpone(&mut group, &mut seen.clone());
        json!(group.spec.service.replicas)["type"].clone()
    };
    assert_eq!(kind(&seen, json!({"type": "LoadBalancer"})), Value::Null);
    Arc::make_mut(&mut seen.objects).get_mut(&id(&group, "v1", "Service", "cache-replicas")).unwrap()["spec"]
        ["type"] = "LoadBalancer".into();
    assert_eq!(kind(&seen, json!({"type": "LoadBalancer"})), "LoadBalancer");
    assert_eq!(kind(&seen, json!({"type": "LoadBalancer", "replicas": {}})), "ClusterIP");
}

#[test]
fn no_pod_is_replaced_and_none_loads_an_append_only_file_until_all_have_written_theirs() {
    let (mut group, mut seen, [_, replica]) = at_rest();
    let record = Arc::make_mut(&mut seen.objects).get_mut(&id(&group, "v1", "ConfigMap", "cache")).unwrap();
    record["data"]["redis.conf"] = "appendonly no\n".into();
    group.spec.image = Some("valkey:9".to_owned());
    for is_complete in [false, true] {
        report(&mut seen, &replica).has_complete_file = is_complete;
        let steps = outcome(&group, &seen).steps;
        let turns_on = |step: &Step| matches!(step, Step::Apply(object) if object["data"].to_string().contains("appendonly yes"));
        assert_eq!(steps.iter().any(turns_on), is_complete);
        assert_eq!(condition(&group, &seen, "Ready").reason == "ConvertingFiles", !is_complete);
    }
}

#[test]
fn a_server_of_another_program_restarts_in_place_only_if_the_next_one_finds_its_file() {
    let (mut group, mut seen, [primary, _]) = at_rest();
    group.adopted = Some(Adopted { claim: Some(("data".to_owned(), json!("1Gi"))), ..Adopted::default() });
    seen.pods.iter_mut().for_each(|pod| pod.metadata.labels = None);
    report(&mut seen, &primary).settings = [("dir".to_owned(), "/data".to_owned())].into();
    assert!(can_restart(&group, &seen));
    for (name, value) in [("dir", "/data/redis"), ("appendfilename", "other.aof")] {
        let mut seen = seen.clone();
        report(&mut seen, &primary).settings.insert(name.to_owned(), value.to_owned());
        assert!(!can_restart(&group, &seen), "{name}");
    }
    let mut on_a_folder = seen.clone();
    on_a_folder
        .claims
        .iter_mut()
        .for_each(|claim| claim.spec.as_mut().unwrap().volume_name = Some("folder".to_owned()));
    assert!(!can_restart(&group, &on_a_folder), "the files may belong to root");
    let mut other_image = group.clone();
    other_image.spec.image = Some("redis:7".to_owned());
    assert!(!can_restart(&other_image, &seen));
    report(&mut seen, &primary).has_complete_file = false;
    assert!(!can_restart(&group, &seen));
}

#[test]
fn the_switchover_of_an_update_waits_until_kube_proxy_has_passed_on_the_last_ready_pod() {
    let (group, mut seen, [primary, replica]) = at_rest();
    seen.pods
        .iter_mut()
        .find(|pod| pod.metadata.name.as_ref() == Some(&primary))
        .unwrap()
        .metadata
        .labels
        .as_mut()
        .unwrap()
        .remove("controller-revision-hash");
    let ready = seen.pods.iter_mut().find(|pod| pod.metadata.name.as_ref() == Some(&replica)).unwrap();
    let condition = json!({"type": "Ready", "status": "True", "lastTransitionTime": "1970-01-01T00:00:10Z"});
    ready.status.as_mut().unwrap().conditions = Some(typed(&json!([condition])));
    for (second, wait) in [(11, Some(1500)), (13, None), (0, None)] {
        seen.now = jiff::Timestamp::from_second(second).unwrap();
        let Plan { steps, again, .. } = outcome(&group, &seen);
        assert_eq!(
            (matches!(steps[..], [Step::Leave(_)]), again.map(|time| time.as_millis())),
            (wait.is_none(), wait)
        );
    }
}

#[test]
fn a_full_primary_is_not_available_and_is_still_updated() {
    for (policy, reason) in [("noeviction", "WritesRefused"), ("allkeys-lru", "PrimaryReady")] {
        let (group, mut seen, [primary, _]) = at_rest();
        let info =
            format!("role:master\nused_memory:11\nmaxmemory:10\nmaxmemory_policy:{policy}\ndb0:keys=1\n");
        report(&mut seen, &primary).writes = Report::from_info(&info).writes;
        assert_eq!(condition(&group, &seen, "Available").reason, reason);
        assert_eq!(condition(&group, &seen, "Ready").status, condition(&group, &seen, "Available").status);
        seen.set.as_mut().unwrap().status.as_mut().unwrap().update_revision = Some("larger".into());
        seen.set.as_mut().unwrap().spec.as_mut().unwrap().template.metadata = None;
        assert!(matches!(outcome(&group, &seen).steps[..], [Step::Evict(..)]));
    }
}

#[test]
fn a_mistake_explains_a_failure_and_causes_none() {
    let (mut group, seen, _) = at_rest();
    group.spec.storage = typed(&json!({"size": 8}));
    group.spec.backup = typed(&json!({"destination": {"claimName": "store"}, "schedule": "0 25 * * *"}));
    let (status, step) = (outcome(&group, &seen).status, Step::Apply(json!({})));
    assert_eq!(status.condition("Stalled"), None);
    let mut status = refused(&group, &seen, status, &step, "invalid");
    backup_refused(&group, &seen, &mut status, &step, "invalid");
    assert!(status.condition("Stalled").unwrap().message.contains("spec.storage.size: '8' is only 8 bytes"));
    assert!(status.condition("BackedUp").unwrap().message.contains("'0 25 * * *' is no schedule"));
}

#[test]
fn the_preview_refuses_the_same_switchovers_as_the_plan() {
    for (replicas, is_of_primary, is_refused) in [(3, true, false), (3, false, true), (1, true, true)] {
        let (mut group, mut seen, [primary, replica]) = at_rest();
        let name = if is_of_primary { &primary } else { &replica };
        group.spec.replicas = replicas;
        seen.pods.retain(|pod| [Some(&primary), Some(name)].contains(&pod.metadata.name.as_ref()));
        group.status = outcome(&group, &seen).status;
        group.metadata.annotations = typed(&json!({"vedette.dev/switchover": format!("{name}/1")}));
        let request = outcome(&group, &seen).status.requests.remove(0);
        assert_eq!(request.state == RequestState::Refused, is_refused);
        assert_eq!(switchover_refusal(&group, name), is_refused.then_some(request.message));
    }
}
