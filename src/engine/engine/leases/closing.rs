//! Keeps the clients of the Service from staying on a former primary.
//!
//! A Service moves only new connections, and each node's kube-proxy follows it at its own time. So a client that is
//! disconnected once can come back, and most libraries keep a connection that answers READONLY. For a period, the former
//! primary is therefore closed: readers are kept away from it, and each member disconnects its clients again and again.
//!
//! The patch that moves the Service also lists that replica in an annotation, and a member removes it when the period is
//! over. No clocks are compared, and any member can go on.
//! A writer that arrives later is left to [`super::writers`].

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use super::calls::{LIMIT, Recipient};
use super::failover::start_after;
use super::service::{self, Follows};
use super::state::{LeaseContext, LeaseGroup};
use super::{clients, members};
use crate::engine::monitor::requests;
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef};
use crate::protocol::resp::Reply;
use crate::protocol::role::Role;
use crate::types::objects::{CLOSED, Call, Kind, POD_KEY, Service, closed_replicas};

/// The length of a period, unless the Service sets another one.
const DEFAULT_LENGTH: Duration = Duration::from_secs(60);

pub(super) fn length(group: &Group) -> Duration {
    group.options.closed_for.unwrap_or(DEFAULT_LENGTH)
}

fn ip_of(pod: &str, leased: &LeaseGroup) -> Option<IpAddr> {
    leased.pods.values().find(|place| place.pod == pod)?.address.ip
}

/// The Pods in the Service's list, without this one.
fn listed(service: &Service, primary: &str, leased: &LeaseGroup) -> BTreeSet<IpAddr> {
    let is_replica =
        |ip: &IpAddr| leased.pods.values().any(|place| place.address.ip == Some(*ip) && place.pod != primary);
    closed_replicas(&service.annotations).filter(is_replica).collect()
}

fn annotation(list: &BTreeSet<IpAddr>) -> (String, Option<String>) {
    let text = list.iter().map(IpAddr::to_string).collect::<Vec<_>>().join(",");
    (CLOSED.to_owned(), Some(text).filter(|text| !text.is_empty()))
}

/// The annotation for the patch that moves the Service to the Pod `to`.
pub(super) fn for_move(
    to: &str,
    leased: &LeaseGroup,
    cx: &LeaseContext<'_, '_>,
) -> Option<(String, Option<String>)> {
    let service = service::leading_service(leased, cx.objects).filter(|_| !cx.group.duties.observe)?;
    let from = leased.machine.routed_pod().filter(|from| *from != to && !length(cx.group).is_zero());
    let mut list = listed(service, to, leased);
    list.extend(from.and_then(|from| ip_of(from, leased)));
    Some(annotation(&list))
}

/// Does what is due: begins and ends periods, and looks at the clients of closed replicas.
pub(super) fn reconcile(leased: &mut LeaseGroup, cx: &mut LeaseContext<'_, '_>) {
    (leased.periods.due_at, leased.periods.change.due_at) = (None, None);
    let service = service::leading_service(leased, cx.objects)
        .filter(|_| !cx.group.duties.observe && cx.objects.is_listed(Kind::Pod));
    let (Some(service), Some(primary)) = (service, leased.machine.committed()) else {
        return cx.group.syncs.closed.clear();
    };
    let (now, length, epoch) = (cx.base.now, length(cx.group), primary.epoch);
    let follows = service::follows(leased, service);
    let is_left_behind =
        |pod: &&String| **pod != primary.instance.pod && follows != Follows::LaterEpoch && !length.is_zero();
    let selected = service.selector.get(POD_KEY).filter(is_left_behind).and_then(|pod| ip_of(pod, leased));
    let listed = listed(service, &primary.instance.pod, leased);
    for ip in leased.periods.update((&listed, selected), epoch, now) {
        // Refused writes count from this report on.
        if let Some(which) = replica_at(ip, cx.group) {
            requests::ask_info(cx.group, &which, cx.base);
        }
    }
    if matches!(follows, Follows::Committed(_)) {
        change_list(leased, service, cx);
    }
    let ends = leased.periods.replicas.values().filter_map(|period| period.end(length));
    leased.periods.due_at = ends.filter(|end| now < *end).min();
    look(leased, cx);
}

