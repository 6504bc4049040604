//! The engine: takes inputs, applies the rules of the groups, and returns actions and the next deadline.

mod commands;
mod connections;
mod coordination;
mod explain;
pub(crate) mod fence;
#[cfg(feature = "fuzz")]
#[doc(hidden)]
pub mod fuzz;
mod holds;
pub mod leases;
mod manual;
mod monitor;
pub(crate) mod policy;
mod scripts;
pub(crate) mod snapshot;
pub mod state;
pub(crate) mod strict;
pub(crate) mod switchover;
#[cfg(test)]
mod tests;
mod votes;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use self::coordination::Coordination;
use self::leases::state::Leases;
use self::monitor::access;
use self::state::context::{Deferred, Saved};
use self::state::resolved::take_address;
use self::state::tilt::BEAT;
use self::state::timers::Key;
use self::state::{State, registry};
use self::votes::Votes;
use crate::types::action::{Action, Actions, Level, Observation};
use crate::types::explanation::Explanation;
use crate::types::history::FailoverRecord;
use crate::types::ids::{GroupId, GroupName, ResolveId, RunId, SaveNo};
use crate::types::input::Input;
use crate::types::machine::Machine;
use crate::types::outside::OutsideAddresses;
use crate::types::settings::{Durability, Node, Settings};
use crate::types::time::Time;
use crate::types::view::View;

#[cfg(feature = "sim")]
use self::state::faults::Faults;

/// A shorter delay of the loop is ignored.
const LATE: Duration = Duration::from_millis(50);
/// After a delay no instance is marked as down for this time, because replies may still wait in the sockets.
const GRACE: Duration = Duration::from_millis(100);
/// If the file can't be written at the start, no vote is given for this time: the previous process may have
/// given votes that it could not save. After this time the elections of these votes have ended.
const VOTE_PAUSE: Duration = Duration::from_secs(10);
/// A failed save is retried after this time.
const SAVE_RETRY: Duration = Duration::from_secs(10);
/// Most evaluations of groups for one input. Each evaluation has a cause, so the limit is only reached
/// because of a bug.
const MAX_ROUNDS: usize = 10_000;

/// The state machine that makes all decisions of the daemon. The same inputs always give the same actions.
#[derive(Debug)]
pub struct Engine {
    pub(crate) state: State,
    coordination: Box<dyn Coordination>,
}

impl Engine {
    /// An engine for the configured groups. `seed` is the source of its id, if it has none, and of small
    /// random delays.
    #[must_use]
    pub fn new(settings: Settings, node: Node, seed: u64, log_level: Level, now: Time) -> Self {
        let mut state = State::new(&settings, node, seed, log_level);
        let coordination: Box<dyn Coordination> = match state.shared.node.fleet.clone() {
            Some(fleet) => Box::new(Leases::new(fleet, &mut state.shared)),
            None => Box::new(Votes::default()),
        };
        for group in settings.groups {
            registry::add_group(&mut state, group, now);
        }
        Self { state, coordination }
    }

    /// The same engine, with these settings by group.
    #[must_use]
    #[doc(hidden)]
    pub fn with_durability(mut self, all: BTreeMap<GroupName, Durability>) -> Self {
        for group in self.state.groups.values_mut() {
            group.options.durability = all.get(&group.name).copied().unwrap_or_default();
        }
        self.state.shared.durability = all;
        self
    }

    /// The same engine, with faults for the simulation.
    #[cfg(feature = "sim")]
    #[must_use]
    pub fn with_faults(mut self, faults: Faults) -> Self {
        self.state.shared.faults = faults;
        self
    }

    /// This daemon's id.
    #[must_use]
    pub fn my_id(&self) -> RunId {
        RunId::from(self.state.shared.my_id.as_str())
    }

