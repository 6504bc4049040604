//! SENTINEL FAILOVER uses the same ranking, but it never waits, and it ignores a pause.
//!
//! Without ACCEPT-LOSS, it promotes neither an empty replica, nor a stale one beside a primary that answers, nor a named
//! one that may lack writes which another candidate has. With ACCEPT-LOSS, the named replica only has to answer. Even then
//! an empty replica doesn't overwrite a running server with data.

use super::decision::{Exclusion, Lack, Refusal, Verdict};
use super::facts::{NodeFacts, Request, Situation};
use super::manual;
use super::ranking::{self, RankedNode};
use super::rules::{Rule, Rules};

pub(super) fn verdict(
    situation: &Situation,
    request: &Request,
    ranking: &[RankedNode],
    rules: &mut Rules,
) -> Verdict {
    let successor = manual::successor(situation);
    if let Some(node) = successor.filter(|node| request.to.as_ref().is_none_or(|to| *to == node.name)) {
        rules.add(Rule::ManualPromotion);
        return Verdict::Promote { node: node.name.clone(), lack: None };
    }
    let chosen = match &request.to {
        Some(name) => ranking.iter().find(|node| node.name == *name),
        None => ranking::best(situation, ranking, rules),
    };
    match chosen {
        Some(chosen) if is_allowed(situation, request, chosen, ranking) => {
            Verdict::Promote { node: chosen.name.clone(), lack: chosen.lack }
        }
        Some(_) | None => Verdict::NeedsPerson(Refusal::NoCandidate),
    }
}

fn is_allowed(situation: &Situation, request: &Request, chosen: &RankedNode, ranking: &[RankedNode]) -> bool {
    let is_loading = situation.replica(&chosen.name).is_none_or(NodeFacts::is_loading);
    if is_loading || chosen.exclusion == Some(Exclusion::Unreachable) {
        return false;
    }
    let primary = &situation.primary.server;
    if chosen.lack == Some(Lack::Everything) {
        let mut running = situation.replicas.iter().chain([primary]).filter(|node| node.answers());
        return request.accepts_loss && running.all(NodeFacts::has_nothing);
    }
    if request.accepts_loss {
        return true;
    }
    let is_passed_over =
        chosen.lack.is_some() && ranking.first().is_some_and(|best| best.lack != chosen.lack);
    let would_overwrite_primary = chosen.is_stale && primary.answers() && !primary.has_nothing();
    chosen.exclusion.is_none() && !is_passed_over && !would_overwrite_primary
}
