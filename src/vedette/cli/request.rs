//! Decides what a command line requests: the daemon, a text, or a command.

use std::ffi::{OsStr, OsString};
use std::path::Path;

use clap::error::{ContextKind, ContextValue};
use clap::{FromArgMatches as _, Subcommand as _};

use super::commands::Command;
use super::definition::{Cli, definition, with_help};
use super::directives::sources;
use super::order::{self, Start};
use crate::config::Sources;
use crate::console;
use crate::protocol::identity::Identity;

/// Commands of similar tools, and the nearest command here.
const SYNONYMS: [(&str, &str); 6] = [
    ("failover", "switchover"),
    ("show-config", "get"),
    ("edit-config", "set"),
    ("info", "status"),
    ("ls", "list"),
    ("check", "doctor"),
];
/// The options of commands that the daemon has, too.
const DIRECTIVES: [&str; 2] = ["port", "timeout"];

#[derive(Debug)]
pub(super) enum Request {
    Daemon(Sources),
    /// With `error` the text goes to standard error.
    Print {
        text: String,
        error: bool,
    },
    Run(Box<Command>),
}

impl Request {
    /// `args` begins with the program's name. `identity` is the value of VEDETTE_IDENTITY.
    pub(super) fn parse(args: &[OsString], identity: Option<&OsStr>) -> Self {
        let name = program_name(args);
        let identity = match identity.map(|word| (word, Identity::parse(&word.to_string_lossy()))) {
            Some((_, Some(identity))) => identity,
            Some((word, None)) => {
                let word = word.to_string_lossy();
                return refuse(&format!("VEDETTE_IDENTITY must be {}, not '{word}'", Identity::NAMES));
            }
            None if name.contains("valkey-") => Identity::Valkey80,
            None => Identity::default(),
        };
        let args = &tool_words(args);
        let rest = args.get(1..).unwrap_or_default();
        if has_tools(&name) && rest.is_empty() {
            return Self::Print { text: with_help().render_help().to_string(), error: true };
        }
        let first = rest.first().map(|arg| arg.to_string_lossy().into_owned()).unwrap_or_default();
        match first.as_str() {
            "-v" | "--version" => return Self::Print { text: server_version(identity), error: false },
            "-h" | "--help" => {
                let text = with_help().render_long_help().to_string();
                // redis-sentinel prints its help to standard error and exits with status 1.
                return Self::Print { text, error: name.contains("redis-") || name.contains("valkey-") };
            }
            "--test-memory" | "--check-system" => {
                return refuse(&format!("{first} is an option of redis-server, and this is a Sentinel"));
            }
            _ if !has_tools(&name) => {}
            // Earlier releases start a daemon with a file of this name.
            word @ ("acl" | "config") if console::is_daemon_file(Path::new(word)) => {}
            word if Command::has_subcommand(word) => return command(args),
            word if is_meant_as_command(word) => return help(word, args),
            word if word.starts_with('-') => {
                if let Some(refusal) = misplaced_option(word, rest) {
                    return refusal;
                }
            }
            _ => {}
        }
        if name.contains("-server") && !rest.iter().any(|arg| arg == "--sentinel") {
            return refuse(&format!(
                "'{name}' without --sentinel starts a data node, but this is a Sentinel: add --sentinel"
            ));
        }
        Self::Daemon(sources(rest, identity))
    }
}

/// The command line with the command before its options, also the command after `backup`.
pub(super) fn tool_words(args: &[OsString]) -> Vec<OsString> {
    let mut words = args.to_vec();
    let is_option =
        |word: Option<&OsString>| word.is_some_and(|word| word.as_encoded_bytes().starts_with(b"-"));
    if !has_tools(&program_name(args)) {
        return words;
    }
    if is_option(words.get(1))
        && let Start::Command(ordered) = order::command_first(&definition(), &words[1..])
    {
        words.splice(1.., ordered);
    }
    if words.get(1).is_some_and(|word| word == "backup")
        && is_option(words.get(2))
        && let Some(backup) = definition().find_subcommand("backup")
        && let Start::Command(ordered) = order::command_first(backup, &words[2..])
    {
        words.splice(2.., ordered);
    }
    words
}

fn command(args: &[OsString]) -> Request {
    let parse = || {
        let matches = definition().try_get_matches_from(args)?;
        console::refuse_logins(&matches)?;
        Cli::from_arg_matches(&matches).map_err(|error| error.format(&mut definition()))
    };
    match parse() {
        Ok(Cli { command: Some(command), .. }) => Request::Run(Box::new(command)),
        Ok(_) => refuse("no command is given"),
        Err(error) => Request::Print {
            text: console::hide_logins(error.render().to_string(), args),
            error: error.use_stderr(),
        },
    }
}

