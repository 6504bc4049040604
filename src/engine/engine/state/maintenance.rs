//! A pause of automatic failovers, and the commands of clients that wait for the replies of other instances.

use std::collections::BTreeMap;
use std::time::Duration;

use super::links::LinkId;
use crate::protocol::resp::Reply;
use crate::types::ids::ClientId;
use crate::types::maintenance::{LONGEST_PAUSE, SavedPause};
use crate::types::time::Time;

/// The last pause or resume of a group that this daemon knows.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Pause {
    /// See [`SavedPause::serial`]. Always 0 on Kubernetes.
    pub(crate) serial: u64,
    pub(crate) until: Option<Time>,
}

impl Pause {
    /// `began_at` is the engine's time zero, in milliseconds since 1970.
    pub(crate) fn restored(saved: SavedPause, began_at: u64, now: Time) -> Self {
        // The clock may have been set back since the file was written.
        let until = Time::from_millis(saved.until.saturating_sub(began_at)).min(now + LONGEST_PAUSE);
        Self { serial: saved.serial, until: Some(until).filter(|until| *until > now) }
    }

    pub(crate) fn saved(self, began_at: u64) -> SavedPause {
        let until = self.until.filter(|_| self.serial > 0);
        SavedPause {
            serial: self.serial,
            until: until.map_or(0, |at| began_at.saturating_add(at.as_millis())),
        }
    }

    /// The time that is left. `None` if the group isn't paused.
    pub(crate) fn left(self, now: Time) -> Option<Duration> {
        self.until.filter(|until| *until > now).map(|until| until.since(now))
    }

    pub(crate) fn holds(self, now: Time) -> bool {
        self.left(now).is_some()
    }
}

/// What a round is for.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Purpose {
    /// Before a pause of this length, or a resume: which daemons are up and know pauses, and their serial numbers.
    Prepare(Option<Duration>),
    /// The other daemons take over the pause or resume with this serial number.
    Spread(u64),
    /// The other daemons execute SENTINEL SET.
    Set,
    /// Whether the primary accepts CLIENT PAUSE.
    CheckFailover,
    /// The node on this link stops replicating, because it leaves the group.
    Detach(LinkId),
    /// That node saves its new role.
    SaveDetached(LinkId),
}

/// One request to several instances, on behalf of a client.
#[derive(Debug)]
pub(crate) struct Round {
    pub(crate) client: ClientId,
    pub(crate) purpose: Purpose,
    /// Replies that have not arrived by this time count as missing.
    pub(crate) until: Time,
    /// By the instances' names.
    pub(crate) asked: BTreeMap<String, Asked>,
}

/// An instance in a round.
#[derive(Debug)]
pub(crate) struct Asked {
    /// `host:port`.
    pub(crate) address: String,
    /// False if there was no connection for the request.
    pub(crate) was_sent: bool,
    pub(crate) reply: Option<Reply>,
}

/// The rounds of a group that have not ended, by their numbers.
#[derive(Debug, Default)]
pub(crate) struct Rounds {
    pub(crate) last: u64,
    pub(crate) open: BTreeMap<u64, Round>,
}
