//! What the page shows of a group and of a backup. It rests on the status that the operator has written last.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize as _, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use super::change::Change;
use super::cluster::sentence;
use super::connect::Connect;
use super::yaml;
use crate::operator::types::{BackupStatus, Condition, GroupSpec, GroupStatus, RedisGroup};
use crate::types::explanation::Tone;

/// The conditions that are only present, or only false, if a person should look.
const WARNINGS: [&str; 6] =
    ["DataKept", "RequestAccepted", "BackedUp", "Spread", "PasswordClean", "PodsPublished"];
const NO_STATUS: &str = "The operator has not reported on this yet. If that lasts, check that it runs.";

/// A RedisGroup, as it is stored and as far as this version understands it.
pub(super) struct Group {
    pub(super) object: Value,
    pub(super) typed: RedisGroup,
    /// Why its spec or its status can't be read. `typed` then has defaults.
    pub(super) unreadable: Option<String>,
}

/// The state of a group in a word
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
enum GroupState {
    Ready,
    Creating,
    Changing,
    Paused,
    Stopped,
    Stalled,
    Unavailable,
    Deleting,
    Unknown,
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
    state: GroupState,
    /// Why it has this state, or what needs attention. May be empty.
    reason: String,
    /// Whether clients can write. Null if unknown.
    is_available: Option<bool>,
    /// Instances that are ready, and all instances, such as `3/3`. Empty if unknown.
    ready: String,
    /// Instances that the spec asks for; with shards, in each.
    replicas: i32,
    shards: Option<i32>,
    primary: Option<String>,
    /// What the instances report. Several during an update.
    version: Option<String>,
    /// The moment of the newest verified snapshot.
    last_backup: Option<i64>,
    /// Whether the spec names a store.
    has_backup: bool,
}

/// One group
#[derive(Serialize, ToSchema)]
pub(super) struct Details {
    now: i64,
    row: Row,
    /// As it is stored.
    #[schema(value_type = Object)]
    spec: Value,
    yaml: String,
    /// The program that has created it, and may revert a change.
    managed_by: Option<String>,
    answers: Vec<Answer>,
    conditions: Vec<ShownCondition>,
    instances: Vec<Instance>,
    shards: Vec<Shard>,
    slots_to_move: Option<i32>,
    connect: Connect,
}

