mod layers;

use std::fs;

use clap::FromArgMatches as _;

use super::*;
use crate::backup::endpoint::Endpoint;
use crate::console::group::{self, Search};
use crate::files::samples::saved_forms;

const FLEET: &str = "# production\nat 10.0.0.1:26379,10.0.0.2\nat 10.0.0.3\nsentinel-pass-file daemons\nnode-user ops\n\
                     node-pass-file nodes\nstore backups\n";
const DAEMON: &str = "port 26379\ndir DIR\nlogfile made.log\nrequirepass inline\nsentinel monitor a 10.0.1.1 6379 2\n\
                      sentinel monitor b 10.0.2.1 6379 2\nsentinel auth-user b watcher\nsentinel auth-pass b of-b\n\
                      vedette auth-pass-file a nodes\n\
                      sentinel known-sentinel a 10.0.0.2 26379 0123456789012345678901234567890123456789\n";

/// A machine with the password files `daemons` and `nodes`. Its default files are in the same directory.
struct Host {
    folder: tempfile::TempDir,
    has_default_daemon: bool,
}

impl Host {
    fn with(name: &str, text: &str) -> Self {
        let host = Self { folder: tempfile::tempdir().unwrap(), has_default_daemon: false };
        for (name, text) in [(name, text), ("daemons", "of-daemons\n"), ("nodes", "of-nodes\n")] {
            fs::write(host.folder.path().join(name), host.expand(text)).unwrap();
        }
        host
    }

    fn expand(&self, text: &str) -> String {
        text.replace("DIR", self.folder.path().to_str().unwrap())
    }

    /// The line has options, and variables as `NAME=VALUE`.
    fn settle(&self, line: &str) -> Result<ConnectArgs, String> {
        let line = self.expand(line);
        let (variables, options): (Vec<&str>, Vec<&str>) =
            line.split_whitespace().partition(|word| word.contains('='));
        let command = ConnectArgs::augment_args(clap::Command::new("test").no_binary_name(true));
        let mut connect =
            ConnectArgs::from_arg_matches(&command.try_get_matches_from(options).unwrap()).unwrap();
        let variable = |name: &str| {
            variables.iter().find_map(|word| word.strip_prefix(name)?.strip_prefix('=')).map(str::to_owned)
        };
        let machine = Machine {
            variable: &variable,
            fleet_files: ["own.conf", "fleet.conf"].map(|name| self.folder.path().join(name)).into(),
            daemon_files: ["sentinel.conf", "redis.conf", "running.conf"]
                .map(|name| self.folder.path().join(name))
                .into(),
            timer_file: self.folder.path().join("timer"),
            is_in_use: &|path| path.ends_with("running.conf"),
            has_default_daemon: &|| self.has_default_daemon,
        };
        connect
            .settle_on(&machine, Timer::Read { group: None })
            .map(|()| connect)
            .map_err(|error| error.to_string())
    }

    /// The addresses, the daemons' login and that of the nodes of group `a`.
    fn shown(&self, line: &str) -> String {
        let mut connect = self.settle(line).unwrap();
        connect.select_group("a");
        let at: Vec<String> =
            connect.addresses().unwrap().iter().map(|(host, port)| with_port(host, port)).collect();
        [at.join(","), shown(&connect.login().unwrap()), shown(&connect.node_login(None).unwrap())].join(" ")
    }
}

fn shown(login: &Login) -> String {
    let passwords: Vec<_> = login.passwords.iter().map(|text| String::from_utf8_lossy(text)).collect();
    format!("{}:{}", login.user.as_deref().unwrap_or_default(), passwords.join(","))
}

fn node(host: &str) -> Endpoint {
    (host.to_owned(), 6379).into()
}

