//! "A failover would work" means that clients can write afterwards.

use std::collections::BTreeMap;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::{DAEMON_PASSWORD, NODE_PASSWORD, console, says, shell, two_passwords, values};
use crate::support::group::NAME;
use crate::support::{Group, Port, Spec, eventually, poll};

/// The output of a command in one line.
fn words(group: &Group, command: &str) -> (i32, String) {
    let (status, text) = console(group, command);
    (status, text.split_whitespace().collect::<Vec<_>>().join(" "))
}

/// One data node of a generated group.
#[derive(Debug)]
struct Drawn {
    min_replicas: u32,
    /// A command that changes its settings or users.
    fault: Option<&'static [&'static str]>,
    is_dead: bool,
}

fn draw(seed: u64) -> Vec<Drawn> {
    const FAULTS: [&[&str]; 8] = [
        &["CONFIG", "SET", "maxmemory", "1"],
        &["CONFIG", "SET", "masterauth", ""],
        &["CONFIG", "SET", "masterauth", "old"],
        &["CONFIG", "SET", "masteruser", "missing"],
        &["CONFIG", "SET", "replica-priority", "0"],
        &["CONFIG", "SET", "min-replicas-max-lag", "0"],
        &["ACL", "SETUSER", "default", "-slaveof"],
        &["ACL", "SETUSER", "default", "-@admin", "+config", "+client", "+role", "+psync", "+replconf"],
    ];
    let mut random = StdRng::seed_from_u64(seed);
    let usual = [0, 1, 1, 1, 2][random.random_range(0..5)];
    let count = [2, 3, 3, 3, 4, 4][random.random_range(0..6)];
    let node = |index| Drawn {
        min_replicas: if random.random_bool(0.15) { random.random_range(0..3) } else { usual },
        fault: (index > 0 && random.random_bool(0.3)).then(|| FAULTS[random.random_range(0..FAULTS.len())]),
        is_dead: index > 1 && random.random_bool(0.25),
    };
    (0..count).map(node).collect()
}

/// Returns the answer of `status`.
fn play(seed: u64) -> &'static str {
    let nodes = draw(seed);
    println!("seed {seed}: {nodes:?}");
    let mut group = two_passwords(nodes.len() - 1, &[]).start_after(|group| {
        let port = group.nodes[0].port();
        eventually("the replicas follow", || group.nodes[1..].iter().all(|node| node.follows(port)));
        for (node, drawn) in group.nodes.iter().zip(&nodes) {
            node.set("min-replicas-to-write", &drawn.min_replicas.to_string());
            drawn.fault.iter().for_each(|command| assert_eq!(node.call(command).text(), "OK"));
        }
    });
    for (node, _) in group.nodes.iter_mut().zip(&nodes).filter(|(_, drawn)| drawn.is_dead) {
        node.kill();
    }
    let dead = nodes.iter().filter(|drawn| drawn.is_dead).count();
    eventually("the daemon has noticed the dead nodes", || {
        let status = values(&group, &format!("status {NAME}"));
        status["replicas"].as_array().unwrap().iter().filter(|one| one["node"]["down"] == true).count()
            == dead
    });
    keeps_promise(&mut group, &["would work", "would end without writes", "would fail", "are uncertain"])
}

