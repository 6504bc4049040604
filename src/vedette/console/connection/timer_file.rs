//! Reads the environment files of the backup units, so that `restore` finds the store that they write to.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use super::environment_file::{parse, words};
use super::file::{FleetFile, Skipped, read_text};
use super::settings::{self, Account, BackupSettings, Password, Settings, StoreVariables, Variables};

const BYTE_ORDER_MARK: &str = "\u{feff}";

/// The settings that have a variable.
pub(super) const VARIABLES: [(&str, &str); 14] = [
    ("config", "VEDETTE_CONFIG"),
    ("at", "VEDETTE_AT"),
    ("sentinel-user", "VEDETTE_SENTINEL_USER"),
    ("sentinel-pass-file", "VEDETTE_SENTINEL_PASS_FILE"),
    ("sentinel-pass", "VEDETTE_SENTINEL_PASS"),
    ("node-user", "VEDETTE_NODE_USER"),
    ("node-pass-file", "VEDETTE_NODE_PASS_FILE"),
    ("node-pass", "VEDETTE_NODE_PASS"),
    ("cacert", "VEDETTE_CACERT"),
    ("cert", "VEDETTE_CERT"),
    ("key", "VEDETTE_KEY"),
    ("tls", "VEDETTE_TLS"),
    ("store", "VEDETTE_STORE"),
    ("origin", "VEDETTE_BACKUP_ORIGIN"),
];

/// The settings of both backup units. They share the variables, but each has its own options.
#[derive(Clone, Debug, Default)]
pub(super) struct Units {
    pub(super) timer: Option<FleetFile>,
    follower: Option<FleetFile>,
}

impl Units {
    /// Leaves out a continuous backup with invalid options, because it doesn't start.
    fn new(timer: Option<FleetFile>, values: &Values, path: &Path) -> Self {
        let mut follower = values.clone().into_unit("FOLLOW_OPTIONS", path).ok();
        // The writes of a group with encrypted snapshots must not be stored in plain text anywhere.
        if let (Some(follower), Some(timer)) = (&mut follower, &timer)
            && follower.backups.encrypt_to.is_empty()
            && !timer.backups.encrypt_to.is_empty()
        {
            follower.copy_recipients(timer);
        }
        Self { timer, follower }
    }

    /// Each unit, with its name for messages.
    pub(super) fn each(&self) -> impl Iterator<Item = (&'static str, &FleetFile)> {
        let both = [("the timer", &self.timer), ("the continuous backup", &self.follower)];
        both.into_iter().filter_map(|(name, unit)| Some((name, unit.as_ref()?)))
    }
}

/// What a command inside a backup unit finds in its environment.
#[derive(Clone, Debug)]
pub(super) struct Inside {
    /// The timer's OPTIONS, some of which also count as options of the continuous backup.
    pub(super) shared: BackupSettings,
    pub(super) both: Units,
}

/// Values by their names, and the file that has each.
#[derive(Clone, Default)]
struct Values {
    texts: BTreeMap<String, String>,
    places: BTreeMap<String, PathBuf>,
}

impl Values {
    fn set(&mut self, name: &str, text: String, place: &Path) {
        self.texts.insert(name.to_owned(), text);
        self.places.insert(name.to_owned(), place.to_owned());
    }

    fn get(&self, name: &str) -> Option<String> {
        self.texts.get(name).filter(|text| !text.is_empty()).cloned()
    }

    fn with_place(&self, name: &str) -> Option<(String, PathBuf)> {
        self.get(name).zip(self.places.get(name).cloned())
    }

