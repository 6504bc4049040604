//! Missing and wrong passwords, and copied configuration files.

use std::fs;

use tempfile::TempDir;

use crate::support::group::NAME;
use crate::support::node::NodeSpec;
use crate::support::sentinel::SentinelSpec;
use crate::support::{Login, Node, Sentinel, eventually};

#[test]
fn a_warning_names_the_directive_to_correct() {
    let login = Login::password("secret");
    let node =
        Node::start(&NodeSpec { lines: vec!["requirepass secret".to_owned()], login, ..NodeSpec::default() });
    for (line, advice) in [
        (None, format!("asks for a password: set 'sentinel auth-pass {NAME}'")),
        (
            Some(format!("sentinel auth-pass {NAME} wrong")),
            format!("refuses this Sentinel's credentials: correct 'sentinel auth-pass {NAME}'"),
        ),
    ] {
        let mut lines = vec![
            format!("sentinel monitor {NAME} 127.0.0.1 {} 1", node.port()),
            format!("sentinel down-after-milliseconds {NAME} 500"),
        ];
        lines.extend(line);
        let sentinel = Sentinel::start(&SentinelSpec { lines, ..SentinelSpec::default() });
        eventually("the primary counts as down", || sentinel.log().contains("+sdown master"));
        let warning = format!("The instance '127.0.0.1:{}' {advice}", node.port());
        sentinel.wait_for_log(&warning);
        assert_eq!(sentinel.log().matches(&warning).count(), 1, "{}", sentinel.log());
        assert!(!sentinel.log().contains("+odown"), "{}", sentinel.log());
    }
}

#[test]
fn the_former_password_is_tried_too() {
    let login = Login::password("one");
    let mut node =
        Node::start(&NodeSpec { lines: vec!["requirepass one".to_owned()], login, ..NodeSpec::default() });
    let dir = TempDir::with_prefix("vedette-pass").unwrap();
    let file = dir.path().join("pass");
    fs::write(&file, "two\none\n").unwrap();
    let lines = vec![
        format!("vedette auth-pass-file {NAME} {}", file.display()),
        format!("sentinel monitor {NAME} 127.0.0.1 {} 1", node.port()),
        format!("sentinel down-after-milliseconds {NAME} 2000"),
    ];
    let sentinel = Sentinel::start(&SentinelSpec { lines, ..SentinelSpec::default() });
    let connections = |node: &Node| node.call(&["CLIENT", "LIST"]).text().matches("name=sentinel-").count();
    let watched = |node: &Node| {
        eventually("the daemon is logged in on both connections", || {
            connections(node) == 2 && sentinel.master_field(NAME, "flags") == "master"
        });
    };
    watched(&node);
    // Round 1: the node changes to the password in the file's first line. Round 2: the file changes to a third
    // password, then the node changes to it.
    for (password, new_text) in [("two", None), ("three", Some("three"))] {
        if let Some(text) = new_text {
            fs::write(&file, text).unwrap();
            eventually("the file is read again", || sentinel.log().contains("was read again"));
            watched(&node);
        }
        node.call(&["CONFIG", "SET", "requirepass", password]);
        node.set_login(Login::password(password));
        node.call(&["CLIENT", "KILL", "TYPE", "pubsub"]);
        node.call(&["CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes"]);
        watched(&node);
    }
    let log = sentinel.log();
    assert!(!log.contains("+sdown") && !log.contains("credentials: correct"), "{log}");
    assert!(!log.contains("two") && !log.contains("three"), "{log}");
}

#[test]
fn daemons_with_the_same_id_are_reported() {
    let node = Node::start(&NodeSpec::default());
    let lines = vec![
        format!("sentinel monitor {NAME} 127.0.0.1 {} 2", node.port()),
        format!("sentinel myid {}", "c".repeat(40)),
    ];
    let sentinels =
        [0; 2].map(|_| Sentinel::start(&SentinelSpec { lines: lines.clone(), ..SentinelSpec::default() }));
    for (at, sentinel) in sentinels.iter().enumerate() {
        let other = format!("The Sentinel at '127.0.0.1:{}' has the same id", sentinels[1 - at].port());
        eventually("the log names the other daemon", || sentinel.log().contains(&other));
    }
}
