//! Reads pages of the records. It creates nothing and changes nothing.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::sync::Semaphore;

use super::rows::{ActionRow, Dated, Kind, RecorderRow};
use super::tables;
use crate::sql::Parameter::{Number, Text};
use crate::sql::{self, Connection, Error, Mode, Parameter, Place};

/// Timeouts, including the wait for a free connection.
const NAMESPACES_TIMEOUT: Duration = Duration::from_secs(2);
const PAGE_TIMEOUT: Duration = Duration::from_secs(10);
const MOST_CONNECTIONS: usize = 8;
const MOST_NAMESPACES: usize = 1000;
/// The records are stale after this many milliseconds without a heartbeat.
const STALE_AFTER: i64 = 60_000;

/// The records in a database.
#[derive(Debug)]
pub(in crate::manager) struct Records {
    place: Place,
    connections: Semaphore,
}

/// Which rows are wanted.
#[derive(Debug, Default)]
pub(in crate::manager) struct Filter {
    /// `None` for all namespaces.
    pub(in crate::manager) namespaces: Option<Vec<String>>,
    pub(in crate::manager) group: Option<String>,
    /// Only for actions.
    pub(in crate::manager) kind: Option<Kind>,
    /// The time and the key of the last row of the previous page.
    pub(in crate::manager) before: Option<(i64, String)>,
    pub(in crate::manager) limit: usize,
}

/// Rows, the newest first.
#[derive(Debug)]
pub(in crate::manager) struct Page<R> {
    pub(in crate::manager) rows: Vec<R>,
    /// Whether older rows follow.
    pub(in crate::manager) has_more: bool,
    /// Why the newest rows may be missing.
    pub(in crate::manager) problem: Option<String>,
}

impl<R: Dated> Page<R> {
    /// Keeps the first `limit` rows.
    pub(in crate::manager) fn new(mut rows: Vec<R>, limit: usize, problem: Option<String>) -> Self {
        let has_more = rows.len() > limit;
        rows.truncate(limit);
        Self { rows, has_more, problem }
    }

    /// The value of `before` for the next page.
    pub(in crate::manager) fn cursor(&self) -> Option<String> {
        self.rows.last().filter(|_| self.has_more).map(|last| format!("{}/{}", last.time(), last.key()))
    }
}

impl Records {
    pub(super) const fn new(place: Place) -> Self {
        Self { place, connections: Semaphore::const_new(MOST_CONNECTIONS) }
    }

    /// The namespaces that have or had a group.
    pub(in crate::manager) async fn namespaces(&self) -> Result<Vec<String>, Error> {
        sql::within(NAMESPACES_TIMEOUT, async {
            let _permit = self.connections.acquire().await;
            let mut connection = self.begin().await?;
            let all = format!(
                "SELECT DISTINCT namespace FROM vedette_group ORDER BY namespace LIMIT {MOST_NAMESPACES}"
            );
            let namespaces = connection.run(&all).await?;
            end(connection).await;
            Ok(namespaces)
        })
        .await
    }

    pub(in crate::manager) async fn page<R: Dated + Send>(
        &self,
        filter: &Filter,
        now: i64,
    ) -> Result<Page<R>, Error> {
        sql::within(PAGE_TIMEOUT, async {
            let _permit = self.connections.acquire().await;
            let mut connection = self.begin().await?;
            let page = page(&mut connection, filter, now).await?;
            end(connection).await;
            Ok(page)
        })
        .await
    }

    /// A page of actions, and the uids of its groups that still exist.
    pub(in crate::manager) async fn actions(
        &self,
        filter: &Filter,
        now: i64,
    ) -> Result<(Page<ActionRow>, BTreeSet<String>), Error> {
        sql::within(PAGE_TIMEOUT, async {
            let _permit = self.connections.acquire().await;
            let mut connection = self.begin().await?;
            let page: Page<ActionRow> = page(&mut connection, filter, now).await?;
            let uids: BTreeSet<&str> = page.rows.iter().filter_map(|row| row.group_uid.as_deref()).collect();
            let mut parameters = Vec::new();
            let wanted = one_of("uid", uids.into_iter().collect(), &mut parameters);
            let statement = format!("SELECT uid FROM vedette_group WHERE deleted_at IS NULL AND {wanted}");
            let rows = connection.query(&statement, &parameters).await?;
            end(connection).await;
            let existing = rows.iter().filter_map(|row| Some(row.get("uid")?.as_str()?.to_owned())).collect();
            Ok((page, existing))
        })
        .await
    }

