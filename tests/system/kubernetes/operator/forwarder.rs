//! `spec.forwarder`: a client keeps one connection with TLS while all servers are replaced.
//! The fleet's port stays closed.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use serde_json::json;

use super::backups::{certificate, wait_for};
use super::{access, sidecar};
use crate::k8s::site::{NAMESPACE, Site};
use crate::support::{Client, Login, Value, eventually};

const NAME: &str = "cache-forwarder";

/// Ends the client also if the test fails.
struct Stop<'a>(&'a AtomicBool);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

#[test]
fn a_client_of_a_forwarder_stays_connected_during_an_update_of_the_servers() {
    let site = Site::new(14);
    certificate(&site, "certificate");
    let tls = json!({"secretName": "certificate", "clients": "Required"});
    let mut spec = json!({"failover": {"strictReplicas": 1, "downAfter": "15s"}, "tls": tls});
    site.apply("cache", spec.clone()).unwrap();
    site.wait_until_ready("cache");
    let first_pods = site.pods("cache");

    spec["forwarder"] = json!({"confirm": true});
    site.apply("cache", spec.clone()).unwrap();
    let message = wait_for(&site, "cache", "Forwarding", "ForwardersReady");
    assert!(message.contains("confirm each write") && message.contains("lacks the name"), "{message}");
    site.wait_until_ready("cache");
    assert_eq!(site.pods("cache"), first_pods);
    assert_eq!(site.secret("cache-auth", "forwarder-host"), format!("{NAME}.{NAMESPACE}.svc"));
    let before = forwarders(&site);
    assert_eq!(access::reaching(&site, &before[0], 6380), access::reaching(&site, "cache-0", 6380));
    assert_eq!(access::reaching(&site, &before[0], 9355), ["Prometheus"]);
    the_login_opens_nothing_else(&site);
    for pod in &before {
        sidecar::wait_until_awaited(&site, pod);
    }
    eventually("the Service leads to both forwarders", || site.endpoints(NAME).len() == 2);
    // On a busy machine, a forwarder needs longer than usual to confirm a hold.
    for member in ["vedette-0", "vedette-1", "vedette-2"] {
        let mut client =
            site.kubelet.host(member).unwrap().run(|| Client::connect("127.0.0.1", 26379)).unwrap();
        assert_eq!(client.call(&["SENTINEL", "DEBUG", "HOLD-WAIT", "5000"]).text(), "OK");
    }

    let address = site.endpoints(NAME).remove(0);
    let client = site.client().run(|| Client::connect_tls(&address, 6380, &site.certs)).unwrap();
    let mut client = client.login(&Login::password(&site.password("cache"))).unwrap();
    let is_done = AtomicBool::new(false);
    thread::scope(|scope| {
        let _stop = Stop(&is_done);
        scope.spawn(|| {
            for count in 1.. {
                let is_last = is_done.load(Ordering::Relaxed);
                assert_eq!(client.call(&["INCR", "visits"]), Value::Int(count));
                if is_last {
                    break;
                }
                thread::sleep(Duration::from_millis(10));
            }
        });
        spec["template"] = json!({"metadata": {"labels": {"team": "shop"}}});
        site.apply("cache", spec.clone()).unwrap();
        site.wait_until_ready("cache");
        assert!(site.pods("cache").iter().all(|pod| !first_pods.contains(pod)), "all Pods are new");
        // As in a drain, the preStop hook and the fleet move the role.
        let primary = site.primary("cache").unwrap();
        site.delete_object("v1", "Pod", &primary);
        eventually("another Pod is the primary", || site.primary("cache").is_some_and(|new| new != primary));
        site.wait_until_ready("cache");
    });
    assert_eq!(forwarders(&site), before);

    spec.as_object_mut().unwrap().remove("forwarder");
    site.apply("cache", spec).unwrap();
    eventually("nothing of the forwarders is left", || {
        let kinds = [
            ("v1", "Secret"),
            ("v1", "Service"),
            ("v1", "Pod"),
            ("policy/v1", "PodDisruptionBudget"),
            ("networking.k8s.io/v1", "NetworkPolicy"),
        ];
        let names = kinds.into_iter().flat_map(|(version, kind)| site.names(version, kind));
        let users = site.try_connect("cache", "cache-0").map(|mut own| own.call(&["ACL", "USERS"]).texts());
        let traces =
            [site.status("cache").to_string(), site.get("v1", "Secret", "cache-auth")["data"].to_string()];
        users.is_ok_and(|users| {
            names.chain(users).chain(traces).all(|text| !text.to_lowercase().contains("forward"))
        })
    });
}

fn forwarders(site: &Site) -> Vec<String> {
    let all = site.list("v1", "Pod", "vedette.dev/forwarder-of=cache");
    all.into_iter().filter_map(|pod| pod.metadata.name).collect()
}

fn the_login_opens_nothing_else(site: &Site) {
    let password = site.secret(NAME, "fleet-password");
    for lines in [
        "SENTINEL FORWARDER cache id 0".to_owned(),
        format!("AUTH default {password}\nSENTINEL FORWARDER orders id 0"),
        format!("AUTH default {password}\nSENTINEL FAILOVER cache"),
    ] {
        assert!(access::ask(site, &site.client(), &lines).starts_with("NOPERM"));
    }
}
