//! The driver's interface for the server's clients and for the admin port.

use std::cell::{Cell, OnceCell, RefCell};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::yield_now;

use super::Driver;
use crate::daemon::recorder::{Circumstances, Recorder};
use crate::history::{History, News};
use crate::metrics::{ClientStats, Snapshot};
use crate::notify::{CheckReport, FailedChecks, Notice, Notifier};
use crate::protocol::resp::Reply;
use crate::server::Backend;
use crate::types::action::{Event, Level, Observation, Phase};
use crate::types::explanation::Explanation;
use crate::types::history::{self, FailoverRecord};
use crate::types::ids::ClientId;
use crate::types::input::Input;
use crate::types::outside::OutsideAddresses;

/// Groups or records that are processed in one turn of the loop. This takes less than a millisecond.
pub(crate) const PER_TURN: usize = 16;
/// Most failovers in the reply to SENTINEL HISTORY.
const MOST_RECORDS: usize = 1000;
/// Maximum number of groups that are remembered as changed. Further groups aren't recorded.
const MOST_CHANGED: usize = 4096;

/// What the admin port and its web page need.
#[derive(Default)]
pub(super) struct AdminState {
    /// When this process began, in milliseconds since 1970, UTC.
    began_at: u64,
    recorder: RefCell<Recorder>,
    /// Keeps the failovers beyond the end of the process.
    store: OnceCell<History>,
    /// Announces the failovers that this daemon led, and failed checks.
    notifier: OnceCell<Notifier>,
    /// Groups that had an event since the last call of `take_changed`.
    changed: RefCell<BTreeSet<String>>,
    /// Counts the events of groups.
    events: watch::Sender<u64>,
    /// Commands of the admin port that wait for their reply.
    asked: RefCell<BTreeMap<ClientId, oneshot::Sender<Reply>>>,
    last: Cell<u64>,
}

impl AdminState {
    pub(super) fn new(began_at: u64) -> Self {
        Self { began_at, ..Self::default() }
    }

    pub(super) fn observe(&self, observation: &Observation, wall: u64) {
        if let Observation::Phase { phase: Phase::Pause, took } = observation {
            self.recorder.borrow_mut().writes_were_held(*took);
        }
        if let Observation::Discarded { group, node, discarded } = observation {
            let changed = self.recorder.borrow_mut().add_discarded(group.as_str(), node, discarded, wall);
            if let (Some(record), Some(store)) = (changed, self.store.get()) {
                store.save(record);
            }
        }
    }
}

impl Driver {
    /// The state that the admin port shows.
    #[must_use]
    pub fn snapshot(&self) -> Snapshot {
        if let Some(api) = self.api.get() {
            api.scraped();
        }
        let machine = self.machine.borrow();
        Snapshot {
            view: machine.view(self.clock.now()),
            simulate_failure_flags: machine.simulate_failure_flags().into(),
            clients: self.server.get().map_or_else(ClientStats::default, |server| server.client_stats()),
            ready: self.ready(),
            history_waiting: self.unsaved_failovers(),
        }
    }

    /// The number of failovers that wait for the history's database.
    #[must_use]
    pub fn unsaved_failovers(&self) -> usize {
        self.admin.store.get().map_or(0, History::waiting)
    }

    /// The names of all groups.
    #[must_use]
    pub fn group_names(&self) -> Vec<String> {
        self.machine.borrow().group_names()
    }

    /// Explains groups, and skips unknown names.
    #[must_use]
    pub fn explain(&self, groups: &[String]) -> Vec<Explanation> {
        let mut explanations = self.machine.borrow_mut().explain(groups, self.clock.now());
        for one in &mut explanations {
            if let Some(backups) = self.backup_status(&one.facts) {
                one.check_backups(&backups);
            }
        }
        if let Some(notifier) = self.admin.notifier.get() {
            explanations.iter_mut().for_each(|one| notifier.check(&one.facts.group, &mut one.checkup));
        }
        for one in &mut explanations {
            let problem = self.history_problem(Some(&one.facts.group));
            one.checkup.findings.extend(problem.map(|problem| history::finding(&one.facts.group, &problem)));
        }
        explanations
    }

    /// Why the history of one group, or of any group, may lack failovers.
    pub(crate) fn history_problem(&self, group: Option<&str>) -> Option<String> {
        let machine = self.machine.borrow();
        self.admin.store.get().and_then(History::problem).or_else(|| match group {
            Some(group) => machine.history_problem(group),
            None => machine.group_names().iter().find_map(|name| {
                machine.history_problem(name).map(|problem| format!("{problem} (group '{name}')"))
            }),
        })
    }

