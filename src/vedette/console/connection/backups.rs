//! Adds up what the files say about the store.
//!
//! A missing password is noticed at once, but a missing `store` or `encrypt-to` is not. So a file that can't be read
//! stops the command, unless the command has these settings from a source that would win over the file anyway.

use super::file::{FleetFile, Reason, Skipped};
use super::settings::BackupSettings;
use super::{ConnectArgs, timer_file, warn};
use crate::console::Failure;

pub(in crate::console) const DEFAULT_STORE: &str = "/var/lib/vedette/backups";

/// The settings that a command would take from the files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::console) enum Needs {
    Nothing,
    Store,
    /// It writes backups, and has no `--encrypt-to`.
    StoreAndRecipients,
}

/// The backup settings of all files together.
pub(super) struct Merged {
    pub(super) sum: FleetFile,
    /// Why the timer's file, or a part of it, is left out.
    pub(super) skipped_timer: Option<Skipped>,
}

impl FleetFile {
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
        let mut sum = FleetFile::default();
        for file in self.files().filter(|file| !file.is_of_timer) {
            sum.add_backups(file);
        }
        if let Some(unit) = &self.settled.unit {
            if !unit.encrypt_to.is_empty() {
                sum.backups.encrypt_to.clone_from(&unit.encrypt_to);
            }
            sum.backups.allows_http |= unit.allows_http;
            sum.backups.uses_instance_credentials |= unit.uses_instance_credentials;
        }
        let skipped_timer = self.add_timer(&mut sum, group, given).err();
        Merged { sum, skipped_timer }
    }

    /// The timer's keys and options belong to its store, so a command that uses another store gets none of them.
    fn add_timer(
        &self,
        sum: &mut FleetFile,
        group: Option<&str>,
        given: Option<&str>,
    ) -> Result<(), Skipped> {
        let Some(path) = &self.settled.timer_file else { return Ok(()) };
        // The file is read again, because a daemon may have named the group by now.
        let only = self.only_filed_group();
        let Some(mut timer) = timer_file::read(path, group.or(only.as_deref()))? else { return Ok(()) };
        timer.is_of_other_fleet = !self.files().any(|file| file.is_of_timer && !file.is_of_other_fleet);
        let filed = sum.backups.store.as_deref();
        let of_timer = timer.backups.store.as_deref().or(filed).unwrap_or(DEFAULT_STORE);
        if given.or(filed).is_some_and(|used| used.trim_end_matches('/') != of_timer.trim_end_matches('/')) {
            let reason = if given.is_some() { Reason::Unrelated } else { Reason::OtherStore };
            return Err(Skipped::new(&timer.path, reason, "the timer writes to another store".to_owned()));
        }
        // A script that finds its store without this file may restore its own snapshots without a private key.
        let gives_store = given.or(filed).is_none() && timer.backups.store.is_some();
        let withheld = if gives_store { None } else { timer.places.remove("encrypt-to") };
        sum.add_backups(&timer);
        if let Some(place) = withheld {
            let why = "outside the units, it applies only if the store comes from that file, too";
            return Err(Skipped::new(&place, Reason::Recipients, why.to_owned()));
        }
        Ok(())
    }

    /// The backup settings of the files. Warns of each file that may have others.
    pub(in crate::console) fn backups(
        &self,
        group: Option<&str>,
        given: Option<&str>,
        needs: Needs,
    ) -> Result<BackupSettings, Failure> {
        let Merged { sum, skipped_timer } = self.merge_backups(group, given);
        if needs == Needs::Nothing {
            return Ok(sum.backups);
        }
        let unit = self.settled.unit.as_ref();
        let lacks_recipients =
            needs == Needs::StoreAndRecipients && unit.is_none_or(|unit| unit.encrypt_to.is_empty());
        let has_own_store = self.own_file().is_some_and(|file| file.backups.store.is_some());
        let uses_default = given.is_none() && sum.backups.store.is_none();
        let writes_plain = lacks_recipients && sum.backups.encrypt_to.is_empty();
        for skipped in &self.settled.found.skipped {
            match skipped.reason {
                Reason::Forbidden if !has_own_store && lacks_recipients => {
                    return Err(skipped.needed("--store and --encrypt-to"));
                }
                Reason::Forbidden if !has_own_store && given.is_none() => {
                    return Err(skipped.needed("--store"));
                }
                Reason::Hidden if uses_default => return Err(skipped.needed("--store")),
                Reason::Hidden if writes_plain => warn(skipped),
                Reason::Forbidden | Reason::OtherStore => warn(skipped),
                Reason::Hidden
                | Reason::Invalid
                | Reason::Credentials
                | Reason::Recipients
                | Reason::Unrelated => {}
            }
        }
        if let Some(skipped) = skipped_timer {
            let may_name_store = skipped.reason != Reason::Recipients;
            if may_name_store && uses_default {
                return Err(skipped.needed("--store"));
            }
            if (may_name_store && given.is_none()) || (writes_plain && skipped.reason != Reason::Unrelated) {
                warn(&skipped);
            }
        }
        Ok(sum.backups)
    }
}
