//! The routes for the timeline, and for the instances and backups that have existed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};

use axum::extract::{FromRequestParts, State as Extract};
use axum::http::request::Parts;
use axum::response::Response;
use k8s_openapi::api::events::v1::Event;
use kube::api::ApiResource;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::State;
use super::caller::{Caller, Scope};
use super::extract::{self, Wanted};
use crate::manager::records::{
    ActionRow, ActorKind, BackupRow, Dated, Filter, InstanceRow, Kind, Page, Timeline,
};
use crate::manager::{cluster, now};
use crate::types::explanation::Tone;
use crate::types::text::cut;
use crate::web::{Problem, json};

const USUAL_LIMIT: u64 = 50;
const HIGHEST_LIMIT: u64 = 200;
/// The authors of the Events that are shown.
const CONTROLLERS: [&str; 2] = ["vedette.dev/operator", "vedette.dev/vedette"];
const NO_RECORDS: &str = "This manager has no database for records.";

pub(super) fn router() -> OpenApiRouter<State> {
    OpenApiRouter::new()
        .routes(routes!(activity))
        .routes(routes!(past_instances))
        .routes(routes!(past_backups))
}

/// Which page is wanted.
#[derive(utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
struct Paging {
    /// The `cursor` of the previous page
    #[param(value_type = Option<String>, pattern = "^([0-9]{1,18}/[!-~]{1,255})?$")]
    before: Option<(i64, String)>,
    /// Most rows. Default: 50
    #[param(value_type = Option<u32>, minimum = 1, maximum = 200)]
    limit: usize,
}

impl<S: Sync> FromRequestParts<S> for Paging {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        let parameters = extract::parameters(parts);
        let cursor = |text: &str| {
            let parts = text.split_once('/').filter(|(at, key)| {
                (1..=18).contains(&at.len())
                    && at.bytes().all(|byte| byte.is_ascii_digit())
                    && (1..=255).contains(&key.len())
                    && key.bytes().all(|byte| byte.is_ascii_graphic())
            });
            parts.and_then(|(at, key)| Some((at.parse().ok()?, key.to_owned()))).ok_or_else(|| {
                Problem::invalid(&format!("'before' must be the cursor of a page, not '{}'.", cut(text, 80)))
            })
        };
        let before = parameters.get("before").filter(|text| !text.is_empty()).map(cursor).transpose()?;
        let limit = parameters.number("limit", HIGHEST_LIMIT)?.unwrap_or(USUAL_LIMIT);
        Ok(Self { before, limit: usize::try_from(limit).unwrap_or(1) })
    }
}

impl Paging {
    fn filter(self, scope: &Scope, wanted: Wanted, kind: Option<Kind>) -> Filter {
        let namespaces = scope.namespaces().map(<[String]>::to_vec);
        Filter { namespaces, group: wanted.group, kind, before: self.before, limit: self.limit }
    }
}

/// Which entries are wanted.
#[derive(utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
struct OfKind {
    /// Only entries of this kind
    #[param(value_type = Option<String>, pattern = "^(created|changed|deleted|request|failover|backup|restore|event)?$")]
    kind: Option<Kind>,
}

impl<S: Sync> FromRequestParts<S> for OfKind {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        let parameters = extract::parameters(parts);
        let text = parameters.get("kind").filter(|text| !text.is_empty());
        let kind = serde_json::from_value(text.map(|text| cut(text, 80)).into());
        kind.map(|kind| Self { kind })
            .map_err(|error| Problem::invalid(&format!("'kind' is wrong: {error}.")))
    }
}

/// What has happened, the newest first
#[derive(Serialize, ToSchema)]
struct Activity {
    now: i64,
    source: Source,
    /// Why entries may be missing.
    problem: Option<String>,
    /// The value of `before` for the next page. Null on the last one.
    cursor: Option<String>,
    entries: Vec<Entry>,
}

/// Whether the entries come from the database, or from the existing objects and their Events
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
enum Source {
    Records,
    Objects,
}

