//! All volumes of a group fill.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use rand::RngExt as _;
use rand::distr::Alphanumeric;
use serde_json::{Value, json};

use crate::k8s::charts::output_of;
use crate::k8s::site::Site;
use crate::support::poll::holds_until;
use crate::support::{Client, eventually, poll};

/// The size of each value. A volume of 4 MiB holds eight, and the primary also acknowledges the ninth.
const BYTES: usize = 500_000;
const CLAIMS: [&str; 3] = ["data-cache-0", "data-cache-1", "data-cache-2"];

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

fn spec(size: &str) -> Value {
    json!({"storage": {"size": size}, "config": {"appendfsync": "no"}})
}

/// A group with volumes of 4 MiB. One replica has only 2 MiB.
struct Filling<'a> {
    site: &'a Site,
    volumes: [Volume; 3],
    primary: String,
    small: usize,
    client: Client,
    written: usize,
}

impl<'a> Filling<'a> {
    fn start(site: &'a Site) -> Self {
        let volumes = CLAIMS.map(|claim| Volume(site.kubelet.volume(claim)));
        volumes.iter().for_each(|volume| volume.mount("size=4m"));
        site.apply("cache", spec("1Gi")).unwrap();
        site.wait_until_ready("cache");
        let primary = site.primary("cache").unwrap();
        let small = usize::from(primary == "cache-0");
        volumes[small].mount("remount,size=2m");
        let client = site.connect("cache", &primary);
        Self { site, volumes, primary, small, client, written: 0 }
    }

    /// Writes values that no server can compress, until there are `keys` or the primary refuses one.
    fn write(&mut self, keys: usize) {
        let value: String = rand::rng().sample_iter(Alphanumeric).take(BYTES).map(char::from).collect();
        while self.written < keys
            && self.client.call(&["SET", &self.written.to_string(), &value]).text() == "OK"
        {
            self.written += 1;
        }
    }

    fn fill_primary(&mut self) {
        self.write(20);
        assert!(self.client.call(&["PING"]).text().starts_with("MISCONF"));
        self.site.wait_for_reason("cache", "VolumeFull");
        // The operator may have found only the replica's volume full so far.
        poll("the status says that the primary refuses writes", || {
            let status = self.site.status("cache").to_string();
            if status.contains("WritesRefused") && status.contains("VolumeFull") {
                Ok(())
            } else {
                Err(status)
            }
        });
    }

    /// The small replica has run out of room, and has restarted. It gets room for its old file and a synchronization,
    /// but not for a new append-only file. Then it answers PING and is linked, as a healthy replica is.
    fn let_replica_synchronize(&self) {
        let wait_for = |lines: &[&str]| {
            poll(&format!("the small replica reports {lines:?}"), || {
                let client = self.site.try_connect("cache", &format!("cache-{}", self.small));
                let info = client.and_then(|mut client| client.command(&["INFO"])).map(|info| info.text());
                let has_all = info.as_ref().is_ok_and(|info| lines.iter().all(|line| info.contains(line)));
                if has_all { Ok(()) } else { Err(info) }
            });
        };
        wait_for(&["master_link_down_since_seconds:-1"]);
        self.volumes[self.small].mount(&format!("remount,size={}", (2 << 20) + self.written * BYTES * 3 / 2));
        // The vedettes do this only if the replica is back before they report the primary as down.
        // Each of their claims closes all other connections of this user.
        let reply = poll("the replica answers SLAVEOF", || {
            let mut replica = self.site.kubelet.connect(&format!("cache-{}", self.small))?;
            replica.command(&["AUTH", "vedette", &self.site.secret("cache-users", "vedette")])?;
            replica.command(&["SLAVEOF", &self.site.kubelet.address(&self.primary).unwrap(), "6379"])
        });
        assert!(!reply.is_error(), "{reply:?}");
        wait_for(&["master_link_status:up", "aof_last_bgrewrite_status:err", "aof_rewrite_in_progress:0"]);
    }

    /// Checks that the primary serves reads while the fleet gives up replacing it, and that the group recovers.
    fn keeps_its_primary(mut self) {
        let site = self.site;
        let count = |name: &str| -> u64 {
            let metrics = site.metrics();
            let lines = metrics.lines().filter(|line| line.contains(name));
            lines.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok()).sum()
        };
        let attempts = || count("no_good_replica");
        let renewals = || count("vedette_lease_write_seconds_count{kind=\"member\"}");
        eventually("a failover was undone", || attempts() > 0);
        let (address, before) = (site.kubelet.address(&self.primary).unwrap(), (attempts(), renewals()));
        let serves = || {
            site.endpoints("cache") == [address.clone()]
                && self.client.call(&["STRLEN", "0"]).text() == BYTES.to_string()
        };
        holds_until("the Service leads to a server that reads", serves, || renewals() >= before.1 + 45);
        // A replica that has just restarted can look fit for a moment.
        assert!(attempts() <= before.0 + 2, "the failover is repeated: {} attempts", attempts());

        self.volumes.iter().for_each(|volume| volume.mount("remount,size=64m"));
        site.wait_until_ready("cache");
        eventually("the group has each acknowledged key", || {
            let mut client = site.connect("cache", &site.primary("cache").unwrap());
            client.command(&["DBSIZE"]).is_ok_and(|count| count.text() == self.written.to_string())
        });
    }
}

#[test]
fn full_volumes_stop_no_read_and_an_edit_that_cannot_work_is_taken_back() {
    let site = Site::new(7);
    let mut group = Filling::start(&site);
    edits_that_cannot_work_are_taken_back(&site);
    group.fill_primary();
    group.let_replica_synchronize();
    group.keeps_its_primary();
}

#[test]
fn a_replica_whose_volume_was_full_first_does_not_replace_a_full_primary() {
    let site = Site::new(7);
    let mut group = Filling::start(&site);
    // The replica fails to save the fifth value, and exits at a later one.
    group.write(5);
    eventually("the replica has failed to write, or has exited already", || {
        let replica = site.try_connect("cache", &format!("cache-{}", group.small));
        let info = replica.and_then(|mut replica| replica.command(&["INFO"]));
        info.ok().is_none_or(|info| info.text().contains("aof_last_write_status:err"))
    });
    group.write(6);
    group.let_replica_synchronize();
    group.fill_primary();
    group.keeps_its_primary();
}

fn edits_that_cannot_work_are_taken_back(site: &Site) {
    // These claims have no StorageClass that could enlarge them.
    for claim in CLAIMS {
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
}
