//! The subcommands of ACL.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;

use bytes::Bytes;

use super::file::{LoadJob, SaveError, SaveJob};
use super::rule::{RuleError, merge, shown};
use super::selector::Selector;
use super::user::User;
use super::{Acl, DEFAULT_USER, Effect, Permission, check_name, password, unmatched};
use crate::files::text::without_mark;
use crate::protocol::commands::{self, Category};
use crate::protocol::identity::Identity;
use crate::protocol::resp::Reply;
use crate::telemetry::strerror;
use crate::types::time::Time;

const NOT_SAVED: &str =
    "ERR There was an error trying to save the ACLs. Please check the server logs for more information";
const NO_INTEGER: &str = "ERR value is not an integer or out of range";
const MOST_BITS: i64 = 4096;
/// Limits for SETUSER: the number of users, and the length of a user's line in bytes. The ACL file can exceed
/// both.
const MAX_USERS: usize = 1024;
const MAX_USER_LINE: usize = 64 * 1024;
/// Number of entries that `ACL LOG` shows by default.
const LOG_SHOWN: i64 = 10;
/// The end of the error text when an ACL file is invalid.
const UNCHANGED: &str =
    "WARNING: ACL errors detected, no change to the previously active ACL rules was performed";

/// The reply to LOAD and SAVE without an ACL file.
const fn no_file(identity: Identity) -> &'static str {
    match identity {
        Identity::Redis70 | Identity::Redis80 | Identity::Redis88 => {
            "ERR This Redis instance is not configured to use an ACL file. You may want to specify users via the ACL \
             SETUSER command and then issue a CONFIG REWRITE (assuming you have a Redis configuration file set) in order \
             to store users in the Redis configuration."
        }
        Identity::Valkey80 | Identity::Valkey91 => {
            "ERR This instance is not configured to use an ACL file. You may want to specify users via the ACL SETUSER \
             command and then issue a CONFIG REWRITE (assuming you have a configuration file set) in order to store \
             users in the configuration."
        }
    }
}

/// What the caller must do for an ACL command.
#[derive(Debug)]
pub enum Outcome {
    /// Send the reply, and close the connections that the effect concerns.
    Reply(Reply, Option<Effect>),
    /// Run the job on another thread, and pass its result to [`Acl::loaded`].
    Load(LoadJob),
    /// Run the job on another thread, reply with [`Acl::saved`], and log the error if there is one.
    Save(SaveJob),
}

impl Acl {
    /// Runs the subcommand `name`, whose number of arguments has been checked. `caller` is the client's user.
    #[must_use]
    pub fn command(&mut self, name: &str, args: &[Bytes], caller: &str, now: Time) -> Outcome {
        let rest = args.get(2..).unwrap_or_default();
        let reply = match (name, rest) {
            ("setuser", [name, rules @ ..]) => return self.set_user(name, rules),
            ("deluser", names) => return self.delete_users(names),
            ("load", _) => match self.load_job() {
                Some(job) => return Outcome::Load(job),
                None => Reply::err(no_file(self.options.identity)),
            },
            ("save", _) => match self.save_job() {
                Some(job) => return Outcome::Save(job),
                None => Reply::err(no_file(self.options.identity)),
            },
            ("getuser", [name, ..]) => self.get_user(name),
            ("list", _) => Reply::Array(
                self.users.iter().map(|(name, user)| Reply::bulk(self.line(name, user))).collect(),
            ),
            ("users", _) => Reply::Array(self.users.keys().map(|name| Reply::bulk(name.clone())).collect()),
            ("whoami", _) => Reply::bulk(caller.to_owned()),
            ("cat", []) => {
                let listed = Category::all().filter(|category| category.is_listed_by(self.options.identity));
                Reply::Array(listed.map(|category| Reply::bulk(category.name())).collect())
            }
            ("cat", [category]) => self.category(category),
            ("dryrun", [user, request @ ..]) => self.dry_run(user, request),
            ("genpass", [] | [_]) => generate(rest.first()),
            ("log", [] | [_]) => self.log_command(rest.first(), now),
            _ => Reply::error(format!(
                "ERR unknown subcommand or wrong number of arguments for '{:.128}'. Try ACL HELP.",
                args.get(1).map(|name| shown(name)).unwrap_or_default()
            )),
        };
        Outcome::Reply(reply, None)
    }

    fn set_user(&mut self, name: &[u8], rules: &[Bytes]) -> Outcome {
        match self.try_set_user(name, rules) {
            Ok(effect) => Outcome::Reply(Reply::OK, Some(effect)),
            Err(reply) => Outcome::Reply(reply, None),
        }
    }

