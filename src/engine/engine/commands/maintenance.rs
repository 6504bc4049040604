//! The commands that concern all daemons of a group: PAUSE, RESUME and SET-OTHERS. And the checks before a change:
//! CHECK-SET and CHECK-FAILOVER.
//!
//! With votes a pause or resume takes two rounds. The first one changes nothing: it finds the highest serial number,
//! and the daemons that don't know pauses. The second one spreads the next number. Both need a majority of the
//! daemons. A paused daemon gives no vote, so the remaining daemons can't elect a leader, even if they never learn of
//! the pause.

use std::time::Duration;

use bytes::Bytes;

use super::detach;
use super::outcome::{self, BUSY, Outcome, when_saved};
use super::words::Words;
use crate::engine::coordination::Coordination;
use crate::engine::manual;
use crate::engine::monitor::{pause, rounds};
use crate::engine::state::State;
use crate::engine::state::context::{Context, words as request};
use crate::engine::state::group::Group;
use crate::engine::state::maintenance::{Asked, Purpose, Round};
use crate::protocol::resp::Reply;
use crate::types::action::Actions;
use crate::types::ids::ClientId;
use crate::types::input::Secret;
use crate::types::maintenance::{LONGEST_PAUSE, Missed, NO_WRITE_PAUSE, SET_ONCE, is_unknown_subcommand};
use crate::types::objects::PAUSED_UNTIL;
use crate::types::text::cut;
use crate::types::time::Time;

/// Most commands of one group that wait for other instances.
const MAX_ROUNDS: usize = 16;
/// The serial number rises by up to this much, at random. So two commands at the same moment rarely take the same.
const SERIAL_STEP: u64 = 100_000;
/// Longest part of another instance's error that is passed on, in bytes.
const LONGEST_ERROR: usize = 200;

/// The options that SET-OTHERS passes on. None of them is a secret or runs a program.
const SHARED_OPTIONS: [&str; 4] = ["quorum", "down-after-milliseconds", "failover-timeout", "parallel-syncs"];

/// Executes one of the commands, except CHECK-SET.
pub(crate) fn command(
    state: &mut State,
    coordination: &dyn Coordination,
    client: ClientId,
    words: &Words<'_>,
    now: Time,
    out: &mut Actions,
) -> Outcome {
    let Some((group, mut cx)) = outcome::named_mut(state, words, now, out) else {
        return Reply::NO_SUCH_GROUP.into();
    };
    let round = match words.lower(1).as_slice() {
        b"pause-state" => return exchange(group, coordination, client, words, &mut cx),
        b"pause" => length(words).and_then(|length| prepare(group, coordination, Some(length), &cx)),
        b"resume" => prepare(group, coordination, None, &cx),
        b"set-others" => set_others(group, words),
        _ => check_failover(group),
    };
    match round {
        Err(reply) => reply.into(),
        Ok(_) if group.rounds.open.len() >= MAX_ROUNDS => BUSY.into(),
        Ok((purpose, request)) => {
            rounds::begin(group, client, purpose, &request, &mut cx);
            Outcome::Later
        }
    }
}

/// A round with its request, or the reply if none is needed.
type Next = Result<(Purpose, Vec<Bytes>), Reply>;

fn length(words: &Words<'_>) -> Result<Duration, Reply> {
    let length = words.integer(3).and_then(|millis| u64::try_from(millis).ok()).map(Duration::from_millis);
    length.filter(|length| !length.is_zero() && *length <= LONGEST_PAUSE).ok_or_else(|| {
        let (longest, given) = (LONGEST_PAUSE.as_millis(), printable(&words.shown(3)));
        Reply::error(format!("ERR A pause lasts from 1 to {longest} milliseconds, not '{given}'"))
    })
}

fn prepare(
    group: &Group,
    coordination: &dyn Coordination,
    length: Option<Duration>,
    cx: &Context<'_>,
) -> Next {
    if length.is_some() && group.duties.observe {
        return Err(Reply::err(
            "ERR This Sentinel only observes the group: other Sentinels would fail it over",
        ));
    }
    if coordination.is_on_kubernetes() && coordination.service(group).is_none() {
        return Err(Reply::err(
            "ERR On Kubernetes the group's Service holds the pause, and this group has none",
        ));
    }
    Ok((Purpose::Prepare(length), pause::request(group, cx)))
}

