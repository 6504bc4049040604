//! Metrics that only vedette has. Their names begin with `vedette_`.

use prometheus::{
    Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGaugeVec, Opts, Registry,
};

use super::{Error, Snapshot};
use crate::types::action::{FailoverReason, FailoverResult, LinkRole, Observation, Phase};

const PHASE_BUCKETS: &[f64] =
    &[0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 180.0];
const WRITE_BUCKETS: &[f64] =
    &[0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0];
const LATENESS_BUCKETS: &[f64] =
    &[0.0005, 0.001, 0.002, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.0, 10.0];

/// Metrics about the engine's decisions.
pub struct CoreMetrics {
    failovers: IntCounterVec,
    phases: HistogramVec,
    votes: IntCounter,
    claims: IntCounterVec,
    service_repairs: IntCounter,
    fast_downs: IntCounter,
    discarded_bytes: IntCounter,
    discards: IntCounterVec,
    rescues: IntCounterVec,
    missing_rights: IntGaugeVec,
    events: IntCounterVec,
}

impl CoreMetrics {
    pub(super) fn new(registry: &Registry) -> Result<Self, Error> {
        let made = Self {
            failovers: counters(
                registry,
                "vedette_failovers_total",
                "Failovers that this daemon started and that have ended, by reason and result.",
                &["reason", "result"],
            )?,
            phases: HistogramVec::new(
                HistogramOpts::new(
                    "vedette_failover_phase_seconds",
                    "Duration of each phase of the failovers that this daemon led.",
                )
                .buckets(PHASE_BUCKETS.to_vec()),
                &["phase"],
            )?,
            claims: counters(
                registry,
                "vedette_claims_total",
                "Claims of groups, by purpose. 'resumed' is 'yes' if another member had begun.",
                &["kind", "resumed"],
            )?,
            service_repairs: IntCounter::new(
                "vedette_service_repairs_total",
                "Changes of a Service by others that the daemon reverted.",
            )?,
            votes: IntCounter::new(
                "vedette_votes_total",
                "Votes that this daemon gave, including those for itself.",
            )?,
            fast_downs: IntCounter::new(
                "vedette_fast_downs_total",
                "Primaries found down by fast-down-after-milliseconds, before down-after-milliseconds.",
            )?,
            discarded_bytes: IntCounter::new(
                "vedette_discarded_bytes_total",
                "Bytes of the replication stream that old primaries had beyond the new ones when they were demoted.",
            )?,
            discards: counters(
                registry,
                "vedette_discards_total",
                "Old primaries that were demoted with writes that the new one lacks, by whether the amount is known.",
                &["amount"],
            )?,
            rescues: counters(
                registry,
                "vedette_rescues_total",
                "Attempts to save a snapshot of an old primary, by result.",
                &["result"],
            )?,
            missing_rights: IntGaugeVec::new(
                Opts::new(
                    "vedette_missing_right",
                    "1 if the user on the data nodes lacks this right for a planned switchover, otherwise 0.",
                ),
                &["master_name", "right"],
            )?,
            events: counters(
                registry,
                "vedette_events_total",
                "Events such as +sdown and +switch-master, by name.",
                &["event"],
            )?,
        };
        registry.register(Box::new(made.phases.clone()))?;
        registry.register(Box::new(made.votes.clone()))?;
        registry.register(Box::new(made.fast_downs.clone()))?;
        registry.register(Box::new(made.discarded_bytes.clone()))?;
        for (amount, result) in [("known", "ok"), ("unknown", "error")] {
            made.discards.with_label_values(&[amount]);
            made.rescues.with_label_values(&[result]);
        }
        registry.register(Box::new(made.missing_rights.clone()))?;
        for reason in [FailoverReason::Down, FailoverReason::Manual] {
            for result in RESULTS {
                made.failovers.with_label_values(&[reason_label(reason), result_label(result)]);
            }
        }
        for phase in PHASES {
            made.phases.with_label_values(&[phase_label(phase)]);
        }
        Ok(made)
    }

    /// Registers the metrics that only members of a fleet have.
    pub(super) fn register_fleet(&self, registry: &Registry) -> Result<(), Error> {
        registry.register(Box::new(self.service_repairs.clone()))?;
        Ok(())
    }

    /// Counts an event.
    pub fn event(&self, name: &'static str) {
        self.events.with_label_values(&[name]).inc();
    }

