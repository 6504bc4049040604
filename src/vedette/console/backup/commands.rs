//! The commands that finish and undo a restore. They are made from its own command line, and have no secret.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::path::Path;

use clap::parser::ValueSource;
use clap::{Args as _, Command};

use super::args::RestoreArgs;
use crate::types::explanation::shell_word;

const POINT: [&str; 3] = ["time", "before", "position"];
/// The options that a restore of the undo snapshot keeps, besides those with a value.
const UNDO_FLAGS: [&str; 7] =
    ["yes", "scan", "allow-evictions", "allow-http", "instance-credentials", "check-names", "only-replicas"];
/// Parts of the names of directives whose values can be secret.
const SECRET_DIRECTIVES: [&str; 7] = ["pass", "auth", "user", "secret", "key", "token", "rename"];

/// A command line of `vedette restore`. All words are written for a shell.
#[derive(Clone, Debug, Default)]
pub(super) struct Line {
    start: Vec<String>,
    /// The name of each option, and its value.
    options: Vec<(String, Option<String>)>,
    directives: Vec<String>,
}

impl Line {
    /// `None` unless the words are a program, `restore` and its arguments. Options may stand before `restore`.
    pub(super) fn parse(words: &[OsString]) -> Option<Self> {
        let mut command = RestoreArgs::augment_args(Command::new("restore"));
        let given = (1..words.len()).filter(|index| words[*index] == "restore").find_map(|index| {
            let (options, rest) = words[1..].split_at(index - 1);
            let (before, after) =
                rest.split_at(rest.iter().position(|word| word == "--").unwrap_or(rest.len()));
            command.try_get_matches_from_mut([before, options, after].concat()).ok()
        })?;
        let mut line = Self { start: vec![word(&words[0]), "restore".to_owned()], ..Self::default() };
        for argument in command.get_arguments() {
            let id = argument.get_id().as_str();
            let Ok(Some(values)) = given.try_get_raw(id) else { continue };
            match argument.get_long() {
                _ if given.value_source(id) != Some(ValueSource::CommandLine) => {}
                Some(name) if argument.get_action().takes_values() => {
                    line.options.extend(values.map(|one| (name.to_owned(), Some(value(name, one)))));
                }
                Some(name) => line.options.push((name.to_owned(), None)),
                None if argument.is_last_set() => line.directives = directives(values),
                None => line.start.extend(values.map(word)),
            }
        }
        Some(line)
    }

    fn without(mut self, names: &[&str]) -> Self {
        self.options.retain(|(name, _)| !names.contains(&name.as_str()));
        self
    }

    fn with(self, name: &str, value: Option<String>) -> Self {
        let mut line = self.without(&[name]);
        line.options.push((name.to_owned(), value));
        line
    }

    fn has(&self, name: &str) -> bool {
        self.options.iter().any(|(own, _)| own == name)
    }

    /// Repeats the restore. `pinned`, such as `--time T`, selects the same data even if the store has newer ones by then.
    /// With `has_undo` it stores no second snapshot, which would have the half restored data.
    pub(super) fn finishing(&self, pinned: Option<&str>, has_undo: bool) -> String {
        let mut line = self.clone();
        if let Some((name, value)) = pinned.and_then(|pinned| pinned.strip_prefix("--")?.split_once(' ')) {
            line = line.without(&POINT).with(name, Some(shell_word(value)));
        }
        if has_undo {
            line = line.without(&["undo"]);
            if line.has("exact") {
                line = line.with("no-undo", None);
            }
        }
        line.text()
    }

    /// Restores the snapshot from before the restore. It keeps the selection: otherwise it would discard the newer
    /// writes to all other keys.
    pub(super) fn undoing(&self, snapshot: &str, is_encrypted: bool, keeps_server: bool) -> String {
        let mut line = self.reading_undo(is_encrypted, keeps_server);
        // The user hasn't agreed to delete keys, so the undo must ask. It can't with `--output json`.
        if !self.has("exact") {
            line = line.without(&["yes", "output"]);
        }
        line.with("exact", None).with("snapshot", Some(shell_word(snapshot))).text()
    }

    /// Adds the missing keys that match an `--exclude`, from the snapshot from before the restore.
    pub(super) fn adding_excluded(
        &self,
        snapshot: &str,
        is_encrypted: bool,
        keeps_server: bool,
    ) -> Option<String> {
        let unused = ["keys", "literal-key", "scan", "allow-evictions"];
        let mut line = self.reading_undo(is_encrypted, keeps_server).without(&unused);
        for (name, _) in line.options.iter_mut().filter(|(name, _)| name == "exclude") {
            "keys".clone_into(name);
        }
        self.has("exclude").then(|| line.with("snapshot", Some(shell_word(snapshot))).text())
    }

    /// The options that also suit the snapshot from before the restore.
    fn reading_undo(&self, is_encrypted: bool, keeps_server: bool) -> Self {
        let mut line = self.clone().without(&POINT).without(&["file", "node"]);
        line.options.retain(|(name, value)| value.is_some() || UNDO_FLAGS.contains(&name.as_str()));
        if !keeps_server {
            line = line.without(&["server"]);
            // Another program may not know them.
            line.directives.clear();
        }
        if is_encrypted && !line.has("identity") {
            line = line.with("identity", Some(variable("IDENTITY_FILE")));
        }
        line
    }