/// SENTINEL PAUSE-STATE: another daemon sends its state, and receives this daemon's.
fn exchange(
    group: &mut Group,
    coordination: &dyn Coordination,
    client: ClientId,
    words: &Words<'_>,
    cx: &mut Context<'_>,
) -> Outcome {
    let Some(serial) = words.integer(3).and_then(|serial| u64::try_from(serial).ok()) else {
        return Reply::err("ERR The serial number must be 0 or greater").into();
    };
    let Some(left) = cx.shared.verified(&pause::about(group, serial), words.text(4).unwrap_or_default())
    else {
        return Reply::err("ERR The request isn't signed with the key in 'vedette fleet-key-file'").into();
    };
    let Ok(left) = left.parse().map(Duration::from_millis) else {
        return Reply::err(
            "ERR The time must be a number of milliseconds: is 'vedette fleet-key-file' missing?",
        )
        .into();
    };
    if !coordination.is_on_kubernetes() && pause::adopt(group, serial, left, cx) {
        return when_saved(client, pause::reply(group, cx.now), cx);
    }
    pause::reply(group, cx.now).into()
}

fn set_others(group: &Group, words: &Words<'_>) -> Next {
    let is_shared = |at: usize| {
        SHARED_OPTIONS.iter().any(|option| option.as_bytes() == words.lower(at).as_slice())
            && words.integer(at + 1).is_some()
    };
    if words.len() > 3 + 2 * SHARED_OPTIONS.len() || !(3..words.len()).step_by(2).all(is_shared) {
        let options = SHARED_OPTIONS.join(", ");
        return Err(Reply::error(format!("ERR SET-OTHERS takes each of these with a number: {options}")));
    }
    // All members read the options from the Service.
    if group.service.is_some() {
        return Err(Missed::reply(&[]));
    }
    Ok((Purpose::Set, [request([group.renamed("SENTINEL"), "set"]), words.from(2).to_vec()].concat()))
}

/// A pause of 0 ms holds back no write, but needs the same right as a longer one.
fn check_failover(group: &Group) -> Next {
    if manual::primary_is_too_old(group) {
        return Err(Reply::error(format!("{NO_WRITE_PAUSE} The primary is older than version 6.2")));
    }
    Ok((Purpose::CheckFailover, request([group.renamed("CLIENT"), "PAUSE", "0", "WRITE"])))
}

/// Continues the commands whose rounds have ended.
pub(crate) fn advance(group: &mut Group, coordination: &mut dyn Coordination, cx: &mut Context<'_>) {
    while let Some(round) = rounds::take_ended(group, cx) {
        let outcome = match round.purpose {
            Purpose::Prepare(length) => prepared(group, coordination, &round, length, cx),
            Purpose::Spread(serial) => spread(group, &round, serial, cx),
            Purpose::Set => Missed::reply(&missed(&round, |reply| reply.text() == Some("OK"))).into(),
            Purpose::CheckFailover => checked_failover(group, &round, cx).into(),
            Purpose::Detach(link) => detach::stopped(group, &round, link, cx),
            Purpose::SaveDetached(_) => detach::saved(&round),
        };
        outcome::finish(round.client, outcome, cx.out);
    }
}

