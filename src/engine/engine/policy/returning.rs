//! Rule 2, returning primary: the primary keeps or regains its role when it gives a valid reply again. That holds also
//! if it is parked, follows a dead address or one of its replicas, or the group is paused. It is waited for while it
//! loads, unless `master-reboot-down-after-period` ends that. It has not returned if it replicates from a server outside
//! the group, or refuses to become a primary again.
//!
//! It isn't ranked with the replicas: after loading an AOF it reports offset 1, and would lose to any stale replica.
//! It is replaced only in two cases, and in neither once it has served clients for ten seconds:
//!
//! - It has loaded data, but a replica provably has writes that it lacks. This doesn't apply if it
//!   restarted during a pause, so that a restored backup stands.
//! - It has loaded no data, and a replica has some, in memory or from persistence that was in use.
//!
//! A replica with priority 0 counts in neither case, and is overwritten. A better replica may also be down or loading. A
//! primary that already serves clients then goes on doing so. One that has restarted without its role waits by rule 5, if
//! its own file is empty or may be outdated.
//!
//! Example: the primary is killed, and restarts at once from an RDB file that is an hour old. redis-sentinel lets the
//! replicas copy it. With this rule its writes are blocked, and a replica is promoted.
//!
//! Mirrored: it restarts from an AOF without marks. That can't be compared with a replica, so the primary stays.

use std::time::Duration;

use super::baseline;
use super::decision::{Diagnosis, Lack, Trouble};
use super::facts::{Contact, Link, NodeFacts, Situation, Upstream};
use super::rules::Rule;
use super::writes::{self, Comparison};
use crate::types::time::Time;

/// After this time, a restarted primary has writes of its own that a failover would discard.
pub(crate) const COMPARISON_TIME: Duration = Duration::from_secs(10);
/// During a switchover all servers are replicas, too. It ends within this time.
const LONGEST_SWITCHOVER: Duration = Duration::from_secs(8);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Return {
    /// It has not returned, so the replicas are ranked as usual.
    Absent,
    Loading,
    Stays,
    /// One of the two exceptions applies, or may apply to a replica that is awaited.
    Replaceable,
}

pub(super) fn assess(situation: &Situation) -> Return {
    let server = &situation.primary.server;
    let is_too_slow = baseline::end_of_reboot(situation).is_some_and(|end| end <= situation.now);
    let has_left_the_group = server.report.upstream == Some(Upstream::Outside)
        && (server.report.link != Link::Never || server.report.is_in_full_sync);
    let cannot_regain_role = !server.has_primary_role() && server.report.refuses_promotion;
    if !situation.applies(Rule::ReturningPrimary) || !server.answers() {
        return Return::Absent;
    }
    if is_too_slow || has_left_the_group || cannot_regain_role {
        return Return::Absent;
    }
    if server.is_loading() {
        return Return::Loading;
    }
    if has_better_replica(situation) || awaits_data(situation) { Return::Replaceable } else { Return::Stays }
}

pub(super) fn diagnose(situation: &Situation) -> Option<Diagnosis> {
    let primary = &situation.primary;
    let needs_commit = primary.restart.is_some_and(|restart| restart.needs_commit);
    match assess(situation) {
        Return::Replaceable if primary.restart.is_some() => Some(Trouble::LostData.from(situation.now)),
        Return::Loading if !situation.limits.is_strict => None,
        _ if needs_commit => Some(Trouble::Uncommitted.from(situation.now)),
        Return::Stays | Return::Replaceable => roles_lost_at(situation).map(|at| Trouble::NoRoles.from(at)),
        Return::Absent | Return::Loading => None,
    }
}

/// Whether a replica that may be promoted has data that the primary has lost.
pub(super) fn has_better_replica(situation: &Situation) -> bool {
    situation.answering().any(|node| node.report.priority != 0 && is_better_than_primary(situation, node))
}

/// Whether one of the two exceptions holds for this replica.
pub(super) fn is_better_than_primary(situation: &Situation, node: &NodeFacts) -> bool {
    let Some(restart) = situation.primary.restart else { return false };
    if !situation.applies(Rule::ReturningPrimary) || restart.served_for >= COMPARISON_TIME {
        return false;
    }
    if has_loaded_nothing(situation) {
        has_data(situation, node)
    } else {
        !situation.primary.server.history.started_in_pause && has_lost_writes(situation, node) == Some(true)
    }
}

