//! The differential simulation of the failover policy.
//!
//! Each seed is one incident, which is played with votes, with Leases, and with a reference: votes with all rules
//! switched off, which leaves redis-sentinel's rule. A mode must not end worse than the reference or the other mode,
//! except in the [`accepted`] kinds of scenario, and each rule must improve some scenario.
//!
//! `VEDETTE_SIM_DIFFERENTIAL` sets the number of seeds, and `VEDETTE_SIM_FROM` the first one. `VEDETTE_SIM_SEED` plays one
//! seed and prints its logs.

mod accepted;
mod client;
mod incidents;
mod outcome;
mod play;
mod report;
mod scenario;
mod steps;

use self::report::{Report, Trial};

const SEEDS: u64 = 60;

fn number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|text| text.parse().unwrap())
}

#[test]
fn no_mode_is_worse_than_the_reference_and_each_rule_helps() {
    let only_seed = number("VEDETTE_SIM_SEED");
    let first = only_seed.or(number("VEDETTE_SIM_FROM")).unwrap_or(0);
    let count = if only_seed.is_some() { 1 } else { number("VEDETTE_SIM_DIFFERENTIAL").unwrap_or(SEEDS) };
    let mut report = Report::new();
    for seed in first..first + count {
        let trial = Trial::play(incidents::draw(seed));
        if only_seed.is_some() {
            println!("{}{trial}", trial.logs());
        }
        report.add(&trial);
    }
    println!("{count} scenarios\n{report}");
    let failures = report.failures();
    assert!(
        failures.is_empty(),
        "{}\n{} scenarios fail. VEDETTE_SIM_SEED=SEED shows the logs of one.",
        failures.join("\n"),
        failures.len()
    );
    // A smaller sample may lack the scenarios of a rule.
    if count >= SEEDS {
        let useless = report.useless_rules();
        assert!(useless.is_empty(), "these rules improve no scenario: {useless:?}");
    }
}
