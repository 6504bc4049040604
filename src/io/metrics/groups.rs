//! Metrics of groups, with the names, labels and values that redis_exporter has for redis-sentinel.

use prometheus::{Gauge, GaugeVec, Opts, Registry};

use super::{Error, Snapshot};
use crate::types::view::{GroupView, InstanceView};

const GROUP: &[&str] = &["master_name", "master_address"];

/// The metrics that have one series per group.
struct Families {
    status: GaugeVec,
    replicas: GaugeVec,
    ok_replicas: GaugeVec,
    sentinels: GaugeVec,
    ok_sentinels: GaugeVec,
    ckquorum: GaugeVec,
    quorum: GaugeVec,
    failover_timeout: GaugeVec,
    parallel_syncs: GaugeVec,
    down_after_ms: Option<GaugeVec>,
    down_after: GaugeVec,
    config_epoch: GaugeVec,
    last_ok: GaugeVec,
    paused: GaugeVec,
    protected: GaugeVec,
}

pub(super) fn register(registry: &Registry, snapshot: &Snapshot, all_names: bool) -> Result<(), Error> {
    let view = &snapshot.view;
    for (name, help, value) in [
        ("redis_sentinel_masters", "Number of groups that this daemon monitors.", view.groups.len() as f64),
        (
            "redis_sentinel_tilt",
            "1 in TILT mode: after a pause of its process, the daemon marks no instance as down.",
            f64::from(u8::from(view.tilt)),
        ),
        ("redis_sentinel_running_scripts", "Number of scripts that run now.", view.running_scripts as f64),
        (
            "redis_sentinel_scripts_queue_length",
            "Number of scripts that run or wait.",
            view.queued_scripts as f64,
        ),
        (
            "redis_sentinel_simulate_failure_flags",
            "Crashes requested by SENTINEL SIMULATE-FAILURE: 1 after election, 2 after promotion, 3 both.",
            snapshot.simulate_failure_flags as f64,
        ),
        ("vedette_current_epoch", "Highest epoch that the daemon knows.", view.current_epoch as f64),
    ] {
        gauge(registry, name, help, value)?;
    }
    let families = Families::new(registry, all_names)?;
    view.groups.iter().for_each(|group| families.set(group));
    Ok(())
}

/// Registers one gauge without labels.
pub(super) fn gauge(registry: &Registry, name: &str, help: &str, value: f64) -> Result<(), Error> {
    let made = Gauge::new(name, help)?;
    made.set(value);
    registry.register(Box::new(made))?;
    Ok(())
}

impl Families {
    fn new(registry: &Registry, all_names: bool) -> Result<Self, Error> {
        let family = |name: &str, help: &str, labels: &[&str]| -> Result<GaugeVec, Error> {
            let made = GaugeVec::new(Opts::new(name, help), labels)?;
            registry.register(Box::new(made.clone()))?;
            Ok(made)
        };
        let down_after_ms = all_names.then(|| {
            family(
                "redis_sentinel_master_setting_down_after_milliseconds",
                "The group's down-after-milliseconds.",
                GROUP,
            )
        });
        Ok(Self {
            status: family(
                "redis_sentinel_master_status",
                "1 while the group's primary is neither subjectively nor objectively down, otherwise 0.",
                &["master_name", "master_address", "master_status"],
            )?,
            replicas: family("redis_sentinel_master_slaves", "Number of replicas of the group.", GROUP)?,
            ok_replicas: family(
                "redis_sentinel_master_ok_slaves",
                "Number of replicas that are not down.",
                GROUP,
            )?,
            sentinels: family(
                "redis_sentinel_master_sentinels",
                "Number of daemons that monitor the group, including this one.",
                GROUP,
            )?,
            ok_sentinels: family(
                "redis_sentinel_master_ok_sentinels",
                "Number of daemons that monitor the group and are not down, including this one.",
                GROUP,
            )?,
            ckquorum: family(
                "redis_sentinel_master_ckquorum_status",
                "1 if quorum and majority can be reached, otherwise 0. 'message' is the reply of CKQUORUM.",
                &["master_name", "message"],
            )?,
            quorum: family("redis_sentinel_master_setting_ckquorum", "The group's quorum.", GROUP)?,
            failover_timeout: family(
                "redis_sentinel_master_setting_failover_timeout",
                "The group's failover-timeout in milliseconds.",
                GROUP,
            )?,
            parallel_syncs: family(
                "redis_sentinel_master_setting_parallel_syncs",
                "The group's parallel-syncs.",
                GROUP,
            )?,
            down_after_ms: down_after_ms.transpose()?,
            down_after: family(
                "vedette_group_down_after_seconds",
                "The group's down-after-milliseconds, in seconds.",
                GROUP,
            )?,
            paused: family(
                "vedette_group_paused",
                "1 while automatic failovers of the group are paused, otherwise 0.",
                GROUP,
            )?,
            protected: family(
                "vedette_group_strict_protected",
                "1 while strict mode protects the group. 0 if it doesn't, or if that is unknown.",
                GROUP,
            )?,
            config_epoch: family(
                "redis_sentinel_master_config_epoch",
                "Epoch of the group's configuration. It increases with each failover.",
                GROUP,
            )?,
            last_ok: family(
                "redis_sentinel_master_last_ok_ping_reply_seconds",
                "Seconds since the primary's last valid reply to PING.",
                GROUP,
            )?,
        })
    }

