//! Finds and reads the file that says where the fleet is.
//!
//! A file that the user names always applies. A default file applies only to its own fleet, so that its passwords reach
//! no other server:
//!
//! - Each daemon in `--at` or VEDETTE_AT must be in the file.
//! - Without such an address, a daemon's file gives way to another server at 127.0.0.1:26379, the default address.
//! - A daemon's file is skipped if it or its certificates can't be read. So is a password file that it names.

use std::fs::File;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use super::daemon_file::{self, Daemon};
use super::fleet_conf;
use super::settings::{Account, BackupSettings, Password, Settings, Variables};
use crate::console::Failure;
use crate::console::addresses::{default_daemon, is_same};
use crate::files::text::decode;
use crate::files::{self, LARGEST_CONFIG};
use crate::link::login::{Address, certificates};
use crate::types::text::with_port;

const SYSTEM_FILE: &str = "/etc/vedette/fleet.conf";
const DAEMON_FILES: [&str; 3] =
    ["/etc/vedette/sentinel.conf", "/etc/redis/sentinel.conf", "/etc/valkey/sentinel.conf"];

#[derive(Clone, Debug, Default)]
pub(super) struct FleetFile {
    pub(super) path: PathBuf,
    /// The user hasn't named it.
    pub(super) is_default: bool,
    pub(super) settings: Settings,
    pub(super) backups: BackupSettings,
    /// `None` for a `fleet.conf`.
    pub(super) daemon: Option<Daemon>,
}

/// The machine that a command runs on. Tests replace it.
pub(super) struct Machine<'a> {
    pub(super) variable: Variables<'a>,
    /// The places of `fleet.conf`, the first one first.
    pub(super) fleet_files: Vec<PathBuf>,
    pub(super) daemon_files: Vec<PathBuf>,
    /// Whether a server listens at the default address.
    pub(super) has_default_daemon: &'a dyn Fn() -> bool,
}

/// The result of the search for a default file.
#[derive(Default)]
pub(super) struct Found {
    pub(super) file: Option<FleetFile>,
    /// Why the first file that exists isn't used.
    pub(super) skipped: Option<String>,
    /// That file has settings for backups.
    pub(super) skips_backups: bool,
}

impl<'a> Machine<'a> {
    pub(super) fn new(variable: Variables<'a>, has_default_daemon: &'a dyn Fn() -> bool) -> Self {
        let folder = |name| variable(name).map(PathBuf::from).filter(|folder| folder.is_absolute());
        let own = folder("XDG_CONFIG_HOME").or_else(|| Some(folder("HOME")?.join(".config")));
        let own = own.map(|folder| folder.join("vedette/fleet.conf"));
        let fleet_files = own.into_iter().chain([SYSTEM_FILE.into()]).collect();
        Self {
            variable,
            fleet_files,
            daemon_files: DAEMON_FILES.map(PathBuf::from).into(),
            has_default_daemon,
        }
    }

    /// The first default file that applies to the daemons in `at`.
    pub(super) fn find(&self, at: &[Address]) -> Result<Found, Failure> {
        let mut found = Found::default();
        for path in self.fleet_files.iter().chain(&self.daemon_files).filter(|path| path.exists()) {
            let is_for_commands = self.fleet_files.contains(path);
            let why = match FleetFile::read(path) {
                Ok(file) => match self.obstacle(&file, at) {
                    None => return Ok(Found { file: Some(file.into_default()), ..Found::default() }),
                    Some(why) => {
                        found.skips_backups |= file.backups != BackupSettings::default();
                        why
                    }
                },
                Err(Unusable::Forbidden) => "this user may not read it".to_owned(),
                Err(error) if is_for_commands => return Err(error.about(path)),
                Err(Unusable::Wrong(why)) => why,
            };
            found.skipped.get_or_insert_with(|| format!("'{}' was not used: {why}", path.display()));
        }
        Ok(found)
    }

    /// Why a default file doesn't apply.
    fn obstacle(&self, file: &FleetFile, at: &[Address]) -> Option<String> {
        if let Some(other) = at.iter().find(|one| !file.has_daemon(one)) {
            return Some(unlisted(other));
        }
        let daemon = file.daemon.as_ref()?;
        if at.is_empty() && !daemon.is_at(&default_daemon()) && (self.has_default_daemon)() {
            return Some("another server has the default address. --config uses the file".to_owned());
        }
        let tls = &file.settings.tls;
        tls.with
            .and_then(|_| certificates(&tls.cacert, &tls.cert, &tls.key).err())
            .map(|error| error.to_string())
    }
}

/// Why a default file isn't used for a server.
pub(super) fn unlisted((host, port): &Address) -> String {
    format!("it doesn't list {}. --config uses it for any address", with_port(host, port))
}

enum Unusable {
    Forbidden,
    Wrong(String),
}

impl Unusable {
    fn about(self, path: &Path) -> Failure {
        let why = match self {
            Self::Forbidden => "this user may not read it".to_owned(),
            Self::Wrong(why) => why,
        };
        Failure::Usage(format!("failed to use the configuration '{}': {why}", path.display()))
    }
}

impl FleetFile {
    /// Reads the file in `--config` or VEDETTE_CONFIG.
    pub(super) fn named(path: &Path) -> Result<Self, Failure> {
        // The usual way to say "no file".
        if path == Path::new("/dev/null") {
            return Ok(Self { path: path.to_owned(), ..Self::default() });
        }
        Self::read(path).map_err(|error| error.about(path))
    }

    fn read(path: &Path) -> Result<Self, Unusable> {
        let unreadable = |error: std::io::Error| {
            if error.kind() == ErrorKind::PermissionDenied {
                Unusable::Forbidden
            } else {
                Unusable::Wrong(error.to_string())
            }
        };
        let bytes = files::read(path, LARGEST_CONFIG).map_err(unreadable)?;
        let text = decode(&bytes).map_err(unreadable)?;
        let file = Self { path: path.to_owned(), ..Self::default() };
        if fleet_conf::is_of_daemon(&text) {
            let (settings, daemon) = daemon_file::read(path).map_err(Unusable::Wrong)?;
            return Ok(Self { settings, daemon: Some(daemon), ..file });
        }
        let whole = std::path::absolute(path).map_err(unreadable)?;
        let (settings, backups) =
            fleet_conf::parse(&text, whole.parent().unwrap_or(&whole)).map_err(Unusable::Wrong)?;
        Ok(Self { settings, backups, ..file })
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

    fn has_daemon(&self, at: &Address) -> bool {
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