    fn add_file(&mut self, path: &Path) -> Result<(), Skipped> {
        let content = read_text(path)?;
        // The units get only what systemd reads, and it takes a byte order mark for a part of the first name.
        let mut start = [0; BYTE_ORDER_MARK.len()];
        let is_read = std::fs::File::open(path).and_then(|mut file| file.read_exact(&mut start)).is_ok();
        let mark = if is_read && start == BYTE_ORDER_MARK.as_bytes() { BYTE_ORDER_MARK } else { "" };
        for (name, text) in parse(&format!("{mark}{}", String::from_utf8_lossy(&content))) {
            if name.starts_with(BYTE_ORDER_MARK) || name.starts_with("export ") {
                super::warn(&format!(
                    "systemd ignores a line of '{}', because it begins with 'export' or with a byte order mark",
                    path.display()
                ));
            }
            self.set(&name, text, path);
        }
        Ok(())
    }

    /// Adds the settings that the variables amount to, under the names of their options.
    fn add_settings(&mut self, options: &str) {
        for (name, variable) in VARIABLES {
            if let Some((text, place)) = self.with_place(variable) {
                self.set(name, text, &place);
            }
        }
        self.add_options(options);
    }

    /// The settings of the unit whose options are in the variable `options`.
    fn into_unit(mut self, options: &str, path: &Path) -> Result<FleetFile, Skipped> {
        self.add_settings(options);
        let mut file = FleetFile {
            path: path.to_owned(),
            is_default: true,
            is_of_timer: true,
            settings: self.settings(path)?,
            backups: self.backups(),
            places: self.places.clone(),
            ..FleetFile::default()
        };
        if let Some(config) = self.get("config") {
            let named = FleetFile::read(&Path::new("/").join(config))?;
            file.has_config = true;
            file.add_backups(&named);
            if file.settings.at.is_empty() {
                file.settings.at = named.settings.at;
            }
            file.settings.daemons = file.settings.daemons.or(named.settings.daemons);
            file.settings.nodes = file.settings.nodes.or(named.settings.nodes);
            file.settings.tls = file.settings.tls.or(named.settings.tls);
        }
        // The credentials are those of one server, which may not belong to any group.
        if self.get("node").is_some() {
            file.settings = Settings { at: file.settings.at, ..Settings::default() };
        }
        Ok(file)
    }

    fn add_options(&mut self, variable: &str) {
        let Some((line, place)) = self.with_place(variable) else { return };
        for (name, values) in options(&line) {
            self.set(&name, values.join(","), &place);
        }
    }

    fn backups(&self) -> BackupSettings {
        // An empty key is kept, so that the command refuses it instead of writing plain text.
        let keys = self.texts.get("encrypt-to").into_iter().flat_map(|keys| keys.split(','));
        BackupSettings {
            // A unit runs in the root directory.
            store: self.get("store").map(|store| super::fleet_conf::store_in(Path::new("/"), store)),
            origin: self.get("origin"),
            identity: self.get("identity").map(|path| Path::new("/").join(path)),
            encrypt_to: keys.map(str::to_owned).collect(),
            allows_http: self.texts.contains_key("allow-http"),
            uses_instance_credentials: self.texts.contains_key("instance-credentials"),
            variables: StoreVariables::among(self.texts.clone()),
        }
    }

    /// The value of the setting that a variable stands for.
    fn setting_of(&self, variable: &str) -> Option<String> {
        self.get(VARIABLES.iter().find(|(_, name)| *name == variable)?.0)
    }

    fn settings(&self, path: &Path) -> Result<Settings, Skipped> {
        let variable: Variables<'_> = &|name| self.setting_of(name);
        let mut settings = Settings::of_variables(variable).map_err(|why| Skipped::invalid(path, why))?;
        settings.at = settings::addresses(variable).map_err(|why| Skipped::invalid(path, why))?;
        settings.tls.checks_names = self.texts.contains_key("check-names");
        for account in [&mut settings.daemons, &mut settings.nodes] {
            if account.password.is_none() {
                account.password = self.get("REDISCLI_AUTH").map(|text| Password::Text(text.into()));
            }
        }
        Ok(settings)
    }
}

