//! An edit that can't work stays pending, the rest goes on, and the status names the cause.

use std::sync::Arc;

use serde_json::{Value, json};

use super::cluster::{Cluster, TLS_SECRET};
use super::namespace::any_index;
use super::problems::{at_rest, commands, condition, outcome, report, sets, with_status};
use super::{settle, typed};
use crate::operator::hazards::tests::secret_with_other_key;
use crate::operator::plan::{Command, Step, id};

fn limit(memory: &str) -> Value {
    json!({"limits": {"memory": memory}})
}

/// Edits the spec, and waits until the group is at rest.
fn edit(cluster: &mut Cluster, fields: &Value) {
    fields.as_object().unwrap().iter().for_each(|(field, value)| {
        let mut spec = json!(cluster.group.spec);
        spec[field] = value.clone();
        cluster.group.spec = typed(&spec);
    });
    settle(cluster, &[any_index()]);
}

fn running(fields: &Value) -> Cluster {
    let mut cluster = Cluster::new(true);
    edit(&mut cluster, fields);
    cluster
}

fn reason(cluster: &Cluster, kind: &str) -> String {
    cluster.group.status.condition(kind).map(|one| one.reason.clone()).unwrap_or_default()
}

/// How many servers have started. The model counts each Pod, and each start of its server.
const fn starts(cluster: &Cluster) -> u64 {
    cluster.created / 2
}

fn maxmemory(cluster: &Cluster) -> &str {
    &cluster.server(0).unwrap().settings["maxmemory"]
}

#[test]
fn a_maxmemory_above_the_limit_waits_for_a_higher_limit() {
    let mut cluster = running(&json!({"resources": limit("512Mi"), "config": {"maxmemory": "2gb"}}));
    assert_eq!((maxmemory(&cluster), &*reason(&cluster, "Ready")), ("402653175", "Ready"));
    assert_eq!(reason(&cluster, "SpecSafe"), "MaxmemoryAboveLimit");
    edit(&mut cluster, &json!({"config": {"maxmemory": "450000000"}}));
    assert_eq!(reason(&cluster, "SpecSafe"), "");
    edit(&mut cluster, &json!({"config": {"maxmemory": "2000000000", "hz": 20}}));
    assert_eq!((maxmemory(&cluster), &*cluster.server(0).unwrap().settings["hz"]), ("450000000", "20"));
    assert_eq!(starts(&cluster), 3, "no instance has restarted");
    edit(&mut cluster, &json!({"resources": limit("4Gi")}));
    assert_eq!((maxmemory(&cluster), &*reason(&cluster, "SpecSafe")), ("2000000000", ""));
    edit(&mut cluster, &json!({"resources": limit("512Mi")}));
    assert_eq!(maxmemory(&cluster), "402653175");
}

#[test]
fn a_maxmemory_that_an_older_operator_has_applied_stays() {
    let mut cluster = running(&json!({"resources": limit("512Mi")}));
    cluster.edit("config", json!({"maxmemory": "2000000000"}));
    let record = cluster.objects.get_mut(&id(&cluster.group, "v1", "ConfigMap", "cache")).unwrap();
    record["data"]["redis.conf"] = "appendonly yes\nmaxmemory 2000000000\n".into();
    edit(&mut cluster, &json!({}));
    assert_eq!((maxmemory(&cluster), starts(&cluster)), ("2000000000", 3));
    assert_eq!(reason(&cluster, "SpecSafe"), "MaxmemoryAboveLimit");
}

fn setting<'c>(cluster: &'c Cluster, name: &str) -> Option<&'c str> {
    cluster.server(0).unwrap().settings.get(name).map(String::as_str)
}

fn warning(cluster: &Cluster) -> &str {
    &cluster.group.status.condition("SpecSafe").unwrap().message
}

