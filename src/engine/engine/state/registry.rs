//! Adds, changes and removes groups, replicas and peers.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::addresses::{Address, address};
use super::assessment::Assessment;
use super::ballot::Ballot;
use super::context::Context;
use super::copies::Copies;
use super::decisions::Decisions;
use super::displaced::Displaced;
use super::fast_down::FastDown;
use super::faults::Mistake;
use super::forwarders::Forwarders;
use super::group::{Group, Options};
use super::instance::{DataNode, Instance, InstanceRef, Kind};
use super::instances::Instances;
use super::links::LinkId;
use super::maintenance::{Pause, Rounds};
use super::marker::Marker;
use super::owners::Owner;
use super::refusals::Refusals;
use super::strict::Strict;
use super::switchover::MissingRights;
use super::{State, unlisted};
use crate::engine::state::attempts::Attempts;
use crate::engine::switchover::Order;
use crate::protocol::resp::Reply;
use crate::protocol::role::Role;
use crate::types::action::{Actions, Level};
use crate::types::ids::GroupId;
use crate::types::maintenance::SavedPause;
use crate::types::settings::{GroupSettings, HostPort, KnownSentinel, Node, Settings, StrictChange};
use crate::types::strict::Share;
use crate::types::time::Time;

/// Adds a group with its known replicas and peers, from the configuration file or from SENTINEL MONITOR.
pub(crate) fn add_group(state: &mut State, settings: GroupSettings, now: Time) -> GroupId {
    state.next_group += 1;
    let id = GroupId(state.next_group);
    let duties = state.shared.duties;
    let link = state.shared.links.create(duties.subscribe, now);
    state.shared.owners.insert(link, Owner::Node(id, InstanceRef::Primary));
    let mut settings = settings;
    let configured_primary = settings.primary.clone();
    if !duties.discover {
        settings = GroupSettings {
            primary: HostPort::nowhere(),
            config_epoch: 0,
            known_replicas: Vec::new(),
            known_sentinels: Vec::new(),
            pause: SavedPause::default(),
            share: Share::default(),
            ..settings
        };
    }
    let primary = address(&settings.primary.host, settings.primary.port, &state.shared.names);
    let has_no_peers = settings.known_sentinels.is_empty();
    let discovery_until = has_no_peers.then(|| now + state.shared.periods.discovery());
    let fast_down_after = state.shared.node.fast_down_after.get(&settings.name).copied();
    let empty_replica_wait = state.shared.node.empty_replica_wait.get(&settings.name).copied();
    let majority_quorum = state.shared.node.majority_quorum.contains(&settings.name);
    let strict =
        StrictChange::wanted(settings.strict_change, state.shared.node.strict_directive(&settings.name));
    let mut group = Group {
        id,
        name: settings.name.clone(),
        options: Options {
            quorum: settings.quorum,
            majority_quorum,
            down_after: settings.down_after,
            failover_timeout: settings.failover_timeout,
            parallel_syncs: settings.parallel_syncs,
            notification_script: settings.notification_script,
            client_reconfig_script: settings.client_reconfig_script,
            auth_pass: settings.auth_pass,
            former_pass: None,
            auth_user: settings.auth_user,
            reboot_down_after: settings.reboot_down_after,
            fast_down_after: fast_down_after.unwrap_or_default(),
            empty_replica_wait,
            closed_for: None,
            strict,
            durability: state.shared.durability.get(&settings.name).copied().unwrap_or_default(),
            renamed: settings.renamed_commands,
        },
        primary: Instance::new(Kind::Primary, settings.name.as_str().to_owned(), primary, link, now),
        replicas: Instances::default(),
        peers: Instances::default(),
        former: Instances::default(),
        histories: Vec::new(),
        copies: Copies::default(),
        marker: Marker::default(),
        has_second_name: false,
        odown_since: None,
        fast: FastDown::default(),
        config_epoch: settings.config_epoch,
        ballot: Ballot::restored(settings.leader_epoch),
        attempts: Attempts::default(),
        failover: None,
        failover_ordered_at: None,
        forceable_epoch: None,
        order: Order::default(),
        writes_held_until: None,
        missing_rights: MissingRights::new(),
        refuses_write_pause: false,
        pause: Pause::restored(settings.pause, state.shared.node.began_at, now),
        assessment: Assessment::default(),
        decisions: Decisions::default(),
        rounds: Rounds::default(),
        syncs: super::syncs::Syncs::default(),
        refusals: Refusals::default(),
        forwarders: Forwarders::default(),
        demotions: BTreeMap::new(),
        strict: Strict {
            record: settings.share.stored.record.clone(),
            share: settings.share,
            ..Strict::default()
        },
        adoption: None,
        inquiry: None,
        refuted_at: None,
        outvoted: None,
        generation: 0,
        confirmation: None,
        discovery_until,
        discovery_paused_until: None,
        early_hello_at: None,
        reply_cache: None,
        primary_confirmed: false,
        stepped_at: None,
        duties,
        service: None,
        configured_primary,
        primary_is_absent: false,
        down_evidence: None,
    };
    let mut out = Actions::new();
    let (mut cx, _) = state.split(now, &mut out);
    // Like `add_replica`, but finds duplicates with sets: comparing all pairs is too slow for a long file.
    let (mut ips, mut hosts) = (BTreeSet::new(), BTreeSet::new());
    for replica in settings.known_replicas {
        let at = address(&replica.host, replica.port, &cx.shared.names);
        let new_ip = at.ip.is_none_or(|ip| ips.insert((ip, at.port)));
        let new_host = hosts.insert((at.host.to_ascii_lowercase(), at.port));
        if new_ip && new_host && at.port != 0 && !at.same(&group.primary.address) {
            insert_replica(&mut group, at, &mut cx);
        }
    }
    for peer in settings.known_sentinels {
        let at = address(&peer.addr.host, peer.addr.port, &cx.shared.names);
        add_peer(&mut group, peer.run_id.as_str(), at, &mut cx);
    }
    state.shared.index.add(&settings.name, id);
    state.groups.insert(id, group);
    state.groups_changed = true;
    state.shared.marked.insert(id);
    id
}

