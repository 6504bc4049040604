//! A backup changes neither its source nor the snapshots of another group.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use super::data::assert_equal;
use super::site::{Ended, NAME, NOTHING, Site, address, server, take};
use crate::support::node::{REDIS, newest_redis, newest_valkey, server_of_this_test};
use crate::support::{Node, eventually};

fn repeat(node: &Node, count: u32, call: &str) {
    let script = format!("for i = 1, {count} do redis.call({call}) end");
    node.call(&["EVAL", &script, "0"]);
}

/// Leaves so many bytes below `maxmemory`.
fn limit(cache: &Node, free: u64) {
    cache.set("maxmemory", &(cache.info("used_memory").parse::<u64>().unwrap() + free).to_string());
}

fn cache(program: &'static str) -> Node {
    let cache = server(program, &["maxmemory-policy allkeys-lru"]);
    repeat(&cache, 2000, "'SET', i, string.rep('x', 1000)");
    cache
}

/// Scans while a client repeats a script.
fn scan_during(site: &Site, node: &Node, script: &str, options: &str) -> Ended {
    let (is_over, mut client) = (AtomicBool::new(false), node.connect().unwrap());
    let line = format!("{} --scan --server {REDIS} {options}", take(node));
    thread::scope(|scope| {
        scope.spawn(|| {
            while !is_over.load(Ordering::Relaxed) {
                client.call(&["EVAL", script, "0"]);
            }
        });
        let ended = site.run(&line);
        is_over.store(true, Ordering::Relaxed);
        ended
    })
}

#[test]
fn a_scan_reads_keys_that_are_larger_than_the_free_memory() {
    let (site, program) = (Site::new(), server_of_this_test());
    let cache = cache(program);
    repeat(&cache, 2000, "'RPUSH', 'list', i");
    repeat(&cache, 200, "'RPUSH', 'list', string.rep('l', 40000) .. i");
    repeat(&cache, 200, "'HSET', 'hash', i, string.rep('h', 40000)");
    repeat(&cache, 200, "'XADD', 'stream', i, 'field', string.rep('s', 40000)");
    cache.call(&["SETRANGE", "string", "7000000", "end"]);
    limit(&cache, 2_000_000);
    let scan = format!("{} --scan --server {program}", take(&cache));
    site.run(&scan).ok();
    assert_eq!(cache.info("evicted_keys"), "0");
    cache.set("maxmemory", "0");
    site.run(&format!("restore {NAME} --into new")).ok();
    assert_equal(&site.serve("new", program, &[]), &cache);

    repeat(&cache, 1, "'RPUSH', 'one', string.rep('o', 4000000)");
    limit(&cache, 2_000_000);
    site.run(&scan).exits(1).says("one element of the key 'one'");
    assert_eq!(cache.info("evicted_keys"), "0");
}

#[test]
fn a_scan_stops_when_its_source_evicts() {
    let (site, cache) = (Site::new(), cache(REDIS));
    limit(&cache, 500_000);
    let write = "redis.call('SET', 'new' .. redis.call('INCR', 'n'), string.rep('x', 5000))";
    repeat(&cache, 200, "'SET', 'more' .. i, string.rep('x', 5000)");
    scan_during(&site, &cache, write, "").exits(1).says("--allow-evictions");
    assert_eq!(site.objects(), NOTHING);
    scan_during(&site, &cache, write, "--allow-evictions").ok().says("may be missing");
}