/// Waits until `status` gives one of these answers. If that promises a failover, the primary is killed, and a write must
/// succeed.
fn keeps_promise(group: &mut Group, answers: &[&'static str]) -> &'static str {
    let answer = poll(&format!("status says one of {answers:?}"), || {
        let (_, text) = words(group, &format!("status {NAME}"));
        answers.iter().copied().find(|answer| text.contains(&format!("a failover {answer}"))).ok_or(text)
    });
    if answer == "would work" {
        let old = group.primary_port();
        group.node(old).kill();
        let new = group.wait_for_switch_from(old);
        poll("a write succeeds", || {
            let reply = group.node(new).call(&["SET", "key", "value"]).text();
            if reply == "OK" { Ok(()) } else { Err(reply) }
        });
    }
    answer
}

/// `VEDETTE_OUTLOOK_CASES=100` plays more.
#[test]
fn whenever_status_promises_a_failover_a_write_follows() {
    let cases = std::env::var("VEDETTE_OUTLOOK_CASES").map_or(8, |cases| cases.parse().unwrap());
    let mut answers = BTreeMap::new();
    for seed in 0..cases {
        *answers.entry(play(seed)).or_insert(0) += 1;
    }
    println!("{answers:?}");
    assert!(
        answers.contains_key("would work") && answers.contains_key("would end without writes"),
        "{answers:?}"
    );
}

const GUARD: &str = "min-replicas-to-write 1";
const NO_WRITES: &[&str] = &["would end without writes"];

#[test]
fn a_login_that_only_open_connections_still_have_is_not_counted_on() {
    let mut group = two_passwords(2, &[GUARD]).start();
    let mut connections: Vec<_> = group.nodes.iter().map(|node| node.connect().unwrap()).collect();
    let mut on_replicas = |words: &[&str]| {
        for connection in &mut connections[1..] {
            assert_eq!(connection.call(words).text(), "OK");
        }
    };
    for change in [
        &["CONFIG", "SET", "requirepass", "new"][..],
        &["CONFIG", "SET", "requirepass", ""],
        &["ACL", "SETUSER", "default", "resetpass", ">new"],
    ] {
        on_replicas(change);
        keeps_promise(&mut group, NO_WRITES);
        // Some versions ignore a value that the setting has already.
        on_replicas(&["CONFIG", "SET", "requirepass", "between"]);
        on_replicas(&["CONFIG", "SET", "requirepass", NODE_PASSWORD]);
        says(&group, ["yes", "watching; a failover would work", "do nothing"]);
    }
    keeps_promise(&mut group, &["would work"]);
}

#[test]
fn the_user_of_the_replicas_must_exist_on_the_next_primary() {
    let lines =
        [GUARD, "masteruser copier", "masterauth secret", "user copier on >secret +psync +replconf +ping"];
    let mut group = two_passwords(2, &lines).start_after(|group| {
        group.nodes[1..].iter().for_each(|node| drop(node.call(&["ACL", "DELUSER", "copier"])));
    });
    let set_user = |group: &Group, rule: &str| {
        for node in &group.nodes[1..] {
            let words = ["ACL", "SETUSER", "copier", "on", ">secret", "+replconf", "+ping", rule];
            assert_eq!(node.call(&words).text(), "OK");
        }
    };
    std::fs::write(group.sentinels[0].dir().join("nodes"), NODE_PASSWORD).unwrap();
    let doctor_finds =
        |group: &Group, text: &str| words(group, "doctor --node-pass-file nodes").1.contains(text);
    keeps_promise(&mut group, NO_WRITES);
    set_user(&group, "-psync");
    assert!(doctor_finds(&group, "that the next primary refuses"));
    set_user(&group, "+psync");
    assert!(!doctor_finds(&group, "the next primary"));
    keeps_promise(&mut group, &["would work"]);
}

#[test]
fn no_failover_is_promised_while_the_replicas_would_refuse_slaveof() {
    let lines = ["rename-command SLAVEOF FOLLOW", "user watcher on >secret ~* &* +@all -acl -slaveof"];
    let own_user = [format!("auth-user {NAME} watcher"), format!("auth-pass {NAME} secret")];
    for (line, group_lines) in lines.into_iter().zip([Vec::new(), own_user.to_vec()]) {
        let mut group = Spec { node_lines: vec![line.to_owned()], group_lines, ..Spec::default() }.start();
        keeps_promise(&mut group, &["would fail"]);
        assert_eq!(console(&group, "status").0, 1);
        if line.starts_with("rename") {
            let rename = ["SENTINEL", "SET", NAME, "rename-command", "SLAVEOF", "FOLLOW"];
            group.sentinels.iter().for_each(|daemon| daemon.ok(&rename));
        } else {
            group.nodes.iter().for_each(|node| drop(node.call(&["ACL", "SETUSER", "watcher", "+slaveof"])));
        }
        keeps_promise(&mut group, &["would work"]);
    }
}

/// The operator's groups are like this.
#[test]
fn a_daemon_that_shares_the_login_of_the_replicas_needs_no_right_for_acl() {
    let lines = [GUARD, "masteruser fleet", "masterauth secret", "user fleet on >secret ~* &* +@all -acl"];
    let mut group = Spec {
        node_lines: lines.map(str::to_owned).to_vec(),
        group_lines: vec![format!("auth-user {NAME} fleet"), format!("auth-pass {NAME} secret")],
        ..Spec::default()
    }
    .start();
    keeps_promise(&mut group, &["would work"]);
}

fn metric(admin: u16, name: &str) -> String {
    let url = format!("http://127.0.0.1:{admin}/metrics");
    let output = std::process::Command::new("curl").args(["-s", &url]).output().unwrap();
    let (text, start) =
        (String::from_utf8(output.stdout).unwrap(), format!("{name}{{master_name=\"{NAME}\"}} "));
    text.lines().find_map(|line| line.strip_prefix(&start)).unwrap_or_default().to_owned()
}

#[test]
fn status_metrics_and_history_agree_about_a_group_without_writes() {
    let admin = Port::reserve();
    let mut group = Spec {
        programs: vec![crate::support::Program::subject()],
        quorum: 1,
        head: vec![format!("vedette admin 127.0.0.1:{}", admin.number())],
        node_lines: vec!["min-replicas-to-write 1".to_owned()],
        ..Spec::default()
    }
    .start();
    group.set_period("info-period", 300);
    let shows = |group: &Group, status: i32, expected: [&str; 3]| {
        poll(&format!("status ends with {status}, and the metrics are {expected:?}"), || {
            let names = ["healthy", "writable", "can_fail_over"];
            let found = names.map(|name| metric(admin.number(), &format!("vedette_group_{name}")));
            let (exit, text) = console(group, "status");
            if exit == status && found == expected { Ok(()) } else { Err((found, text)) }
        });
    };
    shows(&group, 0, ["1", "1", "1"]);
    group.nodes[0].set("maxmemory", "1");
    shows(&group, 1, ["0", "0", "1"]);
    group.nodes[0].set("maxmemory", "0");
    group.nodes[2].kill();
    shows(&group, 1, ["0", "1", "0"]);
    says(&group, ["yes", "watching; a failover would end without writes", "start 127.0.0.1"]);
    assert!(words(&group, "doctor").1.contains("min-replicas-to-write 1 and would have no replica"));

    // The warning doesn't prevent the failover.
    let old = group.primary_port();
    group.node(old).kill();
    let new = group.wait_for_switch_from(old);
    assert!(group.node(new).call(&["SET", "key", "value"]).text().starts_with("NOREPLICAS"));
    eventually("the history says so", || {
        words(&group, "history").1.contains("clients could not write after that")
    });
}

#[test]
fn without_config_get_the_answer_is_unknown_until_the_right_is_granted() {
    let group = Spec {
        node_lines: vec![
            "min-replicas-to-write 1".to_owned(),
            "user watcher on >secret ~* &* +@all -config|get".to_owned(),
        ],
        group_lines: vec![format!("auth-user {NAME} watcher"), format!("auth-pass {NAME} secret")],
        ..Spec::default()
    }
    .start();
    says(&group, ["yes", "watching; writes after a failover are uncertain", "do nothing"]);
    assert_eq!(console(&group, "status").0, 0);
    let checks = |doctor: &str| {
        let findings = values(&group, doctor);
        findings
            .as_array()
            .unwrap()
            .iter()
            .map(|one| one["check"].as_str().unwrap().to_owned())
            .collect::<Vec<_>>()
    };
    let without_login = checks("doctor");
    assert!(
        ["next-primary", "not-checked"].iter().all(|check| without_login.iter().any(|found| found == check))
    );
    assert!(!checks("doctor --node-user default").iter().any(|found| found == "next-primary"));
    for node in &group.nodes {
        node.call(&["ACL", "SETUSER", "watcher", "+config|get"]);
    }
    says(&group, ["yes", "watching; a failover would work", "do nothing"]);
}

#[test]
fn a_switchover_to_an_outage_is_announced_and_is_not_done() {
    let group = two_passwords(1, &["min-replicas-to-write 1"])
        .start_after(|group| group.nodes[0].set("masterauth", ""));
    eventually("doctor names the setting", || words(&group, "doctor").1.contains("has no masterauth"));
    let (status, text) = words(&group, &format!("switchover {NAME} --yes"));
    assert!(status == 1 && !text.contains("Done"), "{text}");
    let parts = ["Clients can't write afterwards", "don't repeat it", "(NOREPLICAS)"];
    assert!(parts.iter().all(|part| text.contains(part)), "{text}");
}

#[test]
fn a_switchover_names_the_cause_of_a_refusal() {
    let group =
        Spec { replicas: 1, ..Spec::default() }.start_after(|group| group.nodes[1].set("maxmemory", "1"));
    let (status, text) = words(&group, &format!("switchover {NAME} --yes --timeout 1h"));
    assert!(status == 1 && text.contains("don't repeat it") && text.contains("(OOM)"), "{text}");
}

#[test]
fn the_timeout_of_a_switchover_ends_the_wait_for_replicas() {
    let group = two_passwords(1, &[GUARD]).start();
    // The replica's link stays, but the next one can't be made. Nothing foretells that.
    let rights = |rule| group.nodes[1].call(&["ACL", "SETUSER", "default", "-acl|dryrun", rule]).text();
    assert_eq!([rights("-psync"), rights("-sync")], ["OK", "OK"]);
    let (status, text) = words(&group, &format!("switchover {NAME} --yes --timeout 5"));
    assert!(status == 1 && text.contains("don't repeat it") && text.contains("(NOREPLICAS)"), "{text}");
}

/// The commands that the text of `doctor` has below the finding with this title.
fn printed_remedy(text: &str, title: &str) -> Option<String> {
    let below = text
        .lines()
        .skip_while(|line| !line.contains(title))
        .skip(1)
        .take_while(|line| line.starts_with(' '));
    let is_command =
        |line: &&str| ["(export", "redis-cli ", "vedette resume"].iter().any(|word| line.contains(word));
    let lines: Vec<&str> = below.skip_while(|line| !is_command(line)).collect();
    (!lines.is_empty()).then(|| lines.join("\n"))
}

#[test]
fn printed_remedies_run_as_pasted_with_two_passwords() {
    let group = Spec { quorum: 1, ..two_passwords(2, &[]) }.start();
    group.set_period("info-period", 300);
    let folder = group.sentinels[0].dir();
    std::fs::write(folder.join("nodes"), NODE_PASSWORD).unwrap();
    std::fs::write(folder.join("daemons"), DAEMON_PASSWORD).unwrap();
    let doctor = format!(
        "unset REDISCLI_AUTH; vedette doctor --at 127.0.0.1:{} --sentinel-pass-file daemons --node-pass-file nodes",
        group.sentinels[0].port()
    );
    let follow = |title: &str| {
        let script = poll(title, || {
            let (_, text) = shell(&group, &doctor);
            printed_remedy(&text, title).ok_or(text)
        });
        assert!(!script.contains(NODE_PASSWORD) && !script.contains(DAEMON_PASSWORD), "{script}");
        let (status, text) = shell(&group, &format!("unset REDISCLI_AUTH\n{script}"));
        assert_eq!(status, 0, "{script}\n{text}");
        eventually(&format!("'{title}' ends"), || !shell(&group, &doctor).1.contains(title));
    };
    follow("One daemon alone declares the primary down");
    group.sentinels[1].ok(&["SENTINEL", "SET", NAME, "failover-timeout", "9000"]);
    follow("The daemons have different settings");
    group.nodes.iter().for_each(|node| node.set("masterauth", "old"));
    follow("A data node may not replicate from the next primary");
    follow("A restart of the whole group loses all data");
    follow("A primary that is cut off takes writes");
    group.nodes.iter().for_each(|node| node.set("min-replicas-to-write", "2"));
    follow("Clients would not be able to write after a failover");
    group.nodes.iter().for_each(|node| drop(node.call(&["ACL", "SETUSER", "default", "-client|pause"])));
    follow("A failover or switchover could fail");
    assert_eq!(console(&group, &format!("pause {NAME} --for 10m")).0, 0);
    follow("Automatic failovers are paused");
    group.nodes[1..].iter().for_each(|node| node.set("replica-priority", "0"));
    follow("Nothing could be promoted");
}
