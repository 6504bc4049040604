//! Messages that wait instead of being lost, as on a TCP connection: across a cut, for a frozen process, and behind a
//! request that a daemon has not answered yet.

use std::collections::BTreeSet;

use super::world::{Conn, Event, Target, World};
use crate::types::input::Input;

/// One direction of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stream {
    Requests(Conn),
    Replies(Conn),
    ToPrimary(u64),
    ToReplica(u64),
}

impl World {
    /// Keeps the event if it must wait, and returns it otherwise.
    pub(super) fn delay(&mut self, event: Event) -> Option<Event> {
        let Some((stream, is_blocked)) = self.delayed.as_ref().and_then(|_| self.stream_of(&event)) else {
            return Some(event);
        };
        let delayed = self.delayed.as_mut()?;
        if is_blocked || delayed.iter().any(|(earlier, _)| *earlier == stream) {
            delayed.push((stream, event));
            return None;
        }
        Some(event)
    }

    /// Delivers the messages that no longer have to wait.
    pub(super) fn deliver_delayed(&mut self) {
        let all = self.delayed.as_mut().map(std::mem::take).unwrap_or_default();
        let (mut blocked, mut rest) = (BTreeSet::new(), Vec::new());
        for (stream, event) in all {
            if blocked.contains(&stream) || self.stream_of(&event).is_some_and(|(_, is_blocked)| is_blocked) {
                blocked.insert(stream);
                rest.push((stream, event));
            } else {
                self.handle_event(event);
            }
        }
        if let Some(delayed) = &mut self.delayed {
            *delayed = rest;
        }
    }

    /// The stream of a message, and whether that is blocked.
    fn stream_of(&self, event: &Event) -> Option<(Stream, bool)> {
        let is_cut = |conn: &Conn| {
            let there = self.targets.get(conn).map(|target| match target {
                Target::Node(life, _) => &self.pods[life.0].ip,
                Target::Daemon(life) => &self.daemons[life.0].ip,
            });
            there.is_some_and(|there| self.is_cut(&self.daemons[conn.daemon.0].ip, there))
        };
        let is_busy = |conn: &Conn| match self.targets.get(conn) {
            Some(Target::Node(life, _)) => self.pods[life.0].frozen,
            Some(Target::Daemon(life)) => self.daemons[life.0].is_busy_with(*conn, self.now),
            None => false,
        };
        let is_stalled = |to: usize, link: &u64| {
            let ends = self.link_ends.get(link);
            self.pods[to].frozen || ends.is_some_and(|(one, other)| self.is_cut(one, other))
        };
        Some(match event {
            Event::Dialled { conn, ip, .. } => {
                (Stream::Requests(*conn), self.is_cut(&self.daemons[conn.daemon.0].ip, ip))
            }
            Event::Request(conn, _) | Event::Closed(conn) => {
                (Stream::Requests(*conn), is_cut(conn) || is_busy(conn))
            }
            Event::Daemon(daemon, Input::Frame { conn, .. } | Input::Disconnected { conn, .. }) => {
                let conn = Conn { daemon: *daemon, id: *conn };
                (Stream::Replies(conn), is_cut(&conn))
            }
            Event::ToPrimary { to, link, .. } | Event::ReplicaGone { to, link } => {
                (Stream::ToPrimary(*link), is_stalled(to.0, link))
            }
            Event::ToReplica { to, link, .. } | Event::ReplUp { to, link } | Event::ReplGone { to, link } => {
                (Stream::ToReplica(*link), is_stalled(to.0, link))
            }
            Event::DaemonWakes(_)
            | Event::Daemon(..)
            | Event::NodeWakes(_)
            | Event::ReplDialled { .. }
            | Event::Deliver
            | Event::Call { .. } => return None,
        })
    }
}
