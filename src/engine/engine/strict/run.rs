//! The work under one claim of a strict group: connect, park, count, choose, wait, promote, commit. After that
//! [`super::follow`] and [`super::admit`] repair the group and its record.
//!
//! Each step decides from the nodes' answers. So a claim continues what an earlier one has left, with the same code.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::admit::Admission;
use super::choose::{self, Choice, Insistence, Target};
use super::hand_over::{self, Outcome};
use super::node::{self, Node};
use super::step::{Note, Step, Stop, View};
use super::{admit, decision, follow};
use crate::engine::fence::messages::Command;
use crate::engine::switchover::HandOver;
use crate::types::ids::{CallNo, RunId};
use crate::types::strict::{PARKED, Record};
use crate::types::time::Time;

/// How long a node that isn't down is waited for, if the work can go on without it.
const PATIENCE: Duration = Duration::from_millis(500);
/// How long it is waited for otherwise.
const COMMAND_LIMIT: Duration = Duration::from_secs(4);
/// A primary counts a lost replica for `min-replicas-max-lag` and up to two of its one-second timers. The rest is a
/// margin.
pub(crate) const STARVE_MARGIN: Duration = Duration::from_millis(2500);
/// The time between two steps if nothing arrives.
const POLL: Duration = Duration::from_millis(25);
/// Most promotions that one claim tries.
const MOST_PROMOTIONS: u8 = 3;

