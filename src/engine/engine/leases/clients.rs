//! Lists and disconnects the clients of a replica that can have come through a Service.

use std::net::SocketAddr;

use crate::engine::monitor::requests;
use crate::engine::state::context::{Context, words};
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef};
use crate::engine::state::links::{Request, Tag};
use crate::engine::state::refusals::Change;
use crate::protocol::client_list::field;
use crate::protocol::resp::Reply;

/// The users and the connections of the fleet, the operator and its backups have such names.
const OWN: [&str; 2] = ["vedette-", "sentinel-"];
/// Most clients that are disconnected after one look. The server searches all its clients for each.
const MOST_AT_ONCE: usize = 1000;

/// Sends CLIENT LIST, unless the last one is still unanswered.
pub(super) fn ask(group: &mut Group, which: &InstanceRef, cx: &mut Context<'_>) {
    let Some(link) = group.get(which).filter(|it| requests::has_room(it, cx)).map(|it| it.link) else {
        return;
    };
    let tag = Tag::Coordination(group.id, Request::Clients);
    let connection = cx.shared.links.get(link).and_then(|link| link.command.as_ref());
    if connection.is_some_and(|connection| connection.pending.contains(&tag)) {
        return;
    }
    // This member may have missed a promotion.
    requests::ask_role(group, which, cx);
    cx.send(link, words([group.renamed("CLIENT"), "LIST"]), tag);
}

/// The text of the reply to CLIENT LIST. A refusal is logged.
pub(super) fn list(group: &Group, reply: &Reply, cx: &mut Context<'_>) -> Option<String> {
    if matches!(reply, Reply::Error(error) if error.starts_with("NOPERM") || error.starts_with("ERR")) {
        let text = "A replica refuses CLIENT LIST, so clients of the Service can stay on a former primary. Give the user that \
                    vedette logs in as the permission +client|list";
        cx.warn_once(Some(group), &format!("clients of {}", group.name), text.to_owned());
    }
    let Reply::Bulk(list) = reply else { return None };
    Some(String::from_utf8_lossy(list).into_owned())
}

pub(super) fn disconnect(
    group: &Group,
    node: &Instance,
    ids: impl Iterator<Item = u64>,
    cx: &mut Context<'_>,
) {
    for id in ids.take(MOST_AT_ONCE) {
        let kill = words([group.renamed("CLIENT"), "KILL", "ID", &id.to_string()]);
        cx.send(node.link, kill, Tag::Change(Change::Kill));
    }
}

/// Their ids, from the reply to CLIENT LIST.
pub(super) fn of_services(list: &str) -> impl Iterator<Item = u64> {
    list.lines().filter_map(id_if_from_service)
}

/// `line` is a line of CLIENT LIST.
pub(super) fn id_if_from_service(line: &str) -> Option<u64> {
    // The proxy of a service mesh connects from within the Pod, but to the Pod's address. A Unix socket has a path.
    let to = field(line, "laddr").or_else(|| field(line, "addr"))?.parse::<SocketAddr>().ok()?;
    let is_own = field(line, "user").is_some_and(|user| user.starts_with(OWN[0]))
        || field(line, "name").is_some_and(|name| OWN.iter().any(|prefix| name.starts_with(prefix)));
    if is_replication(line) || is_own || to.ip().to_canonical().is_loopback() {
        return None;
    }
    field(line, "id")?.parse().ok()
}

pub(super) fn is_replication(line: &str) -> bool {
    field(line, "flags").is_none_or(|flags| flags.contains(['M', 'S']))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fleet_replication_and_localhost_stay_connected() {
        let list = "id=1 addr=10.0.0.9:4 laddr=10.0.0.1:6379 name= flags=N user=default\n\
                    id=2 addr=[fd00::9]:4 name=shop flags=P user=app\n\
                    id=3 addr=10.0.0.2:6379 name= flags=M user=(superuser)\n\
                    id=4 addr=10.0.0.8:4 name= flags=S user=default\n\
                    id=5 addr=10.0.0.7:4 name=sentinel-0a1b2c3d-cmd flags=N user=default\n\
                    id=6 addr=10.0.0.7:4 name=vedette-claim-1-2 flags=x user=default\n\
                    id=7 addr=10.0.0.6:4 name= flags=N user=vedette-backup\n\
                    id=8 addr=127.0.0.1:4 laddr=[::ffff:127.0.0.1]:6379 name= flags=N user=default\n\
                    id=9 addr=/run/redis.sock:0 name= flags=U user=default\n\
                    id=10 addr=127.0.0.6:4 laddr=10.0.0.1:6379 name= flags=N user=default\n\
                    id=11 addr=10.0.0.9:5 name=user=vedette- flags=b user=default\n";
        assert_eq!(of_services(list).collect::<Vec<_>>(), [1, 2, 10, 11]);
    }
}
