//! What the records need of a RedisGroup, a Pod and a RedisBackup. Nothing here has a password.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::DynamicObject;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::authors::Authors;
use super::hide::{self, LABEL, NAME, SENTENCE};
use super::rows::{ActionRow, BackupRow, GroupRow, InstanceRow, Kind};
use crate::manager::view::{created, milliseconds};
use crate::operator::types::{
    self, GroupStatus, NEW_PASSWORD, Phase, REPLACE, ROLLBACK, RedisBackup, SWITCHOVER,
};
use crate::operator::{GROUP_LABEL, OF_JOB};
use crate::types::conditions::{self, Status};

/// The annotations by which a user requests something, and the manager's words for them.
pub(super) const REQUESTS: [(&str, &str); 4] = [
    (SWITCHOVER, "switchover"),
    (REPLACE, "replace"),
    (NEW_PASSWORD, "new-password"),
    (ROLLBACK, "rollback"),
];

/// One version of a RedisGroup.
#[derive(Debug)]
pub(super) struct Group {
    /// Without `seen_at` and `noted`.
    pub(super) row: GroupRow,
    pub(super) noted: Noted,
    /// The sentence for each request.
    pub(super) requests: BTreeMap<&'static str, String>,
    /// When the data of `spec.source` arrived, and the operator's sentence about it.
    pub(super) restored: Option<(i64, String)>,
    /// The time and the sentence of the last step of `spec.autoscale`.
    pub(super) step: Option<(i64, String)>,
    pub(super) deleting_since: Option<i64>,
    pub(super) authors: Authors,
    instances: Vec<types::Instance>,
}

/// What the next version of a group is compared with, beside the spec.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Noted {
    /// A short digest of each request: a user may mistake the ID of `new-password` for the password.
    pub(super) requests: BTreeMap<String, String>,
    /// By the name of the shard, which is empty in a group with one primary. `None` while the primary is unknown.
    pub(super) primaries: BTreeMap<String, Option<String>>,
    /// The time in the manager's annotation.
    pub(super) named_at: Option<i64>,
}

fn created_at(metadata: &ObjectMeta) -> i64 {
    created(metadata).unwrap_or_default()
}

fn name(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| hide::fit(text, NAME))
}

impl Group {
    pub(super) fn of(object: &DynamicObject) -> Self {
        let metadata = &object.metadata;
        let status = GroupStatus::deserialize(&object.data["status"]).unwrap_or_default();
        let authors = Authors::of(metadata);
        let mut noted =
            Noted { named_at: authors.named.as_ref().map(|named| named.change.at), ..Noted::default() };
        let mut requests = BTreeMap::new();
        for (annotation, word) in REQUESTS {
            let value = metadata.annotations.as_ref().and_then(|all| all.get(annotation));
            let Some(value) = value.filter(|value| !value.is_empty()) else { continue };
            let pod = hide::fit(value.split('/').next().unwrap_or_default(), NAME);
            let sentence = match annotation {
                SWITCHOVER => format!("Requested a switchover away from '{pod}'"),
                REPLACE => format!("Requested a new Pod for '{pod}'"),
                ROLLBACK => {
                    let (_, state) = value.split_once('/').unwrap_or_default();
                    format!("Requested a rollback to '{}'", hide::fit(state, NAME))
                }
                _ => "Requested a new password".to_owned(),
            };
            requests.insert(word, sentence);
            noted.requests.insert(word.to_owned(), format!("{:.8x}", Sha256::digest(value)));
        }
        if object.data["spec"]["shards"].is_null() {
            noted.primaries.insert(String::new(), status.primary.as_deref().and_then(name));
        }
        for shard in &status.shards {
            noted.primaries.insert(hide::fit(&shard.name, NAME), shard.primary.as_deref().and_then(name));
        }
        let restored = status.get(conditions::Kind::Restored).filter(|condition| condition.has(Status::True));
        let restored = restored.and_then(|condition| {
            Some((milliseconds(&condition.last_transition_time)?, hide::sentence(&condition.message)))
        });
        let row = GroupRow {
            uid: metadata.uid.clone().unwrap_or_default(),
            namespace: metadata.namespace.clone().unwrap_or_default(),
            group_name: metadata.name.clone().unwrap_or_default(),
            spec: hide::spec(&object.data["spec"]).to_string(),
            generation: metadata.generation.unwrap_or_default(),
            created_at: created_at(metadata),
            revision: metadata
                .resource_version
                .as_ref()
                .and_then(|text| text.parse().ok())
                .unwrap_or_default(),
            ..GroupRow::default()
        };
        let size = status.size.unwrap_or_default();
        // A group that is created again on its volumes inherits the size, but not the step.
        let step_at = size.last_step_at.as_deref().and_then(milliseconds).filter(|at| *at >= row.created_at);
        let step = step_at.zip(size.last_step.as_deref().map(hide::sentence));
        let deleting_since = metadata.deletion_timestamp.as_ref().map(|time| time.0.as_millisecond());
        Self { row, noted, requests, restored, step, deleting_since, authors, instances: status.instances }
    }