#[test]
fn an_option_beats_a_variable_and_a_variable_beats_the_file() {
    let host = Host::with("fleet.conf", FLEET);
    assert_eq!(host.shown(""), "10.0.0.1:26379,10.0.0.2:26379,10.0.0.3:26379 :of-daemons ops:of-nodes");
    let variables = "VEDETTE_AT=10.0.0.2,10.0.0.3 VEDETTE_SENTINEL_PASS=d VEDETTE_NODE_PASS=n VEDETTE_NODE_USER=u REDISCLI_AUTH=r";
    assert_eq!(host.shown(variables), "10.0.0.2:26379,10.0.0.3:26379 :d u:n");
    let options = "--at 10.0.0.1 --sentinel-pass-file DIR/nodes --node-user o";
    assert_eq!(host.shown(&format!("{variables} {options}")), "10.0.0.1:26379 :of-nodes o:n");
    assert_eq!(host.shown("--at 10.0.0.1 REDISCLI_AUTH=r"), "10.0.0.1:26379 :r,of-daemons ops:r,of-nodes");
    assert_eq!(
        host.settle("").unwrap().backups(None, None, Needs::Store).unwrap().into_settings().store,
        Some(host.expand("DIR/backups"))
    );
    assert!(!format!("{:?}", host.settle("VEDETTE_NODE_PASS=secret").unwrap()).contains("secret"));
}

#[test]
fn a_default_file_gives_no_password_to_other_servers() {
    for (name, text) in [("fleet.conf", FLEET), ("sentinel.conf", DAEMON)] {
        let host = Host::with(name, text);
        assert_eq!(host.shown("--at 192.0.2.1"), "192.0.2.1:26379 : :");
        assert_eq!(host.shown("VEDETTE_AT=10.0.0.2,10.0.0.2:1"), "10.0.0.2:26379,10.0.0.2:1 : :");
        let failure = host.settle("--at 192.0.2.1").unwrap().explain(Failure::NoAnswer(String::new()));
        assert!(failure.to_string().contains("doesn't list 192.0.2.1:26379. --config"), "{failure}");
        assert!(host.shown(&format!("--at 192.0.2.1 -c DIR/{name}")).ends_with(":of-nodes"));
        let mut connect = host.settle("").unwrap();
        connect.select_group("a");
        assert_eq!(shown(&connect.node_login(Some(&node("192.0.2.1"))).unwrap()), ":");
        assert_eq!(host.shown("VEDETTE_CONFIG=/dev/null"), "127.0.0.1:26379 : :");
    }
}

#[test]
fn the_file_of_a_daemon_is_enough() {
    let host = Host::with("sentinel.conf", DAEMON);
    let folder = std::env::current_dir().unwrap();
    assert_eq!(host.shown(""), "127.0.0.1:26379,10.0.0.2:26379 :inline :of-nodes");
    assert_eq!(host.shown("--at localhost"), "localhost:26379 :inline :of-nodes");
    assert_eq!(
        host.shown("--at 10.0.0.2 --sentinel-user ops REDISCLI_AUTH=r"),
        "10.0.0.2:26379 ops:r :r,of-nodes"
    );
    assert!(std::env::current_dir().unwrap() == folder && !host.folder.path().join("made.log").exists());
    let connect = host.settle("REDISCLI_AUTH=r").unwrap();
    assert_eq!(shown(&connect.group_login("b").unwrap().unwrap()), "watcher:of-b");
    assert_eq!(shown(&connect.node_login(Some(&node("10.0.1.1"))).unwrap()), ":r,of-nodes");
    // The daemon's own user can't take a backup, which may work without a login.
    assert_eq!(shown(&host.settle("").unwrap().node_login(Some(&node("10.0.2.1"))).unwrap()), ":");
    assert!(!connect.names_daemon());
}

#[test]
fn the_file_of_a_daemon_breaks_no_command_that_worked_without_it() {
    let mut host = Host::with("sentinel.conf", &DAEMON.replace("port 26379", "port 26380\nbind 10.0.0.1"));
    assert!(host.shown("").starts_with("10.0.0.1:26380,"));
    host.has_default_daemon = true;
    assert_eq!(host.shown(""), "127.0.0.1:26379 : :");
    for broken in ["no such directive\n", "tls-replication yes\ntls-ca-cert-file missing\n"] {
        assert_eq!(
            Host::with("sentinel.conf", &format!("{DAEMON}{broken}")).shown(""),
            "127.0.0.1:26379 : :"
        );
    }
    assert!(
        Host::with("sentinel.conf", &DAEMON.replace("a nodes", "a missing")).shown("").ends_with(":inline :")
    );
}

