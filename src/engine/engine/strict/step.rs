//! What the work under a claim gets from its coordination, and what it asks for.

use std::time::Duration;

use super::choose::Choice;
use super::node::Node;
use super::refusal::Refusal;
use crate::engine::fence::messages::Command;
use crate::types::strict::Record;

/// What is known at this moment.
#[derive(Clone, Debug)]
pub(crate) struct View<'a> {
    /// The record as the claim has read or written it.
    pub(crate) record: Option<&'a Record>,
    /// The nodes that the daemon lists.
    pub(crate) nodes: &'a [Node],
    /// The name and the epoch of the group's primary, for the first record.
    pub(crate) primary: (&'a str, u64),
    /// The epoch of a primary that is promoted now.
    pub(crate) next_epoch: u64,
    /// The setting, if the daemons agree on one.
    pub(crate) wanted: Option<u32>,
    /// The number of daemons, if it is certain.
    pub(crate) daemons: Option<usize>,
    /// Enough daemons consider the recorded primary down.
    pub(crate) is_down: bool,
    /// The process of the recorded primary is known to have ended. A refused connection doesn't show this: a firewall
    /// can cause it.
    pub(crate) has_ended: bool,
    /// Automatic failovers are paused.
    pub(crate) is_paused: bool,
    /// The primary's `min-replicas-max-lag`.
    pub(crate) max_lag: Duration,
    /// The old primary may go on accepting writes that no replica confirms.
    pub(crate) skips_wait: bool,
    pub(crate) parallel_syncs: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Wait,
    /// Send commands to these nodes, each over its fenced connection.
    Send(Vec<(String, Command)>),
    /// Write the record unchanged, to find out whether this claim is still the newest.
    Confirm,
    /// Write this record. `None` turns strict mode off.
    Commit(Option<Record>),
    /// Release the claim.
    End,
}

/// Why the old primary accepts no more writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Stop {
    Ended,
    Parked,
    /// It has had too few replicas for longer than `min-replicas-max-lag`.
    Starved,
    /// It may still accept writes, but has too few replicas to confirm one.
    Unconfirmed,
}

/// Progress, for events and the log.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Note {
    /// The primary is to be replaced.
    Replaces,
    /// This many nodes have stopped replicating.
    Parked(usize),
    /// The old primary may accept writes for this time.
    Waits(Duration),
    Chosen(Choice),
    Refused(Refusal),
    /// A planned switchover was given up.
    Undone,
}
