//! SENTINEL DETACH: a running replica leaves the group with its data.
//!
//! A daemon that lists the node would make it a replica again. So `vedette detach` sends each daemon CHECK, then each
//! daemon FORGET, and only then one daemon STOP. If it ends before STOP, the daemons discover the replica again.

use std::time::Duration;

use super::outcome::{self, BUSY, Outcome, when_saved};
use super::words::Words;
use crate::engine::monitor::{changes, rounds, strict};
use crate::engine::state::addresses::Address;
use crate::engine::state::context::{Context, words as request};
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef};
use crate::engine::state::links::LinkId;
use crate::engine::state::maintenance::{Purpose, Round};
use crate::engine::state::{State, unlisted};
use crate::protocol::info::MAX_REPLICAS;
use crate::protocol::resp::Reply;
use crate::protocol::role::Role;
use crate::types::action::{Actions, Level};
use crate::types::ids::ClientId;
use crate::types::maintenance::DETACH_WITHIN;
use crate::types::text::cut;
use crate::types::time::Time;

/// The time for STOP, and for reports of the primary that still list the node.
const MARGIN: Duration = Duration::from_secs(5);

pub(super) fn detach(
    state: &mut State,
    client: ClientId,
    words: &Words<'_>,
    now: Time,
    out: &mut Actions,
) -> Outcome {
    if let Some(refusal) = words.refusal("DETACH", |_| false) {
        return refusal.into();
    }
    let Some((group, mut cx)) = outcome::named_mut(state, words, now, out) else {
        return Reply::NO_SUCH_GROUP.into();
    };
    let Some(at) = strict::address_in(&words.shown(3), cx.shared) else {
        return Reply::error(format!("ERR '{}' is not HOST:PORT", words.shown(3))).into();
    };
    match (words.lower(4).as_slice(), refusal(group, &at, &cx)) {
        (_, Some(text)) => Reply::error(text).into(),
        (b"check", None) => Reply::OK.into(),
        (b"forget", None) => forget(group, at, client, &mut cx),
        (b"stop", None) => stop(group, &at, client, &mut cx),
        (_, None) => Reply::err("ERR The step must be CHECK, FORGET or STOP").into(),
    }
}

fn refusal(group: &Group, at: &Address, cx: &Context<'_>) -> Option<String> {
    if !group.duties.discover {
        let remedy =
            "remove the labels that the group's Service selects from the Pod, then send it REPLICAOF NO ONE";
        return Some(format!("ERR On Kubernetes the Pods of the group are its nodes: {remedy}"));
    }
    if group.primary.address.same(at) {
        return Some(
            "ERR This node is the primary: move its role first, with 'vedette switchover'".to_owned(),
        );
    }
    if group.failover.is_some() || group.adoption.is_some() {
        return Some("INPROG Failover already in progress".to_owned());
    }
    let Some(record) = &group.strict.record else { return need_of(group, at) };
    let stays = |name: &&String| {
        let address = strict::address_in(name, cx.shared).filter(|address| !address.same(at));
        address.is_some_and(|address| {
            group.decisions.detached_until(&address).is_none_or(|until| until <= cx.now)
        })
    };
    let (left, needed) = (record.nodes.keys().filter(stays).count(), record.confirming() + 2);
    if left < needed {
        return Some(format!(
            "ERR Strict mode needs {needed} data nodes, and {left} would remain: add one first, or lower 'strict'"
        ));
    }
    (!group.primary_works()).then(|| "ERR Strict mode needs this node to replace the primary".to_owned())
}

/// Why a group in the default mode can't do without this replica.
fn need_of(group: &Group, at: &Address) -> Option<String> {
    let is_replica =
        |node: &&Instance| !node.is_down() && node.data().is_some_and(|data| data.role == Role::Replica);
    let up = || group.replicas.values().filter(is_replica);
    up().find(|node| node.address.same(at))?;
    let left = up().count() - 1;
    if left == 0 && !group.primary_works() {
        return Some("ERR Only this node can replace the primary: see 'vedette promote'".to_owned());
    }
    let needs_one = group.primary.data()?.refused_writes?.good_replicas.is_some();
    (left == 0 && needs_one)
        .then(|| "ERR The primary would refuse writes: set its min-replicas-to-write to 0 first".to_owned())
}

fn forget(group: &mut Group, at: Address, client: ClientId, cx: &mut Context<'_>) -> Outcome {
    group.decisions.detached.retain(|(address, _)| !address.same(&at));
    if group.decisions.detached.len() >= MAX_REPLICAS {
        return BUSY.into();
    }
    let name = group.replicas.values().find(|node| node.address.same(&at)).map(|node| node.name.clone());
    if let Some(name) = name {
        cx.event(Level::Notice, "-slave", group, &InstanceRef::Replica(name.clone()), "");
        unlisted::take_replica(group, &name, cx);
    }
    group.decisions.detached.push((at, cx.now + DETACH_WITHIN + MARGIN));
    cx.shared.marked.insert(group.id);
    when_saved(client, Reply::OK, cx)
}

fn stop(group: &mut Group, at: &Address, client: ClientId, cx: &mut Context<'_>) -> Outcome {
    let is_in_time = group.decisions.detached_until(at).is_some_and(|until| cx.now + MARGIN <= until);
    let link = group.former.values().find(|node| node.address.same(at)).map(|node| node.link);
    let Some(link) = link.filter(|_| is_in_time) else {
        let seconds = DETACH_WITHIN.as_secs();
        return Reply::error(format!("ERR STOP must follow FORGET of a replica within {seconds} s")).into();
    };
    if !group.rounds.open.is_empty() {
        return BUSY.into();
    }
    let request = request([group.renamed("SLAVEOF"), "NO", "ONE"]);
    rounds::begin(group, client, Purpose::Detach(link), &request, cx);
    Outcome::Later
}

/// Why the node has not confirmed the request of this round.
fn failure(round: &Round) -> Option<String> {
    match round.asked.values().find_map(|asked| asked.reply.as_ref()) {
        None => Some("it did not reply".to_owned()),
        Some(Reply::Error(text)) => Some(cut(text, 200).replace(char::is_control, " ")),
        Some(_) => None,
    }
}

/// The round with SLAVEOF NO ONE has ended.
pub(super) fn stopped(group: &mut Group, round: &Round, link: LinkId, cx: &mut Context<'_>) -> Outcome {
    if let Some(why) = failure(round) {
        return Reply::error(format!("ERR The node has not confirmed REPLICAOF NO ONE: {why}")).into();
    }
    if let Some(node) = group.former.values().find(|node| node.link == link) {
        let text = format!("'{}' has left '{}' on request, and keeps its data", node.name, group.name);
        cx.log(Level::Warning, Some(group), text);
        changes::disconnect_clients(group, node, cx);
    }
    let request = request([group.renamed("CONFIG"), "REWRITE"]);
    rounds::begin(group, round.client, Purpose::SaveDetached(link), &request, cx);
    Outcome::Later
}

/// The round with CONFIG REWRITE has ended. The reply is OK, or says why the node has not saved its role.
pub(super) fn saved(round: &Round) -> Outcome {
    failure(round).map_or(Reply::OK, Reply::bulk).into()
}