    async fn begin(&self) -> Result<Connection, Error> {
        if sql::is_missing(&self.place)? {
            let file = sql::named(&self.place);
            return Err(Error::Content(format!(
                "the file '{file}' doesn't exist; 'vedette record' creates it"
            )));
        }
        let mut connection = sql::connect(&self.place, Mode::Read).await?;
        connection.run("BEGIN").await?;
        tables::check_form(&mut connection).await?;
        Ok(connection)
    }
}

/// What was read stays valid if this fails.
async fn end(mut connection: Connection) {
    if connection.run("ROLLBACK").await.is_ok() {
        let _ = connection.close().await;
    }
}

/// Adds a parameter, and returns its mark.
fn mark<'a>(parameter: Parameter<'a>, parameters: &mut Vec<Parameter<'a>>) -> String {
    parameters.push(parameter);
    format!("${}", parameters.len())
}

/// The condition that a column has one of these values.
fn one_of<'a>(column: &str, values: Vec<&'a str>, parameters: &mut Vec<Parameter<'a>>) -> String {
    let marks: Vec<String> = values.into_iter().map(|value| mark(Text(value), parameters)).collect();
    if marks.is_empty() { "1 = 0".to_owned() } else { format!("{column} IN ({})", marks.join(", ")) }
}

async fn page<R: Dated>(connection: &mut Connection, filter: &Filter, now: i64) -> Result<Page<R>, Error> {
    let beats = connection.query("SELECT * FROM vedette_recorder", &[]).await?;
    let beats: Vec<RecorderRow> = beats.into_iter().map(tables::parse).collect::<Result<_, _>>()?;
    let (table, time, key) = (R::TABLE, R::TIME, R::KEY);
    let kind = serde_json::to_value(filter.kind)?;
    let (mut conditions, mut parameters) = (vec!["1 = 1".to_owned()], Vec::new());
    if let Some(namespaces) = &filter.namespaces {
        conditions.push(one_of(
            "namespace",
            namespaces.iter().map(String::as_str).collect(),
            &mut parameters,
        ));
    }
    for (column, value) in [("group_name", filter.group.as_deref()), ("kind", kind.as_str())] {
        conditions.extend(value.map(|value| format!("{column} = {}", mark(Text(value), &mut parameters))));
    }
    if let Some((at, last)) = &filter.before {
        let [until, before, last] =
            [Number(*at), Number(*at), Text(last)].map(|one| mark(one, &mut parameters));
        conditions.push(format!("{time} <= {until} AND ({time} < {before} OR {key} < {last})"));
    }
    let statement = format!(
        "SELECT * FROM {table} WHERE {} ORDER BY {time} DESC, {key} DESC LIMIT {}",
        conditions.join(" AND "),
        filter.limit + 1
    );
    let rows = connection.query(&statement, &parameters).await?;
    let rows = rows.into_iter().map(tables::parse).collect::<Result<_, _>>()?;
    Ok(Page::new(rows, filter.limit, staleness(&beats, filter.namespaces.as_deref(), now)))
}

/// Why the records of these namespaces may lack the newest rows.
pub(super) fn staleness(beats: &[RecorderRow], namespaces: Option<&[String]>, now: i64) -> Option<String> {
    let of = |namespace: &str| {
        let covering = beats.iter().filter(|beat| beat.namespace.is_empty() || beat.namespace == namespace);
        let Some(beat) = covering.max_by_key(|beat| beat.current_at) else {
            return Some(match namespace {
                "" => "No recorder watches all namespaces, so some may have no records.".to_owned(),
                _ => format!("No recorder watches the namespace '{namespace}'."),
            });
        };
        if beat.problem.is_none() && beat.current_at.is_some_and(|at| now.saturating_sub(at) <= STALE_AFTER) {
            return None;
        }
        let since = beat.current_at.and_then(|at| jiff::Timestamp::from_millisecond(at).ok());
        let state = since.map_or_else(
            || "The records aren't complete yet".to_owned(),
            |at| format!("The records are complete only until {}", at.strftime("%Y-%m-%d %H:%M:%S UTC")),
        );
        Some(format!("{state}. {}.", beat.problem.as_deref().unwrap_or("See the log of 'vedette record'")))
    };
    match namespaces {
        Some(namespaces) => namespaces.iter().find_map(|namespace| of(namespace)),
        None => of(""),
    }
}
