//! Reports what an old primary had beyond the new one, and lets its demotion wait for a snapshot of it.
//!
//! Without `vedette rescue-dir` nothing waits: the report uses the INFO that follows the demotion. A node keeps its
//! replication id and offset until it has synchronized.

use std::net::SocketAddr;
use std::time::Duration;

use super::{changes, losses, requests};
use crate::engine::state::addresses::Address;
use crate::engine::state::context::Context;
use crate::engine::state::demotions::{Demotion, Position, Stage};
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef, Kind};
use crate::protocol::copy::Excess;
use crate::protocol::history::History;
use crate::protocol::role::Role;
use crate::types::action::{Action, Level, Observation};
use crate::types::explanation::grouped;
use crate::types::rescue::{Outcome, Request, TIME_LIMIT};
use crate::types::time::Time;

/// How long a comparison waits for the INFO of the old and the new primary.
const INFO_WAIT: Duration = Duration::from_secs(2);

/// What the caller does with an old primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    Demote,
    /// The snapshot was just requested. Clients should ask for the primary again, because their writes are lost.
    DisconnectClients,
    Wait,
}

/// Makes a node a replica of `target` over its monitoring connection, unless its snapshot is awaited. Returns whether the
/// commands were sent.
pub(crate) fn demote(group: &mut Group, which: &InstanceRef, target: &Address, cx: &mut Context<'_>) -> bool {
    match (next_for_instance(group, which, cx), group.get(which)) {
        (Some(Next::Demote) | None, _) => return changes::reconfigure(group, which, Some(target), cx),
        (Some(Next::DisconnectClients), Some(node)) => changes::disconnect_clients(group, node, cx),
        (Some(Next::DisconnectClients | Next::Wait), _) => {}
    }
    false
}

/// Asks for the role of a node that was just sent SLAVEOF: by INFO if the report needs its last offset.
pub(crate) fn ask_role(group: &mut Group, which: &InstanceRef, cx: &mut Context<'_>) {
    let demotion = group.get(which).and_then(|node| group.demotions.get(&key(&node.address)));
    if demotion.is_some_and(|demotion| demotion.stage == Stage::Released) {
        requests::ask_info(group, which, cx);
    } else {
        requests::ask_role(group, which, cx);
    }
}

/// `None` unless the instance reports itself as a primary.
fn next_for_instance(group: &mut Group, which: &InstanceRef, cx: &mut Context<'_>) -> Option<Next> {
    let node = group.get(which)?;
    let data = node.data().filter(|data| data.role == Role::Primary)?;
    let (address, run_id, position) = (node.address.clone(), node.run_id.clone(), position(node)?);
    let is_asked = data.info_pending > 0 || data.loading;
    let next = next(group, &address, &run_id, position, cx);
    let is_unmeasured = |demotion: &Demotion| demotion.stage == Stage::Comparing && !demotion.is_measured;
    if !is_asked && group.demotions.get(&key(&address)).is_some_and(is_unmeasured) {
        requests::ask_info(group, which, cx);
    }
    Some(next)
}

/// Call this before a primary is made a replica, and again until it allows that. The wait is at most [`TIME_LIMIT`] and
/// a few seconds. The caller passes later replies to [`note`].
pub(crate) fn next(
    group: &mut Group,
    at: &Address,
    run_id: &str,
    position: Position,
    cx: &mut Context<'_>,
) -> Next {
    let (name, term) = (key(at), (run_id.to_owned(), position.previous));
    // A node refuses SLAVEOF and PSYNC while it loads its data.
    if position.is_loading() || group.demotions.get(&name).is_none_or(|known| known.term != term) {
        let nodes: Vec<String> =
            group.replicas.values().chain([&group.primary]).map(|node| key(&node.address)).collect();
        group.demotions.retain(|name, _| nodes.contains(name));
        let stage = if cx.shared.node.has_rescue_dir { Stage::Comparing } else { Stage::Released };
        let new = Demotion {
            term,
            position,
            is_measured: false,
            stage,
            since: cx.now,
            is_fetching: false,
            saved: None,
        };
        group.demotions.insert(name.clone(), new);
    }
    let primary = successor(group, &name);
    let Some(demotion) = group.demotions.get_mut(&name) else { return Next::Demote };
    match demotion.stage {
        Stage::Comparing => {
            let is_known = demotion.is_measured && primary.is_some();
            if !is_known && !cx.due(demotion.since + INFO_WAIT, "INFO of the old primary") {
                return Next::Wait;
            }
            let position = demotion.position;
            let has_nothing =
                position.is_empty() || primary.is_some_and(|it| position.beyond(&it) == Excess::Nothing);
            if let Some(ip) = at.ip.filter(|_| !(is_known && has_nothing)) {
                (demotion.stage, demotion.since, demotion.is_fetching) = (Stage::Rescuing, cx.now, true);
                request_snapshot(group, name, SocketAddr::new(ip, at.port), cx);
                return Next::DisconnectClients;
            }
        }
        Stage::Rescuing => {
            if demotion.is_fetching && !cx.due(demotion.since + TIME_LIMIT + INFO_WAIT, "the snapshot") {
                return Next::Wait;
            }
            demotion.is_fetching = false;
        }
        Stage::Released | Stage::Reported => return Next::Demote,
    }
    demotion.release(cx.now);
    Next::Demote
}

