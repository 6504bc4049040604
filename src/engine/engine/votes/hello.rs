//! Hello messages. Daemons use them to discover each other and newer configurations.

use std::time::Duration;

use super::{attempt, introductions, newer_config};
use crate::engine::monitor::{access, fleet_key, lineage, requests, role};
use crate::engine::state::addresses::{Address, address};
use crate::engine::state::ballot::raise;
use crate::engine::state::context::Context;
use crate::engine::state::group::{Group, MAX_PEERS};
use crate::engine::state::instance::{Instance, InstanceRef};
use crate::engine::state::links::LinkId;
use crate::engine::state::owners::Owner;
use crate::engine::state::{Groups, State, registry};
use crate::protocol::hello::{CHANNEL, Hello};
use crate::types::action::{Actions, Level};
use crate::types::ids::GroupId;
use crate::types::time::Time;

/// Most daemons that are added because of hellos, for all groups together. Each costs a connection.
pub(crate) const MAX_DAEMONS: usize = 4096;

/// While this many look-ups are under way, host names in hellos are not looked up. Otherwise they could block
/// the resolver for everything else.
const MAX_LOOKUPS: usize = 64;

/// All peers that are added within this time get one extra hello.
const EARLY_HELLO_GAP: Duration = Duration::from_millis(100);

/// A new peer may have come too late for this daemon's last hello. Sends another one soon.
fn send_early_hello(group: &mut Group, cx: &mut Context<'_>) {
    let soonest = group.early_hello_at.map_or(cx.now, |at| at + EARLY_HELLO_GAP);
    if group.early_hello_at.is_some_and(|at| at > cx.now) {
        return;
    }
    let at = soonest.max(cx.now);
    group.early_hello_at = Some(at);
    requests::hasten_hello(group, &InstanceRef::Primary, at, cx);
}

/// Handles a hello that came by the subscription of the link `from`, or else by PUBLISH.
pub(crate) fn hello(state: &mut State, from: Option<LinkId>, text: &str, now: Time, out: &mut Actions) {
    let Some(hello) = state.shared.verified(CHANNEL, text).and_then(Hello::parse) else {
        return fleet_key::note_ignored(state, text, now, out);
    };
    // Never add this daemon as its own peer, even if it receives its own hello.
    if hello.run_id == state.shared.my_id {
        let (mut cx, groups) = state.split(now, out);
        access::hello_with_own_id(&hello, &mut cx);
        if let Some(Owner::Node(id, InstanceRef::Primary)) = from.and_then(|link| cx.shared.owners.get(&link))
            && let Some(group) = groups.get_mut(id).filter(|group| group.name.as_str() == hello.group)
        {
            role::own_hello_at_primary(group, &mut cx);
        }
        return;
    }
    let Some(id) = state.find(hello.group) else { return };
    let (mut cx, groups) = state.split(now, out);
    let Some(group) = groups.get(&id) else { return };
    if group.discovery_paused_until.is_some_and(|until| now < until) {
        return;
    }
    // Start to resolve a host name that has no address yet. Steps that need the address wait for the next
    // hello.
    let mut at = |host: &str, port| {
        if cx.shared.names.running_lookups() < MAX_LOOKUPS {
            cx.lookup(host);
        }
        address(host, port, &cx.shared.names)
    };
    let (sender, primary) = (at(hello.host, hello.port), at(hello.primary_host, hello.primary_port));
    let source = from.and_then(|link| cx.shared.owners.get(&link));
    let is_at_primary = matches!(source, Some(Owner::Node(owner, InstanceRef::Primary)) if *owner == id);
    // A daemon that was asked for its id has passed this check before.
    let is_foreign = cx.shared.introductions.find(hello.run_id, &sender).map(|known| known.is_foreign);
    if !is_at_primary && is_foreign.is_none() && lineage::is_from_other_fleet(group, &hello, &cx) {
        let text = format!(
            "Ignoring the hellos of the Sentinel at '{}': it has another primary for '{}', '{}', which no data node \
             of this group follows. Two fleets may use one group name",
            sender.shown_with_port(true),
            group.name,
            primary.shown_with_port(true)
        );
        // A host name that has no address yet may still turn out to be this group's primary.
        if primary.ip.is_some() {
            cx.warn_once(Some(group), &format!("another fleet for {}", group.name), text);
        }
        return;
    }
    if sender.ip.is_some() || cx.shared.names.enabled {
        note_sender(state, id, &hello, sender, text, now, out);
    }
    let (mut cx, groups) = state.split(now, out);
    let Some(group) = groups.get_mut(&id).filter(|_| is_foreign != Some(true)) else { return };
    let own = &group.current().address;
    let differs = own.ip.is_some() && primary.ip.is_some() && !primary.same(own);
    if let Some(peer) = group.peers.get_mut(hello.run_id).and_then(Instance::peer_mut) {
        peer.note_hello(differs.then_some(&primary), now);
        let epochs = (hello.epoch, hello.config_epoch);
        // Most hellos repeat the last one and need no evaluation.
        if (peer.epoch, peer.config_epoch) != epochs {
            (peer.epoch, peer.config_epoch) = epochs;
            cx.shared.marked.insert(id);
        }
        if raise(&mut cx.shared.current_epoch, hello.epoch) {
            cx.save();
            cx.own_event(Level::Warning, "+new-epoch", cx.shared.current_epoch.to_string());
        }
    }
    // Hellos of daemons that can't be reached from here count, too: these daemons may have led a failover.
    newer_config::note_hello(group, &hello, primary, &mut cx);
}

