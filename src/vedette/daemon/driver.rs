//! The event loop: passes inputs to the engine and carries out the resulting actions in order.

mod backup_reports;
pub(crate) mod handle;
mod rescues;

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::{Rc, Weak};
use std::time::Duration;

use tokio::sync::watch;

use self::handle::AdminState;
use super::backups::Backups;
use super::clock::Clock;
use super::ports::{Api, Journal, Saver};
use super::rate_limiter::{PERIOD, RateLimiter, Verdict};
use super::resolver::Resolver;
use super::store::Batch;
use super::timer::Timer;
use crate::link::{LinkConfig, Links};
use crate::metrics::Metrics;
use crate::process::scripts::{Scripts, executable};
use crate::process::{EXIT_INTERNAL_ERROR, EXIT_SIMULATED_CRASH};
use crate::server::ClientServer;
use crate::types::Machine;
use crate::types::action::{Action, Actions, Event, Level, Observation};
use crate::types::ids::{CallNo, GroupName, SaveNo};
use crate::types::input::Input;
use crate::types::objects::{Answer, Answered, Call};
use crate::types::warning_history::WarningHistory;

/// Pause after a timer input if the next deadline is already over, so that other tasks can run.
const OVERLOAD_PAUSE: Duration = Duration::from_millis(1);

/// Largest capacity of the list of actions that is kept for the next input.
const MAX_SPARE_ACTIONS: usize = 256;

/// Drives the engine. Everything runs on one thread, and [`Driver::handle`] never blocks.
pub struct Driver {
    machine: RefCell<Box<dyn Machine>>,
    clock: Clock,
    /// Inputs that arrived while another one was being handled.
    queue: RefCell<VecDeque<Input>>,
    handling: Cell<bool>,
    /// An empty list that is reused, to avoid allocations.
    spare: RefCell<Actions>,
    timer: Timer,
    server: OnceCell<Rc<dyn ClientServer>>,
    api: OnceCell<Rc<dyn Api>>,
    rescuer: OnceCell<rescues::Rescuer>,
    journal: Rc<dyn Journal>,
    /// Limits how often events and log lines of one kind are written.
    rate_limiter: RateLimiter,
    saver: Rc<dyn Saver>,
    links: Links,
    scripts: Scripts,
    resolver: Resolver,
    batch: Batch,
    metrics: Metrics,
    admin: AdminState,
    /// The groups that had a report about a backup.
    backups: RefCell<BTreeMap<String, Backups>>,
    /// The state at the start isn't saved yet.
    unsaved_start: Cell<bool>,
    started: Cell<bool>,
    /// The last logged error of writing the configuration file. None after a successful write.
    write_error: RefCell<Option<String>>,
    /// Warnings about clients that aren't repeated.
    warning_history: RefCell<WarningHistory>,
    stop: watch::Sender<bool>,
    /// The engine has released its Leases.
    ended: watch::Sender<bool>,
    me: Weak<Self>,
}

/// What a [`Driver`] is made of.
pub struct Parts {
    /// The engine.
    pub machine: Box<dyn Machine>,
    /// The log.
    pub journal: Rc<dyn Journal>,
    /// Saves the state.
    pub saver: Rc<dyn Saver>,
    /// Settings for connections to data nodes and daemons.
    pub links: LinkConfig,
    /// The metrics.
    pub metrics: Metrics,
}

