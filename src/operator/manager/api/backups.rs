//! The routes for backups, and for the groups that are restored or cloned.

use std::cmp::Reverse;

use axum::extract::{RawQuery, State as Extract};
use axum::http::Method;
use axum::response::Response;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json as value};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::State;
use super::caller::Caller;
use super::changes::log_change;
use super::extract::{self, Body, InNamespace, Named, Trial, Wanted};
use crate::manager::change::{CHANGE, Change};
use crate::manager::draft::Draft;
use crate::manager::view::{Backup, Group, Stream};
use crate::manager::{cluster, now, point};
use crate::operator::consent;
use crate::operator::types::{RedisBackup, StreamNote, stream_record_name};
use crate::web::{Parameters, Problem, json};

pub(super) fn router() -> OpenApiRouter<State> {
    OpenApiRouter::new().routes(routes!(backups)).routes(routes!(back_up)).routes(routes!(draft))
}

/// Backups, the newest first
#[derive(Serialize, ToSchema)]
struct Backups {
    now: i64,
    backups: Vec<Backup>,
    continuous: Vec<Stream>,
    /// Why some may be missing.
    problem: Option<String>,
}

/// The RedisBackups in the namespaces in which the caller may list groups, also those of deleted groups
#[utoipa::path(get, path = "/api/v1/backups", params(Wanted), responses((status = 200, description = "The backups", body = Backups), Problem))]
async fn backups(
    Extract(state): Extract<State>,
    caller: Caller,
    wanted: Wanted,
) -> Result<Response, Problem> {
    let scope = caller.scope(&state, &wanted).await?;
    let (mut backups, mut continuous, mut problem) = (Vec::new(), Vec::new(), None);
    let keep = |object| {
        Some((Backup::new(&object), Stream::new(&object))).filter(|(one, _)| wanted.has_group(&one.group))
    };
    for list in caller.lists(&scope, &cluster::backups(), &[], &keep).await {
        match list {
            Ok((listed, _)) => {
                for (backup, stream) in listed {
                    backups.extend(stream.is_none().then_some(backup));
                    continuous.extend(stream);
                }
            }
            Err(error) if error.is("forbidden") || error.is("not-installed") => problem = Some(error.detail),
            Err(error) => return Err(error),
        }
    }
    backups.sort_by_key(|one: &Backup| Reverse(one.created));
    Ok(json(&Backups { now: now(), backups, continuous, problem }))
}

/// A request for a backup. It has no fields
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewBackup {}

/// Take a backup now
#[utoipa::path(
    post,
    path = "/api/v1/namespaces/{namespace}/groups/{name}/backups",
    params(Named, Trial),
    request_body = NewBackup,
    responses((status = 200, description = "The new RedisBackup", body = Backup), Problem)
)]
async fn back_up(
    Extract(state): Extract<State>,
    caller: Caller,
    Named { namespace, name }: Named,
    Trial { dry_run }: Trial,
    Body(NewBackup {}): Body<NewBackup>,
) -> Result<Response, Problem> {
    let group = caller.group(&namespace, &name).await?;
    if group.object["spec"]["backup"].is_null() {
        return Err(cluster::refused("This group has no store for backups. Set one first."));
    }
    let kind = cluster::backups();
    let mut metadata = value!({"generateName": format!("{name}-")});
    if let Some(change) = Change::text(caller.user.as_deref(), "backup", 1) {
        metadata["annotations"] = value!({CHANGE: change});
    }
    let object = value!({"apiVersion": kind.api_version, "kind": kind.kind, "metadata": metadata, "spec": {"group": name}});
    let created = cluster::write(
        &caller.client,
        Method::POST,
        &cluster::path(&kind, Some(&namespace)),
        &object,
        dry_run,
    )
    .await?;
    if !dry_run {
        log_change(&state, &caller, "backup", &group);
    }
    Ok(json(&Backup::new(&created)))
}

