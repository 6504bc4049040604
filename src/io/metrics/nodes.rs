//! Metrics of the data nodes, with the names, labels and values that redis_exporter has. They come from the last
//! INFO reply of each node, so the nodes need no exporter and get no further requests.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::iter::once;

use crate::protocol::info::fields;
use crate::types::view::{GroupView, InstanceView, View};

/// Fields of INFO whose metric has another name. All other numbers keep their name.
const NAMES: [(&str, &str); 69] = [
    ("acl_access_denied_auth", "acl_access_denied_auth_total"),
    ("acl_access_denied_channel", "acl_access_denied_channel_total"),
    ("acl_access_denied_cmd", "acl_access_denied_cmd_total"),
    ("acl_access_denied_key", "acl_access_denied_key_total"),
    ("active_defrag_hits", "defrag_hits"),
    ("active_defrag_key_hits", "defrag_key_hits"),
    ("active_defrag_key_misses", "defrag_key_misses"),
    ("active_defrag_misses", "defrag_misses"),
    ("allocator_active", "allocator_active_bytes"),
    ("allocator_allocated", "allocator_allocated_bytes"),
    ("allocator_muzzy", "allocator_muzzy_bytes"),
    ("allocator_resident", "allocator_resident_bytes"),
    ("aof_base_size", "aof_base_size_bytes"),
    ("aof_current_rewrite_time_sec", "aof_current_rewrite_duration_sec"),
    ("aof_current_size", "aof_current_size_bytes"),
    ("aof_last_cow_size", "aof_last_cow_size_bytes"),
    ("aof_last_rewrite_time_sec", "aof_last_rewrite_duration_sec"),
    ("client_output_buffer_limit_disconnections", "client_output_buffer_limit_disconnections_total"),
    ("client_query_buffer_limit_disconnections", "client_query_buffer_limit_disconnections_total"),
    ("client_recent_max_input_buffer", "client_recent_max_input_buffer_bytes"),
    ("client_recent_max_output_buffer", "client_recent_max_output_buffer_bytes"),
    ("cluster_stats_messages_received", "cluster_messages_received_total"),
    ("cluster_stats_messages_sent", "cluster_messages_sent_total"),
    ("current_eviction_exceeded_time", "current_eviction_exceeded_time_ms"),
    ("eventloop_cycles", "eventloop_cycles_total"),
    ("eventloop_duration_cmd_sum", "eventloop_duration_cmd_sum_usec_total"),
    ("eventloop_duration_sum", "eventloop_duration_sum_usec_total"),
    ("evicted_clients", "evicted_clients_total"),
    ("evicted_keys", "evicted_keys_total"),
    ("evicted_scripts", "evicted_scripts_total"),
    ("expire_cycle_cpu_milliseconds", "expire_cycle_cpu_time_ms_total"),
    ("expired_keys", "expired_keys_total"),
    ("expired_stale_perc", "expired_stale_percentage"),
    ("expired_subkeys", "expired_subkeys_total"),
    ("expired_time_cap_reached_count", "expired_time_cap_reached_total"),
    ("keyspace_hits", "keyspace_hits_total"),
    ("keyspace_misses", "keyspace_misses_total"),
    ("loading", "loading_dump_file"),
    ("maxclients", "max_clients"),
    ("maxmemory", "memory_max_bytes"),
    ("mem_aof_buffer", "mem_aof_buffer_bytes"),
    ("mem_cluster_links", "mem_cluster_links_bytes"),
    ("mem_not_counted_for_evict", "mem_not_counted_for_eviction_bytes"),
    ("mem_overhead_db_hashtable_rehashing", "mem_overhead_db_hashtable_rehashing_bytes"),
    ("mem_replication_backlog", "mem_replication_backlog_bytes"),
    ("mem_total_replication_buffers", "mem_total_replication_buffers_bytes"),
    ("migrate_cached_sockets", "migrate_cached_sockets_total"),
    ("rdb_current_bgsave_time_sec", "rdb_current_bgsave_duration_sec"),
    ("rdb_last_bgsave_time_sec", "rdb_last_bgsave_duration_sec"),
    ("rdb_last_cow_size", "rdb_last_cow_size_bytes"),
    ("rdb_last_load_keys_expired", "rdb_last_load_expired_keys"),
    ("rdb_last_load_keys_loaded", "rdb_last_load_loaded_keys"),
    ("rdb_last_save_time", "rdb_last_save_timestamp_seconds"),
    ("rdb_saves", "rdb_saves_total"),
    ("rejected_connections", "rejected_connections_total"),
    ("repl_backlog_active", "repl_backlog_is_active"),
    ("repl_backlog_histlen", "repl_backlog_history_bytes"),
    ("repl_backlog_size", "replication_backlog_bytes"),
    ("reply_buffer_expands", "reply_buffer_expands_total"),
    ("reply_buffer_shrinks", "reply_buffer_shrinks_total"),
    ("sync_full", "replica_resyncs_full"),
    ("sync_partial_err", "replica_partial_resync_denied"),
    ("sync_partial_ok", "replica_partial_resync_accepted"),
    ("total_commands_processed", "commands_processed_total"),
    ("total_connections_received", "connections_received_total"),
    ("total_eviction_exceeded_time", "eviction_exceeded_time_ms_total"),
    ("uptime_in_days", ""),
    ("used_memory", "memory_used_bytes"),
    ("used_memory_vm_total", "memory_used_vm_total"),
];
/// The labels of `redis_instance_info`, which are fields of INFO.
const INFO_LABELS: [&str; 10] = [
    "role",
    "redis_version",
    "redis_build_id",
    "redis_mode",
    "os",
    "maxmemory_policy",
    "tcp_port",
    "run_id",
    "process_id",
    "master_replid",
];

