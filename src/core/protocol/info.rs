//! The reply of a data node to INFO.

mod details;
mod lines;

pub use self::details::{Details, Mode};
pub use self::lines::fields;
use self::lines::keys;
use super::history::{History, repl_id};
use super::role::Role;

/// Longest reply that is read.
const MAX_INFO: usize = 1 << 20;
/// Most replicas that are read from one reply, and that a group may have. Each costs the daemon two
/// connections, and a primary can list any number.
pub const MAX_REPLICAS: usize = 256;
/// Threshold for an implausible link downtime, in seconds. For a link that was never up, servers report -1,
/// or before Redis 7 the time since 1970.
const SINCE_1970: u64 = 1_000_000_000;
/// An append-only file without keys and commands has 0 bytes, or about 90.
const EMPTY_FILE: u64 = 128;
/// A replication id that is not set.
const NO_HISTORY: &str = "0000000000000000000000000000000000000000";
/// Where the Pods of `vedette operator` have their file. The operator undoes CONFIG SET.
pub(crate) const OPERATORS_FILE: &str = "/config/redis.conf";

/// The lines of INFO that are used. Unknown lines are ignored, missing lines leave the default.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Info<'a> {
    /// Major and minor version of Redis. Valkey reports the Redis version that it is compatible with.
    pub version: Option<(u32, u32)>,
    /// It reports the path of its binary, which a proxy doesn't.
    pub has_executable: bool,
    /// Its configuration file is where the operator puts it.
    pub is_of_operator: bool,
    /// Empty if missing.
    pub run_id: &'a str,
    /// It loads its data set, and answers no queries.
    pub loading: bool,
    /// It loads the data set of its primary, and answers queries from its own.
    pub async_loading: bool,
    pub role: Option<Role>,
    /// Replicas: host and port of the primary.
    pub primary: Option<(&'a str, u16)>,
    /// Replicas: the link to the primary is up.
    pub link_up: bool,
    /// Replicas: for how many seconds the link has been down. `None` if it is up, or never was.
    pub link_down_seconds: Option<u64>,
    /// Replicas: a full synchronization is in progress.
    pub synchronizes: bool,
    /// Replicas: whole seconds since they received something from the primary.
    pub silent_seconds: Option<u64>,
    /// Replicas: `replica-priority`.
    pub priority: Option<u32>,
    /// Replicas: `replica-announced`.
    pub announced: Option<bool>,
    /// Replicas: bytes of the replication stream that they have received.
    pub received: Option<u64>,
    /// Bytes of the replication stream that the node has produced or passed on.
    pub sent: u64,
    /// The replicas of this node, at most [`MAX_REPLICAS`].
    pub replicas: Vec<ListedReplica<'a>>,
    /// `master_replid`.
    pub replication_id: &'a str,
    /// `master_replid2`: the history that this one continues. Empty if there is none.
    pub previous_id: &'a str,
    /// The last offset of that earlier history: `second_repl_offset` minus 1.
    pub fork: Option<u64>,
    /// `connected_slaves`. It includes clients that only fetch a snapshot.
    pub connected_replicas: usize,
    /// `sync_full`: full synchronizations that its replicas have begun since it started.
    pub full_syncs: Option<u64>,
    /// Number of keys in all databases.
    pub keys: u64,
    /// It has an append-only file.
    pub appends: bool,
    /// It writes its append-only file anew, or will as soon as it can.
    pub rewrites: bool,
    /// Its last rewrite of that file has failed.
    pub has_failed_rewrite: bool,
    /// Its last write to that file has failed, so it refuses writes.
    pub has_failed_write: bool,
    /// Primaries: how many replicas count for `min-replicas-to-write`. `None` if that is 0.
    pub good_replicas: Option<usize>,
    /// How many writes it has refused with NOREPLICAS, and with OOM.
    pub refused_for_replicas: u64,
    pub refused_for_memory: u64,
    pub memory: Memory<'a>,
    /// `repl_backlog_active`.
    pub has_backlog: Option<bool>,
    pub files: Files,
    /// Seconds since its start.
    pub uptime: Option<u64>,
    /// Its commands, evictions and expiries since then.
    pub events: u64,
    /// `valkey_version`, and whether it lists the module `lua`.
    valkey: Option<(u32, u32)>,
    has_lua_module: bool,
}

