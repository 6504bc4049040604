//! The sections of INFO, except that of Sentinel. Counters about data are always 0 here. They are included
//! because dashboards expect these fields.

use std::fmt::{Display, Write as _};
use std::fs;
use std::time::Duration;

use tokio::time::Instant;

use crate::config::general::Supervised;
use crate::protocol::identity::Identity;
use crate::server::config::VALKEYS_REDIS;
use crate::server::inner::Inner;

/// A client counts as active for this time after a request.
const ACTIVE_FOR: Duration = Duration::from_millis(512);

/// Fields of one section.
struct Fields(String);

impl Fields {
    fn new(title: &str) -> Self {
        Self(format!("# {title}\r\n"))
    }

    fn add(&mut self, name: &str, value: impl Display) {
        // Writing to a String can't fail.
        let _ = write!(self.0, "{name}:{value}\r\n");
    }

    fn zeros(&mut self, names: &[&str]) {
        names.iter().for_each(|name| self.add(name, 0));
    }
}

pub(super) fn server(server: &Inner) -> String {
    let (config, general) = (&server.config, &server.config.general);
    let mut fields = Fields::new("Server");
    match config.identity {
        Identity::Redis70 | Identity::Redis80 | Identity::Redis88 => {
            fields.add("redis_version", config.identity.version());
        }
        Identity::Valkey80 | Identity::Valkey91 => {
            fields.add("redis_version", VALKEYS_REDIS);
            fields.add("server_name", config.identity.server_name());
            fields.add("valkey_version", config.identity.version());
        }
    }
    let newest = config.identity == Identity::Valkey91;
    if newest {
        fields.add("valkey_release_stage", "ga");
    }
    fields.add("redis_git_sha1", "00000000");
    fields.add("redis_git_dirty", 0);
    fields.add("redis_build_id", format_args!("{:x}", build_id(env!("CARGO_PKG_VERSION"))));
    let own_name = config.identity.is_valkey() && !general.extended_redis_compatibility;
    fields.add(if own_name { "server_mode" } else { "redis_mode" }, "sentinel");
    let system = rustix::system::uname();
    fields.add(
        "os",
        format_args!(
            "{} {} {}",
            system.sysname().to_string_lossy(),
            system.release().to_string_lossy(),
            system.machine().to_string_lossy()
        ),
    );
    fields.add("arch_bits", usize::BITS);
    fields.add("monotonic_clock", "POSIX clock_gettime");
    fields.add("multiplexing_api", "epoll");
    if !config.identity.is_valkey() {
        fields.add("atomicvar_api", "c11-builtin");
    }
    fields.add("gcc_version", "0.0.0");
    fields.add("process_id", std::process::id());
    fields.add("process_supervised", supervised(general.supervised));
    fields.add("run_id", &config.run_id);
    fields.add("tcp_port", if general.port == 0 { general.tls.port } else { general.port });
    let now = jiff::Timestamp::now();
    fields.add("server_time_usec", now.as_microsecond());
    let uptime = server.started_at.elapsed().as_secs();
    fields.add("uptime_in_seconds", uptime);
    fields.add("uptime_in_days", uptime / 86400);
    fields.add("hz", 10);
    fields.add("configured_hz", 10);
    if newest {
        fields.add("clients_hz", 10);
    }
    fields.add("lru_clock", now.as_second() & 0xff_ffff);
    fields.add("executable", server.executable.display());
    fields.add("config_file", config.config_file.display());
    fields.add("io_threads_active", 0);
    match config.identity {
        Identity::Redis70 => {}
        Identity::Valkey80 | Identity::Valkey91 => {
            fields.add("availability_zone", "");
            listeners(server, &mut fields);
        }
        Identity::Redis80 | Identity::Redis88 => listeners(server, &mut fields),
    }
    fields.0
}

fn listeners(server: &Inner, fields: &mut Fields) {
    let general = &server.config.general;
    let bind: String = general.bind.iter().map(|addr| format!(",bind={addr}")).collect();
    let mut all = Vec::new();
    if general.port != 0 {
        all.push(format!("name=tcp{bind},port={}", general.port));
    }
    if let Some(path) = general.unixsocket.as_deref().filter(|path| !path.is_empty()) {
        all.push(format!("name=unix,bind={path}"));
    }
    if general.tls.port != 0 {
        all.push(format!("name=tls{bind},port={}", general.tls.port));
    }
    for (number, listener) in all.iter().enumerate() {
        fields.add(&format!("listener{number}"), listener);
    }
}

fn supervised(configured: Supervised) -> &'static str {
    let has = |name| std::env::var_os(name).is_some();
    match configured {
        Supervised::No => "no",
        Supervised::Systemd => "systemd",
        Supervised::Upstart => "upstart",
        Supervised::Auto if has("UPSTART_JOB") => "upstart",
        Supervised::Auto if has("NOTIFY_SOCKET") => "systemd",
        Supervised::Auto => "no",
    }
}

