//! Data files and servers without replication as the source.

use std::fs;

use super::data::{KEYS, assert_equal, content, fill, filled};
use super::site::{NAME, NOTHING, Site, address, files, server, take};
use crate::support::eventually;
use crate::support::node::{newest_redis, newest_valkey, server_of_this_test};

#[test]
fn the_files_of_a_server_are_restored_and_stay_unchanged() {
    let (site, program) = (Site::new(), server_of_this_test());
    fs::create_dir(site.path("old")).unwrap();
    let old = site.serve("old", program, &["appendonly yes", "appendfsync always"]);
    fill(&old);
    old.call(&["BGREWRITEAOF"]);
    eventually("the base is written", || old.info("aof_rewrite_in_progress") == "0");
    old.call(&["RPUSH", "list:3", "after the base"]);
    old.call(&["SAVE"]);
    let sums = || site.shell("find old -type f | sort | xargs sha256sum").ok().out;
    let before = sums();
    for file in ["old/dump.rdb", "old/appendonlydir"] {
        let new = server(program, &[]);
        let restore =
            format!("restore {NAME} --file {file} --server {program} --into-node {} -y", address(&new));
        site.run(&restore).ok().says(&format!("Copied {KEYS} keys"));
        assert_equal(&new, &old);
        assert_eq!([files(&site.path("tmp")), files(&site.path("store"))], [NOTHING; 2]);
        new.call(&["SET", "later", "1"]);
        let undo = site.run(&format!("{restore} --exact --output json")).ok().json()["undo"].take();
        assert_equal(&new, &old);
        assert_eq!(site.names(), [undo.as_str().unwrap()]);
        site.refuses_restore("").says("before a rollback");
        site.run(&format!("backup list {NAME} --max-age 1h")).exits(1);
        fs::remove_dir_all(site.path("store")).unwrap();
    }
    let import = |file: &str| site.run(&format!("backup take {NAME} --server {program} --file {file}"));
    import("old/appendonlydir").ok().says(&format!("{KEYS} keys"));
    site.run(&format!("restore {NAME} --snapshot latest --into new")).ok();
    assert_equal(&site.serve("new", program, &[]), &old);

    site.shell("head -c -9 old/dump.rdb >cut.rdb; tar -czf packed cut.rdb; : >empty").ok();
    import("old").exits(2).says("name either");
    import("old/appendonlydir/appendonly.aof.2.base.rdb").exits(2).says("only a part");
    import("missing").exits(2).says("missing");
    for (file, why) in [("cut.rdb", "no server loads it"), ("packed", "unpack"), ("empty", "is empty")] {
        import(file).exits(1).says(why);
    }
    assert_eq!((sums(), site.names().len()), (before, 1));
}

#[test]
fn no_write_of_an_append_only_file_is_dropped_in_silence() {
    let site = Site::new();
    let encoded = |line: &str| {
        let words: String = line.split(' ').map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
        format!("*{}\r\n{words}", line.split(' ').count())
    };
    let whole = ["SELECT 20", "SET a 1", "SET gone 1 PXAT 1000"].map(encoded).concat();
    let restore = format!("restore {NAME} --file a.aof --into new");
    site.write("a.aof", whole.clone() + &encoded("SET b 1 NEW-OPTION"));
    site.run(&restore).exits(1).says("has refused a command");
    site.write("a.aof", whole + "*3\r\n$3\r\nSET");
    site.run(&restore).exits(1).says("--aof-load-truncated yes");
    let ended = site.run(&format!("{restore} -- --aof-load-truncated yes"));
    ended.ok().says("1 key ").says("left out: 1").says("databases 21");
    site.write("b.aof", encoded("SET b 1"));
    site.write("a.manifest", "file a.aof seq 1 type i\nfile b.aof seq 2 type i\n");
    site.run(&format!("backup take {NAME} --file . -- --aof-load-truncated yes"))
        .exits(1)
        .says("part 1 of 2");
}

