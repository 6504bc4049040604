//! The epochs of elections. Attempts that begin together share one.
//!
//! Votes are counted for each group, but all groups have one epoch in common, and no daemon votes in a past
//! epoch. If a hundred groups lost their primaries at once, and each attempt took an epoch of its own, the
//! daemons would end each other's elections. So a group uses the current epoch if it has not voted in it yet.

use crate::engine::state::ballot;
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::types::action::Level;

/// The epoch of an attempt that begins now. An attempt that an administrator ordered needs no votes, and always
/// takes a new epoch.
pub(crate) fn of_new_attempt(group: &Group, forced: bool, cx: &mut Context<'_>) -> u64 {
    let epoch = cx.shared.current_epoch;
    if !forced && may_share(group, epoch, cx) {
        return epoch;
    }
    let epoch = ballot::next(epoch);
    cx.shared.current_epoch = epoch;
    cx.own_event(Level::Warning, "+new-epoch", epoch.to_string());
    epoch
}

/// Whether this group may elect a leader in the current epoch, which an election of another group began.
pub(crate) fn may_share(group: &Group, epoch: u64, cx: &Context<'_>) -> bool {
    cx.shared.index.len() > 1
        && !cx.shared.faults.slow()
        && cx.shared.recent_epoch.is_new(epoch, cx.now)
        && group.ballot.epoch < epoch
        && group.config_epoch < epoch
}