    /// Converts the explanation of each group.
    async fn explain_each<T>(&self, convert: impl Fn(Explanation) -> T) -> Vec<T> {
        let mut all = Vec::new();
        in_turns(self.group_names(), |some| all.extend(self.explain(&some).into_iter().map(&convert))).await;
        all
    }

    /// Up to 1,000 failovers of one group or of all, the latest first. Running failovers precede finished ones.
    pub async fn history(&self, group: Option<String>) -> Vec<Arc<FailoverRecord>> {
        let groups: BTreeSet<String> = match group {
            Some(group) => [group].into(),
            None => self.admin.recorder.borrow().groups().cloned().chain(self.group_names()).collect(),
        };
        let mut latest = Vec::new();
        in_turns(groups, |some| {
            latest.extend(some.iter().flat_map(|group| self.failovers_of(group)));
            latest.sort_by_key(|record| (record.result.is_some(), Reverse(record.started_at)));
            latest.truncate(MOST_RECORDS);
        })
        .await;
        latest
    }

    /// The failovers of a group that this daemon has led to a new primary.
    pub(crate) fn led_failovers(&self, group: &str) -> Vec<Arc<FailoverRecord>> {
        let mut records = self.admin.recorder.borrow().records(group);
        records.retain(|record| record.is_switched() && !record.is_led_by_another());
        records
    }

    /// The failovers that this process has seen, and on Kubernetes earlier ones from the group's Lease.
    fn failovers_of(&self, group: &str) -> Vec<Arc<FailoverRecord>> {
        let recorder = self.admin.recorder.borrow();
        let mut leased = self.machine.borrow().history(group);
        // A failed attempt has no epoch of its own, so it can't be matched with this process's record of it.
        leased.retain(|record| record.is_switched() || record.started_at < self.admin.began_at);
        let mut records = recorder.records(group);
        for record in records.iter_mut().filter(|record| record.is_led_by_another()) {
            if let Some(same) = leased.iter().find(|other| other.is_switched() && other.is_same(record)) {
                *record = Arc::new(record.completed_by(same));
            }
        }
        records.extend(leased.into_iter().filter(|record| !recorder.knows(record)).map(Arc::new));
        self.name_leaders(group, &mut records);
        records
    }

    /// Leases and databases name the leader by its id. People need its address.
    fn name_leaders(&self, group: &str, records: &mut [Arc<FailoverRecord>]) {
        let is_id = |leader: &str| !["", FailoverRecord::OWN].contains(&leader) && !leader.contains(':');
        if !records.iter().any(|record| is_id(&record.leader)) {
            return;
        }
        let Some(explanation) = self.explain(&[group.to_owned()]).pop() else { return };
        for record in records {
            let mut daemons = explanation.facts.daemons.iter().enumerate();
            if let Some((index, daemon)) = daemons.find(|(_, daemon)| daemon.id == record.leader) {
                let name = if index == 0 { FailoverRecord::OWN } else { &daemon.address };
                name.clone_into(&mut Arc::make_mut(record).leader);
            }
        }
    }

    /// Keeps the failovers in a database from now on. Must be called at most once, on a
    /// [`tokio::task::LocalSet`].
    pub fn keep_history(&self, store: History, mut news: mpsc::Receiver<News>) {
        // A second call has no effect.
        let _ = self.admin.store.set(store);
        let me = self.me.clone();
        tokio::task::spawn_local(async move {
            while let Some(news) = news.recv().await {
                let Some(driver) = me.upgrade() else { return };
                match news {
                    News::Loaded(records) => {
                        let add = |record| driver.admin.recorder.borrow_mut().add_earlier(record);
                        in_turns(records, |some| some.into_iter().for_each(add)).await;
                    }
                    News::Problem(text) => driver.line(Level::Warning, None, &text),
                }
            }
        });
    }

    /// Announces failovers and failed checks from now on. Must be called at most once, on a
    /// [`tokio::task::LocalSet`].
    pub fn notify(&self, notifier: Notifier) {
        let _ = self.admin.notifier.set(notifier.clone());
        let me = self.me.clone();
        tokio::task::spawn_local(async move {
            let mut failed = FailedChecks::default();
            while let Some(driver) = me.upgrade() {
                let reports = driver.explain_each(|one| CheckReport::all(&one)).await;
                drop(driver);
                let checks = failed.update(reports.into_iter().flatten().collect());
                notifier.send(&Notice { checks, ..Notice::default() });
                tokio::time::sleep(FailedChecks::PERIOD).await;
            }
        });
    }

    /// A number that rises with each event of a group.
    #[must_use]
    pub fn events(&self) -> watch::Receiver<u64> {
        self.admin.events.subscribe()
    }

    /// The groups with an event since the last call.
    #[must_use]
    pub fn take_changed(&self) -> Vec<String> {
        self.admin.changed.take().into_iter().collect()
    }

