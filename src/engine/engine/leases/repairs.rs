//! What a member remembers about its repairs of roles and of Services.

use std::collections::VecDeque;
use std::time::Duration;

use crate::types::time::Time;

/// Why a group needs a claim although its primary works.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Repair {
    /// Holds what is wrong with the data nodes.
    Nodes(String),
    /// Only the record of linked Pods is outdated.
    Links,
}

/// Data nodes whose role differs from the group's Lease.
#[derive(Debug, Default)]
pub(crate) struct WrongRoles {
    /// In a strict group, and for the record of links: the reason for the last repair.
    pub(crate) reason: Option<Repair>,
    /// Since when roles are wrong.
    pub(crate) since: Option<Time>,
    /// The wrong roles were reported to the state machine.
    pub(crate) reported: bool,
    /// When the next repair is requested.
    pub(crate) due_at: Option<Time>,
    /// Repairs in a row, and the earliest time for the next one.
    pub(crate) repairs: u32,
    pub(crate) pause_until: Option<Time>,
}

impl WrongRoles {
    pub(crate) const fn next_deadline(&self) -> Option<Time> {
        self.due_at
    }
}

/// This many changes within [`EDIT_WINDOW`] are reverted at once. The next ones wait for [`EDIT_PAUSE`] each.
const IMMEDIATE_EDITS: usize = 3;

const EDIT_WINDOW: Duration = Duration::from_secs(600);

const EDIT_PAUSE: Duration = Duration::from_secs(60);

/// Changes that others made to the group's Service.
#[derive(Debug, Default)]
pub(crate) struct Edits {
    pub(crate) at: VecDeque<Time>,
    /// When the next one is reverted.
    pub(crate) due_at: Option<Time>,
    /// The epoch of the commit that the Service followed last.
    pub(crate) right_for: Option<u64>,
    /// The Service has an epoch later than any known commit. When to warn of it, and whether that was done.
    pub(crate) ahead_at: Option<Time>,
    pub(crate) ahead_reported: bool,
}

impl Edits {
    pub(crate) fn next_deadline(&self) -> Option<Time> {
        self.due_at.into_iter().chain(self.ahead_at).min()
    }

    /// The earliest time to revert the next change.
    pub(crate) fn turn(&mut self, now: Time) -> Time {
        while self.at.front().is_some_and(|at| now >= *at + EDIT_WINDOW) {
            self.at.pop_front();
        }
        match self.at.back() {
            Some(last) if self.at.len() >= IMMEDIATE_EDITS => (*last + EDIT_PAUSE).max(now),
            Some(_) | None => now,
        }
    }
}
