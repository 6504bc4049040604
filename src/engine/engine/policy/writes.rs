//! When a server "lacks writes". Several rules use this term.
//!
//! Replication is asynchronous, so nothing can prove that a replica has every write. It lacks writes only if there is
//! evidence for that. Ordinary replication lag is no evidence, and neither is an offset gap that pings and hellos explain.

use std::cmp::Reverse;
use std::time::Duration;

use super::baseline;
use super::decision::Lack;
use super::facts::{Data, Link, NodeFacts, Situation};
use crate::protocol::copy::{DataCopy, Excess};

/// Events that are closer than this count as simultaneous, because INFO reports whole seconds.
const SAME_MOMENT: Duration = Duration::from_secs(2);
/// A round of hellos and a ping have fewer bytes than this.
const SMALL_GAP: u64 = 1024;
/// A replica is compared with this many others, those with the highest offsets. It bounds the work for a huge group.
const MOST_RIVALS: usize = 16;

/// Compares the replicas with each other, and with the primary's last report.
pub(super) struct Comparison<'s> {
    situation: &'s Situation,
    primary: Option<Data>,
    rivals: Vec<&'s NodeFacts>,
}

impl<'s> Comparison<'s> {
    pub(super) fn new(situation: &'s Situation, primary: Option<Data>) -> Self {
        let mut rivals: Vec<&NodeFacts> = situation.answering().collect();
        rivals.sort_by_key(|node| (Reverse(node.report.offset), &node.name));
        rivals.truncate(MOST_RIVALS);
        Self { situation, primary, rivals }
    }

    /// `None` for a replica that has kept running, and isn't known to lack anything.
    pub(super) fn lack(&self, node: &NodeFacts) -> Option<Lack> {
        if self.is_emptied(node) {
            return Some(Lack::Everything);
        }
        // A restarted server that can't be compared ranks behind the connected ones, but isn't known to lack anything.
        let is_behind_replica = self
            .ahead_of(node)
            .any(|other| !node.has_restarted() || self.has_more(other, node) == Some(true));
        if node.report.is_in_full_sync || self.is_behind_primary(node) || is_behind_replica {
            return Some(Lack::Writes);
        }
        is_doubtful(self.situation, node).then_some(Lack::Unknown)
    }

    /// Whether it is empty, although the group had data or may have had some.
    fn is_emptied(&self, node: &NodeFacts) -> bool {
        let Some(own) = node.report.data else { return false };
        if !node.has_nothing() || node.report.link == Link::Flowing {
            return false;
        }
        let has_primary_had_more = match self.primary {
            Some(primary) => primary.copy.beyond(&own.copy) != Excess::Nothing,
            None => node.has_restarted() || node.report.is_in_full_sync,
        };
        has_primary_had_more || self.servers_ahead_of(node) > 0
    }

    /// Whether the primary had a write that it lacks. The offsets show that. Where they can't, as for an AOF, this daemon
    /// may have seen the primary accept writes in the replica's absence, or the Lease may have recorded it.
    pub(super) fn is_behind_primary(&self, node: &NodeFacts) -> bool {
        if node.report.link == Link::Flowing {
            return false;
        }
        if let (Some(primary), Some(own)) = (self.primary, node.report.data) {
            if primary.copy.is_empty() && own.copy.is_empty() {
                return false;
            }
            let follows_other_stream = !node.has_restarted() && !own.copy.descends_from(&primary.copy);
            let has_gap = has_writes_beyond(primary, own.copy, primary.copy) == Some(true);
            if follows_other_stream
                || has_gap && !(node.has_restarted() && may_lack_only_hellos(own, primary))
            {
                return true;
            }
        }
        // The history and the list can be older than a link that has lasted until the end.
        let was_absent = node.history.missed_writes_at.is_some() || node.is_listed == Some(false);
        was_absent && !stayed_connected(self.situation, node)
    }

    /// How many other replicas have writes that this one lacks, or probably do.
    pub(super) fn servers_ahead_of(&self, node: &NodeFacts) -> usize {
        self.ahead_of(node).count()
    }

    fn ahead_of(&self, node: &NodeFacts) -> impl Iterator<Item = &NodeFacts> {
        let others = self.rivals.iter().copied().filter(|other| other.name != node.name);
        others.filter(|other| node.report.link != Link::Flowing && self.is_ahead(other, node))
    }

    fn has_more(&self, other: &NodeFacts, node: &NodeFacts) -> Option<bool> {
        has_writes_beyond(other.report.data?, node.report.data?.copy, self.primary.unwrap_or_default().copy)
    }

    fn is_ahead(&self, other: &NodeFacts, node: &NodeFacts) -> bool {
        match self.has_more(other, node) {
            Some(true) => !self.is_ordinary_lag(node, other),
            // Only a flowing link can have brought more since the report.
            Some(false) => other.report.link == Link::Flowing && self.has_left_earlier(node, other),
            None => !other.has_nothing() && self.has_left_earlier(node, other),
        }
    }