/// Whether this replica has writes that the restarted primary lacks. `None` if it can't show that.
pub(crate) fn has_lost_writes(situation: &Situation, node: &NodeFacts) -> Option<bool> {
    let primary = &situation.primary;
    let loaded = primary.server.report.data?.copy;
    let own = node.report.data?;
    let earlier = primary.earlier_data().unwrap_or_default().copy;
    // The primary takes a new replication id for its first replica, and may not have reported that id yet.
    let has_its_stream =
        own.copy.has_stream_of(&loaded) || node.is_linked() && !own.copy.is_related(&earlier);
    if primary.server.has_primary_role() && has_its_stream {
        return None;
    }
    let is_file_outdated = primary.server.history.has_outdated_file;
    match writes::has_writes_beyond(own, loaded, earlier) {
        None if is_file_outdated && writes::stayed_connected(situation, node) => Some(true),
        by_offsets => by_offsets,
    }
}

fn has_loaded_nothing(situation: &Situation) -> bool {
    let earlier = situation.primary.earlier_data().unwrap_or_default().copy;
    let loaded = situation.primary.server.report.data;
    loaded.is_some_and(|data| data.copy.has_known_start() && !data.copy.is_related(&earlier))
}

/// Whether a replica has data for an empty primary: in memory, or from persistence that was in use. So if all servers of
/// a cache restart, the leftover file of a synchronization brings no deleted keys back.
fn has_data(situation: &Situation, node: &NodeFacts) -> bool {
    if has_lost_writes(situation, node) != Some(true) {
        return false;
    }
    let earlier = situation.primary.earlier_data();
    let was_flushed = earlier.is_some_and(|data| data.copy.is_empty());
    if was_flushed && Comparison::new(situation, earlier).is_behind_primary(node) {
        return false;
    }
    // If persistence is unknown, for example without the permission for CONFIG GET, the file replaces a parked primary,
    // which has nothing to lose. Replacing one that serves clients needs proof.
    let is_parked = !situation.primary.server.has_primary_role();
    !node.has_restarted() || node.history.has_persisted.unwrap_or(is_parked)
}

/// Whether the primary has restarted without its role, and what it lacks may still appear on another server.
fn awaits_data(situation: &Situation) -> bool {
    let server = &situation.primary.server;
    situation.primary.restart.is_some()
        && !server.has_primary_role()
        && lack(situation).is_some()
        && may_have_more(situation, server)
}

/// What the restarted primary lacks of its earlier data. An AOF is taken to be complete, but an RDB file can be of any age.
pub(super) fn lack(situation: &Situation) -> Option<Lack> {
    let primary = &situation.primary;
    if has_loaded_nothing(situation) {
        let had_no_keys = primary.earlier_data().is_some_and(|data| data.copy.is_empty());
        let is_all_empty = had_no_keys && situation.answering().all(NodeFacts::has_nothing);
        return Some(if is_all_empty { Lack::Unknown } else { Lack::Everything });
    }
    if primary.server.history.started_in_pause {
        return None;
    }
    if primary.server.history.has_outdated_file
        || Comparison::new(situation, primary.earlier_data()).is_behind_primary(&primary.server)
    {
        return Some(Lack::Writes);
    }
    (!primary.was_seen() && !primary.server.report.has_aof).then_some(Lack::Unknown)
}

/// Whether a replica that can't be promoted now may have more than `best`. One with priority 0 counts only beside an
/// empty server, so that an administrator has the time to promote it.
pub(super) fn may_have_more(situation: &Situation, best: &NodeFacts) -> bool {
    let mut others = situation.replicas.iter().filter(|node| node.name != best.name);
    others.any(|node| match node.contact {
        Contact::OtherGroup => false,
        Contact::Answers if !node.is_loading() => {
            best.has_nothing() && is_better_than_primary(situation, node)
        }
        Contact::Answers | Contact::Down | Contact::Disconnected | Contact::Silent => {
            !writes::is_known_to_have_no_more(situation, node, best)
        }
    })
}

/// Whether the primary runs, but neither it nor any other server accepts writes.
pub(super) fn has_group_lost_its_roles(situation: &Situation) -> bool {
    let has_returned = matches!(assess(situation), Return::Stays | Return::Replaceable);
    has_returned && roles_lost_at(situation).is_some_and(|at| at <= situation.now)
}

/// From when that counts. Strict mode repairs it by its own rules.
fn roles_lost_at(situation: &Situation) -> Option<Time> {
    let demoted_at = situation.primary.demoted_at()?;
    let mut running = situation.answering().chain([&situation.primary.server]);
    if situation.limits.is_strict || running.any(|node| may_have_a_primary(situation, node)) {
        return None;
    }
    Some(demoted_at + LONGEST_SWITCHOVER)
}

/// Whether it is a primary, or replicates from a server that this daemon can't ask.
fn may_have_a_primary(situation: &Situation, node: &NodeFacts) -> bool {
    let replicates = node.is_linked() || node.report.is_in_full_sync;
    match &node.report.upstream {
        None => true,
        Some(Upstream::Parked) => false,
        Some(Upstream::Member(name)) => replicates && situation.replica(name).is_some_and(|it| !it.answers()),
        Some(Upstream::Outside) => replicates,
    }
}
