//! Valkey: valkey-server as the data nodes, and this program under the name valkey-sentinel,
//! compared with the genuine one.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::symlink;
use std::process::{Command, Stdio};

use tempfile::TempDir;

use super::security::LEAST;
use crate::support::group::NAME;
use crate::support::node::{VALKEY, newest_valkey};
use crate::support::sentinel::SentinelSpec;
use crate::support::{
    Client, Group, Login, Node, Port, Program, Sentinel, Spec, Value, Writer, eventually, external, poll,
};

fn spec() -> Spec {
    Spec { server: newest_valkey(), ..Spec::default() }
}

fn lines(lines: &[&str]) -> Vec<String> {
    lines.iter().map(|line| (*line).to_owned()).collect()
}

/// The genuine program and this one, both called valkey-sentinel.
fn pair(lines: &[String]) -> [Sentinel; 2] {
    [Program::genuine_valkey(), Program::subject().named("valkey-sentinel")].map(|program| {
        Sentinel::start(&SentinelSpec { program, lines: lines.to_vec(), ..SentinelSpec::default() })
    })
}

/// Kills the primary and waits for the failover, then runs SENTINEL FAILOVER. A client writes all the time.
fn check_failovers(group: &mut Group) {
    assert!(group.nodes.iter().all(|node| !node.info("valkey_version").is_empty()));
    let writer = Writer::start(group);
    writer.wait_for_writes();
    let old = group.primary_port();
    let new = group.fail_over();
    writer.wait_for_writes();
    assert_ne!(new, old);
    assert!(group.node(old).follows(new), "the old primary is back as a replica");
    group.sentinels[1].ok(&["SENTINEL", "FAILOVER", NAME]);
    let third = group.wait_for_switch_from(new);
    writer.wait_for_writes();
    group.wait_for_replicas(third);
    group.wait_until_settled();
}

#[test]
fn valkey_nodes_go_through_failovers() {
    check_failovers(&mut spec().start());
}

#[test]
fn valkey_nodes_with_a_password_go_through_failovers() {
    let mut group = Spec {
        node_lines: lines(&["requirepass datapass", "primaryauth datapass"]),
        group_lines: lines(&["auth-pass mymaster datapass"]),
        node_login: Login::password("datapass"),
        ..spec()
    }
    .start();
    check_failovers(&mut group);
}

#[test]
fn the_documented_least_privilege_user_is_enough_on_valkey() {
    let mut group = Spec {
        node_lines: lines(&[
            LEAST,
            "user replica on >replicapass -@all +psync +replconf +ping",
            "user admin on >adminpass ~* &* +@all",
            "user default off",
            "primaryuser replica",
            "primaryauth replicapass",
        ]),
        group_lines: lines(&["auth-pass mymaster sentinelpass", "auth-user mymaster sentinel"]),
        node_login: Login::user("admin", "adminpass"),
        ..spec()
    }
    .start();
    check_failovers(&mut group);
    for node in &group.nodes {
        let denied = node.call(&["ACL", "LOG"]);
        assert!(denied.items().is_empty(), "node {} refused: {denied:?}", node.port());
    }
}

#[test]
fn a_fleet_with_a_genuine_valkey_sentinel_fails_over() {
    let programs = vec![Program::subject(), Program::subject(), Program::newest_valkey()];
    let mut group = Spec { programs, ..spec() }.start();
    let writer = Writer::start(&group);
    writer.wait_for_writes();
    let new = group.fail_over();
    writer.wait_for_writes();
    let epochs: BTreeSet<String> =
        group.sentinels.iter().map(|sentinel| sentinel.master_field(NAME, "config-epoch")).collect();
    assert_eq!(epochs.len(), 1, "{epochs:?}");
    let leaders = group.sentinels.iter().map(|s| s.call(&["SENTINEL", "CKQUORUM", NAME]).text());
    leaders.for_each(|text| assert!(text.starts_with("OK 3 usable Sentinels."), "{text}"));
    // The genuine valkey-sentinel can replace this program and use its file.
    group.sentinels[0].replace_by(Program::newest_valkey());
    group.wait_until_settled();
    assert_eq!(group.primary_port(), new);
    group.fail_over();
}

