use std::ffi::{OsStr, OsString};
use std::path::PathBuf;

use clap::CommandFactory as _;

use super::directives::option_lines;
use super::*;
use crate::agent::{BootArgs, BootCommand};
use crate::config::Sources;
use crate::console;
use crate::protocol::identity::Identity;

mod habits;

fn run(args: &[&str]) -> Invocation {
    run_with(args, None)
}

fn run_with(args: &[&str], identity: Option<&str>) -> Invocation {
    let args: Vec<OsString> = args.iter().map(OsString::from).collect();
    parse(&args, identity.map(OsStr::new))
}

fn daemon(args: &[&str]) -> Sources {
    match run(args) {
        Invocation::Daemon(sources) => sources,
        other @ (Invocation::Print { .. } | Invocation::Tool(_)) => panic!("{args:?}: {other:?}"),
    }
}

fn printed(args: &[&str]) -> (String, bool) {
    match run(args) {
        Invocation::Print { text, error } => (text, error),
        other @ (Invocation::Daemon(_) | Invocation::Tool(_)) => panic!("{args:?}: {other:?}"),
    }
}

fn options(args: &[&str]) -> String {
    let args: Vec<OsString> = args.iter().map(OsString::from).collect();
    String::from_utf8(option_lines(&args)).unwrap()
}

#[test]
fn options_become_lines_as_sentinel_makes_them() {
    assert_eq!(options(&["--bogus", "1"]), "bogus \"1\"");
    assert_eq!(options(&["--port", "--loglevel", "warning"]), "port \"--loglevel\" \"warning\"");
    assert_eq!(options(&["--save", "--x", "1"]), "save \"\"\nx \"1\"");
    assert_eq!(options(&["--save"]), "save \"\"");
    assert_eq!(options(&["--save", "", "--x"]), "save \"\"\nx");
    assert_eq!(options(&["--nosuch a b", "c"]), "nosuch a b \"c\"");
    assert_eq!(options(&["--sentinel", "--port", "5"]), "sentinel\nport \"5\"");
    assert_eq!(options(&["--port", "5", "--sentinel"]), "port \"5\"\nsentinel");
    assert_eq!(options(&["--sentinel", "monitor", "a b"]), "sentinel \"monitor\" \"a b\"");
    assert_eq!(options(&["--x", "", "a\"b", "a\nb"]), "x \"\" \"a\\\"b\" \"a\\nb\"");
    assert_eq!(options(&["--", "--x"]), "\nx");
}

#[test]
fn file_and_standard_input_are_recognized() {
    let sources = daemon(&["redis-sentinel", "s.conf", "--port", "5", "-"]);
    assert_eq!((sources.file, sources.stdin), (Some(PathBuf::from("s.conf")), true));
    assert_eq!(sources.options, b"port \"5\"");
    let sources = daemon(&["/usr/bin/redis-sentinel", "-", "--port", "5"]);
    assert_eq!((sources.file, sources.stdin), (None, true));
    assert_eq!(daemon(&["redis-sentinel"]), Sources::default());
}

#[test]
fn without_arguments_only_vedette_prints_its_help() {
    let (text, error) = printed(&["/usr/bin/vedette"]);
    assert!(error && text.contains("Usage: vedette [FILE]"), "{text}");
    for name in ["redis-sentinel", "valkey-sentinel"] {
        assert_eq!(daemon(&[name]).file, None);
    }
}

#[test]
fn only_vedette_explains_how_to_write_a_missing_file() {
    let hint = |name: &str, file: &str| {
        let args = [name, file].map(OsString::from);
        first_file_hint(&args, &daemon(&[name, file]))
    };
    let text = hint("vedette", "/no/such.conf").unwrap();
    assert!(text.contains("/no/such.conf") && text.contains("\n    sentinel monitor "), "{text}");
    assert_eq!(hint("redis-sentinel", "/no/such.conf"), None);
    assert_eq!(hint("valkey-sentinel", "/no/such.conf"), None);
    assert_eq!(hint("vedette", "/dev/null"), None);
}

