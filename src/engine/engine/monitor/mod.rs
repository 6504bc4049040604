//! Connects to instances, sends them the regular commands, and decides which are subjectively down.
//!
//! Everything here is level-triggered: an evaluation of an instance does what is due, and notes when the next
//! thing will be. An extra evaluation changes nothing.

mod absences;
pub(crate) mod access;
pub(crate) mod assessing;
pub(crate) mod by_hand;
pub(crate) mod changes;
mod connecting;
pub(crate) mod fast_down;
pub(crate) mod fencing;
pub(crate) mod fleet_key;
pub(crate) mod former;
pub(crate) mod info;
pub(crate) mod lineage;
pub(crate) mod losses;
pub(crate) mod marks;
pub(crate) mod node_settings;
pub(crate) mod opinions;
pub(crate) mod password;
pub(crate) mod pause;
pub(crate) mod promotions;
pub(crate) mod readable;
pub(crate) mod reasons;
pub(crate) mod reboot;
pub(crate) mod record;
pub(crate) mod reports;
pub(crate) mod requests;
pub(crate) mod rescue;
pub(crate) mod returned;
pub(crate) mod role;
pub(crate) mod role_check;
pub(crate) mod rounds;
pub(crate) mod sightings;
pub(crate) mod situation;
pub(crate) mod starved;
pub(crate) mod strict;
pub(crate) mod wishes;
pub(crate) mod write_rules;

use std::time::Duration;

use self::connecting::{REBOOT_INFO, ping_period, reboot_pace};
use self::requests::FAST_INFO;
use super::state::context::{Context, half, words};
use super::state::group::Group;
use super::state::instance::{Instance, InstanceRef, Kind};
use super::state::links::{Channel, Link, MAX_PENDING, Tag};
use super::state::refusals::Change;
use crate::engine::policy::Trouble;
use crate::protocol::role::Role;
use crate::types::action::Level;
use crate::types::time::Time;

/// A hello is delayed by up to this time to be sent together with a PING. Both then need one packet in each
/// direction. Periodic requests are aligned to ticks, which are no longer than this. (Sentinel's tick is as
/// long.)
const MAX_TICK: Duration = Duration::from_millis(100);
const TICKS_PER_PERIOD: u32 = 10;
/// A hello that was refused is sent again after this time.
const PUBLISH_RETRY: Duration = Duration::from_millis(500);

/// The replicas of a primary that hasn't served for this time are watched closely, because a person may promote one.
const SUSPECT_AFTER: Duration = Duration::from_millis(1500);

/// Does what is due for one instance.
pub(crate) fn poll(group: &mut Group, which: &InstanceRef, cx: &mut Context<'_>) {
    password::retry(group, which, cx);
    connecting::reconnect(group, which, cx);
    connecting::drop_stale_link(group, which, cx);
    send_periodic(group, which, cx);
    if !cx.shared.tilt.active() && !matches!(which, InstanceRef::Former(_)) {
        check_down(group, which, cx);
    }
    look_up(group, which, cx);
}

/// Looks up a host name until there is a connection, and again while the instance is down: its address may
/// have changed.
fn look_up(group: &Group, which: &InstanceRef, cx: &mut Context<'_>) {
    let Some(instance) = group.get(which).filter(|instance| instance.address.port != 0) else { return };
    let is_established = cx.shared.links.get(instance.link).is_some_and(Link::is_established);
    if (is_established && !instance.is_down()) || group.is_absent(which) {
        return;
    }
    cx.lookup(&instance.address.host);
    if let Some(at) = cx.shared.names.next_lookup_at(&instance.address.host, cx.now) {
        cx.wake_at(at, "host name");
    }
}

fn send_periodic(group: &mut Group, which: &InstanceRef, cx: &mut Context<'_>) {
    let Some(instance) = group.get(which) else { return };
    let id = instance.link;
    let Some(link) = cx.shared.links.get(id) else { return };
    if link.command.is_none() || link.is_queued() || link.pending() >= MAX_PENDING * link.users {
        return;
    }
    let rebooted = instance.data().is_some_and(|data| data.rebooted_at.is_some());
    let usual = ping_period(group, instance, cx);
    let loading_pace = reboot::loading_pace(group, cx).filter(|_| *which == InstanceRef::Primary);
    let ping_period =
        reboot_pace(group).filter(|_| rebooted).into_iter().chain(loading_pace).fold(usual, Duration::min);
    let ping_due = link
        .ping_sent_at
        .map_or(cx.now, |sent| (sent + half(ping_period)).max(turn_after(link.pong_at, ping_period)));
    if let Some(info_due) = info_due(group, instance, cx)
        && cx.due(info_due, "info")
    {
        requests::ask_info(group, which, cx);
    }
    let pinged = cx.due(ping_due, "ping");
    if pinged {
        requests::ping(group, id, cx);
        if role::is_polled(group, which) {
            role::poll(group, cx);
        }
        cx.wake_at(cx.now + half(ping_period), "ping");
    }
    if let Some(instance) = group.get(which)
        && let Some(role_due) = role::role_due(group, instance, cx)
        && cx.due(role_due, "role")
    {
        requests::ask_role(group, which, cx);
    }
    write_rules::poll(group, which, cx);
    node_settings::poll(group, which, cx);
    role_check::poll(group, which, cx);
    let Some(instance) = group.get(which).filter(|_| group.duties.publish_hellos) else { return };
    let turn = turn_after(instance.published_at, cx.shared.periods.publish_period());
    let at = match instance.hello_wanted_at {
        Some(wanted) => wanted.min(turn),
        None if pinged && turn <= cx.now + half(ping_period) => cx.now,
        None if !pinged && (turn..=turn + MAX_TICK).contains(&ping_due) => ping_due,
        None => turn,
    };
    if cx.due(at, "hello") {
        requests::publish_hello(group, which, cx);
        cx.wake_at(cx.now + cx.shared.periods.publish_period(), "hello");
    }
}

