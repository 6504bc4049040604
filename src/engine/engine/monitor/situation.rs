//! Turns what monitoring has observed into the facts of the failover policy.

use std::time::Duration;

use super::{changes, lineage};
use crate::engine::policy::{
    Contact, Data, Disk, EMPTY_REPLICA_WAIT, End, History, Limits, Link, NodeFacts, PrimaryFacts, Promotion,
    Report, Restart, Situation, Upstream,
};
use crate::engine::state::assessment::DownEvidence;
use crate::engine::state::context::Context;
use crate::engine::state::copies::Line;
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Absence, DataNode, Instance, Kind};
use crate::protocol::role::Role;
use crate::types::time::Time;

/// The name of the primary among the facts. No replica can have it.
pub(crate) const PRIMARY: &str = "";
/// As for redis-sentinel, a replica's last reply may be this many PING periods old. While the primary is down, that also
/// limits the age of its INFO.
const PING_VALIDITY: u32 = 5;
/// While the primary is up, a replica's INFO may be this many INFO periods old.
const INFO_VALIDITY: u32 = 3;
/// A refusal of SLAVEOF counts for this time.
const REFUSAL_VALIDITY: Duration = Duration::from_secs(60);

/// The replicas are in the order of [`Group::replicas`].
pub(crate) fn of(group: &Group, cx: &Context<'_>) -> Situation {
    let options = &group.options;
    let listed = group.replicas.values().filter_map(|node| server(group, node, cx));
    // A replica that SENTINEL RESET has removed may still return with its data.
    let removed = group
        .former
        .values()
        .filter(|node| group.copies.last(&node.address).is_some() && !group.replicas.contains(&node.name));
    let removed = removed.map(|node| NodeFacts { name: node.name.clone(), ..NodeFacts::default() });
    Situation {
        primary: primary(group, cx).unwrap_or_default(),
        replicas: listed.chain(removed).collect(),
        is_paused: group.pause.holds(cx.now),
        request: None,
        waiting_since: group.assessment.waiting_since(),
        limits: Limits {
            down_after: options.down_after,
            reboot_down_after: Some(options.reboot_down_after).filter(|period| !period.is_zero()),
            info_period: cx.shared.periods.info_period(),
            hello_period: cx.shared.periods.publish_period(),
            is_fast: !options.fast_down_after.is_zero(),
            empty_replica_wait: options.empty_replica_wait.unwrap_or(EMPTY_REPLICA_WAIT),
            wants_strict: options.strict > 0,
            is_strict: group.is_strict(),
            rules: cx.shared.faults.policy(),
            ..Limits::default()
        },
        now: cx.now,
    }
}

/// Whether only a missing reply could make the primary count as down. That is nearly always so, and then no facts need
/// to be collected.
pub(super) fn is_calm(group: &Group) -> bool {
    group
        .primary
        .data()
        .is_some_and(|data| data.role == Role::Primary && data.rebooted_at.or(data.loading_since).is_none())
        && group.copies.succession.is_none()
        && group.down_evidence.is_none()
        && !group.fast.down()
        && group.strict.starved.is_none()
        && group.replicas.values().filter_map(Instance::data).all(|data| data.promotion.is_none())
}

/// When `down-after-milliseconds` is over for an instance that owes a valid reply.
pub(super) fn overdue_at(group: &Group, instance: &Instance, cx: &Context<'_>) -> Option<Time> {
    let link = cx.shared.links.get(instance.link)?;
    // Time in the queue only delays `+sdown`. An instance that is down stays down while it is reconnected.
    let queued_time = if instance.is_down() { Duration::ZERO } else { link.queued_time(cx.now) };
    Some(link.silent_since()? + group.options.down_after + queued_time)
}

