//! The arguments of the commands.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use clap::builder::ArgPredicate;
use clap::{Args, ValueEnum};

use super::Failure;
use super::addresses::{Secretive, daemon, without_login};
use crate::agent::options::seconds;
use crate::link::client::Client;
use crate::link::login::{Login, certificates};
use crate::types::explanation::STALE_AFTER;

/// Timeout for connecting and logging in, and for each reply.
pub(super) const TIMEOUT: Duration = Duration::from_secs(3);
/// The same for a command that waits for other daemons, the disk or the Kubernetes API server.
const LONG_TIMEOUT: Duration = Duration::from_secs(8);
/// The daemon on this host.
const DEFAULT: &str = "127.0.0.1:26379";

/// Which daemon to ask, and how to log in.
#[derive(Args, Clone, Debug)]
pub struct ConnectArgs {
    /// Address of a vedette, redis-sentinel or valkey-sentinel. [default: the environment variable VEDETTE_AT,
    /// or 127.0.0.1:26379]
    #[arg(long, value_name = "HOST:PORT", value_parser = Secretive(daemon))]
    pub at: Option<(String, u16)>,
    /// User on the daemon.
    #[arg(long, value_name = "NAME")]
    pub sentinel_user: Option<String>,
    /// File with the daemon's password. [default: the environment variable REDISCLI_AUTH]
    #[arg(long, value_name = "FILE")]
    pub sentinel_pass_file: Option<PathBuf>,
    /// CA certificates that the daemon's certificate is verified with. Turns TLS on.
    #[arg(long, value_name = "FILE")]
    pub cacert: Option<PathBuf>,
    /// Client certificate.
    #[arg(long, value_name = "FILE", requires_all = ["cacert", "key"])]
    pub cert: Option<PathBuf>,
    /// Private key of the client certificate.
    #[arg(long, value_name = "FILE", requires_all = ["cacert", "cert"])]
    pub key: Option<PathBuf>,
}

/// The form of the output.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Output {
    /// For people.
    #[default]
    Text,
    /// For programs: the same values as the API.
    Json,
}

