//! Every version must restore the store in `tests/released/backups`. Never change its files.

use super::cluster::{own_slots, restored};
use super::site::{Site, server};
use crate::support::node::{REDIS, newest_redis, newest_valkey};

const FIXTURE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/backups");

/// DEBUG DIGEST of the server that was backed up.
const DIGEST: &str = "8a548f9d303c3e2079d4e2c1cfd82957d713bbfd";

#[test]
fn a_store_of_format_1_is_listed_verified_and_restored() {
    let mut site = Site::new();
    site.shell(&format!("cp -r {FIXTURE}/. .")).ok();
    site.store = "--store format-1".to_owned();
    let names = site.names();
    assert_eq!(names.len(), 2);
    for (index, program) in [REDIS, newest_redis(), newest_valkey()].into_iter().enumerate() {
        for name in &names {
            let folder = format!("{name}-{index}");
            site.run(&format!("restore mymaster --snapshot {name} --identity test-key.txt --into {folder}"))
                .ok();
            let node = site.serve(&folder, program, &[]);
            assert_eq!(node.call(&["DEBUG", "DIGEST"]).text(), DIGEST, "{program}");
            assert_eq!(node.call(&["FCALL", "answer", "0"]).text(), "42");
        }
    }
    site.run("backup verify mymaster --all --load --identity test-key.txt").ok();

    // A new snapshot joins the old ones that it claims.
    site.take(&server(REDIS, &[]), &format!("--keep 2 --claim {}", names[1]));
    assert_eq!(site.names()[0], names[1]);
}

#[test]
fn a_snapshot_of_a_cluster_is_listed_verified_and_restored() {
    let mut site = Site::new();
    site.shell(&format!("cp -r {FIXTURE}/. .")).ok();
    site.store = "--store format-1-cluster".to_owned();
    assert_eq!(site.listed()[0]["keys"], 30);
    site.run("backup verify mymaster --load --identity test-key.txt").ok().says("30 keys");
    let cluster = restored(&site, newest_valkey(), 2, "--identity test-key.txt");
    assert_eq!([0, 1].map(|shard| own_slots(&cluster, shard)), ["0-8000,16383", "8001-16382"]);
    for number in 1..=30 {
        assert_eq!(cluster.call(&["GET", &format!("key:{number}")]).text(), number.to_string());
    }
}

/// Each origin has one snapshot, whose key `site` names it.
#[test]
fn the_origins_of_a_store_stay_apart() {
    let mut site = Site::new();
    site.shell(&format!("cp -r {FIXTURE}/. .")).ok();
    site.store = "--store format-1-origins".to_owned();
    site.take(&server(REDIS, &[]), "--origin third --keep 1");
    for (origin, value) in [("production", "production"), ("127.0.0.1:6380@backups", "staging")] {
        site.run(&format!("restore mymaster --origin {origin} --into {value}")).ok();
        assert_eq!(site.serve(value, REDIS, &[]).call(&["GET", "site"]).text(), value);
    }
}

/// The stream has one failover, which lost some heartbeats, and then a FLUSHALL.
#[test]
fn a_store_with_segments_is_verified_and_restored() {
    let mut site = Site::new();
    site.shell(&format!("cp -r {FIXTURE}/. .")).ok();
    site.store = "--store format-1-stream".to_owned();
    for (name, program) in [("plain", REDIS), ("encrypted", newest_valkey())] {
        site.run(&format!("backup list {name}")).ok().says("1 failover, no gap");
        site.run(&format!("backup verify {name}")).ok();
        for (point, digest) in [
            ("--time 2026-12-28T01:24:31.816Z", "9bf430acfc83dd4cea9767fd788c5889bc3efb11"),
            ("--before FLUSHALL", "de2b42b20f9f1723b3bf580186f14c6209d98f8e"),
            ("", "0a0d2f1cb1b76c18e4156206d417cd74baceb70e"),
        ] {
            let options = format!("--identity test-key.txt --server {program} --into {name}-{digest}");
            site.run(&format!("restore {name} {point} {options}")).ok();
            let node = site.serve(&format!("{name}-{digest}"), program, &[]);
            assert_eq!(node.call(&["DEBUG", "DIGEST"]).text(), digest, "{name} {point}");
        }
    }
}
