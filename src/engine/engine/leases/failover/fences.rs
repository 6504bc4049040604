//! The claimant's fenced connections to the Pods.

use super::instance::Instance;
use super::messages::Role;
use crate::types::ids::PodUid;

pub(crate) type Fences = crate::engine::fence::fences::Fences<PodUid>;

impl Fences {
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
