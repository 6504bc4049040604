use super::*;
use crate::protocol::resp::Reply;
use crate::types::explanation::tests::{healthy, lines};
use crate::types::explanation::{
    ConfigReplies, Explanation, Facts, Obstacle, Promotion, RulesReader, Status,
};

const NODES: [&str; 3] = ["10.0.1.1:6379", "10.0.2.1:6379", "10.0.3.1:6379"];
const GUARD: &str = "min_slaves_good_slaves:0\r\n";

/// A node's lines of INFO, and its settings as `name=value`.
type Described<'a> = (&'a str, &'a str);

fn group(nodes: [Described<'_>; 3], password: Option<&str>) -> Facts {
    let mut facts = healthy();
    let mut reader = RulesReader::new(password);
    facts.access.node_password = nodes.iter().any(|(_, settings)| settings.contains("masterauth"));
    for (address, (lines, settings)) in NODES.into_iter().zip(nodes) {
        let words = settings.split([' ', '=']).map(|word| Reply::bulk(word.to_owned()));
        let mut config = ConfigReplies::default();
        config.read(&Reply::Array(words.collect()));
        let info = format!("redis_version:7.2.4\r\nrun_id:a\r\nrole:slave\r\n{lines}");
        facts.access.nodes.push(reader.rules(address.to_owned(), info.as_bytes(), &config).unwrap());
    }
    facts
}

fn lose_a_replica(facts: &mut Facts) {
    facts.replicas[1].node.down = true;
    facts.replicas[1].obstacle = Some(Obstacle::Down { since: None });
}

fn answer(facts: &Facts, promotion: Promotion) -> String {
    match facts.worst_outlook(promotion).unwrap() {
        Outlook::Accepts => "yes".to_owned(),
        Outlook::Unknown(why) => format!("unknown: {}", why.text()),
        Outlook::Refuses(why) => format!("no: {}", why.text()),
    }
}

#[test]
fn the_old_primary_counts_only_after_a_switchover() {
    let mut facts = group([(GUARD, "min-replicas-to-write=1"); 3], None);
    assert_eq!(answer(&facts, Promotion::Failover), "yes");
    lose_a_replica(&mut facts);
    assert_eq!(answer(&facts, Promotion::Switchover), "yes");
    let why = "10.0.2.1:6379 has min-replicas-to-write 1 and would have no replica";
    assert_eq!(answer(&facts, Promotion::Failover), format!("no: {why}"));
    let explanation = Explanation::new(facts);
    assert_eq!(lines(&explanation)[1], format!("watching; a failover would end without writes: {why}"));
    assert_eq!(explanation.status, Status::AtRisk);
    assert!(!explanation.row().could_fail_over && explanation.facts.could_promote());
}

#[test]
fn an_unknown_number_is_neither_yes_nor_a_failure() {
    let mut facts = group([(GUARD, ""); 3], None);
    assert_eq!(facts.would_failover_work(), None);
    let explanation = Explanation::new(facts.clone());
    assert_eq!(explanation.status, Status::Advice);
    assert!(lines(&explanation)[1].contains("uncertain"));
    lose_a_replica(&mut facts);
    assert_eq!(facts.would_failover_work(), Some(false));
    assert_eq!(group([("", ""); 3], None).would_failover_work(), Some(true));
}

#[test]
fn each_replica_that_may_be_promoted_must_accept_writes() {
    for (last, expected) in [
        (
            (GUARD, "min-replicas-to-write=2"),
            "no: 10.0.3.1:6379 has min-replicas-to-write 2 and would have 1 replica",
        ),
        (("", "min-replicas-to-write=2 min-replicas-max-lag=0"), "yes"),
        (
            ("maxmemory:5\r\nused_memory:9\r\nmaxmemory_policy:noeviction\r\n", ""),
            "no: 10.0.3.1:6379 has more data",
        ),
        (
            ("maxmemory:5\r\nused_memory:9\r\nmaxmemory_policy:allkeys-lru\r\ndb0:keys=9,expires=0,\r\n", ""),
            "yes",
        ),
        (
            (
                "maxmemory:5\r\nused_memory:9\r\nmaxmemory_policy:volatile-lru\r\ndb0:keys=9,expires=1,\r\n",
                "",
            ),
            "unknown",
        ),
        (("aof_enabled:1\r\naof_last_write_status:err\r\n", ""), "no: 10.0.3.1:6379 has failed to write"),
        (("redis_version:6.2.0\r\nrdb_last_bgsave_status:err\r\n", ""), "unknown"),
    ] {
        let mut facts = group([("", ""), ("", ""), last], None);
        let found = answer(&facts, Promotion::Failover);
        assert!(found.starts_with(expected), "{last:?}: {found}");
        facts.replicas[1].priority = 200;
        assert_eq!(answer(&facts, Promotion::Failover), "yes", "{last:?}");
    }
}

#[test]
fn a_follower_must_be_able_to_log_in() {
    const BY_DEFAULT: &str = "requirepass=a masterauth=a";
    const BY_USER: &str = "requirepass= masteruser=u masterauth=a";
    for (primary, replicas, expected) in [
        (BY_DEFAULT, BY_DEFAULT, "yes"),
        ("requirepass=a masterauth=", BY_DEFAULT, "no: has no masterauth"),
        ("requirepass=a masterauth=old", BY_DEFAULT, "unknown: may refuse"),
        ("requirepass=a masterauth=working", BY_DEFAULT, "yes"),
        ("requirepass=a masterauth=a tls-replication=yes", BY_DEFAULT, "no: than the next primary"),
        (BY_USER, BY_USER, "yes"),
        ("requirepass= masterauth=a", BY_USER, "no: has no masteruser"),
        ("requirepass= masteruser=u masterauth=", BY_USER, "no: has no masterauth"),
        ("x=x", BY_DEFAULT, "unknown: has not shown its masterauth"),
    ] {
        let [primary, replicas] = [primary, replicas].map(|login| format!("min-replicas-to-write=1 {login}"));
        let mut facts = group([(GUARD, &primary), (GUARD, &replicas), (GUARD, &replicas)], Some("working"));
        assert_eq!(answer(&facts, Promotion::Failover), "yes", "{primary}");
        lose_a_replica(&mut facts);
        let found = answer(&facts, Promotion::Switchover);
        let (start, end) = expected.split_once(": ").unwrap_or((expected, ""));
        assert!(found.starts_with(start) && found.ends_with(end), "{primary}: {found}");
        assert!(!serde_json::to_string(&facts).unwrap().contains("working"));
    }
}

#[test]
fn a_replica_without_a_link_is_not_counted_on() {
    let mut facts = group([(GUARD, "min-replicas-to-write=1"); 3], None);
    facts.replicas[1].linked = false;
    assert!(
        answer(&facts, Promotion::Failover).ends_with("because 10.0.3.1:6379 has no link to the primary")
    );
    assert_eq!(facts.would_failover_work(), None);
}

#[test]
fn another_fleet_key_is_named_instead_of_a_lower_quorum() {
    let mut facts = healthy();
    facts.daemons.truncate(1);
    facts.access.other_fleet_keys.push("10.0.2.10:26379".to_owned());
    let explanation = Explanation::new(facts);
    let finding = &explanation.checkup.findings[0];
    assert!(finding.why.contains("differs from that of 10.0.2.10:26379"), "{finding:?}");
    assert_eq!(finding.remedy, "Give all daemons the same key in 'vedette fleet-key-file'.");
}