fn prepared(
    group: &mut Group,
    coordination: &mut dyn Coordination,
    round: &Round,
    length: Option<Duration>,
    cx: &mut Context<'_>,
) -> Outcome {
    let refuse = |text: String| Outcome::from(Reply::error(format!("ERR Nothing was changed: {text}")));
    let refusing = missed_by(round, |asked| asked.reply.as_ref().is_some_and(|reply| !can_follow(reply)));
    if length.is_some() && !refusing.is_empty() {
        return refuse(format!("not all daemons can pause. {}", listed(&refusing)));
    }
    if coordination.is_on_kubernetes() {
        let Some(service) = coordination.service(group).map(|service| service.name.clone()) else {
            return refuse("the group's Service no longer exists".to_owned());
        };
        let end =
            |length| cx.shared.node.began_at.saturating_add((cx.now + length).as_millis()).div_ceil(1000);
        let until = length.map_or_else(String::new, |length: Duration| end(length).to_string());
        coordination.save_to_service(service, vec![(PAUSED_UNTIL, until)], round.client, cx.out);
        return Outcome::Later;
    }
    let missing = missed(round, |reply| pause::parse(reply).is_some() || !can_hold(reply));
    if let Some(text) = lack_of_majority(group, round, &missing) {
        return refuse(text);
    }
    let step = 1 + cx.shared.jitter.below(SERIAL_STEP);
    let serial = group.pause.serial.saturating_add(step).min(i64::MAX.unsigned_abs());
    if !pause::adopt(group, serial, length.unwrap_or_default(), cx) {
        return refuse("the serial number can't rise: remove the group, and add it again".to_owned());
    }
    cx.save();
    let request = pause::request(group, cx);
    rounds::begin(group, round.client, Purpose::Spread(serial), &request, cx);
    Outcome::Later
}

/// Whether a daemon takes over a pause, or has no group that it could fail over.
fn can_follow(reply: &Reply) -> bool {
    pause::parse(reply).is_some() || reply.text() == Reply::NO_SUCH_GROUP.text()
}

/// False for a daemon that is never paused, and so needs no resume.
fn can_hold(reply: &Reply) -> bool {
    !reply.text().is_some_and(is_unknown_subcommand)
}

fn spread(group: &Group, round: &Round, serial: u64, cx: &mut Context<'_>) -> Outcome {
    if group.pause.serial != serial {
        return Reply::err("ERR Another pause or resume came at the same time, and has replaced this one")
            .into();
    }
    let is_resume = !group.pause.holds(cx.now);
    let has_it = |reply: &Reply| pause::parse(reply).is_some_and(|(theirs, _)| theirs == serial);
    let missing = missed(round, |reply| has_it(reply) || (is_resume && !can_hold(reply)));
    match lack_of_majority(group, round, &missing) {
        Some(text) => {
            Reply::error(format!("ERR This daemon has changed, but don't rely on it: {text}")).into()
        }
        None => when_saved(round.client, Missed::reply(&missing), cx),
    }
}

fn lack_of_majority(group: &Group, round: &Round, missing: &[Missed]) -> Option<String> {
    let (all, needed) = (round.asked.len() + 1, group.majority());
    let confirmed = all - missing.len();
    (confirmed < needed).then(|| {
        format!("{confirmed} of {all} daemons confirmed, and {needed} are needed. {}", listed(missing))
    })
}

fn checked_failover(group: &mut Group, round: &Round, cx: &mut Context<'_>) -> Reply {
    let Some(reply) = round.asked.values().find_map(|asked| asked.reply.as_ref()) else {
        return Reply::err("NOGOODPRIMARY Primary is not reachable");
    };
    manual::note_right(group, "client|pause", reply, cx);
    // Other errors, such as BUSY and LOADING, end by themselves.
    let is_lasting = |text: &str| manual::is_permission_error(text) || text.starts_with("ERR");
    group.refuses_write_pause = matches!(reply, Reply::Error(text) if is_lasting(text));
    let Reply::Error(text) = reply else { return Reply::OK };
    let word = if group.refuses_write_pause { NO_WRITE_PAUSE } else { "NOGOODPRIMARY" };
    if manual::is_permission_error(text) {
        return Reply::error(format!(
            "{word} The daemon's user lacks the right +client|pause on the primary"
        ));
    }
    Reply::error(format!("{word} The primary refuses CLIENT PAUSE: {}", printable(text)))
}

/// The daemons that have not sent a good reply.
fn missed(round: &Round, is_good: impl Fn(&Reply) -> bool) -> Vec<Missed> {
    missed_by(round, |asked| !asked.reply.as_ref().is_some_and(&is_good))
}

