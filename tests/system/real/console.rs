//! Tests the command-line tools and the web console against running daemons and a genuine Sentinel.

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Output};
use std::time::Duration;

use crate::support::group::NAME;
use crate::support::node::NodeSpec;
use crate::support::sentinel::SentinelSpec;
use crate::support::{Group, Node, Port, Program, Sentinel, Spec, eventually, external, poll};

/// Runs a command of the program. Returns its exit status and its output.
pub(super) fn ask(sentinel: &Sentinel, words: &[&str]) -> (i32, String) {
    let at = format!("127.0.0.1:{}", sentinel.port());
    let mut command = Command::new(env!("CARGO_BIN_EXE_vedette"));
    let Output { status, stdout, stderr } =
        command.env("USER", "m.keller").args(words).args(["--at", &at]).output().unwrap();
    let text = String::from_utf8([stdout, stderr].concat()).unwrap();
    assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
    (status.code().unwrap(), text)
}

#[test]
fn a_failover_is_seen_and_a_switchover_loses_nothing() {
    let mut group = Group::start();
    let old = group.primary_port();
    let first = &group.sentinels[0];
    eventually("a failover would work", || {
        let (status, text) = ask(first, &["status"]);
        status == 0 && text.contains("watching; 1 of 1 group could fail over now")
    });
    let (status, text) = ask(first, &["status", NAME]);
    assert!(
        status == 0 && text.starts_with(&format!("Clients can write   yes, to 127.0.0.1:{old}")),
        "{text}"
    );
    let (status, text) = ask(first, &["explain", NAME]);
    assert!(status == 0 && text.contains("promoted first"), "{text}");
    let (status, text) = ask(first, &["explain", NAME, "--without", "host:127.0.0.1"]);
    assert!(status == 1 && text.contains("nothing is promoted"), "{text}");

    group.node(old).kill();
    let new = group.wait_for_switch_from(old);
    group.node(old).restart();
    group.wait_for_replicas(new);
    group.wait_until_settled();
    // A daemon can learn of the new primary before it notices that the old one is down.
    let first = group.wait_for_log("+elected-leader");
    let (status, text) = ask(first, &["history", NAME]);
    assert!(status == 0 && text.contains("primary down") && text.contains(&new.to_string()), "{text}");

    // Switch over to the replica that the daemon ranks second.
    let second = poll("the daemon has seen the old primary's new data", || {
        let (_, text) = ask(first, &["explain", NAME]);
        text.lines().find(|line| line.contains("promoted second")).map(str::to_owned).ok_or(text)
    });
    let to = second.split_whitespace().next().unwrap();
    let words = ["switchover", NAME, "--yes", "--to", to, "--reason", "kernel update"];
    eventually("the switchover succeeds", || {
        let (status, text) = ask(first, &words);
        assert!(status < 2, "{text}");
        status == 0 && text.contains("Done")
    });
    assert_eq!(format!("127.0.0.1:{}", group.primary_port()), to);
    let (status, text) = ask(first, &["history", NAME]);
    assert!(status == 0 && text.contains("by m.keller"), "{text}");
    let epoch = text.lines().nth(1).and_then(|line| line.split_whitespace().next()).unwrap();
    let (status, text) = ask(first, &["history", NAME, epoch]);
    assert!(status == 0 && text.contains("by m.keller: kernel update"), "{text}");
    let (status, text) = ask(first, &["switchover", NAME, "--yes", "--to", "10.9.9.9:1"]);
    assert!(status == 1 && text.contains("has no replica 10.9.9.9:1"), "{text}");

    // The daemons that did not lead the switchover also record it. They save the history at shutdown.
    for sentinel in &mut group.sentinels {
        sentinel.terminate();
        sentinel.restart();
        eventually("the history has the switchover", || ask(sentinel, &["history", NAME, epoch]).0 == 0);
    }
}

