//! A restore into a running server foresees its refusals, accounts for each key, and says at each end what is left.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::Config;
use rustix::process::Signal;
use serde_json::{Value, json};

use super::fault_proxy::{Fault, Proxy};
use super::site::{NAME, Site, address, server};
use crate::support::node::{REDIS, newest_valkey, redis_8_8};
use crate::support::{Node, Program, Sentinel, Spec, eventually};

/// The digest of each key, by its database and name.
type Content = BTreeMap<(u8, String), String>;

fn content(node: &Node) -> Content {
    let (mut client, mut found) = (node.connect().unwrap(), Content::new());
    for database in [0, 3] {
        client.call(&["SELECT", &database.to_string()]);
        for key in client.call(&["KEYS", "*"]).texts() {
            let digest = client.call(&["DEBUG", "DIGEST-VALUE", &key]).texts().concat();
            found.insert((database, key), digest);
        }
    }
    found
}

/// A database, the start of a name, a command that writes a value, and whether backup and target have the key.
type Key = (u8, &'static str, &'static str, (bool, bool));

fn write(node: &Node, keys: impl Iterator<Item = (usize, Key)>, text: &str) {
    let mut client = node.connect().unwrap();
    for (number, (database, start, command, _)) in keys {
        let (name, long) = (format!("{start}{number}"), text.repeat(400_000));
        let words = command.split(' ').map(|word| match word {
            "KEY" => &name,
            "TEXT" => text,
            "LONG" => &long,
            other => other,
        });
        client.call(&["SELECT", &database.to_string()]);
        assert!(!client.call(&Vec::from_iter(words)).is_error());
    }
}

const EXPIRED: &str = "SET KEY TEXT PX 1";
const WRITES: [&str; 7] = [
    "SET KEY TEXT",
    EXPIRED,
    "SET KEY TEXT PXAT 7258118400000",
    "HSET KEY f TEXT",
    "ZADD KEY 1 TEXT",
    "XADD KEY 1-1 f TEXT",
    "RPUSH KEY LONG TEXT",
];
const SELECTIONS: [&str; 4] = ["", "--db 3", "--keys 'a*'", "--exclude 'lock *'"];

/// The reason for which a selection leaves a key out.
fn omission(selection: &str, (database, name): &(u8, String)) -> Option<&'static str> {
    match selection.split(' ').next() {
        Some("--db") if *database != 3 => Some("other_database"),
        Some("--keys") if !name.starts_with('a') => Some("not_selected"),
        Some("--exclude") if name.starts_with("lock ") => Some("excluded"),
        _ => None,
    }
}

/// The content after a restore, and the numbers of its summary.
fn model([backup, before]: [&Content; 2], expired: usize, mode: &str, selection: &str) -> (Content, Value) {
    let (mut after, mut reasons, mut written) = (before.clone(), BTreeMap::new(), 0);
    after.retain(|key, _| mode != "--exact" || omission(selection, key).is_some());
    for (key, digest) in backup {
        let exists = (mode == "--undo" && before.contains_key(key)).then_some("exists");
        if let Some(reason) = omission(selection, key).or(exists) {
            *reasons.entry(reason).or_insert(0) += 1;
        } else {
            written += 1;
            after.insert(key.clone(), digest.clone());
        }
    }
    reasons.extend((expired > 0).then_some(("expired_before", expired)));
    let (read, skipped) = (backup.len() + expired, backup.len() - written);
    let summary = json!({"read": read, "written": written, "expired": expired, "skipped": skipped, "dropped": 0, "unknown": 0, "reasons": reasons});
    (after, summary)
}

/// The line after `title`.
fn printed<'a>(text: &'a str, title: &str) -> Option<&'a str> {
    text.lines().skip_while(|line| !line.contains(title)).nth(1).map(str::trim)
}

/// The servers of one case.
#[derive(Clone, Copy, Debug)]
struct Layout {
    source: &'static str,
    target: &'static str,
    /// The target has a replica and a daemon.
    is_group: bool,
}

