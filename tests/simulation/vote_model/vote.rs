//! The model: daemons that vote, an unreliable network, disks that may fail, and the properties that must
//! hold.

use std::collections::BTreeSet;

use stateright::{Model, Property};
use vedette_engine::engine::state::ballot;

use super::daemon::Daemon;
use super::network::{Id, Network};

/// A deliberate mistake.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Bug {
    #[default]
    None,
    /// A vote is sent before it is saved.
    VoteSentBeforeSaved,
    /// Votes are requested and counted before the daemon's own vote is saved.
    VotesRequestedBeforeSaved,
    /// The quorum elects a leader, even if it isn't a majority.
    QuorumIsEnough,
    /// The last request in an epoch gets the vote.
    LastRequestWins,
}

/// The bounds keep the number of states finite.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Vote {
    pub(crate) daemons: usize,
    pub(crate) quorum: u32,
    /// The highest epoch of an attempt.
    pub(crate) last_epoch: u64,
    /// Maximum number of crashes, of all daemons.
    pub(crate) crashes: usize,
    /// Maximum number of failed writes, of all daemons.
    pub(crate) failures: usize,
    /// Whether a write may begin later than requested. Otherwise it begins at once, or after the write in
    /// progress.
    pub(crate) slow_disk: bool,
    pub(crate) bug: Bug,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct State {
    pub(crate) daemons: Vec<Daemon>,
    pub(crate) network: Network,
    pub(crate) crashes: usize,
    pub(crate) failures: usize,
    /// All elected leaders, by epoch.
    pub(crate) leaders: BTreeSet<(u64, Id)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Action {
    Start(Id),
    /// `to` receives a vote request of `from`.
    Ask {
        from: Id,
        to: Id,
        epoch: u64,
    },
    /// A candidate has received enough votes.
    Lead(Id),
    Hello {
        to: Id,
        epoch: u64,
    },
    BeginWrite(Id),
    EndWrite {
        of: Id,
        ok: bool,
    },
    Crash {
        of: Id,
        landed: bool,
    },
}

impl Vote {
    fn needed(&self) -> usize {
        match self.bug {
            Bug::QuorumIsEnough => usize::try_from(self.quorum).unwrap(),
            Bug::None | Bug::VoteSentBeforeSaved | Bug::VotesRequestedBeforeSaved | Bug::LastRequestWins => {
                ballot::needed(self.daemons - 1, self.quorum)
            }
        }
    }
}

impl Model for Vote {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State {
            daemons: vec![Daemon::default(); self.daemons],
            network: Network::default(),
            crashes: 0,
            failures: 0,
            leaders: BTreeSet::new(),
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        for (id, daemon) in state.daemons.iter().enumerate() {
            if daemon.current_epoch < self.last_epoch {
                actions.push(Action::Start(id));
            }
            if daemon.elected(id, self.needed(), &state.network).is_some() {
                actions.push(Action::Lead(id));
            }
            for &(from, epoch) in state.network.requests.iter().filter(|(from, _)| *from != id) {
                actions.push(Action::Ask { from, to: id, epoch });
            }
            for &epoch in state.network.hellos.iter().filter(|epoch| **epoch > daemon.current_epoch) {
                actions.push(Action::Hello { to: id, epoch });
            }
            if daemon.writing.is_some() {
                actions.push(Action::EndWrite { of: id, ok: true });
                if state.failures < self.failures {
                    actions.push(Action::EndWrite { of: id, ok: false });
                }
            } else if self.slow_disk && daemon.newest_save.is_some() {
                actions.push(Action::BeginWrite(id));
            }
            if state.crashes < self.crashes {
                actions.push(Action::Crash { of: id, landed: false });
                if daemon.writing.is_some() {
                    actions.push(Action::Crash { of: id, landed: true });
                }
            }
        }
    }

    fn next_state(&self, last: &State, action: Action) -> Option<State> {
        let mut state = last.clone();
        let State { daemons, network, .. } = &mut state;
        match action {
            Action::Start(id) => daemons[id].start(id, self.bug, network),
            Action::Ask { from, to, epoch } => {
                daemons[to].receive_request(to, from, epoch, self.bug, network);
            }
            Action::Lead(id) => {
                let epoch = daemons[id].elected(id, self.needed(), network)?;
                daemons[id].attempt = None;
                state.leaders.insert((epoch, id));
            }
            Action::Hello { to, epoch } => daemons[to].receive_hello(epoch),
            Action::BeginWrite(id) => daemons[id].begin_write(),
            Action::EndWrite { of, ok } => {
                daemons[of].end_write(of, ok, network);
                state.failures += usize::from(!ok);
            }
            Action::Crash { of, landed } => {
                daemons[of].crash(landed);
                state.crashes += 1;
            }
        }
        if !self.slow_disk {
            state.daemons.iter_mut().for_each(Daemon::begin_write);
        }
        (state != *last).then_some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("one leader per epoch", |model: &Self, state: &State| {
                (1..=model.last_epoch)
                    .all(|epoch| state.leaders.iter().filter(|(at, _)| *at == epoch).count() <= 1)
            }),
            Property::always("one vote per epoch", |model: &Self, state: &State| {
                let voters = 0..model.daemons;
                voters.into_iter().all(|voter| {
                    (1..=model.last_epoch).all(|epoch| state.network.votes_of(voter, epoch).len() <= 1)
                })
            }),
            Property::always("saved epochs never decrease", |_: &Self, state: &State| {
                state.daemons.iter().all(|daemon| daemon.disk == daemon.highest)
            }),
            Property::always("what is sent is saved, or could not be saved", |_: &Self, state: &State| {
                let holds = |id: Id, epoch| {
                    state.daemons[id].write_failed || state.daemons[id].disk.leader_epoch >= epoch
                };
                let votes = state.network.votes.iter();
                let mut requests = state.network.requests.iter();
                let saved = state.daemons.iter().map(|daemon| daemon.disk.epoch).max();
                votes.into_iter().all(|(from, vote)| holds(*from, vote.epoch))
                    && requests.all(|(from, epoch)| holds(*from, *epoch))
                    && (state.failures > 0 || state.network.hellos.iter().all(|epoch| Some(*epoch) <= saved))
            }),
            // If no daemon were ever elected, the other properties could hold trivially.
            Property::sometimes("elected", |_: &Self, state: &State| !state.leaders.is_empty()),
            Property::sometimes(
                "elected at the last epoch, after all crashes and failed writes",
                |model: &Self, state: &State| {
                    state.crashes == model.crashes
                        && state.failures == model.failures
                        && state.leaders.iter().any(|(epoch, _)| *epoch == model.last_epoch)
                },
            ),
            Property::sometimes("a leader at every epoch", |model: &Self, state: &State| {
                (1..=model.last_epoch).all(|epoch| state.leaders.iter().any(|(at, _)| *at == epoch))
            }),
        ]
    }
}
