//! Each hazard is found, and its harmless neighbour isn't.

use std::sync::LazyLock;

use k8s_openapi::ByteString;
use serde_json::{Value, json};

use super::{Surroundings, hazards};

/// A certificate and its key.
fn pair() -> [String; 2] {
    let key = rcgen::KeyPair::generate().unwrap();
    [rcgen::CertificateParams::default().self_signed(&key).unwrap().pem(), key.serialize_pem()]
}

fn secret(certificate: &str, key: &str) -> Value {
    let [certificate, key] = [certificate, key].map(|text| ByteString(text.into()));
    json!({"data": {"tls.crt": certificate, "tls.key": key, "ca.crt": certificate}})
}

/// A Secret for `spec.tls` that works.
pub(in crate::operator) fn usable_secret() -> Value {
    static PAIR: LazyLock<[String; 2]> = LazyLock::new(pair);
    secret(&PAIR[0], &PAIR[1])
}

pub(in crate::operator) fn secret_with_other_key() -> Value {
    secret(&pair()[0], &pair()[1])
}

fn found(spec: &Value, known: &Surroundings) -> String {
    let group = serde_json::from_value(json!({"metadata": {"name": "cache"}, "spec": spec})).unwrap();
    hazards(&group, known).iter().map(|one| format!("{}: {}", one.reason, one.text())).collect()
}

#[track_caller]
fn expect(spec: &Value, known: &Surroundings, part: &str) {
    let found = found(spec, known);
    assert!(found.contains(part) && found.is_empty() == part.is_empty(), "{spec}: {found}");
}

#[test]
fn directives_are_compared_with_the_memory_limit_and_the_known_names() {
    for (name, value, part) in [
        ("maxmemory", "400mb", ""),
        ("maxmemory", "500mb", "MaxmemoryNearLimit"),
        ("maxmemory", "512mb", "MaxmemoryAboveLimit"),
        ("maxmemory", "0", "MaxmemoryAboveLimit"),
        ("maxmemory", "2Gi", "no valid size"),
        ("repl-backlog-size", "1gb", "BacklogAboveLimit"),
        ("maxmemory-polcy", "allkeys-lru", "Did you mean 'maxmemory-policy'?"),
        ("maxmemory-policy", "allkeys-lru", ""),
        ("search-timeout", "1", ""),
        ("mine.size", "1", ""),
    ] {
        let spec = json!({"resources": {"limits": {"memory": "512Mi"}}, "config": {name: value}});
        expect(&spec, &Surroundings::default(), part);
    }
    expect(&json!({"config": {"maxmemory": "2gb"}}), &Surroundings::default(), "");
    expect(
        &json!({"config": {"of-a-later-server": 1}}),
        &Surroundings { has_server: true, ..Surroundings::default() },
        "",
    );
}

#[test]
fn a_directive_is_checked_whichever_field_it_comes_from() {
    for (mut server, part) in [
        (json!({"args": ["--Slave-Read-Only", "NO"]}), "'replica-read-only no' is unsafe"),
        (json!({"args": ["--appendonly no", "--save", ""]}), "deleted keys return"),
        (json!({"args": ["--appendonly no", "--save 60 1"]}), "but the operator then sets 'yes'"),
        (json!({"args": ["--appendonly", "YES"]}), ""),
        (json!({"args": ["--requirepass", "secret"]}), "'--requirepass' is unsafe"),
        (json!({"command": ["redis-server", "/config/redis.conf", "--repl-timeout", "5"]}), "spec.template"),
        (json!({"args": ["--repl-timeout", "5", "--repl-ping-slave-period", "1"]}), ""),
        (json!({"args": ["--maxmemory", "1GB"]}), "memory limit"),
        (json!({"args": ["--maxmemory", "1GB"], "resources": {"limits": {"memory": "2Gi"}}}), ""),
    ] {
        server["name"] = "redis".into();
        let spec = json!({
            "storage": {"size": "1Gi"},
            "resources": {"limits": {"memory": "1Gi"}},
            "template": {"spec": {"containers": [server]}},
        });
        expect(&spec, &Surroundings::default(), part);
    }
}

#[test]
fn a_secret_is_reported_without_its_content() {
    let [certificate, key] = pair();
    let mut with_other_issuer = secret(&certificate, &key);
    with_other_issuer["data"]["ca.crt"] = usable_secret()["data"]["ca.crt"].take();
    for (secret, part) in [
        (Some(with_other_issuer), "'ca.crt' has not signed 'tls.crt'"),
        (Some(usable_secret()), ""),
        (None, "doesn't exist"),
        (Some(secret_with_other_key()), "is not the key of"),
        (Some(secret(&key, &certificate)), "'tls.crt' has no certificate"),
        (Some(secret(&certificate, &key.replace("BEGIN", "BEGIN ENCRYPTED"))), "is encrypted"),
    ] {
        let known =
            Surroundings { secrets: [("cache-tls".to_owned(), secret)].into(), ..Surroundings::default() };
        let spec = json!({"tls": {"secretName": "cache-tls"}});
        expect(&spec, &known, part);
        assert!(!found(&spec, &known).contains("-----"));
        expect(&json!({"tls": {"issuer": {"name": "own"}}}), &known, "");
    }
    let known = Surroundings { secrets: [("login".to_owned(), None)].into(), ..Surroundings::default() };
    expect(&json!({"auth": {"secretName": "login"}}), &known, "SecretMissing");
}

#[test]
fn new_volumes_need_a_storage_class() {
    for (is_default, wanted, part) in [
        ("true", None, ""),
        ("false", None, "no default StorageClass"),
        ("false", Some("fast"), ""),
        ("false", Some(""), ""),
        ("true", Some("slow"), "no StorageClass 'slow'"),
    ] {
        let annotations = json!({"storageclass.kubernetes.io/is-default-class": is_default});
        let classes = Some(vec![json!({"metadata": {"name": "fast", "annotations": annotations}})]);
        let spec = json!({"storage": {"size": "1Gi", "storageClassName": wanted}});
        expect(&spec, &Surroundings { classes, ..Surroundings::default() }, part);
        expect(&spec, &Surroundings::default(), "");
    }
}