/// When INFO is due. `None` for peers.
fn info_due(group: &Group, instance: &Instance, cx: &Context<'_>) -> Option<Time> {
    let data = instance.data()?;
    let mut period = cx.shared.periods.info_period();
    // A node in the wrong role is given time: other daemons may soon announce the reason.
    let in_role = (instance.kind == Kind::Primary) == (data.role == Role::Primary);
    if in_role && group.duties.discover && data.replication.is_forming(cx.now) {
        period = period.min(FAST_INFO);
    }
    // A new replica of a strict group must be in the record before it confirms a write.
    if instance.kind == Kind::Primary && group.duties.discover && group.is_strict() {
        period = period.min(FAST_INFO);
    }
    if group.is_strict() && (by_hand::is_watched(group, cx.now) || starved::lacks_replicas(group)) {
        period = period.min(FAST_INFO);
    }
    // People may promote a replica during a pause, up to its last moment.
    if instance.kind == Kind::Replica && (group.pause.holds(cx.now) || data.reported_in_pause) {
        period = period.min(FAST_INFO);
    }
    if instance.kind == Kind::Primary && absences::is_write_awaited(group, cx) {
        period = period.min(FAST_INFO);
    }
    // People wait for the end of this outage.
    if data.write_refusal.is_some() {
        period = period.min(FAST_INFO);
    }
    // The roles of all nodes show who has replaced a primary that reports itself as a replica.
    let is_demoted = group.primary.data().is_some_and(|data| data.role == Role::Replica);
    if is_demoted && group.primary_confirmed {
        period = period.min(FAST_INFO);
    }
    if instance.kind == Kind::Replica {
        // A failover can be forced without a quorum, and needs a recent INFO.
        let suspected = group.primary.is_down()
            || group
                .primary
                .data()
                .is_some_and(|primary| primary.served_at.is_some_and(|at| cx.now.since(at) > SUSPECT_AFTER));
        // A node of a strict group counts again only after its link was seen.
        let is_unlinked = data.link_down_ms != 0
            || data.never_linked
            || data.is_stalled
            || group.is_strict() && !data.link_up;
        if group.odown_since.is_some() || group.failover.is_some() || is_unlinked || suspected {
            period = period.min(FAST_INFO);
        }
        period = fast_down::evidence_pace(group, instance, cx).map_or(period, |pace| pace.min(period));
        // A fast failover waits until a replica has seen its link close.
        if group.down_evidence.is_some() && !group.primary.is_down() && data.link_up {
            period = period.min(REBOOT_INFO);
        }
        // The data of a replaced primary are known only when it has loaded them.
        if data.loading && data.displaced.is_some() {
            period = period.min(FAST_INFO);
        }
        let role_refused = cx.shared.links.get(instance.link).is_some_and(|link| link.role_refused);
        if role_refused && let Some(pace) = role::watch_pace(group, instance, cx) {
            period = period.min(pace);
        }
    }
    // INFO without a reply is repeated no more often than Sentinel sends it during a failover.
    let unanswered =
        data.info_sent_at.filter(|_| data.info_pending > 0).map(|sent| sent + period.max(FAST_INFO));
    // An error reply counts like any other.
    let last = data.info_at.max(data.info_sent_at);
    Some(unanswered.or(last.map(|at| turn_after(at, period))).unwrap_or(cx.now))
}

/// The reply to a hello.
pub(crate) fn on_publish_reply(group: &mut Group, which: &InstanceRef, ok: bool, cx: &Context<'_>) {
    let period = cx.shared.periods.publish_period();
    if let Some(instance) = group.get_mut(which) {
        instance.published_at = if ok { cx.now } else { cx.now + PUBLISH_RETRY.min(period) - period };
    }
}