impl Layout {
    /// The cases take turns, so that four of them cover all layouts.
    fn next() -> Self {
        static CASE: AtomicUsize = AtomicUsize::new(0);
        let valkey = newest_valkey();
        let all =
            [(REDIS, REDIS, true), (valkey, REDIS, false), (REDIS, valkey, false), (REDIS, REDIS, false)];
        let (source, target, is_group) = all[CASE.fetch_add(1, Ordering::Relaxed) % all.len()];
        Self { source, target, is_group }
    }

    /// Returns the options that name the target, and the other processes of its group. They all use the proxy.
    fn complete(self, proxy: &Proxy) -> (String, Option<(Sentinel, Node)>) {
        if !self.is_group {
            return (format!("--into-node 127.0.0.1:{}", proxy.0), None);
        }
        let replica = server(self.target, &[&format!("replicaof 127.0.0.1 {}", proxy.0)]);
        eventually("the replica's link is up", || replica.follows(proxy.0));
        let spec = Spec { quorum: 1, down_after: Duration::from_secs(600), ..Spec::default() };
        let daemon = Sentinel::start(&spec.sentinel(&Program::subject(), proxy.0));
        eventually("the daemon knows the replica", || {
            daemon.call(&["SENTINEL", "REPLICAS", NAME]).items().len() == 1
        });
        (format!("--into-group {NAME} --at 127.0.0.1:{}", daemon.port()), Some((daemon, replica)))
    }
}

fn check(
    keys: &[Key],
    (mode, selection): (&str, &str),
    is_limited: bool,
    fault: (usize, Fault),
    finishes: bool,
) {
    let layout = Layout::next();
    println!("{layout:?}");
    let (mut site, source, target) = (Site::new(), server(layout.source, &[]), server(layout.target, &[]));
    // The undo of a restore into a newer server looks for that program on the PATH.
    let folder = Path::new(newest_valkey()).parent().unwrap().display();
    site.variables.push(("PATH", format!("{}:{folder}", std::env::var("PATH").unwrap())));
    // Each selection needs a key.
    let keys = [keys, &[(3, "a", WRITES[0], (true, false))]].concat();
    let keys = || keys.iter().copied().enumerate();
    source.call(&["DEBUG", "SET-ACTIVE-EXPIRE", "0"]);
    write(&source, keys().filter(|(_, key)| key.3.0), "old");
    write(&target, keys().filter(|(_, key)| key.3.1 && key.2 != EXPIRED), "new");
    target.set("client-query-buffer-limit", if is_limited { "1mb" } else { "1gb" });
    site.take(&source, "");
    let expired = keys().filter(|(_, key)| key.3.0 && key.2 == EXPIRED).count();
    let (before, proxy) = (content(&target), Proxy::to(&target));
    let (after, summary) = model([&content(&source), &before], expired, mode, selection);
    let (into, group) = layout.complete(&proxy);
    let line = format!("restore {NAME} {into} --server {} {mode} {selection}", layout.source);

    let trial = site.run(&format!("{line} --dry-run --output json"));
    assert_eq!(content(&target), before);
    let is_written = |key: &(u8, String)| after.contains_key(key) && after.get(key) != before.get(key);
    let long = keys().filter(|(_, key)| is_limited && key.2.contains("LONG"));
    let long = long.map(|(number, key)| (key.0, format!("{}{number}", key.1))).filter(is_written);
    if let long @ [_, ..] = &Vec::from_iter(long)[..] {
        let error = trial.exits(1).json()["error"].to_string();
        assert!(long.iter().any(|(_, name)| error.contains(&format!("'{name}'"))), "{error}");
        return;
    }
    assert_eq!(trial.ok().json()["plan"]["summary"], summary);

    let compared = proxy.seen();
    let line = format!("{line} --yes --output json");
    let ended = proxy.run((&site, &target), &line, "", (compared + fault.0, fault.1));
    println!("{ended:#?}");
    let (mut finish, mut undo) = (printed(&ended.err, "finish it with"), printed(&ended.err, "To undo it"));
    let report = ended.status.map(|_| ended.json());
    if let Some(report) = &report {
        let (end, numbers) = (&report["target"], &report["summary"]);
        (finish, undo) = (end["finish_command"].as_str(), end["undo_command"].as_str());
        match end["state"].as_str().unwrap() {
            "restored" => {
                assert_eq!((numbers, &content(&target)), (&summary, &after));
                group.iter().for_each(|(_, replica)| assert_eq!(content(replica), after));
            }
            "unconfirmed" => assert_eq!(content(&target), after),
            "unchanged" => assert_eq!(content(&target), before),
            _ => assert!(numbers["written"].as_u64() <= summary["written"].as_u64()),
        }
        assert_eq!(ended.status == Some(0), end["state"] == "restored");
        assert!(ended.status == Some(0) || fault.1 != Fault::BrokenConnection);
        assert!(finish.is_some() || end["state"] == "restored" || end["state"] == "unchanged");
    }
    // A newer backup must not change what the commands restore.
    site.take(&target, "");
    if let Some(command) = finish.filter(|_| finishes) {
        site.shell(command).ok();
        assert_eq!(content(&target), after);
    }
    if let Some(command) = undo {
        // The earlier data may not pass the limit either.
        target.set("client-query-buffer-limit", "1gb");
        assert_eq!(command.contains("--yes"), mode == "--exact");
        site.shell(&format!("{} --yes", command.replace(" --yes", ""))).ok();
    }
    assert_eq!(content(&target), before);
}