/// What a server has read from its files, and written to them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Files {
    /// The keys in the last snapshot that it has loaded, also as the base of an append-only file.
    pub loaded_keys: Option<u64>,
    /// Changes of data since its start or its last snapshot.
    pub changes: Option<u64>,
    /// Snapshots that it has begun since its start, or since CONFIG RESETSTAT.
    saves: Option<u64>,
    /// The time of its last snapshot, or else of its start, and the present time. Both in seconds since 1970.
    pub saved_at: Option<u64>,
    now: Option<u64>,
    /// The bytes of its append-only file, and of the part that it has loaded or rewritten.
    append_size: Option<u64>,
    append_base: Option<u64>,
}

/// What decides whether a server has memory for a write.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Memory<'a> {
    /// `maxmemory` in bytes; 0 means no limit.
    pub limit: u64,
    used: u64,
    not_counted: u64,
    policy: &'a str,
    has_expiring_keys: bool,
}

impl Memory<'_> {
    /// The bytes that the server compares with the limit.
    pub const fn counted(&self) -> u64 {
        self.used.saturating_sub(self.not_counted)
    }

    /// Whether less than a tenth of the limit is free.
    pub const fn is_nearly_full(&self) -> bool {
        self.limit > 0 && self.counted() > self.limit / 10 * 9
    }

    /// Whether the writes of the next moment may exhaust it: less than 2 % of the limit is free, and at most 16 MiB.
    #[doc(hidden)]
    pub fn is_about_to_refuse(&self, keys: u64) -> bool {
        let margin = (self.limit / 50).min(16 << 20);
        Self { used: self.used.saturating_add(margin), ..*self }.is_exhausted(keys)
    }

    /// Whether the limit is exceeded, and none of the `keys` can be evicted.
    pub(crate) fn is_exhausted(&self, keys: u64) -> bool {
        let can_evict = self.policy.starts_with("allkeys") && keys > 0
            || self.policy.starts_with("volatile") && self.has_expiring_keys;
        self.limit > 0 && self.counted() > self.limit && !can_evict
    }
}

/// A replica that its primary lists.
#[derive(Debug, PartialEq, Eq)]
pub struct ListedReplica<'a> {
    pub host: &'a str,
    pub port: u16,
    /// Its first synchronization is complete.
    pub online: bool,
    /// Seconds since its last acknowledgement.
    pub lag: Option<u64>,
    /// Bytes of the replication stream that it has acknowledged.
    pub offset: Option<u64>,
}

impl<'a> Info<'a> {
    /// Whether it is a replica that has not finished a synchronization since its start.
    pub fn was_never_linked(&self) -> bool {
        self.role == Some(Role::Replica) && !self.link_up && self.link_down_seconds.is_none()
    }

    /// Whether it has begun a snapshot since its start.
    pub fn has_saved(&self) -> bool {
        let Files { saves, saved_at, now, .. } = self.files;
        let started_at = now.zip(self.uptime).map(|(now, uptime)| now.saturating_sub(uptime));
        saves > Some(0) || saved_at.zip(started_at).is_some_and(|(at, start)| at > start.saturating_add(1))
    }

    /// Whether no command has changed data since it started. The commands of an append-only file count, too.
    pub fn is_unchanged(&self) -> bool {
        self.files.changes == Some(0) && self.files.saves.is_some() && !self.has_saved()
    }

    /// Whether it has an append-only file that was not begun by this process, or was rewritten since.
    pub fn has_append_base(&self) -> bool {
        self.appends && self.files.append_base > Some(0)
    }

    /// Whether it has no keys because its append-only file says so, and not because it has no data.
    pub fn is_drained(&self) -> bool {
        self.keys == 0 && self.appends && !self.rewrites && self.files.append_size > Some(EMPTY_FILE)
    }

    /// Whether it has dropped its data for a full synchronization. A replica that can't continue its stream reports that
    /// it has received 1 byte, or none.
    pub fn is_emptied(&self) -> bool {
        let has_loaded = self.is_drained() && self.was_never_linked();
        self.received.is_some_and(|received| received <= 1) && self.sent > 1 && !has_loaded
    }

    /// Whether it can't load a library of Lua functions. Since Valkey 9.1, Lua is a module.
    pub fn lacks_functions(&self) -> bool {
        self.version.is_some_and(|version| version < (7, 0))
            || self.valkey >= Some((9, 1)) && !self.has_lua_module
    }