/// Removes a group: SENTINEL REMOVE.
pub(crate) fn remove(state: &mut State, id: GroupId, now: Time, out: &mut Actions) {
    let Some(mut group) = state.groups.remove(&id) else { return };
    state.shared.index.remove(&group.name);
    state.groups_changed = true;
    let (mut cx, _) = state.split(now, out);
    cx.event(Level::Warning, "-monitor", &group, &InstanceRef::Primary, "");
    for round in group.rounds.open.values() {
        cx.reply(round.client, Reply::NO_SUCH_GROUP);
    }
    forget_replicas(&mut group, &mut cx);
    forget_peers(&mut group, &mut cx);
    cx.release(group.primary.link);
    cx.shared.owners.remove(&group.primary.link);
    state.shared.timers.set(super::timers::Key::Group(id), None);
}

/// What the configuration file must hold. A promotion or adoption that is being saved counts as done.
#[must_use]
pub(crate) fn snapshot(state: &State) -> Settings {
    let shared = &state.shared;
    Settings {
        my_id: Some(state.my_id()),
        current_epoch: shared.current_epoch,
        allow_scripts_reconfig: shared.allow_scripts_reconfig,
        resolve_hostnames: shared.names.enabled,
        announce_hostnames: shared.announce_hostnames,
        announce_ip: shared.announce_ip.clone(),
        announce_port: shared.announce_port,
        sentinel_user: shared.sentinel_user.clone(),
        sentinel_pass: shared.sentinel_pass.clone(),
        groups: state
            .groups
            .values()
            .filter(|group| group.service.is_none())
            .map(|group| saved(group, shared.announce_hostnames, shared.names.enabled, &shared.node))
            .collect(),
    }
}

