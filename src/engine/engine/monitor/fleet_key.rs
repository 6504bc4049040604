//! Notices daemons whose hellos are ignored because of the fleet key. Anyone can forge such a hello, so it only leads
//! to a warning.

use std::time::Duration;

use crate::engine::state::State;
use crate::engine::state::context::{Context, Shared};
use crate::protocol::hello::Hello;
use crate::types::action::Actions;
use crate::types::input::Secret;
use crate::types::text::{cut, with_port};
use crate::types::time::Time;

/// How long such a hello is reported. Hellos come every two seconds.
const VALIDITY: Duration = Duration::from_secs(10);
const MOST_DAEMONS: usize = 8;
/// Longest host name that is kept, in bytes.
const LONGEST_HOST: usize = 253;

/// Whether the daemon must have a fleet key, and has read none.
pub(crate) fn is_missing(shared: &Shared) -> bool {
    shared.node.has_fleet_key && !shared.secrets.contains_key(&Secret::FleetKey)
}

/// Takes a hello that was ignored. It counts if it is about the primary of one of this daemon's groups.
pub(crate) fn note_ignored(state: &mut State, text: &str, now: Time, out: &mut Actions) {
    let signed = || Hello::parse(text.rsplit_once(',')?.0);
    let Some(hello) = Hello::parse(text).or_else(signed) else { return };
    let Some(id) = state.find(hello.group) else { return };
    let (mut cx, groups) = state.split(now, out);
    let Some(group) = groups.get(&id) else { return };
    let is_ours = cx.shared.names.equals(&group.current().address, hello.primary_host, hello.primary_port);
    if !is_ours || hello.run_id == cx.shared.my_id || is_missing(cx.shared) {
        return;
    }
    let at = with_port(&cut(hello.host, LONGEST_HOST).escape_debug().to_string(), hello.port);
    let known = &mut cx.shared.other_fleet_keys;
    known.retain(|_, last| now.since(*last) < VALIDITY);
    if known.len() >= MOST_DAEMONS && !known.contains_key(&at) {
        return;
    }
    known.insert(at.clone(), now);
    let text = format!(
        "The daemon at '{at}' has another fleet key than this one, so neither counts the other in a failover: give \
         all daemons the same key in 'vedette fleet-key-file'"
    );
    cx.warn_once(None, &text.clone(), text);
}

/// The daemons that have sent such a hello lately.
pub(crate) fn others(cx: &Context<'_>) -> Vec<String> {
    let recent = cx.shared.other_fleet_keys.iter().filter(|(_, last)| cx.now.since(**last) < VALIDITY);
    recent.map(|(at, _)| at.clone()).collect()
}
