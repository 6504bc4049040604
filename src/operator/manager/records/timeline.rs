//! The timeline without a database: what the existing objects and their Events hold.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::events::v1::Event;
use kube::api::DynamicObject;

use super::objects::{Backup, Group};
use super::rows::{ActionRow, Kind};
use super::{Filter, Page, compare, hide};
use crate::operator::types::{KIND, RedisBackup};
use crate::types::conditions::Reason;

/// The Event of a step and the time in the status differ by less than this many milliseconds.
const SAME_STEP: u64 = 300_000;

/// Add all groups first.
#[derive(Default)]
pub(in crate::manager) struct Timeline {
    groups: BTreeMap<(String, String), Group>,
    rows: Vec<ActionRow>,
}

impl Timeline {
    pub(in crate::manager) fn add_group(&mut self, object: &DynamicObject) {
        let group = Group::of(object);
        self.rows.extend(compare::without_records(&group));
        self.groups.insert(group.id(), group);
    }

    pub(in crate::manager) fn add_backup(&mut self, object: &RedisBackup) {
        let id = (object.metadata.namespace.clone().unwrap_or_default(), object.spec.group.clone());
        self.rows.extend(Backup::of(object, self.groups.get(&id)).map(|backup| backup.action));
    }

    pub(in crate::manager) fn add_event(&mut self, event: &Event) {
        let Some(row) = self.of_event(event) else { return };
        if let Some(group) = self.groups.get_mut(&(row.namespace.clone(), row.group_name.clone())) {
            group.step.take_if(|(at, sentence)| {
                *sentence == row.summary && at.abs_diff(row.happened_at) < SAME_STEP
            });
        }
        self.rows.push(row);
    }

    fn of_event(&self, event: &Event) -> Option<ActionRow> {
        let (regarding, reason) = (event.regarding.as_ref()?, event.reason.as_deref()?);
        let id = (event.metadata.namespace.clone()?, regarding.name.clone()?);
        let last = event.series.as_ref().map(|series| &series.last_observed_time);
        let happened_at = last.or(event.event_time.as_ref())?.0.as_millisecond();
        let group_uid = match regarding.kind.as_deref()? {
            // The group's condition tells the same.
            KIND if reason == Reason::Restored.as_str() && self.groups.contains_key(&id) => return None,
            KIND => regarding.uid.clone(),
            // The vedettes report to the Service, which has the name of its group.
            "Service" => Some(self.groups.get(&id)?.uid_at(happened_at)?.to_owned()),
            _ => return None,
        };
        Some(ActionRow {
            id: event.metadata.uid.clone()?,
            happened_at,
            is_late: false,
            namespace: id.0,
            group_name: id.1,
            group_uid,
            kind: if reason == "PrimaryChanged" { Kind::Failover } else { Kind::Event },
            summary: hide::sentence(event.note.as_deref().unwrap_or(reason)),
            actor: None,
            actor_kind: None,
            diff: None,
            has_failed: event.type_.as_deref() == Some("Warning"),
        })
    }

    /// One page in the order of the records, and the uids of the groups that exist.
    pub(in crate::manager) fn page(
        mut self,
        filter: &Filter,
        problem: String,
    ) -> (Page<ActionRow>, BTreeSet<String>) {
        // Events expire after an hour. The last step of each group stays in its status.
        self.rows.extend(self.groups.values().filter_map(compare::step));
        self.rows.retain(|row| {
            filter.group.as_ref().is_none_or(|group| *group == row.group_name)
                && filter.kind.is_none_or(|kind| kind == row.kind)
                && filter.before.as_ref().is_none_or(|(at, id)| (row.happened_at, &row.id) < (*at, id))
        });
        self.rows.sort_by(|one, other| (other.happened_at, &other.id).cmp(&(one.happened_at, &one.id)));
        let existing = self.groups.into_values().map(|group| group.row.uid).collect();
        (Page::new(self.rows, filter.limit, Some(problem)), existing)
    }
}
