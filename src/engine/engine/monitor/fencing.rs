//! Opens the connections of a claim, and reads their replies. Both coordinations use it.

use super::rescue::{self, Next};
use super::{changes, requests, sightings};
use crate::engine::fence::connection::{FencedConnection, ReplyOutcome};
use crate::engine::fence::messages::{Command, Details, Lag, NodeStatus, Role};
use crate::engine::state::addresses::Address;
use crate::engine::state::context::Context;
use crate::engine::state::demotions::Position;
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, Kind};
use crate::engine::state::refusals::Change;
use crate::protocol::history::repl_id;
use crate::protocol::resp::Reply;
use crate::protocol::role;
use crate::types::action::{Action, LinkRole};
use crate::types::ids::CallNo;
use crate::types::strict::PARKED;
use crate::types::time::Time;

/// Whether monitoring uses the former password for a node, and whether there are two passwords.
pub(crate) fn password(group: &Group, node: Option<&Instance>, cx: &Context<'_>) -> (bool, bool) {
    let link = node.and_then(|node| cx.shared.links.get(node.link));
    (link.is_some_and(|link| link.password.former), requests::has_former_password(group, cx))
}

/// Connects and begins the fencing. Returns false if the node's address isn't resolved.
pub(crate) fn connect<K>(connection: &mut FencedConnection<K>, group: &Group, cx: &mut Context<'_>) -> bool {
    let (conn, port) = (connection.conn, connection.address.port);
    let Some(ip) = connection.address.ip else { return false };
    cx.out.push(Action::Connect { conn, ip, port, role: LinkRole::Claim, first: true });
    let auth = requests::auth(group, Kind::Replica, connection.former, cx);
    connection.mark_request = group.has_marks().then(|| requests::mark_request(group));
    let requests = connection.open(auth, group.renamed("CLIENT"), group.renamed("INFO"));
    cx.out.extend(requests.into_iter().map(|args| Action::Send { conn, args }));
    true
}

/// Sends a command. Its reply is due at `until`.
pub(crate) fn send<K>(
    connection: &mut FencedConnection<K>,
    (call, until): (CallNo, Time),
    command: &Command,
    group: &Group,
    cx: &mut Context<'_>,
) {
    connection.keeps_readers |= *command == Command::Promote && group.forwarders.candidate().is_some();
    let requests = connection.command((call, until), command, |word| group.renamed(word).to_owned());
    cx.out.extend(requests.into_iter().map(|args| Action::Send { conn: connection.conn, args }));
}

/// Takes a reply, sends the requests that follow from it, and records a refused change.
pub(crate) fn on_reply<K>(
    connection: &mut FencedConnection<K>,
    reply: &Reply,
    group: &mut Group,
    cx: &mut Context<'_>,
) -> ReplyOutcome {
    let conn = connection.conn;
    let mut outcome = connection.handle_reply(reply, group.renamed("CLIENT"), group.renamed("INFO"));
    if let Some((change, reply)) = connection.take_change_reply() {
        if change == Change::Role && !matches!(reply, Reply::Error(_)) {
            cx.out.extend(connection.complete_change().into_iter().map(|args| Action::Send { conn, args }));
        }
        let is_there =
            |which: &_| group.get(which).is_some_and(|node| node.address.same(&connection.address));
        if let Some(which) = group.instance_refs().into_iter().find(is_there) {
            changes::on_reply(group, &which, change, &reply, cx);
        }
    }
    match &mut outcome {
        ReplyOutcome::Send(requests) => {
            cx.out.extend(requests.drain(..).map(|args| Action::Send { conn, args }));
        }
        ReplyOutcome::Answer(_, status, details) => {
            sightings::complete(details, status, &connection.address, group, cx.now);
            connection.trace(details);
            // A replica whose full synchronization broke off has deleted its data, although it had a link before.
            let is_emptied =
                status.empty && !status.linked && status.role != Role::Primary && details.lag == Lag::Behind;
            status.was_linked &= !is_emptied;
            if let Some(position) = position(status, details) {
                let role =
                    if status.role == Role::Primary { role::Role::Primary } else { role::Role::Replica };
                rescue::note(group, &connection.address, position, role, cx.now);
            }
        }
        ReplyOutcome::Nothing | ReplyOutcome::ForeignSentinel(_) | ReplyOutcome::Failed(_) => {}
    }
    outcome
}

/// What a node is sent instead of a command that would overwrite an old primary before its snapshot is saved. The claim
/// repeats that command. A parked node keeps its data.
pub(crate) fn instead_of(
    command: &Command,
    status: &NodeStatus,
    at: &Address,
    group: &mut Group,
    cx: &mut Context<'_>,
) -> Option<Command> {
    let overwrites =
        matches!(command, Command::Follow(primary) if primary != PARKED) && status.role == Role::Primary;
    let position = position(status, &Details::default()).filter(|_| overwrites)?;
    match rescue::next(group, at, status.run_id.as_str(), position, cx) {
        Next::Demote => None,
        Next::DisconnectClients => Some(Command::DisconnectClients),
        Next::Wait => Some(Command::Ask),
    }
}

fn position(status: &NodeStatus, details: &Details) -> Option<Position> {
    Some(Position {
        id: repl_id(&status.replication_id)?,
        previous: repl_id(&status.earlier_id),
        offset: status.offset,
        copy: (!status.loading).then(|| details.copy(status)),
    })
}
