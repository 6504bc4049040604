//! Which replicas would refuse writes as the new primary. After the switch the daemon has no reports of them at first,
//! so the recorder asks before it.

use std::collections::BTreeMap;

use crate::types::explanation::{Facts, Outlook, Promotion};

/// The reason for each such replica, by its address.
pub(super) fn of(facts: &Facts) -> BTreeMap<String, String> {
    let promotion = if facts.primary.down { Promotion::Failover } else { Promotion::Switchover };
    let outlooks = facts.replicas.iter().map(|replica| facts.outlook(&replica.node, promotion));
    outlooks
        .filter_map(|outlook| match outlook {
            Outlook::Refuses(why) => Some((why.node.clone(), why.text())),
            Outlook::Accepts | Outlook::Unknown(_) => None,
        })
        .collect()
}