/// The name of a field's metric, without the prefix. Empty if there is none.
fn name(field: &str) -> String {
    if let Ok(found) = NAMES.binary_search_by_key(&field, |(field, _)| field) {
        return NAMES[found].1.to_owned();
    }
    if let Some(rest) = field.strip_prefix("used_memory_") {
        return format!("memory_used_{rest}_bytes");
    }
    if let Some(rest) = field.strip_prefix("used_cpu_") {
        return format!("cpu_{rest}_seconds_total");
    }
    match field.strip_prefix("total_net_") {
        Some(rest) => format!("net_{rest}_total"),
        // CLUSTER INFO has fields such as `cluster_stats_messages_auth-req_sent`.
        None => field.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_"),
    }
}

/// Series by the name of their metric.
#[derive(Default)]
pub struct Families(BTreeMap<String, String>);

impl Families {
    /// Adds the series of one data node. `info` has the lines of INFO, and in a cluster also those of CLUSTER INFO.
    pub fn add(&mut self, labels: &[(&str, &str)], is_up: bool, info: Option<&[u8]>) {
        let labels: Vec<_> =
            labels.iter().map(|(label, text)| format!("{label}=\"{}\"", escaped(text))).collect();
        let mut own = Node { families: self, labels: labels.join(",") };
        own.set("up", &[], f64::from(u8::from(is_up)));
        if let Some(text) = info.filter(|_| is_up) {
            own.info(text);
        }
    }

    /// In Prometheus's text format.
    pub fn text(self) -> String {
        let mut text = String::new();
        for (name, series) in self.0 {
            let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
            // Writing to a String can't fail.
            let _ = write!(text, "# TYPE {name} {kind}\n{series}");
        }
        text
    }
}

/// One data node's labels, which each of its series has.
struct Node<'f> {
    families: &'f mut Families,
    labels: String,
}

