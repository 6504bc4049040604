//! `vedette config`: each effective setting, and where it comes from. It shows no secret.

use clap::ValueEnum as _;
use serde::Serialize;

use super::backups::{DEFAULT_STORE, store_text};
use super::file::FleetFile;
use super::logins::Attempt;
use super::settings::{Account, Password, Settings, StoreVariables, Variables};
use super::timer_file::VARIABLES;
use super::{ConnectArgs, variable};
use crate::console::args::ConfigArgs;
use crate::console::table::Terminal;
use crate::console::{Exit, Failure, Output};
use crate::types::text::with_port;

const HIDDEN: &str = "(hidden)";

#[derive(Debug, Default, Serialize)]
pub(super) struct Shown {
    pub(super) settings: Vec<Row>,
    /// A sentence for each file that isn't used.
    notes: Vec<String>,
}

#[derive(Debug, Serialize)]
pub(super) struct Row {
    pub(super) name: String,
    pub(super) value: String,
    /// An option, a variable, a file, or `default`.
    pub(super) from: String,
}

impl Shown {
    fn add(&mut self, name: &str, value: &str, from: &str) {
        self.settings.push(Row { name: name.to_owned(), value: value.to_owned(), from: from.to_owned() });
    }
}

pub(in crate::console) fn run(mut args: ConfigArgs, terminal: &mut Terminal) -> Result<Exit, Failure> {
    let connect = &mut args.connect;
    connect.settle_for_backups(args.group.as_deref())?;
    if let Some(group) = args.group.or_else(|| connect.only_filed_group()) {
        connect.select_group(&group);
    }
    let shown = connect.show(&variable, &StoreVariables::of_process())?;
    if args.output == Output::Json {
        terminal.json(&shown)?;
    } else {
        let mut rows = vec![["SETTING", "FROM", "VALUE"].map(str::to_owned).to_vec()];
        rows.extend(shown.settings.into_iter().map(|row| vec![row.name, row.from, row.value]));
        terminal.columns(&rows, &[])?;
        for note in &shown.notes {
            terminal.paragraph("", &format!("{note}."))?;
        }
    }
    connect.check_readable()?;
    Ok(Exit::Done)
}

/// The addresses and the TLS settings that are set, by their names.
fn values(settings: &Settings) -> Vec<(&'static str, String)> {
    let mut values = Vec::new();
    if !settings.at.is_empty() {
        let all: Vec<String> = settings.at.iter().map(|(host, port)| with_port(host, port)).collect();
        values.push(("at", all.join(",")));
    }
    for (option, path) in settings.tls.files() {
        values.push((option.trim_start_matches('-'), path.display().to_string()));
    }
    if let Some(with) = settings.tls.with.and_then(|with| with.to_possible_value()) {
        values.push(("tls", with.get_name().to_owned()));
    }
    if settings.tls.checks_names {
        values.push(("check-names", "yes".to_owned()));
    }
    values
}

fn variable_of(name: &str) -> &'static str {
    VARIABLES.iter().find(|(setting, _)| *setting == name).map_or("", |(_, variable)| variable)
}

impl ConnectArgs {
    pub(super) fn show(&self, variable: Variables<'_>, own: &StoreVariables) -> Result<Shown, Failure> {
        let mut shown = Shown::default();
        let effective =
            Settings { at: self.addresses()?, tls: self.tls_settings(None), ..Settings::default() };
        for (name, value) in values(&effective) {
            let from = self.source(name, |settings| values(settings).iter().any(|(one, _)| *one == name));
            shown.add(name, &value, &from);
        }
        self.show_login(&mut shown, "sentinel", &self.daemon_attempt(), |settings| &settings.daemons);
        self.show_login(&mut shown, "node", &self.node_attempt(None), |settings| &settings.nodes);
        shown.notes.extend(self.settled.found.skipped.iter().map(ToString::to_string));
        if self.settled.group.is_none() && self.files().any(|file| file.daemon.is_some()) {
            shown.notes.push("Name a group to see the credentials of its servers".to_owned());
        }
        let merged = self.merge_backups(self.settled.group.as_deref(), variable("VEDETTE_STORE").as_deref());
        shown.notes.extend(merged.skipped_timer.as_ref().map(ToString::to_string));
        shown.notes.extend(merged.differences);
        show_backups(&mut shown, &merged.sum, variable, own);
        Ok(shown)
    }

