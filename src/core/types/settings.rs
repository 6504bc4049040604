//! The `sentinel` lines of the configuration file, and the other settings that the engine needs.
//!
//! The configuration loader creates [`Settings`] for the engine. The engine returns its
//! present settings whenever the file is written.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use super::ids::{GroupName, RunId};
use super::maintenance::SavedPause;
use super::strict::Share;
use super::text::with_port;

/// Sentinel's default for `down-after-milliseconds`.
pub const DEFAULT_DOWN_AFTER: Duration = Duration::from_millis(30_000);
/// Sentinel's default for `failover-timeout`.
pub const DEFAULT_FAILOVER_TIMEOUT: Duration = Duration::from_millis(180_000);
/// Sentinel's default for `parallel-syncs`.
pub const DEFAULT_PARALLEL_SYNCS: u32 = 1;

/// The highest value of `vedette strict`.
#[doc(hidden)]
pub const MAX_STRICT: u32 = 100;

/// Reads a value of `vedette strict`.
#[doc(hidden)]
pub fn parse_strict(text: &str) -> Option<u32> {
    text.parse().ok().filter(|replicas| *replicas <= MAX_STRICT)
}

/// A value from `SENTINEL SET NAME strict` that differs from the directive `vedette strict`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StrictChange {
    #[doc(hidden)]
    pub value: u32,
    /// The directive's value at that time. 0 if there was none.
    #[doc(hidden)]
    pub directive: u32,
}

impl StrictChange {
    #[doc(hidden)]
    pub fn new(value: u32, directive: u32) -> Option<Self> {
        (value != directive).then_some(Self { value, directive })
    }

    /// The value that applies. A directive that was edited after the change replaces it.
    #[doc(hidden)]
    pub fn wanted(change: Option<Self>, directive: u32) -> u32 {
        change.filter(|change| change.directive == directive).map_or(directive, |change| change.value)
    }
}

/// A host (name or literal address) and a port, as configured.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostPort {
    /// Name or literal IPv4 or IPv6 address without brackets.
    pub host: String,
    /// With port 0 the daemon never connects.
    pub port: u16,
}

impl HostPort {
    /// An empty address, to which the daemon never connects.
    #[must_use]
    pub const fn nowhere() -> Self {
        Self { host: String::new(), port: 0 }
    }
}

impl fmt::Display for HostPort {
    /// `host:port`, `[v6]:port`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&with_port(&self.host, self.port))
    }
}

/// A `known-sentinel` line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownSentinel {
    /// Its address when it was last seen.
    pub addr: HostPort,
    /// Its id.
    pub run_id: RunId,
}

/// All `sentinel` lines of one group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupSettings {
    /// The group's name.
    pub name: GroupName,
    /// Address of the primary. The promoted replica's address as soon as that reports that it is a primary.
    pub primary: HostPort,
    /// Number of daemons that must agree for `+odown`; at least 1.
    pub quorum: u32,
    /// `down-after-milliseconds`; above 0.
    pub down_after: Duration,
    /// `failover-timeout`; above 0.
    pub failover_timeout: Duration,
    /// `parallel-syncs`.
    pub parallel_syncs: u32,
    /// `notification-script`.
    pub notification_script: Option<String>,
    /// `client-reconfig-script`.
    pub client_reconfig_script: Option<String>,
    /// `auth-pass`: password for the primary and its replicas.
    pub auth_pass: Option<String>,
    /// `auth-user`: only used together with a password.
    pub auth_user: Option<String>,
    /// `master-reboot-down-after-period`; zero disables it.
    pub reboot_down_after: Duration,
    /// Epoch of the failover that gave the group its present primary.
    pub config_epoch: u64,
    /// Epoch of the last vote given.
    pub leader_epoch: u64,
    /// `known-replica` lines.
    pub known_replicas: Vec<HostPort>,
    /// `known-sentinel` lines (those with a run id).
    pub known_sentinels: Vec<KnownSentinel>,
    /// `rename-command`: a command's name, in any case, and the name to send instead. In the file's order.
    pub renamed_commands: Vec<(String, String)>,
    /// The last pause or resume of automatic failovers.
    pub pause: SavedPause,
    /// This daemon's share of the record of strict mode.
    pub share: Share,
    /// The last `SENTINEL SET NAME strict`, if it differs from the directive.
    pub strict_change: Option<StrictChange>,
}

impl GroupSettings {
    /// A group with Sentinel's defaults.
    #[must_use]
    pub fn new(name: GroupName, primary: HostPort, quorum: u32) -> Self {
        Self {
            name,
            primary,
            quorum,
            down_after: DEFAULT_DOWN_AFTER,
            failover_timeout: DEFAULT_FAILOVER_TIMEOUT,
            parallel_syncs: DEFAULT_PARALLEL_SYNCS,
            notification_script: None,
            client_reconfig_script: None,
            auth_pass: None,
            auth_user: None,
            reboot_down_after: Duration::ZERO,
            config_epoch: 0,
            leader_epoch: 0,
            known_replicas: Vec::new(),
            known_sentinels: Vec::new(),
            renamed_commands: Vec::new(),
            pause: SavedPause::default(),
            share: Share::default(),
            strict_change: None,
        }
    }
}

