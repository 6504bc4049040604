//! What the options, the variables or a file say about a fleet.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

use bytes::Bytes;

use crate::agent::options::TlsWith;
use crate::console::Failure;
use crate::console::addresses::{daemons, without_login};
use crate::link::login::{Address, passwords};

/// Reads an environment variable. An empty one counts as unset.
pub(super) type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Settings {
    pub(super) at: Vec<Address>,
    pub(super) daemons: Account,
    pub(super) nodes: Account,
    pub(super) tls: Tls,
}

/// A user and a password.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Account {
    pub(super) user: Option<String>,
    pub(super) password: Option<Password>,
}

#[derive(Clone, PartialEq, Eq)]
pub(super) enum Password {
    File(PathBuf),
    /// The name of a variable, and its value.
    Variable(&'static str, Bytes),
    /// It is written in a daemon's configuration.
    Text(Bytes),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Tls {
    pub(super) cacert: Option<PathBuf>,
    pub(super) cert: Option<PathBuf>,
    pub(super) key: Option<PathBuf>,
    pub(super) with: Option<TlsWith>,
    pub(super) checks_names: bool,
}

/// The settings of a file for `backup` and `restore`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::console) struct BackupSettings {
    pub(in crate::console) store: Option<String>,
    pub(in crate::console) origin: Option<String>,
    pub(in crate::console) identity: Option<PathBuf>,
    pub(in crate::console) encrypt_to: Vec<String>,
    pub(in crate::console) allows_http: bool,
    pub(in crate::console) uses_instance_credentials: bool,
    pub(in crate::console) variables: StoreVariables,
}

/// The variables with the keys and the endpoint of an object storage.
#[derive(Clone, Default, PartialEq, Eq)]
pub(in crate::console) struct StoreVariables(pub(super) BTreeMap<String, String>);

impl StoreVariables {
    const PREFIXES: [&str; 4] = ["AWS_", "GOOGLE_", "AZURE_", "VEDETTE_STORE_CA"];

    pub(super) fn among(all: impl IntoIterator<Item = (String, String)>) -> Self {
        let set = all.into_iter().filter(|(_, value)| !value.is_empty());
        Self(set.filter(|(name, _)| Self::PREFIXES.iter().any(|prefix| name.starts_with(prefix))).collect())
    }

    pub(in crate::console) fn of_process() -> Self {
        let all = std::env::vars_os();
        Self::among(all.filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok())))
    }

    /// The variables of a file that complete those of the environment, `own`.
    ///
    /// Two sets of keys are never mixed: with AWS_PROFILE in the environment, the file adds only its endpoint and region.
    /// If the environment has another endpoint, the file adds nothing.
    pub(in crate::console) fn missing_in(&self, own: &Self) -> Vec<(String, String)> {
        let mut missing = Vec::new();
        for prefix in Self::PREFIXES {
            if own.of(prefix).any(|(name, value)| is_endpoint(name) && self.0.get(name) != Some(value)) {
                continue;
            }
            let has_keys = own.of(prefix).any(|(name, _)| is_credential(name));
            for (name, value) in self.of(prefix) {
                let is_replaced = own.0.contains_key(name) || (has_keys && is_credential(name));
                if !is_replaced {
                    missing.push((name.clone(), value.clone()));
                }
            }
        }
        missing
    }

    fn of(&self, prefix: &'static str) -> impl Iterator<Item = (&String, &String)> {
        self.0.iter().filter(move |(name, _)| name.starts_with(prefix))
    }
}

fn is_endpoint(variable: &str) -> bool {
    ["ENDPOINT", "BASE_URL", "ACCOUNT_NAME"].iter().any(|part| variable.contains(part))
}

fn is_credential(variable: &str) -> bool {
    let parts = ["KEY", "TOKEN", "PROFILE", "CREDENTIALS", "SERVICE_ACCOUNT", "ROLE", "CLIENT"];
    parts.iter().any(|part| variable.contains(part)) && !variable.contains("_SSE_")
}

impl std::fmt::Debug for StoreVariables {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_list().entries(self.0.keys()).finish()
    }
}

