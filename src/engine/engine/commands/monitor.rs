//! The commands MONITOR, REMOVE, RESET and FAILOVER.

use std::time::Duration;

use super::outcome::{BUSY, Outcome, when_saved};
use super::words::Words;
use super::{forget, outcome, overwrite};
use crate::engine::coordination::Coordination;
use crate::engine::monitor::strict;
use crate::engine::state::addresses::Lookup;
use crate::engine::state::instance::InstanceRef;
use crate::engine::state::waiting::{MAX_WAITING, WaitingMonitor};
use crate::engine::state::{State, registry};
use crate::engine::switchover::{Order, Wanted};
use crate::protocol::glob;
use crate::protocol::resp::Reply;
use crate::types::action::{Actions, Level};
use crate::types::ids::{ClientId, GroupId, GroupName};
use crate::types::settings::{GroupSettings, HostPort};
use crate::types::text::cut;
use crate::types::time::Time;

/// After SENTINEL RESET nothing is discovered for this time, so that the client can see the empty lists.
const DISCOVERY_PAUSE: Duration = Duration::from_millis(100);

/// Limit for the number of groups while clients add more, because each needs memory. The configuration file
/// can contain more.
const MAX_GROUPS: usize = 4096;

/// Longest name and reason of a switchover, in bytes.
const LONGEST_TEXT: usize = 1000;

/// A host name is resolved first. The command is executed again when the resolver has answered.
pub(crate) fn monitor(
    state: &mut State,
    client: ClientId,
    words: &Words<'_>,
    now: Time,
    out: &mut Actions,
) -> Outcome {
    if let Some(refusal) = words.refusal("MONITOR", |_| false) {
        return refusal.into();
    }
    let Some(quorum) = words.integer(5).filter(|quorum| *quorum <= i64::from(i32::MAX)) else {
        return Reply::err("ERR Invalid quorum").into();
    };
    let Some(port) = words.integer(4) else { return Reply::err("ERR Invalid port").into() };
    let Some(quorum) = u32::try_from(quorum).ok().filter(|quorum| *quorum > 0) else {
        return Reply::err("ERR Quorum must be 1 or greater.").into();
    };
    let (name, host) = (words.text(2).unwrap_or_default(), words.text(3).unwrap_or_default());
    match state.shared.names.lookup(host, now, out) {
        Lookup::Ip(_) => {}
        Lookup::Failed | Lookup::Disabled => {
            return Reply::err("ERR Invalid IP address or hostname specified").into();
        }
        Lookup::Asking => return wait_for(state, client, words, host),
    }
    let Ok(port) = u16::try_from(port) else { return Reply::err("ERR Invalid port number.").into() };
    if let Some(group) = outcome::named(state, words, 2) {
        // Scripts and administrators send the same settings repeatedly.
        let same = state.shared.names.equals(&group.current().address, host, port)
            && (quorum == group.quorum() || group.options.majority_quorum);
        return if same { Reply::OK } else { Reply::err("ERR Duplicate master name.") }.into();
    }
    if state.groups.len() >= MAX_GROUPS {
        return Reply::error(format!(
            "ERR SENTINEL MONITOR allows at most {MAX_GROUPS} masters: add more in the configuration file"
        ))
        .into();
    }
    if let Some(refusal) = super::room::monitor_refusal(state, words) {
        return refusal.into();
    }
    let primary = HostPort { host: host.to_owned(), port };
    let mut settings = GroupSettings::new(GroupName::from(name), primary, quorum);
    settings.down_after = state.shared.periods.default_down_after();
    settings.failover_timeout = state.shared.periods.default_failover_timeout();
    let id = registry::add_group(state, settings, now);
    let (mut cx, groups) = state.split(now, out);
    if let Some(group) = groups.get(&id) {
        cx.event(Level::Warning, "+monitor", group, &InstanceRef::Primary, &format!(" quorum {quorum}"));
    }
    when_saved(client, Reply::OK, &mut cx)
}

fn wait_for(state: &mut State, client: ClientId, words: &Words<'_>, host: &str) -> Outcome {
    if state.waiting.len() >= MAX_WAITING {
        return BUSY.into();
    }
    state.waiting.push(WaitingMonitor { client, args: words.0.to_vec(), host: host.to_owned() });
    Outcome::Later
}

pub(crate) fn remove_named(
    state: &mut State,
    client: ClientId,
    words: &Words<'_>,
    now: Time,
    out: &mut Actions,
) -> Outcome {
    let Some(id) = outcome::named_id(state, words, 2) else { return Reply::NO_SUCH_GROUP.into() };
    if let Some(service) = state.groups.get(&id).and_then(|group| group.service.as_ref()) {
        return Reply::error(format!(
            "ERR The group comes from the label of Service '{service}': remove the label to remove the group"
        ))
        .into();
    }
    registry::remove(state, id, now, out);
    let (mut cx, _) = state.split(now, out);
    when_saved(client, Reply::OK, &mut cx)
}

