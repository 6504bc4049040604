//! Tests of the simulation itself: each deliberate mistake in the engine must violate the expected rule
//! within a few thousand seeds. Most need a few hundred.

use std::collections::BTreeMap;

use vedette_engine::engine::state::faults::Mistake;
use vedette_engine::sim::{Keep, Plan, run};

/// Maximum number of seeds per mistake.
const SEEDS: u64 = 6_000;

/// Runs seeds until one of `rules` is violated. Violations of other rules are only printed.
#[track_caller]
fn assert_detected(mistake: Mistake, rules: &[&str]) {
    let mut others: BTreeMap<&str, u64> = BTreeMap::new();
    for seed in 1..=SEEDS {
        let plan = Plan::from_seed(seed / 2).with_mistake(mistake);
        let plan = if seed.is_multiple_of(2) { plan.provoked() } else { plan };
        let Some(violation) = run(&plan, Keep::Nothing).violation else { continue };
        if rules.contains(&violation.rule) {
            println!(
                "{mistake:?}: seed {seed} violates '{}': {}; other violations before: {others:?}",
                violation.rule, violation.what
            );
            return;
        }
        *others.entry(violation.rule).or_default() += 1;
    }
    panic!("{mistake:?} violates none of {rules:?} in {SEEDS} seeds; other violations: {others:?}");
}

#[test]
fn a_vote_sent_before_it_is_saved() {
    assert_detected(Mistake::VoteBeforeSave, &["saved before it is sent", "one vote per group and epoch"]);
}

#[test]
fn an_election_with_one_vote_too_few() {
    assert_detected(Mistake::OneVoteShort, &["elected by a majority", "one leader per group and epoch"]);
}

#[test]
fn opinions_about_an_earlier_primary() {
    assert_detected(Mistake::OldOpinions, &["no failover without quorum"]);
}

#[test]
fn an_early_demotion_by_an_outdated_daemon() {
    assert_detected(Mistake::DemoteOnOldKnowledge, &["no early demotion by an outdated daemon"]);
}

#[test]
fn a_promotion_announced_before_it_is_saved() {
    assert_detected(Mistake::CommitBeforeSave, &["saved before it is sent"]);
}

#[test]
fn acting_while_a_newer_configuration_is_being_saved() {
    let rule = |plan: &Plan| run(plan, Keep::Nothing).violation.map(|violation| violation.rule);
    assert!((1..=30).map(Plan::rival_failovers).any(|plan| {
        assert_eq!(rule(&plan), None);
        rule(&plan.with_mistake(Mistake::ActWhileAdopting))
            == Some("data nodes follow the newest known primary")
    }));
}

#[test]
fn a_planned_switchover_that_does_not_wait_for_the_last_writes() {
    let rules = ["a planned switchover loses no write", "no acknowledged write is lost without a failover"];
    assert_detected(Mistake::PromoteBehind, &rules);
}

#[test]
fn a_forged_hello_that_is_followed() {
    assert_detected(Mistake::FollowUnverifiedHellos, &["no forged message moves a primary"]);
}
