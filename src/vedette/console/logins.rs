//! The options of a command that logs in to both daemons and data nodes.

use std::path::PathBuf;

use clap::Args;

use super::{ConnectArgs, Failure};
use crate::agent::options::TlsWith;
use crate::backup::endpoint::Endpoint;
use crate::backup::fleet::{Fleet, Login};
use crate::link::tls::checking_names;

/// How the daemons and the data nodes are reached.
#[derive(Args, Clone, Debug)]
pub(super) struct LoginArgs {
    #[command(flatten)]
    pub(super) connect: ConnectArgs,
    /// User on the data nodes.
    #[arg(long, value_name = "NAME")]
    node_user: Option<String>,
    /// File with the data nodes' password. [default: the environment variable REDISCLI_AUTH]
    #[arg(long, value_name = "FILE")]
    node_pass_file: Option<PathBuf>,
    /// Where --cacert turns TLS on. [default: both]
    #[arg(long, value_name = "SERVER", num_args = 0..=1, default_missing_value = "both", requires = "cacert")]
    tls: Option<TlsWith>,
    /// Accept only a certificate for the host name or address that is dialed. Use it if --cacert has a public CA.
    #[arg(long, requires = "cacert")]
    check_names: bool,
}

impl LoginArgs {
    /// Whether the user has named a daemon.
    pub(super) fn names_daemon(&self) -> bool {
        self.connect.at.is_some() || std::env::var_os("VEDETTE_AT").is_some_and(|at| !at.is_empty())
    }

    pub(super) fn fleet(&self) -> Result<Fleet, Failure> {
        Ok(Fleet { at: self.connect.address()?, login: self.daemon_login()? })
    }

    pub(super) fn daemon_login(&self) -> Result<Login, Failure> {
        self.login(&self.connect, TlsWith::Vedettes, None)
    }

    /// Whether the data nodes are shown a client certificate.
    pub(super) fn has_node_certificate(&self) -> bool {
        self.connect.cert.is_some() && self.tls.is_none_or(|with| with.includes(TlsWith::Node))
    }

    pub(super) fn node_login(&self, node: Option<&Endpoint>) -> Result<Login, Failure> {
        let (sentinel_user, sentinel_pass_file) = (self.node_user.clone(), self.node_pass_file.clone());
        self.login(
            &ConnectArgs { sentinel_user, sentinel_pass_file, ..self.connect.clone() },
            TlsWith::Node,
            node,
        )
    }

    fn login(
        &self,
        connect: &ConnectArgs,
        server: TlsWith,
        node: Option<&Endpoint>,
    ) -> Result<Login, Failure> {
        let (mut login, by_url) = (connect.login()?, node.is_some_and(|node| node.needs_tls));
        login.tls = login.tls.filter(|_| by_url || self.tls.is_none_or(|with| with.includes(server)));
        if let Some((config, authority)) =
            login.tls.as_mut().zip(connect.cacert.as_ref()).filter(|_| by_url || self.check_names)
        {
            *config = checking_names(config, authority).map_err(|error| Failure::Usage(error.to_string()))?;
        }
        if let Some(node) = node {
            node.complete(&mut login)?;
        }
        // Without AUTH the connection would have the rights of the default user.
        if login.user.is_some() && login.passwords.is_empty() {
            login.passwords.push(bytes::Bytes::new());
        }
        Ok(login)
    }
}
