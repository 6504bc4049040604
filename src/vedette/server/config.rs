//! Settings of the server.

use std::path::PathBuf;

use crate::config::{Config, General};
use crate::protocol::identity::Identity;

/// The version of Redis that Valkey reports for compatibility.
pub(super) const VALKEYS_REDIS: &str = "7.2.4";

/// Settings of the server.
#[derive(Clone, Debug)]
pub struct ServerConfig {
    /// The directives that Sentinel shares with the data nodes: listeners, limits, users.
    pub general: General,
    /// The product and version that the daemon reports.
    pub identity: Identity,
    /// The configuration file, for INFO.
    pub config_file: PathBuf,
    /// `vedette outside-port`: clients of this port get addresses that are valid outside the Kubernetes
    /// cluster.
    pub outside_port: Option<u16>,
    /// Random id of this process for INFO, 40 hex digits. It isn't the Sentinel id of the daemon.
    pub run_id: String,
}

impl ServerConfig {
    /// The settings from the configuration.
    #[must_use]
    pub fn new(config: &Config, run_id: String) -> Self {
        Self {
            general: config.general.clone(),
            identity: config.identity,
            config_file: config.path.clone(),
            outside_port: config.coordination.as_ref().and_then(|coordination| coordination.outside_port),
            run_id,
        }
    }

    /// Name and version in the reply to HELLO. With `extended-redis-compatibility`, Valkey reports itself as
    /// Redis.
    pub(super) const fn shown_as(&self) -> (&'static str, &'static str) {
        match (self.identity, self.general.extended_redis_compatibility) {
            (Identity::Valkey80 | Identity::Valkey91, true) => ("redis", VALKEYS_REDIS),
            (
                Identity::Valkey80
                | Identity::Valkey91
                | Identity::Redis70
                | Identity::Redis80
                | Identity::Redis88,
                _,
            ) => (self.identity.server_name(), self.identity.version()),
        }
    }
}
