//! The lines of INFO that commands, backups and the operator use. The engine doesn't pay for reading them.

use std::collections::BTreeMap;

use super::lines::{fields, keys};

/// Modules that are part of a server.
const BUILT_IN_MODULES: [&str; 2] = ["lua", "vectorset"];

/// How a server runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    Standalone,
    Cluster,
    Sentinel,
}

/// What a reply to INFO says besides [`super::Info`]. A value that is missing or unreadable is `None`.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Details<'a> {
    pub mode: Option<Mode>,
    /// Valkey reports the version that it is compatible with.
    pub redis_version: Option<&'a str>,
    pub valkey_version: Option<&'a str>,
    /// `None` also if it runs without one.
    pub config_file: Option<&'a str>,
    /// The names of the loaded modules.
    pub modules: Vec<&'a str>,
    /// The number of keys in each database that has some.
    pub databases: BTreeMap<u32, u64>,
    /// Replicas: `replica-read-only`.
    pub is_read_only: Option<bool>,
    /// It waits for its replicas before it stops.
    pub is_shutting_down: bool,
    /// The ports of the replicas that wait for a snapshot or receive one. A backup announces one above 65535.
    pub synchronizing_ports: Vec<&'a str>,
    /// A rewrite of the append-only file waits for another fork to end.
    pub is_rewrite_scheduled: Option<bool>,
    /// The last attempt to save a snapshot has failed.
    pub has_failed_save: Option<bool>,
    /// The port that it listens on, whichever it announces.
    pub port: Option<u16>,
    pub uptime_seconds: Option<u64>,
    /// Since its start.
    pub commands: Option<u64>,
    pub commands_per_second: Option<u64>,
    /// The server's time since 1970.
    pub clock_micros: Option<u64>,
    /// Bytes of the replication stream that it has produced or passed on.
    pub offset: Option<u64>,
    /// The offset of the first byte in the replication backlog.
    pub backlog_first_byte: Option<u64>,
    /// What has arrived of the present full synchronization.
    pub sync_read_bytes: Option<u64>,
    /// What it has received from primaries since its start.
    pub replicated_bytes: Option<u64>,
    /// Writes from its primary or its append-only file that have failed.
    pub refused_replicated_writes: Option<u64>,
    /// What it has read of the file that it loads.
    pub loaded_bytes: Option<u64>,
    /// Keys of the last loaded snapshot whose time had passed.
    pub expired_at_load: Option<u64>,
    /// Valkey: what it has received in atomic migrations of slots.
    pub imported_bytes: Option<u64>,
    pub evicted_keys: Option<u64>,
    /// Lookups that have found their key, and the others.
    pub hits: Option<u64>,
    pub misses: Option<u64>,
    /// Connections, without those of replicas.
    pub clients: Option<u64>,
    /// `maxmemory` in bytes; 0 means no limit.
    pub memory_limit: Option<u64>,
    /// All memory that it has allocated.
    pub used_bytes: Option<u64>,
    /// The memory that the present fork costs.
    pub copied_bytes: Option<u64>,
    not_counted_bytes: Option<u64>,
    client_bytes: Option<u64>,
    /// Seconds in the kernel and outside it.
    cpu: [&'a str; 2],
    main_thread_cpu: [&'a str; 2],
    eviction_policy: &'a str,
    expiring_keys: u64,
    /// The parts of the counted memory that hold no data. Older servers report fewer.
    overheads: Vec<u64>,
}

impl<'a> Details<'a> {
    pub fn parse(text: &'a (impl AsRef<[u8]> + ?Sized)) -> Self {
        let mut details = Self::default();
        for (key, value) in fields(text.as_ref()) {
            details.read(key, value);
        }
        details
    }

    fn read(&mut self, key: &str, value: &'a str) {
        let number = value.parse::<u64>().ok();
        let flag = number.map(|number| number > 0);
        match key {
            "redis_mode" | "server_mode" => self.mode = self.mode.or(mode(value)),
            "cluster_enabled" if flag == Some(true) => self.mode = Some(Mode::Cluster),
            "redis_version" => self.redis_version = Some(value),
            "valkey_version" => self.valkey_version = Some(value),
            "config_file" if !value.is_empty() => self.config_file = Some(value),
            "module" => self.modules.extend(value.split(',').find_map(|pair| pair.strip_prefix("name="))),
            "slave_read_only" => self.is_read_only = flag,
            "shutdown_in_milliseconds" => self.is_shutting_down = true,
            "aof_rewrite_scheduled" => self.is_rewrite_scheduled = flag,
            "rdb_last_bgsave_status" => self.has_failed_save = Some(value == "err"),
            "tcp_port" => self.port = value.parse().ok(),
            "uptime_in_seconds" => self.uptime_seconds = number,
            "total_commands_processed" => self.commands = number,
            "instantaneous_ops_per_sec" => self.commands_per_second = number,
            "server_time_usec" => self.clock_micros = number,
            "master_repl_offset" => self.offset = number,
            "repl_backlog_first_byte_offset" => self.backlog_first_byte = number,
            "master_sync_read_bytes" => self.sync_read_bytes = number,
            "total_net_repl_input_bytes" => self.replicated_bytes = number,
            "unexpected_error_replies" => self.refused_replicated_writes = number,
            "loading_loaded_bytes" => self.loaded_bytes = number,
            "rdb_last_load_keys_expired" => self.expired_at_load = number,
            "total_net_cluster_slot_import_bytes" => self.imported_bytes = number,
            "evicted_keys" => self.evicted_keys = number,
            "keyspace_hits" => self.hits = number,
            "keyspace_misses" => self.misses = number,
            "connected_clients" => self.clients = number,
            "used_cpu_sys" => self.cpu[0] = value,
            "used_cpu_user" => self.cpu[1] = value,
            "used_cpu_sys_main_thread" => self.main_thread_cpu[0] = value,
            "used_cpu_user_main_thread" => self.main_thread_cpu[1] = value,
            "maxmemory" => self.memory_limit = number,
            "maxmemory_policy" => self.eviction_policy = value,
            "used_memory" => self.used_bytes = number,
            "current_cow_size" => self.copied_bytes = number,
            "mem_not_counted_for_evict" => self.not_counted_bytes = number,
            "mem_clients_normal" => self.client_bytes = number,
            "used_memory_startup" | "mem_replication_backlog" | "mem_cluster_links" => {
                self.overheads.extend(number);
            }
            _ if key.starts_with("slave") && !value.contains(",state=online") => {
                self.synchronizing_ports.extend(value.split(',').find_map(|pair| pair.strip_prefix("port=")));
            }
            _ => {
                let database = key.strip_prefix("db").and_then(|index| index.parse::<u32>().ok());
                self.databases.extend(database.zip(keys(key, value)));
                let expiring = database.and_then(|_| {
                    value.split(',').find_map(|pair| pair.strip_prefix("expires=")?.parse().ok())
                });
                self.expiring_keys = self.expiring_keys.saturating_add(expiring.unwrap_or(0));
            }
        }
    }

    /// `Redis` or `Valkey`, and its own version.
    pub fn product(&self) -> Option<(&'static str, &'a str)> {
        let valkey = self.valkey_version.map(|version| ("Valkey", version));
        valkey.or(self.redis_version.map(|version| ("Redis", version)))
    }

    /// Whether it has loaded a module that is not part of the server.
    pub fn has_added_modules(&self) -> bool {
        self.modules.iter().any(|name| !BUILT_IN_MODULES.contains(name))
    }

    /// The memory that it compares with `maxmemory`.
    pub fn counted_bytes(&self) -> Option<u64> {
        Some(self.not_counted_bytes.into_iter().fold(self.used_bytes?, u64::saturating_sub))
    }

    /// The counted memory without the buffers of clients, which come and go.
    pub fn steady_bytes(&self) -> Option<u64> {
        Some(self.client_bytes.into_iter().fold(self.counted_bytes()?, u64::saturating_sub))
    }

    /// The CPU time of the process since its start, without that of its forks.
    pub fn cpu_seconds(&self) -> Option<f64> {
        seconds(self.cpu)
    }

    /// The CPU time of the thread that executes commands.
    pub fn main_thread_seconds(&self) -> Option<f64> {
        seconds(self.main_thread_cpu)
    }

    /// The part of its data that `maxmemory-policy` lets it evict, if all keys are equally large.
    pub fn evictable_bytes(&self) -> Option<u64> {
        let keys: u128 = self.databases.values().copied().map(u128::from).sum();
        let evictable = match self.eviction_policy.split('-').next() {
            Some("allkeys") => keys,
            Some("volatile") => keys.min(self.expiring_keys.into()),
            _ => 0,
        };
        (u128::from(self.data_bytes()?).checked_mul(evictable)? / keys.max(1)).try_into().ok()
    }

    /// The memory that its data would need in another server.
    pub fn data_bytes(&self) -> Option<u64> {
        Some(self.overheads.iter().copied().fold(self.steady_bytes()?, u64::saturating_sub))
    }
}

fn seconds(parts: [&str; 2]) -> Option<f64> {
    parts.into_iter().map(|part| part.parse::<f64>().ok().filter(|number| number.is_finite())).sum()
}

fn mode(text: &str) -> Option<Mode> {
    match text {
        "standalone" => Some(Mode::Standalone),
        "cluster" => Some(Mode::Cluster),
        "sentinel" => Some(Mode::Sentinel),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_value_is_not_zero() {
        let details = Details::parse("maxmemory:0\nmaster_repl_offset:x\nused_memory_startup:5\n");
        assert_eq!((details.memory_limit, details.offset, details.data_bytes()), (Some(0), None, None));
        assert_eq!((details.mode, details.product()), (None, None));
    }

    #[test]
    fn cpu_time_needs_both_parts() {
        let details = Details::parse("used_cpu_sys:1.5\nused_cpu_user:2.25\nused_cpu_sys_main_thread:1\n");
        assert_eq!((details.cpu_seconds(), details.main_thread_seconds()), (Some(3.75), None));
    }

    #[test]
    fn buffers_are_no_data() {
        let details = Details::parse(
            "used_memory:100\nmem_not_counted_for_evict:1\nused_memory_startup:2\n\
             mem_replication_backlog:4\nmem_clients_normal:8\nmem_cluster_links:16\n",
        );
        assert_eq!((details.counted_bytes(), details.data_bytes()), (Some(99), Some(69)));
    }

    #[test]
    fn a_server_describes_itself() {
        let details = Details::parse(
            "redis_version:7.2.4\nvalkey_version:9.0.1\nserver_mode:cluster\nmodule:name=lua,ver=1\n\
             db3:keys=5,expires=0\n",
        );
        assert_eq!((details.product(), details.mode), (Some(("Valkey", "9.0.1")), Some(Mode::Cluster)));
        assert_eq!(details.databases, BTreeMap::from([(3, 5)]));
        assert!(!details.has_added_modules() && Details::parse("module:name=json,ver=1").has_added_modules());
    }
}