/// The answer to one of three questions
#[derive(Debug, Serialize, ToSchema)]
struct Answer {
    question: &'static str,
    headline: &'static str,
    detail: String,
    tone: Tone,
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
        Self { object, typed: RedisGroup { metadata, spec, status, ..RedisGroup::default() }, unreadable }
    }

    pub(super) fn generation(&self) -> i64 {
        self.typed.metadata.generation.unwrap_or_default()
    }

    /// Unlike the resource version, it doesn't change with the status.
    pub(super) fn revision(&self) -> String {
        format!("{}/{}", self.typed.uid(), self.generation())
    }

    fn condition(&self, kind: &str) -> Option<&Condition> {
        self.typed.status.condition(kind)
    }

    fn is_available(&self) -> Option<bool> {
        self.condition("Available").filter(|one| one.status != "Unknown").map(|one| one.status == "True")
    }

    fn warning(&self) -> Option<&Condition> {
        WARNINGS.iter().find_map(|kind| self.condition(kind).filter(|one| one.status == "False"))
    }

    fn state(&self) -> (GroupState, Tone, String) {
        let RedisGroup { metadata, spec, status, .. } = &self.typed;
        if metadata.deletion_timestamp.is_some() {
            return (GroupState::Deleting, Tone::Warning, "It waits for its finalizers.".to_owned());
        }
        if let Some(why) = &self.unreadable {
            return (GroupState::Unknown, Tone::Warning, why.clone());
        }
        let Some((available, ready)) = self.condition("Available").zip(self.condition("Ready")) else {
            return (GroupState::Creating, Tone::Acting, NO_STATUS.to_owned());
        };
        let is_current = status.observed_generation == self.generation();
        let (is_ready, is_stalled) = (ready.status == "True", self.condition("Stalled").is_some());
        let why = sentence(if is_ready { &available.message } else { &ready.message });
        // The operator has seen no other state since its first look, which follows the creation at once.
        let since_start = |one: &Condition| milliseconds(&one.last_transition_time).zip(created(metadata));
        let is_new = since_start(ready)
            .is_some_and(|(since, created)| !is_ready && since - created <= FIRST_LOOK)
            && (available.status == "True" || available.last_transition_time == ready.last_transition_time);
        let is_stopping = spec.replicas == 0 && is_current && !is_stalled && !spec.paused;
        match self.is_available() {
            Some(false) if is_stopping && is_ready => {
                (GroupState::Stopped, Tone::Plain, "The volumes keep the data.".to_owned())
            }
            _ if is_stopping => (GroupState::Changing, Tone::Acting, why),
            _ if is_new && !is_stalled && !spec.paused => (GroupState::Creating, Tone::Acting, why),
            Some(false) if is_ready => (GroupState::Unavailable, Tone::Failure, why),
            Some(false) if is_stalled => (GroupState::Stalled, Tone::Failure, why),
            Some(false) => {
                (GroupState::Unavailable, Tone::Failure, format!("{} {why}", sentence(&available.message)))
            }
            _ if is_stalled => (GroupState::Stalled, Tone::Warning, why),
            _ if !is_current => (GroupState::Changing, Tone::Acting, NO_STATUS.to_owned()),
            _ if spec.paused => (GroupState::Paused, Tone::Warning, why),
            None => (GroupState::Unknown, Tone::Warning, sentence(&available.message)),
            Some(true) if !is_ready => (GroupState::Changing, Tone::Acting, why),
            Some(true) => match self.warning() {
                Some(warning) => (GroupState::Ready, Tone::Warning, sentence(&warning.message)),
                None => (GroupState::Ready, Tone::Plain, String::new()),
            },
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
            created: created(metadata),
            tone,
            state,
            reason,
            is_available: self.is_available(),
            ready: status.ready.clone(),
            replicas: spec.replicas,
            shards: spec.shards,
            primary: status.primary.clone(),
            version: (!versions.is_empty()).then(|| versions.join(", ")),
            last_backup: status.last_backup.as_ref().and_then(|last| milliseconds(&last.time)),
            has_backup: spec.backup.is_some(),
        }
    }

    fn answers(&self) -> Vec<Answer> {
        let (state, tone, reason) = self.state();
        let of = |kind: &str| {
            self.condition(kind).map_or_else(|| NO_STATUS.to_owned(), |one| sentence(&one.message))
        };
        let (can_write, can_write_tone) = match (self.is_available(), state) {
            (Some(true), _) => ("Yes", Tone::Plain),
            (Some(false) | None, GroupState::Creating) => ("Not yet", Tone::Acting),
            (Some(false), GroupState::Stopped) => ("No, it is stopped", Tone::Plain),
            (Some(false), _) => ("No", Tone::Failure),
            (None, _) => ("Unknown", Tone::Warning),
        };
        let (doing, doing_detail) = match state {
            GroupState::Ready => ("Watching", of("Ready")),
            GroupState::Stopped => ("Nothing", reason.clone()),
            GroupState::Creating => ("Creating the group", reason.clone()),
            GroupState::Changing => ("Working towards the spec", reason.clone()),
            GroupState::Paused => ("Paused, except for failovers", reason.clone()),
            GroupState::Stalled => ("Waiting for you", "The operator can't go on by itself.".to_owned()),
            GroupState::Unavailable if self.typed.spec.paused => {
                ("Paused, except for failovers", of("Ready"))
            }
            GroupState::Unavailable => ("Waiting for a primary that accepts writes", of("Ready")),
            GroupState::Deleting => ("Deleting the group", reason.clone()),
            GroupState::Unknown => ("Unknown", reason.clone()),
        };
        let (advice, advice_detail, advice_tone) = match (state, self.warning()) {
            (GroupState::Stalled, _) => ("Remove the cause", reason, Tone::Warning),
            (GroupState::Unavailable | GroupState::Unknown, _) => (
                "Look at the instances",
                "If this lasts, the conditions and the activity say more.".to_owned(),
                Tone::Warning,
            ),
            (_, Some(warning)) => ("Look at this", sentence(&warning.message), Tone::Warning),
            (GroupState::Paused, None) => ("Resume it when you are done", String::new(), Tone::Plain),
            (GroupState::Creating | GroupState::Changing | GroupState::Deleting, None) => {
                let is_manual = self.condition("Ready").is_some_and(|ready| {
                    ready.reason.starts_with("WaitingFor") && ready.message.contains("run 'kubectl")
                });
                if is_manual {
                    ("Take the next step", reason, Tone::Warning)
                } else {
                    ("Wait", String::new(), Tone::Plain)
                }
            }
            (GroupState::Ready | GroupState::Stopped, None) => ("Nothing", String::new(), Tone::Plain),
        };
        let doing_tone = if state == GroupState::Ready {
            Tone::Plain
        } else if tone == Tone::Failure {
            Tone::Warning
        } else {
            tone
        };
        vec![
            Answer {
                question: "Can clients write?",
                headline: can_write,
                detail: of("Available"),
                tone: can_write_tone,
            },
            Answer {
                question: "What is vedette doing?",
                headline: doing,
                detail: doing_detail,
                tone: doing_tone,
            },
            Answer {
                question: "What should you do?",
                headline: advice,
                detail: advice_detail,
                tone: advice_tone,
            },
        ]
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
            connect: Connect::to(&self.typed),
        }
    }
}

