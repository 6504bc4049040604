//! One configuration file: a `fleet.conf`, a daemon's file, or the environment file of the backup timer.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use super::daemon_file::{self, Daemon};
use super::fleet_conf;
use super::settings::{Account, BackupSettings, Password, Settings};
use crate::console::Failure;
use crate::console::addresses::{default_daemon, is_same};
use crate::files::text::decode;
use crate::files::{self, LARGEST_CONFIG};
use crate::link::login::Address;
use crate::types::text::with_port;

#[derive(Clone, Debug, Default)]
pub(super) struct FleetFile {
    pub(super) path: PathBuf,
    /// The user hasn't named it.
    pub(super) is_default: bool,
    pub(super) is_of_timer: bool,
    /// A unit with `--config` reads no other file.
    pub(super) has_config: bool,
    /// Its addresses and credentials have been removed, because it doesn't list all daemons that the command asks.
    pub(super) is_withheld: bool,
    /// The command asks other daemons than its own, so it only supplies the store.
    pub(super) is_of_other_fleet: bool,
    pub(super) settings: Settings,
    pub(super) backups: BackupSettings,
    /// The names of the settings that it has, and where each is written. The timer has up to two files.
    pub(super) places: BTreeMap<String, PathBuf>,
    /// Only for a daemon's file.
    pub(super) daemon: Option<Daemon>,
}

/// A file that a command doesn't use.
#[derive(Clone, Debug)]
pub(super) struct Skipped {
    pub(super) path: PathBuf,
    pub(super) reason: Reason,
    pub(super) why: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    /// It has a mistake, or nobody can read it.
    Invalid,
    /// It exists, and this user may not read it.
    Forbidden,
    /// This user may not enter its directory, so it may or may not exist.
    Hidden,
    /// It has the backup settings of another fleet.
    OtherStore,
    /// Only its addresses and credentials are left out.
    Credentials,
    /// It has nothing for this command.
    Unrelated,
}

impl Skipped {
    pub(super) fn new(path: &Path, reason: Reason, why: String) -> Self {
        Self { path: path.to_owned(), reason, why }
    }

    pub(super) fn invalid(path: &Path, why: impl fmt::Display) -> Self {
        Self::new(path, Reason::Invalid, why.to_string())
    }

    pub(super) fn failure(&self) -> Failure {
        Failure::Usage(format!("failed to use the configuration '{}': {}", self.path.display(), self.why))
    }

    /// The error of a command that may need a setting from this file. `options` would replace the file.
    pub(super) fn needed(&self, options: &str) -> Failure {
        Failure::Usage(format!(
            "{}. Make it readable, or give {options}. With --config /dev/null no file is read",
            self.failure()
        ))
    }
}

impl fmt::Display for Skipped {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let part = if self.reason == Reason::Credentials { "The login in " } else { "" };
        write!(out, "{part}'{}' was not used: {}", self.path.display(), self.why)
    }
}

/// Why a default file isn't used for a server.
pub(super) fn unlisted((host, port): &Address) -> String {
    format!("it doesn't list {}. --config uses it for any address", with_port(host, port))
}

/// The content of a file, in UTF-8.
pub(super) fn read_text(path: &Path) -> Result<Vec<u8>, Skipped> {
    match files::read(path, LARGEST_CONFIG).and_then(|bytes| Ok(decode(&bytes)?.into_owned())) {
        Ok(text) => Ok(text),
        Err(error) if error.kind() == ErrorKind::PermissionDenied => {
            Err(Skipped::new(path, Reason::Forbidden, "this user may not read it".to_owned()))
        }
        Err(error) => Err(Skipped::invalid(path, error)),
    }
}

impl FleetFile {
    /// Reads the file in `--config` or VEDETTE_CONFIG.
    pub(super) fn named(path: &Path) -> Result<Self, Failure> {
        Self::read(path).map_err(|error| error.failure())
    }

    /// Reads the file at a default place, if there is one. A broken symbolic link counts as a file.
    pub(super) fn found(path: &Path) -> Result<Option<Self>, Skipped> {
        let Err(error) = path.symlink_metadata() else { return Ok(Some(Self::read(path)?.into_default())) };
        // If even the directory is invisible, it is in the home of another user, as after `su`.
        if error.kind() == ErrorKind::PermissionDenied && path.parent().is_some_and(Path::exists) {
            return Err(Skipped::new(
                path,
                Reason::Hidden,
                "this user may not enter its directory".to_owned(),
            ));
        }
        Ok(None)
    }

