//! SENTINEL FORWARDER: a forwarder registers, confirms a hold, and gets the state of the switchover.

use std::time::Duration;

use super::outcome;
use super::words::Words;
use crate::engine::state::State;
use crate::engine::state::context::Shared;
use crate::engine::state::forwarders::Forwarders;
use crate::engine::state::group::Group;
use crate::protocol::resp::Reply;
use crate::types::time::Time;

/// A forwarder asks once a second. It is no longer awaited after this time.
const REGISTRATION: Duration = Duration::from_secs(3);
/// For each group.
const MAX_FORWARDERS: usize = 4096;
const MAX_ID: usize = 128;
const MAX_CLIENTS_TEXT: usize = 2048;
/// With this id the command is only a query.
const UNREGISTERED: &str = "*";

/// How far a proxy has come with an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// It has nothing to confirm, but it wants a notice before each hold.
    Listening,
    /// The hold may begin.
    Ready,
    /// It declines the hold.
    Busy,
    Held,
    /// The same, and it asks for the second step.
    Subscribing,
    Subscribed,
}

const STEPS: [(&str, Step); 6] = [
    ("LISTENING", Step::Listening),
    ("READY", Step::Ready),
    ("BUSY", Step::Busy),
    ("HELD", Step::Held),
    ("SUBSCRIBING", Step::Subscribing),
    ("SUBSCRIBED", Step::Subscribed),
];

/// The arguments after the group's name.
struct Progress<'w> {
    id: &'w str,
    attempt: u64,
    step: Step,
    /// The clients that it can't move, in words.
    unmoved: Option<&'w str>,
}

pub(super) fn forwarder(state: &mut State, words: &Words<'_>, now: Time) -> Reply {
    let group = outcome::named_id(state, words, 2).and_then(|id| state.groups.get_mut(&id));
    let Some(group) = group else { return Reply::NO_SUCH_GROUP };
    let progress = match parse(words) {
        Ok(progress) => progress,
        Err(reply) => return reply,
    };
    let forwarders = &mut group.forwarders;
    if progress.id != UNREGISTERED {
        if !forwarders.registered.contains_key(progress.id) {
            forwarders.forget_expired(now);
            if forwarders.registered.len() >= MAX_FORWARDERS {
                return Reply::error(format!("ERR A group can have at most {MAX_FORWARDERS} forwarders"));
            }
        }
        let registration = forwarders.registered.entry(progress.id.to_owned()).or_default();
        registration.asked_at = now;
        registration.until = now + REGISTRATION.max(state.shared.periods.hold_wait());
        registration.takes_notice |= progress.step == Step::Listening;
        if progress.attempt == forwarders.attempt && record(forwarders, &progress) {
            state.shared.marked.insert(group.id);
        }
    }
    let fields = fields(group, progress.id == UNREGISTERED, &state.shared, now);
    Reply::Map(fields.into_iter().map(|(name, value)| (Reply::bulk(name), value)).collect())
}

/// The error is the reply.
fn parse<'w>(words: &'w Words<'_>) -> Result<Progress<'w>, Reply> {
    let Some(id) = words.text(3).filter(|id| is_printable(id, MAX_ID) && !id.contains(' ')) else {
        return Err(Reply::error(format!(
            "ERR The id of a forwarder must have 1 to {MAX_ID} visible ASCII characters"
        )));
    };
    let Some(attempt) = words.integer(4).and_then(|number| u64::try_from(number).ok()) else {
        return Err(Reply::error(format!("ERR Invalid number of a hold '{}'", words.shown(4))));
    };
    let word = if words.len() > 5 { words.text(5).unwrap_or_default() } else { "HELD" };
    let Some((_, step)) = STEPS.into_iter().find(|(name, _)| name.eq_ignore_ascii_case(word)) else {
        let known = STEPS.map(|(name, _)| name).join(", ");
        return Err(Reply::error(format!(
            "ERR Invalid step '{}'. It must be one of {known}",
            words.shown(5)
        )));
    };
    let unmoved = words.text(6).filter(|text| is_printable(text, MAX_CLIENTS_TEXT));
    if words.len() > 6 + usize::from(unmoved.is_some()) {
        return Err(Reply::error(format!(
            "ERR Only one list of clients can follow the step, with 1 to {MAX_CLIENTS_TEXT} printable ASCII characters"
        )));
    }
    Ok(Progress { id, attempt, step, unmoved })
}

