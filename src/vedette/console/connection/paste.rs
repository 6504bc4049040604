//! Completes the commands of a remedy with the logins of the command that prints them.
//!
//! A daemon writes those commands, and doesn't know where this user keeps the passwords. So it begins each with a guard
//! that asks for REDISCLI_AUTH. One variable can't hold two passwords.

use std::path::Path;

use clap::ValueEnum as _;

use super::ConnectArgs;
use super::logins::Attempt;
use super::settings::Password;
use crate::types::explanation::shell_word;
use crate::types::text::with_port;

const NODE_GUARD: &str = ": \"${REDISCLI_AUTH:?export the password of the data nodes}\" &&\n";
const DAEMON_GUARD: &str = ": \"${REDISCLI_AUTH:?export the password of the daemons}\" &&\n";
/// The commands that have no connection options.
const WITHOUT_OPTIONS: [&str; 4] = ["init ", "repair ", "convert ", "backup find "];

#[derive(Clone, Debug, Default)]
pub(in crate::console) struct Paste {
    /// The names of the user's options, and their values for a shell.
    options: Vec<(&'static str, String)>,
    daemons: Known,
    nodes: Known,
}

/// What a second command knows of a login.
#[derive(Clone, Debug, Default)]
struct Known {
    /// A command of vedette finds the password without REDISCLI_AUTH.
    is_found: bool,
    /// A word for a shell that expands to the password.
    word: Option<String>,
    user: Option<String>,
}

/// A pipe has nothing left for a second command.
fn is_lasting(path: &Path) -> bool {
    path.is_file()
        && !["/dev", "/proc"].iter().any(|start| path.starts_with(start) && !path.starts_with("/dev/shm"))
}

fn path_word(path: &Path) -> String {
    shell_word(&std::path::absolute(path).unwrap_or_else(|_| path.to_owned()).to_string_lossy())
}

impl Known {
    fn of(attempt: Attempt) -> Self {
        let (is_found, word) = match attempt.passwords.last() {
            Some(Password::File(path)) if is_lasting(path) => {
                (true, Some(format!("\"$(head -n 1 {} | tr -d '\\r')\"", path_word(path))))
            }
            None | Some(Password::File(_) | Password::Variable("REDISCLI_AUTH", _)) => (false, None),
            Some(Password::Variable(name, _)) => (true, Some(format!("\"${name}\""))),
            Some(Password::Text(_)) => (true, None),
        };
        Self { is_found, word, user: attempt.user }
    }
}

impl ConnectArgs {
    pub(in crate::console) fn paste(&self) -> Paste {
        let given = self.options();
        let at: Vec<String> = given.at.iter().map(|(host, port)| with_port(host, port)).collect();
        // A default fleet.conf wouldn't apply if it names the daemon otherwise than the remedy does. But --config would
        // hide the other files.
        let found = match &self.settled.found.files[..] {
            [file] if file.is_default && !file.is_of_service() && !file.is_of_other_fleet => Some(&file.path),
            _ => None,
        };
        let lasting = |path: &Option<std::path::PathBuf>| {
            path.as_deref().filter(|path| is_lasting(path)).map(path_word)
        };
        let options = [
            ("--config", self.config.as_ref().or(found).map(|path| path_word(path))),
            ("--at", (!at.is_empty()).then(|| shell_word(&at.join(",")))),
            ("--sentinel-user", self.sentinel_user.as_deref().map(shell_word)),
            ("--sentinel-pass-file", lasting(&self.sentinel_pass_file)),
            ("--node-user", self.node_user.as_deref().map(shell_word)),
            ("--node-pass-file", lasting(&self.node_pass_file)),
            ("--cacert", lasting(&self.cacert)),
            ("--cert", lasting(&self.cert)),
            ("--key", lasting(&self.key)),
            (
                "--tls",
                self.tls.and_then(|with| with.to_possible_value()).map(|with| with.get_name().to_owned()),
            ),
        ];
        Paste {
            options: options.into_iter().filter_map(|(name, value)| Some((name, value?))).collect(),
            daemons: Known::of(self.daemon_attempt()),
            nodes: Known::of(self.node_attempt(None)),
        }
    }
}

impl Paste {
    /// `text` is one command of a shell, with a line for each step.
    pub(in crate::console) fn complete(&self, text: &str) -> String {
        let guards = [(NODE_GUARD, &self.nodes), (DAEMON_GUARD, &self.daemons)];
        let guarded =
            guards.into_iter().find_map(|(guard, login)| Some((guard, login, text.split_once(guard)?)));
        let Some((guard, login, (before, steps))) = guarded else { return self.with_options(text) };
        let steps = self.with_options(steps);
        match (steps.contains("redis-cli "), &login.word) {
            (false, _) if login.is_found => format!("{before}{steps}"),
            (true, Some(word)) => {
                let user = login
                    .user
                    .as_deref()
                    .map(|user| format!("--user {} ", shell_word(user)))
                    .unwrap_or_default();
                let steps = steps.replace("redis-cli -h ", &format!("redis-cli {user}-h "));
                // The subshell leaves the user's own variable unchanged.
                format!("{before}(export REDISCLI_AUTH={word} &&\n{steps})")
            }
            (false, _) | (true, None) => format!("{before}{guard}{steps}"),
        }
    }

    fn with_options(&self, steps: &str) -> String {
        let complete = |line: &str| {
            let takes_them = |rest: &str| !WITHOUT_OPTIONS.iter().any(|command| rest.starts_with(command));
            if !line.strip_prefix("vedette ").is_some_and(takes_them) {
                return line.to_owned();
            }
            let (start, end) = line.split_at(line.find(" -- ").unwrap_or(line.trim_end_matches(" &&").len()));
            let missing = self.options.iter().filter(|(name, _)| !start.split(' ').any(|word| word == *name));
            let added: String = missing.map(|(name, value)| [" ", name, " ", value].concat()).collect();
            format!("{start}{added}{end}")
        };
        steps.lines().map(complete).collect::<Vec<_>>().join("\n")
    }
}
