//! The claim that this member holds or tries to get.

use std::collections::{BTreeMap, BTreeSet};

use super::fences::Fences;
use super::instance::Instance;
use super::lease::{GroupLease, Primary, Replicas};
use super::messages::{Listed, NodeStatus, Target};
use super::observed::acts_until;
use super::progress::{Failover, Step};
use super::{lineage, linked};
use crate::engine::policy::{Lack, Rules};
use crate::engine::strict::run::Run;
use crate::engine::switchover::HandOver;
use crate::types::ids::{CallNo, ClaimId, PodUid, RunId, Version};
use crate::types::lease::Purpose;
use crate::types::time::Time;

/// What the claimant works on between two writes of the Lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Stage {
    /// Fence the data nodes and choose the new primary.
    Choose,
    /// A planned switchover: make the primary a replica of the recorded candidate.
    HandOver,
    /// Promote the recorded candidate and check its role.
    Promote,
    /// Make the other nodes replicas of the committed primary.
    Follow,
}

/// What follows a successful write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum After {
    /// Continue with this stage.
    Go(Stage),
    /// The write released the claim: stop.
    Release,
}

/// A write of the Lease that has no answer yet.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Pending {
    /// The number of the write, or of the read that finds out whether it landed.
    pub(crate) call: CallNo,
    /// `call` is that read.
    pub(crate) reading: bool,
    /// When the write began.
    pub(crate) began: Time,
    /// The Lease that was written.
    pub(crate) lease: GroupLease,
    pub(crate) after: After,
}

/// Why the failover policy has chosen the candidate, and what that server lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Grounds {
    pub(crate) rules: Rules,
    pub(crate) lack: Option<Lack>,
}

/// A claim and the state of its work.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct HeldLease {
    pub(crate) id: ClaimId,
    pub(crate) kind: Purpose,
    /// The claim is known to be in the Lease.
    pub(crate) claimed: bool,
    /// When the claim's first write began.
    pub(crate) claimed_at: Time,
    /// When the last successful write began.
    pub(crate) began: Time,
    /// The version of the Lease that the next write replaces; `None` if there is no Lease.
    pub(crate) version: Option<Version>,
    /// The content of that version.
    pub(crate) lease: GroupLease,
    pub(crate) put: Option<Pending>,
    pub(crate) stage: Stage,
    pub(crate) fences: Fences,
    pub(crate) grounds: Option<Grounds>,
    /// The watch has delivered this claim. It has then also delivered everything that was written before,
    /// such as the promises of other members.
    pub(crate) seen_in_watch: bool,
    /// For a new Lease: the nodes that had answered when the primary was chosen. They belong to the group
    /// even if they don't answer later.
    pub(crate) founding_replicas: Option<Replicas>,
    /// The failover was requested. It needs no opinions.
    pub(crate) forced: bool,
    /// The planned switchover, until the candidate is promoted.
    pub(crate) planned: Option<HandOver>,
    /// The node that an administrator requested as the next primary.
    pub(crate) target: Option<Target>,
    /// The data of that node count, whatever its role and history are.
    pub(crate) overwrites: bool,
    /// The old primary, if a planned switchover has made it a replica, until its clients are disconnected.
    pub(crate) demoted_primary: Option<Instance>,
    /// The candidate that is being promoted, and when it was first sent the command.
    pub(crate) promote_sent: Option<(Instance, Time)>,
    /// Run ids of servers that stayed replicas after they were sent the promotion.
    pub(crate) not_promoted: BTreeSet<RunId>,
    /// When a Sentinel was last seen at a data node.
    pub(crate) sentinel_seen_at: Option<Time>,
    /// The work by the rules of strict mode. It takes the place of the stages.
    pub(crate) run: Option<Box<Run>>,
    /// When to continue if there is no input.
    pub(crate) next_check: Option<Time>,
}

impl HeldLease {
    /// Until when commands may be sent to data nodes.
    pub(crate) fn acts_until(&self) -> Time {
        acts_until(self.began, self.lease.seconds)
    }

    /// When to write the Lease again, before the claim expires for other members.
    pub(crate) fn renews_at(&self) -> Time {
        let third = self.acts_until().since(self.began) / 2;
        self.began + third
    }

    /// The recorded work. It always exists while a claim is held.
    pub(crate) fn failover(&self) -> Option<&Failover> {
        self.lease.failover.as_ref()
    }

    /// The Lease without a holder.
    pub(crate) fn released(&self) -> GroupLease {
        GroupLease { holder: None, ..self.lease.clone() }
    }

    /// The Lease with a changed record of the work, and with the time that the claim took up to this step.
    pub(crate) fn with_progress(&self, now: Time, change: impl FnOnce(&mut Failover)) -> GroupLease {
        let mut lease = self.lease.clone();
        if let Some(failover) = &mut lease.failover {
            change(failover);
            let ms = now.millis_since(self.claimed_at);
            failover.times.insert(failover.step.word().to_owned(), ms);
        }
        lease
    }

    /// The Lease that commits a promoted node, without a record of strict mode.
    pub(crate) fn committed(
        &self,
        nodes: &BTreeMap<PodUid, Listed>,
        status: &NodeStatus,
        candidate: Instance,
        now: Time,
    ) -> GroupLease {
        let mut lease = self.with_progress(now, |failover| failover.step = Step::Committed);
        let epoch = lease.failover.as_ref().map_or_else(|| lease.epoch(), |failover| failover.epoch);
        if let Some(replicas) = &self.founding_replicas {
            lease.replicas = replicas.clone();
        }
        lease.replicas =
            lineage::allowed_replicas((&candidate.uid, status), false, &lease, &self.fences, nodes);
        if !self.overwrites && self.target.as_ref().is_none_or(|target| !target.accepts_loss) {
            linked::keep_missed(&candidate, &mut lease, &self.fences, nodes);
        }
        let rest = lease.primary.take().map(|primary| primary.rest).unwrap_or_default();
        lease.primary = Some(Primary {
            instance: Instance { run_id: status.run_id.clone(), ..candidate },
            replication_id: status.replication_id.clone(),
            offset: status.offset,
            epoch,
            rest,
        });
        lease.with_strict_record(None)
    }
}
