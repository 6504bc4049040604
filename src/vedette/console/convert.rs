//! `vedette convert`: rewrites a daemon's file for redis-sentinel, which refuses what only vedette knows.
//!
//! Deleting those lines isn't enough. With `vedette auth-pass-file`, redis-sentinel would start without the password
//! and report each primary as down.

use std::collections::BTreeMap;
use std::fmt;
use std::fs;
use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use clap::Args;
use jiff::Timestamp;
use serde::Serialize;

use super::Mode;
use super::connection::used_by;
use super::read_only::ReadOnly;
use crate::config::directives::CredentialFile;
use crate::config::grammar::{self, quote_if_needed};
use crate::config::rewrite::{State, rewrite};
use crate::config::store::{Store, WriteError};
use crate::config::system::{read_lasting, read_regular};
use crate::config::{Config, Sources, load};
use crate::daemon::Credential;
use crate::files::LARGEST_SECRET;
use crate::files::text::without_mark;
use crate::protocol::commands::{Listing, lookup_full};
use crate::types::input::Secret;
use crate::types::settings::{Settings, StrictChange};

/// The credentials in files.
type Secrets = BTreeMap<Secret, Credential>;

/// Arguments of `vedette convert`.
#[derive(Args, Clone, Debug)]
pub(crate) struct ConvertArgs {
    /// The daemon's configuration file.
    file: PathBuf,
    #[command(flatten)]
    pub(crate) mode: Mode,
}

/// Why the file is unchanged.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("'{}' is no valid configuration: {reason}", file.display())]
    Invalid { file: PathBuf, reason: String },
    #[error("this daemon belongs to a fleet on Kubernetes: follow docs/statefulset/migrate.md")]
    OnKubernetes,
    #[error("a program listens on port {0}. Stop the daemon first: it would overwrite the converted file")]
    Running(u16),
    #[error("failed to read the credential file '{}': {source}", file.display())]
    Credential { file: PathBuf, source: io::Error },
    #[error("redis-sentinel would refuse {what} in {place}. Remove it, and run this command again")]
    Refused { what: String, place: String },
    #[error("failed to protect '{}' from other users: {source}", file.display())]
    Permissions { file: PathBuf, source: io::Error },
    #[error("failed to write the configuration: {0}")]
    Write(#[from] WriteError),
}

/// The result. It contains no secret.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Report {
    file: String,
    dry_run: bool,
    /// What has changed in the file.
    changes: Vec<String>,
    /// What the user must do outside the file.
    warnings: Vec<String>,
}

impl fmt::Display for Report {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.changes.is_empty(), self.dry_run) {
            (true, _) => writeln!(out, "'{}' has nothing that only vedette knows.", self.file)?,
            (false, true) => writeln!(out, "Dry run: '{}' is unchanged. The conversion would:", self.file)?,
            (false, false) => writeln!(out, "Converted '{}' for redis-sentinel:", self.file)?,
        }
        self.changes.iter().try_for_each(|change| writeln!(out, "  {change}"))?;
        self.warnings.iter().try_for_each(|warning| writeln!(out, "Warning: {warning}"))
    }
}

pub(crate) fn run(args: &ConvertArgs) -> Result<Report, Error> {
    let sources = Sources { file: Some(args.file.clone()), ..Sources::default() };
    let invalid = |reason| Error::Invalid { file: args.file.clone(), reason };
    let config =
        load(&sources, &ReadOnly::default()).map_err(|refusal| invalid(refusal.cause.to_string()))?.config;
    if config.coordination.is_some() {
        return Err(Error::OnKubernetes);
    }
    if !args.mode.dry_run {
        check_stopped(&config)?;
    }
    check_users(&config)?;
    let secrets = secrets(&config)?;
    let may_gain_password = !secrets.is_empty() || !config.general.included.is_empty();
    if !args.mode.dry_run && may_gain_password {
        hide_from_others(&config.path)
            .map_err(|source| Error::Permissions { file: config.path.clone(), source })?;
    }
    let mut changes = Vec::new();
    Store::unloaded(&config.path).edit(|old| {
        let new = convert(old, &config, &secrets, &mut changes);
        // Also without changes: the file may have an encoding that only vedette reads.
        (!args.mode.dry_run).then_some(new)
    })?;
    let file = args.file.display().to_string();
    Ok(Report { file, dry_run: args.mode.dry_run, changes, warnings: warnings(&config, &secrets) })
}

