//! The seeds that the simulations run.
//!
//! `VEDETTE_SIM_SEED=N` runs one seed, `VEDETTE_SIM_RUNS=N` runs N seeds, `VEDETTE_SIM_FROM=N` begins at seed
//! N. `VEDETTE_SIM_LIST=1` continues after a failure and lists every seed that fails.
//! `VEDETTE_SIM_TRACE=FILE` writes the whole trace of a failure to a file.

use std::process::Command;

/// Number of seeds of each simulation in `make test`.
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
    let first = number("VEDETTE_SIM_FROM").unwrap_or_else(first_of_commit);
    (first, number("VEDETTE_SIM_RUNS").unwrap_or(RUNS))
}

/// The command that repeats one seed; `simulation` is the module of the test.
pub(crate) fn repeat(simulation: &str, seed: u64) -> String {
    format!("Repeat it: VEDETTE_SIM_SEED={seed} make simulation TESTS={simulation}")
}

/// Derives the first seed from the commit's hash, so each commit runs different seeds. Returns 1 outside a
/// git checkout.
fn first_of_commit() -> u64 {
    let git =
        Command::new("git").args(["rev-parse", "HEAD"]).current_dir(env!("CARGO_MANIFEST_DIR")).output();
    let hash = git.map(|output| String::from_utf8_lossy(&output.stdout).into_owned()).unwrap_or_default();
    hash.get(..8).and_then(|start| u64::from_str_radix(start, 16).ok()).unwrap_or(1)
}
