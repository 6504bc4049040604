//! Writes the items of the queue into the tables, and removes old rows.

use super::compare::{self, Moment};
use super::objects::{Backup, Group};
use super::rows::{ActionRow, BackupRow, GroupRow, InstanceRow, Record, RecorderRow};
use super::tables::{self, add, get, replace};
use super::world::{Existing, Seen};
use crate::sql::Parameter::{Number, Text};
use crate::sql::{self, Connection, Error, Mode, Place};

/// A row is removed this many milliseconds after its object has ended: 400 days.
const KEPT_FOR: i64 = 400 * 86_400_000;
/// Another recorder counts as working for this many milliseconds after its heartbeat.
const WORKS_FOR: u64 = 30_000;
/// Rows of each table that are kept, beside those of groups and Pods that exist.
pub(super) const KEPT_ROWS: usize = 250_000;
/// Each table with the column that tells when an object has ended, and the column by which surplus rows go.
const RETENTION: [(&str, &str, &str); 4] = [
    (GroupRow::TABLE, "deleted_at", "deleted_at"),
    (InstanceRow::TABLE, "ended_at", "ended_at"),
    (BackupRow::TABLE, "pruned_at", "taken_at"),
    (ActionRow::TABLE, "happened_at", "happened_at"),
];

/// A connection to the database. After an error it must be dropped, which ends its transaction.
pub(super) struct Writer {
    connection: Connection,
    /// It changes only the rows of this namespace. Empty for all.
    namespace: String,
    /// The last `current_at` that it has written.
    current_at: Option<i64>,
}

/// The state of the watches, for the heartbeat.
pub(super) struct Health {
    pub(super) now: i64,
    /// Set if the records are complete after this transaction.
    pub(super) current_at: Option<i64>,
    pub(super) problem: Option<String>,
}

impl Writer {
    /// Connects, and creates what is missing.
    pub(super) async fn open(place: &Place, namespace: &str) -> Result<Self, Error> {
        let mut connection = sql::within(sql::CONNECT_TIMEOUT, sql::connect(place, Mode::Write)).await?;
        if matches!(place, Place::Sqlite(_)) {
            // With a write-ahead log, readers and the writer don't wait for each other.
            connection.run("PRAGMA journal_mode = WAL").await?;
            // The container may have no folder for temporary files.
            connection.run("PRAGMA temp_store = MEMORY").await?;
        }
        tables::create(&mut connection).await?;
        Ok(Self { connection, namespace: namespace.to_owned(), current_at: None })
    }

    /// Begins a transaction, and waits for those of other recorders.
    async fn begin(&mut self) -> Result<(), Error> {
        self.connection.begin_with_timeout().await?;
        self.connection.run("UPDATE vedette_form SET form = form WHERE id = 1").await?;
        tables::check_form(&mut self.connection).await
    }

    /// Writes items and the heartbeat in one transaction.
    pub(super) async fn write(&mut self, items: &[Seen], health: Health) -> Result<(), Error> {
        self.begin().await?;
        for item in items {
            match item {
                Seen::Group(group, moment) => drop(self.group(group, *moment).await?),
                Seen::Deleted(group, moment) => {
                    if let Some(row) = self.group(group, *moment).await? {
                        self.close(row, Some(group), *moment).await?;
                    }
                }
                Seen::Instance(new) => {
                    let stored = get(&mut self.connection, &new.uid).await?;
                    if let Some(row) = compare::instance(stored.as_ref(), new) {
                        replace(&mut self.connection, &row).await?;
                    }
                }
                Seen::Backup(backup) => self.backup(backup).await?,
                Seen::Groups(all) => {
                    for row in self.gone::<GroupRow>("deleted_at", all).await? {
                        self.close(row, None, Moment { at: all.at, is_live: false }).await?;
                    }
                }
                Seen::Instances(all) => {
                    for row in self.gone::<InstanceRow>("ended_at", all).await? {
                        let row = InstanceRow { ended_at: Some(all.at), is_late: true, ..row };
                        replace(&mut self.connection, &row).await?;
                    }
                }
            }
        }
        self.beat(health).await?;
        self.connection.run("COMMIT").await?;
        Ok(())
    }