fn check_stopped(config: &Config) -> Result<(), Error> {
    for port in [config.general.port, config.general.tls.port] {
        #[expect(clippy::disallowed_methods, reason = "this is an address, not a name")]
        let bound = TcpListener::bind((Ipv4Addr::UNSPECIFIED, port));
        if bound.is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse) {
            return Err(Error::Running(port));
        }
    }
    Ok(())
}

fn hide_from_others(file: &Path) -> io::Result<()> {
    let mode = fs::metadata(file)?.permissions().mode();
    if mode & 0o007 == 0 {
        Ok(())
    } else {
        fs::set_permissions(file, fs::Permissions::from_mode(mode & 0o770))
    }
}

fn secrets(config: &Config) -> Result<Secrets, Error> {
    let mut secrets = Secrets::new();
    for CredentialFile { target, path } in &config.own.credential_files {
        // The key is only named in a warning.
        if *target == Secret::FleetKey {
            secrets.insert(Secret::FleetKey, Credential::default());
            continue;
        }
        let file = config.general.dir.join(path);
        let credential =
            read_lasting(&file, LARGEST_SECRET).and_then(|bytes| Credential::parse(&bytes, target));
        secrets.insert(target.clone(), credential.map_err(|source| Error::Credential { file, source })?);
    }
    Ok(secrets)
}

/// Finds what this command doesn't rewrite: rules in a selector, and the ACL file.
fn check_users(config: &Config) -> Result<(), Error> {
    let refused = |what: String, place: String| Err(Error::Refused { what, place });
    for user in &config.general.users {
        let mut others = user.words.iter().filter(|word| !is_rule_of_vedette(word));
        if let Some(rule) = others.find_map(|word| rule_of_vedette_in(word)) {
            return refused(format!("the rule '{rule}'"), format!("the selector in line {}", user.line));
        }
    }
    let Some(name) = &config.general.aclfile else { return Ok(()) };
    let file = config.general.dir.join(name);
    let bytes = read_regular(&file).map_err(|source| Error::Credential { file, source })?;
    if bytes.contains(&0) || without_mark(&bytes).len() < bytes.len() {
        return refused("the byte order mark or UTF-16".to_owned(), format!("'{name}'"));
    }
    for (line, number) in String::from_utf8_lossy(&bytes).lines().zip(1..) {
        let place = format!("line {number} of '{name}'");
        if line.trim_start().starts_with('#') {
            return refused("the comment".to_owned(), place);
        }
        if let Some(rule) = rule_of_vedette_in(line) {
            return refused(format!("the rule '{rule}'"), place);
        }
    }
    Ok(())
}

fn rule_of_vedette_in(rules: &str) -> Option<&str> {
    rules.split([' ', '\t', '(', ')']).find(|rule| is_rule_of_vedette(rule))
}

/// The new text of the file. Adds a line to `changes` for each difference that matters.
///
/// Included files are merged. redis-sentinel would copy their `sentinel` and `user` lines into this file, and then refuse the
/// duplicates.
fn convert(old: &[u8], config: &Config, secrets: &Secrets, changes: &mut Vec<String>) -> Vec<u8> {
    let mut lines: Vec<Vec<u8>> = Vec::new();
    for line in grammar::lines(old) {
        let words = grammar::split_words(line).unwrap_or_default();
        let word = |index: usize| words.get(index).map(|word| String::from_utf8_lossy(word).into_owned());
        let name = word(0).unwrap_or_default().to_ascii_lowercase();
        let second = word(1).unwrap_or_default();
        let change = match name.as_str() {
            "vedette" => Some(format!("turn 'vedette {second}' into a comment")),
            "include" => Some(format!("replace 'include {second}' by its settings")),
            _ => None,
        };
        lines.push(if change.is_some() { [b"# ", line].concat() } else { line.to_vec() });
        changes.extend(change);
    }
    let mut general = config.general.clone();
    // `rewrite` writes all other settings that the text lacks.
    let included = std::mem::take(&mut general.included);
    let renames = included.iter().filter(|words| words.first().is_some_and(|name| name == "rename-command"));
    lines.extend(renames.map(|words| line_of(words).into_bytes()));
    let settings = with_secrets(&config.settings, secrets, changes);
    let mut users = Vec::new();
    for user in &config.general.users {
        let (own, mut words): (Vec<String>, Vec<String>) =
            user.words.iter().cloned().partition(|rule| is_rule_of_vedette(rule));
        words.insert(0, "user".to_owned());
        let name = words.get(1).map_or("", String::as_str);
        changes.extend(own.iter().map(|rule| format!("remove the rule '{rule}' of the user '{name}'")));
        users.push(line_of(&words));
    }
    rewrite(Some(&lines.join(&b'\n')), &State { general: &general, users: &users, settings: &settings })
}

