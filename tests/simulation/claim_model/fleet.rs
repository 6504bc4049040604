//! The model's members, and all events that can happen to them.

use std::time::Duration;

use stateright::{Model, Property};
use vedette_core::types::ids::{ClaimId, GroupName, RunId};
use vedette_core::types::time::Time;
use vedette_engine::engine::leases::failover::{
    Config, FailoverMachine, Fence, Gathered, Input, Output, Rules, Written, handle,
};

use super::world::{INVARIANTS, World};

/// How often each event can happen in total. This keeps the number of states finite.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Budget {
    /// The clock advances by the duration of a claim.
    pub(crate) jumps: usize,
    /// A member considers the primary down, rightly or not.
    pub(crate) alarms: usize,
    /// A member no longer considers the primary down.
    pub(crate) lapses: usize,
    /// A member detects wrong roles.
    pub(crate) repairs: usize,
    /// An answer is lost, and the request is carried out late or never.
    pub(crate) losses: usize,
    /// A write of the Lease is stored long before its answer arrives.
    pub(crate) delays: usize,
    /// A member crashes and restarts.
    pub(crate) crashes: usize,
    /// A data node restarts without its data.
    pub(crate) restarts: usize,
    /// The Lease is deleted.
    pub(crate) deletions: usize,
    /// The Service is edited.
    pub(crate) edits: usize,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Fleet {
    pub(crate) members: usize,
    pub(crate) nodes: usize,
    /// Whether there is a Service to route. Without one there are far fewer states.
    pub(crate) service: bool,
    pub(crate) budget: Budget,
    pub(crate) rules: Rules,
}

/// A request of a member, and its answer if it was carried out.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Request {
    output: Output,
    /// The claim that the member held when it made the request.
    claim: Option<ClaimId>,
    life: u64,
    /// The answer, which hasn't arrived yet.
    answer: Option<Input>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Member {
    claimant: FailoverMachine,
    life: u64,
    asked: Vec<Request>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct State {
    /// The current time. The unit is the duration of a claim.
    clock: u64,
    members: Vec<Member>,
    /// Requests whose answer was lost, but that may still be carried out, each with its member.
    late: Vec<(usize, Request)>,
    pub(crate) world: World,
    pub(crate) left: Budget,
}

/// The next event.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Action {
    AdvanceClock,
    /// A member's deadline expires.
    Tick(usize),
    /// The watch shows the current Lease.
    Watch(usize),
    /// The watch shows the current Service.
    WatchService(usize),
    ReportDown(usize),
    ClearDown(usize),
    DetectWrongRoles(usize),
    /// A request is carried out and answered.
    Do(usize, usize),
    /// A write is carried out, and its answer is delayed.
    Land(usize, usize),
    /// A request gets no answer, and can be carried out late.
    Lose(usize, usize),
    /// A request whose answer was lost is carried out.
    Late(usize),
    Crash(usize),
    Restart(usize),
    Delete,
    Edit,
}

impl Fleet {
    fn claimant(&self, member: usize, life: u64) -> FailoverMachine {
        let mut claimant = FailoverMachine::new(Config {
            member: RunId::from(["m", "n", "o"][member]),
            life,
            group: GroupName::from("g"),
            fence_wait: Duration::ZERO,
            cold_start_wait: Duration::ZERO,
            retry_after: Duration::from_secs(4),
            parallel_syncs: self.nodes,
            observe: false,
            began_at: 0,
            rules: self.rules,
        });
        // Promises in member Leases aren't part of the model, so no claim waits for one.
        handle(&mut claimant, Input::PromiseRecorded(u64::MAX), Time::ZERO, &mut Vec::new());
        claimant
    }
}

impl State {
    fn now(&self) -> Time {
        Time::from_millis(self.clock * 5000)
    }

    fn send(&mut self, member: usize, input: Input) {
        let now = self.now();
        let Member { claimant, life, asked } = &mut self.members[member];
        let mut outputs = Vec::new();
        handle(claimant, input, now, &mut outputs);
        for output in outputs {
            match output {
                Output::Switched(_)
                | Output::Diverged
                | Output::UnknownData(_)
                | Output::DataKept(_)
                | Output::Promise(_)
                | Output::Ended => {}
                // Commands in transit can still arrive after the connection is closed.
                Output::Release => {}
                Output::Read(_)
                | Output::Put(..)
                | Output::Fence { .. }
                | Output::Command { .. }
                | Output::ReadService(_)
                | Output::Patch(..) => {
                    let claim = claimant.claimed().cloned();
                    asked.push(Request { output, claim, life: *life, answer: None });
                }
            }
        }
    }

