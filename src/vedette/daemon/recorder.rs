//! Records failovers from the events of the engine. The engine doesn't depend on the recorder.
//!
//! A daemon that leads sees every phase. The others see that the primary is down, for which daemon they voted,
//! and the new primary.

mod refusals;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crate::types::Time;
use crate::types::action::Event;
use crate::types::explanation::{Daemon, Facts, Node};
use crate::types::history::{
    DaemonReport, FailoverRecord, FailoverStep, NodeReport, Reason, StepName, WRITES_DISCARDED, agreement,
};
use crate::types::rescue::Discarded;
use crate::types::text::with_port;

/// Finished failovers that are kept for each group.
const MOST_PER_GROUP: usize = 100;
/// Finished failovers that are kept for all groups together. The oldest is removed first.
const MOST: usize = 10_000;

/// A failover that runs.
#[derive(Debug)]
struct Running {
    record: FailoverRecord,
    began_at: Time,
    /// The primary is down, and no attempt has begun since.
    awaits_attempt: bool,
    /// The primary is subjectively down.
    is_down: bool,
    /// The outage began at an unknown time before `began_at`.
    is_late: bool,
    /// Ids and addresses of the daemons.
    daemons: Vec<(String, String)>,
    refusals: BTreeMap<String, String>,
}

/// The failovers that this process has seen.
#[derive(Debug, Default)]
pub(crate) struct Recorder {
    running: BTreeMap<String, Running>,
    finished: BTreeMap<String, VecDeque<Arc<FailoverRecord>>>,
    /// The groups of the finished failovers, in the order in which they ended.
    order: VecDeque<String>,
    /// The group whose replica was promoted last.
    promoted: String,
    /// Failovers that ended since they were last taken.
    ended: Vec<FailoverRecord>,
}

/// What the recorder needs to know besides an event.
pub(crate) struct Circumstances<'a> {
    pub(crate) now: Time,
    /// Milliseconds since 1970, UTC.
    pub(crate) wall: u64,
    /// The group's state. It is only asked for at the start of a failover and when a replica is chosen.
    pub(crate) facts: &'a dyn Fn() -> Option<Facts>,
}

impl Recorder {
    /// Takes an event. Events that are no part of a failover change nothing.
    pub(crate) fn record(&mut self, event: &Event, circumstances: &Circumstances<'_>) {
        let Some(group) = &event.group else { return };
        let (name, now) = (group.as_str(), circumstances.now);
        let words: Vec<&str> = event.payload.split(' ').collect();
        let about_primary = words.first() == Some(&"master");
        match event.name {
            "+sdown" if about_primary => self.primary_down(name, &words, circumstances),
            "-sdown" if about_primary => self.primary_up(name),
            "-monitor" | "+reset-master" => drop(self.running.remove(name)),
            "+config-update-from" => self.follow(name, &words, circumstances),
            "+odown" => {
                self.close(name, now, agreement(&event.payload).unwrap_or_default());
            }
            "+try-failover" => {
                if !self.running.contains_key(name) {
                    self.begin_without_down(name, address(&words), circumstances);
                }
                if let Some(running) = self.running.get_mut(name) {
                    running.record.requested = (circumstances.facts)().and_then(|facts| facts.requested);
                    running.awaits_attempt = false;
                    running.record.epoch = event.epoch;
                    running.record.leader.clear();
                    running.enter(StepName::Elect, now);
                }
            }
            "+vote-for-leader" => {
                if let (Some(running), [leader, epoch]) = (self.running.get_mut(name), &words[..])
                    && running.awaits_attempt
                {
                    running.record.epoch = epoch.parse().unwrap_or(event.epoch);
                    let address = running.daemons.iter().find(|(id, _)| id == leader);
                    let leader = address.map_or(*leader, |(_, address)| address.as_str());
                    leader.clone_into(&mut running.record.leader);
                }
            }
            "+elected-leader" => {
                self.close(name, now, "elected".to_owned());
                self.enter(name, StepName::Select, now);
                if let Some(running) = self.running.get_mut(name) {
                    FailoverRecord::OWN.clone_into(&mut running.record.leader);
                }
            }
            "+failover-rule" => {
                let rules = event.payload.rsplit_once(" #").map_or("", |(_, rules)| rules);
                self.close(name, now, format!("{}, by rule {rules}", address(&words)));
            }
            "+selected-slave" => {
                let chosen = address(&words);
                self.close(name, now, chosen.clone());
                self.enter(name, StepName::Promote, now);
                if let Some(running) = self.running.get_mut(name) {
                    if let Some(facts) = (circumstances.facts)() {
                        running.add_reports(&facts, &chosen);
                    }
                    running.record.to = Some(chosen);
                }
            }
            "+promoted-slave" => {
                self.close(name, now, address(&words));
                self.enter(name, StepName::Reconfigure, now);
                self.writable(name, now);
                name.clone_into(&mut self.promoted);
            }
            "+switch-master" => {
                if let [_, old_host, old_port, host, port] = words[..] {
                    self.follow_record(name, with_port(old_host, old_port), circumstances);
                    self.writable(name, now);
                    if let Some(running) = self.running.get_mut(name) {
                        running.record.to = Some(with_port(host, port));
                        // On Kubernetes the epoch is only known now.
                        if let Some(facts) = (circumstances.facts)() {
                            running.record.epoch = facts.epoch;
                        } else if running.record.epoch == 0 {
                            running.record.epoch = event.epoch;
                        }
                    }
                    self.end(name, "switched", now);
                }
            }
            "+failover-end" if self.is_promoted_again(name) => self.end(name, "switched", now),
            "-failover-abort-not-elected" => self.end(name, "not_elected", now),
            "-failover-abort-no-good-slave" => self.end(name, "no_good_replica", now),
            "-failover-abort-slave-timeout" => self.end(name, "replica_timeout", now),
            "-failover-abort-master-timeout" => self.end(name, "primary_timeout", now),
            "-failover-abort-master-refused" => self.end(name, "primary_refused", now),
            "+strict-void" => {
                if let Some(running) = self.running.get_mut(name) {
                    running.record.promises_void = true;
                }
            }
            "-failover-abort-paused" => self.end(name, "paused", now),
            _ => {}
        }
    }

