//! Finds a second installation of the operator. Two would undo each other's writes, and evict two Pods at once.
//!
//! The one that wrote a group's ConfigMap keeps the group as long as it renews its Lease.

use jiff::SignedDuration;

use super::problem::Problem;
use crate::kubernetes::ObjectId;
use crate::operator::plan::observed::ids::id;
use crate::operator::plan::observed::model::Observed;
use crate::operator::render::WRITER;
use crate::operator::settings::Settings;
use crate::operator::types::RedisGroup;
use crate::types::conditions::Reason;

/// A Lease counts for this time after its renewal. The clocks of two nodes may differ by most of it.
const VALID_FOR: SignedDuration = SignedDuration::from_secs(60);

/// The Lease of the operator that last wrote the group, if that is another one.
pub(in crate::operator) fn other_operator(
    group: &RedisGroup,
    seen: &Observed,
    settings: &Settings,
) -> Option<ObjectId> {
    let (namespace, name) = seen.recorded(group, WRITER)?.split_once('/')?;
    let lease =
        ObjectId { namespace: namespace.to_owned(), ..id(group, "coordination.k8s.io/v1", "Lease", name) };
    (namespace != settings.namespace || name != settings.lease).then_some(lease)
}

/// Reports that this other operator is active.
pub(in crate::operator) fn problem(seen: &Observed) -> Option<Problem> {
    let lease = seen.other_operator.as_ref()?;
    let spec = lease
        .spec
        .as_ref()
        .filter(|spec| spec.holder_identity.as_ref().is_some_and(|holder| !holder.is_empty()))?;
    let is_active = seen.now.duration_since(spec.renew_time.as_ref()?.0) < VALID_FOR;
    let message = format!(
        "Two operators are installed for this namespace. Only the one in the namespace '{}' changes this group. Uninstall \
         one of them",
        lease.metadata.namespace.as_deref().unwrap_or_default()
    );
    is_active.then(|| Problem::stalled(Reason::SecondOperator, message))
}