impl Driver {
    /// A driver that doesn't run yet. Call [`Driver::set_server`] and then [`Driver::start`].
    #[must_use]
    pub fn new(parts: Parts) -> Rc<Self> {
        Rc::new_cyclic(|me: &Weak<Self>| {
            let deliver: Rc<dyn Fn(Input)> = {
                let me = me.clone();
                Rc::new(move |input| {
                    if let Some(driver) = me.upgrade() {
                        driver.handle(input);
                    }
                })
            };
            Self {
                machine: RefCell::new(parts.machine),
                clock: Clock,
                queue: RefCell::default(),
                handling: Cell::new(false),
                spare: RefCell::default(),
                timer: Timer::default(),
                server: OnceCell::new(),
                api: OnceCell::new(),
                rescuer: OnceCell::new(),
                journal: parts.journal,
                rate_limiter: RateLimiter::default(),
                saver: parts.saver,
                links: Links::new(parts.links, parts.metrics.links.clone(), deliver.clone()),
                scripts: Scripts::new(deliver),
                resolver: Resolver::new(),
                batch: Batch::default(),
                metrics: parts.metrics,
                admin: AdminState::new(Clock.since_1970()),
                backups: RefCell::default(),
                unsaved_start: Cell::new(false),
                started: Cell::new(false),
                write_error: RefCell::default(),
                warning_history: RefCell::default(),
                stop: watch::Sender::new(false),
                ended: watch::Sender::new(false),
                me: me.clone(),
            }
        })
    }

    /// Sets the server that clients connect to. Must be called once.
    pub fn set_server(&self, server: Rc<dyn ClientServer>) {
        // A second call has no effect.
        let _ = self.server.set(server);
    }

    /// Makes this daemon a member of a fleet on Kubernetes. Must be called at most once, before
    /// [`Driver::start`].
    pub fn set_api(&self, api: Rc<dyn Api>) {
        // A second call has no effect.
        let _ = self.api.set(api);
    }

    /// Starts the engine and its timer. Must be called on a [`tokio::task::LocalSet`].
    pub fn start(&self) {
        let mut actions = Actions::new();
        self.machine.borrow_mut().start(self.clock.now(), &mut actions);
        // A fleet keeps its state in Leases, and its file may be read-only.
        let file_matters = !self.in_fleet();
        self.unsaved_start
            .set(file_matters && actions.iter().any(|action| matches!(action, Action::Persist { .. })));
        self.started.set(true);
        // Inputs that result from these actions are queued until all actions are carried out.
        self.handling.set(true);
        actions.drain(..).for_each(|action| self.carry_out(action));
        self.handle_queued(None);
        let me = self.me.clone();
        tokio::task::spawn_local(async move {
            while let Some(driver) = me.upgrade() {
                driver.timer.wait_for_deadline(driver.clock, || driver.deadline()).await;
                // Read the sockets first: a reply that has already arrived was sent before the deadline.
                let complete_until = driver.clock.now();
                tokio::task::yield_now().await;
                driver.handle(Input::Timer { complete_until });
                if driver.deadline().is_some_and(|next| next <= driver.clock.now()) {
                    // The engine can't keep up with its deadlines: let the other tasks run.
                    tokio::time::sleep(OVERLOAD_PAUSE).await;
                }
            }
        });
    }

    /// Handles an input. During another call of this function the input is queued.
    pub fn handle(&self, input: Input) {
        if self.handling.replace(true) {
            self.queue.borrow_mut().push_back(input);
            return;
        }
        self.handle_queued(Some(input));
    }

    /// Waits until [`Driver::stop`] is called.
    pub async fn stopped(&self) {
        let mut stop = self.stop.subscribe();
        // The sender lives as long as `self`.
        let _ = stop.wait_for(|&stop| stop).await;
    }

    /// Whether this daemon is a member of a fleet on Kubernetes.
    #[must_use]
    pub fn in_fleet(&self) -> bool {
        self.api.get().is_some()
    }

    /// Makes the engine release its Leases, so that other members can continue its failovers. Waits until
    /// that is done.
    pub async fn hand_over(&self) {
        let mut ended = self.ended.subscribe();
        self.handle(Input::Terminate);
        // The sender lives as long as `self`.
        let _ = ended.wait_for(|&ended| ended).await;
    }

    /// Whether a write of the state runs or waits.
    #[must_use]
    pub fn saving(&self) -> bool {
        self.batch.busy()
    }

    /// The connections to data nodes and daemons.
    #[must_use]
    pub fn links(&self) -> &Links {
        &self.links
    }