/// How long after its creation the operator may first report on a group, in milliseconds.
const FIRST_LOOK: i64 = 2000;

/// One RedisBackup
#[derive(Serialize, ToSchema)]
pub(super) struct Backup {
    namespace: String,
    name: String,
    pub(super) group: String,
    pub(super) created: Option<i64>,
    /// `Pending`, `Running`, `Complete` or `Failed`.
    phase: String,
    message: String,
    /// The user, if it was started in the manager.
    asked_by: Option<String>,
    snapshot: Option<Snapshot>,
}

/// What a backup has stored
#[derive(Serialize, ToSchema)]
struct Snapshot {
    name: String,
    /// The moment of its data.
    time: Option<i64>,
    keys: i64,
    bytes: i64,
    server: String,
    /// `Checksum` or `Load`.
    verified: String,
    encrypted: bool,
    /// The URL of the store, or the name of its claim.
    place: String,
}

impl Backup {
    pub(super) fn new(object: &Value) -> Self {
        let metadata = ObjectMeta::deserialize(&object["metadata"]).unwrap_or_default();
        let status = part::<BackupStatus>(object, "status")
            .unwrap_or_else(|message| BackupStatus { message, ..BackupStatus::default() });
        let snapshot = status.snapshot.map(|stored| Snapshot {
            name: stored.name,
            time: milliseconds(&stored.time),
            keys: stored.keys,
            bytes: stored.bytes,
            server: stored.server,
            verified: format!("{:?}", stored.verified),
            encrypted: stored.encrypted,
            place: stored.destination.url.or(stored.destination.claim_name).unwrap_or_default(),
        });
        Self {
            group: object["spec"]["group"].as_str().unwrap_or_default().to_owned(),
            created: created(&metadata),
            phase: format!("{:?}", status.phase),
            message: status.message,
            asked_by: Change::of(&metadata).map(|change| change.user),
            snapshot,
            namespace: metadata.namespace.unwrap_or_default(),
            name: metadata.name.unwrap_or_default(),
        }
    }
}

#[cfg(test)]
mod tests;