/// What an administrator has requested.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Request {
    pub(crate) target: Option<Target>,
    /// For a planned switchover.
    pub(crate) hand_over: Option<HandOver>,
    /// If the switchover fails, the target is promoted nevertheless.
    pub(crate) may_force: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Stage {
    Connect,
    /// A planned switchover. Holds the candidate once it is chosen.
    HandOver(Option<String>),
    Park,
    Promote(String, RunId),
    /// Holds the nodes that were told to follow.
    Follow(BTreeSet<String>),
    Admit(Admission),
    End,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Run {
    request: Option<Request>,
    stage: Stage,
    entered_at: Time,
    /// The connections that were open before the last write. That write showed that no newer claim had them.
    confirmed: BTreeMap<String, CallNo>,
    /// Since when enough nodes are parked, and what keeps the old primary from accepting writes.
    stopped: Option<(Time, Stop)>,
    /// When the wait for the old primary ends.
    waits_until: Option<Time>,
    /// The connections of the nodes that were parked when that wait began.
    parked: BTreeSet<CallNo>,
    /// They were asked again after it.
    has_asked_again: bool,
    promotions: u8,
    /// The last chosen node may lack confirmed writes.
    is_void: bool,
    has_committed: bool,
    /// The process that a planned switchover has given all data, unless another one was committed.
    successor: Option<RunId>,
    /// The node whose writes a switchover has paused.
    paused: Option<String>,
    /// The command that ends this pause is due.
    release: Option<Command>,
    notes: Vec<Note>,
}

impl Run {
    pub(crate) const fn new(request: Option<Request>, now: Time) -> Self {
        Self {
            request,
            stage: Stage::Connect,
            entered_at: now,
            confirmed: BTreeMap::new(),
            stopped: None,
            waits_until: None,
            parked: BTreeSet::new(),
            has_asked_again: false,
            promotions: 0,
            is_void: false,
            has_committed: false,
            successor: None,
            paused: None,
            release: None,
            notes: Vec::new(),
        }
    }

    /// Whether this claim has promoted a node, and has asked for its commit.
    pub(crate) const fn has_committed(&self) -> bool {
        self.has_committed
    }

    /// Whether that node has all writes of the old primary, also the unconfirmed ones.
    pub(crate) const fn has_handed_over(&self) -> bool {
        self.has_committed && self.successor.is_some()
    }

    pub(crate) fn planned(&mut self) -> Option<&mut HandOver> {
        self.request.as_mut()?.hand_over.as_mut()
    }

    /// The name of the node that a planned switchover has chosen.
    pub(crate) fn candidate(&self) -> Option<&str> {
        if let Stage::HandOver(name) = &self.stage { name.as_deref() } else { None }
    }

    pub(crate) const fn is_void(&self) -> bool {
        self.is_void
    }

    /// What has happened since the last call.
    pub(crate) fn take_notes(&mut self) -> Vec<Note> {
        std::mem::take(&mut self.notes)
    }

    /// Whether nodes are being told to follow the primary.
    pub(crate) const fn is_reconfiguring(&self) -> bool {
        matches!(self.stage, Stage::Follow(_))
    }

    /// Why the old primary accepts no writes, once a node is chosen.
    pub(crate) fn stop(&self) -> Option<Stop> {
        self.stopped.map(|(_, stop)| stop)
    }

    /// When [`Self::next`] is due if no answer comes first.
    pub(crate) fn deadline(&self, now: Time) -> Time {
        self.waits_until.filter(|until| *until > now).map_or(now + POLL, |until| until.min(now + POLL))
    }

    /// The next step. After a step that writes, the caller asks again only when the write has landed.
    pub(crate) fn next(&mut self, view: &View<'_>, now: Time) -> Step {
        let step = loop {
            let is_new =
                |node: &Node| node.connection.is_some_and(|it| self.confirmed.get(&node.name) != Some(&it));
            if self.stage == Stage::End {
                break Step::End;
            } else if self.stage == Stage::Connect && self.awaits_any(view, now) {
                break Step::Wait;
            } else if view.nodes.iter().any(is_new) {
                break Step::Confirm;
            } else if let Some(step) = self.end_pause(view).or_else(|| self.advance(view, now)) {
                break step;
            }
        };
        if matches!(step, Step::Confirm | Step::Commit(_)) {
            let open = view.nodes.iter().filter_map(|node| Some((node.name.clone(), node.connection?)));
            self.confirmed = open.collect();
        }
        step
    }

    /// `None`: another stage was entered.
    fn advance(&mut self, view: &View<'_>, now: Time) -> Option<Step> {
        // A repair must not demote it. The next claim makes it the primary.
        if self.is_reconfiguring() && !self.has_committed && decision::promoted_by_hand(view.nodes).is_some()
        {
            return self.enter(Stage::End, now);
        }
        match (&mut self.stage, view.record) {
            (Stage::Admit(admission), _) => {
                let step = admit::step(admission, view, self.entered_at, now);
                if matches!(step, Step::Commit(_) | Step::End) {
                    self.stage = Stage::End;
                }
                Some(step)
            }
            (Stage::Connect, None) => self.enter(Stage::Admit(Admission::default()), now),
            (Stage::End, _) | (_, None) => self.enter(Stage::End, now),
            (Stage::Connect, Some(record)) => self.decide(record, view, now),
            (Stage::HandOver(_), Some(record)) => self.hand_over(record, view, now),
            (Stage::Park, Some(record)) => self.park(record, view, now),
            (Stage::Promote(name, run_id), Some(record)) => {
                let chosen = (name.clone(), run_id.clone());
                self.commit(record, chosen, view, now)
            }
            (Stage::Follow(told), Some(record)) => match follow::step(told, record, view) {
                Some(Step::End) => self.enter(Stage::End, now),
                Some(step @ Step::Commit(_)) => Some(step),
                _ if now >= self.entered_at + COMMAND_LIMIT => {
                    self.enter(Stage::Admit(Admission::default()), now)
                }
                Some(step) => Some(step),
                // A repair may have begun for a node that is slow to answer.
                None if !self.has_committed && view.nodes.iter().any(Node::is_awaited) => Some(Step::Wait),
                None => self.enter(Stage::Admit(Admission::default()), now),
            },
        }
    }

    fn enter(&mut self, stage: Stage, now: Time) -> Option<Step> {
        (self.stage, self.entered_at) = (stage, now);
        None
    }

    /// Without a reason for a failover, nothing can be done without the primary.
    fn awaits_any(&self, view: &View<'_>, now: Time) -> bool {
        let primary = view.record.map_or(view.primary.0, |record| &record.primary);
        let is_forced = self.request.as_ref().is_some_and(|request| request.hand_over.is_none());
        let is_needed = |node: &Node| node.name == primary && !view.is_down && !is_forced;
        let limit = |node: &Node| if is_needed(node) { COMMAND_LIMIT } else { PATIENCE };
        view.nodes.iter().any(|node| node.is_awaited() && now < self.entered_at + limit(node))
    }

    fn end_pause(&mut self, view: &View<'_>) -> Option<Step> {
        let node = node::find(view.nodes, self.paused.as_ref()?).filter(|node| node.status.is_some())?;
        let command = self.release.take()?;
        self.paused = None;
        Some(Step::Send(vec![(node.name.clone(), command)]))
    }

    /// Whether the recorded primary stays.
    fn decide(&mut self, record: &Record, view: &View<'_>, now: Time) -> Option<Step> {
        let primary = node::find(view.nodes, &record.primary);
        if primary.is_some_and(Node::is_pending) {
            return Some(Step::Wait);
        }
        let primary = primary.filter(|node| node.status.is_some());
        let leads = primary.is_some_and(|node| node.leads(record));
        if view.wanted == Some(0) && !leads {
            self.stage = Stage::End;
            return Some(Step::Commit(None));
        }
        let is_planned = self.request.as_ref().is_some_and(|request| request.hand_over.is_some());
        let is_by_hand = decision::promoted_by_hand(view.nodes).is_some();
        if is_planned && leads && !is_by_hand {
            self.notes.push(Note::Replaces);
            return self.enter(Stage::HandOver(None), now);
        }
        // A primary that doesn't answer this daemon may well answer clients.
        self.request.take_if(|_| is_planned && primary.is_none());
        let is_lost =
            primary.is_some() && !leads && (!view.is_paused || decision::is_due_in_pause(record, view.nodes));
        if self.request.is_some() || view.is_down || is_lost || is_by_hand {
            self.notes.push(Note::Replaces);
            return self.enter(Stage::Park, now);
        }
        self.enter(Stage::Follow(BTreeSet::new()), now)
    }

    fn hand_over(&mut self, record: &Record, view: &View<'_>, now: Time) -> Option<Step> {
        let (Stage::HandOver(candidate), Some(Request { target, hand_over: Some(planned), may_force })) =
            (&mut self.stage, &mut self.request)
        else {
            return self.enter(Stage::End, now);
        };
        let outcome = hand_over::step(planned, candidate, target.as_ref(), record, view.nodes, now);
        self.paused = planned.blocked_at.map(|_| record.primary.clone());
        match outcome {
            Outcome::Step(step) => return Some(step),
            Outcome::Stopped(name) => {
                let status = node::find(view.nodes, &name).and_then(|node| node.status.as_ref());
                self.successor = status.map(|status| status.run_id.clone());
                let accepted = target.take().filter(|it| it.insistence == Insistence::AcceptsLoss);
                *target = accepted.or(Some(Target { name, insistence: Insistence::Prefers }));
                return self.enter(Stage::Park, now);
            }
            Outcome::Refused(refusal) => self.notes.push(Note::Refused(refusal)),
            Outcome::Undone if *may_force => {
                return self.enter(Stage::Park, now);
            }
            Outcome::Undone => self.notes.push(Note::Undone),
        }
        (self.request, self.release) = (None, Some(Command::UnblockWrites));
        self.enter(Stage::Connect, now)
    }

    /// Parks the nodes that answer, chooses one, and promotes it when the old primary accepts no more writes.
    fn park(&mut self, record: &Record, view: &View<'_>, now: Time) -> Option<Step> {
        let target = self.request.as_ref().and_then(|request| request.target.as_ref());
        let is_late = now >= self.entered_at + COMMAND_LIMIT;
        let is_pending = view.nodes.iter().any(Node::is_pending);
        let mut nodes = decision::compared(record, view.nodes, target);
        // Another claim would have closed the connection.
        for node in nodes.iter_mut().filter(|node| self.promotions == 0 && node.is_primary()) {
            node.is_by_hand |= node.connection.is_some_and(|it| self.parked.contains(&it));
        }
        let is_paused = view.is_paused && self.request.is_none();
        // If too few nodes would count, none is changed.
        if let Err(refusal) = decision::choose(record, &nodes, target, is_paused) {
            if !is_late && (is_pending || view.nodes.iter().any(Node::is_awaited)) {
                return Some(Step::Wait);
            }
            self.notes.push(Note::Refused(refusal));
            return self.enter(Stage::End, now);
        }
        // A primary whose data count goes on serving its clients and its replicas.
        let imposed = decision::imposed(&nodes, target);
        let kept = imposed.filter(|node| node.is_primary());
        let is_stopped = |node: &Node| {
            node.is_parked()
                || choose::is_uncommitted(record, node)
                || kept.is_some_and(|it| it.name == node.name)
        };
        let must_stop = |node: &&Node| {
            let can_stop = node.status.as_ref().is_some_and(|status| !status.loading);
            let is_member = record.nodes.contains_key(&node.name) && !node.is_foreign
                || imposed.is_some_and(|it| it.name == node.name);
            can_stop && is_member && !is_stopped(node) && kept.is_none_or(|it| !node.follows(&it.address))
        };
        let running: Vec<&Node> = nodes.iter().filter(must_stop).collect();
        let stopped: Vec<Node> = nodes.iter().filter(|node| is_stopped(node)).cloned().collect();
        let choice = decision::choose(record, &stopped, target, is_paused);
        // A node that doesn't obey is left out after a short time.
        let is_patient = now < self.entered_at + PATIENCE || choice.is_err() && !is_late;
        let is_starving = self.waits_until.is_some_and(|until| now < until);
        if !running.is_empty() && (is_patient || is_starving) {
            return Some(Step::Send(running.into_iter().map(parking).collect()));
        }
        match choice {
            _ if is_pending && is_patient => Some(Step::Wait),
            Ok(choice) => self.promote(record, &choice, &stopped, view, now),
            Err(refusal) => {
                self.notes.push(Note::Refused(refusal));
                self.enter(Stage::End, now)
            }
        }
    }

    fn promote(
        &mut self,
        record: &Record,
        choice: &Choice,
        stopped: &[Node],
        view: &View<'_>,
        now: Time,
    ) -> Option<Step> {
        let old = node::find(stopped, &record.primary).filter(|node| node.is_recorded(record));
        let stop = match (old, view.has_ended) {
            (Some(_), _) => Stop::Parked,
            (None, true) => Stop::Ended,
            (None, false) if view.skips_wait => Stop::Unconfirmed,
            (None, false) => Stop::Starved,
        };
        let is_first = self.stopped.is_none();
        let since = self.stopped.map_or(now, |(since, _)| since);
        self.stopped = Some((since, stop));
        let wait = view.max_lag + STARVE_MARGIN;
        self.waits_until = (stop == Stop::Starved).then_some(since + wait);
        if is_first {
            self.notes.push(Note::Parked(stopped.len()));
            self.notes.extend(self.waits_until.map(|_| Note::Waits(wait)));
            let waiting = stopped.iter().filter(|node| stop == Stop::Starved && node.is_parked());
            self.parked = waiting.filter_map(|node| node.connection).collect();
        }
        if self.waits_until.is_some_and(|until| now < until) {
            return Some(Step::Wait);
        }
        // A person may have promoted a node during the wait.
        if !self.parked.is_empty() && !std::mem::replace(&mut self.has_asked_again, true) {
            self.entered_at = now;
            return Some(hand_over::ask(stopped.iter()));
        }
        let status = node::find(stopped, &choice.name).and_then(|node| node.status.as_ref());
        let Some(status) = status.filter(|_| self.promotions < MOST_PROMOTIONS) else {
            return self.enter(Stage::End, now);
        };
        (self.promotions, self.is_void) = (self.promotions + 1, choice.is_void);
        self.notes.push(Note::Chosen(choice.clone()));
        self.enter(Stage::Promote(choice.name.clone(), status.run_id.clone()), now);
        // Its clients stay connected. The daemons' connections are their evidence if this claim fails.
        let is_by_hand =
            node::find(stopped, &choice.name).is_some_and(|node| node.is_by_hand && node.is_primary());
        Some(Step::Send(vec![(
            choice.name.clone(),
            if is_by_hand { Command::Ask } else { Command::Promote },
        )]))
    }

    /// Commits the chosen node when it reports that it is a primary. Until then no node is told to follow it.
    fn commit(
        &mut self,
        record: &Record,
        (name, run_id): (String, RunId),
        view: &View<'_>,
        now: Time,
    ) -> Option<Step> {
        let node = node::find(view.nodes, &name);
        if node.is_some_and(Node::is_pending) {
            return Some(Step::Wait);
        }
        let promoted =
            node.filter(|node| node.is_primary()).and_then(|node| Some((node, node.status.as_ref()?)));
        let Some((node, status)) = promoted.filter(|(_, status)| status.run_id == run_id) else {
            return self.enter(Stage::Park, now);
        };
        let mut next = Record {
            epoch: view.next_epoch,
            primary: name.clone(),
            id: status.replication_id.clone(),
            earlier_id: status.earlier_id.clone(),
            fork: node.details.fork.unwrap_or(status.offset),
            ..record.clone()
        };
        next.nodes.insert(name, run_id.to_string());
        self.successor.take_if(|successor| *successor != run_id);
        (self.has_committed, self.release) = (true, Some(Command::DisconnectClients));
        self.enter(Stage::Follow(BTreeSet::new()), now);
        Some(Step::Commit(Some(next)))
    }
}

/// The clients of a primary are disconnected, so that they ask for the next one.
fn parking(node: &Node) -> (String, Command) {
    let command = if node.is_primary() { Command::Follow } else { Command::Demote };
    (node.name.clone(), command(PARKED.to_owned()))
}
