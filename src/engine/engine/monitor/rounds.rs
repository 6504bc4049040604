//! Sends one request to the other daemons or to the primary on behalf of a client, and collects the replies.

use std::time::Duration;

use bytes::Bytes;

use super::pause;
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::engine::state::instance::InstanceRef;
use crate::engine::state::links::{MAX_PENDING, Tag};
use crate::engine::state::maintenance::{Asked, Purpose, Round};
use crate::protocol::resp::Reply;
use crate::types::ids::ClientId;

/// How long a round waits for replies.
const LIMIT: Duration = Duration::from_secs(2);

/// Sends the request. The client is answered when the round has ended.
pub(crate) fn begin(
    group: &mut Group,
    client: ClientId,
    purpose: Purpose,
    request: &[Bytes],
    cx: &mut Context<'_>,
) {
    group.rounds.last += 1;
    let number = group.rounds.last;
    let instances = match purpose {
        Purpose::CheckFailover => vec![&group.primary],
        Purpose::Detach(link) | Purpose::SaveDetached(link) => {
            group.former.values().filter(|node| node.link == link).collect()
        }
        Purpose::Prepare(_) | Purpose::Spread(_) | Purpose::Set => group.peers.values().collect(),
    };
    let mut round = Round { client, purpose, until: cx.now + LIMIT, asked: [].into() };
    for instance in instances {
        let link = cx.shared.links.get(instance.link);
        let has_room = link.is_some_and(|link| link.pending() < MAX_PENDING * link.users);
        let was_sent = has_room && cx.send(instance.link, request.to_vec(), Tag::Round(group.id, number));
        let address = instance.address.shown_with_port(cx.shared.announce_hostnames);
        round.asked.insert(instance.name.clone(), Asked { address, was_sent, reply: None });
    }
    group.rounds.open.insert(number, round);
    cx.shared.marked.insert(group.id);
}

/// Records a reply. One that comes after the end of its round is ignored.
pub(crate) fn on_reply(
    group: &mut Group,
    which: &InstanceRef,
    number: u64,
    reply: &Reply,
    cx: &mut Context<'_>,
) {
    let Some(name) = group.get(which).map(|instance| instance.name.clone()) else { return };
    let Some(round) = group.rounds.open.get_mut(&number) else { return };
    if let Some(asked) = round.asked.get_mut(&name) {
        asked.reply = Some(reply.clone());
    }
    if matches!(round.purpose, Purpose::Prepare(_) | Purpose::Spread(_)) {
        pause::on_reply(group, which, reply, cx);
    }
}

/// Removes and returns a round that has all replies, or whose time is over.
pub(crate) fn take_ended(group: &mut Group, cx: &mut Context<'_>) -> Option<Round> {
    let is_complete =
        |round: &Round| round.asked.values().all(|asked| !asked.was_sent || asked.reply.is_some());
    let mut open = group.rounds.open.iter();
    let number =
        *open.find(|(_, round)| is_complete(round) || cx.due(round.until, "replies for a client"))?.0;
    group.rounds.open.remove(&number)
}