/// The answer to a line that begins with an option of the commands, and has no command.
fn misplaced_option(first: &str, words: &[OsString]) -> Option<Request> {
    let all = definition();
    let name = order::option(&all, first)?.get_long().filter(|name| !DIRECTIVES.contains(name))?;
    Some(match order::command_first(&all, words) {
        Start::Other(Some(word)) if is_meant_as_command(&word) => unknown_word(&word, "command"),
        Start::Other(_) | Start::UnknownOption | Start::Command(_) => refuse(&format!(
            "vedette: --{name} is an option of a command, and the daemon doesn't know it.\nPut the command first: vedette \
             COMMAND --{name} ... 'vedette help' lists the commands."
        )),
    })
}

/// Whether a first argument is meant as a command: it looks like one, and no file has this name.
fn is_meant_as_command(word: &str) -> bool {
    word.starts_with(|letter: char| letter.is_ascii_alphabetic())
        && word.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '-')
        && Path::new(word).symlink_metadata().is_err_and(|error| error.kind() == std::io::ErrorKind::NotFound)
}

/// The answer to `vedette help`, or to a first word that is neither a command nor a file.
fn help(word: &str, args: &[OsString]) -> Request {
    if word == "help"
        && let Err(error) = with_help().try_get_matches_from(args)
    {
        let topic = args.get(2).map(|topic| topic.to_string_lossy());
        return match topic.filter(|topic| error.use_stderr() && !Command::has_subcommand(topic)) {
            Some(topic) => unknown_word(&topic, "command"),
            None => Request::Print { text: error.render().to_string(), error: error.use_stderr() },
        };
    }
    unknown_word(word, "command or configuration file")
}

fn unknown_word(word: &str, expected: &str) -> Request {
    // clap suggests a command only where the word can't be a file.
    let tools = Command::augment_subcommands(clap::Command::new("vedette"));
    let is_of_backup =
        tools.find_subcommand("backup").and_then(|backup| backup.find_subcommand(word)).is_some();
    let error = tools.try_get_matches_from(["vedette", word]).err();
    let similar = match error.as_ref().and_then(|error| error.get(ContextKind::SuggestedSubcommand)) {
        // The most similar name is the last.
        Some(ContextValue::Strings(names)) => names.last().cloned(),
        Some(_) | None => None,
    };
    let synonym = SYNONYMS.iter().find(|(other, _)| *other == word).map(|(_, own)| (*own).to_owned());
    let nearest = synonym.or_else(|| is_of_backup.then(|| format!("backup {word}"))).or(similar);
    let tip = nearest.map(|name| format!("Did you mean 'vedette {name}'? ")).unwrap_or_default();
    refuse(&format!("vedette: no {expected} is named '{word}'.\n{tip}'vedette help' lists the commands."))
}

/// The exit status after an error in the arguments: 2 for the commands that reach a fleet or a store, otherwise 1.
#[must_use]
pub fn usage_status(args: &[OsString]) -> u8 {
    let (words, all) = (tool_words(args), definition());
    let command = words.get(1).and_then(|word| all.find_subcommand(word));
    if has_tools(&program_name(args)) && command.is_some_and(takes_config) {
        console::Exit::Usage as u8
    } else {
        crate::process::EXIT_REFUSED
    }
}

fn takes_config(command: &clap::Command) -> bool {
    command.get_arguments().any(|arg| arg.get_short() == Some('c'))
        || command.get_subcommands().any(takes_config)
}

/// The file name that the program was started as.
fn program_name(args: &[OsString]) -> String {
    let name = args.first().and_then(|path| Path::new(path).file_name());
    name.map_or_else(|| "vedette".to_owned(), |name| name.to_string_lossy().into_owned())
}

/// Whether the program was started under its own name, also as `vedette-0.1.0` or `vedette-linux-amd64`.
fn has_tools(name: &str) -> bool {
    name.starts_with("vedette")
}

/// How to write a first configuration file, if the given one doesn't exist. Only under the name `vedette`:
/// under other names the output is that of redis-sentinel.
#[must_use]
pub fn first_file_hint(args: &[OsString], sources: &Sources) -> Option<String> {
    let file = sources.file.as_ref().filter(|file| has_tools(&program_name(args)) && !file.exists())?;
    Some(format!(
        "\nThe configuration file '{}' doesn't exist. One line is enough for a first one: a name for the \
         group, the address and port of its primary, and the quorum, which is the number of daemons that \
         must agree that the primary is down:\n\n    sentinel monitor mymaster 127.0.0.1 6379 2\n\n\
         'vedette init PRIMARY' writes a complete file for a running group.\n",
        file.display()
    ))
}

/// The version in the format of redis-server, because test suites parse it.
fn server_version(identity: Identity) -> String {
    let (product, version, own) = (identity.product(), identity.version(), env!("CARGO_PKG_VERSION"));
    format!(
        "{product} server v={version} sha=00000000:0 malloc=libc bits={} build=vedette-{own}\n",
        usize::BITS
    )
}

fn refuse(text: &str) -> Request {
    Request::Print { text: format!("{text}\n"), error: true }
}
