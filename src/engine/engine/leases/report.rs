//! Reports the progress of this member's claim to administrators: events with Sentinel's names, Kubernetes Events,
//! and metrics.

use std::time::Duration;

use super::failover::{FORCED, Failover, Fence, GroupLease, Outcome, SWITCHOVER, Step};
use super::state::{LeaseContext, LeaseGroup, Progress};
use crate::engine::monitor::reasons;
use crate::engine::policy::Lack;
use crate::engine::state::instance::InstanceRef;
use crate::engine::switchover::Order;
use crate::types::action::{FailoverReason, FailoverResult, Level, Observation, Phase};
use crate::types::ids::{ClaimId, PodUid};
use crate::types::lease::Purpose;
use crate::types::objects::{Event, Regarding};

/// Reports what changed since the last call.
pub(crate) fn report(leased: &mut LeaseGroup, cx: &mut LeaseContext<'_, '_>) {
    if let Some(text) = cx.group.copies.reports.unannounced.take().filter(|_| !cx.group.duties.observe) {
        write_event(leased, true, "WritesDiscarded", &text, cx);
    }
    // Nearly always there is no claim of this member, neither now nor before.
    if leased.progress.is_none() && leased.machine.claimed().is_none() {
        return;
    }
    let lease = leased.machine.observed().map(|observed| observed.lease.clone());
    let own = leased.machine.claimed().cloned();
    let held = lease.as_ref().zip(own).filter(|(lease, own)| lease.holder.as_ref() == Some(own));
    let running = held.and_then(|(lease, own)| Some((own, lease.failover.clone()?)));
    match (leased.progress.take(), running) {
        (None, None) => {}
        (Some(before), Some((claim, failover))) if before.claim == claim => {
            leased.progress = Some(report_step(leased, before, &failover, cx));
        }
        (before, running) => {
            if let (Some(before), Some(lease)) = (before, &lease) {
                report_end(leased, &before, lease, cx);
            }
            if let Some((claim, failover)) = running {
                leased.progress = Some(report_start(leased, claim, &failover, cx));
            }
        }
    }
}

fn report_start(
    leased: &LeaseGroup,
    claim: ClaimId,
    failover: &Failover,
    cx: &mut LeaseContext<'_, '_>,
) -> Progress {
    let resumed = failover.step != Step::Claimed || !failover.tried.is_empty();
    let asked = [FORCED, SWITCHOVER].contains(&failover.why.as_str());
    cx.base.observe(Observation::Claim { kind: failover.kind, resumed });
    let from = failover.from.as_ref().map(|from| from.pod.as_str()).unwrap_or_default();
    let (reason, note) = match failover.kind {
        _ if resumed => (
            "FailoverResumed",
            format!("another member stopped at step '{}', this member continues", failover.step.word()),
        ),
        Purpose::Failover if failover.why == "switchover" => {
            ("SwitchoverStarted", format!("planned switchover away from primary '{from}' started"))
        }
        Purpose::Failover if asked => {
            ("FailoverStarted", format!("failover of primary '{from}' started at an administrator's request"))
        }
        Purpose::Failover => {
            let members = failover.opinions.len();
            (
                "FailoverStarted",
                format!("failover started, because {members} members report primary '{from}' as down"),
            )
        }
        Purpose::Repair => {
            ("RepairStarted", format!("repair started: the other data nodes become replicas of '{from}'"))
        }
        Purpose::Missing => (
            "LeaseMade",
            "created the missing Lease; the data nodes are asked which one is the primary".to_owned(),
        ),
    };
    // A postponed claim is repeated often. It is reported once.
    if failover.postponements() == 0 {
        write_event(leased, failover.kind == Purpose::Failover && !asked, reason, &note, cx);
    }
    if !asked {
        cx.group.order = Order::default();
    }
    let (group, base) = (&*cx.group, &mut *cx.base);
    if failover.kind == Purpose::Failover {
        base.event(Level::Warning, "+try-failover", group, &InstanceRef::Primary, "");
        base.event(Level::Warning, "+elected-leader", group, &InstanceRef::Primary, "");
    }
    Progress {
        claim,
        kind: failover.kind,
        asked,
        step: failover.step,
        candidate: failover.candidate.as_ref().map(|candidate| candidate.uid.clone()),
        phase_at: base.now,
    }
}