#[test]
fn the_program_name_selects_identity_and_commands() {
    assert_eq!(daemon(&["valkey-sentinel", "f"]).identity, Identity::Valkey80);
    assert_eq!(daemon(&["redis-server", "f", "--sentinel"]).identity, Identity::Redis80);
    assert!(printed(&["redis-server", "f"]).1);
    match run_with(&["valkey-sentinel", "f"], Some("redis-7.0")) {
        Invocation::Daemon(sources) => assert_eq!(sources.identity, Identity::Redis70),
        other @ (Invocation::Print { .. } | Invocation::Tool(_)) => panic!("{other:?}"),
    }
    assert!(matches!(run_with(&["vedette", "f"], Some("x")), Invocation::Print { error: true, .. }));
    assert!(matches!(run(&["vedette", "demo", "--once"]), Invocation::Tool(Tool::Demo(_))));
    assert!(matches!(run(&["./vedette-linux-amd64", "man"]), Invocation::Tool(Tool::Man)));
    assert!(matches!(run(&["vedette", "completions", "bash"]), Invocation::Tool(Tool::Completions { .. })));
    assert!(matches!(run(&["vedette", "boot"]), Invocation::Tool(Tool::Boot(_))));
    let exec = ["vedette", "boot", "exec", "redis-server", "--port", "5", "--help"];
    match run(&exec) {
        Invocation::Tool(Tool::Boot(BootArgs { command: Some(BootCommand::Exec { server }), .. })) => {
            assert_eq!(server, exec[3..]);
        }
        other => panic!("{other:?}"),
    }
    assert!(printed(&["vedette", "boot", "exec"]).1);
    assert!(matches!(run(&["vedette", "leave", "mymaster"]), Invocation::Tool(Tool::Leave(_))));
    assert!(matches!(run(&["vedette", "ready", "mymaster"]), Invocation::Tool(Tool::Ready(_))));
    for wrong in [&["--vedettes", "vedette:"][..], &["--node", ":6379"], &["--within", "0"], &["another"]] {
        assert!(printed(&[&["vedette", "leave", "mymaster"], wrong].concat()).1, "{wrong:?}");
    }
    assert!(printed(&["vedette", "leave"]).1);
    assert!(matches!(run(&["vedette", "status", "--at", "h:1"]), Invocation::Tool(Tool::Console(_))));
    assert!(printed(&["vedette", "status", "--at", "h:"]).1);
    let status = |args: &[&str]| usage_status(&args.iter().map(OsString::from).collect::<Vec<_>>());
    assert_eq!((status(&["vedette", "status"]), status(&["vedette", "leave"])), (2, 1));
    assert_eq!(daemon(&["redis-sentinel", "demo"]).file, Some(PathBuf::from("demo")));
    assert!(printed(&["vedette", "demo", "--nosuch"]).1);
}

#[test]
fn version_help_and_server_tools() {
    let (text, error) = printed(&["redis-sentinel", "--version"]);
    assert!(text.starts_with("Redis server v=8.0.") && !error, "{text}");
    assert!(printed(&["valkey-sentinel", "-v"]).0.starts_with("Valkey server v=8.0."));
    let (text, error) = printed(&["redis-sentinel", "-h"]);
    assert!(text.contains("vedette [FILE]") && error, "{text}");
    assert!(!printed(&["vedette", "--help"]).1);
    assert!(printed(&["vedette", "--test-memory", "5"]).1);
}

#[test]
fn manual_and_completions_name_the_tools() {
    let mut page = Vec::new();
    manual(&mut page).unwrap();
    let manual = String::from_utf8(page).unwrap();
    assert!(manual.contains(concat!("\"vedette ", env!("CARGO_PKG_VERSION"), "\"")), "{manual}");
    assert!(manual.contains(".SH \"VEDETTE DEMO\"") && manual.contains("\\-\\-once"), "{manual}");
    assert!(!manual.contains("vedette\\-demo(1)"), "refers to a page that doesn't exist: {manual}");
    assert_eq!(manual.matches(".SH OPTIONS").count(), 1, "{manual}");
    assert!(manual.contains(".SH \"VEDETTE BOOT EXEC\"") && manual.contains("\\-\\-within"), "{manual}");
    assert!(!manual.contains(".SH EXTRA"), "{manual}");
    let mut script = Vec::new();
    completions(clap_complete::Shell::Bash, &mut script);
    let script = String::from_utf8(script).unwrap();
    for tool in Cli::command().get_subcommands().map(clap::Command::get_name) {
        let heading = format!(".SH \"VEDETTE {}\"", tool.to_uppercase());
        assert!(manual.contains(&heading) && script.contains(tool), "{tool}");
    }
}

