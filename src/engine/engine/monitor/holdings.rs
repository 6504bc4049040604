//! How much of the group's data a replica holds.
//!
//! Sentinel looks at the priority first, and so promotes a replica that has never received the data. The other nodes
//! then copy it.

use crate::engine::select::Holding;
use crate::engine::state::group::Group;
use crate::engine::state::instance::Instance;
use crate::protocol::history::{History, ReplId};
use crate::protocol::role::Role;
use crate::types::time::Time;

/// What is known of the group's data, to compare replicas with.
#[derive(Debug)]
pub(crate) struct Known {
    /// What the primary held when it last reported.
    primary: Option<History>,
    /// The newest data set with keys: the primary's, or that of a replica that is up.
    with_keys: Option<History>,
    /// The histories of nodes that report themselves as primaries, and were not promoted from the primary's replicas.
    /// These are former primaries with old data, and the replicas that are linked to them have no better.
    former: Vec<ReplId>,
}

impl Known {
    /// `is_own` is false for nodes that belong to another group.
    pub(crate) fn of(group: &Group, is_own: impl Fn(&Instance) -> bool) -> Self {
        let replicas = group.replicas.values().filter(|replica| !replica.is_down() && is_own(replica));
        let all = replicas.filter_map(|replica| replica.data()?.history).chain(group.last_data);
        let with_keys = all.filter(|history| history.keys > 0).max_by_key(|history| history.offset);
        let was_promoted =
            |own: &History| group.last_data.map_or(own.previous.is_some(), |last| own.continues(last.id));
        let strays =
            group.replicas.values().filter_map(Instance::data).filter(|data| data.role == Role::Primary);
        let former =
            strays.filter_map(|data| data.history).filter(|own| !was_promoted(own)).map(|own| own.id);
        Self { primary: group.last_data, with_keys, former: former.collect() }
    }

    /// Whether there may be something to lose. A primary that this daemon has never seen may have had data.
    pub(crate) const fn may_have_data(&self) -> bool {
        self.with_keys.is_some() || self.primary.is_none()
    }

    pub(crate) fn holding(&self, replica: &Instance) -> Holding {
        let Some((data, own)) = replica.data().and_then(|data| Some((data, data.history?))) else {
            return Holding::All;
        };
        let is_replica = data.role == Role::Replica;
        // Its report may be older than the first key. A replica of a former primary has another history.
        let is_current = self.primary.or(self.with_keys).is_none_or(|known| known.id == own.id);
        if is_replica && data.link_up && is_current {
            return Holding::All;
        }
        // It is empty because it has received the deletion of these keys.
        let has_passed = |other: History| own.continues(other.id) && own.offset >= other.offset;
        let is_emptied = own.keys == 0
            && self.with_keys.is_some_and(|other| !has_passed(other))
            && !self.primary.is_some_and(has_passed);
        let may_be_old = data.never_linked || self.former.contains(&own.id) && (!is_replica || data.link_up);
        match (data.loading, is_emptied) {
            (false, true) => Holding::Nothing,
            (true, _) => Holding::Part,
            (false, false) if may_be_old => Holding::Part,
            (false, false) => Holding::All,
        }
    }
}

/// Remembers what the primary holds. This outlasts its process, and a switch.
pub(crate) fn note_primary(group: &mut Group) {
    let data = group.primary.data().filter(|data| data.role == Role::Primary && !data.loading);
    group.last_data = data.and_then(|data| data.history).or(group.last_data);
}

/// When the wait for a primary that is down ends.
pub(crate) fn end_of_wait(group: &Group) -> Option<Time> {
    Some(group.primary.down_since? + group.options.empty_replica_wait)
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
        Holding::Part if known.may_have_data() => "it has not finished a synchronization with the primary",
        Holding::Part | Holding::All => return None,
    };
    Some(format!(
        "Replica '{}' of '{}' is promoted although {what}: the primary has not come back with its data, and no replica has more. \
         Data that only the primary has is lost when it returns",
        replica.name, group.name
    ))
}
