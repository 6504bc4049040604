//! `spec.publishPods`: the Pods of the namespace as hashes in the group.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Which Pods are published, and under which keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PublishPods {
    /// Beginning of each key, such as pod:. The name of the Pod follows it. It can contain letters, digits and the
    /// characters _.:/{}-.
    #[cfg_attr(test, schemars(length(min = 1, max = 64), regex(pattern = "^[A-Za-z0-9_.:/{}-]+$")))]
    pub prefix: String,
    /// Label selector for the Pods of the namespace. An empty one selects all. Without this field, the group's own Pods are
    /// published.
    pub selector: Option<PodSelector>,
}

/// A label selector.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct PodSelector {
    /// Labels that a Pod must have.
    #[cfg_attr(test, schemars(extend("maxProperties" = 16)))]
    pub match_labels: BTreeMap<String, String>,
    /// Further requirements. A Pod must meet all.
    #[cfg_attr(test, schemars(length(max = 16), extend("x-kubernetes-list-type" = "atomic")))]
    pub match_expressions: Vec<LabelRequirement>,
}

/// A requirement for one label.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LabelRequirement {
    /// Name of the label.
    #[cfg_attr(test, schemars(length(min = 1, max = 317)))]
    pub key: String,
    /// In, NotIn, Exists or DoesNotExist.
    #[cfg_attr(test, schemars(extend("enum" = ["In", "NotIn", "Exists", "DoesNotExist"])))]
    pub operator: String,
    /// The values for In and NotIn.
    #[cfg_attr(test, schemars(length(max = 64), extend("x-kubernetes-list-type" = "atomic")))]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub values: Vec<String>,
}
