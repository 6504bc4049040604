//! What a daemon shows of the reports about backups: in the console, the API, the page and the metrics.

use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value as Json, json};

use super::console::{ask, open_admin_port, request};
use crate::support::documents::BACKUP_METRICS;
use crate::support::group::NAME;
use crate::support::{Group, Login, Program, Sentinel, Spec, eventually, external};

/// The report of a `take` that has ended some hours ago.
fn taken(name: &str, hours: u64) -> Json {
    let now = u64::try_from(SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis()).unwrap();
    let at = now - hours * 3_600_000;
    json!({
        "command": "take", "group": NAME, "store": "/srv/my <i>backups", "stored_as": NAME, "ended_ms": at,
        "previous_keys": 590_000, "added_later": true,
        "snapshot": {
            "name": name, "taken_ms": at, "keys": 600_000, "bytes": 119_000_000, "stored_bytes": 28_000_000,
            "server": "valkey 9.1.0", "encrypted": true, "verified": {"result": "checksum", "at_ms": at},
        },
    })
}

/// The report of a follower whose newest restorable time is some minutes old.
fn following(minutes: u64, error: Option<&str>) -> Json {
    let to = taken("", 0)["ended_ms"].as_u64().unwrap() - minutes * 60_000;
    let before = |hours: u64| to - hours * 3_600_000;
    let gap = |from, to, has_writes| json!({"from_ms": before(from), "to_ms": before(to), "has_writes": has_writes});
    json!({
        "command": "follow", "group": NAME, "store": "s3://all/<i>", "stored_as": NAME, "started_ms": 1, "sent_ms": to,
        "interval_ms": 30_000, "encrypted": false, "error": error, "gaps": 1, "stored_bytes": 0, "queued_bytes": 0,
        "restorable": {
            "from_ms": before(100), "to_ms": to, "gaps": [gap(70, 67, false), gap(20, 18, true)], "gap_count": 3,
            "failovers_ms": [before(40), before(0)], "failover_count": 2,
        },
    })
}

fn send(daemon: &Sentinel, report: &Json) {
    daemon.ok(&["SENTINEL", "BACKUP-REPORT", NAME, &report.to_string()]);
}