    /// Records how long the latest planned switchover paused writes. Only this pause counts as time without a
    /// primary.
    pub(crate) fn writes_were_held(&mut self, held: std::time::Duration) {
        if let Some(running) = self.running.get_mut(&self.promoted) {
            running.record.without_primary_us = Some(micros(held));
        }
    }

    /// Adds what a node has discarded to the failover that replaced it, or else to a record of its own. Returns the
    /// record if it has ended, and so must be saved. `wall` is the time in milliseconds since 1970.
    pub(crate) fn add_discarded(
        &mut self,
        group: &str,
        node: &str,
        discarded: &Discarded,
        wall: u64,
    ) -> Option<FailoverRecord> {
        let running = self.running.get_mut(group).map(|running| &mut running.record);
        if let Some(record) = running.filter(|record| record.from == node && record.to.is_some()) {
            record.discarded = Some(discarded.clone());
            return None;
        }
        let mut finished = self.finished.get_mut(group).into_iter().flatten().rev();
        let last =
            finished.find(|it| it.is_switched() && (it.from == node || it.to.as_deref() == Some(node)));
        // A second amount is about a later promotion that no failover made.
        let is_open =
            |record: &FailoverRecord| record.discarded.as_ref().is_none_or(|known| known.bytes.is_none());
        if let Some(record) = last.filter(|it| it.from == node && is_open(it)).map(Arc::make_mut) {
            record.discarded = record
                .discarded
                .take()
                .into_iter()
                .chain([discarded.clone()])
                .reduce(Discarded::completed_by);
            return Some(record.clone());
        }
        let record = FailoverRecord {
            result: Some(WRITES_DISCARDED.to_owned()),
            discarded: Some(discarded.clone()),
            ..new_record(group, node.to_owned(), Reason::Unknown, wall)
        };
        self.add(record.clone());
        Some(record)
    }

    /// The groups that have finished failovers. This includes groups that were removed since.
    pub(crate) fn groups(&self) -> impl Iterator<Item = &String> {
        self.finished.keys()
    }

    /// The failovers of a group: the running one, then the finished ones, the last added first.
    pub(crate) fn records(&self, group: &str) -> Vec<Arc<FailoverRecord>> {
        let running = self.running.get(group).map(|running| Arc::new(running.record.clone()));
        running.into_iter().chain(self.finished.get(group).into_iter().flatten().rev().cloned()).collect()
    }

    fn primary_down(&mut self, name: &str, words: &[&str], circumstances: &Circumstances<'_>) {
        if let Some(running) = self.running.get_mut(name) {
            running.is_down = true;
            return;
        }
        let now = circumstances.now;
        let facts = (circumstances.facts)();
        let last_reply = facts.as_ref().and_then(|facts| facts.primary.last_reply).map(Time::from_millis);
        let silent = last_reply.map_or(0, |at| micros(now.since(at)));
        let began_at = last_reply.unwrap_or(now);
        let wall = circumstances.wall.saturating_sub(silent / 1000);
        self.begin(name, address(words), Reason::PrimaryDown, began_at, wall);
        if let Some(running) = self.running.get_mut(name) {
            (running.awaits_attempt, running.is_down) = (true, true);
            running.enter(StepName::Detect, began_at);
            if let Some(facts) = facts {
                running.close(now, format!("down-after-milliseconds is {}", facts.down_after_ms));
                running.refusals = refusals::of(&facts);
                running.daemons =
                    facts.daemons.into_iter().map(|daemon| (daemon.id, daemon.address)).collect();
            }
            running.enter(StepName::Agree, now);
        }
    }

