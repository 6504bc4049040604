//! Loads the configuration from the file, standard input and options.
//!
//! The three are read as one text, in this order. If a directive occurs several times, the last one counts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

use super::database_url::without_password;
use super::directives::Directives;
use super::general::{General, UserLine};
use super::kubernetes::Coordination;
use super::limits::Usage;
use super::no_effect::{NoEffect, is_of_module};
use super::refusal::{Cause, Refusal};
use super::sentinel_lines::Queued;
use super::system::System;
use super::values::Values;
use super::{
    Config, Identity, grammar, include, numbers, pause_line, sentinel_lines, set_line, strict_line, table,
};
use crate::files::text::decode;
use crate::types::action::Level;
use crate::types::maintenance::SavedPause;
use crate::types::settings::{Settings, StrictChange};
use crate::types::strict::Share;
use crate::types::text::cut;

/// The sources that the command line specifies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sources {
    /// Path of the file, as given.
    pub file: Option<PathBuf>,
    /// Whether to read standard input.
    pub stdin: bool,
    /// The options, as lines of a configuration.
    pub options: Vec<u8>,
    /// The identity, unless the configuration sets one.
    pub identity: Identity,
}

/// The commands that `rename-command` can rename.
const COMMANDS: [&str; 15] = [
    "acl",
    "auth",
    "client",
    "command",
    "hello",
    "info",
    "ping",
    "psubscribe",
    "publish",
    "punsubscribe",
    "role",
    "sentinel",
    "shutdown",
    "subscribe",
    "unsubscribe",
];

/// Limit for the nesting of `include`.
const MAX_INCLUDE_DEPTH: usize = 16;
/// Longest part of a line that an error shows, in bytes.
const LONGEST_SHOWN: usize = 1024;

/// The configuration, and log lines about loading it.
#[derive(Clone, Debug)]
pub struct Loaded {
    /// The configuration.
    pub config: Config,
    /// Lines for the log.
    pub notes: Vec<(Level, String)>,
    /// The text of standard input.
    pub stdin: Vec<u8>,
}

/// Loads the configuration. Changes the working directory if the configuration contains `dir`, and has no
/// other effect.
///
/// # Errors
/// Why the daemon can't start.
pub fn load(sources: &Sources, system: &dyn System) -> Result<Loaded, Box<Refusal>> {
    let mut reader = Reader::new(sources, system);
    match reader.run(sources) {
        Ok(config) => Ok(Loaded { config, notes: reader.notes, stdin: reader.stdin }),
        Err(cause) => Err(Box::new(Refusal {
            cause,
            identity: reader.identity(),
            log: reader.general(&reader.dir).log_config(reader.own.log_format),
            notes: reader.notes,
        })),
    }
}

struct Reader<'a> {
    system: &'a dyn System,
    values: Values,
    users: Vec<UserLine>,
    renamed: Vec<(String, String)>,
    own: Directives,
    lines_before_options: usize,
    /// The last line of each `vedette` directive: its number and text.
    own_lines: BTreeMap<String, (usize, String)>,
    queue: Vec<Queued>,
    notes: Vec<(Level, String)>,
    /// The words of all lines in included files, in the form of [`directive_words`].
    included: BTreeSet<Vec<String>>,
    dir: PathBuf,
    stdin: Vec<u8>,
    /// The identity, if the configuration doesn't set one.
    fallback: Identity,
    usage: Usage,
    no_effect: NoEffect,
    /// By the names of the groups.
    pauses: BTreeMap<String, SavedPause>,
    shares: BTreeMap<String, Share>,
    strict_changes: BTreeMap<String, StrictChange>,
}

/// The line that is being read.
struct Line<'a> {
    number: usize,
    text: &'a [u8],
}

impl Line<'_> {
    fn shown(&self) -> String {
        cut(&without_password(&String::from_utf8_lossy(self.text)), LONGEST_SHOWN).to_owned()
    }

    fn refuse(&self, message: impl Into<String>) -> Cause {
        Cause::Statement { line: Some((self.number, self.shown())), message: message.into() }
    }
}

const BAD_DIRECTIVE: &str = "Bad directive or wrong number of arguments";

impl<'a> Reader<'a> {
    fn new(sources: &Sources, system: &'a dyn System) -> Self {
        Self {
            system,
            values: Values::default(),
            users: Vec::new(),
            renamed: Vec::new(),
            own: Directives::default(),
            lines_before_options: 0,
            own_lines: BTreeMap::new(),
            queue: Vec::new(),
            notes: Vec::new(),
            included: BTreeSet::new(),
            dir: system.current_dir().unwrap_or_else(|_| PathBuf::from("/")),
            stdin: Vec::new(),
            fallback: sources.identity,
            usage: Usage::default(),
            no_effect: NoEffect::default(),
            pauses: BTreeMap::new(),
            shares: BTreeMap::new(),
            strict_changes: BTreeMap::new(),
        }
    }