    /// The metrics.
    #[must_use]
    pub fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// The log.
    #[must_use]
    pub fn journal(&self) -> &dyn Journal {
        &*self.journal
    }

    /// Makes the server read its certificates and users again, and logs errors.
    pub fn reload(&self) {
        for problem in self.server.get().map(|server| server.reload()).unwrap_or_default() {
            self.journal.line(Level::Warning, None, &problem);
        }
    }

    /// Stops listening and closes all connections of clients.
    pub fn close_server(&self) {
        if let Some(server) = self.server.get() {
            server.close_all();
        }
    }

    /// Whether the daemon listens and has saved its state since the start.
    #[must_use]
    pub fn ready(&self) -> bool {
        self.started.get() && self.server.get().is_some() && !self.unsaved_start.get()
    }

    /// Requests a shutdown of the process.
    pub fn stop(&self) {
        self.stop.send_replace(true);
    }

    fn deadline(&self) -> Option<crate::types::time::Time> {
        self.machine.borrow().next_deadline().map(|(at, _)| at)
    }

    /// Handles an input and all queued ones. Must not be called recursively.
    fn handle_queued(&self, first: Option<Input>) {
        let mut actions = self.spare.take();
        let mut next = first;
        loop {
            // Tokio would end only the task that panics. The daemon would still answer PING, but never
            // handle another input.
            if let Some(input) = next
                && catch_unwind(AssertUnwindSafe(|| self.handle_one(input, &mut actions))).is_err()
            {
                let text =
                    "Exiting after an internal error. Please report it with the text on standard error";
                self.journal.line(Level::Warning, None, text);
                self.crash(EXIT_INTERNAL_ERROR);
            }
            // The borrow must end before the input is handled.
            next = self.queue.borrow_mut().pop_front();
            if next.is_none() {
                break;
            }
        }
        if actions.capacity() <= MAX_SPARE_ACTIONS {
            self.spare.replace(actions);
        }
        self.handling.set(false);
        self.timer.arm(self.deadline());
    }

    fn handle_one(&self, input: Input, actions: &mut Actions) {
        let now = self.clock.now();
        // With every input the engine also handles deadlines that are over, so a flood of inputs can't delay
        // them.
        if let Some(deadline) = self.deadline().filter(|&deadline| deadline <= now) {
            self.metrics.turns.late(now.since(deadline));
        }
        if let Input::Persisted { ok: true, .. } = input {
            self.unsaved_start.set(false);
        }
        self.metrics.turns.input();
        self.machine.borrow_mut().handle(input, now, actions);
        actions.drain(..).for_each(|action| self.carry_out(action));
    }

    fn carry_out(&self, action: Action) {
        match action {
            Action::Connect { conn, ip, port, role, first } => {
                self.links.connect(conn, ip, port, role, first);
            }
            Action::Close { conn } => {
                self.links.close(conn);
            }
            Action::Send { conn, args } => self.links.send(conn, &args),
            Action::Reply { client, reply } => self.reply(client, reply),
            Action::Event(event) => self.announce(&event),
            Action::PublishOutside { channel, payload } => {
                if let Some(server) = self.server.get() {
                    server.publish_outside(channel, &payload);
                }
            }
            Action::Log { level, group, text } => self.line(level, group.as_ref(), &text),
            Action::Persist { save } => self.persist(save),
            Action::Resolve { id, host } => {
                let me = self.me.clone();
                self.resolver.resolve(id, host, move |answer| {
                    if let Some(driver) = me.upgrade() {
                        driver.handle(answer);
                    }
                });
            }
            Action::CheckExecutable { id, paths } => {
                let ok = paths.iter().map(|path| executable(path)).collect();
                self.handle(Input::Executable { id, ok });
            }
            Action::RunScript { job, argv } => self.scripts.run(job, argv),
            Action::KillScript { job } => self.scripts.kill(job),
            Action::Rescue(request) => self.rescue(*request),
            Action::SetLogLevel(level) => self.journal.set_level(level),
            Action::Observe(observation) => self.observe(&observation),
            Action::Api { call, request, limit } => self.call(call, request, limit),
            Action::Ended => drop(self.ended.send_replace(true)),
            Action::Crash => self.crash(EXIT_SIMULATED_CRASH),
        }
    }

