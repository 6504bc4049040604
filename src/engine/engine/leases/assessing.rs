//! Asks the failover policy before a claim, so that the Lease isn't written while no server could be promoted.

use super::failover::before_claim;
use super::objects::Objects;
use super::report;
use super::service::leading_service;
use super::state::{LeaseContext, LeaseGroup};
use crate::engine::monitor::{assessing, situation};
use crate::engine::policy::{Contact, Situation};
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::types::objects::AWAIT_PRIMARY;

/// What monitoring and the group's Service say.
pub(super) fn monitored(
    leased: &LeaseGroup,
    group: &Group,
    objects: &Objects,
    cx: &Context<'_>,
) -> Situation {
    let mut situation = situation::of(group, cx);
    let asked = leading_service(leased, objects).and_then(|service| service.annotations.get(AWAIT_PRIMARY));
    situation.limits.awaits_last_primary = asked.is_some_and(|value| value == "yes");
    situation
}

/// The same, with what the Pods and the Lease say.
pub(super) fn situation(
    leased: &LeaseGroup,
    group: &Group,
    objects: &Objects,
    cx: &Context<'_>,
) -> Situation {
    before_claim(&leased.machine, monitored(leased, group, objects, cx))
}

pub(super) fn update(leased: &mut LeaseGroup, cx: &mut LeaseContext<'_, '_>) {
    if !cx.group.primary.is_down() {
        leased.machine.has_no_candidate = false;
        assessing::update(cx.group, None, cx.base);
        return;
    }
    // A claim closes the connections of monitoring, and changes the servers.
    if leased.machine.observed().is_some_and(|observed| observed.lease.holder.is_some())
        && cx.group.assessment.can_promote()
    {
        return;
    }
    let situation = situation(leased, cx.group, cx.objects, cx.base);
    // Only a claim reports unknown data, and only a claim asks a new Pod that has the old primary's address.
    let needs_claim = situation.replicas.iter().any(|node| node.contact == Contact::OtherGroup)
        || leased.pods.keys().any(|uid| leased.which(uid, cx.group).is_none());
    if let Some(text) = assessing::update(cx.group, Some(situation), cx.base) {
        report::report_wait(leased, &text, cx);
    }
    leased.machine.has_no_candidate =
        !cx.group.is_strict() && !cx.group.assessment.can_promote() && !needs_claim;
}
