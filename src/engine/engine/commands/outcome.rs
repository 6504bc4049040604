//! The result of a command: a reply now, or one after the configuration file has been written.

use super::words::Words;
use crate::engine::state::State;
use crate::engine::state::context::{Context, Deferred};
use crate::engine::state::group::Group;
use crate::protocol::resp::Reply;
use crate::types::action::{Action, Actions};
use crate::types::ids::{ClientId, GroupId};
use crate::types::time::Time;

const NOT_SAVED: Reply = Reply::err("ERR Failed to save config file. Check server logs.");

pub(crate) const BUSY: Reply = Reply::err("ERR Too many commands of this kind are waiting, try again later");

/// The result of a command.
#[derive(Debug)]
pub(crate) enum Outcome {
    Now(Reply),
    /// The reply follows when the command can be completed.
    Later,
}

impl From<Reply> for Outcome {
    fn from(reply: Reply) -> Self {
        Self::Now(reply)
    }
}

/// The group with the name at `index`.
pub(crate) fn named<'a>(state: &'a State, words: &Words<'_>, index: usize) -> Option<&'a Group> {
    state.groups.get(&named_id(state, words, index)?)
}

/// The group that a subcommand's first argument names, with the context for changing it.
pub(crate) fn named_mut<'a>(
    state: &'a mut State,
    words: &Words<'_>,
    now: Time,
    out: &'a mut Actions,
) -> Option<(&'a mut Group, Context<'a>)> {
    let id = named_id(state, words, 2)?;
    let (cx, groups) = state.split(now, out);
    Some((groups.get_mut(&id)?, cx))
}

pub(crate) fn named_id(state: &State, words: &Words<'_>, index: usize) -> Option<GroupId> {
    state.find(words.text(index)?)
}

/// Sends the reply, unless it follows later.
pub(crate) fn finish(client: ClientId, outcome: Outcome, out: &mut Actions) {
    match outcome {
        Outcome::Now(reply) => out.push(Action::Reply { client, reply }),
        Outcome::Later => {}
    }
}

/// Saves, then replies with `saved`, or with an error if saving failed.
pub(crate) fn when_saved(client: ClientId, saved: Reply, cx: &mut Context<'_>) -> Outcome {
    let save = cx.save();
    cx.after(save, Deferred::Answer { client, saved, failed: NOT_SAVED });
    Outcome::Later
}

/// Saves, then replies with `refusal` in any case: the options before the refused one have been applied.
pub(crate) fn refuse_when_saved(client: ClientId, refusal: Reply, cx: &mut Context<'_>) -> Outcome {
    let save = cx.save();
    cx.after(save, Deferred::Answer { client, saved: refusal.clone(), failed: refusal });
    Outcome::Later
}
