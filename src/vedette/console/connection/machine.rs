//! Finds the configuration files of a machine, and decides which of them belong to the fleet that a command asks.
//!
//! The files add to each other, and the first that has a setting wins: the user's `fleet.conf`, the machine's, the local
//! daemon's file, and the backup timer's file.
//!
//! A file's credentials go only to its own daemons. These are the ones that it lists or, if it lists none, those of the
//! next file. For example, a user's `at staging` gets no password from the file of a production daemon.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use super::file::{FleetFile, Reason, Skipped, unlisted};
use super::settings::{Settings, Variables};
use crate::console::Failure;
use crate::console::addresses::{default_daemon, is_same};
use crate::link::login::{Address, certificates};

const SYSTEM_FILE: &str = "/etc/vedette/fleet.conf";
const DAEMON_FILES: [&str; 3] =
    ["/etc/vedette/sentinel.conf", "/etc/redis/sentinel.conf", "/etc/valkey/sentinel.conf"];
const TIMER_FILE: &str = "/etc/default/vedette-backup";

/// The machine that a command runs on. Tests replace it.
pub(super) struct Machine<'a> {
    pub(super) variable: Variables<'a>,
    /// The places of `fleet.conf`, the first one first.
    pub(super) fleet_files: Vec<PathBuf>,
    pub(super) daemon_files: Vec<PathBuf>,
    pub(super) timer_file: PathBuf,
    /// Whether a server listens at the default address.
    pub(super) has_default_daemon: &'a dyn Fn() -> bool,
    /// Whether a running daemon was started with this file.
    pub(super) is_in_use: &'a dyn Fn(&Path) -> bool,
}

/// The files of a command.
#[derive(Clone, Debug, Default)]
pub(super) struct Found {
    /// In the order of their precedence, and without the settings that belong to another fleet.
    pub(super) files: Vec<FleetFile>,
    pub(super) skipped: Vec<Skipped>,
    /// Each readable `fleet.conf`, including those of other fleets.
    pub(super) confs: Vec<FleetFile>,
    /// The machine's `fleet.conf`, which is the only one that the units read.
    pub(super) system: Option<FleetFile>,
    /// The file of the daemon on this machine, if it lists a daemon of the fleet.
    pub(super) local_daemon: Option<FleetFile>,
}

impl Found {
    /// A file that the user names is the only one, and applies to any address.
    pub(super) fn named(path: &Path) -> Result<Self, Failure> {
        let file = FleetFile::named(path)?;
        let local_daemon = file.daemon.is_some().then(|| file.clone());
        Ok(Self { local_daemon, files: vec![file], ..Self::default() })
    }

    /// Adds what a file has for the daemons in `asked`. The file's own daemons are those of `owner`.
    fn add(&mut self, mut file: FleetFile, owner: &FleetFile, asked: &[Address]) {
        let Some(other) = asked.iter().find(|one| !owner.has_daemon(one)) else {
            self.files.push(file);
            return;
        };
        if !file.settings.at.is_empty() && !file.is_of_timer {
            self.skipped.push(file.skipped(unlisted(other)));
            return;
        }
        // The store and its encryption are the machine's, whichever daemon is asked.
        if file.settings != Settings::default() {
            self.skipped.push(Skipped::new(&file.path, Reason::Credentials, unlisted(other)));
        }
        file.settings = Settings::default();
        file.is_withheld = true;
        // The timer often lists only one daemon of its fleet.
        file.is_of_other_fleet = !file.is_of_timer || !asked.iter().any(|one| owner.has_daemon(one));
        self.files.push(file);
    }
}

impl<'a> Machine<'a> {
    pub(super) fn new(variable: Variables<'a>, has_default_daemon: &'a dyn Fn() -> bool) -> Self {
        let folder = |name| variable(name).map(PathBuf::from).filter(|folder| folder.is_absolute());
        let own = folder("XDG_CONFIG_HOME").or_else(|| Some(folder("HOME")?.join(".config")));
        let own = own.map(|folder| folder.join("vedette/fleet.conf"));
        Self {
            variable,
            fleet_files: own.into_iter().chain([SYSTEM_FILE.into()]).collect(),
            daemon_files: DAEMON_FILES.map(PathBuf::from).into(),
            timer_file: TIMER_FILE.into(),
            has_default_daemon,
            is_in_use: &is_in_use,
        }
    }

