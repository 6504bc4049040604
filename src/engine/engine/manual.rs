//! The part of SENTINEL FAILOVER that votes and Leases share: whether it may begin, and for how long writes
//! are blocked.

use std::time::Duration;

use super::monitor::lineage;
use super::state::context::{Context, Shared, half};
use super::state::group::Group;
use super::state::instance::{DataNode, Instance, InstanceRef};
use super::state::links::Link;
use super::switchover::{Order, Wanted};
use crate::engine::coordination::Coordination;
use crate::engine::monitor::returned;
use crate::engine::monitor::situation;
use crate::engine::policy::{self, Verdict};
use crate::protocol::info::Info;
use crate::protocol::resp::Reply;
use crate::protocol::role::Role;
use crate::types::action::{Level, Observation};
use crate::types::time::Time;

/// For this time after +OK, a second SENTINEL FAILOVER gets the error INPROG, however fast the first one was.
pub(crate) const INPROG_TIME: Duration = Duration::from_secs(1);

/// The reply if no replica can be promoted.
pub(crate) const NO_SUITABLE_REPLICA: &str = "NOGOODSLAVE No suitable replica to promote";

/// For how long a primary blocks writes at most, unless `switchover-pause-milliseconds` sets another time.
pub(crate) const DEFAULT_PAUSE: Duration = Duration::from_secs(1);

/// The first version of Redis that has CLIENT PAUSE WRITE. Earlier versions can only block reads and writes
/// together.
pub(crate) const PAUSES_WRITES: (u32, u32) = (6, 2);

/// A primary that has owed a reply for this long is replaced without a hand-over, even before it counts as down.
const HUNG_AFTER: Duration = Duration::from_secs(2);

/// After a request, the primary has at least this time to answer on a new connection.
const LAST_CHANCE: Duration = Duration::from_millis(500);
/// After this time, an administrator no longer expects a request to have an effect.
const REQUEST_VALIDITY: Duration = Duration::from_secs(10);

/// Whether the primary may be able to hand its role over. This is assumed of one that this daemon has only begun to
/// ask, after its own start or a switch: replacing it by force would lose writes.
pub(crate) fn primary_may_answer(group: &Group, shared: &Shared, now: Time) -> bool {
    let Some(link) = shared.links.get(group.primary.link) else { return false };
    let is_lost = link.was_ok && !link.is_established();
    let hangs = link.owed_since.is_some_and(|since| now.since(since) >= HUNG_AFTER);
    let is_primary = group.primary.data().is_some_and(|data| data.role == Role::Primary && !data.loading);
    is_primary && !group.primary.is_down() && !is_lost && !hangs
}

/// Checks whether SENTINEL FAILOVER may begin. Returns true for a planned switchover, and false for a forced
/// failover. The error is the text of the reply.
pub(crate) fn check_request(
    group: &Group,
    order: &Order,
    reachable: bool,
    running: bool,
    shared: &Shared,
    now: Time,
) -> Result<bool, &'static str> {
    let again = group.failover_ordered_at.is_some_and(|at| now < at + INPROG_TIME);
    if running || again {
        return Err("INPROG Failover already in progress");
    }
    let planned = match order.wanted {
        Wanted::Coordinated if !reachable => return Err("NOGOODPRIMARY Primary is not reachable"),
        Wanted::Coordinated => true,
        Wanted::Plain if order.overwrites || group.strict.starved.is_some() => false,
        Wanted::Plain if order.accepts_loss && (group.refuses_write_pause || primary_is_too_old(group)) => {
            false
        }
        Wanted::Plain => reachable && !shared.node.plain_switchover,
    };
    if planned && primary_is_too_old(group) {
        return Err("NOGOODPRIMARY Primary does not support CLIENT PAUSE WRITE, which came with version 6.2");
    }
    Ok(planned)
}

/// The node that OVERWRITE names. The error says why it can't become the primary, in words that follow its name.
pub(crate) fn overwriting_node(group: &Group, to: &str, cx: &Context<'_>) -> Result<InstanceRef, String> {
    let is_primary = !group.replicas.contains(to) && group.primary.address.shown_with_port(false) == to;
    let which = if is_primary { InstanceRef::Primary } else { InstanceRef::Replica(to.to_owned()) };
    // A primary can be down for its role or its data, and still answer.
    let answers = |node: &&Instance| {
        let silent_since = cx.shared.links.get(node.link).and_then(Link::silent_since);
        lineage::is_identified(node, &cx.shared.links)
            && silent_since.is_none_or(|since| cx.now < since + group.options.down_after)
    };
    let node = group.get(&which).filter(answers).ok_or("doesn't answer this daemon")?;
    let data = node.data().filter(|data| !data.loading).ok_or("is loading its data: try again later")?;
    if let Some(reason) = lineage::other_group(group, node, cx).filter(|_| !is_primary) {
        return Err(format!("belongs to another group: {reason}"));
    }
    // Linked nodes differ only because their reports are of different times.
    let would_lose_all = |other: &DataNode| {
        data.copy.zip(other.copy).is_some_and(|(own, theirs)| {
            own.is_empty()
                && !theirs.is_empty()
                && !(own.has_stream_of(&theirs) && (data.link_up || other.link_up))
        })
    };
    let nodes = || group.replicas.values().chain([&group.primary]);
    if nodes().filter(answers).filter_map(Instance::data).any(would_lose_all) {
        return Err("is empty, and would erase the other nodes. To delete all data, use FLUSHALL".to_owned());
    }
    if nodes().filter_map(Instance::data).any(would_lose_all) {
        return Err("is empty, and a node with data doesn't answer. Start that one, or use 'vedette switchover --accept-loss'".to_owned());
    }
    Ok(which)
}

