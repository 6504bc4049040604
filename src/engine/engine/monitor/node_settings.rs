//! Reads the server settings that INFO doesn't show. `explain` needs those that decide whether clients could write after
//! a promotion. The failover policy needs `save`, to tell a restarted cache from a server with persistence.
//!
//! A setting is read only where it matters, for example if INFO shows that a server has `min-replicas-to-write`. The
//! permissions that Redis documents for Sentinel lack CONFIG GET, and each refusal is an entry in the server's ACL LOG.

use std::time::Duration;

use bytes::Bytes;

use super::requests;
use crate::engine::state::context::{Context, words};
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef, Kind};
use crate::engine::state::links::{LinkId, Tag};
use crate::engine::state::refusals::is_temporary;
use crate::engine::state::retry::LastAsked;
use crate::engine::state::strict::{RulesPart, RulesPoll};
use crate::protocol::resp::Reply;
use crate::types::explanation::{Asker, ConfigReplies};
use crate::types::ids::ConnId;

const PERIOD: Duration = Duration::from_secs(10);
/// The period for a node that has refused. ACL LOG counts equal refusals in one entry while less than a minute lies
/// between them.
const PERIOD_AFTER_REFUSAL: Duration = Duration::from_secs(30);
/// A reply can cause further requests. They wait at least this long after the previous ones.
const PAUSE: Duration = Duration::from_millis(20);

/// Whether the settings of this group's nodes are read.
pub(crate) fn are_read(group: &Group) -> bool {
    let needs_replicas =
        |node: &Instance| node.data().and_then(|data| data.refused_writes?.good_replicas).is_some();
    std::iter::once(&group.primary).chain(group.replicas.values()).any(needs_replicas)
}

fn rules_poll<'a>(group: &'a mut Group, which: &InstanceRef) -> Option<&'a mut RulesPoll> {
    Some(&mut group.get_mut(which)?.data_mut()?.rules_poll)
}

/// Sends the requests that are due.
pub(super) fn poll(group: &mut Group, which: &InstanceRef, cx: &mut Context<'_>) {
    ask_save_points(group, which, cx);
    if matches!(which, InstanceRef::Former(_)) || !are_read(group) {
        return;
    }
    let Some((link, data)) = group.get(which).and_then(|node| Some((node.link, node.data()?))) else {
        return;
    };
    let Some(conn) = cx.shared.links.get(link).and_then(|link| link.command.as_ref()) else { return };
    if conn.pending.iter().any(|tag| matches!(tag, Tag::Rules(RulesPart::Outlook | RulesPart::Login(_)))) {
        return;
    }
    let (id, poll) = (conn.id, &data.rules_poll);
    let asks_config = is_due(poll.config_asked, poll.allows_config == Some(false), id, cx);
    let asks_logins = is_due(poll.questions_asked, poll.config.answers.has_refusal(), id, cx);
    let asked = LastAsked::new(id, cx.now);
    if asks_config {
        ask_config(group, which, link, asked, cx);
    }
    if asks_logins {
        ask_about_logins(group, which, link, asked, cx);
    }
}

/// The periods set no deadline: the next PING or INFO is early enough.
fn is_due(last: LastAsked, was_refused: bool, conn: ConnId, cx: &mut Context<'_>) -> bool {
    let period = if was_refused { PERIOD_AFTER_REFUSAL } else { PERIOD };
    match last.on {
        Some((on, at)) if on == conn && last.is_outdated => cx.due(at + PAUSE, "node settings"),
        Some(_) | None => last.is_due(conn, cx.now, period),
    }
}

fn ask_config(group: &mut Group, which: &InstanceRef, link: LinkId, asked: LastAsked, cx: &mut Context<'_>) {
    let Some(poll) = rules_poll(group, which) else { return };
    poll.config_asked = asked;
    // One request shows whether the node allows them.
    let count = if poll.allows_config == Some(true) { usize::MAX } else { 1 };
    // Strict mode asks for this itself.
    let writes = (!group.is_strict_or_wanted()).then_some(ConfigReplies::WRITES);
    for pattern in ConfigReplies::LOGIN.into_iter().chain(writes).take(count) {
        cx.send(link, words([group.renamed("CONFIG"), "GET", pattern]), Tag::Rules(RulesPart::Outlook));
    }
}

