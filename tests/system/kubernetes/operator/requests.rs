//! Requests by annotations, and the samples of `/usage`, for both kinds of group.

use serde_json::{Value, json};

use super::changes::log_in;
use crate::k8s::site::{NAMESPACE, Site};
use crate::support::poll;

/// Makes a request, and waits until it has this state and the group is ready.
#[track_caller]
pub(super) fn request(site: &Site, name: &str, value: &str, state: &str) {
    let annotation = format!("vedette.dev/{name}");
    let patch = json!({"metadata": {"annotations": {&annotation: value}}});
    site.patch("vedette.dev/v1alpha1", "RedisGroup", "cache", patch);
    poll(&format!("{name}={value} is {state}"), || {
        let status = site.status("cache");
        let mut all = status["requests"].as_array().into_iter().flatten();
        let is_found =
            all.any(|one| one["annotation"] == annotation && one["value"] == value && one["state"] == state);
        is_found.then_some(()).ok_or_else(|| status.to_string())
    });
    site.wait_until_ready("cache");
}

pub(super) fn a_switchover_keeps_the_pods(site: &Site, primary: &str) {
    let before = site.pods("cache");
    request(site, "switchover", &format!("{primary}/1"), "Done");
    poll("it is a replica", || {
        let info = site.connect("cache", primary).call(&["INFO", "replication"]).text();
        info.contains("role:slave").then_some(()).ok_or(info)
    });
    assert_eq!(site.get("v1", "Pod", primary)["metadata"]["annotations"]["vedette.dev/leaving"], Value::Null);
    request(site, "switchover", &format!("{primary}/2"), "Refused");
    assert_eq!(site.pods("cache"), before);
}

pub(super) fn one_pod_is_replaced(site: &Site, pod: &str) {
    let before = site.pods("cache");
    let (_, uid) = before.iter().find(|(name, _)| name == pod).unwrap();
    request(site, "replace", &format!("{pod}/{uid}"), "Done");
    let new = site.pods("cache").into_iter().filter(|own| !before.contains(own));
    assert_eq!(new.map(|(name, _)| name).collect::<Vec<_>>(), [pod]);
}

/// A second new password would end the old one.
pub(super) fn the_password_changes_once(site: &Site) {
    let old = site.password("cache");
    request(site, "new-password", "1", "Done");
    let new = site.password("cache");
    assert_ne!(old, new);
    for (pod, _) in site.pods("cache") {
        for password in [&old, &new] {
            log_in(site, &pod, "default", password).unwrap();
        }
    }
}

pub(super) fn the_operator_has_samples(site: &Site, limit: Option<u64>) {
    let get = |path: &str| {
        let text = site.ask_operator(path).map_err(|error| error.to_string())?;
        text.split_once("\r\n\r\n").and_then(|(_, body)| serde_json::from_str::<Value>(body).ok()).ok_or(text)
    };
    let newest = poll("the group has a sample", || {
        let newest = get("/usage")?["groups"][0].clone();
        if newest["name"] == "cache" && newest["limit"] == json!(limit) {
            Ok(newest)
        } else {
            Err(newest.to_string())
        }
    });
    assert!(newest["memory"].as_u64() > Some(100_000) && newest["operations"].is_u64(), "{newest}");
    let history = get(&format!("/usage/{NAMESPACE}/cache")).unwrap();
    assert_eq!(history["uid"], site.get("vedette.dev/v1alpha1", "RedisGroup", "cache")["metadata"]["uid"]);
    assert!(history["samples"].as_array().unwrap().iter().any(|one| one["at"] == newest["at"]), "{history}");
    assert!(get(&format!("/usage/{NAMESPACE}/other")).unwrap_err().contains(" 404 "));
}
