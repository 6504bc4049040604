//! Commands that change no settings. IS-MASTER-DOWN-BY-ADDR and PUBLISH pass on what other daemons send.

use super::outcome::Outcome;
use super::words::Words;
use super::{outcome, rows};
use crate::engine::coordination::Coordination;
use crate::engine::explain::explain;
use crate::engine::monitor::opinions::{self, Question};
use crate::engine::state::State;
use crate::engine::state::instance::Instance;
use crate::engine::state::reply_cache::CachedReply;
use crate::protocol::hello::CHANNEL;
use crate::protocol::resp::Reply;
use crate::types::action::Actions;
use crate::types::explanation::Explanation;
use crate::types::ids::ClientId;
use crate::types::time::Time;

const NO_INTEGER: Reply = Reply::err("ERR value is not an integer or out of range");

pub(crate) fn primaries(state: &State, now: Time) -> Reply {
    Reply::Array(state.groups.values().map(|group| rows::row(state, group, &group.primary, now)).collect())
}

pub(crate) fn primary(state: &State, words: &Words<'_>, now: Time) -> Reply {
    outcome::named(state, words, 2)
        .map_or(Reply::NO_SUCH_GROUP, |group| rows::row(state, group, &group.primary, now))
}

/// Omits replicas with `replica-announced no`.
pub(crate) fn replicas(state: &State, words: &Words<'_>, now: Time) -> Reply {
    let Some(group) = outcome::named(state, words, 2) else { return Reply::NO_SUCH_GROUP };
    let shown = |replica: &&Instance| replica.data().is_none_or(|data| data.announced);
    Reply::Array(
        group.replicas.values().filter(shown).map(|replica| rows::row(state, group, replica, now)).collect(),
    )
}

pub(crate) fn peers(state: &State, words: &Words<'_>, now: Time) -> Reply {
    let Some(group) = outcome::named(state, words, 2) else { return Reply::NO_SUCH_GROUP };
    Reply::Array(group.peers.values().map(|peer| rows::row(state, group, peer, now)).collect())
}

/// Unlike the other queries, it answers an unknown name with null and not with an error.
pub(crate) fn address_of(state: &mut State, words: &Words<'_>) -> Reply {
    let hostnames = state.shared.announce_hostnames;
    let group = outcome::named_id(state, words, 2).and_then(|id| state.groups.get_mut(&id));
    let Some(group) = group else { return Reply::NilArray };
    let address = &group.current().address;
    if !address.is_known() || (address.ip.is_none() && !hostnames) {
        return Reply::NilArray;
    }
    if let Some(cached) = group.reply_cache.as_ref().filter(|cached| cached.is_of(address, hostnames)) {
        return cached.reply.clone();
    }
    let cached = CachedReply::new(address.clone(), hostnames);
    let reply = cached.reply.clone();
    group.reply_cache = Some(cached);
    reply
}

/// For a strict group the reply also says whether it is protected. It is an error if a failover would be refused.
pub(crate) fn check_quorum(
    state: &mut State,
    coordination: &dyn Coordination,
    words: &Words<'_>,
    now: Time,
) -> Reply {
    let Some(group) = outcome::named(state, words, 2) else { return Reply::NO_SUCH_GROUP };
    let reply = coordination.check_quorum(group, now);
    let strict = group.is_strict_or_wanted().then(|| group.name.as_str().to_owned());
    let explanation = explain(state, coordination, strict.as_slice(), now).pop();
    let Some(Explanation { facts, protection: Some(protection), .. }) = explanation else { return reply };
    let daemons = reply.text().unwrap_or_default();
    let line = |text: String| text.replace(char::is_control, " ");
    let text = line(format!("{daemons}. Strict mode: {}", protection.text));
    match (&reply, facts.strict_refusal()) {
        (Reply::Error(_), _) => Reply::error(text),
        (_, Some(refusal)) if facts.writes.lacks_primary() => {
            Reply::error(line(format!("NOQUORUM {refusal}")))
        }
        // The refusal offers ACCEPT-LOSS, which is wrong while the primary works.
        (_, Some(_)) => Reply::error(line(format!(
            "NOQUORUM A failover would be refused. Strict mode: {}",
            protection.text
        ))),
        (_, None) => match facts.problems.first() {
            Some(problem) => Reply::error(line(format!("NOQUORUM {problem}"))),
            None => Reply::Simple(text.into()),
        },
    }
}