fn saved(group: &Group, hostnames: bool, names: bool, node: &Node) -> GroupSettings {
    let failover = group.failover.as_ref();
    let committing = failover.filter(|failover| failover.committing.is_some());
    let chosen = committing.and_then(|failover| group.replicas.get(failover.promoted.as_deref()?));
    let (primary, config_epoch) = match (&group.adoption, chosen, committing) {
        (Some(adoption), ..) => (&adoption.address, adoption.epoch),
        (None, Some(chosen), Some(failover)) => (&chosen.address, failover.epoch),
        (None, ..) => (&group.current().address, group.config_epoch),
    };
    let moved = !primary.same(&group.primary.address);
    // The new primary is no longer listed as a replica. The old primary takes its place.
    let mut known_replicas: Vec<_> = group
        .replicas
        .values()
        .map(|replica| if moved && replica.address.same(primary) { &group.primary } else { replica })
        .map(|instance| instance.address.saved(hostnames))
        .collect();
    let old = group.primary.address.saved(hostnames);
    if moved && !known_replicas.contains(&old) {
        known_replicas.push(old);
    }
    // Two names may have turned out to be one address, and host names may have been disabled since. A file
    // with either could not be loaded again.
    let is_loadable = |at: &HostPort| names || at.host.parse::<IpAddr>().is_ok();
    let mut seen = BTreeSet::new();
    known_replicas.retain(|at| is_loadable(at) && seen.insert(at.clone()));
    let known_sentinels = group.peers.values().map(|peer| KnownSentinel {
        addr: peer.address.saved(hostnames),
        run_id: peer.run_id.as_str().into(),
    });
    let options = &group.options;
    GroupSettings {
        name: group.name.clone(),
        primary: if primary.is_known() { primary.saved(hostnames) } else { group.configured_primary.clone() },
        quorum: group.quorum(),
        down_after: options.down_after,
        failover_timeout: options.failover_timeout,
        parallel_syncs: options.parallel_syncs,
        notification_script: options.notification_script.clone(),
        client_reconfig_script: options.client_reconfig_script.clone(),
        auth_pass: options.auth_pass.clone(),
        auth_user: options.auth_user.clone(),
        reboot_down_after: options.reboot_down_after,
        config_epoch,
        leader_epoch: group.ballot.epoch,
        known_replicas,
        known_sentinels: known_sentinels.filter(|known| is_loadable(&known.addr)).collect(),
        renamed_commands: options.renamed.clone(),
        share: group.strict.share.clone(),
        pause: group.pause.saved(node.began_at),
        strict_change: StrictChange::new(options.strict, node.strict_directive(&group.name)),
    }
}

/// Adds a replica, unless the group already has a node at that address. (A primary that lists itself would
/// otherwise become a replica of itself.) Returns the key of a new replica.
pub(crate) fn add_replica(group: &mut Group, at: &Address, cx: &mut Context<'_>) -> Option<String> {
    if at.same(&group.primary.address) || group.replicas.values().any(|known| known.address.same(at)) {
        return None;
    }
    if group.decisions.detached_until(at).is_some_and(|until| cx.now < until) {
        return None;
    }
    insert_replica(group, at.clone(), cx)
}

/// Adds a replica at an address that no other replica has. Returns its key.
fn insert_replica(group: &mut Group, at: Address, cx: &mut Context<'_>) -> Option<String> {
    // A replica that has moved since may still hold the first key.
    let mut keys =
        [cx.shared.announce_hostnames, true].map(|hostnames| at.shown_with_port(hostnames)).into_iter();
    let key = keys.find(|key| !group.replicas.contains(key))?;
    let link = cx.shared.links.create(group.duties.subscribe, cx.now);
    cx.shared.owners.insert(link, Owner::Node(group.id, InstanceRef::Replica(key.clone())));
    group.replicas.insert(Instance::new(Kind::Replica, key.clone(), at, link, cx.now));
    Some(key)
}

/// Adds a peer. Groups share the link to it.
pub(crate) fn add_peer(group: &mut Group, run_id: &str, at: Address, cx: &mut Context<'_>) {
    let link = match cx.shared.peer_links.get(run_id) {
        Some(&link) => {
            cx.shared.links.share(link);
            link
        }
        None => {
            let link = cx.shared.links.create(false, cx.now);
            cx.shared.peer_links.insert(run_id.to_owned(), link);
            cx.shared.owners.insert(link, Owner::Peer(run_id.to_owned()));
            link
        }
    };
    let mut peer = Instance::new(Kind::Peer, run_id.to_owned(), at, link, cx.now);
    run_id.clone_into(&mut peer.run_id);
    group.peers.insert(peer);
}

