//! A running server moves into a group. The test kills the operator after each of its writes.

use serde_json::json;

use super::backups::{certificate, digest, secret, wait_for, with_debug};
use crate::k8s::site::Site;
use crate::support::node::{NodeSpec, REDIS};
use crate::support::writer::Writer;
use crate::support::{Certs, Client, Node, Port, eventually, poll};

#[test]
fn a_server_with_tls_and_a_user_moves_in_under_writes() {
    let site = Site::new(7);
    site.operator.kill_after_each_write();
    // It has another CA than the group.
    let (place, certs, tls_port) = (site.client(), Certs::named("old"), Port::reserve());
    let file = |name: &str| certs.dir().join(name).display().to_string();
    let lines = vec![
        format!("tls-port {}", tls_port.number()),
        format!("tls-cert-file {}", file("node.crt")),
        format!("tls-key-file {}", file("node.key")),
        "tls-auth-clients no".to_owned(),
        "enable-debug-command yes".to_owned(),
        "user mover on >right +psync +replconf +ping".to_owned(),
    ];
    let host = place.address().to_owned();
    let old = Node::start(&NodeSpec {
        program: REDIS,
        host,
        place: Some(place.clone()),
        lines,
        ..NodeSpec::default()
    });
    old.call(&["DEBUG", "POPULATE", "2000"]);
    let (host, port) = (old.host().to_owned(), old.port());
    let writer = Writer::confirmed(Some(place), "moved", 0, move || Client::connect(&host, port).ok());

    certificate(&site, "certificate");
    secret(&site, "old-ca", &json!({"ca.crt": std::fs::read_to_string(certs.ca()).unwrap()}));
    let address = json!({
        "host": old.host(), "port": tls_port.number(), "secretName": "old", "tls": true, "caSecretName": "old-ca",
    });
    let spec = json!({"replicas": 2, "tls": {"secretName": "certificate"}, "source": {"address": address}});
    site.apply("cache", with_debug(spec)).unwrap();
    site.wait_for_reason("cache", "SourceMissing");
    let cutover = |value: &str| {
        let annotations = json!({"metadata": {"annotations": {"vedette.dev/cutover": value}}});
        site.patch("vedette.dev/v1alpha1", "RedisGroup", "cache", annotations);
    };
    cutover("yes");
    secret(&site, "old", &json!({"username": "mover", "password": "wrong"}));
    assert!(wait_for(&site, "cache", "Ready", "SourceUnreachable").contains("No cutover is possible"));
    eventually("the old server has refused the login", || !old.call(&["ACL", "LOG"]).items().is_empty());
    // The operator must see the annotation go before it sees the password.
    site.operator.stop_during(|| {
        cutover("no");
        secret(&site, "old", &json!({"username": "mover", "password": "right"}));
    });
    eventually("all instances are in sync", || {
        wait_for(&site, "cache", "Ready", "WaitingForCutover").contains("2 of 2")
    });
    assert_eq!(old.info("connected_slaves"), "1");
    assert_eq!(site.connect("cache", "cache-0").call(&["CONFIG", "GET", "replica-priority"]).texts()[1], "0");

    // The first instance restarts empty, and gets the data again.
    let first = site.pods("cache").remove(0);
    site.lose_pods(std::slice::from_ref(&first));
    eventually("the Pod is new", || {
        site.pods("cache").iter().any(|pod| pod.0 == first.0 && pod.1 != first.1)
    });
    writer.wait_for_writes();
    drop(writer);
    let data = old.call(&["DEBUG", "DIGEST"]).text();
    eventually("the last write has arrived", || digest(&site, "cache") == data);
    cutover("yes");
    site.wait_until_ready("cache");
    assert_eq!(digest(&site, "cache"), data);
    eventually("the old server has no replica", || old.info("connected_slaves") == "0");

    // The move can't be taken back, and the other instance can take over.
    cutover("no");
    let writers = site.writers("cache");
    poll("a switchover starts", || match site.tell_fleet(&["SENTINEL", "FAILOVER", "cache"]) {
        Ok(reply) if !reply.is_error() => Ok(()),
        other => Err(format!("{other:?}")),
    });
    eventually("the role has moved", || site.primary("cache").as_deref() == Some("cache-1"));
    writers.end(&site, "cache");
    assert_ne!(digest(&site, "cache"), data);
    assert!(!site.operator.log().contains("right") && !site.status("cache").to_string().contains("right"));
}
