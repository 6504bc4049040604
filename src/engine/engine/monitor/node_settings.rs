//! Reads the settings that decide whether clients could write after a promotion. Only explanations use them.
//!
//! They matter only if a node has `min-replicas-to-write`, which INFO shows. Other groups are never asked, because the
//! rights that Redis documents for Sentinel lack CONFIG GET, and each refusal is an entry in the node's ACL LOG.

use std::time::Duration;

use super::requests;
use crate::engine::state::context::{Context, words};
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef, Kind};
use crate::engine::state::links::Tag;
use crate::engine::state::strict::RulesPart;
use crate::types::explanation::ConfigReplies;

const PERIOD: Duration = Duration::from_secs(10);
/// The period for a node that has refused. A new connection is asked at once.
const PERIOD_AFTER_REFUSAL: Duration = Duration::from_secs(300);

/// Whether the settings of this group's nodes are read.
pub(crate) fn are_read(group: &Group) -> bool {
    let needs_replicas =
        |node: &Instance| node.data().and_then(|data| data.refused_writes?.good_replicas).is_some();
    std::iter::once(&group.primary).chain(group.replicas.values()).any(needs_replicas)
}

/// Sends CONFIG GET if it is due. It sets no deadline: the next PING or INFO is early enough.
pub(super) fn poll(group: &mut Group, which: &InstanceRef, cx: &mut Context<'_>) {
    let tag = Tag::Rules(RulesPart::Outlook);
    let Some((link, data)) = group.get(which).and_then(|node| Some((node.link, node.data()?))) else {
        return;
    };
    let Some(conn) = cx.shared.links.get(link).and_then(|link| link.command.as_ref()) else { return };
    let (id, poll) = (conn.id, &data.rules_poll);
    let period = if poll.is_config_refused { PERIOD_AFTER_REFUSAL } else { PERIOD };
    let is_recent = poll.config_asked.is_some_and(|(asked_on, at)| asked_on == id && cx.now < at + period);
    if is_recent || matches!(which, InstanceRef::Former(_)) || conn.pending.contains(&tag) || !are_read(group)
    {
        return;
    }
    let needs_login =
        requests::auth(group, Kind::Primary, false, cx).is_some() || cx.shared.node.tls_files.is_some();
    let login = if needs_login && !poll.is_config_refused { &ConfigReplies::LOGIN[..] } else { &[] };
    // Strict mode asks for this itself.
    let writes = (!group.is_strict_or_wanted()).then_some(ConfigReplies::WRITES);
    for pattern in login.iter().copied().chain(writes) {
        cx.send(link, words([group.renamed("CONFIG"), "GET", pattern]), tag.clone());
    }
    if let Some(data) = group.get_mut(which).and_then(Instance::data_mut) {
        data.rules_poll.config_asked = Some((id, cx.now));
    }
}
