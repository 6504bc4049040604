//! Remembers which copy of the data each node holds.

use std::time::Duration;

use super::{losses, reboot, requests, stand_in};
use crate::engine::fence::messages::{Details, NodeStatus};
use crate::engine::state::addresses::Address;
use crate::engine::state::context::Context;
use crate::engine::state::copies::{Evidence, Line, Sighting, Succession};
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef};
use crate::engine::state::links::Link;
use crate::protocol::copy::{DataCopy, Excess};
use crate::protocol::info::Info;
use crate::types::time::Time;

/// No machine restarts within this time after its last reply.
const SHORTEST_BOOT: Duration = Duration::from_secs(2);

fn key(group: &Group, at: &Address) -> String {
    let pod = group.copies.pods.iter().find(|(_, address)| address.same(at));
    pod.map_or_else(|| at.shown_with_port(false), |(name, _)| name.clone())
}

pub(super) fn on_info_reply(group: &mut Group, which: &InstanceRef, info: &Info<'_>, cx: &mut Context<'_>) {
    let Some(node) = group.get(which).map(|node| key(group, &node.address)) else { return };
    let evidence = Evidence::of(info).map(|evidence| group.copies.trace(&node, info.run_id, evidence));
    if let Some(data) = group.get_mut(which).and_then(Instance::data_mut) {
        data.copy = evidence.map(|evidence| evidence.copy);
        data.was_outlived &= !info.link_up;
    }
    let Some(evidence) = evidence else { return };
    let (run_id, generation) = (info.run_id.to_owned(), group.generation);
    let sighting = Sighting { run_id, at: cx.now, generation, evidence, left_at: None, has_closed: false };
    let last = group.copies.note(node, sighting, group.replicas.len() + 1);
    match (which, last) {
        (InstanceRef::Primary, _) if evidence.is_primary => {
            note_line(group, evidence.copy, info, cx);
            note_lost_replicas(group, info, cx);
            reboot::note_outlived(group, cx);
        }
        (InstanceRef::Replica(name), Some(last)) => {
            stand_in::note(group, name, &last, info, cx);
            note_received(group, &evidence.copy);
            if info.link_up && last.run_id == info.run_id {
                losses::on_synchronized(group, name, &last.evidence, &evidence.copy, cx);
            }
        }
        (
            InstanceRef::Primary | InstanceRef::Replica(_) | InstanceRef::Peer(_) | InstanceRef::Former(_),
            _,
        ) => {}
    }
}

/// Remembers what the primary holds, and begins the comparison if it is another process than before.
fn note_line(group: &mut Group, copy: DataCopy, info: &Info<'_>, cx: &Context<'_>) {
    let node = group.primary.address.shown_with_port(cx.shared.announce_hostnames);
    let line =
        Line { copy, node: node.clone(), run_id: info.run_id.to_owned(), at: cx.now, appends: info.appends };
    if let Some(last) = group.copies.line.replace(line).filter(|last| last.run_id != info.run_id) {
        let is_restart = last.node == node;
        // What an earlier change may have lost is still at stake.
        let earlier = group.copies.succession.take().map(|earlier| earlier.before);
        let before = earlier.filter(|earlier| earlier.copy.beyond(&last.copy).is_certain()).unwrap_or(last);
        let is_intended = group.pause.holds(cx.now);
        group.copies.succession = Some(Box::new(Succession {
            before,
            since: cx.now,
            is_restart,
            is_intended,
            has_sent_all: false,
        }));
        for copy in group.replicas.values().filter_map(Instance::copy).collect::<Vec<_>>() {
            note_received(group, &copy);
        }
    }
    if let Some(succession) = group.copies.succession.as_mut().filter(|it| it.is_restart) {
        succession.has_sent_all = !info.appends && info.fork.is_some() && info.full_syncs > Some(0);
    }
}

/// After a restart of the primary, a replica shows how far the earlier process had come.
fn note_received(group: &mut Group, copy: &DataCopy) {
    let Some(before) = group.copies.succession.as_mut().filter(|it| it.is_restart).map(|it| &mut it.before)
    else {
        return;
    };
    if copy.has_stream_of(&before.copy) && before.copy.beyond(copy) == Excess::Nothing {
        before.copy = copy.reaching(copy.offset(), copy.offset());
    }
}

/// A replica that neither this daemon nor its primary reaches receives nothing more.
fn note_lost_replicas(group: &mut Group, info: &Info<'_>, cx: &Context<'_>) {
    let is_away = |node: &&Instance| {
        node.is_down() || !cx.shared.links.get(node.link).is_some_and(Link::is_established)
    };
    let is_listed =
        |at: &Address| info.replicas.iter().any(|it| cx.shared.names.equals(at, it.host, it.port));
    let away = group
        .replicas
        .values()
        .filter(is_away)
        .map(|node| (key(group, &node.address), is_listed(&node.address)));
    let line = group.copies.of_primary().unwrap_or_default();
    for (node, is_listed) in away.collect::<Vec<_>>() {
        if let Some(last) =
            group.copies.sighting(&node).filter(|last| last.evidence.copy.has_stream_of(&line))
        {
            last.left_at = last.left_at.or(Some(info.sent)).filter(|_| !is_listed);
        }
    }
}

/// The command connection to a node has ended.
pub(super) fn on_disconnect(group: &mut Group, which: &InstanceRef, cx: &mut Context<'_>) {
    let has_just_replied = |node: &&Instance| {
        node.data().and_then(|data| data.alive_at).is_some_and(|at| cx.now.since(at) < SHORTEST_BOOT)
    };
    let Some(node) = group.get(which).filter(has_just_replied).map(|node| key(group, &node.address)) else {
        return;
    };
    let Some(last) = group.copies.sighting(&node).filter(|last| !last.has_closed) else { return };
    last.has_closed = true;
    if *which != InstanceRef::Primary && group.primary_works() {
        requests::ask_info(group, &InstanceRef::Primary, cx);
    }
}

/// Adds what monitoring knows to the answer that a claim has received from the node at this address.
pub(crate) fn complete(details: &mut Details, status: &NodeStatus, at: &Address, group: &Group, now: Time) {
    let run_id = status.run_id.as_str();
    details.evidence = details.evidence.map(|evidence| group.copies.trace(&key(group, at), run_id, evidence));
    let node = group.replicas.values().chain([&group.primary]).find(|node| node.run_id == run_id);
    details.syncs_always = node.and_then(Instance::data).is_some_and(|data| data.rules_poll.syncs_always);
    details.cannot_save = node.is_some_and(|node| node.cannot_save(now));
    details.is_left_alone = node.is_some_and(stand_in::was_promoted_in_pause);
    details.stands_in = stand_in::find(group).is_some_and(|node| node.run_id == run_id);
}
