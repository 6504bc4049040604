//! From the difference between a stored row and a watched object to the new row and its actions. It does no IO.
//!
//! A version that is compared twice gives no action the second time. So a transaction can be repeated, and several
//! recorders can share a database.

use std::collections::BTreeSet;

use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::authors::{Actor, Named, only};
use super::hide::{self, DOCUMENT, SENTENCE};
use super::objects::{Group, Noted, REQUESTS};
use super::rows::{ActionRow, GroupRow, InstanceRow, Kind};
use crate::manager::cluster::FIELD_MANAGER;
use crate::manager::yaml;

/// One recorder may be this many milliseconds behind another. An older version that arrives even later is true: the
/// Kubernetes cluster was restored.
const LONGEST_LAG: i64 = 600_000;
/// The manager names the user just before it deletes a group. An older name is that of an attempt that failed.
const DELETION: u64 = 10_000;

/// When the recorder received a version of an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Moment {
    pub(super) at: i64,
    /// Whether the version is new, and no version before it was missed. A version from a list can have any age.
    pub(super) is_live: bool,
}

fn action(
    row: &GroupRow,
    id: &str,
    kind: Kind,
    moment: Moment,
    summary: &str,
    actor: Option<Actor>,
) -> ActionRow {
    let (actor_kind, actor) = actor.unzip();
    ActionRow {
        id: format!("{}/{id}", row.uid),
        happened_at: moment.at,
        is_late: !moment.is_live,
        namespace: row.namespace.clone(),
        group_name: row.group_name.clone(),
        group_uid: Some(row.uid.clone()),
        kind,
        summary: hide::fit(summary, SENTENCE),
        actor,
        actor_kind,
        diff: None,
        has_failed: false,
    }
}

const fn exactly(at: i64) -> Moment {
    Moment { at, is_live: true }
}

fn diff(old: &Value, new: &Value) -> Option<String> {
    Some(hide::fit(&yaml::diff(old, new), DOCUMENT)).filter(|text| !text.is_empty())
}

/// The row for a version of a group, and what has happened since the stored row. `None` if the row is newer.
pub(super) fn group(
    stored: Option<&GroupRow>,
    group: &Group,
    moment: Moment,
) -> Option<(GroupRow, Vec<ActionRow>)> {
    let mut noted = group.noted.clone();
    let mut actions = Vec::from_iter(restored(group).into_iter().chain(step(group)));
    if let Some(stored) = stored {
        let is_newer = stored.deleted_at.is_none() && group.row.revision > stored.revision;
        if !is_newer && moment.at <= stored.deleted_at.unwrap_or(stored.seen_at).saturating_add(LONGEST_LAG) {
            return None;
        }
        let before: Noted = serde_json::from_str(&stored.noted).unwrap_or_default();
        // The annotation names the user of one write, and stays afterwards.
        let named = group.authors.named.as_ref().filter(|_| noted.named_at != before.named_at);
        actions.extend(changed(stored, group, named, moment));
        actions.extend(requests(&before, group, named, moment));
        actions.extend(failovers(&before, &mut noted, &group.row, moment));
    } else {
        actions.push(created(group));
    }
    let noted = serde_json::to_string(&noted).unwrap_or_default();
    Some((GroupRow { seen_at: moment.at, noted, ..group.row.clone() }, actions))
}

/// What a group tells without any records: its creation, its restore, and the last change by the manager.
pub(super) fn without_records(group: &Group) -> Vec<ActionRow> {
    let last = group.authors.named.as_ref().and_then(|named| {
        let (kind, summary) = match named.change.action.as_str() {
            "edit" => (Kind::Changed, "Changed the spec"),
            word => (Kind::Request, group.requests.get(word)?.as_str()),
        };
        let is_own = |(annotation, word): &(&str, &str)| {
            *word != named.change.action || is_manager(&group.authors.of_annotation(annotation))
        };
        let action =
            action(&group.row, "last", kind, exactly(named.written_at), summary, Some(named.actor()));
        REQUESTS.iter().all(is_own).then_some(action)
    });
    [created(group)].into_iter().chain(restored(group)).chain(last).collect()
}

fn created(group: &Group) -> ActionRow {
    let row = &group.row;
    let at = exactly(row.created_at);
    if row.generation > 1 {
        return action(
            row,
            "0/created",
            Kind::Created,
            at,
            "Created the group. Its first spec is unknown",
            None,
        );
    }
    let actor = group.authors.creator("create", row.created_at);
    let spec = serde_json::from_str(&row.spec).unwrap_or_default();
    let diff = diff(&Value::Null, &spec);
    ActionRow { diff, ..action(row, "0/created", Kind::Created, at, "Created the group", actor) }
}

fn restored(group: &Group) -> Option<ActionRow> {
    let (at, sentence) = group.restored.as_ref()?;
    // The source is part of the first spec.
    let actor = group.authors.creator("create", group.row.created_at);
    Some(action(&group.row, "restored", Kind::Restore, exactly(*at), sentence, actor))
}

/// The last step of `spec.autoscale`. It has no kind of its own, because a released manager couldn't read that row.
pub(super) fn step(group: &Group) -> Option<ActionRow> {
    let (at, sentence) = group.step.as_ref()?;
    let id = format!("size/{at}-{:.8x}", Sha256::digest(sentence));
    Some(action(&group.row, &id, Kind::Event, exactly(*at), sentence, None))
}

fn is_manager(managers: &BTreeSet<&str>) -> bool {
    managers.iter().eq([&FIELD_MANAGER])
}