    pub(super) fn read(path: &Path) -> Result<Self, Skipped> {
        let file = Self { path: path.to_owned(), ..Self::default() };
        // The usual way to say "no file".
        if path == Path::new("/dev/null") {
            return Ok(file);
        }
        let text = read_text(path)?;
        if fleet_conf::is_of_daemon(&text) {
            let (settings, daemon) = daemon_file::read(path).map_err(|why| Skipped::invalid(path, why))?;
            return Ok(Self { settings, daemon: Some(daemon), ..file });
        }
        let whole = std::path::absolute(path).map_err(|why| Skipped::invalid(path, why))?;
        let (settings, backups) = fleet_conf::parse(&text, whole.parent().unwrap_or(&whole))
            .map_err(|why| Skipped::invalid(path, why))?;
        let places = fleet_conf::names(&text).into_iter().map(|name| (name, path.to_owned())).collect();
        Ok(Self { settings, backups, places, ..file })
    }

    pub(super) fn skipped(&self, why: String) -> Skipped {
        let has_store = self.backups != BackupSettings::default();
        Skipped::new(&self.path, if has_store { Reason::OtherStore } else { Reason::Unrelated }, why)
    }

    /// The file that has the setting `name`.
    pub(super) fn place(&self, name: &str) -> String {
        self.places.get(name).unwrap_or(&self.path).display().to_string()
    }

    /// Whether it is written for a daemon or the timer, whose users may have fewer permissions than a command needs.
    pub(super) const fn is_of_service(&self) -> bool {
        self.daemon.is_some() || self.is_of_timer
    }

    pub(super) fn has_run(&self) -> bool {
        self.daemon.as_ref().is_some_and(|daemon| daemon.has_run)
    }

    /// The address of the daemon whose file this is.
    pub(super) fn own_address(&self) -> Option<&Address> {
        self.daemon.as_ref().and(self.settings.at.first())
    }

    fn into_default(mut self) -> Self {
        self.is_default = true;
        let Some(daemon) = &mut self.daemon else { return self };
        let of_groups = daemon.groups.values_mut().map(|group| &mut group.account);
        for account in of_groups.chain([&mut self.settings.daemons]) {
            if matches!(&account.password, Some(Password::File(path)) if !path.is_file() || File::open(path).is_err())
            {
                *account = Account::default();
            }
        }
        self
    }

    pub(super) fn has_daemon(&self, at: &Address) -> bool {
        let listed = &self.settings.at;
        listed.iter().any(|one| is_same(one, at))
            || (listed.is_empty() && is_same(&default_daemon(), at))
            || self.daemon.as_ref().is_some_and(|daemon| daemon.is_at(at))
    }

    /// The daemons that may be asked about a group. A daemon's file also lists the daemons of its other groups, which may
    /// have another group of that name.
    pub(super) fn daemons_of(&self, group: Option<&str>) -> Vec<Address> {
        let Some((daemon, name)) = self.daemon.as_ref().zip(group) else { return self.settings.at.clone() };
        let others = daemon.groups.get(name).into_iter().flat_map(|group| &group.daemons);
        self.settings.at.iter().take(1).chain(others).cloned().collect()
    }

    /// The name of the group that has this data node.
    pub(super) fn group_of(&self, node: &Address) -> Option<&str> {
        let mut groups = self.daemon.iter().flat_map(|daemon| &daemon.groups);
        let found = groups.find(|(_, group)| group.nodes.iter().any(|one| is_same(one, node)));
        found.map(|(name, _)| name.as_str())
    }

    /// The login on the data nodes of a group.
    pub(super) fn node_account(&self, group: Option<&str>) -> Account {
        let Some(daemon) = &self.daemon else { return self.settings.nodes.clone() };
        group.and_then(|name| daemon.groups.get(name)).map(|group| group.account.clone()).unwrap_or_default()
    }

    /// The logins on the data nodes of all groups.
    pub(super) fn node_accounts(&self) -> impl Iterator<Item = &Account> {
        let groups = self.daemon.iter().flat_map(|daemon| daemon.groups.values());
        groups.map(|group| &group.account).chain([&self.settings.nodes])
    }
}
