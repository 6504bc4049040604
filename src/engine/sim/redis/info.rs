//! The reply to INFO: all lines that a daemon reads, and some that it must ignore.

use std::fmt::Write as _;

use super::*;

impl FakeRedis {
    pub(super) fn info(&self, now: Time) -> String {
        let mut text = String::with_capacity(600);
        let _ = write!(
            text,
            "# Server\r\nredis_version:7.0.15\r\nredis_mode:standalone\r\nrun_id:{}\r\ntcp_port:{}\r\n",
            self.run_id, self.config.port
        );
        let _ = write!(text, "\r\n# Persistence\r\nloading:{}\r\n", u8::from(self.loading_until.is_some()));
        self.info_files(&mut text);
        self.info_details(now, &mut text);
        text.push_str("\r\n# Replication\r\n");
        match &self.role {
            Role::Primary => text.push_str("role:master\r\n"),
            Role::Replica(f) => self.info_replica(f, now, &mut text),
        }
        let rows: Vec<_> = self.clients.values().filter_map(|client| client.replica.as_ref()).collect();
        let _ = write!(text, "connected_slaves:{}\r\n", rows.len());
        if self.min_replicas > 0 {
            let _ = write!(text, "min_slaves_good_slaves:{}\r\n", self.good_replicas(now));
        }
        for (n, Replica { ip, port, copy_at, acknowledged }) in rows.into_iter().enumerate() {
            let online = copy_at.is_none();
            let state = if online { "online" } else { "send_bulk" };
            let (offset, lag) = match acknowledged {
                _ if !online => (0, 0),
                (offset, at) if self.details.is_some() => (*offset, now.since(*at).as_secs()),
                _ => (self.offset, 0),
            };
            let _ = write!(text, "slave{n}:ip={ip},port={port},state={state},offset={offset},lag={lag}\r\n");
        }
        if self.is_starting(now) {
            // Until it has read the replication id from its snapshot, it reports a random one.
            let id = if self.has_position { &self.run_id } else { &self.history };
            let _ = write!(text, "master_replid:{id}\r\nmaster_repl_offset:0\r\nsecond_repl_offset:-1\r\n");
            return text;
        }
        let (old, end) = match &self.old_history {
            Some((old, end)) => (old.as_str(), i128::from(*end)),
            None => ("0000000000000000000000000000000000000000", -1),
        };
        let _ = write!(
            text,
            "master_failover_state:no-failover\r\nmaster_replid:{}\r\nmaster_replid2:{old}\r\nmaster_repl_offset:{}\r\nsecond_repl_offset:{end}\r\n",
            self.history, self.offset
        );
        if self.config.info_has_keyspace && !self.data.is_empty() && self.loading_until.is_none() {
            let _ = write!(text, "\r\n# Keyspace\r\ndb0:keys={},expires=0,avg_ttl=0\r\n", self.keys());
        }
        text
    }

    fn info_replica(&self, f: &Following, now: Time, text: &mut String) {
        let up = f.link == Link::Up;
        let received = if self.has_position && !self.is_starting(now) { self.offset } else { 1 };
        let _ = write!(
            text,
            "role:slave\r\nmaster_host:{}\r\nmaster_port:{}\r\nmaster_link_status:{}\r\nmaster_last_io_seconds_ago:{}\r\nmaster_sync_in_progress:{}\r\nslave_read_repl_offset:{}\r\nslave_repl_offset:{}\r\n",
            f.host,
            f.port,
            if up { "up" } else { "down" },
            if up { i128::from(now.since(f.last_io).as_secs()) } else { -1 },
            u8::from(f.link == Link::Transfer),
            received,
            received,
        );
        if !up {
            let seconds = f.down_since.map_or(-1, |since| i128::from(now.since(since).as_secs()));
            let _ = write!(text, "master_link_down_since_seconds:{seconds}\r\n");
        }
        let _ = write!(
            text,
            "slave_priority:{}\r\nslave_read_only:1\r\nreplica_announced:1\r\n",
            self.config.priority
        );
    }
}
