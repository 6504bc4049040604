//! Asks the failover policy about the primary, and keeps its answers for the coordination.

use std::time::Duration;

use super::{lineage, reasons, situation};
use crate::engine::policy::{self, Diagnosis, Refusal, Situation, Trouble, Verdict};
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::engine::state::instance::Instance;
use crate::types::action::Level;

/// A server whose connection was closed answers on a new one within this time.
const RECONNECT_TIME: Duration = Duration::from_secs(1);

/// Why the primary counts as down, and from when.
pub(super) fn diagnose(group: &Group, cx: &Context<'_>) -> Option<Diagnosis> {
    if situation::is_calm(group) {
        return situation::overdue_at(group, &group.primary, cx).map(|at| Trouble::NoValidReply.from(at));
    }
    let found = policy::diagnose(&situation::of(group, cx));
    // A failover closes the connections to the servers. Facts that are missing for a moment don't show a recovery.
    if let Some(known) = group.assessment.trouble().filter(|trouble| trouble.rule().is_some())
        && found.is_none_or(|found| found.from > cx.now)
        && group.replicas.values().chain([&group.primary]).any(|node| is_being_asked(node, cx))
    {
        return Some(known.from(cx.now));
    }
    found
}

/// Whether a server that has just answered is being reconnected, or owes its INFO.
fn is_being_asked(node: &Instance, cx: &Context<'_>) -> bool {
    let Some(link) = cx.shared.links.get(node.link) else { return false };
    let is_unreported = link.disconnected()
        || !lineage::is_identified(node, &cx.shared.links)
        || node.data().is_some_and(|data| data.info_pending > 0);
    is_unreported && cx.now.since(link.ok_at) < cx.shared.periods.ping_period() + RECONNECT_TIME
}

/// Keeps the verdict for a primary that is down, and `None` otherwise. If the failover has just begun to wait,
/// this logs the reason and returns it.
pub(crate) fn update(
    group: &mut Group,
    situation: Option<Situation>,
    cx: &mut Context<'_>,
) -> Option<String> {
    let Some(situation) = situation else {
        group.assessment.set_verdict(None);
        return None;
    };
    let decision = policy::decide(&situation);
    if let Some(until) = decision.verdict.deadline() {
        cx.wake_at(until, "the wait for missing data");
    }
    group.assessment.set_verdict(Some(decision.verdict.clone()));
    if decision.verdict.deadline().is_some() || group.assessment.can_promote() {
        group.assessment.start_wait(cx.now);
    }
    let is_delayed = !matches!(
        decision.verdict,
        Verdict::Keep | Verdict::Promote { .. } | Verdict::NeedsPerson(Refusal::Paused)
    );
    let is_settled =
        group.odown_since.is_some() && !group.replicas.values().any(|node| is_being_asked(node, cx));
    if !is_delayed || !is_settled || group.is_strict() || group.duties.observe || !group.assessment.is_news()
    {
        return None;
    }
    let reason = reasons::of_decision(&situation, &decision).unwrap_or_else(|| {
        format!("No replica can be promoted, and 'vedette explain {}' shows why", group.name)
    });
    let text = format!("The failover of '{}' waits. {reason}", group.name);
    cx.log(Level::Warning, Some(group), text.clone());
    Some(text)
}
