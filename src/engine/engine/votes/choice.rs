//! Asks the failover policy which server the leader promotes.

use crate::engine::monitor::situation;
use crate::engine::policy::{self, Contact, Decision};
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::engine::state::instance::Instance;
use crate::engine::switchover::Order;

/// `order` is the administrator's request. A planned switchover can only choose among the linked replicas.
pub(super) fn decide(group: &Group, order: Option<&Order>, is_planned: bool, cx: &Context<'_>) -> Decision {
    let mut situation = situation::of(group, cx);
    situation.request = order.map(Order::request);
    situation.replicas.retain(|node| !is_planned || node.is_linked());
    policy::decide(&situation)
}

/// Whether SENTINEL FAILOVER can expect to find a replica. While the primary is up, a replica may have finished its
/// synchronization since its last INFO. The choice itself asks again.
pub(super) fn may_be_found(group: &Group, order: &Order, cx: &Context<'_>) -> bool {
    let decision = decide(group, Some(order), false, cx);
    let mut candidates = decision.ranking.iter().filter(|node| node.exclusion.is_none());
    decision.verdict.promoted().is_some()
        || !group.primary.is_down()
            && candidates.any(|node| order.to.as_ref().is_none_or(|to| *to == node.name))
}

/// Whether a replica that the order allows lacks only a recent INFO, and has been asked for one.
pub(super) fn is_report_awaited(group: &Group, order: &Order, cx: &Context<'_>) -> bool {
    situation::of(group, cx).replicas.iter().any(|node| {
        let data = group.replicas.get(&node.name).and_then(Instance::data);
        node.contact == Contact::Silent
            && data.is_some_and(|data| data.info_pending > 0 && data.alive_at.or(data.info_at).is_some())
            && order.to.as_ref().is_none_or(|to| *to == node.name)
            && (node.report.priority != 0 || order.accepts_loss)
    })
}
