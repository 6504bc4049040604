//! SENTINEL DEBUG and SENTINEL SIMULATE-FAILURE, for tests and tuning. Neither changes the configuration
//! file.

use super::words::Words;
use crate::engine::state::State;
use crate::protocol::resp::Reply;
use crate::types::action::{Actions, Level};
use crate::types::time::Time;

/// Without arguments, shows the engine's periods. Otherwise changes them from left to right, up to the first
/// invalid argument.
pub(crate) fn debug(state: &mut State, words: &Words<'_>) -> Reply {
    if words.len() == 2 {
        let rows = state.shared.periods.rows();
        return Reply::Map(rows.map(|(name, ms)| (Reply::bulk(name), Reply::number(ms))).collect());
    }
    // The groups calculate their next deadlines again, because these depend on the periods.
    state.shared.marked.extend(state.groups.keys());
    for index in (2..words.len()).step_by(2) {
        let name = words.shown(index);
        let period = state.shared.periods.named(&name).filter(|_| index + 1 < words.len());
        let Some(period) = period else {
            let text = "ERR Unknown option or number of arguments for SENTINEL DEBUG";
            return Reply::error(format!("{text} '{name}'"));
        };
        let value = words.integer(index + 1).and_then(|value| u64::try_from(value).ok());
        let Some(value) = value.filter(|value| *value > 0) else {
            let value = words.shown(index + 1);
            return Reply::error(format!("ERR Invalid argument '{value}' for SENTINEL DEBUG '{name}'"));
        };
        *period = value;
    }
    Reply::OK
}

/// Each call replaces the flags of the previous one.
pub(crate) fn simulate_failure(state: &mut State, words: &Words<'_>, now: Time, out: &mut Actions) -> Reply {
    let (mut cx, _) = state.split(now, out);
    cx.shared.crash_after_election = false;
    cx.shared.crash_after_promotion = false;
    for index in 2..words.len() {
        match words.lower(index).as_slice() {
            b"crash-after-election" => {
                cx.shared.crash_after_election = true;
                let when = "being successfully elected as failover leader";
                cx.log(
                    Level::Warning,
                    None,
                    format!("Failure simulation: this Sentinel will crash after {when}"),
                );
            }
            b"crash-after-promotion" => {
                cx.shared.crash_after_promotion = true;
                let when = "promoting the selected replica to master";
                cx.log(
                    Level::Warning,
                    None,
                    format!("Failure simulation: this Sentinel will crash after {when}"),
                );
            }
            b"help" => {
                let flags = ["crash-after-election", "crash-after-promotion"];
                return Reply::Array(flags.into_iter().map(Reply::bulk).collect());
            }
            _ => return Reply::err("ERR Unknown failure simulation specified"),
        }
    }
    Reply::OK
}