fn primary(group: &Group, cx: &Context<'_>) -> Option<PrimaryFacts> {
    let data = group.primary.data()?;
    let server = server(group, &group.primary, cx)?;
    let overdue_at = overdue_at(group, &group.primary, cx);
    // In TILT it is marked as down only long after its time is over.
    let down_since = group.primary.down_since.map(|since| overdue_at.map_or(since, |at| at.min(since)));
    let succession = group.copies.restart();
    let served_at =
        if succession.is_some() { group.copies.alive_until } else { data.served_at.max(data.closed_at) };
    let seen_by_peer_ago = group.assessment.seen_by_peer_ago(cx.now);
    let is_connected = cx.local_ip(group.primary.link).is_some();
    Some(PrimaryFacts {
        server,
        overdue_at,
        is_agreed_down: false,
        down_for: down_since.map_or(Duration::ZERO, |since| cx.now.since(since)),
        served_ago: served_at.map(|at| cx.now.since(at)).or(seen_by_peer_ago),
        is_better_known_to_peer: served_at.is_none() && seen_by_peer_ago.is_some(),
        reported: group.copies.line.as_ref().map(Line::data),
        bytes_per_second: group.copies.line.as_ref().and_then(|line| line.bytes_per_second),
        before_restart: succession.map(|succession| succession.before.data()),
        restart: restart(group, data, cx.now),
        // An administrator may set the period only when the primary is loading already.
        rebooted_at: data.rebooted_at.or(data.loading_since),
        serves_only_reads: is_connected && data.role == Role::Primary && group.primary.cannot_save(cx.now),
        end: end(group),
        lost_replicas_at: group.strict.starved.map(|(_, since)| since),
    })
}

fn restart(group: &Group, data: &DataNode, now: Time) -> Option<Restart> {
    let needs_commit = matches!(group.down_evidence, Some(DownEvidence::Restarted | DownEvidence::Recreated));
    let has_served = group.copies.line.as_ref().is_some_and(|line| line.run_id == group.primary.run_id);
    let serves_since = group.copies.restart().map(|succession| succession.since);
    let has_restarted = match data.role {
        Role::Primary => serves_since.is_some(),
        Role::Replica => (data.never_linked || data.restarted_at.is_some()) && !has_served,
    };
    let served_for = match serves_since {
        Some(since) if has_served => now.since(since),
        Some(_) | None => Duration::ZERO,
    };
    (needs_commit || has_restarted && group.duties.compare_data)
        .then_some(Restart { served_for, needs_commit })
}

fn end(group: &Group) -> Option<End> {
    match group.down_evidence {
        Some(DownEvidence::Gone | DownEvidence::Recreated) => Some(End::PodDeleted),
        Some(DownEvidence::Ended) => Some(End::ContainerExited),
        Some(DownEvidence::Restarted) | None => group.fast.down().then_some(End::PortClosed),
    }
}

fn server(group: &Group, node: &Instance, cx: &Context<'_>) -> Option<NodeFacts> {
    let data = node.data()?;
    let is_primary = node.kind == Kind::Primary;
    let sighting = group.copies.last(&node.address).filter(|last| last.run_id == node.run_id);
    let refusal = changes::role_refusal(group, node, cx);
    Some(NodeFacts {
        name: if is_primary { PRIMARY.to_owned() } else { node.name.clone() },
        contact: if is_primary { primary_contact(group, cx) } else { replica_contact(group, node, cx) },
        report: Report {
            run_id: node.run_id.clone(),
            upstream: upstream(group, data, cx),
            link: link(group, data, cx.now),
            priority: data.priority,
            offset: data.offset,
            data: data
                .copy
                .map(|copy| Data { copy, traffic: sighting.map(|it| it.life.traffic).unwrap_or_default() }),
            has_aof: sighting.is_some_and(|it| it.evidence.appends),
            is_in_full_sync: data.is_in_full_sync,
            disk: if node.cannot_save(cx.now) { Disk::Fails } else { data.disk },
            refuses_promotion: refusal.is_some_and(|refusal| cx.now.since(refusal.at) < REFUSAL_VALIDITY),
        },
        history: History {
            missed_writes_at: if let Absence::MissedWrites(at) = data.absence { Some(at) } else { None },
            has_persisted: sighting
                .and_then(|it| group.copies.has_persisted(&it.evidence, it.life.earlier, data.may_save)),
            promotion: promotion(data),
            role_since: data.role_at,
            started_in_pause: sighting.is_some_and(|it| it.started_in_pause),
            has_outdated_file: sighting.and_then(|it| it.life.earlier).is_some_and(|it| it.lacks_file),
        },
        is_listed: None,
    })
}

