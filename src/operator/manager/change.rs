//! The annotation by which the manager names the person who asked for a write.
//!
//! Whoever may write the object can write it too. The audit log of the API server is the proof.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};

pub(super) const CHANGE: &str = "vedette.dev/change";

/// One write of the manager.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Change {
    pub(super) user: String,
    pub(super) action: String,
    /// The object's generation after the write.
    pub(super) generation: i64,
    /// In milliseconds since 1970.
    pub(super) at: i64,
}

impl Change {
    pub(super) fn of(metadata: &ObjectMeta) -> Option<Self> {
        serde_json::from_str(metadata.annotations.as_ref()?.get(CHANGE)?).ok()
    }

    /// The annotation's value for a write that is about to be sent. `None` if the user is unknown.
    pub(super) fn text(user: Option<&str>, action: &str, generation: i64) -> Option<String> {
        let change = Self { user: user?.to_owned(), action: action.to_owned(), generation, at: super::now() };
        serde_json::to_string(&change).ok()
    }
}