fn missed_by(round: &Round, has_missed: impl Fn(&Asked) -> bool) -> Vec<Missed> {
    let why = |asked: &Asked| match asked.reply.as_ref().map(Reply::text) {
        None if asked.was_sent => "it did not reply".to_owned(),
        None => "there is no connection to it".to_owned(),
        Some(Some(text)) if is_unknown_subcommand(text) => {
            "it is a redis-sentinel, or an older vedette".to_owned()
        }
        Some(Some(text)) => format!("it refuses: {}", printable(text)),
        Some(None) => "its reply is unexpected".to_owned(),
    };
    let missed = round.asked.values().filter(|asked| has_missed(asked));
    missed.map(|asked| Missed { address: asked.address.clone(), why: why(asked) }).collect()
}

fn listed(missed: &[Missed]) -> String {
    missed
        .iter()
        .map(|one| format!("{}: {}", one.address, one.why.trim_end_matches('.')))
        .collect::<Vec<_>>()
        .join("; ")
}

fn printable(text: &str) -> String {
    cut(text, LONGEST_ERROR).replace(char::is_control, " ")
}

/// SENTINEL CHECK-SET: whether SENTINEL SET with this option, MONITOR or REMOVE would have a lasting effect. The error
/// names the place to change instead.
pub(crate) fn check_set(state: &State, coordination: &dyn Coordination, words: &Words<'_>) -> Reply {
    let (name, option) = (printable(&words.shown(2)), printable(&words.shown(3)).to_ascii_lowercase());
    let elsewhere = |text: String| Reply::error(format!("ERR {text}"));
    if option == "monitor" {
        if !coordination.is_on_kubernetes() {
            return Reply::OK;
        }
        return elsewhere(format!(
            "On Kubernetes a group comes from a Service with the label 'vedette.dev/group={name}', or from a RedisGroup"
        ));
    }
    let Some(group) = outcome::named(state, words, 2) else { return Reply::NO_SUCH_GROUP };
    let Some(service) = &group.service else {
        let own = Some(group.name.clone());
        let has_file = |secret| state.shared.secrets.contains_key(&secret);
        return match option.as_str() {
            _ if coordination.is_on_kubernetes() => elsewhere(format!(
                "'{name}' comes from sentinel.conf in the fleet's ConfigMap: change it there, and restart the members"
            )),
            "auth-pass" if has_file(Secret::AuthPass(own.clone())) => elsewhere(format!(
                "The password of '{name}' comes from 'vedette auth-pass-file': change that file"
            )),
            "auth-user" if has_file(Secret::AuthUser(own)) => elsewhere(format!(
                "The user of '{name}' comes from 'vedette auth-user-file': change that file"
            )),
            _ => Reply::OK,
        };
    };
    let manager =
        coordination.service(group).and_then(|service| service.labels.get("app.kubernetes.io/managed-by"));
    let is_operated = manager.is_some_and(|manager| manager == "vedette-operator");
    let field = |field: &str| {
        elsewhere(format!("The operator writes this setting: change {field} of RedisGroup '{name}'"))
    };
    match (option.as_str(), is_operated) {
        ("remove", true) => {
            elsewhere(format!("The group belongs to RedisGroup '{name}', and ends when that is deleted"))
        }
        ("remove", false) => elsewhere(format!(
            "The group comes from a Service. To remove it: kubectl label service {service} vedette.dev/group-"
        )),
        ("down-after-milliseconds", true) => field("spec.failover.downAfter"),
        ("fast-down-after-milliseconds", true) => field("spec.failover.fastDownAfter"),
        ("strict", true) => field("spec.failover.strictReplicas"),
        ("auth-user" | "auth-pass", true) => {
            elsewhere(format!("The operator manages the daemons' user and password for RedisGroup '{name}'"))
        }
        ("auth-pass", false) => elsewhere(
            "On Kubernetes the password is in the Secret that 'vedette auth-pass-file' reads".to_owned(),
        ),
        ("fast-down-after-milliseconds" | "empty-replica-wait-milliseconds", _) => {
            elsewhere(format!("Set the annotation 'vedette.dev/{option}' of Service '{service}'"))
        }
        _ => Reply::Simple(SET_ONCE.into()),
    }
}
