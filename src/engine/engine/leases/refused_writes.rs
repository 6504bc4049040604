//! Decides which clients of a replica are disconnected because it refuses writes.
//!
//! A server counts refused writes, but doesn't say who sent them. CLIENT LIST only shows each client's last command. So the
//! suspicion widens with each report in which the count has risen, and no writer was found:
//!
//! | such reports | suspects |
//! | --- | --- |
//! | 1 | clients whose last command was a write |
//! | 2 | also those whose last command can write, such as EXEC or EVALSHA |
//! | 4 | all active clients except subscribers |
//!
//! A visible writer that keeps coming back can hide another one, so the second row also applies after any six reports.
//! If a suspect of the second row comes back, it is probably a misconfigured writer, so the third row waits for 30 reports.
//! The last two rows spare clients that have connected since the first report, and their numbers double each time that all
//! were suspected. Example: someone tries one SET with redis-cli, and exits. No client is left whose last command was a write,
//! and the count doesn't rise again, so nobody is disconnected.

use std::time::Duration;

use super::clients;
use crate::protocol::client_list::field;
use crate::protocol::info::fields;
use crate::types::time::Time;

/// The commands of Redis 8.8 and Valkey 9.1 that a replica refuses. The daemons' user may not be allowed to ask for them.
const WRITE_COMMANDS: &str = include_str!("write_commands.txt");
/// Refusals that are further apart are unrelated.
const LONGEST_GAP: Duration = Duration::from_secs(900);
/// A client that has been idle for longer has sent none of the writes in the last report.
const LONGEST_IDLE: Duration = Duration::from_secs(30);
/// With a report every ten seconds, all clients are then suspected about once in 45 minutes.
const MOST_DOUBLINGS: u32 = 6;

#[derive(Debug, Default)]
pub(crate) struct RefusedWrites {
    /// Only a later INFO is read.
    pub(super) read_at: Time,
    count: Option<u64>,
    series: Option<Series>,
    /// How often all clients were suspected.
    sweeps: u32,
    /// When an Event last named this replica.
    pub(super) reported_at: Option<Time>,
}

/// Reports with new refusals.
#[derive(Clone, Copy, Debug)]
struct Series {
    reports: u32,
    /// Those since a writer was last found.
    unexplained: u32,
    first_at: Time,
    last_at: Time,
}

impl RefusedWrites {
    /// Refusals up to this time don't count.
    pub(super) fn after(read_at: Time) -> Self {
        Self { read_at, ..Self::default() }
    }

    /// Takes the replica's count. Returns whether it has risen.
    pub(super) fn note(&mut self, count: u64, now: Time) -> bool {
        if self.count.replace(count).is_none_or(|before| count <= before) {
            return false;
        }
        self.series.take_if(|series| now.since(series.last_at) > LONGEST_GAP);
        let series =
            self.series.get_or_insert(Series { reports: 0, unexplained: 0, first_at: now, last_at: now });
        series.reports = series.reports.saturating_add(1);
        series.last_at = now;
        true
    }

    /// The lines of CLIENT LIST whose clients are to be disconnected.
    pub(super) fn suspects<'l>(&mut self, list: &'l str, now: Time) -> Vec<&'l str> {
        let Some(series) = &mut self.series else { return Vec::new() };
        let seconds = now.since(series.first_at).as_secs();
        let active =
            list.lines().filter(|line| !clients::is_replication(line) && time(line, "idle") <= LONGEST_IDLE);
        let mut suspects: Vec<&str> = active.clone().filter(|line| is_write(last_command(line))).collect();
        let (earlier, later): (Vec<&str>, Vec<&str>) =
            active.partition(|line| time(line, "age").as_secs() >= seconds);
        let earlier = earlier.into_iter();
        let sweep_after = if later.into_iter().map(last_command).any(can_write) { 30 } else { 4 };
        let patience = 1 << self.sweeps.min(MOST_DOUBLINGS);
        // A writer inside the Pod explains the refusals too, although it stays connected.
        series.unexplained = if suspects.is_empty() { series.unexplained + 1 } else { 0 };
        if series.unexplained >= sweep_after * patience {
            self.series = None;
            self.sweeps = self.sweeps.saturating_add(1);
            suspects.extend(
                earlier.filter(|line| !field(line, "flags").is_some_and(|flags| flags.contains('P'))),
            );
        } else if series.unexplained >= 2 * patience || series.reports >= 6 * patience {
            suspects.extend(earlier.filter(|line| can_write(last_command(line))));
        }
        suspects.retain(|line| clients::id_if_from_service(line).is_some());
        suspects
    }
}

/// The refused writes by `INFO errorstats`. `None` if the server has stopped counting errors, as Redis does at the 129th kind.
pub(super) fn count_by_errors(info: &[u8]) -> Option<u64> {
    let mut count = 0;
    for (key, value) in fields(info) {
        match key {
            "errorstat_ERRORSTATS_DISABLED" => return None,
            "errorstat_READONLY" => count = number(value, "count"),
            _ => {}
        }
    }
    Some(count)
}

