//! The directives of Redis up to 8.8 and Valkey up to 9.1. A system test fails if a server has one that is missing here.

use std::ops::RangeBounds;

use self::Class::{Checked, Guarded, Safe};
use super::Action::{Postpone, Refuse, Warn};
use super::When::{Anywhere, InGroup};
use super::{Rule, Setting, number};
use crate::operator::types::config::OWN_DIRECTIVES;

/// The directives that affect neither replication, persistence, failover nor the operator's access.
pub(super) const UNRELATED: &str = include_str!("unrelated.txt");
/// The default of `repl-ping-replica-period`.
const PING_SECONDS: u64 = 10;
/// The default of `repl-timeout`.
const TIMEOUT_SECONDS: u64 = 60;
const MEGABYTE: u64 = 1_000_000;

/// How a directive that isn't [`UNRELATED`] is treated.
pub(super) enum Class {
    /// Some values are harmful. A directive can have several rules.
    Checked(Rule),
    /// The check needs more than a configuration, so it is elsewhere.
    Guarded(&'static [&'static str]),
    /// No value breaks a guarantee.
    Safe(&'static [&'static str]),
}

impl Class {
    pub(super) const fn names(&self) -> &[&'static str] {
        match self {
            Checked(rule) => std::slice::from_ref(&rule.name),
            Guarded(names) | Safe(names) => names,
        }
    }
}

