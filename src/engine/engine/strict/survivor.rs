//! Which copy survives if too many nodes have restarted for the record to decide.

use std::cmp::Reverse;

use super::node::Node;
use crate::engine::policy::{FileRank, Fitness, Origin, Rank, Standing};
use crate::protocol::copy::{DataCopy, Excess, Place};
use crate::types::strict::Record;

type Loaded<'n> = (&'n Node, DataCopy);

/// The most promising of the nodes that have loaded their data, and whether it may be promoted without an administrator.
///
/// It may if no other node can have a confirmed write that it lacks, or if it wins a tie of the last marks.
pub(super) fn find<'n>(record: &Record, nodes: impl Iterator<Item = &'n Node>) -> Option<(&'n Node, bool)> {
    let line =
        DataCopy::new(&record.id, record.fork, false).continuing(&record.earlier_id, Some(record.fork));
    let all: Vec<Loaded<'n>> =
        nodes.filter_map(|node| Some((node, compared_copy(record, &line, node)?))).collect();
    let others =
        |node: &'n Node| all.iter().filter(move |(it, _)| it.name != node.name).map(|(_, copy)| copy);
    let is_foremost = |(node, own): &&Loaded<'n>| {
        // The previous primary can have got a mark after the promotion of the recorded one.
        let is_on_line =
            |mark: Place| node.name == record.primary || own.has_stream_of(&line) || mark.is_of(&record.id);
        others(node).all(|other| match other.beyond_on(&line, own) {
            Excess::Nothing => true,
            Excess::Certain(_) => false,
            Excess::Unknown => own.mark().zip(other.mark()).is_some_and(|(own, theirs)| {
                own == theirs || is_on_line(own) && order(record, own) > order(record, theirs)
            }),
        })
    };
    // Each confirmed write has passed through this process.
    let source = all.iter().find(|(node, copy)| {
        node.name == record.primary && node.is_recorded(record) && copy.has_stream_of(&line)
    });
    let foremost: Vec<&Loaded<'n>> = all.iter().filter(is_foremost).collect();
    let primary = all.iter().find(|(node, _)| node.name == record.primary);
    let winner = source.map(|(node, _)| *node).or_else(|| break_tie(record, &foremost, primary?));
    let progress = |own: &DataCopy| {
        let is_left_behind = |mark: &Place| mark.is_of(&record.earlier_id) && mark.offset >= record.fork;
        own.mark().filter(|mark| !is_left_behind(mark)).map(|mark| order(record, mark))
    };
    let latest = all.iter().filter_map(|(_, own)| progress(own)).max();
    let ranked = all.iter().map(|(node, own)| {
        let standing = Standing::of(own, &line, others(node).copied());
        let wins = winner.is_some_and(|winner| winner.name == node.name);
        let (standing, origin) = match (wins, progress(own) == latest, node.name == record.primary) {
            (true, ..) => (standing.min(Standing::Unknown), Origin::Preferred),
            (false, true, true) => (standing, Origin::Primary),
            (false, true, false) => (standing, Origin::Replica),
            (false, false, _) => (standing, Origin::Apart),
        };
        let offset = own.within(&line).map_or(0, |it| it.offset());
        let fitness = if node.is_barred(record) { Fitness::Refuses } else { Fitness::Fit };
        let rank =
            FileRank { standing, origin, rank: Rank::among_equals(fitness, 0, offset, "", &node.name) };
        (rank, (*node, wins || standing == Standing::Foremost))
    });
    ranked.min_by(|a, b| a.0.cmp(&b.0)).map(|(_, found)| found)
}

/// The copy by which a node is compared. An empty node that was promoted outside the record counts as it was before that
/// promotion, because its new stream has neither keys nor confirmed writes.
///
/// Example: a replica restarts from an empty snapshot and gets REPLICAOF NO ONE. It doesn't take over, because it is empty.
/// If its new stream counted, it would seem to have diverged from the nodes with data, and none could be promoted.
fn compared_copy(record: &Record, line: &DataCopy, node: &Node) -> Option<DataCopy> {
    let status = node.status.as_ref()?;
    let copy = node.details.copy(status);
    // A failover parks the node before the final comparison.
    let has_own_stream = !node.is_recorded(record) && (node.is_primary() || !status.was_linked);
    // A branch of `line` is already ignored by the comparison.
    let is_ignored = has_own_stream && !node.has_data() && !copy.is_related(line);
    let Some(fork) = node.details.fork.filter(|_| is_ignored) else { return Some(copy) };
    let before = DataCopy::new(&status.earlier_id, fork, true);
    // Any other node may have received the deletion of all keys before its promotion.
    let has_received_nothing = fork <= 1 && copy.mark().is_none();
    Some(if has_received_nothing { before } else { copy.within(&before).unwrap_or(copy) })
}