    /// Applies all rules, or none if one is invalid.
    fn try_set_user(&mut self, name: &[u8], rules: &[Bytes]) -> Result<Effect, Reply> {
        let name =
            check_name(name).ok_or(Reply::err("ERR Usernames can't contain spaces or null characters"))?;
        let rules = merge(rules.iter().map(|rule| &**rule))
            .map_err(|open| Reply::error(format!("ERR {}", unmatched(&open))))?;
        let mut user = self.users.get(name).cloned().unwrap_or_else(|| User::new(self.options));
        for rule in &rules {
            user.apply(rule, self.options).map_err(|error| {
                Reply::error(format!("ERR Error in ACL SETUSER modifier '{}': {error}", shown(rule)))
            })?;
        }
        if !self.users.contains_key(name) && self.users.len() >= MAX_USERS {
            return Err(Reply::error(format!(
                "ERR ACL SETUSER allows at most {MAX_USERS} users: add more in the ACL or configuration file"
            )));
        }
        if self.line(name, &user).len() > MAX_USER_LINE {
            let text = format!("ERR the rules of this user are longer than the limit, {MAX_USER_LINE} bytes");
            return Err(Reply::error(text));
        }
        self.users.insert(name.to_owned(), user);
        Ok(Effect::Changed(name.to_owned()))
    }

    fn delete_users(&mut self, names: &[Bytes]) -> Outcome {
        if names.iter().any(|name| name == DEFAULT_USER) {
            return Outcome::Reply(Reply::err("ERR The 'default' user cannot be removed"), None);
        }
        let names = names.iter().filter_map(|name| std::str::from_utf8(name).ok());
        let deleted: Vec<String> =
            names.filter_map(|name| self.users.remove_entry(name)).map(|(name, _)| name).collect();
        let count = i64::try_from(deleted.len()).unwrap_or(i64::MAX);
        Outcome::Reply(Reply::Int(count), Some(Effect::Deleted(deleted)))
    }

    fn get_user(&self, name: &[u8]) -> Reply {
        let Some(user) = std::str::from_utf8(name).ok().and_then(|name| self.users.get(name)) else {
            return Reply::Nil;
        };
        let mut fields = vec![
            (Reply::bulk("flags"), Reply::Set(user.flags().map(Reply::bulk).collect())),
            (Reply::bulk("passwords"), Reply::Array(user.passwords().iter().map(Reply::number).collect())),
        ];
        fields.extend(self.permissions(user.root()));
        let selectors = user.selectors().iter().map(|selector| Reply::Map(self.permissions(selector)));
        fields.push((Reply::bulk("selectors"), Reply::Array(selectors.collect())));
        Reply::Map(fields)
    }

    fn permissions(&self, selector: &Selector) -> Vec<(Reply, Reply)> {
        let mut fields = vec![
            (Reply::bulk("commands"), Reply::bulk(selector.commands(self.options.identity))),
            (Reply::bulk("keys"), Reply::bulk(selector.keys())),
            (Reply::bulk("channels"), Reply::bulk(selector.channels())),
        ];
        if self.options.identity == Identity::Valkey91 {
            fields.push((Reply::bulk("databases"), Reply::bulk(selector.databases().field())));
        }
        fields
    }

    fn category(&self, name: &[u8]) -> Reply {
        let Some(category) = Category::parse(name) else {
            return Reply::error(format!("ERR Unknown category '{}'", shown(name)));
        };
        let commands = commands::all()
            .filter(|spec| spec.listing.by(self.options.identity) && spec.categories.contains(category));
        Reply::Array(commands.map(|spec| Reply::bulk(spec.full_name)).collect())
    }

    fn dry_run(&self, user: &[u8], request: &[Bytes]) -> Reply {
        let Some(user) = std::str::from_utf8(user).ok().and_then(|user| self.users.get(user)) else {
            return Reply::error(format!("ERR User '{}' not found", shown(user)));
        };
        let Some(spec) = commands::requested(request) else {
            let name = request.first().map(|name| shown(name)).unwrap_or_default();
            return Reply::error(format!("ERR Command '{name}' not found"));
        };
        if !spec.accepts(request.len()) {
            return Reply::error(spec.arity_text());
        }
        match self.check_user(user, spec, request) {
            Permission::Granted => Reply::OK,
            Permission::Command(spec) => {
                Reply::bulk(format!("This user has no permissions to run the '{}' command", spec.full_name))
            }
            Permission::Channel(channel) => Reply::bulk(
                [b"This user has no permissions to access the '".as_slice(), channel, b"' channel"].concat(),
            ),
        }
    }

    fn log_command(&mut self, argument: Option<&Bytes>, now: Time) -> Reply {
        let count = match argument {
            None => LOG_SHOWN,
            Some(word) if word.eq_ignore_ascii_case(b"reset") => {
                self.log.clear();
                return Reply::OK;
            }
            Some(word) => match integer(word) {
                Some(count) => count,
                None => return Reply::err(NO_INTEGER),
            },
        };
        self.log.reply(usize::try_from(count).unwrap_or(0), now)
    }

    /// The job that reads the ACL file, if one is configured.
    #[must_use]
    pub fn load_job(&self) -> Option<LoadJob> {
        self.aclfile.clone().map(|path| LoadJob { path })
    }

    fn save_job(&self) -> Option<SaveJob> {
        let path = self.aclfile.clone()?;
        let mut text = Vec::new();
        for (name, user) in &self.users {
            text.extend(self.line(name, user));
            text.push(b'\n');
        }
        Some(SaveJob { path, text })
    }

