//! Limits connections to addresses that have never answered. A data node can list any number of replicas, and
//! a hello message can name any daemon. Only some of these addresses are tried at the same time, so that
//! enough file descriptors are left for files, clients and working connections.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::time::Instant;

use super::Links;
use crate::types::ids::ConnId;
use crate::types::input::Input;

/// How long a connection may wait for its first reply while others are queued.
const FIRST_REPLY_TIMEOUT: Duration = Duration::from_secs(5);
/// How often the timeout is checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// Addresses that are remembered. At this number all are forgotten and count as new.
const MAX_ADDRESSES: usize = 16 * 1024;
/// Shortest time between two warnings about queued connections.
const WARNING_PERIOD: Duration = Duration::from_secs(600);

/// Connections that have not received a reply yet, and queued ones.
#[derive(Debug, Default)]
pub(super) struct UnansweredLinks {
    /// For each address that was tried, whether it has ever answered.
    answers: BTreeMap<SocketAddr, bool>,
    /// Connections that are open or being opened, and have received nothing yet. Holds the time when they
    /// were started.
    open: BTreeMap<ConnId, (SocketAddr, Instant)>,
    /// Queued connections, the oldest first. Addresses that were never tried come before those that didn't
    /// answer.
    untried: BTreeMap<ConnId, SocketAddr>,
    silent: BTreeMap<ConnId, SocketAddr>,
    /// Whether the task that closes timed-out connections is running.
    watched: bool,
    warned_at: Option<Instant>,
}

impl UnansweredLinks {
    /// Returns whether a connection may be opened now. Otherwise it is queued.
    fn admit(&mut self, conn: ConnId, addr: SocketAddr, has_room: bool, now: Instant) -> bool {
        let answers = self.answers.get(&addr).copied();
        if answers == Some(true) {
            return true;
        }
        if has_room && self.waiting() == 0 {
            self.open.insert(conn, (addr, now));
            return true;
        }
        let queue = if answers.is_none() { &mut self.untried } else { &mut self.silent };
        queue.insert(conn, addr);
        false
    }

    pub(super) fn waiting(&self) -> usize {
        self.untried.len() + self.silent.len()
    }

    /// Takes the next connection from the queue.
    fn next(&mut self, now: Instant) -> Option<(ConnId, SocketAddr)> {
        let (conn, addr) = self.untried.pop_first().or_else(|| self.silent.pop_first())?;
        self.open.insert(conn, (addr, now));
        Some((conn, addr))
    }

    /// A connection has received its first bytes, or has ended without any.
    fn free_slot(&mut self, conn: ConnId, answered: bool) {
        self.untried.remove(&conn);
        self.silent.remove(&conn);
        if let Some((addr, _)) = self.open.remove(&conn) {
            self.remember(addr, answered);
        }
    }

    /// Notes whether an address answers. One that has answered once counts as answering from then on.
    pub(super) fn remember(&mut self, addr: SocketAddr, answers: bool) {
        if self.answers.len() >= MAX_ADDRESSES {
            self.answers.clear();
        }
        *self.answers.entry(addr).or_default() |= answers;
    }

    /// Connections whose timeout is over, at most as many as are queued.
    fn overdue(&self, now: Instant) -> Vec<ConnId> {
        let late =
            self.open.iter().filter(|(_, (_, since))| now.duration_since(*since) >= FIRST_REPLY_TIMEOUT);
        late.map(|(conn, _)| *conn).take(self.waiting()).collect()
    }
}

impl Links {
    /// Opens a connection, or queues it.
    pub(super) fn connect_or_queue(&self, conn: ConnId, addr: SocketAddr) {
        let has_room = self.has_room();
        let mut unanswered = self.shared.unanswered.borrow_mut();
        if unanswered.admit(conn, addr, has_room, Instant::now()) {
            drop(unanswered);
            self.open_or_queue(conn, addr);
            return;
        }
        if !std::mem::replace(&mut unanswered.watched, true) {
            tokio::task::spawn_local(self.clone().watch_unanswered());
        }
        drop(unanswered);
        (self.shared.deliver)(Input::Waiting { conn });
    }

