//! Writes a new [mark] to the primary when its data, its replication id or its number of
//! replicas has changed.
//!
//! A mark is a write, and CLIENT PAUSE blocks it. So marks have a connection of their own.

use std::time::Duration;

use super::connecting::{self, send_for_marks};
use super::requests;
use super::write_rules::kept_error;
use crate::engine::state::context::{Context, words};
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef, Kind};
use crate::engine::state::links::{Channel, Tag};
use crate::engine::state::marker::{MarkStep, Reading};
use crate::protocol::copy::Place;
use crate::protocol::info::Info;
use crate::protocol::mark::{self, Mark};
use crate::protocol::resp::Reply;
use crate::protocol::role::Role;
use crate::types::action::Action;
use crate::types::text::cut;

/// The time between two looks at the primary.
const PERIOD: Duration = Duration::from_secs(1);
/// The same after a refusal.
const REFUSED_PERIOD: Duration = Duration::from_secs(10);
/// The connection is closed if a reply takes longer.
const REPLY_LIMIT: Duration = Duration::from_secs(10);
/// Longest list of commands that is kept, in bytes. Redis with its modules has 4 kB.
const LONGEST_LIST: usize = 1 << 16;
/// These errors end by themselves, or repeat an earlier one.
const PASSING: [&str; 8] =
    ["OOM", "NOREPLICAS", "READONLY", "BUSY", "LOADING", "MISCONF", "MASTERDOWN", "EXECABORT"];

/// A node that couldn't load a file with a mark.
pub(crate) fn unfit_node(group: &Group) -> Option<&Instance> {
    let mut nodes = std::iter::once(&group.primary).chain(group.replicas.values());
    nodes.find(|node| node.data().is_some_and(|data| data.lacks_functions))
}

fn writes_marks(group: &Group) -> bool {
    group.has_marks() && unfit_node(group).is_none()
}

/// A mark must go if it is turned off, or if a replica could not load it.
fn removes_mark(group: &Group) -> bool {
    let is_off = group.options.durability.marks == Some(false) && !group.duties.observe;
    (is_off || group.has_marks() && !writes_marks(group))
        && !group.marker.is_removed
        && group.primary.data().is_some_and(|data| !data.lacks_functions)
}

/// Looks at the primary if that is due.
pub(crate) fn poll(group: &mut Group, cx: &mut Context<'_>) {
    let writes = writes_marks(group) && group.replicas.len() > 0;
    let Some(link) = cx.shared.links.get(group.primary.link) else { return };
    let is_wanted = (writes || removes_mark(group)) && group.primary_works() && link.is_established();
    let open = link.marks.as_ref().map(|conn| (conn.id, !conn.pending.is_empty()));
    match open {
        Some((conn, is_awaited)) if !is_wanted || is_awaited => {
            if !is_wanted || cx.due(group.marker.asked_at + REPLY_LIMIT, "the reply to a mark") {
                cx.shared.links.forget_conn(conn);
                cx.out.push(Action::Close { conn });
            }
        }
        _ if is_wanted && cx.due(group.marker.next_at, "mark") => {
            if open.is_none() {
                connecting::connect(group, &InstanceRef::Primary, group.primary.link, Channel::Marks, cx);
            }
            (group.marker.asked_at, group.marker.next_at) = (cx.now, cx.now + PERIOD);
            group.marker.is_removed &= !writes;
            cx.wake_at(cx.now + PERIOD, "mark");
            if writes && (open.is_none() || group.marker.writes.is_empty()) {
                ask_for_commands(group, cx);
            }
            // In this order the offset of a mark is above that of its predecessor.
            send_for_marks(group, requests::mark_request(group), Tag::Marker(MarkStep::Read), cx);
            let info = words([
                group.renamed("INFO"),
                "server",
                "replication",
                "memory",
                "keyspace",
                "stats",
                "commandstats",
            ]);
            send_for_marks(group, info, Tag::Marker(MarkStep::Report), cx);
        }
        Some(_) | None => {}
    }
}

