//! The configuration files and the history that the daemons of the releases stored.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::time::Duration;

use serde_json::Value;
use vedette::config::Identity;
use vedette::config::grammar::split_words;
use vedette::telemetry::LogFormat;
use vedette::types::input::Secret;

use super::directives::load_text;
use super::stored_objects::assert_contains;
use super::{get_json, path, read};
use crate::support::sentinel::SentinelSpec;
use crate::support::{Login, Port, Sentinel, poll};

const CONFIG: &str = "tests/released/stored/096e3a9/sentinel.conf";
const HISTORY: &str = "tests/released/stored/096e3a9/sentinel.conf.history";
/// The answer of the daemon that stored the history to `GET /api/v1/failovers`.
const FAILOVERS: &str = "tests/released/stored/096e3a9/failovers.json";

/// A daemon that has started with the stored files.
struct Upgraded {
    daemon: Sentinel,
    /// The reserved port that replaces each stored one. No process listens on those of the other instances.
    ports: BTreeMap<&'static str, Port>,
    /// The configuration file before the start.
    config: String,
}

impl Upgraded {
    fn start() -> Self {
        let login = Login::password("example-sentinel-password");
        let mut daemon = Sentinel::prepare(&SentinelSpec { login, ..SentinelSpec::default() });
        let stored = ["6379", "6380", "6381", "6390", "6391", "9355", "26380", "26381"];
        let ports = BTreeMap::from(stored.map(|port| (port, Port::reserve())));
        let replace = |part: &str| {
            let word = part.trim_end_matches([' ', ':', '\n']);
            let new = match word {
                "26379" => daemon.port().to_string(),
                "\"/var/lib/vedette\"" => format!("\"{}\"", daemon.dir().canonicalize().unwrap().display()),
                _ => ports.get(word).map_or_else(|| word.to_owned(), |port| port.number().to_string()),
            };
            new + &part[word.len()..]
        };
        let config: String = read(CONFIG).split_inclusive([' ', ':', '\n']).map(replace).collect();
        fs::write(daemon.conf(), &config).unwrap();
        fs::write(daemon.dir().join("sentinel.conf.history"), fs::read(path(HISTORY)).unwrap()).unwrap();
        fs::write(daemon.dir().join("fleet-key"), "example-fleet-key-0123456789abcdef\n").unwrap();
        fs::write(daemon.dir().join("node-password"), "example-node-password\n").unwrap();
        daemon.restart();
        Self { daemon, ports, config }
    }

    fn port(&self, stored: &str) -> String {
        self.ports[stored].number().to_string()
    }

    /// One field of each row of SENTINEL REPLICAS or SENTINEL SENTINELS.
    fn column(&self, what: &str, group: &str, field: &str) -> BTreeSet<String> {
        self.daemon.rows(what, group).iter().map(|row| row[field].clone()).collect()
    }
}

