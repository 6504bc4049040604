//! Which of the client's bytes the server gets.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::time::Instant;

use super::blocked::{Blocked, Stage};
use super::commands::is_script;
use super::effect::{self, Effect};
use super::requests::{LARGE, Request, SMALL, Stop};
use super::scripts::{Reliance, ScriptCheck};
use super::window::Window;
use super::{Common, MARK, Mode, Own, Session};
use crate::protocol::resp::encode_request;

/// Unanswered commands, and the bytes for their effects. A hold ends when the server has answered them.
const IN_FLIGHT: (u64, usize) = (1000, 128 << 10);
/// With more bytes for effects, the replies are no longer counted.
const MAX_PENDING: usize = 512 << 10;
/// Bytes that wait behind a blocked command. With more, the end of the client's connection would not be seen.
const MAX_BEHIND: usize = 32 << 10;
/// No command has a longer name.
const MAX_NAME: usize = 64;

/// Which new commands may pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Admit {
    All,
    /// During a notice: all, but only as many at a time as fit into the [window](super::window).
    Paced,
    /// At the start of a hold: those of a transaction that has begun.
    Transaction,
    None,
}

impl Admit {
    /// Whether every command passes in the end.
    pub(crate) const fn is_open(self) -> bool {
        matches!(self, Self::All | Self::Paced)
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Turn {
    pub(crate) admit: Admit,
    /// The client takes no replies, or has closed its side. No command may then wait for the reply to another one:
    /// redis-py writes a whole pipeline before it reads.
    pub(crate) is_lifted: bool,
    pub(crate) now: Instant,
}

impl Session {
    /// Whether [`Self::send`] may have bytes for the server without any input.
    pub(crate) fn has_to_send(&self) -> bool {
        matches!(self.stage(), Some(Stage::Unblocked | Stage::Withdrawn))
    }

    /// Appends to `out` what the server gets now. Returns how many bytes of `input` have passed.
    pub(crate) fn send(
        &mut self,
        input: &[u8],
        mut turn: Turn,
        common: &Common,
        out: &mut BytesMut,
    ) -> usize {
        if self.has_to_send() {
            self.continue_blocked(turn, out);
        }
        match turn.admit {
            Admit::All => {
                self.window = Window::default();
                self.last_rest = Duration::ZERO;
                self.rests_until = None;
            }
            Admit::Paced => self.window.adapt(self.answered, turn.now),
            Admit::Transaction | Admit::None => {}
        }
        let (mut copied, mut at, is_lifted) = (0, 0, turn.is_lifted);
        self.is_starved = false;
        while at < input.len() && self.mode != Mode::Opaque && !self.is_stuck {
            turn.is_lifted = is_lifted || input.len() >= MAX_BEHIND && self.may_wait_long();
            let step = if !self.rest.is_empty() {
                self.rest.advance(&input[at..])
            } else if !self.admits(turn) {
                break;
            } else {
                match self.begin_stateless(&input[at..], common) {
                    Ok(Some(taken)) => Ok(taken),
                    Ok(None) => {
                        out.extend_from_slice(&input[std::mem::replace(&mut copied, at)..at]);
                        self.begin_other(&input[at..], turn, common, out).inspect(|taken| copied += taken)
                    }
                    Err(stop) => Err(stop),
                }
            };
            match step {
                Ok(taken) => at += taken,
                Err(stop @ (Stop::Incomplete | Stop::Later)) => {
                    self.is_starved = stop == Stop::Incomplete;
                    break;
                }
                // The replies to earlier commands are confirmed and delivered first.
                Err(Stop::Unreadable) if self.confirms && self.rest.is_empty() && self.awaits_reply() => {
                    break;
                }
                Err(Stop::Unreadable) => self.enter(Mode::Opaque),
            }
        }
        if self.mode == Mode::Opaque && !self.is_unconfirmable() {
            at = input.len();
        }
        if at > 0 {
            self.is_mid_pipeline = at < input.len();
        }
        if turn.admit != Admit::Paced || at == input.len() {
            self.window.cancel_measurement();
        } else if self.is_window_full() {
            self.window.begin_measurement(self.last_slow, self.answered, turn.now);
        }
        out.extend_from_slice(&input[copied..at]);
        at
    }

    /// The server only queues the commands after MULTI, so they aren't limited. Neither is a connection that can't move,
    /// because its pipeline must end before the switchover.
    fn is_window_full(&self) -> bool {
        self.in_window() >= self.window.size() && !self.expected.queues && !self.is_bound()
    }

    /// The commands in flight, up to the last one that may be slow.
    pub(super) const fn in_window(&self) -> u64 {
        self.last_slow.saturating_sub(self.answered)
    }

    fn admits(&self, turn: Turn) -> bool {
        let is_admitted = match turn.admit {
            Admit::All | Admit::Paced => true,
            Admit::Transaction => {
                self.is_transaction_awaited(turn.now) || self.script_check == ScriptCheck::Used
            }
            Admit::None => false,
        };
        let has_room = || {
            let is_full = self.sent - self.answered >= IN_FLIGHT.0
                || self.pending_size >= IN_FLIGHT.1
                || turn.admit != Admit::All && self.is_window_full();
            // An UNWATCH that is refused must not let the next EXEC pass.
            let is_unsure = self.state.transaction.is_lost && !self.expected.is_lost;
            self.mode != Mode::Counted || !is_full && !is_unsure
        };
        is_admitted
            && self.link.own.is_empty()
            && match self.stage() {
                None => turn.is_lifted || has_room(),
                Some(Stage::Sent(_)) => turn.is_lifted && turn.admit.is_open(),
                Some(Stage::Unblocked | Stage::Proving | Stage::Withdrawn) => false,
            }
    }

    /// Records the first command of `input` if it has no effect. Returns how many of its bytes were read.
    fn begin_stateless(&mut self, input: &[u8], common: &Common) -> Result<Option<usize>, Stop> {
        let mut spare = Vec::new();
        let request = Request::parse(input, SMALL, &mut spare)?;
        if request.count == 0 {
            return Ok(Some(request.len));
        }
        let ((name, entry), word) = (&mut self.last_name, request.word(0));
        if !word.eq_ignore_ascii_case(name) {
            name.clear();
            name.extend(word.iter().take(MAX_NAME).map(u8::to_ascii_lowercase));
            *entry = common.commands.get(name);
        }
        if !entry.is_stateless
            || entry.may_block
            || self.script_check != ScriptCheck::None
            || self.is_caching_next
        {
            return Ok(None);
        }
        self.count(&request);
        Ok(Some(request.len))
    }

    fn count(&mut self, request: &Request<'_>) {
        (self.sent, self.rest, self.blocked) = (self.sent + 1, request.rest, None);
        if !self.last_name.1.is_fast {
            self.last_slow = self.sent;
        }
        if !self.last_name.1.is_read_only {
            self.last_write = self.sent;
        }
    }

    /// The same for any other command. It also appends the command, or what the server gets in its place.
    fn begin_other(
        &mut self,
        input: &[u8],
        turn: Turn,
        common: &Common,
        out: &mut BytesMut,
    ) -> Result<usize, Stop> {
        let (mut spare, mut other_spare) = (Vec::new(), Vec::new());
        let mut request = Request::parse(input, SMALL, &mut spare)?;
        let (name, entry) = (&self.last_name.0, self.last_name.1);
        if !request.rest.is_empty() && effect::needs_words(name, &request) {
            request = Request::parse(input, LARGE, &mut other_spare)?;
        }
        let (mut effect, is_queued) = (Effect::of(name, entry, &request), self.expected.queues);
        let (mut blocked, mut instead) = (None, None);
        match &mut effect {
            Some(Effect::Opaque) => return Err(Stop::Unreadable),
            Some(Effect::Multi | Effect::Watch)
                if self.rests_until.is_some() && !self.is_in_transaction() =>
            {
                return Err(Stop::Later);
            }
            Some(Effect::Wait) if self.link.needs_mark && !is_queued => self.mark(out)?,
            Some(Effect::Block { is_known: true }) if is_queued => effect = None,
            Some(Effect::Block { .. }) if self.mode == Mode::Counted => {
                blocked = self.prepare_blocked(&request, turn, out)?;
            }
            Some(Effect::Exec) if is_queued && self.expected.is_lost && request.count == 1 => {
                (effect, instead) = (Some(Effect::Conflict), Some(vec![Bytes::from("DISCARD")]));
            }
            Some(Effect::Scan(scan)) => {
                let is_stale = common.cursors.is_stale(scan, self.link.server, self.link.last_cursor);
                instead = is_stale.then(|| request.whole()).flatten();
                instead.iter_mut().for_each(|words| words[scan.index] = Bytes::from("0"));
            }
            _ => {}
        }
        match instead {
            Some(words) => encode_request(&words, out),
            None => out.extend_from_slice(&input[..request.len]),
        }
        let was_open = self.is_in_transaction();
        self.count(&request);
        let name = &self.last_name.0;
        // The server keeps the flag of CLIENT CACHING until a command other than CLIENT has run.
        self.is_caching_next =
            name == b"client" && (self.is_caching_next || request.word(1).eq_ignore_ascii_case(b"caching"));
        if is_script(name) {
            self.last_script = self.sent;
        }
        self.script_check = self.script_check.after(name, &request);
        if self.mode == Mode::Counted {
            let is_checked =
                self.script_check != ScriptCheck::None && self.state.setup.library() == b"redis-py";
            let note = if is_checked { Reliance::note_checked } else { Reliance::note };
            note(&mut self.reliance, (self.sent, name), &request, is_queued, &common.scripts);
        }
        self.blocked = blocked.map(|blocked| Box::new(blocked.sent_as(self.sent)));
        if let Some(effect) = effect {
            self.expected.apply(&effect);
            self.expect(effect);
        }
        self.time_transaction(was_open, turn);
        Ok(request.len)
    }

    /// Lets the next WAIT cover the writes at earlier servers. `Ok`: the server will refuse it anyway.
    fn mark(&mut self, out: &mut BytesMut) -> Result<(), Stop> {
        if self.mode != Mode::Counted {
            self.is_stuck = true;
        } else if !self.awaits_reply() {
            if self.state.only_listens() {
                return Ok(());
            }
            self.link.needs_mark = false;
            MARK.iter().for_each(|words| self.ask(words, Own::Required, out));
        }
        Err(Stop::Later)
    }

    /// Appends the questions whose answers are needed to end this command, and to repeat it.
    fn prepare_blocked(
        &mut self,
        request: &Request<'_>,
        turn: Turn,
        out: &mut BytesMut,
    ) -> Result<Option<Blocked>, Stop> {
        let (name, entry) = &self.last_name;
        let Some(blocked) = Blocked::new(name, request, entry.is_read_only, turn.now) else {
            return Ok(None);
        };
        let mut questions = BytesMut::new();
        let streams = blocked.ask_last_ids(&mut questions);
        if streams > 0 && self.lacks_last_ids {
            return Ok(None);
        }
        if self.awaits_reply() && (streams > 0 || self.link.id.is_none()) {
            return if turn.is_lifted { Ok(None) } else { Err(Stop::Later) };
        }
        self.ask_id(out);
        out.extend_from_slice(&questions);
        self.link.own.extend(std::iter::repeat_n(Own::LastId, streams));
        Ok(Some(blocked))
    }

    fn ask_id(&mut self, out: &mut BytesMut) {
        if self.link.id.is_none() {
            self.ask(&["CLIENT", "ID"], Own::ClientId, out);
        }
    }

    fn continue_blocked(&mut self, turn: Turn, out: &mut BytesMut) {
        let Some(mut blocked) = self.blocked.take() else { return };
        if blocked.stage == Stage::Unblocked {
            // A server whose disk is full refuses PING.
            self.ask(&["ECHO", "__vedette__"], Own::Proof, out);
            blocked.stage = Stage::Proving;
        } else if turn.admit.is_open() && self.link.own.is_empty() && !self.link.is_demoted {
            self.ask_id(out);
            blocked.repeat(turn.now, out);
            self.sent += 1;
            blocked.stage = Stage::Sent(self.sent);
            if !blocked.is_read_only {
                self.last_write = self.sent;
            }
            self.expect(Effect::Block { is_known: true });
        }
        self.blocked = Some(blocked);
    }

    fn expect(&mut self, effect: Effect) {
        if self.mode == Mode::Counted {
            self.pending_size += effect.size();
            self.pending.push_back((self.sent, effect));
        }
        if self.pending_size > MAX_PENDING {
            self.enter(Mode::Uncounted);
        }
    }
}
