//! The order in which members claim a group. All members notice a fault at about the same time. A rendezvous
//! hash gives each of them a place, which differs from group to group, and they start one after another. This
//! avoids most conflicts. Safety doesn't depend on it: the compare-and-swap on the Lease decides.

use std::time::Duration;

use crate::engine::state::jitter;
use crate::types::ids::{GroupName, RunId};

/// Time between the starts of two members.
const START_INTERVAL: Duration = Duration::from_millis(150);
/// The longest time for which a member waits, so that others can start first.
const LONGEST_DELAY: Duration = Duration::from_millis(1500);

/// How long after a fault the member `me` claims the group. `alive` are the live members in any order. Their
/// places change with each epoch.
#[must_use]
pub fn start_after<'a>(
    me: &RunId,
    alive: impl IntoIterator<Item = &'a RunId>,
    group: &GroupName,
    epoch: u64,
) -> Duration {
    let key = |id: &RunId| (jitter::hash(&[id.as_str(), group.as_str()], epoch), id.clone());
    let mine = key(me);
    let before = alive.into_iter().filter(|id| key(id) < mine).count();
    START_INTERVAL.saturating_mul(u32::try_from(before).unwrap_or(u32::MAX)).min(LONGEST_DELAY)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn members_start_one_after_another_each_group_in_its_own_order() {
        let members = ["a", "b", "c"].map(RunId::from);
        let first = |group: &str| {
            let waits = members.clone().map(|me| start_after(&me, &members, &GroupName::from(group), 1));
            let distinct: BTreeSet<_> = waits.into_iter().collect();
            assert_eq!(distinct, [0, 150, 300].map(Duration::from_millis).into());
            waits.iter().position(Duration::is_zero).unwrap()
        };
        let firsts: BTreeSet<usize> = (0..20).map(|n| first(&format!("g{n}"))).collect();
        assert_eq!(firsts.len(), 3, "each member is the first for some group");
    }

    #[test]
    fn the_delay_is_limited() {
        let members: Vec<RunId> = (0..100).map(|n| RunId::from(n.to_string())).collect();
        let longest = members.iter().map(|me| start_after(me, &members, &GroupName::from("g"), 1)).max();
        assert_eq!(longest, Some(LONGEST_DELAY));
    }
}