fn line_of(words: &[String]) -> String {
    words.iter().map(|word| quote_if_needed(word.as_bytes())).collect::<Vec<_>>().join(" ")
}

/// Whether an ACL rule names a command that only vedette has.
fn is_rule_of_vedette(rule: &str) -> bool {
    let command = rule.strip_prefix(['+', '-']).and_then(|name| lookup_full(name.as_bytes()));
    command.is_some_and(|command| command.listing == Listing::Own)
}

/// The settings with the logins that the daemon uses.
fn with_secrets(settings: &Settings, secrets: &Secrets, changes: &mut Vec<String>) -> Settings {
    let from_file = |target: Secret| secrets.get(&target)?.value.clone();
    let mut set = |line: &mut Option<String>, used: Option<String>, directive: String| {
        if used != *line {
            changes.push(format!("write 'sentinel {directive}' with the value from its file"));
            *line = used;
        }
    };
    let mut settings = settings.clone();
    for group in &mut settings.groups {
        let password = used_by(group, Secret::AuthPass, group.auth_pass.clone(), from_file);
        set(&mut group.auth_pass, password, format!("auth-pass {}", group.name));
        let user = used_by(group, Secret::AuthUser, group.auth_user.clone(), from_file);
        set(&mut group.auth_user, user, format!("auth-user {}", group.name));
    }
    let password = from_file(Secret::SentinelPass).or_else(|| settings.sentinel_pass.clone());
    set(&mut settings.sentinel_pass, password, "sentinel-pass".to_owned());
    settings
}