    /// Records an input, and marks the groups that it concerns.
    fn take(&mut self, input: Input, now: Time, out: &mut Actions) {
        let (state, coordination) = (&mut self.state, &mut *self.coordination);
        match input {
            Input::Timer { complete_until } => {
                state.shared.input_complete_until = complete_until;
                state.shared.marked.append(&mut state.shared.sdown_awaits_input);
            }
            Input::Waiting { conn } => state.shared.links.enqueue(conn),
            Input::Begun { conn } => connections::begun(state, conn, now),
            Input::Connected { conn, local } => connections::connected(state, conn, local),
            Input::Disconnected { conn, error, refused } => match state.shared.links.ended(conn, now) {
                Some(link) => connections::disconnected(state, link, &error, refused, now, out),
                None => coordination.on_own_disconnect(state, conn, now, out),
            },
            Input::TlsFailed { conn, cause, alive } => {
                access::tls_failed(state, conn, &cause, alive, now, out);
            }
            Input::Frame { conn, reply } => match state.shared.links.find(conn) {
                Some(link) => connections::replied(state, coordination, link, conn, &reply, now, out),
                None => coordination.on_own_reply(state, conn, &reply, now, out),
            },
            Input::Command { client, name, args } => {
                commands::command(state, coordination, client, name, args, now, out);
            }
            Input::Persisted { upto, ok } => self.saved(upto, ok, now, out),
            Input::Resolved { id, ip } => self.resolved(id, ip, now, out),
            Input::Secret { secret, value, former } => {
                access::take_secret(state, secret, value, former, now, out);
            }
            Input::Executable { id, ok } => commands::set::checked(state, coordination, id, &ok, now, out),
            Input::ScriptStarted { job, pid } => scripts::started(job, pid, &mut state.split(now, out).0),
            Input::ScriptEnded { job, exit } => scripts::ended(job, exit, &mut state.split(now, out).0),
            Input::Rescued(outcome) => {
                let id = state.find(outcome.group.as_str());
                let (mut cx, groups) = state.split(now, out);
                if let Some(group) = id.and_then(|id| groups.get_mut(&id)) {
                    monitor::rescue::on_outcome(group, *outcome, &mut cx);
                }
            }
            Input::Seen(seen) => coordination.on_seen(state, seen, now, out),
            Input::Answered(answered) => coordination.on_answer(state, answered, now, out),
            Input::Terminate => coordination.terminate(state, now, out),
        }
    }

    /// The state is in the configuration file, or could not be written. Continues with what waited for this.
    fn saved(&mut self, upto: SaveNo, ok: bool, now: Time, out: &mut Actions) {
        let (mut cx, groups) = self.state.split(now, out);
        cx.shared.last_save_failed = !ok;
        cx.shared.disk.answered(upto, now);
        let (done, epoch) = cx.shared.saves.answered(upto);
        if let Some(epoch) = epoch {
            cx.shared.durable_epoch = cx.shared.durable_epoch.max(epoch);
        }
        cx.shared.timers.set(Key::Save, (!ok).then_some((now + SAVE_RETRY, "save again")));
        for what in done {
            match what {
                Deferred::Answer { client, saved, failed } => {
                    cx.reply(client, if ok { saved } else { failed });
                }
                Deferred::Continue(_, Saved::Share(..)) if !ok => {}
                Deferred::Continue(group, what) => {
                    if let Some(group) = groups.get_mut(&group) {
                        self.coordination.on_saved(group, what, &mut cx);
                    }
                }
            }
        }
    }

    /// The resolver has looked up a host name. Continues with what waited for its address.
    fn resolved(&mut self, id: ResolveId, ip: Option<IpAddr>, now: Time, out: &mut Actions) {
        let (state, coordination) = (&mut self.state, &mut *self.coordination);
        let Some((host, line)) = state.shared.names.answered(id, ip, now) else { return };
        let (mut cx, groups) = state.split(now, out);
        if let Some((level, text)) = line {
            cx.log(level, None, text);
        }
        if let Some(ip) = ip {
            for group in groups.values_mut() {
                if take_address(group, &host, ip, &mut cx) {
                    cx.shared.marked.insert(group.id);
                }
            }
            for text in state.shared.introductions.resolved(&host) {
                coordination.on_hello(state, None, &text, now, out);
            }
        }
        let waiting = std::mem::take(&mut state.waiting).into_iter();
        let (ready, rest): (Vec<_>, Vec<_>) = waiting.partition(|waiting| waiting.host == host);
        state.waiting = rest;
        for waiting in ready {
            commands::command(
                state,
                coordination,
                waiting.client,
                "sentinel|monitor",
                waiting.args,
                now,
                out,
            );
        }
    }

