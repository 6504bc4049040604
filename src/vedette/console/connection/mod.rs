//! The options with which every command reaches a fleet. An option beats a variable, and a variable beats the files.
//!
//! [`ConnectArgs::settle`] reads the variables and the files, and [`ConnectArgs::choose`] finds a daemon that answers.

mod backups;
mod daemon_file;
mod environment_file;
mod file;
mod fleet_conf;
mod logins;
mod machine;
mod paste;
#[cfg(test)]
mod released;
mod settings;
pub(super) mod show;
mod timer_file;

use std::io::Write as _;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use clap::Args;

pub(super) use self::backups::{DEFAULT_STORE, Merged, Needs, Newest};
pub(super) use self::daemon_file::used_by;
use self::file::{FleetFile, Reason};
use self::machine::{Found, Machine};
pub(super) use self::paste::Paste;
use self::settings::{Account, Password, Settings, Tls};
pub(super) use self::settings::{BackupSettings, StoreVariables};
use super::addresses::{DAEMON_PORT, Secretive, daemons, default_daemon};
use super::source::Source;
use super::{Failure, sentinel};
use crate::agent::options::TlsWith;
use crate::link::client::{Client, Refusal};
use crate::link::login::{Address, Login};
use crate::types::text::with_port;

/// Timeout for connecting and logging in, and for each reply.
pub(super) const TIMEOUT: Duration = Duration::from_secs(3);
/// The same for a command that waits for other daemons, the disk or the Kubernetes API server.
const LONG_TIMEOUT: Duration = Duration::from_secs(8);
/// Most daemons that are tried.
const MOST_TRIED: usize = 32;
/// How often a command that runs until it is stopped checks its daemon.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The heading of these options in the help.
const HEADING: &str = "Connection";

/// Where the fleet is, and how to log in.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct ConnectArgs {
    /// Read only this file: a fleet.conf, or a daemon's own file. [default: VEDETTE_CONFIG, or the files that 'vedette
    /// config' shows]
    #[arg(short, long, value_name = "FILE", help_heading = HEADING)]
    config: Option<PathBuf>,
    /// Addresses of vedettes or Sentinels, separated by commas. The first that answers is asked. [default: VEDETTE_AT,
    /// the file, or 127.0.0.1:26379]
    #[arg(long, value_name = "HOST[:PORT]", value_parser = Secretive(listed), help_heading = HEADING)]
    at: Vec<Listed>,
    /// User on the daemons.
    #[arg(long, value_name = "NAME", help_heading = HEADING)]
    pub(super) sentinel_user: Option<String>,
    /// File with the daemons' password. [default: VEDETTE_SENTINEL_PASS_FILE, VEDETTE_SENTINEL_PASS, REDISCLI_AUTH, or
    /// the file]
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    pub(super) sentinel_pass_file: Option<PathBuf>,
    /// User on the data nodes.
    #[arg(long, value_name = "NAME", help_heading = HEADING)]
    pub(super) node_user: Option<String>,
    /// File with the data nodes' password. [default: VEDETTE_NODE_PASS_FILE, VEDETTE_NODE_PASS, REDISCLI_AUTH, or the
    /// file]
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    pub(super) node_pass_file: Option<PathBuf>,
    /// CA certificates that the servers' certificates are verified with. Turns TLS on.
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    pub(super) cacert: Option<PathBuf>,
    /// Client certificate.
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    pub(super) cert: Option<PathBuf>,
    /// Private key of the client certificate.
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    pub(super) key: Option<PathBuf>,
    /// Where --cacert turns TLS on. [default: both]
    #[arg(long, value_name = "SERVER", num_args = 0..=1, default_missing_value = "both", help_heading = HEADING)]
    tls: Option<TlsWith>,
    /// Accept only a certificate for the host name or address that is dialed. Use it if --cacert has a public CA.
    #[arg(long, help_heading = HEADING)]
    check_names: bool,
    #[arg(skip)]
    settled: Box<Settled>,
}

/// The value of one `--at`. It is split only after a URL's password has been refused, which may have a comma.
#[derive(Clone, Debug)]
struct Listed(Vec<Address>);

fn listed(text: &str) -> Result<Listed, String> {
    daemons(text).map(Listed)
}

