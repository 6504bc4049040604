//! The arguments of the daemon, by the rules of redis-sentinel.

use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;

use crate::config::{Sources, grammar};
use crate::protocol::identity::Identity;

/// Parses the arguments of the daemon.
pub(super) fn sources(args: &[OsString], identity: Identity) -> Sources {
    let mut sources = Sources { identity, ..Sources::default() };
    let mut args = args;
    if let [first, rest @ ..] = args {
        if first == "-" {
            sources.stdin = true;
            args = rest;
        } else if !first.as_bytes().starts_with(b"-") {
            sources.file = Some(PathBuf::from(first));
            args = rest;
        }
    }
    if let [rest @ .., last] = args
        && last == "-"
    {
        sources.stdin = true;
        args = rest;
    }
    sources.options = option_lines(args);
    sources
}

/// Converts options to configuration lines, by the rules of redis-sentinel: `--name` begins a line, and the
/// arguments after it are its values. The first argument after a name is a value even if it begins with `--`.
pub(super) fn option_lines(args: &[OsString]) -> Vec<u8> {
    let mut lines: Vec<u8> = Vec::new();
    let mut value_due = false;
    for (index, arg) in args.iter().enumerate() {
        let arg = arg.as_bytes();
        let name = arg.strip_prefix(b"--").filter(|_| !value_due);
        let Some(name) = name else {
            lines.push(b' ');
            lines.extend_from_slice(grammar::quote(arg).as_bytes());
            value_due = false;
            continue;
        };
        if index > 0 {
            lines.push(b'\n');
        }
        lines.extend_from_slice(name);
        // One argument can hold the name and its values.
        value_due = grammar::split_words(name).is_ok_and(|words| words.len() == 1);
        let alone = args.get(index + 1).is_none_or(|next| next.as_bytes().starts_with(b"--"));
        if value_due && alone {
            if name.eq_ignore_ascii_case(b"save") {
                lines.extend_from_slice(b" \"\"");
                value_due = false;
            } else if name.eq_ignore_ascii_case(b"sentinel") {
                value_due = false;
            }
        }
    }
    lines
}
