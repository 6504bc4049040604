//! Lets options stand before the command: `vedette --at X status` is `vedette status --at X`.

use std::ffi::OsString;

use clap::{Arg, Command};

/// Where the options at the start of a command line end.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Start {
    /// A command follows. These are the words with the command first.
    Command(Vec<OsString>),
    /// Another word follows, or none.
    Other(Option<String>),
    /// No command has one of the options.
    UnknownOption,
}

/// The option of any command below `parent` that a word names. Aliases don't count: `--user` is a directive.
pub(super) fn option<'c>(parent: &'c Command, word: &str) -> Option<&'c Arg> {
    let is_named = |arg: &&Arg| match word.strip_prefix("--") {
        Some(long) => arg.get_long() == long.split('=').next(),
        None => arg.get_short().is_some() && arg.get_short() == word.chars().nth(1),
    };
    parent
        .get_subcommands()
        .find_map(|command| command.get_arguments().find(is_named).or_else(|| option(command, word)))
}

/// Moves the options before a command of `parent` behind its arguments. There a value that is optional can't swallow one.
pub(super) fn command_first(parent: &Command, words: &[OsString]) -> Start {
    let text = |index: usize| words.get(index).map(|word| word.to_string_lossy());
    let is_command = |word: &str| word == "help" || parent.find_subcommand(word).is_some();
    let mut count = 0;
    while let Some(word) = text(count).filter(|word| word.starts_with('-')) {
        let Some(arg) = option(parent, &word) else { return Start::UnknownOption };
        count += 1;
        let has_value = if word.starts_with("--") { word.contains('=') } else { word.len() > 2 };
        let is_optional = arg.get_num_args().is_some_and(|range| range.min_values() == 0);
        let is_left_out =
            is_optional && text(count).is_none_or(|next| next.starts_with('-') || is_command(&next));
        if arg.get_action().takes_values() && !has_value && !is_left_out {
            count += 1;
        }
    }
    let (options, rest) = words.split_at(count.min(words.len()));
    match text(count) {
        Some(word) if word == "help" => Start::Command(rest.to_vec()),
        Some(word) if is_command(&word) => {
            let (before, after) =
                rest.split_at(rest.iter().position(|word| word == "--").unwrap_or(rest.len()));
            Start::Command([before, options, after].concat())
        }
        word => Start::Other(word.map(String::from)),
    }
}
