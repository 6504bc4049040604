//! The requests that data nodes and peers are sent regularly: PING, INFO, ROLE and hellos.

use std::time::Duration;

use bytes::Bytes;

use super::lineage;
use crate::engine::state::context::{Context, words};
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef, Kind};
use crate::engine::state::links::{LinkId, MAX_PENDING, Tag};
use crate::protocol::hello::CHANNEL;
use crate::protocol::mark;
use crate::types::input::Secret;
use crate::types::time::Time;

/// Sends this daemon's hello for the group to one instance.
pub(crate) fn publish_hello(group: &mut Group, which: &InstanceRef, cx: &mut Context<'_>) {
    // A primary that blocks writes would block this, and the PING after it.
    if group.holds_writes(which, cx.now) || !group.duties.publish_hellos {
        return;
    }
    let Some(instance) = group.get(which) else { return };
    let is_receiver = match which {
        InstanceRef::Primary | InstanceRef::Peer(_) => true,
        InstanceRef::Replica(_) => is_in_group(group, instance, cx),
        // It may belong to another fleet that uses the same name.
        InstanceRef::Former(_) => false,
    };
    if !is_receiver {
        return;
    }
    let link = instance.link;
    let host = match (&cx.shared.announce_ip, cx.local_ip(link)) {
        (Some(ip), _) => ip.clone(),
        (None, Some(ip)) => ip.to_string(),
        (None, None) => return,
    };
    let port = if cx.shared.announce_port == 0 { cx.shared.node.port } else { cx.shared.announce_port };
    let primary = &group.current().address;
    // Without the primary's address a hello is of no use to other daemons.
    if primary.ip.is_none() && !cx.shared.announce_hostnames {
        return;
    }
    let shown = primary.shown(cx.shared.announce_hostnames);
    let hello = format!(
        "{host},{port},{},{},{},{},{},{}",
        cx.shared.my_id, cx.shared.durable_epoch, group.name, shown, primary.port, group.config_epoch
    );
    let Some(hello) = cx.shared.signed(CHANNEL, hello) else { return };
    let mut args = words([group.renamed("PUBLISH"), CHANNEL]);
    args.push(Bytes::from(hello));
    if cx.send(link, args, Tag::Publish(group.id))
        && let Some(instance) = group.get_mut(which)
    {
        instance.published_at = cx.now;
        instance.hello_wanted_at = None;
        if let Some(data) = instance.data_mut() {
            data.awaits_own_hello = true;
        }
    }
}

/// Whether the node that replies at a replica's address now belongs to this group, according to its INFO.
fn is_in_group(group: &Group, replica: &Instance, cx: &Context<'_>) -> bool {
    lineage::is_identified(replica, &cx.shared.links)
        && !lineage::may_be_foreign(group, replica, &cx.shared.names)
}

/// The subscription at a data node is established. Sends a hello there soon, because daemons that don't know
/// this one reply with a hello of their own.
pub(crate) fn subscribed(group: &mut Group, which: &InstanceRef, cx: &mut Context<'_>) {
    hasten_hello(group, which, cx.now, cx);
}

/// Lets the next hello to an instance be sent at `at`, if it is due later.
pub(crate) fn hasten_hello(group: &mut Group, which: &InstanceRef, at: Time, cx: &mut Context<'_>) {
    if let Some(instance) = group.get_mut(which) {
        instance.hello_wanted_at = Some(instance.hello_wanted_at.map_or(at, |other| other.min(at)));
    }
    cx.shared.marked.insert(group.id);
}

/// Sends hellos to all instances at once.
pub(crate) fn publish_everywhere(group: &mut Group, cx: &mut Context<'_>) {
    for which in group.instance_refs() {
        publish_hello(group, &which, cx);
    }
}

/// The period of INFO from replicas while their state matters. It is fixed in Sentinel, too.
pub(crate) const FAST_INFO: Duration = Duration::from_millis(1000);

/// The password for the group's data nodes, and the one before it, if there are any. Both come from the same
/// source.
fn passwords<'a>(group: &'a Group, cx: &'a Context<'_>) -> Option<(&'a String, Option<&'a String>)> {
    let from_file = |secret| Some((cx.shared.secrets.get(&secret)?, cx.shared.former_passes.get(&secret)));
    let configured = || Some((group.options.auth_pass.as_ref()?, group.options.former_pass.as_ref()));
    from_file(Secret::AuthPass(Some(group.name.clone())))
        .or_else(configured)
        .or_else(|| from_file(Secret::AuthPass(None)))
}

