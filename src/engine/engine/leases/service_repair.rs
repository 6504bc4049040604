//! Reverts changes that others make to the group's Service. Repeated changes are reverted more slowly: a
//! controller probably enforces its own state, and a warning names it.

use std::time::Duration;

use super::actions::as_read;
use super::failover::Input;
use super::labels::{EPOCH, epoch_of};
use super::service::Follows;
use super::state::{LeaseContext, LeaseGroup};
use super::{actions, report, service};
use crate::types::action::Observation;
use crate::types::objects::Service;

/// The watch of Services can be ahead of the watch of Leases by this time.
const LAG: Duration = Duration::from_secs(10);

/// Takes a change of the group's Service.
pub(crate) fn service_shown(leased: &mut LeaseGroup, cx: &mut LeaseContext<'_, '_>) {
    let Some(service) = service::leading_service(leased, cx.objects) else { return };
    let now = cx.base.now;
    service::note_followed(leased, cx);
    if service::follows(leased, service) != Follows::LaterEpoch {
        (leased.edits.ahead_at, leased.edits.ahead_reported) = (None, false);
    } else if !leased.edits.ahead_reported && !cx.group.duties.observe {
        // A member that only observes doesn't warn.
        leased.edits.ahead_at.get_or_insert(now + LAG);
    }
    let knows = !leased.machine.follows_sentinels() || leased.machine.routes_by_sentinels();
    if knows && is_edited(leased, service) {
        let turn = leased.edits.turn(now);
        if now < turn {
            leased.edits.due_at = Some(turn);
            return;
        }
        leased.edits.at.push_back(now);
        let shown: String = service.manager.chars().filter(|c| !c.is_control()).take(80).collect();
        let note = format!(
            "'{shown}' changed Service '{}', which no longer selected the primary: its selector is restored",
            service.name
        );
        cx.base.observe(Observation::ServiceRepaired);
        report::warn(leased, "ServiceRepaired", &note, cx);
    }
    leased.edits.due_at = None;
    actions::process_input(leased, Input::ServiceSeen(as_read(service)), cx);
}

/// Reverts postponed changes, and warns of an unknown epoch, when that is due.
pub(crate) fn revert_due_edits(leased: &mut LeaseGroup, cx: &mut LeaseContext<'_, '_>) {
    if leased.edits.due_at.is_some_and(|at| at <= cx.base.now) {
        service_shown(leased, cx);
    }
    if leased.edits.ahead_at.is_some_and(|at| at <= cx.base.now) {
        leased.edits.ahead_at = None;
        warn_of_unknown_epoch(leased, cx);
    }
}

fn warn_of_unknown_epoch(leased: &mut LeaseGroup, cx: &mut LeaseContext<'_, '_>) {
    let Some(service) = service::leading_service(leased, cx.objects) else { return };
    if service::follows(leased, service) != Follows::LaterEpoch {
        return;
    }
    leased.edits.ahead_reported = true;
    let note = format!(
        "Service '{}' has the annotation {EPOCH}: {}, an epoch that was never committed. The Service isn't \
         changed until a failover reaches a later epoch. Remove the annotation to let the Service select the \
         primary now",
        service.name,
        epoch_of(service)
    );
    report::warn(leased, "ServiceEpochUnknown", &note, cx);
}

/// Whether something other than vedette changed the Service: it has the commit's epoch but selects another
/// Pod, or it has followed the commit before and no longer does.
fn is_edited(leased: &LeaseGroup, service: &Service) -> bool {
    leased.machine.committed().is_some_and(|primary| match service::follows(leased, service) {
        Follows::Elsewhere => true,
        Follows::Earlier => leased.edits.right_for == Some(primary.epoch),
        Follows::Committed(_) | Follows::LaterEpoch => false,
    })
}