/// The values that a command gets. `None` if the line is refused.
fn values(line: &str) -> Option<String> {
    let args: Vec<&str> = ["vedette"].into_iter().chain(line.split(' ')).collect();
    if let Invocation::Tool(tool) = run(&args) { Some(format!("{tool:?}")) } else { None }
}

#[test]
fn old_and_new_spellings_mean_the_same() {
    for (old, new) in [
        ("ready g --vedettes h:1 --user u --pass-file f", "ready g --at h:1"),
        ("leave g --vedettes h:1 --user u --pass-file f", "leave g --at h:1"),
        ("init h --user u --pass-file f", "init h"),
        ("add g h:1 --auth-user u --auth-pass-file f", "add g h:1"),
        ("status --sentinel-user u --sentinel-pass-file f", "status"),
    ] {
        assert_eq!(values(old).unwrap(), values(&format!("{new} --node-user u --node-pass-file f")).unwrap());
    }
}

#[test]
fn a_time_is_whole_seconds_with_or_without_units() {
    for start in [
        "switchover g --timeout",
        "backup take g --timeout",
        "leave g --within",
        "reset g --stale --gone-for",
    ] {
        let with = |time: &str| values(&format!("{start}={time}"));
        assert_eq!(with("90").unwrap(), with("1m30s").unwrap());
        assert!(with("90").unwrap().contains(": 90"), "{start}");
        for wrong in ["", "1500ms", "1.5s", "-1", "1m30"] {
            assert_eq!(with(wrong), None, "{start} {wrong}");
        }
        for extreme in ["0", "0s", "86401", "2d"] {
            assert_eq!(with(extreme).is_some(), start.starts_with("reset"), "{start} {extreme}");
        }
    }
    assert_eq!(values("switchover g --timeout 61m"), None);
}

#[test]
fn help_is_a_command() {
    let (text, error) = printed(&["vedette", "help"]);
    assert!(!error && text.contains("vedette <COMMAND>") && text.contains("\n  help "), "{text}");
    for words in [&["status"][..], &["backup"], &["backup", "take"]] {
        assert_eq!(
            printed(&[&["vedette", "help"], words].concat()),
            printed(&[&["vedette"], words, &["--help"]].concat())
        );
    }
    assert!(printed(&["vedette", "help", "stauts"]).1);
}

#[test]
fn a_word_that_is_no_file_gets_the_nearest_command() {
    let (text, error) = printed(&["vedette", "stauts", "--all"]);
    assert!(error && text.contains("'vedette status'"), "{text}");
    assert!(printed(&["vedette", "help", "staus"]).0.contains("'vedette status'"));
    assert!(printed(&["vedette", "verison"]).0.contains("'vedette version'"));
    let (text, error) = printed(&["vedette", "xyz"]);
    assert!(error && text.contains("'vedette help'") && !text.contains("Did you mean"), "{text}");
    assert_eq!(usage_status(&["vedette", "stauts"].map(OsString::from)), 1);
    // Tests run in the folder that has the Makefile.
    for args in [
        ["vedette", "Makefile"],
        ["vedette", "status.conf"],
        ["vedette", "./stauts"],
        ["redis-sentinel", "help"],
        ["valkey-sentinel", "stauts"],
    ] {
        assert_eq!(daemon(&args).file, Some(PathBuf::from(args[1])));
    }
}

#[test]
fn a_password_file_alone_is_that_of_the_default_user() {
    let tool = run(&["vedette", "doctor", "--node-pass-file", "file"]);
    let Invocation::Tool(Tool::Console(console::Command::Doctor(args))) = tool else { panic!("{tool:?}") };
    assert_eq!(args.node_user.as_deref(), Some("default"));
}