#[test]
fn a_server_that_refuses_replication_is_scanned() {
    let (site, hosted, program) = (Site::new(), filled(), server_of_this_test());
    hosted.call(&["EVAL", "for i = 1, 9000 do redis.call('RPUSH', 'queue', string.rep(i, 40)) end", "0"]);
    hosted.call(&["SETRANGE", "long", "9000000", "end"]);
    hosted.call(&["ACL", "SETUSER", "default", "-psync", "-replconf", "-config"]);
    site.run(&take(&hosted)).exits(3).says("--scan");
    site.run(&format!("{} --scan --server {program}", take(&hosted))).ok().says("no single moment");
    site.run(&format!("restore {NAME} --into new")).ok().says("no single moment");
    assert_equal(&site.serve("new", program, &[]), &hosted);

    hosted.call(&[
        "ACL",
        "SETUSER",
        "reader",
        "on",
        ">word",
        "~*",
        "+@read",
        "+info",
        "+select",
        "+function|list",
    ]);
    hosted.call(&["ACL", "SETUSER", "reader", "-dump", "-memory"]);
    let new = server(program, &[]);
    let (from, to) = (address(&hosted), address(&new));
    let servers = format!("--node redis://reader:word@{from} --into-node {to} --server {program}");
    site.run(&format!("restore old --live --scan {servers} --yes")).ok();
    assert_equal(&new, &hosted);

    hosted.call(&["ACL", "SETUSER", "reader", "-function"]);
    new.call(&["ACL", "SETUSER", "default", "-psync"]);
    site.run(&format!("restore old --live --scan {servers} --yes --exact")).ok().says("functions stay");
    assert_equal(&new, &hosted);
}

#[test]
fn a_scan_takes_the_ttl_that_a_key_has_after_its_value_was_read() {
    let (site, program) = (Site::new(), server_of_this_test());
    let (hosted, new) = (server(program, &[]), server(program, &[]));
    hosted.call(&["EVAL", "for i = 1, 200000 do redis.call('HSET', 'large', i, i) end", "0"]);
    hosted.call(&["EXPIRE", "large", "9000"]);
    let servers = format!("--node {} --into-node {} --server {program}", address(&hosted), address(&new));
    let restore = site.start(&format!("restore old --live --scan {servers} --yes"));
    let mut client = hosted.connect().unwrap();
    let mut calls = || {
        let all = client.call(&["INFO", "commandstats"]).text();
        all.lines().find(|line| line.starts_with("cmdstat_hscan")).map(str::to_owned)
    };
    eventually("the value is being read", || calls().is_some());
    hosted.call(&["PERSIST", "large"]);
    let so_far = calls();
    restore.wait().ok();
    // On a busy machine the scan may have ended before the change.
    assert!(new.call(&["TTL", "large"]).text() == "-1" || calls() == so_far);
    assert_eq!(new.call(&["HLEN", "large"]).text(), "200000");
}

#[test]
fn a_library_that_the_target_refuses_changes_nothing() {
    let (old, new) = (server(newest_valkey(), &[]), server(newest_redis(), &[]));
    old.call(&["FUNCTION", "LOAD", "#!lua name=shop\nserver.register_function('answer', function() end)"]);
    fill(&new);
    let before = content(&new);
    let servers =
        format!("--node {} --into-node {} --server {}", address(&old), address(&new), newest_valkey());
    let ended = Site::new().run(&format!("restore old --live {servers} --exact --no-undo --yes"));
    ended.exits(1).says("FUNCTION LOAD of 'shop'");
    assert_eq!(content(&new), before);
}

#[test]
fn a_file_does_not_inherit_the_snapshots_of_an_earlier_release() {
    let site = Site::new();
    site.shell(concat!("cp -r '", env!("CARGO_MANIFEST_DIR"), "/tests/released/backups/format-1' store"))
        .ok();
    site.write("a.aof", "*2\r\n$4\r\nINCR\r\n$1\r\na\r\n");
    let before = site.objects();
    site.run(&format!("backup take {NAME} --file a.aof --keep 1")).exits(2).says("unknown origin");
    site.run("backup take other --file a.aof --keep 1").ok();
    assert_eq!(site.objects(), before);
}
