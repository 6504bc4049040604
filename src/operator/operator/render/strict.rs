//! The directives that strict mode needs, and the parts of a spec that contradict them.

use std::collections::BTreeMap;

use super::{MAX_LAG, MIN_REPLICAS, directives};
use crate::operator::types::GroupSpec;

/// The annotation of the group's Service with the number of replicas that the vedettes are asked for.
pub(in crate::operator) const WANTED: &str = "vedette.dev/strict";
/// The directive with the seconds after which a primary without replicas changes its replication id. 0 is never.
pub(in crate::operator) const BACKLOG_TTL: &str = "repl-backlog-ttl";
/// The value of [`MAX_LAG`]. A failover waits 2.5 seconds longer than this. With 1, a late acknowledgement would stop writes.
const LAG: &str = "2";
/// The former names of [`MIN_REPLICAS`] and [`MAX_LAG`].
const ALIASES: [&str; 2] = ["min-slaves-to-write", "min-slaves-max-lag"];

/// The directives for strict mode with this number of replicas. Those without a value must not be set.
pub(in crate::operator) fn settings(
    spec: &GroupSpec,
    replicas: u32,
) -> BTreeMap<&'static str, Option<String>> {
    let least = replicas.max(u32::try_from(spec.failover.min_replicas).unwrap_or_default());
    let own = [(MIN_REPLICAS, least.to_string()), (MAX_LAG, LAG.to_owned()), (BACKLOG_TTL, "0".to_owned())];
    own.into_iter().map(|(name, value)| (name, Some(value))).chain(ALIASES.map(|name| (name, None))).collect()
}

/// The path of each field that contradicts `failover.strictReplicas`, and what to do.
pub(in crate::operator) fn conflicts(spec: &GroupSpec) -> Vec<(String, String)> {
    let replicas = u32::try_from(spec.failover.strict_replicas).unwrap_or_default();
    let conflict = |(name, own): (&str, Option<String>)| {
        let value = directives::argument(spec.config.get(name)?);
        let advice = if name.ends_with("-to-write") {
            ". To require more replicas, set failover.minReplicas"
        } else {
            ""
        };
        let text = format!(
            "'{name}: {value}' conflicts with failover.strictReplicas. Remove it from spec.config{advice}"
        );
        (replicas > 0 && own != Some(value)).then(|| (format!("spec.config.{name}"), text))
    };
    let annotation = spec.service.annotations.contains_key(WANTED).then(|| {
        let text =
            format!("The operator sets '{WANTED}'. Remove it from spec.service.annotations, and set failover.strictReplicas");
        ("spec.service.annotations".to_owned(), text)
    });
    settings(spec, replicas).into_iter().filter_map(conflict).chain(annotation).collect()
}