    fn set(&self, group: &GroupView) {
        let name = group.name.as_str();
        let address = format!("{}:{}", group.primary.host, group.primary.port);
        let labels = &[name, address.as_str()];
        let up = if group.status == "ok" { 1.0 } else { 0.0 };
        self.status.with_label_values(&[name, address.as_str(), group.status]).set(up);
        self.replicas.with_label_values(labels).set(group.replicas.len() as f64);
        self.ok_replicas.with_label_values(labels).set(not_down(&group.replicas) as f64);
        self.sentinels.with_label_values(labels).set((group.sentinels.len() + 1) as f64);
        self.ok_sentinels.with_label_values(labels).set((not_down(&group.sentinels) + 1) as f64);
        let reachable = f64::from(u8::from(group.quorum_reachable));
        self.ckquorum.with_label_values(&[name, ckquorum(group).as_str()]).set(reachable);
        self.quorum.with_label_values(labels).set(f64::from(group.quorum));
        self.failover_timeout.with_label_values(labels).set(group.failover_timeout_ms as f64);
        self.parallel_syncs.with_label_values(labels).set(f64::from(group.parallel_syncs));
        if let Some(family) = &self.down_after_ms {
            family.with_label_values(labels).set(group.down_after_ms as f64);
        }
        self.down_after.with_label_values(labels).set(group.down_after_ms as f64 / 1000.0);
        self.paused.with_label_values(labels).set(f64::from(u8::from(group.paused_for_ms.is_some())));
        if group.strict > 0 {
            self.protected.with_label_values(labels).set(f64::from(u8::from(group.is_protected)));
        }
        self.config_epoch.with_label_values(labels).set(group.config_epoch as f64);
        self.last_ok.with_label_values(labels).set(group.primary.last_ok_reply_ms as f64 / 1000.0);
    }
}

fn not_down(instances: &[InstanceView]) -> usize {
    instances.iter().filter(|instance| !instance.flags.contains("s_down")).count()
}

/// The reply of SENTINEL CKQUORUM.
fn ckquorum(group: &GroupView) -> String {
    let usable = group.usable_sentinels;
    if group.quorum_reachable {
        return format!("OK {usable} usable Sentinels. Quorum and failover authorization can be reached");
    }
    let mut text = format!("NOQUORUM {usable} usable Sentinels. ");
    let quorum = usize::try_from(group.quorum).unwrap_or(usize::MAX);
    let voters = group.sentinels.len() + 1;
    let majority = voters / 2 + 1;
    let mut missing = Vec::new();
    if usable < quorum {
        missing.push("Not enough available Sentinels to reach the specified quorum for this master");
    }
    if usable < majority {
        missing.push("Not enough available Sentinels to reach the majority and authorize a failover");
    }
    text.push_str(&missing.join(". "));
    text
}
