//! The claimant's fenced connections to the Pods.

use super::instance::Instance;
use super::messages::Role;
use crate::engine::policy::Standing;
use crate::protocol::copy::DataCopy;
use crate::types::ids::PodUid;

pub(crate) type Fences = crate::engine::fence::fences::Fences<PodUid>;

impl Fences {
    /// A node's copy of the data. Empty if it has not answered.
    pub(crate) fn copy(&self, node: &PodUid) -> DataCopy {
        self.status(node).map(|status| self.details(node).copy(status)).unwrap_or_default()
    }

    /// How a node's copy stands among those of the nodes that have loaded their data.
    pub(crate) fn standing(&self, node: &PodUid, line: &DataCopy) -> Standing {
        let loaded = self.statuses().filter(|(other, status)| *other != node && !status.loading);
        Standing::of(&self.copy(node), line, loaded.map(|(other, _)| self.copy(other)))
    }

    /// Whether this process is fenced and is a replica. Then no earlier command can promote it any more.
    pub(crate) fn is_replica(&self, instance: &Instance) -> bool {
        self.status(&instance.uid).is_some_and(|status| {
            matches!(status.role, Role::Replica { .. }) && status.run_id == instance.run_id
        })
    }

    /// Whether this process is a primary. `None` if its Pod has not answered.
    pub(crate) fn is_primary(&self, instance: &Instance) -> Option<bool> {
        let status = self.status(&instance.uid)?;
        Some(status.role == Role::Primary && status.run_id == instance.run_id)
    }
}