    /// Whether it may be a version that skips the transactions of its append-only file while the default user has no
    /// rights. Redis 7.0 and 8.0 do.
    pub fn may_skip_transactions(&self) -> bool {
        self.version < Some((8, 8)) && self.valkey < Some((9, 1))
    }

    /// `None` if the text is too long.
    pub fn parse(text: &'a (impl AsRef<[u8]> + ?Sized)) -> Option<Self> {
        let text = text.as_ref();
        if text.len() > MAX_INFO {
            return None;
        }
        let mut info = Self::default();
        let mut host = None;
        for (key, value) in fields(text) {
            match key {
                "redis_version" => info.version = version(value),
                "valkey_version" => info.valkey = version(value),
                "executable" => info.has_executable = true,
                "config_file" => info.is_of_operator = value == OPERATORS_FILE,
                "module" => info.has_lua_module |= value.starts_with("name=lua,"),
                "uptime_in_seconds" => info.uptime = value.parse().ok(),
                "server_time_usec" => info.files.now = value.parse::<u64>().ok().map(|time| time / 1_000_000),
                "total_commands_processed"
                | "expired_keys"
                | "evicted_keys"
                | "rdb_last_load_keys_expired" => {
                    info.events = info.events.saturating_add(value.parse().unwrap_or(0));
                }
                "rdb_last_save_time" => info.files.saved_at = value.parse().ok(),
                "run_id" => info.run_id = value,
                "loading" => info.loading = value != "0",
                "async_loading" => info.async_loading = value != "0",
                "role" => info.role = Role::parse(value),
                "master_host" => host = Some(value),
                "master_port" => info.primary = host.zip(value.parse().ok()),
                "master_link_status" => info.link_up = value == "up",
                "master_link_down_since_seconds" => {
                    info.link_down_seconds = value.parse().ok().filter(|seconds| *seconds < SINCE_1970);
                }
                "master_sync_in_progress" => info.synchronizes = value != "0",
                "master_last_io_seconds_ago" => info.silent_seconds = value.parse().ok(),
                "slave_priority" => info.priority = value.parse().ok(),
                "replica_announced" => info.announced = Some(value != "0"),
                "slave_repl_offset" => info.received = value.parse().ok(),
                "master_repl_offset" => info.sent = value.parse().unwrap_or(0),
                "sync_full" => info.full_syncs = value.parse().ok(),
                "master_replid" => info.replication_id = value,
                "master_replid2" if value != NO_HISTORY => info.previous_id = value,
                "second_repl_offset" => {
                    info.fork = value.parse::<u64>().ok().and_then(|next| next.checked_sub(1));
                }
                "connected_slaves" => info.connected_replicas = value.parse().unwrap_or(0),
                "aof_enabled" => info.appends = value != "0",
                "aof_rewrite_in_progress" | "aof_rewrite_scheduled" => info.rewrites |= value != "0",
                "rdb_last_load_keys_loaded" => info.files.loaded_keys = value.parse().ok(),
                "rdb_changes_since_last_save" => info.files.changes = value.parse().ok(),
                "rdb_saves" => info.files.saves = value.parse().ok(),
                "aof_current_size" => info.files.append_size = value.parse().ok(),
                "aof_base_size" => info.files.append_base = value.parse().ok(),
                "repl_backlog_active" => info.has_backlog = Some(value != "0"),
                "aof_last_write_status" => info.has_failed_write = value == "err",
                "aof_last_bgrewrite_status" => info.has_failed_rewrite = value == "err",
                "min_slaves_good_slaves" => info.good_replicas = value.parse().ok(),
                "errorstat_NOREPLICAS" => {
                    info.refused_for_replicas = value.trim_start_matches("count=").parse().unwrap_or(0);
                }
                "errorstat_OOM" => {
                    info.refused_for_memory = value.trim_start_matches("count=").parse().unwrap_or(0);
                }
                "maxmemory" => info.memory.limit = value.parse().unwrap_or(0),
                "maxmemory_policy" => info.memory.policy = value,
                "used_memory" => info.memory.used = value.parse().unwrap_or(0),
                "mem_not_counted_for_evict" => info.memory.not_counted = value.parse().unwrap_or(0),
                _ => {
                    if info.replicas.len() < MAX_REPLICAS {
                        info.replicas.extend(replica(key, value));
                    }
                    if let Some(keys) = keys(key, value) {
                        info.keys = info.keys.saturating_add(keys);
                        info.memory.has_expiring_keys |= !value.contains(",expires=0,");
                    }
                }
            }
        }
        // The status stays when the file is turned off.
        info.has_failed_write &= info.appends;
        Some(info)
    }

