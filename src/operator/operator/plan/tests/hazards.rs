//! Edits and situations that public reports about other operators describe.

use std::sync::Arc;

use serde_json::json;

use super::problems::{at_rest, commands, condition, outcome, report, sets, with_status};
use super::typed;
use crate::operator::plan::{Answer, Failure, Step, id};

#[test]
fn a_group_with_volumes_keeps_its_number_of_databases() {
    let (mut group, mut seen, [primary, _]) = at_rest();
    let record = Arc::make_mut(&mut seen.objects).get_mut(&id(&group, "v1", "ConfigMap", "cache")).unwrap();
    record["data"]["redis.conf"] = "appendonly yes\ndatabases 32\n".into();
    let stalled = condition(&group, &seen, "Stalled");
    assert!(
        stalled.reason == "TooFewDatabases" && stalled.message.contains("'databases: 32'"),
        "{stalled:?}"
    );
    assert_eq!(outcome(&group, &seen).steps, []);
    let mut never_started = seen.clone();
    report(&mut never_started, &primary).settings.insert("databases".to_owned(), "16".to_owned());
    assert_eq!(condition(&group, &never_started, "Ready").status, "True");
    group.spec.config.insert("databases".to_owned(), "64".to_owned());
    assert!(matches!(outcome(&group, &seen).steps[..], [Step::Apply(_), ..]));
}

#[test]
fn a_memory_limit_in_the_template_counts_too() {
    let (mut group, seen, _) = at_rest();
    let server = json!({"name": "redis", "resources": {"limits": {"memory": "40Mi"}}});
    group.spec.template = Some(json!({"spec": {"containers": [server]}}));
    let stalled = condition(&group, &seen, "Stalled");
    assert!(stalled.reason == "MemoryTooSmall" && stalled.message.contains("spec.template"), "{stalled:?}");
}

#[test]
fn values_that_would_lock_out_the_vedettes_reach_no_server() {
    for (name, value) in [("replica-priority", "0"), ("slave-priority", "0"), ("maxclients", "1")] {
        let (mut group, seen, [primary, _]) = at_rest();
        group.spec.config.insert(name.to_owned(), value.to_owned());
        assert_eq!(condition(&group, &seen, "Stalled").reason, "SettingRefused");
        assert_eq!(sets(&commands(&group, &seen, &primary), name), None);
    }
}

#[test]
fn the_status_follows_what_the_primary_reports() {
    let (group, seen, [primary, replica]) = at_rest();
    let mut full = seen.clone();
    report(&mut full, &primary).writes.has_failed_write = true;
    assert_eq!(condition(&group, &full, "Stalled").reason, "VolumeFull");
    assert_eq!(condition(&group, &full, "Available").status, "False");

    with_status(&mut full, &replica, &json!({}));
    let mut larger = group.clone();
    larger.spec.storage = Some(typed(&json!({"size": "2Gi"})));
    assert!(
        matches!(outcome(&larger, &full).steps[..], [Step::Grow(..), ..]),
        "the remedy must not wait for ready Pods"
    );

    let mut without_role = seen.clone();
    report(&mut without_role, &primary).is_primary = false;
    assert_eq!(condition(&group, &without_role, "Available").status, "False");

    let mut crowded = seen;
    with_status(&mut crowded, &primary, &json!({}));
    let failure = Some(Failure::Silent("Broken pipe".to_owned()));
    crowded
        .servers
        .answers
        .insert(primary, Answer { failure, closes_connections: true, ..Answer::default() });
    assert!(condition(&group, &crowded, "Ready").message.contains("maxclients"));
}

#[test]
fn a_group_that_was_taken_over_is_not_created_again_without_its_source() {
    let (group, mut seen, _) = at_rest();
    let record = Arc::make_mut(&mut seen.objects).get_mut(&id(&group, "v1", "ConfigMap", "cache")).unwrap();
    record["metadata"]["annotations"]["vedette.dev/adopted"] = "{}".into();
    (seen.set, seen.pods) = (None, Vec::new());
    Arc::make_mut(&mut seen.objects).remove(&id(&group, "apps/v1", "StatefulSet", "cache"));
    assert!(condition(&group, &seen, "Stalled").message.contains("spec.source"));
    assert_eq!(outcome(&group, &seen).steps, []);
}

#[test]
fn a_server_of_another_program_gets_a_login_for_its_next_primary_and_its_settings_are_listed() {
    let (mut group, mut seen, [primary, _]) = at_rest();
    group.spec.users = typed(&json!([{"name": "known"}]));
    seen.pods.iter_mut().for_each(|pod| pod.metadata.labels = None);
    let own = report(&mut seen, &primary);
    let settings = [("masterauth", ""), ("maxmemory-policy", "allkeys-lru"), ("timeout", "0")];
    own.settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    own.users = ["default", "app", "known", "vedette"].map(|name| format!("user {name} on")).into();
    assert_eq!(sets(&commands(&group, &seen, &primary), "masteruser").as_deref(), Some("vedette"));
    let left = crate::operator::plan::rules::source::adoption::left_behind(&group, &seen);
    assert_eq!(left, ["'maxmemory-policy: allkeys-lru'", "the user 'app'"]);
}

#[test]
fn a_container_that_has_just_crashed_again_keeps_its_reason() {
    let (group, mut seen, [_, replica]) = at_rest();
    let end = json!({"terminated": {"exitCode": 1, "message": "Can't open the append-only file: Permission denied"}});
    let status =
        json!({"containerStatuses": [{"name": "redis", "restartCount": 2, "state": end, "lastState": end}]});
    with_status(&mut seen, &replica, &status);
    let stalled = condition(&group, &seen, "Stalled");
    assert!(stalled.reason == "InstanceFails" && stalled.message.contains("runAsUser"), "{stalled:?}");
}

#[test]
fn the_claim_of_the_last_primary_is_offered_for_deletion_only_if_another_instance_has_data() {
    let (group, mut seen, [primary, replica]) = at_rest();
    let annotations = seen.service.as_mut().unwrap().metadata.annotations.get_or_insert_default();
    annotations.insert("vedette.dev/wait-for-last-primary".to_owned(), "yes".to_owned());
    let waiting = json!({"name": "redis", "state": {"waiting": {"reason": "ErrImagePull"}}});
    with_status(&mut seen, &primary, &json!({"containerStatuses": [waiting]}));
    for used_databases in [0, 1] {
        report(&mut seen, &replica).used_databases = used_databases;
        assert_eq!(condition(&group, &seen, "Stalled").message.contains("delete pvc"), used_databases > 0);
    }
}