    /// Reacts to a delay of the loop: after a long one TILT begins, as in Sentinel. After a short one
    /// instances are only marked as down a little later.
    fn notice_delay(&mut self, now: Time, out: &mut Actions) {
        let Some((due, _)) = self.next_deadline() else { return };
        let late = now.since(due);
        if late < LATE {
            return;
        }
        out.push(Action::Observe(Observation::Late(late)));
        self.state.shared.no_sdown_before = now + GRACE;
        if late > self.state.shared.periods.tilt_trigger() {
            self.state.shared.tilt.enter(now);
            let (mut cx, _) = self.state.split(now, out);
            cx.own_event(Level::Warning, "+tilt", "#tilt mode entered".to_owned());
        }
    }

    /// Handles all deadlines that have passed, and evaluates all marked groups, until nothing is left to do
    /// at `now`.
    pub(crate) fn run_due(&mut self, now: Time, out: &mut Actions) {
        if self.is_idle(now) {
            return;
        }
        while let Some(key) = self.state.shared.timers.pop_due(now) {
            match key {
                Key::Group(id) | Key::Coordination(Some(id)) => {
                    self.state.shared.marked.insert(id);
                }
                Key::Tilt | Key::Scripts | Key::InputComplete | Key::Coordination(None) => {}
                Key::Save => {
                    let (mut cx, _) = self.state.split(now, out);
                    cx.save();
                }
            }
        }
        self.beat(now, out);
        self.coordination.prepare(&mut self.state, now, out);
        for _ in 0..MAX_ROUNDS {
            if self.state.shared.recent_epoch.record(self.state.shared.current_epoch, now) {
                let candidates = self.state.groups.values().filter(|group| group.failover.is_some());
                self.state.shared.marked.extend(candidates.map(|group| group.id));
            }
            let Some(id) = self.state.shared.marked.pop_first() else { break };
            self.evaluate(id, now, out);
        }
        debug_assert!(self.state.shared.marked.is_empty(), "groups mark each other without end");
        self.coordination.finish(&mut self.state, now, out);
        let (mut cx, _) = self.state.split(now, out);
        scripts::run(&mut cx);
        let wake = cx.wake;
        let timers = &mut self.state.shared.timers;
        timers.set(Key::Scripts, wake);
        let sdown_awaits_input = !self.state.shared.sdown_awaits_input.is_empty();
        timers.set(Key::InputComplete, sdown_awaits_input.then_some((now, "complete input")));
    }

    /// Checks all instances of a group, and lets the coordination do what follows.
    fn evaluate(&mut self, id: GroupId, now: Time, out: &mut Actions) {
        let (mut cx, groups) = self.state.split(now, out);
        let Some(group) = groups.get_mut(&id) else { return };
        let pause = if cx.shared.faults.slow() { group.next_tick() } else { group.pause_end() };
        if let Some(end) = pause.filter(|end| *end > now) {
            cx.shared.timers.set(Key::Group(id), Some((end, "large group")));
            return;
        }
        group.stepped_at = Some(now);
        monitor::former::search(group, &mut cx);
        monitor::by_hand::update(group, &mut cx);
        monitor::starved::update(group, &cx);
        monitor::promotions::update(group, &mut cx);
        for which in group.instance_refs() {
            monitor::poll(group, &which, &mut cx);
        }
        monitor::marks::poll(group, &mut cx);
        monitor::readable::update(group, &mut cx);
        monitor::pause::expire(group, &mut cx);
        monitor::wishes::ask_peers(group, &mut cx);
        commands::maintenance::advance(group, &mut *self.coordination, &mut cx);
        self.coordination.evaluate(group, &mut cx);
        manual::force_if_unanswered(group, &mut *self.coordination, &mut cx);
        holds::advance(group, &mut *self.coordination, &mut cx);
        monitor::rescue::report(group, &mut cx);
        monitor::losses::settle(group, &mut cx);
        monitor::reports::share(group, &mut cx);
        group.check_invariants();
        cx.shared.timers.set(Key::Group(id), cx.wake);
    }