/// Adds the sender as a peer, or records its new address or id, as soon as it has confirmed its id there.
fn note_sender(
    state: &mut State,
    id: GroupId,
    hello: &Hello<'_>,
    at: Address,
    text: &str,
    now: Time,
    out: &mut Actions,
) {
    let (mut cx, groups) = state.split(now, out);
    let Some(group) = groups.get_mut(&id) else { return };
    let run_id = hello.run_id;
    // A working address is not replaced by a host name without an address.
    let is_at = |peer: &Instance| peer.address.same(&at) || (peer.address.ip.is_some() && at.ip.is_none());
    if group.peers.get(run_id).is_some_and(is_at) {
        return;
    }
    // This is a delayed hello from this daemon itself. It has the id that this daemon had before it lost its
    // file.
    if !group.peers.contains(run_id) && cx.is_own_address(&at) {
        return;
    }
    let answered = cx.shared.introductions.find(run_id, &at).is_some_and(|known| known.answered);
    if !answered {
        introductions::ask(group, run_id, &at, text, &mut cx);
        return;
    }
    if group.peers.contains(run_id) {
        move_peer(&mut cx, groups, id, hello, &at);
    } else if !add_peer(&mut cx, groups, id, run_id, at) {
        return;
    }
    cx.shared.marked.insert(id);
    cx.save();
}

/// A peer has confirmed its id at another address. Records the address in all groups.
fn move_peer(cx: &mut Context<'_>, groups: &mut Groups, id: GroupId, hello: &Hello<'_>, at: &Address) {
    let run_id = hello.run_id;
    let mut others = 0;
    for group in groups.values_mut() {
        let Some(peer) = group.peers.get_mut(run_id) else { continue };
        peer.address = at.clone();
        let link = peer.link;
        if group.id != id {
            others += 1;
            continue;
        }
        let rest = format!(" ip {} port {} for {run_id}", hello.host, hello.port);
        cx.event(Level::Notice, "+sentinel-address-switch", group, &InstanceRef::Primary, &rest);
        cx.drop_link(link);
        if let Some(link) = cx.shared.links.get_mut(link) {
            link.retry_at_once();
            link.restart_clock(cx.now);
        }
    }
    if others > 0
        && let Some(group) = groups.get(&id)
    {
        let rest = format!(" {others} additional matching instances");
        cx.event(
            Level::Notice,
            "+sentinel-address-update",
            group,
            &InstanceRef::Peer(run_id.to_owned()),
            &rest,
        );
    }
}

/// Adds a peer, in place of one that had its address before. Returns false if there is no room for it.
fn add_peer(cx: &mut Context<'_>, groups: &mut Groups, id: GroupId, run_id: &str, at: Address) -> bool {
    let Some(group) = groups.get(&id) else { return false };
    let replaced = group.peers.values().find(|peer| peer.address.same(&at)).map(|peer| peer.name.clone());
    if let Some(old) = replaced {
        // The process at that address has a new id. The old id is removed from all groups.
        cx.event(Level::Notice, "+sentinel-invalid-addr", group, &InstanceRef::Peer(old.clone()), "");
        for other in groups.values_mut() {
            if registry::remove_peer(other, &old, cx) {
                cx.shared.marked.insert(other.id);
            }
        }
    }
    let Some(group) = groups.get_mut(&id) else { return false };
    let linked = cx.shared.peer_links.contains_key(run_id);
    if group.peers.len() >= MAX_PEERS || (!linked && cx.shared.peer_links.len() >= MAX_DAEMONS) {
        return false;
    }
    registry::add_peer(group, run_id, at, cx);
    send_early_hello(group, cx);
    cx.event(Level::Notice, "+sentinel", group, &InstanceRef::Peer(run_id.to_owned()), "");
    if group.peers.len() == MAX_PEERS {
        let text = format!(
            "Group '{}' has {MAX_PEERS} other Sentinels: no more are added until SENTINEL RESET",
            group.name
        );
        cx.log(Level::Warning, Some(group), text);
    }
    true
}

/// The newer configuration is on the disk, or its save has failed or hangs. Follows it.
pub(crate) fn adopted(group: &mut Group, cx: &mut Context<'_>) {
    // An even newer configuration may have replaced it, and waits for its own save.
    let waits = |save| cx.shared.saves.is_waiting(save) && !cx.shared.disk.hangs(cx.now);
    if group.adoption.as_ref().is_none_or(|adoption| waits(adoption.save)) {
        return;
    }
    let Some(adoption) = group.adoption.take() else { return };
    // The primary that a wrongly configured replica reported has no newer epoch.
    let reported = adoption.from.is_empty() && adoption.epoch == group.config_epoch;
    if adoption.epoch <= group.config_epoch && !reported {
        return;
    }
    group.config_epoch = adoption.epoch;
    if adoption.address.same(&group.primary.address) {
        // An attempt of an older epoch ends, however far it is: its replica is not the primary.
        if group.failover.as_ref().is_some_and(|failover| failover.epoch <= adoption.epoch) {
            attempt::supersede(group, cx);
            group.attempts.set_turn(group.odown_since.map(|_| cx.now));
        }
        cx.shared.marked.insert(group.id);
        return;
    }
    let from = InstanceRef::Peer(adoption.from);
    if group.get(&from).is_some() {
        cx.event(Level::Warning, "+config-update-from", group, &from, "");
    }
    let old = group.primary.address.clone();
    registry::announce_switch(group, &adoption.address, cx);
    attempt::supersede(group, cx);
    registry::switch(group, adoption.address.clone(), cx);
    registry::queue_reconfig_script(group, "observer", &old, &adoption.address, cx);
}