/// All `sentinel` lines.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// `myid`. `None` only for a new file, until the first start.
    pub my_id: Option<RunId>,
    /// `current-epoch`.
    pub current_epoch: u64,
    /// Whether SENTINEL SET can change script paths (`deny-scripts-reconfig no`).
    pub allow_scripts_reconfig: bool,
    /// `resolve-hostnames`.
    pub resolve_hostnames: bool,
    /// `announce-hostnames`.
    pub announce_hostnames: bool,
    /// `announce-ip`; `None` instead of an empty text.
    pub announce_ip: Option<String>,
    /// `announce-port`; 0 announces the port that the daemon listens on.
    pub announce_port: u16,
    /// `sentinel-user`; `None` instead of an empty text.
    pub sentinel_user: Option<String>,
    /// `sentinel-pass`; `None` instead of an empty text.
    pub sentinel_pass: Option<String>,
    /// The groups, in the order of replies such as SENTINEL MASTERS.
    pub groups: Vec<GroupSettings>,
}

/// Settings outside of the `sentinel` lines that the engine needs. They don't change while the process runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Node {
    /// The port that hello messages announce if `announce-port` is 0: `tls-port` with `tls-replication`,
    /// otherwise `port`.
    pub port: u16,
    /// `requirepass`: the password for other daemons if `sentinel-pass` is not set.
    pub requirepass: Option<String>,
    /// `vedette fast-down-after-milliseconds` by group. Disabled for groups that are not in the map.
    pub fast_down_after: BTreeMap<GroupName, Duration>,
    /// `vedette quorum NAME majority`: groups whose quorum is a majority of the known daemons.
    pub majority_quorum: BTreeSet<GroupName>,
    /// `vedette switchover sentinel`: SENTINEL FAILOVER forces a failover as in Sentinel, even if the primary
    /// works.
    pub plain_switchover: bool,
    /// `vedette switchover-pause-milliseconds` by group.
    pub switchover_pause: BTreeMap<GroupName, Duration>,
    /// `vedette empty-replica-wait-milliseconds` by group.
    pub empty_replica_wait: BTreeMap<GroupName, Duration>,
    /// `vedette strict` by group.
    pub strict: BTreeMap<GroupName, u32>,
    /// `vedette fleet-key-file`: hellos and requests for votes are ignored unless they are signed with
    /// [`Secret::FleetKey`].
    ///
    /// [`Secret::FleetKey`]: super::input::Secret::FleetKey
    pub has_fleet_key: bool,
    /// `vedette rescue-dir`: an old primary is demoted only after its snapshot is saved.
    pub has_rescue_dir: bool,
    /// `vedette coordination kubernetes`. `None`: the daemons vote by Sentinel's protocol.
    pub fleet: Option<Fleet>,
    /// The numbers in the configuration that contain other text.
    pub misread_numbers: super::misread::MisreadNumbers,
    /// The configuration file was not writable at the start.
    pub file_refused: bool,
    /// With `tls-replication`: the files for outgoing connections, by the options of redis-cli that take them.
    pub tls_files: Option<BTreeMap<String, String>>,
    /// `vedette namespace`. Empty without Kubernetes.
    pub namespace: String,
    /// The engine's time zero in milliseconds since 1970, UTC, for the end of a pause.
    pub began_at: u64,
}

impl Node {
    /// The value of a group's directive `vedette strict`. 0 if there is none.
    #[doc(hidden)]
    pub fn strict_directive(&self, group: &GroupName) -> u32 {
        self.strict.get(group).copied().unwrap_or(0)
    }
}

/// A group's settings for the data that survive a failover.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
#[doc(hidden)]
pub struct Durability {
    /// `vedette marks`. `None`: only in strict mode.
    pub marks: Option<bool>,
    /// `vedette strict-wait NAME no`.
    pub skips_wait: bool,
}

/// Settings for the coordination by Kubernetes Leases.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fleet {
    /// `vedette fleet`: a DNS label.
    pub name: String,
    /// `vedette member`: the name of this daemon's Pod.
    pub member: String,
    /// `vedette fleet-size`: number of members, at least 1.
    pub size: usize,
    /// `vedette observe yes`: monitor and update the Services, but never change data nodes.
    pub observe: bool,
    /// The engine's time zero in milliseconds since 1970, UTC, for the records of failovers. 0 if it is unknown.
    pub began_at: u64,
    /// `vedette cold-start-wait-milliseconds`.
    pub cold_start_wait: Duration,
    /// `vedette pods` by group: selects the Pods of its data nodes.
    pub pods: BTreeMap<GroupName, PodSelector>,
    /// `vedette service` by group: the Services that vedette keeps up to date.
    pub services: BTreeMap<GroupName, Routes>,
}

/// Selects the Pods of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodSelector {
    /// Labels that a Pod must have.
    pub labels: BTreeMap<String, String>,
    /// The data nodes' port, if it differs from the Service's.
    pub port: Option<u16>,
}

/// The Services of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Routes {
    /// Name of the Service that leads to the primary.
    pub primary: String,
    /// Name of the Service that leads to the replicas.
    pub replicas: Option<String>,
}
