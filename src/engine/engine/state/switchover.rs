//! A planned switchover that this daemon leads by votes, and the replies of its two data nodes.

use std::collections::BTreeSet;

use super::refusals::Change;
use crate::engine::switchover::{HandOver, Wanted};
use crate::protocol::info::Info;
use crate::protocol::role::Role;
use crate::types::ids::ConnId;
use crate::types::time::Time;

/// One of the two data nodes of a switchover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Node {
    Primary,
    Candidate,
}

/// What a reply of a switchover belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ask {
    /// INFO of a node. The number separates the latest request from earlier ones.
    Info(Node, u64),
    /// CLIENT PAUSE or SLAVEOF at the primary. Only an error matters.
    Command(Change),
    /// CLIENT UNPAUSE. Only an error matters.
    Release,
}

/// The last request to a data node, and its reply.
#[derive(Debug, Default)]
pub(crate) struct Side {
    /// The connection of the last request. If it is lost, so is the request.
    pub(crate) conn: Option<ConnId>,
    pub(crate) number: u64,
    pub(crate) asked_at: Option<Time>,
    pub(crate) report: Option<Report>,
    pub(crate) reported_at: Option<Time>,
}

/// The replication section of INFO.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Report {
    pub(crate) role: Role,
    pub(crate) history: String,
    /// Bytes of the replication stream that it has produced or passed on.
    pub(crate) stream: u64,
    /// Replicas: bytes received, the primary, and whether the link to it is up.
    pub(crate) applied: u64,
    pub(crate) follows: Option<(String, u16)>,
    pub(crate) link_up: bool,
}

impl Report {
    /// `None` unless the text contains the role.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let info = Info::parse(text)?;
        Some(Self {
            role: info.role?,
            history: info.replication_id.to_owned(),
            stream: info.sent,
            applied: info.received.unwrap_or(0),
            follows: info.primary.map(|(host, port)| (host.to_owned(), port)),
            link_up: info.link_up,
        })
    }
}

#[derive(Debug)]
pub(crate) struct Switchover {
    pub(crate) wanted: Wanted,
    /// The steps up to the promotion.
    pub(crate) hand_over: HandOver,
    /// When this daemon began to restore the old primary, because the candidate was not promoted.
    pub(crate) restoring_since: Option<Time>,
    pub(crate) primary: Side,
    pub(crate) candidate: Side,
    /// The primary's error reply to a command.
    pub(crate) refusal: Option<String>,
    /// The number of the last INFO.
    pub(crate) number: u64,
    /// The end of the replication stream and the replication id of the old primary when it was demoted.
    pub(crate) target: u64,
    pub(crate) history: String,
    /// The connection on which the candidate was sent SLAVEOF NO ONE.
    pub(crate) promote_conn: Option<ConnId>,
    /// When a question was last repeated, and how often.
    pub(crate) again_at: Time,
    pub(crate) asked: u32,
}

impl Switchover {
    pub(crate) fn new(wanted: Wanted, hand_over: HandOver, now: Time) -> Self {
        Self {
            wanted,
            hand_over,
            restoring_since: None,
            primary: Side::default(),
            candidate: Side::default(),
            refusal: None,
            number: 0,
            target: 0,
            history: String::new(),
            promote_conn: None,
            again_at: now,
            asked: 0,
        }
    }

    pub(crate) const fn side(&mut self, node: Node) -> &mut Side {
        match node {
            Node::Primary => &mut self.primary,
            Node::Candidate => &mut self.candidate,
        }
    }
}

/// Rights that the user at the data nodes lacks.
pub(crate) type MissingRights = BTreeSet<&'static str>;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_roles_report() {
        let primary = Report::parse("role:master\r\nmaster_replid:abc\r\nmaster_repl_offset:70\r\n").unwrap();
        assert_eq!((primary.role, primary.history.as_str(), primary.stream), (Role::Primary, "abc", 70));
        let replica = Report::parse(
            "role:slave\r\nmaster_host:::1\r\nmaster_port:6379\r\nmaster_link_status:up\r\nslave_repl_offset:69\r\n\
             master_replid:abc\r\nmaster_repl_offset:69\r\n",
        )
        .unwrap();
        assert_eq!((replica.role, replica.applied, replica.link_up), (Role::Replica, 69, true));
        assert_eq!(replica.follows, Some(("::1".to_owned(), 6379)));
        assert_eq!(Report::parse("# Server\r\nrun_id:x\r\n"), None);
    }
}
