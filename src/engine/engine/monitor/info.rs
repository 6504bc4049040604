//! Records the INFO of data nodes in the state.

use std::collections::BTreeSet;
use std::net::IpAddr;

use bytes::Bytes;

use super::role::ReportedRole;
use super::{changes, fast_down, former, lineage, requests, rescue, returned, role, sightings};
use crate::engine::fence::node_status;
use crate::engine::state::addresses::{Address, Lookup, address};
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::engine::state::instance::DataNode;
use crate::engine::state::instance::InstanceRef;
use crate::engine::state::refusals::RefusedWrites;
use crate::engine::state::registry;
use crate::protocol::hello::is_run_id;
use crate::protocol::info::{Info, ListedReplica, MAX_REPLICAS};
use crate::protocol::resp::Reply;
use crate::protocol::role::{Role, RoleReport};
use crate::types::action::Level;
use crate::types::explanation::WriteRefusal;
use crate::types::time::Time;

/// Longest INFO that is kept for SENTINEL INFO-CACHE. A server with many replicas and databases has 10 kB.
const MAX_KEPT_INFO: usize = 1 << 15;

/// How many replicas of a replica are remembered.
const MAX_SUB_REPLICAS: usize = 16;

/// The reply to INFO. The caller acts on the role that it returns.
pub(crate) fn on_info_reply(
    group: &mut Group,
    which: &InstanceRef,
    asked_at: Time,
    reply: &Reply,
    cx: &mut Context<'_>,
) -> Option<ReportedRole> {
    let data = group.get_mut(which)?.data_mut()?;
    data.info_pending = data.info_pending.saturating_sub(1);
    let Reply::Bulk(bytes) = reply else { return None };
    let info = Info::parse(bytes)?;
    let had_no_link = data.info_at.is_some() && data.role == Role::Replica && !data.link_up;
    data.info_at = Some(cx.now);
    // A copy, because the received bytes are part of a larger buffer.
    data.info_text = (bytes.len() <= MAX_KEPT_INFO).then(|| Bytes::copy_from_slice(bytes));
    let was_loading = std::mem::replace(&mut data.loading, info.loading);
    data.lacks_functions = info.lacks_functions();
    data.is_in_full_sync = info.synchronizes;
    data.disk = node_status::disk(&info);
    note_write_refusal(data, &info);
    data.replication.report(links(&info), cx.now);
    if let Some(count) = info.full_syncs {
        data.full_syncs.note(count, cx.now);
    }
    let history = info.history();
    // The history of a primary changes when it was demoted and promoted again while this daemon was cut off
    // from it.
    let promoted_again = data.history.zip(history).is_some_and(|(before, now)| before.id != now.id);
    if promoted_again && info.role == Some(Role::Primary) {
        data.role_at = cx.now;
    }
    data.history = history;
    if info.role == Some(Role::Replica) {
        data.replica_history = history.map(|history| history.id);
        data.priority = info.priority.unwrap_or(data.priority);
        data.offset = info.received.unwrap_or(data.offset);
        data.announced = info.announced.unwrap_or(data.announced);
    }
    data.link_down_ms = info.link_down_seconds.unwrap_or(0) * 1000;
    data.never_linked = info.was_never_linked();
    // INFO rounds down to whole seconds, so it may be nearly one more.
    data.primary_contact_at = info.silent_seconds.map(|seconds| {
        let ago = seconds.saturating_add(1).saturating_mul(1_000_000);
        Time::from_micros(cx.now.as_micros().saturating_sub(ago))
    });
    let reported = info.role.map(|role| {
        let report = RoleReport { role, primary: info.primary, link_up: info.link_up };
        role::note_role(group, which, asked_at, &report, cx)
    });
    fast_down::reported(group, which, cx);
    note_run_id(group, which, info.run_id, cx);
    sightings::on_info_reply(group, which, (&info, was_loading), cx);
    changes::on_info_reply(group, which, info.role, cx);
    rescue::on_info_reply(group, which, asked_at);
    if note_links(group, which, &info, cx) && had_no_link {
        returned::note_new_link(group, cx);
    }
    let blind = group.discovery_paused_until.is_some_and(|until| cx.now < until);
    if !group.duties.discover || blind {
        return reported;
    }
    match which {
        InstanceRef::Primary => {
            lineage::note_history(group);
            discover(group, &info, cx);
            former::forget_all(group, cx);
        }
        InstanceRef::Former(name) => {
            former::on_info_reply(group, name, cx);
            return None;
        }
        InstanceRef::Replica(_) | InstanceRef::Peer(_) => {}
    }
    reported
}

/// One INFO doesn't show every refusal: it lacks the number of replicas that a primary needs, and the memory that a write
/// needs. So a write that was refused since the last INFO counts too, unless the primary has got replicas or room since.
fn note_write_refusal(data: &mut DataNode, info: &Info<'_>) {
    let present = RefusedWrites {
        for_replicas: info.refused_for_replicas,
        for_memory: info.refused_for_memory,
        good_replicas: info.good_replicas,
    };
    let before = data.refused_writes.replace(present).unwrap_or(present);
    let lacks_replicas =
        present.for_replicas > before.for_replicas && present.good_replicas <= before.good_replicas;
    let by_replicas =
        info.good_replicas.filter(|_| lacks_replicas).map(|good| WriteRefusal::Replicas { good });
    let lacks_memory = present.for_memory > before.for_memory && info.memory.is_nearly_full();
    let by_memory = lacks_memory.then_some(WriteRefusal::Memory { limit: info.memory.limit });
    data.write_refusal =
        WriteRefusal::of(info).or(by_memory).or(by_replicas).filter(|_| info.role == Some(Role::Primary));
}

