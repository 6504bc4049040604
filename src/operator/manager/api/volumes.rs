//! The routes for StorageClasses, and for the volumes that deleted groups have left.

use std::collections::BTreeMap;

use axum::extract::State as Extract;
use axum::response::Response;
use k8s_openapi::api::storage::v1::StorageClass;
use kube::api::ApiResource;
use serde::Serialize;
use serde_json::{Value, json as value};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::State;
use super::caller::Caller;
use super::extract::Wanted;
use crate::manager::cluster;
use crate::operator::GROUP_LABEL;
use crate::operator::effects::{self, Effect};
use crate::operator::types::{GroupSpec, Quantity};
use crate::web::{Problem, json};

pub(super) fn router() -> OpenApiRouter<State> {
    OpenApiRouter::new().routes(routes!(volumes)).routes(routes!(storage_classes))
}

fn text(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned)
}

/// The claim of one instance.
struct Claim {
    /// The namespace and the name of its group.
    group: (String, String),
    name: String,
    shard: Option<u8>,
    ordinal: u8,
    size: Quantity,
    class: Option<String>,
}

impl Claim {
    /// `None` for another claim, and for one that is being deleted.
    fn new(object: &Value) -> Option<Self> {
        let (metadata, spec) = (&object["metadata"], &object["spec"]);
        let (name, group) = (text(&metadata["name"])?, text(&metadata["labels"][GROUP_LABEL])?);
        let numbers = name.strip_prefix(&format!("data-{group}-"))?;
        let (shard, ordinal) = match numbers.split_once('-') {
            Some((shard, ordinal)) => (Some(shard.parse().ok()?), ordinal.parse().ok()?),
            None => (None, numbers.parse().ok()?),
        };
        metadata["deletionTimestamp"].is_null().then_some(Self {
            group: (text(&metadata["namespace"])?, group),
            name,
            shard,
            ordinal,
            size: Quantity(text(&spec["resources"]["requests"]["storage"])?),
            class: text(&spec["storageClassName"]),
        })
    }
}

/// The volumes of one deleted group
#[derive(Serialize, ToSchema)]
struct LeftVolumes {
    namespace: String,
    group: String,
    /// The names of the PersistentVolumeClaims.
    claims: Vec<String>,
    /// `replicas`, `shards` and `storage` of a group that uses them all.
    #[schema(value_type = Object)]
    spec: Value,
}

impl LeftVolumes {
    fn new(((namespace, group), claims): ((String, String), Vec<Claim>)) -> Self {
        let count = |highest: Option<u8>| highest.map(|number| u16::from(number) + 1);
        let largest = claims.iter().max_by_key(|claim| claim.size.units());
        let spec = value!({
            "replicas": count(claims.iter().map(|claim| claim.ordinal).max()),
            "shards": count(claims.iter().filter_map(|claim| claim.shard).max()),
            "storage": largest.map(|claim| value!({"size": claim.size, "storageClassName": claim.class})),
        });
        Self { namespace, group, spec, claims: claims.into_iter().map(|claim| claim.name).collect() }
    }
}

/// Deleted groups that have left volumes
#[derive(Serialize, ToSchema)]
struct Volumes {
    groups: Vec<LeftVolumes>,
    /// Why some may be missing.
    problem: Option<String>,
}

/// The volumes of deleted groups, in the namespaces in which the caller may list groups and claims
#[utoipa::path(get, path = "/api/v1/volumes", params(Wanted), responses((status = 200, description = "The volumes", body = Volumes), Problem))]
async fn volumes(
    Extract(state): Extract<State>,
    caller: Caller,
    wanted: Wanted,
) -> Result<Response, Problem> {
    let scope = caller.scope(&state, &wanted).await?;
    let (mut left, mut problem) = (BTreeMap::<_, Vec<Claim>>::new(), None);
    let keep = |object| Claim::new(&object).filter(|claim| wanted.has_group(&claim.group.1));
    for list in caller.lists(&scope, &cluster::claims(), &[("labelSelector", GROUP_LABEL)], &keep).await {
        match list {
            Err(error) if error.is("forbidden") => {
                problem = Some(format!("{} The role vedette-storage has this right.", error.detail));
            }
            list => {
                for claim in list?.0 {
                    left.entry(claim.group.clone()).or_default().push(claim);
                }
            }
        }
    }
    // The groups are read last, so that a group that is just being created doesn't count as deleted.
    if !left.is_empty() {
        let id = |group: Value| text(&group["metadata"]["namespace"]).zip(text(&group["metadata"]["name"]));
        for list in caller.lists(&scope, &cluster::groups(), &[], &id).await {
            for group in list?.0 {
                left.remove(&group);
            }
        }
    }
    Ok(json(&Volumes { groups: left.into_iter().map(LeftVolumes::new).collect(), problem }))
}

/// Names of StorageClasses
#[derive(Serialize, ToSchema)]
struct StorageClasses {
    /// Null if the caller may not list them.
    names: Option<Vec<String>>,
}

async fn class_names(caller: &Caller) -> Result<Option<Vec<String>>, Problem> {
    let path = cluster::path(&ApiResource::erase::<StorageClass>(&()), None);
    match cluster::list(&caller.client, &path, &[], |class| text(&class["metadata"]["name"])).await {
        Err(problem) if problem.is("forbidden") => Ok(None),
        listed => Ok(Some(listed?.0)),
    }
}

/// The StorageClasses of the cluster
#[utoipa::path(get, path = "/api/v1/storage-classes", responses((status = 200, description = "Their names", body = StorageClasses), Problem))]
async fn storage_classes(caller: Caller) -> Result<Response, Problem> {
    Ok(json(&StorageClasses { names: class_names(&caller).await? }))
}

/// Warns of a StorageClass that is known not to exist. That is no error: a volume that was made by hand can name any class.
pub(super) async fn unknown_class(caller: &Caller, spec: &GroupSpec) -> Option<Effect> {
    let name = spec.storage.as_ref()?.storage_class_name.as_ref().filter(|name| !name.is_empty())?;
    (!class_names(caller).await.ok()??.contains(name)).then(|| {
        effects::warning(format!(
            "The cluster has no StorageClass '{name}', so the instances may wait for their volumes. Check the name: it can't be changed later."
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_claims_of_the_instances_give_the_size_of_the_group() {
        let claim = |(name, size): (&str, &str)| {
            let metadata = value!({"name": name, "namespace": "shop", "labels": {GROUP_LABEL: "carts-1"}});
            Claim::new(
                &value!({"metadata": metadata, "spec": {"resources": {"requests": {"storage": size}}}}),
            )
        };
        let all =
            [("data-carts-1-0-1", "900Mi"), ("data-carts-1-3-0", "1Gi"), ("data-carts-1-backups", "9Gi")];
        let left = LeftVolumes::new((Default::default(), all.into_iter().filter_map(claim).collect()));
        assert_eq!(left.claims, ["data-carts-1-0-1", "data-carts-1-3-0"]);
        assert_eq!(
            left.spec,
            value!({"replicas": 2, "shards": 4, "storage": {"size": "1Gi", "storageClassName": null}})
        );
    }
}