/// What is known after the variables and the file are read.
#[derive(Clone, Debug, Default)]
struct Settled {
    /// From the options and the variables.
    given: Settings,
    /// What is wrong with VEDETTE_AT. It is an error only for a command that asks a daemon.
    wrong_at: Option<String>,
    /// REDISCLI_AUTH, which serves both logins.
    shared: Option<Password>,
    found: Found,
    /// The place of the user's fleet.conf, which wins over all other files.
    first_file: Option<PathBuf>,
    /// The place of the timer's file, if the command reads it.
    timer_file: Option<PathBuf>,
    /// Inside a backup unit, the settings that systemd has read from that file.
    unit: Option<timer_file::Inside>,
    /// Why a server got no credentials from the files.
    withheld: Arc<OnceLock<String>>,
    /// The daemon that has answered.
    chosen: Arc<Mutex<Option<Address>>>,
    /// The group whose data nodes the command uses.
    group: Option<String>,
}

/// Whether a command reads the backup timer's file, and for which group.
#[derive(Clone, Copy)]
enum Timer<'a> {
    Ignored,
    Read { group: Option<&'a str> },
}

impl ConnectArgs {
    /// For a command that has only `--config`.
    pub(super) fn of_file(config: Option<PathBuf>) -> Self {
        Self { config, ..Self::default() }
    }

    /// For a command that has this one daemon in `--at`.
    pub(super) fn of_daemon(at: Option<Address>) -> Self {
        Self { at: at.into_iter().map(|one| Listed(vec![one])).collect(), ..Self::default() }
    }

    /// Reads the variables and the files.
    pub(super) fn settle(&mut self) -> Result<(), Failure> {
        self.settle_on(&Machine::new(&variable, &has_default_daemon), Timer::Ignored)?;
        self.check_readable()
    }

    /// For the proxy, which only warns of an unreadable file, because its clients have an outage if it doesn't start.
    pub(super) fn settle_for_proxy(&mut self) -> Result<(), Failure> {
        self.settle_on(&Machine::new(&variable, &has_default_daemon), Timer::Ignored)?;
        if let Err(failure) = self.check_readable() {
            warn(&failure);
        }
        Ok(())
    }

    /// Also reads the timer's file. [`Self::backups`] reports the files that can't be read.
    pub(super) fn settle_for_backups(&mut self, group: Option<&str>) -> Result<(), Failure> {
        self.settle_on(&Machine::new(&variable, &has_default_daemon), Timer::Read { group })
    }

    /// Fails if an unreadable file may name other daemons than those that the command would ask.
    fn check_readable(&self) -> Result<(), Failure> {
        let has_own = self.own_file().is_some_and(|file| file.settings != Settings::default());
        if has_own || !self.settled.given.at.is_empty() {
            return Ok(());
        }
        let forbidden = self.settled.found.skipped.iter().find(|file| file.reason == Reason::Forbidden);
        forbidden.map_or(Ok(()), |file| Err(file.needed("--at")))
    }

    /// The files that apply, in the order of their precedence.
    fn files(&self) -> impl Iterator<Item = &FleetFile> {
        self.settled.found.files.iter()
    }

    fn own_file(&self) -> Option<&FleetFile> {
        self.files().find(|file| Some(&file.path) == self.settled.first_file.as_ref())
    }

    fn file_with_addresses(&self) -> Option<&FleetFile> {
        self.files().find(|file| !file.settings.at.is_empty())
    }

    /// The group of the local daemon, if it has only one.
    fn only_filed_group(&self) -> Option<String> {
        let groups = &self.files().find_map(|file| file.daemon.as_ref())?.groups;
        if groups.len() == 1 { groups.keys().next().cloned() } else { None }
    }

    fn settle_on(&mut self, machine: &Machine<'_>, timer: Timer<'_>) -> Result<(), Failure> {
        let (options, variables) = (self.options(), Settings::of_variables(machine.variable)?);
        let given = Settings {
            at: options.at,
            daemons: options.daemons.or(variables.daemons),
            nodes: options.nodes.or(variables.nodes),
            tls: options.tls.or(variables.tls),
        };
        let mut settled = Settled { given, ..Settled::default() };
        if settled.given.at.is_empty() {
            match settings::addresses(machine.variable) {
                Ok(at) => settled.given.at = at,
                Err(why) => settled.wrong_at = Some(why),
            }
        }
        settled.shared =
            (machine.variable)("REDISCLI_AUTH").map(|text| Password::Variable("REDISCLI_AUTH", text.into()));
        settled.unit = timer_file::of_unit(machine.variable, &machine.timer_file);
        match self.config.clone().or_else(|| (machine.variable)("VEDETTE_CONFIG").map(PathBuf::from)) {
            Some(path) => settled.found = Found::named(&path)?,
            None => {
                let mut of_timer = None;
                if let Timer::Read { group } = timer
                    && settled.unit.is_none()
                {
                    settled.timer_file = Some(machine.timer_file.clone());
                    // `backups` reports an error, because it knows whether the command depends on this file.
                    of_timer =
                        timer_file::read(&machine.timer_file, group).ok().and_then(|units| units.timer);
                }
                settled.first_file = machine.fleet_files.iter().rev().nth(1).cloned();
                settled.found = machine.find(&settled.given.at, of_timer)?;
            }
        }
        *self.settled = settled;
        self.tls_settings(None).check()
    }