/// Negative epochs are refused. Read as an unsigned number, such an epoch would be so high that no further
/// election is possible.
pub(crate) fn is_down(
    state: &mut State,
    coordination: &mut dyn Coordination,
    client: ClientId,
    words: &Words<'_>,
    now: Time,
    out: &mut Actions,
) -> Outcome {
    let (Some(port), Some(epoch)) = (words.integer(3), words.integer(4)) else {
        return NO_INTEGER.into();
    };
    let Ok(epoch) = u64::try_from(epoch) else { return NO_INTEGER.into() };
    let (Ok(port), Some(host), Some(run_id)) = (u16::try_from(port), words.text(2), words.text(5)) else {
        // No primary can have such an address.
        return opinions::answer(false, None).into();
    };
    let (mut cx, groups) = state.split(now, out);
    let question = Question::new(host, port, epoch, run_id, cx.shared);
    coordination.on_question(&question, client, groups, &mut cx);
    Outcome::Later
}

/// The last INFO reply of each data node in the groups, and its age in milliseconds.
pub(crate) fn info_cache(state: &State, words: &Words<'_>, now: Time) -> Reply {
    let mut seen = Vec::new();
    let mut rows = Vec::new();
    for index in 2..words.len() {
        let Some(group) = outcome::named(state, words, index) else { continue };
        if seen.contains(&group.id) {
            continue;
        }
        seen.push(group.id);
        let nodes = std::iter::once(&group.primary).chain(group.replicas.values()).filter_map(Instance::data);
        let infos = nodes.map(|data| {
            let age = data.info_at.map_or(0, |at| now.millis_since(at));
            let text = data.info_text.clone().map_or(Reply::Nil, Reply::Bulk);
            Reply::Array(vec![Reply::Int(i64::try_from(age).unwrap_or(i64::MAX)), text])
        });
        rows.push(Reply::bulk(group.name.as_str().to_owned()));
        rows.push(Reply::Array(infos.collect()));
    }
    Reply::Array(rows)
}

pub(crate) fn pending_scripts(state: &State, now: Time) -> Reply {
    let rows = state.shared.scripts.rows(now).map(|row| {
        let argv = row.argv.iter().map(|word| Reply::bulk(word.clone())).collect();
        let (flags, time) = if row.running { ("running", "run-time") } else { ("scheduled", "run-delay") };
        Reply::Map(vec![
            (Reply::bulk("argv"), Reply::Array(argv)),
            (Reply::bulk("flags"), Reply::bulk(flags)),
            (Reply::bulk("pid"), Reply::number(row.pid)),
            (Reply::bulk(time), Reply::number(row.millis)),
            (Reply::bulk("retry-num"), Reply::number(row.runs)),
        ])
    });
    Reply::Array(rows.collect())
}

pub(crate) fn role(state: &State) -> Reply {
    let names = state.groups.values().map(|group| Reply::bulk(group.name.as_str().to_owned()));
    Reply::Array(vec![Reply::bulk("sentinel"), Reply::Array(names.collect())])
}

/// Replies `:1` to every hello, even if its content is ignored. Sentinels expect it.
pub(crate) fn publish(
    state: &mut State,
    coordination: &mut dyn Coordination,
    words: &Words<'_>,
    now: Time,
    out: &mut Actions,
) -> Reply {
    if words.bytes(1) != CHANNEL.as_bytes() {
        return Reply::err("ERR Only HELLO messages are accepted by Sentinel instances.");
    }
    if let Some(text) = words.text(2) {
        coordination.on_hello(state, None, text, now, out);
    }
    Reply::Int(1)
}