    fn general(&self, dir: &Path) -> General {
        let general = General::new(self.values.clone(), dir, self.users.clone(), self.renamed.clone());
        let outside_read_only = self.own.fleet.outside_read_only.unwrap_or_default();
        General { included: self.included.clone(), outside_read_only, ..general }
    }

    fn run(&mut self, sources: &Sources) -> Result<Config, Cause> {
        let path = sources.file.as_ref().map(|file| absolute(&self.dir, file));
        let mut text = Vec::new();
        if let Some(path) = &path {
            text = self.read_file(path)?;
        }
        if sources.stdin {
            self.notes.push((Level::Notice, "Reading config from stdin".to_owned()));
            let failed = |error| Cause::Logged(format!("Error reading stdin: {}", reason(&error)));
            let more = self.system.read_stdin().map_err(failed)?;
            text.extend_from_slice(&decode(&more).map_err(failed)?);
            self.stdin = more;
        }
        self.lines_before_options = text.split(|byte| *byte == b'\n').count();
        if !sources.options.is_empty() {
            text.push(b'\n');
            text.extend_from_slice(&sources.options);
        }
        self.read_text(&text, 0)?;
        let general = self.general(&self.dir);
        if let Some(file) = &general.logfile {
            self.system.appendable(file).map_err(|error| Cause::Statement {
                line: None,
                message: format!("Can't open the log file: {}", reason(&error)),
            })?;
        }
        let mut settings = sentinel_lines::apply(&self.queue, self.system).map_err(|failure| {
            self.notes.extend(failure.note.map(|note| (Level::Warning, note)));
            let line = self.queue.get(failure.index).map(|queued| (queued.line, queued.text.clone()));
            Cause::Statement { line, message: failure.message }
        })?;
        for group in &mut settings.groups {
            group.pause = self.pauses.remove(group.name.as_str()).unwrap_or_default();
            group.share = self.shares.remove(group.name.as_str()).unwrap_or_default();
        }
        self.apply_strict(&mut settings);
        let mut coordination = self.coordination()?;
        // On Kubernetes a Service can add a group.
        let unknown = self.own.unknown_groups(&settings).filter(|_| coordination.is_none());
        self.notes.extend(unknown.map(|warning| (Level::Warning, warning)));
        match (self.check_state_file(path.as_deref()), &mut coordination) {
            (Ok(()), _) => {}
            (Err((_, reason)), Some(coordination)) => {
                // The members of a fleet can share this file, so they must not use its `myid`.
                settings.my_id = None;
                coordination.unsaved = Some(reason);
            }
            (Err((text, _)), None) => return Err(Cause::Logged(text)),
        }
        let path = path.unwrap_or_default();
        let identity = self.identity();
        let own = std::mem::take(&mut self.own);
        let (misread_numbers, warnings) = numbers::find(&self.queue);
        let warnings = warnings.into_iter().chain(self.no_effect.warning());
        self.notes.extend(warnings.map(|warning| (Level::Warning, warning)));
        Ok(Config { path, general, settings, own, coordination, identity, misread_numbers })
    }

    /// Warns about each `vedette strict` line that doesn't apply: its author relies on the promises.
    fn apply_strict(&mut self, settings: &mut Settings) {
        let mut directives = self.own.strict.clone();
        let mut warn = |text| self.notes.push((Level::Warning, text));
        for group in &mut settings.groups {
            let (name, directive) = (&group.name, directives.remove(&group.name).unwrap_or(0));
            group.strict_change = self.strict_changes.remove(name.as_str());
            let wanted = StrictChange::wanted(group.strict_change, directive);
            if directive > 0 && wanted != directive {
                warn(format!(
                    "'vedette strict {name} {directive}' has no effect: SENTINEL SET changed it to {wanted}"
                ));
            }
        }
        for name in directives.keys() {
            warn(format!("'vedette strict' names the group '{name}', but no 'sentinel monitor' line does"));
        }
    }

    /// The settings for the coordination by Leases, checked.
    fn coordination(&self) -> Result<Option<Coordination>, Cause> {
        self.own.fleet.finish(self.system).map_err(|wrong| Cause::Statement {
            line: self.own_lines.get(wrong.directive).cloned(),
            message: wrong.message,
        })
    }

