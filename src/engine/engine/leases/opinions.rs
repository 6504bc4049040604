//! The first step of a failover: publishes this member's opinion of the primary, and counts the opinions of
//! all members. If they suffice for a claim, the failover state machine receives them.

use std::time::Duration;

use super::actions;
use super::failover::{Count, Fence, Gathered, Input, Needed, Opinion, Opinions, Primary, Rest, start_after};
use super::state::{LeaseContext, LeaseGroup};
use crate::engine::monitor::access;
use crate::engine::monitor::requests;
use crate::engine::monitor::returned;
use crate::engine::state::assessment::DownEvidence;
use crate::engine::state::instance::InstanceRef;
use crate::types::action::{Level, Observation, Phase};
use crate::types::ids::RunId;
use crate::types::objects::Kind;
use crate::types::time::Time;

/// An answer to SENTINEL IS-MASTER-DOWN-BY-ADDR counts for this long.
const FRESH: Duration = Duration::from_secs(5);
/// A replica that still has contact with the primary can delay a failover for this long.
const VETO: Duration = Duration::from_secs(5);

/// A member that has never seen the primary knows the least, so it lets the others claim first.
const NEWCOMER_DELAY: Duration = Duration::from_millis(500);

/// Updates the evidence that the primary is down, apart from missing replies.
pub(crate) fn update_evidence(leased: &LeaseGroup, cx: &mut LeaseContext<'_, '_>) {
    let reason = leased.machine.committed().and_then(|primary| evidence(leased, primary, cx));
    if cx.group.down_evidence != reason {
        cx.group.down_evidence = reason;
        if reason.is_some() {
            requests::ask_replicas_info(cx.group, cx.base);
        }
        cx.base.shared.marked.insert(cx.group.id);
    }
}

fn evidence(leased: &LeaseGroup, primary: &Primary, cx: &LeaseContext<'_, '_>) -> Option<DownEvidence> {
    let instance = &primary.instance;
    if !leased.pods.contains_key(&instance.uid) {
        // Without any other Pod, no replica could take over.
        let known = cx.objects.is_listed(Kind::Pod) && !leased.pods.is_empty();
        let mut namesakes = leased.pods.iter().filter(|(_, place)| place.pod == instance.pod);
        let answered_at =
            namesakes.find_map(|(uid, _)| cx.group.get(&leased.which(uid, cx.group)?)?.data()?.info_at);
        return known.then_some(if answered_at.is_some() {
            DownEvidence::Recreated
        } else {
            DownEvidence::Gone
        });
    }
    let group = &*cx.group;
    if leased.which(&instance.uid, group) != Some(InstanceRef::Primary) {
        return None;
    }
    let running = group.primary.run_id.as_str();
    // The run id is unknown if Sentinels named the primary.
    if instance.run_id.as_str().is_empty() {
        return None;
    }
    if !running.is_empty() && running != instance.run_id.as_str() {
        return Some(DownEvidence::Restarted);
    }
    let silent = cx.base.shared.links.get(group.primary.link).is_none_or(|link| !link.is_established());
    (silent && has_ended(primary, cx)).then_some(DownEvidence::Ended)
}

/// Whether the kubelet reports the data node's container as terminated, and no newer run of it.
fn has_ended(primary: &Primary, cx: &LeaseContext<'_, '_>) -> bool {
    let Some(pod) = cx.objects.pods.get(&primary.instance.pod) else { return false };
    if pod.uid != primary.instance.uid {
        return false;
    }
    let port = cx.group.primary.address.port;
    let declares =
        pod.containers.iter().find(|container| container.ports.iter().any(|(_, declared)| *declared == port));
    let only = pod.containers.first().filter(|_| pod.containers.len() == 1);
    declares.or(only).is_some_and(|container| {
        !container.running && container.ended.as_ref().is_some_and(|id| *id == container.id)
    })
}

/// What already keeps the primary from accepting writes.
fn fence(primary: &Primary, cx: &LeaseContext<'_, '_>) -> Fence {
    let pod = cx.objects.pods.get(&primary.instance.pod);
    let node = pod.and_then(|pod| cx.objects.nodes.get(&pod.node));
    match cx.group.down_evidence {
        Some(DownEvidence::Restarted | DownEvidence::Ended) => Fence::Dead,
        _ if node.is_some_and(|node| node.out_of_service) => Fence::Dead,
        _ if cx.group.fast.down() => Fence::Refused,
        _ => Fence::None,
    }
}

fn needed(cx: &LeaseContext<'_, '_>) -> Needed {
    let quorum = usize::try_from(cx.group.options.quorum).unwrap_or(usize::MAX);
    Needed { quorum, fleet: cx.config.size }
}