/// Whether there is another password for a data node that refuses the current one.
pub(crate) fn has_former_password(group: &Group, cx: &Context<'_>) -> bool {
    passwords(group, cx).is_some_and(|(_, former)| former.is_some())
}

/// AUTH for a data node or a peer, if there is a password. `former` selects the previous password, if there
/// is one.
pub(crate) fn auth(group: &Group, kind: Kind, former: bool, cx: &Context<'_>) -> Option<Vec<Bytes>> {
    let secrets = &cx.shared.secrets;
    let (user, pass) = match kind {
        Kind::Primary | Kind::Replica => {
            let own_user = secrets.get(&Secret::AuthUser(Some(group.name.clone())));
            let own_user = own_user.or(group.options.auth_user.as_ref());
            let (current, other) = passwords(group, cx)?;
            let pass = other.filter(|_| former).unwrap_or(current);
            (own_user.or_else(|| secrets.get(&Secret::AuthUser(None))), pass)
        }
        Kind::Peer => match secrets.get(&Secret::SentinelPass).or(cx.shared.sentinel_pass.as_ref()) {
            Some(pass) => (cx.shared.sentinel_user.as_ref(), pass),
            None => (None, cx.shared.node.requirepass.as_ref()?),
        },
    };
    let auth = group.renamed("AUTH");
    Some(match user {
        Some(user) => words([auth, user, pass]),
        None => words([auth, pass]),
    })
}

pub(crate) fn ping(group: &Group, id: LinkId, cx: &mut Context<'_>) {
    if cx.send(id, words([group.renamed("PING")]), Tag::Ping)
        && let Some(link) = cx.shared.links.get_mut(id)
    {
        link.ping_sent_at = Some(cx.now);
        link.owed_since.get_or_insert(cx.now);
    }
}

/// The request for a node's mark.
pub(crate) fn mark_request(group: &Group) -> Vec<Bytes> {
    words([group.renamed("FCALL_RO"), mark::FUNCTION, "0"])
}

/// Sends INFO at once.
pub(crate) fn ask_info(group: &mut Group, which: &InstanceRef, cx: &mut Context<'_>) {
    let args = words([group.renamed("INFO")]);
    let Some(instance) = group.get(which).filter(|instance| instance.kind != Kind::Peer) else { return };
    let link = instance.link;
    if group.has_marks() && instance.data().is_some_and(|data| !data.lacks_functions) {
        cx.send(link, mark_request(group), Tag::Mark);
    } else if let Some(data) = group.get_mut(which).and_then(Instance::data_mut) {
        data.mark = None;
    }
    if cx.send(link, args, Tag::Info(cx.now))
        && let Some(data) = group.get_mut(which).and_then(Instance::data_mut)
    {
        data.info_sent_at = Some(cx.now);
        data.info_pending += 1;
        cx.wake_at(cx.now + FAST_INFO, "info");
    }
}

/// Sends INFO to all replicas at once.
pub(crate) fn ask_replicas_info(group: &mut Group, cx: &mut Context<'_>) {
    for name in group.replicas.names().cloned().collect::<Vec<_>>() {
        ask_info(group, &InstanceRef::Replica(name), cx);
    }
}

/// How often an instance is asked for its role while a change is expected.
pub(crate) const PACE: Duration = Duration::from_millis(15);

/// Sends ROLE at once, or INFO where ROLE is not permitted.
pub(crate) fn ask_role(group: &mut Group, which: &InstanceRef, cx: &mut Context<'_>) {
    let Some(link) = group.get(which).map(|instance| instance.link) else { return };
    if cx.shared.faults.slow() || cx.shared.links.get(link).is_some_and(|link| link.role_refused) {
        ask_info(group, which, cx);
        return;
    }
    send_role(group, which, cx);
    cx.wake_at(cx.now + PACE, "role");
}

pub(super) fn send_role(group: &mut Group, which: &InstanceRef, cx: &mut Context<'_>) {
    let Some(link) = group.get(which).map(|instance| instance.link) else { return };
    if cx.send(link, words([group.renamed("ROLE")]), Tag::Role(cx.now))
        && let Some(data) = group.get_mut(which).and_then(Instance::data_mut)
    {
        data.role_sent_at = Some(cx.now);
        data.role_pending = true;
    }
}

/// Whether a request can be sent to a daemon now.
pub(crate) fn has_room(peer: &Instance, cx: &Context<'_>) -> bool {
    let link = cx.shared.links.get(peer.link);
    link.is_some_and(|link| link.is_established() && link.pending() < MAX_PENDING * link.users)
}
