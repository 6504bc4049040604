//! What the server keeps for one connection, as far as its replies have shown.

use super::commands::{Channels, Effect};
use super::replies::{Scanner, Unreadable};
use super::setup::{Setting, Setup};

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Transaction {
    pub(super) queues: bool,
    watches: bool,
}

impl Transaction {
    pub(super) const fn is_open(self) -> bool {
        self.queues || self.watches
    }

    pub(super) fn apply(&mut self, effect: &Effect) {
        match (effect, self.queues) {
            (Effect::Reset, _) | (Effect::Exec | Effect::Discard, true) => *self = Self::default(),
            (Effect::Multi, _) => self.queues = true,
            (Effect::Watch, false) => self.watches = true,
            (Effect::Unwatch, false) => self.watches = false,
            _ => {}
        }
    }
}

#[derive(Default)]
pub(super) struct State {
    pub(super) setup: Setup,
    pub(super) transaction: Transaction,
    /// The number for each kind of [`Channels`].
    subscriptions: [u64; 3],
    /// Scans that have not reached their end. A cursor means nothing to another server.
    scans: u64,
    pub(super) is_pinned: bool,
}

impl State {
    /// Whether another server can be brought into this state.
    pub(super) fn can_move(&self) -> bool {
        !self.is_pinned && !self.transaction.is_open() && self.scans == 0 && self.subscriptions == [0; 3]
    }

    /// Whether the server has sent this without a request.
    pub(super) fn is_message(&self, reply: &Scanner) -> bool {
        if reply.is_push() {
            return !reply.first_word().ends_with(b"subscribe");
        }
        self.only_listens() && reply.starts_with(b"*") && reply.first_word().ends_with(b"message")
    }

    /// Whether it is subscribed in RESP2. The server then refuses most commands.
    pub(super) fn only_listens(&self) -> bool {
        self.subscriptions != [0; 3] && !self.setup.is_resp3()
    }

    /// Takes a reply to a command with an effect. Returns the effect again if the command gets further replies.
    pub(super) fn apply(&mut self, effect: Effect, reply: &Scanner) -> Result<Option<Effect>, Unreadable> {
        if reply.is_error() {
            self.refuse(&effect, reply);
            return Ok(None);
        }
        self.transaction.apply(&effect);
        match (effect, self.transaction.queues) {
            (Effect::Set(Setting::Hello, _) | Effect::Subscriptions(..), true) | (Effect::Uncountable, _) => {
                return Err(Unreadable);
            }
            // The result is inside the reply to EXEC.
            (Effect::Set(..) | Effect::Scan { .. }, true) | (Effect::Pin, _) => self.is_pinned = true,
            (Effect::Set(setting, words), false) => self.setup.accept(setting, words),
            (Effect::Scan { is_first }, false) => {
                let others = self.scans.saturating_sub(u64::from(!is_first));
                self.scans = others + u64::from(reply.first_word() != b"0");
            }
            (Effect::Subscriptions(kind, replies), false) => {
                // The server counts channels and patterns together.
                let others = match kind {
                    Channels::Named => self.subscriptions[Channels::Patterns as usize],
                    Channels::Patterns => self.subscriptions[Channels::Named as usize],
                    Channels::Sharded => 0,
                };
                let count = reply.last_number().checked_sub(others).ok_or(Unreadable)?;
                self.subscriptions[kind as usize] = count;
                if replies > 1 || replies == 0 && count > 0 {
                    return Ok(Some(Effect::Subscriptions(kind, replies.saturating_sub(1))));
                }
            }
            (Effect::Reset, _) => {
                self.setup.reset();
                self.subscriptions = [0; 3];
            }
            _ => {}
        }
        Ok(None)
    }

    /// Some commands change the connection although they fail.
    fn refuse(&mut self, effect: &Effect, reply: &Scanner) {
        match (effect, reply.error_code().as_str()) {
            (Effect::Exec, "EXECABORT") => self.transaction = Transaction::default(),
            // Before Redis 7.2, HELLO applies its options one by one.
            (Effect::Set(Setting::Hello, words), code) if code != "NOPROTO" && words.len() > 5 => {
                self.is_pinned = true;
            }
            _ => {}
        }
    }
}
