//! This daemon's part in keeping the record: it grants claims and stores their writes.
//!
//! A claim that a majority has granted has seen every write that a majority has stored, and no older claim can write
//! any more. Nothing is confirmed before it is on the disk.

use std::time::Duration;

use crate::engine::monitor::record;
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::types::strict::Ask;

/// A claim that has written nothing for this time may be replaced.
const HOLD: Duration = Duration::from_secs(3);

/// Handles a request of any daemon's claim, also of this one's. Returns whether it is accepted. The caller then saves
/// before it says so.
pub(crate) fn receive(group: &mut Group, ask: &Ask, cx: &mut Context<'_>) -> bool {
    let is_failing_over = !group.is_strict() && takes_part_in_default_failover(group, cx);
    let strict = &mut group.strict;
    // A claim that is at work is never overtaken. Claims that begin together may all fail, and are repeated at random.
    let is_free = strict
        .holder
        .as_ref()
        .is_none_or(|(holder, until)| holder.daemon == ask.ticket().daemon || cx.now >= *until);
    let is_accepted = match ask {
        Ask::Claim(ticket) => is_free && !is_failing_over && strict.share.grant(ticket),
        Ask::Store(stored) => strict.share.store(stored),
        Ask::Release(ticket) => {
            if strict.holder.take_if(|(holder, _)| holder == ticket).is_some() {
                record::refresh(group, cx);
            }
            false
        }
    };
    // A claim that writes has a majority, even if this daemon has granted a later one that has failed.
    if is_accepted || is_free && matches!(ask, Ask::Store(_)) {
        group.strict.holder = Some((ask.ticket().clone(), cx.now + HOLD));
        record::take_share(group, cx);
    }
    cx.shared.marked.insert(group.id);
    is_accepted
}

/// Whether this daemon leads a failover by the default rules, or has voted for one that may still run.
fn takes_part_in_default_failover(group: &Group, cx: &Context<'_>) -> bool {
    let is_recent = group.attempts.last_at().is_some_and(|at| cx.now < at + group.options.failover_timeout);
    group.failover.is_some() || is_recent && group.ballot.epoch > group.config_epoch
}

/// This daemon votes in an election of the default mode. A claim that would write the first record must fail.
pub(crate) fn note_vote(group: &mut Group) {
    let granted = &mut group.strict.share.granted;
    if granted.number > 0 {
        granted.number += 1;
    }
}