    /// The reply to ACL SAVE.
    #[must_use]
    pub fn saved(result: &Result<(), SaveError>) -> Reply {
        if result.is_ok() { Reply::OK } else { Reply::err(NOT_SAVED) }
    }

    /// Handles the result of a load job and returns the reply to ACL LOAD. If the file is invalid, the rules
    /// stay unchanged.
    #[must_use]
    pub fn loaded(&mut self, job: &LoadJob, read: io::Result<Vec<u8>>) -> (Reply, Option<Effect>) {
        match self.install(read, &job.path) {
            Ok(()) => (Reply::OK, Some(Effect::Reloaded)),
            Err(text) => (Reply::error(format!("ERR {text}")), None),
        }
    }

    /// Replaces all users by those in a file. The error describes all problems of the file.
    pub(super) fn install(&mut self, read: io::Result<Vec<u8>>, path: &Path) -> Result<(), String> {
        let path = path.display();
        let text =
            read.map_err(|error| format!("Error loading ACLs, opening file '{path}': {}", strerror(&error)))?;
        let mut users = BTreeMap::new();
        let mut seen = BTreeSet::new();
        let mut problems = String::new();
        for (line, number) in text.split(|byte| *byte == b'\n').zip(1..) {
            let line = without_mark(line).trim_ascii();
            if line.is_empty() || line.starts_with(b"#") {
                continue;
            }
            let (name, rules) = match split_line(line) {
                Ok(parts) => parts,
                Err(LineError::NoUser) => {
                    problems.push_str(&format!(
                        "{path}:{number} should start with user keyword followed by the username. "
                    ));
                    continue;
                }
                // Redis has this unbalanced quote, too.
                Err(LineError::Name(name)) => {
                    problems.push_str(&format!(
                        "'{path}:{number}: username '{name}' contains invalid characters. "
                    ));
                    continue;
                }
            };
            if !seen.insert(name) {
                problems.push_str(&format!("WARNING: Duplicate user '{name}' found on line {number}. "));
                continue;
            }
            match self.build(rules) {
                Ok(user) => {
                    users.insert(name.to_owned(), user);
                }
                Err(reasons) => {
                    for reason in reasons {
                        problems.push_str(&format!("{path}:{number}: {reason}. "));
                    }
                }
            }
        }
        if !problems.is_empty() {
            return Err(problems + UNCHANGED);
        }
        users.entry(DEFAULT_USER.to_owned()).or_insert_with(User::unlimited);
        self.users = users;
        Ok(())
    }

    /// Creates a user from its rules. The error contains all reasons why that fails.
    fn build<'a>(&self, rules: impl Iterator<Item = &'a [u8]>) -> Result<User, Vec<String>> {
        let rules = merge(rules).map_err(|open| vec![unmatched(&open).trim_end_matches('.').to_owned()])?;
        let mut user = User::new(self.options);
        let mut reasons = Vec::new();
        for rule in &rules {
            match user.apply(rule.trim_ascii(), self.options) {
                Ok(()) => {}
                Err(error @ RuleError::UnknownCommand) => {
                    reasons.push(format!("Error in applying operation '{}': {error}", shown(rule)));
                }
                Err(error) => {
                    reasons.push(error.to_string());
                    break;
                }
            }
        }
        if reasons.is_empty() { Ok(user) } else { Err(reasons) }
    }
}

/// Why the beginning of a line in the ACL file is invalid.
enum LineError {
    NoUser,
    Name(String),
}

/// The user's name and rules in a line of the ACL file. Single blanks separate the words; quotes have no
/// meaning.
fn split_line(line: &[u8]) -> Result<(&str, impl Iterator<Item = &[u8]>), LineError> {
    let mut words = line.split(|byte| *byte == b' ');
    if words.next() != Some(b"user") {
        return Err(LineError::NoUser);
    }
    let name = words.next().ok_or(LineError::NoUser)?;
    // With tabs between the words the name seems to go on, and the error must not show a password.
    let before_password = name.split(|byte| b"><#!".contains(byte)).next().unwrap_or_default();
    let name = check_name(name).ok_or_else(|| LineError::Name(shown(before_password)))?;
    Ok((name, words))
}

fn generate(bits: Option<&Bytes>) -> Reply {
    let bits = match bits {
        None => 256,
        Some(word) => match integer(word) {
            Some(bits) => bits,
            None => return Reply::err(NO_INTEGER),
        },
    };
    match usize::try_from(bits) {
        Ok(count @ 1..) if bits <= MOST_BITS => Reply::bulk(password::generate(count)),
        Ok(_) | Err(_) => Reply::error(format!(
            "ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to \
             {MOST_BITS}"
        )),
    }
}

/// Parses an integer as Redis does: an optional minus, no blanks, no leading zeros.
fn integer(word: &[u8]) -> Option<i64> {
    let text = std::str::from_utf8(word).ok()?;
    let value: i64 = text.parse().ok()?;
    (value.to_string() == text).then_some(value)
}
