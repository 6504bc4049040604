//! The routes that read groups.

use std::collections::BTreeSet;

use axum::extract::{RawQuery, State as Extract};
use axum::response::Response;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use kube::api::ApiResource;
use serde::Serialize;
use serde_json::Value;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::caller::{Caller, Scope};
use super::extract::{self, InNamespace, Named, Wanted};
use super::{Shared, State};
use crate::manager::cluster::secrets;
use crate::manager::usage::{Latest, Sample};
use crate::manager::view::{Details, Group, Row};
use crate::manager::{cluster, connect, fleet, now};
use crate::web::{Parameters, Problem, json};

pub(super) fn router() -> OpenApiRouter<State> {
    OpenApiRouter::new()
        .routes(routes!(groups))
        .routes(routes!(group))
        .routes(routes!(fleet_view))
        .routes(routes!(usage))
        .routes(routes!(group_usage))
        .routes(routes!(password))
        .routes(routes!(namespaces))
        .routes(routes!(rights))
}

/// Groups, by namespace and name
#[derive(Serialize, ToSchema)]
pub(super) struct Groups {
    now: i64,
    groups: Vec<Row>,
    /// The only namespaces that are shown. Null if all are.
    namespaces: Option<Vec<String>>,
    /// Whether no active operator answers. All states are then unknown.
    pub(super) is_unattended: bool,
}

impl Groups {
    /// Also returns the version of the list of each path of the scope.
    pub(super) async fn read(
        state: &Shared,
        caller: &Caller,
        scope: &Scope,
        wanted: &Wanted,
    ) -> Result<(Self, Vec<String>), Problem> {
        let is_unattended = state.operators.are_absent(&caller.client).await;
        let row = |object| {
            Some(Group::new(object).unattended(is_unattended).row()).filter(|row| wanted.has_group(&row.name))
        };
        let (mut groups, mut versions) = (Vec::new(), Vec::new());
        for list in caller.lists(scope, &cluster::groups(), &[], &row).await {
            let (rows, version) = list?;
            groups.extend(rows);
            versions.push(version);
        }
        groups.sort_by(|one: &Row, other| (&one.namespace, &one.name).cmp(&(&other.namespace, &other.name)));
        let namespaces = scope.namespaces().map(<[String]>::to_vec);
        Ok((Self { now: now(), groups, namespaces, is_unattended }, versions))
    }
}

/// The groups that the caller may list
#[utoipa::path(get, path = "/api/v1/groups", params(Wanted), responses((status = 200, description = "The groups", body = Groups), Problem))]
async fn groups(Extract(state): Extract<State>, caller: Caller, wanted: Wanted) -> Result<Response, Problem> {
    let scope = caller.scope(&state, &wanted).await?;
    Ok(json(&Groups::read(&state, &caller, &scope, &wanted).await?.0))
}

/// One group
#[utoipa::path(
    get,
    path = "/api/v1/namespaces/{namespace}/groups/{name}",
    params(Named),
    responses((status = 200, description = "The group", body = Details), Problem)
)]
async fn group(
    Extract(state): Extract<State>,
    caller: Caller,
    Named { namespace, name }: Named,
) -> Result<Response, Problem> {
    let (group, is_unattended) =
        tokio::join!(caller.group(&namespace, &name), state.operators.are_absent(&caller.client));
    Ok(json(&group?.unattended(is_unattended).details(now())))
}

/// What the daemons know about a group
#[derive(Serialize, ToSchema)]
struct FleetView {
    /// The answer of a daemon to its own `GET /api/v1/groups/{name}`.
    #[schema(value_type = Option<Object>)]
    details: Option<Value>,
    /// Why there is none.
    problem: Option<String>,
}

/// What the daemons know about a group with one primary
#[utoipa::path(
    get,
    path = "/api/v1/namespaces/{namespace}/groups/{name}/fleet",
    params(Named),
    responses((status = 200, description = "Their view, or why there is none", body = FleetView), Problem)
)]
async fn fleet_view(caller: Caller, Named { namespace, name }: Named) -> Result<Response, Problem> {
    let found = match caller.group(&namespace, &name).await?.typed.spec.shards {
        Some(_) => Err("A Redis Cluster has no vedettes.".to_owned()),
        None => fleet::details(&caller.client, &namespace, &name).await,
    };
    Ok(json(&FleetView { problem: found.as_ref().err().cloned(), details: found.ok() }))
}

/// The newest measurements
#[derive(Serialize, ToSchema)]
struct Usage {
    groups: Vec<Latest>,
    /// Why there are none.
    problem: Option<String>,
}

/// Memory and operations of the groups that the caller may list
#[utoipa::path(get, path = "/api/v1/usage", params(Wanted), responses((status = 200, description = "The measurements", body = Usage), Problem))]
async fn usage(Extract(state): Extract<State>, caller: Caller, wanted: Wanted) -> Result<Response, Problem> {
    let scope = caller.scope(&state, &wanted).await?;
    let first = scope.namespaces().and_then(<[String]>::first);
    let found = state.operators.latest(&caller.client, first.map(String::as_str)).await;
    let (problem, mut groups) = (found.as_ref().err().cloned(), found.unwrap_or_default());
    groups.retain(|one| scope.contains(&one.namespace) && wanted.has_group(&one.name));
    Ok(json(&Usage { groups, problem }))
}

