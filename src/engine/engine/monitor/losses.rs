//! Reports writes that were or may have been discarded: in the log, the explanation, the history and the metrics.

use std::time::Duration;

use super::{reports, situation};
use crate::engine::policy;
use crate::engine::state::context::Context;
use crate::engine::state::copies::Sighting;
use crate::engine::state::group::Group;
use crate::engine::state::instance::Instance;
use crate::engine::state::reports::Kind;
use crate::protocol::copy::{DataCopy, Excess};
use crate::types::action::{Level, Observation};
use crate::types::rescue::Discarded;
use crate::types::time::Time;

/// After a switch, an old primary that is up has answered within this time.
const ANSWER_TIME: Duration = Duration::from_secs(2);

/// Keeps a loss for the explanation and for a Kubernetes Event.
pub(crate) fn note(group: &mut Group, excess: Excess, mut text: String, cx: &mut Context<'_>) {
    if excess.bytes().is_some() {
        text.push_str(". These bytes include pings and hellos, so there may be no write among them");
    }
    reports::add(
        group,
        if excess == Excess::Certain(None) { Kind::Certain } else { Kind::Possible },
        &text,
        cx,
    );
    group.copies.reports.unannounced = Some(text);
}

/// The restarted primary is replaced by this replica. If it has data, they may be a backup that a person has restored.
pub(crate) fn note_replaced(group: &mut Group, successor: &str, cx: &mut Context<'_>) {
    let Some(line) = group.copies.line.as_ref().filter(|line| !line.copy.has_nothing()) else { return };
    let text = format!(
        "The primary '{}' of '{}' has restarted with older data, and '{successor}' replaces it. If these data are a \
         restored backup, the restore is undone",
        line.node, group.name
    );
    reports::add(group, Kind::Replaced, &text, cx);
    cx.log(Level::Warning, Some(group), text);
}

/// Reports that `node` had writes which the primary lacks.
pub(super) fn report(
    group: &mut Group,
    node: String,
    (excess, snapshot): (Excess, Option<String>),
    text: String,
    cx: &mut Context<'_>,
) {
    cx.log(Level::Warning, Some(group), text.clone());
    let discarded = Discarded { bytes: excess.bytes(), snapshot };
    cx.observe(Observation::Discarded { group: group.name.clone(), node, discarded });
    note(group, excess, text, cx);
}

/// Such as `up to 1,024 bytes`.
pub(super) fn amount(excess: Excess) -> String {
    Discarded { bytes: excess.bytes(), snapshot: None }.amount()
}

/// A process that was last seen with `last` is now a linked replica with `copy`.
pub(super) fn on_synchronized(
    group: &mut Group,
    name: &str,
    seen: &Sighting,
    copy: &DataCopy,
    cx: &mut Context<'_>,
) {
    let last = &seen.evidence;
    let has_changed = !copy.has_stream_of(&last.copy)
        && group.copies.of_primary().is_some_and(|it| copy.has_stream_of(&it));
    // These have their own reports.
    let is_demoted =
        || group.demotions.values().any(|it| it.position.copy.is_some_and(|it| it.has_stream_of(&last.copy)));
    let is_rolled_back = || group.copies.restart().is_some_and(|it| it.before.copy.has_stream_of(&last.copy));
    if !has_changed || is_demoted() || is_rolled_back() {
        return;
    }
    let excess = last.copy.beyond(copy);
    // The primary has started from a file with an earlier mark.
    let has_later_mark = group.copies.of_primary().zip(last.copy.mark()).is_some_and(|(line, mark)| {
        last.copy.end() == Some(mark) && last.copy.is_related(&line) && !line.reaches(mark)
    });
    if !has_later_mark && excess.bytes().is_none() && seen.is_accounted_for(copy) {
        return;
    }
    let was_the_groups =
        last.is_primary || has_later_mark || excess.is_certain() && last.copy.is_related(copy);
    let Some(replica) = group.replicas.get(name).filter(|_| was_the_groups && excess != Excess::Nothing)
    else {
        return;
    };
    let node = replica.address.shown_with_port(cx.shared.announce_hostnames);
    // A new stream without offsets may have no writes.
    let (did, excess) = if excess.bytes().is_some() {
        ("discarded", excess)
    } else {
        ("may have discarded", Excess::Unknown)
    };
    let text = format!(
        "'{node}' of '{}' has copied the primary, and {did} {} of writes",
        group.name,
        amount(excess)
    );
    report(group, node, (excess, None), text, cx);
}