/// A later mark has a higher value. Marks of streams that the record has forgotten have no order.
fn order(record: &Record, mark: Place) -> [Option<u64>; 2] {
    [&record.id, &record.earlier_id].map(|id| mark.is_of(id).then_some(mark.offset))
}

/// Chooses among the nodes with the last mark. Nothing shows what each has after it, but the primary's file received each
/// write first.
fn break_tie<'n>(record: &Record, tied: &[&Loaded<'n>], primary: &Loaded<'n>) -> Option<&'n Node> {
    let (primary, file) = *primary;
    let nodes = || tied.iter().map(|(node, _)| *node);
    let is_tied = nodes().any(|node| node.name == primary.name);
    let home = Some(primary).filter(|_| is_tied && (appends(primary) || !nodes().any(appends)));
    if home.is_some() && appends(primary) && primary.details.syncs_always {
        return home;
    }
    let running = tied
        .iter()
        .filter(|(node, _)| node.is_recorded(record))
        .max_by_key(|(node, it)| (it.offset(), !node.is_barred(record)));
    let Some((running, copy)) = running else {
        // After a power cut, the primary's file can lack the last mark. The nodes that have it are ahead of that file.
        let last_seen = |node: &&Node| {
            (
                !node.is_barred(record),
                node.details.earlier.map(|it| it.end.offset),
                Reverse(node.name.clone()),
            )
        };
        return home.or_else(|| nodes().filter(|_| !is_tied && !file.has_nothing()).max_by_key(last_seen));
    };
    let last = primary.details.earlier.filter(|earlier| earlier.end.is_of(&record.id))?;
    let running = copy.reaches(last.end).then_some(*running);
    // A machine that fails takes the end of the file with it.
    if last.has_closed { home.or(running) } else { running.or(home) }
}

fn appends(node: &Node) -> bool {
    node.details.evidence.is_some_and(|evidence| evidence.appends)
}

#[cfg(test)]
mod tests {
    use super::super::choose::choose;
    use super::super::tests::{PARKED, RESTARTED, node, record};
    use super::*;
    use crate::engine::state::life::Earlier;
    use crate::protocol::mark::Mark;

    /// A replica at the offset 50.
    const RUNNING: &str = "db0:keys=3 master_link_down_since_seconds:1";
    const SNAPSHOT: &str = "run_id:new db0:keys=99 repl_backlog_active:0";
    const FILE: &str = "run_id:new master_replid:made-up master_repl_offset:0 aof_enabled:1 db0:keys=3";
    const PARKED_FILE: &str = "run_id:new master_replid:made-up slave_repl_offset:1880 repl_backlog_active:0 \
                               aof_enabled:1 db0:keys=3";
    const DRAINED: &str =
        "run_id:new master_replid:made-up master_repl_offset:0 aof_enabled:1 aof_current_size:900";

    /// The nodes `a`, `b` and the primary `p`, each with the offset of its mark, or 0.
    fn nodes(all: [(&str, u64); 3]) -> [Node; 3] {
        let mut names = ["a", "b", "p"].into_iter();
        all.map(|(fields, offset)| {
            let name = names.next().unwrap();
            let mut node = node(name, &[PARKED, &fields.replace("made-up", name)]);
            let mark =
                (offset > 0).then(|| Mark { place: Place::new("x", offset), activity: 0, replicas: 2 });
            node.details.evidence = node.details.evidence.map(|evidence| evidence.marked(mark));
            node
        })
    }

    /// The node that is promoted, or else the one that the refusal offers.
    fn outcome(nodes: &[Node]) -> String {
        match choose(&record(&["a", "b", "p"]), nodes, None) {
            Ok(choice) if choice.is_void => choice.name,
            Ok(choice) => panic!("no promise holds for {choice:?}"),
            Err(refusal) => format!("offers {}", refusal.offer.unwrap()),
        }
    }

    #[test]
    fn snapshots_are_compared_by_their_offsets() {
        let older_stream = format!("{SNAPSHOT} master_replid:w master_repl_offset:900");
        let [earlier, later] = [40, 60].map(|offset| format!("{SNAPSHOT} master_repl_offset:{offset}"));
        for (a, b, p, expected) in [
            (RUNNING, RESTARTED, older_stream.as_str(), "a"),
            (RUNNING, RESTARTED, &earlier, "a"),
            (RUNNING, &later, &earlier, "b"),
            ("master_link_down_since_seconds:1", &earlier, &earlier, "a"),
            (RESTARTED, RESTARTED, RESTARTED, "p"),
        ] {
            assert_eq!(outcome(&nodes([(a, 0), (b, 0), (p, 0)])), expected, "{a}; {b}; {p}");
        }
    }