/// The values of each long option in a command line.
fn options(line: &str) -> BTreeMap<String, Vec<String>> {
    let mut options: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let mut rest = words(line).into_iter().take_while(|word| word != "--").peekable();
    while let Some(word) = rest.next() {
        let word = if word == "-c" { "--config" } else { &word };
        let Some(option) = word.strip_prefix("--") else { continue };
        let (name, value) = match option.split_once('=') {
            Some((name, value)) => (name, Some(value.to_owned())),
            None => (option, rest.next_if(|next| !next.starts_with('-'))),
        };
        options.entry(name.to_owned()).or_default().extend(value);
    }
    options
}

/// Returns `None` outside the backup units. `path` is the timer's file.
///
/// A unit needn't open its files, because systemd has read them as root. It is recognized by the variables that the
/// units of all releases set.
pub(super) fn of_unit(variable: Variables<'_>, path: &Path) -> Option<Inside> {
    variable("GROUP")?;
    variable("KEEP").or_else(|| variable("WINDOW"))?;
    let mut values = Values::default();
    for name in VARIABLES.map(|(_, name)| name).into_iter().chain(["OPTIONS", "FOLLOW_OPTIONS"]) {
        values.set(name, variable(name).unwrap_or_default(), path);
    }
    let both = Units::new(values.clone().into_unit("OPTIONS", path).ok(), &values, path);
    values.add_options("OPTIONS");
    Some(Inside { shared: values.backups(), both })
}

/// The files for single groups, by the names of their units' instances.
fn instances(common: &Path) -> BTreeMap<String, PathBuf> {
    let entries = common.parent().and_then(|directory| directory.read_dir().ok()).into_iter().flatten();
    let paths = entries.flatten().map(|entry| entry.path());
    paths.filter_map(|path| Some((instance_of(common, &path)?, path))).collect()
}

fn instance_of(common: &Path, path: &Path) -> Option<String> {
    Some(path.to_str()?.strip_prefix(common.to_str()?)?.strip_prefix('-')?.to_owned())
}

/// Whether a file gives its group this name, in GROUP or in `--as`.
fn names_group(path: &Path, group: &str) -> bool {
    let mut values = Values::default();
    if values.add_file(path).is_err() {
        return false;
    }
    values.add_options("FOLLOW_OPTIONS");
    values.add_options("OPTIONS");
    ["GROUP", "as"].iter().any(|name| values.get(name).as_deref() == Some(group))
}

/// The file of a group or, without a name, that of the only group that has one.
fn file_of_group(common: &Path, group: Option<&str>) -> Option<PathBuf> {
    let mut all = instances(common);
    if let Some(path) = group.and_then(|name| all.remove(name)) {
        return Some(path);
    }
    // Editors and package managers leave copies, such as NAME~ and NAME.bak.
    all.retain(|name, _| !name.contains(['~', '.']));
    match group {
        Some(group) => all.into_values().find(|path| names_group(path, group)),
        None if all.len() == 1 => all.into_values().next(),
        None => None,
    }
}

/// Reads the file for all groups, and then the group's own, as the units do.
pub(super) fn read(common: &Path, group: Option<&str>) -> Result<Units, Skipped> {
    let mut values = Values::default();
    let mut last = None;
    if common.symlink_metadata().is_ok() {
        values.add_file(common)?;
        last = Some(common.to_owned());
    }
    let needs_own = group.is_some() || values.clone().into_unit("OPTIONS", common)?.backups.store.is_none();
    if needs_own && let Some(own) = file_of_group(common, group) {
        values.add_file(&own)?;
        last = Some(own);
    }
    let Some(path) = last else { return Ok(Units::default()) };
    let mut timer = values.clone().into_unit("OPTIONS", &path)?;
    // If the file is for one group, no other group's servers get its password.
    let owner = values.get("GROUP").or_else(|| instance_of(common, &path));
    if owner.is_some() && owner.as_deref() != group {
        timer.settings.nodes = Account::default();
    }
    Ok(Units::new(Some(timer), &values, &path))
}
