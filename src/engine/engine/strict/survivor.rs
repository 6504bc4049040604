//! Which copy survives if too many nodes have restarted for the record to tell.

use std::cmp::Reverse;

use super::node::Node;
use crate::protocol::copy::{DataCopy, Excess, Relation};
use crate::types::strict::Record;

/// The most promising of the nodes that have loaded their data, and whether it may be promoted without an administrator.
///
/// It may if no other node can have a confirmed write that it lacks. After a power cut no node can show that. Then the
/// primary's own files count, because they received each write first.
pub(super) fn find<'n>(record: &Record, nodes: impl Iterator<Item = &'n Node>) -> Option<(&'n Node, bool)> {
    let line =
        DataCopy::new(&record.id, record.fork, false).continuing(&record.earlier_id, Some(record.fork));
    let all: Vec<(&Node, DataCopy)> =
        nodes.filter_map(|node| Some((node, copy(record, node, &line)?))).collect();
    let with_data = || all.iter().filter(|(_, copy)| !copy.is_empty()).map(|(node, _)| *node);
    let is_power_cut = !with_data().any(|node| node.is_recorded(record));
    let ranked = all.iter().map(|(node, own)| {
        let others = || all.iter().filter(|(other, _)| other.name != node.name).map(|(_, copy)| copy);
        let has_all = others().all(|other| other.beyond_on(&line, own) == Excess::Nothing);
        let has_less = others().any(|other| other.compare_on(&line, own) == Relation::Contains);
        let is_source =
            node.name == record.primary && !has_less && (appends(node) || !with_data().any(appends));
        let rank =
            (has_all, !has_less, is_source, own.within(&line).map(|it| it.offset()), Reverse(&node.name));
        (rank, (*node, has_all || is_source && is_power_cut))
    });
    ranked.max_by_key(|(rank, _)| *rank).map(|(_, found)| found)
}

fn appends(node: &Node) -> bool {
    node.details.evidence.is_some_and(|evidence| evidence.appends)
}

/// A node's copy. The record shows whose stream an append-only file holds, also if this daemon has not seen the node.
fn copy(record: &Record, node: &Node, line: &DataCopy) -> Option<DataCopy> {
    let copy = node.details.copy(node.status.as_ref()?);
    let was_seen = copy.descends_from(line);
    let has_begun_anew = copy.has_known_start() && !copy.is_related(line);
    if !appends(node) || node.is_recorded(record) || copy.is_empty() || has_begun_anew {
        return Some(copy);
    }
    let seen = if was_seen { copy.within(line)? } else { line.reaching(0, u64::MAX) };
    // An offset of 0 means that the file is not the one that was seen.
    if node.name != record.primary || was_seen && seen.offset() == 0 {
        return Some(seen);
    }
    // With other settings the server replies before it writes, while its disk is busy.
    Some(if node.details.syncs_always { seen.whole() } else { seen.reaching(seen.offset(), u64::MAX) })
}

#[cfg(test)]
mod tests {
    use super::super::choose::choose;
    use super::super::tests::{PARKED, RESTARTED, node, record};

    const RUNNING: &str = "db0:keys=3 master_link_down_since_seconds:1";
    const SNAPSHOT: &str = "run_id:new db0:keys=99 repl_backlog_active:0";

    #[test]
    fn after_restarts_the_better_copy_is_chosen_or_none() {
        let file = |id| format!("{RESTARTED} master_replid:{id} aof_enabled:1 db0:keys=3");
        let [file_a, file_b, file_p] = ["fa", "fb", "fp"].map(file);
        let older_stream = format!("{SNAPSHOT} master_replid:w master_repl_offset:900");
        let [earlier, later] = [40, 60].map(|offset| format!("{SNAPSHOT} master_repl_offset:{offset}"));
        for (a, b, p, syncs_always, expected) in [
            (RUNNING, RESTARTED, older_stream.as_str(), false, Some("a")),
            (RUNNING, RESTARTED, &earlier, false, Some("a")),
            (RUNNING, &later, &earlier, false, Some("b")),
            ("master_link_down_since_seconds:1", &earlier, &earlier, false, Some("a")),
            (RUNNING, &file_b, &file_p, true, Some("p")),
            (RUNNING, &file_b, &file_p, false, None),
            (&file_a, &file_b, &file_p, false, Some("p")),
            (&file_a, &file_b, RESTARTED, true, None),
            (&file_a, RESTARTED, RESTARTED, true, Some("a")),
            (RESTARTED, RESTARTED, RESTARTED, false, Some("p")),
        ] {
            let mut nodes =
                [("a", a), ("b", b), ("p", p)].map(|(name, fields)| node(name, &[PARKED, fields]));
            nodes[2].details.syncs_always = syncs_always;
            let choice = choose(&record(&["a", "b", "p"]), &nodes, None).ok();
            let choice = choice.as_ref().map(|choice| (choice.name.as_str(), choice.is_void));
            assert_eq!(choice, expected.map(|name| (name, true)), "{a}; {b}; {p}");
        }
    }

    #[test]
    fn a_primary_that_began_a_new_file_is_not_taken_for_complete() {
        let file = format!("{RESTARTED} master_replid:fp aof_enabled:1 db0:keys=1");
        let mut nodes = [("a", RUNNING), ("b", RESTARTED), ("p", &file)]
            .map(|(name, fields)| node(name, &[PARKED, fields]));
        nodes[2].details.syncs_always = true;
        let evidence = nodes[2].details.evidence.as_mut().unwrap();
        evidence.copy = evidence.copy.begun_empty();
        assert_eq!(choose(&record(&["a", "b", "p"]), &nodes, None).unwrap().name, "a");
    }
}
