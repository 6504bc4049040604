//! Which of the server's bytes the client gets.

use bytes::BytesMut;

use super::blocked::Stage;
use super::effect::Effect;
use super::redirects::ConnectionId;
use super::replies::Unreadable;
use super::requests::number;
use super::scripts::ScriptCheck;
use super::setup::{Setting, redirect_target};
use super::{Broken, Common, Fate, Mode, Own, Session};

const DEMOTED: &[u8] = b"-UNBLOCKED force";
const UNBLOCKED: &[u8] = b"-UNBLOCKED client";
/// What the server sends after FLUSHALL.
const INVALIDATE_ALL: &[u8] = b">2\r\n$10\r\ninvalidate\r\n_\r\n";

impl Session {
    /// Appends to `out` what the client gets. Returns whether that may acknowledge a write.
    pub(crate) fn receive(
        &mut self,
        input: &[u8],
        common: &mut Common,
        out: &mut BytesMut,
    ) -> Result<bool, Broken> {
        let (mut copied, mut at, mut acknowledges) = (0, 0, false);
        while at < input.len() && self.mode == Mode::Counted {
            let (from, is_new) = (at, self.link.reply.is_between_replies());
            if is_new {
                self.link.fate = if self.may_drop() { Fate::Open } else { Fate::Passed };
            }
            let seen = if is_new { 0 } else { self.link.reply.head().len() };
            let Ok(taken) = self.link.reply.advance(&input[at..]) else {
                self.enter(Mode::Uncounted);
                if self.link.fate == Fate::Open {
                    out.extend_from_slice(&self.link.reply.head()[..seen]);
                }
                self.link.fate = Fate::Passed;
                break;
            };
            at += taken;
            if self.link.fate == Fate::Open && self.link.reply.has_head() {
                self.link.fate = self.judge();
                if self.link.fate == Fate::Passed {
                    out.extend_from_slice(&self.link.reply.head()[..seen]);
                }
            }
            if self.link.fate == Fate::Passed {
                self.link.is_cut = false;
                // It is unknown whether the command or the ECHO has got this error.
                let is_unproven = self.link.reply.is_error() && self.stage() == Some(Stage::Proving);
                if self.is_unblocked() || is_unproven {
                    return Err(Broken::Unblocked);
                }
            } else {
                out.extend_from_slice(&input[std::mem::replace(&mut copied, at)..from]);
            }
            if !self.link.reply.is_between_replies() {
                break;
            } else if self.link.fate == Fate::Dropped {
                self.complete_dropped(out)?;
            } else {
                match self.complete(common) {
                    Ok(is_write) => acknowledges |= is_write,
                    Err(Unreadable) => self.enter(Mode::Uncounted),
                }
            }
        }
        if self.is_stuck && self.mode != Mode::Counted {
            return Err(Broken::Stuck);
        }
        if self.mode != Mode::Counted && std::mem::take(&mut self.link.fate) == Fate::Open {
            out.extend_from_slice(self.link.reply.head());
        }
        out.extend_from_slice(&input[copied..]);
        Ok(acknowledges || self.mode != Mode::Counted && self.last_write > 0)
    }

    /// Whether the next reply may be one that the client must not get.
    fn may_drop(&self) -> bool {
        !self.link.own.is_empty()
            || matches!(self.next_effect(), Some(Effect::Conflict | Effect::Block { .. } | Effect::Wait))
    }

    /// Whether the reply is the error by which a switchover ends a blocked command.
    fn is_unblocked(&self) -> bool {
        let reply = &self.link.reply;
        reply.is_error()
            && (reply.starts_with(DEMOTED) || self.link.may_be_unblocked && reply.starts_with(UNBLOCKED))
    }

    fn judge(&self) -> Fate {
        let reply = &self.link.reply;
        let is_dropped = match self.link.own.front() {
            _ if self.state.is_message(reply) => false,
            Some(Own::Proof) => reply.starts_with(b"$11\r\n__vedette__") || reply.starts_with(b"-NOPERM"),
            Some(_) => true,
            None => {
                matches!(self.next_effect(), Some(Effect::Conflict))
                    || self.is_blocked() && self.is_unblocked()
            }
        };
        if is_dropped { Fate::Dropped } else { Fate::Passed }
    }

