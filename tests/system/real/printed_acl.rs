//! The lines of `vedette acl` are accepted by real servers, and are enough for each role.

use std::fs;
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use super::strict::{self, wait_until_protected};
use crate::support::group::NAME;
use crate::support::node::{NodeSpec, REDIS, newest_redis, newest_valkey};
use crate::support::{Forwarder, Node, Spec, eventually};

const ROLES: [&str; 4] = ["daemon", "proxy", "backup", "restore"];

fn command(dir: &Path, line: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_vedette"));
    command.current_dir(dir).args(line.split(' '));
    command
}

#[track_caller]
fn run(dir: &Path, line: &str) -> String {
    let output = command(dir, line).output().unwrap();
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn acl(role: &str, options: &str) -> String {
    run(Path::new("."), &format!("acl {role} {options}")).trim().to_owned()
}

#[test]
fn each_server_accepts_the_lines_for_its_version_with_all_features() {
    let features = "strict,marks,min-replicas,cache,kubernetes,rescue,web,notifications,scan,cluster";
    for program in [REDIS, newest_redis(), newest_valkey()] {
        let node = Node::start(&NodeSpec { program, ..NodeSpec::default() });
        for role in ROLES {
            let line =
                acl(role, &format!("--with {features} --server-version {}", node.info("redis_version")));
            let words: Vec<&str> = ["ACL", "SETUSER"].into_iter().chain(line.split(' ').skip(1)).collect();
            assert_eq!(node.call(&words).text(), "OK", "{program}: {line}");
        }
    }
}

#[test]
fn no_role_is_refused_a_command_in_a_strict_group() {
    let mut spec = Spec { server: REDIS, ..strict::spec() };
    spec.node_lines.extend(ROLES.map(|role| acl(role, "--with strict,scan")));
    spec.head.extend(ROLES[..3].iter().map(|role| acl(role, "--on daemons")));
    spec.head.extend(["sentinel sentinel-user peer", "sentinel sentinel-pass PASSWORD"].map(str::to_owned));
    spec.head.push(format!("vedette strict {NAME} 1"));
    spec.group_lines.extend([format!("auth-user {NAME} vedette"), format!("auth-pass {NAME} PASSWORD")]);
    let group = spec.start();
    wait_until_protected(&group);
    let dir = TempDir::with_prefix("vedette-acl").unwrap();
    fs::write(dir.path().join("password"), "PASSWORD").unwrap();
    let fleet = format!(
        "{NAME} --at 127.0.0.1:{0} --node-pass-file {1}/password --sentinel-pass-file {1}/password",
        group.sentinels[0].port(),
        dir.path().display()
    );

    let line = format!("forward {fleet} --node-user forwarder --sentinel-user forwarder --confirm");
    let proxy = Forwarder::launch(command(dir.path(), &line));
    proxy.wait_for("holding_daemons", 3);
    assert_eq!(proxy.connect().call(&["EVAL", "return redis.call('set', 'key', 'old')", "0"]).text(), "OK");
    let store = format!("{fleet} --store store --sentinel-user backup-daemon");
    run(dir.path(), &format!("backup take {store} --node-user backup --scan"));
    run(dir.path(), &format!("backup take {store} --node-user backup"));
    proxy.connect().call(&["SET", "key", "new"]);
    run(dir.path(), &format!("restore {store} --node-user restore --into-group {NAME} --exact --yes"));
    assert_eq!(proxy.connect().call(&["GET", "key"]).text(), "old");

    let old = group.primary_port();
    eventually("the switchover is accepted", || {
        !group.sentinels[0].call(&["SENTINEL", "FAILOVER", NAME]).is_error()
    });
    group.wait_for_replicas(group.wait_for_switch_from(old));
    wait_until_protected(&group);
    let logs = group.nodes.iter().map(|node| node.call(&["ACL", "LOG"]));
    for log in logs.chain(group.running().map(|daemon| daemon.call(&["ACL", "LOG"]))) {
        let refused: Vec<String> = log.items().iter().map(|entry| format!("{:?}", entry.fields())).collect();
        assert!(refused.is_empty(), "{refused:#?}");
    }
}