#[test]
fn a_harmful_directive_stays_pending_and_is_taken_back_without_a_restart() {
    for (name, value) in [("slave-read-only", "No"), ("repl-timeout", "1"), ("min-slaves-to-write", "3")] {
        let mut cluster = running(&json!({}));
        edit(&mut cluster, &json!({"config": {name: value, "hz": 20}}));
        assert_eq!((setting(&cluster, name), setting(&cluster, "hz")), (None, Some("20")));
        assert!(warning(&cluster).contains(name) && warning(&cluster).ends_with("is pending"));
        edit(&mut cluster, &json!({"config": {"hz": 20}}));
        assert_eq!((&*reason(&cluster, "SpecSafe"), starts(&cluster)), ("", 3));
        assert_eq!(setting(&running(&json!({"config": {name: value}})), name), None);
    }
}

#[test]
fn a_directive_that_another_one_needs_is_not_removed() {
    let mut cluster = running(&json!({"config": {"repl-timeout": 5, "repl-ping-slave-period": 1}}));
    assert_eq!(reason(&cluster, "SpecSafe"), "");
    edit(&mut cluster, &json!({"config": {"repl-timeout": 5}}));
    assert_eq!((setting(&cluster, "repl-ping-slave-period"), starts(&cluster)), (Some("1"), 3));
    assert_eq!(reason(&cluster, "SpecSafe"), "DirectiveUnsafe");
}

#[test]
fn a_harmful_directive_that_an_older_operator_has_applied_stays() {
    let mut cluster = running(&json!({"config": {"replica-read-only": "yes"}}));
    cluster.edit("config", json!({"replica-read-only": "no"}));
    let record = cluster.objects.get_mut(&id(&cluster.group, "v1", "ConfigMap", "cache")).unwrap();
    record["data"]["redis.conf"] = "appendonly yes\nreplica-read-only no\n".into();
    edit(&mut cluster, &json!({}));
    assert_eq!((setting(&cluster, "replica-read-only"), starts(&cluster)), (Some("no"), 3));
    assert!(!warning(&cluster).contains("is pending"));
}

#[test]
fn removing_the_password_does_not_lock_the_operator_out() {
    let mut cluster = running(&json!({"config": {"protected-mode": true}}));
    assert_eq!((setting(&cluster, "protected-mode"), &*reason(&cluster, "SpecSafe")), (Some("yes"), ""));
    edit(&mut cluster, &json!({"auth": {"enabled": false}}));
    assert_eq!(setting(&cluster, "protected-mode"), Some("no"));
}

#[test]
fn scaling_down_keeps_the_replicas_that_writes_need() {
    for name in ["min-replicas-to-write", "min-slaves-to-write"] {
        let mut cluster = running(&json!({"config": {name: 1}}));
        edit(&mut cluster, &json!({"replicas": 1}));
        assert_eq!((cluster.read().1.pods.len(), setting(&cluster, "min-replicas-to-write")), (2, Some("1")));
        assert!(warning(&cluster).ends_with("Scaling below 2 instances is pending"));
        edit(&mut cluster, &json!({"config": {name: 0}}));
        assert_eq!((cluster.read().1.pods.len(), &*reason(&cluster, "SpecSafe")), (1, ""));
    }
}

#[test]
fn a_primary_without_enough_replicas_is_not_ready() {
    let (group, mut seen, [primary, _]) = at_rest();
    report(&mut seen, &primary).settings.insert("min-replicas-to-write".to_owned(), "2".to_owned());
    for (good, reason) in [(1, "WritesRefused"), (2, "Ready")] {
        report(&mut seen, &primary).writes.good_replicas = Some(good);
        assert_eq!(condition(&group, &seen, "Ready").reason, reason);
    }
}

/// Whether a removed user leaves the running servers and their file.
fn removes_user(cluster: &mut Cluster) -> bool {
    edit(cluster, &json!({"users": []}));
    let (group, mut seen) = cluster.read();
    report(&mut seen, "cache-0").users = vec!["user app on".to_owned()];
    let users = &cluster.objects[&id(&group, "v1", "Secret", "cache-users")];
    commands(&group, &seen, "cache-0").contains(&Command::DeleteUser("app".to_owned()))
        && users["data"].get("current.app").is_none()
}

