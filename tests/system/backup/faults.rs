//! A store that is slow, full or gone harms no server, and gets no half snapshot.

use std::fs;

use rustix::process::Signal;

use super::data::{add_noise, filled, slow_down_snapshots, wait_for_snapshot, wait_until_released};
use super::site::{NAME, NOTHING, Running, Site, address, files, server, take};
use crate::support::node::server_of_this_test;
use crate::support::store_proxy::{Fault, StoreProxy};
use crate::support::stores::S3;
use crate::support::{Node, eventually};

/// A server whose snapshot is larger than all buffers, and a store behind a proxy.
struct Upload {
    node: Node,
    site: Site,
    proxy: StoreProxy,
    s3: S3,
}

impl Upload {
    fn new(fault: Fault) -> Self {
        let (s3, node) = (S3::start(None), filled());
        let proxy = StoreProxy::start(s3.port());
        proxy.set(fault);
        add_noise(&node, 120);
        Self { node, site: Site::with_s3(&s3, proxy.port()), proxy, s3 }
    }

    fn stall(&self) -> Running {
        let running = self.site.start(&take(&self.node));
        eventually("the store doesn't answer", || self.proxy.is_silent());
        assert_eq!(self.node.info("rdb_bgsave_in_progress"), "1");
        running
    }
}

#[test]
fn a_stalled_store_does_not_delay_a_shutdown() {
    let mut upload = Upload::new(Fault::SilentForParts);
    let running = upload.stall();
    upload.node.call(&["SET", "a replica would wait for this", "1"]);
    upload.node.shut_down();
    // The server logs this if it has waited for a replica until `shutdown-timeout`.
    let log = fs::read_to_string(upload.node.dir().join("log.txt")).unwrap();
    assert!(log.contains("Waiting for replicas") && !log.contains("Lagging replica"), "{log}");
    assert_ne!(running.wait().says("shut").status, Some(0));
    assert_eq!(upload.site.objects(), NOTHING);
}

#[test]
fn a_stalled_store_does_not_delay_a_new_replica() {
    let upload = Upload::new(Fault::SilentForParts);
    let running = upload.stall();
    let port = upload.node.port();
    let replica = server(server_of_this_test(), &[&format!("replicaof 127.0.0.1 {port}")]);
    eventually("the replica is synchronized", || replica.follows(port));
    // It has left for this reason, and not after its own time limit.
    eventually("the command names the reason", || running.err().contains("has to synchronize a replica"));
}

#[test]
fn a_store_that_is_gone_costs_the_server_no_snapshot() {
    let (mut s3, node) = (S3::start(None), filled());
    s3.kill();
    Site::with_s3(&s3, s3.port()).run(&take(&node)).exits(3).says("s3://backups/redis");
    assert_eq!(node.info("sync_full"), "0");
}

#[test]
fn a_store_that_vanishes_during_an_upload_releases_the_server() {
    let mut upload = Upload::new(Fault::SilentForParts);
    let running = upload.stall();
    upload.s3.kill();
    upload.proxy.set(Fault::None);
    assert_ne!(running.wait().says("s3://backups/redis").status, Some(0));
    wait_until_released(&upload.node);
    assert_eq!(upload.site.objects(), NOTHING);
}

#[test]
fn a_refused_part_aborts_the_upload() {
    let upload = Upload::new(Fault::RefuseSecondPart);
    assert_ne!(upload.site.run(&take(&upload.node)).says(".rdb.zst").says("400").status, Some(0));
    assert_eq!(files(&upload.s3.bucket()), [format!("redis/{NAME}/format.json")]);
    wait_until_released(&upload.node);
}

#[test]
fn a_full_disk_keeps_no_part_of_a_file() {
    let (site, node) = (Site::new(), filled());
    add_noise(&node, 3);
    site.take(&node, "");
    let on_small_disk = |line: String| {
        let script =
            format!("$VEDETTE {line}; status=$?; find small -type f ! -name format.json >left; exit $status");
        let mount = "mkdir -p small && mount -t tmpfs -o size=1m tmpfs small || exit 9";
        site.shell(&format!("unshare --mount sh -c '{mount}; export TMPDIR=$PWD/small; {script}'"))
            .exits(1)
            .says("small");
        assert_eq!(fs::read_to_string(site.path("left")).unwrap(), "");
    };
    on_small_disk(format!("{} --store small", take(&node)));
    on_small_disk(format!("restore {NAME} --store store --into small"));
    on_small_disk(format!("restore {NAME} --live --node {} --into small", address(&node)));
    on_small_disk(format!("backup verify {NAME} --store store --load --server {}", server_of_this_test()));
    wait_until_released(&node);
    // A full disk says nothing about the snapshot.
    assert_eq!(site.listed()[0]["verified"]["result"], "checksum");
}

#[test]
fn a_timeout_or_sigint_releases_the_server() {
    let (site, node) = (Site::new(), filled());
    slow_down_snapshots(&node);
    site.run(&format!("{} --timeout 1s --report-file report", take(&node))).exits(4);
    site.shell("jq -e .error report").ok();
    assert_eq!(site.objects(), NOTHING);
    wait_until_released(&node);

    let running = site.start(&format!("restore {NAME} --live --node {} --into clone", address(&node)));
    wait_for_snapshot(&node);
    running.process.signal(Signal::INT);
    running.wait().exits(1);
    assert_eq!(files(&site.path("clone")), NOTHING);
    wait_until_released(&node);
}
