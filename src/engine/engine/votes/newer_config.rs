//! Newer configurations that hellos name.
//!
//! Any client that may publish can send a hello. So a hello alone changes no primary: it is a reason to ask.
//! The configuration is followed as soon as one of these confirms it, each over a connection that this daemon
//! has opened:
//!
//! - The named node is a known replica of the group and reports itself as a primary, and its data continue
//!   the group's history. A former primary that is back doesn't qualify.
//! - The present primary follows the named node.
//! - A known daemon holds it because of SENTINEL FAILOVER with OVERWRITE, and the node reports itself as a primary.
//! - A majority of the daemons that reply hold that configuration.
//! - A known daemon holds it, the named node is a known replica that reports itself as a primary, and the histories
//!   can't tell more: the present primary has started anew, and the named node has not followed it since.
//! - The daemon that this one voted for in that epoch holds it, and either the present primary doesn't work
//!   as a primary, or the named node does.
//!
//! Only hellos about known replicas are kept, one for each replica, and the last reply of each peer. So a
//! flood of forged hellos can't displace a true one.

use std::time::Duration;

use crate::engine::monitor::requests;
use crate::engine::state::addresses::{Address, address};
use crate::engine::state::ballot::MAX_RAISE;
use crate::engine::state::context::{Context, Deferred, Saved, words};
use crate::engine::state::failover::{Adoption, FailoverState};
use crate::engine::state::faults::Mistake;
use crate::engine::state::group::Group;
use crate::engine::state::instance::{DataNode, Instance, InstanceRef};
use crate::engine::state::links::{MAX_PENDING, Request, Tag};
use crate::engine::state::newer_config::{Inquiry, NewerConfig, PeerConfig};
use crate::engine::state::registry;
use crate::protocol::copy::Relation;
use crate::protocol::hello::{ABSURD_EPOCH, Hello};
use crate::protocol::history::History;
use crate::protocol::instance_flags;
use crate::protocol::resp::Reply;
use crate::protocol::role::Role;
use crate::types::action::Level;
use crate::types::time::Time;

/// How long a peer's reply is awaited. After that the majority is counted without this peer.
const PATIENCE: Duration = Duration::from_secs(1);
/// The same instance is not asked again within this time, however many hellos come.
const ROUND: Duration = Duration::from_millis(250);
/// A hello is void after this time. Hellos come every two seconds.
const VALID: Duration = Duration::from_secs(5);
/// While a hello names a node that can't be asked, other nodes are not reconfigured for up to this time.
const UNREACHABLE_HOLD: Duration = Duration::from_secs(60);
/// After hellos were found to be wrong, further ones delay nothing for this time.
const REFUTED_PAUSE: Duration = Duration::from_secs(10);
/// No more INFO is sent while this many requests have no reply.
const MAX_INFO_PENDING: u32 = 3;

/// The latest epoch of which this daemon holds a configuration, or is about to.
fn newest_epoch(group: &Group) -> u64 {
    let committing = group.failover.as_ref().filter(|failover| failover.committing.is_some());
    let newest_epoch = group.adoption.as_ref().map_or(group.config_epoch, |adoption| adoption.epoch);
    committing.map_or(newest_epoch, |failover| failover.epoch.max(newest_epoch))
}

/// Notes the configuration in a hello, if it is newer than this daemon's. An address that can't be resolved,
/// or that no node can have, is ignored: a later hello can still bring a better one.
pub(crate) fn note_hello(group: &mut Group, hello: &Hello<'_>, primary: Address, cx: &mut Context<'_>) {
    // Without the IP address of its own primary this daemon can't tell whether the hello names another one.
    let own = &group.primary.address;
    let awaited = own.ip.is_none() && cx.shared.names.is_awaited(&own.host, cx.now);
    if hello.config_epoch <= newest_epoch(group) || !is_valid_address(&primary) || awaited {
        return;
    }
    let (from, epoch, now) = (hello.run_id.to_owned(), hello.config_epoch, cx.now);
    if cx.shared.faults.makes(Mistake::FollowUnverifiedHellos) || follows(&group.primary, &primary, cx) {
        follow(group, from, primary, capped_epoch(epoch, cx), cx);
        return;
    }
    let named = group.replicas.values_mut().find(|replica| replica.address.same(&primary));
    if let Some(data) = named.and_then(Instance::data_mut) {
        // The lower epoch is kept. The next hello corrects an epoch that is too low, but not one that is too
        // high.
        let lower = data.newer_config.take().filter(|config| is_valid(config, now) && config.epoch < epoch);
        data.newer_config = Some(NewerConfig {
            heard_at: now,
            ..lower.unwrap_or(NewerConfig { from, epoch, heard_at: now })
        });
    }
    match &mut group.inquiry {
        Some(inquiry) => inquiry.heard_at = now,
        None => group.inquiry = Some(Inquiry { opened_at: now, heard_at: now }),
    }
    cx.shared.marked.insert(group.id);
}

