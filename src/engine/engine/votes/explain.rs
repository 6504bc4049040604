//! What the coordination by votes does for a group, for its explanation.

use super::{election, turns};
use crate::engine::coordination::Plan;
use crate::engine::monitor::situation;
use crate::engine::monitor::{access, wishes};
use crate::engine::policy::Verdict;
use crate::engine::state::addresses::Address;
use crate::engine::state::attempts::DELAY_AFTER_VOTE;
use crate::engine::state::ballot;
use crate::engine::state::context::Context;
use crate::engine::state::failover::{Failover, FailoverState};
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, Reconf};
use crate::types::explanation::Activity;
use crate::types::time::Time;

pub(super) fn explain(group: &Group, cx: &Context<'_>) -> Plan {
    Plan {
        activity: activity(group, cx),
        majority: group.majority(),
        problems: wishes::unsaved(group, cx.shared).into_iter().collect(),
        kubernetes: None,
        no_route: None,
        situation: situation::of(group, cx),
    }
}

fn shown(address: &Address, cx: &Context<'_>) -> String {
    address.shown_with_port(cx.shared.announce_hostnames)
}

fn activity(group: &Group, cx: &Context<'_>) -> Activity {
    if let Some(adoption) = &group.adoption {
        return Activity::Adopting { primary: shown(&adoption.address, cx) };
    }
    if let Some(failover) = &group.failover {
        return failing_over(group, failover, cx);
    }
    if !group.primary.is_down() {
        return Activity::Watching;
    }
    if access::is_own_fault(group, cx) {
        return Activity::Refused;
    }
    let Some(turn_at) = group.attempts.turn_at().filter(|_| group.odown_since.is_some()) else {
        return Activity::Agreeing { agree: group.daemons_reporting_down() };
    };
    let next_attempt = turns::next_attempt_at(group, cx);
    let until = next_attempt.map_or(turn_at, |at| at.max(turn_at)).as_millis();
    if !group.assessment.can_promote() {
        let until = group.assessment.verdict().and_then(Verdict::deadline).map_or(until, Time::as_millis);
        return Activity::NoReplica { until: (until > cx.now.as_millis()).then_some(until) };
    }
    let followed = group.attempts.voted_at().filter(|at| cx.now < *at + DELAY_AFTER_VOTE);
    match followed.and(group.ballot.leader.as_ref()) {
        Some(id) => {
            let leader = group.peers.get(id).map_or_else(|| id.clone(), |peer| shown(&peer.address, cx));
            Activity::Following { leader, until }
        }
        None => Activity::WaitingForTurn { until },
    }
}

fn failing_over(group: &Group, failover: &Failover, cx: &Context<'_>) -> Activity {
    let epoch = failover.epoch;
    let chosen = failover.promoted.as_ref().and_then(|name| group.replicas.get(name));
    let replica = chosen.map_or_else(String::new, |replica| shown(&replica.address, cx));
    match failover.state {
        FailoverState::WaitStart => Activity::Electing {
            epoch,
            votes: election::votes_for_me(group, epoch, &cx.shared.my_id),
            needed: ballot::needed(group.peers.len(), group.quorum()),
            until: election::election_end(group, failover, cx).as_millis(),
        },
        FailoverState::SelectReplica => Activity::Choosing { epoch },
        FailoverState::SendNoOne | FailoverState::WaitPromotion => Activity::Promoting {
            epoch,
            replica,
            planned: failover.switchover.is_some(),
            until: (failover.state_at + group.options.failover_timeout).as_millis(),
        },
        FailoverState::ReconfReplicas | FailoverState::UpdateConfig => {
            let others = || {
                let others =
                    group.replicas.values().filter(|other| Some(&other.name) != failover.promoted.as_ref());
                others.filter(|other| !other.is_down())
            };
            let is_done = |other: &&Instance| other.data().is_some_and(|data| data.reconf == Reconf::Done);
            Activity::Reconfiguring {
                epoch,
                replica,
                done: others().filter(is_done).count(),
                all: others().count(),
            }
        }
    }
}
