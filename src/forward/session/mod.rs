//! One client's connection, without IO: which bytes may pass, and whether it can move to another server.
//!
//! A client's command is not stored after it has passed, so it can't run twice. Only the [`setup`], the
//! [`subscriptions`] and a [`blocked`] command that has done nothing are repeated.

mod blocked;
mod commands;
mod cursors;
mod effect;
#[cfg(any(test, feature = "fuzz"))]
pub(crate) mod fuzz;
mod moves;
mod receive;
mod redirects;
mod replies;
mod requests;
mod scripts;
mod send;
mod setup;
mod state;
mod subscriptions;
#[cfg(test)]
mod tests;
mod transactions;
mod window;

use std::collections::VecDeque;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::time::Instant;

use self::blocked::{Blocked, Stage};
pub(crate) use self::commands::Commands;
use self::commands::Entry;
use self::cursors::{Cursor, Cursors};
use self::effect::Effect;
pub(crate) use self::moves::Obstacle;
use self::redirects::{ConnectionId, Redirects};
use self::replies::Scanner;
use self::requests::Rest;
pub(crate) use self::scripts::Hash;
use self::scripts::{Reliance, ScriptCheck, Scripts};
pub(crate) use self::send::{Admit, Turn};
use self::state::{State, Transaction};
use self::window::Window;
use crate::protocol::resp::encode_request;

/// After these commands, WAIT covers all writes that the server has executed. Since Redis 7.2 it otherwise covers only
/// those up to the connection's own last write. SPUBLISH is replicated, and no pattern receives it. Older servers may
/// lack it, and there any command is enough.
pub(crate) const MARK: [&[&str]; 2] = [&["SPUBLISH", "__vedette__:wait", ""], &["WAIT", "0", "1"]];

/// What all sessions have in common.
#[derive(Debug, Default)]
pub(crate) struct Common {
    pub(crate) commands: Commands,
    pub(crate) scripts: Scripts,
    cursors: Cursors,
    redirects: Redirects,
    /// A client has subscribed to keyspace notifications.
    pub(crate) has_keyspace_subscriber: bool,
}

/// What a hold waits for at a connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Awaited {
    #[default]
    Nothing,
    /// The client decides how long it takes, so the wait is short.
    Client,
    Server,
    /// The result of CLIENT UNBLOCK.
    Unblock,
    /// A blocked command without an id. A hold doesn't wait for it, because the demotion of the server ends it.
    Element,
}

impl Awaited {
    pub(crate) const fn is_blocked(self) -> bool {
        matches!(self, Self::Unblock | Self::Element)
    }
}

/// Why the connection must be closed.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Broken {
    /// The server has refused a command of the forwarder. Holds the error's code.
    Refused(String),
    /// A switchover has ended a blocked command that can't be repeated. Workers reconnect, but may stop at this error.
    Unblocked,
    /// The replies can no longer be counted, although the client must not get one of them.
    Stuck,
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

/// A reply to a command of the forwarder. The client doesn't get it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Own {
    /// An error closes the connection.
    Required,
    /// The same, and the client's cache is void from then on.
    Tracking,
    ClientId,
    LastId,
    /// To the ECHO after CLIENT UNBLOCK.
    Proof,
    /// To the PING after the last message of this server.
    Cut,
}

/// What becomes of the reply that is being read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Fate {
    #[default]
    Passed,
    /// Its start decides. Until then the [`Scanner`] has all its bytes.
    Open,
    Dropped,
}

/// What is known about the present connection to a server.
#[derive(Clone, Default)]
struct Link {
    /// The server's number.
    server: u64,
    reply: Scanner,
    fate: Fate,
    /// These replies come before those of the client's commands.
    own: VecDeque<Own>,
    /// `Some(None)`: the server doesn't tell.
    id: Option<Option<u64>>,
    last_cursor: Option<Cursor>,
    /// WAIT would not cover the writes at the last server.
    needs_mark: bool,
    /// The forwarder has asked for CLIENT UNBLOCK, and its error has not come.
    may_be_unblocked: bool,
    /// The server has become a replica, and closes the connection.
    is_demoted: bool,
    /// The client has got nothing since the reply to [`Own::Cut`].
    is_cut: bool,
}