impl Node<'_> {
    fn set(&mut self, name: &str, labels: &[(&str, &str)], value: f64) {
        let series = self.families.0.entry(format!("redis_{name}")).or_default();
        // Writing to a String can't fail.
        let _ = write!(series, "redis_{name}{{{}", self.labels);
        for (label, text) in labels {
            let _ = write!(series, ",{label}=\"{}\"", escaped(text));
        }
        let _ = writeln!(series, "}} {value}");
    }

    fn info(&mut self, text: &[u8]) {
        let fields: BTreeMap<&str, &str> = fields(text).collect();
        let field = |name: &str| fields.get(name).copied().unwrap_or_default();
        let info = INFO_LABELS.map(|label| (label, field(label)));
        self.set("instance_info", &info, 1.0);
        let primary = [("master_host", field("master_host")), ("master_port", field("master_port"))];
        if field("role") == "slave" {
            let labels = [primary[0], primary[1], ("read_only", field("slave_read_only"))];
            self.set("slave_info", &labels, 1.0);
        }
        for (name, text) in &fields {
            self.field(name, text, &primary);
        }
        if let (Ok(now), Ok(uptime)) =
            (field("server_time_usec").parse::<f64>(), field("uptime_in_seconds").parse::<f64>())
        {
            self.set("start_time_seconds", &[], (now / 1e6).floor() - uptime);
        }
    }

    fn field(&mut self, field: &str, text: &str, primary: &[(&str, &str)]) {
        let is = |prefix: &str| field.strip_prefix(prefix).is_some_and(|rest| rest.parse::<u32>().is_ok());
        let parts: BTreeMap<&str, &str> = text.split(',').filter_map(|part| part.split_once('=')).collect();
        let part = |name: &str| parts.get(name).copied().unwrap_or_default();
        let number = |name: &str| part(name).parse::<f64>().ok();
        if is("db") {
            for (name, value) in [
                ("db_keys", number("keys")),
                ("db_keys_expiring", number("expires")),
                ("db_avg_ttl_seconds", number("avg_ttl").map(|millis| millis / 1000.0)),
            ] {
                value.into_iter().for_each(|value| self.set(name, &[("db", field)], value));
            }
        } else if is("slave") {
            let labels =
                [("slave_ip", part("ip")), ("slave_port", part("port")), ("slave_state", part("state"))];
            for (name, value) in [
                ("connected_slave_offset_bytes", number("offset")),
                ("connected_slave_lag_seconds", number("lag")),
            ] {
                value.into_iter().for_each(|value| self.set(name, &labels, value));
            }
        } else if let Some(error) = field.strip_prefix("errorstat_") {
            let count = number("count");
            count.into_iter().for_each(|count| self.set("errors_total", &[("err", error)], count));
        } else if field == "master_link_status" {
            self.set("master_link_up", primary, f64::from(u8::from(text == "up")));
        } else if ["master_last_io_seconds_ago", "master_sync_in_progress", "slave_repl_offset"]
            .contains(&field)
        {
            text.parse().into_iter().for_each(|value| self.set(field, primary, value));
        } else {
            let is_state = field.ends_with("_status") || field == "cluster_state";
            let state = is_state.then(|| f64::from(u8::from(text == "ok")));
            let (name, value) = (name(field), state.or_else(|| text.parse().ok()));
            if let Some(value) = value.filter(|value: &f64| value.is_finite() && !name.is_empty()) {
                self.set(&name, &[], value);
            }
        }
    }
}

fn escaped(text: &str) -> String {
    text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

/// The metrics of the data nodes, for the groups that this daemon exports.
pub(super) fn text(view: &View) -> String {
    let mut families = Families::default();
    for group in view.groups.iter().filter(|group| is_answered_here(view, group)) {
        for node in once(&group.primary).chain(&group.replicas) {
            let address = format!("{}:{}", node.host, node.port);
            let labels = [("master_name", &*group.name), ("instance", &address)];
            families.add(&labels, !node.down, node.info.as_deref());
        }
    }
    families.text()
}

/// Whether this daemon exports the metrics of the group's data nodes. Of the daemons that aren't down, the
/// one with the lowest id exports them.
fn is_answered_here(view: &View, group: &GroupView) -> bool {
    let is_lower =
        |other: &&InstanceView| !other.down && !other.run_id.is_empty() && other.run_id < view.my_id;
    !group.sentinels.iter().any(|other| is_lower(&other))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_sorted_and_follow_the_exporter() {
        assert!(NAMES.is_sorted_by_key(|(field, _)| field));
        for (field, expected) in [
            ("used_memory", "memory_used_bytes"),
            ("used_memory_rss", "memory_used_rss_bytes"),
            ("used_cpu_sys", "cpu_sys_seconds_total"),
            ("total_net_input_bytes", "net_input_bytes_total"),
            ("connected_clients", "connected_clients"),
        ] {
            assert_eq!(name(field), expected);
        }
    }
}