    /// Whether the failover has promoted the old primary, so that no switch follows.
    fn is_promoted_again(&self, name: &str) -> bool {
        self.running.get(name).is_some_and(|running| running.record.to.as_ref() == Some(&running.record.from))
    }

    fn primary_up(&mut self, name: &str) {
        let Some(running) = self.running.get_mut(name) else { return };
        running.is_down = false;
        if running.awaits_attempt {
            self.running.remove(name);
        }
    }

    /// Another daemon announces a new primary. Of a switchover that it led, this daemon has seen nothing else.
    fn follow(&mut self, name: &str, words: &[&str], circumstances: &Circumstances<'_>) {
        if let [.., host, port] = words
            && !self.running.contains_key(name)
        {
            self.begin(name, with_port(host, port), Reason::Unknown, circumstances.now, circumstances.wall);
        }
        let epoch = || (circumstances.facts)().map(|facts| facts.epoch);
        // A vote names the leader only if that election won. An own attempt has lost, too.
        if let (Some(running), ["sentinel", _, host, port, ..]) = (self.running.get_mut(name), words)
            && (["", FailoverRecord::OWN].contains(&running.record.leader.as_str())
                || epoch().is_some_and(|epoch| epoch != running.record.epoch))
        {
            running.record.leader = with_port(host, port);
        }
    }

    /// A daemon that votes can learn the new primary of a strict group from the record, without any earlier event.
    fn follow_record(&mut self, name: &str, from: String, circumstances: &Circumstances<'_>) {
        let has_record = |facts: Facts| facts.strict.is_some() && facts.access.kubernetes.is_none();
        if !self.running.contains_key(name) && (circumstances.facts)().is_some_and(has_record) {
            self.begin(name, from, Reason::Unknown, circumstances.now, circumstances.wall);
        }
    }

    /// An attempt begins although the primary isn't subjectively down. A client has requested it, or the primary of a
    /// strict group has restarted parked.
    fn begin_without_down(&mut self, name: &str, from: String, circumstances: &Circumstances<'_>) {
        let is_parked = |facts: Facts| facts.strict_in_force().is_some() && facts.writes.lacks_primary();
        let is_parked = (circumstances.facts)().is_some_and(is_parked);
        let reason = if is_parked { Reason::PrimaryDown } else { Reason::Requested };
        self.begin(name, from, reason, circumstances.now, circumstances.wall);
        if let Some(running) = self.running.get_mut(name) {
            running.is_late = is_parked;
        }
    }

    fn begin(&mut self, name: &str, from: String, reason: Reason, began_at: Time, started_at: u64) {
        let record = new_record(name, from, reason, started_at);
        let running = Running {
            record,
            began_at,
            awaits_attempt: false,
            is_down: false,
            is_late: false,
            daemons: Vec::new(),
            refusals: BTreeMap::new(),
        };
        self.running.insert(name.to_owned(), running);
    }

    fn enter(&mut self, name: &str, phase: StepName, now: Time) {
        if let Some(running) = self.running.get_mut(name) {
            running.enter(phase, now);
        }
    }

    fn close(&mut self, name: &str, now: Time, detail: String) {
        if let Some(running) = self.running.get_mut(name) {
            running.close(now, detail);
        }
    }

    /// The new primary takes writes.
    fn writable(&mut self, name: &str, now: Time) {
        if let Some(running) = self.running.get_mut(name)
            && running.record.reason != Reason::Unknown
            && !running.is_late
        {
            let since = micros(now.since(running.began_at));
            running.record.without_primary_us.get_or_insert(since);
        }
    }

    /// The attempt is over. If the primary is still down, a new record begins for the next attempt, with the same
    /// start time.
    fn end(&mut self, name: &str, result: &str, now: Time) {
        let Some(mut running) = self.running.remove(name) else { return };
        running.close(now, String::new());
        let mut record = running.record;
        record.result = Some(result.to_owned());
        record.took_us = (record.reason != Reason::Unknown).then(|| micros(now.since(running.began_at)));
        if let Some(why) = record.to.as_ref().and_then(|to| running.refusals.get(to))
            && record.is_switched()
        {
            record.note_refusal(why);
        }
        if result != "switched" && record.reason == Reason::PrimaryDown && running.is_down {
            let early = |step: &&FailoverStep| step.phase <= StepName::Agree;
            let steps = record.steps.iter().filter(early).cloned().collect();
            let next = FailoverRecord {
                epoch: 0,
                leader: String::new(),
                to: None,
                behind: None,
                promises_void: false,
                daemons: Vec::new(),
                nodes: Vec::new(),
                steps,
                result: None,
                took_us: None,
                ..record.clone()
            };
            let (began_at, daemons) = (running.began_at, running.daemons);
            let next = Running {
                record: next,
                began_at,
                awaits_attempt: true,
                is_down: true,
                is_late: running.is_late,
                daemons,
                refusals: running.refusals,
            };
            self.running.insert(name.to_owned(), next);
        }
        self.ended.push(record.clone());
        self.add(record);
    }

