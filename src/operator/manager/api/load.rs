//! The routes for the load and the slow log of instances.

use axum::extract::{RawQuery, State as Extract};
use axum::response::Response;
use k8s_openapi::api::core::v1::Secret;
use kube::api::ApiResource;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::State;
use super::caller::Caller;
use super::extract::{self, Named};
use crate::manager::cluster;
use crate::operator::insight::{GroupLoad, SecretKey, SlowLog, password_place};
use crate::web::{Parameters, Problem, json};

pub(super) fn router() -> OpenApiRouter<State> {
    OpenApiRouter::new().routes(routes!(load)).routes(routes!(slow_log))
}

/// Keys, memory, CPU, clients, hit rate and evictions of each instance, and when the group will be full
#[utoipa::path(
    get,
    path = "/api/v1/namespaces/{namespace}/groups/{name}/load",
    params(Named, ("instance" = Option<String>, Query, description = "With the last hour of this Pod", pattern = "^([a-z0-9][a-z0-9.-]{0,252})?$")),
    responses((status = 200, description = "The load, or why it is unknown", body = GroupLoad), Problem)
)]
async fn load(
    Extract(state): Extract<State>,
    caller: Caller,
    Named { namespace, name }: Named,
    RawQuery(query): RawQuery,
) -> Result<Response, Problem> {
    let instance = extract::name(&Parameters::of(query), "instance")?.unwrap_or_default();
    let group = caller.group(&namespace, &name).await?;
    Ok(json(&state.operators.load(&caller.client, &group.typed, &instance).await))
}

/// The slow log of an instance, for a caller who may get the Secret with the group's password
#[utoipa::path(
    get,
    path = "/api/v1/namespaces/{namespace}/groups/{name}/slowlog",
    params(Named, ("instance" = String, Query, description = "The name of its Pod", pattern = "^[a-z0-9][a-z0-9.-]{0,252}$")),
    responses((status = 200, description = "The commands, or why they are unknown", body = SlowLog), Problem)
)]
async fn slow_log(
    Extract(state): Extract<State>,
    caller: Caller,
    Named { namespace, name }: Named,
    RawQuery(query): RawQuery,
) -> Result<Response, Problem> {
    let instance = extract::name(&Parameters::of(query), "instance")?
        .ok_or_else(|| cluster::in_field("instance", "'instance' is missing. Name a Pod of the group."))?;
    let group = caller.group(&namespace, &name).await?.typed;
    let (secret, key) = password_place(&group);
    let object =
        cluster::get(&caller.client, &ApiResource::erase::<Secret>(&()), &namespace, &secret).await?;
    let key = SecretKey::of(&group, &object).ok_or_else(|| {
        cluster::refused(&format!("The Secret '{secret}' has no password. Set its key '{key}'."))
    })?;
    Ok(json(&state.operators.slow_log(&caller.client, &group, &instance, &key).await))
}
