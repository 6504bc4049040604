//! Tests of the records of failovers.

use super::*;
use crate::types::action::Level;
use crate::types::ids::GroupName;

const PRIMARY: &str = "master m 10.0.0.1 6379";
const REPLICA: &str = "slave 10.0.0.2:6379 10.0.0.2 6379 @ m 10.0.0.1 6379";
const SWITCH: &str = "m 10.0.0.1 6379 10.0.0.2 6379";

fn play(recorder: &mut Recorder, events: &[(u64, &'static str, &str)]) {
    for (at, name, payload) in events {
        let group = Some(GroupName::from("m"));
        let event = Event {
            level: Level::Warning,
            name,
            payload: (*payload).to_owned(),
            group,
            run_id: None,
            epoch: 4,
        };
        let now = Time::from_millis(*at);
        recorder.record(&event, &Circumstances { now, wall: 1_000_000 + at, facts: &|| None });
    }
}

#[test]
fn the_leader_sees_every_phase() {
    let mut recorder = Recorder::default();
    let first = [(1000, "+sdown", PRIMARY), (1004, "+odown", "master m 10.0.0.1 6379 #quorum 2/3")];
    play(&mut recorder, &first);
    assert_eq!(recorder.records("m")[0].result, None, "it runs");
    play(
        &mut recorder,
        &[
            (1005, "+try-failover", PRIMARY),
            (1015, "+elected-leader", PRIMARY),
            (1016, "+selected-slave", REPLICA),
            (1038, "+promoted-slave", REPLICA),
            (1097, "+switch-master", SWITCH),
        ],
    );
    let records = recorder.records("m");
    assert_eq!(records.len(), 1);
    let record = &records[0];
    let steps: Vec<_> = record.steps.iter().map(|step| (step.phase.name(), step.took_us.unwrap())).collect();
    let expected = [
        ("detect", 0),
        ("agree", 4000),
        ("elect", 10_000),
        ("select", 1000),
        ("promote", 22_000),
        ("reconfigure", 59_000),
    ];
    assert_eq!(steps, expected);
    assert_eq!((record.epoch, record.to.as_deref()), (4, Some("10.0.0.2:6379")));
    assert_eq!((record.without_primary_us, record.took_us), (Some(38_000), Some(97_000)));
    assert_eq!(record.result.as_deref(), Some("switched"));
}

#[test]
fn an_attempt_without_a_replica_is_followed_by_another() {
    let mut recorder = Recorder::default();
    play(
        &mut recorder,
        &[
            (1000, "+sdown", PRIMARY),
            (1004, "+odown", "master m 10.0.0.1 6379 #quorum 2/3"),
            (1005, "+try-failover", PRIMARY),
            (1015, "+elected-leader", PRIMARY),
            (1265, "-failover-abort-no-good-slave", PRIMARY),
        ],
    );
    let results = |recorder: &Recorder| {
        recorder.records("m").into_iter().map(|record| record.result.clone()).collect::<Vec<_>>()
    };
    assert_eq!(results(&recorder), [None, Some("no_good_replica".to_owned())]);
    play(&mut recorder, &[(9000, "-sdown", PRIMARY)]);
    assert_eq!(results(&recorder), [Some("no_good_replica".to_owned())], "the primary came back");
}

#[test]
fn a_follower_knows_the_leader_and_the_new_primary() {
    let mut recorder = Recorder::default();
    play(
        &mut recorder,
        &[(1000, "+sdown", PRIMARY), (1010, "+vote-for-leader", "abc 9"), (1030, "+switch-master", SWITCH)],
    );
    let record = recorder.records("m").remove(0);
    assert_eq!((record.leader.as_str(), record.epoch, record.without_primary_us), ("abc", 9, Some(30_000)));
}

#[test]
fn a_daemon_without_a_vote_names_the_daemon_that_announced_the_new_primary() {
    let update = (1020, "+config-update-from", "sentinel abc 10.0.0.9 26379 @ m 10.0.0.1 6379");
    let vote = [(1000, "+sdown", PRIMARY), (1010, "+vote-for-leader", "def 4")];
    for (before, leader) in [(0, "10.0.0.9:26379"), (1, "10.0.0.9:26379"), (2, "def")] {
        let mut recorder = Recorder::default();
        play(&mut recorder, &vote[..before]);
        play(&mut recorder, &[update, (1030, "+switch-master", SWITCH)]);
        let record = recorder.records("m").remove(0);
        assert_eq!((record.leader.as_str(), record.from.as_str()), (leader, "10.0.0.1:6379"));
    }
}

#[test]
fn the_phases_from_a_lease_follow_the_own_ones() {
    let mut recorder = Recorder::default();
    play(&mut recorder, &[(1000, "+sdown", PRIMARY), (1030, "+switch-master", SWITCH)]);
    let own = recorder.records("m").remove(0);
    let promote =
        FailoverStep { phase: StepName::Promote, at_us: 2000, took_us: Some(40_000), detail: String::new() };
    let leased = FailoverRecord {
        started_at: own.started_at + 10,
        leader: "abc".to_owned(),
        took_us: Some(42_000),
        steps: vec![promote],
        ..(*own).clone()
    };
    let whole = own.completed_by(&leased);
    let steps: Vec<_> =
        whole.steps.iter().map(|step| (step.phase.name(), step.at_us, step.took_us)).collect();
    assert_eq!(
        steps,
        [("detect", 0, Some(0)), ("agree", 0, Some(10_000)), ("promote", 12_000, Some(40_000))]
    );
    assert_eq!((whole.leader.as_str(), whole.took_us), ("abc", Some(52_000)));
}

#[test]
fn no_record_keeps_running_after_the_outage() {
    let endings: [&[&str]; 3] =
        [&["-monitor"], &["+reset-master"], &["-sdown", "-failover-abort-not-elected"]];
    for ending in endings {
        let mut recorder = Recorder::default();
        for name in ["+sdown", "+try-failover"].iter().chain(ending) {
            play(&mut recorder, &[(1000, name, PRIMARY)]);
        }
        assert!(recorder.running.is_empty(), "{ending:?}");
    }
}

#[test]
fn old_records_are_removed() {
    let mut recorder = Recorder::default();
    for number in 0..MOST_PER_GROUP as u64 + 5 {
        play(&mut recorder, &[(number * 10, "+sdown", PRIMARY), (number * 10 + 5, "+switch-master", SWITCH)]);
    }
    let records = recorder.records("m");
    assert_eq!((records.len(), records[99].started_at), (MOST_PER_GROUP, 1_000_050));
    assert_eq!(recorder.order.len(), MOST_PER_GROUP);
}

#[test]
fn a_loss_belongs_to_the_failover_that_replaced_the_node_or_has_its_own_record() {
    let mut recorder = Recorder::default();
    play(&mut recorder, &[(1000, "+sdown", PRIMARY), (1097, "+switch-master", SWITCH)]);
    let discarded = Discarded { bytes: Some(7), snapshot: None };
    let results = ["10.0.0.1:6379", "10.0.0.2:6379"]
        .map(|node| recorder.add_discarded("m", node, &discarded, 0).unwrap().result.unwrap());
    assert_eq!(results, ["switched", WRITES_DISCARDED]);
    assert_eq!(recorder.records("m").len(), 2);
    let other = recorder.add_discarded("m", "10.0.0.3:6379", &discarded, 0).unwrap();
    assert_eq!(recorder.records("m").iter().filter(|record| record.is_same(&other)).count(), 1);
}
