//! How a relay changes to the next primary.

use std::rc::Rc;
use std::task::Context;
use std::time::Duration;

use tokio::task::spawn_local;
use tokio::time::sleep;

use super::{End, Relay, Upstream};
use crate::metrics::{Closed, OBSTACLES};
use crate::session::Obstacle;
use crate::shared::{Primary, Route, Window};
use crate::standby::Standby;

/// After a switchover, idle clients are connected over this many milliseconds, so that busy ones come first.
const SPREAD: u64 = 2000;
const CLOSE_AFTER: Duration = Duration::from_millis(200);
const WORKERS_AFTER: Duration = Duration::from_millis(15);
/// About the time that connecting one worker takes here and at the server.
const WORKER_STEP: Duration = Duration::from_micros(250);
/// How long a client may leave the replies that were read ahead untouched.
const BACKLOG_LIMIT: Duration = Duration::from_secs(60);

impl Relay {
    /// Counts and logs why the connection ends.
    pub(super) fn unmoved(&self, obstacle: Obstacle) -> End {
        self.shared.metrics.count_unmoved(obstacle);
        let what =
            format!("Closed a client's connection in a switchover: {}", OBSTACLES[obstacle as usize].1);
        self.shared.warn_about(&self.name(), &what);
        Some(Closed::CannotMove)
    }

    /// Ends the connection of a client that has stopped reading, because the next switchover needs the memory.
    pub(super) fn limit_backlog(&mut self, cx: &mut Context<'_>) -> Result<(), End> {
        let backlog = self.client.backlog();
        self.reading.take_if(|(before, _)| *before != backlog);
        if backlog == 0 {
            return Ok(());
        }
        let (_, timer) = self.reading.get_or_insert_with(|| (backlog, Box::pin(sleep(BACKLOG_LIMIT))));
        if timer.as_mut().poll(cx).is_ready() { Err(self.unmoved(Obstacle::Pipeline)) } else { Ok(()) }
    }

    /// The second step of a hold: subscribes at the candidate, and finds the last message of the primary.
    pub(super) fn prepare(&mut self, route: &Route, scratch: &mut [u8], cx: &mut Context<'_>) -> bool {
        if self.standby.is_none() && route.candidate.is_none() || self.is_outdated(route) {
            return false;
        }
        let is_current =
            |standby: &Standby| route.candidate.as_ref().is_some_and(|it| Rc::ptr_eq(it, &standby.candidate));
        // The switchover is undone, so the messages of the primary go on.
        if self.standby.take_if(|standby| !is_current(standby)).is_some() {
            return true;
        }
        if let Some(standby) = &mut self.standby {
            return standby.advance(&self.shared, self.session.is_cut(), scratch, cx);
        }
        let candidate = route.candidate.as_ref().filter(|it| it.window.get() == Window::Open);
        let (Some(candidate), Upstream::Open(_, server)) = (candidate, &mut self.upstream) else {
            return false;
        };
        let Some(session) = self.session.cut(&mut server.output) else { return false };
        self.standby = Some(Box::new(Standby::new(&self.shared, candidate, session)));
        true
    }

    /// Leaves a server that has handed its role over.
    pub(super) fn leave(&mut self) -> Result<bool, End> {
        if let Some(standby) = self.standby.take_if(|standby| standby.is_exact() && self.session.is_cut()) {
            self.replace_upstream(Upstream::Standby(standby));
            return Ok(true);
        }
        let Some(obstacle) = self.session.obstacle() else {
            self.has_left = !self.session.is_unused();
            let turn = Duration::from_millis(self.id % SPREAD);
            self.replace_upstream(Upstream::Missing(Some(Box::pin(sleep(turn)))));
            return Ok(true);
        };
        let is_due = matches!(self.upstream, Upstream::Open(..))
            && (self.session.awaits_reply() || self.session.is_in_reply());
        if is_due || self.confirmation.is_some() { Ok(false) } else { Err(self.unmoved(obstacle)) }
    }

    /// Closing hundreds of connections takes longer than the rest of a switchover, so that comes afterwards.
    fn replace_upstream(&mut self, next: Upstream) {
        self.session.list_unknown_scripts(&mut self.shared.common.borrow_mut());
        let (clients, most) =
            (self.shared.metrics.clients.get().unsigned_abs(), self.shared.max_clients.get());
        if let Upstream::Open(_, old) = std::mem::replace(&mut self.upstream, next)
            && 3 * clients <= 2 * most
        {
            let turn = CLOSE_AFTER + Duration::from_millis(self.id % SPREAD);
            spawn_local(async move {
                sleep(turn).await;
                drop(old);
            });
        }
    }

    /// How long a client waits before it is connected. Workers come after the clients that await a reply.
    pub(super) fn delay(&self, primary: &Primary) -> Duration {
        if self.session.has_to_send() {
            WORKERS_AFTER + WORKER_STEP * primary.workers.replace(primary.workers.get() + 1)
        } else {
            Duration::ZERO
        }
    }

    /// Ends a move, unless the new primary lacks the client's scripts, or another connection relies on this one's id.
    pub(super) fn arrive(&mut self, primary: &Primary) -> Result<(), End> {
        if !self.session.finds_its_scripts(primary.scripts, &self.shared.common.borrow()) {
            return Err(self.unmoved(Obstacle::Scripts));
        }
        if self.session.is_redirect_target(&self.shared.common.borrow()) {
            return Err(self.unmoved(Obstacle::Tracking));
        }
        self.shared.metrics.moved.inc_by(std::mem::take(&mut self.has_left).into());
        Ok(())
    }

    pub(super) fn take_standby(&mut self, route: &Route) -> Result<bool, End> {
        let Some(primary) = route.open() else { return Ok(false) };
        let Upstream::Standby(standby) = std::mem::replace(&mut self.upstream, Upstream::Missing(None))
        else {
            return Ok(true);
        };
        let Some((session, server, early)) = standby.finish(primary) else {
            return Err(self.unmoved(Obstacle::Subscriptions));
        };
        (self.session, self.has_left) = (session, true);
        self.arrive(primary)?;
        self.client.output.extend_from_slice(&early);
        self.open(Rc::clone(primary), server);
        Ok(true)
    }
}
