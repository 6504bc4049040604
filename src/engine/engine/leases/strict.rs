//! Connects strict mode with a group's Lease and its Pods.

use super::failover::Input;
use super::state::{LeaseContext, LeaseGroup};
use super::{actions, report};
use crate::engine::monitor::{record, strict, wishes};
use crate::engine::state::instance::InstanceRef;
use crate::engine::strict::step::Note;
use crate::types::action::Level;
use crate::types::lease::Purpose;

/// Takes the record from the Lease, and gives the state machine what monitoring knows.
pub(crate) fn update(leased: &mut LeaseGroup, cx: &mut LeaseContext<'_, '_>) {
    let observed = leased.machine.observed();
    let group = &mut *cx.group;
    if leased.record_version.as_ref() != leased.machine.seen() {
        leased.record_version = leased.machine.seen().cloned();
        record::set(group, observed.and_then(|observed| observed.lease.strict_record()), cx.base);
    }
    let places = || leased.pods.values().map(|place| (&place.pod, &place.address));
    if !places().eq(group.copies.pods.iter().map(|(pod, address)| (pod, address))) {
        group.copies.pods = places().map(|(pod, address)| (pod.clone(), address.clone())).collect();
    }
    if !group.is_strict_or_wanted() {
        leased.strict_work = None;
        (leased.machine.strict.wanted, leased.machine.strict.is_refused) = (None, false);
        return;
    }
    let mut pods: Vec<_> = leased.pods.values().collect();
    pods.sort_by_key(|place| place.address.same(&group.primary.address));
    group.strict.pods =
        Some(pods.into_iter().map(|place| (place.pod.clone(), place.address.clone())).collect());
    group.strict.fleet_size = Some(cx.config.size);
    group.strict.changed_at = observed.map_or(cx.base.now, |observed| observed.changed_at);
    let is_held = observed.is_some_and(|observed| observed.lease.holder.is_some());
    let facts = &mut leased.machine.strict;
    (facts.wanted, facts.daemons) = (wishes::agreed(group, cx.base), cx.config.size);
    facts.by_hand = group.promoted_by_hand();
    (facts.max_lag, facts.skips_wait) = (strict::max_lag(group), group.options.durability.skips_wait);
    leased.strict_work = strict::work(group, facts.wanted, cx.base).filter(|_| !is_held);
    // The nodes of a claim that is at work reconnect, and their reports are outdated.
    let refusal =
        group.primary.down_since.filter(|_| !is_held).and_then(|_| strict::refusal(group, None, cx.base));
    let was_refused = std::mem::replace(&mut facts.is_refused, refusal.is_some());
    let refusal = refusal.filter(|_| group.odown_since.is_some());
    if !is_held && let Some(text) = record::refuse(group, refusal, cx.base) {
        report::write_event(leased, true, "FailoverRefused", &text, cx);
    }
    if was_refused && !leased.machine.strict.is_refused {
        actions::process_input(leased, Input::Tick, cx);
    }
}

/// Reports the progress of this member's claim.
pub(crate) fn announce(leased: &mut LeaseGroup, cx: &mut LeaseContext<'_, '_>) {
    for note in std::mem::take(&mut leased.machine.strict.notes) {
        let repair =
            leased.progress.as_mut().filter(|it| it.kind == Purpose::Repair && note == Note::Replaces);
        if let Some(progress) = repair {
            progress.kind = Purpose::Failover;
            for event in ["+try-failover", "+elected-leader"] {
                cx.base.event(Level::Warning, event, cx.group, &InstanceRef::Primary, "");
            }
        }
        if let Some(text) = record::announce(cx.group, &note, cx.base) {
            let reason = if matches!(note, Note::Refused(_)) { "FailoverRefused" } else { "PromisesVoid" };
            report::write_event(leased, true, reason, &text, cx);
        }
    }
}
