//! A restore into servers that run and have data.

use serde_json::{Value, json};

use super::data::{KEYS, assert_equal, fill, filled, wait_until_equal};
use super::site::{NAME, Site, address, server};
use crate::support::node::server_of_this_test;
use crate::support::{Node, Program, Spec, eventually};

fn restore_into(target: &Node) -> String {
    format!("restore {NAME} --into-node {} --server {}", address(target), server_of_this_test())
}

fn copy(site: &Site, target: &Node, options: &str) -> Value {
    site.run(&format!("{} --yes --output json {options}", restore_into(target))).ok().json()["copied"].clone()
}

fn get(node: &Node, key: &str) -> String {
    node.call(&["GET", key]).text()
}

#[test]
fn a_flushed_group_gets_its_data_back_and_keeps_its_roles() {
    let spec = Spec { replicas: 1, programs: vec![Program::subject()], quorum: 1, ..Spec::default() };
    let (site, group, original) = (Site::new(), spec.start_after(|group| fill(&group.nodes[0])), filled());
    let [primary, replica] = &group.nodes[..] else { unreachable!() };
    wait_until_equal(replica, primary);
    let at = format!("--at 127.0.0.1:{}", group.sentinels[0].port());
    let mark = "#!lua name=vedette_mark_0000000000000001_2_3_4\nredis.register_function('vedette_mark', function() end)";
    assert!(!primary.call(&["FUNCTION", "LOAD", mark]).is_error(), "a restore must not bring this mark back");
    site.run(&format!("backup take {NAME} {at}")).ok();
    primary.call(&["FLUSHALL"]);
    primary.call(&["FUNCTION", "FLUSH"]);

    let server = server_of_this_test();
    site.run(&format!("restore {NAME} {at} --into-group {NAME} --yes --server {server}")).ok();
    assert_equal(primary, &original);
    wait_until_equal(replica, primary);
    assert_eq!(group.primary_port(), primary.port());
}

#[test]
fn existing_keys_are_replaced_only_on_request_and_none_is_deleted() {
    let (site, node) = (Site::new(), filled());
    site.take(&node, "");
    node.call(&["MSET", "user:1", "changed", "new", "kept"]);
    node.call(&["DEL", "user:2"]);

    let copied = copy(&site, &node, "");
    assert_eq!((&copied["keys"], &copied["existed"]), (&json!(1), &json!(KEYS - 1)));
    assert_eq!(["user:1", "user:2", "new"].map(|key| get(&node, key)), ["changed", "42", "kept"]);

    assert_eq!(copy(&site, &node, "--replace")["keys"], KEYS);
    assert_eq!(["user:1", "user:2", "new"].map(|key| get(&node, key)), ["Ada", "42", "kept"]);
}

#[test]
fn a_pattern_selects_keys_in_every_database() {
    let (site, target) = (Site::new(), server(server_of_this_test(), &[]));
    site.take(&filled(), "");
    assert_eq!(copy(&site, &target, "--keys 'user:*'")["keys"], 4);
    let counts = ["db0", "db3", "db15"].map(|name| target.info(name).split(',').next().unwrap().to_owned());
    assert_eq!(counts, ["keys=2", "keys=1", "keys=1"]);
    assert!(target.call(&["FUNCTION", "LIST"]).items().is_empty());
}

#[test]
fn a_key_that_has_expired_since_is_counted_and_not_restored() {
    let (site, node) = (Site::new(), server(server_of_this_test(), &[]));
    // A primary writes an expired key into its snapshot as long as it hasn't noticed the expiry.
    node.call(&["DEBUG", "SET-ACTIVE-EXPIRE", "0"]);
    node.call(&["SET", "short", "1", "PX", "1"]);
    node.call(&["SET", "lasting", "1"]);
    site.take(&node, "");
    let target = server(server_of_this_test(), &[]);
    let copied = copy(&site, &target, "");
    assert_eq!((&copied["keys"], &copied["expired"]), (&json!(1), &json!(1)));
    assert_eq!(target.call(&["KEYS", "*"]).texts(), ["lasting"]);
    site.run(&format!("{} --yes --db 0", restore_into(&target)))
        .ok()
        .says("unknown for this selection, at most 1");
}