    /// Reads the files. `given` has the daemons in `--at` or VEDETTE_AT.
    pub(super) fn find(&self, given: &[Address], timer: Option<FleetFile>) -> Result<Found, Failure> {
        let mut found = Found::default();
        let mut confs = Vec::new();
        for path in &self.fleet_files {
            match FleetFile::found(path) {
                Ok(file) => confs.extend(file),
                Err(skipped) if skipped.reason == Reason::Invalid => return Err(skipped.failure()),
                Err(skipped) => found.skipped.push(skipped),
            }
        }
        let daemons = self.daemons(&mut found.skipped);
        let local = daemons.iter().find(|file| self.may_give_addresses(file));
        let unnamed = FleetFile::default();
        let last = local.or_else(|| timer.as_ref().filter(|file| self.may_give_addresses(file)));
        let last = last.unwrap_or(&unnamed);

        let mut asked = given.to_vec();
        if asked.is_empty() {
            asked.clone_from(&self.owner(&confs, last).settings.at);
        }
        if asked.is_empty() {
            asked.push(default_daemon());
        }
        // A file without addresses is also meant for the default one, even if the next file lists others.
        let asks_default = asked.iter().all(|one| is_same(one, &default_daemon()));
        for (index, file) in confs.iter().enumerate() {
            let owner = if asks_default { file } else { self.owner(&confs[index..], last) };
            found.add(file.clone(), owner, &asked);
        }
        let has_addresses = !given.is_empty() || found.files.iter().any(|file| !file.settings.at.is_empty());
        for file in &daemons {
            if found.files.iter().any(|earlier| earlier.daemon.is_some()) {
                found.skipped.push(file.skipped("the file of another daemon is used".to_owned()));
            } else if !has_addresses && !self.may_give_addresses(file) {
                let why = "another server has the default address. --config uses the file";
                found.skipped.push(file.skipped(why.to_owned()));
            } else {
                found.add(file.clone(), file, &asked);
            }
        }
        let system = confs.iter().find(|conf| Some(&conf.path) == self.fleet_files.last());
        if let Some(file) = &timer {
            let mut owners = std::iter::once(file).chain(system);
            found.add(file.clone(), owners.find(|one| !one.settings.at.is_empty()).unwrap_or(last), &asked);
        }
        let related = daemons.iter().filter(|file| asked.iter().any(|one| file.has_daemon(one)));
        found.local_daemon = found.files.iter().chain(related).find(|file| file.daemon.is_some()).cloned();
        found.system = system.cloned();
        found.confs = confs;
        Ok(found)
    }

    /// The file that lists the daemons of the first of `confs`. `last` follows them.
    fn owner<'f>(&self, confs: &'f [FleetFile], last: &'f FleetFile) -> &'f FleetFile {
        let Some(index) = confs.iter().position(|file| !file.settings.at.is_empty()) else { return last };
        // Credentials without an address are those of the local daemon, if there is one.
        let has_credentials = confs[..index].iter().any(|file| file.settings != Settings::default());
        let lists_local = confs[index].settings.at.iter().all(|one| last.has_daemon(one))
            || confs[index].has_daemon(&default_daemon());
        if has_credentials && !lists_local && (last.daemon.is_some() || (self.has_default_daemon)()) {
            return last;
        }
        &confs[index]
    }

    /// The file of a service doesn't divert commands from a server at the default address.
    fn may_give_addresses(&self, file: &FleetFile) -> bool {
        let is_at_default = match &file.daemon {
            Some(daemon) => daemon.is_at(&default_daemon()),
            None => file.has_daemon(&default_daemon()),
        };
        is_at_default || !(self.has_default_daemon)()
    }

    /// The usable files of daemons. Those that a daemon has run with come first.
    ///
    /// An unusable one is no error, because it is private to its daemon and has no setting that a command could lack
    /// unnoticed. A failed connection names it.
    fn daemons(&self, skipped: &mut Vec<Skipped>) -> Vec<FleetFile> {
        let mut files: Vec<FleetFile> = Vec::new();
        for path in &self.daemon_files {
            match FleetFile::found(path) {
                Ok(None) => {}
                Ok(Some(file)) => match defect(&file) {
                    Some(why) => skipped.push(file.skipped(why)),
                    None => files.push(file),
                },
                Err(error) => skipped.push(Skipped { reason: Reason::Unrelated, ..error }),
            }
        }
        files.sort_by_key(|file| !file.has_run());
        // A migration leaves two files for one port.
        for index in 1..files.len() {
            let port = files[index].own_address().map(|own| own.1);
            let rival = files[..index].iter().position(|file| file.own_address().map(|own| own.1) == port);
            if let Some(rival) = rival
                && (self.is_in_use)(&files[index].path)
                && !(self.is_in_use)(&files[rival].path)
            {
                files.swap(rival, index);
            }
        }
        files
    }
}

/// Why a daemon's file is of no use to a command.
fn defect(file: &FleetFile) -> Option<String> {
    let defaults = Settings { at: vec![default_daemon()], ..Settings::default() };
    if !file.has_run() && file.settings == defaults && file.node_accounts().all(|one| one.is_empty()) {
        return Some("no daemon has run with it".to_owned());
    }
    let tls = &file.settings.tls;
    tls.with?;
    certificates(&tls.cacert, &tls.cert, &tls.key).err().map(|error| error.to_string())
}

/// Whether a visible process is a daemon with this file as its first argument.
fn is_in_use(path: &Path) -> bool {
    let Ok(path) = path.canonicalize() else { return false };
    let mut processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    processes.any(|process| file_of_process(&process.path()).as_ref() == Some(&path))
}

fn file_of_process(process: &Path) -> Option<PathBuf> {
    let line = fs::read(process.join("cmdline")).ok()?;
    let mut words = line.split(|byte| *byte == 0).map(|word| Path::new(OsStr::from_bytes(word)));
    let program = words.next()?.file_name()?.to_str()?;
    if !program.contains("vedette") && !program.ends_with("-sentinel") {
        return None;
    }
    process.join("cwd").join(words.next()?).canonicalize().ok()
}