/// With `PICTURE=docs/console.png` in the environment, the page is saved there for the README.
#[test]
fn a_refused_failover_names_the_command_that_helps() {
    let mut group = Spec { node_lines: vec!["replica-priority 0".to_owned()], ..Spec::default() }.start();
    let admin = open_admin_port(&mut group);
    let old = group.primary_port();
    eventually("doctor finds the fault", || {
        let (status, text) = ask(&group.sentinels[0], &["doctor"]);
        status == 1 && text.contains("FAILS") && text.contains("Nothing could be promoted")
    });
    group.node(old).kill();
    let first = &group.sentinels[0];
    eventually("the explanation names the remedy", || {
        let (status, text) = ask(first, &["explain", NAME]);
        status == 1 && text.contains("config set replica-priority 100") && text.contains("never promote it")
    });
    let picture = std::env::var_os("PICTURE").map(|path| Path::new(env!("CARGO_MANIFEST_DIR")).join(path));
    let mut browser = Command::new("node");
    browser.arg(external("browser").join("refused.mjs")).arg(format!("http://127.0.0.1:{}", admin.number()));
    assert!(
        browser.arg(NAME).args(picture).status().unwrap().success(),
        "the browser found an error; see above"
    );
    let replica = group.nodes.iter().find(|node| node.port() != old).unwrap();
    replica.call(&["CONFIG", "SET", "replica-priority", "100"]);
    let new = group.wait_for_switch_from(old);
    assert_eq!(new, replica.port());

    // The other replica still has priority 0. It is promoted only if an administrator forces it.
    let other = group.nodes.iter().map(Node::port).find(|port| ![old, new].contains(port)).unwrap();
    let to = format!("127.0.0.1:{other}");
    eventually("the other replica follows", || {
        group.nodes.iter().any(|node| node.port() == other && node.follows(new))
    });
    group.node(new).kill();
    eventually("the failover is refused", || {
        ask(&group.sentinels[0], &["explain", NAME]).1.contains("no replica may be promoted")
    });
    let words = ["switchover", NAME, "--yes", "--to", &to];
    let (status, text) = ask(&group.sentinels[0], &words);
    assert!(status == 1 && text.contains("--accept-loss"), "{text}");
    let (status, text) = ask(&group.sentinels[0], &[&words[..], &["--accept-loss"]].concat());
    assert!(status == 0 && text.contains("Done"), "{text}");
    assert_eq!(group.wait_for_switch_from(new), other);
}

#[test]
fn a_switchover_that_accepts_loss_replaces_an_election() {
    let mut group = Spec { quorum: 1, failover_timeout: Duration::from_secs(180), ..Spec::default() }.start();
    let old = group.primary_port();
    // Alone, the daemon can't be elected, and its election lasts until the test ends.
    group.sentinels[0].ok(&["SENTINEL", "DEBUG", "election-timeout", "180000"]);
    group.sentinels[1..].iter_mut().for_each(Sentinel::kill);
    group.node(old).kill();
    let first = group.wait_for_log("+try-failover");
    let new = group.nodes.iter().map(Node::port).find(|port| *port != old).unwrap();
    let to = format!("127.0.0.1:{new}");
    assert!(first.call(&["SENTINEL", "FAILOVER", NAME, "TO", &to]).text().starts_with("INPROG"));
    let (status, text) = ask(first, &["switchover", NAME, "--yes", "--to", &to, "--accept-loss"]);
    assert!(status == 0 && text.contains("Done"), "{text}");
    assert_eq!(group.wait_for_switch_from(old), new);
    let (_, text) = ask(first, &["history", NAME]);
    assert!(text.contains("by m.keller"), "{text}");
}

#[test]
fn the_console_commands_work_with_a_genuine_sentinel() {
    let group = Spec { programs: vec![Program::genuine(); 3], ..Spec::default() }.start();
    let first = &group.sentinels[0];
    poll("the group is healthy", || match ask(first, &["status"]) {
        (0, text) if text.contains("yes") => Ok(()),
        other => Err(other),
    });
    let (status, text) = ask(first, &["explain", NAME]);
    assert!(status == 0 && text.contains("promoted first"), "{text}");
    let (status, text) = ask(first, &["doctor"]);
    assert!(status == 0 && !text.contains("own host"), "{text}");
    let (status, text) = ask(first, &["history"]);
    assert!(status == 1 && text.contains("keeps no history"), "{text}");
    let (status, text) = ask(first, &["reset", NAME, "--stale"]);
    assert!(status == 1 && text.contains(&format!("sentinel reset {NAME}")), "{text}");
    let to = format!("127.0.0.1:{}", group.nodes[1].port());
    let (status, text) = ask(first, &["switchover", NAME, "--yes", "--to", &to]);
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(status == 1 && text.ends_with("config set replica-priority 1"), "{text}");
    let (status, text) = ask(first, &["switchover", NAME, "--yes"]);
    assert!(status == 0 && text.contains("the last writes can be lost") && text.contains("Done"), "{text}");
}

