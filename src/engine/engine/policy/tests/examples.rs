//! For each rule, scenarios in which it helps, and their mirror images.

use super::*;
use crate::protocol::copy::Place;

/// The verdict in a few words, and the rules that it names.
#[track_caller]
fn expect(situation: Situation, expected: &str) {
    let decision = decide(&situation);
    let verdict = match &decision.verdict {
        Verdict::Keep => "keep".to_owned(),
        Verdict::Promote { node, .. } => node.clone(),
        Verdict::AwaitLoading { node } => format!("await {node}"),
        Verdict::Wait { until } => format!("{:?}", until.since(NOW)),
        Verdict::NeedsPerson(refusal) => format!("{refusal:?}"),
    };
    let rules = decision.rules.names().map(|names| format!(" by {names}")).unwrap_or_default();
    assert_eq!(verdict + &rules, expected, "{decision:#?}");
}

fn preferred(node: NodeFacts) -> NodeFacts {
    node.with(|it| it.report.priority = 1)
}

#[test]
fn a_promoted_replica_stays_only_if_the_primary_had_stopped() {
    let beside = |when| group(dead(), &[preferred(complete()), promoted(when)]);
    expect(beside(Promotion::AfterPrimaryStopped), "b by manual-promotion");
    expect(beside(Promotion::AfterPrimaryStopped).with(|it| it.is_paused = true), "b by manual-promotion");
    expect(beside(Promotion::BesidePrimary), "a");
}

#[test]
fn a_restarted_primary_is_replaced_only_on_proof_and_in_time() {
    let outdated = || group(serving(with_rdb(500)), &[complete()]);
    expect(outdated(), "a by returning-primary");
    expect(outdated().with(|it| it.primary.restart.as_mut().unwrap().served_for = COMPARISON_TIME), "keep");
    expect(outdated().with(|it| it.primary.server.history.started_in_pause = true), "keep");
    expect(outdated().with(|it| it.replicas[0].report.priority = 0), "keep");
    for server in [with_rdb(REPORTED), with_aof("own"), loading()] {
        expect(group(serving(server), &[complete()]), "keep");
    }
    expect(group(parked(with_aof("own")), &[running(500, 4)]), "primary by returning-primary");
}

#[test]
fn an_empty_primary_is_replaced_by_saved_data_but_not_by_a_leftover_file() {
    let file = |has_persisted| with_rdb(500).with(|it| it.history.has_persisted = Some(has_persisted));
    expect(group(serving(empty()), &[complete()]), "a by returning-primary");
    expect(group(serving(empty()), &[file(true)]), "a by returning-primary");
    expect(group(serving(empty()), &[file(false)]), "keep");
    expect(group(parked(empty()), &[file(false)]), "primary by returning-primary");
    expect(group(parked(empty()), &[NodeFacts::default()]), "60s by returning-primary,wait-for-missing-data");
}

#[test]
fn the_priority_outweighs_only_ordinary_lag() {
    let lagging = |bytes, down_for| {
        group(dead(), &[preferred(running(REPORTED, down_for)), running(REPORTED + bytes, 1)])
    };
    expect(lagging(500, 1), "a");
    expect(lagging(5000, 1), "b by data-before-priority");
    expect(lagging(500, 8), "b by data-before-priority");
    expect(group(dead(), &[preferred(empty()), complete()]), "b by data-before-priority");
}

#[test]
fn a_full_disk_comes_last_but_before_a_loss() {
    let linked = || complete().with(|it| it.report.link = Link::Up { silent_for: seconds(0) });
    let full = || linked().with(|it| it.report.disk = Disk::Fails);
    expect(group(full_disk(), &[full(), linked()]), "b by cannot-serve");
    expect(group(full_disk(), &[full(), full()]), "NoWorkingDisk by cannot-serve");
    expect(group(dead(), &[full(), complete()]), "b by cannot-serve");
    expect(group(dead(), &[full(), running(500, 5)]), "a");
}

#[test]
fn only_a_replica_that_is_known_to_be_outdated_waits_with_votes() {
    expect(group(dead(), &[empty()]), "60s by wait-for-missing-data");
    expect(
        group(dead(), &[with_aof("a").with(|it| it.history.missed_writes_at = Some(Time::ZERO))]),
        "60s by wait-for-missing-data",
    );
    expect(group(dead(), &[with_aof("a")]), "a");
    expect(group(dead(), &[with_aof("a"), complete().with(|it| it.report.priority = 0)]), "a");
    expect(group(dead(), &[running(500, 5)]), "a");
    expect(group(dead(), &[running(500, 20)]), "NoCandidate");
}

