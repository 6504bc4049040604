//! Rule 1, manual promotion: a replica that someone has promoted becomes the group's primary if the primary was down at
//! the time, or follows it. Its priority doesn't matter, and neither does a pause.
//!
//! Example: the primary's machine fails, and an administrator sends `REPLICAOF NO ONE` to replica B before the daemons
//! act. Clients write to B. redis-sentinel may promote replica A and overwrite B. With this rule B stays, even if the old
//! primary returns first.
//!
//! Mirrored: B is promoted beside a primary that goes on working. The rule doesn't apply, and B is made a replica again.

use super::decision::{Diagnosis, Lack, Trouble};
use super::facts::{NodeFacts, Promotion, Situation, Upstream};
use super::rules::Rule;
use super::writes::Comparison;

pub(super) fn diagnose(situation: &Situation) -> Option<Diagnosis> {
    if promoted_in_absence(situation).is_some() {
        return Some(Trouble::Superseded.from(situation.now));
    }
    followed(situation)?;
    // This is also what another daemon's switchover looks like, so its hello is awaited.
    let demoted_at = situation.primary.demoted_at()?;
    Some(Trouble::Superseded.from(demoted_at + situation.limits.hello_period))
}

pub(super) fn successor(situation: &Situation) -> Option<&NodeFacts> {
    followed(situation).or_else(|| promoted_in_absence(situation))
}

/// The servers that report the role of a primary.
fn promoted(situation: &Situation) -> impl Iterator<Item = &NodeFacts> {
    let applies = situation.applies(Rule::ManualPromotion);
    situation.answering().filter(move |node| applies && node.has_primary_role() && !node.is_loading())
}

/// The server that the primary replicates from, as after the FAILOVER command of Redis.
fn followed(situation: &Situation) -> Option<&NodeFacts> {
    let Some(Upstream::Member(name)) = &situation.primary.server.report.upstream else { return None };
    let node = promoted(situation).find(|node| node.name == *name)?;
    // A primary can also restart with an outdated `replicaof`, and copy a server that has lost its data.
    let is_empty =
        Comparison::new(situation, situation.primary.earlier_data()).lack(node) == Some(Lack::Everything);
    (situation.primary.server.is_linked() && !is_empty || node.history.promotion.is_some()).then_some(node)
}

/// Of several such servers, the one with the highest offset.
fn promoted_in_absence(situation: &Situation) -> Option<&NodeFacts> {
    let all = promoted(situation).filter(|node| has_taken_over(situation, node));
    all.max_by_key(|node| (node.report.data.map(|data| data.copy.offset()), &node.name))
}

/// An empty server never takes over from servers with data. If it is unknown whether the primary had stopped by the time
/// of the promotion, the server must lack no writes.
fn has_taken_over(situation: &Situation, node: &NodeFacts) -> bool {
    let lack = Comparison::new(situation, situation.primary.earlier_data()).lack(node);
    match node.history.promotion {
        Some(Promotion::AfterPrimaryStopped) => lack != Some(Lack::Everything),
        Some(Promotion::AroundPrimarysStop) => lack.is_none(),
        Some(Promotion::BesidePrimary) | None => false,
    }
}
