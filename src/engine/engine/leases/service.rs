//! Which commit the group's Service follows.

use std::cmp::Ordering;

use super::labels::epoch_of;
use super::objects::Objects;
use super::state::{LeaseContext, LeaseGroup};
use crate::types::objects::{POD_KEY, Service};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Follows {
    /// The present commit, at this epoch.
    Committed(u64),
    /// An earlier commit, or the Service has no epoch.
    Earlier,
    /// The Service has the epoch of the present commit but selects another Pod, or there is no commit.
    Elsewhere,
    /// The Service has a later epoch than the present commit.
    LaterEpoch,
}

/// Takes note that the Service follows the commit. To be called when either of them changed.
pub(crate) fn note_followed(leased: &mut LeaseGroup, cx: &LeaseContext<'_, '_>) {
    if let Some(service) = leading_service(leased, cx.objects)
        && let Follows::Committed(epoch) = follows(leased, service)
    {
        leased.edits.right_for = Some(epoch);
    }
}

/// The group's first Service, as the watch showed it last.
pub(crate) fn leading_service<'a>(leased: &LeaseGroup, objects: &'a Objects) -> Option<&'a Service> {
    objects.services.get(&leased.scope.routes.as_ref()?.primary)
}

pub(crate) fn follows(leased: &LeaseGroup, service: &Service) -> Follows {
    let Some(primary) = leased.machine.committed() else { return Follows::Elsewhere };
    let there = service.selector.get(POD_KEY) == Some(&primary.instance.pod);
    match epoch_of(service).cmp(&primary.epoch) {
        Ordering::Less => Follows::Earlier,
        Ordering::Equal if there => Follows::Committed(primary.epoch),
        Ordering::Equal => Follows::Elsewhere,
        Ordering::Greater => Follows::LaterEpoch,
    }
}
