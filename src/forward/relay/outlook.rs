//! What a relay reports to a switchover: whether it must be waited for, and what its client would lose otherwise.

use std::time::Duration;

use tokio::time::Instant;

use super::{Relay, Upstream};
use crate::clients::Load;
use crate::session::{Awaited, Obstacle};
use crate::shared::Route;

/// A switchover stops waiting for a connection on which nothing has passed for this time. That leaves the remaining
/// attempts to the clients that can still finish.
const STUCK_AFTER: Duration = Duration::from_secs(2);

impl Relay {
    /// Updates what the other tasks see of this client.
    pub(super) fn publish(&mut self, route: &Route, now: Instant) -> Awaited {
        let due = self.awaited(route, now);
        let awaited = if self.is_stuck(route, due, now) { Awaited::Nothing } else { due };
        let needs_standby = matches!(self.upstream, Upstream::Open(..))
            && self.session.needs_standby()
            && !self.is_client_slow
            && self.standby.as_ref().is_none_or(|standby| !standby.is_settled());
        self.shared.clients.set(&self.seen, awaited, needs_standby);
        if awaited == Awaited::Unblock && route.is_held() {
            self.shared.clients.unblock(&self.seen, || self.session.unblock());
        }
        if route.is_switching() {
            let mut outlook = self.seen.outlook.borrow_mut();
            outlook.load = self.load(awaited, now);
            outlook.obstacle = self.expected_obstacle(due);
            if outlook.obstacle.is_some() {
                outlook.name.get_or_insert_with(|| self.name());
            }
        }
        awaited
    }

    /// The client's address, with its name and its library if it has sent them.
    pub(super) fn name(&self) -> String {
        let address = self.seen.address();
        let description = self.session.description();
        if description.is_empty() { address } else { format!("{address} ({description})") }
    }

    fn awaited(&self, route: &Route, now: Instant) -> Awaited {
        if self.confirmation.is_some() {
            Awaited::Server
        } else if !self.client.is_flushed() && (!route.is_switching() || self.must_read_before_move()) {
            Awaited::Client
        } else if matches!(self.upstream, Upstream::Open(..)) {
            self.session.awaited(now)
        } else {
            Awaited::Nothing
        }
    }

    fn is_stuck(&mut self, route: &Route, due: Awaited, now: Instant) -> bool {
        if !route.is_switching() || !matches!(due, Awaited::Client | Awaited::Server) {
            self.unchanged_since = None;
            return false;
        }
        now >= *self.unchanged_since.get_or_insert(now) + STUCK_AFTER
    }

    /// Replies that are in the proxy's memory don't delay a switchover. But the server may have more than fit there. And a
    /// connection that will be closed may be in the middle of a pipeline, which its library would repeat.
    fn must_read_before_move(&self) -> bool {
        if self.session.is_bound() && !self.session.awaits_reply() {
            return true;
        }
        self.is_client_slow && !self.session.can_move()
    }

    fn load(&self, awaited: Awaited, now: Instant) -> Load {
        if awaited == Awaited::Server && self.session.has_backlog() {
            Load::Backlog
        } else if awaited == Awaited::Client
            || self.session.is_in_reply()
            || self.session.is_transaction_awaited(now)
        {
            Load::Unfinished
        } else {
            Load::Light
        }
    }

    fn expected_obstacle(&self, awaited: Awaited) -> Option<Obstacle> {
        match awaited {
            // Without another obstacle it has sent WATCH, and will get a conflict.
            Awaited::Client => self.session.obstacle().or(Some(Obstacle::Transaction)),
            Awaited::Server => self.session.obstacle(),
            Awaited::Nothing | Awaited::Unblock | Awaited::Element => {
                self.session.certain_obstacle(&self.shared.common.borrow())
            }
        }
    }
}