/// The same by `INFO commandstats`, which also counts a write that was refused inside a script or a transaction.
pub(super) fn count_by_commands(info: &[u8]) -> u64 {
    let writes = fields(info).filter(|(key, _)| {
        key.strip_prefix("cmdstat_").is_some_and(|name| is_write(name) || can_write(name))
    });
    writes.map(|(_, value)| number(value, "rejected_calls")).fold(0, u64::saturating_add)
}

/// From a value such as `calls=0,rejected_calls=3`.
fn number(value: &str, name: &str) -> u64 {
    value.split(',').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('=')?.parse().ok()).unwrap_or(0)
}

fn time(line: &str, name: &str) -> Duration {
    Duration::from_secs(field(line, name).and_then(|seconds| seconds.parse().ok()).unwrap_or(0))
}

fn last_command(line: &str) -> &str {
    field(line, "cmd").unwrap_or_default()
}

fn is_write(command: &str) -> bool {
    WRITE_COMMANDS.split_ascii_whitespace().any(|write| write.eq_ignore_ascii_case(command))
}

/// The commands of modules have a dot in their names.
fn can_write(command: &str) -> bool {
    matches!(command, "exec" | "discard" | "eval" | "evalsha" | "fcall") || command.contains('.')
}

#[cfg(test)]
mod tests {
    use super::*;

    const READERS: &str = "id=1 laddr=10.0.0.1:6379 age=9000 idle=0 flags=N cmd=get\n\
                           id=2 laddr=10.0.0.1:6379 age=9000 idle=0 flags=N cmd=evalsha\n\
                           id=3 laddr=10.0.0.1:6379 age=9000 idle=0 flags=P cmd=ping\n\
                           id=4 laddr=10.0.0.1:6379 age=9000 idle=0 flags=M cmd=set\n\
                           id=5 laddr=10.0.0.1:6379 age=5 idle=0 flags=N cmd=get\n\
                           id=6 laddr=10.0.0.1:6379 age=9000 idle=900 flags=N cmd=get\n";

    /// The ids that are disconnected after each report, separated by commas. The reports are `pause` seconds apart.
    fn disconnected(counts: impl IntoIterator<Item = u64>, pause: u64, further: &str) -> String {
        let mut refused = RefusedWrites::default();
        let list = format!("{READERS}{further}");
        let rounds = counts.into_iter().zip(1..).map(|(count, round)| {
            let now = Time::from_millis(round * pause * 1000);
            let suspects = if refused.note(count, now) { refused.suspects(&list, now) } else { Vec::new() };
            suspects.into_iter().filter_map(|line| field(line, "id")).collect::<String>()
        });
        rounds.collect::<Vec<_>>().join(",")
    }

    #[test]
    fn a_writer_that_has_gone_costs_no_reader_its_connection() {
        assert_eq!(disconnected([50, 51, 51, 51, 0], 10, ""), ",,,,");
        assert_eq!(disconnected(0..6, 1000, ""), ",,,,,");
    }

    #[test]
    fn a_visible_writer_is_disconnected_alone_unless_it_is_inside_the_pod() {
        for (address, expected) in [("10.0.0.1", ",7,7,7,7,7"), ("127.0.0.1", ",,,,,")] {
            let writer = format!("id=7 laddr={address}:6379 age=3 idle=2 flags=N cmd=hset\n");
            assert_eq!(disconnected(0..6, 10, &writer), expected);
        }
    }

    #[test]
    fn a_script_is_suspected_if_it_runs_rarely_or_beside_a_visible_writer() {
        assert_eq!(disconnected(0..3, 300, ""), ",,2");
        let sidecar = "id=7 laddr=127.0.0.1:6379 age=3 idle=2 flags=N cmd=set\n";
        assert_eq!(disconnected(0..7, 10, sidecar), ",,,,,,2");
    }

    #[test]
    fn a_transaction_that_comes_back_postpones_the_suspicion_of_all() {
        let writer = "id=7 laddr=10.0.0.1:6379 age=3 idle=0 flags=N cmd=exec\n";
        assert!(!disconnected(0..30, 10, writer).contains('1'));
        assert!(disconnected(0..31, 10, writer).ends_with(",12"));
    }

    #[test]
    fn lasting_refusals_widen_the_suspicion_ever_more_slowly() {
        assert_eq!(disconnected(0..13, 10, ""), ",,2,2,12,,,,2,2,2,2,12");
    }

    #[test]
    fn refusals_are_counted_by_commands_once_the_error_counters_are_off() {
        assert_eq!(count_by_errors(b"errorstat_ERR:count=9\r\nerrorstat_READONLY:count=3\r\n"), Some(3));
        assert_eq!(count_by_errors(b"errorstat_ERRORSTATS_DISABLED:count=1\r\n"), None);
        let info = b"cmdstat_set:calls=9,rejected_calls=2,failed_calls=0\r\ncmdstat_get:calls=9,rejected_calls=40\r\n";
        assert_eq!(count_by_commands(info), 2);
        assert_eq!(count_by_commands(b"cmdstat_fcall:calls=0,rejected_calls=5\r\n"), 5);
    }
}
