//! Daemons that run, and take no part in a failover because of how they were set up.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::process::Command;

use tempfile::TempDir;

use super::{console, says, shell, values};
use crate::support::group::NAME;
use crate::support::{Group, Port, Program, Sentinel, Spec, eventually};

#[test]
fn different_fleet_keys_are_named() {
    let folder = TempDir::new().unwrap();
    let mut group = Spec { programs: Vec::new(), ..Spec::default() }.start_without_waiting();
    for letter in ["a", "b", "c"] {
        let key = folder.path().join(letter);
        fs::write(&key, letter.repeat(40)).unwrap();
        let spec =
            Spec { head: vec![format!("vedette fleet-key-file {}", key.display())], ..Spec::default() };
        group.sentinels.push(Sentinel::start(&spec.sentinel(&Program::subject(), group.nodes[0].port())));
    }
    says(
        &group,
        [
            "yes",
            "watching; a failover would fail: the daemons have no common fleet key",
            "give all daemons the same key",
        ],
    );
    let (status, text) = console(&group, "doctor");
    assert!(status == 1 && text.contains("fleet-key-file") && !text.contains("lower the quorum"), "{text}");
    group.sentinels[0].wait_for_log("has another fleet key");
}

fn init(group: &Group, options: &str) -> (i32, String) {
    let (port, admin) = (Port::reserve(), Port::reserve());
    let (primary, port, admin) = (group.nodes[0].port(), port.number(), admin.number());
    shell(
        group,
        &format!("vedette init 127.0.0.1:{primary} --port {port} --admin 127.0.0.1:{admin} {options}"),
    )
}

#[test]
fn a_daemon_that_lacks_a_group_is_named() {
    let group = Group::start();
    let other = Spec { programs: Vec::new(), replicas: 0, ..Spec::default() }.start_without_waiting();
    let port = other.nodes[0].port().to_string();
    group
        .sentinels
        .iter()
        .for_each(|one| one.ok(&["SENTINEL", "MONITOR", "orders", "127.0.0.1", &port, "2"]));
    eventually("the daemons know each other", || {
        group.sentinels.iter().all(|one| one.master_field("orders", "num-other-sentinels") == "2")
    });
    let (status, text) = init(&group, "--file new/sentinel.conf");
    assert!(
        status == 0 && text.contains("'orders'") && !text.contains(&format!("monitors: '{NAME}'")),
        "{text}"
    );

    for (lacking, is_added) in [(1, true), (0, false)] {
        let daemon = &group.sentinels[lacking];
        daemon.ok(&["SENTINEL", "REMOVE", "orders"]);
        let why = format!("The daemon 127.0.0.1:{} runs, but doesn't monitor orders", daemon.port());
        eventually(&why, || values(&group, "doctor").to_string().contains(&why));
        if is_added {
            assert_eq!(console(&group, &format!("add orders 127.0.0.1:{port}")).0, 0);
            assert!(!values(&group, "doctor").to_string().contains(&why));
        }
    }
}

#[test]
fn init_refuses_a_key_that_the_owner_of_the_folder_cannot_read() {
    const USER: u32 = 65_534;
    let (group, folder) =
        (Spec { programs: Vec::new(), ..Spec::default() }.start_without_waiting(), TempDir::new().unwrap());
    let key = folder.path().join("key");
    fs::write(&key, "k".repeat(40)).unwrap();
    fs::set_permissions(&key, fs::Permissions::from_mode(0o600)).unwrap();
    // Only root can set up a daemon for another user.
    let is_for_another_user = chown(folder.path(), Some(USER), Some(USER)).is_ok();
    let run = || {
        let (port, admin) = (Port::reserve(), Port::reserve());
        let mut command = Command::new(env!("CARGO_BIN_EXE_vedette"));
        command.args(["init", &format!("127.0.0.1:{}", group.nodes[0].port()), "--fleet-key-file", "key"]);
        command.args([
            "--port",
            &port.number().to_string(),
            "--admin",
            &format!("127.0.0.1:{}", admin.number()),
        ]);
        command.current_dir(folder.path()).output().unwrap()
    };
    if is_for_another_user {
        let output = run();
        assert!(String::from_utf8_lossy(&output.stderr).contains("chown 65534 key"), "{output:?}");
        chown(&key, Some(USER), None).unwrap();
    }
    assert!(run().status.success());
}

#[test]
fn each_admin_line_is_served_and_an_option_replaces_them() {
    let (folder, admin) = (TempDir::new().unwrap(), Port::reserve());
    let (tokens, token, port) = (folder.path().join("tokens"), "t".repeat(32), admin.number());
    fs::write(&tokens, format!("me {token}\n")).unwrap();
    let head = vec![
        format!("vedette admin 127.0.0.1:{port}"),
        format!("vedette admin 127.0.0.2:{port}"),
        format!("vedette admin-token-file {}", tokens.display()),
    ];
    let mut group =
        Spec { programs: vec![Program::subject()], quorum: 1, replicas: 1, head, ..Spec::default() }.start();
    let answers = |host: &str| {
        let url = format!("http://{host}:{port}/api/v1/token-checks");
        let header = format!("Authorization: Bearer {token}");
        Command::new("curl")
            .args(["-sf", "--json", "{}", "-H", &header, &url])
            .output()
            .unwrap()
            .status
            .success()
    };
    assert!(answers("127.0.0.1") && answers("127.0.0.2"));
    group.sentinels[0].terminate();
    let mut command = Program::subject().command();
    command.arg(group.sentinels[0].conf()).args(["--vedette", "admin", &format!("127.0.0.3:{port}")]);
    let _daemon = crate::support::Process::spawn("daemon", command, folder.path());
    eventually("the option's address is served", || answers("127.0.0.3"));
    assert!(!answers("127.0.0.1") && !answers("127.0.0.2"));
}
