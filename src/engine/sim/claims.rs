//! What a daemon's three answers claim, read from their words as a person reads them.

use std::ops::Range;
use std::time::Duration;

use crate::engine::Engine;
use crate::types::explanation::Answer;
use crate::types::machine::Machine as _;
use crate::types::time::Time;

/// How long faults stand still before the answers are compared with the truth. A replica needs a minute to notice a cut.
pub(super) const STILL: Duration = Duration::from_secs(100);
/// How long a promised failover may take.
pub(super) const FAILOVER: Duration = Duration::from_secs(90);

/// The seeds. `VEDETTE_SIM_ANSWERS` sets their number.
pub(super) fn seeds() -> Range<u64> {
    0..std::env::var("VEDETTE_SIM_ANSWERS").ok().and_then(|text| text.parse().ok()).unwrap_or(300)
}

#[derive(Debug)]
pub(super) struct Claims {
    pub(super) primary: String,
    pub(super) can_write: bool,
    pub(super) would_fail_over: bool,
    pub(super) needs_no_action: bool,
    /// The answers, for the report of a failure.
    pub(super) lines: [String; 3],
}

impl Claims {
    pub(super) fn of(engine: &mut Engine, group: &str, now: Time) -> Option<Self> {
        let explanation = engine.explain(&[group.to_owned()], now).pop()?;
        let line = |answer: &Answer| answer.line.render(explanation.facts.now, &|at| at.to_string());
        let lines = [&explanation.can_write, &explanation.doing, &explanation.advice].map(line);
        Some(Self {
            primary: explanation.facts.primary.address.clone(),
            can_write: lines[0].starts_with("yes"),
            would_fail_over: lines[1].contains("a failover would work"),
            needs_no_action: lines[2].starts_with("do nothing"),
            lines,
        })
    }
}

/// Runs all seeds. `run` returns the claims that it has confirmed, or one that is false.
pub(super) fn check_all(run: fn(u64) -> Result<Vec<Claims>, String>) {
    let (mut confirmed, mut wrong) = (Vec::new(), Vec::new());
    for seed in seeds() {
        match run(seed) {
            Ok(claims) => confirmed.extend(claims),
            Err(what) => wrong.push(format!("seed {seed}: {what}")),
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    let kinds: [fn(&Claims) -> bool; 3] =
        [|one| one.can_write, |one| one.would_fail_over, |one| one.needs_no_action];
    for is_made in kinds {
        let count = confirmed.iter().filter(|claims| is_made(claims)).count();
        assert!(
            0 < count && count < confirmed.len(),
            "each claim must be made in some runs, and not in others"
        );
    }
}
