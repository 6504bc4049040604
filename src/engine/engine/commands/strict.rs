//! SENTINEL STRICT: another daemon asks for this one's setting and its share of the record, or sends a request of its
//! claim.

use super::outcome::{self, Outcome};
use super::words::Words;
use crate::engine::coordination::Coordination;
use crate::engine::state::State;
use crate::engine::state::context::{Context, Deferred};
use crate::engine::state::group::Group;
use crate::protocol::resp::Reply;
use crate::types::action::Actions;
use crate::types::ids::ClientId;
use crate::types::strict::{Answer, Ask, RECORDED};
use crate::types::time::Time;

pub(crate) fn strict(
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
    if words.text(3) == Some(RECORDED) && !group.is_strict() {
        group.strict.lacks_record = true;
        cx.shared.marked.insert(group.id);
    }
    let is_accepted = match request(group, words, &cx) {
        Ok(ask) => ask.is_some_and(|ask| coordination.on_claim(group, &ask, &mut cx)),
        Err(error) => return Reply::error(format!("ERR {error}")).into(),
    };
    let (wants, cannot_save) = (group.options.strict, cx.shared.last_save_failed);
    let answer = |is_accepted| {
        Reply::bulk(Answer { wants, is_accepted, cannot_save, share: group.strict.share.clone() }.print())
    };
    if !is_accepted {
        return answer(false).into();
    }
    let save = cx.save();
    cx.after(save, Deferred::Answer { client, saved: answer(true), failed: answer(false) });
    Outcome::Later
}

fn request(group: &Group, words: &Words<'_>, cx: &Context<'_>) -> Result<Option<Ask>, String> {
    let text = match words.len() {
        3 => return Ok(None),
        4 if words.text(3) == Some(RECORDED) => return Ok(None),
        4 => words.text(3).unwrap_or_default(),
        _ => return Err("wrong number of arguments for 'sentinel|strict' command".to_owned()),
    };
    let text = cx.shared.verified(&Ask::about(group.name.as_str()), text);
    let text = text.ok_or("The request isn't signed with the key in 'vedette fleet-key-file'")?;
    let ask =
        Ask::parse(text).ok_or("The request is no valid claim: is 'vedette fleet-key-file' missing?")?;
    if !group.peers.contains(&ask.ticket().daemon) {
        return Err("The claim is from a Sentinel that this one doesn't know".to_owned());
    }
    Ok(Some(ask))
}
