//! vedette together with redis-sentinel and valkey-sentinel, old and new ones, in the
//! minority and in the majority.

use std::time::{Duration, Instant};

use super::fleet::{kind, soaking, wait_for_agreement};
use super::report;
use crate::support::group::NAME;
use crate::support::node::{REDIS, newest_redis, newest_valkey, redis_8_8};
use crate::support::{Events, Group, Program, Spec, Writer};

/// The reason for a failover.
#[derive(Clone, Copy, Debug)]
enum Fault {
    /// kill -9 of the primary.
    Kill,
    /// SIGSTOP of the primary; SIGCONT after the failover.
    Freeze,
    /// SENTINEL FAILOVER.
    Switchover,
}

const FAULTS: [Fault; 3] = [Fault::Kill, Fault::Freeze, Fault::Switchover];

#[test]
fn a_fleet_with_redis_sentinel_in_the_minority_fails_over() {
    check_failovers(newest_redis(), &[Program::subject(), Program::subject(), Program::newest_redis()]);
}

#[test]
fn a_fleet_with_an_old_and_a_new_redis_sentinel_in_the_majority_fails_over() {
    check_failovers(REDIS, &[Program::subject(), Program::genuine(), Program::newest_redis()]);
}

#[test]
fn a_fleet_with_the_sentinel_of_redis_8_8_in_the_minority_fails_over() {
    check_failovers(redis_8_8(), &[Program::subject(), Program::subject(), Program::redis_8_8()]);
}

#[test]
fn a_fleet_with_valkey_sentinel_in_the_minority_fails_over() {
    check_failovers(newest_valkey(), &[Program::subject(), Program::subject(), Program::newest_valkey()]);
}

#[test]
fn a_fleet_with_valkey_sentinel_in_the_majority_fails_over() {
    let programs = [Program::subject(), Program::newest_valkey(), Program::newest_valkey()];
    check_failovers(newest_valkey(), &programs);
}

/// Three faults with a short `down-after-milliseconds`, or, in the soak, ten with a long one.
fn check_failovers(server: &'static str, programs: &[Program]) {
    let (count, patience) = if soaking() { (10, 5000) } else { (FAULTS.len(), 1500) };
    let down_after = Duration::from_millis(patience);
    let mut group = Spec { server, programs: programs.to_vec(), down_after, ..Spec::default() }.start();
    let events: Vec<Events> = group.sentinels.iter().map(Events::listen).collect();
    let kinds: Vec<&str> = programs.iter().map(kind).collect();
    let writer = Writer::start(&group);
    writer.wait_for_writes();
    let mut rows = Vec::new();
    let mut epoch = epoch_of(&group);
    // For each fault, the index of each daemon's first event. A late event belongs to that fault until the next
    // fault begins.
    let mut marks: Vec<Vec<usize>> = Vec::new();
    for number in 0..count {
        marks.push(events.iter().map(Events::mark).collect());
        let fault = FAULTS[number % FAULTS.len()];
        let begin = Instant::now();
        let old = group.primary_port();
        // The daemons receive SENTINEL FAILOVER in turn.
        let asked = number / FAULTS.len() % programs.len();
        match fault {
            Fault::Kill => group.node(old).kill(),
            Fault::Freeze => group.node(old).pause(),
            Fault::Switchover => group.sentinels[asked].ok(&["SENTINEL", "FAILOVER", NAME]),
        }
        let new = group.wait_for_switch_from(old);
        match fault {
            Fault::Kill => group.node(old).restart(),
            Fault::Freeze => group.node(old).resume(),
            Fault::Switchover => {}
        }
        group.wait_for_replicas(new);
        group.wait_until_settled();
        assert_eq!(wait_for_agreement(&group), new, "the primary moved again");
        writer.wait_for_writes();
        let now = epoch_of(&group);
        assert!(now > epoch, "a switch without a new epoch: {epoch}, then {now}");
        epoch = now;
        let last = |one: usize, channel: &str| events[one].since(marks[number][one], channel).pop();
        let leaders = (0..events.len()).filter(|&one| last(one, "+selected-slave").is_some());
        let names: Vec<&str> = leaders.map(|one| kinds[one]).collect();
        let last_switch =
            (0..events.len()).filter_map(|one| last(one, "+switch-master")).map(|event| event.at).max();
        rows.push(vec![
            format!("{fault:?}"),
            names.join(" and "),
            format!("{}", last_switch.expect("a switch").duration_since(begin).as_millis()),
        ]);
    }
    let ends: Vec<usize> = events.iter().map(Events::mark).collect();
    marks.push(ends);
    for (number, row) in rows.iter_mut().enumerate() {
        for (one, kind) in kinds.iter().enumerate() {
            let rest = marks[number + 1][one];
            let later = events[one].since(rest, "+switch-master").len();
            let switches = events[one].since(marks[number][one], "+switch-master").len() - later;
            row.push(switches.to_string());
            if *kind == "vedette" {
                let text = events[one].text(marks[number][one]);
                assert_eq!(switches, 1, "fault {number}: +switch-master of daemon {one}:\n{text}");
            }
        }
    }
    let head: Vec<&str> =
        ["fault", "led by", "ms to the last +switch-master"].into_iter().chain(kinds).collect();
    report::table(&format!("Mixed fleet, {}: +switch-master per fault", head[3..].join(", ")), &head, &rows);
}

fn epoch_of(group: &Group) -> u64 {
    group.sentinels[0].master_field(NAME, "config-epoch").parse().unwrap()
}