#[test]
fn tls_that_cannot_work_blocks_no_other_change() {
    for (tls, expected) in [
        (json!({"secretName": "missing"}), "CertificateMissing"),
        (json!({"secretName": "wrong"}), "CertificateMissing"),
        (json!({"issuer": {"name": "own"}}), "WaitingForCertificate"),
    ] {
        let mut cluster = running(&json!({"users": [{"name": "app"}]}));
        cluster.objects.insert(id(&cluster.group, "v1", "Secret", "wrong"), secret_with_other_key());
        edit(&mut cluster, &json!({"tls": tls, "replicas": 4, "service": {"type": "LoadBalancer"}}));
        assert!(removes_user(&mut cluster), "{tls}");
        assert_eq!((cluster.pods.len(), starts(&cluster)), (4, 4), "{tls}");
        assert_eq!([reason(&cluster, "Ready"), reason(&cluster, "TlsApplied")], [expected, "TlsPending"]);
        assert_eq!(cluster.objects[&cluster.service_id()]["spec"]["type"], "ClusterIP", "it waits for TLS");
        let policy = &cluster.objects[&id(&cluster.group, "networking.k8s.io/v1", "NetworkPolicy", "cache")];
        assert!(policy["spec"]["ingress"][0]["from"].is_array(), "{policy}");
        assert_eq!(cluster.objects.keys().any(|id| id.kind == "Certificate"), tls.get("issuer").is_some());
        edit(&mut cluster, &json!({"tls": {"secretName": TLS_SECRET}}));
        assert_eq!([reason(&cluster, "Ready"), reason(&cluster, "TlsApplied")], ["Ready", ""]);
    }
}

#[test]
fn the_password_stays_until_client_certificates_replace_it() {
    let mut cluster = running(&json!({}));
    edit(
        &mut cluster,
        &json!({"tls": {"secretName": "missing", "clients": "Required"}, "auth": {"enabled": false}}),
    );
    let (group, seen) = cluster.read();
    let sent = format!("{:?}", commands(&group, &seen, "cache-0"));
    assert!(sent.contains("resetpass #") && !sent.contains("nopass"), "{sent}");
}

#[test]
fn a_group_with_tls_keeps_its_pods_and_its_users_change_when_the_secret_breaks() {
    for (name, secret) in [("missing", None), (TLS_SECRET, None), (TLS_SECRET, Some(secret_with_other_key()))]
    {
        let mut cluster = running(&json!({"users": [{"name": "app"}], "tls": {"secretName": TLS_SECRET}}));
        let place = id(&cluster.group, "v1", "Secret", name);
        cluster.objects.remove(&place);
        cluster.objects.extend(secret.map(|secret| (place, secret)));
        edit(
            &mut cluster,
            &json!({"tls": {"secretName": name}, "image": "valkey:9", "users": [{"name": "app"}, {"name": "new"}]}),
        );
        assert!(removes_user(&mut cluster), "{name}");
        assert_eq!((starts(&cluster), &*reason(&cluster, "Stalled")), (3, "CertificateMissing"), "{name}");
    }
}

#[test]
fn a_new_group_never_starts_without_its_certificate() {
    let mut cluster = Cluster::new(true);
    cluster.objects.insert(id(&cluster.group, "v1", "Secret", "wrong"), secret_with_other_key());
    edit(&mut cluster, &json!({"tls": {"secretName": "wrong"}}));
    assert_eq!(cluster.set(), None);
    assert!(cluster.group.status.condition("Stalled").unwrap().message.contains("is not the key of"));
}

#[test]
fn a_group_on_left_volumes_starts_with_the_earlier_memory_and_shrinks_only_if_the_data_fit() {
    for (wanted, expected, reached) in [("40Mi", "MemoryTooSmall", "2Gi"), ("512Mi", "Ready", "512Mi")] {
        let mut cluster = running(&json!({"resources": limit("2Gi")}));
        cluster.write();
        cluster.create_again();
        edit(&mut cluster, &json!({"resources": limit(wanted)}));
        assert_eq!(reason(&cluster, "Ready"), expected);
        for (ordinal, pod) in &cluster.pods {
            assert_eq!(pod.size.actual.limits["memory"].0, reached);
            assert_eq!(cluster.server(*ordinal).unwrap().data, 1);
        }
    }
}

