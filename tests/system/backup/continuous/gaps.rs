//! What the store lacks is refused, and what retention leaves can be restored.

use std::fs;

use super::super::site::{NAME, Site, files};
use super::{at_position, at_time, node_option, rfc_3339, send, source};
use crate::support::churn::Point;
use crate::support::eventually;
use crate::support::node::server_of_this_test;

/// The times in a message.
fn times(text: &str) -> Vec<u64> {
    let words = text.split_whitespace().map(|word| word.trim_matches(|sign: char| !sign.is_alphanumeric()));
    let times = words.filter_map(|word| word.parse::<jiff::Timestamp>().ok());
    times.map(|time| time.as_millisecond().try_into().unwrap()).collect()
}

#[test]
fn a_time_in_a_gap_is_refused_with_the_nearest_times() {
    let program = server_of_this_test();
    let (site, node) = (Site::new(), source(program));
    let follower = site.follow(&node_option(&node));
    send(&node, "SET before 1");
    let before = site.stored_point(&node);
    follower.stop();

    node.set("repl-backlog-size", "16kb");
    send(&node, "SET inside 1");
    let inside = Point::of(&node);
    let offset: u64 = node.info("master_repl_offset").parse().unwrap();
    eventually("the backlog has lost these writes", || {
        send(&node, &format!("SET filler {}", "x".repeat(20_000)));
        node.info("repl_backlog_first_byte_offset").parse::<u64>().unwrap() > offset
    });
    let resumed = Point::of(&node);
    let follower = site.follow(&node_option(&node));
    send(&node, "SET after 1");
    let after = site.stored_point(&node);
    follower.stop();

    let restorable = site.restorable();
    let lost = Vec::from_iter(
        restorable["gaps"].as_array().unwrap().iter().filter(|gap| gap["has_writes"] == false),
    );
    assert_eq!(lost.len(), 1, "{restorable}");
    site.run("backup list").ok().says("gap");
    let nearest = |time_ms| {
        let refused = site.refuses_restore(&format!("{} --server {program}", at_time(time_ms)));
        Vec::from_iter(times(&refused.err).into_iter().filter(|named| *named != time_ms))
    };
    let ends = nearest(inside.time_ms);
    assert_eq!(ends, ["from_ms", "to_ms"].map(|end| lost[0][end].as_u64().unwrap()));
    site.assert_restores(program, &at_time(ends[0]), &before);
    site.assert_restores(program, &at_time(ends[1]), &resumed);
    site.refuses_restore(&format!("{} --server {program}", at_position(&inside)));

    let [from, to] = ["from_ms", "to_ms"].map(|end| restorable[end].as_u64().unwrap());
    assert!(nearest(from - 1).contains(&from) && nearest(to + 1).contains(&to));
    assert_eq!(site.restored(program, &at_time(from)).call(&["DBSIZE"]).text(), "0");
    site.assert_restores(program, &at_time(to), &after);
    site.run(&format!("restore {NAME} --into refused --time {}", rfc_3339(to).trim_end_matches('Z')))
        .exits(2);
}

#[test]
fn a_missing_changed_or_renamed_segment_is_found_and_refused() {
    let program = server_of_this_test();
    let (site, node) = (Site::new(), source(program));
    let follower = site.follow(&node_option(&node));
    let points = ["first", "middle", "last"].map(|key| {
        send(&node, &format!("SET {key} 1"));
        site.stored_point(&node)
    });
    follower.stop();
    site.run(&format!("backup verify {NAME}")).ok();
    let script = format!(
        "for file in store/{NAME}/stream/*/*.zst; do [[ $(zstd -dc $file) != *middle* ]] || echo $file; done"
    );
    let segment = site.shell(&script).ok().out.trim().to_owned();
    assert_eq!(segment.lines().count(), 1);
    let (path, bytes) = (site.path(&segment), fs::read(site.path(&segment)).unwrap());
    site.shell("cp -r store intact").ok();

    // The name begins with two offsets, and its fifth field is a time.
    let renamed = |field: usize| {
        let name = path.file_name().unwrap().to_str().unwrap();
        let mut fields = Vec::from_iter(name.split('-').map(str::to_owned));
        fields[field] = format!("{:01$}", fields[field].parse::<u64>().unwrap() + 1, fields[field].len());
        fs::rename(&path, path.with_file_name(fields.join("-"))).unwrap();
    };
    let mut changed = bytes.clone();
    changed[bytes.len() - 6] ^= 1;
    let faults: [&dyn Fn(); 5] = [
        &|| fs::remove_file(&path).unwrap(),
        &|| fs::write(&path, &changed).unwrap(),
        &|| fs::write(&path, &bytes[..bytes.len() / 2]).unwrap(),
        &|| renamed(1),
        &|| renamed(4),
    ];
    for fault in faults {
        site.shell("rm -r store; cp -r intact store").ok();
        fault();
        // Before and after `verify` has marked it.
        for _ in 0..2 {
            site.refuses_restore(&format!("{} --server {program}", at_position(&points[2])));
            site.refuses_restore(&format!("--server {program}"));
            site.run(&format!("backup verify {NAME}")).exits(1).says("segment");
        }
        site.run("backup list").exits(1);
    }
    site.assert_restores(program, &at_position(&points[0]), &points[0]);
}

#[test]
fn retention_keeps_what_the_window_needs() {
    let program = server_of_this_test();
    let (site, node) = (Site::new(), source(program));
    let follower = site.follow(&format!("{} --snapshot-every 2s", node_option(&node)));
    send(&node, "SET old 1");
    let old = site.stored_point(&node);
    let taken = [(); 2].map(|()| site.take(&node, "--keep 1"));
    site.assert_restores(program, &at_time(old.time_ms), &old);
    send(&node, "SET newer 1");
    let count = site.names().len();
    eventually("the follower takes two more snapshots", || site.names().len() >= count + 2);
    send(&node, "SET kept 1");
    let kept = site.stored_point(&node);
    send(&node, "SET last 1");
    let last = site.stored_point(&node);
    follower.stop();

    let seconds = (site.restorable()["to_ms"].as_u64().unwrap() - kept.time_ms).div_ceil(1000);
    let prune = format!("backup prune {NAME} --window {seconds}s --output json");
    let (objects, segments) = (files(&site.path("store")), site.segments().len());
    let planned = site.run(&format!("{prune} --dry-run")).ok().json()["deleted_segments"].clone();
    assert_eq!(files(&site.path("store")), objects);
    assert_eq!(site.run(&prune).ok().json()["deleted_segments"], planned);
    assert!(planned != 0 && planned == segments - site.segments().len(), "{planned} of {segments}");
    assert!(site.names().contains(&taken[1]));

    site.run(&format!("backup verify {NAME}")).ok();
    site.refuses_restore(&format!("{} --server {program}", at_time(old.time_ms)));
    site.assert_restores(program, &at_time(kept.time_ms), &kept);
    site.assert_restores(program, "", &last);
}