impl Settings {
    /// All but the addresses, which [`addresses`] reads.
    pub(super) fn of_variables(variable: Variables<'_>) -> Result<Self, Failure> {
        let path = |name| variable(name).map(PathBuf::from);
        let account = |user, file, text: &'static str| Account {
            user: variable(user),
            password: path(file)
                .map(Password::File)
                .or_else(|| variable(text).map(|value| Password::Variable(text, value.into()))),
        };
        let wrong = |why| Failure::Usage(format!("VEDETTE_TLS is wrong: {why}"));
        Ok(Self {
            at: Vec::new(),
            daemons: account("VEDETTE_SENTINEL_USER", "VEDETTE_SENTINEL_PASS_FILE", "VEDETTE_SENTINEL_PASS"),
            nodes: account("VEDETTE_NODE_USER", "VEDETTE_NODE_PASS_FILE", "VEDETTE_NODE_PASS"),
            tls: Tls {
                cacert: path("VEDETTE_CACERT"),
                cert: path("VEDETTE_CERT"),
                key: path("VEDETTE_KEY"),
                with: variable("VEDETTE_TLS").as_deref().map(tls_with).transpose().map_err(wrong)?,
                checks_names: false,
            },
        })
    }
}

/// The daemons in VEDETTE_AT.
pub(super) fn addresses(variable: Variables<'_>) -> Result<Vec<Address>, String> {
    let Some(text) = variable("VEDETTE_AT") else { return Ok(Vec::new()) };
    daemons(&text).map_err(|why| format!("VEDETTE_AT is '{}': {why}", without_login(&text)))
}

pub(super) fn tls_with(text: &str) -> Result<TlsWith, String> {
    if text.eq_ignore_ascii_case("yes") {
        return Ok(TlsWith::Both);
    }
    clap::ValueEnum::from_str(text, true)
        .map_err(|_| format!("expected both, node or vedettes, not '{text}'"))
}

impl Account {
    /// Takes from `other` what this one lacks.
    pub(super) fn or(self, other: Self) -> Self {
        Self { user: self.user.or(other.user), password: self.password.or(other.password) }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.user.is_none() && self.password.is_none()
    }
}

impl Tls {
    /// Takes from `other` what this one lacks.
    pub(super) fn or(self, other: Self) -> Self {
        Self {
            cacert: self.cacert.or(other.cacert),
            cert: self.cert.or(other.cert),
            key: self.key.or(other.key),
            with: self.with.or(other.with),
            checks_names: self.checks_names || other.checks_names,
        }
    }

    pub(super) fn check(&self) -> Result<(), Failure> {
        let needs_authority = self.cert.is_some() || self.with.is_some() || self.checks_names;
        let why = if self.cert.is_some() != self.key.is_some() {
            "--cert and --key belong together, and one of them is missing"
        } else if needs_authority && self.cacert.is_none() {
            "--cert, --key, --tls and --check-names need --cacert FILE"
        } else {
            return Ok(());
        };
        Err(Failure::Usage(why.to_owned()))
    }

    /// The files, by the names of their options.
    pub(super) fn files(&self) -> impl Iterator<Item = (&'static str, &PathBuf)> {
        let all = [("--cacert", &self.cacert), ("--cert", &self.cert), ("--key", &self.key)];
        all.into_iter().filter_map(|(option, path)| Some((option, path.as_ref()?)))
    }

    pub(super) fn is_for(&self, server: TlsWith) -> bool {
        self.cacert.is_some() && self.with.is_none_or(|with| with.includes(server))
    }
}

impl Password {
    /// The passwords to try. A file is read at each call, so that a long-running command sees a new password.
    pub(super) fn read(&self) -> Result<Vec<Bytes>, Failure> {
        /// A pipe can be read only once, and a command may log in at several places.
        static PIPED: Mutex<BTreeMap<PathBuf, Vec<Bytes>>> = Mutex::new(BTreeMap::new());
        let path = match self {
            Self::File(path) => path,
            Self::Variable(_, text) | Self::Text(text) => return Ok(vec![text.clone()]),
        };
        let mut piped = PIPED.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = piped.get(path) {
            return Ok(known.clone());
        }
        let found = passwords(path).map_err(|error| Failure::Usage(error.to_string()))?;
        if !path.is_file() {
            piped.insert(path.clone(), found.clone());
        }
        Ok(found)
    }
}

impl std::fmt::Debug for Password {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::File(path) => write!(out, "File({})", path.display()),
            Self::Variable(name, _) => write!(out, "Variable({name})"),
            Self::Text(_) => out.write_str("Text"),
        }
    }
}
