//! One client's connection, without IO: which bytes may pass, and whether it can move to another server.
//!
//! A client's command is never stored after it has passed, so it can't be sent twice. Only [`setup`] is repeated.

mod commands;
#[cfg(any(test, feature = "fuzz"))]
pub(crate) mod fuzz;
mod replies;
mod requests;
mod setup;
mod state;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};

pub(crate) use self::commands::Commands;
use self::commands::Effect;
use self::replies::{Scanner, Unreadable};
use self::requests::{Request, Rest, Stop};
use self::state::{State, Transaction};
use crate::protocol::resp::encode_request;

/// After these commands, WAIT covers all writes that the server has executed. Since Redis 7.2 it otherwise covers only
/// those up to the connection's own last write. SPUBLISH is replicated, and no pattern receives it. Older servers may
/// lack it, and there any command is enough.
pub(crate) const MARK: [&[&str]; 2] = [&["SPUBLISH", "__vedette__:wait", ""], &["WAIT", "0", "1"]];
/// Bytes for the effects of unanswered commands. Beyond this the replies are no longer counted. To stop reading instead
/// would block a client that sends a whole pipeline before it reads.
const MAX_PENDING: usize = 256 * 1024;
/// No command has a longer name.
const MAX_NAME: usize = 64;

/// Which new commands may pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Admit {
    All,
    /// During a hold: those of a transaction that has begun.
    Transaction,
    None,
}

/// What a hold waits for at a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Awaited {
    Nothing,
    /// The client decides how long it takes, so the wait is short.
    Client,
    Server,
}

/// Why the connection must be closed.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Broken {
    /// The server has refused a command of the forwarder. Holds the error's code.
    Refused(String),
    /// The server has become a replica, and has ended a blocked command. Workers reconnect, but may stop at this error.
    Unblocked,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Mode {
    #[default]
    Counted,
    /// It is unknown which commands are answered.
    Uncounted,
    /// It is also unknown where a command begins.
    Opaque,
}

/// redis-py asks SCRIPT EXISTS, loads what is missing, and sends its pipeline. On a new connection it would repeat the
/// pipeline without asking again, so a hold lets all of that pass.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum ScriptCheck {
    #[default]
    None,
    Asked,
    /// The pipeline has begun. It ends with EXEC, or when all its commands are answered.
    Used,
}

impl ScriptCheck {
    /// `name` is in lower case.
    fn after(self, name: &[u8], request: &Request<'_>) -> Self {
        match (self, name) {
            (_, b"script") if request.word(1).eq_ignore_ascii_case(b"exists") => Self::Asked,
            (Self::None, _) | (_, b"exec") => Self::None,
            (Self::Asked, b"script") => Self::Asked,
            (Self::Asked | Self::Used, _) => Self::Used,
        }
    }
}

#[derive(Default)]
pub(crate) struct Session {
    /// `--confirm`: no byte passes once the session is opaque.
    confirms: bool,
    mode: Mode,
    rest: Rest,
    reply: Scanner,
    sent: u64,
    answered: u64,
    /// The number of the last command that may change data, from 1.
    last_write: u64,
    /// The same for scripts, which may write and then reply with an error.
    last_script: u64,
    /// The number of the forwarder's last own command. The client's commands wait for its reply.
    last_own: u64,
    /// The unanswered commands that have an effect, with their numbers.
    pending: VecDeque<(u64, Effect)>,
    pending_size: usize,
    state: State,
    /// The transaction if the server accepts all unanswered commands.
    expected: Transaction,
    script_check: ScriptCheck,
    /// The server has accepted a command, so the client has logged in or needs no login.
    is_accepted: bool,
    /// WAIT would not cover the writes at the last server.
    needs_mark: bool,
    /// The last command's name in lower case, and its entry in [`Commands`]. This saves most look-ups.
    last_name: (Vec<u8>, Option<bool>),
}

impl Session {
    pub(crate) fn new(confirms: bool) -> Self {
        Self { confirms, ..Self::default() }
    }

