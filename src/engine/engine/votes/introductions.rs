//! Asks a daemon that a hello names for its id, at its address. The daemon becomes a peer only after it has
//! confirmed its id: it counts for the majority, is shown and saved. From then on it counts even while it is
//! down.

use std::time::Duration;

use crate::engine::monitor::{lineage, requests};
use crate::engine::state::addresses::Address;
use crate::engine::state::context::{Context, words};
use crate::engine::state::group::Group;
use crate::engine::state::instance::Kind;
use crate::engine::state::introductions::Introduction;
use crate::engine::state::{Groups, State};
use crate::protocol::hello::Hello;
use crate::protocol::resp::Reply;
use crate::types::action::{Action, Actions, LinkRole};
use crate::types::ids::ConnId;
use crate::types::time::Time;

/// The same daemon is not asked again within this time.
const RETRY: Duration = Duration::from_secs(1);
/// A daemon without hellos for this time is forgotten. Hellos come every two seconds.
const FORGOTTEN: Duration = Duration::from_secs(10);

/// A hello named a daemon that is no peer of the group at this address. Asks it for its id.
pub(crate) fn ask(group: &Group, run_id: &str, at: &Address, text: &str, cx: &mut Context<'_>) {
    if at.port == 0 {
        return;
    }
    let now = cx.now;
    let Some(ip) = at.ip else {
        let known = cx.shared.introductions.find(run_id, at);
        let new = known.is_none().then(|| Introduction::new(run_id, at, now));
        let old = new.and_then(|new| cx.shared.introductions.add(new));
        if let Some(known) = cx.shared.introductions.find(run_id, at) {
            known.keep(group.id, text);
        }
        cx.out.extend(old.map(|conn| Action::Close { conn }));
        return;
    };
    let conn = cx.shared.links.number();
    let old = match cx.shared.introductions.find(run_id, at) {
        Some(known) => {
            known.keep(group.id, text);
            if now < known.tried_at + RETRY {
                return;
            }
            (known.tried_at, known.skip, known.authenticated, known.asked_nodes) = (now, 0, false, None);
            known.conn.replace(conn)
        }
        None => cx.shared.introductions.add(Introduction {
            conn: Some(conn),
            hellos: [(group.id, text.to_owned())].into(),
            ..Introduction::new(run_id, at, now)
        }),
    };
    cx.out.extend(old.map(|conn| Action::Close { conn }));
    cx.out.push(Action::Connect { conn, ip, port: at.port, role: LinkRole::Peer, first: false });
    cx.out.push(Action::Send { conn, args: words([group.renamed("SENTINEL"), "myid"]) });
}

/// A reply on such a connection. If it is the id that the hello named, returns the hellos that waited for it.
pub(crate) fn answered(
    state: &mut State,
    conn: ConnId,
    reply: &Reply,
    now: Time,
    out: &mut Actions,
) -> Vec<String> {
    let (mut cx, groups) = state.split(now, out);
    let Some(known) = cx.shared.introductions.by_conn(conn) else { return Vec::new() };
    if known.skip > 0 {
        known.skip -= 1;
        return Vec::new();
    }
    let asked_nodes = known.asked_nodes;
    let is_confirmed = is_id(reply, known);
    let verdict = match (asked_nodes, is_confirmed) {
        (Some((id, open)), _) => {
            groups.get(&id).map_or(Some(false), |group| on_nodes(group, (conn, open), reply, &mut cx))
        }
        (None, _) if log_in(conn, reply, groups, &mut cx) => None,
        (None, true) => ask_for_nodes(conn, groups, &mut cx).is_none().then_some(true),
        (None, false) => Some(false),
    };
    let (Some(is_peer), Some(known)) = (verdict, cx.shared.introductions.by_conn(conn)) else {
        return Vec::new();
    };
    known.conn = None;
    if !is_peer {
        cx.out.push(Action::Close { conn });
        return Vec::new();
    }
    (known.answered, known.is_foreign) = (true, false);
    let hellos = std::mem::take(&mut known.hellos).into_values().collect();
    let (run_id, at) = (known.run_id.clone(), known.address.clone());
    let others = cx.shared.introductions.remove_others_at(&run_id, &at);
    cx.out.extend(others.into_iter().chain([conn]).map(|conn| Action::Close { conn }));
    hellos
}

