//! What all commands have in common. These tests walk the definition, so they also cover future commands.

use std::ffi::OsString;

use clap::Command;

use super::printed;
use crate::cli::definition::{EXAMPLES, GROUPS, definition};
use crate::cli::request::{Request, tool_words};
use crate::cli::{Invocation, completions, manual, parse, usage_status};

/// Commands that report, and change neither a fleet nor its data.
const READING: &str =
    "status,list,watch,explain,doctor,history,get,config,version,backup find,backup list,backup verify";
/// Commands that run until they are stopped, run in Pods, or print a fixed text.
const OTHERS: &str = "forward,backup follow,demo,operator,ui,manager,record,boot exec,boot cluster,ready,leave,acl,man,completions";
/// Commands that reach no fleet, or whose options are the settings of a Pod or of a new daemon.
const UNCONNECTED: &str = "init,repair,convert,version,backup find,demo,operator,ui,manager,record,boot exec,boot cluster,\
                           ready,leave,acl,man,completions";

fn words(line: &str) -> Vec<OsString> {
    ["vedette"].into_iter().chain(line.split(' ')).map(OsString::from).collect()
}

/// The visible commands that have no commands of their own.
fn leaves(parent: &Command) -> Vec<(String, Command)> {
    let mut all = Vec::new();
    for command in parent.get_subcommands().filter(|command| !command.is_hide_set()) {
        let (name, inner) = (command.get_name(), leaves(command));
        if inner.is_empty() {
            all.push((name.to_owned(), command.clone()));
        }
        all.extend(inner.into_iter().map(|(inner, command)| (format!("{name} {inner}"), command)));
    }
    all
}

fn has(command: &Command, long: &str, short: Option<char>) -> bool {
    command.get_arguments().any(|arg| arg.get_long() == Some(long) && arg.get_short() == short)
}

fn is_in(list: &str, name: &str) -> bool {
    list.split(',').any(|listed| listed == name)
}

#[test]
fn each_change_has_a_dry_run_and_json() {
    definition().debug_assert();
    for (name, command) in leaves(&definition()).iter().filter(|(name, _)| !is_in(OTHERS, name)) {
        assert!(has(command, "output", Some('o')), "{name}");
        assert_eq!(has(command, "dry-run", None), !is_in(READING, name), "{name}");
    }
}

#[test]
fn each_command_has_the_same_connection_options() {
    let all = "at sentinel-user sentinel-pass-file node-user node-pass-file cacert cert key tls check-names";
    for (name, command) in leaves(&definition()).iter().filter(|(name, _)| !is_in(UNCONNECTED, name)) {
        assert!(
            has(command, "config", Some('c')) && all.split(' ').all(|long| has(command, long, None)),
            "{name}"
        );
        let needs_group = command.get_positionals().any(clap::Arg::is_required_set);
        assert_eq!(needs_group, name == "add", "{name}");
    }
}

#[test]
fn options_may_stand_before_the_command() {
    for (given, meant) in [
        ("--at a status g", "status g --at a"),
        ("--at=a -o json -cf status", "status --at=a -o json -cf"),
        ("--tls status g", "status g --tls"),
        ("--tls node --reason status switchover", "switchover --tls node --reason status"),
        ("--store s restore g -- --databases 9", "restore g --store s -- --databases 9"),
        ("-c f backup --store s list", "backup list -c f --store s"),
        ("--at a help status", "help status"),
        ("--port 26380", "--port 26380"),
        ("--port 1 --user alice reset", "--port 1 --user alice reset"),
        ("--sentinel monitor status h 1 2", "--sentinel monitor status h 1 2"),
    ] {
        assert_eq!(tool_words(&words(given)), words(meant), "{given}");
    }
    for line in ["--port 26380", "--timeout 5", "--loglevel debug --port 1"] {
        assert!(matches!(Request::parse(&words(line), None), Request::Daemon(_)), "{line}");
    }
    assert!(printed(&["vedette", "--at", "a", "stauts"]).0.contains("'vedette status'"));
    assert!(printed(&["vedette", "--at", "a"]).0.contains("--at is an option of a command"));
    assert_eq!(usage_status(&words("--at a status --no-such-option")), 2);
    let sentinel = ["redis-sentinel", "--at", "a", "status"].map(OsString::from);
    assert!(matches!(Request::parse(&sentinel, None), Request::Daemon(_)));
}

#[test]
fn no_option_of_a_command_hides_a_directive() {
    for (_, command) in leaves(&definition()) {
        for long in command.get_arguments().filter_map(clap::Arg::get_long) {
            let is_daemon =
                matches!(Request::parse(&words(&format!("--{long} 1")), None), Request::Daemon(_));
            let is_directive =
                crate::config::table::find(long).is_some() || ["dir", "include", "user"].contains(&long);
            assert!(is_daemon || !is_directive, "{long}");
        }
    }
}

#[test]
fn the_released_parser_drops_no_dry_run() {
    for line in
        ["switchover g --dry-run", "reset g --stale --dry-run", "repair f --dry-run", "init h --dry-run"]
    {
        assert!(matches!(Request::parse(&words(line), None), Request::Run(_)), "{line}");
        assert!(matches!(parse(&words(line), None), Invocation::Print { error: true, .. }), "{line}");
    }
}

#[test]
fn the_help_has_each_command_in_one_group_and_its_examples_are_valid() {
    let (all, help) = (definition(), printed(&["vedette", "help"]).0);
    let mut names: Vec<&str> = all.get_subcommands().map(Command::get_name).chain(["help"]).collect();
    let mut grouped: Vec<&str> = GROUPS.iter().flat_map(|(_, names)| names.iter().copied()).collect();
    names.sort_unstable();
    grouped.sort_unstable();
    assert_eq!(names, grouped);
    assert!(
        help.contains("Inside the Pods of data nodes:\n  boot ") && help.contains("\nExamples:\n"),
        "{help}"
    );
    for (_, example) in EXAMPLES {
        assert!(matches!(Request::parse(&words(example), None), Request::Run(_)), "{example}");
    }
    assert!(printed(&["vedette", "help", "pause"]).0.contains("vedette pause mymaster --for 2h"));
}

#[test]
fn hidden_commands_are_not_offered() {
    let mut text = Vec::new();
    manual(&mut text).unwrap();
    for shell in <clap_complete::Shell as clap::ValueEnum>::value_variants() {
        completions(*shell, &mut text);
    }
    let text = String::from_utf8(text).unwrap();
    assert!(text.contains("prune") && !text.contains("run-server") && !text.contains('\0'));
    for section in ["EXAMPLES", "FILES", "ENVIRONMENT"] {
        assert!(text.contains(&format!("\n.SH {section}\n")), "{section}");
    }
}

#[test]
fn a_command_of_another_tool_gets_the_nearest_one() {
    assert!(printed(&["vedette", "failover"]).0.contains("'vedette switchover'"));
    assert!(printed(&["vedette", "prune"]).0.contains("'vedette backup prune'"));
}