    /// Carries out a request now.
    fn carry_out(&mut self, member: usize, asked: &Request) -> Option<Input> {
        let world = &mut self.world;
        Some(match &asked.output {
            Output::Read(call) => Input::Read(*call, Some(world.shown())),
            Output::Put(call, version, lease) => {
                Input::Put(*call, world.put(version.as_ref(), (**lease).clone()))
            }
            Output::Fence { node, call, cut } => {
                let standing = world.fence(node, (member, asked.life, *call), *cut);
                Input::NodeAnswered(node.clone(), *call, Some(standing))
            }
            Output::Command { node, connection, call, command, .. } => {
                let connection = (member, asked.life, *connection);
                let answer = world.command(node, connection, command, asked.claim.as_ref());
                Input::NodeAnswered(node.clone(), *call, answer)
            }
            Output::ReadService(call) => Input::Service(*call, Some(world.service.clone())),
            Output::Patch(call, service) => Input::Patched(*call, world.patch(service)),
            Output::Switched(_)
            | Output::Diverged
            | Output::UnknownData(_)
            | Output::DataKept(_)
            | Output::Promise(_)
            | Output::Ended
            | Output::Release => {
                return None;
            }
        })
    }

    /// What the state machine receives if a request isn't answered.
    fn no_answer(output: &Output) -> Option<Input> {
        match output {
            Output::Put(call, ..) => Some(Input::Put(*call, Written::Unknown)),
            Output::Fence { node, call, .. } | Output::Command { node, call, .. } => {
                Some(Input::NodeAnswered(node.clone(), *call, None))
            }
            Output::Patch(call, _) => Some(Input::Patched(*call, Written::Unknown)),
            Output::Read(_)
            | Output::ReadService(_)
            | Output::Switched(_)
            | Output::Diverged
            | Output::UnknownData(_)
            | Output::DataKept(_)
            | Output::Promise(_)
            | Output::Ended
            | Output::Release => None,
        }
    }

    /// Whether the request can still change anything.
    fn matters_late(&self, member: usize, asked: &Request) -> bool {
        match &asked.output {
            Output::Put(_, version, _) => {
                *version == self.world.shown().map(|(version, _)| version) && asked.answer.is_none()
            }
            Output::Command { node, connection, .. } => {
                self.world.is_open(node, (member, asked.life, *connection))
            }
            Output::Patch(_, service) => service.version == self.world.service.version,
            Output::Fence { .. }
            | Output::Read(_)
            | Output::ReadService(_)
            | Output::Switched(_)
            | Output::Diverged
            | Output::UnknownData(_)
            | Output::DataKept(_)
            | Output::Promise(_)
            | Output::Ended
            | Output::Release => false,
        }
    }

    /// Drops late requests that can have no effect, so that states that differ only in them become equal.
    fn forget(&mut self) {
        let late = std::mem::take(&mut self.late);
        self.late = late.into_iter().filter(|(member, asked)| self.matters_late(*member, asked)).collect();
        self.late.sort_by_key(|(member, asked)| (*member, asked.life, format!("{:?}", asked.output)));
    }

    fn actions_of(&self, at: usize, model: &Fleet, actions: &mut Vec<Action>) {
        let Member { claimant, asked, .. } = &self.members[at];
        let left = &self.left;
        if claimant.next_deadline().is_some_and(|due| self.now() >= due) {
            actions.push(Action::Tick(at));
        }
        if claimant.seen() != self.world.shown().as_ref().map(|(version, _)| version) {
            actions.push(Action::Watch(at));
        }
        if model.service && claimant.service_seen() != Some(&self.world.service.version) {
            actions.push(Action::WatchService(at));
        }
        let knows = claimant.committed().is_some();
        // The members are interchangeable, so the first alarm is always that of the first member.
        let first_alarm = left.alarms == model.budget.alarms;
        if knows && left.alarms > 0 && (at == 0 || !first_alarm) {
            actions.push(Action::ReportDown(at));
        }
        if left.lapses > 0 {
            actions.push(Action::ClearDown(at));
        }
        if knows && left.repairs > 0 {
            actions.push(Action::DetectWrongRoles(at));
        }
        if left.crashes > 0 {
            actions.push(Action::Crash(at));
        }
        // Requests are carried out in order. Requests for the Service form a separate queue.
        let of_service =
            |asked: &&Request| matches!(asked.output, Output::Patch(..) | Output::ReadService(_));
        let first = asked.iter().position(|asked| !of_service(&asked));
        let first_of_service = asked.iter().position(|asked| of_service(&asked));
        for which in [first, first_of_service].into_iter().flatten() {
            let asked = &asked[which];
            actions.push(Action::Do(at, which));
            let put = matches!(asked.output, Output::Put(..)) && asked.answer.is_none();
            if put && left.delays > 0 {
                actions.push(Action::Land(at, which));
            }
            if left.losses > 0 && asked.answer.is_none() && Self::no_answer(&asked.output).is_some() {
                actions.push(Action::Lose(at, which));
            }
        }
    }
}