    /// Appends to `out` what the server gets now. Returns how many bytes of `input` have passed.
    pub(crate) fn send(
        &mut self,
        input: &[u8],
        admit: Admit,
        commands: &Commands,
        out: &mut BytesMut,
    ) -> usize {
        let mut at = 0;
        while at < input.len() && self.mode != Mode::Opaque {
            let step = if !self.rest.is_empty() {
                self.rest.advance(&input[at..])
            } else if self.admits(admit) {
                self.begin(&input[at..], commands, out)
            } else {
                break;
            };
            match step {
                Ok(taken) => at += taken,
                Err(Stop::Incomplete) => break,
                // The replies to earlier commands are confirmed and delivered first.
                Err(Stop::Unreadable) if self.confirms && self.rest.is_empty() && self.awaits_reply() => {
                    break;
                }
                Err(Stop::Unreadable) => self.enter(Mode::Opaque),
            }
        }
        if self.mode == Mode::Opaque && !self.confirms {
            at = input.len();
        }
        out.extend_from_slice(&input[..at]);
        at
    }

    fn admits(&self, admit: Admit) -> bool {
        let has_begun = self.expected.is_open() || self.script_check != ScriptCheck::None;
        self.answered >= self.last_own && (admit == Admit::All || admit == Admit::Transaction && has_begun)
    }

    /// Records the first command of `input`. Returns how many of its bytes were read.
    fn begin(&mut self, input: &[u8], commands: &Commands, out: &mut BytesMut) -> Result<usize, Stop> {
        let mut spare = Vec::new();
        let request = Request::parse(input, &mut spare)?;
        if request.count == 0 {
            return Ok(request.len);
        }
        let ((name, may_write), word) = (&mut self.last_name, request.word(0));
        if !word.eq_ignore_ascii_case(name) {
            name.clear();
            name.extend(word.iter().take(MAX_NAME).map(u8::to_ascii_lowercase));
            *may_write = commands.may_write(name);
        }
        // A command that the server accepts without listing it may be a renamed SELECT.
        let effect = Effect::of(name, &request).or_else(|| may_write.is_none().then_some(Effect::Pin));
        let (may_write, is_script) = (may_write.unwrap_or(true), commands::is_script(name));
        // The reply doesn't matter: the server also keeps a script that ends with an error.
        if commands::relies_on_script(name, &request, self.expected.queues) {
            self.state.is_pinned = true;
        }
        self.script_check = self.script_check.after(name, &request);
        match effect {
            Some(Effect::Opaque) => return Err(Stop::Unreadable),
            Some(Effect::Wait) if self.needs_mark && !self.expected.queues => {
                if self.awaits_reply() {
                    return Err(Stop::Incomplete);
                }
                if !self.state.only_listens() {
                    self.mark(out);
                    return Err(Stop::Incomplete);
                }
            }
            _ => {}
        }
        (self.sent, self.rest) = (self.sent + 1, request.rest);
        if may_write {
            self.last_write = self.sent;
        }
        if is_script {
            self.last_script = self.sent;
        }
        if let Some(effect) = effect {
            self.expected.apply(&effect);
            self.expect(effect);
        }
        Ok(request.len)
    }

    fn mark(&mut self, out: &mut BytesMut) {
        // The replies to the mark could not be told from the client's.
        if self.mode != Mode::Counted {
            (self.mode, self.confirms) = (Mode::Opaque, true);
            return;
        }
        self.needs_mark = false;
        for words in MARK {
            encode_request(&words.iter().map(|word| Bytes::from(*word)).collect::<Vec<_>>(), out);
        }
        self.expect_own(MARK.len());
    }

