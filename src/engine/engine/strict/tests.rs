//! Single decisions that the simulation rarely reaches.

use std::collections::BTreeSet;
use std::time::Duration;

use super::admit::{self, Admission};
use super::choose::choose;
use super::follow;
use super::node::Node;
use super::step::{Step, View};
use crate::engine::fence::messages::Command;
use crate::engine::fence::node_status::parse_all;
use crate::protocol::resp::Reply;
use crate::types::ids::CallNo;
use crate::types::strict::Record;
use crate::types::time::Time;

const PRIMARY: &str = "role:master";
pub(super) const PARKED: &str = "role:slave master_host:127.0.0.1 master_port:1";
const UNLINKED: &str = "role:slave master_host:p master_port:1";
const LINKED: &str = "role:slave master_host:p master_port:1 master_link_status:up";
/// Another process, with other data.
pub(super) const RESTARTED: &str = "run_id:new master_replid:other master_repl_offset:0";

/// The primary is `p`. Each node's run id is its name.
pub(super) fn record(names: &[&str]) -> Record {
    let nodes = names.iter().map(|name| ((*name).to_owned(), (*name).to_owned())).collect();
    Record { replicas: 1, primary: "p".to_owned(), id: "x".to_owned(), nodes, ..Record::default() }
}

/// A node with these fields of INFO.
pub(super) fn node(name: &str, fields: &[&str]) -> Node {
    let fields = fields.join(" ").replace("run_id:new", &format!("run_id:new-{name}"));
    let info = format!("run_id:{name} master_replid:x master_repl_offset:50 {fields}").replace(' ', "\r\n");
    let (status, details) = parse_all(&Reply::bulk(info)).unwrap();
    Node {
        name: name.to_owned(),
        address: format!("{name}:1"),
        status: Some(status),
        details,
        answered_at: Time::from_millis(2),
        connection: Some(CallNo(1)),
        ..Node::default()
    }
}

fn view<'a>(record: &'a Record, nodes: &'a [Node]) -> View<'a> {
    View {
        record: Some(record),
        nodes,
        primary: ("p", 0),
        next_epoch: 1,
        wanted: None,
        daemons: None,
        is_down: false,
        has_ended: false,
        is_paused: false,
        max_lag: Duration::ZERO,
        skips_wait: false,
        parallel_syncs: 1,
    }
}

#[test]
fn a_replica_that_has_dropped_its_data_for_a_full_synchronization_does_not_count() {
    let record = record(&["a", "b", "p"]);
    let nodes = [node("a", &[PARKED, "slave_repl_offset:1"]), node("b", &[PARKED])];
    let text = choose(&record, &nodes, None).unwrap_err().text("g", &record);
    assert!(
        text.contains("and has 1. 'a' has not finished a full synchronization. 'p' doesn't answer."),
        "{text}"
    );
}

#[test]
fn a_full_synchronization_waits_only_for_one_that_runs_while_the_primary_accepts_writes() {
    let record = record(&["a", "b", "c", "p"]);
    let copying = "master_sync_in_progress:1";
    for (a, b, is_told) in [(LINKED, copying, false), (LINKED, "", true), (UNLINKED, copying, true)] {
        let nodes = [
            node("a", &[a]),
            node("b", &[UNLINKED, RESTARTED, b]),
            node("c", &[PARKED, RESTARTED]),
            node("p", &[PRIMARY]),
        ];
        let expected = Step::Send(vec![("c".to_owned(), Command::Follow("p:1".to_owned()))]);
        let step = follow::step(&mut BTreeSet::new(), &record, &view(&record, &nodes));
        assert_eq!(step, is_told.then_some(expected), "{a}, {b}");
    }
}

#[test]
fn a_node_stays_in_the_record_while_the_primary_has_a_replica_that_is_not_listed() {
    let before = record(&["a", "b", "gone", "p"]);
    for (connected, expected) in [
        ("connected_slaves:2", Step::End),
        ("connected_slaves:1", Step::Commit(Some(record(&["a", "b", "p"])))),
    ] {
        let mut nodes = [node("a", &[LINKED]), node("b", &[UNLINKED]), node("p", &[PRIMARY, connected])];
        nodes[2].answered_at = Time::from_millis(1001);
        let step = admit::step(
            &mut Admission::default(),
            &view(&before, &nodes),
            Time::ZERO,
            Time::from_millis(1000),
        );
        assert_eq!(step, expected);
    }
}

#[test]
fn a_node_that_is_being_added_counts_unless_it_may_have_confirmed_a_write() {
    let mut record = record(&["a", "b", "new", "p"]);
    record.nodes.insert("new".to_owned(), String::new());
    for (has_just_joined, fields, is_chosen) in
        [(true, "", true), (false, "", false), (true, "master_link_down_since_seconds:1", false)]
    {
        let mut nodes =
            [node("a", &[PARKED]), node("b", &[PARKED]), node("new", &[PARKED, RESTARTED, fields])];
        nodes[2].details.has_just_joined = has_just_joined;
        let choice = choose(&record, &nodes, None).ok().map(|choice| (choice.name, choice.is_void));
        assert_eq!(choice, is_chosen.then(|| ("a".to_owned(), false)), "{has_just_joined} {fields}");
    }
}
