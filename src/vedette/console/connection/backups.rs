//! Adds up what the files say about the store.
//!
//! A missing password is noticed at once, but a wrong store or a missing `encrypt-to` is not. So there are three rules:
//!
//! - Recipients belong to a store. If any file encrypts the backups in a store, so does each command that writes there.
//! - A command doesn't delete from a store that it only inherits, such as the timer's.
//! - A file that can't be read stops a command that may depend on it.

use std::path::{Path, PathBuf};

use super::file::{FleetFile, Reason, Skipped};
use super::settings::BackupSettings;
use super::timer_file::{self, Units};
use super::{ConnectArgs, warn};
use crate::backup::store::Location;
use crate::console::Failure;

pub(in crate::console) const DEFAULT_STORE: &str = "/var/lib/vedette/backups";

/// The settings that a command would take from the files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::console) enum Needs {
    Nothing,
    Store,
    /// It writes backups, and has no `--encrypt-to`.
    StoreAndRecipients,
    /// It stores an undo snapshot, and reads no backup whose recipients it could use.
    Undo,
}

impl Needs {
    const fn has_recipients(self) -> bool {
        matches!(self, Self::StoreAndRecipients | Self::Undo)
    }

    /// The options that make a command independent of the files.
    const fn options(self) -> &'static str {
        match self {
            Self::Nothing | Self::Store => "--store",
            Self::StoreAndRecipients => "--store and --encrypt-to",
            Self::Undo => "--no-undo",
        }
    }
}

/// The newest backup of a group in a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::console) enum Newest {
    Missing,
    Plain,
    Encrypted,
}

/// A file that is usually private and may have backup settings. The store's content decides whether a command can do
/// without it: for example, a plain snapshot in the default store shows that another one belongs there.
pub(in crate::console) struct Unread {
    file: Skipped,
    needs: Needs,
    /// The store is from an option, a variable or the user's own file, so it may be a new one.
    is_own_store: bool,
}

impl Unread {
    pub(in crate::console) fn check(&self, newest: Newest) -> Result<(), Failure> {
        let is_safe = match newest {
            Newest::Missing => self.is_own_store,
            Newest::Plain => true,
            // An undo snapshot gets the recipients of the earlier ones.
            Newest::Encrypted => self.needs != Needs::StoreAndRecipients,
        };
        if !is_safe {
            return Err(self.file.needed(self.needs.options()));
        }
        warn(&self.file);
        Ok(())
    }
}

/// The backup settings of all files together.
#[derive(Default)]
pub(in crate::console) struct Merged {
    pub(super) sum: FleetFile,
    /// Why the timer's file can't be read.
    pub(super) skipped_timer: Option<Skipped>,
    /// How the units' backups differ from those of this command.
    pub(super) differences: Vec<String>,
    /// The store is from the timer's file, or from a file behind the command's first one.
    inherits_store: bool,
    /// The recipients are those of another writer.
    pub(in crate::console) inherits_recipients: bool,
    pub(in crate::console) unread: Option<Unread>,
}

impl Merged {
    pub(in crate::console) fn into_settings(self) -> BackupSettings {
        self.sum.backups
    }

    /// A script's `--keep 1` that was written for the default store must not delete the timer's snapshots.
    pub(in crate::console) fn check_deletion(&self) -> Result<(), Failure> {
        if !self.inherits_store {
            return Ok(());
        }
        Err(Failure::Usage(format!(
            "this command deletes backups, so it doesn't take its store from '{}'. Add --store {} for that store, or \
             --store {DEFAULT_STORE} for the default one",
            self.sum.place("store"),
            store_text(self.sum.store())
        )))
    }

    fn inherit_recipients(&mut self, writer: &FleetFile) {
        if self.sum.backups.encrypt_to.is_empty() && !writer.backups.encrypt_to.is_empty() {
            self.sum.copy_recipients(writer);
            self.inherits_recipients = true;
        }
    }
}

/// A URL that isn't accepted may contain a key.
pub(super) fn store_text(store: &str) -> String {
    Location::parse(store).map_or_else(|_| "(invalid)".to_owned(), |location| location.to_string())
}

fn is_same_store(one: &str, other: &str) -> bool {
    match (Location::parse(one), Location::parse(other)) {
        (Ok(Location::Folder(one)), Ok(Location::Folder(other))) => canonical(&one) == canonical(&other),
        (Ok(one), Ok(other)) => one == other,
        (Err(_), _) | (_, Err(_)) => one == other,
    }
}

