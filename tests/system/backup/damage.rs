//! Objects that were changed, cut, renamed or deleted.

use std::fs;
use std::path::Path;

use super::data::filled;
use super::site::{NAME, Site};
use crate::support::node::server_of_this_test;

/// The ways to damage `bytes`: one changed bit at the start, in the middle and near the end, and other lengths.
fn damaged(bytes: &[u8]) -> Vec<Vec<u8>> {
    let flipped = [0, bytes.len() / 2, bytes.len() - 4].map(|at| {
        let mut bytes = bytes.to_vec();
        bytes[at] ^= 1;
        bytes
    });
    let lengths = [Vec::new(), bytes[..bytes.len() / 2].to_vec(), [bytes, b"more"].concat()];
    flipped.into_iter().chain(lengths).collect()
}

fn name(file: &Path) -> &str {
    file.file_name().unwrap().to_str().unwrap()
}

/// Calls `check` after each damage to `file`. Each starts from the same store.
fn for_each_damage(site: &Site, file: &Path, check: impl Fn()) {
    site.shell("rm -rf whole; cp -a store whole").ok();
    for bytes in damaged(&fs::read(file).unwrap()) {
        fs::write(file, bytes).unwrap();
        check();
        site.shell("rm -r store; cp -a whole store").ok();
    }
}

fn verify() -> String {
    format!("backup verify {NAME}")
}

/// Changes the description of a snapshot by a filter of jq, and corrects its checksum.
pub(super) fn rewrite(site: &Site, file: &Path, filter: &str) {
    let file = file.display();
    site.shell(&format!(
        "jq -cjS '{filter} | del(.checksum)' {file} >bare
         jq --arg sum $(sha256sum <bare | cut -c 1-64) '.checksum = $sum' bare >{file}"
    ))
    .ok();
}

/// Replaces the data of an unencrypted snapshot by the output of `pipeline`, which reads the RDB file. The
/// description gets the new size and checksum, so only the content is wrong.
fn replace_data(site: &Site, snapshot: &str, pipeline: &str) {
    let data = site.part(snapshot, ".rdb.zst");
    let script = format!("zstd -dc {0} >rdb; cat rdb | {pipeline} >{0}; sha256sum {0}", data.display());
    let (sum, size) = (site.shell(&script).ok().out, fs::metadata(&data).unwrap().len());
    rewrite(
        site,
        &site.part(snapshot, ".json"),
        &format!(".stored.sha256 = \"{}\" | .stored.bytes = {size}", &sum[..64]),
    );
}

#[test]
fn damaged_data_is_found_without_the_key_and_never_restored() {
    for is_encrypted in [false, true] {
        let site = Site::new();
        let key = site.key("key.txt");
        let options = if is_encrypted { format!("--encrypt-to {key}") } else { String::new() };
        let data = site.part(&site.take(&filled(), &options), ".rdb.zst");
        for_each_damage(&site, &data, || {
            site.refuses_restore("--identity key.txt").says(name(&data));
            site.run(&verify()).exits(1).says(name(&data));
            site.run("backup list --max-age 1h").exits(1).says("damaged");
        });
    }
}

#[test]
fn a_damaged_description_is_named_and_no_older_snapshot_is_restored_in_its_place() {
    let (site, node) = (Site::new(), filled());
    let older = site.take(&node, "");
    let description = site.part(&site.take(&node, ""), ".json");
    for_each_damage(&site, &description, || {
        site.refuses_restore("").says(name(&description));
        site.run(&verify()).exits(1).says(name(&description));
        site.run("backup list").exits(1).says(name(&description)).says(&older);
        site.run(&format!("{} --snapshot {older}", verify())).ok();
    });
}

#[test]
fn a_damaged_verification_does_not_count_and_does_not_prevent_a_restore() {
    let site = Site::new();
    let record = site.part(&site.take(&filled(), ""), ".verified-");
    for_each_damage(&site, &record, || {
        let listed = site.run("backup list --output json").exits(1).says(name(&record)).json();
        assert!(listed[0]["snapshots"][0]["verified"].is_null(), "{listed}");
        site.run(&format!("restore {NAME} --into data")).ok();
        fs::remove_dir_all(site.path("data")).unwrap();
    });
}