#[test]
fn a_file_from_any_editor_reads_like_a_clean_one() {
    for (name, text) in [("fleet.conf", FLEET), ("sentinel.conf", DAEMON)] {
        let host = Host::with(name, text);
        let clean = host.shown("");
        for (form, bytes) in saved_forms(&host.expand(text)) {
            fs::write(host.folder.path().join(name), bytes).unwrap();
            assert_eq!(host.shown(""), clean, "{name} {form}");
        }
    }
}

#[test]
fn an_error_names_the_line_and_no_password() {
    for (text, expected) in [
        ("at a\nadress b\n", "line 2: 'adress' is no setting"),
        ("secret\n", "line 1: its first word is no setting"),
        ("sentinel-pass secret\n", "line 1: 'sentinel-pass' is no setting"),
        ("at a:b\n", "line 1: 'at' is 'a:b': expected HOST:PORT"),
        ("at redis://:secret@a\n", "line 1: 'at' is '***@a'"),
        ("at\n", "line 1: 'at' is ''"),
        ("node-user a b\n", "line 1: 'node-user' takes one value"),
        ("store a\nSTORE b\n", "line 2: 'store' is set in an earlier line"),
        ("key \"a\n", "line 1: a quote is not closed"),
        ("tls maybe\n", "line 1: expected both, node or vedettes, not 'maybe'"),
        ("cert a\ncacert b\n", "--cert and --key belong together"),
        ("port 1\nrequirepass secret and more\n", "line 2: "),
    ] {
        let error = Host::with("fleet.conf", text).settle("").unwrap_err();
        assert!(error.contains(expected) && !error.contains("secret"), "{error}");
    }
    assert!(
        Host::with("fleet.conf", "").settle("-c DIR/missing").unwrap_err().contains("missing': No such file")
    );
}

#[test]
fn a_remedy_gets_the_logins_of_the_command_that_prints_it() {
    let host = Host::with("other.conf", FLEET);
    let guard = ": \"${REDISCLI_AUTH:?export the password of the data nodes}\" &&\n";
    let complete =
        |line: &str, steps: &str| host.settle(line).unwrap().paste().complete(&format!("{guard}{steps}"));
    assert_eq!(
        complete("--at b --sentinel-pass-file DIR/daemons", "vedette restore --at a:1 -- -g"),
        host.expand(&format!("{guard}vedette restore --at a:1 --sentinel-pass-file DIR/daemons -- -g"))
    );
    assert_eq!(
        complete("-c DIR/other.conf", "vedette restore g"),
        host.expand("vedette restore g --config DIR/other.conf")
    );
    assert_eq!(
        complete("VEDETTE_NODE_PASS=secret --node-user ops", "redis-cli -h a ping"),
        "(export REDISCLI_AUTH=\"$VEDETTE_NODE_PASS\" &&\nredis-cli --user ops -h a ping)"
    );
    assert_eq!(
        complete("REDISCLI_AUTH=secret", "redis-cli -h a ping"),
        format!("{guard}redis-cli -h a ping")
    );
}

#[tokio::test]
async fn only_the_daemons_of_a_group_are_tried_for_it() {
    let mut connect = Host::with("sentinel.conf", DAEMON).settle("").unwrap();
    let mut name = group::ONLY.to_owned();
    let error = group::select(&mut name, &mut connect, Search::ForName).await.unwrap_err();
    assert!(error.to_string().ends_with("has a, b"), "{error}");
    for (name, daemons) in [("a", 2), ("b", 1), ("new", 1)] {
        group::select(&mut name.to_owned(), &mut connect, Search::ForName).await.unwrap();
        assert_eq!(connect.addresses().unwrap().len(), daemons, "{name}");
    }
}

#[test]
fn the_line_of_a_group_beats_the_file_for_all_groups() {
    let text =
        "sentinel monitor a 10.0.1.1 6379 2\nsentinel auth-pass a own\nvedette auth-pass-file * DIR/nodes\n";
    let shown = Host::with("sentinel.conf", text).shown("");
    assert!(shown.contains("own") && !shown.contains("of-nodes"), "{shown}");
}