    /// Counts an observation of the engine. [`LoopMetrics`] measures lateness.
    pub fn observe(&self, observation: &Observation) {
        match observation {
            Observation::Phase { phase, took } => {
                self.phases.with_label_values(&[phase_label(*phase)]).observe(took.as_secs_f64());
            }
            Observation::Failover { reason, result } => {
                self.failovers.with_label_values(&[reason_label(*reason), result_label(*result)]).inc();
            }
            Observation::Right { group, right, missing } => {
                self.missing_rights.with_label_values(&[group.as_str(), right]).set(i64::from(*missing));
            }
            Observation::Claim { kind, resumed } => {
                let resumed = if *resumed { "yes" } else { "no" };
                self.claims.with_label_values(&[kind.word(), resumed]).inc();
            }
            Observation::ServiceRepaired => self.service_repairs.inc(),
            Observation::Vote => self.votes.inc(),
            Observation::FastDown => self.fast_downs.inc(),
            Observation::Discarded { discarded, .. } => {
                self.discarded_bytes.inc_by(discarded.bytes.unwrap_or(0));
                self.discards
                    .with_label_values(&[if discarded.bytes.is_some() { "known" } else { "unknown" }])
                    .inc();
            }
            Observation::Rescue { is_saved } => {
                self.rescues.with_label_values(&[if *is_saved { "ok" } else { "error" }]).inc();
            }
            Observation::Late(_) => {}
        }
    }
}

/// State of a connection to a data node or peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkState {
    /// It is being opened.
    Connecting,
    /// It is open.
    Connected,
}

/// Connections to data nodes and peers.
#[derive(Clone)]
pub struct LinkMetrics {
    links: IntGaugeVec,
    attempts: IntCounterVec,
}

impl LinkMetrics {
    pub(super) fn new(registry: &Registry) -> Result<Self, Error> {
        let made = Self {
            links: IntGaugeVec::new(
                Opts::new("vedette_links", "Connections to data nodes and other daemons, by role and state."),
                &["role", "state"],
            )?,
            attempts: counters(
                registry,
                "vedette_link_attempts_total",
                "Attempts to connect to data nodes and other daemons, by role.",
                &["role"],
            )?,
        };
        registry.register(Box::new(made.links.clone()))?;
        for role in [LinkRole::DataCommand, LinkRole::DataPubSub, LinkRole::Peer] {
            made.attempts.with_label_values(&[role_label(role)]);
            for state in [LinkState::Connecting, LinkState::Connected] {
                made.links.with_label_values(&[role_label(role), state_label(state)]);
            }
        }
        Ok(made)
    }

    /// A connection is being opened.
    pub fn attempted(&self, role: LinkRole) {
        self.attempts.with_label_values(&[role_label(role)]).inc();
    }

    /// A connection enters a state.
    pub fn enter(&self, role: LinkRole, state: LinkState) {
        self.links.with_label_values(&[role_label(role), state_label(state)]).inc();
    }

    /// A connection leaves a state.
    pub fn leave(&self, role: LinkRole, state: LinkState) {
        self.links.with_label_values(&[role_label(role), state_label(state)]).dec();
    }
}

/// Writes of the configuration file.
pub struct StoreMetrics {
    writes: IntCounterVec,
    seconds: Histogram,
}

impl StoreMetrics {
    pub(super) fn new(registry: &Registry) -> Result<Self, Error> {
        let made = Self {
            writes: counters(
                registry,
                "vedette_config_writes_total",
                "Writes of the configuration file, by result.",
                &["result"],
            )?,
            seconds: Histogram::with_opts(
                HistogramOpts::new(
                    "vedette_config_write_seconds",
                    "Duration of writes of the configuration file.",
                )
                .buckets(WRITE_BUCKETS.to_vec()),
            )?,
        };
        registry.register(Box::new(made.seconds.clone()))?;
        for ok in [true, false] {
            made.writes.with_label_values(&[write_label(ok)]);
        }
        Ok(made)
    }

    /// A write has ended.
    pub fn written(&self, ok: bool, took: std::time::Duration) {
        self.writes.with_label_values(&[write_label(ok)]).inc();
        self.seconds.observe(took.as_secs_f64());
    }
}

/// Metrics of the event loop.
pub struct LoopMetrics {
    lateness: Histogram,
    inputs: IntCounter,
}