fn cases() -> Config {
    let cases = std::env::var("VEDETTE_RESTORE_CASES").map_or(5, |cases| cases.parse().unwrap());
    Config { cases, max_shrink_iters: 0, failure_persistence: None, ..Config::default() }
}

proptest! {
    #![proptest_config(cases())]

    #[test]
    fn the_summary_is_true_and_the_printed_commands_finish_and_undo(
        keys in prop::collection::vec(
            (select(&[0, 3][..]), select(&["a", "b'", "lock "][..]), select(&WRITES[..]), any::<(bool, bool)>()),
            0..24,
        ),
        options in (select(&["--undo", "--replace --undo", "--exact"][..]), select(&SELECTIONS[..])),
        is_limited in prop::bool::weighted(0.25),
        after in 0..70_usize,
        fault in select(vec![
            Fault::Signal(Signal::INT),
            Fault::Signal(Signal::TERM),
            Fault::Signal(Signal::KILL),
            Fault::BrokenConnection,
            Fault::RefusedWrites,
        ]),
        finishes: bool,
    ) {
        check(&keys, options, is_limited, (after, fault), finishes);
    }
}

/// SIGHUP, unless the tests run under `nohup`: then the restore inherits that it is ignored.
fn hangup() -> Signal {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:")).unwrap();
    if u64::from_str_radix(ignored.trim(), 16).unwrap() & 1 == 0 { Signal::HUP } else { Signal::TERM }
}

#[test]
fn a_key_that_is_deleted_to_make_room_is_completed_or_named() {
    let (site, node) = (Site::new(), server(REDIS, &["maxmemory 12mb", "repl-backlog-size 16kb"]));
    node.call(&[
        "EVAL",
        "for i = 1, 600 do redis.call('RPUSH', 'large', i .. string.rep('x', 1e4)) end",
        "0",
    ]);
    node.call(&["ACL", "SETUSER", "ada", "on", ">hidden", "~*", "+@all"]);
    site.take(&node, "");
    let (whole, proxy) = (content(&node), Proxy::to(&node));
    let line = format!(
        "restore {NAME} --into-node redis://ada:hidden@127.0.0.1:{} --server {REDIS} --replace -y",
        proxy.0
    );
    let run = |fault| proxy.run((&site, &node), &line, "RPUSH", (2, fault)).hides("hidden");
    run(Fault::Signal(hangup())).says("Completing the key 'large'");
    assert_eq!(content(&node), whole);
    for (fault, words) in [
        (Fault::Signal(Signal::KILL), "Deleting 'large' in database 0"),
        (Fault::RefusedWrites, "not confirmed: 'large' in database 0"),
    ] {
        let ended = run(fault).says(words);
        assert_eq!(node.call(&["EXISTS", "large"]).text(), "0");
        let finish = printed(&ended.err, "finish it with").unwrap();
        site.shell(&format!("INTO_NODE_PASSWORD=hidden; {finish}")).ok();
        assert_eq!(content(&node), whole);
    }
}

