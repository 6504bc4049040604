//! What the failover policy would decide, in the released terms of an explanation.

use std::time::Duration;

use crate::engine::monitor::{lineage, reasons};
use crate::engine::policy::{self, Contact, Exclusion, NodeFacts, RankedNode, Situation};
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::engine::state::instance::Instance;
use crate::types::explanation::{Obstacle, Preference};

pub(super) struct Forecast<'g> {
    /// In the order in which they would be promoted.
    pub(super) replicas: Vec<Prospect<'g>>,
    /// Why the decision differs from that of redis-sentinel.
    pub(super) reason: Option<String>,
}

pub(super) struct Prospect<'g> {
    pub(super) instance: &'g Instance,
    pub(super) obstacle: Option<Obstacle>,
    /// Why it comes before the next one.
    pub(super) preferred: Option<Preference>,
}

/// The present decision if the primary is down, and otherwise the one that its loss would bring.
pub(super) fn forecast<'g>(group: &'g Group, situation: Situation, cx: &Context<'_>) -> Forecast<'g> {
    let is_loading = situation.primary.server.is_loading();
    let mut situation = if group.primary.is_down() { situation } else { situation.without_primary() };
    // The explanation reports a pause by itself.
    situation.is_paused = false;
    let decision = policy::decide(&situation);
    let next = decision.verdict.promoted();
    let mut all: Vec<(&RankedNode, Prospect<'g>)> = Vec::new();
    for ranked in &decision.ranking {
        // A Pod without an address is no instance.
        let Some(instance) = group.replicas.get(&ranked.name) else { continue };
        let Some(facts) = situation.replica(&ranked.name) else { continue };
        let obstacle = if next == Some(&ranked.name) {
            None
        } else {
            unreachable(group, instance, facts.contact, cx)
                .or_else(|| obstacle(ranked, facts, next.is_none()))
        };
        all.push((ranked, Prospect { instance, obstacle, preferred: None }));
    }
    all.sort_by_key(|(ranked, prospect)| (next != Some(&ranked.name), prospect.obstacle.is_some()));
    let mut following: Option<&RankedNode> = None;
    for (ranked, prospect) in all.iter_mut().rev().filter(|(_, prospect)| prospect.obstacle.is_none()) {
        // Only a manual promotion puts a server ahead of its rank.
        prospect.preferred = following.map(|other| {
            if ranked.rank < other.rank { ranked.rank.preference(&other.rank) } else { Preference::Followed }
        });
        following = Some(ranked);
    }
    let reason = match reasons::of_decision(&situation, &decision) {
        _ if group.is_strict() || group.duties.observe => None,
        reason if group.primary.is_down() => reason,
        _ if is_loading => situation.limits.reboot_down_after.is_none().then(reasons::of_loading_primary),
        reason => reason.map(|reason| format!("If the primary fails: {reason}")),
    };
    Forecast { replicas: all.into_iter().map(|(_, prospect)| prospect).collect(), reason }
}

/// When an instance last answered PING. `None` if it never did.
pub(super) fn last_reply(instance: &Instance, cx: &Context<'_>) -> Option<u64> {
    let link = cx.shared.links.get(instance.link)?;
    link.was_ok.then(|| link.ok_at.as_millis())
}

fn unreachable(group: &Group, instance: &Instance, contact: Contact, cx: &Context<'_>) -> Option<Obstacle> {
    Some(match contact {
        Contact::Answers => return None,
        Contact::Down => Obstacle::Down { since: last_reply(instance, cx) },
        Contact::Disconnected => Obstacle::Disconnected,
        Contact::Silent => Obstacle::Silent,
        // With Leases only its replication history speaks against it, and an administrator can overrule that.
        Contact::OtherGroup => lineage::other_group(group, instance, cx)
            .map_or(Obstacle::LacksData, |because| Obstacle::OtherGroup { because }),
    })
}

/// [`Obstacle`] is released and can't grow, so several reasons share one variant. [`Forecast::reason`] is exact.
fn obstacle(ranked: &RankedNode, facts: &NodeFacts, is_waiting: bool) -> Option<Obstacle> {
    match ranked.exclusion {
        Some(Exclusion::Unreachable) => Some(Obstacle::Silent),
        Some(Exclusion::PriorityZero) => Some(Obstacle::PriorityZero),
        Some(Exclusion::LinkLimit { before, allowed }) => {
            Some(Obstacle::LinkBroken { before_ms: millis(before), allowed_ms: millis(allowed) })
        }
        Some(Exclusion::NoBetterThanPrimary | Exclusion::CannotSave) => Some(Obstacle::LacksData),
        None if facts.is_loading() => Some(Obstacle::Synchronizing),
        None => (ranked.is_stale || is_waiting).then_some(Obstacle::LacksData),
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