fn report_step(
    leased: &LeaseGroup,
    before: Progress,
    failover: &Failover,
    cx: &mut LeaseContext<'_, '_>,
) -> Progress {
    let candidate = failover.candidate.as_ref();
    let uid = candidate.map(|candidate| candidate.uid.clone());
    if before.step == failover.step && before.candidate == uid {
        return before;
    }
    let pod = candidate.map(|candidate| candidate.pod.as_str()).unwrap_or_default();
    let which = uid.as_ref().and_then(|uid| leased.which(uid, cx.group));
    let took = cx.base.now.since(before.phase_at);
    match failover.step {
        Step::Claimed => {}
        Step::Chosen => {
            if let Some(grounds) = leased.machine.hold.as_ref().and_then(|hold| hold.grounds) {
                reasons::announce_rules(
                    cx.group,
                    which.as_ref().unwrap_or(&InstanceRef::Primary),
                    grounds.rules,
                    cx.base,
                );
                if let Some(lack) = grounds.lack {
                    let reason =
                        if lack == Lack::Everything { "EmptyReplicaChosen" } else { "StaleReplicaChosen" };
                    warn(leased, reason, &reasons::of_loss(cx.group, pod, lack), cx);
                }
            }
            let passed_over =
                uid.as_ref().and_then(|uid| super::rescue::priority_warning(leased, uid, cx.group));
            if let Some(text) = passed_over.filter(|_| !before.asked) {
                cx.base.log(Level::Warning, Some(cx.group), text);
            }
            if let Some(which) = &which {
                cx.base.event(Level::Warning, "+selected-slave", cx.group, which, "");
            }
            cx.base.observe(Observation::Phase { phase: Phase::Select, took });
            let note = format!("Pod '{pod}' is chosen as primary{}", describe_fence(failover.fence));
            write_event(leased, false, "ReplicaChosen", &note, cx);
        }
        Step::Committed => {
            if let Some(which) = &which {
                cx.base.event(Level::Warning, "+promoted-slave", cx.group, which, "");
            }
            cx.base.observe(Observation::Phase { phase: Phase::Promote, took });
            let note = format!("Pod '{pod}' is the primary, epoch {}", failover.epoch);
            write_event(leased, false, "PrimaryChanged", &note, cx);
        }
    }
    Progress { step: failover.step, candidate: uid, phase_at: cx.base.now, ..before }
}

/// What keeps the old primary from accepting writes, for the Event.
const fn describe_fence(fence: Fence) -> &'static str {
    match fence {
        Fence::Dead => ": the old primary's process has ended",
        Fence::Refused => ": the old primary refuses connections",
        Fence::Acknowledged => ": the old primary accepts no more writes",
        Fence::Starved => ": the old primary has too few replicas to accept writes",
        Fence::None => "",
    }
}

fn report_end(leased: &LeaseGroup, before: &Progress, lease: &GroupLease, cx: &mut LeaseContext<'_, '_>) {
    let took = cx.base.now.since(before.phase_at);
    let reason = if before.asked { FailoverReason::Manual } else { FailoverReason::Down };
    if lease.holder.is_none() && lease.failover.as_ref().is_some_and(|left| left.postponements() > 1) {
        return;
    }
    if lease.holder.is_some() || lease.failover.is_some() {
        let text =
            "Lost the claim before its work was complete: the next member that claims the group continues";
        cx.base.log(Level::Notice, Some(cx.group), text.to_owned());
        if before.kind == Purpose::Failover {
            cx.base.observe(Observation::Failover { reason, result: FailoverResult::Superseded });
        }
        return;
    }
    let undone = lease.history.last().is_some_and(|past| past.outcome == Outcome::Undone);
    match before.kind {
        Purpose::Repair => {
            let note = "repair complete: all reachable data nodes follow the primary";
            write_event(leased, false, "RepairEnded", note, cx);
        }
        Purpose::Missing | Purpose::Failover if undone => {
            cx.base.event(
                Level::Warning,
                "-failover-abort-no-good-slave",
                cx.group,
                &InstanceRef::Primary,
                "",
            );
            cx.base.observe(Observation::Failover { reason, result: FailoverResult::NoGoodReplica });
            let note = "failover ended without a promotion: the primary is reachable again, or no replica \
                        could be promoted";
            write_event(leased, true, "FailoverUndone", note, cx);
        }
        Purpose::Missing => {
            let primary = lease.primary.as_ref().map(|primary| primary.instance.pod.as_str());
            let note = format!("Pod '{}' is the primary", primary.unwrap_or_default());
            write_event(leased, false, "PrimaryFound", &note, cx);
        }
        Purpose::Failover => {
            cx.base.event(Level::Warning, "+failover-end", cx.group, &InstanceRef::Primary, "");
            cx.base.observe(Observation::Phase { phase: Phase::Reconfigure, took });
            cx.base.observe(Observation::Failover { reason, result: FailoverResult::Switched });
            let note = "failover complete: all reachable replicas follow the new primary";
            write_event(leased, false, "FailoverEnded", note, cx);
        }
    }
}