/// Its replication links: how many are up, and how many there are.
fn links(info: &Info<'_>) -> (usize, usize) {
    match info.role {
        Some(Role::Replica) => (usize::from(info.link_up), 1),
        Some(Role::Primary) | None => {
            (info.replicas.iter().filter(|replica| replica.online).count(), info.replicas.len())
        }
    }
}

/// Records whether a replica is linked to the group's primary, and whether it is itself a primary with a
/// replica that the group doesn't have. Returns the first.
fn note_links(group: &mut Group, which: &InstanceRef, info: &Info<'_>, cx: &Context<'_>) -> bool {
    let InstanceRef::Replica(_) = which else { return false };
    let names = &cx.shared.names;
    let followed = info.primary.filter(|_| info.role == Some(Role::Replica) && info.link_up);
    let linked = followed.is_some_and(|(host, port)| names.equals(&group.primary.address, host, port));
    let in_group = followed.is_some_and(|(host, port)| lineage::has_node(group, host, port, names));
    let outside =
        info.replicas.iter().filter(|other| !lineage::has_node(group, other.host, other.port, names));
    let outside: Vec<String> =
        outside.take(MAX_SUB_REPLICAS).map(|other| format!("{}:{}", other.host, other.port)).collect();
    let Some(instance) = group.get_mut(which) else { return false };
    let run_id = in_group.then(|| instance.run_id.clone());
    if let Some(data) = instance.data_mut() {
        data.was_linked |= linked;
        if let Some(run_id) = run_id {
            data.linked_run_id = run_id;
        }
        data.other_replica = None;
        if info.role == Some(Role::Primary) {
            data.other_replica = outside.into_iter().find(|other| !data.sub_replicas.contains(other));
        } else if linked {
            data.sub_replicas = outside;
        }
    }
    linked
}

/// Records the run id. A new run id belongs to another process.
fn note_run_id(group: &mut Group, which: &InstanceRef, run_id: &str, cx: &mut Context<'_>) {
    if run_id.len() != 40 || !is_run_id(run_id) {
        return;
    }
    let watch_reboots = *which == InstanceRef::Primary && !group.options.reboot_down_after.is_zero();
    let Some(instance) = group.get_mut(which) else { return };
    if instance.run_id == run_id {
        return;
    }
    let rebooted = !instance.run_id.is_empty();
    run_id.clone_into(&mut instance.run_id);
    if rebooted {
        if let Some(data) = instance.data_mut() {
            data.restarted_at = Some(cx.now);
            data.may_save = None;
            data.was_linked = false;
            data.rebooted_at = watch_reboots.then_some(cx.now).or(data.rebooted_at);
        }
        cx.event(Level::Notice, "+reboot", group, which, "");
        if *which != InstanceRef::Primary {
            returned::note_possible_return(group, cx);
        }
        if *which == InstanceRef::Primary {
            // The replicas' INFO shows whether the primary has lost its data.
            requests::ask_replicas_info(group, cx);
        }
        if watch_reboots {
            // A PONG can end the reboot before its period is over.
            let link = group.primary.link;
            requests::ping(group, link, cx);
        }
    }
}

/// Adds the replicas that the primary lists.
fn discover(group: &mut Group, info: &Info<'_>, cx: &mut Context<'_>) {
    let listed = info.replicas.iter();
    let listed = listed.filter_map(|replica| Some((cx.shared.names.known(replica.host)?, replica.port)));
    let listed: BTreeSet<(IpAddr, u16)> = listed.collect();
    for &ListedReplica { host, port, .. } in &info.replicas {
        if group.replicas.len() >= MAX_REPLICAS {
            return;
        }
        if cx.lookup(host) == Lookup::Disabled {
            if let Some(text) = cx.shared.names.refuse(host, cx.now) {
                cx.log(Level::Warning, Some(group), text);
            }
            continue;
        }
        // A host name without an address is a replica, too. It is connected when it has an address.
        let at = address(host, port, &cx.shared.names);
        if may_be_duplicate(group, &at, &listed, cx) {
            continue;
        }
        if let Some(key) = registry::add_replica(group, &at, cx) {
            cx.save();
            cx.event(Level::Notice, "+slave", group, &InstanceRef::Replica(key), "");
            if group.replicas.len() == MAX_REPLICAS {
                let text = format!(
                    "Group '{}' has {MAX_REPLICAS} replicas: no more are added until SENTINEL RESET",
                    group.name
                );
                cx.log(Level::Warning, Some(group), text);
            }
        }
    }
}

/// Whether a listed replica may be one that is already known: one of the two is a host name whose first
/// look-up is under way. Then the next INFO decides.
fn may_be_duplicate(group: &Group, at: &Address, listed: &BTreeSet<(IpAddr, u16)>, cx: &Context<'_>) -> bool {
    let is_awaited = |at: &Address| at.ip.is_none() && cx.shared.names.is_awaited(&at.host, cx.now);
    let nameless = is_awaited(at);
    group.replicas.values().map(|replica| &replica.address).any(|known| {
        let is_unlisted = || known.ip.is_some_and(|ip| !listed.contains(&(ip, known.port)));
        let is_open = if nameless { is_unlisted() } else { is_awaited(known) };
        is_open && known.port == at.port && !known.same(at)
    })
}
