//! SENTINEL FORWARDER: a forwarder registers, confirms a hold, and gets the state of the switchover.

use std::time::Duration;

use super::outcome;
use super::words::Words;
use crate::engine::state::State;
use crate::protocol::resp::Reply;
use crate::types::time::Time;

/// A forwarder asks once a second. It is no longer awaited after this time.
const REGISTRATION: Duration = Duration::from_secs(3);
/// For each group.
const MAX_FORWARDERS: usize = 4096;
const MAX_ID: usize = 128;
/// With this id the command is only a query.
const UNREGISTERED: &str = "*";

pub(super) fn forwarder(state: &mut State, words: &Words<'_>, now: Time) -> Reply {
    let group = outcome::named_id(state, words, 2).and_then(|id| state.groups.get_mut(&id));
    let Some(group) = group else { return Reply::NO_SUCH_GROUP };
    let is_valid =
        |id: &&str| (1..=MAX_ID).contains(&id.len()) && id.bytes().all(|byte| byte.is_ascii_graphic());
    let Some(id) = words.text(3).filter(is_valid) else {
        return Reply::error(format!(
            "ERR The id of a forwarder must have 1 to {MAX_ID} visible ASCII characters"
        ));
    };
    let Some(confirmed) = words.integer(4).and_then(|number| u64::try_from(number).ok()) else {
        return Reply::error(format!("ERR Invalid number of a hold '{}'", words.shown(4)));
    };
    let is_word = |word: &str| words.text(5).is_some_and(|own| own.eq_ignore_ascii_case(word));
    let (will_subscribe, has_subscribed) = (is_word("subscribing"), is_word("subscribed"));
    if words.len() > 5 + usize::from(will_subscribe || has_subscribed) {
        return Reply::error(
            "ERR Only SUBSCRIBING or SUBSCRIBED can follow the number of the hold".to_owned(),
        );
    }
    let (forwarders, wait) = (&mut group.forwarders, state.shared.periods.hold_wait());
    if id != UNREGISTERED && !forwarders.registered.contains_key(id) {
        forwarders.forget_expired(now);
        if forwarders.registered.len() >= MAX_FORWARDERS {
            return Reply::error(format!("ERR A group can have at most {MAX_FORWARDERS} forwarders"));
        }
    }
    if id != UNREGISTERED {
        forwarders.registered.insert(id.to_owned(), now + REGISTRATION.max(wait));
    }
    let mut fields = vec![
        ("strict", Reply::number(group.strict.record.as_ref().map_or(0, |record| record.replicas))),
        ("strict-wanted", Reply::number(group.options.strict)),
    ];
    if let Some(hold) = forwarders.hold.as_mut().filter(|hold| hold.epoch == group.config_epoch) {
        if confirmed == forwarders.holds {
            let has_confirmed = hold.awaited.remove(id);
            if has_confirmed && will_subscribe && hold.candidate.is_none() {
                hold.subscribing.insert(id.to_owned());
            }
            if has_confirmed || has_subscribed && hold.subscribing.remove(id) {
                state.shared.marked.insert(group.id);
            }
        }
        fields.extend([
            ("hold", Reply::number(forwarders.holds)),
            ("hold-wait", Reply::number(wait.as_millis())),
            ("hold-left", Reply::number(hold.ends_at.since(now).as_millis())),
            ("hold-steps", Reply::number(2)),
        ]);
        // A forwarder that still sees these fields after it has subscribed knows that it has missed no message.
        if let Some(candidate) = hold.candidate.as_ref().filter(|_| hold.is_still && now < hold.waits_until) {
            fields.extend([
                ("still-left", Reply::number(hold.waits_until.since(now).as_millis())),
                ("ip", Reply::bulk(candidate.shown(state.shared.announce_hostnames))),
                ("port", Reply::number(candidate.port)),
            ]);
        }
    }
    if let Some((from, _)) = forwarders.handed_over.filter(|(_, to)| *to == group.config_epoch) {
        fields.push(("handed-over-from", Reply::number(from)));
    }
    Reply::Map(fields.into_iter().map(|(name, value)| (Reply::bulk(name), value)).collect())
}
