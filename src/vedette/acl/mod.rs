//! Access control lists (ACL): users, their passwords, and the commands and channels that they can use.
//!
//! All checks are made in memory. Only `acl/file.rs` accesses the disk, in jobs that the caller runs on
//! another thread. Rules contain the original names of commands, even if `rename-command` has changed them.

mod command;
mod databases;
mod error;
mod file;
mod log;
mod password;
mod rule;
mod selector;
pub mod session;
mod user;

use std::collections::BTreeMap;
use std::path::PathBuf;

use bytes::Bytes;

use self::log::Log;
use self::password::Digest;
use self::selector::Verdict;
use self::session::Session;
use self::user::{RuleOptions, User};
use crate::protocol::commands::{CommandSpec, Flags};
use crate::protocol::identity::Identity;
use crate::protocol::resp::Reply;
use crate::types::time::Time;

pub use self::command::Outcome;
pub use self::error::AclError;
pub use self::file::{LoadJob, SaveError, SaveJob};
pub use self::log::Reason;
pub use self::rule::RuleError;

/// The user of every connection before it logs in.
pub const DEFAULT_USER: &str = "default";

/// The configuration of users.
#[derive(Clone, Debug, Default)]
pub struct AclConfig {
    /// The product whose commands exist in rules.
    pub identity: Identity,
    /// `requirepass`.
    pub requirepass: Option<String>,
    /// The words of each `user` line, beginning with the name.
    pub users: Vec<Vec<String>>,
    /// `aclfile`. Can't be combined with `users`.
    pub aclfile: Option<PathBuf>,
    /// `acllog-max-len`: limit for the number of entries in `ACL LOG`.
    pub log_max_len: usize,
    /// `acl-pubsub-default allchannels`.
    pub all_channels: bool,
}

/// All users, and the log of denied requests.
#[derive(Debug)]
pub struct Acl {
    options: RuleOptions,
    users: BTreeMap<String, User>,
    log: Log,
    aclfile: Option<PathBuf>,
}

/// Whether a user can run a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Permission<'a> {
    /// The request is allowed.
    Granted,
    /// The user can't run this command.
    Command(&'static CommandSpec),
    /// The user can't use this channel.
    Channel(&'a [u8]),
}

impl Permission<'_> {
    /// The error reply to a denied request.
    #[must_use]
    pub fn denial(&self) -> Option<Reply> {
        match self {
            Self::Granted => None,
            Self::Command(spec) => Some(Reply::error(format!(
                "NOPERM this user has no permissions to run the '{}' command",
                spec.full_name
            ))),
            Self::Channel(_) => Some(Reply::err(
                "NOPERM this user has no permissions to access one of the channels used as arguments",
            )),
        }
    }
}

/// The effect that a change of the users has on connections.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// These users were deleted: their connections are closed.
    Deleted(Vec<String>),
    /// This user's permissions were changed. A connection is closed if it is subscribed to a channel that is
    /// no longer allowed.
    Changed(String),
    /// All users were replaced. Connections of every user except `default` are closed, even if there is a new
    /// user with the same name.
    Reloaded,
}

impl Effect {
    /// Whether this connection must be closed.
    #[must_use]
    pub fn ends(&self, acl: &Acl, session: &dyn Session) -> bool {
        let user = session.user();
        let is_denied = || {
            let mut is_denied = false;
            session.subscriptions(&mut |channel, is_pattern| {
                is_denied |= !acl.allows_channel(&user, channel, is_pattern);
            });
            is_denied
        };
        match self {
            Self::Deleted(users) => users.iter().any(|deleted| **deleted == *user),
            Self::Changed(changed) => **changed == *user && is_denied(),
            Self::Reloaded => *user != *DEFAULT_USER || is_denied(),
        }
    }
}