/// Removes a peer from this group. Returns whether it was there.
pub(crate) fn remove_peer(group: &mut Group, run_id: &str, cx: &mut Context<'_>) -> bool {
    let Some(peer) = group.peers.remove(run_id) else { return false };
    cx.release(peer.link);
    if cx.shared.links.get(peer.link).is_none() {
        cx.shared.owners.remove(&peer.link);
    }
    true
}

fn forget_peers(group: &mut Group, cx: &mut Context<'_>) {
    for run_id in group.peers.names().cloned().collect::<Vec<_>>() {
        remove_peer(group, &run_id, cx);
    }
}

fn forget_replicas(group: &mut Group, cx: &mut Context<'_>) {
    for replica in group.replicas.take().chain(group.former.take()) {
        cx.release(replica.link);
        cx.shared.owners.remove(&replica.link);
    }
}

/// Returns a group to the state of a newly configured one, at its present address. Epochs and settings stay,
/// and so do the peers if `keep_peers`.
pub(crate) fn reset(group: &mut Group, keep_peers: bool, cx: &mut Context<'_>) {
    let known = group.replicas.values().chain(group.former.values());
    let known = known.filter(|_| !keep_peers && group.duties.discover);
    let known: Vec<Address> = known.map(|replica| replica.address.clone()).collect();
    forget_replicas(group, cx);
    for address in known {
        unlisted::add(group, address, cx);
    }
    if !keep_peers {
        // Until the daemons are discovered again, their former number counts for the quorum.
        group.options.quorum = group.quorum();
        forget_peers(group, cx);
        group.refusals = Refusals::default();
        group.discovery_until = Some(cx.now + cx.shared.periods.discovery());
    }
    group.writes_held_until = None;
    group.refuses_write_pause = false;
    group.ballot.leader = None;
    group.attempts = Attempts::default();
    group.forceable_epoch = None;
    group.inquiry = None;
    group.outvoted = None;
    group.confirmation = None;
    forget_primary_process(group, cx);
}

/// Forgets what is known about the process that was the primary: another process is expected at its address.
pub(crate) fn forget_primary_process(group: &mut Group, cx: &mut Context<'_>) {
    cx.drop_link(group.primary.link);
    if let Some(link) = cx.shared.links.get_mut(group.primary.link) {
        link.restart_clock(cx.now);
        link.retry_at_once();
        (link.was_ok, link.refused_on) = (false, None);
    }
    group.odown_since = None;
    group.fast.contradict();
    group.assessment = Assessment::default();
    if !cx.shared.faults.makes(Mistake::OldOpinions) {
        group.void_opinions();
    }
    group.primary.run_id.clear();
    group.primary.down_since = None;
    group.primary.last_down_at = None;
    group.primary.last_up_at = None;
    if let Some(data) = group.primary.data_mut() {
        let fresh = DataNode::new(Role::Primary, cx.now);
        let DataNode { info_at, alive_at, served_at, .. } = *data;
        *data = DataNode { info_at, info_text: data.info_text.take(), alive_at, served_at, ..fresh };
    }
}

/// The primary was promoted again, so its data count. Ends all doubts about it.
pub(crate) fn accept_primary(group: &mut Group, cx: &mut Context<'_>) {
    group.copies.accepted.clone_from(&group.primary.run_id);
    for data in group.replicas.values_mut().filter_map(Instance::data_mut) {
        data.promotion = None;
    }
    end_outage(group, cx);
}

/// The primary has a new epoch at the same address, and is observed anew.
pub(crate) fn end_outage(group: &mut Group, cx: &mut Context<'_>) {
    for (holds, event) in [(group.primary.is_down(), "-sdown"), (group.odown_since.is_some(), "-odown")] {
        if holds {
            cx.event(Level::Warning, event, group, &InstanceRef::Primary, "");
        }
    }
    forget_primary_process(group, cx);
}