#[test]
fn nothing_is_copied_without_consent() {
    let (site, node, target) = (Site::new(), filled(), server(server_of_this_test(), &[]));
    site.take(&node, "");
    let line = restore_into(&target);
    let refused = site.run(&line).says("--yes");
    assert_ne!(refused.status, Some(0));
    let answer =
        |text| site.shell(&format!("echo {text} | script -qec '$VEDETTE {line} {}' /dev/null", site.store));
    answer("n").exits(1).says("[y/N]");
    assert_eq!(target.info("db0"), "");
    answer("y").ok().says("[y/N]").says(&address(&target));
    assert_equal(&target, &node);
}

#[test]
fn a_target_that_cannot_take_the_keys_is_named_with_the_cause() {
    let (site, node, program) = (Site::new(), filled(), server_of_this_test());
    site.take(&node, "");
    let fails =
        |target: &Node| site.run(&format!("{} --yes", restore_into(target))).exits(1).says(&address(target));

    let few = server(program, &["databases 4"]);
    fails(&few).says("database");
    assert_eq!(few.info("db0"), "");
    fails(&server(program, &["maxmemory 1"])).says("maxmemory");
    let empty = server(program, &[]);
    let replica =
        server(program, &[&format!("replicaof 127.0.0.1 {}", empty.port()), "replica-read-only no"]);
    eventually("the link is up", || replica.follows(empty.port()));
    fails(&replica).says("replica");
    assert_eq!(replica.info("db0"), "");
}

#[test]
fn a_key_with_few_large_fields_does_not_evict_live_keys() {
    let (site, program) = (Site::new(), server_of_this_test());
    let (node, target) =
        (server(program, &[]), server(program, &["maxmemory 12mb", "maxmemory-policy allkeys-lru"]));
    let fields =
        "for i = 1, 2000 do redis.call('HSET', 'uneven', i, i % 1000 == 0 and string.rep('x', 8e6) or i) end";
    node.call(&["EVAL", fields, "0"]);
    target.call(&["SET", "live", "1"]);
    site.take(&node, "");
    site.run(&format!("{} --yes", restore_into(&target))).exits(1).says("maxmemory");
    assert_eq!(target.call(&["KEYS", "*"]).texts(), ["live"]);
}

#[test]
fn a_server_that_would_not_read_the_restored_files_is_refused() {
    let (site, node) = (Site::new(), filled());
    site.take(&node, "");
    site.refuses_restore(&format!("--server {} -- --dbfilename other.rdb", server_of_this_test()))
        .says("dump.rdb");
}

#[test]
fn the_folder_of_a_running_server_is_refused() {
    let (site, node) = (Site::new(), filled());
    site.take(&node, "");
    std::fs::create_dir(site.path("refused")).unwrap();
    let _running = site.serve("refused", "redis-server", &[]);
    site.run(&format!("restore {NAME} --into refused")).exits(1).says("stop it first");
    assert!(!site.path("refused/dump.rdb").exists());
}

#[test]
fn only_a_string_must_be_below_the_limit_of_the_primary() {
    let (site, program) = (Site::new(), server_of_this_test());
    let (node, target) = (server(program, &[]), server(program, &["proto-max-bulk-len 1mb"]));
    node.call(&["EVAL", "for i = 1, 80000 do redis.call('SADD', 'large', redis.sha1hex(i)) end", "0"]);
    site.take(&node, "");
    copy(&site, &target, "");
    assert_equal(&target, &node);
    node.call(&["SETRANGE", "long", "2000000", "x"]);
    site.take(&node, "");
    site.run(&format!("{} --yes", restore_into(&target))).exits(1).says("'long'").says("proto-max-bulk-len");
}
