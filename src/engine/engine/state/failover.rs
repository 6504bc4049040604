//! A failover that this daemon leads, and a newer configuration that it is about to adopt.

use super::addresses::Address;
use super::switchover::Switchover;
use crate::types::ids::SaveNo;
use crate::types::time::Time;

/// Sentinel's states of a failover.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FailoverState {
    WaitStart,
    SelectReplica,
    SendNoOne,
    WaitPromotion,
    ReconfReplicas,
    UpdateConfig,
}

impl FailoverState {
    /// Sentinel's word on the wire.
    pub(crate) const fn word(self) -> &'static str {
        match self {
            Self::WaitStart => "wait_start",
            Self::SelectReplica => "select_slave",
            Self::SendNoOne => "send_slaveof_noone",
            Self::WaitPromotion => "wait_promotion",
            Self::ReconfReplicas => "reconf_slaves",
            Self::UpdateConfig => "update_config",
        }
    }
}

/// A failover that this daemon leads, or tries to.
#[derive(Debug)]
pub(crate) struct Failover {
    pub(crate) state: FailoverState,
    /// When the state was entered. Time-outs count from here.
    pub(crate) state_at: Time,
    /// The epoch of this attempt.
    pub(crate) epoch: u64,
    /// It was started by SENTINEL FAILOVER, without an election.
    pub(crate) forced: bool,
    /// The chosen replica.
    pub(crate) promoted: Option<String>,
    /// This daemon's vote and epoch are on the disk, so it may ask for votes.
    pub(crate) own_vote_saved: bool,
    /// When the present election began.
    pub(crate) election_at: Time,
    /// Earlier elections of this attempt that this daemon didn't win.
    pub(crate) lost_elections: u32,
    /// When this daemon starts the next election, after one that it didn't win.
    pub(crate) again_at: Option<Time>,
    /// The promotion was seen and is being saved. This save is the commit.
    pub(crate) committing: Option<SaveNo>,
    /// When the present phase began, for the metrics.
    pub(crate) phase_at: Time,
    /// It has ended by its time-out, before all replicas followed the new primary.
    pub(crate) timed_out: bool,
    /// The old primary answers, and was sent CLIENT PAUSE.
    pub(crate) has_stopped_primary: bool,
    /// The state of a planned switchover, if this is one.
    pub(crate) switchover: Option<Switchover>,
}

impl Failover {
    /// An attempt that begins now.
    pub(crate) const fn new(epoch: u64, forced: bool, now: Time) -> Self {
        Self {
            state: FailoverState::WaitStart,
            state_at: now,
            epoch,
            forced,
            promoted: None,
            own_vote_saved: false,
            election_at: now,
            lost_elections: 0,
            again_at: None,
            committing: None,
            phase_at: now,
            timed_out: false,
            has_stopped_primary: false,
            switchover: None,
        }
    }
}

/// A newer configuration that is being saved. After that this daemon follows it and announces it.
#[derive(Debug)]
pub(crate) struct Adoption {
    /// The id of the daemon that holds it. Empty if the configured primary itself named another primary.
    pub(crate) from: String,
    pub(crate) address: Address,
    pub(crate) epoch: u64,
    pub(crate) save: SaveNo,
}
