//! Replies of the simulated data nodes and daemons.

use super::*;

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
