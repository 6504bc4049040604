//! `verify`, `restore` and the reports mean the same snapshot by "the newest".

use super::data::filled;
use super::site::{NAME, Site, server};
use crate::support::node::server_of_this_test;
use crate::support::{Program, Spec};

fn verify(options: &str) -> String {
    format!("backup verify {NAME} --output json {options}")
}

#[test]
fn an_undo_snapshot_neither_hides_damage_nor_fails_a_good_backup() {
    let source = filled();
    let other = server(server_of_this_test(), &[]);
    for target in [&source, &other] {
        let site = Site::new();
        let backup = site.take(&source, "");
        let undo = site.roll_back(target);
        for options in ["", "--snapshot latest", "--all"] {
            assert_eq!(site.run(&verify(options)).ok().snapshot(), backup, "{options}");
        }

        site.flip_bit(&backup);
        site.refuses_restore("").says(&backup).hides(&format!("--snapshot {undo}"));
        site.run(&verify("")).exits(1).says(&backup);

        site.flip_bit(&backup);
        site.flip_bit(&undo);
        site.run(&verify("")).ok();
        site.run(&verify("--all")).exits(1).says(&undo);
        site.run(&verify(&format!("--snapshot {undo}"))).exits(1);
        assert_eq!(site.run(&format!("restore {NAME} --into new --output json")).ok().snapshot(), backup);
    }
}

#[test]
fn a_group_that_has_started_empty_does_not_hide_damage_of_its_predecessor() {
    let site = Site::new();
    let node = filled();
    let earlier = site.take(&node, "--owner first");
    node.call(&["FLUSHALL"]);
    site.take(&node, "--owner second --started-empty");
    assert_eq!(site.run(&verify("")).ok().snapshot(), earlier);

    // A restore now offers both.
    node.call(&["SET", "new", "1"]);
    let later = site.take(&node, "--owner second --started-empty");
    assert_eq!(site.run(&verify("")).ok().snapshot(), later);
    site.flip_bit(&earlier);
    site.run(&verify("")).exits(1).says(&earlier);
}

#[test]
fn the_daemons_never_show_an_undo_snapshot() {
    let site = Site::new();
    let group =
        Spec { replicas: 1, programs: vec![Program::subject()], quorum: 1, ..Spec::default() }.start();
    let at = format!("--at 127.0.0.1:{}", group.sentinels[0].port());
    let backup = site.take(&group.nodes[0], "");
    let undo = site.roll_back(&group.nodes[0]);
    for options in ["", "--all", &format!("--snapshot {undo}")] {
        site.run(&verify(&format!("{at} {options}"))).ok();
        site.shell(&format!("$VEDETTE status {NAME} {at} --output json")).says(&backup).hides(&undo);
    }
}
