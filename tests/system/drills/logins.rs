//! `vedette doctor` with a login finds what the data nodes and the daemons would refuse after a failover.

use super::{console, shell};
use crate::support::group::NAME;
use crate::support::{Group, Login, Node, Spec, poll};

const DOCTOR: &str = "doctor --node-user default";

/// Waits until a command has this exit status, and prints all these texts. Returns its output in one line.
#[track_caller]
fn prints(group: &Group, command: &str, status: i32, texts: &[&str]) -> String {
    poll(&format!("'{command}' ends with {status} and prints {texts:?}"), || {
        let (found, text) = console(group, command);
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        if found == status && texts.iter().all(|part| text.contains(part)) { Ok(text) } else { Err(text) }
    })
}

fn is_healthy(group: &Group) {
    prints(group, DOCTOR, 0, &[": 0 fail, 0 advice, 0 not checked"]);
}

fn set_user(nodes: &[Node], rules: &str) {
    let words: Vec<&str> = ["ACL", "SETUSER"].into_iter().chain(rules.split(' ')).collect();
    for node in nodes {
        assert_eq!(node.call(&words).text(), "OK");
    }
}

#[test]
fn doctor_finds_each_refusal_that_would_follow_a_failover() {
    let lines = [
        "min-replicas-to-write 1",
        "appendonly yes",
        "requirepass of-admin",
        "masterauth of-admin",
        "user watcher on >of-watcher &* +@all",
        "user app on >of-app ~* +@all",
        "user guest on nopass +ping",
    ];
    let group = Spec {
        node_lines: lines.map(str::to_owned).to_vec(),
        group_lines: vec![format!("auth-user {NAME} watcher"), format!("auth-pass {NAME} of-watcher")],
        head: vec!["requirepass of-admin".to_owned()],
        node_login: Login::password("of-admin"),
        sentinel_login: Login::password("of-admin"),
        // Slow replies on a busy machine must not become advice.
        down_after: std::time::Duration::from_secs(6),
        ..Spec::default()
    }
    .start();
    let replicas = &group.nodes[1..];
    is_healthy(&group);

    set_user(replicas, "watcher -slaveof -client|pause");
    prints(&group, DOCTOR, 1, &["lacks the rights +slaveof +client|pause on"]);
    let findings = super::values(&group, DOCTOR);
    super::paste(&group, findings.as_array().unwrap().iter().find(|one| one["check"] == "rights").unwrap());
    is_healthy(&group);

    set_user(replicas, "app -set");
    prints(&group, DOCTOR, 0, &["The primary has the user 'app'.", "it lacks +set.", "0 fail, 1 advice"]);
    let mut client = group.nodes[0].connect().unwrap();
    assert_eq!(client.call(&["AUTH", "app", "of-app"]).text(), "OK");
    prints(&group, DOCTOR, 1, &["'app', which is in use"]);
    prints(&group, &format!("switchover {NAME} --dry-run --node-user default"), 0, &["it lacks +set."]);
    set_user(replicas, "app +set resetpass >other");
    assert!(!prints(&group, DOCTOR, 1, &["it has another password"]).contains('#'));
    set_user(&group.nodes, "app >of-app >other");
    prints(&group, DOCTOR, 0, &["The user 'app' has several passwords", "0 fail, 1 advice"]);
    set_user(&group.nodes, "app <other");
    is_healthy(&group);

    let set_votes = |rule| {
        group.sentinels.iter().for_each(|daemon| daemon.ok(&["ACL", "SETUSER", "default", rule]));
    };
    set_votes("-sentinel|is-master-down-by-addr");
    prints(&group, DOCTOR, 1, &["A daemon would refuse its vote"]);
    set_votes("+sentinel|is-master-down-by-addr");
    is_healthy(&group);

    let few_rights = ["'rights'", "'users'", "(a command was refused)", "0 fail, 0 advice"];
    prints(&group, "doctor --node-user guest --node-pass-file <(echo any)", 0, &few_rights);
    let at = group.sentinels[0].port();
    let (status, text) =
        shell(&group, &format!("VEDETTE_NODE_PASS=wrong vedette doctor --node-user app --at 127.0.0.1:{at}"));
    assert!(status == 0 && text.contains("A data node refused the login of this command"), "{text}");
}

#[test]
fn a_forbidden_slaveof_is_reported_once() {
    let group = Spec {
        node_lines: vec!["user watcher on >secret ~* &* +@all -slaveof".to_owned()],
        group_lines: vec![format!("auth-user {NAME} watcher"), format!("auth-pass {NAME} secret")],
        ..Spec::default()
    }
    .start();
    let refusal = "A data node has refused a command";
    prints(&group, "doctor", 1, &[refusal]);
    let text = prints(&group, DOCTOR, 1, &["lacks the right +slaveof on"]);
    assert!(!text.contains(refusal), "{text}");
}
