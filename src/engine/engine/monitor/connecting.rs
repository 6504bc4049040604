//! Opens the connections to an instance, replaces silent ones, and decides how often they are tried.

use std::time::Duration;

use bytes::Bytes;

use super::{fast_down, reboot, requests, role};
use crate::engine::state::context::{Context, half, words};
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef, Kind};
use crate::engine::state::links::{Channel, LinkId, Tag};
use crate::engine::state::retry::Retry;
use crate::types::action::{Action, LinkRole};

/// The period of INFO from replicas while a failover waits for their reports.
pub(super) const REBOOT_INFO: Duration = Duration::from_millis(100);
/// No instance is sent PING more often than this, however short its down-after.
const MIN_PING: Duration = Duration::from_millis(10);
/// The shortest time between two checks of a restarted primary.
const MIN_REBOOT_PACE: Duration = Duration::from_millis(20);
/// A connection attempt to a recently replaced primary is restarted after this time.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// How long after its replacement a primary counts as recently replaced.
const REPLACED_RECENTLY: Duration = Duration::from_secs(50);
/// A connection attempt to a daemon that went down less than [`REPLACED_RECENTLY`] ago is restarted after this time.
const PEER_CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) fn reconnect(group: &mut Group, which: &InstanceRef, cx: &mut Context<'_>) {
    let Some(instance) = group.get(which) else { return };
    let id = instance.link;
    let Some(link) = cx.shared.links.get(id) else { return };
    let nowhere = instance.address.port == 0 || instance.address.ip.is_none();
    if nowhere || !link.disconnected() || group.is_absent(which) {
        return;
    }
    // After failed attempts the subscription waits until the command connection is established.
    let second = link.is_established() || link.command_retry.tries <= 1;
    let (longest, after_error) = (longest_wait(group, which, cx), cx.shared.periods.ping_period());
    let due = |missing: bool, retry: Retry, cx: &mut Context<'_>| {
        missing && retry.due(longest, after_error).is_none_or(|at| cx.due(at, "reconnect"))
    };
    let (command, pubsub) = (link.command_retry, link.pubsub_retry);
    let (no_command, no_pubsub) = (link.command.is_none(), link.data_node && link.pubsub.is_none());
    let command_missing = due(no_command, command, cx);
    let pubsub_missing = due(no_pubsub && second, pubsub, cx);
    if !command_missing && !pubsub_missing {
        return;
    }
    if command_missing {
        // No input reports the end of a connection that the daemon has closed itself.
        if let Some(data) = group.get_mut(which).and_then(Instance::data_mut) {
            (data.info_pending, data.role_pending) = (0, false);
        }
        connect(group, which, id, Channel::Command, cx);
        // A different process may now reply at that address.
        requests::ask_info(group, which, cx);
    }
    if pubsub_missing {
        connect(group, which, id, Channel::PubSub, cx);
    }
}

/// The longest wait between two attempts to connect.
fn longest_wait(group: &Group, which: &InstanceRef, cx: &Context<'_>) -> Duration {
    let Some(instance) = group.get(which) else { return cx.shared.periods.ping_period() };
    let usual = ping_period(group, instance, cx);
    let usual = fast_down::retry_pace(group, which, cx).map_or(usual, |pace| pace.min(usual));
    let Some(data) = instance.data() else { return usual };
    if let Some(displaced) = &data.displaced {
        return usual.min(role::pace(REBOOT_INFO, displaced.at, cx.now));
    }
    if instance.kind == Kind::Primary {
        let pace = reboot::pace(group, cx).into_iter().chain(reboot_pace(group));
        return pace.fold(usual, Duration::min);
    }
    usual
}

/// How often a restarted primary is checked, with master-reboot-down-after-period.
pub(super) fn reboot_pace(group: &Group) -> Option<Duration> {
    let after = group.options.reboot_down_after;
    (!after.is_zero()).then(|| (after / 4).max(MIN_REBOOT_PACE))
}

/// How often PING is sent. With a short down-after it is sent more often than Sentinel does, and never less
/// often. An instance that is down is sent PING as often as Sentinel does.
pub(super) fn ping_period(group: &Group, instance: &Instance, cx: &Context<'_>) -> Duration {
    let down_after = group.options.down_after;
    let slowest = down_after.min(cx.shared.periods.ping_period());
    if instance.is_down() { slowest } else { (down_after / 10).max(MIN_PING).min(slowest) }
}

/// Sends a request on the connection for marks.
pub(super) fn send_for_marks(group: &Group, args: Vec<Bytes>, tag: Tag, cx: &mut Context<'_>) {
    if let Some(conn) = cx.shared.links.get_mut(group.primary.link).and_then(|link| link.marks.as_mut()) {
        conn.pending.push_back(tag);
        cx.out.push(Action::Send { conn: conn.id, args });
    }
}