/// Resolves symbolic links and `..` in an absolute path whose end may not exist yet.
fn canonical(path: &Path) -> PathBuf {
    let mut resolved = PathBuf::new();
    for part in path {
        if part == ".." {
            resolved.pop();
        } else {
            resolved.push(part);
            resolved = resolved.canonicalize().unwrap_or(resolved);
        }
    }
    resolved
}

impl FleetFile {
    fn store(&self) -> &str {
        self.backups.store.as_deref().unwrap_or(DEFAULT_STORE)
    }

    pub(super) fn copy_recipients(&mut self, other: &Self) {
        self.backups.encrypt_to.clone_from(&other.backups.encrypt_to);
        self.places.insert("encrypt-to".to_owned(), other.place("encrypt-to").into());
    }

    /// Takes from a later file the backup settings that this one lacks.
    pub(super) fn add_backups(&mut self, later: &Self) {
        let own = &mut self.backups;
        let other = &later.backups;
        for (name, place) in &later.places {
            if self.places.contains_key(name) {
                continue;
            }
            match name.as_str() {
                "store" => own.store.clone_from(&other.store),
                // With this origin, another fleet would prune the snapshots of the file's fleet.
                "origin" if !later.is_of_other_fleet => own.origin.clone_from(&other.origin),
                "identity" => own.identity.clone_from(&other.identity),
                "encrypt-to" => own.encrypt_to.clone_from(&other.encrypt_to),
                "allow-http" => own.allows_http = other.allows_http,
                "instance-credentials" => own.uses_instance_credentials = other.uses_instance_credentials,
                _ => {
                    let Some(value) = other.variables.0.get(name) else { continue };
                    own.variables.0.insert(name.clone(), value.clone());
                }
            }
            self.places.insert(name.clone(), place.clone());
        }
    }
}

impl ConnectArgs {
    /// `given` is the store in `--store` or VEDETTE_STORE.
    pub(super) fn merge_backups(&self, group: Option<&str>, given: Option<&str>) -> Merged {
        let mut merged = Merged::default();
        let units = self.units(group).unwrap_or_else(|skipped| {
            merged.skipped_timer = Some(skipped);
            Units::default()
        });
        for file in self.files().filter(|file| !file.is_of_timer) {
            merged.sum.add_backups(file);
        }
        let filed = merged.sum.backups.store.clone();
        let mut store = given.or(filed.as_deref()).unwrap_or(DEFAULT_STORE);
        if let Some(unit) = &self.settled.unit {
            let backups = &mut merged.sum.backups;
            if !unit.shared.encrypt_to.is_empty() {
                backups.encrypt_to.clone_from(&unit.shared.encrypt_to);
            }
            backups.allows_http |= unit.shared.allows_http;
            backups.uses_instance_credentials |= unit.shared.uses_instance_credentials;
        } else if given.is_none() {
            if let (None, Some(timer)) = (&filed, &units.timer) {
                store = timer.store();
            }
            let first = self.files().find(|file| self.is_written_for_command(file));
            let is_behind = filed.is_none() || first.is_some_and(|file| file.backups.store.is_none());
            merged.inherits_store = is_behind && !is_same_store(store, DEFAULT_STORE);
        }
        self.add_units(&mut merged, &units, store);
        let found = &self.settled.found;
        for file in &found.confs {
            if file.backups.store.as_deref().is_some_and(|own| is_same_store(own, store)) {
                merged.inherit_recipients(file);
            }
        }
        // An address that the machine's file doesn't list, such as 127.0.0.1, must not turn off its encryption.
        if let Some(file) = &found.system
            && (file.backups.store.is_none() || is_same_store(store, DEFAULT_STORE))
        {
            merged.inherit_recipients(file);
        }
        merged
    }

    /// Whether a file would apply to the command's addresses without the help of other files.
    fn is_written_for_command(&self, file: &FleetFile) -> bool {
        !file.is_of_service()
            && (!file.is_default || self.settled.given.at.iter().all(|at| file.has_daemon(at)))
    }

    fn units(&self, group: Option<&str>) -> Result<Units, Skipped> {
        if let Some(unit) = &self.settled.unit {
            return Ok(unit.both.clone());
        }
        let Some(path) = &self.settled.timer_file else { return Ok(Units::default()) };
        // The file is read again, because a daemon may have named the group by now.
        timer_file::read(path, group.or(self.only_filed_group().as_deref()))
    }

