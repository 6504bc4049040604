//! Situations in which the daemon's intention differs from what happens.

use std::time::Duration;

use super::{console, paste, remedy, says, values};
use crate::support::group::NAME;
use crate::support::{Group, Program, Spec, eventually, poll};

#[test]
fn refused_writes_and_a_broken_replication_are_reported() {
    // The replicas stay fit for ten times this period.
    let mut group = Spec { down_after: Duration::from_secs(30), ..Spec::default() }.start();
    group.set_period("info-period", 300);
    let primary = group.primary_port();
    group.node(primary).write_replicated("first", "value", 2);
    says(&group, ["yes", "watching; a failover would work", "do nothing"]);
    let (status, text) = console(&group, &format!("explain {NAME} --without host:10.9.9.9"));
    assert!(
        status == 2 && text.contains("10.9.9.9") && text.contains(&format!("node:127.0.0.1:{primary}")),
        "{text}"
    );

    group.node(primary).set("maxmemory", "1");
    says(&group, [&format!("no: 127.0.0.1:{primary} has reached its maxmemory"), "", "raise maxmemory"]);
    assert_eq!(console(&group, "doctor").0, 1);
    // Between two writes the server is below its limit, because the refused request is freed.
    group.node(primary).set("maxmemory", "0");
    group.node(primary).call(&["SETRANGE", "filler", "20000000", "x"]);
    says(&group, ["yes", "", ""]);
    let used: u64 = group.node(primary).info("used_memory").parse().unwrap();
    group.node(primary).set("maxmemory", &(used + 500_000).to_string());
    eventually("the refused writes are noticed", || {
        assert!(group.node(primary).call(&["SET", "key", &"x".repeat(1_500_000)]).text().starts_with("OOM"));
        console(&group, "status").1.contains("(OOM)")
    });
    group.node(primary).set("maxmemory", "0");
    group.node(primary).call(&["DEL", "filler"]);
    group.node(primary).write_replicated("second", "value", 2);

    // INFO doesn't say how many replicas are needed, so only refused writes show this.
    group.node(primary).set("min-replicas-to-write", "3");
    eventually("the refused writes are noticed", || {
        assert!(group.node(primary).call(&["SET", "key", "value"]).text().starts_with("NOREPLICAS"));
        console(&group, "status").1.contains("NOREPLICAS")
    });
    group.node(primary).set("min-replicas-to-write", "0");

    group.node(primary).call(&["ACL", "SETUSER", "default", "-psync", "-sync"]);
    group.node(primary).call(&["CLIENT", "KILL", "TYPE", "replica"]);
    group.node(primary).call(&["SET", "key", &"x".repeat(3_000_000)]);
    says(&group, ["yes", "watching; a failover would lose", "repair the replication"]);
    poll("the size of the loss is named", || {
        let findings = values(&group, "doctor").to_string();
        if findings.contains("lacks 3.0 MB") || findings.contains("lacks at least 3.0 MB") {
            Ok(())
        } else {
            Err(findings)
        }
    });

    group.node(primary).set("min-replicas-to-write", "1");
    says(&group, [&format!("no: 127.0.0.1:{primary} has 0 replicas in sync"), "", "repair the links"]);
    paste(&group, &remedy(&group, "Allow writes without replicas"));
    assert_eq!(group.node(primary).call(&["SET", "key", "value"]).text(), "OK");
}

#[test]
fn a_primary_that_is_missing_after_a_failover_is_named() {
    let mut group = Group::start();
    let old = group.primary_port();
    group.node(old).kill();
    group.wait_for_switch_from(old);
    says(&group, ["yes", "watching", &format!("start 127.0.0.1:{old} again")]);
    assert!(console(&group, "status").1.contains("look at mymaster"));
}

#[test]
fn daemons_that_are_up_but_do_not_vote_are_named() {
    let mut group = Group::start();
    group.set_period("publish-period", 200);
    let (primary, port) = (group.primary_port(), group.sentinels[2].port());
    // Both refuse: a daemon that gives no votes can still ask for them, and would lead the failover.
    for sentinel in &mut group.sentinels[..2] {
        sentinel.ok(&["ACL", "SETUSER", "default", "-sentinel|is-master-down-by-addr"]);
    }
    group.sentinels[2].ok(&["SENTINEL", "REMOVE", NAME]);
    says(&group, ["yes", "watching", &format!("let 127.0.0.1:{port} monitor {NAME} again")]);
    group.node(primary).kill();
    says(
        &group,
        ["no", "unable to lead a failover: 1 of 3 daemons can vote", "give the daemons' user the right"],
    );
    group.sentinels[1].ok(&["ACL", "SETUSER", "default", "+sentinel|is-master-down-by-addr"]);
    eventually("a failover follows", || {
        group.sentinels[0].address(NAME).is_some_and(|(_, port)| port != primary)
    });
}

#[test]
fn an_escape_sequence_from_a_sentinel_stays_off_the_terminal() {
    let head = vec![r#"sentinel monitor "e\x1b[31m" 127.0.0.1 1 2"#.to_owned()];
    let group = Spec { head, replicas: 0, programs: vec![Program::genuine()], ..Spec::default() }.start();
    for command in ["status", "doctor", "status other"] {
        let (_, text) = console(&group, command);
        assert!(text.contains(r"e\u{1b}[31m") && !text.contains('\x1b'), "{text}");
    }
}

#[test]
fn the_restart_of_a_primary_without_files_is_not_advised_and_sentinel_gets_its_own_remedy() {
    for (program, is_genuine) in [(Program::subject(), false), (Program::genuine(), true)] {
        let (node_lines, programs) = (vec!["replica-priority 0".to_owned()], vec![program; 3]);
        let mut group =
            Spec { node_lines, programs, failover_timeout: Duration::from_secs(600), ..Spec::default() }
                .start();
        let old = group.primary_port();
        group.node(old).write_replicated("key", "kept", 2);
        group.node(old).kill();
        let restart = remedy(&group, "Save a replica's data before you start");
        assert!(
            restart["loses"] == true && restart["loss"].to_string().contains("erase all data"),
            "{restart}"
        );
        let allow = remedy(&group, "Allow");
        assert_eq!(values(&group, &format!("explain {NAME}"))["remedies"][0]["short"], allow["short"]);
        if is_genuine {
            // Sentinel refuses the order while its own first attempt runs, which a split vote makes last ten seconds.
            group.wait_for_log("-failover-abort");
            eventually("each Sentinel has given up", || {
                group
                    .sentinels
                    .iter()
                    .all(|sentinel| !sentinel.master(NAME)["flags"].contains("failover_in_progress"))
            });
        }
        paste(&group, &allow);
        let new = group.wait_for_switch_from(old);
        assert_eq!(group.node(new).call(&["GET", "key"]).text(), "kept");
    }
}