/// Findings are reported in this order.
pub(super) static TABLE: &[Class] = &[
    // Writes and failover.
    Checked(Rule {
        name: "replica-read-only",
        when: Anywhere(|own| own.value == "no"),
        harm: "a former primary keeps accepting writes as a replica, so each switchover loses acknowledged \
               writes",
        safe_value: "yes",
        action: Postpone,
        depends_on: None,
    }),
    Checked(Rule {
        name: "min-replicas-to-write",
        when: InGroup(|own, group| group.instances > 0 && own.config.needed_replicas() >= group.instances),
        harm: "spec.replicas gives the primary fewer replicas than that, so it would refuse every write",
        safe_value: "0",
        action: Postpone,
        depends_on: Some("min-replicas-max-lag"),
    }),
    Checked(Rule {
        name: "min-replicas-to-write",
        when: InGroup(|own, group| own.is_in(..group.intended.needed_replicas())),
        harm: "it overrides failover.minReplicas, so a primary in a network partition accepts writes that are \
               lost",
        safe_value: "1",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "min-replicas-max-lag",
        when: Anywhere(|own| own.is_in(..1) && own.config.number("min-replicas-to-write") > Some(0)),
        harm: "it turns min-replicas-to-write off, so a primary in a network partition accepts writes that are \
               lost",
        safe_value: "2",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "min-replicas-max-lag",
        when: InGroup(|own, group| {
            own.config.needed_replicas() > 0
                && number(own.value) > group.intended.number("min-replicas-max-lag")
        }),
        harm: "a primary in a network partition accepts writes long after its successor was promoted, \
               and these are lost",
        safe_value: "1",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "replica-priority",
        when: InGroup(|own, _| own.value.parse() == Ok(0_u64)),
        harm: "it applies to all instances, so none could become the primary",
        safe_value: "100",
        action: Refuse,
        depends_on: None,
    }),
    Checked(Rule {
        name: "replica-announce-ip",
        when: InGroup(|own, _| !own.value.is_empty()),
        harm: "all replicas would announce the same address, so a switchover couldn't identify its target",
        safe_value: "",
        action: Postpone,
        depends_on: None,
    }),
    Checked(Rule {
        name: "replica-announce-port",
        when: InGroup(|own, _| own.is_in(1..)),
        harm: "the replicas would announce a port that the operator doesn't manage, so a switchover may not \
               reach its target",
        safe_value: "0",
        action: Postpone,
        depends_on: None,
    }),
    Checked(Rule {
        name: "replica-announced",
        when: InGroup(|own, _| own.value == "no"),
        harm: "it applies to all instances, so Sentinel clients find no replica",
        safe_value: "yes",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "replica-serve-stale-data",
        when: InGroup(|own, _| own.value == "yes"),
        harm: "an instance that has restarted or lost its primary answers reads with outdated or missing data",
        safe_value: "no",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "shutdown-timeout",
        when: Anywhere(|own| own.is_in(..1)),
        harm: "a primary that shuts down doesn't wait until its replicas have the last writes",
        safe_value: "10",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "shutdown-on-sigterm",
        when: Anywhere(drops_writes_at_shutdown),
        harm: "a server that is stopped can exit before its last writes are replicated or saved",
        safe_value: "default",
        action: Warn,
        depends_on: None,
    }),
    // Replication.
    Checked(Rule {
        name: "repl-timeout",
        when: Anywhere(|own| {
            own.is_in(
                ..=own
                    .config
                    .number("repl-ping-replica-period")
                    .unwrap_or(PING_SECONDS)
                    .clamp(2, PING_SECONDS),
            )
        }),
        harm: "an idle replication link times out between two pings (repl-ping-replica-period), so the \
               replicas resynchronize repeatedly",
        safe_value: "60",
        action: Postpone,
        depends_on: Some("repl-ping-replica-period"),
    }),
    Checked(Rule {
        name: "repl-ping-replica-period",
        when: Anywhere(|own| {
            own.is_in(own.config.number("repl-timeout").unwrap_or(TIMEOUT_SECONDS).max(PING_SECONDS + 1)..)
        }),
        harm: "an idle replication link reaches repl-timeout between two pings, so the replicas resynchronize \
               repeatedly",
        safe_value: "10",
        action: Postpone,
        depends_on: Some("repl-timeout"),
    }),
    Checked(Rule {
        name: "replica-ignore-maxmemory",
        when: Anywhere(|own| own.value == "no"),
        harm: "a replica can evict keys that the primary still has, and a failover then loses them",
        safe_value: "yes",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "repl-diskless-load",
        when: Anywhere(|own| own.value.starts_with("flush")),
        harm: "a replica deletes its data before it has the new copy, so it is empty if the primary fails \
               during the transfer",
        safe_value: "on-empty-db",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "repl-diskless-load",
        when: InGroup(|own, group| {
            own.value == "swapdb"
                && group.memory_limit.is_some_and(|limit| own.config.number("maxmemory") > Some(limit / 2))
        }),
        harm: "a replica holds two copies of the data during a full synchronization, which can exceed the \
               memory limit",
        safe_value: "on-empty-db",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "repl-diskless-sync-delay",
        when: Anywhere(|own| own.is_in(TIMEOUT_SECONDS..)),
        harm: "a new replica waits a minute or more for its data, and can't be promoted meanwhile",
        safe_value: "5",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "repl-backlog-size",
        when: Anywhere(|own| own.is_in(..MEGABYTE)),
        harm: "with less than 1 MB, even a short interruption or a switchover can cause a full synchronization",
        safe_value: "10mb",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "repl-backlog-ttl",
        when: Anywhere(|own| own.is_in(1..TIMEOUT_SECONDS)),
        harm: "a primary drops its replication history within a minute of losing its replicas, so they need a \
               full synchronization",
        safe_value: "3600",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "client-output-buffer-limit",
        when: Anywhere(|own| own.has_buffer_below(&["replica", "slave"], 16 * MEGABYTE)),
        harm: "with less than 16 MB for a replica, a burst of writes disconnects it, and a synchronization may \
               never finish",
        safe_value: "replica 256mb 64mb 60",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "propagation-error-behavior",
        when: Anywhere(|own| own.value.starts_with("panic")),
        harm: "one replicated command that fails makes all replicas exit together",
        safe_value: "ignore",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "import-mode",
        when: Anywhere(|own| own.value == "yes"),
        harm: "the primary neither expires nor evicts keys, and the server may refuse to become a replica",
        safe_value: "no",
        action: Warn,
        depends_on: None,
    }),
    // Persistence.
    Checked(Rule {
        name: "save",
        when: InGroup(|own, group| group.has_volumes && !own.config.is_persistent()),
        harm: "appendonly is off too, so after a crash a server loads an outdated dump.rdb from its volume, \
               and deleted keys return",
        safe_value: "60 1",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "save",
        when: InGroup(|own, group| !group.has_volumes && !own.value.is_empty()),
        harm: "without spec.storage, snapshots are deleted with the Pod, and a container that restarts loads \
               an outdated one",
        safe_value: "",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "appendonly",
        when: InGroup(|own, group| !group.has_volumes && own.value == "yes"),
        harm: "without spec.storage, the AOF fills the node's ephemeral storage and is deleted with the Pod",
        safe_value: "no",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "appendonly",
        when: InGroup(|own, group| group.has_volumes && own.has_only_snapshots() && saves_rarely(own)),
        harm: "snapshots can be over five minutes apart, so a crash can bring old data back",
        safe_value: "yes",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "appendfsync",
        when: InGroup(|own, _| own.config.has_aof() && own.value == "no"),
        harm: "a power failure loses all writes that the kernel has not flushed, instead of about one second \
               of them",
        safe_value: "everysec",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "no-appendfsync-on-rewrite",
        when: InGroup(|own, _| own.config.has_aof() && own.value == "yes"),
        harm: "appendfsync has no effect during a snapshot or an AOF rewrite, so a power failure then loses \
               more writes",
        safe_value: "no",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "aof-load-truncated",
        when: Anywhere(|own| own.config.has_aof() && own.value == "no"),
        harm: "a server that crashed in the middle of a write doesn't start until its AOF is repaired by hand",
        safe_value: "yes",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "aof-load-corrupt-tail-max-size",
        when: Anywhere(|own| own.config.has_aof() && own.is_in(1..)),
        harm: "a server discards the damaged end of its AOF, and starts without those writes",
        safe_value: "0",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "auto-aof-rewrite-percentage",
        when: Anywhere(|own| own.config.has_aof() && own.is_in(..1)),
        harm: "the AOF grows until the disk is full, unless you run BGREWRITEAOF yourself",
        safe_value: "100",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "aof-disable-auto-gc",
        when: Anywhere(|own| own.config.has_aof() && own.value == "yes"),
        harm: "old AOFs accumulate until the disk is full",
        safe_value: "no",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "stop-writes-on-bgsave-error",
        when: Anywhere(|own| own.has_only_snapshots() && own.value == "no"),
        harm: "snapshots are the only persistence and can fail unnoticed, so a restart can load very old data",
        safe_value: "yes",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "replica-ignore-disk-write-errors",
        when: Anywhere(|own| own.value == "yes"),
        harm: "a replica acknowledges writes that it can't save, and refuses writes once it is promoted",
        safe_value: "no",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "rdbchecksum",
        when: Anywhere(|own| own.value == "no"),
        harm: "a damaged snapshot can be loaded and replicated without an error",
        safe_value: "yes",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "key-load-delay",
        when: Anywhere(|own| own.value != "0"),
        harm: "this debugging option slows down each start and each full synchronization",
        safe_value: "0",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "rdb-key-save-delay",
        when: Anywhere(|own| own.value != "0"),
        harm: "this debugging option slows down each snapshot and each full synchronization",
        safe_value: "0",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "maxmemory",
        when: InGroup(|own, group| group.memory_limit.is_some_and(|limit| !own.is_in(1..limit))),
        harm: "the data can exceed the container's memory limit, and the kernel would then kill all instances",
        safe_value: "100mb",
        action: Warn,
        depends_on: None,
    }),
    // Access for the operator, the daemons and the replicas.
    Checked(Rule {
        name: "maxclients",
        when: Anywhere(|own| own.value.parse().is_ok_and(|clients: u64| clients < 20)),
        harm: "the vedettes, the replicas and the probes need connections, so it must be at least 20",
        safe_value: "10000",
        action: Refuse,
        depends_on: None,
    }),
    Checked(Rule {
        name: "protected-mode",
        when: InGroup(|own, group| !group.has_password && own.value == "yes"),
        harm: "the group has no password, so the servers would refuse all connections from other Pods, \
               including the operator's",
        safe_value: "no",
        action: Postpone,
        depends_on: None,
    }),
    Checked(Rule {
        name: "maxmemory-clients",
        when: Anywhere(|own| own.is_in(1..MEGABYTE)),
        harm: "with less than 1 MB for all clients, the server also evicts the connections that monitor and \
               configure it",
        safe_value: "0",
        action: Postpone,
        depends_on: None,
    }),
    Checked(Rule {
        name: "client-output-buffer-limit",
        when: Anywhere(|own| own.has_buffer_below(&["normal", "pubsub"], 64_000)),
        harm: "with less than 64 kB for a client, the server can close the connections that monitor and \
               configure it",
        safe_value: "normal 0 0 0 pubsub 32mb 8mb 60",
        action: Postpone,
        depends_on: None,
    }),
    Checked(Rule {
        name: "timeout",
        when: Anywhere(|own| own.is_in(1..2)),
        harm: "the server can close the daemons' connections between two pings",
        safe_value: "0",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "bind-source-addr",
        when: InGroup(|own, _| !own.value.is_empty()),
        harm: "each Pod has its own address, so the replicas couldn't connect to the primary",
        safe_value: "",
        action: Postpone,
        depends_on: None,
    }),
    Checked(Rule {
        name: "tls-protocols",
        when: InGroup(|own, group| {
            group.has_tls && !own.value.is_empty() && !own.has_word("tlsv1.2") && !own.has_word("tlsv1.3")
        }),
        harm: "the operator and the daemons need TLS 1.2 or 1.3 to connect",
        safe_value: "TLSv1.2 TLSv1.3",
        action: Postpone,
        depends_on: None,
    }),
    Checked(Rule {
        name: "tls-ciphersuites",
        when: InGroup(|own, group| {
            group.has_tls
                && !own.value.is_empty()
                && !own.value.contains("gcm")
                && !own.value.contains("chacha20")
        }),
        harm: "the operator and the daemons need AES-GCM or ChaCha20 to connect",
        safe_value: "TLS_AES_256_GCM_SHA384",
        action: Postpone,
        depends_on: None,
    }),
    Checked(Rule {
        name: "tls-ciphers",
        when: InGroup(|own, group| group.has_tls && may_lack_common_cipher(own)),
        harm: "without TLS 1.3, the operator and the daemons can connect only if the list includes ECDHE with \
               AES-GCM or ChaCha20",
        safe_value: "ECDHE+AESGCM",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "tls-client-cert-file",
        when: InGroup(|own, group| group.has_tls && !own.value.is_empty() && !own.value.starts_with("/tls/")),
        harm: "the operator neither checks nor renews this certificate, and replication stops if the primary \
               refuses it",
        safe_value: "",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "logfile",
        when: InGroup(|own, _| !own.value.is_empty() && !own.value.starts_with("/dev/")),
        harm: "a server doesn't start if the directory is read-only, and the operator can't read its log",
        safe_value: "",
        action: Warn,
        depends_on: None,
    }),
    // Redis Cluster.
    Checked(Rule {
        name: "cluster-node-timeout",
        when: InGroup(|own, group| {
            group.is_cluster && number(own.value) != group.intended.number("cluster-node-timeout")
        }),
        harm: "it overrides failover.downAfter, so failovers don't begin when that field says",
        safe_value: "5000",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "cluster-manual-failover-timeout",
        when: InGroup(|own, group| group.is_cluster && own.is_in(..1000)),
        harm: "the unit is milliseconds, so switchovers and rolling updates can keep timing out",
        safe_value: "5000",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "cluster-ping-interval",
        when: InGroup(|own, group| group.is_cluster && own.is_in(1..)),
        harm: "this debugging option changes how soon a failed primary is detected",
        safe_value: "0",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "cluster-replica-validity-factor",
        when: InGroup(|own, group| group.is_cluster && own.is_in(..1)),
        harm: "a replica can be elected however old its data are",
        safe_value: "10",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "cluster-require-full-coverage",
        when: InGroup(|own, group| group.is_cluster && own.value == "yes"),
        harm: "all shards refuse commands while one of them has no primary",
        safe_value: "no",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "cluster-allow-reads-when-down",
        when: InGroup(|own, group| group.is_cluster && own.value == "yes"),
        harm: "an instance in a network partition answers reads with outdated data",
        safe_value: "no",
        action: Warn,
        depends_on: None,
    }),
    Checked(Rule {
        name: "cluster-preferred-endpoint-type",
        when: InGroup(|own, group| {
            group.is_cluster
                && own.value != "hostname"
                && Some(own.value) != group.intended.get("cluster-preferred-endpoint-type")
        }),
        harm: "clients are redirected to an address that they can't reach or that the certificate lacks",
        safe_value: "hostname",
        action: Warn,
        depends_on: None,
    }),
    // The API server refuses these, because the operator manages addresses, roles, credentials and files.
    Guarded(&OWN_DIRECTIVES),
    // With shards, `render::cluster` refuses these, because they decide how nodes find and replace each other. Without
    // shards they have no effect.
    Guarded(&[
        "cluster-port",
        "tls-cluster",
        "cluster-allow-replica-migration",
        "cluster-replica-no-failover",
        "cluster-announce-bus-port",
        "cluster-announce-client-ipv4",
        "cluster-announce-client-ipv6",
        "cluster-announce-client-port",
        "cluster-announce-client-tls-port",
        "cluster-announce-hostname",
        "cluster-announce-human-nodename",
        "cluster-announce-ip",
        "cluster-announce-port",
        "cluster-announce-tls-port",
    ]),
    // CONFIG doesn't know these. `render::directives` checks their syntax, and protects the commands that the group
    // needs.
    Guarded(&["loadmodule", "rename-command"]),
    // Whether these are safe depends on the data, so the plan compares them with what the running servers report.
    Guarded(&["databases", "cluster-databases", "rdb-version-check"]),
    // These change the speed or the cost of replication, but not the data that a replica ends up with.
    Safe(&[
        "dual-channel-replication-enabled",
        "repl-disable-tcp-nodelay",
        "repl-diskless-sync",
        "repl-diskless-sync-max-replicas",
        "repl-mptcp",
        "replica-full-sync-buffer-limit",
        "replica-lazy-flush",
    ]),
    // These change how or when files are written and checked, but not which writes they contain.
    Safe(&[
        "aof-rewrite-incremental-fsync",
        "aof-timestamp-enabled",
        "aof-use-rdb-preamble",
        "auto-aof-rewrite-min-size",
        "rdb-save-incremental-fsync",
        "rdbcompression",
        "sanitize-dump-payload",
    ]),
    // It takes effect only without persistence, where no file is expected to survive.
    Safe(&["rdb-del-sync-files"]),
    // The kubelet and systemd stop a server with SIGTERM.
    Safe(&["shutdown-on-sigint"]),
    // Eviction is the application's choice, and is replicated like any deletion.
    Safe(&["maxmemory-policy"]),
    // The server's own minimum of 1 MB is enough for the commands that monitor and configure it.
    Safe(&["client-query-buffer-limit", "proto-max-bulk-len"]),
    // The daemons detect a blocked or unreachable server by their own timeouts.
    Safe(&[
        "busy-reply-threshold",
        "loading-process-events-interval-bytes",
        "lua-time-limit",
        "tcp-keepalive",
    ]),
    // The operator and the daemons authenticate as users with explicit permissions, and need no protected command.
    Safe(&[
        "acl-pubsub-default",
        "tls-auth-clients-user",
        "enable-debug-command",
        "enable-module-command",
        "enable-protected-configs",
    ]),
    // The probes run as the owner of the socket.
    Safe(&["unixsocketgroup", "unixsocketperm"]),
    // A server refuses a value with which it can't load its certificate.
    Safe(&[
        "tls-client-key-file",
        "tls-client-key-file-pass",
        "tls-key-file-pass",
        "tls-dh-params-file",
        "tls-auto-reload-interval",
    ]),
    // These can delay or abort a switchover or a slot migration, which leaves the data where they were.
    Safe(&[
        "cluster-slot-migration-handoff-max-lag-bytes",
        "cluster-slot-migration-write-pause-timeout",
        "slot-migration-max-failover-repl-bytes",
    ]),
    // The operator turns replica migration off, and repairs the cluster's membership itself.
    Safe(&[
        "cluster-migration-barrier",
        "cluster-blacklist-ttl",
        "cluster-config-save-behavior",
        "cluster-link-sendbuf-limit",
    ]),
];

