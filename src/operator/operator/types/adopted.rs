//! What a group keeps of the StatefulSet that it takes over.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Labels and volumes of the former StatefulSet. Its Pods and claims are found by them, and so are the new Pods by the
/// user's own Services.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Adopted {
    /// The labels that select its Pods.
    pub selector: BTreeMap<String, String>,
    /// All labels of its Pods.
    pub labels: BTreeMap<String, String>,
    /// The name of its first volume claim template, and the requested size.
    pub claim: Option<(String, Value)>,
    /// The ids by which its Pods own their files, by the fields of a Pod's `securityContext`. Without those of root.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub ids: BTreeMap<String, u64>,
}

impl Adopted {
    /// Reads them from a StatefulSet.
    #[must_use]
    pub fn from_set(set: &Value) -> Self {
        let labels = |path| {
            let found: Option<BTreeMap<String, String>> =
                set.pointer(path).and_then(|labels| serde_json::from_value(labels.clone()).ok());
            found.unwrap_or_default()
        };
        let claim = set.pointer("/spec/volumeClaimTemplates/0").and_then(|claim| {
            let size = claim.pointer("/spec/resources/requests/storage")?;
            Some((claim["metadata"]["name"].as_str()?.to_owned(), size.clone()))
        });
        let pod = &set["spec"]["template"]["spec"];
        let mounts_claim = |container: &&Value| {
            let mut mounts = container["volumeMounts"].as_array().into_iter().flatten();
            mounts.any(|mount| claim.as_ref().is_some_and(|(name, _)| mount["name"] == *name))
        };
        let server = pod["containers"].as_array().into_iter().flatten().find(mounts_claim);
        let id = |field: &str| {
            let id = [server?, pod].iter().find_map(|part| part["securityContext"][field].as_u64());
            Some((field.to_owned(), id.filter(|id| *id > 0)?))
        };
        let ids = ["runAsUser", "runAsGroup", "fsGroup"].into_iter().filter_map(id).collect();
        Self {
            selector: labels("/spec/selector/matchLabels"),
            labels: labels("/spec/template/metadata/labels"),
            claim,
            ids,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_ids_are_those_of_the_container_that_mounts_the_volume() {
        let server = json!({"volumeMounts": [{"name": "data"}], "securityContext": {"runAsUser": 1001, "runAsGroup": 0}});
        let pod = json!({"securityContext": {"runAsUser": 5, "fsGroup": 7}, "containers": [{"securityContext": {"runAsUser": 6}}, server]});
        let claim =
            json!({"metadata": {"name": "data"}, "spec": {"resources": {"requests": {"storage": "1Gi"}}}});
        let set = json!({"spec": {"template": {"spec": pod}, "volumeClaimTemplates": [claim]}});
        assert_eq!(json!(Adopted::from_set(&set).ids), json!({"runAsUser": 1001, "fsGroup": 7}));
    }
}
