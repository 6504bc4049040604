//! What the server keeps for one connection, as far as its replies have shown.

use super::effect::Effect;
use super::replies::{Scanner, Unreadable};
use super::setup::{Setting, Setup};
use super::subscriptions::Subscriptions;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Transaction {
    pub(super) queues: bool,
    watches: bool,
    /// An earlier server watched keys, so nobody knows whether they have changed.
    pub(super) is_lost: bool,
    /// The server has refused one of its commands.
    pub(super) is_aborted: bool,
}

impl Transaction {
    pub(super) const fn is_open(self) -> bool {
        self.queues || self.watches
    }

    /// The same transaction at the next server.
    pub(super) fn moved(self) -> Self {
        Self { is_lost: self.is_lost || self.watches, ..Self::default() }
    }

    pub(super) fn apply(&mut self, effect: &Effect) {
        match (effect, self.queues) {
            (Effect::Reset, _)
            | (Effect::Exec | Effect::Conflict | Effect::Discard, true)
            | (Effect::Unwatch, false) => *self = Self::default(),
            (Effect::Multi, _) => self.queues = true,
            (Effect::Watch, false) => self.watches = true,
            _ => {}
        }
    }
}

#[derive(Clone, Default)]
pub(super) struct State {
    pub(super) setup: Setup,
    pub(super) transaction: Transaction,
    pub(super) subscriptions: Subscriptions,
    pub(super) is_pinned: bool,
}

impl State {
    /// Whether the server has sent this without a request.
    pub(super) fn is_message(&self, reply: &Scanner) -> bool {
        if reply.is_push() {
            return !reply.first_word().ends_with(b"subscribe");
        }
        reply.starts_with(b"*") && self.only_listens() && reply.first_word().ends_with(b"message")
    }

    /// Whether it is subscribed in RESP2. The server then refuses most commands.
    pub(super) fn only_listens(&self) -> bool {
        !self.subscriptions.is_empty() && !self.setup.is_resp3()
    }

    /// Takes a reply that is no error. Returns the effect again if the command gets further replies.
    pub(super) fn apply(&mut self, effect: Effect, reply: &Scanner) -> Result<Option<Effect>, Unreadable> {
        self.transaction.apply(&effect);
        match (effect, self.transaction.queues) {
            (Effect::Set(Setting::Hello, _) | Effect::Subscriptions(_), true) | (Effect::Uncountable, _) => {
                return Err(Unreadable);
            }
            // The result is inside the reply to EXEC.
            (Effect::Set(..) | Effect::Scan(_), true)
            | (Effect::Pin | Effect::Block { is_known: false }, _) => {
                self.is_pinned = true;
            }
            (Effect::Set(setting, words), false) => self.is_pinned |= !self.setup.accept(setting, words),
            (Effect::Subscriptions(mut change), false) => {
                let has_more = self.subscriptions.apply(&mut change, reply.last_number())?;
                return Ok(has_more.then_some(Effect::Subscriptions(change)));
            }
            (Effect::Reset, _) => {
                self.setup.reset();
                self.subscriptions = Subscriptions::default();
            }
            _ => {}
        }
        Ok(None)
    }

    /// Some commands change the connection although they fail.
    pub(super) fn refuse(&mut self, effect: Option<&Effect>, code: &str, reply: &Scanner) {
        match (effect, code) {
            (Some(Effect::Exec), "EXECABORT") => self.transaction = Transaction::default(),
            // Before Redis 7.2, HELLO applies its options one by one.
            (Some(Effect::Set(Setting::Hello, words)), code) if code != "NOPROTO" && words.len() > 5 => {
                self.is_pinned = true;
            }
            (Some(Effect::Set(Setting::Library, words)), _) if !self.transaction.queues => {
                self.setup.refused_library = words.get(3).cloned();
            }
            // These errors of Redis leave the transaction intact. Valkey 9 refuses both commands with another, and aborts it.
            (Some(Effect::Multi), _) if reply.starts_with(b"-ERR MULTI calls") => {}
            (Some(Effect::Watch), _) if reply.starts_with(b"-ERR WATCH inside") => {}
            _ => self.transaction.is_aborted |= self.transaction.queues,
        }
    }
}
