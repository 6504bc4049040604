use proptest::prelude::*;

use super::*;

fn at(id: &str, offset: u64) -> DataCopy {
    DataCopy::new(id, offset, false)
}

fn forked(id: &str, (earlier, fork): (&str, u64), offset: u64) -> DataCopy {
    at(id, offset).continuing(earlier, Some(fork))
}

fn reported(fields: &str) -> DataCopy {
    DataCopy::of(&Info::parse(&fields.replace(' ', "\n")).unwrap()).unwrap()
}

#[test]
fn the_loss_counts_from_the_last_common_offset() {
    let primary = forked("b", ("a", 100), 900);
    for (old, bytes, relation, case) in [
        (at("b", 900), Some(0), Relation::Same, "its replica"),
        (at("a", 130), Some(30), Relation::Diverged, "it was cut off"),
        (forked("a", ("z", 5), 100), Some(0), Relation::IsContained, "it handed over"),
        (forked("c", ("a", 80), 85), Some(5), Relation::Diverged, "it restarted from an older snapshot"),
        (forked("c", ("a", 120), 125), Some(25), Relation::Diverged, "it restarted from a newer snapshot"),
        (forked("c", ("b", 900), 907), Some(7), Relation::Contains, "it was promoted by hand"),
        (at("c", 0), None, Relation::Unknown, "it restarted from an append-only file"),
        (forked("y", ("z", 5), 50), None, Relation::Unknown, "it missed two failovers"),
        (DataCopy::new("c", 0, true), Some(0), Relation::IsContained, "it restarted without data"),
        (at("c", 9999).begun_empty(), None, Relation::Unknown, "clients have filled it again"),
        (DataCopy::new("b", 950, true), Some(50), Relation::Contains, "it has received FLUSHALL"),
    ] {
        assert_eq!((old.beyond(&primary).bytes(), old.compare(&primary)), (bytes, relation), "{case}");
    }
}

#[test]
fn other_reports_connect_copies_that_are_two_failovers_apart() {
    let (old, new) = (at("a", 50), forked("c", ("b", 200), 300));
    assert_eq!(new.compare(&old), Relation::Unknown);
    assert_eq!(new.completed_by(&forked("b", ("a", 100), 150)).compare(&old), Relation::Contains);
}

#[test]
fn an_append_only_file_has_the_stream_up_to_its_mark_and_ends_before_the_next() {
    let line = forked("b", ("a", 100), 900);
    let file = |id, offset| at("new", 0).marked(Place::new(id, offset)).placed_by_mark(false);
    let running = |offset, mark| forked("b", ("a", 100), offset).marked(mark);
    for (one, other, relation, case) in [
        (file("b", 500), at("b", 500), Relation::Contains, "a replica that was cut off earlier"),
        (file("b", 500), running(800, Place::new("b", 500)), Relation::Unknown, "the same mark"),
        (file("b", 500), running(800, Place::new("b", 700)), Relation::IsContained, "a file without its end"),
        (file("b", 500), file("b", 500), Relation::Unknown, "a tie"),
        (file("b", 500), file("b", 400), Relation::Contains, "two files"),
        (file("b", 200), file("a", 9000), Relation::Contains, "a mark of the replaced primary"),
        (file("a", 90), running(300, Place::new("a", 90)), Relation::Unknown, "no mark since the promotion"),
        (at("new", 0), running(800, Place::new("b", 700)), Relation::Unknown, "a file without a mark"),
    ] {
        assert_eq!(one.compare_on(&line, &other), relation, "{case}");
    }
    let promoted = forked("newer", ("new", 0), 0).completed_by(&file("b", 500));
    assert_eq!(promoted.compare(&at("b", 500)), Relation::Contains);
}

#[test]
fn a_drained_queue_is_more_than_nothing() {
    let node = "role:slave master_replid:new slave_repl_offset:1 master_repl_offset:700 aof_enabled:1";
    for (size, relation) in [(89, Relation::IsContained), (4000, Relation::Unknown)] {
        let copy = reported(&format!("{node} aof_current_size:{size}"));
        assert_eq!(copy.compare(&at("a", 50)), relation, "{size}");
    }
}

