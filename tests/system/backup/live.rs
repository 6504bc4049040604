//! A restore must not harm the servers and the keys that clients use.

use rustix::process::Signal;
use serde_json::json;

use super::data::{KEYS, add_noise, assert_equal, content, filled, wait_until_equal};
use super::site::{NAME, Site, address, server};
use crate::support::node::server_of_this_test;
use crate::support::{Node, Program, Spec, eventually};

const LARGE_SET: &str = "for i = 1, 20000 do redis.call('SADD', KEYS[1], redis.sha1hex(i)) end";

fn restore(target: &Node, options: &str) -> String {
    format!("restore {NAME} --into-node {} --server {} {options}", address(target), server_of_this_test())
}

fn empty(lines: &[&str]) -> Node {
    server(server_of_this_test(), lines)
}

fn temporary_keys(node: &Node) -> Vec<String> {
    node.call(&["KEYS", "vedette-restore:*"]).texts()
}

#[test]
fn an_exact_restore_leaves_no_other_key_and_can_be_undone() {
    let (site, node) = (Site::new(), filled());
    site.take(&node, &format!("--encrypt-to {}", site.key("key.txt")));
    let good = content(&node);
    node.call(&["MSET", "user:1", "wrong", "session", "endless", "extra", "1", "moved", "1"]);
    node.call(&["MOVE", "moved", "7"]);
    node.call(&["FUNCTION", "DELETE", "shop"]);
    node.call(&["FUNCTION", "LOAD", "#!lua name=other\nredis.register_function('answer', function() end)"]);
    let (bad, line) = (content(&node), restore(&node, "--exact --identity key.txt"));

    site.run(&format!("{line} --dry-run"))
        .ok()
        .says("2 of them are not in the snapshot, and will be DELETED");
    assert_eq!((content(&node), site.names().len()), (bad.clone(), 1));
    let report = site.run(&format!("{line} --yes --output json")).ok().json();
    assert_eq!((&report["copied"]["keys"], &report["copied"]["deleted"]), (&json!(KEYS), &json!(2)));
    assert_eq!((content(&node), &site.listed()[1]["encrypted"]), (good.clone(), &json!(true)));
    // The newest snapshot now has the rejected data.
    site.run(&format!("{line} --yes --no-undo")).ok();
    assert_eq!((content(&node), site.names().len()), (good, 2));
    site.run(&format!("{line} --yes --snapshot {}", report["undo"])).ok();
    assert_eq!(content(&node), bad);

    node.call(&["ACL", "SETUSER", "default", "-psync"]);
    site.run(&format!("{line} --yes")).exits(1).says("--no-undo");
    assert_eq!(content(&node), bad);
}

#[test]
fn keys_outside_a_selection_stay_as_they_are() {
    let (site, node, target) = (Site::new(), filled(), empty(&[]));
    node.call(&["MSET", "a[1]", "1", "a1", "1"]);
    site.take(&node, "");
    target.call(&["MSET", "user:8", "kept", "user:9", "extra", "other", "kept"]);
    let options = "--db 0 --keys 'user:*' --keys bits --literal-key 'a[1]' --exclude '*:[28]'";
    site.run(&restore(&target, &format!("--yes --exact {options}")))
        .ok()
        .says("Copied 3 keys. Deleted: 1.")
        .says("--db 0 --keys 'user:*' --keys 'bits' --literal-key 'a[1]' --exclude '*:[28]'");
    let mut keys = target.call(&["KEYS", "*"]).texts();
    keys.sort();
    assert_eq!(keys, ["a[1]", "bits", "other", "user:1", "user:8"]);
    assert_eq!(target.info("db3"), "");
    site.run(&restore(&target, "--yes --db 4")).exits(1).says("--db 4");
    // The store now has a snapshot of the target, too, which lacks this database.
    site.run(&restore(&target, "--yes --db 3")).ok().says("Copied 1 key");
}

#[test]
fn each_target_keeps_a_snapshot_that_its_user_can_open() {
    let (site, node, other, stranger) = (Site::new(), filled(), filled(), empty(&[]));
    site.take(&node, "");
    site.run(&format!("backup prune {NAME} --keep 1 --origin gone")).exits(1).says("'gone'");
    let undo = |target| site.run(&restore(target, "--yes --exact --output json")).ok().json()["undo"].take();
    let undos = [&other, &node, &node].map(undo);
    let pruned = site.run(&format!("backup prune {NAME} --owner undo --keep 1 --output json")).ok().json();
    assert_eq!(pruned["deleted"], json!([undos[1]]));

    site.take(&stranger, &format!("--encrypt-to {}", site.key("stranger.txt")));
    site.run(&restore(&node, &format!("--dry-run --snapshot {}", undo(&node)))).ok();
}

#[test]
fn a_rollback_hides_no_damage_of_the_newest_backup() {
    let (site, node) = (Site::new(), filled());
    let [_, newest] = [(); 2].map(|()| site.take(&node, ""));
    // Names tell only the second.
    let second = |name: &str| name.split('-').next().unwrap().to_owned();
    eventually("a rollback has a later name", || {
        let report = site.run(&restore(&node, "--yes --exact --output json")).ok().json();
        second(report["undo"].as_str().unwrap()) > second(&newest)
    });
    std::fs::write(site.part(&newest, ".json"), "damaged").unwrap();
    site.refuses_restore("").says(&newest);
}

