//! Takes over a new record of a strict group, and reports the progress of a claim.

use super::strict::{address_in, named};
use super::{losses, reasons, requests};
use crate::engine::policy::{Rule, Rules};
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::engine::state::instance::InstanceRef;
use crate::engine::state::registry;
use crate::engine::strict::step::Note;
use crate::protocol::copy::Excess;
use crate::types::action::Level;
use crate::types::explanation::span;
use crate::types::strict::Record;

/// With votes: the daemon's share has changed.
pub(crate) fn take_share(group: &mut Group, cx: &mut Context<'_>) {
    set(group, group.strict.share.stored.record.clone(), cx);
}

pub(crate) fn set(group: &mut Group, record: Option<Record>, cx: &mut Context<'_>) {
    if group.strict.record == record {
        return;
    }
    let before = std::mem::replace(&mut group.strict.record, record.clone());
    group.strict.changed_at = cx.now;
    cx.shared.marked.insert(group.id);
    let Some(record) = record else {
        return cx.log(Level::Warning, Some(group), format!("Strict mode of '{}' is off", group.name));
    };
    let surplus = record.daemons.saturating_sub(group.peers.len() + 1);
    group.strict.removed_daemons = group.strict.removed_daemons.min(surplus);
    let counted = record.nodes.values().filter(|run_id| !run_id.is_empty()).count();
    let rest = format!(" #replicas {} #nodes {counted}/{}", record.replicas, record.nodes.len());
    cx.event(Level::Notice, "+strict-record", group, &InstanceRef::Primary, &rest);
    // No primary lists a parked node. A node that an administrator has removed here isn't added again.
    let is_new = |name: &&String| before.as_ref().is_none_or(|before| !before.nodes.contains_key(*name));
    for name in record.nodes.keys().filter(is_new).filter(|_| before.is_some()) {
        let node = instance(group, name, cx).and_then(|which| group.get_mut(&which));
        if let Some((run_id, Some(data))) = node.map(|node| (node.run_id.clone(), node.data_mut())) {
            data.joined_run_id = run_id;
        }
    }
    for name in record.nodes.keys().filter(is_new).filter(|_| group.duties.discover).collect::<Vec<_>>() {
        let at = address_in(name, cx.shared).filter(|at| at.is_literal() || cx.shared.names.enabled);
        if let Some(key) = at.and_then(|at| registry::add_replica(group, &at, cx)) {
            cx.event(Level::Notice, "+slave", group, &InstanceRef::Replica(key), "");
        }
    }
}

/// Asks all nodes for INFO, after a claim may have changed them.
pub(crate) fn refresh(group: &mut Group, cx: &mut Context<'_>) {
    group.strict.changed_at = cx.now;
    requests::ask_info(group, &InstanceRef::Primary, cx);
    requests::ask_replicas_info(group, cx);
}

/// The instance of a node in the record.
pub(crate) fn instance(group: &Group, name: &str, cx: &Context<'_>) -> Option<InstanceRef> {
    named(group, cx.shared).into_iter().find(|(known, ..)| known == name).map(|(_, which, _)| which)
}

/// Logs why a failover is refused, unless that was the last reason too. Returns the text if it was logged.
pub(crate) fn refuse(group: &mut Group, refusal: Option<String>, cx: &mut Context<'_>) -> Option<String> {
    let is_same = std::mem::replace(&mut group.strict.refusal, refusal.clone()) == refusal;
    let text = refusal.filter(|_| !is_same)?;
    cx.log(Level::Warning, Some(group), text.clone());
    Some(text)
}

/// Emits the events of a note. Returns a warning that it has logged.
pub(crate) fn announce(group: &mut Group, note: &Note, cx: &mut Context<'_>) -> Option<String> {
    let primary = &InstanceRef::Primary;
    match note {
        Note::Replaces | Note::Undone => {}
        Note::Parked(nodes) => {
            cx.event(Level::Warning, "+strict-park", group, primary, &format!(" #nodes {nodes}"));
        }
        Note::Waits(time) => {
            let millis = u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
            cx.event(Level::Warning, "+strict-wait", group, primary, &format!(" for {millis} ms"));
            let text = format!(
                "The failover of '{}' waits {}: the old primary may still run, and refuses writes only after that",
                group.name,
                span(millis)
            );
            cx.log(Level::Notice, Some(group), text);
        }
        Note::Refused(refusal) => {
            let text = group.strict.record.as_ref().map(|record| refusal.text(group.name.as_str(), record));
            return refuse(group, text, cx);
        }
        Note::Chosen(choice) => {
            let which = instance(group, &choice.name, cx).unwrap_or(InstanceRef::Primary);
            reasons::announce_rules(group, &which, Rules::only(Rule::StrictMode), cx);
            cx.event(Level::Warning, "+selected-slave", group, &which, "");
            if choice.is_void {
                cx.event(Level::Warning, "+strict-void", group, &which, "");
                let why = if group.order.accepts_loss {
                    "an administrator accepts the loss"
                } else if group.promoted_by_hand().kept.contains(&choice.name) {
                    "the node was made a primary by hand, so its data count"
                } else {
                    "too many data nodes have restarted to tell which has them"
                };
                let text = format!("This failover of '{}' may lose confirmed writes: {why}", group.name);
                cx.log(Level::Warning, Some(group), text.clone());
                losses::note(group, Excess::Unknown, text.clone(), cx);
                return Some(text);
            }
        }
    }
    None
}