/// The output of a command that succeeds, in one line.
fn output(daemon: &Sentinel, words: &[&str]) -> String {
    let (status, text) = ask(daemon, words);
    assert_eq!(status, 0, "{text}");
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn a_report_is_shown_everywhere() {
    let mut group = Group::start();
    let admin = open_admin_port(&mut group);
    let get = |path: &str| request(&admin, &format!("GET {path}"), "Host: localhost\r\n", "");
    let daemon = &group.sentinels[0];
    eventually("a failover would work", || ask(daemon, &["status", NAME]).1.contains("would work"));
    assert!(output(daemon, &["status", NAME]).contains("backup unknown: no snapshot was reported"));
    assert!(!output(daemon, &["doctor"]).contains("backup") && !get("/metrics").contains("vedette_backup_"));

    send(daemon, &taken("20270104T030000Z-7f3a", 30));
    let mut failed = taken("x", 1);
    (failed["snapshot"], failed["error"]) = (Json::Null, "the store said <b>full</b>".into());
    send(daemon, &failed);
    send(daemon, &failed);
    send(daemon, &following(9, Some("no <b>route</b>")));
    send(daemon, &following(8, Some("no <b>route</b>")));
    let text = output(daemon, &["status", NAME]);
    assert!(text.contains("backup 1 day old, 600,000 keys") && text.contains("'take' failed 1 h"), "{text}");
    assert!(text.contains("a failover would work"), "{text}");
    for part in [
        "the follower fails; the newest restorable time is",
        "except in 3 gaps (2 failovers) gap from",
        " --time ",
    ] {
        assert!(text.contains(part), "{text}");
    }
    let text = output(daemon, &["doctor"]);
    assert!(text.contains("The continuous backup fails"), "{text}");
    assert!(text.contains("The newest backup is old") && text.contains("said <b>full</b>"), "{text}");
    let mut status = Command::new(env!("CARGO_BIN_EXE_vedette"));
    status.args(["status", NAME, "--output", "json", "--at", &format!("127.0.0.1:{}", daemon.port())]);
    let status: Json = serde_json::from_slice(&status.output().unwrap().stdout).unwrap();
    assert_eq!(status["backup"]["snapshot"]["verified"]["result"], "checksum", "{status}");
    let metrics = get("/metrics");
    let names = metrics.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next());
    assert_eq!(names.filter(|name| name.starts_with("vedette_backup_")).collect::<Vec<_>>(), BACKUP_METRICS);
    assert!(metrics.contains(&format!("_failures_total{{command=\"take\",master_name=\"{NAME}\"}} 1\n")));
    assert!(metrics.contains(&format!("_backup_snapshot_keys{{master_name=\"{NAME}\"}} 600000\n")));
    assert!(metrics.contains(&format!("_backup_gaps_total{{master_name=\"{NAME}\"}} 1\n")));
    let mut browser = Command::new("node");
    browser.arg(external("browser").join("backup.mjs")).arg(format!("http://127.0.0.1:{}", admin.number()));
    assert!(browser.arg(NAME).args(std::env::var_os("PICTURE")).status().unwrap().success(), "see above");

    send(daemon, &taken("20270105T090000Z-0001", 0));
    send(daemon, &following(0, None));
    eventually("the daemon logs the end of the errors", || {
        daemon.log().contains("reports no error any more")
    });
    assert_eq!(daemon.log().matches("The continuous backup of").count(), 2);
    assert!(!output(daemon, &["doctor"]).contains("backup"));
    assert!(!get("/metrics").contains("vedette_backup_failure_timestamp_seconds"));
    assert!(get(&format!("/api/v1/groups/{NAME}")).contains("--snapshot 20270105T090000Z-0001"));
    for (has_writes, is_named) in [(false, true), (true, false)] {
        let mut report = following(0, None);
        let end = report["restorable"]["to_ms"].as_u64().unwrap() - 60_000;
        report["restorable"]["gaps"][1] = json!({"from_ms": end - 1, "to_ms": end, "has_writes": has_writes});
        send(daemon, &report);
        assert_eq!(output(daemon, &["doctor"]).contains("The continuous backup has a gap"), is_named);
    }
    let primary = &group.nodes[0];
    primary.set("repl-backlog-size", "16384");
    eventually("doctor finds the backlog too small", || {
        primary.call(&["SET", "large", &"x".repeat(20_000)]);
        send(daemon, &following(0, None));
        output(daemon, &["doctor"]).contains("The backlog holds less than a minute of writes")
    });
    daemon.ok(&["SENTINEL", "REMOVE", NAME]);
    assert!(!get("/metrics").contains("vedette_backup_"));
}

#[test]
fn a_report_needs_its_own_right_and_valid_values() {
    let head = ["backup on >secret +sentinel|backup-report", "admin on >secret +sentinel|set"];
    let head = head.map(|user| format!("user {user}")).to_vec();
    let mut group = Spec { head, replicas: 0, programs: vec![Program::subject()], ..Spec::default() }.start();
    let daemon = &mut group.sentinels[0];
    // The right must survive a rewrite of the file.
    daemon.ok(&["SENTINEL", "FLUSHCONFIG"]);
    daemon.terminate();
    daemon.restart();
    let reply = |user: &str, words: &[&str]| {
        let mut client = daemon.connect_bare().unwrap().login(&Login::user(user, "secret")).unwrap();
        String::from_utf8(client.raw(&[&["SENTINEL"], words].concat())).unwrap()
    };
    let good = taken("a", 0).to_string();
    assert_eq!(reply("backup", &["BACKUP-REPORT", NAME, &good]), "+OK\r\n");
    assert!(reply("admin", &["BACKUP-REPORT", NAME, &good]).starts_with("-NOPERM"));
    assert!(reply("backup", &["SET", NAME, "quorum", "1"]).starts_with("-NOPERM"));
    assert!(reply("backup", &["BACKUP-REPORT", "other", &good]).contains("No such master"));
    for bad in ["", "[1]", r#"{"command":"a\r\nb"}"#, &" ".repeat(5000)] {
        let text = reply("backup", &["BACKUP-REPORT", NAME, bad]);
        assert!(text.starts_with("-ERR Invalid backup report: ") && text.lines().count() == 1, "{text}");
    }
}
