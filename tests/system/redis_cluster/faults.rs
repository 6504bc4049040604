//! New addresses, new ids, and lost primaries.

use super::site::{KEYS, Site};
use crate::support::node::{REDIS, VALKEY, newest_redis, newest_valkey};

fn survive_new_addresses_and_ids(program: &'static str) {
    let mut site = Site::start(program, [3, 2]);
    site.move_all();
    site.settle();
    assert_eq!(site.readable(), KEYS);
    site.wait_for_replicas();

    let ((primary, heir), (_, replica)) = (site.roles(0), site.roles(1));
    site.replace(&primary);
    site.replace(&replica);
    site.settle();
    assert_eq!(site.roles(0).0, heir);
    assert_eq!(site.readable(), KEYS);
    assert_eq!(site.servers.view(site.index(&heir)).lines().count(), 6);
}

#[test]
fn redis_7_survives_new_addresses_and_ids() {
    survive_new_addresses_and_ids(REDIS);
}

#[test]
fn valkey_9_survives_new_addresses_and_ids() {
    survive_new_addresses_and_ids(newest_valkey());
}

#[test]
fn replicas_take_over_from_most_primaries_which_return_as_replicas() {
    let mut site = Site::start(newest_redis(), [3, 2]);
    let roles = [site.roles(0), site.roles(1)];
    roles.iter().for_each(|(primary, _)| site.kill(primary));
    site.drive("both replicas are primaries", usize::MAX, |round| {
        roles.iter().zip(&round.shards).all(|((_, replica), shard)| shard.0.as_ref() == Some(replica))
    });
    assert_eq!(site.events.first(), Some(&"Takeover"));
    assert_eq!(site.readable(), KEYS);
    roles.iter().for_each(|(primary, _)| site.revive(primary));
    site.settle();
    assert_eq!(site.readable(), KEYS);
}

#[test]
fn a_lost_shard_stays_unassigned_until_its_loss_is_accepted() {
    let mut site = Site::start(VALKEY, [3, 2]);
    let primary = site.roles(1).0;
    let lost: usize = site.ok(&primary, &["DBSIZE"]).text().parse().unwrap();
    site.replace("cache-1-0");
    site.replace("cache-1-1");
    site.driver.accepts_loss = Some("an earlier one".to_owned());
    let round = site
        .drive("nothing else is left to do", usize::MAX, |round| round.is_stalled && round.log.is_empty());
    assert!(round.message.contains("slots 5461-10921") && round.message.contains("backup"), "{round:?}");
    assert!(site.events.is_empty() && round.shards[1].0.is_none() && !round.shards[1].2, "{round:?}");
    site.driver.accepts_loss = round.loss;
    site.drive("the cluster is repaired by single commands", 1, |round| round.reason.is_empty());
    site.settle();
    assert_eq!(site.events, ["DataLossAccepted"]);
    assert_eq!(site.readable(), KEYS - lost);
}

#[test]
fn lone_primaries_with_keys_meet_only_if_their_slots_are_disjoint() {
    let mut site = Site::unformed(REDIS, [3, 1], None);
    for (shard, [first, last]) in [["0", "5460"], ["5461", "10921"], ["10922", "16383"]].iter().enumerate() {
        site.ok(&format!("cache-{shard}-0"), &["CLUSTER", "ADDSLOTSRANGE", first, last]);
    }
    site.fill();
    site.ok("cache-1-0", &["CLUSTER", "ADDSLOTS", "0"]);
    let round = site.drive("the others have met", usize::MAX, |round| round.log.is_empty());
    assert!(round.is_stalled && round.reason == "ForeignInstance", "{round:?}");
    assert!((0..3).any(|index| site.servers.view(index).lines().count() == 1));
    site.ok("cache-1-0", &["CLUSTER", "DELSLOTS", "0"]);
    site.settle();
    assert_eq!(site.readable(), KEYS);
}
