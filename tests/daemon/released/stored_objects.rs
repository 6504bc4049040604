//! The Leases and the RedisGroups that the releases stored in a Kubernetes API server.

use std::collections::BTreeMap;

use k8s_openapi::api::coordination::v1::Lease;
use serde_json::{Value, json};
use vedette::engine::leases::failover::{
    Fence, GroupLease, Instance, LeaseFields, MemberLease, Outcome, Purpose, Step,
};
use vedette::operator::types::{Delete, PrimaryUpdate, RedisGroup};
use vedette::types::names;
use vedette::types::strict::{ANNOTATION, Record};

use super::{GROUP, read};

/// The ids of two members.
const MEMBERS: [&str; 2] =
    ["030ef73793677571841cc643e86cc2c3befa155e", "1b972bcedb68bea9af269345a4f22d5d661e2405"];
/// The uids of the Pods `redis-0`, `redis-1` and `redis-2`.
const UIDS: [&str; 3] = [
    "b1ff1c0b-e927-47f1-9879-2ae356d8551b",
    "ec17db37-f68e-4fac-b2ad-2555d152608e",
    "2514383f-8a4a-45a2-b44b-0a461354e58a",
];
/// The run id of the primary that failed.
const FAILED: &str = "220ea0dbd853f909d2561d17dcc788202e548e15";

fn stored(file: &str) -> Value {
    serde_json::from_str(&read(&format!("tests/released/stored/{file}.json"))).unwrap()
}

/// The fields of a stored Lease. `name` is the name under which the present program looks for it.
fn lease_fields(file: &str, name: &str) -> LeaseFields {
    let Lease { metadata, spec } = serde_json::from_value(stored(file)).unwrap();
    assert_eq!(metadata.name.as_deref(), Some(name));
    let spec = spec.unwrap();
    LeaseFields {
        holder: spec.holder_identity.unwrap_or_default(),
        seconds: spec.lease_duration_seconds.map(i64::from),
        transitions: spec.lease_transitions.map(i64::from),
        annotations: metadata.annotations.unwrap(),
    }
}

/// Fails if a value of the stored Lease is lost when the program writes the Lease again.
#[track_caller]
fn assert_kept(written: &LeaseFields, stored: &LeaseFields) {
    let as_json = |fields: &LeaseFields| {
        let parse = |text: &String| serde_json::from_str(text).unwrap_or_else(|_| json!(text));
        let annotations: BTreeMap<_, Value> =
            fields.annotations.iter().map(|(key, text)| (key, parse(text))).collect();
        json!([fields.holder, fields.seconds, fields.transitions, annotations])
    };
    assert_contains("Lease", &as_json(written), &as_json(stored));
}

#[track_caller]
fn open_group(fields: &LeaseFields) -> GroupLease {
    let lease = GroupLease::parse(fields).unwrap();
    assert_eq!(lease.group.as_str(), GROUP);
    assert_eq!(lease.unknown, BTreeMap::new());
    assert_kept(&lease.print(), fields);
    lease
}

fn group_fields(file: &str) -> LeaseFields {
    lease_fields(file, &names::group_lease("vedette", GROUP))
}

#[track_caller]
fn open_member(file: &str, pod: &str) -> MemberLease {
    let fields = lease_fields(file, &names::member_lease("vedette", pod));
    let lease = MemberLease::parse(&fields).unwrap();
    assert_eq!(lease.unknown, BTreeMap::new());
    assert_kept(&lease.print(), &fields);
    lease
}

fn parts(instance: &Instance) -> [&str; 4] {
    [&instance.pod, instance.uid.as_str(), &instance.address, instance.run_id.as_str()]
}

/// Checks the content of the group's Lease after the last failover.
#[track_caller]
fn assert_finished(lease: &GroupLease) {
    assert_eq!((&lease.holder, &lease.failover, lease.seconds, lease.transitions), (&None, &None, 5, 4));
    let primary = lease.primary.as_ref().unwrap();
    let run_id = "46ed9062068f244c89fd4512034d2051a66fbe63";
    assert_eq!(parts(&primary.instance), ["redis-0", UIDS[0], "10.77.0.6:6379", run_id]);
    assert_eq!((primary.epoch, primary.offset), (1002, 410));
    assert_eq!(primary.replication_id, "92d419266eb263514fdfa305817afa9588b7cdfa");
    assert_eq!(lease.replicas.allowed, [UIDS[1].into(), UIDS[2].into()].into());
    assert_eq!(lease.replicas.names, ["redis-0", "redis-1", "redis-2"].map(str::to_owned).into());
    let history: Vec<_> = (lease.history.iter())
        .map(|past| (past.epoch, &*past.why, past.outcome, &*past.from, &*past.to, past.times["closed"]))
        .collect();
    let expected = [
        (1000, "missing", Outcome::Done, "", "redis-0", 332),
        (1001, "down", Outcome::Done, "redis-0", "redis-2", 519),
        (1002, "switchover", Outcome::Done, "redis-2", "redis-0", 186),
    ];
    assert_eq!(history, expected);
}

#[test]
fn a_group_lease_has_its_primary_replicas_and_history() {
    assert_finished(&open_group(&group_fields("096e3a9/lease-group")));
}