    /// Recorders share one row. The problem of one doesn't matter while another keeps the records complete.
    async fn beat(&mut self, health: Health) -> Result<(), Error> {
        let known: RecorderRow = get(&mut self.connection, &self.namespace).await?.unwrap_or_default();
        let other_works = known.problem.is_none()
            && known.current_at != self.current_at
            && known.current_at.is_some_and(|at| at.abs_diff(health.now) <= WORKS_FOR);
        self.current_at = health.current_at.or(self.current_at);
        let beat = RecorderRow {
            namespace: self.namespace.clone(),
            current_at: health.current_at.or(known.current_at),
            problem: health.problem.filter(|_| !other_works),
        };
        replace(&mut self.connection, &beat).await
    }

    /// Writes a version of a group. Returns its row, unless that is closed.
    async fn group(&mut self, group: &Group, moment: Moment) -> Result<Option<GroupRow>, Error> {
        let stored: Option<GroupRow> = get(&mut self.connection, &group.row.uid).await?;
        let Some((row, actions)) = compare::group(stored.as_ref(), group, moment) else {
            return Ok(stored.filter(|row| row.deleted_at.is_none()));
        };
        if stored.is_some_and(|row| row.deleted_at.is_some()) {
            tables::remove::<ActionRow>(&mut self.connection, &format!("{}/deleted", row.uid)).await?;
        }
        replace(&mut self.connection, &row).await?;
        for action in &actions {
            add(&mut self.connection, action).await?;
        }
        Ok(Some(row))
    }

    async fn close(&mut self, row: GroupRow, last: Option<&Group>, moment: Moment) -> Result<(), Error> {
        let (row, action) = compare::deleted(row, last, moment);
        replace(&mut self.connection, &row).await?;
        add(&mut self.connection, &action).await
    }

    async fn backup(&mut self, backup: &Backup) -> Result<(), Error> {
        add(&mut self.connection, &backup.action).await?;
        let Some(new) = &backup.snapshot else { return Ok(()) };
        add(&mut self.connection, new).await?;
        // Only a backup's report shows that a snapshot is gone. Deleting a RedisBackup deletes no snapshot.
        let others = "SELECT * FROM vedette_backup \
                      WHERE namespace = $1 AND group_name = $2 AND place = $3 AND pruned_at IS NULL";
        let store = [Text(&new.namespace), Text(&new.group_name), Text(&new.place)];
        for row in self.connection.query(others, &store).await? {
            let row: BackupRow = tables::parse(row)?;
            let is_before_oldest = Some(&row.name) < backup.oldest.as_ref() && row.taken_at < new.taken_at;
            if is_before_oldest || backup.deleted.contains(&row.name) {
                replace(
                    &mut self.connection,
                    &BackupRow { pruned_at: Some(backup.action.happened_at), ..row },
                )
                .await?;
            }
        }
        Ok(())
    }

    /// The open rows whose objects don't exist. `end` is the column that closes a row.
    async fn gone<R: Record>(&mut self, end: &str, all: &Existing) -> Result<Vec<R>, Error> {
        let statement = format!(
            "SELECT uid FROM {} WHERE ($1 = '' OR namespace = $2) AND {end} IS NULL AND seen_at <= $3",
            R::TABLE
        );
        let parameters = [Text(&self.namespace), Text(&self.namespace), Number(all.since)];
        let open = self.connection.query(&statement, &parameters).await?;
        let mut gone = Vec::new();
        for uid in
            open.iter().filter_map(|row| row.get("uid")?.as_str()).filter(|uid| !all.uids.contains(*uid))
        {
            gone.extend(get(&mut self.connection, uid).await?);
        }
        Ok(gone)
    }

    /// Removes the rows that are too old, and the oldest of those beyond `most` in each table.
    pub(super) async fn remove_old(&mut self, now: i64, most: usize) -> Result<(), Error> {
        self.begin().await?;
        for (table, end, order) in RETENTION {
            let own = format!("FROM {table} WHERE ($1 = '' OR namespace = $2)");
            let namespace = Text(&self.namespace);
            let old = format!("DELETE {own} AND {end} < $3");
            self.connection.query(&old, &[namespace, namespace, Number(now - KEPT_FOR)]).await?;
            let first = format!(
                "SELECT {order} {own} AND {order} IS NOT NULL ORDER BY {order} DESC LIMIT 1 OFFSET {most}"
            );
            let first = self.connection.query(&first, &[namespace, namespace]).await?;
            if let Some(at) = first.first().and_then(|row| row.get(order)?.as_i64()) {
                let surplus = format!("DELETE {own} AND {order} <= $3");
                self.connection.query(&surplus, &[namespace, namespace, Number(at)]).await?;
            }
        }
        self.connection.run("COMMIT").await?;
        Ok(())
    }
}
