//! Each command ends its finding, without and with passwords and TLS.

use std::fs;

use super::{PASSWORD, console, paste, protected, remedy, says, shell, two_passwords, values};
use crate::support::group::NAME;
use crate::support::{Group, Login, Spec, eventually, poll};

/// Waits for a finding of this check, and runs its command. Returns the command.
#[track_caller]
fn follow_advice(group: &Group, doctor: &str, check: &str) -> String {
    let finding =
        |group| values(group, doctor).as_array().unwrap().iter().find(|one| one["check"] == check).cloned();
    let found =
        poll(check, || finding(group).filter(|found| found["command"] != "").ok_or("no such finding"));
    paste(group, &found);
    poll(&format!("the finding '{check}' ends"), || finding(group).map_or(Ok(()), Err));
    found["command"].as_str().unwrap().to_owned()
}

fn advice_works(spec: Spec) {
    let user = if spec.certs.is_some() { "watcher" } else { "default" };
    let mut group = Spec { quorum: 1, ..spec }.start();
    group.set_period("info-period", 300);
    let doctor = "doctor --node-user default";
    follow_advice(&group, doctor, "lone-quorum");
    group.sentinels[1].ok(&["SENTINEL", "SET", NAME, "failover-timeout", "9000"]);
    follow_advice(&group, doctor, "settings");
    for node in &group.nodes {
        node.call(&["ACL", "SETUSER", user, "-client|pause"]);
    }
    follow_advice(&group, doctor, "rights");
    follow_advice(&group, doctor, "persistence");
    let command = follow_advice(&group, doctor, "cut-off-primary");
    if group.spec.certs.is_some() {
        let (status, text) = shell(&group, &format!("unset REDISCLI_AUTH; {command}"));
        assert!(status != 0 && text.contains("export the password of the data nodes"), "{text}");
    }
    for node in &group.nodes {
        let file = fs::read_to_string(node.conf()).unwrap();
        assert!(file.contains("min-replicas-to-write 1") && file.contains("appendonly yes"), "{file}");
    }
    let primary = group.primary_port();
    group
        .nodes
        .iter()
        .filter(|node| node.port() != primary)
        .for_each(|node| node.set("replica-priority", "0"));
    follow_advice(&group, doctor, "replicas");

    for _ in 0..8 {
        drop(group.node(primary).connect().unwrap().command(&["PSYNC", "?", "-1"]));
    }
    let finding = poll("the synchronizations are found", || {
        values(&group, doctor)
            .as_array()
            .unwrap()
            .iter()
            .find(|one| one["check"] == "resynchronization")
            .cloned()
            .ok_or("no")
    });
    paste(&group, &finding);
    assert!(
        group.node(primary).call(&["CONFIG", "GET", "client-output-buffer-limit"]).texts()[1]
            .contains("1073741824")
    );
}

#[test]
fn the_advice_of_doctor_works() {
    advice_works(Spec::default());
}

#[test]
fn the_advice_of_doctor_works_with_passwords_and_tls() {
    advice_works(protected(Spec::default()));
}

fn outages_end(spec: Spec) {
    let user = if spec.certs.is_some() { "watcher" } else { "default" };
    let mut group = spec.start();
    let old = group.primary_port();
    group.node(old).write_replicated("key", "kept", 2);

    let new_password = format!("new {PASSWORD}");
    for node in &mut group.nodes {
        let mut client = node.connect().unwrap();
        if user == "default" {
            client.call(&["CONFIG", "SET", "masterauth", &new_password]);
            node.set_login(Login::password(&new_password));
        }
        client.call(&["ACL", "SETUSER", user, "resetpass", &format!(">{new_password}")]);
    }
    for node in &group.nodes {
        node.call(&["CLIENT", "KILL", "TYPE", "normal", "USER", user]);
    }
    says(
        &group,
        [&format!("unknown: 127.0.0.1:{old} runs, but refuses"), "waiting", "correct the daemons' password"],
    );
    assert_eq!(console(&group, "doctor").0, 1);
    let mut correct = remedy(&group, "Correct the daemons' password");
    let export = format!("export NODE_PASSWORD=\"{}\"", new_password.replace('$', "\\$"));
    correct["command"] = format!("{export}\n{}", correct["command"].as_str().unwrap()).into();
    paste(&group, &correct);
    says(&group, ["yes", "watching; a failover would work", "do nothing"]);

    group.wait_until_settled();
    let old = group.primary_port();
    group.sentinels[1..].iter_mut().for_each(crate::support::Sentinel::kill);
    group.node(old).kill();
    says(&group, ["no", "unable to fail over: 1 of 3 daemons are up", "start a missing daemon"]);
    let (status, text) = console(&group, "doctor");
    assert!(
        status == 1 && group.sentinels[1..].iter().all(|one| text.contains(&one.port().to_string())),
        "{text}"
    );
    paste(&group, &remedy(&group, "Force the failover"));
    let new = group.wait_for_switch_from(old);
    assert_eq!(group.node(new).call(&["GET", "key"]).text(), "kept");
}

#[test]
fn a_changed_password_and_a_lost_quorum_end_by_their_remedies() {
    outages_end(Spec::default());
}

#[test]
fn a_changed_password_and_a_lost_quorum_end_by_their_remedies_with_passwords_and_tls() {
    outages_end(protected(Spec::default()));
}

#[test]
fn a_changed_password_and_a_lost_quorum_end_by_their_remedies_with_two_passwords() {
    outages_end(two_passwords(2, &[]));
}

#[test]
fn a_name_stays_text_in_a_pasted_command() {
    let name = "a;touch${IFS}ran;'b";
    let group = Group::start();
    let port = group.primary_port().to_string();
    for sentinel in &group.sentinels {
        sentinel.ok(&["SENTINEL", "REMOVE", NAME]);
        sentinel.ok(&["SENTINEL", "MONITOR", name, "127.0.0.1", &port, "1"]);
    }
    eventually("the daemons know each other", || {
        group.sentinels[0].master_field(name, "num-other-sentinels") == "2"
    });
    follow_advice(&group, "doctor", "lone-quorum");
    assert!(!group.sentinels[0].dir().join("ran").exists());
    assert_eq!(group.sentinels[2].master_field(name, "quorum"), "2");
}
