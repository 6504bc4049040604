//! Compares each identity with the program whose version it shows: the same fields in the same
//! order, and the same commands. Also reads the files of the newest versions.

use std::collections::BTreeSet;

use crate::support::group::NAME;
use crate::support::node::{NodeSpec, newest_valkey, redis_8_8};
use crate::support::sentinel::SentinelSpec;
use crate::support::{Login, Node, Program, Sentinel, Value, eventually};

/// The genuine program and this one. Both monitor the same data node.
fn pair(genuine: Program, subject: Program, lines: &[&str]) -> (Node, [Sentinel; 2]) {
    let node = Node::start(&NodeSpec::default());
    let monitor = format!("sentinel monitor {NAME} 127.0.0.1 {} 1", node.port());
    let lines: Vec<String> = lines.iter().map(|line| (*line).to_owned()).chain([monitor]).collect();
    let both = [genuine, subject].map(|program| {
        Sentinel::start(&SentinelSpec { program, lines: lines.clone(), ..SentinelSpec::default() })
    });
    for sentinel in &both {
        eventually("the node is healthy", || sentinel.master_field(NAME, "flags") == "master");
    }
    (node, both)
}

/// The names of INFO's fields and sections, in order.
fn info_names(sentinel: &Sentinel) -> Vec<String> {
    let text = sentinel.call(&["INFO", "everything"]).text();
    let names = text.lines().map(|line| line.split(':').next().unwrap_or_default().to_owned());
    names.filter(|name| !name.starts_with("cmdstat_") && !name.starts_with("latency_percentiles")).collect()
}

fn info_field(sentinel: &Sentinel, field: &str) -> Option<String> {
    let text = sentinel.call(&["INFO"]).text();
    text.lines().find_map(|line| Some(line.strip_prefix(field)?.strip_prefix(':')?.to_owned()))
}

/// The names of the fields of CLIENT INFO.
fn client_names(sentinel: &Sentinel) -> Vec<String> {
    let text = sentinel.call(&["CLIENT", "INFO"]).text();
    text.split_whitespace().map(|field| field.split('=').next().unwrap_or_default().to_owned()).collect()
}

fn hello(sentinel: &Sentinel, protocol: &str) -> Vec<(String, String)> {
    let reply = sentinel.connect().unwrap().call(&["HELLO", protocol]);
    let pairs: Vec<(Value, Value)> = match reply {
        Value::Map(pairs) => pairs,
        other => other.items().chunks(2).map(|pair| (pair[0].clone(), pair[1].clone())).collect(),
    };
    let text = |name: &str, value: &Value| match (name, value) {
        // Only the last part of the version may differ, because it depends on the package.
        ("version", value) => value.text().rsplit_once('.').unwrap().0.to_owned(),
        ("id", Value::Int(_)) => "a number".to_owned(),
        (_, value) => format!("{value:?}"),
    };
    pairs.iter().map(|(name, value)| (name.text(), text(&name.text(), value))).collect()
}

fn commands(sentinel: &Sentinel) -> BTreeSet<String> {
    sentinel.call(&["COMMAND", "LIST"]).texts().into_iter().collect()
}

#[track_caller]
fn look_alike(genuine: &Sentinel, subject: &Sentinel) {
    assert_eq!(info_names(subject), info_names(genuine));
    for field in ["redis_version", "server_name"] {
        let [ours, theirs] = [subject, genuine].map(|sentinel| info_field(sentinel, field));
        let version = |text: Option<String>| text.map(|text| text.split('.').take(2).collect::<String>());
        assert_eq!(version(ours), version(theirs), "{field}");
    }
    for protocol in ["2", "3"] {
        assert_eq!(hello(subject, protocol), hello(genuine, protocol));
    }
    assert_eq!(commands(subject), commands(genuine));
    assert_eq!(subject.call(&["COMMAND", "COUNT"]), genuine.call(&["COMMAND", "COUNT"]));
    // CLIENT INFO has the same fields for all identities: those of all versions together.
    let ours = client_names(subject);
    let missing: Vec<String> =
        client_names(genuine).into_iter().filter(|name| !ours.contains(name)).collect();
    assert!(missing.is_empty(), "CLIENT INFO lacks {missing:?}");
}

/// Fails unless the program has the version of the identity. Debian's newest version changes over time.
#[track_caller]
fn with_version(program: Program, version: &str) -> Program {
    let output = program.command().arg("--version").output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(
        text.contains(&format!(" v={version}.")),
        "this test needs version {version}; correct `newest-servers` in tests/external/get, which gave: {text}"
    );
    program
}