fn request_snapshot(group: &Group, node: String, at: SocketAddr, cx: &mut Context<'_>) {
    let text = format!(
        "The old primary '{node}' of '{}' stays a primary until its snapshot is saved, for at most {} s",
        group.name,
        TIME_LIMIT.as_secs()
    );
    cx.log(Level::Notice, Some(group), text);
    let mut logins: Vec<_> = [false, true]
        .into_iter()
        .filter_map(|former| requests::auth(group, Kind::Replica, former, cx))
        .collect();
    logins.dedup();
    let request =
        Request { group: group.name.clone(), node, at, logins, info: group.renamed("INFO").to_owned() };
    cx.out.push(Action::Rescue(Box::new(request)));
}

/// The snapshot is saved, or has failed.
pub(crate) fn on_outcome(group: &mut Group, Outcome { node, result, .. }: Outcome, cx: &mut Context<'_>) {
    let name = &group.name;
    let text = match &result {
        Ok(saved) => format!(
            "The snapshot of the old primary '{node}' of '{name}' is saved. To copy keys back: \
             vedette restore {} --into-group {name} --keys PATTERN",
            saved.arguments
        ),
        Err(reason) => format!(
            "This daemon has no snapshot of the old primary '{node}' of '{name}': {reason}. Another daemon may have one"
        ),
    };
    cx.log(Level::Warning, Some(group), text);
    cx.observe(Observation::Rescue { is_saved: result.is_ok() });
    if let Some(demotion) = group.demotions.get_mut(&node).filter(|demotion| demotion.is_fetching) {
        (demotion.is_fetching, demotion.saved) = (false, result.ok());
    }
    // The reply lets the coordination continue.
    let replica = group.replicas.values().find(|replica| key(&replica.address) == node);
    if let Some(which) = replica.map(|replica| InstanceRef::Replica(replica.name.clone())) {
        requests::ask_info(group, &which, cx);
    }
    cx.shared.marked.insert(group.id);
}

/// Records the INFO that a monitoring connection has just delivered.
pub(crate) fn on_info_reply(group: &mut Group, which: &InstanceRef, asked_at: Time) {
    let Some(node) = group.get(which).filter(|_| !group.demotions.is_empty()) else { return };
    if let (Some(position), Some(data)) = (position(node), node.data()) {
        let (at, role) = (node.address.clone(), data.role);
        note(group, &at, position, role, asked_at);
    }
}

/// Records a reply to INFO that was requested at `asked_at`.
pub(crate) fn note(group: &mut Group, at: &Address, position: Position, role: Role, asked_at: Time) {
    let demotion = group.demotions.get_mut(&key(at));
    let Some(demotion) = demotion.filter(|demotion| asked_at >= demotion.since) else { return };
    if role == Role::Replica && matches!(demotion.stage, Stage::Comparing | Stage::Rescuing) {
        // Another daemon has demoted it.
        demotion.release(asked_at);
    }
    // A primary without a backlog takes a new id when it is asked for a snapshot.
    let is_same =
        position.id == demotion.position.id || demotion.position.is_loading() || role == Role::Primary;
    if position.is_loading() || demotion.stage == Stage::Released && demotion.is_measured {
        return;
    }
    if is_same {
        (demotion.position, demotion.is_measured) = (position, true);
    } else if !demotion.is_fetching && demotion.saved.is_none() {
        // It has synchronized already. So another daemon has demoted it, and reports it.
        demotion.stage = Stage::Reported;
    }
}