impl LoopMetrics {
    pub(super) fn new(registry: &Registry) -> Result<Self, Error> {
        let made = Self {
            lateness: Histogram::with_opts(
                HistogramOpts::new(
                    "vedette_loop_lateness_seconds",
                    "How late the daemon's timers ran. High values mean that its event loop is overloaded.",
                )
                .buckets(LATENESS_BUCKETS.to_vec()),
            )?,
            inputs: IntCounter::new("vedette_inputs_total", "Inputs that the engine has processed.")?,
        };
        registry.register(Box::new(made.lateness.clone()))?;
        registry.register(Box::new(made.inputs.clone()))?;
        Ok(made)
    }

    /// A timer ran this long after its deadline.
    pub fn late(&self, by: std::time::Duration) {
        self.lateness.observe(by.as_secs_f64());
    }

    /// An input was handled.
    pub fn input(&self) {
        self.inputs.inc();
    }
}

/// Registers the server's counters and the version.
pub(super) fn register_scraped(registry: &Registry, snapshot: &Snapshot) -> Result<(), Error> {
    let clients = &snapshot.clients;
    let queries = counters(
        registry,
        "vedette_queries_total",
        "Commands that clients have sent, by name.",
        &["command"],
    )?;
    for (command, calls) in &clients.calls {
        queries.with_label_values(&[command.as_str()]).inc_by(*calls);
    }
    super::groups::gauge(
        registry,
        "vedette_connected_clients",
        "Number of connected clients.",
        clients.connected as f64,
    )?;
    super::groups::gauge(
        registry,
        "vedette_history_waiting",
        "Failovers that are not saved in the history yet.",
        snapshot.history_waiting as f64,
    )?;
    let accepted = IntCounter::new("vedette_accepted_connections_total", "Accepted connections of clients.")?;
    accepted.inc_by(clients.accepted);
    registry.register(Box::new(accepted))?;
    let rejected = IntCounter::new(
        "vedette_rejected_connections_total",
        "Connections of clients that were refused, by maxclients or protected mode.",
    )?;
    rejected.inc_by(clients.rejected);
    registry.register(Box::new(rejected))?;
    let build = IntGaugeVec::new(
        Opts::new("vedette_build_info", "Always 1. The label is the daemon's version."),
        &["version"],
    )?;
    build.with_label_values(&[env!("CARGO_PKG_VERSION")]).set(1);
    registry.register(Box::new(build))?;
    Ok(())
}

fn counters(registry: &Registry, name: &str, help: &str, labels: &[&str]) -> Result<IntCounterVec, Error> {
    let made = IntCounterVec::new(Opts::new(name, help), labels)?;
    registry.register(Box::new(made.clone()))?;
    Ok(made)
}

const PHASES: [Phase; 6] =
    [Phase::Agree, Phase::Elect, Phase::Select, Phase::Promote, Phase::Pause, Phase::Reconfigure];

const RESULTS: [FailoverResult; 8] = [
    FailoverResult::Switched,
    FailoverResult::SwitchedLate,
    FailoverResult::NotElected,
    FailoverResult::NoGoodReplica,
    FailoverResult::ReplicaTimeout,
    FailoverResult::PrimaryTimeout,
    FailoverResult::PrimaryRefused,
    FailoverResult::Superseded,
];

const fn reason_label(reason: FailoverReason) -> &'static str {
    match reason {
        FailoverReason::Down => "down",
        FailoverReason::Manual => "manual",
    }
}

const fn result_label(result: FailoverResult) -> &'static str {
    match result {
        FailoverResult::Switched => "switched",
        FailoverResult::SwitchedLate => "switched_late",
        FailoverResult::NotElected => "not_elected",
        FailoverResult::NoGoodReplica => "no_good_replica",
        FailoverResult::ReplicaTimeout => "replica_timeout",
        FailoverResult::PrimaryTimeout => "primary_timeout",
        FailoverResult::PrimaryRefused => "primary_refused",
        FailoverResult::Superseded => "superseded",
    }
}

const fn phase_label(phase: Phase) -> &'static str {
    match phase {
        Phase::Agree => "agree",
        Phase::Elect => "elect",
        Phase::Select => "select",
        Phase::Promote => "promote",
        Phase::Pause => "pause",
        Phase::Reconfigure => "reconfigure",
    }
}

const fn role_label(role: LinkRole) -> &'static str {
    match role {
        LinkRole::DataCommand => "data_command",
        LinkRole::DataPubSub => "data_pubsub",
        LinkRole::Peer => "peer",
        LinkRole::Claim => "claim",
    }
}

const fn state_label(state: LinkState) -> &'static str {
    match state {
        LinkState::Connecting => "connecting",
        LinkState::Connected => "connected",
    }
}

const fn write_label(ok: bool) -> &'static str {
    if ok { "ok" } else { "error" }
}
