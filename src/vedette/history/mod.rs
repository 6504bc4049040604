//! Keeps the failovers in an SQLite file or on a database server, so that they survive a restart.
//!
//! A thread of its own does all the work. The event loop only puts records into a bounded queue, and never waits:
//! if the database is slow, full or gone, the records wait, and the log says so.

mod database;

use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::mpsc;

use self::database::Database;
use crate::config::HistoryPlace;
use crate::sql::Error;
use crate::types::history::FailoverRecord;

/// Records that may wait for the database. Then the oldest is dropped.
const MOST_WAITING: usize = 1000;
/// Messages that may wait for the event loop.
const MOST_NEWS: usize = 4;
/// The thread's stack in bytes. Name resolution and TLS need the most of it.
const STACK: usize = 1024 * 1024;
/// Records that arrive within this time share one transaction. When many groups fail over at once, the engine
/// needs the CPU and the disk.
const BATCH_DELAY: Duration = Duration::from_millis(500);
/// The pause after the first error. Each further one is twice as long.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(60);

/// What the thread reports.
#[derive(Debug)]
pub enum News {
    /// The records of earlier runs, the oldest first.
    Loaded(Vec<FailoverRecord>),
    /// Something failed, or works again. The text says what, and what follows.
    Problem(String),
}

/// The handle of the thread that saves failovers.
#[derive(Clone, Debug)]
pub struct History(Arc<Queue>);

#[derive(Debug, Default)]
struct Queue {
    waiting: Mutex<Waiting>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct Waiting {
    records: VecDeque<FailoverRecord>,
    /// Records that are being written.
    in_work: usize,
    dropped: u64,
    /// Why failovers of earlier processes may be missing.
    problem: Option<String>,
}

impl History {
    /// Starts the thread. An SQLite file is created with the first record. `me` is the daemon's id.
    ///
    /// # Errors
    /// The thread or its event loop can't be started.
    pub fn start(place: HistoryPlace, me: String) -> std::io::Result<(Self, mpsc::Receiver<News>)> {
        let (news, receiver) = mpsc::channel(MOST_NEWS);
        let history = Self(Arc::default());
        let queue = history.0.clone();
        let database = Database::new(place, me)?;
        queue.lock().problem = Some(format!("the history '{}' is still being read", database.named()));
        let work = move || keep(&database, &queue, &news);
        std::thread::Builder::new().name("history".to_owned()).stack_size(STACK).spawn(work)?;
        Ok((history, receiver))
    }

    /// Saves a finished failover, as soon as the thread has time.
    pub fn save(&self, record: FailoverRecord) {
        let mut waiting = self.0.lock();
        waiting.records.push_back(record);
        waiting.limit();
        drop(waiting);
        self.0.changed.notify_one();
    }

    /// Failovers that are not saved yet.
    #[must_use]
    pub fn waiting(&self) -> usize {
        let waiting = self.0.lock();
        waiting.records.len() + waiting.in_work
    }

    /// Why failovers of earlier processes may be missing. `None` after all of them were read.
    pub(crate) fn problem(&self) -> Option<String> {
        self.0.lock().problem.clone()
    }
}

impl Queue {
    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes all records that wait.
    fn take(&self) -> VecDeque<FailoverRecord> {
        let mut waiting = self.lock();
        waiting.in_work = waiting.records.len();
        std::mem::take(&mut waiting.records)
    }

    /// Called when the records of [`take`](Self::take) are saved. Puts the `unsaved` ones back in front of the others.
    fn finish(&self, mut unsaved: VecDeque<FailoverRecord>) {
        let mut waiting = self.lock();
        waiting.in_work = 0;
        unsaved.append(&mut waiting.records);
        waiting.records = unsaved;
        waiting.limit();
    }