/// Reports each demoted primary once, as soon as both offsets are known.
pub(crate) fn report(group: &mut Group, cx: &mut Context<'_>) {
    let released = group.demotions.iter().filter(|(_, it)| it.stage == Stage::Released && !it.is_fetching);
    for node in released.map(|(node, _)| node.clone()).collect::<Vec<_>>() {
        let primary = successor(group, &node);
        let Some(demotion) = group.demotions.get_mut(&node) else { continue };
        let last = demotion.is_measured.then_some(demotion.position);
        let both = last.zip(primary);
        if both.is_none() && !cx.due(demotion.since + INFO_WAIT, "INFO of the old primary") {
            continue;
        }
        demotion.stage = Stage::Reported;
        let excess = both.map_or(Excess::Unknown, |(last, primary)| last.beyond(&primary));
        // Its last INFO showed no keys.
        let was_empty = last.is_none() && demotion.saved.is_none() && demotion.position.is_empty();
        if excess == Excess::Nothing || was_empty {
            continue;
        }
        let saved = demotion.saved.take();
        let address = group.replicas.values().map(|replica| &replica.address).find(|at| key(at) == node);
        let seen = address.and_then(|at| group.copies.last(at)).zip(primary.and_then(|it| it.copy));
        if excess.bytes().is_none() && seen.is_some_and(|(seen, primary)| seen.is_accounted_for(&primary)) {
            continue;
        }
        let fate = match (&saved, last) {
            (Some(saved), Some(last)) if last.offset > saved.offset => {
                format!(". Its snapshot lacks up to {} of these bytes", grouped(last.offset - saved.offset))
            }
            (Some(_), Some(_)) => ". Its snapshot has them".to_owned(),
            (Some(_), None) => ". Its snapshot may lack the last ones".to_owned(),
            (None, _) => String::new(),
        };
        // A new stream without offsets may have no writes.
        let (has, excess) =
            if excess.bytes().is_some() { ("has", excess) } else { ("may have", Excess::Unknown) };
        let why = match (excess.bytes(), both) {
            (Some(_), _) => "",
            (None, Some(_)) => " (their replication histories can't be compared)",
            (None, None) => " (an INFO came too late to compare their offsets)",
        };
        let text = format!(
            "The old primary '{node}' of '{}' {has} {} of writes that the new primary lacks{why}, and discards them as a \
             replica{fate}",
            group.name,
            losses::amount(excess)
        );
        let node = address.map_or(node, |at| at.shown_with_port(cx.shared.announce_hostnames));
        losses::report(group, node, (excess, saved.map(|saved| saved.arguments)), text, cx);
    }
}

fn key(at: &Address) -> String {
    at.shown_with_port(false)
}

/// By the instance's last INFO.
fn position(node: &Instance) -> Option<Position> {
    let History { id, previous, offset } = node.data()?.history?;
    Some(Position { id, previous, offset, copy: node.copy() })
}

/// The position of the primary that replaces `old`, by an INFO from after its promotion.
fn successor(group: &Group, old: &str) -> Option<Position> {
    let node = Some(group.current()).filter(|node| key(&node.address) != old)?;
    let data = node.data().filter(|data| data.role == Role::Primary)?;
    position(node).filter(|position| data.replica_history != Some(position.id))
}

/// A replica as a failover saw it.
pub(crate) struct Ranked<'a, H> {
    pub(crate) name: &'a str,
    pub(crate) priority: u32,
    pub(crate) history: H,
    pub(crate) offset: u64,
}

/// The warning if `replica-priority` has passed over a replica that is ahead of the chosen one.
pub(crate) fn priority_warning<'a, H: PartialEq>(
    group: &Group,
    chosen: &Ranked<'_, H>,
    replicas: impl Iterator<Item = Ranked<'a, H>>,
) -> Option<String> {
    let passed_over = replicas.filter(|other| other.priority == 0 || other.priority > chosen.priority);
    let ahead = passed_over.filter(|other| other.history == chosen.history && other.offset > chosen.offset);
    let best = ahead.max_by_key(|other| other.offset)?;
    Some(format!(
        "Replica '{}' of '{}' is promoted because of replica-priority, although '{}' is ahead. Up to {} bytes of writes are lost",
        chosen.name,
        group.name,
        best.name,
        grouped(best.offset - chosen.offset)
    ))
}
