//! Calls of the API server that are not answered yet, and how many a group's claim may add.

use std::collections::BTreeMap;
use std::time::Duration;

use super::failover::Admission;
use crate::types::action::{Action, Actions};
use crate::types::ids::{CallNo, ClientId, GroupId};
use crate::types::objects::{Call, Event};

/// Timeout of a call, unless less time is left.
pub(crate) const LIMIT: Duration = Duration::from_secs(1);

/// Most Events in transit at the same time. Further ones are dropped, so that claims come first in a mass
/// failover.
const MOST_EVENTS: usize = 20;

/// With this many calls of claims in transit, only urgent claims begin ([`Admission::Urgent`]). A claim makes
/// about five calls, one after the other. At the rate limit for writes, the last of them is sent well before
/// the claim expires.
const ROUTINE_CALL_LIMIT: usize = 32;
/// With this many calls in transit, only claims that an administrator requested begin ([`Admission::Requested`]).
const URGENT_CALL_LIMIT: usize = 64;

/// What a claim asks of the API server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallKind {
    ReadLease,
    WriteLease,
    ReadService,
    PatchService,
}

/// What receives the answer to a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Recipient {
    /// This member's own Lease.
    Member,
    /// A group's claim, with its own number for the call.
    Claim(GroupId, CallNo, CallKind),
    /// A client that sent SENTINEL SET.
    Client(ClientId),
    /// The answer changes nothing.
    None,
}

#[derive(Debug, Default)]
pub(crate) struct Calls {
    last: u64,
    waiting: BTreeMap<CallNo, Recipient>,
    /// How many of them are calls of claims.
    claims: usize,
}

impl Calls {
    pub(crate) fn call(&mut self, recipient: Recipient, request: Call, limit: Duration, out: &mut Actions) {
        self.last += 1;
        let call = CallNo(self.last);
        self.claims += usize::from(matches!(recipient, Recipient::Claim(..)));
        self.waiting.insert(call, recipient);
        out.push(Action::Api { call, request, limit });
    }

    /// Takes the answer's call off the list. Returns what receives the answer.
    pub(crate) fn answered(&mut self, call: CallNo) -> Option<Recipient> {
        let recipient = self.waiting.remove(&call);
        self.claims -= usize::from(matches!(recipient, Some(Recipient::Claim(..))));
        recipient
    }

    /// How many more calls fit below the limit for claims of this priority.
    pub(crate) const fn places(&self, needed: Admission) -> usize {
        let most = match needed {
            Admission::Any => ROUTINE_CALL_LIMIT,
            Admission::Requested | Admission::Urgent => URGENT_CALL_LIMIT,
        };
        most.saturating_sub(self.claims)
    }

    /// Which claims may begin now.
    pub(crate) fn admission(&self) -> Admission {
        let has_places = |admission: &Admission| self.places(*admission) > 0;
        [Admission::Any, Admission::Urgent].into_iter().find(has_places).unwrap_or(Admission::Requested)
    }

    /// Writes an Event, unless too many are in transit.
    pub(crate) fn write_event(&mut self, event: Event, out: &mut Actions) {
        let waiting = self.waiting.values().filter(|recipient| **recipient == Recipient::None).count();
        if waiting < MOST_EVENTS {
            self.call(Recipient::None, Call::Event(event), LIMIT, out);
        }
    }
}