/// Arguments of `vedette status`.
#[derive(Args, Clone, Debug)]
pub struct StatusArgs {
    /// Show this group with all its nodes and daemons.
    pub group: Option<String>,
    /// List all groups, including the healthy ones.
    #[arg(long)]
    pub all: bool,
    /// Form of the output.
    #[arg(long, value_enum, default_value_t)]
    pub output: Output,
    /// Which daemon to ask.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// Arguments of `vedette watch`.
#[derive(Args, Clone, Debug)]
pub struct WatchArgs {
    /// The group. Without it, the events of all groups are shown.
    pub group: Option<String>,
    /// End after one failover.
    #[arg(long)]
    pub once: bool,
    /// Which daemon to ask.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// Arguments of `vedette explain`.
#[derive(Args, Clone, Debug)]
pub struct ExplainArgs {
    /// The group.
    pub group: String,
    /// Show what happens if this fails together with the primary: host:ADDRESS, node:ADDRESS:PORT or
    /// daemon:ADDRESS:PORT.
    #[arg(long, value_name = "WHAT")]
    pub without: Option<String>,
    /// Form of the output.
    #[arg(long, value_enum, default_value_t)]
    pub output: Output,
    /// Which daemon to ask.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// Arguments of `vedette doctor`.
#[derive(Args, Clone, Debug)]
pub struct DoctorArgs {
    /// Check only this group.
    pub group: Option<String>,
    /// Log in to the data nodes as this user, and check their settings, too. It needs the rights to run CONFIG GET,
    /// CLIENT LIST and ACL DRYRUN.
    #[arg(long, value_name = "NAME", default_value_if("node_pass_file", ArgPredicate::IsPresent, "default"))]
    pub node_user: Option<String>,
    /// File with that user's password, or with that of the default user. [default: the environment variable REDISCLI_AUTH]
    #[arg(long, value_name = "FILE")]
    pub node_pass_file: Option<PathBuf>,
    /// Also check the Pods: run kubectl with these options, such as '-n redis'. 'kubectl vedette doctor' always
    /// checks them.
    #[arg(long, value_name = "OPTIONS", allow_hyphen_values = true)]
    pub kubectl: Option<String>,
    /// Form of the output.
    #[arg(long, value_enum, default_value_t)]
    pub output: Output,
    /// Which daemon to ask.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// Arguments of `vedette history`.
#[derive(Args, Clone, Debug)]
pub struct HistoryArgs {
    /// Show only the failovers of this group.
    pub group: Option<String>,
    /// Show the phases of this failover.
    #[arg(requires = "group")]
    pub epoch: Option<u64>,
    /// Form of the output.
    #[arg(long, value_enum, default_value_t)]
    pub output: Output,
    /// Which daemon to ask.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// Arguments of `vedette switchover`.
#[derive(Args, Clone, Debug)]
pub struct SwitchoverArgs {
    /// The group.
    pub group: String,
    /// Promote this replica instead of the best one.
    #[arg(long, value_name = "HOST:PORT")]
    pub to: Option<String>,
    /// Reason for the switchover, recorded in the log and the history.
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    pub reason: String,
    /// Go on even if writes are lost: the primary can't hold them back, or the replica in --to lacks writes or has
    /// priority 0.
    #[arg(long)]
    pub accept_loss: bool,
    /// Don't ask for confirmation.
    #[arg(short, long)]
    pub yes: bool,
    /// How long to wait for the switchover to finish, in seconds or with a unit, such as 2m.
    #[arg(long, value_name = "TIME", default_value_t = 60, value_parser = |text: &str| seconds(text, 1..=3600))]
    pub timeout: u64,
    /// Which daemon to ask.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// Arguments of `vedette reset`.
#[derive(Args, Clone, Debug)]
pub struct ResetArgs {
    /// The group.
    pub group: String,
    /// Forget the replicas and daemons that are gone, and nothing else. The command has no other effect yet.
    #[arg(long, required = true)]
    pub stale: bool,
    /// A member is gone if it has been down and silent for this time, in seconds or with a unit, such as 1h.
    #[arg(long, value_name = "TIME", default_value_t = STALE_AFTER.as_secs())]
    #[arg(value_parser = |text: &str| seconds(text, 0..=u64::MAX))]
    pub gone_for: u64,
    /// Which daemon to ask first. It names the others.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

impl ConnectArgs {
    /// The address of the daemon.
    pub(super) fn address(&self) -> Result<(String, u16), Failure> {
        if let Some(at) = &self.at {
            return Ok(at.clone());
        }
        let given = std::env::var("VEDETTE_AT").ok().filter(|text| !text.is_empty());
        let text = given.unwrap_or_else(|| DEFAULT.to_owned());
        daemon(&text)
            .map_err(|error| Failure::Usage(format!("VEDETTE_AT is '{}': {error}", without_login(&text))))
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

    pub(super) fn login(&self) -> Result<Login, Failure> {
        /// A pipe can be read only once, and a command may log in at several places.
        static PIPED: Mutex<BTreeMap<PathBuf, Vec<Bytes>>> = Mutex::new(BTreeMap::new());
        let tls = self.cacert.as_ref().map(|_| certificates(&self.cacert, &self.cert, &self.key));
        let tls = tls.transpose().map_err(|error| Failure::Usage(error.to_string()))?;
        let (user, file) = (self.sentinel_user.clone(), self.sentinel_pass_file.as_deref());
        let mut piped = PIPED.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(passwords) = file.and_then(|path| piped.get(path)).cloned() {
            return Ok(Login { user, passwords, tls });
        }
        let login =
            Login::read(user.as_deref(), file, tls).map_err(|error| Failure::Usage(error.to_string()))?;
        piped.extend(
            file.filter(|path| !path.is_file()).map(|path| (path.to_owned(), login.passwords.clone())),
        );
        Ok(login)
    }
}