    /// Whether the records would show no difference between two versions.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        (&self.row.uid, self.row.generation, &self.row.spec, &self.noted, &self.restored)
            == (&other.row.uid, other.row.generation, &other.row.spec, &other.noted, &other.restored)
            && self.step == other.step
    }

    /// The size of its texts and lists in memory, roughly.
    pub(super) fn bytes(&self) -> usize {
        self.row.spec.len() + self.authors.bytes() + 256 * (self.noted.primaries.len() + self.instances.len())
    }

    /// Its uid, if it existed at this time. An earlier group may have had the same name.
    pub(super) fn uid_at(&self, time: i64) -> Option<&str> {
        (self.row.created_at <= time).then_some(&self.row.uid)
    }

    /// Its namespace and its name.
    pub(super) fn id(&self) -> (String, String) {
        (self.row.namespace.clone(), self.row.group_name.clone())
    }
}

/// The Pod of an instance.
#[derive(Debug)]
pub(super) struct Instance {
    /// Without what only the group tells: its uid, the zone and the version.
    pub(super) row: InstanceRow,
    is_ready: bool,
}

impl Instance {
    pub(super) fn of(pod: &Pod, now: i64) -> Self {
        let (metadata, status) = (&pod.metadata, pod.status.as_ref());
        let row = InstanceRow {
            uid: metadata.uid.clone().unwrap_or_default(),
            namespace: metadata.namespace.clone().unwrap_or_default(),
            group_name: metadata
                .labels
                .as_ref()
                .and_then(|all| all.get(GROUP_LABEL))
                .cloned()
                .unwrap_or_default(),
            name: metadata.name.clone().unwrap_or_default(),
            node: pod.spec.as_ref().and_then(|spec| name(spec.node_name.as_deref()?)),
            address: status.and_then(|status| name(status.pod_ip.as_deref()?)),
            started_at: created_at(metadata),
            seen_at: now,
            ..InstanceRow::default()
        };
        let mut conditions = status.into_iter().flat_map(|status| status.conditions.iter().flatten());
        Self {
            row,
            is_ready: conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True"),
        }
    }

    /// Its row. `None` if it belongs to an earlier group with the same name.
    pub(super) fn row_in(&self, group: &Group) -> Option<InstanceRow> {
        let mut row = self.row.clone();
        let listed = group.instances.iter().find(|listed| listed.name == row.name);
        let adopted = listed.map(|_| group.row.uid.as_str());
        group.uid_at(row.started_at).or(adopted)?.clone_into(&mut row.group_uid);
        // The status may still describe the previous Pod with this name.
        if let Some(listed) = listed.filter(|listed| Some(&listed.node) == row.node.as_ref()) {
            row.zone = listed.zone.as_deref().and_then(name);
            row.version = listed.version.as_deref().filter(|_| self.is_ready).and_then(name);
        }
        Some(row)
    }
}

