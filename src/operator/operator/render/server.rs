//! The configuration file of the server.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use serde_json::Value;

use super::{cluster, directives, milliseconds};
use crate::files::value::memory;
use crate::operator::types::{ClientCertificates, GroupSpec, PLAIN_PORT};

/// The file's name, a key of the ConfigMap.
pub(super) const FILE: &str = "redis.conf";
/// The directives for TLS.
const TLS: &str = "tls-port 6380\n\
    tls-cert-file /tls/tls.crt\n\
    tls-key-file /tls/tls.key\n\
    tls-ca-cert-file /tls/ca.crt\n";
/// The defaults of a group without volumes, whose files count as ephemeral storage.
///
/// A replica that has keys still receives a file first. Without it, the replica would need twice the memory, or would
/// lose its keys if the primary fails during the transfer. So does one with a module that can't handle read errors.
const WITHOUT_FILES: [(&str, &str); 3] =
    [("save", ""), ("repl-diskless-sync", "yes"), (DISKLESS_LOAD, "on-empty-db")];
/// Part of the memory limit that the data may use. The rest is for buffers and for the copy that a fork
/// needs.
const MAXMEMORY_PERCENT: u64 = 75;
/// The directive that says whether clients need a certificate.
pub(in crate::operator) const AUTH_CLIENTS: &str = "tls-auth-clients";
/// The directive that says whether a replica loads the primary's data without a file.
pub(in crate::operator) const DISKLESS_LOAD: &str = "repl-diskless-load";
/// The directive that limits the data's memory.
pub(in crate::operator) const MAXMEMORY: &str = "maxmemory";
/// The directive that says which file a server loads at its start.
pub(in crate::operator) const APPENDONLY: &str = "appendonly";
/// The directive with the number of replicas that a primary needs for writes.
pub(in crate::operator) const MIN_REPLICAS: &str = "min-replicas-to-write";
/// The directive with the seconds for which a silent replica still counts.
pub(in crate::operator) const MAX_LAG: &str = "min-replicas-max-lag";
/// The server's default for it.
const DEFAULT_LAG: u64 = 10;
/// A primary counts whole seconds, and only once a second. So it refuses writes up to two seconds later than
/// [`MAX_LAG`] says. One more is the margin before the promotion.
const LAG_MARGIN: u64 = 3;

/// The directive with the bytes of writes that a follower can fetch after an absence.
const BACKLOG: &str = "repl-backlog-size";
/// Its part of `maxmemory` with a continuous backup, and the default of Redis.
const BACKLOG_PERCENT: u64 = 5;
const LEAST_BACKLOG: u64 = 1 << 20;

/// `maxmemory` for a container with this memory limit. Both are in bytes.
pub(in crate::operator) const fn maxmemory(limit: u64) -> u64 {
    limit / 100 * MAXMEMORY_PERCENT
}

fn default_maxmemory(spec: &GroupSpec) -> Option<u64> {
    spec.resources.limits.get("memory")?.units().map(maxmemory)
}

/// The size of the backlog in bytes, if the operator chooses it.
pub(in crate::operator) fn backlog(spec: &GroupSpec) -> Option<u64> {
    spec.continuous().filter(|_| !spec.config.contains_key(BACKLOG))?;
    let own =
        spec.config.get(MAXMEMORY).map(|value| u64::try_from(memory(&directives::argument(value))?).ok());
    let limit = own.unwrap_or_else(|| default_maxmemory(spec)).filter(|bytes| *bytes > 0)?;
    Some((limit / 100 * BACKLOG_PERCENT).max(LEAST_BACKLOG))
}

/// The names of the [`settings`] whose removal restarts the instances. A large backlog may stay until the next restart.
pub(in crate::operator) fn reset_by_restart(spec: &GroupSpec) -> Vec<String> {
    settings(spec).into_keys().filter(|name| name != BACKLOG || backlog(spec).is_none()).collect()
}

/// The directives that depend on the spec. Running instances get them by CONFIG SET.
pub(in crate::operator) fn settings(spec: &GroupSpec) -> BTreeMap<String, String> {
    let mut settings = BTreeMap::new();
    settings.insert(APPENDONLY.to_owned(), if spec.storage.is_some() { "yes" } else { "no" }.to_owned());
    settings.insert(MIN_REPLICAS.to_owned(), spec.failover.min_replicas.to_string());
    let before_promotion = (milliseconds(&spec.failover.down_after) / 1000).saturating_sub(LAG_MARGIN);
    let lag =
        if spec.failover.min_replicas > 0 { before_promotion.clamp(1, DEFAULT_LAG) } else { DEFAULT_LAG };
    settings.insert(MAX_LAG.to_owned(), lag.to_string());
    for (name, bytes) in [(MAXMEMORY, default_maxmemory(spec)), (BACKLOG, backlog(spec))] {
        settings.extend(bytes.map(|bytes| (name.to_owned(), bytes.to_string())));
    }
    if let Some(tls) = &spec.tls {
        let clients = match tls.clients {
            ClientCertificates::Required if !tls.is_requirement_postponed => "yes",
            ClientCertificates::Required | ClientCertificates::Optional => "optional",
            ClientCertificates::None => "no",
        };
        settings.insert(AUTH_CLIENTS.to_owned(), clients.to_owned());
        let replication = if tls.plain { "no" } else { "yes" };
        settings.insert("tls-replication".to_owned(), replication.to_owned());
        // Only a restart closes the port without TLS: when this setting changes, the vedettes still use the port.
        if tls.plain {
            settings.insert("port".to_owned(), PLAIN_PORT.to_string());
        }
    }
    settings.extend(cluster::settings(spec));
    // The plan reports the others.
    let valid = spec.config.iter().filter(|(name, value)| mistake(spec, name, value).is_none());
    settings.extend(valid.map(|(name, value)| (name.clone(), value.clone())));
    settings
}