/// The primary can count as down for its role or its data, and still answer.
fn primary_contact(group: &Group, cx: &Context<'_>) -> Contact {
    let node = &group.primary;
    if lineage::owner_of_primary(group, cx).is_some() {
        Contact::OtherGroup
    } else if overdue_at(group, node, cx).is_some_and(|at| at <= cx.now) {
        Contact::Down
    } else if cx.local_ip(node.link).is_some() && lineage::is_identified(node, &cx.shared.links) {
        Contact::Answers
    } else {
        Contact::Disconnected
    }
}

fn replica_contact(group: &Group, node: &Instance, cx: &Context<'_>) -> Contact {
    if node.is_down() {
        return Contact::Down;
    }
    let Some(link) = cx.shared.links.get(node.link).filter(|link| !link.disconnected()) else {
        return Contact::Disconnected;
    };
    let periods = &cx.shared.periods;
    let ping_validity = periods.ping_period() * PING_VALIDITY;
    let info_validity =
        if group.primary.is_down() { ping_validity } else { periods.info_period() * INFO_VALIDITY };
    let has_fresh_info = lineage::is_identified(node, &cx.shared.links)
        && node.data().and_then(|data| data.info_at).is_some_and(|at| cx.now.since(at) <= info_validity);
    if !has_fresh_info || cx.now.since(link.ok_at) > ping_validity {
        return Contact::Silent;
    }
    if lineage::other_group(group, node, cx).is_some() { Contact::OtherGroup } else { Contact::Answers }
}

fn upstream(group: &Group, data: &DataNode, cx: &Context<'_>) -> Option<Upstream> {
    if data.role == Role::Primary {
        return None;
    }

    let mut nodes = std::iter::once(&group.primary).chain(group.replicas.values());
    Some(match nodes.find(|node| data.follows(&node.address, &cx.shared.names)) {
        Some(node) if node.kind == Kind::Primary => Upstream::Member(PRIMARY.to_owned()),
        Some(node) => Upstream::Member(node.name.clone()),
        None if data.is_parked() => Upstream::Parked,
        None => Upstream::Outside,
    })
}

fn link(group: &Group, data: &DataNode, now: Time) -> Link {
    let Some(reported_at) = data.info_at else { return Link::Never };
    let age = now.since(reported_at);
    if data.role == Role::Primary || data.never_linked && !data.link_up {
        return Link::Never;
    }
    if !data.link_up {
        return Link::Down { since: Duration::from_millis(data.link_down_ms).saturating_add(age) };
    }
    let has_stream =
        data.copy.zip(group.copies.of_primary()).is_none_or(|(own, line)| own.has_stream_of(&line));
    if group.primary_works() && end(group).is_none() && has_stream && !data.is_stalled {
        return Link::Flowing;
    }
    Link::Up { silent_for: data.silent_for.saturating_add(age) }
}

fn promotion(data: &DataNode) -> Option<Promotion> {
    let seen = data.promotion?;
    let kind = match seen.primary_away_at {
        Some(_) if seen.is_takeover => Promotion::AfterPrimaryStopped,
        Some(_) => Promotion::AroundPrimarysStop,
        None => Promotion::BesidePrimary,
    };
    (data.role == Role::Primary).then_some(kind)
}