/// Asks a daemon for its data nodes if its hellos name none of this fleet's. It may know them by other addresses, or a
/// tool that copies data may have forwarded its hellos. `None` if there is no such doubt.
fn ask_for_nodes(conn: ConnId, groups: &Groups, cx: &mut Context<'_>) -> Option<()> {
    let hellos = cx.shared.introductions.by_conn(conn)?.hellos.clone();
    let mut doubtful = None;
    for (id, text) in &hellos {
        let hello = Hello::parse(text)?;
        doubtful = Some(groups.get(id).filter(|group| lineage::is_from_other_fleet(group, &hello, cx))?);
    }
    let group = doubtful?;
    cx.shared.introductions.by_conn(conn)?.asked_nodes = Some((group.id, 2));
    for list in ["master", "slaves"] {
        cx.out
            .push(Action::Send { conn, args: words([group.renamed("SENTINEL"), list, group.name.as_str()]) });
    }
    Some(())
}

/// Whether that daemon monitors a node of this group. `None` until its last reply. An error shows nothing, and then its
/// hellos count, as with redis-sentinel.
fn on_nodes(group: &Group, (conn, open): (ConnId, u8), reply: &Reply, cx: &mut Context<'_>) -> Option<bool> {
    let is_own = |row: &Reply| {
        let run_id = row.field("runid").filter(|id| !id.is_empty());
        let at = row.field("ip").zip(row.field("port").and_then(|port| port.parse().ok()));
        group.replicas.values().chain([&group.primary]).any(|node| Some(node.run_id.as_str()) == run_id)
            || at.is_some_and(|(host, port)| lineage::has_node(group, host, port, &cx.shared.names))
    };
    if is_own(reply) || reply.elements().is_none_or(|rows| rows.iter().any(is_own)) {
        return Some(true);
    }
    let known = cx.shared.introductions.by_conn(conn)?;
    if open > 1 {
        known.asked_nodes = Some((group.id, open - 1));
        return None;
    }
    known.is_foreign = true;
    let text = format!(
        "Ignoring the hellos of the Sentinel at '{}': it monitors no data node of '{}'. A tool that copies data may \
         forward them from another fleet",
        known.address.shown_with_port(true),
        group.name
    );
    cx.warn_once(Some(group), &format!("forwarded hellos for {}", group.name), text);
    Some(false)
}

/// The connection has ended. The daemon's id stays known, because it may ask for votes although it can't be
/// reached (behind a NAT).
pub(crate) fn lost(state: &mut State, conn: ConnId) {
    if let Some(known) = state.shared.introductions.by_conn(conn) {
        known.conn = None;
    }
}

/// Forgets daemons without recent hellos.
pub(crate) fn expire(cx: &mut Context<'_>) {
    let conns = cx.shared.introductions.expire(FORGOTTEN, cx.now);
    cx.out.extend(conns.into_iter().map(|conn| Action::Close { conn }));
}

/// Whether a reply confirms the id that the hello named. Sentinels before Redis 6.2 don't know this command,
/// and the user may lack the right to it. Then the error reply is accepted, because only a Sentinel sends it.
fn is_id(reply: &Reply, known: &Introduction) -> bool {
    let text = reply.text().unwrap_or_default();
    if !matches!(reply, Reply::Error(_)) {
        return text == known.run_id;
    }
    text.starts_with("NOPERM") || text.to_ascii_lowercase().starts_with("err unknown sentinel subcommand")
}

/// Sends the password for peers if the daemon asks for one. A hello alone is no reason to send it.
fn log_in(conn: ConnId, reply: &Reply, groups: &Groups, cx: &mut Context<'_>) -> bool {
    let text = reply.text().unwrap_or_default();
    let refused = text.starts_with("NOAUTH") || text.starts_with("NOPERM");
    let Some(known) = cx.shared.introductions.by_conn(conn) else { return false };
    if !matches!(reply, Reply::Error(_)) || !refused || known.authenticated {
        return false;
    }
    let Some(group) = known.hellos.keys().find_map(|id| groups.get(id)) else { return false };
    let Some(auth) = requests::auth(group, Kind::Peer, false, cx) else { return false };
    if let Some(known) = cx.shared.introductions.by_conn(conn) {
        known.authenticated = true;
        known.skip = 1;
    }
    cx.out.push(Action::Send { conn, args: auth });
    cx.out.push(Action::Send { conn, args: words([group.renamed("SENTINEL"), "myid"]) });
    true
}
