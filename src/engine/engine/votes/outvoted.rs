//! A configuration that no other daemon accepts.
//!
//! The other daemons follow a newer configuration only if something confirms it (`newer_config`). If an
//! administrator forces a failover and the new primary dies or is demoted at once, or is a former primary that
//! lacks data, the daemon that led it stays alone with its configuration. So it follows the majority, in a new
//! epoch, which the others then follow.
//!
//! The same happens if an administrator removes the group from the leader of a switchover, and adds it again. The new
//! primary then has no epoch. Daemons that start later follow it (`misnamed`). The others get no newer hello.
//!
//! It also happens if two administrators force a failover at the same moment, on different daemons. Both take the same
//! epoch, and each daemon would demote the other's primary.

use std::time::Duration;

use super::newer_config;
use crate::engine::state::addresses::{Address, address};
use crate::engine::state::ballot;
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::engine::state::instance::Instance;
use crate::engine::state::newer_config::Outvoted;
use crate::protocol::role::Role;

/// How long the majority must have held another primary. Before that the others may still accept this
/// daemon's one. Longer than the pause after hellos that were found to be wrong.
const PATIENCE: Duration = Duration::from_secs(15);
/// The peers are asked once in this time.
const ROUND: Duration = Duration::from_secs(1);
/// How long replies count. Some may be missing for a moment, while a new round is under way.
const VALID: Duration = Duration::from_secs(3);

/// Asks the peers for the primary that they hold, if most of them announce an older configuration, or an equally old
/// one while the roles contradict this daemon's: its primary reports itself as a replica, or a replica as a primary.
pub(crate) fn check(group: &mut Group, cx: &mut Context<'_>) {
    let is_busy = group.failover.is_some() || group.adoption.is_some() || group.inquiry.is_some();
    // A replaced primary that returns in its old role contradicts nothing.
    let is_rival = |replica: &Instance| {
        !replica.is_down()
            && replica.data().is_some_and(|data| data.role == Role::Primary && data.displaced.is_none())
    };
    let is_contradicted = group.primary.data().is_some_and(|data| data.role == Role::Replica)
        || group.replicas.values().any(is_rival);
    let limit = group.config_epoch + u64::from(is_contradicted);
    let is_older = |peer: &&Instance| peer.peer().is_some_and(|peer| peer.config_epoch < limit);
    if is_busy || group.peers.values().filter(is_older).count() < group.majority() {
        group.outvoted = None;
        return;
    }
    for name in group.peers.names().cloned().collect::<Vec<_>>() {
        let asked_at = group.peers.get(&name).and_then(|peer| peer.peer()?.config.asked_at);
        if asked_at.is_none_or(|at| cx.due(at + ROUND, "majority's configuration")) {
            newer_config::ask_config(group, &name, cx);
        }
    }
    let Some((from, to)) = primary_of_majority(group, cx) else { return };
    let known = group.outvoted.take().filter(|known| known.to.same(&to) && is_valid(known, cx));
    let since = known.map_or(cx.now, |known| known.since);
    group.outvoted = Some(Outvoted { from, to, since, seen_at: cx.now });
}

/// A replica reports itself as a primary. Returns whether the majority holds it as the primary. If so, it
/// isn't demoted, and this daemon follows it after a while.
pub(crate) fn is_primary_of_majority(group: &mut Group, name: &str, cx: &mut Context<'_>) -> bool {
    let Some(replica) = group.replicas.get(name) else { return false };
    let outvoted = group.outvoted.as_ref().filter(|known| is_valid(known, cx));
    let Some(outvoted) = outvoted.filter(|known| replica.address.same(&known.to)) else { return false };
    if cx.now >= outvoted.since + PATIENCE {
        let (from, to) = (outvoted.from.clone(), outvoted.to.clone());
        newer_config::follow(group, from, to, ballot::next(cx.shared.current_epoch), cx);
    }
    true
}

/// Whether this daemon's primary follows the majority's, which this daemon has never seen. No INFO lists such a server as
/// a replica, so [`is_primary_of_majority`] is never asked about it.
pub(super) fn follows_unlisted_primary(group: &Group, cx: &Context<'_>) -> bool {
    let Some(outvoted) = group.outvoted.as_ref().filter(|known| is_valid(known, cx)) else { return false };
    group.primary.data().is_some_and(|data| data.follows(&outvoted.to, &cx.shared.names))
        && group.replicas.values().all(|replica| !replica.address.same(&outvoted.to))
}

fn is_valid(outvoted: &Outvoted, cx: &Context<'_>) -> bool {
    cx.now.since(outvoted.seen_at) <= VALID
}

/// The primary that a majority of all daemons hold, and the id of one of these daemons.
fn primary_of_majority(group: &Group, cx: &Context<'_>) -> Option<(String, Address)> {
    let held = |peer: &Instance| {
        let config = &peer.peer()?.config;
        let answered = config.answered_at.is_some_and(|at| cx.now.since(at) <= VALID);
        let (host, port) = config.primary.as_ref().filter(|_| answered && !config.doubts)?;
        let to = address(host, *port, &cx.shared.names);
        (!to.same(&group.primary.address)).then(|| (peer.run_id.clone(), to))
    };
    let held: Vec<(String, Address)> = group.peers.values().filter_map(held).collect();
    let count = |to: &Address| held.iter().filter(|(_, other)| other.same(to)).count();
    held.iter().find(|(_, to)| count(to) >= group.majority()).cloned()
}
