//! Inputs about the connections to data nodes and peers: finds out which instance a connection belongs to, and
//! which request a reply answers.

use super::coordination::Coordination;
use super::monitor::role::ReportedRole;
use super::monitor::{
    self, access, changes, fast_down, info, marks, opinions, pause, requests, role, rounds, wishes,
    write_rules,
};
use super::state::State;
use super::state::context::Context;
use super::state::group::Group;
use super::state::instance::InstanceRef;
use super::state::links::{Channel, LinkId, Tag};
use super::state::owners::Owner;
use crate::protocol::hello;
use crate::protocol::resp::Reply;
use crate::types::action::{Action, Actions};
use crate::types::ids::ConnId;
use crate::types::time::Time;

/// A connection that was in the queue is started. The requests that waited for it follow.
pub(crate) fn begun(state: &mut State, conn: ConnId, now: Time) {
    state.shared.links.begun(conn, now);
    if let Some((id, _)) = state.shared.links.find(conn) {
        state.mark(id);
    }
}

/// A connection is established.
pub(crate) fn connected(state: &mut State, conn: ConnId, local: std::net::IpAddr) {
    let Some((id, channel)) = state.shared.links.find(conn) else { return };
    if let Some(Owner::Node(group, InstanceRef::Primary)) = state.shared.owners.get(&id)
        && let Some(group) = state.groups.get_mut(group)
    {
        group.fast.contradict();
    }
    if let Some(conn) = state.shared.links.get_mut(id).and_then(|link| link.slot(channel).as_mut()) {
        conn.local = Some(local);
    }
    state.mark(id);
}

/// A connection has failed or ended.
pub(crate) fn disconnected(
    state: &mut State,
    (id, channel): (LinkId, Channel),
    error: &str,
    refused: bool,
    now: Time,
    out: &mut Actions,
) {
    let users = state.users(id);
    let (mut cx, groups) = state.split(now, out);
    for (group, which) in users {
        if let Some(group) = groups.get_mut(&group) {
            monitor::on_disconnect(group, &which, channel, error, &mut cx);
            if refused && channel == Channel::Command {
                fast_down::refused(group, &which, &mut cx);
            }
        }
    }
    state.mark(id);
}

/// A reply or a published message has arrived.
pub(crate) fn replied(
    state: &mut State,
    coordination: &mut dyn Coordination,
    (id, channel): (LinkId, Channel),
    conn: ConnId,
    reply: &Reply,
    now: Time,
    out: &mut Actions,
) {
    let Some(link) = state.shared.links.get_mut(id) else { return };
    if channel == Channel::PubSub {
        link.pubsub_heard_at = now;
        if let Some(text) = hello::message(reply) {
            return coordination.on_hello(state, Some(id), text, now, out);
        }
    }
    let tag = link.slot(channel).as_mut().and_then(|conn| conn.pending.pop_front());
    // A reply without a request: from here on requests and replies can't be matched.
    let Some(tag) = tag else {
        state.shared.links.forget_conn(conn);
        out.push(Action::Close { conn });
        state.mark(id);
        return;
    };
    if let Reply::Error(text) = reply
        && access::is_refusal(text, &tag)
        && let Some((group, which)) = state.users(id).into_iter().next()
    {
        let (mut cx, groups) = state.split(now, out);
        if let Some(group) = groups.get(&group) {
            access::refused(group, &which, conn, text, &mut cx);
        }
    }
    answered(state, coordination, id, conn, tag, reply, now, out);
}