#[test]
fn under_the_name_valkey_sentinel_the_version_is_valkey_s() {
    let dir = TempDir::with_prefix("vedette-link").unwrap();
    let link = dir.path().join("valkey-sentinel");
    symlink(Program::subject().path(), &link).unwrap();
    let version = |path: &std::path::Path| {
        let output = Command::new(path).arg("--version").env_remove("VEDETTE_IDENTITY").output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    let (ours, theirs) = (version(&link), version(Program::genuine_valkey().path()));
    let names = |text: &str| -> Vec<String> {
        text.split_whitespace().map(|word| word.split('=').next().unwrap().to_owned()).collect()
    };
    assert_eq!(names(&ours), names(&theirs));
    assert!(ours.starts_with("Valkey server v=8.0.") && theirs.starts_with("Valkey server v=8.0."), "{ours}");
}

#[test]
fn replies_are_the_same_as_those_of_valkey_sentinel() {
    // Nothing listens on this port. Both programs must report that in the same words.
    let port = Port::reserve();
    let lines = [format!("sentinel monitor gone 127.0.0.1 {} 1", port.number())];
    let [genuine, subject] = pair(&lines);
    for request in [
        "SENTINEL PRIMARIES x",
        "SENTINEL PRIMARY",
        "SENTINEL PRIMARY nope",
        "SENTINEL MASTER nope",
        "SENTINEL GET-PRIMARY-ADDR-BY-NAME",
        "SENTINEL GET-PRIMARY-ADDR-BY-NAME nope",
        "SENTINEL GET-PRIMARY-ADDR-BY-NAME gone",
        "SENTINEL GET-MASTER-ADDR-BY-NAME gone",
        "SENTINEL IS-PRIMARY-DOWN-BY-ADDR",
        "SENTINEL IS-PRIMARY-DOWN-BY-ADDR 127.0.0.1 x 0 *",
        "SENTINEL IS-PRIMARY-DOWN-BY-ADDR 127.0.0.1 1 0 *",
        "SENTINEL REPLICAS nope",
        "SENTINEL REPLICAS gone",
        "SENTINEL SENTINELS nope",
        "SENTINEL CKQUORUM nope",
        "SENTINEL FAILOVER nope",
        "SENTINEL FAILOVER gone",
        "SENTINEL REMOVE nope",
        "SENTINEL MONITOR a b c d",
        "SENTINEL MONITOR a 127.0.0.1 1 0",
        "SENTINEL MONITOR a 127.0.0.1 99999 1",
        "SENTINEL MONITOR gone 127.0.0.1 1 1",
        "SENTINEL SET nope quorum 1",
        "SENTINEL SET gone quorum x",
        "SENTINEL SET gone foo bar",
        "SENTINEL SET gone primary-reboot-down-after-period x",
        "SENTINEL SET gone primary-reboot-down-after-period -1",
        "SENTINEL SET gone primary-reboot-down-after-period",
        "SENTINEL SET gone primary-reboot-down-after-period 4000",
        "SENTINEL SET gone master-reboot-down-after-period 5000",
        "SENTINEL DEBUG foo 1",
        "SENTINEL FOO",
        "SENTINEL",
        "ACL SAVE",
        "ACL LOAD",
        "ROLE",
        "GET x",
        "CLIENT SETINFO foo bar",
    ] {
        let words: Vec<&str> = request.split(' ').collect();
        assert_eq!(subject.call(&words), genuine.call(&words), "{request}");
    }
    let names = |sentinel: &Sentinel| -> Vec<String> {
        let rows = sentinel.call(&["SENTINEL", "PRIMARIES"]);
        assert_eq!(rows.items().len(), 1);
        rows.items()[0].items().iter().step_by(2).map(Value::text).collect()
    };
    assert_eq!(names(&subject), names(&genuine));
}

#[test]
fn both_programs_read_each_other_s_reboot_down_after_period() {
    let node = Node::start(&crate::support::node::NodeSpec { program: VALKEY, ..Default::default() });
    let monitor = format!("sentinel monitor {NAME} 127.0.0.1 {} 1", node.port());
    let [mut genuine, mut subject] =
        pair(&[monitor, format!("sentinel primary-reboot-down-after-period {NAME} 4000")]);
    // This program writes Redis's name of the directive, because all programs understand it.
    let line = |who: &str, period: u32| format!("sentinel {who}-reboot-down-after-period {NAME} {period}\n");
    for (sentinel, who) in [(&genuine, "primary"), (&subject, "master")] {
        sentinel.ok(&["SENTINEL", "FLUSHCONFIG"]);
        assert!(sentinel.conf_text().contains(&line(who, 4000)), "{}", sentinel.conf_text());
        sentinel.ok(&["SENTINEL", "SET", NAME, "primary-reboot-down-after-period", "6000"]);
    }
    // Each program starts with the file of the other one, and saves it.
    genuine.replace_by(Program::subject().named("valkey-sentinel"));
    subject.replace_by(Program::genuine_valkey());
    for (sentinel, who) in [(&genuine, "master"), (&subject, "primary")] {
        eventually("the node is healthy", || sentinel.master_field(NAME, "flags") == "master");
        sentinel.ok(&["SENTINEL", "FLUSHCONFIG"]);
        assert!(sentinel.conf_text().contains(&line(who, 6000)), "{}", sentinel.conf_text());
    }
    // valkey-sentinel has saved the directive under both names. This program uses the last line and writes only one
    // line.
    subject.replace_by(Program::subject());
    subject.ok(&["SENTINEL", "FLUSHCONFIG"]);
    let text = subject.conf_text();
    assert!(text.contains(&line("master", 6000)), "{text}");
    assert_eq!(text.matches("reboot-down-after-period").count(), 1, "{text}");
}

#[test]
fn debian_s_valkey_file_works_with_both_programs() {
    let dir = TempDir::with_prefix("vedette-sample").unwrap();
    let node = Node::start(&crate::support::node::NodeSpec { program: VALKEY, ..Default::default() });
    let port = Port::reserve();
    let place = dir.path().display().to_string();
    let text = fs::read_to_string(external("servers").join("etc/valkey/sentinel.conf"))
        .expect("Debian's file of valkey-sentinel")
        .replace("port 26379", &format!("port {}", port.number()))
        .replace("127.0.0.1 6379", &format!("127.0.0.1 {}", node.port()))
        .replace("/run/sentinel", &place)
        .replace("/var/log/valkey", &place)
        .replace("/var/lib/valkey", &place);
    assert!(text.contains("\ndaemonize yes") && text.contains("primary-reboot-down-after-period"), "{text}");
    let conf = dir.path().join("sentinel.conf");
    fs::write(&conf, &text).unwrap();
    let pid_file = dir.path().join("valkey-sentinel.pid");
    let mut ids = BTreeSet::new();
    for program in
        [Program::subject().named("valkey-sentinel"), Program::genuine_valkey(), Program::subject()]
    {
        let started = program.command().arg(&conf).stdin(Stdio::null()).output().unwrap();
        assert!(started.status.success(), "{started:?}");
        let mut client = poll("it answers", || Client::connect("127.0.0.1", port.number()));
        eventually("the node is healthy", || {
            client.call(&["SENTINEL", "PRIMARY", NAME]).fields()["flags"] == "master"
        });
        ids.insert(client.call(&["SENTINEL", "MYID"]).text());
        assert_eq!(client.call(&["SENTINEL", "SET", NAME, "quorum", "3"]).text(), "OK");
        let _ = client.command(&["SHUTDOWN"]);
        eventually("nothing listens", || Client::connect("127.0.0.1", port.number()).is_err());
        eventually("the pid file is gone", || !pid_file.exists());
        let now = fs::read_to_string(&conf).unwrap();
        for line in ["daemonize yes", "acllog-max-len 128", &format!("sentinel monitor {NAME} ")] {
            assert!(now.contains(line), "{line} is missing in\n{now}");
        }
        // The comments belong to the administrator and must stay.
        let comments = |text: &str| text.lines().filter(|line| line.starts_with('#')).count();
        assert!(comments(&now) >= comments(&text), "comments got lost in\n{now}");
    }
    assert_eq!(ids.len(), 1, "{ids:?}");
}