/// The time and the actor of a write. `named` is the manager's annotation, if this write has set it.
fn attributed(named: Option<&Named>, managers: &BTreeSet<&str>, moment: Moment) -> (Moment, Option<Actor>) {
    match named {
        Some(named) if moment.is_live => (moment, Some(named.actor())),
        Some(named) => (exactly(named.written_at), Some(named.actor())),
        None => (moment, only(managers)),
    }
}

fn changed(stored: &GroupRow, group: &Group, named: Option<&Named>, moment: Moment) -> Option<ActionRow> {
    let row = &group.row;
    let count = row.generation - stored.generation;
    // New defaults of the definition change a spec without a write. A deletion raises the generation.
    if count == 0 || group.deleting_since.is_some() && row.spec == stored.spec {
        return None;
    }
    let [old, new] = [stored, row].map(|row| serde_json::from_str::<Value>(&row.spec).unwrap_or_default());
    let names: BTreeSet<&String> =
        [&old, &new].into_iter().filter_map(Value::as_object).flat_map(|all| all.keys()).collect();
    let fields =
        names.into_iter().filter(|name| old[name] != new[name]).map(|name| match (&old[name], &new[name]) {
            (from @ Value::Number(_), to @ Value::Number(_))
            | (from @ Value::Bool(_), to @ Value::Bool(_)) => {
                format!("{name} from {from} to {to}")
            }
            _ => name.clone(),
        });
    let fields = fields.collect::<Vec<_>>().join(", ");
    let (summary, (moment, actor)) = if count == 1 {
        let managers = group.authors.of_spec(&old, &new);
        let named = named.filter(|named| {
            named.change.action == "edit"
                && named.change.generation == row.generation
                && (is_manager(&managers) || managers.is_empty() && moment.is_live)
        });
        let fields = if fields.is_empty() { "a value that the records hide" } else { &fields };
        (format!("Changed {fields}"), attributed(named, &managers, moment))
    } else {
        let fields = if fields.is_empty() { "no value that the records show" } else { &fields };
        let summary = format!("Several changes weren't recorded one by one. Together they changed {fields}");
        (summary, (Moment { is_live: false, ..moment }, None))
    };
    let id = format!("{:019}/changed", row.revision);
    Some(ActionRow { diff: diff(&old, &new), ..action(row, &id, Kind::Changed, moment, &summary, actor) })
}

fn requests(before: &Noted, group: &Group, named: Option<&Named>, moment: Moment) -> Vec<ActionRow> {
    let new = REQUESTS
        .into_iter()
        .filter(|(_, word)| group.noted.requests.get(*word) != before.requests.get(*word));
    new.filter_map(|(annotation, word)| {
        let managers = group.authors.of_annotation(annotation);
        let named = named.filter(|named| named.change.action == word && is_manager(&managers));
        let (moment, actor) = attributed(named, &managers, moment);
        let id = format!("{:019}/{word}", group.row.revision);
        Some(action(&group.row, &id, Kind::Request, moment, group.requests.get(word)?, actor))
    })
    .collect()
}

/// Also keeps in `noted` the last known primary of each shard that has none now.
fn failovers(before: &Noted, noted: &mut Noted, row: &GroupRow, moment: Moment) -> Vec<ActionRow> {
    if noted.primaries.is_empty() {
        noted.primaries.clone_from(&before.primaries);
    }
    let mut actions = Vec::new();
    for (number, (shard, primary)) in noted.primaries.iter_mut().enumerate() {
        let Some(Some(old)) = before.primaries.get(shard) else { continue };
        let new = primary.get_or_insert_with(|| old.clone());
        if new != old {
            let of_shard = if shard.is_empty() { String::new() } else { format!(" of the shard '{shard}'") };
            let summary = format!("The primary{of_shard} changed from '{old}' to '{new}'");
            let id = format!("{:019}/primary-{number}", row.revision);
            actions.push(action(row, &id, Kind::Failover, moment, &summary, None));
        }
    }
    actions
}

/// Closes the row of a group. `last` is its last version, if a watch has reported the deletion.
pub(super) fn deleted(row: GroupRow, last: Option<&Group>, moment: Moment) -> (GroupRow, ActionRow) {
    let moment = last.and_then(|group| group.deleting_since).map_or(moment, exactly);
    let named = last.and_then(|group| group.authors.named.as_ref());
    let named = named
        .filter(|named| named.change.action == "delete" && named.written_at.abs_diff(moment.at) <= DELETION);
    let action = action(&row, "deleted", Kind::Deleted, moment, "Deleted the group", named.map(Named::actor));
    (GroupRow { deleted_at: Some(moment.at), is_late: !moment.is_live, ..row }, action)
}

/// The row of an instance. A Pod that stops loses its address and its version; the row keeps them. `None` if nothing
/// changes.
pub(super) fn instance(stored: Option<&InstanceRow>, new: &InstanceRow) -> Option<InstanceRow> {
    let Some(stored) = stored else { return Some(new.clone()) };
    if stored.ended_at.is_some_and(|at| new.seen_at <= at.saturating_add(LONGEST_LAG)) {
        return None;
    }
    let known =
        |field: fn(&InstanceRow) -> &Option<String>| field(new).as_ref().or(field(stored).as_ref()).cloned();
    let row = InstanceRow {
        node: known(|row| &row.node),
        zone: known(|row| &row.zone),
        address: known(|row| &row.address),
        version: known(|row| &row.version),
        ended_at: new.ended_at,
        is_late: new.is_late,
        ..stored.clone()
    };
    (row != *stored).then_some(row)
}