/// One thing that has happened to a group
#[derive(Serialize, ToSchema)]
struct Entry {
    id: String,
    at: i64,
    /// Whether it happened at an unknown time before `at`.
    is_late: bool,
    namespace: String,
    group: String,
    group_uid: Option<String>,
    /// Whether this group no longer exists.
    is_deleted: bool,
    kind: Kind,
    summary: String,
    /// Null if it is unknown.
    actor: Option<String>,
    actor_kind: Option<ActorKind>,
    /// The change of the spec as a unified diff, without values that can be passwords.
    diff: Option<String>,
    tone: Tone,
}

impl Entry {
    fn new(row: ActionRow, existing: &BTreeSet<String>) -> Self {
        let tone = match (row.has_failed, row.kind) {
            (true, Kind::Backup) => Tone::Failure,
            (true, _) => Tone::Warning,
            (false, _) => Tone::Plain,
        };
        Self {
            id: row.id,
            at: row.happened_at,
            is_late: row.is_late,
            namespace: row.namespace,
            group: row.group_name,
            is_deleted: row.group_uid.as_ref().is_none_or(|uid| !existing.contains(uid)),
            group_uid: row.group_uid,
            kind: row.kind,
            summary: if row.is_late {
                format!("{}, at an unknown time before this", row.summary)
            } else {
                row.summary
            },
            actor: row.actor,
            actor_kind: row.actor_kind,
            diff: row.diff,
            tone,
        }
    }
}

fn unreadable(error: &impl std::fmt::Display) -> String {
    cluster::sentence(&format!("The records can't be read: {error}"))
}

/// Changes, requests, failovers, backups and restores in the namespaces in which the caller may list groups
#[utoipa::path(
    get,
    path = "/api/v1/activity",
    params(Wanted, OfKind, Paging),
    responses((status = 200, description = "One page", body = Activity), Problem)
)]
async fn activity(
    Extract(state): Extract<State>,
    caller: Caller,
    wanted: Wanted,
    OfKind { kind }: OfKind,
    paging: Paging,
) -> Result<Response, Problem> {
    let scope = caller.scope(&state, &wanted).await?;
    let filter = paging.filter(&scope, wanted, kind);
    let recorded = match &state.records {
        Some(records) => records.actions(&filter, now()).await.map_err(|error| unreadable(&error)),
        None => Err(NO_RECORDS.to_owned()),
    };
    let (source, (page, existing)) = match recorded {
        Ok(found) => (Source::Records, found),
        Err(why) => (Source::Objects, from_objects(&caller, &scope, &filter, &why).await?),
    };
    let cursor = page.cursor();
    let entries = page.rows.into_iter().map(|row| Entry::new(row, &existing)).collect();
    Ok(json(&Activity { now: now(), source, problem: page.problem, cursor, entries }))
}

/// What the objects and their Events hold, as far as the caller may read them.
async fn from_objects(
    caller: &Caller,
    scope: &Scope,
    filter: &Filter,
    why: &str,
) -> Result<(Page<ActionRow>, BTreeSet<String>), Problem> {
    let timeline = Mutex::new(Timeline::default());
    let locked = || timeline.lock().unwrap_or_else(PoisonError::into_inner);
    let group = |object| serde_json::from_value(object).ok().map(|group| locked().add_group(&group));
    for list in caller.lists(scope, &cluster::groups(), &[], &group).await {
        list?;
    }
    let mut lacking = BTreeMap::new();
    let backup = |object| serde_json::from_value(object).ok().map(|backup| locked().add_backup(&backup));
    let lists = caller.lists(scope, &cluster::backups(), &[], &backup).await;
    lacking.extend(lists.into_iter().filter_map(Result::err).map(|problem| ("Backups", problem.detail)));
    let event = |object| serde_json::from_value(object).ok().map(|event| locked().add_event(&event));
    for name in CONTROLLERS {
        let selector = format!("reportingController={name}");
        let lists = caller
            .lists(scope, &ApiResource::erase::<Event>(&()), &[("fieldSelector", &selector)], &event)
            .await;
        lacking.extend(lists.into_iter().filter_map(Result::err).map(|problem| ("Events", problem.detail)));
    }
    let lacking: String = lacking.iter().map(|(what, why)| format!(" {what} are missing. {why}")).collect();
    let problem = format!("{why} This is what the existing objects and their recent Events hold.{lacking}");
    Ok(timeline.into_inner().unwrap_or_else(PoisonError::into_inner).page(filter, problem))
}

