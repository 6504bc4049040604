//! Asks a daemon that a hello names for its id, at its address. The daemon becomes a peer only after it has
//! confirmed its id: it counts for the majority, is shown and saved. From then on it counts even while it is
//! down.

use std::time::Duration;

use crate::engine::monitor::requests;
use crate::engine::state::addresses::Address;
use crate::engine::state::context::{Context, words};
use crate::engine::state::group::Group;
use crate::engine::state::instance::Kind;
use crate::engine::state::introductions::Introduction;
use crate::engine::state::{Groups, State};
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
            (known.tried_at, known.skip, known.authenticated) = (now, 0, false);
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
    if is_id(reply, known) {
        known.answered = true;
        known.conn = None;
        let hellos = std::mem::take(&mut known.hellos).into_values().collect();
        let (run_id, at) = (known.run_id.clone(), known.address.clone());
        let others = cx.shared.introductions.remove_others_at(&run_id, &at);
        cx.out.extend(others.into_iter().chain([conn]).map(|conn| Action::Close { conn }));
        return hellos;
    }
    if !log_in(conn, reply, groups, &mut cx) {
        lost(state, conn);
        out.push(Action::Close { conn });
    }
    Vec::new()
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
    let refused = text.starts_with("NOPERM") && known.authenticated;
    refused || text.to_ascii_lowercase().starts_with("err unknown sentinel subcommand")
}

/// Sends the password for peers if the daemon asks for one. A hello alone is no reason to send it.
fn log_in(conn: ConnId, reply: &Reply, groups: &Groups, cx: &mut Context<'_>) -> bool {
    let text = reply.text().unwrap_or_default();
    let refused = text.starts_with("NOAUTH") || text.starts_with("NOPERM");
    let Some(known) = cx.shared.introductions.by_conn(conn) else { return false };
    if !matches!(reply, Reply::Error(_)) || !refused || known.authenticated {
        return false;
    }
    (known.authenticated, known.skip) = (true, 1);
    let Some(group) = known.hellos.keys().find_map(|id| groups.get(id)) else { return false };
    let Some(auth) = requests::auth(group, Kind::Peer, false, cx) else { return false };
    cx.out.push(Action::Send { conn, args: auth });
    cx.out.push(Action::Send { conn, args: words([group.renamed("SENTINEL"), "myid"]) });
    true
}
