//! The rule that data is never replaced by less: an empty node isn't promoted while a usable replica has the
//! data, nor before the daemon has waited for the primary.
//!
//! A daemon is judged by the INFO that it has received. A node that lost its data a moment ago doesn't count.

use std::time::Duration;

use super::World;
use crate::sim::facts::canonical;
use crate::sim::plan::{DaemonId, NodeId};
use crate::types::machine::Machine;
use crate::types::view::InstanceView;

const RULE: &str = "data is never replaced by less";

/// A replica is reachable if it has answered within this time, in ms.
const ANSWERED_MS: u64 = 1_000;

/// Whether the last INFO of a node shows keys. `None` if the daemon has no INFO.
fn shows_keys(node: &InstanceView) -> Option<bool> {
    Some(node.info.as_ref()?.windows(9).any(|part| part == b"db0:keys="))
}

impl World {
    /// A daemon sends SLAVEOF NO ONE to a node.
    pub(super) fn check_data_of_promoted(&mut self, daemon: DaemonId, node: NodeId) {
        if self.nodes[node].process.as_ref().is_none_or(|process| !process.data().is_empty()) {
            return;
        }
        let Some(engine) = &self.daemons[daemon].engine else { return };
        let (now, at) = (self.clock(daemon), self.plan.group_of(node));
        let view = engine.view(now);
        let Some(group) = view.groups.iter().find(|group| group.name == self.plan.groups[at].name) else {
            return;
        };
        let promoted = group.replicas.iter().find(|replica| self.node_of(replica) == Some(node));
        if promoted.and_then(shows_keys) != Some(false) {
            return;
        }
        if let Some(better) = group.replicas.iter().find(|replica| self.is_usable_with_data(replica)) {
            let what = format!("d{daemon} promotes the empty n{node}, although {} has data", better.name);
            return self.break_rule(RULE, what);
        }
        let had_data = shows_keys(&group.primary)
            .unwrap_or_else(|| group.replicas.iter().any(|replica| shows_keys(replica) == Some(true)));
        // The wait may count from the primary's last reply.
        let down_at = self.primary_down_at.get(&(daemon, at)).filter(|_| group.primary.down);
        let waited =
            down_at.map_or(Duration::ZERO, |at| now.since(*at) + Duration::from_millis(group.down_after_ms));
        if had_data && waited < self.plan.groups[at].empty_replica_wait {
            self.break_rule(RULE, format!("d{daemon} promotes the empty n{node} after a wait of {waited:?}"));
        }
    }

    pub(super) fn is_usable_with_data(&self, replica: &InstanceView) -> bool {
        let is_reachable = !replica.down && !replica.disconnected && replica.last_ok_reply_ms <= ANSWERED_MS;
        let process = self.node_of(replica).and_then(|node| self.nodes[node].process.as_ref());
        is_reachable
            && shows_keys(replica) == Some(true)
            && process.is_some_and(|process| {
                !process.is_primary()
                    && !process.data().is_empty()
                    && process.config.priority > 0
                    && process.refuses.is_none()
            })
    }

    pub(super) fn node_of(&self, seen: &InstanceView) -> Option<NodeId> {
        self.node_at(&format!("{}:{}", canonical(&seen.host), seen.port))
    }
}
