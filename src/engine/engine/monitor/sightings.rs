//! Remembers which copy of the data each node holds.

use std::time::Duration;

use super::{absences, losses, promotions, reboot, requests};
use crate::engine::fence::messages::{Details, Lag, NodeStatus};
use crate::engine::policy::{Disk, Traffic};
use crate::engine::state::addresses::Address;
use crate::engine::state::context::Context;
use crate::engine::state::copies::{Evidence, Line, Sighting, Succession};
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef};
use crate::engine::state::life::Life;
use crate::protocol::copy::{DataCopy, Excess};
use crate::protocol::info::Info;
use crate::types::time::Time;

/// No machine restarts within this time after its last reply.
const SHORTEST_BOOT: Duration = Duration::from_secs(2);
/// A node that is tried once a second has at most this uptime at its first report.
const YOUNG_SECONDS: u64 = 2;

/// `was_loading`: the node's previous reply said that it loads its data.
pub(super) fn on_info_reply(
    group: &mut Group,
    which: &InstanceRef,
    (info, was_loading): (&Info<'_>, bool),
    cx: &mut Context<'_>,
) {
    let Some(instance) = group.get(which) else { return };
    let node = group.copies.key(&instance.address);
    let mark = instance.data().and_then(|data| data.mark);
    let evidence = Evidence::of(info).map(|it| group.copies.trace(&node, info.run_id, it.marked(mark)));
    let line = group.copies.of_primary();
    if let Some(data) = group.get_mut(which).and_then(Instance::data_mut) {
        data.copy = evidence.map(|evidence| evidence.copy);
        absences::on_report(data, info, line);
    }
    let Some(evidence) = evidence else { return };
    let end = evidence.copy.end();
    let life = match group.copies.sighting(&node) {
        Some(last) if last.run_id == info.run_id => last.life.continued(info, end, evidence.has_synchronized),
        last => {
            let is_young = was_loading || info.uptime.is_none_or(|seconds| seconds <= YOUNG_SECONDS);
            Life::new(info, end, last.and_then(|last| last.as_earlier()), is_young)
        }
    };
    let same_process = group.copies.sighting(&node).filter(|last| last.run_id == info.run_id);
    let started_in_pause = same_process.map_or(group.pause.holds(cx.now), |last| last.started_in_pause);
    let (run_id, generation) = (info.run_id.to_owned(), group.generation);
    let sighting =
        Sighting { run_id, at: cx.now, generation, evidence, life, has_closed: false, started_in_pause };
    let last = group.copies.note(node, sighting, group.replicas.len() + 1);
    match (which, last) {
        (InstanceRef::Primary, _) if evidence.is_primary => {
            note_line(group, evidence.copy, life.traffic, info, cx);
            reboot::note_serving(group, cx.now);
            absences::on_primary_report(group, life.has_changed, cx);
            let linked_before = group.marker.replicas;
            group.marker.count_replicas(info);
            if group.marker.replicas < linked_before {
                // Their reports show which of them has lost its link.
                requests::ask_replicas_info(group, cx);
            }
        }
        (InstanceRef::Replica(name), Some(last)) => {
            promotions::note(group, name, &last, info, cx);
            note_received(group, &evidence.copy);
            if info.link_up && last.run_id == info.run_id {
                losses::on_synchronized(group, name, &last, &evidence.copy, cx);
            }
        }
        (
            InstanceRef::Primary | InstanceRef::Replica(_) | InstanceRef::Peer(_) | InstanceRef::Former(_),
            _,
        ) => {}
    }
}

/// Remembers what the primary holds, and begins the comparison if it is another process than before.
fn note_line(group: &mut Group, copy: DataCopy, traffic: Traffic, info: &Info<'_>, cx: &Context<'_>) {
    let node = group.primary.address.shown_with_port(cx.shared.announce_hostnames);
    let line = Line {
        copy,
        node: node.clone(),
        run_id: info.run_id.to_owned(),
        at: cx.now,
        appends: info.appends,
        traffic,
        bytes_per_second: group.copies.line.as_ref().and_then(|last| last.rate_until(&copy, cx.now)),
    };
    if let Some(last) = group.copies.line.replace(line).filter(|last| last.run_id != info.run_id) {
        let is_restart = last.node == node;
        // What an earlier change may have lost is still at stake.
        let earlier = group.copies.succession.take().map(|earlier| earlier.before);
        let before = earlier.filter(|earlier| earlier.copy.beyond(&last.copy).is_certain()).unwrap_or(last);
        group.copies.succession = Some(Box::new(Succession {
            before,
            since: cx.now,
            is_restart,
            has_sent_all: false,
            lacks_writes: None,
            may_lack_end: false,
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

/// The command connection to a node has ended.
pub(super) fn on_disconnect(group: &mut Group, which: &InstanceRef, cx: &mut Context<'_>) {
    if *which == InstanceRef::Primary
        && let Some(data) = group.primary.data_mut()
    {
        group.copies.alive_until = data.served_at;
        if data.served_at.is_some_and(|at| data.closed_at < Some(at) && cx.now.since(at) < SHORTEST_BOOT) {
            data.closed_at = Some(cx.now);
        }
    }
    let has_just_replied = |node: &&Instance| {
        node.data().and_then(|data| data.alive_at).is_some_and(|at| cx.now.since(at) < SHORTEST_BOOT)
    };
    let Some(node) = group.get(which).filter(has_just_replied).map(|node| group.copies.key(&node.address))
    else {
        return;
    };
    let Some(last) = group.copies.sighting(&node).filter(|last| !last.has_closed) else { return };
    last.has_closed = true;
    if *which != InstanceRef::Primary && group.primary_works() {
        requests::ask_info(group, &InstanceRef::Primary, cx);
        group.marker.next_at = cx.now;
    }
}

/// Adds what monitoring knows to the answer that a claim has received from the node at this address.
pub(crate) fn complete(details: &mut Details, status: &NodeStatus, at: &Address, group: &Group, now: Time) {
    let run_id = status.run_id.as_str();
    let (key, mark) = (group.copies.key(at), details.mark);
    details.evidence = details.evidence.map(|it| group.copies.trace(&key, run_id, it.marked(mark)));
    let own = details.copy(status);
    details.lag = match group.copies.of_primary().map(|line| line.beyond(&own)) {
        Some(Excess::Certain(_)) => Lag::Behind,
        Some(Excess::Nothing) if status.was_linked => Lag::KeptUp,
        Some(Excess::Nothing | Excess::Unknown) | None => Lag::Unknown,
    };
    let last = group.copies.last(at);
    details.earlier = last.and_then(|it| if it.run_id == run_id { it.life.earlier } else { it.as_earlier() });
    details.is_silent &= details.lag != Lag::KeptUp;
    let node = group.replicas.values().chain([&group.primary]).find(|node| node.run_id == run_id);
    let may_save = node.and_then(|node| node.data()?.may_save);
    details.has_persisted =
        details.evidence.and_then(|it| group.copies.has_persisted(&it, details.earlier, may_save));
    let is_from_file = !status.was_linked
        && !status.empty
        && last.is_none_or(|it| it.run_id != run_id || it.life.has_only_its_files);
    details.is_persistence_pending = is_from_file && may_save.is_none() && details.has_persisted.is_none();
    details.syncs_always = node.and_then(Instance::data).is_some_and(|data| data.rules_poll.syncs_always);
    details.has_just_joined = node.and_then(Instance::data).is_some_and(|data| data.joined_run_id == run_id);
    if node.is_some_and(|node| node.cannot_save(now)) {
        details.disk = Disk::Fails;
    }
    details.is_left_alone = node.is_some_and(promotions::was_promoted_in_pause);
}
