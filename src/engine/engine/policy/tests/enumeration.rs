//! The guarantee, for all groups of up to three servers that are made of representative facts.

use std::cmp::Reverse;

use super::*;

fn primaries() -> Vec<PrimaryFacts> {
    let mut all = vec![
        dead(),
        exited(),
        full_disk(),
        dead().with(|it| it.overdue_at = None).with(|it| it.server.contact = Contact::Answers),
        dead().with(|it| it.served_ago = Some(seconds(30))),
        dead().with(|it| it.reported = None).with(|it| it.served_ago = None),
        dead().with(|it| it.reported = None).with(|it| it.is_better_known_to_peer = true),
        serving(loading()).with(|it| it.rebooted_at = Some(Time::ZERO)),
        parked(complete())
            .with(|it| it.restart = None)
            .with(|it| it.server.report.upstream = Some(Upstream::Member("a".to_owned()))),
    ];
    for server in [empty(), loading(), with_aof("own"), with_rdb(500), with_rdb(REPORTED)] {
        all.extend([parked(server.clone()), serving(server)]);
    }
    all
}

fn replicas(name: &str) -> Vec<NodeFacts> {
    let kinds = [
        complete(),
        running(REPORTED + 100, 1),
        running(500, 5),
        running(400, 20),
        running(500, 0).with(|it| it.report.link = Link::Up { silent_for: seconds(8) }),
        complete().with(|it| it.contact = Contact::Down),
        complete().with(|it| it.report.disk = Disk::Fails),
        complete().with(|it| it.report.refuses_promotion = true),
        complete().with(|it| it.report.is_in_full_sync = true),
        empty(),
        loading(),
        with_rdb(600).with(|it| it.history.has_persisted = Some(false)),
        with_rdb(REPORTED).with(|it| it.history.has_persisted = Some(true)),
        with_aof(name).with(|it| it.is_listed = Some(true)),
        with_aof(name).with(|it| it.is_listed = Some(false)),
        with_aof(name).with(|it| it.history.missed_writes_at = Some(Time::ZERO)),
        promoted(Promotion::AfterPrimaryStopped),
        promoted(Promotion::AroundPrimarysStop),
        promoted(Promotion::BesidePrimary),
    ];
    kinds
        .iter()
        .flat_map(|kind| [0, 1, 100].map(|priority| kind.clone().with(|it| it.report.priority = priority)))
        .collect()
}

fn for_each_situation(mut check: impl FnMut(&Situation, Decision)) {
    let mut groups = vec![Vec::new()];
    for a in replicas("a") {
        groups.push(vec![a.clone()]);
        groups
            .extend(replicas("b").into_iter().filter(|b| b.report.priority != 1).map(|b| vec![a.clone(), b]));
    }
    for primary in primaries() {
        for replicas in &groups {
            let mut situation = group(primary.clone(), replicas);
            check(&situation, decide(&situation));
            situation.limits.is_fast = true;
            situation.limits.cold_start_wait = seconds(30);
            situation.limits.reboot_down_after = Some(seconds(5));
            check(&situation, decide(&situation));
        }
    }
}

/// The choice of redis-sentinel, written without any function of the policy.
fn sentinels_choice(situation: &Situation) -> Option<&str> {
    let primary = &situation.primary;
    let is_down = primary.overdue_at.is_some_and(|at| at <= NOW)
        || primary.server.report.upstream.is_some()
        || primary.rebooted_at.is_some() && situation.limits.reboot_down_after.is_some();
    let eligible = situation.replicas.iter().filter(|node| {
        let is_too_old =
            matches!(node.report.link, Link::Down { since } if since > seconds(10) + primary.down_for);
        is_down && node.contact == Contact::Answers && node.report.priority != 0 && !is_too_old
    });
    let best =
        eligible.min_by_key(|node| (node.report.priority, Reverse(node.report.offset), &node.report.run_id));
    best.map(|node| node.name.as_str())
}

fn choice(decision: &Decision) -> Option<&str> {
    if let Verdict::AwaitLoading { node } = &decision.verdict {
        Some(node)
    } else {
        decision.verdict.promoted()
    }
}

#[test]
fn a_decision_is_that_of_sentinel_unless_it_names_a_rule() {
    let mut named = Rules::NONE;
    for_each_situation(|situation, decision| {
        let without_rules = decide(&situation.clone().with(|it| it.limits.rules = Rules::NONE));
        assert_eq!(choice(&without_rules), sentinels_choice(situation), "{situation:?}");
        assert!(
            decision.rules != Rules::NONE || choice(&decision) == sentinels_choice(situation),
            "{situation:?}"
        );
        Rule::ALL.into_iter().filter(|rule| decision.rules.contains(*rule)).for_each(|rule| named.add(rule));
    });
    assert_eq!(named, Rules::ALL.without(Rule::StrictMode));
}

#[test]
fn the_order_of_the_servers_does_not_matter() {
    for_each_situation(|situation, decision| {
        assert_eq!(decide(&situation.clone().with(|it| it.replicas.reverse())), decision, "{situation:?}");
    });
}

#[test]
fn a_wait_ends_with_a_choice_at_its_deadline() {
    for_each_situation(|situation, decision| {
        let Some(until) = decision.verdict.deadline() else { return };
        assert!(NOW < until && until <= NOW + EMPTY_REPLICA_WAIT, "{situation:?}");
        let later = Situation { waiting_since: Some(NOW), now: until, ..situation.clone() };
        assert!(choice(&decide(&later)).is_some(), "{situation:?}");
    });
}

#[test]
fn only_a_person_promotes_priority_0_or_fails_over_in_a_pause() {
    for_each_situation(|situation, decision| {
        if decision.rules.contains(Rule::ManualPromotion) {
            return;
        }
        let chosen = choice(&decision).and_then(|name| situation.replica(name));
        assert!(chosen.is_none_or(|node| node.answers() && node.report.priority != 0), "{situation:?}");
        let paused = decide(&situation.clone().with(|it| it.is_paused = true));
        assert!(choice(&paused).is_none() || !situation.primary.server.has_primary_role(), "{situation:?}");
    });
}

/// Proof is needed to accept a manual promotion, and to replace a primary that redis-sentinel would keep.
#[test]
fn an_unknown_fact_enables_no_rule_that_needs_proof() {
    let ways_to_forget: [fn(&mut Situation); 6] = [
        |it| it.primary.served_ago = None,
        |it| it.primary.end = None,
        |it| {
            it.primary.reported = None;
            it.primary.before_restart = None;
        },
        |it| it.replicas.iter_mut().for_each(|node| node.history = History::default()),
        |it| it.replicas.iter_mut().for_each(|node| node.history.has_persisted = None),
        |it| it.replicas.iter_mut().for_each(|node| node.is_listed = None),
    ];
    for_each_situation(|situation, known| {
        for (way, forget) in ways_to_forget.into_iter().enumerate() {
            let unknown = decide(&situation.clone().with(forget));
            assert!(known.trouble.is_some() || unknown.trouble.is_none(), "{way}: {unknown:?} {situation:?}");
            assert!(
                known.rules.contains(Rule::ManualPromotion) || !unknown.rules.contains(Rule::ManualPromotion),
                "{way}: {situation:?}"
            );
        }
    });
}
