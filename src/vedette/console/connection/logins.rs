//! The two logins of a command: on the daemons, and on the data nodes.

use std::path::PathBuf;

use bytes::Bytes;

use super::file::{FleetFile, Reason, Skipped, unlisted};
use super::settings::{Account, Password, Settings, Tls};
use super::{ConnectArgs, TIMEOUT, timer_file};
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

/// The credentials that the files have for one kind of server.
#[derive(Default)]
struct Filed {
    account: Account,
    /// They are from the file of a daemon or the timer.
    is_pair: bool,
}

impl Filed {
    /// The first file with credentials decides on the user. A later file can only add the password of that user.
    fn among<'f>(
        files: impl IntoIterator<Item = &'f FleetFile>,
        account_in: impl Fn(&FleetFile) -> Account,
    ) -> Self {
        let mut filed = Self::default();
        for file in files {
            let account = account_in(file);
            if filed.account.is_empty() {
                filed = Self { account, is_pair: file.is_of_service() };
            } else if filed.account.user == account.user {
                filed.account = filed.account.or(account);
            }
        }
        filed
    }
}

impl Attempt {
    /// `shared` is REDISCLI_AUTH. It may be meant for the other login, so the password of the file is tried after it.
    /// In a daemon's file, user and password are a pair: neither is combined with another one.
    fn new(given: &Account, shared: Option<&Password>, filed: Filed) -> Self {
        let Filed { account: mut filed, is_pair } = filed;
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
    fn has_daemon_file(&self) -> bool {
        self.files().any(|file| file.daemon.is_some())
    }

    /// The TLS settings for the fleet, or for `node`. A certificate suits only its own CA, so the first file that names a
    /// CA is the last one that counts.
    pub(super) fn tls_settings(&self, node: Option<&Endpoint>) -> Tls {
        let mut tls = self.settled.given.tls.clone();
        let mut is_check_decided = false;
        for file in self.files_for(node) {
            if file.is_of_service() && tls.cacert.is_some() {
                break;
            }
            let mut filed = file.settings.tls.clone();
            filed.checks_names &= !is_check_decided;
            is_check_decided |= file.places.contains_key("check-names");
            tls = tls.or(filed);
            if file.settings.tls.cacert.is_some() {
                break;
            }
        }
        tls
    }

    /// The TLS files, by the names of their options. Empty without TLS.
    pub(in crate::console) fn tls_files(&self) -> Vec<(&'static str, PathBuf)> {
        self.tls_settings(None).files().map(|(option, path)| (option, path.clone())).collect()
    }

    pub(super) fn daemon_attempt(&self) -> Attempt {
        let filed = Filed::among(self.files(), |file| file.settings.daemons.clone());
        Attempt::new(&self.settled.given.daemons, self.settled.shared.as_ref(), filed)
    }

    /// The login on the daemons.
    pub(in crate::console) fn login(&self) -> Result<Login, Failure> {
        self.daemon_attempt().login(&self.tls_settings(None), TlsWith::Vedettes, false)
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
        let has_user = |file: &FleetFile| {
            file.is_default && file.is_of_service() && file.settings.daemons.user.is_some()
        };
        if !self.files().find(|file| !file.settings.daemons.is_empty()).is_some_and(has_user) {
            return Ok(());
        }
        let anonymous = Login { tls: self.login()?.tls, ..Login::default() };
        if anonymous.client_within(&self.address()?, TIMEOUT).ask(&["SENTINEL", "MYID"]).await.is_ok() {
            for file in &mut self.settled.found.files {
                file.settings.daemons = Account::default();
            }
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
        // The timer's files were read for another group or for none, and each group may have its own password.
        let settled = &mut *self.settled;
        let used = settled.found.files.iter_mut().find(|file| file.is_of_timer && !file.is_withheld);
        let (Some(used), Some(path)) = (used, &settled.timer_file) else { return };
        used.settings.nodes = Account::default();
        if let Some(own) = timer_file::read(path, Some(group)).ok().and_then(|units| units.timer)
            && own.settings.at == used.settings.at
        {
            used.settings.nodes = own.settings.nodes;
            used.places.extend(own.places.into_iter().filter(|(name, _)| name.starts_with("node-")));
        }
    }

    /// The files, without the default ones that don't list this node.
    fn files_for(&self, node: Option<&Endpoint>) -> Vec<&FleetFile> {
        let Some(node) = node else { return self.files().collect() };
        let (listing, others): (Vec<_>, Vec<_>) =
            self.files().partition(|file| !file.is_default || file.group_of(&node.address).is_some());
        if let Some(file) = others.iter().find(|file| file.settings != Settings::default()) {
            let skipped = Skipped::new(&file.path, Reason::Credentials, unlisted(&node.address));
            self.settled.withheld.get_or_init(|| skipped.to_string());
        }
        listing
    }

    pub(super) fn node_attempt(&self, node: Option<&Endpoint>) -> Attempt {
        let filed = Filed::among(self.files_for(node), |file| {
            let group = node.and_then(|node| file.group_of(&node.address)).or(self.settled.group.as_deref());
            let account = file.node_account(group);
            // The ACL user of a service has no permission to write keys, and the default user may need no password.
            if file.is_default && file.is_of_service() && account.user.is_some() {
                return Account::default();
            }
            account
        });
        Attempt::new(&self.settled.given.nodes, self.settled.shared.as_ref(), filed)
    }

    /// The login on the data nodes of the selected group, or on `node`.
    pub(in crate::console) fn node_login(&self, node: Option<&Endpoint>) -> Result<Login, Failure> {
        let (tls, by_url) = (self.tls_settings(node), node.is_some_and(|node| node.needs_tls));
        let mut login = self.node_attempt(node).login(&tls, TlsWith::Node, by_url)?;
        if let Some(node) = node {
            node.complete(&mut login)?;
        }
        Ok(always_as_user(login))
    }

    /// Whether the data nodes are shown a client certificate.
    pub(in crate::console) fn has_node_certificate(&self) -> bool {
        let tls = self.tls_settings(None);
        tls.cert.is_some() && tls.is_for(TlsWith::Node)
    }

    /// Whether an option, a variable or the file gives a login that is meant for the data nodes.
    pub(in crate::console) fn has_node_login(&self) -> bool {
        let mut filed = self.files().flat_map(FleetFile::node_accounts);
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
        let filed = Filed::among(self.files(), |file| file.node_account(Some(group)));
        // The daemon's own login is known to work.
        let is_known = given.is_empty() && filed.is_pair;
        let shared = if is_known { None } else { self.settled.shared.as_ref() };
        let mut attempt = Attempt::new(given, shared, filed);
        attempt.user.take_if(|user| user == "default");
        attempt.login(&self.tls_settings(None), TlsWith::Node, false).map(Some)
    }

    /// The login on the nodes of a Redis Cluster, where `--at` names a node. Either kind of option gives it.
    pub(in crate::console) fn cluster_login(&self) -> Result<Login, Failure> {
        self.group_login("")?.map_or_else(|| self.login(), Ok)
    }

    /// The TLS settings for the data nodes, without a login.
    pub(in crate::console) fn node_tls(&self) -> Result<Login, Failure> {
        Attempt::default().login(&self.tls_settings(None), TlsWith::Node, false)
    }
}