    fn call(&self, call: CallNo, request: Call, limit: Duration) {
        if let Some(api) = self.api.get() {
            api.call(call, request, limit);
        } else {
            let reason = "Kubernetes isn't configured".to_owned();
            let answer = Answer::Refused { reason, after: None };
            self.handle(Input::Answered(Answered { call, answer }));
        }
    }

    fn announce(&self, event: &Event) {
        self.metrics.core.event(event.name);
        self.record(event);
        if !self.may_write(self.rate_limiter.event(event, self.clock.now())) {
            return;
        }
        self.journal.event(event);
        if event.level != Level::Debug
            && let Some(server) = self.server.get()
        {
            server.publish(event.name, &event.payload);
        }
    }

    /// Logs a line. The rate is limited, because clients and data nodes can cause lines at any rate.
    fn line(&self, level: Level, group: Option<&GroupName>, text: &str) {
        if self.may_write(self.rate_limiter.line(level, group, text, self.clock.now())) {
            self.journal.line(level, group, text);
        }
    }

    /// Whether an event or line is logged. If not, the log gets a summary later.
    fn may_write(&self, verdict: Verdict) -> bool {
        if verdict == Verdict::SkipAndSummarize {
            let me = self.me.clone();
            tokio::task::spawn_local(async move {
                tokio::time::sleep(PERIOD).await;
                if let Some(driver) = me.upgrade() {
                    for text in driver.rate_limiter.summary(driver.clock.now()) {
                        driver.journal.line(Level::Warning, None, &text);
                    }
                }
            });
        }
        verdict == Verdict::Write
    }

    fn observe(&self, observation: &Observation) {
        self.metrics.core.observe(observation);
        self.admin.observe(observation, self.clock.since_1970());
        if let Observation::Discarded { group, .. } = observation {
            self.mark_changed(group.as_str());
        }
    }

    fn persist(&self, save: SaveNo) {
        if self.batch.request(save)
            && let Some(driver) = self.me.upgrade()
        {
            tokio::task::spawn_local(async move { driver.write().await });
        }
    }

    /// Writes the state until no request waits. Each write covers all requests made before it began.
    async fn write(&self) {
        while let Some(upto) = self.batch.take() {
            let settings = self.machine.borrow().snapshot();
            let began = self.clock.now();
            let result = self.saver.save(settings).await;
            self.metrics.store.written(result.is_ok(), self.clock.now().since(began));
            self.report_write(result.as_ref().err());
            self.handle(Input::Persisted { upto, ok: result.is_ok() });
            // Writes that end at once must not block the loop.
            tokio::task::yield_now().await;
        }
    }

    /// Logs each successful write, and each new error once.
    fn report_write(&self, error: Option<&String>) {
        let previous = self.write_error.replace(error.cloned());
        match (error, previous) {
            (None, previous) => {
                if previous.is_some() {
                    self.journal.line(Level::Warning, None, "The configuration file can be written again");
                }
                self.journal.line(Level::Notice, None, "Sentinel new configuration saved on disk");
            }
            (Some(error), previous) if previous.as_ref() != Some(error) => {
                let text = format!(
                    "WARNING: Sentinel was not able to save the new configuration on disk!!!: {error}"
                );
                self.journal.line(Level::Warning, None, &text);
            }
            (Some(_), _) => {}
        }
    }

    /// Ends the process at once, as a crash would. The ports are closed first.
    fn crash(&self, status: u8) {
        self.close_server();
        self.journal.flush();
        std::process::exit(i32::from(status));
    }
}

#[cfg(test)]
mod tests;