/// Notes what the replicas that kept running show about a restarted primary, before they copy it.
fn compare_with_replicas(group: &mut Group, since: Time, cx: &Context<'_>) {
    let (Some(restart), Some(loaded)) = (group.copies.restart(), group.primary.copy()) else { return };
    let before = restart.before.copy;
    let situation = situation::of(group, cx);
    let most_keys = group.copies.last(&group.primary.address).and_then(|last| last.life.most_keys);
    for (replica, facts) in group.replicas.values().zip(&situation.replicas) {
        let is_fresh = replica.data().is_some_and(|data| data.info_at >= Some(since));
        let Some(own) = replica.copy() else { continue };
        if !is_fresh || facts.has_restarted() || own.has_stream_of(&loaded) {
            continue;
        }
        // Only a replica with all that the earlier process had can show that nothing is missing.
        let has_all = before.beyond(&own) == Excess::Nothing;
        let shown = policy::has_lost_writes(&situation, facts).filter(|has_lost| *has_lost || has_all);
        // Clients may have deleted these keys, so this is a reason for a report, and none for a failover.
        let keys = group.copies.last(&replica.address).and_then(|last| last.life.traffic.keys);
        let has_more_keys =
            most_keys.is_some() && keys > most_keys && policy::stayed_connected(&situation, facts);
        if let Some(succession) = &mut group.copies.succession {
            succession.lacks_writes = succession.lacks_writes.max(shown);
            succession.may_lack_end |= has_more_keys;
        }
    }
}

/// Ends the comparison of a new primary process with the one before, once it is clear that the new one stays.
pub(crate) fn settle(group: &mut Group, cx: &mut Context<'_>) {
    let Some(since) = group.copies.succession.as_ref().map(|succession| succession.since) else { return };
    compare_with_replicas(group, since, cx);
    let Some(succession) = &mut group.copies.succession else { return };
    let before = succession.before.copy;
    let lacks_mark =
        group.copies.line.as_ref().is_some_and(|line| before.has_later_mark(&line.copy, &before));
    succession.may_lack_end |= lacks_mark;
    let wait = if succession.is_restart { policy::COMPARISON_TIME } else { ANSWER_TIME };
    let is_rebooting = group.primary.data().is_some_and(|data| data.rebooted_at.is_some());
    let may_be_replaced = group.primary.is_down() || group.failover.is_some() || is_rebooting;
    if !cx.due(since + wait, "the data of the new primary") || may_be_replaced {
        return;
    }
    let (Some(succession), Some(line)) = (group.copies.succession.take(), &group.copies.line) else { return };
    let before = succession.before;
    // An old primary that still runs is compared when it copies the new one.
    if group.replicas.values().any(|node| node.run_id == before.run_id && !node.is_down()) {
        return;
    }
    let stream = group.primary.data().and_then(|data| data.history).map(|history| history.id);
    // A replica that kept running would have continued from a complete snapshot, and would name the earlier stream.
    let was_overwritten = |node: &Instance| {
        let conn = cx.shared.links.get(node.link).and_then(|link| link.command.as_ref());
        conn.is_some_and(|conn| conn.opened_at <= before.at)
            && node
                .data()
                .and_then(|data| data.history)
                .is_some_and(|history| history.previous.is_none() || Some(history.id) != stream)
    };
    let excess = match before.copy.beyond(&line.copy) {
        _ if succession.lacks_writes == Some(false) => return,
        _ if succession.lacks_writes == Some(true) => Excess::Certain(None),
        // Each clean restart from an append-only file looks like this.
        Excess::Unknown if succession.is_restart && line.appends && !succession.may_lack_end => return,
        // The replicas may have received more since they were last seen.
        Excess::Nothing if succession.has_sent_all && group.replicas.values().any(was_overwritten) => {
            Excess::Unknown
        }
        Excess::Nothing => return,
        // The old primary may have written more since its last report.
        Excess::Certain(bytes) if bytes.is_none() || succession.is_restart => Excess::Certain(None),
        // The end of a stream may have only pings and hellos.
        Excess::Certain(_) | Excess::Unknown => Excess::Unknown,
    };
    let (name, old, new) = (&group.name, &before.node, &line.node);
    let text = match (succession.is_restart, excess.is_certain()) {
        (true, true) => format!(
            "The primary '{new}' of '{name}' has restarted without some of its writes, and its replicas copy it"
        ),
        (true, false) => format!(
            "The primary '{new}' of '{name}' has restarted, and it is unknown whether it has all its writes. It keeps its \
             role, as with redis-sentinel"
        ),
        (false, true) => format!("The new primary '{new}' of '{name}' lacks writes that '{old}' had"),
        (false, false) => {
            format!("It is unknown whether the new primary '{new}' of '{name}' has all writes of '{old}'")
        }
    };
    report(group, before.node, (excess, None), text, cx);
}
