//! Starts a planned switchover when the primary's Pod is being deleted or its node is cordoned.

use std::time::Duration;

use super::failover::{Input, Outcome, Past, start_after};
use super::objects::is_leaving;
use super::state::{LeaseContext, LeaseGroup};
use super::{actions, opinions};
use crate::engine::manual;
use crate::engine::state::instance::InstanceRef;
use crate::engine::switchover::Order;
use crate::protocol::role::Role;
use crate::types::action::Level;
use crate::types::explanation::Requested;
use crate::types::time::Time;

/// If a switchover failed, the next one waits this long, because each one blocks writes. The pause doubles
/// with each further failure, whichever member started it.
const RETRY_PAUSE: Duration = Duration::from_secs(2);
/// Number of doublings after which the pause stays the same.
const DOUBLINGS: usize = 5;

/// Starts the switchover when it is this member's turn.
pub(crate) fn request_switchover(leased: &mut LeaseGroup, cx: &mut LeaseContext<'_, '_>) {
    let now = cx.base.now;
    let leaving = leaving_primary(leased, cx);
    let Some(primary) = leaving else {
        leased.switchover_at = None;
        return;
    };
    let due = match leased.switchover_at {
        Some(at) => at,
        None => {
            let count = opinions::count(primary, cx);
            now + start_after(cx.me, &count.alive, &cx.group.name, primary.epoch)
        }
    };
    let due = due.max(earliest_retry(leased, &primary.instance.pod));
    if now < due {
        leased.switchover_at = Some(due);
        return;
    }
    leased.switchover_at = Some(now + RETRY_PAUSE);
    let pause = manual::write_pause(cx.group, cx.base);
    let why = "The primary's Pod is terminating or its node is cordoned";
    cx.base.log(Level::Notice, Some(cx.group), format!("{why}: starting a planned switchover"));
    let requested = Requested { by: "vedette".to_owned(), why: why.to_owned() };
    cx.group.order = Order { requested, ..Order::default() };
    actions::process_input(leased, Input::Switchover(pause), cx);
}

/// The earliest time of the next switchover, by the failed ones that the Lease records.
fn earliest_retry(leased: &LeaseGroup, pod: &str) -> Time {
    let Some(observed) = leased.machine.observed() else { return Time::ZERO };
    let undone = |past: &&Past| past.outcome == Outcome::Undone && past.from == pod;
    match observed.lease.history.iter().rev().take_while(undone).count() {
        0 => Time::ZERO,
        n => observed.changed_at + RETRY_PAUSE * (1 << (n - 1).min(DOUBLINGS)),
    }
}

fn leaving_primary<'w>(
    leased: &'w LeaseGroup,
    cx: &LeaseContext<'_, '_>,
) -> Option<&'w super::failover::Primary> {
    let (primary, observed) = (leased.machine.committed()?, leased.machine.observed()?);
    let rests = observed.lease.holder.is_none() && leased.machine.claimed().is_none();
    let uid = &primary.instance.uid;
    let there = leased.force_deleted.as_ref() == Some(uid)
        || leased.pods.contains_key(uid) && is_leaving(&primary.instance.pod, cx.objects);
    if !(rests && there && cx.group.primary_works()) {
        return None;
    }
    // A switchover only helps if a replica stays that could take over.
    let can_take_over = |uid: &crate::types::ids::PodUid| {
        let place = leased.pods.get(uid)?;
        let replica = leased.which(uid, cx.group).filter(|which| *which != InstanceRef::Primary)?;
        let replica = cx.group.get(&replica)?;
        let linked = replica.data().is_some_and(|data| data.role == Role::Replica && data.link_up);
        (linked && !replica.is_down() && !is_leaving(&place.pod, cx.objects)).then_some(())
    };
    leased.pods.keys().any(|uid| can_take_over(uid).is_some()).then_some(primary)
}