    /// A unit's keys and recipients belong to its store, so a command that uses another store gets none of them.
    fn add_units(&self, merged: &mut Merged, units: &Units, store: &str) {
        let is_inside = self.settled.unit.is_some();
        let is_of_other_fleet = !self.files().any(|file| file.is_of_timer && !file.is_of_other_fleet);
        let mut named = Vec::new();
        for (name, unit) in units.each() {
            let own = self.store_of_unit(unit);
            if is_same_store(own, store) {
                merged.inherit_recipients(unit);
                if !is_inside {
                    merged.sum.add_backups(&FleetFile { is_of_other_fleet, ..unit.clone() });
                }
            } else if !is_inside && unit.backups != BackupSettings::default() && !named.contains(&own) {
                named.push(own);
                let path = unit.path.display();
                merged
                    .differences
                    .push(format!("With '{path}', {name} writes to another store: {}", store_text(own)));
            }
        }
        if is_inside || merged.inherits_recipients || merged.sum.backups.encrypt_to.is_empty() {
            return;
        }
        let system_encrypts =
            self.settled.found.system.iter().any(|file| !file.backups.encrypt_to.is_empty());
        for (name, unit) in units.each() {
            if unit.backups.encrypt_to.is_empty() && (unit.has_config || !system_encrypts) {
                let place = merged.sum.place("encrypt-to");
                merged.differences.push(format!("The encrypt-to in '{place}' doesn't apply to {name}"));
            }
        }
    }

    /// A unit without a store of its own uses that of the machine's fleet.conf, if it reads that file.
    fn store_of_unit<'a>(&'a self, unit: &'a FleetFile) -> &'a str {
        if let Some(system) = &self.settled.found.system
            && unit.backups.store.is_none()
            && !unit.has_config
            && (system.settings.at.is_empty() || unit.settings.at.iter().all(|at| system.has_daemon(at)))
        {
            return system.store();
        }
        unit.store()
    }

    /// The backup settings of the files. Warns of each file that may have others.
    pub(in crate::console) fn backups(
        &self,
        group: Option<&str>,
        given: Option<&str>,
        needs: Needs,
    ) -> Result<Merged, Failure> {
        let mut merged = self.merge_backups(group, given);
        if needs == Needs::Nothing {
            return Ok(merged);
        }
        let unit = self.settled.unit.as_ref();
        let lacks_recipients =
            needs.has_recipients() && unit.is_none_or(|unit| unit.shared.encrypt_to.is_empty());
        let has_own_store = self.own_file().is_some_and(|file| file.backups.store.is_some());
        let mut private = merged.skipped_timer.clone();
        for skipped in &self.settled.found.skipped {
            match skipped.reason {
                Reason::Forbidden if !has_own_store && (lacks_recipients || given.is_none()) => {
                    return Err(skipped.needed(needs.options()));
                }
                Reason::Forbidden | Reason::OtherStore => warn(skipped),
                Reason::Hidden => private = Some(skipped.clone()),
                Reason::Invalid | Reason::Credentials | Reason::Unrelated => {}
            }
        }
        let uses_default = given.is_none() && merged.sum.backups.store.is_none();
        let writes_plain = lacks_recipients && merged.sum.backups.encrypt_to.is_empty();
        if uses_default || writes_plain {
            let needs = if writes_plain { needs } else { Needs::Store };
            let is_own_store = given.is_some() || has_own_store;
            merged.unread = private.map(|file| Unread { file, needs, is_own_store });
        }
        if given.is_none() {
            self.announce_store(&merged);
        }
        if needs.has_recipients() && merged.inherits_recipients {
            warn(&format!("this store is encrypted to the keys in '{}'", merged.sum.place("encrypt-to")));
        }
        Ok(merged)
    }

    /// Prints the store if the user may expect another one.
    fn announce_store(&self, merged: &Merged) {
        let source = self.files().find(|file| !file.is_of_timer && file.backups.store.is_some());
        if merged.inherits_store || source.is_some_and(|file| !self.is_written_for_command(file)) {
            let store = store_text(merged.sum.store());
            warn(&format!("using the store {store} from '{}'", merged.sum.place("store")));
        }
        for difference in &merged.differences {
            warn(difference);
        }
        if let (Some(skipped), None) = (&merged.skipped_timer, &merged.unread) {
            warn(skipped);
        }
    }
}
