//! Models of strict mode that check every order of events within small bounds. Each rule is then broken in turn, and
//! the search must find what it prevents.

mod group;
mod shares;

use std::collections::{HashMap, VecDeque};
use std::hash::Hash;

/// The number of states, or the shortest way to a violation.
fn search<S: Clone + Eq + Hash>(
    start: S,
    steps: impl Fn(&S) -> Vec<(&'static str, usize, S)>,
    violation: impl Fn(&S) -> Option<&'static str>,
) -> Result<usize, String> {
    let mut seen = HashMap::from([(start.clone(), 0)]);
    let mut origins = vec![(0, "start", 0)];
    let mut queue = VecDeque::from([(start, 0)]);
    while let Some((state, number)) = queue.pop_front() {
        if let Some(what) = violation(&state) {
            let earlier = |at: &usize| (*at > 0).then(|| origins[*at].0);
            let mut way: Vec<String> = std::iter::successors(Some(number), earlier)
                .map(|at| format!("{} {}", origins[at].1, origins[at].2))
                .collect();
            way.reverse();
            return Err(format!("{what}: {}", way.join(", ")));
        }
        for (name, actor, next) in steps(&state) {
            if !seen.contains_key(&next) {
                seen.insert(next.clone(), origins.len());
                queue.push_back((next, origins.len()));
                origins.push((number, name, actor));
            }
        }
        assert!(origins.len() < 5_000_000, "the bounds are too wide");
    }
    Ok(origins.len())
}
