//! What the page shows of a group and of a backup. It rests on the status that the operator has written last.

mod backup;
mod state;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize as _, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

pub(super) use self::backup::{Backup, Stream};
use self::state::{Answer, GroupState};
use super::connect::Connect;
use super::{point, yaml};
use crate::operator::types::{Condition, GroupSpec, GroupStatus, Quantity, RedisGroup};
use crate::types::explanation::Tone;
use crate::types::restorable::Restorable;

/// A RedisGroup, as it is stored and as far as this version understands it.
pub(super) struct Group {
    pub(super) object: Value,
    pub(super) typed: RedisGroup,
    /// Why its spec or its status can't be read. `typed` then has defaults.
    pub(super) unreadable: Option<String>,
    /// No operator is active, so the status may be old.
    is_unattended: bool,
}

/// A group in a list
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct Row {
    pub(super) namespace: String,
    pub(super) name: String,
    pub(super) uid: String,
    /// It changes with the spec. A change must name it.
    revision: String,
    created: Option<i64>,
    tone: Tone,
    /// Among the groups of one tone, a higher number means a worse finding.
    urgency: usize,
    state: GroupState,
    /// Why it has this state, or what needs attention. May be empty.
    reason: String,
    /// Whether clients can write. Null if unknown.
    is_available: Option<bool>,
    /// Instances that are ready, and all instances, such as `3/3`. Empty if unknown.
    ready: String,
    /// Instances that the spec asks for; with shards, in each.
    replicas: i32,
    /// Their present number, which autoscaling may have raised above the spec.
    shards: Option<i32>,
    primary: Option<String>,
    /// What the instances report. Several during an update.
    version: Option<String>,
    /// The moment of the newest verified snapshot.
    last_backup: Option<i64>,
    /// The newest time that the continuous backup can restore.
    restorable_to: Option<i64>,
    /// Whether the spec names a store.
    has_backup: bool,
}

/// The size that a group has or is getting: that of `status.size`, or else that of the spec
#[derive(Serialize, ToSchema)]
pub(super) struct Size {
    /// The memory limit of each instance, such as `2Gi`.
    pub(super) memory: Option<String>,
    /// The size of each volume.
    pub(super) storage: Option<String>,
    pub(super) shards: Option<i32>,
    /// The last automatic step, in a sentence.
    last_step: Option<String>,
}

/// One group
#[derive(Serialize, ToSchema)]
pub(super) struct Details {
    now: i64,
    row: Row,
    /// As it is stored.
    #[schema(value_type = Object)]
    spec: Value,
    size: Size,
    yaml: String,
    /// The program that has created it, and may revert a change.
    managed_by: Option<String>,
    answers: Vec<Answer>,
    conditions: Vec<ShownCondition>,
    instances: Vec<Instance>,
    shards: Vec<Shard>,
    slots_to_move: Option<i32>,
    /// What its continuous backup could restore when the operator last asked.
    restorable: Option<Restorable>,
    connect: Connect,
}

/// A condition of the status
#[derive(Serialize, ToSchema)]
#[schema(as = Condition)]
struct ShownCondition {
    #[serde(rename = "type")]
    kind: String,
    status: String,
    reason: String,
    message: String,
    since: Option<i64>,
}

/// One Pod of a group
#[derive(Serialize, ToSchema)]
struct Instance {
    name: String,
    /// `Primary`, `Replica` or `None`.
    role: String,
    node: Option<String>,
    zone: Option<String>,
    version: Option<String>,
    /// In seconds.
    lag: Option<i64>,
    outside: Option<String>,
    shard: Option<String>,
}

/// One shard of a Redis Cluster
#[derive(Serialize, ToSchema)]
struct Shard {
    name: String,
    primary: Option<String>,
    slots: i32,
    /// Such as `0-5460,6000`.
    slot_ranges: Option<String>,
}

pub(super) fn milliseconds(time: &str) -> Option<i64> {
    time.parse::<jiff::Timestamp>().ok().map(jiff::Timestamp::as_millisecond)
}

pub(super) fn created(metadata: &ObjectMeta) -> Option<i64> {
    metadata.creation_timestamp.as_ref().map(|time| time.0.as_millisecond())
}

/// A field of an object. A missing one has its default.
fn part<T: serde::de::DeserializeOwned + Default>(object: &Value, field: &str) -> Result<T, String> {
    let read = Option::<T>::deserialize(&object[field]);
    read.map(Option::unwrap_or_default)
        .map_err(|error| format!("This version of vedette can't read its {field}: {error}."))
}

impl Group {
    pub(super) fn new(mut object: Value) -> Self {
        // They are most of the object, and only the names of their managers count.
        for entry in object["metadata"]["managedFields"].as_array_mut().into_iter().flatten() {
            entry["fieldsV1"].take();
        }
        let metadata = ObjectMeta::deserialize(&object["metadata"]).unwrap_or_default();
        let (spec, status) = (part::<GroupSpec>(&object, "spec"), part::<GroupStatus>(&object, "status"));
        let unreadable = spec.as_ref().err().or(status.as_ref().err()).cloned();
        let (spec, status) = (spec.unwrap_or_default(), status.unwrap_or_default());
        Self {
            object,
            typed: RedisGroup { metadata, spec, status, ..RedisGroup::default() },
            unreadable,
            is_unattended: false,
        }
    }

