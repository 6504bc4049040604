use super::*;
use crate::types::explanation::strict_facts::{OtherSetting, UncountedNode};
use crate::types::explanation::tests::{healthy, lines};
use crate::types::explanation::{Activity, Explanation, Lost, Obstacle, Status, Writes};

const NODES: [&str; 3] = ["10.0.1.1:6379", "10.0.2.1:6379", "10.0.3.1:6379"];

fn explained(change: impl FnOnce(&mut Facts, &mut StrictFacts)) -> Explanation {
    let settings = |address: &str| NodeSettings {
        address: address.to_owned(),
        min_replicas: Some(1),
        max_lag: Some(2),
        backlog_ttl: Some(0),
        error: None,
    };
    let mut strict = StrictFacts {
        wanted: 1,
        in_force: true,
        replicas: 1,
        nodes: 3,
        counting: vec![NODES[1].to_owned(), NODES[2].to_owned()],
        settings: NODES.map(settings).into(),
        ..StrictFacts::default()
    };
    let mut facts = healthy();
    change(&mut facts, &mut strict);
    Explanation::new(Facts { strict: Some(strict), ..facts })
}

fn other(wanted: Option<u32>, lacks_strict: bool) -> Vec<OtherSetting> {
    vec![OtherSetting { address: "10.0.2.10:26379".to_owned(), wanted, lacks_strict }]
}

fn lose_a_replica(facts: &mut Facts, strict: &mut StrictFacts) {
    facts.replicas[1].node.down = true;
    facts.replicas[1].obstacle = Some(Obstacle::Down { since: None });
    strict.counting.pop();
    strict.uncounted.push(UncountedNode { node: NODES[2].to_owned(), why: "does not answer".to_owned() });
    strict.refusal = Some("Failover of 'orders' waits".to_owned());
}

#[test]
fn a_group_with_all_that_it_needs_is_protected() {
    let explanation = explained(|_, _| {});
    assert_eq!((explanation.status, &explanation.checkup.findings[..]), (Status::Ok, &[][..]));
    assert_eq!(
        explanation.protection.unwrap().text,
        "protected: no failover loses a write that WAIT 1 confirmed"
    );
    assert_eq!(Explanation::new(healthy()).protection, None);
    let with_a_daemon_down =
        explained(|facts, strict| (facts.daemons[1].down, strict.daemons) = (true, other(None, false)));
    assert_eq!(with_a_daemon_down.protection.unwrap().state, ProtectionState::Protected);
}

#[test]
fn each_gap_has_its_reason_and_a_remedy() {
    type Change = fn(&mut Facts, &mut StrictFacts);
    let cases: [(Change, &str); 13] = [
        (
            |_, s| s.daemons = other(None, true),
            "not protected, because the daemon 10.0.2.10:26379 has no strict",
        ),
        (
            |_, s| s.daemons = other(Some(2), false),
            "not protected, because the daemon 10.0.2.10:26379 has the setting",
        ),
        (
            |_, s| s.daemons = other(None, false),
            "unknown, because the daemon 10.0.2.10:26379 has not reported",
        ),
        (|_, s| s.nodes = 2, "not protected, because the group has 2 of the 3 data nodes"),
        (
            |_, s| s.settings[2].min_replicas = Some(0),
            "not protected, because 10.0.3.1:6379 has min-replicas-to-write 0",
        ),
        (
            |_, s| s.settings[0].max_lag = Some(0),
            "not protected, because 10.0.1.1:6379 has min-replicas-max-lag 0",
        ),
        (
            |_, s| s.settings[1].backlog_ttl = Some(3600),
            "not protected, because 10.0.2.1:6379 has repl-backlog-ttl 3600",
        ),
        (
            |f, _| (f.replicas[1].priority, f.replicas[1].node.reported_at) = (0, Some(1)),
            "not protected, because 10.0.3.1:6379 has replica-priority 0",
        ),
        (|_, s| s.in_force = false, "not protected, because the daemons have no record"),
        (
            |_, s| s.outside.push("10.0.9.9:6379".to_owned()),
            "not protected, because the replica 10.0.9.9:6379 is not",
        ),
        (
            |_, s| s.outside.push("10.0.9.9:0".to_owned()),
            "not protected, because the primary counts a client on 10.0.9.9",
        ),
        (
            |_, s| s.settings[1].error = Some("NOPERM".to_owned()),
            "unknown, because 10.0.2.1:6379 refuses CONFIG GET",
        ),
        (|_, s| s.settings[1].max_lag = None, "unknown, because 10.0.2.1:6379 has not reported its settings"),
    ];
    for (change, expected) in cases {
        let explanation = explained(change);
        let text = &explanation.protection.as_ref().unwrap().text;
        assert!(text.starts_with(expected), "{text}");
        let [finding] = &explanation.checkup.findings[..] else { panic!("{:?}", explanation.checkup) };
        assert_eq!(explanation.status == Status::AtRisk, text.starts_with("not protected"), "{text}");
        assert!(!finding.remedy.is_empty() && !finding.command.contains("rewrite"), "{finding:?}");
        assert_eq!(lines(&explanation)[1], "watching; a failover would work");
    }
}