#[test]
fn a_queue_in_use_is_scanned_without_a_hole_or_not_at_all() {
    let (site, cache) = (Site::new(), cache(REDIS));
    repeat(&cache, 30_000, "'RPUSH', 'queue', string.format('%099d', redis.call('INCR', 'n'))");
    let turn = "redis.call('RPUSH', 'queue', string.format('%099d', redis.call('INCR', 'n'))) redis.call('LPOP', 'queue')";
    scan_during(&site, &cache, turn, "").ok();
    site.run(&format!("restore {NAME} --into new")).ok();
    let check = "local all = redis.call('LRANGE', 'queue', 0, -1) \
                 for i = 2, #all do if all[i] - all[i - 1] ~= 1 then return 0 end end return #all";
    assert_eq!(site.serve("new", REDIS, &[]).call(&["EVAL", check, "0"]).text(), "30000");

    limit(&cache, 2_000_000);
    let ended = scan_during(&site, &cache, turn, "");
    // On a busy machine the client may pause for a whole reading.
    assert!(ended.status == Some(0) || ended.err.contains("keeps changing"), "{ended:?}");
    assert_eq!(cache.info("evicted_keys"), "0");

    cache.set("maxmemory-policy", "noeviction");
    let ended = scan_during(&site, &cache, turn, "");
    assert!(ended.status == Some(0) || ended.err.contains("keeps changing"), "{ended:?}");
    assert!(!cache.call(&["INFO", "errorstats"]).text().contains("OOM"));
    scan_during(&site, &cache, turn, "--allow-evictions").ok();
}

#[test]
fn a_scan_does_not_fill_a_server_without_eviction_but_reads_a_full_one() {
    let site = Site::new();
    let node = server(REDIS, &[]);
    let scan = format!("{} --scan --server {REDIS}", take(&node));
    repeat(&node, 8000, "'RPUSH', 'list', string.rep('l', 1000)");
    limit(&node, 1_000_000);
    scan_during(&site, &node, "redis.call('INCR', 'n')", "").ok();
    assert!(!node.call(&["INFO", "errorstats"]).text().contains("OOM"));

    repeat(&node, 1, "'RPUSH', 'one', string.rep('o', 4000000)");
    limit(&node, 2_000_000);
    site.run(&scan).exits(1).says("would refuse writes").says("the key 'one'");

    node.set("maxmemory", "5mb");
    scan_during(&site, &node, "redis.call('INCR', 'n')", "").ok();
}

#[test]
fn a_very_large_queue_in_use_is_read_at_once_only_on_request() {
    let (site, node) = (Site::new(), server(REDIS, &[]));
    repeat(&node, 400, "'RPUSH', 'queue', string.rep('q', 100000) .. i");
    let turn = "redis.call('LSET', 'queue', 0, redis.call('INCR', 'n'))";
    scan_during(&site, &node, turn, "")
        .exits(1)
        .says("the key 'queue' keeps changing")
        .says("clients waiting");
    scan_during(&site, &node, turn, "--allow-evictions").ok().says("one request reads it");
}

#[test]
fn the_report_of_a_scan_has_what_it_left_out_and_what_it_changed() {
    let (site, node) = (Site::new(), server(REDIS, &[]));
    node.call(&["SET", "key", "value"]);
    let line = format!("{} --scan --server {REDIS} --output json", take(&node));
    let scan = site.run(&line).ok().says("resets their idle times").json()["scans"][0].clone();
    assert!(scan["functions_left_out"].is_null() && scan["has_reset_idle_times"] == true, "{scan}");
    node.call(&["ACL", "SETUSER", "default", "-function"]);
    assert!(site.run(&line).ok().json()["scans"][0]["functions_left_out"].to_string().contains("NOPERM"));
}

#[test]
fn a_scan_of_a_cache_keeps_each_expiry() {
    let (site, cache) = (Site::new(), cache(REDIS));
    let expiries = [("1", "9007199254740993"), ("2", "9000000000001")];
    for (key, expiry) in expiries {
        cache.call(&["PEXPIREAT", key, expiry]);
    }
    // Redis 6.2 lacks this command.
    for (folder, directives) in [("new", ""), ("old", "-- --rename-command PEXPIRETIME other")] {
        site.run(&format!("{} --scan --server {REDIS} {directives}", take(&cache))).ok();
        site.run(&format!("restore {NAME} --into {folder}")).ok();
        let restored = site.serve(folder, REDIS, &[]);
        for (key, expiry) in expiries {
            assert_eq!(restored.call(&["PEXPIRETIME", key]).text(), expiry, "{folder}");
        }
    }
}