/// The measurements of an hour
#[derive(Serialize, ToSchema)]
struct Hour {
    /// The oldest first.
    samples: Vec<Sample>,
    /// Why there are none.
    problem: Option<String>,
}

/// Memory and operations of a group in the last hour
#[utoipa::path(
    get,
    path = "/api/v1/namespaces/{namespace}/groups/{name}/usage",
    params(Named),
    responses((status = 200, description = "The measurements", body = Hour), Problem)
)]
async fn group_usage(
    Extract(state): Extract<State>,
    caller: Caller,
    Named { namespace, name }: Named,
) -> Result<Response, Problem> {
    let group = caller.group(&namespace, &name).await?;
    let found = state.operators.hour(&caller.client, [&namespace, &name, group.typed.uid()]).await;
    Ok(json(&Hour { problem: found.as_ref().err().cloned(), samples: found.unwrap_or_default() }))
}

/// The login of the default user
#[derive(Serialize, ToSchema)]
struct Password {
    username: &'static str,
    password: String,
}

/// The password of a group, for a caller who may get its Secret
#[utoipa::path(
    get,
    path = "/api/v1/namespaces/{namespace}/groups/{name}/password",
    params(Named),
    responses((status = 200, description = "The login", body = Password), Problem)
)]
async fn password(caller: Caller, Named { namespace, name }: Named) -> Result<Response, Problem> {
    let group = caller.group(&namespace, &name).await?;
    let (secret, key) = connect::password_place(&group.typed)
        .ok_or_else(|| cluster::refused("This group needs no password."))?;
    let object = cluster::get(&caller.client, &secrets(), &namespace, &secret).await?;
    let bytes = object["data"][key].as_str().and_then(|text| BASE64_STANDARD.decode(text).ok());
    let password = bytes.and_then(|bytes| String::from_utf8(bytes).ok()).filter(|text| !text.is_empty());
    let missing = || {
        cluster::refused(&format!("The key '{key}' of the Secret '{secret}' is missing, empty or not UTF-8."))
    };
    Ok(json(&Password { username: "default", password: password.ok_or_else(missing)? }))
}

/// Names of namespaces
#[derive(Serialize, ToSchema)]
struct Namespaces {
    namespaces: BTreeSet<String>,
}

/// The namespaces that the caller is known to see
#[utoipa::path(get, path = "/api/v1/namespaces", responses((status = 200, description = "Their names", body = Namespaces), Problem))]
async fn namespaces(Extract(state): Extract<State>, caller: Caller) -> Result<Response, Problem> {
    let mut namespaces = BTreeSet::from_iter(caller.known_namespaces(&state).await?);
    namespaces
        .extend(caller.scope(&state, &Wanted::default()).await?.namespaces().into_iter().flatten().cloned());
    Ok(json(&Namespaces { namespaces }))
}

/// One right of the caller
#[derive(Serialize, ToSchema)]
struct Right {
    allowed: bool,
    /// What is missing.
    why: Option<String>,
}

/// What the caller may do. The API server checks each request again
#[derive(Serialize, ToSchema)]
struct Rights {
    create: Right,
    change: Right,
    delete: Right,
    backup: Right,
    password: Right,
}

/// What the caller may do in a namespace
#[utoipa::path(
    get,
    path = "/api/v1/namespaces/{namespace}/rights",
    params(InNamespace, ("name" = Option<String>, Query, description = "With this group", pattern = "^([a-z0-9][a-z0-9.-]{0,252})?$")),
    responses((status = 200, description = "The rights", body = Rights), Problem)
)]
async fn rights(
    caller: Caller,
    InNamespace { namespace }: InNamespace,
    RawQuery(query): RawQuery,
) -> Result<Response, Problem> {
    let name = extract::name(&Parameters::of(query), "name")?;
    let secret = name.as_ref().map(|name| format!("{name}-auth"));
    let (caller, namespace) = (&caller, namespace.as_str());
    let right = |verb: &'static str, kind: ApiResource, name: Option<String>| async move {
        let allowed = cluster::may(&caller.client, verb, &kind, Some(namespace), name.as_deref()).await?;
        Ok::<_, Problem>(Right {
            allowed,
            why: (!allowed).then(|| caller.may_not(&format!("{verb} {}", kind.plural), namespace)),
        })
    };
    let (create, change, delete, backup, password) = tokio::try_join!(
        right("create", cluster::groups(), None),
        right("patch", cluster::groups(), name.clone()),
        right("delete", cluster::groups(), name),
        right("create", cluster::backups(), None),
        right("get", secrets(), secret),
    )?;
    Ok(json(&Rights { create, change, delete, backup, password }))
}