/// Whether a newer configuration is being verified. Meanwhile this daemon doesn't act on its present one: it
/// starts and continues no failover, and reconfigures no data node. Forged hellos can't block it for long.
pub(crate) fn is_pending(group: &Group, cx: &mut Context<'_>) -> bool {
    let Some(inquiry) = group.inquiry else { return false };
    let refuted = group.refuted_at.is_some_and(|at| cx.now < at + REFUTED_PAUSE);
    !refuted && !cx.due(inquiry.opened_at + PATIENCE, "newer configuration")
}

/// Asks the peers and the named data nodes, and follows a configuration that they confirm.
pub(crate) fn verify(group: &mut Group, cx: &mut Context<'_>) {
    let Some(inquiry) = group.inquiry else { return };
    if cx.due(inquiry.heard_at + VALID, "newer configuration") {
        group.inquiry = None;
        return;
    }
    let due = |asked_at: Option<Time>, cx: &mut Context<'_>| {
        let asked_at = asked_at.filter(|at| *at >= inquiry.opened_at);
        asked_at.is_none_or(|at| at < inquiry.heard_at && cx.due(at + ROUND, "newer configuration"))
    };
    for name in group.peers.names().cloned().collect::<Vec<_>>() {
        let asked_at = group.peers.get(&name).and_then(Instance::peer).and_then(|peer| peer.config.asked_at);
        if due(asked_at, cx) {
            ask_config(group, &name, cx);
        }
    }
    for which in group.instance_refs() {
        let Some(data) = group.get(&which).and_then(Instance::data) else { continue };
        let matters = which == InstanceRef::Primary || is_named_as_primary(data, cx.now);
        if matters && data.info_pending < MAX_INFO_PENDING && due(data.info_sent_at, cx) {
            requests::ask_info(group, &which, cx);
        }
    }
    decide(group, cx);
}

/// Follows a configuration that is confirmed. Ends the inquiry when all instances that could be asked deny
/// it.
pub(crate) fn decide(group: &mut Group, cx: &mut Context<'_>) {
    let Some(inquiry) = group.inquiry else { return };
    let newest_epoch = newest_epoch(group);
    let awaited = !cx.due(inquiry.opened_at + PATIENCE, "newer configuration");
    let answers = answers(group, inquiry, cx);
    let silent = if awaited { count_silent(group, inquiry, cx) } else { 0 };
    if let Some((from, to, epoch)) = confirmed_by_administrator(group, &answers, cx) {
        if to.same(&group.primary.address) {
            registry::accept_primary(group, cx);
        }
        return follow(group, from, to, epoch, cx);
    }
    let confirmed = confirmed_by_node(group, cx)
        .or_else(|| confirmed_by_majority(group, &answers, silent, cx))
        .or_else(|| confirmed_by_leader(group, &answers, cx));
    if let Some((from, to, epoch)) = confirmed {
        follow(group, from, to, epoch, cx);
        return;
    }
    let has_not_replied = |data: &DataNode| {
        let config = data
            .newer_config
            .as_ref()
            .filter(|config| is_valid(config, cx.now) && config.epoch > newest_epoch);
        config.is_some() && data.info_at.is_none_or(|at| at < inquiry.opened_at)
    };
    let nodes_are_awaited =
        awaited && group.replicas.values().filter_map(Instance::data).any(has_not_replied);
    if silent > 0 || nodes_are_awaited || answers.iter().any(|answer| answer.config.epoch > newest_epoch) {
        return;
    }
    // A daemon that can't be reached may hold that configuration. So the hellos are only discarded if all
    // peers deny it.
    let denied = answers.len() == group.peers.len() && answers.iter().all(|answer| !answer.config.doubts);
    group.inquiry = None;
    group.refuted_at = Some(cx.now);
    if denied {
        for data in group.replicas.values_mut().filter_map(Instance::data_mut) {
            data.newer_config = None;
        }
    }
}

