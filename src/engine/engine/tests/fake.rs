//! The simulated data nodes and daemons, and their replies.

use super::*;

/// A simulated data node or daemon.
#[derive(Clone, Debug)]
pub(super) struct Fake {
    /// Whether it answers. Otherwise its process has ended or hangs.
    pub(super) up: bool,
    /// While it isn't `up`: whether new connections are refused. Otherwise they get no answer.
    pub(super) refuses: bool,
    /// Whether new connections to it stay in the daemon's queue.
    pub(super) waits: bool,
    /// Port of its primary; `None` for a primary.
    pub(super) follows: Option<u16>,
    /// Whether a replica's link to its primary is up.
    pub(super) linked: bool,
    pub(super) pong: &'static str,
    pub(super) run_id: String,
    pub(super) offset: u64,
    /// The reply to CLIENT PAUSE.
    pub(super) pause: Reply,
    /// Whether writes are paused.
    pub(super) paused: bool,
    /// Growth of the replication offset right before writes are paused.
    pub(super) burst: u64,
    /// It executes this command, and its process ends before it replies.
    pub(super) dies_before_reply_to: Option<&'static str>,
    /// It replies to this command, and to none after it.
    pub(super) freezes_after: Option<&'static str>,
    /// Whether it accepts SLAVEOF.
    pub(super) accepts_slaveof: bool,
    /// Whether the daemon lacks the rights for SLAVEOF and ACL.
    pub(super) forbids_slaveof: bool,
    /// It replies OK to SLAVEOF, but keeps its role.
    pub(super) ignores_slaveof: bool,
    pub(super) priority: u32,
    /// A daemon's reply to SENTINEL IS-MASTER-DOWN-BY-ADDR.
    pub(super) opinion: Reply,
    /// Port and epoch of the primary that a daemon reports.
    pub(super) reported_primary: (u16, u64),
    /// A daemon's id, if it differs from the one in its hello.
    pub(super) my_id: Option<String>,
    pub(super) flags: &'static str,
    /// The state of a daemon's failover. Empty if it has none.
    pub(super) failover_state: &'static str,
    /// Its replication history, and the previous one.
    pub(super) history: (char, char),
    /// Whether it allows ROLE.
    pub(super) role_allowed: bool,
    /// Whether it refuses SLAVEOF because it loads its data.
    pub(super) loading: bool,
    pub(super) subscription_refused: bool,
    /// The error reply to every command.
    pub(super) refusal: Option<&'static str>,
    /// Additional lines of INFO.
    pub(super) extra: String,
}

impl Fake {
    /// A daemon's reply to SENTINEL MASTER, with the fields that the engine reads.
    pub(super) fn master_reply(&self) -> Reply {
        let (port, epoch) = self.reported_primary;
        let fields = [
            "ip",
            "127.0.0.1",
            "port",
            &port.to_string(),
            "flags",
            self.flags,
            "failover-state",
            self.failover_state,
            "config-epoch",
            &epoch.to_string(),
        ];
        Reply::Array(fields.into_iter().map(|text| Reply::bulk(text.to_owned())).collect())
    }

    pub(super) fn role(&self) -> Reply {
        match self.follows {
            None => Reply::Array(vec![Reply::bulk("master"), Reply::Int(0), Reply::Array(vec![])]),
            Some(port) => Reply::Array(vec![
                Reply::bulk("slave"),
                Reply::bulk("127.0.0.1"),
                Reply::Int(port.into()),
                Reply::bulk(if self.linked { "connected" } else { "connect" }),
                Reply::Int(0),
            ]),
        }
    }

    pub(super) fn info(&self) -> String {
        let mut text = format!(
            "# Server\r\nrun_id:{}\r\nmaster_replid:{}\r\nmaster_replid2:{}\r\nmaster_repl_offset:{}\r\n",
            self.run_id,
            id(self.history.0),
            id(self.history.1),
            self.offset
        );
        match self.follows {
            None => text.push_str("role:master\r\n"),
            Some(port) => text.push_str(&format!(
                "role:slave\r\nmaster_host:127.0.0.1\r\nmaster_port:{port}\r\nmaster_link_status:{}\r\n\
                 slave_repl_offset:{}\r\nslave_priority:{}\r\n",
                if self.linked { "up" } else { "down" },
                self.offset,
                self.priority
            )),
        }
        text + &self.extra
    }
}