/// Makes the instance at `to` the group's primary. All others become its replicas.
pub(crate) fn switch(group: &mut Group, to: Address, cx: &mut Context<'_>) {
    let was_primary = group.primary.data().filter(|data| data.role == Role::Primary);
    let history = was_primary.and_then(|data| data.history);
    let had_restarted = group.copies.restart().is_some() || was_primary.is_some_and(|data| data.loading);
    let displaced =
        Displaced::new(cx.now, group.primary.run_id.clone(), history.map(|it| it.id), had_restarted);
    // What stays true of a node, although all instances are made anew.
    let kept = |node: &Instance, displaced: Option<Displaced>, now: Time| {
        let data = node.data()?;
        let (linked_run_id, announced) = (data.linked_run_id.clone(), data.announced);
        let promotion = data.promotion.filter(|promotion| promotion.is_apart);
        Some((
            node.address.clone(),
            DataNode {
                displaced,
                linked_run_id,
                announced,
                promotion,
                absence: data.absence,
                ..DataNode::new(Role::Replica, now)
            },
        ))
    };
    let known = group.replicas.values().filter_map(|replica| {
        let displaced = replica.data()?.displaced.clone();
        kept(replica, displaced.map(|displaced| displaced.after_switch_from(history)), cx.now)
    });
    let all = known.chain(kept(&group.primary, Some(displaced), cx.now));
    let (new, others): (Vec<_>, Vec<_>) =
        all.filter(|(address, _)| address.is_known()).partition(|(address, _)| address.same(&to));
    reset(group, true, cx);
    group.primary.address = to;
    if let Some(data) = group.primary.data_mut() {
        *data = DataNode {
            announced: new.iter().all(|(_, data)| data.announced),
            ..DataNode::new(Role::Primary, cx.now)
        };
    }
    for (address, kept) in others {
        if let Some(key) = add_replica(group, &address, cx) {
            if let Some(data) = group.replicas.get_mut(&key).and_then(Instance::data_mut) {
                *data = kept;
            }
            cx.event(Level::Notice, "+slave", group, &InstanceRef::Replica(key), "");
        }
    }
    cx.save();
    cx.shared.marked.insert(group.id);
}

/// Queues the client-reconfig-script, if one is configured.
pub(crate) fn queue_reconfig_script(
    group: &Group,
    role: &str,
    from: &Address,
    to: &Address,
    cx: &mut Context<'_>,
) {
    let Some(script) = &group.options.client_reconfig_script else { return };
    let hostnames = cx.shared.announce_hostnames;
    let argv = vec![
        script.clone(),
        group.name.as_str().to_owned(),
        role.to_owned(),
        "start".to_owned(),
        from.shown(hostnames),
        from.port.to_string(),
        to.shown(hostnames),
        to.port.to_string(),
    ];
    cx.shared.scripts.queue(argv);
}

/// Emits `+monitor`.
pub(crate) fn announce_monitor(group: &Group, cx: &mut Context<'_>) {
    let rest = format!(" quorum {}", group.quorum());
    cx.event(Level::Warning, "+monitor", group, &InstanceRef::Primary, &rest);
}

/// Removes a replica. Returns whether it was there.
pub(crate) fn forget_replica(group: &mut Group, key: &str, cx: &mut Context<'_>) -> bool {
    let Some(replica) = group.replicas.remove(key) else { return false };
    cx.release(replica.link);
    cx.shared.owners.remove(&replica.link);
    true
}

/// Closes the links to all peers, so that they reconnect with new credentials.
pub(crate) fn drop_peer_links(state: &mut State, now: Time, out: &mut Actions) {
    let (mut cx, groups) = state.split(now, out);
    let links: Vec<LinkId> = cx.shared.peer_links.values().copied().collect();
    for link in links {
        cx.drop_link(link);
    }
    cx.shared.marked.extend(groups.keys());
}

/// Emits `+switch-master`, the event from which clients learn of the new primary.
pub(crate) fn announce_switch(group: &Group, to: &Address, cx: &mut Context<'_>) {
    let [old, new] = [&group.primary.address, to].map(|address| address.saved(cx.shared.announce_hostnames));
    let payload = format!("{} {} {} {} {}", group.name, old.host, old.port, new.host, new.port);
    cx.group_event(Level::Warning, "+switch-master", group, payload);
}
