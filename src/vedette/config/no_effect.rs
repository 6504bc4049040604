//! Directives that configure data nodes and their modules. A Sentinel accepts them, but they have no effect on it.

use std::collections::BTreeSet;

use super::table;
use crate::types::text::cut;

/// Directives of the modules that come with Redis 8, except those of the query engine.
const BUNDLED: [&str; 16] = [
    "bf-error-rate",
    "bf-expansion-factor",
    "bf-initial-size",
    "cf-bucket-size",
    "cf-expansion-factor",
    "cf-initial-size",
    "cf-max-expansions",
    "cf-max-iterations",
    "ts-chunk-size-bytes",
    "ts-compaction-policy",
    "ts-duplicate-policy",
    "ts-encoding",
    "ts-ignore-max-time-diff",
    "ts-ignore-max-val-diff",
    "ts-num-threads",
    "ts-retention-policy",
];

/// Limits for the warning: the number of names, and the length of one in bytes.
const MAX_NAMES: usize = 200;
const LONGEST_NAME: usize = 64;

/// Whether a directive, in lower case, belongs to a module. The query engine gets new ones in each version, so its
/// prefix counts. The other prefixes don't: `ts-port` is a misspelled `tls-port`.
pub(super) fn is_of_module(name: &str) -> bool {
    name.contains('.') || name.starts_with("search-") || BUNDLED.contains(&name)
}

/// The directives without an effect that the loader has read.
#[derive(Debug, Default)]
pub(super) struct NoEffect(BTreeSet<String>);

impl NoEffect {
    /// Notes an accepted directive, in lower case, if it has no effect.
    pub(super) fn note(&mut self, name: &str) {
        let has_none = match name {
            "sentinel" | "vedette" | "user" => false,
            // Every redis-sentinel writes this line into its file.
            "latency-tracking-info-percentiles" => false,
            "save" | "loadmodule" | "databases" => true,
            _ => is_of_module(name) || table::IGNORED.contains(&name) || table::is_for_data_nodes(name),
        };
        if has_none && self.0.len() <= MAX_NAMES {
            self.0.insert(cut(name, LONGEST_NAME).escape_debug().to_string());
        }
    }

    /// One line for the log, because a copy of redis.conf has dozens of such directives.
    pub(super) fn warning(&self) -> Option<String> {
        let names: Vec<String> = self.0.iter().take(MAX_NAMES).map(|name| format!("'{name}'")).collect();
        let more = if self.0.len() > MAX_NAMES { " and more" } else { "" };
        (!names.is_empty()).then(|| {
            format!(
                "These directives are for data nodes and have no effect on a Sentinel: {}{more}",
                names.join(", ")
            )
        })
    }
}