fn ask_about_logins(
    group: &mut Group,
    which: &InstanceRef,
    link: LinkId,
    asked: LastAsked,
    cx: &mut Context<'_>,
) {
    let nodes = std::iter::once(&group.primary).chain(group.replicas.values());
    let logins = nodes.filter_map(|node| node.data()?.rules_poll.config.sent_login()).collect();
    let asker = asker(group, cx);
    let Some(data) = group.get_mut(which).and_then(Instance::data_mut) else { return };
    let Some(info) = &data.info_text else { return };
    let poll = &mut data.rules_poll;
    let questions = poll.config.questions(&logins, info, &asker);
    poll.questions_asked = asked;
    poll.questions.clone_from(&questions);
    for (index, question) in questions.iter().enumerate() {
        let request = question.words(&asker);
        let Some((name, rest)) = request.split_first() else { continue };
        let request = words([group.renamed(name)].into_iter().chain(rest.iter().copied()));
        cx.send(link, request, Tag::Rules(RulesPart::Login(index)));
    }
}

/// The daemon's user, with its present and its former password.
pub(super) fn asker(group: &Group, cx: &Context<'_>) -> Asker {
    let text = |word: &Bytes| String::from_utf8_lossy(word).into_owned();
    let mut asker = Asker::default();
    for auth in
        [false, true].into_iter().filter_map(|former| requests::auth(group, Kind::Primary, former, cx))
    {
        if let [_, user, _] = &auth[..] {
            asker.user = text(user);
        }
        asker.passwords.extend(auth.last().map(text));
    }
    asker
}

/// Takes a reply to CONFIG GET. After a refusal the earlier values are dropped, because they may have changed.
pub(super) fn on_config(group: &mut Group, which: &InstanceRef, reply: &Reply) {
    let Some(poll) = rules_poll(group, which) else { return };
    if let Reply::Error(text) = reply {
        if !is_temporary(text) {
            poll.config = ConfigReplies::default();
            poll.allows_config = Some(false);
        }
        return;
    }
    poll.config_asked.is_outdated |= poll.allows_config != Some(true);
    poll.allows_config = Some(true);
    let before = poll.config.clone();
    poll.config.read(reply);
    if !poll.config.has_same_logins(&before) {
        for node in group.instance_refs() {
            if let Some(poll) = rules_poll(group, &node) {
                poll.questions_asked.is_outdated = true;
            }
        }
    }
}

/// Takes the reply to a question about a login.
pub(super) fn on_answer(group: &mut Group, which: &InstanceRef, index: usize, reply: &Reply) {
    let is_busy = matches!(reply, Reply::Error(text) if is_temporary(text));
    if !is_busy
        && let Some(poll) = rules_poll(group, which)
        && let Some(question) = poll.questions.get(index)
    {
        poll.questions_asked.is_outdated |= poll.config.answers.note(question, reply);
    }
}

/// If the group has no primary, a restarted replica's RDB file is either saved data, or what a synchronization has left in
/// a cache. INFO doesn't show which.
fn ask_save_points(group: &Group, which: &InstanceRef, cx: &mut Context<'_>) {
    if group.primary_works() || !matches!(which, InstanceRef::Replica(_)) {
        return;
    }
    let Some((node, data)) = group.get(which).and_then(|node| Some((node, node.data()?))) else { return };
    // A former primary reports that it has never had a link, too.
    let has_loaded_file = data.loading
        || group.copies.last(&node.address).is_some_and(|last| {
            last.life.has_only_its_files && !last.evidence.appends && !last.evidence.copy.is_empty()
        });
    let tag = Tag::Rules(RulesPart::Save);
    let conn = cx.shared.links.get(node.link).and_then(|link| link.command.as_ref());
    if data.never_linked
        && has_loaded_file
        && data.may_save.is_none()
        && conn.is_some_and(|conn| !conn.pending.contains(&tag))
    {
        cx.send(node.link, words([group.renamed("CONFIG"), "GET", "save"]), tag);
    }
}

pub(super) fn on_save_points(group: &mut Group, which: &InstanceRef, reply: &Reply) {
    if let Some(data) = group.get_mut(which).and_then(Instance::data_mut) {
        data.may_save = Some(reply.field("save") != Some(""));
    }
}