    /// What the command line says.
    fn options(&self) -> Settings {
        let account = |user: &Option<String>, file: &Option<PathBuf>| Account {
            user: user.clone(),
            password: file.clone().map(Password::File),
        };
        Settings {
            at: self.at.iter().flat_map(|listed| listed.0.clone()).collect(),
            daemons: account(&self.sentinel_user, &self.sentinel_pass_file),
            nodes: account(&self.node_user, &self.node_pass_file),
            tls: Tls {
                cacert: self.cacert.clone(),
                cert: self.cert.clone(),
                key: self.key.clone(),
                with: self.tls,
                checks_names: self.check_names,
            },
        }
    }

    /// The daemons, in the order in which they are tried. Never empty.
    pub(super) fn addresses(&self) -> Result<Vec<Address>, Failure> {
        let Settled { given, wrong_at, group, .. } = &*self.settled;
        if let Some(why) = wrong_at {
            return Err(Failure::Usage(why.clone()));
        }
        let filed =
            self.file_with_addresses().map(|file| file.daemons_of(group.as_deref())).unwrap_or_default();
        let mut lists = [given.at.clone(), filed].into_iter();
        Ok(lists.find(|list| !list.is_empty()).unwrap_or_else(|| vec![default_daemon()]))
    }

    /// The groups of the daemon whose file gives the addresses, and the file's name. Another daemon may have other groups.
    pub(super) fn filed_groups(&self) -> Option<(Vec<String>, String)> {
        let file = self.file_with_addresses()?;
        let groups = &file.daemon.as_ref()?.groups;
        let applies = self.settled.given.at.is_empty() && !groups.is_empty();
        applies.then(|| (groups.keys().cloned().collect(), format!("'{}'", file.path.display())))
    }

    /// The address of the daemon that is asked.
    pub(super) fn address(&self) -> Result<Address, Failure> {
        let chosen = self.settled.chosen.lock().unwrap_or_else(PoisonError::into_inner).clone();
        chosen.map_or_else(|| Ok(self.addresses()?.swap_remove(0)), Ok)
    }

    /// Whether the user has named a daemon. A daemon's file that is only found doesn't count.
    pub(super) fn names_daemon(&self) -> bool {
        let Settled { given, wrong_at, .. } = &*self.settled;
        let names = |file: &FleetFile| {
            let is_only_found = file.is_default && file.is_of_service();
            !is_only_found && !file.settings.at.is_empty()
        };
        !given.at.is_empty() || wrong_at.is_some() || self.files().any(names)
    }

    /// The same logins at another daemon.
    pub(super) fn to(&self, address: Address) -> Self {
        let mut other = self.clone();
        other.settled.chosen = Arc::new(Mutex::new(Some(address)));
        other
    }

    /// Finds the first daemon that answers. Only PING is sent, so no change is ever sent to a second daemon.
    pub(super) async fn choose(&mut self) -> Result<(), Failure> {
        let all = self.addresses()?;
        if all.len() > 1 {
            self.choose_among(&all).await?;
        }
        self.drop_needless_user().await
    }

    async fn choose_among(&self, all: &[Address]) -> Result<(), Failure> {
        let (login, mut silent) = (self.login()?, Vec::new());
        for at in all.iter().take(MOST_TRIED) {
            let name = with_port(&at.0, at.1);
            let Some(why) = silence(&login, at).await else {
                if !silent.is_empty() {
                    // There is no other place to report a failed write.
                    let _ = writeln!(
                        std::io::stderr(),
                        "vedette: asking {name}; no answer from {}",
                        silent.join("; ")
                    );
                }
                *self.settled.chosen.lock().unwrap_or_else(PoisonError::into_inner) = Some(at.clone());
                return Ok(());
            };
            silent.push(format!("{name}: {why}"));
        }
        Err(Failure::NoAnswer(format!("no daemon answers at {}", silent.join("; "))))
    }