#[test]
fn wrong_arguments_and_missing_daemons_have_their_own_status() {
    let group = Spec {
        head: vec!["requirepass secret".to_owned()],
        replicas: 0,
        programs: vec![Program::subject()],
        sentinel_login: crate::support::Login::password("secret"),
        ..Spec::default()
    }
    .start_without_waiting();
    let first = &group.sentinels[0];
    let (status, text) = ask(first, &["status"]);
    assert!(status == 3 && text.contains("refuses"), "{text}");
    let file = group.sentinels[0].dir().join("password");
    fs::write(&file, "secret\n").unwrap();
    let login = ["--sentinel-pass-file", file.to_str().unwrap()];
    let (status, text) = ask(first, &[&["status", "orders"][..], &login].concat());
    assert!(status == 2 && text.contains("no group is named 'orders'; known: mymaster"), "{text}");
    let nobody = Port::reserve();
    let at = format!("127.0.0.1:{}", nobody.number());
    let output = Command::new(env!("CARGO_BIN_EXE_vedette")).args(["status", "--at", &at]).output().unwrap();
    assert_eq!(output.status.code(), Some(3));
    let output = Command::new(env!("CARGO_BIN_EXE_vedette")).args(["status", "--nosuch"]).output().unwrap();
    assert_eq!(output.status.code(), Some(2));
}

pub(super) const TOKEN: &str = "0123456789abcdef0123456789abcdef";

/// Gives the first daemon an admin port that accepts actions.
pub(super) fn open_admin_port(group: &mut Group) -> Port {
    let admin = Port::reserve();
    let first = &mut group.sentinels[0];
    let tokens = first.dir().join("tokens");
    fs::write(&tokens, format!("tester {TOKEN}\n")).unwrap();
    first.terminate();
    let lines = format!(
        "vedette admin 127.0.0.1:{}\nvedette admin-token-file {}\n",
        admin.number(),
        tokens.display()
    );
    fs::write(first.conf(), lines + &first.conf_text()).unwrap();
    first.restart();
    group.wait_until_settled();
    admin
}

/// Sends a request with these header lines. Returns the whole response.
pub(crate) fn request(admin: &Port, line: &str, headers: &str, body: &str) -> String {
    let mut stream = TcpStream::connect(("127.0.0.1", admin.number())).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    // With HTTP/1.0 the response isn't chunked.
    write!(stream, "{line} HTTP/1.0\r\n{headers}\r\n{body}").unwrap();
    let mut text = String::new();
    stream.read_to_string(&mut text).unwrap();
    text
}

