//! What INFO says about a server, for display only. No decision of the engine depends on it.

use super::facts::Server;
use crate::protocol::info::{OPERATORS_FILE, fields};
use crate::types::text::cut;

/// The uptime, in seconds, after which a server should have saved its changes. The default `save` rules write a
/// snapshot within an hour.
const SAVES_BY_THEN: u64 = 3_700;

/// Longest path that is kept, in bytes.
const LONGEST_PATH: usize = 256;

impl Server {
    /// Whether the server seems to be one of the operator's.
    #[doc(hidden)]
    pub fn is_of_operator(&self) -> bool {
        self.config_file.as_deref() == Some(OPERATORS_FILE)
    }

    /// Reads the reply to INFO. Unknown lines are ignored.
    #[must_use]
    pub fn parse(info: &[u8]) -> Self {
        let mut server = Self::default();
        let mut product = "Redis";
        let (mut own_version, mut version) = (None, None);
        let (mut uptime, mut clock, mut saved_at, mut unsaved) = (None, None, None, 0);
        let (mut is_primary, mut appends) = (false, None);
        for (key, value) in fields(info) {
            let number = || value.parse::<u64>().ok();
            match key {
                "redis_version" => version = Some(value),
                "valkey_version" => (product, own_version) = ("Valkey", Some(value)),
                "uptime_in_seconds" => uptime = number(),
                "server_time_usec" => clock = number().map(|micros| micros / 1000),
                "connected_clients" => server.clients = number(),
                "instantaneous_input_kbps" => {
                    server.input_rate = value
                        .split('.')
                        .next()
                        .and_then(|whole| whole.parse().ok())
                        .map(|kilobytes: u64| kilobytes * 1000);
                }
                "config_file" => server.config_file = Some(cut(value, LONGEST_PATH).to_owned()),
                "role" => is_primary = value == "master",
                "min_slaves_good_slaves" => server.good_replicas = value.parse().ok(),
                "repl_backlog_size" => server.backlog_bytes = number(),
                "aof_enabled" => appends = Some(value != "0"),
                "rdb_last_save_time" => saved_at = number(),
                "rdb_changes_since_last_save" => unsaved = number().unwrap_or(0),
                _ => {}
            }
        }
        server.clock = clock;
        let clock = clock.map(|millis| millis / 1000);
        server.version = own_version.or(version).map(|version| format!("{product} {version}"));
        server.guards_writes = is_primary.then_some(server.good_replicas.is_some());
        server.appends = appends;
        // Without a save, the time of the last one is that of the start.
        let started_at = clock.zip(uptime).map(|(clock, uptime)| clock.saturating_sub(uptime));
        let saved = saved_at.zip(started_at).map(|(saved_at, started_at)| saved_at > started_at + 1);
        server.persistent = match (appends, saved) {
            (Some(true), _) | (_, Some(true)) => Some(true),
            (Some(false), Some(false)) if unsaved > 0 && uptime > Some(SAVES_BY_THEN) => Some(false),
            _ => None,
        };
        server
    }
}