/// A number that depends only on the version (its FNV-1a hash).
fn build_id(version: &str) -> u64 {
    version
        .bytes()
        .fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}

pub(super) fn clients(server: &Inner) -> String {
    let clients = server.clients.borrow();
    let count =
        |which: &dyn Fn(&super::Client) -> bool| clients.values().filter(|client| which(client)).count();
    let most = |what: &dyn Fn(&super::Client) -> usize| {
        clients.values().map(|client| what(client)).max().unwrap_or(0)
    };
    let mut fields = Fields::new("Clients");
    fields.add("connected_clients", clients.len());
    fields.add("cluster_connections", 0);
    fields.add("maxclients", server.max_clients);
    fields.add("client_recent_max_input_buffer", most(&|client| client.queued_room.get()));
    fields.add("client_recent_max_output_buffer", most(&|client| client.output_room()));
    fields.add("blocked_clients", 0);
    fields.add("tracking_clients", 0);
    if server.config.identity != Identity::Redis70 {
        fields.add("pubsub_clients", count(&|client| client.subscription_count() > 0));
        fields.add("watching_clients", 0);
    }
    fields.add("clients_in_timeout_table", 0);
    if server.config.identity == Identity::Redis88 {
        fields.add("active_clients", count(&|client| client.active_at.get().elapsed() < ACTIVE_FOR));
    }
    if server.config.identity != Identity::Redis70 {
        fields.zeros(&["total_watched_keys", "total_blocking_keys", "total_blocking_keys_on_nokey"]);
    }
    if server.config.identity == Identity::Valkey91 {
        paused(server, &mut fields);
    }
    fields.0
}

/// The state of CLIENT PAUSE.
fn paused(server: &Inner, fields: &mut Fields) {
    let now = Instant::now();
    let pause = server.pause.borrow().filter(|pause| now < pause.until);
    let actions = pause.map_or("none", |pause| if pause.all { "all" } else { "write" });
    fields.add("paused_reason", if pause.is_some() { "client_pause" } else { "none" });
    fields.add("paused_actions", actions);
    let rest = pause.map_or(Duration::ZERO, |pause| pause.until.duration_since(now));
    fields.add("paused_timeout_milliseconds", rest.as_millis());
}

pub(super) fn stats(server: &Inner) -> String {
    let counters = &server.counters;
    let second = counters.per_second.get();
    let identity = server.config.identity;
    let (later, newest) = (identity != Identity::Redis70, identity == Identity::Valkey91);
    #[expect(clippy::cast_precision_loss, reason = "two decimals of a rate are shown")]
    let kib = |bytes: u64| format!("{:.2}", bytes as f64 / 1024.0);
    let pubsub = server.pubsub.borrow();
    let mut fields = Fields::new("Stats");
    fields.add("total_connections_received", counters.connections.get());
    fields.add("total_commands_processed", counters.commands.get());
    fields.add("instantaneous_ops_per_sec", second.commands);
    fields.add("total_net_input_bytes", counters.input.get());
    fields.add("total_net_output_bytes", counters.output.get());
    fields.zeros(&["total_net_repl_input_bytes", "total_net_repl_output_bytes"]);
    if newest {
        fields.zeros(&["total_net_cluster_slot_import_bytes", "total_net_cluster_slot_export_bytes"]);
    }
    fields.add("instantaneous_input_kbps", kib(second.input));
    fields.add("instantaneous_output_kbps", kib(second.output));
    fields.add("instantaneous_input_repl_kbps", "0.00");
    fields.add("instantaneous_output_repl_kbps", "0.00");
    fields.add("rejected_connections", counters.rejected.get());
    fields.zeros(&["sync_full", "sync_partial_ok", "sync_partial_err"]);
    match identity {
        Identity::Redis80 => fields.zeros(&["expired_subkeys", "expired_keys"]),
        Identity::Redis88 => {
            fields.zeros(&[
                "expired_subkeys",
                "expired_subkeys_active",
                "expired_keys",
                "expired_keys_active",
            ]);
        }
        Identity::Redis70 | Identity::Valkey80 | Identity::Valkey91 => fields.zeros(&["expired_keys"]),
    }
    if newest {
        fields.zeros(&["expired_fields"]);
    }
    fields.add("expired_stale_perc", "0.00");
    if newest {
        fields.add("expired_keys_with_volatile_items_stale_perc", "0.00");
    }
    fields.zeros(&["expired_time_cap_reached_count", "expire_cycle_cpu_milliseconds", "evicted_keys"]);
    fields.add("evicted_clients", counters.evicted.get());
    if later {
        fields.zeros(&["evicted_scripts"]);
    }
    fields.zeros(&[
        "total_eviction_exceeded_time",
        "current_eviction_exceeded_time",
        "keyspace_hits",
        "keyspace_misses",
    ]);
    fields.add("pubsub_channels", pubsub.channel_count());
    fields.add("pubsub_patterns", pubsub.pattern_count());
    fields.zeros(&[
        "pubsubshard_channels",
        "latest_fork_usec",
        "total_forks",
        "migrate_cached_sockets",
        "slave_expires_tracked_keys",
        "active_defrag_hits",
        "active_defrag_misses",
        "active_defrag_key_hits",
        "active_defrag_key_misses",
        "total_active_defrag_time",
        "current_active_defrag_time",
        "tracking_total_keys",
        "tracking_total_items",
        "tracking_total_prefixes",
        "unexpected_error_replies",
    ]);
    fields.add("total_error_replies", counters.errors.get());
    fields.add("dump_payload_sanitizations", 0);
    fields.add("total_reads_processed", counters.reads.get());
    fields.add("total_writes_processed", counters.writes.get());
    fields.zeros(&["io_threaded_reads_processed", "io_threaded_writes_processed"]);
    if identity.is_valkey() {
        fields.zeros(&["io_threaded_freed_objects"]);
        if newest {
            fields.zeros(&["io_threaded_accept_processed"]);
        }
        fields.zeros(&["io_threaded_poll_processed"]);
    }
    if identity.is_valkey() || identity == Identity::Redis88 {
        fields.zeros(&["io_threaded_total_prefetch_batches", "io_threaded_total_prefetch_entries"]);
    }
    if later {
        fields.add("client_query_buffer_limit_disconnections", counters.query_limit.get());
        fields.add("client_output_buffer_limit_disconnections", counters.output_limit.get());
    }
    fields.zeros(&["reply_buffer_shrinks", "reply_buffer_expands"]);
    if later {
        fields.zeros(&["eventloop_cycles", "eventloop_duration_sum", "eventloop_duration_cmd_sum"]);
        fields.zeros(&["instantaneous_eventloop_cycles_per_sec", "instantaneous_eventloop_duration_usec"]);
        if identity == Identity::Redis88 {
            fields.zeros(&["eventloop_cycles_with_clients_processing", "total_client_processing_events"]);
            fields.zeros(&["avg_pipeline_length_sum", "avg_pipeline_length_cnt"]);
            fields.add("avg_pipeline_length", "0.00");
            fields.add("slowlog_commands_count", 0);
            fields.add("slowlog_commands_time_ms_max", "0.00");
            fields.add("slowlog_commands_time_ms_sum", "0.00");
        }
        fields.add("acl_access_denied_auth", counters.denied_auth.get());
        fields.add("acl_access_denied_cmd", counters.denied_commands.get());
        fields.add("acl_access_denied_key", 0);
        fields.add("acl_access_denied_channel", counters.denied_channels.get());
    }
    if newest || identity == Identity::Redis88 {
        fields.zeros(&["acl_access_denied_tls_cert"]);
    }
    if newest {
        fields.zeros(&["acl_access_denied_db"]);
    }
    fields.0
}

