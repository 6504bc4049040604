//! The operator and `doctor` after a restore of etcd.

use std::process::Command;

use k8s_openapi::api::coordination::v1::Lease;
use kube::Api;
use kube::api::ListParams;
use serde_json::json;

use crate::k8s::site::{NAMESPACE, Site};
use crate::support::{eventually, external, poll};

#[test]
fn the_operator_goes_on_after_a_restore_of_etcd_and_doctor_reads_the_spec() {
    let site = Site::new(6);
    let mut spec = json!({"replicas": 1, "resources": {"limits": {"memory": "512Mi"}}});
    site.apply("cache", spec.clone()).unwrap();
    site.wait_until_ready("cache");
    site.plane.back_up_store();
    let renewed_at = || {
        let leases = site
            .admin()
            .run(|client| async move { Api::<Lease>::all(client).list(&ListParams::default()).await });
        let own = leases
            .unwrap()
            .items
            .into_iter()
            .find(|it| it.metadata.name.as_deref() == Some("vedette-operator"));
        own.unwrap().spec.unwrap().renew_time
    };
    let before = renewed_at();
    eventually("the operator renews its Lease", || renewed_at() != before);
    site.plane.restore_store();

    spec["config"] = json!({"maxmemory": "2gb"});
    poll("the API server takes the edit", || site.apply("cache", spec.clone()));
    eventually("the operator has seen it", || {
        site.status("cache").to_string().contains("MaxmemoryAboveLimit")
    });

    let member = poll("a member is ready", || site.endpoints("vedette").pop().ok_or("none"));
    let mut doctor = Command::new(env!("CARGO_BIN_EXE_vedette"));
    doctor.args(["doctor", "--at", &format!("{member}:26379"), "--kubectl", &format!("-n {NAMESPACE}")]);
    doctor.env("PATH", external("kubernetes")).env("KUBECONFIG", site.plane.kubeconfig());
    poll("doctor names the edit", || {
        let output = site.client().run(|| doctor.output()).unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        if text.contains("A part of the RedisGroup can't work") { Ok(()) } else { Err(output) }
    });
}
