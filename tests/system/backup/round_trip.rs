//! Each way to restore gives the data that was backed up, with each server.

use std::fs;

use super::data::{KEYS, add_noise, assert_equal, fill, filled};
use super::site::{NAME, NOTHING, Site, address, files, server};
use crate::support::node::{REDIS, VALKEY, newest_redis, newest_valkey, redis_8_8, server_of_this_test};

fn restores_equal_data(program: &'static str) {
    let (site, node) = (Site::new(), server(program, &[]));
    fill(&node);
    let key = site.key("key.txt");
    let scratch = format!("--server {program} --identity key.txt");

    site.take(&node, &format!("--encrypt-to {key} --verify load {scratch}"));
    assert!(!node.dir().join("dump.rdb").exists(), "a diskless snapshot writes no file");
    site.run(&format!("restore {NAME} --into diskless --identity key.txt")).ok();
    for setting in ["appendonly no", "appendonly yes"] {
        assert_equal(&site.serve("diskless", program, &[setting]), &node);
    }
    let target = server(program, &[]);
    site.run(&format!("restore {NAME} --into-node {} --yes {scratch}", address(&target))).ok();
    assert_equal(&target, &node);
    site.run(&format!("restore {NAME} --live --node {} --into clone", address(&node))).ok();
    assert_equal(&site.serve("clone", program, &["appendonly yes"]), &node);

    node.set("repl-diskless-sync", "no");
    node.call(&["SET", "later", "1"]);
    site.take(&node, "");
    site.run(&format!("restore {NAME} --into from-disk")).ok();
    assert_equal(&site.serve("from-disk", program, &[]), &node);

    let listed = site.listed();
    let facts = |index: usize| {
        let snapshot = &listed[index];
        (snapshot["keys"].as_u64(), snapshot["encrypted"].as_bool(), snapshot["verified"]["result"].as_str())
    };
    assert_eq!(facts(0), (Some(KEYS), Some(true), Some("loaded")));
    assert_eq!(facts(1), (Some(KEYS + 1), Some(false), Some("checksum")));
    assert_eq!(files(&site.path("tmp")), NOTHING);
}

#[test]
fn with_redis_7() {
    restores_equal_data(REDIS);
}

#[test]
fn with_valkey_8() {
    restores_equal_data(VALKEY);
}

#[test]
fn with_the_newest_redis() {
    restores_equal_data(newest_redis());
}

#[test]
fn with_the_newest_valkey() {
    restores_equal_data(newest_valkey());
}

#[test]
fn with_redis_8_8() {
    restores_equal_data(redis_8_8());
}

#[test]
fn a_value_above_32_mib_is_restored() {
    let (site, node, program) = (Site::new(), filled(), server_of_this_test());
    add_noise(&node, 33);
    site.take(&node, "");
    site.run(&format!("restore {NAME} --into data")).ok();
    assert_equal(&site.serve("data", program, &[]), &node);
    let target = server(program, &[]);
    site.run(&format!("restore {NAME} --into-node {} --yes --server {program}", address(&target))).ok();
    assert_equal(&target, &node);
}

#[test]
fn an_empty_server_without_rdb_checksums_is_restored() {
    let program = server_of_this_test();
    let (site, node) = (Site::new(), server(program, &["rdbchecksum no"]));
    site.take(&node, &format!("--verify load --server {program}"));
    site.run(&format!("restore {NAME} --into data")).ok();
    assert_equal(&site.serve("data", program, &["appendonly yes"]), &node);
}

#[test]
fn an_older_snapshot_is_restored_by_its_name() {
    let (site, node) = (Site::new(), filled());
    let first = site.take(&node, "");
    node.call(&["SET", "user:1", "changed"]);
    site.take(&node, "");
    site.run(&format!("restore {NAME} --snapshot {first} --into data")).ok().says(&first);
    assert_eq!(site.serve("data", server_of_this_test(), &[]).call(&["GET", "user:1"]).text(), "Ada");
}

#[test]
fn age_and_zstd_read_the_files_with_the_key_of_each_recipient() {
    let (site, node) = (Site::new(), filled());
    let keys = ["one.txt", "two.txt"].map(|file| format!("--encrypt-to {}", site.key(file)));
    let plain = site.part(&site.take(&node, ""), ".rdb.zst");
    let encrypted = site.part(&site.take(&node, &keys.join(" ")), ".rdb.zst.age");
    let (plain, encrypted) = (plain.display(), encrypted.display());
    fs::create_dir(site.path("data")).unwrap();
    for source in [
        format!("cat {plain}"),
        format!("age -d -i one.txt {encrypted}"),
        format!("age -d -i two.txt {encrypted}"),
    ] {
        site.shell(&format!("{source} | zstd -d >data/dump.rdb")).ok();
        assert_equal(&site.serve("data", server_of_this_test(), &[]), &node);
    }
}