/// The primary is down, and no claim is made because the policy would promote no server yet.
pub(super) fn report_wait(leased: &LeaseGroup, reason: &str, cx: &mut LeaseContext<'_, '_>) {
    cx.base.event(Level::Warning, "-failover-abort-no-good-slave", cx.group, &InstanceRef::Primary, "");
    cx.base.observe(Observation::Failover {
        reason: FailoverReason::Down,
        result: FailoverResult::NoGoodReplica,
    });
    let linked = leased.machine.observed().and_then(|observed| observed.lease.linked()).map(|pods| {
        format!(
            ". Only these Pods are known to have the last writes: '{}'",
            Vec::from_iter(pods).join("', '")
        )
    });
    write_event(leased, true, "FailoverWaits", &format!("{reason}{}", linked.unwrap_or_default()), cx);
}

/// Warns the administrator in the log and with a Kubernetes Event.
pub(crate) fn warn(leased: &LeaseGroup, reason: &'static str, text: &str, cx: &mut LeaseContext<'_, '_>) {
    cx.base.log(Level::Warning, Some(cx.group), text.to_owned());
    write_event(leased, true, reason, text, cx);
}

/// Writes a Kubernetes Event about the group's Service, or about its Lease if it has no Service.
pub(crate) fn write_event(
    leased: &LeaseGroup,
    warning: bool,
    reason: &'static str,
    note: &str,
    cx: &mut LeaseContext<'_, '_>,
) {
    let regarding = match &leased.scope.routes {
        Some(routes) => Regarding::Service(routes.primary.clone()),
        None => Regarding::Lease(leased.lease.clone()),
    };
    let note = format!("{}: {note}", cx.group.name);
    cx.calls.write_event(Event { regarding, warning, reason, note }, cx.base.out);
}

/// How long a data node with unknown data is left unchanged before it is checked again.
const UNKNOWN_DATA_PAUSE: Duration = Duration::from_secs(600);

/// Warns once about a data node that holds data of another replication history, and that the group's Lease
/// doesn't name.
pub(crate) fn report_unknown_data(leased: &mut LeaseGroup, node: PodUid, cx: &mut LeaseContext<'_, '_>) {
    let Some(place) = leased.pods.get(&node) else { return };
    let text = format!(
        "Pod '{}' matches the group's selector, but holds data of another replication history, so it is left \
         unchanged. Its volume may have the only copy of writes that the primary has missed. Exclude it from the \
         selector, let its data count with 'vedette promote', or delete them if you don't need them",
        place.pod
    );
    leased.unknown_data.retain(|uid, _| leased.pods.contains_key(uid));
    if leased.unknown_data.insert(node, cx.base.now + UNKNOWN_DATA_PAUSE).is_none() {
        warn(leased, "DataDiverged", &text, cx);
    }
}

/// Warns once about a data node that holds the group's data while the primary is empty. It isn't promoted
/// automatically, because an administrator may just have deleted the data on purpose.
pub(crate) fn report_kept_data(leased: &mut LeaseGroup, node: PodUid, cx: &mut LeaseContext<'_, '_>) {
    let (Some(place), Some(primary)) = (leased.pods.get(&node), leased.machine.committed()) else { return };
    let (pod, primary) = (&place.pod, &primary.instance.pod);
    let text = format!(
        "Primary '{primary}' is empty, but '{pod}' holds data. '{pod}' becomes a replica, and loses its data, \
         as soon as '{primary}' holds data, too. To keep the data of '{pod}', run 'vedette promote {} {}'. \
         To discard them, delete them from '{pod}'",
        cx.group.name, place.shown
    );
    leased.data_kept.retain(|uid| leased.pods.contains_key(uid));
    if leased.data_kept.insert(node) {
        warn(leased, "PrimaryEmpty", &text, cx);
    }
}