/// Handles the reply to the request that `tag` describes. Marks the group only if the reply can change more
/// than a deadline: when the old deadline is over, the group is evaluated anyway.
#[allow(clippy::too_many_arguments)] // the reply, and where it came from
fn answered(
    state: &mut State,
    coordination: &mut dyn Coordination,
    id: LinkId,
    conn: ConnId,
    tag: Tag,
    reply: &Reply,
    now: Time,
    out: &mut Actions,
) {
    // A peer may belong to several groups. Some requests are about one of them.
    let users = match &tag {
        Tag::Ignore => return,
        Tag::Ping
        | Tag::Password
        | Tag::Info(_)
        | Tag::Mark
        | Tag::Marker(_)
        | Tag::Role(_)
        | Tag::RoleCheck(_)
        | Tag::Rules(_)
        | Tag::Subscribe
        | Tag::Change(_)
        | Tag::RoleAlone => state.users(id),
        Tag::Publish(about)
        | Tag::IsDown(about, _)
        | Tag::Coordination(about, _)
        | Tag::LastSeen(about)
        | Tag::Pause(about)
        | Tag::Wish(about)
        | Tag::Report(about)
        | Tag::Round(about, _) => state.user(id, *about).map(|which| (*about, which)).into_iter().collect(),
    };
    // Without the subscription a data node is only half monitored. After an error it shows as `disconnected`.
    if tag == Tag::Subscribe && matches!(reply, Reply::Error(_)) {
        if let Some(link) = state.shared.links.get_mut(id) {
            link.pubsub_retry.refused();
        }
        state.shared.links.forget_conn(conn);
        out.push(Action::Close { conn });
        state.mark(id);
        return;
    }
    let (mut cx, groups) = state.split(now, out);
    for (group, which) in users {
        let Some(group) = groups.get_mut(&group) else { continue };
        let may_change_more = match tag {
            Tag::Ignore => false,
            Tag::Change(change) => {
                changes::on_reply(group, &which, change, reply, &mut cx);
                true
            }
            Tag::RoleAlone => {
                changes::on_role_alone(group, &which, reply, &mut cx);
                true
            }
            Tag::RoleCheck(probe) => {
                monitor::role_check::on_reply(group, &which, probe, reply, &mut cx);
                false
            }
            Tag::Ping => {
                monitor::on_ping_reply(group, &which, reply.text().unwrap_or_default(), &mut cx);
                false
            }
            Tag::Password => {
                monitor::password::on_reply(id, reply, &mut cx);
                false
            }
            Tag::Rules(part) => {
                write_rules::on_reply(group, &which, part, reply);
                true
            }
            Tag::Mark => {
                marks::on_node_reply(group, &which, reply);
                false
            }
            Tag::Marker(step) => marks::on_reply(group, step, reply, &mut cx),
            Tag::Subscribe => {
                requests::subscribed(group, &which, &mut cx);
                false
            }
            Tag::Publish(_) => {
                let ok = !matches!(reply, Reply::Error(_));
                monitor::on_publish_reply(group, &which, ok, &cx);
                !ok
            }
            Tag::IsDown(_, generation) => {
                let is_about_present_primary = group.generation == generation;
                if is_about_present_primary {
                    opinions::on_reply(group, &which, reply, &mut cx);
                }
                is_about_present_primary
            }
            Tag::LastSeen(_) => {
                opinions::on_last_seen(group, reply, cx.now);
                true
            }
            Tag::Coordination(_, request) => {
                coordination.on_reply(group, &which, request, reply, &mut cx);
                false
            }
            Tag::Pause(_) => {
                pause::on_reply(group, &which, reply, &mut cx);
                false
            }
            Tag::Report(_) => {
                monitor::reports::on_reply(group, &which, reply, &mut cx);
                false
            }
            Tag::Wish(_) => {
                wishes::on_reply(group, &which, reply, &mut cx);
                true
            }
            Tag::Round(_, number) => {
                rounds::on_reply(group, &which, number, reply, &mut cx);
                true
            }
            Tag::Info(asked_at) => {
                let reported = info::on_info_reply(group, &which, asked_at, reply, &mut cx);
                on_role(coordination, group, &which, reported, &mut cx);
                true
            }
            Tag::Role(asked_at) => {
                let reported = role::on_role_reply(group, &which, asked_at, reply, &mut cx);
                on_role(coordination, group, &which, reported, &mut cx);
                !role::is_polled(group, &which) || reported.is_none_or(|reported| reported.changed)
            }
        };
        if may_change_more {
            cx.shared.marked.insert(group.id);
        }
    }
}

fn on_role(
    coordination: &mut dyn Coordination,
    group: &mut Group,
    which: &InstanceRef,
    reported: Option<ReportedRole>,
    cx: &mut Context<'_>,
) {
    let Some(ReportedRole { role, changed }) = reported else { return };
    if changed {
        role::announce_change(group, which, role, cx);
    }
    coordination.on_role(group, which, role, cx);
}
