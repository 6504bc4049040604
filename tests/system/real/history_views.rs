//! What command, API and page say about a failover that another daemon led, and about a damaged history.

use std::fs;
use std::process::Command;

use super::console::ask;
use crate::support::group::NAME;
use crate::support::node::NodeSpec;
use crate::support::sentinel::SentinelSpec;
use crate::support::{Group, Node, Port, Sentinel, eventually, external, poll};

/// Restarts a daemon with an admin port, and with a history that is no database.
fn damage_history(daemon: &mut Sentinel) -> Port {
    let (admin, tokens) = (Port::reserve(), daemon.dir().join("tokens"));
    daemon.terminate();
    fs::write(&tokens, "tester 0123456789abcdef0123456789abcdef\n").unwrap();
    let lines = format!(
        "vedette admin 127.0.0.1:{}\nvedette admin-token-file {}\n",
        admin.number(),
        tokens.display()
    );
    fs::write(daemon.conf(), lines + &daemon.conf_text()).unwrap();
    fs::write(format!("{}.history", daemon.conf().display()), "damaged ".repeat(1000)).unwrap();
    daemon.restart();
    admin
}

/// The body of the response, a blank, and its status.
fn get(admin: &Port, path: &str) -> String {
    let url = format!("http://127.0.0.1:{}/api/v1/{path}", admin.number());
    let output = Command::new("curl").args(["-s", "--noproxy", "*", "-w", " %{http_code}", &url]).output();
    String::from_utf8(output.unwrap().stdout).unwrap()
}

/// As [`ask`], with the output in one line.
fn says(daemon: &Sentinel, words: &[&str]) -> (i32, String) {
    let (status, text) = ask(daemon, words);
    (status, text.split_whitespace().collect::<Vec<_>>().join(" "))
}

#[test]
fn a_damaged_history_is_not_taken_for_an_empty_one() {
    let node = Node::start(&NodeSpec::default());
    let lines = vec![format!("sentinel monitor {NAME} 127.0.0.1 {} 1", node.port())];
    let mut daemon = Sentinel::start(&SentinelSpec { lines, ..SentinelSpec::default() });
    let admin = damage_history(&mut daemon);
    eventually("the daemon has tried to read it", || get(&admin, "history").contains("not a database"));
    for words in
        [&["history"][..], &["history", NAME], &["history", NAME, "1"], &["history", "--output", "json"]]
    {
        let (status, text) = says(&daemon, words);
        assert!(status == 1 && text.contains("not a database") && !text.contains("no failover"), "{text}");
    }
    assert!(says(&daemon, &["doctor"]).1.contains("Past failovers may be missing"));
    for path in ["failovers", "failovers/mymaster/1"] {
        let text = get(&admin, path);
        assert!(text.ends_with(" 503") && text.contains("not a database"), "{text}");
    }

    let file = format!("{}.history", daemon.conf().display());
    assert_eq!(fs::read_to_string(&file).unwrap(), "damaged ".repeat(1000));
    fs::remove_file(file).unwrap();
    eventually("the history is complete", || get(&admin, "history") == r#"{"problem":null} 200"#);
    assert_eq!(says(&daemon, &["history"]), (0, "This daemon has seen no failover.".to_owned()));
    assert_eq!(get(&admin, "failovers"), "[] 200");
}

/// With `PICTURES=FOLDER` in the environment, the browser saves its views there.
#[test]
fn a_daemon_that_did_not_lead_shows_the_leaders_record_or_names_the_leader() {
    let mut group = Group::start();
    let admin = damage_history(&mut group.sentinels[1]);
    // With a third daemon, the announcement could come from that one.
    group.sentinels[2].terminate();
    let (leader, follower) = (&group.sentinels[0], &group.sentinels[1]);
    let at = format!("127.0.0.1:{}", leader.port());
    eventually("both daemons are ready", || {
        [leader, follower].iter().all(|one| ask(one, &["status"]).0 == 0)
    });
    let old = format!("127.0.0.1:{}", group.primary_port());
    let (status, text) = ask(leader, &["switchover", NAME, "--yes", "--reason", "kernel update"]);
    assert_eq!(status, 0, "{text}");

    let text = poll("the follower knows the failover", || match says(follower, &["history", NAME, "1"]) {
        (0, text) => Ok(text),
        other => Err(other),
    });
    for part in ["by m.keller: kernel update", &format!("led by {at}"), "promote"] {
        assert!(text.contains(part), "{text}");
    }
    let (status, text) = says(follower, &["history", NAME]);
    assert!(status == 1 && text.contains("by m.keller") && text.contains("not a database"), "{text}");
    let text = get(&admin, "failovers/mymaster/1");
    assert!(text.contains(&format!(r#""leader":"{at}""#)), "{text}");

    let other = Node::start(&NodeSpec::default());
    follower.ok(&["SENTINEL", "MONITOR", "other", "127.0.0.1", &other.port().to_string(), "2"]);
    let text = get(&admin, &format!("groups?q={old}"));
    assert!(text.contains(NAME) && !text.contains("\"other\""), "{text}");
    let mut browser = Command::new("node");
    browser.arg(external("browser").join("details.mjs")).arg(format!("http://127.0.0.1:{}", admin.number()));
    browser.args([NAME, &old, &at]).args(std::env::var_os("PICTURES"));
    assert!(browser.status().unwrap().success(), "the browser found an error; see above");

    group.sentinels[0].terminate();
    let (status, text) = says(&group.sentinels[1], &["history", NAME, "1"]);
    assert!(status == 0 && text.contains(&format!("{at} announced the new primary")), "{text}");
}
