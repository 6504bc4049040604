//! Scenarios in which the primary stops answering for a moment.

use std::time::Duration;

use super::{claimant, world};

#[test]
fn a_switchover_waits_for_a_primary_that_stalls_for_less_than_two_seconds() {
    for millis in [800, 1500, 1800] {
        let mut world =
            world(7, &[("vedette.dev/quorum", "2"), ("vedette.dev/down-after-milliseconds", "30000")]);
        world.wait_until_started();
        world.pods[0].frozen = true;
        assert_eq!(world.command(0, &["SENTINEL", "FAILOVER", "g"]).unwrap().text(), Some("OK"));
        world.run_for(Duration::from_millis(millis));
        assert_eq!(claimant(&world), Some(0), "after {millis} ms");
        world.resume(0);
        world.wait_for("a replica is the primary", 3, |world| world.agree_on(1) || world.agree_on(2));
        assert!(!world.log.iter().any(|line| line.contains("is forced")));
    }
}
