//! Replacing redis-sentinel by this program and back, one process at a time, while a client writes.

use crate::support::group::NAME;
use crate::support::{Group, Login, Program, Spec, Writer, eventually};

fn settled_and_writing(group: &Group, writer: &Writer) {
    group.wait_until_settled();
    writer.wait_for_writes();
}

/// Checks that all Sentinels have the administrator's changes, whichever program runs.
fn changes_hold(group: &Group, down_after: &str) {
    for sentinel in &group.sentinels {
        assert_eq!(sentinel.master_field(NAME, "down-after-milliseconds"), down_after);
        let mut viewer =
            sentinel.connect_bare().unwrap().login(&Login::user("viewer", "viewerpass")).unwrap();
        assert_eq!(viewer.call(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME]).texts().len(), 2);
        assert!(viewer.call(&["SENTINEL", "MASTERS"]).text().starts_with("NOPERM"));
    }
}

#[test]
fn a_fleet_can_migrate_and_return() {
    let (genuine, subject) = (Program::genuine(), Program::subject());
    let mut group = Spec {
        programs: vec![genuine.clone(); 3],
        head: vec!["requirepass peerpass".to_owned()],
        sentinel_login: Login::password("peerpass"),
        node_lines: vec!["requirepass datapass".to_owned(), "masterauth datapass".to_owned()],
        group_lines: vec!["auth-pass mymaster datapass".to_owned()],
        node_login: Login::password("datapass"),
        ..Spec::default()
    }
    .start();
    let writer = Writer::start(&group);
    writer.wait_for_writes();
    let ids: Vec<String> = group.sentinels.iter().map(|s| s.call(&["SENTINEL", "MYID"]).text()).collect();
    for sentinel in &group.sentinels {
        sentinel.ok(&["SENTINEL", "FLUSHCONFIG"]);
        let text = sentinel.conf_text();
        assert_eq!(text.matches("sentinel known-replica").count(), 2, "{text}");
        assert_eq!(text.matches("sentinel known-sentinel").count(), 2, "{text}");
    }

    // From redis-sentinel to this program, one by one, with failovers in between.
    group.sentinels[0].replace_by(subject.clone());
    settled_and_writing(&group, &writer);
    group.fail_over();
    writer.wait_for_writes();
    group.sentinels[1].replace_by(subject.clone());
    settled_and_writing(&group, &writer);
    group.fail_over();
    writer.wait_for_writes();
    group.sentinels[2].replace_by(subject);
    settled_and_writing(&group, &writer);
    assert_eq!(group.sentinels.iter().map(|s| s.call(&["SENTINEL", "MYID"]).text()).collect::<Vec<_>>(), ids);

    // All Sentinels are replaced now. A failover, changed settings and a new ACL user follow.
    group.fail_over();
    writer.wait_for_writes();
    for sentinel in &group.sentinels {
        sentinel.ok(&["ACL", "SETUSER", "viewer", "on", ">viewerpass", "+sentinel|get-master-addr-by-name"]);
        sentinel.ok(&["SENTINEL", "SET", NAME, "down-after-milliseconds", "2345", "parallel-syncs", "2"]);
    }
    changes_hold(&group, "2345");
    let epoch = group.sentinels[0].master_field(NAME, "config-epoch");

    // Back to redis-sentinel, also with failovers in between.
    group.sentinels[0].replace_by(genuine.clone());
    settled_and_writing(&group, &writer);
    group.fail_over();
    writer.wait_for_writes();
    group.sentinels[1].replace_by(genuine.clone());
    settled_and_writing(&group, &writer);
    group.sentinels[2].replace_by(genuine);
    settled_and_writing(&group, &writer);
    changes_hold(&group, "2345");
    assert_eq!(group.sentinels.iter().map(|s| s.call(&["SENTINEL", "MYID"]).text()).collect::<Vec<_>>(), ids);
    for sentinel in &group.sentinels {
        let now: u64 = sentinel.master_field(NAME, "config-epoch").parse().unwrap();
        assert!(now > epoch.parse().unwrap(), "the epoch went back to {now}");
    }
    group.fail_over();
    writer.wait_for_writes();
}

#[test]
fn either_program_can_lead_a_failover_in_a_mixed_fleet() {
    let (genuine, subject) = (Program::genuine(), Program::subject());
    // Only the first daemon can start a failover. For the others the primary counts as
    // down only after ten minutes.
    for programs in
        [vec![genuine.clone(), subject.clone(), subject.clone()], vec![subject, genuine.clone(), genuine]]
    {
        let mut group = Spec { programs, quorum: 1, ..Spec::default() }.start();
        for sentinel in &group.sentinels[1..] {
            sentinel.ok(&["SENTINEL", "SET", NAME, "down-after-milliseconds", "600000"]);
        }
        let old = group.primary_port();
        group.node(old).kill();
        let new = group.wait_for_switch_from(old);
        group.sentinels[0].wait_for_log("+elected-leader");
        let voters = || group.sentinels[1..].iter().filter(|s| s.log().contains("+vote-for-leader")).count();
        eventually("another daemon has voted", || voters() > 0);
        group.wait_for_replicas(new);
    }
}
