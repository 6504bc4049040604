//! Scenarios in which an administrator accepts the loss of writes, while the members try in turn to fail over.

use std::time::Duration;

use super::{QUICK, SIZE, world};

#[test]
fn an_override_during_an_outage_without_a_replica_is_carried_out_once() {
    for member in 0..SIZE {
        for seconds in [3, 7, 30] {
            let mut world = world(30 + seconds, QUICK);
            world.wait_until_started();
            for pod in &mut world.pods {
                pod.redis.as_mut().unwrap().config.priority = 0;
            }
            world.kill_container(0);
            world.run_for(Duration::from_secs(seconds));
            let to = format!("{}:6379", world.pods[2].ip);
            let words = ["SENTINEL", "FAILOVER", "g", "TO", &to, "ACCEPT-LOSS"];
            let reply = world.command(member, &words).unwrap();
            assert_eq!(reply.text(), Some("OK"), "member {member}, after {seconds} s");
            world.wait_for("the named replica is the primary", 10, |world| world.agree_on(2));
            world.run_for(Duration::from_secs(60));
            assert!((0..SIZE).all(|at| world.switches(at) == 1));
        }
    }
}
