//! A model check of the election: all orders of events between a few daemons, within some bounds.
//!
//! The functions that vote, count votes and decide when a vote may be sent are the daemon's own. The model
//! adds a network that loses, repeats, delays and reorders messages, disks that are slow or fail, and
//! crashes. SENTINEL FAILOVER is left out, because it needs no vote.

mod daemon;
mod network;
mod symmetry;
mod vote;

use stateright::{Checker, HasDiscoveries, Model};
use vote::{Bug, Vote};

const ONE_LEADER: &str = "one leader per epoch";

const THREE: Vote =
    Vote { daemons: 3, quorum: 2, last_epoch: 1, crashes: 1, failures: 1, slow_disk: true, bug: Bug::None };

/// Checks all reachable states. `states` is the minimum number of states: fewer mean that a mistake in the
/// model makes the check trivial.
fn check(model: Vote, states: usize) {
    let checker = model.checker().threads(2).symmetry().spawn_dfs().join();
    checker.assert_properties();
    println!("{model:?}: {} states", checker.unique_state_count());
    assert!(checker.unique_state_count() >= states, "only {} states", checker.unique_state_count());
}

/// Checks that the mistake in the model leads to two leaders in one epoch, and that the same model without it
/// doesn't. This shows that the check can fail.
fn assert_two_leaders_found(model: Vote) {
    let wanted = HasDiscoveries::AllOf([ONE_LEADER].into());
    let checker = model.checker().threads(2).finish_when(wanted).spawn_bfs().join();
    println!("{}", checker.assert_any_discovery(ONE_LEADER));
    let checker = Vote { bug: Bug::None, ..model }.checker().threads(2).symmetry().spawn_dfs().join();
    checker.assert_no_discovery(ONE_LEADER);
}

#[test]
fn one_epoch_of_three_daemons_with_any_quorum() {
    for quorum in 1..=3 {
        check(Vote { quorum, crashes: 2, ..THREE }, 5_000);
    }
}

#[test]
fn two_epochs_with_a_crash() {
    check(Vote { last_epoch: 2, failures: 0, slow_disk: false, ..THREE }, 200_000);
}

#[test]
fn two_epochs_with_a_failed_write() {
    check(Vote { last_epoch: 2, crashes: 0, slow_disk: false, ..THREE }, 200_000);
}

#[test]
fn four_and_five_daemons() {
    check(Vote { daemons: 4, failures: 0, ..THREE }, 10_000);
    check(Vote { daemons: 5, failures: 0, crashes: 0, ..THREE }, 20_000);
}

/// Part of `make soak`. The variables enlarge the model; it can then run for hours.
#[test]
#[ignore = "millions of states"]
fn a_large_model_with_bounds_from_the_environment() {
    let wanted = |name: &str, default| std::env::var(name).map_or(default, |text| text.parse().unwrap());
    let epochs = wanted("VEDETTE_MODEL_EPOCHS", 2);
    check(
        Vote {
            daemons: wanted("VEDETTE_MODEL_DAEMONS", 3),
            last_epoch: u64::try_from(epochs).unwrap(),
            crashes: wanted("VEDETTE_MODEL_CRASHES", 1),
            failures: wanted("VEDETTE_MODEL_FAILURES", 1),
            ..THREE
        },
        200_000,
    );
}

#[test]
fn a_vote_sent_before_it_is_saved_is_detected() {
    assert_two_leaders_found(Vote { bug: Bug::VoteSentBeforeSaved, ..THREE });
}

#[test]
fn votes_requested_before_the_own_vote_is_saved_are_detected() {
    assert_two_leaders_found(Vote { bug: Bug::VotesRequestedBeforeSaved, ..THREE });
}

#[test]
fn a_leader_with_a_quorum_but_no_majority_is_detected() {
    assert_two_leaders_found(Vote { quorum: 1, bug: Bug::QuorumIsEnough, ..THREE });
    assert_two_leaders_found(Vote {
        daemons: 4,
        quorum: 2,
        failures: 0,
        crashes: 0,
        bug: Bug::QuorumIsEnough,
        ..THREE
    });
}

#[test]
fn a_second_vote_in_one_epoch_is_detected() {
    assert_two_leaders_found(Vote { bug: Bug::LastRequestWins, ..THREE });
}
