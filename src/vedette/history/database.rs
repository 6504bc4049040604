//! The table of past failovers, in SQLite, PostgreSQL, MySQL or MariaDB. docs/reference/formats.md describes it for people.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use tokio::runtime::Runtime;
use tokio::time::timeout;

use crate::sql::Parameter::{Number, Text};
use crate::sql::{self, CONNECT_TIMEOUT, Connection, Error, Mode, Place};
use crate::types::history::FailoverRecord;
use crate::types::rescue::Discarded;
use crate::types::text::cut;

/// Timeout for reading or saving records.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Rows older than this many milliseconds are removed: 400 days.
const KEPT_FOR: u64 = 400 * 86_400_000;
/// The limit of the columns for texts, in bytes.
const LONGEST: usize = 255;

/// Each daemon writes its own rows, so that no two daemons write the same one. Times are in milliseconds since
/// 1970, UTC. `detail` is the whole record, as the API returns it.
const CREATE: &str = "CREATE TABLE IF NOT EXISTS vedette_failover (
    started_at BIGINT NOT NULL,
    group_name VARCHAR(255) NOT NULL,
    epoch BIGINT NOT NULL,
    daemon VARCHAR(255) NOT NULL,
    result VARCHAR(255) NOT NULL,
    detail TEXT NOT NULL,
    PRIMARY KEY (started_at, group_name, epoch, daemon))";
/// Fails if the table doesn't exist.
const PROBE: &str = "SELECT detail FROM vedette_failover WHERE started_at < 0";
/// The latest rows. All daemons of a fleet can have one for the same failover.
const LOAD: &str = "SELECT detail FROM vedette_failover ORDER BY started_at DESC LIMIT 10000";
const REMOVE: &str =
    "DELETE FROM vedette_failover WHERE started_at = $1 AND group_name = $2 AND epoch = $3 AND daemon = $4";
const ADD: &str = "INSERT INTO vedette_failover (started_at, group_name, epoch, daemon, result, detail) \
                   VALUES ($1, $2, $3, $4, $5, $6)";
const REMOVE_OLD: &str = "DELETE FROM vedette_failover WHERE started_at < $1";

pub(super) struct Database {
    place: Place,
    /// The id of this daemon.
    me: String,
    runtime: Runtime,
}

impl Database {
    pub(super) fn new(place: Place, me: String) -> std::io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        Ok(Self { place, me, runtime })
    }

    /// The place for messages, without a password.
    pub(super) fn shown(&self) -> String {
        sql::shown(&self.place)
    }

    /// As [`Self::shown`], but reads no file, so that the event loop can call it.
    pub(super) fn named(&self) -> String {
        sql::named(&self.place)
    }

    /// Reads the last failovers, the oldest first. Of several daemons that saw one, the row with the most phases
    /// counts: it is from the daemon that led. The second value is the number of rows that can't be read, because they
    /// are damaged or a newer version wrote them. Blocks.
    pub(super) fn load(&self) -> Result<(Vec<FailoverRecord>, usize), Error> {
        if sql::is_missing(&self.place)? {
            return Ok((Vec::new(), 0));
        }
        let rows = self.run(async |connection| Ok(connection.run(LOAD).await?))?;
        let (mut records, mut unreadable): (Vec<FailoverRecord>, _) = (Vec::new(), 0);
        let mut places: BTreeMap<(String, u64), usize> = BTreeMap::new();
        for row in rows {
            let Ok(mut record) = serde_json::from_str::<FailoverRecord>(&row) else {
                unreadable += 1;
                continue;
            };
            if record.leader == self.me {
                FailoverRecord::OWN.clone_into(&mut record.leader);
            }
            let place = places.entry((record.group.clone(), record.epoch)).or_insert(records.len());
            match records.get_mut(*place).filter(|known| known.is_same(&record)) {
                Some(known) => {
                    if known.steps.len() < record.steps.len() {
                        std::mem::swap(known, &mut record);
                    }
                    // The daemon that demoted the old primary needn't be the one that led.
                    let both = known.discarded.take().into_iter().chain(record.discarded);
                    known.discarded = both.reduce(Discarded::completed_by);
                }
                None => {
                    *place = records.len();
                    records.push(record);
                }
            }
        }
        records.sort_by_key(|record| record.started_at);
        Ok((records, unreadable))
    }

    /// Saves records and deletes old ones in one transaction. A record replaces its earlier version. Blocks.
    pub(super) fn save(&self, records: &VecDeque<FailoverRecord>) -> Result<(), Error> {
        self.run(async |connection| {
            // After an error the connection is closed, which ends the transaction.
            connection.run("BEGIN").await?;
            for record in records {
                let mut record = record.clone();
                if record.leader == FailoverRecord::OWN {
                    record.leader.clone_from(&self.me);
                }
                // PostgreSQL's texts can't have a zero byte.
                let group = cut(&record.group, LONGEST).replace('\0', "");
                let key = [
                    Number(signed(record.started_at)),
                    Text(&group),
                    Number(signed(record.epoch)),
                    Text(&self.me),
                ];
                connection.query(REMOVE, &key).await?;
                let detail = serde_json::to_string(&record)?;
                let values = [Text(record.result.as_deref().unwrap_or_default()), Text(&detail)];
                connection.query(ADD, &[&key[..], &values].concat()).await?;
            }
            if let Some(latest) = records.iter().map(|record| record.started_at).max() {
                connection.query(REMOVE_OLD, &[Number(signed(latest.saturating_sub(KEPT_FOR)))]).await?;
            }
            connection.run("COMMIT").await?;
            Ok(())
        })
    }

    /// Connects and does this work. A connection lasts for one task only: failovers are rare, and a server or a
    /// firewall would close it in between.
    fn run<T>(&self, work: impl AsyncFnOnce(&mut Connection) -> Result<T, Error>) -> Result<T, Error> {
        self.runtime.block_on(async {
            let mut connection = sql::within(CONNECT_TIMEOUT, self.connect()).await?;
            let done = sql::within(TIMEOUT, work(&mut connection)).await?;
            // What was done stays done if the server doesn't answer to this.
            let _ = timeout(CONNECT_TIMEOUT, connection.close()).await;
            Ok(done)
        })
    }

    /// Connects, and creates the table if it doesn't exist.
    async fn connect(&self) -> Result<Connection, Error> {
        let mut connection = sql::connect(&self.place, Mode::Write).await?;
        connection.create_if_missing(PROBE, CREATE).await?;
        Ok(connection)
    }
}

/// SQL has no unsigned numbers.
fn signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}