    #[test]
    fn the_promotion_of_an_empty_node_by_hand_does_not_change_the_comparison() {
        // The record no longer has the stream `w`.
        let snapshot = format!("{SNAPSHOT} master_replid:w master_repl_offset:60");
        for (stream, offset, keys, expected, case) in [
            ("w", 40, "", "p", "a snapshot from before the first key"),
            ("v", 0, "", "p", "no file"),
            ("w", 80, "", "a", "a snapshot from after the deletion of all keys"),
            ("v", 80, "", "offers p:1", "a snapshot that can't be compared"),
            ("w", 40, "db0:keys=1", "offers p:1", "a client has written since"),
        ] {
            for role in ["role:master", PARKED] {
                let promoted = format!(
                    "{role} run_id:new master_replid:made-up master_replid2:{stream} master_repl_offset:{offset} \
                     second_repl_offset:{} repl_backlog_active:0 {keys}",
                    offset + 1
                );
                let nodes = nodes([(&promoted, 0), (RESTARTED, 0), (&snapshot, 0)]);
                assert_eq!(outcome(&nodes), expected, "{case}; {role}");
            }
        }
    }

    #[test]
    fn append_only_files_are_compared_by_their_marks() {
        for (all, expected, case) in [
            ([(FILE, 40), (FILE, 40), (FILE, 40)], "p", "a power cut"),
            (
                [(FILE, 40), (FILE, 30), (FILE, 10)],
                "a",
                "the primary's file is from before its synchronization",
            ),
            ([(RUNNING, 40), (FILE, 30), (FILE, 30)], "a", "both files lack their end"),
            ([(RUNNING, 40), (FILE, 70), (FILE, 70)], "p", "the running node was cut off"),
            ([(RUNNING, 40), (DRAINED, 70), (DRAINED, 70)], "p", "the queue was drained since"),
            ([(FILE, 40), (FILE, 40), (FILE, 30)], "a", "only the primary's file lacks the last mark"),
            ([(FILE, 30), (FILE, 40), (PARKED_FILE, 10)], "b", "Redis 8 has parked the primary"),
            ([(FILE, 30), (FILE, 40), (RESTARTED, 0)], "b", "the primary has a new disk"),
            ([(FILE, 40), (FILE, 40), (RESTARTED, 0)], "offers a:1", "and the others tie"),
            ([(FILE, 0), (RESTARTED, 0), (RESTARTED, 0)], "a", "only one node has data"),
            ([(RUNNING, 0), (FILE, 0), (FILE, 0)], "offers p:1", "no marks"),
        ] {
            assert_eq!(outcome(&nodes(all)), expected, "{case}");
        }
    }

    #[test]
    fn a_mark_that_the_previous_primary_got_after_the_promotion_decides_nothing() {
        let mut record = record(&["a", "b", "p"]);
        (record.id, record.earlier_id, record.fork) = ("y".to_owned(), "x".to_owned(), 150);
        let refusal = choose(&record, &nodes([(FILE, 200), (FILE, 100), (FILE, 100)]), None).unwrap_err();
        assert_eq!(refusal.offer.unwrap(), "p:1");
        assert_eq!(choose(&record, &nodes([(FILE, 50), (FILE, 100), (FILE, 100)]), None).unwrap().name, "p");
    }

    #[test]
    fn a_running_node_wins_a_tie_only_against_a_file_whose_machine_has_failed() {
        let seen = |offset, has_closed| {
            Some(Earlier { end: Place::new("x", offset), has_closed, has_saved: false, lacks_file: false })
        };
        for (syncs_always, earlier, expected) in [
            (true, None, "p"),
            (false, seen(50, true), "p"),
            (false, seen(50, false), "a"),
            (false, seen(51, false), "p"),
            (false, None, "offers p:1"),
        ] {
            let mut nodes = nodes([(RUNNING, 40), (FILE, 40), (FILE, 40)]);
            (nodes[2].details.syncs_always, nodes[2].details.earlier) = (syncs_always, earlier);
            assert_eq!(outcome(&nodes), expected, "{syncs_always} {earlier:?}");
        }
        let mut nodes = nodes([(FILE, 40), (RUNNING, 40), (FILE, 10)]);
        nodes[2].details.earlier = seen(50, true);
        assert_eq!(outcome(&nodes), "b", "the primary's file is an old one");
    }
}