    const fn expect_own(&mut self, commands: usize) {
        self.sent += commands as u64;
        self.last_own = self.sent;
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

    fn enter(&mut self, mode: Mode) {
        (self.mode, self.pending, self.pending_size) = (self.mode.max(mode), VecDeque::new(), 0);
    }

    /// Appends to `out` what the client gets. Returns whether that may acknowledge a write.
    pub(crate) fn receive(&mut self, input: &[u8], out: &mut BytesMut) -> Result<bool, Broken> {
        let (mut start, mut at, mut acknowledges) = (0, 0, false);
        while at < input.len() && self.mode == Mode::Counted {
            let is_own = self.answered < self.last_own;
            let step = self.reply.advance(&input[at..]).and_then(|taken| {
                at += taken;
                if self.reply.is_between_replies() { self.complete() } else { Ok(false) }
            });
            if self.reply.starts_with(b"-UNBLOCKED force") {
                return Err(Broken::Unblocked);
            }
            if is_own {
                if step.is_err() || self.reply.is_between_replies() && self.reply.is_error() {
                    return Err(Broken::Refused(self.reply.error_code()));
                }
                if self.reply.is_push() {
                    out.extend_from_slice(&input[start..at]);
                }
                start = at;
            }
            match step {
                Ok(is_write) => acknowledges |= is_write,
                Err(Unreadable) => self.enter(Mode::Uncounted),
            }
        }
        out.extend_from_slice(&input[start..]);
        Ok(acknowledges || self.mode != Mode::Counted && self.last_write > 0)
    }

    /// A reply has ended. Returns whether it may acknowledge a write.
    fn complete(&mut self) -> Result<bool, Unreadable> {
        if self.state.is_message(&self.reply) {
            return Ok(false);
        }
        let number = self.answered + 1;
        let effect = self.pending.pop_front_if(|(of, _)| *of == number).map(|(_, effect)| effect);
        if number > self.sent || self.reply.is_push() && !matches!(effect, Some(Effect::Subscriptions(..))) {
            return Err(Unreadable);
        }
        if let Some(effect) = effect {
            let size = effect.size();
            if let Some(unfinished) = self.state.apply(effect, &self.reply)? {
                self.pending.push_front((number, unfinished));
                return Ok(false);
            }
            self.pending_size -= size;
            if self.pending.is_empty() {
                self.expected = self.state.transaction;
                self.pending.shrink_to(8);
            }
        }
        self.answered = number;
        if number == self.sent && self.script_check == ScriptCheck::Used {
            self.script_check = ScriptCheck::None;
        }
        if self.reply.is_error() {
            let has_run =
                || !["NOAUTH", "NOSCRIPT", "NOREPLICAS"].contains(&self.reply.error_code().as_str());
            return Ok(number <= self.last_script && has_run());
        }
        self.is_accepted = true;
        let is_queued = self.state.transaction.queues && self.reply.starts_with(b"+QUEUED");
        Ok(number <= self.last_write && !is_queued)
    }

    /// Appends to `out` what a new connection to a server gets first. Only for a session that [`Self::can_move`].
    pub(crate) fn repeat_setup(&mut self, out: &mut BytesMut) {
        (self.answered, self.reply) = (self.sent, Scanner::default());
        self.enter(Mode::Counted);
        self.needs_mark = !self.is_unused();
        self.state.setup.commands().for_each(|words| encode_request(words, out));
        self.expect_own(self.state.setup.commands().count());
    }

    /// Whether the client would not notice a new connection to a server with the same data.
    pub(crate) fn can_move(&self) -> bool {
        let is_own = self.answered < self.last_own && !self.reply.is_push();
        let is_quiet = is_own || self.answered == self.sent && self.reply.is_between_replies();
        self.mode == Mode::Counted && self.rest.is_empty() && is_quiet && self.state.can_move()
    }

    pub(crate) fn awaits_reply(&self) -> bool {
        self.mode == Mode::Counted && self.answered < self.sent
    }

    /// Whether nothing has passed yet.
    pub(crate) fn is_unused(&self) -> bool {
        self.sent == 0 && self.can_move()
    }

    /// Whether the client has sent a command whose writes can't be confirmed. That command has not passed.
    pub(crate) fn is_unconfirmable(&self) -> bool {
        self.confirms && self.mode == Mode::Opaque
    }

    pub(crate) fn awaited(&self) -> Awaited {
        if self.mode != Mode::Counted || !self.rest.is_empty() && !self.is_accepted {
            return Awaited::Nothing;
        }
        match self.pending.front().filter(|(number, _)| *number == self.answered + 1) {
            Some((_, Effect::Block | Effect::Wait)) => Awaited::Client,
            _ if self.expected.is_open() || !self.rest.is_empty() => Awaited::Client,
            _ if self.awaits_reply() => Awaited::Server,
            _ if self.script_check == ScriptCheck::Asked => Awaited::Client,
            _ => Awaited::Nothing,
        }
    }
}