impl Setting<'_> {
    fn is_in(&self, range: impl RangeBounds<u64>) -> bool {
        number(self.value).is_some_and(|number| range.contains(&number))
    }

    fn has_word(&self, wanted: &str) -> bool {
        self.value.split_whitespace().any(|word| word == wanted)
    }

    fn has_only_snapshots(&self) -> bool {
        self.config.is_persistent() && !self.config.has_aof()
    }

    /// Whether one of these client classes has a hard or soft limit below `bytes`. A limit of 0 is off.
    fn has_buffer_below(&self, classes: &[&str], bytes: u64) -> bool {
        let words = Vec::from_iter(self.value.split_whitespace());
        words.chunks(4).any(|line| {
            let [class, hard, soft, _] = *line else { return false };
            let mut limits = [hard, soft].into_iter().filter_map(number);
            classes.contains(&class) && limits.any(|limit| (1..bytes).contains(&limit))
        })
    }
}

/// Whether a single write can stay unsaved for over five minutes. By default it can for an hour.
fn saves_rarely(own: &Setting<'_>) -> bool {
    let points: Vec<u64> =
        own.config.get("save").unwrap_or_default().split_whitespace().filter_map(number).collect();
    !points.chunks(2).any(|point| matches!(point, [..=300, ..=1]))
}

/// `nosave` is harmless with an AOF, which has the last writes anyway.
fn drops_writes_at_shutdown(own: &Setting<'_>) -> bool {
    own.has_word("now")
        || own.has_word("force") && own.config.is_persistent()
        || own.has_word("nosave") && own.has_only_snapshots()
}

/// Only OpenSSL can expand a cipher list, so this looks for the usual ways to include a cipher that rustls has.
fn may_lack_common_cipher(own: &Setting<'_>) -> bool {
    let protocols = own.config.get("tls-protocols").unwrap_or_default();
    if own.value.is_empty() || protocols.is_empty() || protocols.contains("tlsv1.3") {
        return false;
    }
    !own.value.split(':').any(|item| {
        ["default", "high", "all"].contains(&item)
            || item.starts_with("ecdhe") && (item.contains("gcm") || item.contains("chacha20"))
    })
}