#[test]
fn a_daemon_continues_with_the_stored_configuration() {
    let upgraded = Upgraded::start();
    let daemon = &upgraded.daemon;
    assert_eq!(daemon.call(&["SENTINEL", "MYID"]).text(), "d2b9fbbdb3e27183ffa5aa57cb2c46aa1c3d7977");
    let fields = ["quorum", "config-epoch", "down-after-milliseconds", "failover-timeout", "parallel-syncs"];
    for (group, primary, replicas, values) in [
        ("cache", "6380", &["6379", "6381"][..], ["2", "1", "2000", "20000", "2"]),
        ("sessions", "6391", &["6390"][..], ["2", "2", "30000", "180000", "1"]),
    ] {
        let master = daemon.master(group);
        assert_eq!(master["port"], upgraded.port(primary), "{group}");
        assert_eq!(fields.map(|field| master[field].as_str()), values, "{group}: {fields:?}");
        let replicas: BTreeSet<String> = replicas.iter().map(|port| upgraded.port(port)).collect();
        assert_eq!(upgraded.column("REPLICAS", group, "port"), replicas, "{group}");
        let peers = ["7220e7796951c3aedc5e0facc86d4e953f6fc026", "eb723dbbaf72cbcc512e3a15b037fca835f0e6ce"];
        assert_eq!(upgraded.column("SENTINELS", group, "runid"), peers.map(str::to_owned).into(), "{group}");
    }
    for (user, is_allowed) in [("reader", true), ("deployer", false)] {
        let login = Login::user(user, &format!("example-{user}-password"));
        let mut client = daemon.connect_bare().unwrap().login(&login).unwrap();
        assert_eq!(client.call(&["PING"]).text(), "PONG", "{user}");
        let reply = client.call(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", "cache"]);
        assert_eq!(!reply.is_error(), is_allowed, "{user}: {reply:?}");
    }

    // The daemon writes each `sentinel` and `user` line from its state, so a value that it ignored would be lost.
    daemon.ok(&["SENTINEL", "FLUSHCONFIG"]);
    // Like redis-sentinel, the daemon adds this flag when it reads a line for the default user.
    let rewritten = daemon.conf_text().replace(" sanitize-payload", "");
    let is_lost = |line: &&str| !rewritten.lines().any(|kept| kept == *line);
    let lost: Vec<&str> = upgraded.config.lines().filter(is_lost).collect();
    assert!(lost.is_empty(), "the rewritten file lacks {lost:#?}:\n{rewritten}");
}

/// A rewrite copies the `vedette` lines, so it doesn't show that they are read.
#[test]
fn the_stored_vedette_directives_keep_their_meaning() {
    let config = load_text(&read(CONFIG)).unwrap();
    assert_eq!(config.identity, Identity::Redis80);
    let own = config.own;
    assert_eq!(own.admin, "127.0.0.1:9355".parse().ok());
    assert_eq!(own.admin_hosts, ["console.example"]);
    assert_eq!(own.log_format, LogFormat::Json);
    let files: Vec<_> = own.credential_files.iter().map(|file| (&file.target, file.path.to_str())).collect();
    let of_sessions = Secret::AuthPass(Some("sessions".into()));
    assert_eq!(files, [(&Secret::FleetKey, Some("fleet-key")), (&of_sessions, Some("node-password"))]);
    assert_eq!(own.majority_quorum, ["cache".into()].into());
    assert_eq!(own.fast_down_after, [("cache".into(), Duration::from_millis(200))].into());
    assert_eq!(own.switchover_pause, [("cache".into(), Duration::from_millis(4000))].into());
}

#[test]
fn a_daemon_shows_each_field_of_the_stored_history() {
    let upgraded = Upgraded::start();
    let failovers: Vec<Value> = serde_json::from_str(&read(FAILOVERS)).unwrap();
    assert_eq!(failovers.len(), 2);
    for stored in failovers {
        let route = format!("/api/v1/failovers/{}/{}", stored["group"].as_str().unwrap(), stored["epoch"]);
        let shown = poll(&format!("the daemon shows {route}"), || get_json(&upgraded.ports["9355"], &route));
        assert_contains(&route, &shown, &stored);
    }
}

/// Both are comments, so a version that didn't know them would start without an error.
#[test]
fn the_stored_strict_record_and_pause_are_read() {
    let text = read("tests/released/stored/9bb3922/sentinel.conf");
    let line = text.lines().find_map(|line| line.strip_prefix("# vedette-record ")).unwrap();
    let stored = serde_json::from_slice(&split_words(line.as_bytes()).unwrap()[1]).unwrap();
    let config = load_text(&text).unwrap();
    assert_eq!(config.own.strict, [("cache".into(), 1)].into());
    let group = &config.settings.groups[0];
    assert_contains("record", &serde_json::to_value(&group.share).unwrap(), &stored);
    let pause = format!("{:?}", group.pause);
    assert!(pause.contains("64803") && pause.contains("1798477100845"), "{pause}");
}
