//! The steps of a planned switchover up to the promotion, for both coordinations.
//!
//! The primary blocks writes. The candidate receives the rest of the replication stream. The primary becomes
//! the candidate's replica. Only then the candidate may be promoted, so there is never a second primary,
//! whichever process fails.

use std::time::Duration;

use super::policy::Request;
use crate::types::explanation::Requested;
use crate::types::time::Time;

/// How many bytes the candidate may be behind when writes are blocked.
pub(crate) const MAX_LAG: u64 = 1 << 20;
/// How long the candidate may take for the rest of the stream once the old primary is its replica.
pub(crate) const DRAIN_LIMIT: Duration = Duration::from_secs(1);

/// What SENTINEL FAILOVER asked for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Order {
    pub(crate) wanted: Wanted,
    /// The replica to promote, by its name in SENTINEL REPLICAS. `None`: the best one.
    pub(crate) to: Option<String>,
    /// That replica is promoted even if it lacks writes, or has priority 0.
    pub(crate) accepts_loss: bool,
    /// The data of that node count, whatever its role and history are. It may be the primary. Implies `accepts_loss`.
    pub(crate) overwrites: bool,
    pub(crate) requested: Requested,
}

impl Order {
    /// What the failover policy needs to know of it.
    pub(crate) fn request(&self) -> Request {
        Request { to: self.to.clone(), accepts_loss: self.accepts_loss }
    }

    /// Whether the replica is promoted by force if the primary can't hand its role over.
    pub(crate) fn may_force(&self) -> bool {
        self.accepts_loss && self.wanted == Wanted::Plain
    }
}

/// How a failover treats a primary that works.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Wanted {
    /// As the configuration says.
    #[default]
    Plain,
    /// Valkey's COORDINATED: no writes may be lost, whatever the configuration says.
    Coordinated,
}

/// The role that the old primary reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OldPrimary {
    Primary,
    FollowsCandidate,
    FollowsAnother,
}

/// What the last reports of both nodes say.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reports {
    pub(crate) old_primary: OldPrimary,
    /// The candidate is a replica with the old primary's history, and its link is up.
    pub(crate) linked: bool,
    /// The end of the replication stream at the old primary, in bytes.
    pub(crate) sent: u64,
    /// Up to where the candidate has received it.
    pub(crate) received: u64,
}

/// What to do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// Wait for the replies.
    Wait,
    /// Ask both nodes again. They aren't ready, and nothing is changed yet.
    AskBoth,
    /// Ask the candidate again. It hasn't received everything.
    AskCandidate,
    /// Send the primary CLIENT PAUSE. Its earlier reports are void.
    BlockWrites,
    /// Send the primary SLAVEOF, to follow the candidate. Its earlier reports are void.
    Demote,
    /// Promote the candidate: it has all data, and the old primary is its replica.
    Promote,
    /// Undo what was done. The time is over, a command had no effect, or another program changes the roles.
    Undo,
}

/// A point at which a switchover waits for the forwarders.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Gate {
    /// No forwarder needs it.
    Open,
    Closed,
    /// The next step is due. Clients are held no earlier, because the nodes can take seconds to be ready.
    Reached,
    /// The forwarders were asked to hold their clients' commands. The switchover waits for their replies.
    Waiting,
    Passed,
}

impl Gate {
    /// The next step is due. Returns whether it must wait.
    fn stops(&mut self) -> bool {
        if *self == Self::Closed {
            *self = Self::Reached;
        }
        matches!(self, Self::Reached | Self::Waiting)
    }
}

/// How far a planned switchover has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct HandOver {
    /// How long writes may be blocked.
    pub(crate) pause: Duration,
    /// How long to wait until both nodes are ready.
    ready_until: Time,
    /// The end of the stream when the primary was first asked.
    seen: Option<u64>,
    /// The proxies have postponed the switchover since both servers were asked.
    are_reports_outdated: bool,
    /// Before [`Next::BlockWrites`]: the forwarders hold their clients.
    pub(crate) gate: Gate,
    /// Before [`Next::Demote`]: both nodes have the same data, and the forwarders subscribe at the candidate.
    pub(crate) second_gate: Gate,
    /// When the primary was sent CLIENT PAUSE.
    pub(crate) blocked_at: Option<Time>,
    /// When the primary was sent SLAVEOF.
    pub(crate) demoted_at: Option<Time>,
}

impl HandOver {
    pub(crate) const fn new(pause: Duration, ready_until: Time) -> Self {
        let (gate, second_gate) = (Gate::Open, Gate::Open);
        Self {
            pause,
            ready_until,
            seen: None,
            are_reports_outdated: false,
            gate,
            second_gate,
            blocked_at: None,
            demoted_at: None,
        }
    }

    /// The wait for the forwarders doesn't count as time that the nodes need to be ready.
    pub(crate) fn wait_at_gate(&mut self, now: Time, limit: Duration) {
        (self.gate, self.ready_until) = (Gate::Waiting, self.ready_until.max(now) + limit);
    }

    /// The proxies need another attempt.
    pub(crate) const fn wait_at_gate_again(&mut self) {
        self.gate = Gate::Waiting;
        self.are_reports_outdated = true;
    }

