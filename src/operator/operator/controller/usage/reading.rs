//! The figures in one reply to INFO.

use crate::protocol::info::{Details, Info};
use crate::protocol::role::Role;
use crate::types::explanation::WriteState;

/// What one instance has replied. The counters begin at its start, or at CONFIG RESETSTAT.
#[derive(Clone, Debug, Default)]
pub(super) struct Reading {
    pub(super) run_id: String,
    pub(super) is_primary: bool,
    /// `used_memory` without the buffers of clients and replicas, in bytes.
    pub(super) data: u64,
    /// In bytes. 0: no limit.
    pub(super) maxmemory: u64,
    /// The CPU time of the thread that executes commands.
    pub(super) main_thread_seconds: Option<f64>,
    /// `used_memory`, in bytes.
    pub(super) memory: u64,
    pub(super) keys: u64,
    pub(super) clients: Option<u64>,
    pub(super) commands: u64,
    /// Commands per second at this moment.
    pub(super) rate: u64,
    pub(super) hits: Option<u64>,
    pub(super) misses: Option<u64>,
    pub(super) evicted: Option<u64>,
    /// Whether its policy lets it evict most of its data.
    pub(super) is_cache: bool,
    /// Only a reconcile reads the settings that decide it.
    pub(super) may_refuse_writes: bool,
}

impl Reading {
    /// Reads the reply to INFO. `None` until the instance has loaded its data.
    pub(super) fn parse(info: &str) -> Option<Self> {
        let (details, info) = (Details::parse(info), Info::parse(info)?);
        if info.loading || info.run_id.is_empty() {
            return None;
        }
        Some(Self {
            run_id: info.run_id.to_owned(),
            is_primary: info.role == Some(Role::Primary),
            data: details.steady_bytes()?,
            maxmemory: details.memory_limit?,
            main_thread_seconds: details.main_thread_seconds(),
            memory: details.used_bytes?,
            keys: details.databases.values().copied().fold(0, u64::saturating_add),
            clients: details.clients,
            commands: details.commands?,
            rate: details.commands_per_second?,
            hits: details.hits,
            misses: details.misses,
            evicted: details.evicted_keys,
            is_cache: details.evictable_bytes() > details.data_bytes().map(|bytes| bytes / 2),
            may_refuse_writes: WriteState::of(&info).obstacle(None).is_some()
                || details.has_failed_save == Some(true),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cache_is_an_instance_that_may_evict_most_keys() {
        let read = |more: &str| {
            Reading::parse(&format!(
                "run_id:a\r\nrole:slave\r\nused_memory:100\r\nmem_clients_normal:30\r\nmaxmemory:0\r\n\
                 total_commands_processed:1\r\ninstantaneous_ops_per_sec:1\r\n{more}\r\n"
            ))
        };
        for (policy, expires, is_cache) in [
            ("noeviction", 9, false),
            ("allkeys-lru", 0, true),
            ("volatile-lru", 9, true),
            ("volatile-lru", 1, false),
        ] {
            let reading =
                read(&format!("maxmemory_policy:{policy}\r\ndb2:keys=10,expires={expires}")).unwrap();
            assert_eq!(
                (reading.is_cache, reading.keys, reading.data, reading.hits),
                (is_cache, 10, 70, None)
            );
        }
        assert!(read("loading:1").is_none());
    }
}