    /// The first source that has a setting.
    fn source(&self, name: &str, has: impl Fn(&Settings) -> bool) -> String {
        if has(&self.options()) {
            return format!("--{name}");
        }
        if has(&self.settled.given) {
            return variable_of(name).to_owned();
        }
        for file in self.files() {
            let nodes = file.node_account(self.settled.group.as_deref());
            if has(&Settings { nodes, ..file.settings.clone() }) {
                let scope = if file.is_of_timer { " (backup, restore)" } else { "" };
                return format!("{}{scope}", file.place(name));
            }
        }
        "default".to_owned()
    }

    fn show_login(
        &self,
        shown: &mut Shown,
        kind: &str,
        attempt: &Attempt,
        account: fn(&Settings) -> &Account,
    ) {
        if let Some(user) = &attempt.user {
            let name = format!("{kind}-user");
            shown.add(&name, user, &self.source(&name, |settings| account(settings).user == attempt.user));
        }
        for password in &attempt.passwords {
            let (name, value) = match password {
                Password::File(path) if path.exists() => {
                    (format!("{kind}-pass-file"), path.display().to_string())
                }
                // It may be the password itself, by mistake.
                Password::File(_) => (format!("{kind}-pass-file"), "(file not found)".to_owned()),
                Password::Variable(..) | Password::Text(_) => (format!("{kind}-pass"), HIDDEN.to_owned()),
            };
            let from = if self.settled.shared.as_ref() == Some(password) {
                "REDISCLI_AUTH".to_owned()
            } else {
                self.source(&name, |settings| account(settings).password.as_ref() == Some(password))
            };
            shown.add(&name, &value, &from);
        }
    }
}

fn show_backups(shown: &mut Shown, sum: &FleetFile, variable: Variables<'_>, own: &StoreVariables) {
    let backups = &sum.backups;
    if let Some(store) = variable("VEDETTE_STORE") {
        shown.add("store", &store_text(&store), "VEDETTE_STORE");
    } else if let Some(store) = &backups.store {
        shown.add("store", &store_text(store), &sum.place("store"));
    } else {
        shown.add("store", DEFAULT_STORE, "default");
    }
    if let Some(origin) = variable("VEDETTE_BACKUP_ORIGIN") {
        shown.add("origin", &origin, "VEDETTE_BACKUP_ORIGIN");
    } else if let Some(origin) = &backups.origin {
        shown.add("origin", origin, &sum.place("origin"));
    }
    // A private key may stand in the place of a path or a public key, by mistake.
    if let Some(identity) = &backups.identity {
        let path = identity.display().to_string();
        let value = if path.contains("AGE-SECRET-KEY") { HIDDEN } else { &path };
        shown.add("identity", value, &sum.place("identity"));
    }
    for key in &backups.encrypt_to {
        shown.add("encrypt-to", if key.starts_with("age1") { key } else { HIDDEN }, &sum.place("encrypt-to"));
    }
    if backups.encrypt_to.is_empty() {
        shown.add("encrypt-to", "(not encrypted)", "default");
    }
    for (name, is_on) in
        [("allow-http", backups.allows_http), ("instance-credentials", backups.uses_instance_credentials)]
    {
        if sum.places.contains_key(name) {
            shown.add(name, if is_on { "yes" } else { "no" }, &sum.place(name));
        }
    }
    for name in own.0.keys() {
        shown.add(name, HIDDEN, name);
    }
    for (name, _) in backups.variables.missing_in(own) {
        shown.add(&name, HIDDEN, &sum.place(&name));
    }
}
