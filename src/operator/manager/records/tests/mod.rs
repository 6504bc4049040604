//! Objects as the API server sends them, and a recorder with an SQLite file.

mod actions;
mod outages;
mod released;
mod steps;

use kube::api::DynamicObject;
use kube::runtime::watcher::Event;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::world::{CAPACITY, World};
use super::writer::{Health, Writer};
use super::{DatabaseArgs, Dated, Filter, Records, hide};
use crate::sql::Place;

/// The time at which each group is created.
const CREATED: i64 = 1_800_000_000_000;

fn time(at: i64) -> String {
    jiff::Timestamp::from_millisecond(at).unwrap().to_string()
}

/// A group whose uid is its name. Its resource version rises with its generation.
fn group(name: &str, generation: i64, spec: Value) -> Value {
    json!({
        "apiVersion": "vedette.dev/v1alpha1", "kind": "RedisGroup", "spec": spec,
        "metadata": {
            "name": name, "namespace": "shop", "uid": name, "generation": generation, "managedFields": [],
            "resourceVersion": (generation * 10).to_string(), "creationTimestamp": time(CREATED),
        },
    })
}

fn owned(mut object: Value, manager: &str, at: i64, fields: Value) -> Value {
    let entry = json!({"manager": manager, "operation": "Update", "time": time(at), "fieldsV1": fields});
    object["metadata"]["managedFields"].as_array_mut().unwrap().push(entry);
    object
}

fn typed(object: &Value) -> DynamicObject {
    serde_json::from_value(object.clone()).unwrap()
}

struct Recorder {
    world: World,
    writer: Writer,
    records: Records,
}

impl Recorder {
    async fn start(folder: &TempDir, namespace: &str) -> Self {
        let place = Place::Sqlite(folder.path().join("records"));
        let writer = Writer::open(&place, namespace).await.unwrap();
        Self { world: World::new(CAPACITY), writer, records: Records::new(place) }
    }

    fn list(&mut self, groups: &[&Value], at: i64) {
        let listed = groups.iter().map(|group| Event::InitApply(typed(group)));
        for event in [Event::Init].into_iter().chain(listed).chain([Event::InitDone]) {
            self.world.on_group(event, at);
        }
    }

    fn apply(&mut self, group: &Value, at: i64) {
        self.world.on_group(Event::Apply(typed(group)), at);
    }

    /// Writes each transaction twice, as after a lost reply. Returns the number of dropped versions.
    async fn write(&mut self, at: i64) -> u64 {
        let mut dropped = 0;
        while self.world.has_work() {
            dropped += self.world.catch_up(at);
            let items = self.world.first(3);
            for _ in 0..2 {
                self.writer
                    .write(&items, Health { now: at, current_at: Some(at), problem: None })
                    .await
                    .unwrap();
            }
            self.world.written(items.len());
        }
        dropped
    }

    /// The oldest first.
    async fn rows<R: Dated + Send>(&self) -> Vec<R> {
        let page = self.records.page(&Filter { limit: 100, ..Filter::default() }, CREATED).await.unwrap();
        page.rows.into_iter().rev().collect()
    }
}

#[test]
fn no_password_of_a_spec_is_kept() {
    let container = json!({
        "name": "exporter", "image": "exporter:1", "args": ["--password", "s3cr3t"], "command": ["run -a s3cr3t"],
        "env": [{"name": "PIN", "value": "s3cr3t"}, {"name": "OWN", "valueFrom": {"secretKeyRef": {"name": "kept"}}}],
        "livenessProbe": {"httpGet": {"path": "/health?token=s3cr3t", "httpHeaders": [{"name": "A", "value": "s3cr3t"}]}},
    });
    let template = json!({"metadata": {"annotations": {"a": "s3cr3t"}}, "spec": {"containers": [container]}});
    let spec = json!({
        "config": {
            "tls-key-file-pass": 737_373, "rename-command": ["CONFIG s3cr3t"], "loadmodule": "/m.so s3cr3t",
            "ldap.bind": "s3cr3t", "maxmemory-policy": "allkeys-lru", "other": "redis://:p@s3cr3t@host/1",
        },
        "users": [{"name": "app", "rules": "~app:* >s3cr3t +get"}],
        "service": {"annotations": {"key": "s3cr3t"}},
        "template": template, "backup": {"template": template},
    });
    let kept = hide::spec(&spec).to_string();
    assert!(!kept.contains("s3cr3t") && !kept.contains("737373"), "{kept}");
    for text in
        ["allkeys-lru", "exporter:1", "\"kept\"", "PIN", "~app:* (hidden) +get", "redis://(hidden)@host/1"]
    {
        assert!(kept.contains(text), "{text}: {kept}");
    }
    let long = json!({"template": {"a": vec!["x".repeat(1000); 100]}, "replicas": 3});
    assert_eq!(hide::spec(&long), json!({"template": "(too long)", "replicas": 3}));
    assert_eq!(hide::fit("a\0🦀🦀", 10), "a\u{fffd}...");
}

#[test]
fn the_option_for_the_database_takes_no_password() {
    let place =
        |text: &str| DatabaseArgs { database: Some(text.to_owned()), ..DatabaseArgs::default() }.place();
    for text in ["a.db", "sqlite:a.db"] {
        assert_eq!(place(text), Ok(Some(Place::Sqlite("a.db".into()))));
    }
    assert!(matches!(place("postgres://me@db/records"), Ok(Some(Place::Server(_)))));
    for text in ["mysql://me:s3cr3t@db/records", "oracle://me:s3cr3t@db/records", ""] {
        let error = place(text).unwrap_err();
        assert!(error.starts_with("--database") && !error.contains("s3cr3t"), "{error}");
    }
}