    /// Both kept running and lost the primary together, and the slower one is at most two seconds of the stream behind and
    /// has all that the primary last reported. Once strict mode is configured, every byte counts.
    fn is_ordinary_lag(&self, node: &NodeFacts, other: &NodeFacts) -> bool {
        let gap = other.report.offset.saturating_sub(node.report.offset);
        let rate = self.situation.primary.bytes_per_second.unwrap_or(u64::MAX);
        gap <= rate.saturating_mul(SAME_MOMENT.as_secs()).max(SMALL_GAP)
            && !node.has_restarted()
            && !other.has_restarted()
            && !node.has_primary_role()
            && !self.has_left_earlier(node, other)
            && !self.is_behind_primary(node)
            && !self.situation.limits.wants_strict
    }

    /// Whether `node` lost its link clearly earlier than `other`. A restarted server is taken to have lost it earlier
    /// than one that stayed connected.
    fn has_left_earlier(&self, node: &NodeFacts, other: &NodeFacts) -> bool {
        let is_on_stream = match (self.primary, other.report.data) {
            (Some(primary), Some(theirs)) => theirs.copy.descends_from(&primary.copy),
            (None, _) | (_, None) => true,
        };
        if !is_on_stream && !other.has_restarted() {
            return false;
        }
        if let (Some(own), Some(theirs)) = (last_contact(node), last_contact(other)) {
            return own > theirs.saturating_add(SAME_MOMENT);
        }
        match (node.history.missed_writes_at, other.history.missed_writes_at) {
            (Some(own), Some(theirs)) => own + SAME_MOMENT < theirs,
            (None, Some(_)) => false,
            (_, None) => node.has_restarted() && stayed_connected(self.situation, other),
        }
    }
}

/// A file of an idle group is behind too. So a gap is no evidence if the number of keys is the same, and no write was
/// seen in it.
fn may_lack_only_hellos(file: Data, primary: Data) -> bool {
    let has_same_keys = file.traffic.keys.is_some() && file.traffic.keys == primary.traffic.keys;
    let is_after_last_write =
        primary.traffic.wrote_after.is_none_or(|place| file.copy.offset() > place.offset);
    file.copy.has_stream_of(&primary.copy) && has_same_keys && is_after_last_write
}

/// How long ago it last received something from its primary.
const fn last_contact(node: &NodeFacts) -> Option<Duration> {
    match node.report.link {
        Link::Never => None,
        Link::Flowing => Some(Duration::ZERO),
        Link::Up { silent_for } => Some(silent_for),
        Link::Down { since } => Some(since),
    }
}

/// Whether it has kept running, and its link lasted until the primary stopped.
pub(crate) fn stayed_connected(situation: &Situation, node: &NodeFacts) -> bool {
    let stopped_ago = match situation.primary.served_ago {
        Some(age) => age,
        None => situation.primary.down_for + situation.limits.down_after,
    };
    match node.report.link {
        Link::Never => false,
        Link::Flowing => true,
        Link::Up { .. } => node.history.missed_writes_at.is_none(),
        Link::Down { since } => since <= stopped_ago.saturating_add(SAME_MOMENT),
    }
}

/// Whether its data can be of any age: it has restarted, or it is past the link limit and no daemon knows when the
/// primary stopped.
pub(super) fn is_doubtful(situation: &Situation, node: &NodeFacts) -> bool {
    let is_past_limit = baseline::link_limit(situation, node, situation.primary.down_for).is_some();
    node.has_restarted() || is_past_limit && situation.primary.served_ago.is_none()
}

/// Whether `data` has a write that `other` lacks. Only the writes of the last primary count, whose copy is `line`.
/// `None` if the two can't be compared, such as an AOF without a mark and any other copy with keys.
pub(super) fn has_writes_beyond(data: Data, other: DataCopy, line: DataCopy) -> Option<bool> {
    match data.copy.beyond_on(&line, &other) {
        Excess::Nothing => Some(false),
        Excess::Certain(_) => Some(data.traffic.quiet_since.is_none_or(|place| !other.reaches(place))),
        Excess::Unknown => {
            // For example, an RDB file from before the last failover.
            let is_older =
                !other.is_related(&data.copy) && other.beyond_on(&line, &data.copy) == Excess::Nothing;
            (is_older && !data.copy.is_empty() || data.copy.has_later_mark(&other, &line)).then_some(true)
        }
    }
}

/// Whether an absent server is known to have no more than `other`. Its last report counts only if it has been cut off
/// from the primary's writes since.
pub(super) fn is_known_to_have_no_more(situation: &Situation, node: &NodeFacts, other: &NodeFacts) -> bool {
    let Some(missed_at) = node.history.missed_writes_at else { return false };
    let line = situation.primary.earlier_data().unwrap_or_default().copy;
    match node
        .report
        .data
        .zip(other.report.data)
        .and_then(|(own, theirs)| has_writes_beyond(own, theirs.copy, line))
    {
        Some(has_more) => !has_more,
        None => !other.has_nothing() && other.history.missed_writes_at.is_none_or(|at| missed_at <= at),
    }
}
