//! The objects and the condition of `spec.forwarder`.

use std::sync::Arc;

use serde_json::{Value, json};

use super::cluster::{Cluster, TLS_SECRET};
use super::follower::stored;
use super::namespace::any_index;
use super::problems::{at_rest, commands, condition, outcome};
use super::{settle, typed};
use crate::kubernetes::ObjectId;
use crate::operator::plan::observed::forwarders;
use crate::operator::plan::rules::instances::strict;
use crate::operator::plan::{Command, Observed, Step, id};
use crate::operator::render::{self, certificate};
use crate::operator::settings::Settings;
use crate::operator::types::RedisGroup;

/// Carries out the writes for the forwarders. Returns the kinds of the objects, with `-` before a deleted one.
fn write(group: &RedisGroup, seen: &mut Observed) -> Vec<String> {
    let steps = outcome(group, seen).forwarder_steps;
    let carry_out = |step: Step| match step {
        Step::Apply(object) => {
            seen.forwarders.objects.insert(ObjectId::of(&object), stored(&object));
            ObjectId::of(&object).kind
        }
        Step::Delete(id, _) => {
            seen.forwarders.objects.remove(&id);
            format!("-{}", id.kind)
        }
        other => panic!("{other:?}"),
    };
    steps.into_iter().map(carry_out).collect()
}

/// A group at rest with these fields, whose forwarders are written.
fn forwarded(fields: &Value, forwarder: &Value) -> (RedisGroup, Observed) {
    let mut cluster = Cluster::new(true);
    for field in ["replicas", "failover", "tls"] {
        if let Some(value) = fields.get(field) {
            cluster.edit(field, value.clone());
        }
    }
    settle(&mut cluster, &[any_index()]);
    let (mut group, mut seen) = cluster.read();
    group.spec.forwarder = typed(forwarder);
    assert_eq!(
        write(&group, &mut seen),
        ["Secret", "NetworkPolicy", "Service", "PodDisruptionBudget", "Deployment"]
    );
    assert_eq!(write(&group, &mut seen), [""; 0]);
    (group, seen)
}

fn template(seen: &Observed) -> Value {
    forwarders::deployment(seen).unwrap()["spec"]["template"].clone()
}

fn arguments(seen: &Observed, container: usize) -> String {
    typed::<Vec<String>>(&template(seen)["spec"]["containers"][container]["args"]).join(" ")
}

fn rights(group: &RedisGroup, seen: &Observed) -> String {
    let rules = commands(group, seen, "cache-0").into_iter().find_map(|command| match command {
        Command::SetUser(name, rules) if name == "vedette-forwarder" => Some(rules),
        _ => None,
    });
    rules.unwrap().split_once(" -@all ").unwrap().1.to_owned()
}

/// Gives the Deployment its ready Pods.
fn start(seen: &mut Observed) {
    let mut pod = template(seen);
    pod["status"] = json!({"conditions": [{"type": "Ready", "status": "True"}]});
    seen.forwarders.pods = vec![typed(&pod); 2];
    let (_, deployment) = seen.forwarders.objects.iter_mut().find(|(id, _)| id.kind == "Deployment").unwrap();
    deployment["status"] = json!({"updatedReplicas": 2, "readyReplicas": 2});
}

#[test]
fn the_field_adds_logins_and_an_address_and_changes_no_instance() {
    let (group, mut seen) = forwarded(&json!({}), &json!({}));
    let applied = |step| if let Step::Apply(object) = step { object } else { panic!("{step:?}") };
    let objects: Vec<Value> = outcome(&group, &seen).steps.into_iter().map(applied).collect();
    assert_eq!(
        Vec::from_iter(objects.iter().map(|own| &own["metadata"]["name"])),
        ["cache-auth", "cache-users", "cache"]
    );
    assert!(render::text(&objects[0], "forwarder-uri").unwrap().ends_with("@cache-forwarder.shop.svc:6379"));
    assert!(render::text(&objects[0], "uri").unwrap().ends_with("@cache.shop.svc:6379"));
    assert!(objects[2]["metadata"]["labels"]["vedette.dev/forwarder-login"].is_string());
    assert_eq!(rights(&group, &seen), "+role +info +command +script|load +script|exists +client|unblock");
    assert!(template(&seen)["metadata"]["labels"]["vedette.dev/redisgroup"].is_null());
    assert_eq!(condition(&group, &seen, "Forwarding").reason, "ForwardersChanging");
    start(&mut seen);
    assert_eq!(condition(&group, &seen, "Forwarding").reason, "ForwardersReady");
    let exited = json!({"terminated": {"exitCode": 2, "message": "no file"}});
    seen.forwarders
        .pods
        .push(typed(&json!({"status": {"containerStatuses": [{"name": "forwarder", "state": exited}]}})));
    assert!(condition(&group, &seen, "Forwarding").message.ends_with("has exited: no file"));
}