impl Acl {
    /// Creates the users of the configuration. Reads the ACL file if there is one, which blocks.
    ///
    /// # Errors
    /// See [`AclError`].
    pub fn new(config: AclConfig) -> Result<Self, AclError> {
        let options = RuleOptions { identity: config.identity, all_channels: config.all_channels };
        let mut default = User::unlimited();
        if let Some(password) = config.requirepass.filter(|password| !password.is_empty()) {
            default.add_password(Digest::of(password.as_bytes()));
        }
        let mut acl = Self {
            options,
            users: BTreeMap::from([(DEFAULT_USER.to_owned(), default)]),
            log: Log::new(config.log_max_len),
            aclfile: config.aclfile,
        };
        if acl.aclfile.is_some() && !config.users.is_empty() {
            return Err(AclError::Both);
        }
        for words in &config.users {
            acl.add_line(words)?;
        }
        if let Some(job) = acl.load_job() {
            acl.install(job.run(), &job.path).map_err(AclError::File)?;
        }
        Ok(acl)
    }

    fn add_line(&mut self, words: &[String]) -> Result<(), AclError> {
        let Some((name, rules)) = words.split_first() else { return Ok(()) };
        check_name(name.as_bytes()).ok_or(AclError::Name)?;
        let refusal = |rule: &[u8], reason: String| AclError::Rule {
            user: name.clone(),
            rule: match rule {
                [sign @ (b'>' | b'<' | b'#' | b'!'), ..] => format!("{}...", char::from(*sign)),
                _ => rule::shown(rule),
            },
            reason,
        };
        let rules = rule::merge(rules.iter().map(String::as_bytes))
            .map_err(|open| refusal(&open, unmatched(&open)))?;
        let mut user = User::new(self.options);
        if name == DEFAULT_USER {
            // Sentinel resets the existing user `default`, which then has the flag `sanitize-payload`.
            user.apply(b"reset", self.options).map_err(|error| refusal(b"reset", error.to_string()))?;
        }
        for rule in &rules {
            user.apply(rule, self.options).map_err(|error| refusal(rule, error.to_string()))?;
        }
        self.users.insert(name.clone(), user);
        Ok(())
    }

    /// Log lines at the start: one for each disabled user in the configuration.
    #[must_use]
    pub fn notices(&self) -> Vec<String> {
        let users = self.users.iter().filter(|(_, user)| self.aclfile.is_none() && !user.enabled);
        users
            .map(|(name, _)| {
                format!(
                    "The user '{name}' is disabled (there is no 'on' modifier in the user description). Make sure this \
                     is not a configuration error."
                )
            })
            .collect()
    }

    /// The user with this name and password, if it is enabled.
    #[must_use]
    pub fn authenticate(&self, user: &[u8], password: &[u8]) -> Option<&str> {
        let (name, user) = self.users.get_key_value(std::str::from_utf8(user).ok()?)?;
        user.accepts(password).then_some(name.as_str())
    }

    /// Whether there is such a user.
    #[must_use]
    pub fn has_user(&self, name: &str) -> bool {
        self.users.contains_key(name)
    }

    /// Whether a new connection must log in before it can run commands.
    #[must_use]
    pub fn default_user_needs_auth(&self) -> bool {
        self.users.get(DEFAULT_USER).is_none_or(|user| !user.enabled || !user.nopass)
    }

    /// Whether the default user has no password. Then `AUTH password` is an error.
    #[must_use]
    pub fn default_user_has_nopass(&self) -> bool {
        self.users.get(DEFAULT_USER).is_some_and(|user| user.nopass)
    }

    /// Whether a user can run a request. Does not allocate.
    #[must_use]
    pub fn check<'a>(&self, user: &str, spec: &'static CommandSpec, args: &'a [Bytes]) -> Permission<'a> {
        if spec.flags.contains(Flags::NO_AUTH) {
            return Permission::Granted;
        }
        self.users.get(user).map_or(Permission::Command(spec), |user| self.check_user(user, spec, args))
    }

    fn check_user<'a>(&self, user: &User, spec: &'static CommandSpec, args: &'a [Bytes]) -> Permission<'a> {
        if spec.flags.contains(Flags::NO_AUTH) {
            return Permission::Granted;
        }
        let mut worst = Verdict::Command;
        for selector in user.all_selectors() {
            match selector.check(spec, args, self.options.identity) {
                Verdict::Granted => return Permission::Granted,
                // Report what is missing in the selector that allows the most.
                verdict @ (Verdict::Command | Verdict::Channel(_)) => worst = worst.max(verdict),
            }
        }
        match worst {
            Verdict::Channel(at) => Permission::Channel(args.get(at).map_or(&[], |channel| channel)),
            Verdict::Command | Verdict::Granted => Permission::Command(spec),
        }
    }