    /// Replication offset.
    pub fn offset(&self) -> u64 {
        self.received.unwrap_or(self.sent)
    }

    pub fn history(&self) -> Option<History> {
        Some(History {
            id: repl_id(self.replication_id)?,
            previous: repl_id(self.previous_id),
            offset: self.offset(),
        })
    }
}

/// The hosts of the replicas that are online and announce no port, such as `redis-cli --replica`.
pub fn portless_replicas(info: &[u8]) -> impl Iterator<Item = &str> {
    let lines =
        fields(info).filter(|(key, value)| key.starts_with("slave") && value.contains(",state=online"));
    lines
        .filter_map(|(_, value)| Some(value.strip_prefix("ip=")?.split_once(",port=0,")?.0))
        .take(MAX_REPLICAS)
}

fn version(text: &str) -> Option<(u32, u32)> {
    let mut numbers = text.split('.').map_while(|number| number.parse().ok());
    Some((numbers.next()?, numbers.next()?))
}

/// `slave0:ip=1.2.3.4,port=6379,state=online,...`, or from old servers `slave0:1.2.3.4,6379,online`.
fn replica<'a>(key: &str, value: &'a str) -> Option<ListedReplica<'a>> {
    let number = key.strip_prefix("slave")?;
    if number.is_empty() || !number.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let named = |name: &str| value.split(',').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='));
    let mut fields = value.split(',');
    let (host, port, state) = if value.starts_with("ip=") {
        (named("ip"), named("port"), named("state"))
    } else {
        (fields.next(), fields.next(), fields.next())
    };
    let number = |name| named(name).and_then(|value| value.parse().ok());
    let (lag, offset) = (number("lag"), number("offset"));
    Some(ListedReplica {
        host: host?,
        // A client that only fetches a snapshot is listed without a port.
        port: port?.parse().ok().filter(|port| *port != 0)?,
        online: state == Some("online"),
        lag,
        offset,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_primary_lists_its_replicas() {
        let info = Info::parse(
            "# Server\r\nredis_version:6.0.16\r\nrun_id:abc\r\nslave_nonsense:1\r\nrole:master\r\n\
             slave0:ip=10.0.0.1,port=6380,state=online,offset=14,lag=1\r\nslave1:10.0.0.2,6381,online\r\n\
             slave2:ip=x\r\nslave3:ip=::1,port=6382,state=send_bulk,offset=0,lag=0\r\n\
             db0:keys=5,expires=0\r\ndb7:keys=2,expires=1\r\n",
        )
        .unwrap();
        assert_eq!((info.version, info.run_id, info.role), (Some((6, 0)), "abc", Some(Role::Primary)));
        let replica = |host, port, online, lag, offset| ListedReplica { host, port, online, lag, offset };
        let expected = [
            replica("10.0.0.1", 6380, true, Some(1), Some(14)),
            replica("10.0.0.2", 6381, true, None, None),
            replica("::1", 6382, false, Some(0), Some(0)),
        ];
        assert_eq!(info.replicas, expected);
        assert_eq!(info.keys, 7);
    }

    #[test]
    fn a_replica_reports_its_primary() {
        let info = Info::parse(
            "role:slave\r\nmaster_host:::1\r\nmaster_port:6379\r\nmaster_link_status:down\r\n\
             master_sync_in_progress:1\r\nslave_priority:7\r\nslave_repl_offset:99\r\nmaster_repl_offset:98\r\n\
             replica_announced:0\r\n",
        )
        .unwrap();
        assert_eq!((info.role, info.primary), (Some(Role::Replica), Some(("::1", 6379))));
        assert!(!info.link_up && info.synchronizes);
        assert_eq!((info.priority, info.announced), (Some(7), Some(false)));
        assert_eq!((info.received, info.sent, info.offset()), (Some(99), 98, 99));
    }

    #[test]
    fn other_lines_may_contain_any_bytes() {
        let info = Info::parse(b"config_file:/etc/\xff.conf\r\nrole:master\r\n").unwrap();
        assert_eq!(info.role, Some(Role::Primary));
        assert_eq!(Info::parse(&vec![b' '; MAX_INFO + 1]), None);
    }
}
