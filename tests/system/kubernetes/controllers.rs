//! The controllers of the tests' control plane that no other test uses.

use serde_json::json;

use super::manifests::pods;
use crate::k8s::ControlPlane;
use crate::support::eventually;

#[test]
fn a_cron_job_creates_a_job_and_its_pod() {
    let plane = ControlPlane::start(None).with_controllers();
    let admin = plane.admin();
    admin.apply(json!({
        "apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default", "namespace": "default"},
    }));
    let pod = json!({"restartPolicy": "Never", "containers": [{"name": "work", "image": "none"}]});
    admin.apply(json!({
        "apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "often", "namespace": "default"},
        "spec": {"schedule": "@every 1s", "jobTemplate": {"spec": {"template": {"spec": pod}}}},
    }));
    eventually("the Job has a Pod", || pods(admin, "default").iter().any(|name| name.starts_with("often-")));
}
