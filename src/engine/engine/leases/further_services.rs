//! Further Services with a group's label. They select the primary too, but only after the group's first
//! Service does. That one is updated with more care, so that its clients never return to an old primary.

use super::actions::{as_read, lead_to};
use super::calls::{LIMIT, Recipient};
use super::failover::{start_after, wanted};
use super::opinions;
use super::service::{self, Follows};
use super::state::{LeaseContext, LeaseGroup};
use crate::types::action::Level;

/// Lets the further Services select the committed primary. The members take turns, so that only one writes.
pub(crate) fn lead(leased: &mut LeaseGroup, cx: &mut LeaseContext<'_, '_>) {
    leased.further_services.due_at = None;
    if leased.scope.further_services.is_empty() || cx.group.duties.observe {
        return;
    }
    let first = service::leading_service(leased, cx.objects);
    let is_followed = |first| matches!(service::follows(leased, first), Follows::Committed(_));
    let Some(primary) = leased.machine.committed().filter(|_| first.is_some_and(is_followed)) else { return };
    let wrong = leased.scope.further_services.iter().filter_map(|name| {
        let service = cx.objects.services.get(name)?;
        Some((name.clone(), wanted(&as_read(service), Some(primary))?))
    });
    let wrong: Vec<_> = wrong.collect();
    let delay = (!wrong.is_empty())
        .then(|| start_after(cx.me, &opinions::count(primary, cx).alive, &cx.group.name, primary.epoch));
    if !leased.further_services.take(delay, cx.base.now) {
        return;
    }
    for (name, service) in wrong {
        let text = format!(
            "Service '{name}' also has the group's label: changing its selector to Pod '{}'",
            service.pod
        );
        cx.base.log(Level::Notice, Some(cx.group), text);
        cx.calls.call(Recipient::None, lead_to(name, service, None), LIMIT, cx.base.out);
    }
}