pub(super) fn connect(
    group: &Group,
    which: &InstanceRef,
    id: LinkId,
    channel: Channel,
    cx: &mut Context<'_>,
) {
    let Some(instance) = group.get(which) else { return };
    let (Some(ip), port) = (instance.address.ip, instance.address.port) else { return };
    let role = match (instance.kind, channel) {
        (Kind::Peer, _) => LinkRole::Peer,
        (Kind::Primary | Kind::Replica, Channel::Command | Channel::Marks) => LinkRole::DataCommand,
        (Kind::Primary | Kind::Replica, Channel::PubSub) => LinkRole::DataPubSub,
    };
    if let Some(link) = cx.shared.links.get_mut(id) {
        link.retry(channel).into_iter().for_each(|retry| retry.tried(cx.now));
        if channel == Channel::Command {
            link.password.begin();
        }
    }
    let Some(conn) = cx.shared.links.open(id, channel, cx.now) else { return };
    cx.out.push(Action::Connect {
        conn,
        ip,
        port,
        role,
        first: instance.kind == Kind::Primary && channel != Channel::Marks,
    });
    let mut first = Vec::new();
    let former = cx.shared.links.get(id).is_some_and(|link| link.password.former);
    if let Some(auth) = requests::auth(group, instance.kind, former, cx) {
        first.push((auth, Tag::Ignore));
    }
    let own = |suffix| format!("sentinel-{}-{suffix}", cx.shared.my_id.chars().take(8).collect::<String>());
    let name = match channel {
        Channel::Command => own("cmd"),
        Channel::PubSub => own("pubsub"),
        Channel::Marks => "vedette-marks".to_owned(),
    };
    first.push((words([group.renamed("CLIENT"), "SETNAME", &name]), Tag::Ignore));
    match channel {
        Channel::Marks => first.into_iter().for_each(|(args, tag)| send_for_marks(group, args, tag, cx)),
        Channel::Command => {
            for (args, tag) in first {
                cx.send(id, args, tag);
            }
            requests::ping(group, id, cx);
        }
        Channel::PubSub => {
            first
                .push((words([group.renamed("SUBSCRIBE"), crate::protocol::hello::CHANNEL]), Tag::Subscribe));
            if let Some(link) = cx.shared.links.get_mut(id) {
                link.pubsub_heard_at = cx.now;
                if let Some(pubsub) = &mut link.pubsub {
                    pubsub.pending.extend(first.iter().map(|(_, tag)| tag.clone()));
                }
            }
            cx.out.extend(first.into_iter().map(|(args, _)| Action::Send { conn, args }));
        }
    }
}

/// Closes connections that are established but silent, so that a new one can succeed before the instance
/// counts as down.
pub(super) fn drop_stale_link(group: &mut Group, which: &InstanceRef, cx: &mut Context<'_>) {
    let Some(instance) = group.get(which) else { return };
    let Some(link) = cx.shared.links.get(instance.link) else { return };
    let (min_age, patience) = (cx.shared.periods.min_link_reconnect_period(), half(group.options.down_after));
    let replaced_recently = instance
        .data()
        .and_then(|data| data.displaced.as_ref())
        .is_some_and(|displaced| cx.now < displaced.at + REPLACED_RECENTLY);
    // TCP repeats its packets ever more rarely, so it would notice the end of a network cut seconds late. A daemon
    // that comes back may be needed at once for a majority.
    let peer_down_since = instance
        .down_since
        .filter(|since| instance.kind == Kind::Peer && cx.now < *since + REPLACED_RECENTLY);
    let command = link.command.as_ref().filter(|conn| conn.queued_since.is_none()).and_then(|conn| {
        match peer_down_since {
            Some(_) if conn.local.is_none() => return Some((conn.id, conn.opened_at + PEER_CONNECT_TIMEOUT)),
            Some(since) if conn.opened_at < since && link.pong_at < since && link.owed_since.is_some() => {
                return Some((conn.id, since.max(link.owed_since? + PEER_CONNECT_TIMEOUT)));
            }
            Some(_) | None => {}
        }
        if replaced_recently && conn.local.is_none() {
            return Some((conn.id, conn.opened_at + CONNECT_TIMEOUT));
        }
        let owed = link.owed_since? + patience;
        Some((conn.id, (conn.opened_at + min_age).max(owed).max(link.pong_at + patience)))
    });
    let quiet = cx.shared.periods.publish_period() * 3;
    let pubsub = link
        .pubsub
        .as_ref()
        .map(|conn| (conn.id, (conn.opened_at + min_age).max(link.pubsub_heard_at + quiet)));
    for (conn, at) in [command, pubsub].into_iter().flatten() {
        if cx.due(at, "silent link") {
            cx.shared.links.forget_conn(conn);
            cx.out.push(Action::Close { conn });
            reconnect(group, which, cx);
        }
    }
}
