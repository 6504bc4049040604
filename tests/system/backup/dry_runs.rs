//! `--dry-run` of `take`, and of a restore into a folder.

use super::site::{NAME, Site, address, files, server, take};
use crate::support::node::REDIS;

#[test]
fn a_dry_run_of_take_names_the_source_and_what_would_be_pruned() {
    let (site, node) = (Site::new(), server(REDIS, &[]));
    node.call(&["SET", "key", "value"]);
    let line = format!("{} --keep 2", take(&node));
    site.run(&format!("{line} --dry-run"))
        .ok()
        .says(&format!("from primary {}", address(&node)))
        .says("1 key");
    assert!(!site.path("store").exists());
    assert_eq!(node.info("total_forks"), "0");

    let oldest = site.take(&node, "");
    site.take(&node, "");
    let before = site.objects();
    let report = site.run(&format!("{line} --dry-run --output json")).ok().json();
    assert!(report["dry_run"] == true && report["deleted"][0] == oldest, "{report}");
    assert_eq!(site.objects(), before);
    assert_eq!(site.run(&format!("{line} --output json")).ok().json()["deleted"], report["deleted"]);

    node.call(&["ACL", "SETUSER", "default", "-psync"]);
    site.run(&format!("{line} --dry-run")).exits(1).says("--scan");
    site.run(&format!("{line} --dry-run --scan")).ok().says("a scan of");
}

#[test]
fn a_dry_run_into_a_folder_refuses_what_a_run_would_and_creates_nothing() {
    let (site, node) = (Site::new(), server(REDIS, &[]));
    node.call(&["SET", "key", "value"]);
    site.take(&node, &format!("--encrypt-to {}", site.key("key")));
    let line = format!("restore {NAME} --into new/data");
    let refused = site.run(&format!("{line} --dry-run")).says("--identity");
    assert_ne!(refused.status, Some(0));
    for source in ["--identity key".to_owned(), format!("--live --node {}", address(&node))] {
        site.run(&format!("{line} {source} --dry-run")).ok().says("about 1 key");
    }
    assert!(!site.path("new").exists());

    let summary = site.run(&format!("{line} --identity key --output json")).ok().json()["summary"].clone();
    assert!(summary["written"] == 1 && summary["is_estimate"] == true, "{summary}");
    site.run(&format!("{line} --identity key --dry-run")).exits(1).says("has data already");
    site.run(&format!("backup take other --file new/data/dump.rdb --dry-run --server {REDIS}"))
        .ok()
        .says("1 key");
    assert!(files(&site.path("store")).iter().all(|name| name.starts_with(NAME)));
}