/// Publishes this member's opinion, counts those of the others, and passes them on if they suffice for a
/// claim.
pub(crate) fn gather(leased: &mut LeaseGroup, cx: &mut LeaseContext<'_, '_>) {
    let now = cx.base.now;
    let own = cx.group.primary.is_down()
        && !cx.base.shared.tilt.active()
        && !cx.group.is_failover_paused(now)
        && !access::is_own_fault(cx.group, cx.base);
    let held = own && leased.machine.committed().is_some() && !vetoed(leased, cx);
    let held = leased.machine.committed().filter(|_| held).cloned();
    publish_opinion(held.as_ref(), cx);
    let Some(primary) = held else { return set_gathered(leased, None, cx) };
    let count = count(&primary, cx);
    let enough = count.suffices(cx.me, needed(cx));
    set_objectively_down(enough.then_some(&count), now, cx);
    if !enough {
        return set_gathered(leased, None, cx);
    }
    let fence = fence(&primary, cx);
    let mut start_after = start_after(cx.me, &count.alive, &cx.group.name, primary.epoch);
    if cx.group.copies.line.is_none() {
        start_after += NEWCOMER_DELAY;
    }
    let gathered = Gathered { about: primary, opinions: count.down, fence, start_after };
    let same = |known: &Gathered| {
        known.about == gathered.about && known.opinions == gathered.opinions && known.fence == gathered.fence
    };
    if !leased.gathered.as_ref().is_some_and(same) {
        set_gathered(leased, Some(gathered), cx);
    }
}

fn set_gathered(leased: &mut LeaseGroup, gathered: Option<Gathered>, cx: &mut LeaseContext<'_, '_>) {
    if gathered.is_none() {
        set_objectively_down(None, cx.base.now, cx);
    }
    if leased.gathered != gathered {
        leased.gathered.clone_from(&gathered);
        actions::process_input(leased, Input::Gathered(gathered), cx);
    }
}

/// Writes this member's opinion to its own Lease.
fn publish_opinion(held: Option<&Primary>, cx: &mut LeaseContext<'_, '_>) {
    let silent = if cx.group.fast.down() { "refused" } else { "silent" };
    let opinion = held.map(|primary| Opinion {
        address: primary.instance.address.clone(),
        run_id: primary.instance.run_id.clone(),
        epoch: primary.epoch,
        evidence: cx.group.down_evidence.map_or(silent, DownEvidence::word).to_owned(),
        rest: Rest::new(),
    });
    if !cx.membership.set_opinion(&cx.group.name, opinion, cx.base.now) {
        let text = "This member's Lease has no room to report another primary as down. Other members \
                    still get this opinion on request";
        cx.base.log(Level::Debug, Some(cx.group), text.to_owned());
    }
}

/// Sets or clears the objectively-down state, and reports `+odown` or `-odown`.
fn set_objectively_down(count: Option<&Count>, now: Time, cx: &mut LeaseContext<'_, '_>) {
    let (group, base) = (&mut *cx.group, &mut *cx.base);
    match (count, group.odown_since) {
        (Some(count), None) => {
            group.odown_since = Some(now);
            let rest = format!(" #quorum {}/{}", count.down.len(), group.options.quorum);
            base.event(Level::Warning, "+odown", group, &InstanceRef::Primary, &rest);
            if let Some(since) = group.primary.down_since {
                base.observe(Observation::Phase { phase: Phase::Agree, took: now.since(since) });
            }
        }
        (None, Some(_)) => {
            group.odown_since = None;
            base.event(Level::Warning, "-odown", group, &InstanceRef::Primary, "");
        }
        (Some(_), Some(_)) | (None, None) => {}
    }
}

/// Whether a replica still has contact with the primary: its link is up, and it received data after this
/// member sent the PING that is unanswered. Then the fault is probably in this member's own network. The veto
/// is limited in time, because the replica may not have noticed the failure.
fn vetoed(leased: &mut LeaseGroup, cx: &mut LeaseContext<'_, '_>) -> bool {
    let group = &*cx.group;
    let is_certain =
        group.down_evidence.is_some() || group.fast.down() || group.primary.cannot_save(cx.base.now);
    let since = group.primary.down_since.filter(|_| !is_certain);
    let owed = cx.base.shared.links.get(group.primary.link).and_then(|link| link.silent_since());
    let (Some(since), Some(owed)) = (since, owed) else {
        leased.veto_until = None;
        return false;
    };
    let until = since + VETO.min(group.options.down_after);
    let vetoed = cx.base.now < until && returned::is_heard_by_replica(group, owed, cx.base);
    leased.veto_until = vetoed.then_some(until);
    vetoed
}

/// Counts the members that consider the primary down, and those that live.
pub(crate) fn count(primary: &Primary, cx: &LeaseContext<'_, '_>) -> Count {
    let group = &*cx.group;
    let mut opinions = Opinions::default();
    for instance in group.peers.values() {
        let answered = instance.peer().and_then(|peer| Some((peer, peer.answered_at?)));
        let Some((peer, at)) = answered else { continue };
        let down = peer.reports_down.then(|| (primary.instance.run_id.clone(), primary.epoch));
        opinions.answered(RunId::from(instance.name.as_str()), down, at);
    }
    let own = group.primary.is_down() && !access::is_own_fault(group, cx.base);
    opinions.count(cx.me, own, (&group.name, primary), cx.members.values(), FRESH, cx.base.now)
}
