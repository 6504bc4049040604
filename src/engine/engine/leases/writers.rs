//! Disconnects a client that keeps writing to a replica, so that it connects through the Service again.
//!
//! The replica stays open to readers. [`super::refused_writes`] decides which clients are affected.

use std::net::IpAddr;
use std::time::Duration;

use super::failover::start_after;
use super::refused_writes::{count_by_commands, count_by_errors};
use super::service::{self, Follows};
use super::state::{LeaseContext, LeaseGroup};
use super::{clients, closing, members, report};
use crate::engine::state::context::words;
use crate::engine::state::instance::{Instance, InstanceRef};
use crate::engine::state::links::{Request, Tag};
use crate::protocol::client_list::field;
use crate::protocol::resp::Reply;
use crate::protocol::role::Role;

/// A misconfigured application comes back after each disconnect, so the Event isn't repeated within this time.
const REPORT_PAUSE: Duration = Duration::from_secs(600);

/// Reads the replicas' new reports.
pub(super) fn reconcile(leased: &mut LeaseGroup, cx: &mut LeaseContext<'_, '_>) {
    let group = &*cx.group;
    leased.periods.refused.retain(|ip, _| group.replicas.values().any(|it| it.address.ip == Some(*ip)));
    let mut counts = Vec::new();
    for replica in group.replicas.values() {
        let (Some(ip), Some(data)) = (open_replica(leased, replica), replica.data()) else { continue };
        let refused = leased.periods.refused.entry(ip).or_default();
        let (Some(at), Some(info)) = (data.info_at, &data.info_text) else { continue };
        if at <= refused.read_at {
            continue;
        }
        refused.read_at = at;
        if let Some(count) = count_by_errors(info) {
            counts.push((InstanceRef::Replica(replica.name.clone()), count));
        } else {
            let request = words([group.renamed("INFO"), "commandstats"]);
            cx.base.send(replica.link, request, Tag::Coordination(group.id, Request::CommandStats));
        }
    }
    for (which, count) in counts {
        note_count(leased, &which, count, cx);
    }
}

/// The address of a working replica that isn't closed.
fn open_replica(leased: &LeaseGroup, node: &Instance) -> Option<IpAddr> {
    if node.is_down() || node.data()?.role != Role::Replica {
        return None;
    }
    node.address.ip.filter(|ip| !leased.periods.replicas.contains_key(ip))
}

pub(super) fn on_command_stats(
    leased: &mut LeaseGroup,
    which: &InstanceRef,
    reply: &Reply,
    cx: &mut LeaseContext<'_, '_>,
) {
    if let Reply::Bulk(info) = reply {
        note_count(leased, which, count_by_commands(info), cx);
    }
}

fn note_count(leased: &mut LeaseGroup, which: &InstanceRef, count: u64, cx: &mut LeaseContext<'_, '_>) {
    let Some(ip) = cx.group.get(which).and_then(|node| open_replica(leased, node)) else { return };
    if !would_reach_primary(leased, cx) {
        return;
    }
    if leased.periods.refused.entry(ip).or_default().note(count, cx.base.now) && is_in_charge(cx) {
        clients::ask(cx.group, which, cx.base);
    }
}

/// Only the first member acts. Any other would miss the writer that the first has just disconnected, and suspect the readers.
fn is_in_charge(cx: &LeaseContext<'_, '_>) -> bool {
    start_after(cx.me, members::alive(cx.members, cx.base.now), &cx.group.name, cx.group.config_epoch)
        .is_zero()
}

/// Whether clients may be disconnected, and the Service would then route them to a working primary.
fn would_reach_primary(leased: &LeaseGroup, cx: &LeaseContext<'_, '_>) -> bool {
    let service = service::leading_service(leased, cx.objects);
    service.is_some_and(|service| matches!(service::follows(leased, service), Follows::Committed(_)))
        && !cx.group.primary.is_down()
        && !cx.group.duties.observe
        && !closing::length(cx.group).is_zero()
}

/// The reply to CLIENT LIST.
pub(super) fn on_clients(
    leased: &mut LeaseGroup,
    which: &InstanceRef,
    reply: &Reply,
    cx: &mut LeaseContext<'_, '_>,
) {
    let now = cx.base.now;
    let Some(node) = cx.group.get(which) else { return };
    let Some(ip) = open_replica(leased, node) else { return };
    let Some(list) = clients::list(cx.group, reply, cx.base) else { return };
    let refused = leased.periods.refused.entry(ip).or_default();
    let suspects = refused.suspects(&list, now);
    let Some(first) = suspects.first() else { return };
    clients::disconnect(
        cx.group,
        node,
        suspects.iter().copied().filter_map(clients::id_if_from_service),
        cx.base,
    );
    if refused.reported_at.is_some_and(|at| now < at + REPORT_PAUSE) {
        return;
    }
    refused.reported_at = Some(now);
    let pod = leased.pods.values().find(|place| place.address.ip == Some(ip)).map_or("", |place| &place.pod);
    let text = format!(
        "The replica in Pod '{pod}' refuses writes, so the clients that may have sent them are disconnected: {} in all, such as {}. \
         If this repeats, look for an application that writes to a Pod or to the Service for replicas",
        suspects.len(),
        field(first, "addr").unwrap_or_default()
    );
    report::warn(leased, "WriterOnReplica", &text, cx);
}