    /// Failovers that ended since the last call.
    pub(crate) fn take_ended(&mut self) -> Vec<FailoverRecord> {
        std::mem::take(&mut self.ended)
    }

    /// Adds a failover from the history, unless this process saw it, too.
    pub(crate) fn add_earlier(&mut self, record: FailoverRecord) {
        if !self.knows(&record) {
            self.add(record);
        }
    }

    /// Whether the recorder has its own record of this failover.
    pub(crate) fn knows(&self, record: &FailoverRecord) -> bool {
        let running = self.running.get(&record.group).map(|running| &running.record);
        let mut known =
            self.finished.get(&record.group).into_iter().flatten().map(Arc::as_ref).chain(running);
        known.any(|known| known.is_same(record))
    }

    fn add(&mut self, record: FailoverRecord) {
        if self.order.len() >= MOST
            && let Some(oldest) = self.order.pop_front()
        {
            self.forget_oldest(&oldest);
        }
        let name = record.group.clone();
        let records = self.finished.entry(name.clone()).or_default();
        records.push_back(Arc::new(record));
        if records.len() > MOST_PER_GROUP {
            records.pop_front();
        } else {
            self.order.push_back(name);
        }
    }

    fn forget_oldest(&mut self, name: &str) {
        if let Some(records) = self.finished.get_mut(name) {
            records.pop_front();
            if records.is_empty() {
                self.finished.remove(name);
            }
        }
    }
}

fn new_record(name: &str, from: String, reason: Reason, started_at: u64) -> FailoverRecord {
    FailoverRecord {
        group: name.to_owned(),
        epoch: 0,
        reason,
        requested: None,
        result: None,
        leader: String::new(),
        from,
        to: None,
        started_at,
        without_primary_us: None,
        took_us: None,
        behind: None,
        promises_void: false,
        discarded: None,
        daemons: Vec::new(),
        nodes: Vec::new(),
        steps: Vec::new(),
    }
}

impl Running {
    fn enter(&mut self, phase: StepName, now: Time) {
        self.close(now, String::new());
        let at_us = micros(now.since(self.began_at));
        self.record.steps.push(FailoverStep { phase, at_us, took_us: None, detail: String::new() });
    }

    /// Adds what the daemons and data nodes have reported when `chosen` is to be promoted.
    fn add_reports(&mut self, facts: &Facts, chosen: &str) {
        self.refusals = refusals::of(facts);
        let replicas = || facts.replicas.iter();
        let began_at = self.began_at.as_millis();
        self.record.behind =
            replicas().find(|replica| replica.node.address == chosen).and_then(|replica| replica.behind);
        let address = |id: &String| {
            let daemon = facts.daemons.iter().find(|daemon| daemon.id == *id);
            daemon.map_or_else(|| id.clone(), |daemon| daemon.address.clone())
        };
        let report = |daemon: &Daemon| DaemonReport {
            address: daemon.address.clone(),
            reports_down: daemon.reports_down,
            vote: daemon.vote.as_ref().map(address),
        };
        self.record.daemons = facts.daemons.iter().map(report).collect();
        let nodes = std::iter::once(&facts.primary).chain(replicas().map(|replica| &replica.node));
        let report = |node: &Node| {
            let at_ms = i64::try_from(node.reported_at?).ok()? - i64::try_from(began_at).ok()?;
            Some(NodeReport { address: node.address.clone(), offset: node.offset?, at_ms })
        };
        self.record.nodes = nodes.filter_map(report).collect();
    }

    /// Ends the present phase, if one runs.
    fn close(&mut self, now: Time, detail: String) {
        let at = micros(now.since(self.began_at));
        if let Some(step) = self.record.steps.last_mut().filter(|step| step.took_us.is_none()) {
            step.took_us = Some(at.saturating_sub(step.at_us));
            step.detail = detail;
        }
    }
}

/// The address in a payload such as `master mymaster 10.0.0.1 6379 @ ...`.
fn address(words: &[&str]) -> String {
    match words {
        [_, _, host, port, ..] => with_port(host, port),
        _ => String::new(),
    }
}

fn micros(time: std::time::Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