/// Records that SENTINEL FAILOVER is executed.
pub(crate) fn record_request(group: &mut Group, order: Order, is_planned: bool, cx: &mut Context<'_>) {
    let mut text = format!("Executing user requested FAILOVER of '{}'", group.name);
    if !order.requested.by.is_empty() {
        text = format!("{text} by '{}'", order.requested.by);
    }
    if !order.requested.why.is_empty() {
        text = format!("{text}: {}", order.requested.why);
    }
    cx.log(Level::Notice, Some(group), text);
    group.failover_ordered_at = Some(cx.now);
    group.forceable_epoch = (is_planned && order.wanted == Wanted::Plain).then_some(group.config_epoch);
    group.order = order;
}

/// A plain SENTINEL FAILOVER is tried as a planned switchover. If the primary then turns out to be frozen, gone or busy
/// with a script, the failover is forced, as redis-sentinel would have done at once.
pub(crate) fn force_if_unanswered(
    group: &mut Group,
    coordination: &mut dyn Coordination,
    cx: &mut Context<'_>,
) {
    let (Some(epoch), Some(ordered_at)) = (group.forceable_epoch, group.failover_ordered_at) else { return };
    // If this process was delayed, the reply may be waiting in a socket.
    if cx.shared.tilt.active()
        || !cx.due((ordered_at + LAST_CHANCE).max(cx.shared.no_sdown_before), "the primary's reply")
    {
        return;
    }
    let Some(link) = cx.shared.links.get(group.primary.link) else { return };
    let is_closed =
        !link.is_established() && group.primary.data().is_some_and(|data| data.refused_at > Some(link.ok_at));
    let silent_since = link.silent_since();
    let has_ended = silent_since.is_none() && !coordination.leads(group);
    if has_ended || epoch != group.config_epoch || cx.now >= ordered_at + REQUEST_VALIDITY {
        group.forceable_epoch = None;
        return;
    }
    let Some(since) = silent_since else { return };
    if !is_closed && !cx.due(since + HUNG_AFTER, "the primary's reply") {
        return;
    }
    // If a replica still receives data, the fault is in this daemon's own network.
    if returned::is_heard_by_replica(group, since, cx) {
        return;
    }
    // If the primary still worked at the time of the request, the administrator expected no loss. The failover is then
    // forced only to a replica that stayed connected.
    let had_failed_before = since + HUNG_AFTER <= ordered_at;
    if (had_failed_before || has_connected_successor(group, cx)) && coordination.force_request(group, cx) {
        group.forceable_epoch = None;
        let text = format!(
            "The primary of '{}' doesn't answer, so the requested failover is forced. Writes that the replica lacks are lost",
            group.name
        );
        cx.log(Level::Warning, Some(group), text);
        cx.shared.marked.insert(group.id);
    }
}

fn has_connected_successor(group: &Group, cx: &Context<'_>) -> bool {
    let mut situation = situation::of(group, cx).without_primary();
    situation.request = Some(group.order.request());
    let Verdict::Promote { node, lack: None } = policy::decide(&situation).verdict else { return false };
    situation.replica(&node).is_some_and(|node| policy::stayed_connected(&situation, node))
}

pub(crate) fn primary_is_too_old(group: &Group) -> bool {
    let text = group.primary.data().and_then(|data| data.info_text.as_ref());
    text.and_then(|text| Info::parse(text)?.version).is_some_and(|version| version < PAUSES_WRITES)
}

/// For how long the primary blocks writes. It also blocks the hellos of other daemons, and the PINGs after
/// them. So the time is short enough that no daemon counts the primary as down.
pub(crate) fn write_pause(group: &Group, cx: &Context<'_>) -> Duration {
    let wish = cx.shared.node.switchover_pause.get(&group.name).copied().unwrap_or(DEFAULT_PAUSE);
    wish.min(half(group.options.down_after)).max(Duration::from_millis(1))
}

/// Records whether the user has a right that a switchover needs. The log shows each missing right once.
pub(crate) fn note_right(group: &mut Group, right: &'static str, reply: &Reply, cx: &mut Context<'_>) {
    let missing = matches!(reply, Reply::Error(_)) && reply.text().is_some_and(is_permission_error);
    let news = if missing { group.missing_rights.insert(right) } else { group.missing_rights.remove(right) };
    if !news {
        return;
    }
    cx.observe(Observation::Right { group: group.name.clone(), right, missing });
    if missing {
        let text = format!(
            "This Sentinel's user at the instances of '{}' lacks the right +{right}, which a switchover \
             needs",
            group.name
        );
        cx.log(Level::Warning, Some(group), text);
    }
}

pub(crate) fn is_permission_error(text: &str) -> bool {
    text.starts_with("NOPERM")
}