#[test]
fn the_api_says_what_is_wrong_with_a_request() {
    let mut group = Group::start();
    let admin = open_admin_port(&mut group);
    let old = group.primary_port();
    let local = "Host: localhost\r\n";
    let with = |token: &str, epoch: &str| {
        format!("{local}Authorization: Bearer {token}\r\nIf-Match: \"{epoch}\"\r\n")
    };
    let switch = format!("POST /api/v1/groups/{NAME}/switchovers");
    let reset = format!("POST /api/v1/groups/{NAME}/resets");
    let settings = format!("PATCH /api/v1/groups/{NAME}/settings");
    let cases: [(&str, &str, &str, &str); 14] = [
        ("GET /api/v1/groups/orders", local, "404", "no group is named 'orders'"),
        ("GET /api/v1/groups?limit=many", local, "400", "'limit' must be from 1 to 1000, not 'many'"),
        ("GET /api/v1/groups/mymaster/explanation?without=v2", local, "400", "'v2' must be host:ADDRESS"),
        ("GET /api/v1/failovers/mymaster/99", local, "404", "no failover of 'mymaster' has epoch 99"),
        ("GET /api/v1/failovers/mymaster/last", local, "400", "the epoch must be a number, not 'last'"),
        ("GET /api/v2", local, "404", "see /api/v1/openapi.json"),
        ("GET /api/v1/fleet", "Host: evil.example\r\n", "421", "allow it with 'vedette admin-host'"),
        (&switch, local, "401", "Authorization: Bearer TOKEN"),
        (&switch, &with("wrong", "0"), "401", "Authorization: Bearer TOKEN"),
        (&switch, &with(TOKEN, "99"), "412", "the group's present config epoch, not '\\\"99\\\"'"),
        (&reset, &with(TOKEN, "99"), "412", "the group's present config epoch"),
        (&settings, &with("wrong", "0"), "401", "Authorization: Bearer TOKEN"),
        (&settings, &with(TOKEN, "0"), "400", "the body must set quorum"),
        ("POST /api/v1/groups/orders/switchovers", &with(TOKEN, "0"), "404", "no group is named 'orders'"),
    ];
    // Requests without a token don't count as wrong tokens.
    for _ in 0..5 {
        request(&admin, &switch, local, "");
    }
    for (line, headers, status, detail) in cases {
        let response = request(&admin, line, headers, "");
        assert_eq!(response.split(' ').nth(1), Some(status), "{line}: {response}");
        assert!(response.contains("content-type: application/problem+json"), "{line}: {response}");
        assert!(response.contains(detail), "{line}: {response}");
    }
    assert_eq!(group.primary_port(), old);
    let send = |line: &str, body: &str| {
        let length = format!("Content-Length: {}\r\n", body.len());
        request(&admin, line, &(with(TOKEN, "0") + &length), body)
    };
    let response = send(&switch, r#"{"to": "10.9.9.9:1"}"#);
    assert!(
        response.contains("problems/no-good-replica") && response.contains("has no replica 10.9.9.9:1"),
        "{response}"
    );
    let response = send(&switch, r#"{"when": "now"}"#);
    assert!(response.contains(" 400 ") && response.contains("unknown field `when`"), "{response}");
    let response = send(&settings, r#"{"quorum": 3}"#);
    assert!(response.contains(" 200 ") && response.contains("\"quorum\":3"), "{response}");
    let response = send(&reset, "");
    assert!(response.ends_with(r#"{"forgotten":[]}"#), "{response}");
    // The list is paginated. There is only one group, so there is no cursor for a next page.
    assert!(request(&admin, "GET /api/v1/groups?limit=1", local, "").contains("\"cursor\":null"));

    // Schemathesis sends more values, valid and invalid, and checks each response against the OpenAPI document.
    let url = format!("http://127.0.0.1:{}/api/v1/openapi.json", admin.number());
    let output = Command::new(external("schemathesis").join("venv/bin/schemathesis"))
        .args([
            "run",
            &url,
            "--phases",
            "coverage,fuzzing",
            "--max-examples",
            "10",
            "--seed",
            "1",
            "--no-color",
        ])
        .args(["--exclude-path", "/api/v1/events", "--exclude-method", "POST", "--exclude-method", "PATCH"])
        .current_dir(group.sentinels[0].dir())
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
}

/// Answers one request to `listener`. Returns its body.
fn receive(listener: &TcpListener, status: &str) -> serde_json::Value {
    let (stream, _) = poll("a message arrives", || listener.accept());
    let mut reader = BufReader::new(stream);
    let mut length = 0;
    loop {
        let mut line = String::new();
        reader.read_line(&mut line).unwrap();
        if let Some(value) = line.to_ascii_lowercase().strip_prefix("content-length:") {
            length = value.trim().parse().unwrap();
        }
        if line.trim().is_empty() {
            break;
        }
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body).unwrap();
    write!(reader.get_mut(), "HTTP/1.1 {status}\r\nContent-Length: 0\r\n\r\n").unwrap();
    serde_json::from_slice(&body).unwrap()
}

/// A receiver of messages, and the directive that names it.
fn webhook(folder: &Path) -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let file = folder.join("url");
    fs::write(&file, format!("http://{}/hook\n", listener.local_addr().unwrap())).unwrap();
    (listener, format!("vedette notify-file json {}", file.display()))
}

#[test]
fn a_disagreement_and_its_end_are_reported() {
    let folder = tempfile::tempdir().unwrap();
    let (listener, directive) = webhook(folder.path());
    let [right, wrong] = [(); 2].map(|()| Node::start(&NodeSpec::default()));
    let monitor = format!("sentinel monitor {NAME} 127.0.0.1 {} 1", right.port());
    let [reporter, other] = [vec![directive, monitor.clone()], vec![monitor]]
        .map(|lines| Sentinel::start(&SentinelSpec { lines, ..SentinelSpec::default() }));
    eventually("the daemons know each other", || reporter.master_field(NAME, "num-other-sentinels") == "1");
    let why = format!("127.0.0.1:{} reports 127.0.0.1:{}.", other.port(), wrong.port());
    let message_after_monitoring = |node: &Node| {
        other.ok(&["SENTINEL", "REMOVE", NAME]);
        other.ok(&["SENTINEL", "MONITOR", NAME, "127.0.0.1", &node.port().to_string(), "1"]);
        receive(&listener, "204 No Content")
    };

    let message = message_after_monitoring(&wrong);
    assert_eq!(message["checks"][0]["check"], "agreement", "{message}");
    assert!(message["text"].as_str().unwrap().contains(&why), "{message}");
    let (_, report) = ask(&reporter, &["doctor"]);
    assert_eq!(report.matches("This daemon reports").count(), 1, "{report}");
    let message = message_after_monitoring(&right);
    assert!(message["text"].as_str().unwrap().ends_with("no longer sees a disagreement."), "{message}");
}

#[test]
fn a_failover_notification_is_retried_and_a_lost_quorum_is_reported_once() {
    let folder = tempfile::tempdir().unwrap();
    let (listener, directive) = webhook(folder.path());
    let mut group = Spec { head: vec![directive], ..Spec::default() }.start();
    let old = group.primary_port();
    group.node(old).kill();
    let new = group.wait_for_switch_from(old);
    let refused = receive(&listener, "503 Service Unavailable");
    let message = receive(&listener, "204 No Content");
    assert_eq!(message, refused);
    let text = message["text"].as_str().unwrap();
    let start = format!("{NAME}: 127.0.0.1:{new} replaced 127.0.0.1:{old}, which was down.");
    assert!(text.starts_with(&start), "{text}");
    assert_eq!(message["failovers"][0]["result"], "switched");
    group.wait_for_log("the answer is 503 Service Unavailable");

    group.sentinels[1..].iter_mut().for_each(Sentinel::terminate);
    let lost = receive(&listener, "204 No Content");
    let daemon = format!("{NAME}: the daemon 127.0.0.1:{}", group.sentinels[0].port());
    let start = format!("{daemon} has no quorum for a failover. 1 of 3 daemons are up; 2 are needed.");
    assert!(lost["text"].as_str().unwrap().starts_with(&start), "{lost}");
    assert_eq!(lost["checks"][0]["group"], NAME);
    group.sentinels[1].restart();
    assert_eq!(receive(&listener, "204 No Content")["text"], format!("{daemon} has a quorum again."));
}

/// `tests/external/browser/page.mjs` waits for a failover, which this test causes. Then it opens every view, wide
/// and narrow, light and dark, and switches the primary over. It fails on messages in the console and on
/// violations of WCAG 2.2 AA.
#[test]
fn the_page_shows_a_failover_and_switches_over() {
    let mut group = Group::start();
    let admin = open_admin_port(&mut group);
    let old = group.primary_port();
    let ready = group.sentinels[0].dir().join("ready");
    let mut browser = Command::new("node")
        .arg(external("browser").join("page.mjs"))
        .arg(format!("http://127.0.0.1:{}", admin.number()))
        .args([NAME, &old.to_string()])
        .arg(&ready)
        .spawn()
        .unwrap();
    eventually("the page waits for the failover", || ready.exists() || browser.try_wait().unwrap().is_some());
    group.node(old).kill();
    let new = group.wait_for_switch_from(old);
    group.node(old).restart();
    group.wait_for_replicas(new);
    assert!(browser.wait().unwrap().success(), "the browser found an error; see above");
    assert_ne!(group.primary_port(), new, "the page switched the primary over");
}