#[test]
fn a_branch_that_a_failover_left_behind_decides_nothing() {
    let line = forked("b", ("a", 100), 150);
    let (left, replica) = (at("a", 9000), at("b", 120));
    assert_eq!(replica.compare_on(&line, &left), Relation::Contains);
    assert_eq!(left.compare_on(&line, &at("a", 90)), Relation::Contains);
}

#[test]
fn a_primary_without_a_backlog_may_have_writes_that_its_offset_lacks() {
    let primary =
        "role:master master_replid:b master_replid2:a second_repl_offset:51 master_repl_offset:50 db0:keys=2";
    for (more, relation) in [
        ("repl_backlog_active:1", Relation::IsContained),
        ("repl_backlog_active:0", Relation::Diverged),
        (
            "role:slave master_link_status:down master_link_down_since_seconds:-1 slave_repl_offset:60 rdb_saves:0 rdb_changes_since_last_save:0",
            Relation::IsContained,
        ),
        ("master_repl_offset:60", Relation::Diverged),
        ("role:slave master_link_status:down slave_repl_offset:50 repl_backlog_active:0", Relation::Diverged),
        (
            "master_repl_offset:60 rdb_saves:0 rdb_changes_since_last_save:0 \
             server_time_usec:900000000 uptime_in_seconds:100 rdb_last_save_time:850",
            Relation::Diverged,
        ),
        ("master_repl_offset:60 rdb_saves:0 rdb_changes_since_last_save:0", Relation::IsContained),
    ] {
        assert_eq!(reported(&format!("{primary} {more}")).compare(&at("a", 77)), relation, "{more}");
    }
}

#[test]
fn a_replica_that_has_dropped_its_data_has_no_position() {
    let replica = "role:slave master_replid:a slave_repl_offset:1 master_repl_offset:90";
    assert_eq!(reported(replica).compare(&at("a", 50)), Relation::IsContained);
    assert_eq!(reported(&format!("{replica} db0:keys=1")).compare(&at("a", 50)), Relation::Contains);
}

proptest! {
    /// Nodes write, copy each other, and are promoted. The model knows each write, and the function only INFO.
    #[test]
    fn no_answer_contradicts_the_writes(steps in prop::collection::vec((0..3_u8, 0..4_usize, 0..4_usize), 0..60)) {
        #[derive(Clone, Default)]
        struct Node { id: usize, earlier: Option<(usize, u64)>, writes: Vec<usize>, is_primary: bool }
        let mut nodes = vec![Node::default(); 4];
        let mut copies = [at("0", 0); 4];
        for (number, (step, one, other)) in (1..).zip(steps) {
            let source = nodes[other].clone();
            let node = &mut nodes[one];
            match step {
                0 if node.is_primary => node.writes.push(number),
                1 => *node = Node { is_primary: false, earlier: None, ..source },
                _ => (node.earlier, node.id, node.is_primary) = (Some((node.id, node.writes.len() as u64)), number, true),
            }
            let own = at(&node.id.to_string(), node.writes.len() as u64);
            let own = node.earlier.map_or(own, |(id, fork)| own.continuing(&id.to_string(), Some(fork)));
            copies[one] = copies.iter().fold(own, DataCopy::completed_by);
            for (a, b) in [(one, other), (other, one)] {
                let lost = nodes[a].writes.iter().filter(|write| !nodes[b].writes.contains(write)).count() as u64;
                prop_assert!(copies[a].beyond(&copies[b]).bytes().is_none_or(|bytes| bytes == lost));
            }
        }
    }
}

#[test]
fn a_mark_beyond_the_reported_offset_shows_that_the_offset_is_outdated() {
    let marked = |offset| at("x", 100).marked(Place::new("x", offset));
    assert_eq!(at("x", 200).compare(&marked(90)), Relation::Contains);
    assert_eq!(at("x", 200).compare(&marked(300)), Relation::IsContained);
    assert_eq!(at("x", 400).compare(&marked(300)), Relation::Unknown);
}
