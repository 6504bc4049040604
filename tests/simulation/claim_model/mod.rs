//! Model check of the failover by Leases: two members with lagging watches fail a group over, repair it,
//! route its Service and crash, in every order of events within small bounds.
//!
//! The model uses the daemon's real failover state machine. It adds an API server whose answers can be lost,
//! data nodes that carry out commands late or restart without their data, members that crash or are
//! suspended, and administrators who delete the Lease or edit the Service. Each safety rule is also switched
//! off once, to show that an invariant is violated without it.

mod fleet;
mod world;

use fleet::{Budget, Fleet};
use stateright::{Checker, HasDiscoveries, Model};
use vedette_engine::engine::leases::failover::{Rule, Rules};
use world::{INVARIANTS, Invariant};

fn name(invariant: Invariant) -> &'static str {
    INVARIANTS.iter().find(|(which, _)| *which == invariant).unwrap().1
}

fn fleet(budget: Budget) -> Fleet {
    Fleet { members: 2, nodes: 2, service: false, budget, rules: Rules::default() }
}

/// Checks all reachable states. `states` is the minimum number of states. Fewer states mean that a mistake in
/// the model makes the check trivial.
fn check(model: Fleet, states: usize) {
    let checker = model.checker().threads(2).spawn_dfs().join();
    println!("{:?}: {} states", model.budget, checker.unique_state_count());
    for (_, name) in INVARIANTS {
        checker.assert_no_discovery(name);
    }
    assert!(checker.unique_state_count() >= states, "only {} states", checker.unique_state_count());
}

/// Checks that the invariant is violated without the rule, and that all invariants hold with it.
fn assert_rule_is_needed(rule: Rule, invariant: Invariant, model: Fleet) {
    let without = Fleet { rules: Rules::without(rule), ..model };
    let wanted = HasDiscoveries::AllOf([name(invariant)].into());
    let checker = without.checker().threads(2).finish_when(wanted).spawn_bfs().join();
    println!(
        "{rule:?}: {} states, {}",
        checker.unique_state_count(),
        checker.assert_any_discovery(name(invariant))
    );
    check(model, 100);
}

#[test]
fn invariants_hold_with_two_down_reports() {
    check(fleet(Budget { alarms: 2, ..Budget::default() }), 300);
}

#[test]
fn invariants_hold_with_a_down_report_and_a_lost_answer() {
    check(fleet(Budget { alarms: 1, losses: 1, jumps: 1, ..Budget::default() }), 20_000);
}

#[test]
fn invariants_hold_when_a_down_report_is_withdrawn() {
    check(fleet(Budget { alarms: 1, lapses: 1, ..Budget::default() }), 100);
}

#[test]
fn repairs_are_made_under_a_claim() {
    let budget = Budget { alarms: 1, repairs: 1, ..Budget::default() };
    assert_rule_is_needed(Rule::Repair, Invariant::NotDemoted, fleet(budget));
}

#[test]
fn only_fenced_nodes_are_relied_on() {
    let budget = Budget { alarms: 1, losses: 1, jumps: 1, ..Budget::default() };
    assert_rule_is_needed(Rule::Fence, Invariant::UndoneStays, fleet(budget));
}

#[test]
fn only_a_node_with_the_recorded_run_id_is_promoted() {
    let budget = Budget { alarms: 1, restarts: 1, jumps: 1, ..Budget::default() };
    assert_rule_is_needed(Rule::RunId, Invariant::CommittedHasData, fleet(budget));
}

#[test]
fn a_failover_is_undone_only_if_no_candidate_can_be_promoted_later() {
    let budget = Budget { alarms: 1, losses: 2, jumps: 1, ..Budget::default() };
    assert_rule_is_needed(Rule::Tried, Invariant::UndoneStays, fleet(budget));
}

#[test]
fn the_service_is_patched_after_a_direct_read() {
    let budget = Budget { alarms: 1, edits: 1, ..Budget::default() };
    assert_rule_is_needed(Rule::Route, Invariant::ServiceForward, Fleet { service: true, ..fleet(budget) });
}

#[test]
fn the_service_follows_two_commits_in_their_order() {
    check(Fleet { service: true, ..fleet(Budget { alarms: 2, ..Budget::default() }) }, 100_000);
}

#[test]
fn a_recreated_lease_has_later_epochs() {
    let budget = Budget { alarms: 1, deletions: 1, jumps: 1, ..Budget::default() };
    assert_rule_is_needed(Rule::Missing, Invariant::OneCommit, fleet(budget));
}

#[test]
fn a_claim_expires_for_its_holder_first() {
    let budget = Budget { alarms: 1, repairs: 1, jumps: 1, ..Budget::default() };
    assert_rule_is_needed(Rule::TwoThirds, Invariant::NotDemoted, fleet(budget));
}

#[test]
fn the_duration_of_a_claim_counts_from_the_start_of_the_lease_write() {
    let budget = Budget { alarms: 1, repairs: 1, jumps: 1, delays: 1, ..Budget::default() };
    assert_rule_is_needed(Rule::FromTheStart, Invariant::NotDemoted, fleet(budget));
}

#[test]
fn another_member_continues_after_a_crash() {
    check(fleet(Budget { alarms: 1, crashes: 1, jumps: 1, ..Budget::default() }), 5_000);
}

#[test]
fn invariants_hold_with_two_down_reports_and_a_repair() {
    check(fleet(Budget { alarms: 2, repairs: 1, ..Budget::default() }), 1_000);
}

#[test]
fn three_nodes_and_a_lost_answer() {
    let budget = Budget { alarms: 1, losses: 1, jumps: 1, ..Budget::default() };
    check(Fleet { nodes: 3, ..fleet(budget) }, 20_000);
}

/// Part of `make soak`.
#[test]
#[ignore = "half a million states and more"]
fn larger_bounds() {
    check(fleet(Budget { alarms: 1, repairs: 1, losses: 1, jumps: 1, ..Budget::default() }), 400_000);
    let budget = Budget { alarms: 1, losses: 1, jumps: 2, ..Budget::default() };
    check(fleet(budget), 20_000);
}