#[test]
fn a_dry_run_names_all_that_the_target_would_refuse() {
    let (site, source) = (Site::new(), server(newest_valkey(), &[]));
    let target = server(redis_8_8(), &["client-query-buffer-limit 1mb"]);
    let library = |name: &str, api: &str| {
        format!("#!lua name={name}\n{api}.register_function('{name}_f', function() end) return")
    };
    let long = "x".repeat(1_200_000);
    for words in [
        &["FUNCTION", "LOAD", &library("billing", "server")][..],
        &["FUNCTION", "LOAD", &library("portable", "redis")],
        &["HSETEX", "licence", "EXAT", "253402300799", "FIELDS", "1", "a", "1"],
        &["HSETEX", "fine", "EX", "9000", "FIELDS", "1", "a", "1"],
        &["HSET", "long:hash", "a", &long],
        &["SADD", "long:set", &long],
        &["ZADD", "long:sorted", "1", &long],
        &["XADD", "long:stream", "*", "a", &long],
    ] {
        assert!(!source.call(words).is_error());
    }
    site.take(&source, "");
    let line = format!("restore {NAME} --into-node {} --server {}", address(&target), newest_valkey());
    let refused = site.run(&format!("{line} --dry-run")).exits(1).hides("'fine'").hides("portable");
    let names = ["billing", "licence", "long:hash", "long:set", "long:sorted", "long:stream"];
    names.iter().fold(refused, |refused, name| refused.says(&format!("'{name}'")));
    assert!(target.call(&["FUNCTION", "LIST"]).items().is_empty() && content(&target).is_empty());
    site.run(&format!("{line} --yes --keys '*' --exclude 'l*'")).ok().says("Skipped: 5 (5 in --exclude)");
}

#[test]
fn what_a_restore_passes_over_is_named() {
    let (site, node) = (Site::new(), server(REDIS, &[]));
    let library =
        |rate| format!("#!lua name=billing\nredis.register_function('rate', function() return {rate} end)");
    node.call(&["FUNCTION", "LOAD", &library(19)]);
    node.call(&["MSET", "key:1", "1", "other", "1"]);
    site.take(&node, "");
    node.call(&["FUNCTION", "LOAD", "REPLACE", &library(7)]);
    node.call(&["SET", "lock:1", "1"]);
    let run = |options| {
        site.run(&format!("restore {NAME} --into-node {} --server {REDIS} -y {options}", address(&node)))
    };
    run("").ok().says("keep it unless you add --replace: billing");
    run("--literal-key key:1 --literal-key order:77").ok().says("options: --literal-key 'order:77'.");
    run("--exact --exclude 'lock:*,job:*'").exits(1).says("doesn't protect 'lock:1'");
    node.call(&["ACL", "SETUSER", "few", "on", "nopass", "+@all", "%R~*", "~key:*"]);
    run("--replace --node-user few --dry-run").exits(1).says("no right to write them: 'other';");
    for right in ["-psync", "-replconf"] {
        node.call(&["ACL", "SETUSER", "few", "resetkeys", "~*", "+@all", right]);
        run("--exact --node-user few --dry-run")
            .exits(1)
            .says(&format!("'{}'", &right[1..]))
            .says("--no-undo");
    }
    run("--exact --exclude 'lock:*' --exclude 'job:*'").ok().says("rollback: --exclude 'job:*'.");
    assert_eq!(node.call(&["EXISTS", "lock:1"]).text(), "1");
    assert_eq!(Vec::from_iter(site.listed().iter().map(|one| one["is_undo"] == true)), [false, true]);
    site.run("backup list").ok().says("; UNDO");
}

