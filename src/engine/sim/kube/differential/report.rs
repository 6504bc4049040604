//! Compares the modes in each scenario, and adds up the results.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use super::accepted::Difference;
use super::outcome::Outcome;
use super::play::{Mode, play};
use super::scenario::Scenario;
use crate::engine::policy::{Rule, Rules};

/// A scenario with its outcome in each mode.
pub(super) struct Trial {
    scenario: Scenario,
    reference: Outcome,
    votes: Outcome,
    leases: Outcome,
}

impl Trial {
    pub(super) fn play(scenario: Scenario) -> Self {
        Self {
            reference: play(&scenario, Mode::Votes(Rules::NONE)),
            votes: play(&scenario, Mode::Votes(Rules::ALL)),
            leases: play(&scenario, Mode::Leases),
            scenario,
        }
    }

    fn outcomes(&self) -> [(&'static str, &Outcome); 3] {
        [("reference", &self.reference), ("votes", &self.votes), ("Leases", &self.leases)]
    }

    pub(super) fn logs(&self) -> String {
        self.outcomes().map(|(mode, outcome)| format!("=== {mode}\n{}\n", outcome.log.join("\n"))).concat()
    }
}

impl fmt::Display for Trial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.scenario)?;
        for (mode, outcome) in self.outcomes() {
            writeln!(f, "  {mode}: {outcome}")?;
        }
        Ok(())
    }
}

/// The numbers of scenarios that end better and worse with a rule than without it.
struct Score {
    rule: Rule,
    improved: usize,
    worsened: usize,
}

pub(super) struct Report {
    scores: Vec<Score>,
    /// The seeds of each accepted kind.
    accepted: BTreeMap<&'static str, BTreeSet<u64>>,
    failures: Vec<String>,
}

impl Report {
    pub(super) fn new() -> Self {
        // Strict mode has a simulation of its own.
        let rules = Rule::ALL.into_iter().filter(|rule| *rule != Rule::StrictMode);
        Self {
            scores: rules.map(|rule| Score { rule, improved: 0, worsened: 0 }).collect(),
            accepted: BTreeMap::new(),
            failures: Vec::new(),
        }
    }

    pub(super) fn add(&mut self, trial: &Trial) {
        self.compare_modes(trial);
        // The replays take most of the time, so they are skipped where all rules together change nothing.
        if trial.votes.is_worse_than(&trial.reference) || trial.reference.is_worse_than(&trial.votes) {
            self.score_rules(trial);
        }
    }

    fn compare_modes(&mut self, trial: &Trial) {
        let mut faults = Vec::new();
        for (mode, outcome) in trial.outcomes() {
            if let Some(violation) = &outcome.violation {
                faults.push(format!("{mode} violated {violation}"));
            }
        }
        let [reference, votes, leases] = trial.outcomes();
        let pairs = [[votes, reference], [leases, reference], [votes, leases], [leases, votes]];
        for [(mode, worse), (other_mode, better)] in pairs {
            for harm in worse.harms_beyond(better) {
                let difference = Difference { scenario: &trial.scenario, harm, worse, better };
                if let Some(kind) = difference.accepted_kind() {
                    self.accepted.entry(kind).or_default().insert(trial.scenario.seed);
                } else {
                    faults.push(format!("{harm:?} with {mode} against {other_mode}"));
                }
            }
        }
        if !faults.is_empty() {
            self.failures.push(format!("{trial}  faults: {}", faults.join("; ")));
        }
    }

    /// Replays the scenario without each rule that the daemons have applied.
    fn score_rules(&mut self, trial: &Trial) {
        for score in &mut self.scores {
            if !trial.votes.names(score.rule) {
                continue;
            }
            let without = play(&trial.scenario, Mode::Votes(Rules::ALL.without(score.rule)));
            score.improved += usize::from(without.is_worse_than(&trial.votes));
            score.worsened += usize::from(trial.votes.is_worse_than(&without));
        }
    }

    pub(super) fn failures(&self) -> &[String] {
        &self.failures
    }

    pub(super) fn useless_rules(&self) -> Vec<Rule> {
        self.scores.iter().filter(|score| score.improved == 0).map(|score| score.rule).collect()
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Score { rule, improved, worsened } in &self.scores {
            writeln!(f, "{} improves {improved} and worsens {worsened}", rule.name())?;
        }
        for (kind, seeds) in &self.accepted {
            let examples: Vec<&u64> = seeds.iter().take(5).collect();
            writeln!(f, "accepted in {}, such as seeds {examples:?}: {kind}", seeds.len())?;
        }
        Ok(())
    }
}
