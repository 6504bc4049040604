//! When this daemon begins a claim.

use std::time::Duration;

use super::progress;
use crate::engine::monitor::{record, strict, wishes};
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::engine::strict::run::Request;
use crate::types::action::Level;
use crate::types::time::Time;

/// The longest pause after a claim. It doubles while the reason stays the same.
const FIRST_PAUSE: Duration = Duration::from_millis(400);
const LONGEST_REPAIR_PAUSE: Duration = Duration::from_secs(32);
const LONGEST_FAILOVER_PAUSE: Duration = Duration::from_secs(4);
/// Each daemon waits up to this time, at random, so that they rarely claim at once.
const CHANCE_MS: u64 = 200;
/// A reason that returns within this time counts as the same.
const MEMORY: Duration = Duration::from_secs(5);
/// How long SENTINEL FAILOVER waits for another claim to end.
const ORDER_LIMIT: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    Ordered(Request),
    Down,
    /// Holds what is wrong.
    Repair(String),
}

#[derive(Debug, Default)]
pub(super) struct Turn {
    /// An accepted SENTINEL FAILOVER, the epoch of the primary that it is about, and when it expires.
    order: Option<(Request, u64, Time)>,
    /// The last reason, when a claim for it is due, and how many there were.
    last: Option<(Reason, Time, u32)>,
}

impl Turn {
    pub(super) fn order(&mut self, request: Request, group: &Group, now: Time) {
        self.order = Some((request, group.config_epoch, now + ORDER_LIMIT));
    }

    pub(super) const fn has_order(&self) -> bool {
        self.order.is_some()
    }

    /// The claim for the order was granted.
    pub(super) fn forget_order(&mut self) {
        self.order = None;
    }

    /// The reason for a claim that is due now.
    pub(super) fn due(&mut self, group: &mut Group, cx: &mut Context<'_>) -> Option<Reason> {
        let is_over =
            |(_, epoch, until): &mut (Request, u64, Time)| *epoch != group.config_epoch || cx.now >= *until;
        if self.order.take_if(is_over).is_some_and(|(_, epoch, _)| epoch == group.config_epoch) {
            let text = format!(
                "The requested failover of '{}' is given up: no majority granted a claim",
                group.name
            );
            cx.log(Level::Warning, Some(group), text);
        }
        let is_held =
            group.strict.holder.as_ref().is_some_and(|(_, until)| !cx.due(*until, "another daemon's claim"));
        if is_held || group.failover.is_some() || group.adoption.is_some() {
            return None;
        }
        let Some(reason) = self.reason(group, cx) else {
            // After a claim, the reason is unknown until the nodes have reported again.
            self.last.take_if(|(_, at, _)| cx.now >= *at + MEMORY);
            return None;
        };
        if self.last.as_ref().is_none_or(|(last, ..)| *last != reason) {
            let at = match reason {
                Reason::Ordered(_) => cx.now,
                Reason::Down => group.attempts.turn_at().unwrap_or(cx.now),
                Reason::Repair(_) => cx.now + Duration::from_millis(cx.shared.jitter.below(CHANCE_MS)),
            };
            self.last = Some((reason.clone(), at, 0));
        }
        let (_, at, _) = self.last.as_ref()?;
        (cx.due(*at, "turn to claim") && group.usable() >= group.majority()).then_some(reason)
    }

    /// A claim has ended. The next one for the same reason waits for a random time, which grows with each claim.
    pub(super) fn rest(&mut self, cx: &mut Context<'_>) {
        let Some((reason, at, claims)) = &mut self.last else { return };
        let longest =
            if matches!(reason, Reason::Repair(_)) { LONGEST_REPAIR_PAUSE } else { LONGEST_FAILOVER_PAUSE };
        let pause = FIRST_PAUSE.saturating_mul(2_u32.saturating_pow(*claims)).min(longest);
        *at = cx.now + pause * u32::try_from(250 + cx.shared.jitter.below(750)).unwrap_or(0) / 1000;
        *claims = claims.saturating_add(1);
    }

    fn reason(&self, group: &mut Group, cx: &mut Context<'_>) -> Option<Reason> {
        if group.strict.record.as_ref().is_some_and(|record| !progress::is_followed(group, record, cx)) {
            return Some(Reason::Repair("the record names another primary or epoch".to_owned()));
        }
        if let Some((request, ..)) = self.order.as_ref().filter(|_| group.is_strict()) {
            return Some(Reason::Ordered(request.clone()));
        }
        let is_down = group.is_strict() && is_down(group, cx);
        let refusal = is_down.then(|| strict::refusal(group, None, cx)).flatten();
        let may_fail_over = is_down && refusal.is_none();
        record::refuse(group, refusal, cx);
        if may_fail_over {
            return Some(Reason::Down);
        }
        let recorded = group.strict.record.as_ref().map(|record| record.daemons);
        let differs = recorded
            .zip(wishes::daemons_to_record(group, cx))
            .is_some_and(|(recorded, known)| recorded != known);
        let count =
            (differs && group.primary_works()).then(|| "the number of daemons has changed".to_owned());
        strict::work(group, wishes::agreed(group, cx), cx).or(count).map(Reason::Repair)
    }
}

/// Whether the daemons want the primary replaced.
pub(super) fn is_down(group: &Group, cx: &Context<'_>) -> bool {
    group.odown_since.is_some() && !group.pause.holds(cx.now)
}
