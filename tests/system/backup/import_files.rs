//! Each byte of the files in `--file` is loaded, refused, or named as dropped.

use std::fs;

use super::cluster::content;
use super::site::{NAME, NOTHING, Site, address, files, server};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::external::has_conda;
use crate::support::node::{NodeSpec, newest_valkey, redis_8_8, server_of_this_test};

const LIBRARY: &str = "#!lua name=shop\nredis.register_function('answer', function() return 42 end)";

#[test]
fn all_dumps_of_all_files_arrive_or_none() {
    let (site, program) = (Site::new(), server_of_this_test());
    for (shard, line) in ["rdbchecksum yes", "rdbchecksum no", "rdbchecksum yes"].into_iter().enumerate() {
        let folder = shard.to_string();
        fs::create_dir(site.path(&folder)).unwrap();
        let old = site.serve(&folder, program, &[line]);
        old.call(&["EVAL", "for i = 1, 700 do redis.call('SET', ARGV[1] .. ':' .. i, i) end", "0", &folder]);
        old.call(&["MOVE", &format!("{shard}:1"), "3"]);
        if shard > 0 {
            old.call(&["FUNCTION", "LOAD", LIBRARY]);
        }
        old.call(&["SAVE"]);
    }
    site.shell(
        "cat [012]/dump.rdb >all; gzip -c [012]/dump.rdb >all.gz; zstd -q 1/dump.rdb -o 1.zst
         head -c -20 all >cut; head -c -4 all.gz >cut.gz; (cat 0/dump.rdb; echo more) >longer",
    )
    .ok();
    let new = server(program, &[]);
    let restore = |files: &str| {
        let target = format!("--into-node {} --server {program}", address(&new));
        site.run(&format!("restore {NAME} {target} -y --output json --file {files}"))
    };
    restore("cut").exits(1).says("dump 3 of 3");
    restore("cut.gz").exits(1).says("cut off");
    restore("longer").exits(1).says("DROPS 5 bytes");
    restore("all --file 1.zst").exits(1).says("the key '1:").says("also in an earlier dump");
    assert_eq!(new.call(&["DBSIZE"]).text(), "0");
    for files in ["all", "all.gz", "1.zst --file 0 --file 2/dump.rdb"] {
        let report = restore(files).ok().says("Read 2,100 keys in 3 dumps").json();
        assert_eq!(report["imported"]["keys_written"], 2100);
        assert_eq!(
            [new.call(&["DBSIZE"]).text(), new.call(&["FCALL", "answer", "0"]).text()],
            ["2097", "42"]
        );
        new.call(&["FLUSHALL"]);
    }
    assert_eq!(files(&site.path("tmp")), NOTHING);
}

#[test]
fn damage_in_the_middle_does_not_pass_for_a_crash() {
    let site = Site::new();
    let write = |key: u32| {
        format!("*3\r\n$3\r\nSET\r\n$3\r\n{key}\r\n${}\r\nv\r\n", if key == 200 { 99999 } else { 1 })
    };
    site.write("a.aof", (100..1000).map(write).collect::<String>());
    let (take, loss) =
        (format!("backup take {NAME} --file a.aof"), "at least 800 writes to 800 keys ('200', ");
    for options in ["", "-- --aof-load-truncated yes"] {
        site.run(&format!("{take} {options}")).exits(1).says("--drop-damaged").says(loss);
    }
    let report = site.run(&format!("{take} --drop-damaged --output json")).ok().says(loss).json();
    assert_eq!(report["imported"]["keys_written"], 100);
    assert_eq!(report["imported"]["dropped"][0]["bytes"], 800 * 29 + 4);
}