/// What a peer replied about its configuration.
struct ConfigAnswer<'g> {
    run_id: &'g str,
    config: &'g PeerConfig,
    primary: Address,
}

/// The replies in this inquiry, from peers that monitor the group.
fn answers<'g>(group: &'g Group, inquiry: Inquiry, cx: &Context<'_>) -> Vec<ConfigAnswer<'g>> {
    let answer = |peer: &'g Instance| {
        let config = &peer.peer()?.config;
        let (host, port) = config.primary.as_ref().filter(|_| config.is_answered_since(inquiry.opened_at))?;
        let primary = address(host, *port, &cx.shared.names);
        Some(ConfigAnswer { run_id: &peer.run_id, config, primary })
    };
    group.peers.values().filter_map(answer).collect()
}

/// The number of peers that are up and connected, and have not replied yet.
fn count_silent(group: &Group, inquiry: Inquiry, cx: &Context<'_>) -> usize {
    let is_silent = |peer: &&Instance| {
        let answered = peer.peer().is_some_and(|peer| peer.config.is_answered_since(inquiry.opened_at));
        let is_connected = cx.shared.links.get(peer.link).is_some_and(|link| link.is_established());
        !answered && is_connected && !peer.is_down()
    };
    group.peers.values().filter(is_silent).count()
}