#[test]
fn an_rdb_file_waits_only_if_a_write_was_seen_after_it() {
    for (wrote_after, keys, expected) in
        [(400, 7, "a"), (500, 7, "60s by wait-for-missing-data"), (400, 8, "60s by wait-for-missing-data")]
    {
        let mut situation = group(dead(), &[with_rdb(500)]);
        situation.replicas[0].report.data.as_mut().unwrap().traffic.keys = Some(7);
        situation.primary.reported.as_mut().unwrap().traffic = Traffic {
            wrote_after: Some(Place::new("group", wrote_after)),
            quiet_since: None,
            keys: Some(keys),
        };
        expect(situation, expected);
    }
}

#[test]
fn with_leases_the_list_of_linked_pods_decides_the_wait() {
    let listed = |is_listed| {
        group(dead(), &[NodeFacts { is_listed, ..with_aof("a") }])
            .with(|it| it.limits.cold_start_wait = seconds(30))
    };
    expect(listed(Some(true)), "a");
    expect(listed(None), "30s by wait-for-missing-data");
    expect(listed(Some(false)), "60s by wait-for-missing-data");
    expect(
        listed(Some(true)).with(|it| it.limits.awaits_last_primary = true),
        "AwaitsLastPrimary by wait-for-missing-data",
    );
}

#[test]
fn a_fast_failover_needs_a_replica_that_saw_the_primary_exit() {
    let fast = |replica| group(exited(), &[replica]).with(|it| it.limits.is_fast = true);
    expect(fast(complete()), "a by fast-failover");
    expect(group(exited(), &[complete()]), "keep");
    let partitioned = complete().with(|it| it.report.link = Link::Up { silent_for: seconds(5) });
    for replica in [running(REPORTED, 3), running(500, 1), with_aof("a"), partitioned] {
        expect(fast(replica), "keep");
    }
}

#[test]
fn strict_mode_replaces_a_primary_without_replicas_unless_the_group_is_paused() {
    let alone =
        group(PrimaryFacts { overdue_at: None, lost_replicas_at: Some(NOW), ..dead() }, &[complete()]);
    assert_eq!(diagnose(&alone), Some(Trouble::NoReplicas.from(NOW + seconds(3))));
    assert_eq!(diagnose(&alone.with(|it| it.is_paused = true)), None);
}

fn with_leases(primary: PrimaryFacts, replicas: &[NodeFacts]) -> Situation {
    group(primary, replicas).with(|it| it.limits.cold_start_wait = seconds(30))
}

#[test]
fn a_listed_pod_waits_if_its_rdb_file_may_be_old() {
    let listed = |offset| [with_rdb(offset).with(|it| it.is_listed = Some(true))];
    expect(with_leases(dead(), &listed(REPORTED)), "a");
    expect(
        with_leases(dead(), &listed(500)).with(|it| it.limits.empty_replica_wait = seconds(9000)),
        "60s by wait-for-missing-data",
    );
    expect(
        with_leases(dead().with(|it| it.served_ago = None), &listed(REPORTED)),
        "30s by wait-for-missing-data",
    );
}

#[test]
fn a_parked_primary_with_an_old_file_waits_for_replicas_that_may_have_more() {
    let absent = |offset| {
        running(offset, 9)
            .with(|it| it.contact = Contact::Down)
            .with(|it| it.history.missed_writes_at = Some(Time::ZERO))
    };
    expect(
        with_leases(parked(with_rdb(500)), &[absent(900)]),
        "30s by returning-primary,wait-for-missing-data",
    );
    expect(group(parked(with_rdb(500)), &[absent(900)]), "10s by returning-primary,wait-for-missing-data");
    expect(with_leases(parked(with_rdb(500)), &[loading()]), "await a by returning-primary");
    expect(with_leases(parked(with_rdb(500)), &[absent(400)]), "primary by returning-primary");
    for server in [with_rdb(REPORTED), with_aof("own")] {
        expect(with_leases(parked(server), &[NodeFacts::default()]), "primary by returning-primary");
    }
}

#[test]
fn a_server_that_the_primary_follows_takes_over_unless_it_is_empty() {
    for (followed, expected) in
        [(with_rdb(REPORTED), "a by manual-promotion"), (empty(), "b by returning-primary")]
    {
        let mut primary = parked(followed.clone());
        primary.server.report.upstream = Some(Upstream::Member("a".to_owned()));
        primary.server.report.link = Link::Up { silent_for: seconds(0) };
        expect(group(primary, &[followed.with(|it| it.report.upstream = None), complete()]), expected);
    }
}