#[test]
fn the_append_only_files_of_a_cluster_load_after_slots_have_moved() {
    for program in [newest_valkey()].into_iter().chain(has_conda().then(redis_8_8)) {
        let lines = ["appendonly yes", "appendfsync always"].map(str::to_owned).into();
        let (site, cluster) =
            (Site::new(), Cluster::start(&NodeSpec { program, lines, ..NodeSpec::default() }, 2, 1));
        for number in 0..20 {
            for key in [format!("k{number}"), format!("a{{{number}}}}}"), format!("{{}}{{é{number}}}")] {
                cluster.call(&["RPUSH", &key, "1"]);
            }
        }
        let before = cluster.ok(0, &["DBSIZE"]).text();
        if program == newest_valkey() {
            cluster.ok(0, &["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "0", "4000", "NODE", &cluster.id(1)]);
            cluster.ok(1, &["CLUSTER", "FLUSHSLOT", &cluster.ok(1, &["CLUSTER", "KEYSLOT", "k0"]).text()]);
        } else {
            cluster.ok(1, &["CLUSTER", "MIGRATION", "IMPORT", "0", "4000"]);
        }
        eventually("the slots have moved", || cluster.ok(0, &["DBSIZE"]).text() != before);
        cluster.wait();
        let folders = [0, 1].map(|node| cluster.ok(node, &["CONFIG", "GET", "dir"]).texts().remove(1));
        let files = folders.map(|folder| format!("--file {folder}/appendonlydir")).join(" ");
        site.run(&format!("restore {NAME} {files} --into new --server {program}")).ok();
        assert_eq!(content(&[site.serve("new", program, &[])]), content(&cluster.nodes));
    }
}

#[test]
fn a_hash_field_outlasts_an_expiry_that_was_removed_or_extended() {
    // All times but the last have passed.
    let lines = [
        "HSET h kept 1 extended 1 gone 1",
        "HPEXPIREAT h 5000 FIELDS 3 kept extended gone",
        "HSETEX only PXAT 5000 FIELDS 1 kept 1",
        "MULTI",
        "hpersist h fields 1 kept",
        "HPERSIST only FIELDS 1 kept",
        "EXEC",
        "HPEXPIREAT h 7258118400000 FIELDS 1 extended",
    ];
    let encoded = |line: &str| {
        let words = String::from_iter(line.split(' ').map(|word| format!("${}\r\n{word}\r\n", word.len())));
        format!("*{}\r\n{words}", line.split(' ').count())
    };
    for program in [newest_valkey()].into_iter().chain(has_conda().then(redis_8_8)) {
        let site = Site::new();
        site.write("a.aof", lines.map(encoded).concat());
        site.run(&format!("restore {NAME} --file a.aof --into new --server {program}")).ok();
        let new = site.serve("new", program, &[]);
        let times = new.call(&["HPEXPIRETIME", "h", "FIELDS", "2", "kept", "extended"]).texts();
        assert_eq!(times, ["-1", "7258118400000"], "{program}");
        let exists =
            [["h", "gone"], ["only", "kept"]].map(|[key, field]| new.call(&["HEXISTS", key, field]).text());
        assert_eq!(exists, ["0", "1"], "{program}");
    }
}

/// No released server reads this format, so a script stands for one: it loads the plain dump if it gets the packed one.
#[test]
fn a_dump_in_the_lz4_envelope_of_valkey_reaches_the_server_whole() {
    let (site, program) = (Site::new(), newest_valkey());
    site.shell("mkdir old").ok();
    let old = site.serve("old", program, &[]);
    old.call(&["DEBUG", "POPULATE", "20000"]);
    old.call(&["SAVE"]);
    let packed = site.path("packed").display().to_string();
    let plain = site.path("old/dump.rdb").display().to_string();
    site.write(
        "newer",
        format!(
            "#!/bin/sh\ncmp -s /dev/stdin {packed} && exec {program} \"$@\" <{plain}\nexec {program} \"$@\"\n"
        ),
    );
    let bytes = fs::read(&plain).unwrap();
    // One frame without checksums, whose blocks are stored as they are.
    let mut file = b"VCS\x01\x01\0\x01\x04\x22\x4d\x18\x60\x40\x82".to_vec();
    for block in bytes.chunks(64 << 10) {
        file.extend((u32::try_from(block.len()).unwrap() | (1 << 31)).to_le_bytes().iter().chain(block));
    }
    site.write("packed", [&file[..], &[0; 4]].concat());
    site.write("cut", file);
    site.shell("chmod +x newer; cat packed packed >twice").ok();
    let take =
        |file: &str, server: &str| site.run(&format!("backup take {NAME} --file {file} --server {server}"));
    take("packed", "./newer").ok().says("Read 20,000 keys in 1 dump");
    take("twice", "./newer").exits(1).says("also in an earlier dump");
    take("cut", "./newer").exits(1).says("cut off");
    take("packed", program).exits(1).says("--server names another program");
}

#[test]
fn a_file_that_the_manifest_lacks_is_named_and_unusual_paths_work() {
    let site = Site::new();
    site.shell("mkdir a:b@c 10.0.0.3").ok();
    site.write("a:b@c/a.manifest", "file old.aof seq 1 type h\nfile one.aof seq 2 type i\n");
    for name in ["old", "one", "two"] {
        site.write(&format!("a:b@c/{name}.aof"), format!("*3\r\n$3\r\nSET\r\n$3\r\n{name}\r\n$1\r\nv\r\n"));
    }
    site.run(&format!("backup take {NAME} --file a:b@c")).ok().says("left out: 'two.aof'.");
    for folder in ["data.io", "10.0.0.3/data"] {
        site.run(&format!("restore {NAME} --into {folder}")).ok();
    }
}

#[test]
fn an_address_is_no_folder_and_no_password_is_printed() {
    let (site, url) = (Site::new(), "redis://ada:hidden@127.0.0.1:1");
    site.run(&format!("restore {NAME} --into 127.0.0.1:6379")).exits(2).says("--into-node");
    for line in [
        "restore g --into URL",
        "restore g --into=URL",
        "restore g --into new URL",
        "restore URL --into new",
        "restore g --into-group URL -y",
        "restore g --into new --file URL",
        "restore g --into new --store URL",
        "restore g --into new --report-file URL",
        "restore g --into new --server URL",
        "restore g --into new --snapshot URL",
        "restore g --into new --file ada:hidden@127.0.0.1",
        "restore g --into new --file ada:hidden@localhost",
        "restore g --into new --identity ada:hidden@db",
        "backup verify g --snapshot URL",
        "backup take g --node 127.0.0.1:1 --claim URL",
        "backup take URL",
        "backup take g --as URL",
        "backup follow g --admin URL",
        "backup list URL",
    ] {
        site.run(&format!("{} --output json", line.replace("URL", url))).exits(2).hides("hidden");
    }
    for line in ["promote g URL", "detach g URL", "switchover g --to URL", "status URL"] {
        site.shell(&format!("! $VEDETTE {} --at 127.0.0.1:1", line.replace("URL", url))).ok().hides("hidden");
    }
    assert!(!site.path("redis:").exists() && !site.path("127.0.0.1:6379").exists());
}
