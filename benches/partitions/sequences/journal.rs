//! The group of a sequence, and its writes.

use std::collections::BTreeSet;
use std::path::Path;

use super::plan::{Change, Persistence};
use crate::lab::Subject;
use crate::servers::{DAEMONS, SPARE_HOST, Servers};
use crate::support::group::NAME;
use crate::support::node::redis_8_8;
use crate::support::{Value, eventually};

/// The set to which each write adds the number of its step.
const JOURNAL: &str = "journal";

/// Writes, by the numbers of their steps.
pub(super) type Writes = BTreeSet<usize>;

impl Servers {
    pub(super) fn start(subject: Subject, persistence: Persistence, vedette: &Path) -> Self {
        let mut servers = Self::new(subject, redis_8_8(), vedette);
        // The server's default, which the tests' nodes don't have.
        servers.node_lines.push("repl-diskless-sync-delay 5");
        match persistence {
            Persistence::Rdb => servers.node_lines.push("save 3600 1"),
            Persistence::Aof => servers.node_lines.extend(["appendonly yes", "appendfsync always"]),
            Persistence::Nothing => {}
        }
        for primary in [None, Some(0), Some(0)] {
            servers.add_member(primary);
        }
        eventually("the replicas are linked", || servers.is_followed(0));
        let fill = "for key = 0, 1499 do redis.call('SET', 'key:' .. key, 0) end";
        eventually("the primary accepts writes", || servers.ask(0, &["EVAL", fill, "0"]).is_some());
        (0..DAEMONS).for_each(|host| servers.add_daemon(host, NAME, 0, 2));
        servers
    }

    pub(super) fn add_second_fleet(&mut self, source: usize) {
        let first = self.add_node(SPARE_HOST, Some(source));
        eventually("the second fleet has the data", || self.follows(first, source));
        self.add_node(SPARE_HOST, Some(first));
        self.add_daemon(SPARE_HOST, "standby", first, 1);
    }

    /// Whether all other members follow this node, and have its writes.
    pub(super) fn is_followed(&self, primary: usize) -> bool {
        let mut others = self.members.iter().filter(|node| **node != primary);
        others.all(|&node| self.follows(node, primary) && self.writes(node) == self.writes(primary))
    }

    /// `None` while the node is down or loads its data.
    pub(super) fn writes(&self, node: usize) -> Option<Writes> {
        Some(
            self.ask(node, &["SMEMBERS", JOURNAL])?
                .texts()
                .iter()
                .map(|step| step.parse().unwrap())
                .collect(),
        )
    }

    /// Whether WAIT confirms the write. `None` if it isn't acknowledged.
    pub(super) fn write(&self, node: usize, step: usize, change: Change) -> Option<bool> {
        let mut client = self.nodes[node].connect().ok()?;
        let number = step.to_string();
        client.command(&["MULTI"]).ok().filter(|reply| !reply.is_error())?;
        client.command(&["SADD", JOURNAL, &number]).ok()?;
        for key in 10 * step..10 * (step + 1) {
            let reply = match change {
                Change::Add => client.command(&["SET", &format!("new:{key}"), &number]),
                Change::Overwrite => client.command(&["SET", &format!("key:{key}"), &number]),
                Change::Delete => client.command(&["DEL", &format!("key:{key}")]),
            };
            reply.ok()?;
        }
        let Value::Array(_) = client.command(&["EXEC"]).ok()? else { return None };
        // One replica confirms it. The wait for all lets the next step begin with no write in transit.
        let replicas = (self.members.len() - 1).to_string();
        Some(matches!(client.command(&["WAIT", &replicas, "500"]), Ok(Value::Int(1..))))
    }
}
