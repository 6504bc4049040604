//! The commands and the advice that snapshots and continuous backups have in common.

use super::commands::{chain, needs, shell_word};
use super::facts::Facts;
use super::findings::Finding;
use super::verdict::Severity;

/// A group in a store.
pub(super) struct Stored<'a> {
    pub(super) store: &'a str,
    pub(super) name: &'a str,
}

impl Stored<'_> {
    /// A command of vedette about it. `None` for a name that the command would take for an option.
    pub(super) fn command(&self, command: &str, options: &[String]) -> Option<String> {
        let words = [self.name.to_owned()].into_iter().chain(option("--store", self.store));
        let words: Vec<String> = words.chain(options.iter().cloned()).map(|word| shell_word(&word)).collect();
        (!self.name.starts_with('-')).then(|| format!("vedette {command} {}", words.join(" ")))
    }

    /// Copies the keys of the state that `what` selects into the group. On Kubernetes it writes a folder instead, which
    /// needs no access to the Pods.
    pub(super) fn restore_command(&self, facts: &Facts, what: Vec<String>, is_encrypted: bool) -> String {
        let (target, login) = match facts.access.kubernetes {
            Some(_) => (option("--into", "restored"), None),
            None => (
                [option("--into-group", &facts.group), facts.daemon_options()].concat(),
                facts.node_login().or_else(|| facts.daemon_login()),
            ),
        };
        let Some(mut command) = self.command("restore", &[what, target].concat()) else {
            return String::new();
        };
        let identity = is_encrypted.then(|| needs("IDENTITY", "path of the file with the private key"));
        if identity.is_some() {
            command.push_str(" --identity \"$IDENTITY\"");
        }
        chain(login.into_iter().chain(identity).chain([command]))
    }
}

/// An option with its value, also if the value looks like an option.
pub(super) fn option(name: &str, value: &str) -> Vec<String> {
    if value.starts_with('-') {
        vec![format!("{name}={value}")]
    } else {
        vec![name.to_owned(), value.to_owned()]
    }
}

pub(super) fn advice(
    facts: &Facts,
    check: &str,
    title: &str,
    why: String,
    remedy: &str,
    command: String,
) -> Finding {
    Finding {
        group: facts.group.clone(),
        check: check.to_owned(),
        severity: Severity::Advice,
        title: title.to_owned(),
        why,
        remedy: remedy.to_owned(),
        command,
        short: String::new(),
    }
}