#[test]
fn a_damaged_or_newer_format_stops_every_command() {
    let (site, node) = (Site::new(), filled());
    site.take(&node, "");
    let before = site.objects();
    for text in ["{\"format\":2}", "{\"format\":0}", "{\"formbt\":1}", "{\"form", ""] {
        fs::write(site.object("format.json"), text).unwrap();
        site.refuses_restore("").says("format.json");
        for line in [
            super::site::take(&node),
            verify(),
            format!("backup prune {NAME} --keep 1"),
            "backup list".into(),
        ] {
            site.run(&line).exits(1).says("format.json");
        }
        assert_eq!(site.objects(), before);
    }
}

#[test]
fn missing_objects_are_named() {
    let site = Site::new();
    let snapshot = site.take(&filled(), "");
    let data = site.part(&snapshot, ".rdb.zst");
    fs::rename(&data, site.path("aside")).unwrap();
    site.run("backup list").exits(1).says(name(&data));
    site.refuses_restore("").says(name(&data));
    site.run(&verify()).exits(1).says(name(&data));

    // A later verification finds the repair.
    fs::rename(site.path("aside"), &data).unwrap();
    site.run(&verify()).ok();
    site.run("backup list --max-age 1h").ok();

    fs::remove_file(site.part(&snapshot, ".json")).unwrap();
    site.refuses_restore(&format!("--snapshot {snapshot}")).says(&snapshot);
    site.run("backup list --max-age 1h").exits(1);
}

#[test]
fn renamed_objects_are_refused() {
    let (site, node) = (Site::new(), filled());
    let first = site.take(&node, "");
    node.call(&["SET", "user:1", "Bob"]);
    let second = site.take(&node, "");
    fs::copy(site.part(&first, ".rdb.zst"), site.part(&second, ".rdb.zst")).unwrap();
    site.refuses_restore("").says(&format!("{second}.rdb.zst"));

    // Old data must not pass for new data.
    let future = "20990101T000000Z-0000";
    for object in site.objects().iter().filter(|object| object.starts_with(&first)) {
        let folder = site.object("snapshots");
        fs::rename(folder.join(object), folder.join(object.replace(&first, future))).unwrap();
    }
    site.refuses_restore("").says(&format!("{future}.json"));
    site.run("backup list").exits(1).says(future);
}

#[test]
fn content_is_checked_even_if_the_stored_checksum_is_right() {
    let (site, node) = (Site::new(), filled());
    for (pipeline, cause) in [
        ("zstd --long=27", "memory"),
        ("{ cat; head -c 100M /dev/zero; } | zstd -1", "bytes"),
        ("head -c -20 | zstd -1", "RDB"),
        ("LC_ALL=C sed s/Ada/Bob/ | zstd -1", "CRC"),
        ("cat", ".rdb.zst"),
    ] {
        let snapshot = site.take(&node, "--verify none");
        replace_data(&site, &snapshot, pipeline);
        site.refuses_restore("").says(&format!("{snapshot}.rdb.zst")).says(cause);
        site.run(&format!("{} --load --server {}", verify(), server_of_this_test())).exits(1);
    }
    let snapshot = site.take(&node, "--verify none");
    replace_data(&site, &snapshot, "zstd -3");
    site.run(&format!("restore {NAME} --into data")).ok();
}

#[test]
fn a_description_may_have_unknown_fields_but_not_more_than_a_megabyte() {
    let site = Site::new();
    let description = site.part(&site.take(&filled(), "--verify none"), ".json");
    rewrite(&site, &description, ".later = {b: [1, \"é\"], a: null}");
    site.run(&format!("restore {NAME} --into data")).ok();
    rewrite(&site, &description, ".later = \"x\" * 1100000");
    site.refuses_restore("").says(name(&description));
}