#[test]
fn the_default_identity_looks_like_redis_8_0() {
    let (_node, [genuine, subject]) =
        pair(with_version(Program::newest_redis(), "8.0"), Program::subject(), &[]);
    look_alike(&genuine, &subject);
}

#[test]
fn under_the_name_valkey_sentinel_it_looks_like_valkey_8_0() {
    for extra in ["extended-redis-compatibility no", "extended-redis-compatibility yes"] {
        let subject = Program::subject().named("valkey-sentinel");
        let (_node, [genuine, subject]) = pair(Program::genuine_valkey(), subject, &[extra]);
        look_alike(&genuine, &subject);
    }
}

#[test]
fn the_identity_valkey_9_1_looks_like_valkey_9_1() {
    for extra in ["extended-redis-compatibility no", "extended-redis-compatibility yes"] {
        let subject = Program::subject().identified("valkey-9.1");
        let (_node, both) = pair(with_version(Program::newest_valkey(), "9.1"), subject, &[extra]);
        let [genuine, subject] = &both;
        look_alike(genuine, subject);
        let same = |fields: &[&str]| {
            for field in fields {
                assert_eq!(info_field(subject, field), info_field(genuine, field), "{field}");
            }
        };
        let paused = ["paused_reason", "paused_actions"];
        same(&["valkey_release_stage", "sentinel_total_tilt"]);
        same(&paused);
        both.iter().for_each(|sentinel| sentinel.ok(&["CLIENT", "PAUSE", "60000", "WRITE"]));
        same(&paused);
        assert_eq!(info_field(subject, "paused_actions").as_deref(), Some("write"));
    }
}

#[test]
fn the_identity_redis_8_8_looks_like_redis_8_8() {
    let subject = Program::subject().identified("redis-8.8");
    let (_node, [genuine, subject]) = pair(with_version(Program::redis_8_8(), "8.8"), subject, &[]);
    look_alike(&genuine, &subject);
    assert_eq!(subject.call(&["ACL", "CAT"]), genuine.call(&["ACL", "CAT"]));
}

/// vedette starts with the file that the genuine Sentinel has written, and the genuine one starts with vedette's.
fn takes_over_and_hands_back(genuine: &Program, user: &str) {
    let lines = vec![format!("sentinel monitor {NAME} 127.0.0.1 0 1"), format!("user app on >pw {user}")];
    let spec = SentinelSpec { program: genuine.clone(), lines, ..SentinelSpec::default() };
    let mut sentinel = Sentinel::start(&spec);
    let state = |sentinel: &Sentinel| {
        let user = sentinel.call(&["ACL", "GETUSER", "app"]);
        let databases = user.items().chunks(2).find(|pair| pair[0].text() == "databases");
        sentinel.connect_bare().unwrap().login(&Login::user("app", "pw")).unwrap();
        (sentinel.call(&["SENTINEL", "MYID"]), databases.map(|pair| pair[1].text()))
    };
    let before = state(&sentinel);
    let identity = if before.1.is_some() { "valkey-9.1" } else { "redis-8.8" };
    for program in [Program::subject().identified(identity), genuine.clone()] {
        sentinel.ok(&["SENTINEL", "FLUSHCONFIG"]);
        sentinel.replace_by(program);
        assert_eq!(state(&sentinel), before);
    }
}

/// vedette starts with every directive and every ACL category of a data node.
fn accepts_the_settings_of(program: &'static str) {
    let node = Node::start(&NodeSpec { program, ..NodeSpec::default() });
    let mut settings = node.call(&["CONFIG", "GET", "*"]).fields();
    // The test sets these itself.
    settings.retain(|name, _| !["bind", "dir", "logfile", "port"].contains(&name.as_str()));
    let mut lines: Vec<String> = settings.iter().map(|(name, value)| format!("{name} \"{value}\"")).collect();
    let categories = node.call(&["ACL", "CAT"]).texts();
    lines.push(format!("user app on +@{}", categories.join(" +@")));
    let sentinel = Sentinel::start(&SentinelSpec { lines, ..SentinelSpec::default() });
    sentinel.wait_for_log("'appendonly'");
    sentinel.ok(&["SENTINEL", "FLUSHCONFIG"]);
    assert!(!sentinel.conf_text().contains("# ???"), "{}", sentinel.conf_text());
}

#[test]
fn the_files_of_valkey_9_1_are_read() {
    takes_over_and_hands_back(
        &with_version(Program::newest_valkey(), "9.1"),
        "db=1,2 +@all (resetdbs +ping)",
    );
    accepts_the_settings_of(newest_valkey());
}

#[test]
fn the_files_of_redis_8_8_are_read() {
    takes_over_and_hands_back(&Program::redis_8_8(), "+@all -@array");
    accepts_the_settings_of(redis_8_8());
}
