//! Reads `fleet.conf`: lines `NAME VALUE` in the grammar of a daemon's file, named as the options.

use std::collections::BTreeSet;
use std::path::Path;

use super::settings::{BackupSettings, Password, Settings, tls_with};
use crate::config::grammar;
use crate::console::addresses::{daemons, without_login};
use crate::files::text::trim;
use crate::types::text::cut;

const NAMES: [&str; 16] = [
    "at",
    "sentinel-user",
    "sentinel-pass-file",
    "node-user",
    "node-pass-file",
    "cacert",
    "cert",
    "key",
    "tls",
    "check-names",
    "store",
    "origin",
    "identity",
    "encrypt-to",
    "allow-http",
    "instance-credentials",
];
/// These take several values, and may be repeated.
const LISTS: [&str; 2] = ["at", "encrypt-to"];
/// A daemon's file has at least one of these directives.
const OF_DAEMON: [&str; 5] = ["sentinel", "vedette", "include", "port", "tls-port"];
/// Longest part of a word that an error shows, in bytes.
const LONGEST_SHOWN: usize = 60;

/// The number and the words of each line that is no comment.
fn statements(text: &[u8]) -> impl Iterator<Item = (usize, Result<Vec<String>, &'static str>)> {
    let lines = grammar::lines(text).zip(1..).map(|(line, number)| (number, String::from_utf8_lossy(line)));
    lines.filter_map(|(number, line)| {
        let line = trim(&line);
        if line.is_empty() || line.starts_with('#') {
            return None;
        }
        if line.contains(['\0', char::REPLACEMENT_CHARACTER]) {
            return Some((number, Err("it is no text in UTF-8")));
        }
        let words = grammar::split_words(line.as_bytes()).map_err(|_| "a quote is not closed");
        let texts = |words: Vec<grammar::Word>| {
            words.iter().map(|word| String::from_utf8_lossy(word).into_owned()).collect()
        };
        Some((number, words.map(texts)))
    })
}

/// The first word of each line.
pub(super) fn names(text: &[u8]) -> BTreeSet<String> {
    statements(text).filter_map(|(_, words)| Some(words.ok()?.first()?.to_ascii_lowercase())).collect()
}

/// Resolves a store that is a relative path.
pub(super) fn store_in(directory: &Path, store: String) -> String {
    // The store's own parser refuses a mistyped URL, which must not become a directory here.
    let is_path = !store.contains(':') && !store.starts_with(['~', '$']);
    if is_path { directory.join(store).display().to_string() } else { store }
}

/// Whether the text is the configuration of a daemon, and no `fleet.conf`.
pub(super) fn is_of_daemon(text: &[u8]) -> bool {
    let names = names(text);
    OF_DAEMON.iter().any(|name| names.contains(*name)) && !NAMES.iter().any(|name| names.contains(*name))
}

/// Relative paths begin in `folder`. The error names the line.
pub(super) fn parse(text: &[u8], folder: &Path) -> Result<(Settings, BackupSettings), String> {
    let mut reader = Reader { folder, settings: Settings::default(), backups: BackupSettings::default() };
    let mut seen = BTreeSet::new();
    for (number, words) in statements(text) {
        let at_line = |why: String| format!("line {number}: {why}");
        let words = words.map_err(|why| at_line(why.to_owned()))?;
        let Some((name, values)) = words.split_first() else { continue };
        let name = name.to_ascii_lowercase();
        reader.read(&name, values).map_err(at_line)?;
        if !LISTS.contains(&name.as_str()) && !seen.insert(name.clone()) {
            return Err(at_line(format!("'{name}' is set in an earlier line, too")));
        }
    }
    Ok((reader.settings, reader.backups))
}

struct Reader<'a> {
    folder: &'a Path,
    settings: Settings,
    backups: BackupSettings,
}

impl Reader<'_> {
    fn read(&mut self, name: &str, values: &[String]) -> Result<(), String> {
        let Self { settings, backups, folder } = self;
        let one = || match values {
            [value] if !value.is_empty() => Ok(value.clone()),
            _ => Err(format!(
                "'{name}' takes one value. Quote a value with blanks; a comment needs its own line"
            )),
        };
        let path = || one().map(|value| folder.join(value));
        let switch = || match values.join(" ").to_ascii_lowercase().as_str() {
            "" | "yes" => Ok(true),
            "no" => Ok(false),
            other => Err(format!("'{name}' takes yes or no, not '{}'", cut(other, LONGEST_SHOWN))),
        };
        match name {
            _ if LISTS.contains(&name) && values.iter().any(|value| value.starts_with('#')) => {
                return Err("a comment needs its own line".to_owned());
            }
            "at" => {
                let list = values.join(",");
                let wrong = |why| format!("'at' is '{}': {why}", cut(&without_login(&list), LONGEST_SHOWN));
                settings.at.extend(daemons(&list).map_err(wrong)?);
            }
            "sentinel-user" => settings.daemons.user = Some(one()?),
            "sentinel-pass-file" => settings.daemons.password = Some(Password::File(path()?)),
            "node-user" => settings.nodes.user = Some(one()?),
            "node-pass-file" => settings.nodes.password = Some(Password::File(path()?)),
            "cacert" => settings.tls.cacert = Some(path()?),
            "cert" => settings.tls.cert = Some(path()?),
            "key" => settings.tls.key = Some(path()?),
            "tls" if values.is_empty() => settings.tls.with = Some(tls_with("both")?),
            "tls" => settings.tls.with = Some(tls_with(cut(&one()?, LONGEST_SHOWN))?),
            "check-names" => settings.tls.checks_names = switch()?,
            "store" => backups.store = Some(store_in(folder, one()?)),
            "origin" => backups.origin = Some(one()?),
            "identity" => backups.identity = Some(path()?),
            "encrypt-to" if values.is_empty() => {
                return Err("'encrypt-to' takes public keys of age".to_owned());
            }
            "encrypt-to" => {
                let keys = values.iter().flat_map(|keys| keys.split(',')).filter(|key| !key.is_empty());
                backups.encrypt_to.extend(keys.map(str::to_owned));
            }
            "allow-http" => backups.allows_http = switch()?,
            "instance-credentials" => backups.uses_instance_credentials = switch()?,
            _ => {
                // The file may be a password file by mistake.
                let is_name =
                    !values.is_empty() && name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-');
                let shown = if is_name {
                    format!("'{}'", cut(name, LONGEST_SHOWN))
                } else {
                    "its first word".to_owned()
                };
                return Err(format!(
                    "{shown} is no setting. A line is NAME VALUE, and the names are {}",
                    NAMES.join(", ")
                ));
            }
        }
        Ok(())
    }
}