#[test]
fn a_scan_and_a_copy_keep_idle_times_and_access_counters() {
    for (program, policy, option, value) in [
        (newest_redis(), "allkeys-lru", "IDLETIME", 90_000),
        (newest_valkey(), "volatile-lfu", "FREQ", 200),
        (REDIS, "volatile-lru", "IDLETIME", 90_000),
    ] {
        let (site, line) = (Site::new(), format!("maxmemory-policy {policy}"));
        let [old, new] = [(); 2].map(|()| server(program, &[&line]));
        old.call(&["SET", "key", "value"]);
        repeat(
            &old,
            1,
            &format!("'RESTORE', 'key', 9000000, redis.call('DUMP', 'key'), 'REPLACE', '{option}', {value}"),
        );
        let is_kept =
            |node: &Node| node.call(&["OBJECT", option, "key"]).text().parse::<u32>().unwrap() > value - 20;
        let servers = format!("--node {} --into-node {} --server {program}", address(&old), address(&new));
        let ended = site.run(&format!("restore old --live --scan {servers} --yes")).ok();
        assert!(is_kept(&new) && new.call(&["TTL", "key"]).text() != "-1", "{program}");
        if program == REDIS {
            ended.says("as an access");
        } else {
            assert!(is_kept(&old), "{program}");
        }
    }
}

#[test]
fn a_scan_waits_for_a_stale_replica() {
    let (site, primary) = (Site::new(), server(REDIS, &[]));
    let replica = server(REDIS, &[&format!("replicaof 127.0.0.1 {}", primary.port())]);
    primary.write_replicated("early", "1", 1);
    replica.call(&["CLIENT", "PAUSE", "600000", "WRITE"]);
    primary.call(&["SET", "late", "1"]);
    let running = site.start(&format!("{} --scan", take(&replica)));
    eventually("it has noticed", || running.err().contains("behind"));
    replica.call(&["CLIENT", "UNPAUSE"]);
    running.wait().ok().says("2 keys");
}

#[test]
fn the_snapshots_and_segments_of_an_earlier_release_stay_until_they_are_claimed() {
    let (site, other) = (Site::new(), server(REDIS, &[]));
    let released = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/backups/format-1-stream/plain");
    site.shell(&format!("mkdir store; cp -r '{released}' store/{NAME}")).ok();
    let segments = || site.shell("find store -path '*/stream/*' | sort").ok().out;
    let (old, before) = (site.names(), segments());
    let prune = format!("backup prune {NAME} --keep 1 --window 1s --origin test");
    site.run(&prune).ok().says("--claim");
    site.run(&format!("{} --keep 1 --origin test", take(&other))).ok().says("--claim");
    site.run(&prune).ok();
    assert_eq!((&site.names()[..old.len()], segments()), (&old[..], before));
    site.refuses_restore("").says("--origin");

    site.run(&format!("{} --claim missing", take(&other))).exits(1).says("'missing'");
    site.run(&format!("{} --claim {}", take(&other), old[0])).ok().hides("--claim");
    assert!(site.listed().iter().all(|one| one["origin"] == "test"));
}

#[test]
fn each_key_of_a_file_with_two_keys_restores() {
    let (site, node) = (Site::new(), server(REDIS, &[]));
    let line = format!(
        "$VEDETTE {} --store store --encrypt-to \"$(echo '# Ada, Bob'; age-keygen -y both)\"",
        take(&node)
    );
    site.shell(&format!("age-keygen -o one; age-keygen -o two; cat one two >both; {line}")).ok();
    for key in ["one", "two"] {
        site.run(&format!("restore {NAME} --identity {key} --into from-{key}")).ok();
    }
}