impl Model for Fleet {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let member = |at| Member { claimant: self.claimant(at, 1), life: 1, asked: Vec::new() };
        let mut state = State {
            clock: 0,
            members: (0..self.members).map(member).collect(),
            late: Vec::new(),
            world: World::new(self.nodes),
            left: self.budget,
        };
        for at in 0..self.members {
            state.send(at, Input::Nodes(state.world.listed()));
            if self.service {
                state.send(at, Input::ServiceSeen(state.world.service.clone()));
            }
            state.send(at, Input::Seen(state.world.shown()));
        }
        vec![state]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        for at in 0..self.members {
            state.actions_of(at, self, actions);
        }
        let left = &state.left;
        if left.jumps > 0 {
            actions.push(Action::AdvanceClock);
        }
        actions.extend((0..state.late.len()).map(Action::Late));
        if left.restarts > 0 {
            actions.extend((0..state.world.nodes()).map(Action::Restart));
        }
        if left.deletions > 0 && state.world.lease.is_some() {
            actions.push(Action::Delete);
        }
        if left.edits > 0 {
            actions.push(Action::Edit);
        }
    }

    fn next_state(&self, last: &State, action: Action) -> Option<State> {
        let mut state = last.clone();
        match action {
            Action::AdvanceClock => {
                state.clock += 1;
                state.left.jumps -= 1;
            }
            Action::Tick(at) => state.send(at, Input::Tick),
            Action::Watch(at) => state.send(at, Input::Seen(state.world.shown())),
            Action::WatchService(at) => state.send(at, Input::ServiceSeen(state.world.service.clone())),
            Action::ReportDown(at) => {
                state.left.alarms -= 1;
                let about = state.members[at].claimant.committed()?.clone();
                let opinions = ["m", "n"].map(RunId::from).into();
                let gathered =
                    Gathered { about, opinions, fence: Fence::Refused, start_after: Duration::ZERO };
                state.send(at, Input::Gathered(Some(gathered)));
            }
            Action::ClearDown(at) => {
                state.left.lapses -= 1;
                state.send(at, Input::Gathered(None));
            }
            Action::DetectWrongRoles(at) => {
                state.left.repairs -= 1;
                state.send(at, Input::RolesDiffer(true));
            }
            Action::Do(at, which) => {
                let asked = state.members[at].asked.remove(which);
                let input = asked.answer.clone().or_else(|| state.carry_out(at, &asked))?;
                state.send(at, input);
            }
            Action::Land(at, which) => {
                state.left.delays -= 1;
                let asked = state.members[at].asked[which].clone();
                state.members[at].asked[which].answer = state.carry_out(at, &asked);
            }
            Action::Lose(at, which) => {
                state.left.losses -= 1;
                let asked = state.members[at].asked.remove(which);
                let input = State::no_answer(&asked.output)?;
                state.late.push((at, asked));
                state.send(at, input);
            }
            Action::Late(which) => {
                let (at, asked) = state.late.remove(which);
                state.carry_out(at, &asked);
            }
            Action::Crash(at) => {
                state.left.crashes -= 1;
                let life = state.members[at].life + 1;
                let asked = std::mem::take(&mut state.members[at].asked);
                state.late.extend(asked.into_iter().map(|asked| (at, asked)));
                state.members[at] = Member { claimant: self.claimant(at, life), life, asked: Vec::new() };
                state.send(at, Input::Nodes(state.world.listed()));
            }
            Action::Restart(node) => {
                state.left.restarts -= 1;
                state.world.restart(node);
            }
            Action::Delete => {
                state.left.deletions -= 1;
                state.world.delete();
            }
            Action::Edit => {
                state.left.edits -= 1;
                state.world.edit(String::new(), 0);
                for at in 0..self.members {
                    state.send(at, Input::ServiceSeen(state.world.service.clone()));
                }
            }
        }
        state.forget();
        (state != *last).then_some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        // A property is a plain function, so each invariant needs its own.
        macro_rules! invariant {
            ($at:literal) => {
                Property::always(INVARIANTS[$at].1, |_: &Self, state: &State| {
                    !state.world.violated.contains(&INVARIANTS[$at].0)
                })
            };
        }
        vec![
            invariant!(0),
            invariant!(1),
            invariant!(2),
            invariant!(3),
            invariant!(4),
            invariant!(5),
            // Without this, the other properties could hold trivially.
            Property::sometimes("a failover is done", |_: &Self, state: &State| {
                state.world.committed_epochs() > 1
                    && state.world.lease.as_ref().is_some_and(|lease| lease.holder.is_none())
            }),
        ]
    }
}
