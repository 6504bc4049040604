//! The two logins of a command: on the daemons, and on the data nodes.

use std::path::PathBuf;

use bytes::Bytes;

use super::file::{FleetFile, unlisted};
use super::settings::{Account, Password, Tls};
use super::{ConnectArgs, TIMEOUT};
use crate::agent::options::TlsWith;
use crate::backup::endpoint::Endpoint;
use crate::backup::fleet::Fleet;
use crate::console::Failure;
use crate::link::client::Refusal;
use crate::link::login::{Login, certificates};
use crate::link::tls::checking_names;

/// A user, and the passwords in the order in which they are tried.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Attempt {
    pub(super) user: Option<String>,
    pub(super) passwords: Vec<Password>,
}

impl Attempt {
    /// `shared` is REDISCLI_AUTH. It may be meant for the other login, so the password of the file is tried after it.
    /// In a daemon's file, user and password are a pair: neither is combined with another one.
    fn new(given: &Account, shared: Option<&Password>, mut filed: Account, is_pair: bool) -> Self {
        if is_pair && filed.user != given.user && (!given.is_empty() || shared.is_some()) {
            filed = Account::default();
        }
        let passwords = match &given.password {
            Some(password) => vec![password.clone()],
            None => shared.cloned().into_iter().chain(filed.password).collect(),
        };
        Self { user: given.user.clone().or(filed.user), passwords }
    }

    fn login(self, tls: &Tls, server: TlsWith, by_url: bool) -> Result<Login, Failure> {
        let mut login = Login { user: self.user, ..Login::default() };
        if let Some(authority) = &tls.cacert {
            let mut config = certificates(&tls.cacert, &tls.cert, &tls.key);
            if by_url || tls.checks_names {
                config = config.and_then(|config| checking_names(&config, authority));
            }
            let config = config.map_err(|error| Failure::Usage(error.to_string()))?;
            login.tls = (by_url || tls.is_for(server)).then_some(config);
        }
        for password in &self.passwords {
            login.passwords.extend(password.read()?);
        }
        login.passwords.dedup();
        Ok(login)
    }
}

/// Without AUTH the connection would have the rights of the default user.
fn always_as_user(mut login: Login) -> Login {
    if login.user.is_some() && login.passwords.is_empty() {
        login.passwords.push(Bytes::new());
    }
    login
}

impl ConnectArgs {
    fn file(&self) -> Option<&FleetFile> {
        self.settled.file.as_ref()
    }

    fn has_daemon_file(&self) -> bool {
        self.file().is_some_and(|file| file.daemon.is_some())
    }

    pub(super) fn tls_settings(&self, file: Option<&FleetFile>) -> Tls {
        let given = self.settled.given.tls.clone();
        match file {
            // A daemon's certificate suits only the daemon's CA.
            Some(file) if file.daemon.is_none() || given.cacert.is_none() => {
                given.or(file.settings.tls.clone())
            }
            Some(_) | None => given,
        }
    }

    /// The TLS files, by the names of their options. Empty without TLS.
    pub(in crate::console) fn tls_files(&self) -> Vec<(&'static str, PathBuf)> {
        self.tls_settings(self.file()).files().map(|(option, path)| (option, path.clone())).collect()
    }

    pub(super) fn daemon_attempt(&self) -> Attempt {
        let filed = self.file().map(|file| file.settings.daemons.clone()).unwrap_or_default();
        Attempt::new(&self.settled.given.daemons, self.settled.shared.as_ref(), filed, self.has_daemon_file())
    }

    /// The login on the daemons.
    pub(in crate::console) fn login(&self) -> Result<Login, Failure> {
        self.daemon_attempt().login(&self.tls_settings(self.file()), TlsWith::Vedettes, false)
    }

    /// As [`Self::login`]. A user without a password logs in, too.
    pub(in crate::console) fn daemon_login(&self) -> Result<Login, Failure> {
        self.login().map(always_as_user)
    }

    pub(in crate::console) fn fleet(&self) -> Result<Fleet, Failure> {
        Ok(Fleet { at: self.address()?, login: self.daemon_login()? })
    }

    /// A daemon's user on the other daemons may have fewer rights than a client without a login. So that user of a
    /// default file logs in only if the daemon demands a login.
    pub(in crate::console) async fn drop_needless_user(&mut self) -> Result<(), Failure> {
        let has_user = |file: &FleetFile| file.is_default && file.settings.daemons.user.is_some();
        if !self.has_daemon_file() || !self.file().is_some_and(has_user) {
            return Ok(());
        }
        let anonymous = Login { tls: self.login()?.tls, ..Login::default() };
        if anonymous.client_within(&self.address()?, TIMEOUT).ask(&["SENTINEL", "MYID"]).await.is_ok()
            && let Some(file) = &mut self.settled.file
        {
            file.settings.daemons = Account::default();
        }
        Ok(())
    }

