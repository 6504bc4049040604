//! Daemons that hellos named and that have not confirmed their ids yet.
//!
//! Any client that may publish can invent daemons. Such a daemon would never vote. If it counted, the others
//! could miss their majority.

use std::collections::BTreeMap;
use std::time::Duration;

use super::addresses::Address;
use crate::types::ids::{ConnId, GroupId};
use crate::types::time::Time;

/// Most introductions at a time. Each may have a connection.
const MAX_INTRODUCTIONS: usize = 32;
/// Most bytes of hellos that are kept for one daemon: enough for a thousand groups. A hello that is dropped
/// comes again after two seconds.
const MAX_TEXT: usize = 1 << 18;

/// A daemon that a hello named.
#[derive(Debug)]
pub(crate) struct Introduction {
    pub(crate) run_id: String,
    pub(crate) address: Address,
    /// The connection on which it is asked for its id.
    pub(crate) conn: Option<ConnId>,
    pub(crate) tried_at: Time,
    /// When it was first named.
    pub(crate) since: Time,
    /// Replies to skip before the one with the id.
    pub(crate) skip: usize,
    /// This daemon has sent its password there.
    pub(crate) authenticated: bool,
    /// It replied with its id.
    pub(crate) answered: bool,
    /// It is being asked for the nodes of this group. Holds the number of open replies.
    pub(crate) asked_nodes: Option<(GroupId, u8)>,
    /// It monitored none of them when it was last asked.
    pub(crate) is_foreign: bool,
    /// Its hellos, by group. They are processed when it has confirmed its id.
    pub(crate) hellos: BTreeMap<GroupId, String>,
}

impl Introduction {
    pub(crate) fn new(run_id: &str, address: &Address, now: Time) -> Self {
        Self {
            run_id: run_id.to_owned(),
            address: address.clone(),
            conn: None,
            tried_at: now,
            since: now,
            skip: 0,
            authenticated: false,
            answered: false,
            asked_nodes: None,
            is_foreign: false,
            hellos: BTreeMap::new(),
        }
    }

    /// Keeps its hello about a group.
    pub(crate) fn keep(&mut self, group: GroupId, text: &str) {
        let kept: usize = self.hellos.values().map(String::len).sum();
        if kept + text.len() <= MAX_TEXT {
            self.hellos.insert(group, text.to_owned());
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Introductions(Vec<Introduction>);

impl Introductions {
    /// Whether a recent hello named that id.
    pub(crate) fn names(&self, run_id: &str) -> bool {
        self.0.iter().any(|known| known.run_id == run_id)
    }

    pub(crate) fn find(&mut self, run_id: &str, at: &Address) -> Option<&mut Introduction> {
        self.0.iter_mut().find(|known| known.run_id == run_id && known.address.same(at))
    }

    /// The addresses of the daemons that were named for a group, and have not confirmed their ids there for this
    /// time.
    pub(crate) fn unanswered(
        &self,
        group: GroupId,
        period: Duration,
        now: Time,
    ) -> impl Iterator<Item = &Address> {
        let is_silent = move |known: &&Introduction| {
            !known.answered
                && !known.is_foreign
                && known.hellos.contains_key(&group)
                && now.since(known.since) > period
        };
        self.0.iter().filter(is_silent).map(|known| &known.address)
    }

    pub(crate) fn by_conn(&mut self, conn: ConnId) -> Option<&mut Introduction> {
        self.0.iter_mut().find(|known| known.conn == Some(conn))
    }

    /// Adds a daemon. If the list is full, the daemon that was tried longest ago is removed. Returns its
    /// connection, which must be closed.
    pub(crate) fn add(&mut self, new: Introduction) -> Option<ConnId> {
        let oldest = (self.0.len() >= MAX_INTRODUCTIONS)
            .then(|| self.0.iter().enumerate().min_by_key(|(_, known)| known.tried_at))
            .flatten()
            .map(|(index, _)| index);
        let conn = oldest.and_then(|index| self.0.remove(index).conn);
        self.0.push(new);
        conn
    }

    /// Removes the daemons that waited for the address of that host name. Returns their hellos.
    pub(crate) fn resolved(&mut self, host: &str) -> Vec<String> {
        let ready = self.0.extract_if(.., |known| known.address.ip.is_none() && known.address.host == host);
        ready.flat_map(|known| known.hellos.into_values()).collect()
    }

    /// That daemon confirmed its id at that address. Removes all others that were named there, and returns
    /// their connections, which must be closed.
    pub(crate) fn remove_others_at(&mut self, run_id: &str, at: &Address) -> Vec<ConnId> {
        self.remove(|known| known.run_id != run_id && known.address.same(at))
    }

    /// Removes the daemons whose last attempt is older than `period`. Returns their connections, which must
    /// be closed.
    pub(crate) fn expire(&mut self, period: Duration, now: Time) -> Vec<ConnId> {
        self.remove(|known| now.since(known.tried_at) > period)
    }

    fn remove(&mut self, is_over: impl Fn(&Introduction) -> bool) -> Vec<ConnId> {
        self.0.extract_if(.., |known| is_over(known)).filter_map(|known| known.conn).collect()
    }
}