#[test]
fn too_few_nodes_that_count_prevent_a_failover() {
    let explanation = explained(lose_a_replica);
    assert_eq!(
        lines(&explanation)[1],
        "watching; a failover would fail: too few data nodes count for strict mode"
    );
    assert!(!explanation.row().could_fail_over);
    let facts = explained(|_, _| {}).facts;
    assert_eq!(facts.without(&Lost::Node(NODES[2].to_owned())).promoted, None);
    assert_eq!(facts.without(&Lost::Daemon("3".to_owned())).promoted.as_deref(), Some(NODES[1]));
}

#[test]
fn a_refusal_offers_the_missing_node_first_and_then_the_loss() {
    let explanation = explained(|facts, strict| {
        lose_a_replica(facts, strict);
        strict.parked.push(NODES[1].to_owned());
        (facts.primary.down, facts.primary.down_since) = (true, Some(900_000));
        facts.daemons.iter_mut().for_each(|daemon| daemon.reports_down = true);
        facts.writes = Writes::Down { since: Some(895_000) };
        facts.activity = Activity::WaitingForTurn { until: 1_001_000 };
    });
    assert_eq!(explanation.status, Status::NoPrimary);
    assert_eq!(lines(&explanation)[1], "waiting: too few data nodes count for strict mode");
    let [back, accept] = &explanation.remedies[..] else { panic!("{:?}", explanation.remedies) };
    assert_eq!((back.short.as_str(), back.loses), ("Bring 10.0.1.1:6379 or 10.0.3.1:6379 back", false));
    assert!(accept.loses && accept.command.contains("--to 10.0.2.1:6379 --accept-loss"), "{accept:?}");
}

#[test]
fn a_parked_node_is_called_parked() {
    let explanation = explained(|facts, strict| {
        facts.replicas[1].linked = false;
        facts.replicas[1].node.reported_at = Some(1);
        strict.parked.push(NODES[2].to_owned());
    });
    let findings = &explanation.checkup.findings;
    let about_link = findings.iter().find(|finding| finding.check == "replication").unwrap();
    assert!(about_link.why.starts_with("10.0.3.1:6379 is parked"), "{findings:?}");
}

#[test]
fn a_group_is_not_protected_if_its_next_primary_would_refuse_writes() {
    let too_high = explained(|_, strict| strict.settings[1].min_replicas = Some(2));
    assert_eq!(too_high.checkup.findings[0].short, "Set min-replicas-to-write to 1");
    // With 'strict 2' two of four nodes suffice for a failover, but not for a write.
    let growing = explained(|_, strict| {
        (strict.wanted, strict.replicas, strict.nodes) = (2, 2, 4);
        strict.settings.iter_mut().for_each(|node| node.min_replicas = Some(2));
        strict
            .uncounted
            .push(UncountedNode { node: "10.0.4.1:6379".to_owned(), why: "is loading its data".to_owned() });
    });
    assert_eq!(growing.checkup.findings[0].short, "Repair the replicas of orders");
    for explanation in [too_high, growing] {
        let text = explanation.protection.unwrap().text;
        assert!(
            text.starts_with("not protected, because 10.0.2.1:6379 has min-replicas-to-write 2"),
            "{text}"
        );
    }
}

#[test]
fn missing_marks_are_advice_and_a_skipped_wait_is_named() {
    let explanation = explained(|_, strict| {
        (strict.lacks_marks, strict.skips_wait) = (Some("NOPERM".to_owned()), true);
    });
    let protection = explanation.protection.as_ref().unwrap();
    assert_eq!(protection.state, ProtectionState::Protected);
    assert!(protection.text.ends_with("two primaries can accept unconfirmed writes"), "{protection:?}");
    assert!(serde_json::to_string(&explanation).unwrap().contains("compare append-only files: NOPERM"));
}
