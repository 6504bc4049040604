//! The tables, and the statements for one row of any of them.

use serde_json::Value;

use super::rows::Record;
use crate::sql::Parameter::{Number, Text};
use crate::sql::{Connection, Error, Row};

/// The form of the tables. A version that changes them raises it, and converts the rows.
const FORM: i64 = 1;

/// The constraints `UNIQUE` are the indexes: no other statement creates one in all three databases only if it is missing.
const TABLES: [(&str, &str); 6] = [
    ("vedette_form", "id BIGINT NOT NULL PRIMARY KEY, form BIGINT NOT NULL"),
    ("vedette_recorder", "namespace VARCHAR(63) NOT NULL PRIMARY KEY, current_at BIGINT, problem TEXT"),
    (
        "vedette_group",
        "uid VARCHAR(63) NOT NULL PRIMARY KEY, namespace VARCHAR(63) NOT NULL, group_name VARCHAR(63) NOT NULL, \
         spec LONG NOT NULL, generation BIGINT NOT NULL, created_at BIGINT NOT NULL, deleted_at BIGINT, \
         is_late BIGINT NOT NULL, revision BIGINT NOT NULL, seen_at BIGINT NOT NULL, noted LONG NOT NULL, \
         UNIQUE (namespace, group_name, uid)",
    ),
    (
        "vedette_instance",
        "uid VARCHAR(63) NOT NULL PRIMARY KEY, namespace VARCHAR(63) NOT NULL, group_name VARCHAR(63) NOT NULL, \
         group_uid VARCHAR(63) NOT NULL, name VARCHAR(255) NOT NULL, node VARCHAR(255), zone VARCHAR(255), \
         address VARCHAR(255), version VARCHAR(255), started_at BIGINT NOT NULL, ended_at BIGINT, \
         is_late BIGINT NOT NULL, seen_at BIGINT NOT NULL, \
         UNIQUE (started_at, uid), UNIQUE (namespace, group_name, started_at, uid)",
    ),
    (
        "vedette_backup",
        "id VARCHAR(255) NOT NULL PRIMARY KEY, namespace VARCHAR(63) NOT NULL, group_name VARCHAR(63) NOT NULL, \
         group_uid VARCHAR(63) NOT NULL, name VARCHAR(63) NOT NULL, place TEXT NOT NULL, taken_at BIGINT NOT NULL, \
         bytes BIGINT NOT NULL, key_count BIGINT NOT NULL, checksum VARCHAR(255), verified VARCHAR(63) NOT NULL, \
         pruned_at BIGINT, UNIQUE (taken_at, id), UNIQUE (namespace, group_name, taken_at, id)",
    ),
    (
        "vedette_action",
        "id VARCHAR(255) NOT NULL PRIMARY KEY, happened_at BIGINT NOT NULL, is_late BIGINT NOT NULL, \
         namespace VARCHAR(63) NOT NULL, group_name VARCHAR(63) NOT NULL, group_uid VARCHAR(63), \
         kind VARCHAR(63) NOT NULL, summary TEXT NOT NULL, actor VARCHAR(255), actor_kind VARCHAR(63), diff TEXT, \
         has_failed BIGINT NOT NULL, UNIQUE (happened_at, id), UNIQUE (namespace, group_name, happened_at, id)",
    ),
];

/// Creates the tables that are missing, unless the existing ones have another form.
pub(super) async fn create(connection: &mut Connection) -> Result<(), Error> {
    // MySQL's TEXT holds only 64 KiB.
    let long = if connection.is_mysql() { "MEDIUMTEXT" } else { "TEXT" };
    for (name, columns) in TABLES {
        let create = format!("CREATE TABLE IF NOT EXISTS {name} ({})", columns.replace("LONG", long));
        connection.create_if_missing(&format!("SELECT 1 FROM {name} WHERE 1 = 0"), &create).await?;
        if name == "vedette_form" {
            let mut inserted = None;
            if connection.run("SELECT 'row' FROM vedette_form").await?.is_empty() {
                // Another recorder may insert the row at the same time.
                let statement = format!("INSERT INTO vedette_form (id, form) VALUES (1, {FORM})");
                inserted = connection.run(&statement).await.err();
            }
            connection.run("BEGIN").await?;
            check_form(connection).await.map_err(|error| inserted.map_or(error, Error::from))?;
            connection.run("COMMIT").await?;
        }
    }
    Ok(())
}

/// This and the following functions need an open transaction.
pub(super) async fn check_form(connection: &mut Connection) -> Result<(), Error> {
    let rows = connection.query("SELECT form FROM vedette_form", &[]).await?;
    match rows.first().and_then(|row| row.get("form")?.as_i64()) {
        Some(FORM) => Ok(()),
        Some(other) => Err(Error::Content(format!(
            "the tables have the form {other}, and this version of vedette knows only the form {FORM}"
        ))),
        None => Err(Error::Content("the table vedette_form has no row".to_owned())),
    }
}

pub(super) fn parse<R: Record>(row: Row) -> Result<R, Error> {
    serde_json::from_value(row.into())
        .map_err(|error| Error::Content(format!("a row of {} can't be read: {error}", R::TABLE)))
}

pub(super) async fn get<R: Record>(connection: &mut Connection, key: &str) -> Result<Option<R>, Error> {
    let statement = format!("SELECT * FROM {} WHERE {} = $1", R::TABLE, R::KEY);
    connection.query(&statement, &[Text(key)]).await?.pop().map(parse).transpose()
}

pub(super) async fn remove<R: Record>(connection: &mut Connection, key: &str) -> Result<(), Error> {
    connection.query(&format!("DELETE FROM {} WHERE {} = $1", R::TABLE, R::KEY), &[Text(key)]).await?;
    Ok(())
}

/// Writes a row in place of the one with the same key.
pub(super) async fn replace<R: Record>(connection: &mut Connection, row: &R) -> Result<(), Error> {
    remove::<R>(connection, row.key()).await?;
    insert(connection, row).await
}

/// Writes a row unless one has the same key.
pub(super) async fn add<R: Record>(connection: &mut Connection, row: &R) -> Result<(), Error> {
    let statement = format!("SELECT {0} FROM {1} WHERE {0} = $1", R::KEY, R::TABLE);
    if connection.query(&statement, &[Text(row.key())]).await?.is_empty() {
        insert(connection, row).await?;
    }
    Ok(())
}

async fn insert<R: Record>(connection: &mut Connection, row: &R) -> Result<(), Error> {
    let fields = serde_json::to_value(row)?;
    let (mut columns, mut marks, mut parameters) = (Vec::new(), Vec::new(), Vec::new());
    for (column, value) in fields.as_object().into_iter().flatten() {
        parameters.push(match value {
            Value::String(text) => Text(text),
            Value::Number(number) => Number(number.as_i64().unwrap_or(i64::MAX)),
            Value::Bool(holds) => Number(i64::from(*holds)),
            Value::Null | Value::Array(_) | Value::Object(_) => continue,
        });
        columns.push(column.as_str());
        marks.push(format!("${}", parameters.len()));
    }
    let statement =
        format!("INSERT INTO {} ({}) VALUES ({})", R::TABLE, columns.join(", "), marks.join(", "));
    connection.query(&statement, &parameters).await?;
    Ok(())
}