#[derive(Clone, Default)]
pub(crate) struct Session {
    /// `--confirm`: no byte passes once the session is opaque.
    confirms: bool,
    mode: Mode,
    /// It can't go on, because the forwarder would have to count replies or to see EXEC.
    is_stuck: bool,
    rest: Rest,
    /// The next command passes only when more of it has arrived.
    is_starved: bool,
    link: Link,
    /// The numbers of the client's commands.
    sent: u64,
    answered: u64,
    /// The number of the last command that may change data, from 1.
    last_write: u64,
    /// The same for scripts, which may write and then reply with an error.
    last_script: u64,
    /// The same for commands that may be slow.
    last_slow: u64,
    /// Some commands have passed, and others that arrived with them have not.
    is_mid_pipeline: bool,
    /// The unanswered commands that have an effect, with their numbers.
    pending: VecDeque<(u64, Effect)>,
    pending_size: usize,
    state: State,
    /// The transaction if the server accepts all unanswered commands.
    expected: Transaction,
    blocked: Option<Box<Blocked>>,
    /// The client's user may not look up the last entry of a stream.
    lacks_last_ids: bool,
    reliance: Reliance,
    script_check: ScriptCheck,
    /// CLIENT CACHING applies to the next command.
    is_caching_next: bool,
    /// When the last of its [`transactions`] began.
    transaction_at: Option<Instant>,
    rests_until: Option<Instant>,
    /// The length of its last rest in this switchover.
    last_rest: Duration,
    window: Window,
    /// An EXEC was answered as a conflict because of a move, and that is not logged yet.
    has_new_conflict: bool,
    /// What the client has last learnt from CLIENT ID.
    known_id: Option<ConnectionId>,
    /// The server has accepted a command, so the client has logged in or needs no login.
    is_accepted: bool,
    /// The last command's name in lower case, and its entry in [`Commands`]. This saves most look-ups.
    last_name: (Vec<u8>, Entry),
}

impl Session {
    pub(crate) fn new(confirms: bool) -> Self {
        Self { confirms, ..Self::default() }
    }

    /// Only while no reply to a client's command is due.
    fn ask(&mut self, words: &[&'static str], own: Own, out: &mut BytesMut) {
        encode_request(&words.iter().map(|word| Bytes::from(*word)).collect::<Vec<_>>(), out);
        self.link.own.push_back(own);
    }

    fn enter(&mut self, mode: Mode) {
        let has_conflict = self.pending.iter().any(|(_, effect)| matches!(effect, Effect::Conflict));
        self.is_stuck |= has_conflict || self.expected.is_lost || !self.link.own.is_empty();
        (self.mode, self.pending, self.pending_size) = (self.mode.max(mode), VecDeque::new(), 0);
        (self.blocked, self.reliance) = (None, Reliance::default());
    }

    fn stage(&self) -> Option<Stage> {
        self.blocked.as_ref().map(|blocked| blocked.stage)
    }

    /// Whether the next reply is that of a blocked command which can be repeated.
    fn is_blocked(&self) -> bool {
        self.stage() == Some(Stage::Sent(self.answered + 1))
    }

    /// The effect of the command whose reply comes next.
    fn next_effect(&self) -> Option<&Effect> {
        self.pending.front().filter(|(number, _)| *number == self.answered + 1).map(|(_, effect)| effect)
    }

    fn may_wait_long(&self) -> bool {
        matches!(self.next_effect(), Some(Effect::Block { .. } | Effect::Wait))
    }

    pub(crate) fn awaits_reply(&self) -> bool {
        let is_due =
            self.answered < self.sent || !self.link.own.is_empty() || self.stage() == Some(Stage::Unblocked);
        self.mode == Mode::Counted && is_due
    }

    pub(crate) const fn is_starved(&self) -> bool {
        self.is_starved
    }

    /// Whether nothing has passed yet.
    pub(crate) fn is_unused(&self) -> bool {
        self.sent == 0 && self.can_move()
    }

    /// Whether the client has sent a command that needs counted replies, or that hides them. It has not passed.
    pub(crate) fn is_unconfirmable(&self) -> bool {
        self.is_stuck || self.confirms && self.mode == Mode::Opaque
    }

    /// Whether more commands are in flight than a hold could wait for.
    pub(crate) fn has_backlog(&self) -> bool {
        self.mode == Mode::Counted && self.in_window() > self.window.size()
    }

    /// The client's name and library, as far as it has sent them.
    pub(crate) fn description(&self) -> String {
        self.state.setup.description()
    }

    pub(crate) fn awaited(&self, now: Instant) -> Awaited {
        if self.mode != Mode::Counted || !self.rest.is_empty() && !self.is_accepted {
            Awaited::Nothing
        } else if !self.link.own.is_empty() {
            Awaited::Server
        } else if self.is_blocked() {
            if self.link.id.flatten().is_some() { Awaited::Unblock } else { Awaited::Element }
        } else if self.may_wait_long() || !self.rest.is_empty() {
            Awaited::Client
        } else if self.awaits_reply() {
            Awaited::Server
        } else if self.is_transaction_awaited(now) {
            Awaited::Client
        } else {
            Awaited::Nothing
        }
    }
}
