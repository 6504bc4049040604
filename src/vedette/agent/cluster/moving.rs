//! Finds out whether slots move to or from a primary, which then must not fail over.
//!
//! A replica of Redis doesn't learn which slots are open. As the new primary it would take the keys that have moved
//! for missing, and what clients then write would replace them when the move is completed.

use std::time::Duration;

use tokio::time::Instant;

use super::{text, view};
use crate::link::client::{Client, Error};
use crate::link::cluster::{BUDGET, is_migrating};
use crate::protocol::cluster::Slots;
use crate::protocol::info::fields;

/// Time for a move to show that the operator has begun just before it saw that the Pod leaves.
const NOTICE: Duration = Duration::from_secs(1);
/// Time that is left for the failover if a move doesn't end.
const RESERVE: Duration = Duration::from_secs(60);

pub(super) enum Verdict {
    AtRest,
    /// Holds the line for the log.
    Wait(String),
    /// A move hasn't ended in time. Holds the reason.
    Overdue(String),
}

/// What changes when a slot moves. A slot may be opened and closed between two looks.
#[derive(PartialEq, Eq)]
struct Traces {
    slots: Slots,
    /// The statistics of CLUSTER SETSLOT. `None` if the server has never got that command.
    requests: Option<String>,
}

pub(super) struct Moves {
    deadline: Instant,
    traces: Option<Traces>,
    quiet_since: Instant,
    /// The server has taken part in a move at some time, so a command may still run that opens further slots.
    has_moved: bool,
}

impl Moves {
    /// The node must have handed over at `end`.
    pub(super) fn new(end: Instant) -> Self {
        let now = Instant::now();
        let deadline = end - RESERVE.min(end.saturating_duration_since(now) / 2);
        Self { deadline, traces: None, quiet_since: now, has_moved: false }
    }

    pub(super) async fn check(&mut self, client: &mut Client) -> Verdict {
        let asked_at = Instant::now();
        let sign =
            self.look(client).await.unwrap_or_else(|error| Some(format!("its state is unknown: {error}")));
        if sign.is_some() {
            (self.quiet_since, self.has_moved) = (Instant::now(), true);
        }
        let needed = if self.has_moved { BUDGET + NOTICE } else { NOTICE };
        let is_late = Instant::now() >= self.deadline;
        match sign {
            Some(sign) if is_late => Verdict::Overdue(sign),
            None if is_late || asked_at >= self.quiet_since + needed => Verdict::AtRest,
            None if !self.has_moved => Verdict::Wait("checking that no slots move".to_owned()),
            Some(_) | None => {
                Verdict::Wait("waiting until no slots move to or from this data node".to_owned())
            }
        }
    }

    /// The sign of a move, if there is one.
    async fn look(&mut self, client: &mut Client) -> Result<Option<String>, Error> {
        let state = text(client, &["CLUSTER", "INFO"]).await?;
        let (own, _) = view(client).await?;
        // Last, so that it shows a slot that was opened meanwhile.
        let info = text(client, &["INFO", "all"]).await?;
        let requests = fields(info.as_bytes()).find(|(name, _)| *name == "cmdstat_cluster|setslot");
        let traces = Traces { slots: own.slots, requests: requests.map(|(_, value)| value.to_owned()) };
        self.has_moved |= traces.requests.is_some();
        let has_changed = self.traces.as_ref().is_some_and(|old| *old != traces);
        if self.traces.replace(traces).is_none() {
            self.quiet_since = Instant::now();
        }
        Ok(if let Some(slot) = own.migrating.keys().chain(own.importing.keys()).next() {
            Some(format!("slot {slot} is open"))
        } else if is_migrating(&info, &state) == Some(true) {
            Some("a migration of slots runs".to_owned())
        } else {
            has_changed.then(|| "slots move".to_owned())
        })
    }
}
