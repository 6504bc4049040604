//! A group grows with its data, and so does its clone.

use serde_json::{Value, json};

use super::changes::setting;
use crate::k8s::site::Site;
use crate::support::{Client, eventually, poll};

fn wait_for(site: &Site, memory: &str, reason: &str) {
    poll(&format!("the group has {memory}, and says {reason}"), || {
        let status = site.status("cache");
        let has_reason = status["conditions"].as_array().unwrap().iter().any(|one| one["reason"] == reason);
        if has_reason && status["size"]["memory"] == memory { Ok(()) } else { Err(status.to_string()) }
    });
}

pub(super) fn spec(autoscale: &Value) -> Value {
    json!({"replicas": 2, "resources": {"limits": {"memory": "64Mi"}}, "storage": {"size": "400Mi"}, "autoscale": autoscale})
}

/// Each key takes 1 MiB.
pub(super) fn fill(client: &mut Client, keys: usize) {
    let script = "for key = 1, ARGV[1] do redis.call('SETRANGE', key, 1048000, 'x') end return 'OK'";
    assert_eq!(client.call(&["EVAL", script, "0", &keys.to_string()]).text(), "OK");
}

#[test]
fn memory_follows_the_data_until_the_volumes_cannot_grow() {
    let site = Site::new(9);
    let bounds = json!({"maxMemory": "1Gi", "maxStorage": "4Gi"});
    site.apply("cache", spec(&bounds)).unwrap();
    site.wait_until_ready("cache");
    // These claims have no StorageClass that could enlarge them.
    for claim in ["data-cache-0", "data-cache-1"] {
        let status = json!({"phase": "Bound", "capacity": {"storage": "400Mi"}});
        site.patch_status("v1", "PersistentVolumeClaim", claim, status);
    }
    let (pods, primary) = (site.pods("cache"), site.primary("cache").unwrap());
    let mut client = site.connect("cache", &primary);
    fill(&mut client, 40);
    wait_for(&site, "96Mi", "WithinBounds");
    eventually("maxmemory has risen", || setting(&site, &primary, "maxmemory") == "75497400");
    fill(&mut client, 66);
    wait_for(&site, "106Mi", "VolumeCannotGrow");
    eventually("maxmemory has risen again", || setting(&site, &primary, "maxmemory") == "83361750");
    site.wait_until_ready("cache");
    let events = json!(site.list("events.k8s.io/v1", "Event", "")).to_string();
    for text in
        ["Memory of 'cache' raised from 64Mi to 96Mi", "Volumes of 'cache' set back from 800Mi to 400Mi"]
    {
        assert!(events.contains(text), "{text}: {events}");
    }

    site.apply("cache", spec(&json!({"maxMemory": "64Mi"}))).unwrap();
    site.wait_for_reason("cache", "MemoryTooSmall");
    site.apply("cache", spec(&json!({"maxMemory": "106Mi"}))).unwrap();
    wait_for(&site, "106Mi", "AtBound");
    fill(&mut client, 67);
    assert_eq!(site.pods("cache"), pods);

    let mut clone = spec(&bounds);
    (clone["source"], clone["storage"]) = (json!({"group": "cache"}), json!({"size": "1Gi"}));
    site.apply("copy", clone).unwrap();
    site.wait_for_reason("copy", "Ready");
    assert_eq!(site.status("copy")["size"]["memory"], "144Mi");
    let keys = site.connect("copy", &site.primary("copy").unwrap()).call(&["DBSIZE"]);
    assert_eq!(keys, crate::support::Value::Int(67));
}