fn is_printable(text: &str, longest: usize) -> bool {
    (1..=longest).contains(&text.len()) && text.bytes().all(|byte| byte == b' ' || byte.is_ascii_graphic())
}

/// Returns whether the switchover was waiting for this progress.
fn record(forwarders: &mut Forwarders, progress: &Progress<'_>) -> bool {
    let Progress { id, step, .. } = *progress;
    if let Some(notice) = &mut forwarders.notice {
        return step == Step::Ready && notice.awaited.remove(id);
    }
    let Some(hold) = &mut forwarders.hold else { return false };
    match step {
        Step::Listening | Step::Ready => false,
        Step::Busy => {
            hold.is_declined |= hold.awaited.contains(id);
            hold.is_declined
        }
        Step::Subscribed => hold.subscribing.remove(id) || hold.awaited.remove(id),
        Step::Held | Step::Subscribing => {
            if !hold.awaited.remove(id) {
                return false;
            }
            if step == Step::Subscribing && hold.candidate.is_none() {
                hold.subscribing.insert(id.to_owned());
            }
            if let Some(clients) = progress.unmoved {
                forwarders.note_unmoved(id, clients);
            }
            true
        }
    }
}

fn fields(group: &Group, is_query: bool, shared: &Shared, now: Time) -> Vec<(&'static str, Reply)> {
    let forwarders = &group.forwarders;
    let mut fields = vec![
        ("strict", Reply::number(group.strict.record.as_ref().map_or(0, |record| record.replicas))),
        ("strict-wanted", Reply::number(group.options.strict)),
        ("gives-notice", Reply::number(1)),
    ];
    if forwarders.notice.is_some() {
        fields.push(("notice", Reply::number(forwarders.attempt)));
    }
    if let Some(next) = &forwarders.next_primary
        && (forwarders.notice.is_some() || forwarders.hold.is_some())
    {
        fields.push(("next-ip", Reply::bulk(next.shown(shared.announce_hostnames))));
        fields.push(("next-port", Reply::number(next.port)));
    }
    if let Some(hold) = forwarders.hold.as_ref().filter(|hold| hold.epoch == group.config_epoch) {
        fields.extend([
            ("hold", Reply::number(forwarders.attempt)),
            ("hold-wait", Reply::number(shared.periods.hold_wait().as_millis())),
            ("hold-left", Reply::number(hold.ends_at.since(now).as_millis())),
            ("hold-steps", Reply::number(2)),
            ("hold-repeatable", Reply::number(u8::from(hold.is_repeatable))),
        ]);
        // A forwarder that still sees these fields after it has subscribed knows that it has missed no message.
        if let Some(candidate) = hold.candidate.as_ref().filter(|_| hold.is_still && now < hold.waits_until) {
            fields.extend([
                ("still-left", Reply::number(hold.waits_until.since(now).as_millis())),
                ("ip", Reply::bulk(candidate.shown(shared.announce_hostnames))),
                ("port", Reply::number(candidate.port)),
            ]);
        }
    }
    if let Some((from, _)) = forwarders.handed_over.filter(|(_, to)| *to == group.config_epoch) {
        fields.push(("handed-over-from", Reply::number(from)));
        if is_query && !forwarders.unmoved.is_empty() {
            fields.push(("unmoved", Reply::bulk(forwarders.unmoved.join("\n"))));
        }
    }
    fields
}
