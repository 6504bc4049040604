//! What one INFO says about a node's place in the stream.

use tokio::time::Instant;

use crate::node::Node;
use crate::stream::is_id;
use crate::stream::lineage::{Parent, Shared};

/// One INFO has the time and the offset of the same moment.
pub(super) const INFO: [&str; 4] = ["INFO", "server", "replication", "persistence"];
pub(super) const TOO_OLD: &str = "is older than Redis 7.0, which a continuous backup needs";

#[derive(Clone, Debug)]
pub(super) struct Sight {
    /// When the reply arrived.
    pub(super) at: Instant,
    /// By the node's clock, rounded up: the offset has no later write.
    pub(super) time_ms: u64,
    pub(super) id: String,
    pub(super) offset: u64,
    pub(super) parent: Option<Parent>,
    /// The lowest offset from which it can continue. `None` without a backlog.
    pub(super) backlog: Option<u64>,
    pub(super) is_primary: bool,
    /// It is a primary, or has a link to one.
    pub(super) is_current: bool,
    pub(super) bar: Option<Bar>,
}

/// Why a node must not be followed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Bar {
    /// The follower would count for `min-replicas-to-write`.
    Counts,
    /// The follower would delay its end.
    ShutsDown,
    IsPrimary,
    Loads,
    HasNoLink,
}

impl Bar {
    pub(super) const fn text(self) -> &'static str {
        match self {
            Self::Counts => {
                "is a primary with min-replicas-to-write, and would count the follower as a replica"
            }
            Self::ShutsDown => "is shutting down",
            Self::IsPrimary => "is the primary, and --only-replicas is given",
            Self::Loads => "is loading its data",
            Self::HasNoLink => "has no link to its primary",
        }
    }
}

impl Sight {
    /// The error says why the node is of no use.
    pub(super) fn new(node: &Node, only_replicas: bool, at: Instant) -> Result<Self, &'static str> {
        node.wrong_kind().map_or(Ok(()), Err)?;
        if node.server().is_before_7() {
            return Err(TOO_OLD);
        }
        let (info, details) = (node.parsed(), node.details());
        let id =
            Some(info.replication_id).filter(|id| is_id(id)).ok_or("has no replication id in its INFO")?;
        let time_ms = details.clock_micros.map(|micros| micros.div_ceil(1000)).filter(|time| *time > 0);
        let parent = Some(info.previous_id).filter(|parent| is_id(parent) && *parent != id).zip(info.fork);
        let (is_primary, is_loading) = (node.is_primary(), info.loading || info.async_loading);
        let is_linked = is_primary || info.link_up;
        let bars = [
            (is_primary && info.good_replicas.is_some(), Bar::Counts),
            (details.is_shutting_down, Bar::ShutsDown),
            (is_primary && only_replicas, Bar::IsPrimary),
            (is_loading, Bar::Loads),
            (!is_linked, Bar::HasNoLink),
        ];
        let first_byte = details.backlog_first_byte.filter(|_| info.has_backlog == Some(true));
        Ok(Self {
            at,
            time_ms: time_ms.ok_or("has no server_time_usec in its INFO")?,
            id: id.to_owned(),
            offset: details.offset.ok_or("has no master_repl_offset in its INFO")?,
            parent: parent.map(|(id, fork)| Parent { id: id.to_owned(), fork }),
            backlog: first_byte.map(|first| first.saturating_sub(1)),
            is_primary,
            is_current: is_linked && !is_loading,
            bar: bars.into_iter().find_map(|(applies, bar)| applies.then_some(bar)),
        })
    }

    /// Whether it can send the bytes after this offset of its timeline.
    pub(super) fn holds(&self, offset: u64) -> bool {
        self.backlog.is_some_and(|first| (first..=self.offset).contains(&offset))
    }

    /// Where it continues a timeline that is known up to `end`, now or when it has caught up.
    pub(super) fn continues(&self, shared: &Shared<'_>, end: u64) -> Option<u64> {
        let from = end.min(*shared.get(&*self.id)?);
        (self.backlog? <= from && (!self.is_primary || from <= self.offset)).then_some(from)
    }
}