/// Marks an instance as subjectively down, or as up again.
fn check_down(group: &mut Group, which: &InstanceRef, cx: &mut Context<'_>) {
    let Some(instance) = group.get(which).filter(|instance| instance.address.is_known()) else { return };
    let was_down = instance.is_down();
    let cause = if *which == InstanceRef::Primary {
        assessing::diagnose(group, cx)
    } else {
        situation::overdue_at(group, instance, cx).map(|at| Trouble::NoValidReply.from(at))
    };
    let cause = cause.filter(|cause| cx.due(cause.from, "down-after"));
    if *which == InstanceRef::Primary {
        group.assessment.set_trouble(cause.map(|cause| cause.trouble));
    }
    if let Some(cause) = cause
        && !was_down
    {
        // A reply that is still in a socket would refute a timeout.
        if cause.trouble.rule().is_none() && cause.from > cx.shared.input_complete_until {
            cx.shared.sdown_awaits_input.insert(group.id);
            return;
        }
        if !cx.due(cx.shared.no_sdown_before, "delayed process") {
            return;
        }
        if let Some(instance) = group.get_mut(which) {
            instance.down_since = Some(cx.now);
            instance.last_down_at = Some(cx.now);
        }
        cx.event(Level::Warning, "+sdown", group, which, "");
        if *which == InstanceRef::Primary {
            if let Some(text) = reasons::of_trouble(group, cause.trouble) {
                cx.log(Level::Warning, Some(group), text);
            }
            primary_went_down(group, cx);
        }
    } else if cause.is_none() && was_down {
        if let Some(instance) = group.get_mut(which) {
            instance.down_since = None;
            instance.last_up_at = Some(cx.now);
            if let Some(data) = instance.data_mut() {
                data.script_kill_sent = false;
            }
        }
        cx.event(Level::Warning, "-sdown", group, which, "");
        if matches!(which, InstanceRef::Peer(_)) {
            // It may have missed a failover.
            requests::hasten_hello(group, which, cx.now, cx);
        }
    }
}

/// A connection to an instance has ended.
pub(crate) fn on_disconnect(
    group: &mut Group,
    which: &InstanceRef,
    channel: Channel,
    error: &str,
    cx: &mut Context<'_>,
) {
    if channel == Channel::Command
        && let Some(data) = group.get_mut(which).and_then(Instance::data_mut)
    {
        data.info_pending = 0;
        data.role_pending = false;
        sightings::on_disconnect(group, which, cx);
        changes::on_disconnect(group, which, cx);
    }
    let name = match channel {
        Channel::Command | Channel::Marks => "-cmd-link-reconnection",
        Channel::PubSub => "-pubsub-link-reconnection",
    };
    cx.event(Level::Debug, name, group, which, &format!(" #{error}"));
}

/// The reply to a PING.
pub(crate) fn on_ping_reply(group: &mut Group, which: &InstanceRef, text: &str, cx: &mut Context<'_>) {
    let Some(instance) = group.get(which) else { return };
    let link = instance.link;
    let (down, killed) = (instance.is_down(), instance.data().is_some_and(|data| data.script_kill_sent));
    let pong = text.starts_with("PONG");
    let acceptable = pong || text.starts_with("LOADING") || text.starts_with("MASTERDOWN");
    if let Some(state) = cx.shared.links.get_mut(link) {
        state.pong_at = cx.now;
        if acceptable {
            // A delay of this process says nothing about the link.
            if let Some(since) = state.owed_since.filter(|since| *since >= cx.shared.no_sdown_before) {
                state.delays.note(cx.now.since(since));
            }
            state.ok(cx.now);
        }
    }
    if down {
        cx.shared.marked.insert(group.id);
    }
    if let Some(data) = group.get_mut(which).and_then(Instance::data_mut) {
        data.misconf_at = text.starts_with("MISCONF").then_some(cx.now);
    }
    reboot::note_loading(group, which, text, cx);
    if pong && *which == InstanceRef::Primary {
        reboot::on_primary_pong(group, cx);
    }
    let busy = text.starts_with("BUSY");
    if busy && down && !killed && !group.duties.observe && !matches!(which, InstanceRef::Peer(_)) {
        cx.send(link, words([group.renamed("SCRIPT"), "KILL"]), Tag::Change(Change::KillScript));
        if let Some(data) = group.get_mut(which).and_then(Instance::data_mut) {
            data.script_kill_sent = true;
        }
    }
}

/// When a periodic request is due again. The time is rounded down to a tick, so that one wake-up serves many
/// connections. The rounding also removes the reply's latency, so each connection keeps its tick.
pub(crate) fn turn_after(last: Time, period: Duration) -> Time {
    (last + period).floored((period / TICKS_PER_PERIOD).min(MAX_TICK))
}

/// The primary has just become subjectively down. Asks the replicas for INFO and the peers for their opinion.
pub(crate) fn primary_went_down(group: &mut Group, cx: &mut Context<'_>) {
    cx.shared.outages.note(group.id, cx.now);
    group.ask_all_peers();
    requests::ask_replicas_info(group, cx);
}