#[test]
fn an_update_of_the_servers_changes_no_forwarder() {
    let (mut group, mut seen) = forwarded(&json!({}), &json!({}));
    group.spec.image = Some("valkey:10".to_owned());
    group.spec.resources = typed(&json!({"limits": {"memory": "8Gi"}}));
    group.spec.template = Some(json!({"metadata": {"labels": {"team": "shop"}}}));
    for step in outcome(&group, &seen).steps {
        if let Step::Apply(object) = step {
            Arc::make_mut(&mut seen.objects).insert(ObjectId::of(&object), stored(&object));
        }
    }
    assert!(seen.recorded(&group, render::TEMPLATE).unwrap().contains("valkey:10"));
    assert_eq!(write(&group, &mut seen), [""; 0]);
}

#[test]
fn the_objects_go_with_the_field_and_sidecars_keep_the_secret() {
    let (mut group, mut seen) = forwarded(&json!({}), &json!({}));
    group.spec.forwarder = typed(&json!({"replicas": 0}));
    assert_eq!(
        write(&group, &mut seen),
        ["-NetworkPolicy", "-Service", "-PodDisruptionBudget", "-Deployment"]
    );
    assert_eq!(condition(&group, &seen, "Forwarding").reason, "LoginsReady");
    (group.spec.forwarder, group.spec.paused) = (None, true);
    assert_eq!(write(&group, &mut seen), [""; 0]);
    group.spec.paused = false;
    assert_eq!(condition(&group, &seen, "Forwarding").reason, "ForwardersChanging");
    assert_eq!(write(&group, &mut seen), ["-Secret"]);
    assert!(outcome(&group, &seen).status.condition("Forwarding").is_none());
}

#[test]
fn a_service_of_another_program_is_neither_changed_nor_given_to_applications() {
    let (mut group, mut seen, _) = at_rest();
    group.spec.forwarder = typed(&json!({}));
    seen.forwarders
        .objects
        .insert(id(&group, "v1", "Service", "cache-forwarder"), json!({"metadata": {"uid": "x"}}));
    assert_eq!(condition(&group, &seen, "Forwarding").reason, "NameTaken");
    assert!(!format!("{:?}", outcome(&group, &seen).steps).contains("forwarder-uri"));
    assert_eq!(write(&group, &mut seen), [""; 0]);
    group.spec.forwarder = None;
    assert_eq!(write(&group, &mut seen), [""; 0]);
}

#[test]
fn confirm_waits_for_strict_mode() {
    let (mut group, mut seen) = forwarded(&json!({}), &json!({}));
    group.spec.failover.strict_replicas = 1;
    group.spec.forwarder = typed(&json!({"confirm": true}));
    assert_eq!(write(&group, &mut seen), [""; 0]);
    assert_eq!(condition(&group, &seen, "Forwarding").reason, "ForwardersWaiting");
}

#[test]
fn the_forwarders_get_a_higher_strict_number_before_the_fleet() {
    let (mut group, mut seen) =
        forwarded(&json!({"replicas": 4, "failover": {"strictReplicas": 1}}), &json!({"confirm": true}));
    assert!(arguments(&seen, 0).ends_with("--confirm --confirm-replicas=1"));
    assert!(rights(&group, &seen).ends_with("+wait +spublish &__vedette__:*"));
    start(&mut seen);
    group.spec.failover.min_replicas = 2;
    assert!(rights(&group, &seen).ends_with("+config|get"));

    (group.spec.replicas, group.spec.failover.strict_replicas) = (5, 3);
    assert_eq!(write(&group, &mut seen), [""; 0], "too few replicas are in sync for that number");
    (group.spec.replicas, group.spec.failover.strict_replicas) = (4, 2);
    assert_eq!(write(&group, &mut seen), ["Deployment"]);
    assert!(arguments(&seen, 0).ends_with("--confirm-replicas=2"));
    assert!(condition(&group, &seen, "Protected").message.contains("when all forwarders wait for it"));
    start(&mut seen);
    assert_eq!(strict::obstacle(&group, &seen), None);
}

#[test]
fn the_forwarders_have_the_ports_and_the_tls_of_the_instances() {
    let (mut group, mut seen) =
        forwarded(&json!({"tls": {"secretName": TLS_SECRET, "plain": true}}), &json!({}));
    assert!(arguments(&seen, 0).contains("--listen=[::]:6379") && !arguments(&seen, 0).contains("cert"));
    assert!(
        arguments(&seen, 1).contains("--listen=[::]:6380")
            && arguments(&seen, 1).ends_with("--listen-key=/tls/tls.key")
    );

    group.spec.tls = typed(&json!({"secretName": TLS_SECRET, "clients": "Required"}));
    write(&group, &mut seen);
    assert_eq!(template(&seen)["spec"]["containers"].as_array().unwrap().len(), 1);
    let end = "--listen-cacert=/auth/ca.crt --tls=node --cacert=/auth/ca.crt --cert=/tls/tls.crt --key=/tls/tls.key";
    assert!(arguments(&seen, 0).ends_with(end));
    assert!(render::text(&seen.forwarders.objects[&forwarders::ids(&group)[0]], "ca.crt").is_some());

    group.spec.tls = typed(&json!({"issuer": {"name": "own"}}));
    let has_name = |group: &RedisGroup| {
        certificate(group, &Settings::default())
            .unwrap()
            .object
            .to_string()
            .contains("cache-forwarder.shop.svc")
    };
    assert!(has_name(&group));
    group.spec.forwarder = None;
    assert!(!has_name(&group), "an upgrade of the operator renews no certificate");
}
