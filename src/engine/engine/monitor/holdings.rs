//! How much of the group's data a replica holds.
//!
//! Sentinel looks at the priority first, and so promotes a replica that has never received the data. The other nodes
//! then copy it.

use std::time::Duration;

use super::reboot;
use crate::engine::select::{EMPTY_REPLICA_WAIT, Holding};
use crate::engine::state::group::Group;
use crate::engine::state::instance::{DataNode, Instance};
use crate::protocol::copy::{DataCopy, Excess, Relation};
use crate::protocol::role::Role;
use crate::types::time::Time;

/// redis-sentinel can act this much later than this daemon. It sends PING only once a second, delays its elections, and a
/// connection to a vanished host fails slowly.
pub(crate) const SENTINELS_DELAY: Duration = Duration::from_secs(3);

/// What is known of the group's data, to compare replicas with.
#[derive(Debug)]
pub(crate) struct Known {
    /// The copy that a new primary should continue. `None` if this daemon has never seen the primary.
    pub(crate) line: Option<DataCopy>,
    /// The copies with keys: the primary's, and those of the replicas that are up.
    with_keys: Vec<DataCopy>,
    /// The copies of nodes that report themselves as primaries, and were not promoted from the primary's replicas, or long ago.
    /// These are former primaries with old data, and the replicas that are linked to them have no better.
    former: Vec<DataCopy>,
    /// The primary has restarted without data, and still has none.
    is_primary_emptied: bool,
    /// While the primary is down: its copy, and the copies that replicas have read from their files. A replica that is behind
    /// one of them was cut off.
    ahead: Vec<DataCopy>,
}

impl Known {
    /// `is_own` is false for nodes that belong to another group.
    pub(crate) fn of(group: &Group, is_own: impl Fn(&Instance) -> bool) -> Self {
        let line = reboot::line(group);
        let replicas = group.replicas.values().filter(|replica| !replica.is_down() && is_own(replica));
        let restarted = replicas.clone().filter_map(Instance::data).filter(|data| data.never_linked);
        let ahead = restarted.filter_map(|data| data.copy).chain(line).filter(|_| group.primary.is_down());
        let ahead = ahead.collect();
        let with_keys = replicas.filter_map(Instance::copy).chain(line).filter(|copy| !copy.is_empty());
        let was_promoted = |own: &DataCopy| line.map_or(own.has_origin(), |line| own.descends_from(&line));
        let strays =
            group.replicas.values().filter_map(Instance::data).filter(|data| data.role == Role::Primary);
        let is_apart = |data: &DataNode| data.promotion.is_some_and(|promotion| promotion.is_apart);
        let former = strays.filter_map(|data| data.copy.filter(|own| !was_promoted(own) || is_apart(data)));
        let is_primary_emptied = group.primary.data().is_some_and(|data| data.restarted)
            && line.is_some_and(|line| line.is_empty() && !line.has_origin());
        Self { line, with_keys: with_keys.collect(), former: former.collect(), is_primary_emptied, ahead }
    }

    /// Whether there may be something to lose. A primary that this daemon has never seen may have had data.
    pub(crate) const fn may_have_data(&self) -> bool {
        !self.with_keys.is_empty() || self.line.is_none()
    }

    pub(crate) fn holding(&self, replica: &Instance) -> Holding {
        let Some(data) = replica.data().filter(|data| data.history.is_some()) else { return Holding::All };
        let Some(own) = data.copy else { return Holding::Part };
        let (is_replica, line) = (data.role == Role::Replica, self.line.unwrap_or_default());
        let newest = self.line.or_else(|| self.with_keys.iter().copied().max_by_key(DataCopy::offset));
        // The report of a linked replica may be older than the first key.
        let is_linked = is_replica && data.link_up && newest.is_none_or(|newest| own.has_stream_of(&newest));
        let has_line = own.descends_from(&line) && line.beyond(&own) == Excess::Nothing;
        let is_emptied = own.has_nothing()
            && (self.is_primary_emptied || !is_linked && !has_line)
            && self
                .with_keys
                .iter()
                .any(|other| matches!(other.compare_on(&line, &own), Relation::Contains | Relation::Unknown));
        let is_former =
            self.former.iter().any(|former| own.has_stream_of(former)) && (!is_replica || data.link_up);
        let is_behind = || self.ahead.iter().filter_map(DataCopy::end).any(|end| own.ends_before(end));
        if is_emptied {
            Holding::Nothing
        } else if is_linked || !is_former && (has_line || !data.never_linked) && !is_behind() {
            Holding::All
        } else {
            Holding::Part
        }
    }

    /// Whether a replica has read its files, and the primary may have gone on without it.
    pub(crate) fn may_be_outdated(&self, replica: &Instance) -> bool {
        let Some(data) = replica.data().filter(|data| data.never_linked || data.role == Role::Primary) else {
            return false;
        };
        let is_behind = |line: DataCopy| data.copy.is_some_and(|own| line.beyond(&own).is_certain());
        data.was_outlived || self.line.is_none_or(is_behind)
    }
}

/// When the wait for a primary that is down ends.
pub(crate) fn end_of_wait(group: &Group) -> Option<Time> {
    let since = group.primary.down_since?;
    if let Some(wait) = group.options.empty_replica_wait {
        return Some(since + wait);
    }
    let has_read_files = |data: &DataNode| {
        (data.never_linked || data.role == Role::Primary) && data.copy.is_some_and(|copy| !copy.is_empty())
    };
    let has_files = group.copies.line.as_ref().is_some_and(|line| line.appends)
        || group.replicas.values().filter_map(Instance::data).any(has_read_files);
    sentinels_next_attempt(group)
        .filter(|_| has_files && group.duties.discover)
        .max(Some(since + EMPTY_REPLICA_WAIT))
}

/// When redis-sentinel would try again at the latest if it had found no replica. A primary that returns until then keeps its data.
pub(crate) fn sentinels_next_attempt(group: &Group) -> Option<Time> {
    Some(group.primary.down_since? + group.options.failover_timeout.saturating_mul(2) + SENTINELS_DELAY)
}

/// Whether the wait for a primary that is down is over, or an administrator has ended it by ACCEPT-LOSS.
pub(crate) fn is_wait_over(group: &Group, now: Time) -> bool {
    let is_accepted = group.order.accepts_loss && group.failover_ordered_at >= group.primary.down_since;
    end_of_wait(group).is_some_and(|end| end <= now || is_accepted)
}

/// The warning for the promotion of a replica that lacks the data. `None` for other replicas.
pub(crate) fn warning(group: &Group, replica: &Instance) -> Option<String> {
    let known = Known::of(group, |_| true);
    let what = match known.holding(replica) {
        Holding::Nothing => "it is empty",
        Holding::Part if known.may_have_data() => "it may lack writes",
        Holding::Part | Holding::All => return None,
    };
    Some(format!(
        "Replica '{}' of '{}' is promoted although {what}: the primary has not come back with its data, and no replica is known to have all. \
         Data that only the primary has is lost when it returns",
        replica.name, group.name
    ))
}