    /// Checks that the file can store the daemon's state. The error contains Sentinel's log line and the
    /// reason.
    fn check_state_file(&self, path: Option<&Path>) -> Result<(), (String, String)> {
        let Some(path) = path else {
            return Err((
                "Sentinel needs config file on disk to save state. Exiting...".to_owned(),
                "there is no config file".to_owned(),
            ));
        };
        self.system.writable(path).map_err(|error| {
            let reason = reason(&error);
            (format!("Sentinel config file {} is not writable: {reason}. Exiting...", path.display()), reason)
        })
    }

    fn read_file(&self, path: &Path) -> Result<Vec<u8>, Cause> {
        self.system.read(path).and_then(|bytes| Ok(decode(&bytes)?.into_owned())).map_err(|error| {
            Cause::Logged(format!(
                "Fatal error, can't open config file '{}': {}",
                path.display(),
                reason(&error)
            ))
        })
    }

    fn read_text(&mut self, text: &[u8], depth: usize) -> Result<(), Cause> {
        for (index, raw) in grammar::lines(text).enumerate() {
            let line = Line { number: index + 1, text: grammar::trim(raw) };
            if depth == 0 && pause_line::is_pause(line.text) {
                self.read_pause(&line);
            } else if depth == 0 && strict_line::is_record(line.text) {
                self.read_record(&line);
            }
            if depth == 0 && set_line::is_set(line.text) {
                let (group, change) = set_line::read(line.text).map_err(|message| line.refuse(message))?;
                self.strict_changes.insert(group, change);
            }
            if line.text.is_empty() || line.text[0] == b'#' {
                continue;
            }
            let words = grammar::split_words(line.text).map_err(|error| line.refuse(error.to_string()))?;
            let words = words
                .into_iter()
                .map(String::from_utf8)
                .collect::<Result<Vec<_>, _>>()
                .map_err(|_| line.refuse("the configuration must be UTF-8"))?;
            if depth > 0 {
                let words = directive_words(words.clone());
                self.included.insert(numbers::as_read(&words).unwrap_or(words));
            }
            if let Some((name, values)) = words.split_first() {
                let name = name.to_ascii_lowercase();
                self.read_line(&line, &name, values, depth)?;
                self.no_effect.note(&name);
            }
        }
        Ok(())
    }

    /// A damaged line doesn't prevent the start: the other daemons send the record again.
    fn read_record(&mut self, line: &Line<'_>) {
        if let Some((group, share)) = strict_line::read(line.text) {
            self.shares.insert(group, share);
        } else {
            let text =
                format!("Line {} is ignored: the record in '{}' is damaged", line.number, line.shown());
            self.notes.push((Level::Warning, text));
        }
    }

    /// A damaged line doesn't prevent the start: the other daemons send the pause again.
    fn read_pause(&mut self, line: &Line<'_>) {
        if let Some((group, pause)) = pause_line::read(line.text) {
            self.pauses.insert(group, pause);
        } else {
            let (number, start) = (line.number, pause_line::START);
            let text =
                format!("Line {number} is ignored: '{}' must be '{start}NAME SERIAL UNTIL'", line.shown());
            self.notes.push((Level::Warning, text));
        }
    }

    fn read_line(
        &mut self,
        line: &Line<'_>,
        name: &str,
        values: &[String],
        depth: usize,
    ) -> Result<(), Cause> {
        match (name, values) {
            ("dir", [dir]) => self.change_dir(dir).map_err(|message| line.refuse(message))?,
            ("client-output-buffer-limit", _) => {
                self.values.set_output_limits(values).map_err(|message| line.refuse(message))?;
            }
            // This directive configures the snapshots of data nodes. It has no effect here and is removed at
            // the next rewrite.
            ("save", [_, ..]) => {}
            ("include", [pattern]) => self.include(line, pattern, depth)?,
            ("rename-command", [old, new]) => {
                self.rename(old, new).map_err(|message| line.refuse(message))?;
            }
            ("user", [user, ..]) => {
                let included = depth > 0;
                let known = self.users.iter().position(|known| known.words.first() == Some(user));
                if known.is_some_and(|known| self.users[known].included == included) {
                    return Err(line.refuse(format!(
                        "Error in user declaration '{user}': Duplicate user found. A user can only be defined once in \
                         config files"
                    )));
                }
                check_user(values).map_err(|message| line.refuse(message))?;
                let words = values.to_vec();
                let read = UserLine { words, line: line.number, text: line.shown(), included };
                // The main file takes precedence over included files, because the daemon saves its users
                // there.
                match known {
                    Some(_) if included => {}
                    Some(known) => self.users[known] = read,
                    None => self.users.push(read),
                }
            }
            ("loadmodule", [_, ..]) => {}
            // The option `--sentinel` becomes this line.
            ("sentinel", []) => {}
            ("sentinel", _) => {
                self.usage.add_sentinel_line(values).map_err(|message| line.refuse(message))?;
                let (words, included) = (values.to_vec(), depth > 0);
                self.queue.push(Queued { line: line.number, text: line.shown(), words, included });
            }
            ("vedette", [name, words @ ..]) => {
                let name = name.to_ascii_lowercase();
                if name == "admin" {
                    self.own.fleet.admin.begin_line(depth == 0 && line.number > self.lines_before_options);
                }
                self.own.set(&name, words).map_err(|message| line.refuse(message))?;
                self.own_lines.insert(name, (line.number, line.shown()));
            }
            (name, values) if table::IGNORED.contains(&name) && values.len() == 1 => {}
            (name, values) => {
                if let Some(spec) = table::find(name) {
                    self.values.set(spec, values).map_err(|message| line.refuse(message))?;
                } else if !is_of_module(name) {
                    return Err(line.refuse(BAD_DIRECTIVE));
                } else if values.is_empty() {
                    return Err(line.refuse("Module config specified without value"));
                }
            }
        }
        Ok(())
    }

