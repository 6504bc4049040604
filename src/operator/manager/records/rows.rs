//! The rows of the tables. Each field is a column; docs/reference/records.md describes them. Times are in milliseconds
//! since 1970.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;

/// A row of one table.
pub(in crate::manager) trait Record: Serialize + DeserializeOwned {
    const TABLE: &str;
    /// The column of the primary key.
    const KEY: &str;

    fn key(&self) -> &str;
}

/// A row that the API lists, newest first.
pub(in crate::manager) trait Dated: Record {
    /// The column that orders the rows.
    const TIME: &str;

    fn time(&self) -> i64;
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct GroupRow {
    pub(super) uid: String,
    pub(super) namespace: String,
    pub(super) group_name: String,
    /// JSON, without the values that can be passwords.
    pub(super) spec: String,
    pub(super) generation: i64,
    pub(super) created_at: i64,
    pub(super) deleted_at: Option<i64>,
    /// Whether `deleted_at` is only the time at which the recorder noticed the deletion.
    #[serde(deserialize_with = "flag")]
    pub(super) is_late: bool,
    /// The resource version that the row was written for, and when the recorder received it.
    pub(super) revision: i64,
    pub(super) seen_at: i64,
    /// A [`Noted`](super::objects::Noted) as JSON.
    pub(super) noted: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::manager) struct InstanceRow {
    pub(in crate::manager) uid: String,
    pub(in crate::manager) namespace: String,
    pub(in crate::manager) group_name: String,
    pub(in crate::manager) group_uid: String,
    pub(in crate::manager) name: String,
    pub(in crate::manager) node: Option<String>,
    pub(in crate::manager) zone: Option<String>,
    pub(in crate::manager) address: Option<String>,
    pub(in crate::manager) version: Option<String>,
    pub(in crate::manager) started_at: i64,
    pub(in crate::manager) ended_at: Option<i64>,
    /// Whether `ended_at` is only the time at which the recorder noticed the end.
    #[serde(deserialize_with = "flag")]
    pub(in crate::manager) is_late: bool,
    pub(super) seen_at: i64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::manager) struct BackupRow {
    pub(super) id: String,
    pub(in crate::manager) namespace: String,
    pub(in crate::manager) group_name: String,
    pub(in crate::manager) group_uid: String,
    pub(in crate::manager) name: String,
    pub(in crate::manager) place: String,
    pub(in crate::manager) taken_at: i64,
    pub(in crate::manager) bytes: i64,
    pub(in crate::manager) key_count: i64,
    pub(in crate::manager) checksum: Option<String>,
    pub(in crate::manager) verified: String,
    pub(in crate::manager) pruned_at: Option<i64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::manager) struct ActionRow {
    /// The same in each recorder.
    pub(in crate::manager) id: String,
    pub(in crate::manager) happened_at: i64,
    /// Whether `happened_at` is only the time at which the recorder noticed the action.
    #[serde(deserialize_with = "flag")]
    pub(in crate::manager) is_late: bool,
    pub(in crate::manager) namespace: String,
    pub(in crate::manager) group_name: String,
    pub(in crate::manager) group_uid: Option<String>,
    pub(in crate::manager) kind: Kind,
    pub(in crate::manager) summary: String,
    pub(in crate::manager) actor: Option<String>,
    pub(in crate::manager) actor_kind: Option<ActorKind>,
    pub(in crate::manager) diff: Option<String>,
    #[serde(deserialize_with = "flag")]
    pub(in crate::manager) has_failed: bool,
}

/// What has happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(in crate::manager) enum Kind {
    Created,
    Changed,
    Deleted,
    Request,
    Failover,
    Backup,
    Restore,
    Event,
}

/// Whether the actor is a user of Kubernetes, or the program that wrote the change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub(in crate::manager) enum ActorKind {
    User,
    FieldManager,
}

/// The heartbeat of the recorders of one namespace, or of all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RecorderRow {
    /// Empty for all namespaces.
    pub(super) namespace: String,
    /// When the records last had all that the API server had reported.
    pub(super) current_at: Option<i64>,
    /// Why a watch fails.
    pub(super) problem: Option<String>,
}

/// The three databases have no common type for booleans.
fn flag<'de, D: Deserializer<'de>>(from: D) -> Result<bool, D::Error> {
    Ok(i64::deserialize(from)? != 0)
}

macro_rules! record {
    ($row:ty, $table:literal, $key:ident $(, $time:ident)?) => {
        impl Record for $row {
            const TABLE: &str = $table;
            const KEY: &str = stringify!($key);

            fn key(&self) -> &str {
                &self.$key
            }
        }

        $(impl Dated for $row {
            const TIME: &str = stringify!($time);

            fn time(&self) -> i64 {
                self.$time
            }
        })?
    };
}

record!(GroupRow, "vedette_group", uid);
record!(InstanceRow, "vedette_instance", uid, started_at);
record!(BackupRow, "vedette_backup", id, taken_at);
record!(ActionRow, "vedette_action", id, happened_at);
record!(RecorderRow, "vedette_recorder", namespace);