    /// For `vedette status`, where `--node-user` and `--node-pass-file` are also names of the daemons' options. They
    /// count as those if the daemon refuses its own login.
    pub(in crate::console) async fn lend_node_login(&mut self) -> Result<(), Failure> {
        let options = self.options();
        if options.nodes.is_empty() {
            return Ok(());
        }
        let refusal =
            self.client()?.ask(&["SENTINEL", "MASTERS"]).await.err().and_then(|error| error.refusal());
        if refusal.is_some_and(Refusal::is_about_login) {
            let given = &mut self.settled.given;
            given.daemons = options.daemons.or(options.nodes);
            given.nodes = given.daemons.clone();
        }
        Ok(())
    }

    /// Names the group whose data nodes [`Self::node_login`] is for.
    pub(in crate::console) fn select_group(&mut self, group: &str) {
        self.settled.group = Some(group.to_owned());
    }

    /// The file, unless it is a default one that doesn't list this node.
    fn file_for(&self, node: Option<&Endpoint>) -> Option<&FleetFile> {
        let file = self.file()?;
        let Some(other) = node.filter(|node| file.is_default && file.group_of(&node.address).is_none())
        else {
            return Some(file);
        };
        let why =
            || format!("The login in '{}' was not used: {}", file.path.display(), unlisted(&other.address));
        self.settled.skipped.get_or_init(why);
        None
    }

    pub(super) fn node_attempt(&self, node: Option<&Endpoint>) -> Attempt {
        let mut filed = Account::default();
        if let Some(file) = self.file_for(node) {
            let group = node.and_then(|node| file.group_of(&node.address)).or(self.settled.group.as_deref());
            filed = file.node_account(group);
            // The daemon's own user has no right to read or write keys, and the default user may need no password.
            if file.is_default && file.daemon.is_some() && filed.user.is_some() {
                filed = Account::default();
            }
        }
        Attempt::new(&self.settled.given.nodes, self.settled.shared.as_ref(), filed, self.has_daemon_file())
    }

    /// The login on the data nodes of the selected group, or on `node`.
    pub(in crate::console) fn node_login(&self, node: Option<&Endpoint>) -> Result<Login, Failure> {
        let (tls, by_url) = (self.tls_settings(self.file_for(node)), node.is_some_and(|node| node.needs_tls));
        let mut login = self.node_attempt(node).login(&tls, TlsWith::Node, by_url)?;
        if let Some(node) = node {
            node.complete(&mut login)?;
        }
        Ok(always_as_user(login))
    }

    /// Whether the data nodes are shown a client certificate.
    pub(in crate::console) fn has_node_certificate(&self) -> bool {
        let tls = self.tls_settings(self.file());
        tls.cert.is_some() && tls.is_for(TlsWith::Node)
    }

    /// Whether an option, a variable or the file gives a login that is meant for the data nodes.
    pub(in crate::console) fn has_node_login(&self) -> bool {
        let mut filed = self.file().into_iter().flat_map(FleetFile::node_accounts);
        !self.settled.given.nodes.is_empty()
            || self.has_daemon_file()
            || filed.any(|account| !account.is_empty())
    }

    /// The login for checks that only read the data nodes of a group. `None` without [`Self::has_node_login`].
    pub(in crate::console) fn group_login(&self, group: &str) -> Result<Option<Login>, Failure> {
        if !self.has_node_login() {
            return Ok(None);
        }
        let given = &self.settled.given.nodes;
        let filed = self.file().map(|file| file.node_account(Some(group))).unwrap_or_default();
        // The daemon's own login is known to work.
        let is_known = given.is_empty() && self.has_daemon_file();
        let shared = if is_known { None } else { self.settled.shared.as_ref() };
        let mut attempt = Attempt::new(given, shared, filed, self.has_daemon_file());
        attempt.user.take_if(|user| user == "default");
        attempt.login(&self.tls_settings(self.file()), TlsWith::Node, false).map(Some)
    }

    /// The login on the nodes of a Redis Cluster, where `--at` names a node. Either kind of option gives it.
    pub(in crate::console) fn cluster_login(&self) -> Result<Login, Failure> {
        self.group_login("")?.map_or_else(|| self.login(), Ok)
    }

    /// The TLS settings for the data nodes, without a login.
    pub(in crate::console) fn node_tls(&self) -> Result<Login, Failure> {
        Attempt::default().login(&self.tls_settings(self.file()), TlsWith::Node, false)
    }
}
