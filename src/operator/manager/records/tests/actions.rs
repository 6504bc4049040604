//! What is recorded for two versions of a group, and who is named.

use serde_json::{Value, json};

use super::super::ActionRow;
use super::super::compare::{self, Moment};
use super::super::objects::Group;
use super::{CREATED, group, owned, time, typed};

const LATER: i64 = CREATED + 60_000;
const NOW: i64 = LATER + 500;

/// Adds the manager's annotation, written by `manager` together with the fields of the spec.
fn named(mut object: Value, manager: &str, action: &str, generation: i64, at: i64, spec: Value) -> Value {
    let change = json!({"user": "ada", "action": action, "generation": generation, "at": at});
    object["metadata"]["annotations"]["vedette.dev/change"] = change.to_string().into();
    let annotations = json!({"f:vedette.dev/change": {}});
    owned(object, manager, at, json!({"f:metadata": {"f:annotations": annotations}, "f:spec": spec}))
}

/// The actions of the last version.
fn actions(versions: &[&Value], is_live: bool) -> Vec<ActionRow> {
    let (mut row, mut actions) = (None, Vec::new());
    for (number, version) in versions.iter().enumerate() {
        let mut version = (*version).clone();
        version["metadata"]["resourceVersion"] = (number + 1).to_string().into();
        let found =
            compare::group(row.as_ref(), &Group::of(&typed(&version)), Moment { at: NOW, is_live }).unwrap();
        (row, actions) = (Some(found.0), found.1);
    }
    actions
}

#[track_caller]
fn actor(versions: &[&Value], is_live: bool) -> Option<String> {
    let [action] = <[ActionRow; 1]>::try_from(actions(versions, is_live)).unwrap();
    action.actor
}

#[test]
fn a_user_is_named_only_for_the_write_of_the_manager() {
    let replicas = || json!({"f:replicas": {}});
    let first = group("a", 1, json!({"replicas": 3, "paused": true}));
    let next = |generation| group("a", generation, json!({"replicas": 5, "paused": true}));
    let by_ada = named(next(2), "vedette-manager", "edit", 2, LATER, replicas());
    for (is_live, at) in [(true, NOW), (false, LATER)] {
        let action = actions(&[&first, &by_ada], is_live).remove(0);
        assert_eq!((action.actor.unwrap().as_str(), action.happened_at, action.is_late), ("ada", at, false));
        assert_eq!(action.summary, "Changed replicas from 3 to 5");
        assert!(action.diff.unwrap().contains("-replicas: 3\n+replicas: 5\n"));
    }
    // The annotation stays, comes from an old manifest, or belongs to a write that changed nothing.
    let by_kubectl = |object| owned(object, "kubectl", LATER, json!({"f:spec": replicas()}));
    let stale = by_kubectl(named(next(2), "vedette-manager", "edit", 1, LATER, json!({})));
    let copied = named(next(2), "kubectl", "edit", 2, LATER, replicas());
    let early = by_kubectl(named(next(2), "vedette-manager", "edit", 2, LATER, json!({})));
    for object in [&stale, &copied, &early] {
        assert_eq!(actor(&[&first, object], true).unwrap(), "kubectl");
    }
    assert!(actions(&[&first, &stale], false)[0].is_late);
    // A removed field has no owner.
    let removed =
        named(group("a", 2, json!({"replicas": 3})), "vedette-manager", "edit", 2, LATER, json!({}));
    assert_eq!(actor(&[&first, &removed], true).unwrap(), "ada");
    assert_eq!(actor(&[&first, &removed], false), None);
    assert_eq!(actor(&[&first, &by_kubectl(group("a", 2, json!({"replicas": 3})))], true), None);
    // The user of the last change didn't make the others.
    assert_eq!(
        actor(&[&first, &named(next(4), "vedette-manager", "edit", 4, LATER, replicas())], false),
        None
    );
}

#[test]
fn a_copy_of_an_object_does_not_name_its_first_creator() {
    let new = |manager, at| named(group("a", 1, json!({})), manager, "create", 1, at, json!({}));
    assert_eq!(actor(&[&new("vedette-manager", CREATED)], false).unwrap(), "ada");
    assert_eq!(actor(&[&new("kubectl", CREATED)], false).unwrap(), "kubectl");
    assert_eq!(actor(&[&new("vedette-manager", CREATED - 86_400_000)], true), None);
    let changed = actions(&[&group("a", 2, json!({"replicas": 5}))], false).remove(0);
    assert_eq!((changed.happened_at, changed.diff), (CREATED, None));
}

#[test]
fn a_failed_deletion_does_not_name_its_user_later() {
    let last = named(group("a", 1, json!({})), "vedette-manager", "delete", 1, LATER, json!({}));
    let last = Group::of(&typed(&last));
    let actor = |at| compare::deleted(last.row.clone(), Some(&last), Moment { at, is_live: true }).1.actor;
    assert_eq!((actor(NOW).as_deref(), actor(LATER + 60_000)), (Some("ada"), None));
    // Foreground deletion raises the generation.
    let mut deleting = group("a", 2, json!({}));
    deleting["metadata"]["deletionTimestamp"] = time(LATER).into();
    assert_eq!(actions(&[&group("a", 1, json!({})), &deleting], true), []);
}

#[test]
fn a_request_is_recorded_once_and_without_its_id() {
    let first = group("a", 1, json!({}));
    let mut asked = first.clone();
    asked["metadata"]["annotations"] = json!({"vedette.dev/new-password": "s3cr3t"});
    let fields = json!({"f:metadata": {"f:annotations": {"f:vedette.dev/new-password": {}}}});
    let asked = owned(asked, "kubectl-annotate", LATER, fields);
    let action = actions(&[&first, &asked], true).remove(0);
    assert_eq!(
        (&*action.summary, action.actor.as_deref()),
        ("Requested a new password", Some("kubectl-annotate"))
    );
    assert_eq!(actions(&[&first, &asked, &asked], true), []);
    assert!(!format!("{:?}", Group::of(&typed(&asked))).contains("s3cr3t"));
}

#[test]
fn a_change_of_a_primary_is_found_across_a_time_without_one() {
    let with = |spec: Value, status: Value| {
        let mut object = group("a", 1, spec);
        object["status"] = status;
        object
    };
    let single = |primary: Option<&str>| with(json!({}), json!({"primary": primary}));
    let [none, first, second] = [None, Some("a-0"), Some("a-1")].map(single);
    assert_eq!(actions(&[&none, &first], true), []);
    assert_eq!(actions(&[&first, &none, &first], true), []);
    assert_eq!(
        actions(&[&first, &none, &second], true)[0].summary,
        "The primary changed from 'a-0' to 'a-1'"
    );
    let cluster = |shards: Value| with(json!({"shards": 3}), json!({"shards": shards}));
    let before = cluster(json!([{"name": "a-0", "primary": "a-0-0"}, {"name": "a-1", "primary": "a-1-0"}]));
    let after = cluster(json!([{"name": "a-0"}, {"name": "a-1", "primary": "a-1-1"}]));
    let found = actions(&[&before, &cluster(json!([])), &after], true);
    let summaries: Vec<&str> = found.iter().map(|action| action.summary.as_str()).collect();
    assert_eq!(summaries, ["The primary of the shard 'a-1' changed from 'a-1-0' to 'a-1-1'"]);
}