    fn wait(&self) {
        let waiting = self.changed.wait_while(self.lock(), |waiting| waiting.records.is_empty());
        drop(waiting.unwrap_or_else(PoisonError::into_inner));
    }
}

impl Waiting {
    fn limit(&mut self) {
        while self.records.len() > MOST_WAITING {
            self.records.pop_front();
            self.dropped += 1;
        }
    }
}

/// Runs until the process ends.
fn keep(database: &Database, queue: &Queue, news: &mpsc::Sender<News>) {
    // Sending fails only after the event loop has ended.
    let tell = |one| drop(news.blocking_send(one));
    let (mut is_loaded, mut pause, mut last_error) = (false, FIRST_PAUSE, None);
    loop {
        match work(database, queue, &mut is_loaded, &tell) {
            Ok(()) => {
                if last_error.take().is_some() {
                    let text = format!("the history '{}' can be used again", database.shown());
                    tell(News::Problem(text));
                }
                pause = FIRST_PAUSE;
                queue.wait();
                std::thread::sleep(BATCH_DELAY);
            }
            Err(error) => {
                // The same error is reported once.
                let error = error.to_string();
                if last_error.as_ref() != Some(&error) {
                    let text = format!(
                        "failed to use the history '{}': {error}. It is tried again, and up to {MOST_WAITING} \
                         failovers wait in memory",
                        database.shown()
                    );
                    tell(News::Problem(text));
                }
                last_error = Some(error);
                std::thread::sleep(pause);
                pause = (pause * 2).min(LONGEST_PAUSE);
            }
        }
        let dropped = std::mem::take(&mut queue.lock().dropped);
        if dropped > 0 {
            let text =
                format!("the history '{}' lacks {dropped} failovers: too many waited", database.shown());
            tell(News::Problem(text));
        }
    }
}

/// Reads the records of earlier processes, once, and then saves the records that wait.
fn work(database: &Database, queue: &Queue, is_loaded: &mut bool, tell: &dyn Fn(News)) -> Result<(), Error> {
    if !*is_loaded {
        let (records, unreadable) = database.load().inspect_err(|error| {
            let text = format!("the history '{}' can't be read: {error}", database.shown());
            queue.lock().problem = Some(text);
        })?;
        *is_loaded = true;
        if !records.is_empty() {
            tell(News::Loaded(records));
        }
        let problem = (unreadable > 0).then(|| {
            let place = database.shown();
            format!("{unreadable} failovers in the history '{place}' are damaged, or can't be read by this version")
        });
        queue.lock().problem.clone_from(&problem);
        if let Some(text) = problem {
            tell(News::Problem(text));
        }
    }
    let records = queue.take();
    let saved = if records.is_empty() { Ok(()) } else { database.save(&records) };
    queue.finish(if saved.is_ok() { VecDeque::new() } else { records });
    saved
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::history::Reason;

    fn record(epoch: u64) -> FailoverRecord {
        FailoverRecord {
            requested: None,
            group: "m".to_owned(),
            epoch,
            reason: Reason::PrimaryDown,
            result: Some("switched".to_owned()),
            leader: FailoverRecord::OWN.to_owned(),
            from: "10.0.0.1:6379".to_owned(),
            to: Some("10.0.0.2:6379".to_owned()),
            started_at: 1_000_000_000_000 + epoch,
            without_primary_us: Some(5),
            took_us: Some(9),
            behind: None,
            promises_void: false,
            discarded: None,
            daemons: Vec::new(),
            nodes: Vec::new(),
            steps: Vec::new(),
        }
    }

    #[test]
    fn a_missing_folder_is_reported_once_and_the_oldest_records_go() {
        let place = HistoryPlace::Sqlite("/no/such/folder/history".into());
        let (history, mut news) = History::start(place, "me".to_owned()).unwrap();
        for epoch in 0..2000 {
            history.save(record(epoch));
        }
        let mut text = || match news.blocking_recv() {
            Some(News::Problem(text)) => text,
            other => panic!("{other:?}"),
        };
        // Which one comes first depends on when the thread begins.
        let mut texts = [text(), text()];
        texts.sort();
        assert!(texts[0].contains("failed to use the history '/no/such/folder/history'"), "{texts:?}");
        assert!(texts[1].contains("failovers: too many waited"), "{texts:?}");
        assert!(history.waiting() <= 2 * MOST_WAITING);
    }

    #[test]
    fn records_that_could_not_be_saved_come_first_again() {
        let queue = Queue::default();
        queue.lock().records.extend((0..3).map(record));
        let taken = queue.take();
        queue.lock().records.push_back(record(3));
        queue.finish(taken);
        let epochs: Vec<u64> = queue.take().iter().map(|record| record.epoch).collect();
        assert_eq!(epochs, [0, 1, 2, 3]);
    }
}
