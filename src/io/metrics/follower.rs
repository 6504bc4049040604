//! Metrics of a continuous backup. The daemon and `vedette backup follow --admin` have the same names and labels, so
//! the same alerts work for a Redis Cluster, which has no daemon.

use prometheus::{GaugeVec, IntCounterVec, Opts, Registry, TextEncoder};

use super::Error;
use super::backups::{GROUP, gauge, seconds, set};
use crate::types::restorable::Following;

pub struct FollowerMetrics {
    newest: GaugeVec,
    oldest: GaugeVec,
    gap: GaugeVec,
    started: GaugeVec,
    failing: GaugeVec,
    queued: GaugeVec,
    gaps: IntCounterVec,
}

impl FollowerMetrics {
    pub(super) fn new(registry: &Registry) -> Result<Self, Error> {
        let gauge = |name: &str, help: &str| gauge(registry, name, help, GROUP);
        let gaps =
            Opts::new("vedette_backup_gaps_total", "How often a follower has lost its place in the stream.");
        let gaps = IntCounterVec::new(gaps, GROUP)?;
        registry.register(Box::new(gaps.clone()))?;
        Ok(Self {
            newest: gauge("vedette_backup_restorable_timestamp_seconds", "The newest restorable time.")?,
            oldest: gauge(
                "vedette_backup_oldest_restorable_timestamp_seconds",
                "The oldest restorable time.",
            )?,
            gap: gauge(
                "vedette_backup_gap_timestamp_seconds",
                "The end of the newest gap whose writes the store doesn't have.",
            )?,
            started: gauge("vedette_backup_follower_start_timestamp_seconds", "When the follower started.")?,
            failing: gauge(
                "vedette_backup_follower_failing",
                "1 if the follower's last report has an error.",
            )?,
            queued: gauge("vedette_backup_follower_queued_bytes", "Writes that wait for the store.")?,
            gaps,
        })
    }

    /// Shows a report. `newest_ms` is its newest restorable time, but not ahead of this machine's clock: a time in the
    /// future would silence the alerts. The other times are moved back as much.
    pub fn set(&self, report: &Following, newest_ms: Option<u64>, started_ms: u64, gaps: u64) {
        let group = &[report.group.as_str()];
        let restorable = report.restorable.as_ref();
        let ahead = restorable.zip(newest_ms).map_or(0, |(all, newest)| all.to_ms.saturating_sub(newest));
        let local = |time: u64| seconds(time.saturating_sub(ahead));
        let gap = restorable.and_then(|all| all.gaps.iter().rfind(|gap| !gap.has_writes));
        set(&self.newest, group, newest_ms.map(seconds));
        set(&self.oldest, group, restorable.map(|all| local(all.from_ms)));
        set(&self.gap, group, gap.map(|gap| local(gap.to_ms)));
        set(&self.started, group, Some(seconds(started_ms)));
        set(&self.failing, group, Some(report.error.is_some().into()));
        set(&self.queued, group, Some(report.queued_bytes as f64));
        let counter = self.gaps.with_label_values(group);
        counter.inc_by(gaps.saturating_sub(counter.get()));
    }

    /// Removes all series of a group.
    pub fn remove(&self, group: &str) {
        for family in [&self.newest, &self.oldest, &self.gap, &self.started, &self.failing, &self.queued] {
            set(family, &[group], None);
        }
        // Fails only if the series doesn't exist.
        let _ = self.gaps.remove_label_values(&[group]);
    }
}

/// The metrics of a follower's own port.
pub fn text(state: &Following) -> Result<String, Error> {
    let registry = Registry::new();
    let newest_ms = state.restorable.as_ref().map(|all| all.to_ms.min(state.sent_ms));
    FollowerMetrics::new(&registry)?.set(state, newest_ms, state.started_ms, state.gaps);
    super::process::register(&registry)?;
    Ok(TextEncoder::new().encode_to_string(&registry.gather())?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::restorable::{Gap, Restorable};

    #[test]
    fn a_gap_with_writes_is_not_shown_and_no_time_is_in_the_future() {
        let gap = |to_ms, has_writes| Gap { from_ms: to_ms - 1000, to_ms, has_writes };
        let gaps = vec![gap(20_000, false), gap(30_000, true)];
        let restorable = Some(Restorable { from_ms: 10_000, to_ms: 45_000, gaps, ..Restorable::default() });
        let state = Following { group: "cache".to_owned(), sent_ms: 40_000, ..Following::default() };
        assert!(!text(&state).unwrap().contains("restorable_timestamp"));
        let text = text(&Following { restorable, ..state }).unwrap();
        for (name, value) in [("restorable", 40), ("oldest_restorable", 5), ("gap", 15)] {
            let line =
                format!("\nvedette_backup_{name}_timestamp_seconds{{master_name=\"cache\"}} {value}\n");
            assert!(text.contains(&line), "{line} in {text}");
        }
    }
}
