//! Begins and ends a pause of automatic failovers, and passes it on to the other daemons.
//!
//! With votes, each pause and each resume has a serial number, and the highest one counts. A paused daemon sends its
//! state to the others regularly, and their replies contain theirs. So a daemon that has missed a pause receives it,
//! and one that has missed a resume learns of it. Messages carry the time that is left, so the clocks may differ.

use std::time::Duration;

use bytes::Bytes;

use super::requests::has_room;
use crate::engine::state::context::{Context, words};
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef};
use crate::engine::state::links::Tag;
use crate::engine::state::maintenance::Pause;
use crate::protocol::resp::Reply;
use crate::types::action::Level;
use crate::types::explanation::span;
use crate::types::maintenance::{LONGEST_PAUSE, Paused};
use crate::types::time::Time;

/// One pause ends on all daemons within this time.
const ENDS_TOGETHER: Duration = Duration::from_secs(10);

/// Sets the end of the pause, or ends the pause. Announces the change.
pub(crate) fn set(group: &mut Group, until: Option<Time>, cx: &mut Context<'_>) {
    let until = until.filter(|until| *until > cx.now);
    let before = std::mem::replace(&mut group.pause.until, until);
    if before == until {
        return;
    }
    let (name, rest, text) = match until {
        Some(until) => {
            let left = until.millis_since(cx.now);
            ("+pause", format!(" for {left} ms"), format!("are paused for {}", span(left)))
        }
        None if before.is_some_and(|at| at <= cx.now) => {
            ("-pause", " #expired".to_owned(), "are on again: the pause has expired".to_owned())
        }
        None => ("-pause", " #resumed".to_owned(), "are on again: the group was resumed".to_owned()),
    };
    cx.event(Level::Warning, name, group, &InstanceRef::Primary, &rest);
    cx.log(Level::Warning, Some(group), format!("Automatic failovers of '{}' {text}", group.name));
    cx.shared.marked.insert(group.id);
}

/// Logs a pause that the configuration file contained at the start.
pub(crate) fn announce_restored(group: &Group, cx: &mut Context<'_>) {
    if group.pause.holds(cx.now) {
        let left = span(millis_left(group.pause, cx.now));
        let text = format!("Automatic failovers of '{}' are still paused for {left}", group.name);
        cx.log(Level::Warning, Some(group), text);
    }
}

/// Ends a pause whose time is over.
pub(crate) fn expire(group: &mut Group, cx: &mut Context<'_>) {
    if group.pause.until.is_some_and(|until| cx.due(until, "end of the pause")) {
        set(group, None, cx);
    }
}

/// Takes over a pause or resume if it is later than the known one. Returns whether it was; then the caller saves.
pub(crate) fn adopt(group: &mut Group, serial: u64, left: Duration, cx: &mut Context<'_>) -> bool {
    // A daemon whose clock was wrong can have read its own pause as expired.
    let is_lost =
        serial == group.pause.serial && serial > 0 && !group.pause.holds(cx.now) && left > ENDS_TOGETHER;
    let is_later = serial > group.pause.serial || is_lost;
    if is_later {
        group.pause.serial = serial;
        set(group, Some(cx.now + left.min(LONGEST_PAUSE)), cx);
    }
    is_later
}

/// What the signature of SENTINEL PAUSE-STATE covers besides the time that is left.
pub(crate) fn about(group: &Group, serial: u64) -> String {
    format!("pause {} {serial}", group.name)
}

fn millis_left(pause: Pause, now: Time) -> u64 {
    pause.until.map_or(0, |until| until.millis_since(now))
}

/// SENTINEL PAUSE-STATE with this daemon's state. Without the fleet key it is unsigned, and is refused.
pub(crate) fn request(group: &Group, cx: &Context<'_>) -> Vec<Bytes> {
    let (serial, left) = (group.pause.serial, millis_left(group.pause, cx.now).to_string());
    let left = cx.shared.signed(&about(group, serial), left.clone()).unwrap_or(left);
    words([group.renamed("SENTINEL"), "pause-state", group.name.as_str(), &serial.to_string(), &left])
}

/// The reply to that request.
pub(crate) fn reply(group: &Group, now: Time) -> Reply {
    let numbers = [group.pause.serial, millis_left(group.pause, now)];
    Reply::Array(numbers.map(|number| Reply::Int(i64::try_from(number).unwrap_or(i64::MAX))).into())
}

/// The serial number and the time that is left, from such a reply.
pub(crate) fn parse(reply: &Reply) -> Option<(u64, Duration)> {
    let [Reply::Int(serial), Reply::Int(left)] = reply.elements()? else { return None };
    Some((u64::try_from(*serial).ok()?, Duration::from_millis(u64::try_from(*left).ok()?)))
}

/// Another daemon's reply to SENTINEL PAUSE-STATE. An error confirms nothing.
pub(crate) fn on_reply(group: &mut Group, which: &InstanceRef, reply: &Reply, cx: &mut Context<'_>) {
    let Some(peer) = group.get_mut(which).and_then(Instance::peer_mut) else { return };
    let (serial, left) = parse(reply).unwrap_or_default();
    peer.pause_serial = serial;
    if adopt(group, serial, left, cx) {
        cx.save();
    }
}

/// While the group is paused, sends the pause to each other daemon once in a hello period.
pub(crate) fn share(group: &mut Group, cx: &mut Context<'_>) {
    if !group.pause.holds(cx.now) {
        return;
    }
    let period = cx.shared.periods.publish_period();
    for name in group.peers.names().cloned().collect::<Vec<_>>() {
        let Some(instance) = group.peers.get(&name) else { continue };
        let (id, sent_at) = (instance.link, instance.peer().and_then(|peer| peer.pause_sent_at));
        if !has_room(instance, cx) || sent_at.is_some_and(|at| !cx.due(at + period, "share the pause")) {
            continue;
        }
        cx.send(id, request(group, cx), Tag::Pause(group.id));
        if let Some(peer) = group.peers.get_mut(&name).and_then(Instance::peer_mut) {
            peer.pause_sent_at = Some(cx.now);
        }
        cx.wake_at(cx.now + period, "share the pause");
    }
}

/// The pause for the group's explanation.
pub(crate) fn explain(group: &Group, cx: &Context<'_>) -> Option<Paused> {
    let until = group.pause.until.filter(|until| *until > cx.now)?;
    let lacks = |peer: &&Instance| peer.peer().is_some_and(|peer| peer.pause_serial < group.pause.serial);
    let address = |peer: &Instance| peer.address.shown_with_port(cx.shared.announce_hostnames);
    Some(Paused {
        until: until.as_millis(),
        unconfirmed: group.peers.values().filter(lacks).map(address).collect(),
    })
}