    /// Executes a command as if a client had sent it. The reply may take as long as a write of the file.
    #[must_use]
    pub fn ask(&self, args: Vec<Bytes>) -> oneshot::Receiver<Reply> {
        let (sender, receiver) = oneshot::channel();
        // The server counts upwards, so these ids are never those of its clients.
        self.admin.last.set(self.admin.last.get() + 1);
        let client = ClientId(u64::MAX - self.admin.last.get());
        self.admin.asked.borrow_mut().insert(client, sender);
        self.handle(Input::command(client, args));
        receiver
    }

    pub(super) fn reply(&self, client: ClientId, reply: Reply) {
        let asked = self.admin.asked.borrow_mut().remove(&client);
        if let Some(asked) = asked {
            // Sending fails if the request has timed out meanwhile.
            let _ = asked.send(reply);
        } else if let Some(server) = self.server.get() {
            server.reply(client, reply);
        }
    }

    /// Keeps an event of a group for the history and for the web page.
    pub(super) fn record(&self, event: &Event) {
        let Some(group) = &event.group else { return };
        let facts = || {
            let explained = self.explain(&[group.to_string()]).pop();
            explained.map(|explanation| explanation.facts)
        };
        let (now, wall) = (self.clock.now(), self.clock.since_1970());
        let mut recorder = self.admin.recorder.borrow_mut();
        recorder.record(event, &Circumstances { now, wall, facts: &facts });
        for ended in recorder.take_ended() {
            if let Some(notifier) = self.admin.notifier.get().filter(|_| ended.leader == FailoverRecord::OWN)
            {
                notifier.send(&Notice { failovers: vec![ended.clone()], ..Notice::default() });
            }
            if let Some(store) = self.admin.store.get() {
                store.save(ended);
            }
        }
        drop(recorder);
        if event.name == "-monitor" {
            self.forget_backups(group.as_str());
        }
        self.mark_changed(group.as_str());
    }

    /// Makes the web page show a group again.
    pub(super) fn mark_changed(&self, group: &str) {
        let mut changed = self.admin.changed.borrow_mut();
        if changed.len() < MOST_CHANGED {
            changed.insert(group.to_owned());
        }
        self.admin.events.send_modify(|count| *count += 1);
    }

    /// Answers SENTINEL EXPLAIN.
    fn send_explanation(&self, client: ClientId, group: Option<String>) {
        if let Some(name) = group {
            let found = self.explain(&[name]).pop();
            return self.reply(client, found.map_or(Reply::NO_SUCH_GROUP, |one| json(&self.details(one))));
        }
        let Some(driver) = self.me.upgrade() else { return };
        tokio::task::spawn_local(async move {
            driver.reply(client, Reply::Array(driver.explain_each(|one| json(&driver.details(one))).await));
        });
    }

    /// Answers SENTINEL HISTORY.
    fn send_history(&self, client: ClientId, group: Option<String>) {
        let Some(driver) = self.me.upgrade() else { return };
        tokio::task::spawn_local(async move {
            let mut replies = Vec::new();
            in_turns(driver.history(group).await, |some| replies.extend(some.iter().map(json))).await;
            driver.reply(client, Reply::Array(replies));
        });
    }
}

/// Processes [`PER_TURN`] items at a time. The event loop runs its other tasks in between.
async fn in_turns<T>(items: impl IntoIterator<Item = T>, mut process: impl FnMut(Vec<T>)) {
    let mut items = items.into_iter().peekable();
    while items.peek().is_some() {
        yield_now().await;
        process(items.by_ref().take(PER_TURN).collect());
    }
}

fn json(value: &impl serde::Serialize) -> Reply {
    serde_json::to_string(value).map_or(Reply::Nil, Reply::bulk)
}

impl Backend for Driver {
    fn command(&self, client: ClientId, name: &'static str, args: Vec<Bytes>) {
        let group = || args.get(2).map(|group| String::from_utf8_lossy(group).into_owned());
        match name {
            "sentinel|explain" => self.send_explanation(client, group()),
            "sentinel|backup-report" => self.reply(client, self.receive_backup_report(&args)),
            "sentinel|history" => self.send_history(client, group()),
            _ => self.handle(Input::Command { client, name, args }),
        }
    }

    fn info_sentinel(&self) -> String {
        self.machine.borrow().info_section(self.clock.now())
    }

    fn outside(&self) -> OutsideAddresses {
        self.machine.borrow().outside()
    }

    fn shutdown(&self) {
        self.stop();
    }

    fn log(&self, level: Level, text: &str) {
        self.line(level, None, text);
    }

    fn warn_once(&self, text: &str) {
        if self.warning_history.borrow_mut().should_log(text, self.clock.now()) {
            self.journal.line(Level::Warning, None, text);
        }
    }
}
