//! Incidents as a person meets them: the answers must be true, and each remedy must work as it is pasted into a shell.

mod admin_port;
mod answers;
mod fleet;
mod logins;
mod machines;
mod outlook;
mod remedies;
mod warnings;

use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::rc::Rc;

use serde_json::Value;

use crate::support::group::NAME;
use crate::support::{Certs, Group, Login, Spec, poll};

const PASSWORD: &str = "it's $ecret";

/// All processes need a password and TLS. The daemons have a user of their own on the data nodes.
fn protected(spec: Spec) -> Spec {
    let lines = |lines: &[&str], more: Vec<String>| {
        lines.iter().map(|line| line.replace("PASSWORD", PASSWORD)).chain(more).collect()
    };
    Spec {
        node_lines: lines(
            &[
                "requirepass \"PASSWORD\"",
                "masterauth \"PASSWORD\"",
                "user watcher on \">PASSWORD\" ~* &* +@all",
            ],
            spec.node_lines.clone(),
        ),
        head: lines(&["requirepass \"PASSWORD\""], spec.head.clone()),
        group_lines: lines(&["auth-user mymaster watcher", "auth-pass mymaster \"PASSWORD\""], Vec::new()),
        node_login: Login::password(PASSWORD),
        sentinel_login: Login::password(PASSWORD),
        certs: Some(Rc::new(Certs::new())),
        ..spec
    }
}

const NODE_PASSWORD: &str = "of-the-nodes";
const DAEMON_PASSWORD: &str = "of-the-daemons";

/// The data nodes and the daemons have different passwords.
fn two_passwords(replicas: usize, lines: &[&str]) -> Spec {
    let login = [format!("requirepass {NODE_PASSWORD}"), format!("masterauth {NODE_PASSWORD}")];
    Spec {
        replicas,
        node_lines: login.into_iter().chain(lines.iter().map(|line| (*line).to_owned())).collect(),
        head: vec![format!("requirepass {DAEMON_PASSWORD}")],
        group_lines: vec![format!("auth-pass {NAME} {NODE_PASSWORD}")],
        node_login: Login::password(NODE_PASSWORD),
        sentinel_login: Login::password(DAEMON_PASSWORD),
        ..Spec::default()
    }
}

/// Runs a script in the first daemon's folder, with vedette on the path and the group's password in the environment.
fn shell(group: &Group, script: &str) -> (i32, String) {
    let folder = Path::new(env!("CARGO_BIN_EXE_vedette")).parent().unwrap();
    let mut command = Command::new("bash");
    command.args(["-c", script]).current_dir(group.sentinels[0].dir()).stdin(Stdio::null());
    command.env("PATH", format!("{}:{}", folder.display(), std::env::var("PATH").unwrap()));
    command.envs(group.spec.sentinel_login.password.iter().map(|password| ("REDISCLI_AUTH", password)));
    let Output { status, stdout, stderr } = command.output().unwrap();
    (status.code().unwrap(), String::from_utf8([stdout, stderr].concat()).unwrap())
}

/// Runs a command of the console at the first daemon.
fn console(group: &Group, words: &str) -> (i32, String) {
    let tls = group.spec.certs.as_ref().map(|certs| {
        format!("--cacert {0}/ca.crt --cert {0}/node.crt --key {0}/node.key", certs.dir().display())
    });
    shell(
        group,
        &format!("vedette {words} --at 127.0.0.1:{} {}", group.sentinels[0].port(), tls.unwrap_or_default()),
    )
}

fn values(group: &Group, words: &str) -> Value {
    let (_, text) = console(group, &format!("{words} --output json"));
    serde_json::from_str(&text).unwrap_or_else(|_| panic!("{text}"))
}

/// Waits until the three answers contain these texts.
#[track_caller]
fn says(group: &Group, expected: [&str; 3]) {
    poll(&format!("the answers are {expected:?}"), || {
        let (_, text) = console(group, &format!("status {NAME}"));
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        let questions = ["Clients can write", "vedette is", "You should"].into_iter().zip(expected);
        let holds = questions
            .map(|(question, answer)| format!("{question} {answer}"))
            .all(|line| text.contains(&line));
        if holds { Ok(()) } else { Err(text) }
    });
}

/// Waits until `explain` has a remedy that begins with these words, and returns it.
#[track_caller]
fn remedy(group: &Group, short: &str) -> Value {
    poll(&format!("there is the remedy '{short}'"), || {
        let all = values(group, &format!("explain {NAME}"))["remedies"].take();
        let found =
            all.as_array().unwrap().iter().find(|one| one["short"].as_str().unwrap().starts_with(short));
        found.cloned().ok_or(all)
    })
}

/// Runs the command of a remedy or a finding. Nothing may refuse a part of it.
#[track_caller]
fn paste(group: &Group, remedy: &Value) {
    let script = remedy["command"].as_str().unwrap();
    let (status, text) = shell(group, script);
    assert!(
        !script.is_empty() && status == 0 && !text.contains("ERR") && !text.contains("NOAUTH"),
        "{script}\n{text}"
    );
}