/// A RedisBackup that has ended.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Backup {
    pub(super) action: ActionRow,
    pub(super) snapshot: Option<BackupRow>,
    /// The snapshots that it has deleted, and the oldest that the store had afterwards.
    pub(super) deleted: Vec<String>,
    pub(super) oldest: Option<String>,
}

impl Backup {
    /// `None` until it has ended. `group` is the one that now has the name in its spec.
    pub(super) fn of(object: &RedisBackup, group: Option<&Group>) -> Option<Self> {
        let RedisBackup { metadata, spec, status } = object;
        let (namespace, created_at) = (metadata.namespace.clone()?, created_at(metadata));
        let is_scheduled = metadata.annotations.as_ref().is_some_and(|all| all.contains_key(OF_JOB));
        let actor = Authors::of(metadata).creator("backup", created_at).filter(|_| !is_scheduled);
        let subject =
            format!("The {}backup '{}'", if is_scheduled { "scheduled " } else { "" }, object.name());
        let ended_at =
            status.conditions.first().and_then(|condition| milliseconds(&condition.last_transition_time));
        let (actor_kind, actor) = actor.unzip();
        let mut action = ActionRow {
            id: format!("{}/backup", metadata.uid.as_deref()?),
            happened_at: ended_at.unwrap_or(created_at),
            is_late: false,
            namespace: namespace.clone(),
            group_name: hide::fit(&spec.group, LABEL),
            group_uid: group.and_then(|group| group.uid_at(created_at)).map(str::to_owned),
            kind: Kind::Backup,
            summary: hide::sentence(&format!("{subject} has failed. {}", status.message)),
            actor,
            actor_kind,
            diff: None,
            has_failed: true,
        };
        let stored = match status.phase {
            Phase::Pending | Phase::Running => return None,
            Phase::Failed => return Some(Self { action, snapshot: None, deleted: Vec::new(), oldest: None }),
            Phase::Complete => status.snapshot.as_ref()?,
        };
        let name = hide::fit(&stored.name, LABEL);
        let destination = &stored.destination;
        let store = destination.url.as_deref().map(|url| url.trim_end_matches('/').to_owned());
        let store = store.or_else(|| Some(format!("claim {}", destination.claim_name.as_ref()?)));
        let server =
            destination.endpoint.as_ref().map(|endpoint| format!(" at {endpoint}")).unwrap_or_default();
        let row = BackupRow {
            // A RedisBackup that was restored from a copy has another uid.
            id: format!("{namespace}/{}/{name}", action.group_name),
            place: hide::sentence(&format!("{}{server}", store.unwrap_or_default())),
            namespace,
            group_name: action.group_name.clone(),
            group_uid: hide::fit(&stored.owner, LABEL),
            name,
            taken_at: milliseconds(&stored.time).unwrap_or(action.happened_at),
            bytes: stored.bytes,
            key_count: stored.keys,
            checksum: stored.sha256.as_deref().and_then(self::name),
            verified: format!("{:?}", stored.verified),
            pruned_at: None,
        };
        let plural = if row.key_count == 1 { "" } else { "s" };
        let summary =
            format!("{subject} has stored the snapshot '{}' with {} key{plural}", row.name, row.key_count);
        action.summary = hide::fit(&summary, SENTENCE);
        (action.id, action.group_uid, action.has_failed) =
            (row.id.clone(), Some(row.group_uid.clone()), false);
        let names = |names: &[String]| names.iter().filter_map(|one| self::name(one)).collect();
        let oldest = stored.oldest.as_deref().and_then(self::name);
        Some(Self { action, snapshot: Some(row), deleted: names(&stored.deleted), oldest })
    }
}