    /// Changes to another daemon whenever the chosen one doesn't answer. Never returns.
    pub(super) async fn keep_choosing(&self) -> std::convert::Infallible {
        let all = self.addresses().unwrap_or_default();
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            if all.len() > 1
                && let (Ok(login), Ok(at)) = (self.login(), self.address())
                && silence(&login, &at).await.is_some()
            {
                // The command itself reports that no daemon answers.
                let _ = self.choose_among(&all).await;
            }
        }
    }

    /// Fails if the daemon on this machine doesn't answer, unless the user has asked for other daemons. A rolling restart
    /// must not go on to the next machine just because another daemon has answered.
    pub(super) async fn check_local_daemon(&self) -> Result<(), Failure> {
        let Some(file) = &self.settled.found.local_daemon else { return Ok(()) };
        let (Some(daemon), Some(local)) = (&file.daemon, file.own_address()) else { return Ok(()) };
        if !self.settled.given.at.is_empty() || self.address()? == *local {
            return Ok(());
        }
        let anonymous = Login { tls: self.login()?.tls, ..Login::default() };
        let Some(why) = silence(&anonymous, local).await else { return Ok(()) };
        if file.is_default && !self.is_in_fleet(daemon).await? {
            return Ok(());
        }
        Err(Failure::NoAnswer(format!(
            "the local daemon of '{}' doesn't answer at {}: {why}. Start it, or ask only other daemons with --at",
            file.path.display(),
            with_port(&local.0, local.1)
        )))
    }

    /// Whether an `at` line or the answering daemon lists this daemon. A retired one may have left its file behind.
    async fn is_in_fleet(&self, daemon: &daemon_file::Daemon) -> Result<bool, Failure> {
        let confs = self.files().filter(|file| !file.is_of_service());
        if confs.flat_map(|file| &file.settings.at).any(|at| daemon.is_at(at)) {
            return Ok(true);
        }
        let mut source = Source::new(self)?;
        for group in daemon.groups.keys() {
            let may_be_listed = match source.ask(&["SENTINEL", "SENTINELS", group]).await? {
                Ok(reply) => sentinel::addresses(&reply).iter().any(|at| daemon.is_at(at)),
                Err(refusal) => !refusal.contains("No such master"),
            };
            if may_be_listed {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Adds to a failed login why files weren't used.
    pub(super) fn explain(&self, failure: Failure) -> Failure {
        let Failure::NoAnswer(text) = failure else { return failure };
        let mut sentences = vec![text];
        sentences.extend(self.settled.found.skipped.iter().map(ToString::to_string));
        sentences.extend(self.settled.withheld.get().cloned());
        Failure::NoAnswer(sentences.join(". "))
    }

    /// A client of the daemon.
    pub(super) fn client(&self) -> Result<Client, Failure> {
        self.client_within(TIMEOUT)
    }

    /// A client for commands that take longer.
    pub(super) fn patient_client(&self) -> Result<Client, Failure> {
        self.client_within(LONG_TIMEOUT)
    }

    fn client_within(&self, limit: Duration) -> Result<Client, Failure> {
        let at = self.address()?;
        Ok(self.login()?.client_within(&at, limit).with_patient_lookup())
    }
}

/// Whether a file has the directives of a daemon. `port` alone doesn't count, because ~/.ssh/config has it, too.
pub(crate) fn is_daemon_file(path: &Path) -> bool {
    let names = fleet_conf::names(&file::read_text(path).unwrap_or_default());
    names.contains("sentinel") || names.contains("vedette")
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|text| !text.is_empty())
}

fn has_default_daemon() -> bool {
    TcpStream::connect_timeout(&SocketAddr::from((Ipv4Addr::LOCALHOST, DAEMON_PORT)), TIMEOUT).is_ok()
}

pub(super) fn warn(text: &dyn std::fmt::Display) {
    // There is no other place to report a failed write.
    let _ = writeln!(std::io::stderr(), "vedette: {text}");
}

/// Why a daemon is of no use. One that refuses the login counts as an answer: the command then names the login.
async fn silence(login: &Login, at: &Address) -> Option<String> {
    let error = login.client_within(at, TIMEOUT).with_patient_lookup().ask(&["PING"]).await.err()?;
    let is_silent = matches!(
        error.refusal(),
        None | Some(Refusal::Tls | Refusal::TooManyClients | Refusal::ProtectedMode)
    );
    let hint = error.hint("--sentinel-pass-file").map(|hint| format!(" ({hint})")).unwrap_or_default();
    is_silent.then(|| format!("{error}{hint}"))
}

#[cfg(test)]
mod tests;