/// Why a directive of `spec.config` is refused without asking a server.
pub(in crate::operator) fn mistake(spec: &GroupSpec, name: &str, value: &str) -> Option<String> {
    directives::mistake(name, value).or_else(|| spec.shards.and_then(|_| cluster::mistake(name, value)))
}

/// The directives at the end of redis.conf. Those in `held` replace the values of the spec.
pub(super) fn in_file(spec: &GroupSpec, held: &BTreeMap<&str, Option<String>>) -> BTreeMap<String, String> {
    let mut settings = settings(spec);
    if spec.storage.is_none() {
        for (name, value) in WITHOUT_FILES {
            settings.entry(name.to_owned()).or_insert_with(|| value.to_owned());
        }
    }
    settings.retain(|name, _| !held.contains_key(name.as_str()));
    settings.extend(held.iter().filter_map(|(name, value)| Some(((*name).to_owned(), value.clone()?))));
    settings
}

/// The content of redis.conf.
pub(super) fn config(spec: &GroupSpec, held: &BTreeMap<&str, Option<String>>) -> String {
    let mut text = String::from(
        "# Written by vedette operator. To change a directive, set it in spec.config of the RedisGroup.\n\
         dir /data\n\
         protected-mode no\n\
         aclfile /auth/users.acl\n\
         include /auth/replication.conf\n\
         # An instance that has no role yet or has lost its primary also refuses reads: its data may be old.\n\
         replica-serve-stale-data no\n\
         repl-diskless-sync-delay 1\n",
    );
    if spec.tls.is_some() {
        text.push_str(TLS);
    }
    if spec.is_encrypted() {
        text.push_str("port 0\n");
    }
    text.push_str(&cluster::fixed_lines(spec));
    for (name, value) in &in_file(spec, held) {
        for line in directives::lines(name, value) {
            // Writing to a String can't fail.
            let _ = writeln!(text, "{name} {line}");
        }
    }
    text
}

/// The values of a directive in the file that a ConfigMap has, one for each line.
pub(super) fn values<'r>(record: &'r Value, name: &str) -> impl Iterator<Item = &'r str> {
    let lines = record["data"][FILE].as_str().unwrap_or_default().lines();
    lines.filter_map(move |line| Some(line.strip_prefix(name)?.strip_prefix(' ')?.trim()))
}

/// The value of a directive that a server gets from this ConfigMap at its start.
pub(in crate::operator) fn recorded<'r>(record: &'r Value, name: &str) -> Option<&'r str> {
    values(record, name).last()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operator::types::{Quantity, Storage};

    #[test]
    fn values_cannot_add_lines() {
        let mut spec = GroupSpec::default();
        let end = "appendonly no\nmin-replicas-max-lag 10\nmin-replicas-to-write 0\n\
                   repl-diskless-load on-empty-db\nrepl-diskless-sync yes\nsave \"\"\n";
        assert!(config(&spec, &BTreeMap::new()).ends_with(end));
        spec.storage = Some(Storage::default());
        spec.resources.limits.insert("memory".to_owned(), Quantity("1Gi".to_owned()));
        spec.config.insert("maxmemory-policy".to_owned(), "allkeys-lru\nrequirepass x".to_owned());
        spec.config.insert("hz 10\nrequirepass".to_owned(), "x".to_owned());
        spec.config.insert("notify-keyspace-events".to_owned(), String::new());
        let text = config(&spec, &BTreeMap::new());
        let end = "1\nappendonly yes\nmaxmemory 805306350\nmaxmemory-policy \"allkeys-lru requirepass x\"\n\
                   min-replicas-max-lag 10\nmin-replicas-to-write 0\nnotify-keyspace-events \"\"\n";
        assert!(text.ends_with(end), "{text}");
    }

    #[test]
    fn a_primary_that_is_cut_off_refuses_writes_before_it_counts_as_down() {
        for (down_after, lag) in [("5s", "2"), ("1s", "1"), ("1m", "10")] {
            let mut spec = GroupSpec::default();
            (spec.failover.min_replicas, spec.failover.down_after) = (1, down_after.to_owned());
            assert_eq!(settings(&spec)[MAX_LAG], lag);
        }
    }
}
