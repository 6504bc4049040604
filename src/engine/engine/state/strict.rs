//! What a daemon knows about the strict mode of a group.

use std::collections::BTreeMap;

use super::addresses::Address;
use super::retry::LastAsked;
use crate::types::explanation::{ConfigReplies, LoginQuestion};
use crate::types::ids::ConnId;
use crate::types::strict::{Record, Share, Ticket};
use crate::types::time::Time;

#[derive(Debug, Default)]
pub(crate) struct Strict {
    /// The newest record that this daemon knows. Strict mode is in force while there is one.
    pub(crate) record: Option<Record>,
    /// When the record last changed, or another daemon last worked under a claim. Older INFO may be outdated.
    pub(crate) changed_at: Time,
    /// With votes: this daemon's share of the record.
    pub(crate) share: Share,
    /// With votes: the highest number of a claim that another daemon has reported.
    pub(crate) highest_ticket: u64,
    /// With votes: the claim that is at work, and until when that is assumed unless it reports again.
    pub(crate) holder: Option<(Ticket, Time)>,
    /// With votes: how many daemons an administrator has removed here, and the record still counts.
    pub(crate) removed_daemons: usize,
    /// With votes: another daemon has a record, and this one must ask for it.
    pub(crate) lacks_record: bool,
    /// With Leases: the addresses of the Pods, by their names. With votes a node's name is its address.
    pub(crate) pods: Option<BTreeMap<String, Address>>,
    /// With Leases: the size of the fleet.
    pub(crate) fleet_size: Option<usize>,
    /// What the other daemons want, by their ids.
    pub(crate) wishes: BTreeMap<String, Asked>,
    /// When no claim was last found to be needed, and the setting that the daemons agreed on then.
    pub(crate) calm: Option<(Time, Option<u32>)>,
    /// How the nodes got their roles, by their names in the record.
    pub(crate) roles: BTreeMap<String, SeenRole>,
    /// The epoch of a primary that has lost its replicas while they could replace it, and since when.
    pub(crate) starved: Option<(u64, Time)>,
    /// The refusal that was logged last.
    pub(crate) refusal: Option<String>,
}

/// The role of a node in its last INFO, and how it got it.
#[derive(Clone, Debug)]
pub(crate) struct SeenRole {
    pub(crate) run_id: String,
    pub(crate) conn: ConnId,
    pub(crate) at: Time,
    pub(crate) is_primary: bool,
    /// The record's epoch when this process was first seen in this role.
    pub(crate) epoch: u64,
    /// This process was first seen during a pause.
    pub(crate) began_in_pause: bool,
    /// It has reported itself as a replica on this connection.
    pub(crate) was_replica: bool,
    /// It is a primary that no claim has promoted.
    pub(crate) is_by_hand: bool,
    /// The group had no working primary.
    pub(crate) was_open: bool,
    /// It was promoted during a pause. For a replica: it has reported during one.
    pub(crate) was_paused: bool,
    /// The primary has gone on working since that promotion, and has confirmed writes that this node lacks.
    pub(crate) is_apart: bool,
}

/// The nodes that people have made primaries, by their names in the record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct ByHand {
    /// None of them is demoted.
    pub(crate) kept: Vec<String>,
    /// The only one, if it has taken over from a primary that didn't work.
    pub(crate) successor: Option<String>,
}

/// The last question to another daemon about its setting.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Asked {
    pub(crate) at: Time,
    pub(crate) answered_at: Option<Time>,
    pub(crate) wish: Wish,
    /// The last write of its configuration file has failed.
    pub(crate) cannot_save: bool,
}

/// Another daemon's setting of `vedette strict`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wish {
    /// It has not answered, or has refused the question.
    Unknown,
    /// It has no strict mode: it is a Sentinel, or an older vedette.
    Lacks,
    Wants(u32),
}

/// The settings of a data node that strict mode relies on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct WriteRules {
    /// `min-replicas-to-write`.
    pub(crate) min_replicas: u32,
    /// `min-replicas-max-lag`, in seconds.
    pub(crate) max_lag: u32,
    /// `repl-backlog-ttl`, in seconds.
    pub(crate) backlog_ttl: u64,
}

/// Which of the requests for the [`WriteRules`] a reply answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RulesPart {
    Backlog,
    Fsync,
    Save,
    Writes,
    /// One of the requests whose replies only explanations use.
    Outlook,
    /// The question with this index in [`RulesPoll::questions`].
    Login(usize),
}

/// The last requests for a node's [`WriteRules`].
#[derive(Clone, Debug, Default)]
pub(crate) struct RulesPoll {
    /// On which connection they were sent, and when.
    pub(crate) asked: Option<(ConnId, Time)>,
    /// From the first reply.
    pub(crate) backlog_ttl: Option<u64>,
    /// `appendfsync always`.
    pub(crate) syncs_always: bool,
    /// Why the replies gave no rules.
    pub(crate) error: Option<String>,
    /// The settings for explanations, in both modes.
    pub(crate) config: ConfigReplies,
    pub(crate) config_asked: LastAsked,
    /// Whether the node allows CONFIG GET. `None` before its first reply.
    pub(crate) allows_config: Option<bool>,
    /// The last questions about the logins of the group's nodes.
    pub(crate) questions: Vec<LoginQuestion>,
    pub(crate) questions_asked: LastAsked,
}

/// Why a recorded node doesn't count in a failover.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Why {
    /// It doesn't answer, or is not listed.
    Silent,
    /// It loads its data.
    Loading,
    /// Its process has not caught up with the primary since it started.
    Restarted,
    /// Its data are not those of the recorded primary, or of the one before it.
    OtherHistory,
    /// It has deleted its data for a full synchronization that didn't finish.
    Emptied,
    /// It was promoted by a failover that didn't finish, and another node has more data.
    Uncommitted,
}

impl Why {
    /// What follows a node's name in a sentence.
    pub(crate) const fn text(self) -> &'static str {
        match self {
            Self::Silent => "doesn't answer",
            Self::Loading => "is loading its data",
            Self::Restarted => "has not caught up with the primary since it started",
            Self::OtherHistory => "has data of another replication history",
            Self::Emptied => "has not finished a full synchronization",
            Self::Uncommitted => "was promoted by an unfinished failover",
        }
    }
}

/// How a strict group stands, by the last reports of its nodes and daemons.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Standing {
    /// Recorded nodes that wouldn't count in a failover now, by their names in the record.
    pub(crate) uncounted: Vec<(String, Why)>,
    /// Known nodes that aren't in the record.
    pub(crate) outside: Vec<String>,
    /// Daemons that aren't known to want what this one wants, by their addresses.
    pub(crate) daemons: Vec<(String, Wish)>,
    /// Why a failover is refused now, or would be refused if the working primary were lost.
    pub(crate) refusal: Option<String>,
    /// The address of the node that this refusal offers.
    pub(crate) offer: Option<String>,
    /// The replica that would be promoted, by its name in SENTINEL REPLICAS.
    pub(crate) next: Option<String>,
}