#[test]
fn a_repeated_rollback_still_skips_a_group_that_started_empty() {
    let (site, node, rebuilt) = (Site::new(), filled(), empty(&[]));
    site.take(&node, "--origin shop --owner old");
    site.take(&rebuilt, "--origin shop --owner new --started-empty");
    for _ in 0..2 {
        site.run(&restore(&rebuilt, "--yes --exact")).ok();
        assert_equal(&rebuilt, &node);
    }
}

#[test]
fn large_old_values_are_freed_in_the_background() {
    let (site, node) = (Site::new(), empty(&["lazyfree-lazy-server-del no"]));
    node.call(&["EVAL", LARGE_SET, "1", "large"]);
    node.call(&["SADD", "grown", "1"]);
    site.take(&node, "");
    let before = content(&node);
    node.call(&["EVAL", LARGE_SET, "1", "grown"]);
    site.run(&restore(&node, "--yes --replace")).ok();
    assert_eq!(content(&node), before);
    eventually("a thread has freed both", || node.info("lazyfreed_objects") == "2");

    let limited = empty(&["user default on nopass ~* +@all -rename"]);
    site.run(&restore(&limited, "--yes")).ok().says("written at once").says("'large'");
    assert_equal(&limited, &node);
}

#[test]
fn memory_is_measured_as_the_target_stores_and_evicts() {
    let lines = ["maxmemory 6mb", "hash-max-listpack-entries 1024", "repl-backlog-size 16kb"];
    let (site, node) = (Site::new(), empty(&lines));
    let buckets =
        "for i = 1, 1000 do redis.call('HSET', 0, i, i) end for i = 1, 299 do redis.call('COPY', 0, i) end";
    node.call(&["EVAL", buckets, "0"]);
    site.take(&node, "");
    node.call(&["FLUSHALL"]);
    node.call(&["SETRANGE", "import", "7000000", "x"]);
    site.run(&restore(&node, "--yes")).exits(1).says("maxmemory");
    site.run(&restore(&node, "--yes --exact --no-undo")).ok().says("Copied 300 keys");
    let cache = empty(&["maxmemory 6mb", "maxmemory-policy allkeys-lru"]);
    site.run(&restore(&cache, "--yes")).ok().says("EVICT").says("Evicted meanwhile");
}

#[test]
fn the_copy_waits_for_the_replica_and_leaves_no_pieces() {
    let (site, node, primary) = (Site::new(), empty(&[]), empty(&["repl-timeout 600"]));
    let mut replica = empty(&[&format!("replicaof 127.0.0.1 {}", primary.port())]);
    add_noise(&node, 12);
    site.take(&node, "");
    primary.write_replicated("live", "1", 1);
    replica.pause();
    let line = restore(&primary, "--yes --output json");
    for (signal, left) in [(Signal::TERM, 0), (Signal::KILL, 1)] {
        let running = site.start(&line);
        eventually("it waits for the replica", || running.err().contains(&address(&replica)));
        running.process.signal(signal);
        running.wait();
        assert_eq!(
            (temporary_keys(&primary).len(), primary.call(&["EXISTS", "noise"]).text()),
            (left, "0".into())
        );
    }
    assert_ne!(primary.call(&["TTL", &temporary_keys(&primary)[0]]).text(), "-1");

    // The next run deletes that piece, and notices the loss of its own.
    let (abandoned, running) = (temporary_keys(&primary), site.start(&line));
    eventually("it has begun", || temporary_keys(&primary).iter().any(|key| !abandoned.contains(key)));
    assert_eq!(temporary_keys(&primary).len(), 1);
    primary.call(&["FLUSHALL"]);
    replica.resume();
    assert_eq!(running.wait().ok().json()["copied"]["replicas"], 1);
    assert_equal(&replica, &node);
}

#[test]
fn the_copy_continues_after_a_failover() {
    let (site, node) = (Site::new(), filled());
    let mut group =
        Spec { replicas: 2, programs: vec![Program::subject()], quorum: 1, ..Spec::default() }.start();
    add_noise(&node, 12);
    site.take(&node, "");
    group.nodes[0].write_replicated("user:1", "Ada", 2);
    group.nodes[2].pause();
    let (port, program) = (group.sentinels[0].port(), server_of_this_test());
    let running = site.start(&format!(
        "restore {NAME} --into-group {NAME} --at 127.0.0.1:{port} --yes --server {program} --output json"
    ));
    eventually("it has begun the large key", || !temporary_keys(&group.nodes[1]).is_empty());
    group.nodes[0].kill();
    group.nodes[2].resume();
    let report = running.wait().ok().says("Beginning again").json();
    assert_eq!((&report["copied"]["keys"], &report["copied"]["existed"]), (&json!(KEYS), &json!(1)));
    let new = if group.primary_port() == group.nodes[1].port() { 1 } else { 2 };
    assert_equal(&group.nodes[new], &node);
    wait_until_equal(&group.nodes[3 - new], &group.nodes[new]);
}

#[test]
fn a_copy_is_not_confirmed_while_the_replicas_are_unknown() {
    let (site, node) = (Site::new(), filled());
    let head = vec!["user limited on >secret +@all -sentinel|replicas".to_owned()];
    let group =
        Spec { replicas: 0, programs: vec![Program::subject()], quorum: 1, head, ..Spec::default() }.start();
    site.take(&node, "");
    site.write("password", "secret");
    let (port, program) = (group.sentinels[0].port(), server_of_this_test());
    let login = format!("--at 127.0.0.1:{port} --sentinel-user limited --sentinel-pass-file password");
    site.run(&format!("restore {NAME} --into-group {NAME} {login} --yes --server {program}"))
        .exits(1)
        .says("its replicas are unknown");
}