    fn identity(&self) -> Identity {
        self.own.identity.unwrap_or(self.fallback)
    }

    fn change_dir(&mut self, dir: &str) -> Result<(), String> {
        self.system.change_dir(Path::new(dir)).map_err(|error| reason(&error))?;
        self.dir = self.system.current_dir().map_err(|error| reason(&error))?;
        Ok(())
    }

    fn rename(&mut self, old: &str, new: &str) -> Result<(), &'static str> {
        let gone = |name: &str| self.renamed.iter().any(|(old, _)| old.eq_ignore_ascii_case(name));
        let taken = |name: &str| self.renamed.iter().any(|(_, new)| new.eq_ignore_ascii_case(name));
        let exists = |name: &str| {
            taken(name) || (COMMANDS.iter().any(|command| command.eq_ignore_ascii_case(name)) && !gone(name))
        };
        if !exists(old) {
            return Err("No such command in rename-command");
        }
        if !new.is_empty() && exists(new) {
            return Err("Target command name already exists");
        }
        // If the command was renamed before, the old name stays its original one.
        match self.renamed.iter_mut().find(|(_, name)| !name.is_empty() && name.eq_ignore_ascii_case(old)) {
            Some((_, name)) => new.clone_into(name),
            None => self.renamed.push((old.to_owned(), new.to_owned())),
        }
        Ok(())
    }

    fn include(&mut self, line: &Line<'_>, pattern: &str, depth: usize) -> Result<(), Cause> {
        if depth >= MAX_INCLUDE_DEPTH {
            return Err(line.refuse("include is nested too deeply"));
        }
        let refuse = |message: String| line.refuse(message);
        let files = include::expand(Path::new(pattern), &self.dir, self.system).map_err(refuse)?;
        self.usage.add_include(files.len()).map_err(refuse)?;
        for file in files {
            // A common way to include no file.
            if file == Path::new("/dev/null") {
                continue;
            }
            let text = self.read_file(&file)?;
            self.usage.add_included_bytes(text.len()).map_err(refuse)?;
            self.read_text(&text, depth + 1)?;
        }
        Ok(())
    }
}

/// The words of a line, with the directive in lower case. In a `sentinel` line the directive is the first two
/// words.
pub(super) fn directive_words(mut words: Vec<String>) -> Vec<String> {
    let directives =
        if words.first().is_some_and(|word| word.eq_ignore_ascii_case("sentinel")) { 2 } else { 1 };
    words.iter_mut().take(directives).for_each(|word| word.make_ascii_lowercase());
    words
}

/// Checks the rules of a `user` line. Unknown commands are found later.
fn check_user(words: &[String]) -> Result<(), String> {
    crate::acl::check_line(words).map_err(|(rule, reason)| {
        // Sentinel's error contains the word that stands two positions before the invalid one.
        let named = match rule {
            0 => Some("user"),
            _ => words.get(rule - 1).map(String::as_str),
        };
        format!("Error in user declaration '{}': {reason}", named.unwrap_or_default())
    })
}

/// Makes a path absolute. Leading `..` are applied to the working directory.
fn absolute(dir: &Path, file: &Path) -> PathBuf {
    if file.is_absolute() {
        return file.to_owned();
    }
    let mut dir = dir.to_owned();
    let mut rest = file.components();
    while rest.clone().next() == Some(Component::ParentDir) {
        rest.next();
        dir.pop();
    }
    dir.join(rest.as_path())
}

/// The system's error text, without the error number.
pub(super) fn reason(error: &std::io::Error) -> String {
    let text = error.to_string();
    match text.find(" (os error ") {
        Some(end) => text[..end].to_owned(),
        None => text,
    }
}

#[cfg(test)]
mod tests;