    /// Nothing is due and no group is marked, as after most queries.
    fn is_idle(&self, now: Time) -> bool {
        self.state.shared.marked.is_empty()
            && self.state.shared.recent_epoch.is_recorded(self.state.shared.current_epoch)
            && self.state.shared.timers.first().is_some_and(|(at, ..)| at > now)
            && self.state.shared.scripts.len() == 0
            && self.state.shared.timers.at(Key::Scripts).is_none()
            && self.coordination.is_idle(&self.state)
    }

    /// Ends TILT when its time is over, and sets the next regular wake-up.
    fn beat(&mut self, now: Time, out: &mut Actions) {
        let period = self.state.shared.periods.tilt_period();
        if self.state.shared.tilt.leave_if_over(period, now) {
            let (mut cx, _) = self.state.split(now, out);
            cx.own_event(Level::Warning, "-tilt", "#tilt mode exited".to_owned());
            self.state.shared.marked.extend(self.state.groups.keys());
        }
        let end = self.state.shared.tilt.since().map(|since| since + period);
        let next = if self.state.groups.is_empty() {
            end
        } else {
            // Keep a wake-up that is early enough, so that the timer isn't reset on every input.
            let beat = self
                .state
                .shared
                .timers
                .at(Key::Tilt)
                .filter(|at| *at > now)
                .map_or(now + BEAT, |at| at.min(now + BEAT));
            Some(end.map_or(beat, |end| end.min(beat)))
        };
        self.state.shared.timers.set(Key::Tilt, next.map(|at| (at, "regular wake-up")));
    }
}

impl Machine for Engine {
    fn start(&mut self, now: Time, out: &mut Actions) {
        let id = self.state.shared.my_id.clone();
        // Creating many groups takes time, which must not count as silence.
        self.state.shared.links.restart_clocks(now);
        let new_id = std::mem::take(&mut self.state.new_id);
        let (mut cx, groups) = self.state.split(now, out);
        if new_id {
            cx.save();
        }
        if cx.shared.node.file_refused {
            cx.shared.no_vote_until = Some(now + VOTE_PAUSE);
            let text = "The configuration file can't be written. This Sentinel gives no vote for 10 seconds, \
                        because it may have given one before it was restarted";
            cx.log(Level::Warning, None, text.to_owned());
        }
        cx.log(Level::Notice, None, format!("Sentinel ID is {id}"));
        for group in groups.values() {
            // A group without a known primary is announced later, when the coordination has found the
            // primary.
            if group.primary.address.is_known() {
                registry::announce_monitor(group, &mut cx);
            }
            monitor::pause::announce_restored(group, &mut cx);
            cx.shared.marked.insert(group.id);
        }
        self.run_due(now, out);
    }

    fn handle(&mut self, input: Input, now: Time, out: &mut Actions) {
        self.notice_delay(now, out);
        self.take(input, now, out);
        self.run_due(now, out);
    }

    fn next_deadline(&self) -> Option<(Time, &'static str)> {
        self.state.next_deadline()
    }

    fn snapshot(&self) -> Settings {
        registry::snapshot(&self.state)
    }

    fn info_section(&self, now: Time) -> String {
        snapshot::info_section(&self.state, now)
    }

    fn outside(&self) -> OutsideAddresses {
        self.coordination.outside()
    }

    fn simulate_failure_flags(&self) -> u8 {
        snapshot::simulate_failure_flags(&self.state)
    }

    fn view(&self, now: Time) -> View {
        snapshot::view(&self.state, now)
    }

    fn group_names(&self) -> Vec<String> {
        self.state.groups.values().map(|group| group.name.as_str().to_owned()).collect()
    }

    fn history(&self, group: &str) -> Vec<FailoverRecord> {
        self.state.find(group).map_or_else(Vec::new, |id| self.coordination.history(id))
    }

    fn history_problem(&self, group: &str) -> Option<String> {
        self.coordination.history_problem(self.state.find(group)?)
    }

    fn explain(&mut self, groups: &[String], now: Time) -> Vec<Explanation> {
        explain::explain(&mut self.state, &*self.coordination, groups, now)
    }
}