    /// A reply has ended that the client doesn't get. Appends what it gets in its place.
    fn complete_dropped(&mut self, out: &mut BytesMut) -> Result<(), Broken> {
        let (own, is_error) = (self.link.own.pop_front(), self.link.reply.is_error());
        let mut stage = None;
        match own {
            None if self.is_blocked() => {
                self.link.is_demoted = self.link.reply.starts_with(DEMOTED);
                self.link.may_be_unblocked = false;
                stage = Some(if self.link.is_demoted { Stage::Withdrawn } else { Stage::Unblocked });
                self.take_effect();
                self.end_command();
            }
            None | Some(Own::Required | Own::Tracking) if is_error => {
                return Err(Broken::Refused(self.link.reply.error_code()));
            }
            None => {
                out.extend_from_slice(
                    match (self.state.transaction.is_aborted, self.state.setup.is_resp3()) {
                        (true, _) => b"-EXECABORT Transaction discarded because of previous errors.\r\n",
                        (false, true) => b"_\r\n",
                        (false, false) => b"*-1\r\n",
                    },
                );
                self.has_new_conflict = true;
                self.state.transaction.apply(&Effect::Conflict);
                self.take_effect();
                self.end_command();
            }
            Some(Own::Required) => {}
            Some(Own::Tracking) => out.extend_from_slice(INVALIDATE_ALL),
            Some(Own::ClientId) => {
                self.link.id = Some(self.link.reply.starts_with(b":").then(|| self.link.reply.last_number()));
            }
            Some(Own::LastId) => self.take_last_id(),
            Some(Own::Proof) => stage = Some(Stage::Withdrawn),
            Some(Own::Cut) => self.link.is_cut = true,
        }
        if let (Some(blocked), Some(stage)) = (&mut self.blocked, stage) {
            blocked.stage = stage;
        }
        if self.link.own.is_empty() {
            self.link.own.shrink_to(8);
        }
        Ok(())
    }

    fn take_last_id(&mut self) {
        let reply = &self.link.reply;
        let id = if reply.starts_with(b"*0\r") {
            Some(&b"0-0"[..])
        } else {
            reply.line(3).filter(|_| reply.starts_with(b"*1\r"))
        };
        self.lacks_last_ids |= reply.starts_with(b"-NOPERM");
        match (&mut self.blocked, id) {
            (Some(blocked), Some(id)) => blocked.take_last_id(id),
            _ => self.blocked = None,
        }
    }

    fn take_effect(&mut self) -> Option<Effect> {
        let (_, effect) = self.pending.pop_front_if(|(of, _)| *of == self.answered + 1)?;
        self.pending_size -= effect.size();
        Some(effect)
    }

    fn end_command(&mut self) {
        self.answered += 1;
        if self.pending.is_empty() {
            self.expected = self.state.transaction;
            self.pending.shrink_to(8);
        }
        if self.answered == self.sent && self.script_check == ScriptCheck::Used && !self.is_mid_pipeline {
            self.script_check = ScriptCheck::None;
        }
    }

    /// A reply has ended that the client gets. Returns whether it may acknowledge a write.
    fn complete(&mut self, common: &mut Common) -> Result<bool, Unreadable> {
        if self.state.is_message(&self.link.reply) {
            return Ok(false);
        }
        if self.stage() == Some(Stage::Proving) {
            // The command was only postponed, and this is its reply.
            (self.blocked, self.link.own[0]) = (None, Own::Cut);
            return Ok(true);
        }
        let (number, is_error) = (self.answered + 1, self.link.reply.is_error());
        if self.is_blocked() {
            self.blocked = None;
        }
        let effect = self.take_effect();
        if number > self.sent
            || self.link.reply.is_push() && !matches!(effect, Some(Effect::Subscriptions(_)))
        {
            return Err(Unreadable);
        }
        let code = if is_error { self.link.reply.error_code() } else { String::new() };
        if is_error {
            self.state.refuse(effect.as_ref(), &code, &self.link.reply);
        } else if let Some(effect) = effect
            && let Some(unfinished) = self.apply(effect, common)?
        {
            self.pending_size += unfinished.size();
            self.pending.push_front((number, unfinished));
            return Ok(false);
        }
        if self.reliance.awaits(number) {
            let is_allowed = !["NOAUTH", "NOPERM"].contains(&code.as_str());
            self.reliance.answered(is_allowed, &mut common.scripts);
        }
        self.end_command();
        if is_error {
            return Ok(
                number <= self.last_script && !["NOAUTH", "NOSCRIPT", "NOREPLICAS"].contains(&code.as_str())
            );
        }
        self.is_accepted = true;
        let is_queued = self.state.transaction.queues && self.link.reply.starts_with(b"+QUEUED");
        Ok(number <= self.last_write && !is_queued)
    }

    /// Takes a reply that is no error. Returns the effect again if the command gets further replies.
    fn apply(&mut self, effect: Effect, common: &mut Common) -> Result<Option<Effect>, Unreadable> {
        let link = &mut self.link;
        if let (Effect::Scan(scan), false) = (&effect, self.state.transaction.queues) {
            let next = number(link.reply.first_word()).ok_or(Unreadable)?;
            link.last_cursor = Some(common.cursors.answered(*scan, link.server, next));
        } else if matches!(effect, Effect::ClientId) && link.reply.starts_with(b":") {
            self.known_id = Some(ConnectionId { server: link.server, id: link.reply.last_number() });
        } else if let Effect::Set(Setting::Tracking, words) = &effect
            && let Some(id) = redirect_target(words)
        {
            common.redirects.add(ConnectionId { server: link.server, id });
        } else if let Effect::Subscriptions(change) = &effect {
            common.has_keyspace_subscriber |= change.is_for_keyspace;
        } else if matches!(effect, Effect::FlushScripts) {
            common.scripts.flush();
        } else if matches!(effect, Effect::Set(Setting::Auth | Setting::Hello, _)) {
            // The new user may have other rights.
            (link.id, self.lacks_last_ids) = (link.id.filter(Option::is_some), false);
        }
        self.state.apply(effect, &link.reply)
    }
}
