//! The answers of `vedette status` as metrics. They come from the same explanation, so an alert can't miss what the
//! command shows.

use std::sync::Arc;

use prometheus::{GaugeVec, Opts, Registry, TextEncoder};

use super::Error;
use crate::types::explanation::{Explanation, Status};
use crate::types::history::{FailoverRecord, Reason};

/// The metrics of one scrape.
#[doc(hidden)]
pub struct Verdicts {
    registry: Registry,
    healthy: GaugeVec,
    writable: GaugeVec,
    can_fail_over: GaugeVec,
    last_failover: GaugeVec,
}

impl Verdicts {
    pub fn new() -> Result<Self, Error> {
        let registry = Registry::new();
        let family = |name: &str, help: &str, labels: &[&str]| {
            let made = GaugeVec::new(Opts::new(name, help), labels)?;
            registry.register(Box::new(made.clone())).map(|()| made)
        };
        Ok(Self {
            healthy: family(
                "vedette_group_healthy",
                "1 while 'vedette status' ends with 0 for the group, otherwise 0.",
                &["master_name"],
            )?,
            writable: family(
                "vedette_group_writable",
                "1 while clients can write, 0 while they can't, NaN if that is unknown.",
                &["master_name"],
            )?,
            can_fail_over: family(
                "vedette_group_can_fail_over",
                "1 if clients could write after a failover, 0 if they couldn't or none is possible, NaN if that is unknown.",
                &["master_name"],
            )?,
            last_failover: family(
                "vedette_group_failover_timestamp_seconds",
                "End of the group's last failover that this daemon led to a new primary, by reason. 0 without one.",
                &["master_name", "reason"],
            )?,
            registry,
        })
    }

    /// `led` are the group's failovers that this daemon has led.
    pub fn add(&self, explanation: &Explanation, led: &[Arc<FailoverRecord>]) {
        let (name, status) = (explanation.facts.group.as_str(), explanation.status);
        let writable = (status != Status::Unknown).then(|| explanation.row().writable);
        for (family, answer) in [
            (&self.healthy, Some(!status.needs_attention())),
            (&self.writable, writable),
            (&self.can_fail_over, explanation.facts.would_failover_work()),
        ] {
            family.with_label_values(&[name]).set(answer.map_or(f64::NAN, f64::from));
        }
        for (reason, label) in [(Reason::PrimaryDown, "down"), (Reason::Requested, "manual")] {
            let end = |record: &Arc<FailoverRecord>| {
                record.started_at.saturating_add(record.took_us.unwrap_or(0) / 1000)
            };
            let last = led.iter().filter(|record| record.reason == reason).map(end).max().unwrap_or(0);
            self.last_failover.with_label_values(&[name, label]).set((last / 1000) as f64);
        }
    }

    /// In Prometheus's text format.
    pub fn text(&self) -> Result<String, Error> {
        Ok(TextEncoder::new().encode_to_string(&self.registry.gather())?)
    }
}
