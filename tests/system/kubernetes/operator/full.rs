//! All volumes of a group fill.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use serde_json::json;

use crate::k8s::charts::output_of;
use crate::k8s::site::Site;
use crate::support::poll;
use crate::support::poll::holds_until;

const BYTES: usize = 500_000;

/// A small file system.
struct Volume(PathBuf);

impl Volume {
    fn mount(&self, options: &str) {
        fs::create_dir_all(&self.0).unwrap();
        output_of(Command::new("mount").args(["-t", "tmpfs", "-o", options, "volume"]).arg(&self.0)).unwrap();
    }
}

impl Drop for Volume {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("--lazy").arg(&self.0).status();
    }
}

#[test]
fn full_volumes_stop_no_read_and_an_edit_that_cannot_work_is_taken_back() {
    let site = Site::new(7);
    let claims = ["data-cache-0", "data-cache-1", "data-cache-2"];
    let volumes = claims.map(|claim| Volume(site.kubelet.volume(claim)));
    volumes.iter().for_each(|volume| volume.mount("size=4m"));
    let spec = |size: &str| json!({"storage": {"size": size}, "config": {"appendfsync": "no"}});
    site.apply("cache", spec("1Gi")).unwrap();
    site.wait_until_ready("cache");

    // These claims have no StorageClass that could enlarge them.
    for claim in claims {
        site.patch_status(
            "v1",
            "PersistentVolumeClaim",
            claim,
            json!({"phase": "Bound", "capacity": {"storage": "1Gi"}}),
        );
    }
    let mut with_tls = spec("1Gi");
    with_tls["tls"] = json!({"secretName": "missing"});
    let before = site.pods("cache");
    for (edit, reason) in [(spec("2Gi"), "WriteRefused"), (with_tls, "CertificateMissing")] {
        site.apply("cache", edit).unwrap();
        site.wait_for_reason("cache", reason);
        site.apply("cache", spec("1Gi")).unwrap();
        site.wait_until_ready("cache");
    }
    assert!(site.apply("cache", spec("500Mi")).is_err());
    assert_eq!(site.pods("cache"), before);

    let primary = site.primary("cache").unwrap();
    // This replica runs out of room first. It exits, and restarts without the last writes.
    let other = volumes.iter().find(|volume| !volume.0.ends_with(format!("data-{primary}")));
    other.unwrap().mount("remount,size=2m");
    let (mut client, value) = (site.connect("cache", &primary), "x".repeat(BYTES));
    let written =
        (0..20).take_while(|key| client.call(&["SET", &key.to_string(), &value]).text() == "OK").count();
    assert!(client.call(&["PING"]).text().starts_with("MISCONF"));
    site.wait_for_reason("cache", "VolumeFull");
    // The operator may have found only the replica's volume full so far.
    poll("the status says that the primary refuses writes", || {
        let status = site.status("cache").to_string();
        if status.contains("WritesRefused") && status.contains("VolumeFull") { Ok(()) } else { Err(status) }
    });
    let address = site.kubelet.address(&primary).unwrap();
    let has_given_up =
        || site.metrics().lines().any(|line| line.contains("no_good_replica") && !line.ends_with(" 0"));
    let serves = || {
        site.endpoints("cache") == [address.clone()]
            && client.call(&["STRLEN", "0"]).text() == BYTES.to_string()
    };
    holds_until("the Service leads to a server that reads", serves, has_given_up);

    volumes.iter().for_each(|volume| volume.mount("remount,size=64m"));
    site.wait_until_ready("cache");
    poll("the group has each acknowledged key", || {
        let mut client = site.connect("cache", &site.primary("cache").unwrap());
        let count = client.command(&["DBSIZE"]).map(|count| count.text());
        if count.as_ref().is_ok_and(|count| *count == written.to_string()) { Ok(()) } else { Err(count) }
    });
}