    pub(super) fn unattended(self, is_unattended: bool) -> Self {
        Self { is_unattended, ..self }
    }

    pub(super) fn generation(&self) -> i64 {
        self.typed.metadata.generation.unwrap_or_default()
    }

    /// Unlike the resource version, it doesn't change with the status.
    pub(super) fn revision(&self) -> String {
        format!("{}/{}", self.typed.uid(), self.generation())
    }

    pub(super) fn size(&self) -> Size {
        let (spec, now) = (&self.typed.spec, self.typed.status.size.clone().unwrap_or_default());
        let text = |now: Option<Quantity>, own: Option<&Quantity>| {
            now.or_else(|| own.cloned()).map(|amount| amount.0)
        };
        Size {
            memory: text(now.memory, spec.resources.limits.get("memory")),
            storage: text(now.storage, spec.storage.as_ref().map(|storage| &storage.size)),
            shards: now.shards.or(spec.shards),
            last_step: now.last_step,
        }
    }

    pub(super) fn row(&self) -> Row {
        let RedisGroup { metadata, spec, status, .. } = &self.typed;
        let (state, tone, reason) = self.state();
        let mut versions: Vec<&str> =
            status.instances.iter().filter_map(|one| one.version.as_deref()).collect();
        versions.sort_unstable();
        versions.dedup();
        Row {
            namespace: self.typed.namespace().to_owned(),
            name: self.typed.name().to_owned(),
            uid: self.typed.uid().to_owned(),
            revision: self.revision(),
            urgency: self.urgency(),
            created: created(metadata),
            tone,
            state,
            reason,
            is_available: self.is_available(),
            ready: if self.is_unattended { String::new() } else { status.ready.clone() },
            replicas: spec.replicas,
            shards: self.size().shards,
            primary: status.primary.clone(),
            version: (!versions.is_empty()).then(|| versions.join(", ")),
            last_backup: status.last_backup.as_ref().and_then(|last| milliseconds(&last.time)),
            restorable_to: status.restorable.as_ref().and_then(|times| milliseconds(&times.to)),
            has_backup: spec.backup.is_some(),
        }
    }

    /// The program that applies this object from a repository or a chart.
    pub(super) fn managed_by(&self) -> Option<String> {
        let metadata = &self.typed.metadata;
        let keys = || metadata.labels.iter().chain(&metadata.annotations).flat_map(|all| all.keys());
        let managers = || metadata.managed_fields.iter().flatten().filter_map(|entry| entry.manager.as_ref());
        let has = |key: &str, manager: &str| {
            keys().any(|own| own.contains(key)) || managers().any(|own| own == manager)
        };
        // Argo CD and Flux also install charts, so they come first.
        let known = [
            ("Argo CD", "argocd.argoproj.io/", "argocd-controller"),
            ("Flux", ".toolkit.fluxcd.io/", "kustomize-controller"),
            ("Helm", "meta.helm.sh/release-name", "helm"),
        ];
        let found =
            known.iter().find(|(_, key, manager)| has(key, manager)).map(|(name, ..)| (*name).to_owned());
        let mut owners =
            metadata.owner_references.iter().flatten().filter(|owner| owner.controller == Some(true));
        found.or_else(|| owners.next().map(|owner| format!("the {} '{}'", owner.kind, owner.name)))
    }

    pub(super) fn details(&self, now: i64) -> Details {
        let status = &self.typed.status;
        let manifest = yaml::manifest(&self.object);
        let condition = |one: &Condition| ShownCondition {
            kind: one.kind.clone(),
            status: one.status.clone(),
            reason: one.reason.clone(),
            message: one.message.clone(),
            since: milliseconds(&one.last_transition_time),
        };
        let instance = |one: &crate::operator::types::Instance| Instance {
            name: one.name.clone(),
            role: one.role.clone(),
            node: Some(one.node.clone()).filter(|node| !node.is_empty()),
            zone: one.zone.clone(),
            version: one.version.clone(),
            lag: one.lag,
            outside: one.outside.clone(),
            shard: self.typed.spec.shards.and(one.name.rsplit_once('-')).map(|(set, _)| set.to_owned()),
        };
        let shards = status.shards.iter().cloned();
        Details {
            now,
            row: self.row(),
            size: self.size(),
            yaml: yaml::text(&manifest),
            spec: manifest["spec"].clone(),
            managed_by: self.managed_by(),
            answers: self.answers(),
            conditions: status.conditions.iter().map(condition).collect(),
            instances: status.instances.iter().map(instance).collect(),
            shards: shards
                .map(|one| Shard {
                    name: one.name,
                    primary: one.primary,
                    slots: one.slots,
                    slot_ranges: one.slot_ranges,
                })
                .collect(),
            slots_to_move: status.slots_to_move,
            restorable: status.restorable.as_ref().and_then(point::restorable),
            connect: Connect::to(&self.typed),
        }
    }
}