/// The spec of a new group that restores a backup or a point in time, or clones a group
///
/// It needs exactly one of `backup` and `group`, and changes nothing.
#[utoipa::path(
    get,
    path = "/api/v1/namespaces/{namespace}/drafts",
    params(
        InNamespace,
        ("backup" = Option<String>, Query, description = "The name of a RedisBackup", pattern = "^([a-z0-9][a-z0-9.-]{0,252})?$"),
        ("group" = Option<String>, Query, description = "The name of a RedisGroup. With `time` or `before` it may be deleted", pattern = "^([a-z0-9][a-z0-9.-]{0,252})?$"),
        ("time" = Option<String>, Query, description = "With `group`: a time of its continuous backup, in RFC 3339"),
        ("before" = Option<String>, Query, description = "With `group`, in place of `time`: a command. The moment before its last use is restored"),
    ),
    responses((status = 200, description = "The spec", body = Draft), Problem)
)]
async fn draft(
    caller: Caller,
    InNamespace { namespace }: InNamespace,
    RawQuery(query): RawQuery,
) -> Result<Response, Problem> {
    let parameters = Parameters::of(query);
    let given = |field| Some((field, parameters.get(field).filter(|value| !value.is_empty())?));
    let points: Vec<(&str, &str)> = ["time", "before"].into_iter().filter_map(given).collect();
    match (extract::name(&parameters, "backup")?, extract::name(&parameters, "group")?, &points[..]) {
        (Some(name), None, []) => {
            let backup = cluster::get(&caller.client, &cluster::backups(), &namespace, &name).await?;
            let snapshot = &backup["status"]["snapshot"];
            if backup["status"]["phase"] != "Complete" || snapshot.is_null() {
                return Err(cluster::refused(&format!(
                    "The backup '{name}' is not complete, so it can't be restored."
                )));
            }
            let original =
                match caller.group(&namespace, backup["spec"]["group"].as_str().unwrap_or_default()).await {
                    Err(problem) if problem.is("not-found") => None,
                    // A later group with the same name may be quite different.
                    found => Some(found?).filter(|group| snapshot["owner"] == group.typed.uid()),
                };
            let draft = Draft::new(value!({"backup": name}), original.as_ref(), snapshot["server"].as_str());
            Ok(json(&draft.with_shards(snapshot["shards"].as_i64())))
        }
        (None, Some(name), [] | [_]) => {
            let original = match (caller.group(&namespace, &name).await, points.first()) {
                (Err(problem), Some(point)) if problem.is("not-found") => {
                    return Ok(json(&of_deleted(&caller, &namespace, &name, *point).await?));
                }
                (found, _) => found?,
            };
            let source = match points.first() {
                Some((field, value)) => {
                    point::source(&original, field, value).map_err(|why| cluster::refused(&why))?
                }
                None if original.typed.spec.shards.is_some() => {
                    return Err(cluster::refused(
                        "A Redis Cluster can't be cloned directly. Back it up, and restore that backup.",
                    ));
                }
                None => value!({"group": name}),
            };
            let server = original.typed.status.instances.iter().find_map(|one| one.version.as_deref());
            Ok(json(&Draft::new(source, Some(&original), server)))
        }
        _ => Err(Problem::not_found(
            "A draft needs exactly one of the parameters 'backup' and 'group'. Only 'group' can have one of 'time' and 'before'.",
        )),
    }
}

/// The draft for a point in the continuous backup of a deleted group.
async fn of_deleted(
    caller: &Caller,
    namespace: &str,
    name: &str,
    (field, value): (&str, &str),
) -> Result<Draft, Problem> {
    let note =
        match cluster::get(&caller.client, &cluster::backups(), namespace, &stream_record_name(name)).await {
            Err(problem) if problem.is("not-found") => None,
            found => RedisBackup::deserialize(found?).ok().and_then(|backup| backup.stream_note()),
        };
    let Some(StreamNote { namespace: folder, mut spec, server, mut restorable, .. }) = note else {
        return Err(Problem::not_found(&format!(
            "The group '{name}' doesn't exist, and its store is unknown. If it had a continuous backup, create a RedisGroup \
             whose spec.source.object names the store."
        )));
    };
    // The operator notes no templates, and the form wouldn't show them.
    for path in ["/template", "/backup/template", "/forwarder/template"] {
        spec.pointer_mut(path).map(Value::take);
    }
    // The follower has gone on after the operator last asked it.
    let last = std::mem::replace(&mut restorable.to, format!("{:.3}", jiff::Timestamp::now()));
    let original =
        Group::new(value!({"metadata": {"name": name}, "spec": spec, "status": {"restorable": restorable}}));
    let mut source = point::source(&original, field, value).map_err(|why| cluster::refused(&why))?;
    if folder != namespace {
        source["object"]["group"] = format!("{folder}/{name}").into();
    }
    let store = original.typed.spec.backup.as_ref();
    let store = store.map(|own| consent::in_words(&own.destination, own.identity_secret_name.as_ref()));
    let caution = format!(
        "This spec comes from a RedisBackup, which other users may have written. Check its image and its Secrets. It reads {}.",
        store.unwrap_or_default()
    );
    Ok(Draft::new(source, Some(&original), server.as_deref()).with_note(caution).with_note(format!(
        "'{name}' is deleted. This is its last spec, without spec.template. Its writes up to {last} are known to be stored."
    )))
}