    fn text(&self) -> String {
        let options = self.options.iter().map(|(name, value)| match value {
            // The value would pass for an option.
            Some(value) if value.trim_start_matches(['$', '\'']).starts_with('-') => {
                format!("--{name}={value}")
            }
            Some(value) => format!("--{name} {value}"),
            None => format!("--{name}"),
        });
        let dashes = (!self.directives.is_empty()).then(|| "--".to_owned());
        let words = self.start.iter().cloned().chain(options).chain(dashes).chain(self.directives.clone());
        Vec::from_iter(words).join(" ")
    }
}

/// Whether a second command can't read the same data from this path, as with a pipe or standard input.
pub(super) fn is_read_once(path: &Path) -> bool {
    ["/dev/stdin", "/dev/fd", "/proc/self"].iter().any(|start| path.starts_with(start))
        || !(path.is_file() || path.is_dir())
}

/// The variables that the user must set for these commands.
pub(super) fn variables<'a>(commands: impl Iterator<Item = &'a String>) -> BTreeSet<&'a str> {
    let rests = commands.flat_map(|command| command.split("\"${").skip(1));
    rests.filter_map(|rest| Some(rest.split_once(":?}\"")?.0)).collect()
}

/// A shell refuses the command while the variable isn't set.
fn variable(name: &str) -> String {
    format!("\"${{{name}:?}}\"")
}

fn word(text: &OsStr) -> String {
    let escaped = || String::from_iter(text.as_encoded_bytes().iter().map(|byte| format!("\\x{byte:02x}")));
    text.to_str().map_or_else(|| format!("$'{}'", escaped()), shell_word)
}

/// The value of an option. A variable takes the place of a URL's password.
fn value(option: &str, given: &OsStr) -> String {
    let text = given.to_string_lossy();
    let is_key = ["keys", "literal-key", "exclude"].contains(&option);
    let url = text.split_once("://").and_then(|(scheme, rest)| Some((scheme, rest.rsplit_once('@')?)));
    let Some((scheme, (login, host))) = url.filter(|_| !is_key) else { return word(given) };
    let (user, password) = login.split_at(login.find(':').map_or(0, |colon| colon + 1));
    if password.is_empty() {
        return word(given);
    }
    let name = format!("{}_PASSWORD", option.to_ascii_uppercase().replace('-', "_"));
    [shell_word(&format!("{scheme}://{user}")), variable(&name), shell_word(&format!("@{host}"))].concat()
}

/// Variables take the places of passwords, and of the arguments of modules.
fn directives<'a>(given: impl Iterator<Item = &'a OsStr>) -> Vec<String> {
    let (mut words, mut shown) = (Vec::new(), 0_usize);
    for (one, number) in given.zip(1..) {
        let text = one.to_string_lossy().to_ascii_lowercase();
        let is_name =
            text.starts_with("--") && text.bytes().all(|byte| byte == b'-' || byte.is_ascii_alphanumeric());
        if is_name {
            let is_secret = SECRET_DIRECTIVES.iter().any(|part| text.contains(part));
            shown = if is_secret { 1 } else { 2 };
        } else if text.contains(char::is_whitespace) {
            shown = 0;
        }
        words.push(if shown > 0 { word(one) } else { variable(&format!("DIRECTIVE_WORD_{number}")) });
        shown = shown.saturating_sub(1);
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(text: &str) -> Line {
        Line::parse(&Vec::from_iter(text.split(' ').map(OsString::from))).unwrap()
    }

    #[test]
    fn the_data_are_pinned_and_the_selection_stays() {
        let line = line("v restore --before=FLUSHALL -y --into-group g --keys=-a* shop --exact --db 1,2");
        let same = "v restore shop --into-group g --keys='-a*' --db 1 --db 2";
        assert_eq!(
            line.finishing(Some("--time T"), true),
            format!("{same} --exact --yes --time T --no-undo")
        );
        assert_eq!(line.undoing("s", false, true), format!("{same} --yes --exact --snapshot s"));
    }

    #[test]
    fn the_undo_of_a_restore_that_deleted_nothing_asks() {
        let line = line("v restore a --into-group g --undo -y --output json --scan --allow-evictions");
        assert_eq!(
            line.undoing("s", false, true),
            "v restore a --into-group g --scan --allow-evictions --exact --snapshot s"
        );
    }

    #[test]
    fn the_directives_go_with_their_server() {
        let line = line("v restore a --into-group g --exact --server valkey -- --databases 32");
        assert_eq!(line.undoing("s", false, false), "v restore a --into-group g --exact --snapshot s");
    }

    #[test]
    fn no_secret_is_printed() {
        let line = line(
            "v restore a --live --node redis://secret@h --into-node rediss://ada:se@cret@i:1 --exact -- \
             --requirepass secret --loadmodule m.so secret --databases 32",
        );
        let commands = [line.finishing(None, false), line.undoing("s", true, true)];
        assert!(!commands.concat().contains("cret"), "{commands:?}");
        assert!(commands[0].contains(r#"--into-node rediss://ada:"${INTO_NODE_PASSWORD:?}"@i:1"#));
        assert!(commands[0].ends_with(r#"m.so "${DIRECTIVE_WORD_5:?}" --databases 32"#));
        assert!(!commands[1].contains("--live") && !commands[1].contains("--node"));
        assert_eq!(variables(commands.iter()).len(), 5);
    }
}
