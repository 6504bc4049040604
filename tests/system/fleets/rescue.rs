//! The writes of a primary that was cut off: the report, the snapshot, and the way back.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use super::fleet::{Fleet, spec};
use crate::support::group::NAME;
use crate::support::{Program, Sentinel, Spec, eventually, poll};

const ADMIN: &str = "127.0.0.1:9355";

/// The daemon on host 1 can't use its folder. It must not demote the old primary while the others wait for their snapshots.
#[test]
fn a_key_that_only_the_old_primary_had_is_reported_saved_and_restored() {
    let spec = Spec {
        head: vec!["vedette rescue-dir rescue".to_owned(), format!("vedette admin {ADMIN}")],
        node_lines: vec!["user daemon on >secret &* +@all".to_owned()],
        group_lines: vec![format!("auth-user {NAME} daemon"), format!("auth-pass {NAME} secret")],
        ..spec(&Program::subject(), 3, 2)
    };
    let fleet = Fleet::start(spec, 3, &[0, 1, 2], &[0, 1, 2]);
    let (old, daemons) = (&fleet.group.nodes[0], &fleet.group.sentinels);
    fs::write(daemons[1].dir().join("rescue"), "").unwrap();
    old.set("repl-diskless-sync-delay", "3");
    fleet.wait_until_healthy();

    fleet.network.split_off(&[0]);
    let new = fleet.wait_for_new_primary(&[1, 2], old.port());
    let value = "x".repeat(50_000);
    assert_eq!(old.call(&["MSET", "order:1", &value, "other", "1"]).text(), "OK");
    fleet.network.heal();
    eventually("the old primary follows", || old.follows(new));
    assert_eq!(old.call(&["EXISTS", "order:1"]).text(), "0");

    let saver = fleet
        .group
        .wait_for_log("of writes that the new primary lacks, and discards them as a replica. Its snapshot");
    let (place, log) = (fleet.network.host(fleet.network.index_of(saver.host())), saver.log());
    assert_eq!(log.matches("that the new primary lacks").count(), 1, "{log}");
    let run = |program: &str, words: &[&str]| {
        let output = place.run(|| Command::new(program).args(words).output().unwrap());
        assert!(output.status.success(), "{words:?}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    let bytes = discarded(saver);
    assert!((50_000..100_000).contains(&bytes), "{bytes}");
    let metrics = run("curl", &["--silent", "--noproxy", "*", &format!("http://{ADMIN}/metrics")]);
    let total = format!("vedette_discarded_bytes_total {bytes}");
    for sample in
        [&total, "vedette_discards_total{amount=\"known\"} 1", "vedette_rescues_total{result=\"ok\"} 1"]
    {
        assert!(metrics.lines().any(|line| line == sample), "{sample}: {metrics}");
    }
    for file in fs::read_dir(saver.dir().join(format!("rescue/{NAME}.rescue/snapshots"))).unwrap() {
        assert_eq!(file.unwrap().metadata().unwrap().permissions().mode() & 0o777, 0o600);
    }

    let (vedette, at) =
        (env!("CARGO_BIN_EXE_vedette"), format!("{}:{}", daemons[1].host(), daemons[1].port()));
    let epoch = saver.master_field(NAME, "config-epoch");
    let history = run(vedette, &["history", NAME, &epoch, "--at", &at]);
    assert!(history.contains("discarded up to") && history.contains("its snapshot: "), "{history}");
    let command = log.lines().find_map(|line| line.split_once("To copy keys back: vedette ")).unwrap().1;
    let command = command.replace("PATTERN", "order:*");
    run(vedette, &command.split(' ').chain(["--at", &at, "--yes"]).collect::<Vec<_>>());
    let primary = fleet.group.nodes.iter().find(|node| node.port() == new).unwrap();
    assert!(primary.call(&["GET", "order:1"]).text() == value);
    assert_eq!(primary.call(&["EXISTS", "other"]).text(), "0");
    fleet.wait_until_healthy();
}

/// The bytes in the daemon's history.
fn discarded(daemon: &Sentinel) -> u64 {
    poll("the history has the loss", || {
        let records = daemon.call(&["SENTINEL", "HISTORY", NAME]).texts();
        let bytes = |text: &String| {
            serde_json::from_str::<serde_json::Value>(text).ok()?["discarded"]["bytes"].as_u64()
        };
        records.iter().find_map(bytes).ok_or_else(|| records.clone())
    })
}