pub(super) fn cpu(identity: Identity) -> String {
    let process = CpuTimes::read("/proc/self/stat");
    let thread = CpuTimes::read("/proc/thread-self/stat");
    let mut fields = Fields::new("CPU");
    for (name, seconds) in [
        ("used_cpu_sys", process.system),
        ("used_cpu_user", process.user),
        ("used_cpu_sys_children", process.children_system),
        ("used_cpu_user_children", process.children_user),
        ("used_cpu_sys_main_thread", thread.system),
        ("used_cpu_user_main_thread", thread.user),
    ] {
        fields.add(name, format_args!("{seconds:.6}"));
    }
    if identity == Identity::Valkey91 {
        let seconds = thread.system + thread.user;
        fields.add("used_active_time_main_thread", format_args!("{seconds:.6}"));
    }
    fields.0
}

/// Seconds of CPU time.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct CpuTimes {
    user: f64,
    system: f64,
    children_user: f64,
    children_system: f64,
}

impl CpuTimes {
    fn read(path: &str) -> Self {
        Self::parse(&fs::read_to_string(path).unwrap_or_default(), rustix::param::clock_ticks_per_second())
    }

    /// Parses fields 14 to 17 of `stat`, see proc(5). The second field is the program's name in parentheses
    /// and can contain any character.
    fn parse(stat: &str, ticks: u64) -> Self {
        let rest = stat.rsplit_once(')').map_or("", |(_, rest)| rest);
        #[expect(clippy::cast_precision_loss, reason = "shown with six decimals")]
        let mut times = rest
            .split_ascii_whitespace()
            .skip(11)
            .map(|field| field.parse::<u64>().map_or(0.0, |value| value as f64 / ticks.max(1) as f64));
        let mut next = || times.next().unwrap_or(0.0);
        Self { user: next(), system: next(), children_user: next(), children_system: next() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_times_are_found_after_any_program_name() {
        let stat = "42 (a) b) c) S 1 2 3 4 5 6 7 8 9 10 150 25 300 50 20 0 1 0 9 9";
        let times = CpuTimes::parse(stat, 100);
        assert_eq!(times, CpuTimes { user: 1.5, system: 0.25, children_user: 3.0, children_system: 0.5 });
        assert_eq!(CpuTimes::parse("", 100), CpuTimes::default());
    }
}
