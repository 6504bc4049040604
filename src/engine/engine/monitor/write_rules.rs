//! Reads the settings of a data node that strict mode relies on.

use std::time::Duration;

use super::node_settings;
use crate::engine::state::context::{Context, words};
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef};
use crate::engine::state::links::Tag;
use crate::engine::state::refusals::is_temporary;
use crate::engine::state::strict::{RulesPart, WriteRules};
use crate::protocol::resp::Reply;
use crate::types::explanation::ConfigReplies;
use crate::types::text::cut;

/// How often a node is asked. A new connection is asked at once, because it may lead to a new process.
const PERIOD: Duration = Duration::from_secs(3);
/// Longest part of an error reply that is kept, in bytes.
const LONGEST_ERROR: usize = 200;

/// Sends CONFIG GET if it is due. Servers before Redis 7 take one pattern in a request.
pub(super) fn poll(group: &mut Group, which: &InstanceRef, cx: &mut Context<'_>) {
    if !group.is_strict_or_wanted() || !matches!(which, InstanceRef::Primary | InstanceRef::Replica(_)) {
        return;
    }
    let Some((link, data)) = group.get(which).and_then(|node| Some((node.link, node.data()?))) else {
        return;
    };
    let Some(conn) = cx.shared.links.get(link).and_then(|link| link.command.as_ref()) else { return };
    // The connection of a silent node has no room for more requests.
    let (id, is_pending) = (conn.id, conn.pending.contains(&Tag::Rules(RulesPart::Writes)));
    let due =
        data.rules_poll.asked.filter(|(asked_on, _)| *asked_on == id).map_or(cx.now, |(_, at)| at + PERIOD);
    if is_pending || !cx.due(due, "write rules") {
        return;
    }
    for (pattern, part) in [
        ("repl-backlog-ttl", RulesPart::Backlog),
        ("appendfsync", RulesPart::Fsync),
        (ConfigReplies::WRITES, RulesPart::Writes),
    ] {
        cx.send(link, words([group.renamed("CONFIG"), "GET", pattern]), Tag::Rules(part));
    }
    if let Some(data) = group.get_mut(which).and_then(Instance::data_mut) {
        data.rules_poll.asked = Some((id, cx.now));
    }
}

/// Takes the reply to one of the requests. After an error the last values stay: a failover needs `max_lag`.
pub(crate) fn on_reply(group: &mut Group, which: &InstanceRef, part: RulesPart, reply: &Reply) {
    match part {
        RulesPart::Outlook => return node_settings::on_config(group, which, reply),
        RulesPart::Save => return node_settings::on_save_points(group, which, reply),
        RulesPart::Login(index) => return node_settings::on_answer(group, which, index, reply),
        RulesPart::Writes => node_settings::on_config(group, which, reply),
        RulesPart::Backlog | RulesPart::Fsync => {}
    }
    let Some(data) = group.get_mut(which).and_then(Instance::data_mut) else { return };
    let number = |names: &[&str]| names.iter().find_map(|name| reply.field(name)?.parse::<u64>().ok());
    if part == RulesPart::Backlog {
        data.rules_poll.backlog_ttl = number(&["repl-backlog-ttl"]);
        return;
    }
    if part == RulesPart::Fsync {
        data.rules_poll.syncs_always = reply.field("appendfsync") == Some("always");
        return;
    }
    let rules = || {
        Some(WriteRules {
            min_replicas: number(&["min-replicas-to-write", "min-slaves-to-write"])?.try_into().ok()?,
            max_lag: number(&["min-replicas-max-lag", "min-slaves-max-lag"])?.try_into().ok()?,
            backlog_ttl: data.rules_poll.backlog_ttl?,
        })
    };
    match (rules(), reply) {
        (Some(rules), _) => (data.write_rules, data.rules_poll.error) = (Some(rules), None),
        (None, Reply::Error(text)) if is_temporary(text) => {}
        (None, Reply::Error(text)) => {
            data.rules_poll.error = Some(kept_error(text));
        }
        (None, _) => data.rules_poll.error = Some("its reply lacks a setting".to_owned()),
    }
}

/// An error reply as one short line.
pub(super) fn kept_error(text: &str) -> String {
    cut(text, LONGEST_ERROR).trim_end().replace(char::is_control, " ")
}