/// A newer configuration that an administrator has imposed on a known daemon, if that node is a primary.
fn confirmed_by_administrator(
    group: &Group,
    answers: &[ConfigAnswer<'_>],
    cx: &Context<'_>,
) -> Option<(String, Address, u64)> {
    let is_primary = |node: &&Instance| node.data().is_some_and(|data| data.role == Role::Primary);
    let primaries = || group.replicas.values().chain([&group.primary]).filter(is_primary);
    let mut newer = answers.iter().filter(|it| it.config.overwrites && it.config.epoch > newest_epoch(group));
    let answer = newer.find(|it| primaries().any(|node| node.address.same(&it.primary)))?;
    Some((answer.run_id.to_owned(), answer.primary.clone(), capped_epoch(answer.config.epoch, cx)))
}

/// A replica that a hello names as the primary, and that reports itself as one.
fn confirmed_by_node(group: &Group, cx: &Context<'_>) -> Option<(String, Address, u64)> {
    let newest_epoch = newest_epoch(group);
    let named = group.replicas.values().filter_map(|replica| {
        let data = replica.data()?;
        let config = data
            .newer_config
            .as_ref()
            .filter(|config| is_valid(config, cx.now) && config.epoch > newest_epoch)?;
        let answers = data.role == Role::Primary && data.freshness.is_fresh(cx.now);
        let confirmed = answers && !was_replaced(group, replica) && continues_history(group, replica);
        confirmed.then(|| (config.from.clone(), replica.address.clone(), capped_epoch(config.epoch, cx)))
    });
    named.max_by_key(|(_, _, epoch)| *epoch)
}

/// Whether a node was the primary before the present one, and has not been a replica since. It shares a
/// history with the group, but lacks what was written after its replacement.
///
/// Such a node still writes the history that the present primary continues, or it was restarted and continues
/// that history itself. So does a replica that was promoted instead of the present primary, on the other side
/// of a partition. Its process shows the difference: it was a replica.
fn was_replaced(group: &Group, node: &Instance) -> bool {
    let Some(data) = node.data() else { return false };
    let present = group.primary.data().and_then(|data| data.history);
    let replaced = present.and_then(|history| history.previous);
    let is_replaced =
        |own: History| Some(own.id) == replaced || (own.previous == replaced && !node.was_replica());
    data.displaced.is_some() || (replaced.is_some() && data.history.is_some_and(is_replaced))
}

/// Whether the data of a node continue what it held as a replica, or share a history with another node of the
/// group. True while too little is known.
fn continues_history(group: &Group, node: &Instance) -> bool {
    let Some(data) = node.data() else { return false };
    let Some(own) = data.history else { return true };
    let others = group.replicas.values().filter(|other| other.name != node.name);
    let histories = std::iter::once(&group.primary).chain(others).filter_map(|other| other.data()?.history);
    let ids = histories.flat_map(|history| [Some(history.id), history.previous]);
    let mut ids = ids.chain([data.replica_history]).flatten().peekable();
    ids.peek().is_none() || ids.any(|id| id == own.id || Some(id) == own.previous)
}

/// A newer configuration that a majority of the replying daemons hold. If their epochs differ, the lowest
/// counts.
fn confirmed_by_majority(
    group: &Group,
    answers: &[ConfigAnswer<'_>],
    silent: usize,
    cx: &mut Context<'_>,
) -> Option<(String, Address, u64)> {
    // Some daemons may not be known yet.
    if group.discovery_until.is_some_and(|until| !cx.due(until, "other daemons")) {
        return None;
    }
    let newest_epoch = newest_epoch(group);
    let newer = || {
        answers
            .iter()
            .filter(|answer| answer.config.epoch > newest_epoch && is_valid_address(&answer.primary))
    };
    newer().find_map(|answer| {
        let same = newer().filter(|other| other.primary.same(&answer.primary));
        let lowest = same.clone().map(|other| other.config.epoch).min()?;
        let holds = same.count() * 2 > answers.len() + silent;
        holds.then(|| (answer.run_id.to_owned(), answer.primary.clone(), lowest))
    })
}

/// A newer configuration that the leader holds. The leader is the daemon that got this daemon's vote in that
/// epoch. The configuration counts only if the present primary doesn't work as a primary, or if the named
/// node does. Any daemon may confirm a later epoch of the present primary, because this changes no role.
fn confirmed_by_leader(
    group: &Group,
    answers: &[ConfigAnswer<'_>],
    cx: &Context<'_>,
) -> Option<(String, Address, u64)> {
    let (newest_epoch, works) = (newest_epoch(group), group.primary_works());
    let confirmed = answers.iter().find(|answer| {
        let is_primary = |replica: &Instance| {
            replica.address.same(&answer.primary)
                && replica.data().is_some_and(|data| data.role == Role::Primary)
        };
        let is_leader = group.ballot.is_for(answer.run_id, answer.config.epoch)
            && (!works || group.replicas.values().any(is_primary));
        let is_survivor =
            group.replicas.values().any(|node| is_primary(node) && outlived_primary(group, node, cx));
        let is_present = works && answer.primary.same(&group.primary.address);
        answer.config.epoch > newest_epoch
            && is_valid_address(&answer.primary)
            && (is_leader || is_survivor || is_present)
    })?;
    let epoch = capped_epoch(confirmed.config.epoch, cx);
    Some((confirmed.run_id.to_owned(), confirmed.primary.clone(), epoch))
}

/// Whether a node may have been promoted while the present primary was stopped, as after the loss of a site. A primary
/// that starts from an append-only file has a new history, and one that starts from a snapshot can't be told from a
/// promoted replica. So nothing speaks against that node, unless it is the former primary or the present one has all its data.
fn outlived_primary(group: &Group, node: &Instance, cx: &Context<'_>) -> bool {
    let (Some(data), Some(primary)) = (node.data(), group.primary.data()) else { return false };
    let (Some(own), Some(present)) = (data.history, primary.history) else { return false };
    let is_former = data.displaced.is_some() || present.previous == Some(own.id);
    (primary.restarted_at.is_some() || !data.was_linked)
        && data.freshness.is_fresh(cx.now)
        && data.other_replica.is_none()
        && !is_former
        && data
            .copy
            .zip(primary.copy)
            .is_none_or(|(own, present)| own.compare(&present) != Relation::IsContained)
}

/// Saves the newer configuration, and follows it afterwards.
pub(crate) fn follow(group: &mut Group, from: String, address: Address, epoch: u64, cx: &mut Context<'_>) {
    if epoch > cx.shared.current_epoch {
        cx.shared.current_epoch = epoch;
        cx.own_event(Level::Warning, "+new-epoch", epoch.to_string());
    }
    let save = cx.save();
    group.adoption = Some(Adoption { from, address, epoch, save });
    group.inquiry = None;
    cx.after(save, Deferred::Continue(group.id, Saved::Adoption));
}

/// An epoch that no majority holds raises this daemon's epoch by at most [`MAX_RAISE`].
fn capped_epoch(epoch: u64, cx: &Context<'_>) -> u64 {
    epoch.min(cx.shared.current_epoch.saturating_add(MAX_RAISE))
}

/// Whether the present primary reports that it is a replica of the node at that address, and is linked to it.
/// Each such hello makes this daemon send INFO, so that the next hello finds the reply.
fn follows(primary: &Instance, to: &Address, cx: &Context<'_>) -> bool {
    primary.data().is_some_and(|data| {
        data.follows(to, &cx.shared.names)
            && data.link_up
            && data.info_at.is_some_and(|at| cx.now.since(at) < VALID)
    })
}

/// Whether a recent hello named a node that can't be asked, or a peer has replied that it holds a newer
/// configuration. Behind a network cut this daemon may receive hellos, but no replies. Then its configuration
/// may be old, and it must not reconfigure data nodes.
pub(crate) fn has_unverified_config(group: &Group, now: Time) -> bool {
    let opened_at = group.inquiry.map(|inquiry| inquiry.opened_at);
    let opened_at = opened_at.filter(|at| now < *at + UNREACHABLE_HOLD);
    let holds_newer = |peer: &Instance| {
        let config = peer.peer().map(|peer| &peer.config);
        config.zip(opened_at).is_some_and(|(config, opened_at)| {
            config.is_answered_since(opened_at) && config.epoch > group.config_epoch
        })
    };
    group.peers.values().any(holds_newer)
        || group.replicas.values().any(|replica| {
            let Some(data) = replica.data() else { return false };
            let denies = !replica.is_down() && data.role == Role::Replica;
            let config =
                data.newer_config.as_ref().filter(|config| config.epoch > group.config_epoch && !denies);
            config.is_some_and(|config| now < config.heard_at + UNREACHABLE_HOLD)
        })
}

fn is_named_as_primary(data: &DataNode, now: Time) -> bool {
    data.newer_config.as_ref().is_some_and(|config| is_valid(config, now))
}

fn is_valid(config: &NewerConfig, now: Time) -> bool {
    now < config.heard_at + VALID
}

/// Whether a data node can have that address.
fn is_valid_address(at: &Address) -> bool {
    at.port != 0 && at.ip.is_some_and(|ip| !ip.is_unspecified() && !ip.is_multicast())
}

/// Asks a peer which configuration it holds. Returns false if that could not be sent. The epoch is requested
/// before the address. So if the primary changes in between, the new address comes with the old epoch and
/// changes nothing.
pub(crate) fn ask_config(group: &mut Group, name: &str, cx: &mut Context<'_>) -> bool {
    let Some(link) = group.peers.get(name).map(|peer| peer.link) else { return false };
    let can_send = cx
        .shared
        .links
        .get(link)
        .is_some_and(|to| to.is_established() && to.pending() + 1 < MAX_PENDING * to.users);
    if !can_send {
        return false;
    }
    let sentinel = group.renamed("SENTINEL");
    let about = group.name.as_str();
    cx.send(link, words([sentinel, "master", about]), Tag::Coordination(group.id, Request::ConfigEpoch));
    cx.send(
        link,
        words([sentinel, "get-master-addr-by-name", about]),
        Tag::Coordination(group.id, Request::ConfigAddress),
    );
    if let Some(peer) = group.peers.get_mut(name).and_then(Instance::peer_mut) {
        peer.config.asked_at = Some(cx.now);
    }
    true
}

/// A peer's reply to SENTINEL MASTER. It counts when the address has come, too.
pub(crate) fn on_epoch(group: &mut Group, which: &InstanceRef, reply: &Reply) {
    let Some(peer) = group.get_mut(which).and_then(Instance::peer_mut) else { return };
    peer.config.answered_at = None;
    let epoch = reply.field("config-epoch").and_then(|text| text.parse().ok());
    peer.config.epoch = epoch.filter(|epoch| *epoch < ABSURD_EPOCH).unwrap_or(0);
    peer.config.overwrites = reply.field("overwrite-epoch").is_some();
    let flags = reply.field("flags").unwrap_or_default();
    peer.config.fails_over = instance_flags::is_being_replaced(flags);
    peer.config.seeks_votes = reply.field("failover-state") == Some(FailoverState::WaitStart.word());
    peer.config.doubts = instance_flags::is_unreachable(flags);
}

/// A peer's reply to SENTINEL GET-MASTER-ADDR-BY-NAME.
pub(crate) fn on_address(group: &mut Group, which: &InstanceRef, reply: &Reply, cx: &mut Context<'_>) {
    let primary = match reply.elements() {
        Some([host, port]) => host.text().zip(port.text().and_then(|port| port.parse().ok())),
        _ => None,
    };
    // A host name must be resolved by the time when the replies are compared.
    if let Some((host, _)) = primary {
        cx.lookup(host);
    }
    let Some(peer) = group.get_mut(which).and_then(Instance::peer_mut) else { return };
    peer.config.primary = primary.map(|(host, port)| (host.to_owned(), port));
    peer.config.answered_at = Some(cx.now);
    decide(group, cx);
}