fn warnings(config: &Config, secrets: &Secrets) -> Vec<String> {
    let mut warnings = Vec::new();
    if secrets.contains_key(&Secret::FleetKey) {
        warnings.push(
            "daemons with a fleet key ignore redis-sentinel. Remove 'vedette fleet-key-file' from the files of the \
             other daemons, and restart them."
                .to_owned(),
        );
    }
    for group in &config.settings.groups {
        let directive = config.own.strict.get(&group.name).copied().unwrap_or(0);
        if StrictChange::wanted(group.strict_change, directive) > 0 {
            warnings.push(format!(
                "'{}' is in strict mode, which redis-sentinel doesn't have. It gives no role to a data node that \
                 starts parked. See 'Turn it off' in docs/strict.md.",
                group.name
            ));
        }
        if i64::try_from(group.pause.until).is_ok_and(|until| until > Timestamp::now().as_millisecond()) {
            warnings.push(format!(
                "'{}' is paused, but redis-sentinel knows no pause and may fail over.",
                group.name
            ));
        }
        let line = group.auth_pass.as_ref().map(|_| false);
        if used_by(group, Secret::AuthPass, line, |target| Some(secrets.get(&target)?.former.is_some()))
            == Some(true)
        {
            warnings.push(format!(
                "the password file of '{}' has a second password, or blanks around the first. redis-sentinel gets only the \
                 first, and reports a data node with another one as down.",
                group.name
            ));
        }
    }
    warnings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::samples::saved_forms;

    const GROUPS: &str = "sentinel monitor a 10.0.0.1 6379 2\nsentinel monitor b 10.0.0.2 6379 2\n";

    struct Folder(tempfile::TempDir);

    impl Folder {
        /// `DIR` in a text stands for the folder. The daemon has no port, so no other program's port matters.
        fn with(main: &str, others: &[(&str, &str)]) -> Self {
            let folder = Self(tempfile::tempdir().unwrap());
            let main = format!("port 0\nunixsocket DIR/socket\n{main}");
            for (name, text) in others.iter().chain(&[("main", main.as_str())]) {
                fs::write(folder.path(name), text.replace("DIR", folder.0.path().to_str().unwrap())).unwrap();
            }
            folder
        }

        fn path(&self, name: &str) -> PathBuf {
            self.0.path().join(name)
        }

        fn convert(&self, dry_run: bool) -> Result<Report, Error> {
            run(&ConvertArgs { file: self.path("main"), mode: Mode { dry_run, ..Mode::default() } })
        }

        fn text(&self) -> String {
            fs::read_to_string(self.path("main")).unwrap()
        }

        fn lines(&self, start: &str) -> Vec<String> {
            self.text().lines().filter(|line| line.starts_with(start)).map(str::to_owned).collect()
        }
    }

    #[test]
    fn passwords_move_into_the_file_and_are_not_printed() {
        let main = format!(
            "{GROUPS}sentinel auth-pass b own\nvedette auth-pass-file * DIR/nodes\nvedette auth-user-file b DIR/user\n\
             VEDETTE sentinel-pass-file DIR/daemons\n"
        );
        for (form, bytes) in saved_forms("top \"secret\"\n") {
            let folder = Folder::with(&main, &[("user", "ada\n"), ("daemons", "secret2\n")]);
            fs::write(folder.path("nodes"), bytes).unwrap();
            let report = folder.convert(false).unwrap();
            let expected = [
                r#"sentinel auth-pass a "top \"secret\"""#,
                "sentinel auth-pass b own",
                "sentinel auth-user b ada",
            ];
            assert_eq!(folder.lines("sentinel auth"), expected, "{form}");
            assert_eq!(folder.lines("sentinel sentinel-pass"), ["sentinel sentinel-pass secret2"]);
            assert_eq!(folder.lines("# vedette").len() + folder.lines("# VEDETTE").len(), 3);
            assert_eq!(fs::metadata(folder.path("main")).unwrap().permissions().mode() & 0o007, 0);
            assert!(!report.to_string().contains("secret"), "{report}");
            assert_eq!(folder.convert(false).unwrap().changes, [""; 0]);
        }
    }

    #[test]
    fn included_state_is_merged_and_the_main_file_has_priority() {
        let included = "sentinel monitor a 10.0.0.9 6379 2\nsentinel parallel-syncs a 4\nvedette admin 127.0.0.1:1\n\
                        requirepass secret\nrename-command shutdown stop\nuser app on nopass +ping\n";
        let main = format!("include DIR/included\n{GROUPS}user app on nopass +info +sentinel|forwarder\n");
        let folder = Folder::with(&main, &[("included", included)]);
        folder.convert(false).unwrap();
        assert_eq!(folder.lines("include"), [""; 0]);
        assert_eq!(folder.lines("sentinel monitor a"), ["sentinel monitor a 10.0.0.1 6379 2"]);
        assert_eq!(folder.lines("user"), ["user app on nopass +info"]);
        for kept in ["sentinel parallel-syncs a 4", "requirepass", "rename-command shutdown stop"] {
            assert_eq!(folder.lines(kept).len(), 1, "{kept}");
        }
    }

    #[test]
    fn a_dry_run_a_missing_password_and_a_running_daemon_leave_the_file_unchanged() {
        let folder = Folder::with(&format!("{GROUPS}vedette auth-pass-file a DIR/nodes\n"), &[]);
        let before = folder.text();
        assert!(folder.convert(false).is_err());
        fs::write(folder.path("nodes"), "secret").unwrap();
        assert_eq!(folder.convert(true).unwrap().changes.len(), 2);
        assert_eq!(folder.text(), before);

        #[expect(clippy::disallowed_methods, reason = "this is an address, not a name")]
        let daemon = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let before = format!("{before}port {}\n", daemon.local_addr().unwrap().port());
        fs::write(folder.path("main"), &before).unwrap();
        assert!(matches!(folder.convert(false), Err(Error::Running(_))));
        assert_eq!(folder.text(), before);
    }

    #[test]
    fn what_redis_sentinel_lacks_is_a_warning() {
        let main = format!(
            "{GROUPS}vedette strict b 1\nvedette fleet-key-file DIR/key\nvedette auth-pass-file b DIR/nodes\n\
             # vedette-pause a 1 9000000000000\n"
        );
        let folder = Folder::with(&main, &[("key", "k"), ("nodes", "new\nold\n")]);
        let warnings = folder.convert(false).unwrap().warnings;
        let words = ["fleet key", "'a' is paused", "'b' is in strict mode", "a second password"];
        assert_eq!(warnings.len(), words.len(), "{warnings:?}");
        assert!(warnings.iter().zip(words).all(|(warning, word)| warning.contains(word)), "{warnings:?}");
    }

    #[test]
    fn users_that_redis_sentinel_would_refuse_are_an_error() {
        for (line, users, expected) in [
            (
                "aclfile DIR/users",
                "user f on nopass +sentinel|forwarder\n",
                "'+sentinel|forwarder' in line 1",
            ),
            ("aclfile DIR/users", "user f on nopass\n# comment\n", "the comment in line 2"),
            ("aclfile DIR/users", "\u{feff}user f on nopass\n", "byte order mark"),
            ("user f on nopass (+sentinel|forwarder)", "", "in the selector"),
        ] {
            let folder = Folder::with(&format!("{GROUPS}vedette marks a yes\n{line}\n"), &[("users", users)]);
            let before = folder.text();
            let error = folder.convert(false).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
            assert_eq!(folder.text(), before);
        }
    }
}
