//! Models of strict mode that check every order of events within small bounds. Each rule is then broken in turn, and
//! the search must find what it prevents.

mod group;
mod shares;
mod state;

use std::fmt::Debug;
use std::hash::Hash;

use stateright::{Checker, Model, Property};

/// What happens, to which node, daemon or claim, and the state afterwards.
type Steps<S> = Vec<(&'static str, usize, S)>;

struct Search<S, F> {
    start: S,
    steps: F,
    violation: fn(&S) -> Option<&'static str>,
}

impl<S: Clone + Hash, F: Fn(&S) -> Steps<S>> Model for Search<S, F> {
    type State = S;
    type Action = (&'static str, usize, S);

    fn init_states(&self) -> Vec<S> {
        vec![self.start.clone()]
    }

    fn actions(&self, state: &S, actions: &mut Steps<S>) {
        actions.extend((self.steps)(state));
    }

    fn next_state(&self, _: &S, (.., next): Self::Action) -> Option<S> {
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![Property::always("safe", |search: &Self, state| (search.violation)(state).is_none())]
    }
}

/// The number of states, or the shortest way to a violation.
fn search<S: Clone + Debug + PartialEq + Hash + Send + Sync + 'static>(
    start: S,
    steps: impl Fn(&S) -> Steps<S> + Send + Sync + 'static,
    violation: fn(&S) -> Option<&'static str>,
) -> Result<usize, String> {
    let checker = Search { start, steps, violation }.checker().spawn_bfs().join();
    let Some(path) = checker.discovery("safe") else { return Ok(checker.unique_state_count()) };
    let what = violation(path.last_state()).unwrap_or_default();
    let way: Vec<String> = path.into_actions().iter().map(|(name, at, _)| format!("{name} {at}")).collect();
    Err(format!("{what}: {}", way.join(", ")))
}