    /// Until when to wait for the next step.
    pub(crate) fn deadline(&self) -> Time {
        match (self.blocked_at, self.demoted_at) {
            (_, Some(at)) => at + DRAIN_LIMIT,
            // The reply to SLAVEOF must arrive while writes are still blocked.
            (Some(at), None) => at + self.pause * 3 / 4,
            (None, None) => self.ready_until,
        }
    }

    /// The next step. `None`: a node hasn't replied since it was asked or sent a command.
    pub(crate) fn next(&mut self, reports: Option<Reports>, now: Time) -> Next {
        let is_late = now >= self.deadline();
        let next = reports.map_or(Next::Wait, |reports| self.step(&reports));
        if is_late && !matches!(next, Next::BlockWrites | Next::Promote) {
            return Next::Undo;
        }
        if next == Next::BlockWrites {
            if self.gate.stops() {
                return if std::mem::take(&mut self.are_reports_outdated) {
                    Next::AskBoth
                } else {
                    Next::Wait
                };
            }
            self.blocked_at = Some(now);
        } else if next == Next::Demote {
            if self.second_gate.stops() {
                return Next::Wait;
            }
            self.demoted_at = Some(now);
        }
        next
    }

    fn step(&mut self, reports: &Reports) -> Next {
        let Reports { old_primary, linked, sent, received } = *reports;
        match (old_primary, self.blocked_at, self.demoted_at) {
            (OldPrimary::Primary, None, _) => {
                // After a full synchronization the stream begins up to a second later, although both nodes
                // report the link as up.
                let stream_flows = received >= *self.seen.get_or_insert(sent);
                let is_ready = linked && stream_flows && sent.saturating_sub(received) <= MAX_LAG;
                if is_ready { Next::BlockWrites } else { Next::AskBoth }
            }
            (OldPrimary::Primary, Some(_), None) if linked && received >= sent => Next::Demote,
            // The old primary may have sent more since: a PING, or writes after a pause that ended too early.
            (OldPrimary::FollowsCandidate, _, Some(_)) if received >= sent => Next::Promote,
            (OldPrimary::Primary, Some(_), None) | (OldPrimary::FollowsCandidate, _, Some(_)) => {
                Next::AskCandidate
            }
            (OldPrimary::Primary | OldPrimary::FollowsCandidate | OldPrimary::FollowsAnother, ..) => {
                Next::Undo
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(millis: u64) -> Time {
        Time::from_millis(millis)
    }

    const fn reports(old_primary: OldPrimary, sent: u64, received: u64) -> Option<Reports> {
        Some(Reports { old_primary, linked: true, sent, received })
    }

    fn blocked() -> HandOver {
        let mut hand_over = HandOver::new(Duration::from_millis(400), at(5000));
        assert_eq!(hand_over.next(reports(OldPrimary::Primary, 10, 10), at(100)), Next::BlockWrites);
        hand_over
    }

    #[test]
    fn the_candidate_is_promoted_when_it_has_everything_that_its_replica_has() {
        let mut hand_over = blocked();
        for (old_primary, sent, received, next) in [
            (OldPrimary::Primary, 12, 11, Next::AskCandidate),
            (OldPrimary::Primary, 12, 12, Next::Demote),
            (OldPrimary::FollowsCandidate, 13, 12, Next::AskCandidate),
            (OldPrimary::FollowsCandidate, 13, 13, Next::Promote),
        ] {
            assert_eq!(hand_over.next(None, at(200)), Next::Wait);
            assert_eq!(hand_over.next(reports(old_primary, sent, received), at(200)), next);
        }
    }

    #[test]
    fn writes_are_blocked_only_if_the_candidate_receives_the_stream_and_is_near() {
        let mut hand_over = HandOver::new(Duration::from_millis(400), at(5000));
        for (sent, received) in [(10, 9), (10 + MAX_LAG + 1, 10)] {
            assert_eq!(hand_over.next(reports(OldPrimary::Primary, sent, received), at(0)), Next::AskBoth);
        }
        assert_eq!(hand_over.next(reports(OldPrimary::Primary, 20, 9), at(5000)), Next::Undo);
        assert_eq!(hand_over.next(reports(OldPrimary::Primary, 20, 10), at(5000)), Next::BlockWrites);
    }

    #[test]
    fn the_primary_is_not_demoted_after_three_quarters_of_the_pause() {
        let mut hand_over = blocked();
        assert_eq!(hand_over.deadline(), at(400));
        assert_eq!(hand_over.next(reports(OldPrimary::Primary, 10, 10), at(400)), Next::Undo);
        assert_eq!(hand_over.next(reports(OldPrimary::Primary, 10, 10), at(399)), Next::Demote);
    }

    #[test]
    fn roles_that_others_have_changed_end_the_switchover() {
        let mut hand_over = blocked();
        assert_eq!(hand_over.next(reports(OldPrimary::FollowsCandidate, 10, 10), at(100)), Next::Undo);
        assert_eq!(hand_over.next(reports(OldPrimary::Primary, 10, 10), at(100)), Next::Demote);
        assert_eq!(hand_over.next(reports(OldPrimary::Primary, 10, 10), at(100)), Next::Undo);
        assert_eq!(hand_over.next(reports(OldPrimary::FollowsAnother, 10, 10), at(100)), Next::Undo);
    }
}
