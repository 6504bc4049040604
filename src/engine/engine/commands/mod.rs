//! The commands that the engine answers: SENTINEL with its subcommands, ROLE, and PUBLISH of hello messages.
//!
//! The server has already checked the command's name, the number of its arguments and the client's rights, and
//! answers SENTINEL HELP itself. Here the values are checked, in Sentinel's order and with its error texts.
//!
//! Queries are answered at once, even if the disk hangs. A command that changes the configuration file is
//! answered after the file has been written, or writing has failed. The change stays in memory either way.

mod config;
mod debug;
mod detach;
mod forget;
mod forwarder;
pub(crate) mod maintenance;
mod monitor;
mod outcome;
mod overwrite;
mod query;
mod room;
mod rows;
pub(crate) mod set;
mod strict;
#[cfg(test)]
mod tests;
mod words;

use bytes::Bytes;

use self::words::Words;
use super::coordination::Coordination;
use super::monitor::reports;
use super::state::State;
use crate::protocol::resp::Reply;
use crate::types::action::Actions;
use crate::types::ids::ClientId;
use crate::types::time::Time;

/// Executes one command. It gets exactly one reply, possibly later.
pub(crate) fn command(
    state: &mut State,
    coordination: &mut dyn Coordination,
    client: ClientId,
    name: &str,
    args: Vec<Bytes>,
    now: Time,
    out: &mut Actions,
) {
    let words = &Words(&args);
    let outcome = match name {
        "role" => query::role(state).into(),
        "publish" => query::publish(state, coordination, words, now, out).into(),
        "sentinel|masters" | "sentinel|primaries" => query::primaries(state, now).into(),
        "sentinel|master" | "sentinel|primary" => query::primary(state, words, now).into(),
        "sentinel|replicas" | "sentinel|slaves" => query::replicas(state, words, now).into(),
        "sentinel|sentinels" => query::peers(state, words, now).into(),
        "sentinel|get-master-addr-by-name" | "sentinel|get-primary-addr-by-name" => {
            query::address_of(state, words).into()
        }
        "sentinel|ckquorum" => query::check_quorum(state, coordination, words, now).into(),
        "sentinel|is-master-down-by-addr" | "sentinel|is-primary-down-by-addr" => {
            query::is_down(state, coordination, client, words, now, out)
        }
        "sentinel|myid" => Reply::bulk(state.shared.my_id.clone()).into(),
        "sentinel|info-cache" => query::info_cache(state, words, now).into(),
        "sentinel|pending-scripts" => query::pending_scripts(state, now).into(),
        "sentinel|monitor" => monitor::monitor(state, client, words, now, out),
        "sentinel|remove" => monitor::remove_named(state, client, words, now, out),
        "sentinel|reset" if words.len() > 3 => match words.lower(3).as_slice() {
            b"stale" => forget::forget_stale(state, client, words, now, out),
            _ => Reply::err("ERR Unknown reset option specified").into(),
        },
        "sentinel|reset" => monitor::reset_matching(state, coordination, words, now, out).into(),
        "sentinel|detach" => detach::detach(state, client, words, now, out),
        "sentinel|forget" => forget::forget(state, client, words, now, out),
        "sentinel|forwarder" => forwarder::forwarder(state, words, now).into(),
        "sentinel|failover" => monitor::failover_named(state, coordination, words, now, out).into(),
        "sentinel|flushconfig" => {
            let (mut cx, _) = state.split(now, out);
            outcome::when_saved(client, Reply::OK, &mut cx)
        }
        "sentinel|set" => set::set(state, coordination, client, words, None, now, out),
        "sentinel|pause"
        | "sentinel|resume"
        | "sentinel|pause-state"
        | "sentinel|set-others"
        | "sentinel|check-failover" => maintenance::command(state, coordination, client, words, now, out),
        "sentinel|check-set" => maintenance::check_set(state, coordination, words).into(),
        "sentinel|loss" => match outcome::named_mut(state, words, now, out) {
            Some((group, mut cx)) => {
                reports::receive(group, words.text(3).unwrap_or_default(), &mut cx).into()
            }
            None => Reply::NO_SUCH_GROUP.into(),
        },
        "sentinel|strict" => strict::strict(state, coordination, client, words, now, out),
        "sentinel|config" => config::config(state, client, words, now, out),
        "sentinel|debug" => debug::debug(state, words).into(),
        "sentinel|simulate-failure" => debug::simulate_failure(state, words, now, out).into(),
        _ => Reply::error(format!("ERR unknown command '{}'", words.shown(0))).into(),
    };
    outcome::finish(client, outcome, out);
}