    /// Whether one of the user's selectors allows a channel, or the subscription of a pattern.
    #[must_use]
    pub fn allows_channel(&self, user: &str, channel: &[u8], is_pattern: bool) -> bool {
        self.users.get(user).is_some_and(|user| {
            user.all_selectors().any(|selector| selector.allows_channel(channel, is_pattern))
        })
    }

    /// Adds a denied request to `ACL LOG`. `client` is the client's line in CLIENT LIST.
    pub fn log_denied(&mut self, user: &str, permission: &Permission<'_>, client: String, now: Time) {
        match permission {
            Permission::Granted => {}
            Permission::Command(spec) => {
                self.log.add(Reason::Command, spec.full_name.as_bytes(), user.as_bytes(), client, now);
            }
            Permission::Channel(channel) => {
                self.log.add(Reason::Channel, channel, user.as_bytes(), client, now);
            }
        }
    }

    /// Adds a failed login to `ACL LOG`. `command` is AUTH or HELLO as the client wrote it.
    pub fn log_failed_login(&mut self, command: &[u8], user: &[u8], client: String, now: Time) {
        self.log.add(Reason::Auth, command, user, client, now);
    }

    /// The `user` lines for the configuration file, with quotes where necessary. Empty if there is an ACL
    /// file.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        if self.aclfile.is_some() {
            return Vec::new();
        }
        let quoted =
            |line: Vec<u8>| line.split(|byte| *byte == b' ').map(quote).collect::<Vec<_>>().join(" ");
        self.users.iter().map(|(name, user)| quoted(self.line(name, user))).collect()
    }

    /// `user NAME RULES`, as in `ACL LIST` and the ACL file.
    fn line(&self, name: &str, user: &User) -> Vec<u8> {
        let mut line = format!("user {name} ").into_bytes();
        line.extend(user.describe(self.options.identity));
        line
    }
}

/// Checks a `user` line while the configuration is read. As in Sentinel, unknown commands in rules are only
/// refused later, by [`Acl::new`].
///
/// # Errors
/// The position of the first invalid rule, from 0, and the reason.
pub fn check_line(words: &[String]) -> Result<(), (usize, String)> {
    // The errors are the same for all products.
    let options = RuleOptions { identity: Identity::default(), all_channels: false };
    let rules = words.iter().skip(1).map(String::as_bytes);
    let mut user = User::new(options);
    let rules = rule::merge(rules).map_err(|open| (0, unmatched(&open)))?;
    for (index, rule) in rules.into_iter().enumerate() {
        match user.apply(&rule, options) {
            Ok(()) | Err(RuleError::UnknownCommand) => {}
            Err(error) => return Err((index, error.to_string())),
        }
    }
    Ok(())
}

fn unmatched(open: &[u8]) -> String {
    format!("Unmatched parenthesis in acl selector starting at '{}'.", rule::shown(open))
}

/// Checks a user's name. It must be UTF-8 without blanks and control characters.
fn check_name(name: &[u8]) -> Option<&str> {
    rule::check_text(name).ok()?;
    std::str::from_utf8(name).ok()
}

/// Quotes a word for the configuration file where necessary.
fn quote(word: &[u8]) -> String {
    let plain = |byte: &u8| byte.is_ascii_graphic() && !matches!(byte, b'"' | b'\'');
    if !word.is_empty() && word.iter().all(plain) {
        return String::from_utf8_lossy(word).into_owned();
    }
    let mut quoted = String::from("\"");
    for byte in word {
        match byte {
            b'"' | b'\\' => quoted.extend(['\\', char::from(*byte)]),
            b' '..=b'~' => quoted.push(char::from(*byte)),
            _ => quoted.push_str(&format!("\\x{byte:02x}")),
        }
    }
    quoted.push('"');
    quoted
}

#[cfg(test)]
mod tests;
