//! The seeds that the simulations run.
//!
//! By default they begin at 1, so the same sources give the same result. `make soak` plays other seeds.
//!
//! `VEDETTE_SIM_SEED=N` runs one seed, `VEDETTE_SIM_RUNS=N` runs N seeds, `VEDETTE_SIM_FROM=N` begins at seed
//! N. `VEDETTE_SIM_LIST=1` continues after a failure and lists every seed that fails.
//! `VEDETTE_SIM_TRACE=FILE` writes the whole trace of a failure to a file.

/// Number of seeds of each simulation in `make test-all`.
pub(crate) const RUNS: u64 = 3_000;

/// The number in an environment variable, if it is set.
pub(crate) fn number(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name}: '{text}' isn't a number")))
}

/// The first seed and the number of seeds.
pub(crate) fn seeds() -> (u64, u64) {
    if let Some(seed) = number("VEDETTE_SIM_SEED") {
        return (seed, 1);
    }
    let first = number("VEDETTE_SIM_FROM").unwrap_or(1);
    (first, number("VEDETTE_SIM_RUNS").unwrap_or(RUNS))
}

/// The command that repeats one seed; `simulation` is the module of the test.
pub(crate) fn repeat(simulation: &str, seed: u64) -> String {
    format!("Repeat it: VEDETTE_SIM_SEED={seed} make simulation TESTS={simulation}")
}