/// See [`crate::engine::state::marker::Marker::may_write`].
fn ask_for_commands(group: &mut Group, cx: &mut Context<'_>) {
    for category in ["write", "read", "fast", "slow"] {
        let step = if category == "write" { MarkStep::Writes } else { MarkStep::Categorized };
        let list = words([group.renamed("COMMAND"), "LIST", "FILTERBY", "ACLCAT", category]);
        send_for_marks(group, list, Tag::Marker(step), cx);
    }
}

/// The reply to COMMAND LIST, separated by spaces.
fn command_names(reply: &Reply) -> String {
    let names: Vec<&str> = reply.elements().unwrap_or_default().iter().filter_map(Reply::text).collect();
    cut(&names.join(" "), LONGEST_LIST).to_owned()
}

/// A node's mark, on its monitoring connection. The reply to INFO follows.
pub(crate) fn on_node_reply(group: &mut Group, which: &InstanceRef, reply: &Reply) {
    if let Some(data) = group.get_mut(which).and_then(Instance::data_mut) {
        data.mark = Mark::of(reply);
    }
}

/// A reply on the connection for marks. Returns whether no more are awaited.
pub(crate) fn on_reply(group: &mut Group, step: MarkStep, reply: &Reply, cx: &mut Context<'_>) -> bool {
    let error = reply.text().filter(|_| matches!(reply, Reply::Error(_)));
    let is_missing = error.is_some_and(|text| text.contains("Function not found"));
    // Another daemon was faster.
    let is_late = |text: &str| text.contains("not found") || text.contains("already exists");
    let is_lasting = |text: &&str| !PASSING.iter().any(|code| text.starts_with(code)) && !is_late(text);
    if let Some(text) = error.filter(is_lasting) {
        refused(group, text, cx);
    }
    match step {
        MarkStep::Writes => group.marker.set_writes(command_names(reply)),
        MarkStep::Categorized => group.marker.add_categorized(&command_names(reply)),
        MarkStep::Read => {
            let without = if is_missing { Reading::Missing } else { Reading::Unknown };
            group.marker.read = Mark::of(reply).map_or(without, Reading::Found);
            if error.is_none() && group.marker.read == Reading::Unknown {
                refused(group, "another library has the function vedette_mark", cx);
            }
        }
        MarkStep::Report => match (std::mem::take(&mut group.marker.read), reply) {
            (Reading::Missing, Reply::Bulk(text)) => replace(group, None, text, cx),
            (Reading::Found(mark), Reply::Bulk(text)) => replace(group, Some(mark), text, cx),
            _ => {}
        },
        MarkStep::Written if error.is_none() => group.marker.refusal = None,
        MarkStep::Queued | MarkStep::Written => {}
    }
    matches!(step, MarkStep::Report | MarkStep::Written)
}

fn refused(group: &mut Group, error: &str, cx: &mut Context<'_>) {
    if !writes_marks(group) {
        // A daemon without these rights has written none.
        group.marker.is_removed = true;
        return;
    }
    let error = kept_error(error);
    let text = format!(
        "The primary of '{}' refuses marks, so append-only files can't be compared after a restart: {error}",
        group.name
    );
    cx.warn_once(Some(group), &format!("marks of {}", group.name), text);
    (group.marker.refusal, group.marker.next_at) = (Some(error), cx.now + REFUSED_PERIOD);
}