#[test]
fn no_server_gets_a_lower_maxmemory_before_the_size_of_the_data_is_known() {
    let (mut group, mut seen, [primary, _]) = at_rest();
    group.spec.resources = typed(&limit("40Mi"));
    let own = report(&mut seen, &primary);
    (own.is_loading, own.data_bytes) = (true, 1 << 20);
    assert_eq!(sets(&commands(&group, &seen, &primary), "maxmemory"), None);
    for has_record in [true, false] {
        Arc::make_mut(&mut seen.objects)
            .retain(|id, _| has_record || id.kind != "ConfigMap" || id.name != "cache");
        let file = outcome(&group, &seen).steps.into_iter().find_map(|step| match step {
            Step::Apply(object) => object["data"]["redis.conf"].as_str().map(str::to_owned),
            _ => None,
        });
        assert!(!file.unwrap().contains("maxmemory"), "{has_record}");
    }
}

#[test]
fn the_status_names_what_a_server_refuses_at_its_start() {
    let (mut group, seen, [_, replica]) = at_rest();
    group.spec.config = [("maxmemory-polcy", "hidden"), ("a.b", "hidden")]
        .map(|(name, value)| (name.into(), value.into()))
        .into();
    // The lines are those of Redis 7.0 and 8.8, and of Valkey 8.0.
    for (log, part) in [
        (
            ">>> 'maxmemory-polcy hidden'\nBad directive or wrong number of arguments\n",
            "directive 'maxmemory-polcy'",
        ),
        ("# Unresolved Configuration(s) Detected:\n# >>> 'a.b hidden'\n", "directive 'a.b'"),
        ("# Unused Module Configuration: a.b\n", "directive 'a.b'"),
        ("# Can't load module from /hidden.so: server aborting\n", "loadmodule"),
        ("# Failed to configure TLS. Check logs for more info.\n", "spec.tls"),
        (
            "# Aborting Redis startup because of ACL errors: users.acl:4: Error in applying operation 'hidden'",
            "spec.users",
        ),
    ] {
        let mut seen = seen.clone();
        let state = json!({"waiting": {"reason": "CrashLoopBackOff"}});
        let server = json!({"name": "redis", "state": state, "lastState": {"terminated": {"message": log}}});
        with_status(&mut seen, &replica, &json!({"containerStatuses": [server]}));
        let stalled = condition(&group, &seen, "Stalled");
        assert!(stalled.reason == "SettingRefused" && stalled.message.contains(part), "{stalled:?}");
        assert!(!stalled.message.contains("hidden"));
    }
}

#[test]
fn a_claim_that_gets_no_volume_needs_a_person() {
    for (wanted, class, seconds, part) in [
        (None, None, 10, ""),
        (None, None, 60, "no default StorageClass"),
        (None, Some("usual"), 60, ""),
        (Some("fast"), None, 60, "kubectl delete pvc"),
        (Some("fast"), Some("fast"), 600, "the StorageClass 'fast'. If this takes long"),
        (Some("fsat"), Some("fsat"), 10, "the StorageClass 'fsat' doesn't exist"),
    ] {
        let (mut group, mut seen, [_, replica]) = at_rest();
        group.spec.storage = typed(&json!({"size": "1Gi", "storageClassName": wanted}));
        let why = "pod has unbound immediate PersistentVolumeClaims.";
        let unscheduled =
            json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": why});
        with_status(&mut seen, &replica, &json!({"conditions": [unscheduled]}));
        for claim in &mut seen.claims {
            claim.status = typed(&json!({"phase": "Pending"}));
            claim.metadata.creation_timestamp = typed(&json!("1970-01-01T00:00:00Z"));
            claim.spec.as_mut().unwrap().storage_class_name = class.map(str::to_owned);
            let note = (class == Some("fsat")).then_some("storageclass.storage.k8s.io \"fsat\" not found");
            seen.provisionings.push(typed(
                &json!({"metadata": {}, "regarding": {"uid": claim.metadata.uid}, "note": note}),
            ));
        }
        seen.now = jiff::Timestamp::from_second(seconds).unwrap();
        let status = outcome(&group, &seen).status;
        let message = status.condition("Stalled").map_or("", |stalled| &stalled.message);
        assert!(message.contains(part) && message.is_empty() == part.is_empty(), "{status:?}");
    }
}