#[test]
fn a_cache_says_what_it_has_evicted_and_how_that_comes_back() {
    let (site, source) = (Site::new(), server(REDIS, &[]));
    let cache = server(REDIS, &["maxmemory 7mb", "maxmemory-policy allkeys-lru", "repl-backlog-size 16kb"]);
    source.call(&["DEBUG", "POPULATE", "5000", "key", "1000"]);
    cache.call(&["DEBUG", "POPULATE", "3000", "keep", "1000"]);
    site.take(&source, "");
    let line = format!("restore {NAME} --into-node {} --server {REDIS} -y", address(&cache));
    let exact = format!("{line} --exact --exclude 'keep:*'");
    site.run(&format!("{exact} --dry-run")).ok().says("also those that are not selected");
    let report = site.run(&format!("{exact} --output json")).ok().says("keys are MISSING").json();
    assert_eq!(report["target"]["state"], "evicted");
    site.run(&line).ok().says("keys are MISSING");
    cache.set("maxmemory", "0");
    for command in ["finish_command", "excluded_command"] {
        site.shell(report["target"][command].as_str().unwrap()).ok();
    }
    assert_eq!(cache.call(&["DBSIZE"]).text(), "8000");

    // A run that fails counts them, too.
    cache.call(&["FLUSHALL"]);
    cache.set("maxmemory", "3mb");
    cache.call(&["CONFIG", "RESETSTAT"]);
    let proxy = Proxy::to(&cache);
    let through =
        format!("restore {NAME} --into-node 127.0.0.1:{} --server {REDIS} -y --output json", proxy.0);
    // Each page of 500 keys is compared twice: before the copy, and in it.
    let ended = proxy.run((&site, &cache), &through, "EXISTS", (17, Fault::RefusedWrites));
    let report = ended.exits(1).says("keys are MISSING").json();
    assert_eq!(report["target"]["state"], "partial");
    assert_eq!(report["copied"]["evicted"].to_string(), cache.info("evicted_keys"));

    // The server itself needs more than this.
    cache.call(&["FLUSHALL"]);
    cache.set("maxmemory", "500kb");
    site.run(&format!("{line} --dry-run")).exits(1).says("can't evict enough");
    site.run(&line).exits(1).says("the target is unchanged");
}

#[test]
fn the_summary_has_what_an_import_left_out_and_a_pipe_is_named() {
    let (site, node) = (Site::new(), server(REDIS, &[]));
    let set = |key| format!("*3\r\n$3\r\nSET\r\n$1\r\n{key}\r\n$1\r\n1\r\n");
    let expire = "*3\r\n$9\r\nPEXPIREAT\r\n$1\r\ne\r\n$1\r\n5\r\n";
    site.write("z.aof", format!("{}{}{expire}\0\0\0{}{}", set("a"), set("e"), set("b"), set("a")));
    let line = format!("restore {NAME} --into-node {} --server {REDIS} -y --drop-damaged", address(&node));
    let ended = site.run(&format!("{line} --file z.aof --undo")).ok().hides("only once");
    ended.says("Keys read: 3. Written: 1. Expired: 1").says("Dropped: 1").says("DISCARDS later writes");
    let folder = format!("restore {NAME} --file z.aof --drop-damaged --into");
    site.run(&format!("{folder} one")).ok().says("Keys read: 3. Written: 1.").says("before the damage: 1.");
    let report = site.run(&format!("{folder} two --output json")).ok().json();
    assert_eq!(report["summary"]["reasons"], json!({"expired_before": 1, "damaged": 1}));
    site.shell(&format!("$VEDETTE {line} --file <(cat z.aof)")).ok().says("give it the same input again");
}
