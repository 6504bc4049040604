//! Metrics for Prometheus. Each subsystem has its own struct, registered with a common registry.
//!
//! Values that other parts of the daemon hold already, such as the state of groups and the number of clients,
//! aren't kept here again. Each scrape reads them from a [`Snapshot`].

mod backups;
#[doc(hidden)]
pub mod follower;
mod groups;
mod kubernetes;
#[doc(hidden)]
pub mod nodes;
mod own;
mod process;
mod verdicts;

use prometheus::{Registry, TextEncoder};

use self::backups::BackupMetrics;
use self::follower::FollowerMetrics;
pub use self::kubernetes::ClusterMetrics;
#[doc(hidden)]
pub use self::verdicts::Verdicts;
use crate::types::view::View;
pub use own::{CoreMetrics, LinkMetrics, LinkState, LoopMetrics, StoreMetrics};

/// Metrics that are updated continuously.
pub struct Metrics {
    registry: Registry,
    /// The engine's observations.
    pub core: CoreMetrics,
    /// Connections to data nodes and peers.
    pub links: LinkMetrics,
    /// Writes of the configuration file.
    pub store: StoreMetrics,
    /// The event loop.
    pub turns: LoopMetrics,
    /// The reports of backup commands.
    #[doc(hidden)]
    pub backups: BackupMetrics,
    /// The reports of `backup follow`.
    #[doc(hidden)]
    pub followers: FollowerMetrics,
}

/// Values that a scrape reads from the event loop.
#[derive(Clone, Debug)]
pub struct Snapshot {
    /// The engine's state.
    pub view: View,
    /// `sentinel_simulate_failure_flags` of INFO.
    pub simulate_failure_flags: u64,
    /// The server's counters.
    pub clients: ClientStats,
    /// Whether the daemon is ready to serve clients.
    pub ready: bool,
    /// Failovers that are not saved in the history yet.
    pub history_waiting: usize,
}

/// The metrics can't be registered or written.
#[derive(Debug, thiserror::Error)]
#[error("failed to write the metrics: {0}")]
pub struct Error(#[from] prometheus::Error);

impl Metrics {
    /// Registers the metrics with `registry`.
    ///
    /// # Errors
    /// A metric with the same name is already registered.
    pub fn new(registry: Registry) -> Result<Self, Error> {
        Ok(Self {
            core: CoreMetrics::new(&registry)?,
            links: LinkMetrics::new(&registry)?,
            store: StoreMetrics::new(&registry)?,
            turns: LoopMetrics::new(&registry)?,
            backups: BackupMetrics::new(&registry)?,
            followers: FollowerMetrics::new(&registry)?,
            registry,
        })
    }

    /// Registers the metrics of the coordination by Leases, too.
    ///
    /// # Errors
    /// They are already registered.
    pub fn cluster(&self) -> Result<ClusterMetrics, Error> {
        self.core.register_fleet(&self.registry)?;
        ClusterMetrics::new(&self.registry)
    }

    /// For the thread that answers scrapes.
    #[must_use]
    pub fn exposition(&self) -> Exposition {
        Exposition { registry: self.registry.clone() }
    }
}

/// Writes the metrics in Prometheus's text format. Can be used on any thread.
#[derive(Clone)]
pub struct Exposition {
    registry: Registry,
}

impl Exposition {
    /// The metrics of the data nodes as text.
    #[must_use]
    pub fn of_nodes(snapshot: &Snapshot) -> String {
        nodes::text(&snapshot.view)
    }

    /// The metrics as text. With `all_names`, the text also contains `..._down_after_milliseconds`:
    /// redis_exporter has this metric, but promtool rejects its name because milliseconds aren't a base unit.
    ///
    /// # Errors
    /// A metric can't be written.
    pub fn text(&self, snapshot: &Snapshot, all_names: bool) -> Result<String, Error> {
        let scraped = Registry::new();
        groups::register(&scraped, snapshot, all_names)?;
        process::register(&scraped)?;
        own::register_scraped(&scraped, snapshot)?;
        let mut families = self.registry.gather();
        families.extend(scraped.gather());
        families.sort_by(|a, b| a.name().cmp(b.name()));
        Ok(TextEncoder::new().encode_to_string(&families)?)
    }
}

#[cfg(test)]
mod tests;

/// The server's counters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientStats {
    /// Clients that are connected now.
    pub connected: u64,
    /// Accepted connections since the start.
    pub accepted: u64,
    /// Connections that were refused since the start.
    pub rejected: u64,
    /// Calls of each command. Names are those of the command table, such as `ping` and `sentinel|masters`.
    pub calls: Vec<(String, u64)>,
}