    /// Whether another address that has never answered may be tried.
    fn has_room(&self) -> bool {
        self.shared.unanswered.borrow().open.len() < self.shared.config.borrow().unanswered
    }

    /// A connection has received its first bytes, or has ended: opens the next ones from the queue.
    pub(super) fn free_slot(&self, conn: ConnId, answered: bool) {
        self.shared.unanswered.borrow_mut().free_slot(conn, answered);
        while self.has_room() {
            let next = self.shared.unanswered.borrow_mut().next(Instant::now());
            let Some((conn, addr)) = next else { return };
            self.queue(conn, addr);
        }
    }

    /// Closes connections without a reply, as long as others are queued.
    async fn watch_unanswered(self) {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let now = Instant::now();
            let overdue = self.shared.unanswered.borrow().overdue(now);
            if !overdue.is_empty() {
                self.log_waiting(now);
            }
            for conn in overdue {
                if self.close(conn) {
                    let error = "no reply, and other addresses wait to be tried".to_owned();
                    (self.shared.deliver)(Input::Disconnected { conn, error, refused: false });
                }
            }
            let mut unanswered = self.shared.unanswered.borrow_mut();
            if unanswered.waiting() == 0 {
                unanswered.watched = false;
                return;
            }
        }
    }

    fn log_waiting(&self, now: Instant) {
        let mut unanswered = self.shared.unanswered.borrow_mut();
        if unanswered.warned_at.is_some_and(|at| now.duration_since(at) < WARNING_PERIOD) {
            return;
        }
        unanswered.warned_at = Some(now);
        let waiting = unanswered.waiting();
        let room = self.shared.config.borrow().unanswered;
        tracing::warn!(
            "{waiting} connections to replicas or Sentinels that have never answered are queued: at most {room} are tried at \
             a time. Remove instances that no longer exist with SENTINEL FORGET, or raise 'ulimit -n'."
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addr(port: u16) -> SocketAddr {
        ([10, 0, 0, 1], port).into()
    }

    #[tokio::test]
    async fn addresses_that_did_not_answer_are_queued_behind_new_ones() {
        let (mut unanswered, now) = (UnansweredLinks::default(), Instant::now());
        assert!(unanswered.admit(ConnId(1), addr(1), true, now));
        assert!(unanswered.admit(ConnId(2), addr(2), true, now));
        unanswered.free_slot(ConnId(1), false);
        unanswered.free_slot(ConnId(2), true);
        assert!(!unanswered.admit(ConnId(3), addr(1), false, now));
        assert!(!unanswered.admit(ConnId(4), addr(4), false, now));
        assert!(!unanswered.admit(ConnId(5), addr(5), true, now), "others are queued already");
        assert!(unanswered.admit(ConnId(6), addr(2), false, now), "it is known to answer");
        unanswered.free_slot(ConnId(5), false);
        assert_eq!(unanswered.next(now), Some((ConnId(4), addr(4))));
        assert_eq!(unanswered.next(now), Some((ConnId(3), addr(1))));
        assert_eq!(unanswered.next(now), None);
    }

    #[tokio::test]
    async fn no_more_connections_are_closed_than_are_queued() {
        let (mut unanswered, now) = (UnansweredLinks::default(), Instant::now());
        for number in 1..=3 {
            assert!(unanswered.admit(ConnId(number), addr(1), true, now));
        }
        assert!(unanswered.overdue(now + FIRST_REPLY_TIMEOUT).is_empty());
        unanswered.admit(ConnId(4), addr(4), false, now);
        assert!(unanswered.overdue(now).is_empty());
        assert_eq!(unanswered.overdue(now + FIRST_REPLY_TIMEOUT), [ConnId(1)]);
    }
}
