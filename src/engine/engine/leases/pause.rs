//! With Leases, an annotation of the group's Service pauses automatic failovers. All members read it.

use super::discovery::number;
use super::service::leading_service;
use super::state::Leases;
use crate::engine::monitor::pause;
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::types::objects::PAUSED_UNTIL;
use crate::types::time::Time;

/// Makes the group's pause equal to the annotation.
pub(super) fn follow_service(fleet: &mut Leases, group: &mut Group, cx: &mut Context<'_>) {
    let service = fleet.groups.get(&group.id).and_then(|leased| leading_service(leased, &fleet.objects));
    // Sentinels decide about an observed group, and they don't read the annotation.
    let service = service.filter(|_| !group.duties.observe);
    let seconds = service.and_then(|service| number(service, PAUSED_UNTIL, 0, &mut fleet.problems, cx.out));
    let began_at = cx.shared.node.began_at;
    pause::set(
        group,
        seconds.map(|seconds| Time::from_millis((seconds * 1000).saturating_sub(began_at))),
        cx,
    );
}
