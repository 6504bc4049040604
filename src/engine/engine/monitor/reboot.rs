//! Watches a primary that restarts.
//!
//! Its replicas reconnect once a second and copy whatever data it has. So the daemon has to reach it sooner, to give the
//! failover policy the facts in time.

use std::time::Duration;

use super::{lineage, requests, role};
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef};
use crate::protocol::role::Role;
use crate::types::time::Time;

/// The first wait between two attempts to reconnect to a primary.
const FIRST_RETRY: Duration = Duration::from_millis(20);
/// The wait between two attempts is multiplied by `1 + groups / GROUPS_PER_SHARE`.
const GROUPS_PER_SHARE: usize = 16;

/// How long to wait between two attempts to reconnect to a lost primary: it may soon be restarted.
pub(crate) fn pace(group: &Group, cx: &Context<'_>) -> Option<Duration> {
    if group.duties.observe || group.primary.is_down() {
        return None;
    }
    let since = cx.shared.links.get(group.primary.link)?.silent_since()?;
    Some(role::pace(FIRST_RETRY, since, cx.now).saturating_mul(shares(cx)))
}

/// How often a primary that loads its data is sent PING. It accepts writes when it has finished, and they are lost if it
/// is then replaced.
pub(super) fn loading_pace(group: &Group, cx: &Context<'_>) -> Option<Duration> {
    group.primary.data()?.loading_since.filter(|_| !group.duties.observe)?;
    let is_held = group.replicas.values().any(|replica| !replica.is_down());
    is_held.then(|| FIRST_RETRY.saturating_mul(shares(cx)))
}

fn shares(cx: &Context<'_>) -> u32 {
    u32::try_from(1 + cx.shared.index.len() / GROUPS_PER_SHARE).unwrap_or(u32::MAX)
}

/// The reply to PING shows whether a node is loading its data.
pub(crate) fn note_loading(group: &mut Group, which: &InstanceRef, text: &str, cx: &mut Context<'_>) {
    let Some(data) = group.get_mut(which).and_then(Instance::data_mut) else { return };
    if text.starts_with("PONG") {
        data.alive_at = Some(cx.now);
        if data.loading_since.take().is_some() {
            requests::ask_info(group, which, cx);
        }
    } else if text.starts_with("LOADING") {
        // The next PING may be due earlier now.
        if data.loading_since.is_none() {
            data.loading_since = Some(cx.now);
            cx.shared.marked.insert(group.id);
        }
    }
}

/// Whether a connected replica has not answered INFO since that time.
pub(crate) fn info_is_awaited(group: &Group, since: Time, cx: &Context<'_>) -> bool {
    group.replicas.values().any(|replica| {
        let connected = cx.shared.links.get(replica.link).is_some_and(|link| link.command.is_some());
        connected && !replica.is_down() && replica.data().is_some_and(|data| data.info_at < Some(since))
    })
}

/// The primary has answered PONG, so its reboot is over.
pub(crate) fn on_primary_pong(group: &mut Group, cx: &Context<'_>) {
    if let Some(data) = group.primary.data_mut() {
        data.rebooted_at = None;
    }
    // On a new connection, the last known role can be that of an earlier process.
    if lineage::is_identified(&group.primary, &cx.shared.links) {
        note_serving(group, cx.now);
    }
}

/// The primary has replied. Notes that it serves clients, if it has that role.
pub(super) fn note_serving(group: &mut Group, now: Time) {
    let Some(data) = group.primary.data_mut().filter(|data| data.role == Role::Primary && !data.loading)
    else {
        return;
    };
    data.served_at = Some(now);
    if !group.primary.is_down() {
        group.assessment.end_outage();
    }
}
