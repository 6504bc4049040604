//! A new primary is saved before it is announced, unless the disk hangs: clients would be sent to the old one for as
//! long. After a restart with the old file, the daemon learns the primary again from the others.
//!
//! Votes keep waiting for the disk, because a forgotten vote can elect two leaders.

use super::{attempt, hello};
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;

/// Announces a primary whose save is overdue.
pub(super) fn announce_if_overdue(group: &mut Group, cx: &mut Context<'_>) {
    let commit = group.failover.as_ref().and_then(|failover| Some((failover.committing?, failover.epoch)));
    let save = group.adoption.as_ref().map(|adoption| adoption.save).max(commit.map(|(save, _)| save));
    if save.is_none() || !cx.shared.disk.hangs_at().is_some_and(|at| cx.due(at, "the disk")) {
        return;
    }
    cx.shared.disk.overtaken = cx.shared.disk.overtaken.max(save);
    let text = "A write of the configuration file hangs. This Sentinel names new primaries without saving them, \
                and gives no vote until the write ends: check its disk";
    cx.warn_once(None, text, text.to_owned());
    if let Some((_, epoch)) = commit {
        attempt::committed(group, epoch, cx);
    }
    hello::adopted(group, cx);
}
