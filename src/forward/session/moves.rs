//! Whether a session can go on at another server, and what that server is sent first.

use bytes::BytesMut;

use super::blocked::Stage;
use super::{Common, Fate, Link, Mode, Own, Session};
use crate::protocol::resp::encode_request;

/// What a client would miss at another server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Obstacle {
    Protocol,
    State,
    Tracking,
    Transaction,
    Blocked,
    Pipeline,
    Subscriptions,
    Scripts,
}

impl Session {
    /// What ties it to its server, however long a switchover waits.
    fn binding(&self) -> Option<Obstacle> {
        if self.mode != Mode::Counted || self.is_stuck {
            Some(Obstacle::Protocol)
        } else if self.state.is_pinned {
            Some(Obstacle::State)
        } else if !self.state.setup.can_repeat_tracking() || self.state.subscriptions.receives_invalidations()
        {
            Some(Obstacle::Tracking)
        } else {
            None
        }
    }

    /// Whether any switchover will close it.
    pub(crate) fn is_bound(&self) -> bool {
        self.binding().is_some() || self.reliance.is_beyond()
    }

    /// What waiting for replies doesn't remove.
    pub(super) fn lasting_obstacle(&self) -> Option<Obstacle> {
        let is_open = self.state.transaction.queues || self.is_caching_next;
        self.binding().or(is_open.then_some(Obstacle::Transaction))
    }

    /// Why it will be closed even if it gets all its replies, as far as that is known before the switchover.
    pub(crate) fn certain_obstacle(&self, common: &Common) -> Option<Obstacle> {
        if self.is_redirect_target(common) {
            Some(Obstacle::Tracking)
        } else if self.reliance.is_beyond() {
            Some(Obstacle::Scripts)
        } else if !self.state.subscriptions.are_known() {
            Some(Obstacle::Subscriptions)
        } else {
            self.lasting_obstacle()
        }
    }

    /// It leaves out the scripts, which depend on the server: see [`Self::finds_its_scripts`].
    pub(crate) fn obstacle(&self) -> Option<Obstacle> {
        self.lasting_obstacle().or_else(|| {
            if self.may_wait_long() || self.stage().is_some_and(|stage| stage != Stage::Withdrawn) {
                Some(Obstacle::Blocked)
            } else if !self.state.subscriptions.is_empty() {
                Some(Obstacle::Subscriptions)
            } else {
                (self.answered < self.sent || !self.rest.is_empty() || self.is_in_reply())
                    .then_some(Obstacle::Pipeline)
            }
        })
    }

    /// Whether the client would not notice a new connection to a server with the same data and scripts.
    pub(crate) fn can_move(&self) -> bool {
        self.obstacle().is_none()
    }

    /// Whether a reply or a message has arrived in part, and may be for the client.
    pub(crate) fn is_in_reply(&self) -> bool {
        self.mode == Mode::Counted && self.link.fate != Fate::Dropped && !self.link.reply.is_between_replies()
    }

    /// `loaded` is the number of the newest script that the server was sent.
    pub(crate) fn finds_its_scripts(&self, loaded: u64, common: &Common) -> bool {
        self.reliance.is_met(loaded, self.script_check, &common.scripts)
    }

    /// Names the scripts that it relies on, but whose bodies this proxy lacks. The next server is asked whether it has them.
    pub(crate) fn list_unknown_scripts(&self, common: &mut Common) {
        self.reliance.list_unknown(&mut common.scripts);
    }

    /// Whether another connection of this proxy has named this one after REDIRECT.
    pub(crate) fn is_redirect_target(&self, common: &Common) -> bool {
        self.known_id.is_some_and(|id| common.redirects.contains(id))
    }

    /// Whether the client awaits something of the server although it sends nothing.
    pub(crate) fn is_waiting(&self) -> bool {
        self.blocked.is_some() || self.state.setup.is_tracking()
    }

    /// The id for CLIENT UNBLOCK, while that is awaited. From then on the client doesn't get its error.
    pub(crate) fn unblock(&mut self) -> Option<u64> {
        self.link.may_be_unblocked = true;
        self.link.id.flatten()
    }

    /// Appends to `out` what a new connection to the server with this number gets first. Only for a session that
    /// [`Self::can_move`].
    pub(crate) fn repeat_setup(&mut self, server: u64, out: &mut BytesMut) {
        self.link = Link { server, needs_mark: self.sent > 0, ..Link::default() };
        self.state.transaction = self.state.transaction.moved();
        self.expected = self.state.transaction;
        for (words, tracks) in self.state.setup.commands() {
            encode_request(words, out);
            self.link.own.push_back(if tracks { Own::Tracking } else { Own::Required });
        }
        self.link.own.extend(std::iter::repeat_n(Own::Required, self.state.subscriptions.repeat(out)));
    }

    /// Whether only a second connection can let it move without missing a message.
    pub(crate) fn needs_standby(&self) -> bool {
        let subscriptions = &self.state.subscriptions;
        !subscriptions.is_empty() && subscriptions.are_known() && self.lasting_obstacle().is_none()
    }

    /// While no message is published: appends a command whose reply follows the last message. Returns the session for the
    /// second connection, which needs [`Self::repeat_setup`].
    pub(crate) fn cut(&mut self, out: &mut BytesMut) -> Option<Self> {
        let is_quiet = self.needs_standby() && !self.awaits_reply() && self.rest.is_empty();
        let standby = is_quiet.then(|| self.clone())?;
        self.link.is_cut = false;
        self.ask(&["PING"], Own::Cut, out);
        Some(standby)
    }

    /// Whether the client has exactly the messages up to the last [`Self::cut`].
    pub(crate) fn is_cut(&self) -> bool {
        self.link.is_cut && self.link.reply.is_between_replies()
    }

    /// Whether a command of the forwarder is unanswered, such as one of [`Self::repeat_setup`].
    pub(crate) fn awaits_own_reply(&self) -> bool {
        !self.link.own.is_empty()
    }

    /// Tells a second connection's session the number of its server.
    pub(crate) const fn set_server(&mut self, server: u64) {
        self.link.server = server;
    }
}