/// Commit 36e27bf wrote the same form, but without `beganAt`.
#[test]
fn a_group_lease_without_start_times_has_the_same_content() {
    let mut fields = group_fields("096e3a9/lease-group");
    let text = fields.annotations.get_mut("vedette.dev/history").unwrap();
    let mut history: Vec<BTreeMap<String, Value>> = serde_json::from_str(text).unwrap();
    for past in &mut history {
        past.remove("beganAt").unwrap();
    }
    *text = json!(history).to_string();
    assert_finished(&open_group(&fields));
}

#[test]
fn a_group_lease_has_its_unfinished_failover() {
    let lease = open_group(&group_fields("096e3a9/lease-group-failover"));
    assert_eq!(lease.epoch(), 1000);
    let failover = lease.failover.unwrap();
    assert_eq!(failover.claim.as_str(), format!("{}.729f78a6f47672d9.1", MEMBERS[1]));
    assert_eq!(lease.holder, Some(failover.claim));
    assert_eq!(
        (failover.kind, failover.step, failover.fence),
        (Purpose::Failover, Step::Chosen, Fence::None)
    );
    assert_eq!((failover.epoch, failover.why.as_str(), failover.times["chosen"]), (1001, "down", 53));
    assert_eq!(parts(&failover.from.unwrap()), ["redis-0", UIDS[0], "10.77.0.6:6379", FAILED]);
    let candidate = failover.candidate.unwrap();
    let run_id = "b0aba03ef25e6e7c39722f50fa1e29e3fd94f5c2";
    assert_eq!(parts(&candidate), ["redis-2", UIDS[2], "10.77.0.8:6379", run_id]);
    assert_eq!(failover.tried, [candidate]);
    assert_eq!(failover.opinions, MEMBERS.map(Into::into));
}

#[test]
fn member_leases_have_their_opinions_and_promises() {
    let lease = open_member("096e3a9/lease-member", "vedette-1");
    assert_eq!(lease.holder, Some("6ce81c0a3763eacb9e1b4efb76319186bc2ba647".into()));
    assert_eq!((lease.announce.as_str(), lease.epoch), ("10.77.0.3:26379", 1000));
    assert_eq!((lease.seconds, lease.transitions), (6, 1));
    let opinion = &lease.down[GROUP];
    assert_eq!((opinion.address.as_str(), opinion.run_id.as_str()), ("10.77.0.6:6379", FAILED));
    assert_eq!((opinion.epoch, opinion.evidence.as_str()), (1000, "silent"));

    let lease = open_member("096e3a9/lease-member-promise", "vedette-0");
    assert_eq!(lease.holder, Some(MEMBERS[0].into()));
    assert_eq!(lease.promised, [(GROUP.into(), 1000)].into());
}

#[test]
fn the_operator_reads_each_field_of_a_redis_group() {
    let mut stored = stored("096e3a9/redisgroup");
    let group: RedisGroup = serde_json::from_value(stored.clone()).unwrap();
    assert_eq!((group.namespace(), group.name()), ("shop", "cache"));
    assert_eq!(group.spec.storage.as_ref().map(|storage| storage.on_delete), Some(Delete::Delete));
    assert_eq!(group.spec.update.primary, PrimaryUpdate::Manual);
    assert_eq!(group.status.primary.as_deref(), Some("cache-0"));

    // The operator reads a quantity that is a number as a text.
    stored["spec"]["resources"]["limits"]["cpu"] = json!("2");
    let read = serde_json::to_value(group).unwrap();
    for part in ["spec", "status"] {
        assert_contains(part, &read[part], &stored[part]);
    }
}

#[test]
fn the_operator_reads_each_field_of_shards_backups_and_strict_mode() {
    for name in ["shards", "backup", "restored", "strict"] {
        let stored = stored(&format!("9bb3922/redisgroup-{name}"));
        let group: RedisGroup = serde_json::from_value(stored.clone()).unwrap();
        let read = serde_json::to_value(group).unwrap();
        for part in ["spec", "status"] {
            assert_contains(&format!("{name}: {part}"), &read[part], &stored[part]);
        }
    }
}

#[test]
fn a_lease_keeps_each_field_of_the_strict_record() {
    let fields = lease_fields("9bb3922/lease-group-strict", "vedette-group-cache");
    let record = Record::parse(&GroupLease::parse(&fields).unwrap().unknown[ANNOTATION]).unwrap();
    let [written, stored] =
        [&record.print(), &fields.annotations[ANNOTATION]].map(|text| serde_json::from_str(text).unwrap());
    assert_contains(ANNOTATION, &written, &stored);
}

#[test]
fn a_lease_keeps_its_list_of_linked_pods() {
    let fields = group_fields("d2ae309/lease-group-linked");
    let written = GroupLease::parse(&fields).unwrap().print();
    assert_eq!(written.annotations["vedette.dev/linked"], r#"["redis-0","redis-1","redis-2"]"#);
    assert_kept(&written, &fields);
}

/// Fails unless `read` has each value of `stored` at the same place. An object can have more fields.
#[track_caller]
pub(super) fn assert_contains(place: &str, read: &Value, stored: &Value) {
    match (read, stored) {
        (Value::Object(_), Value::Object(fields)) => {
            for (name, value) in fields {
                assert_contains(&format!("{place}.{name}"), &read[name], value);
            }
        }
        (Value::Array(read), Value::Array(stored)) if read.len() == stored.len() => {
            for (index, (read, stored)) in read.iter().zip(stored).enumerate() {
                assert_contains(&format!("{place}[{index}]"), read, stored);
            }
        }
        _ => assert_eq!(read, stored, "{place}: the value that is read differs from the stored one"),
    }
}
