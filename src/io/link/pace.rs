//! Limits how many connections are opened at once. Opening one occupies the loop for about ten microseconds,
//! so connecting to a thousand groups at once would delay everything else.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::net::SocketAddr;

use super::Links;
use crate::types::ids::ConnId;
use crate::types::input::Input;

/// Connections that are opened before other tasks get their turn.
const AT_ONCE: usize = 16;

/// The queue of connections. Its length is bounded by the number of links that the engine has.
#[derive(Debug, Default)]
pub(super) struct Pace {
    waiting: RefCell<VecDeque<(ConnId, SocketAddr)>>,
    /// How many were opened in this turn.
    begun: Cell<usize>,
}

impl Links {
    /// Opens a connection at once if few were opened in this turn, else in one of the next turns.
    pub(super) fn open_or_queue(&self, conn: ConnId, addr: SocketAddr) {
        let pace = &self.shared.pace;
        if pace.begun.get() == 0 {
            tokio::task::spawn_local(self.clone().open_queued());
        }
        if pace.begun.get() < AT_ONCE && pace.waiting.borrow().is_empty() {
            pace.begun.set(pace.begun.get() + 1);
            self.begin(conn, addr);
        } else {
            pace.waiting.borrow_mut().push_back((conn, addr));
            (self.shared.deliver)(Input::Waiting { conn });
        }
    }

    /// Opens a connection in one of the next turns.
    pub(super) fn queue(&self, conn: ConnId, addr: SocketAddr) {
        let pace = &self.shared.pace;
        if pace.begun.get() == 0 {
            pace.begun.set(1);
            tokio::task::spawn_local(self.clone().open_queued());
        }
        pace.waiting.borrow_mut().push_back((conn, addr));
    }

    /// Opens the queued connections, a few in each turn. In between, all other tasks that are ready run.
    async fn open_queued(self) {
        let pace = &self.shared.pace;
        loop {
            tokio::task::yield_now().await;
            pace.begun.set(0);
            while pace.begun.get() < AT_ONCE {
                // The borrow must end before the connection is opened.
                let next = pace.waiting.borrow_mut().pop_front();
                let Some((conn, addr)) = next else { break };
                pace.begun.set(pace.begun.get() + 1);
                if self.begin(conn, addr) {
                    (self.shared.deliver)(Input::Begun { conn });
                }
            }
            if pace.begun.get() == 0 {
                return;
            }
        }
    }
}