/// The reset is not saved, as in Sentinel: the configuration file is unchanged until the next write.
pub(crate) fn reset_matching(
    state: &mut State,
    coordination: &mut dyn Coordination,
    words: &Words<'_>,
    now: Time,
    out: &mut Actions,
) -> Reply {
    let pattern = words.bytes(2);
    let (mut cx, groups) = state.split(now, out);
    let mut count = 0;
    for group in groups.values_mut() {
        if !glob::matches(pattern, group.name.as_str().as_bytes(), false) {
            continue;
        }
        count += 1;
        coordination.end_failover(group, &mut cx);
        registry::reset(group, false, &mut cx);
        group.discovery_paused_until = Some(now + DISCOVERY_PAUSE);
        cx.event(Level::Warning, "+reset-master", group, &InstanceRef::Primary, "");
        cx.shared.marked.insert(group.id);
    }
    Reply::Int(count)
}

pub(crate) fn failover_named(
    state: &mut State,
    coordination: &mut dyn Coordination,
    words: &Words<'_>,
    now: Time,
    out: &mut Actions,
) -> Reply {
    let order = match order(state, words) {
        Ok(order) => order,
        Err(refusal) => return refusal,
    };
    let Some(id) = outcome::named_id(state, words, 2) else { return Reply::NO_SUCH_GROUP };
    if let Some(refusal) = overwrite::refusal(state, id, &order, now, out) {
        return refusal;
    }
    if let Some(refusal) = strict_refusal(state, id, &order, now, out) {
        return Reply::error(format!("NOGOODSLAVE {refusal}"));
    }
    coordination.start_failover(state, id, order, now, out).map_or_else(Reply::err, |()| Reply::OK)
}

/// Why strict mode would refuse the order. The target of a working primary gets all its data first.
fn strict_refusal(
    state: &mut State,
    id: GroupId,
    order: &Order,
    now: Time,
    out: &mut Actions,
) -> Option<String> {
    let (cx, groups) = state.split(now, out);
    let group = groups.get(&id)?;
    let target =
        strict::target(group, order, cx.shared).filter(|_| order.accepts_loss || !group.primary_works());
    strict::refusal(group, target.as_ref(), &cx)
}

/// Reads the options after the group's name.
fn order(state: &State, words: &Words<'_>) -> Result<Order, Reply> {
    let mut order = Order::default();
    if let Some(refusal) = words.refusal("FAILOVER", |_| false) {
        return Err(refusal);
    }
    let (mut at, mut primary_refusal) = (3, None);
    while at < words.len() {
        let value = || cut(words.text(at + 1).unwrap_or_default(), LONGEST_TEXT).to_owned();
        let has_value = at + 1 < words.len();
        match words.lower(at).as_slice() {
            b"coordinated" => order.wanted = Wanted::Coordinated,
            b"accept-loss" => order.accepts_loss = true,
            b"overwrite" => (order.accepts_loss, order.overwrites) = (true, true),
            b"to" if has_value => {
                let group = outcome::named(state, words, 2).ok_or(Reply::NO_SUCH_GROUP)?;
                let refusal = Reply::error(format!("ERR '{}' has no replica '{}'", group.name, value()));
                match forget::find(group, &value(), &state.shared.names) {
                    Some(InstanceRef::Replica(name)) => order.to = Some(name),
                    Some(InstanceRef::Primary) => {
                        order.to = Some(group.primary.address.shown_with_port(false));
                        // After a restart the primary of a strict group is parked, and may be the only node left.
                        primary_refusal = (!group.is_strict() || group.primary_works()).then_some(refusal);
                    }
                    Some(InstanceRef::Peer(_) | InstanceRef::Former(_)) | None => return Err(refusal),
                }
            }
            b"by" if has_value => order.requested.by = value(),
            b"reason" if has_value => order.requested.why = value(),
            _ => return Err(Reply::err("ERR Unknown failover option specified")),
        }
        at += if matches!(words.lower(at).as_slice(), b"to" | b"by" | b"reason") { 2 } else { 1 };
    }
    if let Some(refusal) = primary_refusal.filter(|_| !order.overwrites) {
        return Err(refusal);
    }
    if order.overwrites && (order.to.is_none() || order.wanted == Wanted::Coordinated) {
        return Err(Reply::err("ERR OVERWRITE needs TO <address>, and excludes COORDINATED"));
    }
    if order.accepts_loss && order.to.is_none() {
        return Err(Reply::err("ERR ACCEPT-LOSS needs the replica: add TO <address>"));
    }
    Ok(order)
}