fn replica_at(ip: IpAddr, group: &Group) -> Option<InstanceRef> {
    let replica = group.replicas.values().find(|replica| replica.address.ip == Some(ip))?;
    Some(InstanceRef::Replica(replica.name.clone()))
}

/// Changes the Service's list if it is outdated.
fn change_list(leased: &mut LeaseGroup, service: &Service, cx: &mut LeaseContext<'_, '_>) {
    let now = cx.base.now;
    let wanted = leased.periods.wanted(length(cx.group), now);
    let present: BTreeSet<IpAddr> = closed_replicas(&service.annotations).collect();
    let delay = (wanted != present)
        .then(|| start_after(cx.me, members::alive(cx.members, now), &cx.group.name, cx.group.config_epoch));
    if !leased.periods.change.take(delay, now) {
        return;
    }
    let (name, version) = (service.name.clone(), service.version.clone());
    let annotations = [annotation(&wanted)].into();
    let patch = Call::PatchService { name, version, selector: BTreeMap::new(), annotations };
    cx.calls.call(Recipient::None, patch, LIMIT, cx.base.out);
}

/// Asks the closed replicas for their clients. Without a working primary, clients have no better place.
fn look(leased: &mut LeaseGroup, cx: &mut LeaseContext<'_, '_>) {
    if leased.periods.replicas.is_empty() && cx.group.syncs.closed.is_empty() {
        return;
    }
    let (now, length) = (cx.base.now, length(cx.group));
    let failover = leased.machine.observed().and_then(|observed| observed.lease.failover.as_ref());
    let candidate = failover.and_then(|failover| ip_of(&failover.candidate.as_ref()?.pod, leased));
    let mut closed = Vec::new();
    for (ip, period) in &mut leased.periods.replicas {
        let is_closed = !period.is_over(length, now) && candidate != Some(*ip) && !cx.group.primary.is_down();
        let Some(which) = replica_at(*ip, cx.group).filter(|_| is_closed) else { continue };
        closed.push(*ip);
        if period.look_at <= now {
            period.schedule_look(now);
            clients::ask(cx.group, &which, cx.base);
        }
        leased.periods.due_at = leased.periods.due_at.into_iter().chain([period.look_at]).min();
    }
    if cx.group.syncs.closed != closed {
        cx.group.syncs.closed = closed;
        cx.base.shared.marked.insert(cx.group.id);
    }
}

/// A strict switchover names its candidate in the Lease only after the proxies have subscribed there. Until then, any
/// closed replica may be that candidate.
fn has_unnamed_candidate(leased: &LeaseGroup) -> bool {
    let Some(observed) = leased.machine.observed() else { return false };
    let lease = &observed.lease;
    lease.holder.is_some() && lease.failover.as_ref().is_some_and(|failover| failover.candidate.is_none())
}

/// The reply to CLIENT LIST. A client stays until its second look, which is long enough for a probe.
pub(super) fn on_clients(
    leased: &mut LeaseGroup,
    which: &InstanceRef,
    reply: &Reply,
    cx: &mut LeaseContext<'_, '_>,
) {
    if has_unnamed_candidate(leased) {
        return;
    }
    let group = &*cx.group;
    let is_replica = |node: &&Instance| node.data().is_some_and(|data| data.role == Role::Replica);
    let Some(node) = group.get(which).filter(is_replica) else { return };
    let Some(ip) = node.address.ip.filter(|ip| group.syncs.closed.contains(ip)) else { return };
    let Some(period) = leased.periods.replicas.get_mut(&ip) else { return };
    let Some(list) = clients::list(group, reply, cx.base) else { return };
    let ids: Vec<u64> = clients::of_services(&list).collect();
    clients::disconnect(group, node, ids.iter().copied().filter(|id| *id <= period.last_client), cx.base);
    period.last_client = ids.iter().copied().max().unwrap_or(0);
    period.looked(!ids.is_empty(), cx.base.now);
    leased.periods.due_at = leased.periods.due_at.into_iter().chain([period.look_at]).min();
}