/// A page of a table. Without records it is empty, and says why.
async fn past<R: Dated + Send>(
    state: &State,
    caller: &Caller,
    wanted: Wanted,
    paging: Paging,
) -> Result<Page<R>, Problem> {
    let filter = paging.filter(&caller.scope(state, &wanted).await?, wanted, None);
    let page = match &state.records {
        Some(records) => records.page(&filter, now()).await.map_err(|error| unreadable(&error)),
        None => Err(NO_RECORDS.to_owned()),
    };
    Ok(page.unwrap_or_else(|why| Page::new(Vec::new(), 0, Some(why))))
}

/// Pods, the newest first
#[derive(Serialize, ToSchema)]
struct PastInstances {
    /// Why some may be missing.
    problem: Option<String>,
    /// The value of `before` for the next page. Null on the last one.
    cursor: Option<String>,
    instances: Vec<PastInstance>,
}

/// One Pod of a group, with its last known values
#[derive(Serialize, ToSchema)]
struct PastInstance {
    namespace: String,
    group: String,
    group_uid: String,
    uid: String,
    name: String,
    node: Option<String>,
    zone: Option<String>,
    address: Option<String>,
    version: Option<String>,
    started: i64,
    /// Null while it exists.
    ended: Option<i64>,
    /// Whether it ended at an unknown time before `ended`.
    is_late: bool,
}

/// The instances that exist or have existed
#[utoipa::path(
    get,
    path = "/api/v1/records/instances",
    params(Wanted, Paging),
    responses((status = 200, description = "One page", body = PastInstances), Problem)
)]
async fn past_instances(
    Extract(state): Extract<State>,
    caller: Caller,
    wanted: Wanted,
    paging: Paging,
) -> Result<Response, Problem> {
    let page: Page<InstanceRow> = past(&state, &caller, wanted, paging).await?;
    let cursor = page.cursor();
    let instances = page.rows.into_iter().map(|row| PastInstance {
        namespace: row.namespace,
        group: row.group_name,
        group_uid: row.group_uid,
        uid: row.uid,
        name: row.name,
        node: row.node,
        zone: row.zone,
        address: row.address,
        version: row.version,
        started: row.started_at,
        ended: row.ended_at,
        is_late: row.is_late,
    });
    Ok(json(&PastInstances { problem: page.problem, cursor, instances: instances.collect() }))
}

/// Snapshots, the newest first
#[derive(Serialize, ToSchema)]
struct PastBackups {
    /// Why some may be missing.
    problem: Option<String>,
    /// The value of `before` for the next page. Null on the last one.
    cursor: Option<String>,
    backups: Vec<PastBackup>,
}

/// One snapshot
#[derive(Serialize, ToSchema)]
struct PastBackup {
    namespace: String,
    group: String,
    group_uid: String,
    /// Its name in the store.
    name: String,
    /// The store.
    place: String,
    /// The moment of its data.
    taken: i64,
    bytes: i64,
    keys: i64,
    /// SHA-256 of the stored bytes. Null for a Redis Cluster.
    checksum: Option<String>,
    /// `Checksum` or `Load`.
    verified: String,
    /// When a later backup deleted it, or found it gone.
    pruned: Option<i64>,
}

/// The snapshots that exist or have existed
#[utoipa::path(
    get,
    path = "/api/v1/records/backups",
    params(Wanted, Paging),
    responses((status = 200, description = "One page", body = PastBackups), Problem)
)]
async fn past_backups(
    Extract(state): Extract<State>,
    caller: Caller,
    wanted: Wanted,
    paging: Paging,
) -> Result<Response, Problem> {
    let page: Page<BackupRow> = past(&state, &caller, wanted, paging).await?;
    let cursor = page.cursor();
    let backups = page.rows.into_iter().map(|row| PastBackup {
        namespace: row.namespace,
        group: row.group_name,
        group_uid: row.group_uid,
        name: row.name,
        place: row.place,
        taken: row.taken_at,
        bytes: row.bytes,
        keys: row.key_count,
        checksum: row.checksum,
        verified: row.verified,
        pruned: row.pruned_at,
    });
    Ok(json(&PastBackups { problem: page.problem, cursor, backups: backups.collect() }))
}