/// Replaces or removes the primary's mark, if that is due. `text` is its INFO.
fn replace(group: &mut Group, last: Option<Mark>, text: &[u8], cx: &mut Context<'_>) {
    let Some(info) = Info::parse(text).filter(|info| info.role == Some(Role::Primary)) else { return };
    group.marker.count_replicas(&info);
    let is_foreign = std::mem::replace(&mut group.marker.known, last) != last;
    // A file whose marks are skipped would seem older than it is. One that lacks a mark is only unknown.
    let has_own_user = requests::auth(group, Kind::Primary, false, cx).is_some_and(|auth| auth.len() > 2);
    let is_atomic = !(has_own_user && info.may_skip_transactions());
    let next = if writes_marks(group) {
        let next = Mark {
            place: Place::new(info.replication_id, info.sent),
            activity: mark::activity(text, |command| group.marker.may_write(command)),
            replicas: info.replicas.iter().filter(|replica| replica.online).count(),
        };
        // A full server accepts FUNCTION DELETE and refuses FUNCTION LOAD, which would leave it without a mark.
        let could_lose_mark = !is_atomic && last.is_some() && info.memory.is_about_to_refuse(info.keys);
        if group.marker.writes.is_empty() || could_lose_mark || !may_mark(group, &info, last) {
            return;
        }
        if !is_due(last, next, is_foreign) {
            group.marker.refusal.take_if(|_| last.is_some_and(|last| last.activity == next.activity));
            return;
        }
        Some(next)
    } else if last.is_none() {
        group.marker.is_removed = true;
        return;
    } else {
        None
    };
    group.marker.known = next;
    let function = group.renamed("FUNCTION");
    let delete = last.map(|mark| words([function, "DELETE", &mark.name()]));
    let load = next.map(|mark| words([function, "LOAD", &mark.code()]));
    let [multi, exec] = ["MULTI", "EXEC"].map(|word| is_atomic.then(|| words([group.renamed(word)])));
    let mut all = [multi, delete, load, exec].into_iter().flatten().peekable();
    while let Some(args) = all.next() {
        let step = if all.peek().is_some() { MarkStep::Queued } else { MarkStep::Written };
        send_for_marks(group, args, Tag::Marker(step), cx);
    }
}

/// A restarted primary keeps the mark of its file until it was compared. In a strict group only the recorded stream gets
/// marks, so no mark is later than those of that stream.
fn may_mark(group: &Group, info: &Info<'_>, last: Option<Mark>) -> bool {
    let is_settled = match &group.strict.record {
        Some(record) => record.id == info.replication_id,
        None => group.copies.restart().is_none(),
    };
    let is_writable = group.primary.data().is_some_and(|data| data.write_refusal.is_none());
    // A daemon that has just started doesn't know of a restart. A linked replica shows that the comparison is over.
    let is_marked = last.is_some_and(|last| last.place.is_of(info.replication_id));
    let is_in_use =
        info.replicas.iter().any(|replica| replica.online) || is_marked && info.good_replicas.is_none();
    is_settled && is_writable && is_in_use && group.failover.is_none()
}

/// `is_foreign`: another daemon has written the last mark since the previous look. That one goes on writing them.
fn is_due(last: Option<Mark>, next: Mark, is_foreign: bool) -> bool {
    let Some(last) = last.filter(|last| last.place.stream == next.place.stream) else { return true };
    // A replica that was lost misses the next mark, and is then known to have no more than the others.
    last.place.offset < next.place.offset
        && (last.replicas != next.replicas || last.activity != next.activity && !is_foreign)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_is_due_after_a_change_that_no_other_daemon_attends_to() {
        let mark =
            |id, offset, activity, replicas| Mark { place: Place::new(id, offset), activity, replicas };
        let last = mark("a", 100, 5, 2);
        assert!(is_due(None, last, true));
        for (next, is_foreign, expected, case) in [
            (mark("a", 900, 5, 2), false, false, "hellos"),
            (mark("a", 900, 6, 2), false, true, "a write"),
            (mark("a", 900, 6, 2), true, false, "another daemon has just marked"),
            (mark("a", 900, 0, 2), false, true, "CONFIG RESETSTAT"),
            (mark("a", 900, 5, 1), true, true, "a replica is lost"),
            (mark("b", 0, 5, 2), true, true, "another primary"),
            (mark("a", 100, 6, 1), false, false, "the order would be unknown"),
        ] {
            assert_eq!(is_due(Some(last), next, is_foreign), expected, "{case}");
        }
    }
}
