//! The client commands that work differently with Leases: SENTINEL CKQUORUM, SET and FAILOVER.

use std::collections::{BTreeMap, BTreeSet};

use super::calls::{LIMIT, Recipient};
use super::failover::{Count, Input, Needed, Target};
use super::labels::annotation;
use super::state::{LeaseGroup, Leases, with_group};
use super::{actions, drain, members};
use crate::engine::manual::{self, NO_SUITABLE_REPLICA};
use crate::engine::monitor::opinions::quorum_reply;
use crate::engine::state::State;
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::engine::state::instance::Instance;
use crate::engine::switchover::{Order, Wanted};
use crate::protocol::resp::Reply;
use crate::types::action::{Action, Actions};
use crate::types::ids::{ClientId, GroupId};
use crate::types::objects::{Answer, Call, Kind};
use crate::types::time::Time;

/// Members with a fresh Lease. This member is one of them if it renewed its own in time.
fn alive(fleet: &Leases, now: Time) -> Count {
    let own = fleet.membership.is_fresh(now).then(|| fleet.me.clone());
    let alive = members::alive(&fleet.members, now).cloned().chain(own).collect();
    Count { down: BTreeSet::new(), alive }
}

/// The interrupted watches among those that a failover needs.
fn broken_watches(fleet: &Leases) -> Vec<&'static str> {
    let needed = [(Kind::Lease, "Leases"), (Kind::Pod, "Pods"), (Kind::Service, "Services")];
    needed.into_iter().filter(|(kind, _)| !fleet.objects.is_open(*kind)).map(|(_, name)| name).collect()
}

/// What prevents a failover of this group, apart from the number of live members.
fn problems_of(leased: &LeaseGroup) -> Vec<String> {
    let mut problems = Vec::new();
    if let Some(problem) = &leased.unreadable {
        problems.push(format!("The group's Lease can't be read: {problem}"));
    } else if leased.machine.committed().is_none() {
        problems.push("No primary is known yet".to_owned());
    } else if leased.machine.is_outdated() {
        problems
            .push("The group's Lease was reset to an older state and is about to be recreated".to_owned());
    }
    problems
}

/// The number of usable members, and what prevents a failover of the group now.
pub(crate) fn obstacles(fleet: &Leases, group: &Group, now: Time) -> (usize, Vec<String>) {
    let count = alive(fleet, now);
    let usable = count.alive.len();
    let quorum = usize::try_from(group.options.quorum).unwrap_or(usize::MAX);
    let needed = Needed { quorum, fleet: fleet.config.size };
    let mut problems = Vec::new();
    if usable < quorum.max(1) {
        problems
            .push("Not enough available Sentinels to reach the specified quorum for this master".to_owned());
    }
    if !count.majority_lives(needed) {
        problems
            .push("Not enough available Sentinels to reach the majority and authorize a failover".to_owned());
    }
    if !fleet.membership.is_fresh(now) {
        problems.push("This member can't renew its Lease: check its connection to the API server".to_owned());
    }
    let broken = broken_watches(fleet);
    if !broken.is_empty() {
        problems.push(format!("The API server's watch is interrupted for: {}", broken.join(", ")));
    }
    if let Some(leased) = fleet.groups.get(&group.id) {
        problems.extend(problems_of(leased));
    }
    if group.duties.observe {
        problems.push("This Sentinel only observes the group ('vedette observe yes')".to_owned());
    }
    (usable, problems)
}

/// Answers SENTINEL CKQUORUM: whether the group could fail over now.
pub(crate) fn check_quorum(fleet: &Leases, group: &Group, now: Time) -> Reply {
    let (usable, problems) = obstacles(fleet, group, now);
    quorum_reply(usable, &problems)
}

/// Writes directives to a Service's annotations. The client gets its reply when the API server has stored
/// them.
pub(crate) fn annotate(
    fleet: &mut Leases,
    client: ClientId,
    name: String,
    directives: Vec<(&'static str, String)>,
    out: &mut Actions,
) {
    let Some(service) = fleet.objects.services.get(&name) else {
        let reply = Reply::error(format!("ERR Service '{name}' no longer exists"));
        out.push(Action::Reply { client, reply });
        return;
    };
    let annotations = directives
        .into_iter()
        .map(|(directive, value)| (annotation(directive), Some(value).filter(|value| !value.is_empty())))
        .collect();
    let version = service.version.clone();
    let request = Call::PatchService { name, version, selector: BTreeMap::new(), annotations };
    fleet.calls.call(Recipient::Client(client), request, LIMIT, out);
}

/// The client's reply to a change of annotations.
pub(crate) fn reply(answer: Answer) -> Reply {
    let problem = match answer {
        Answer::Landed(_) | Answer::Read(_) => return Reply::OK,
        Answer::Conflict => "another client changed it at the same time, try again".to_owned(),
        Answer::Refused { reason, .. } | Answer::Unknown(reason) => reason,
    };
    let shown: String = problem.chars().filter(|c| !c.is_control()).take(200).collect();
    Reply::error(format!("ERR Can't change the annotations of the Service: {shown}"))
}

/// Answers SENTINEL FAILOVER. If the primary is reachable, this is a planned switchover; otherwise a failover
/// without a quorum of opinions. The error is the text of the reply.
pub(crate) fn start_failover(
    fleet: &mut Leases,
    state: &mut State,
    id: GroupId,
    order: Order,
    now: Time,
    out: &mut Actions,
) -> Result<(), &'static str> {
    if !fleet.membership.is_fresh(now) {
        return Err("ERR The Kubernetes API server can't be reached");
    }
    let (Some(group), Some(leased)) = (state.groups.get(&id), fleet.groups.get(&id)) else {
        return Ok(());
    };
    if group.duties.observe {
        return Err("ERR This Sentinel only observes the group ('vedette observe yes')");
    }
    let overwrites = order.overwrites;
    let Some(observed) =
        leased.machine.observed().filter(|_| overwrites || leased.machine.committed().is_some())
    else {
        return Err(NO_SUITABLE_REPLICA);
    };
    let is_held = observed.lease.holder.is_some() || leased.machine.claimed().is_some();
    let waits = overwrites || order.accepts_loss && leased.machine.can_be_overridden();
    let running = leased.machine.has_request(now) || is_held && !waits;
    let reachable = manual::primary_may_answer(group, &state.shared, now);
    let planned = manual::check_request(group, &order, reachable, running, &state.shared, now)?;
    let usable = |replica: &Instance| {
        let priority = replica.data().map_or(0, |data| data.priority);
        !replica.is_down()
            && order.to.as_ref().is_none_or(|to| *to == replica.name)
            && (priority != 0 || order.accepts_loss)
    };
    if !overwrites && !group.is_strict() && !group.replicas.values().any(usable) {
        return Err(NO_SUITABLE_REPLICA);
    }
    if planned
        && order.to.is_none()
        && !order.accepts_loss
        && drain::awaits_readiness(leased, group, &fleet.objects, now)
    {
        return Err(NO_SUITABLE_REPLICA);
    }
    let target = target(leased, &order)?;
    with_group(fleet, state, id, now, out, |leased, cx| {
        leased.machine.is_coordinated = order.wanted == Wanted::Coordinated;
        manual::record_request(cx.group, order, planned, cx.base);
        let pause = planned.then(|| manual::write_pause(cx.group, cx.base));
        let input = match (target, pause) {
            (Some(target), _) if overwrites => {
                leased.machine.request_overwrite(target, now);
                Input::Tick
            }
            (Some(target), pause) => Input::FailoverTo(target, pause),
            (None, Some(pause)) => Input::Switchover(pause),
            (None, None) => Input::FailoverRequested,
        };
        actions::process_input(leased, input, cx);
    });
    state.shared.marked.insert(id);
    Ok(())
}

/// The Pod that the request names, if it names one.
fn target(leased: &LeaseGroup, order: &Order) -> Result<Option<Target>, &'static str> {
    let Some(name) = &order.to else { return Ok(None) };
    let (uid, _) = leased.pods.iter().find(|(_, place)| place.shown == *name).ok_or(NO_SUITABLE_REPLICA)?;
    Ok(Some(Target { uid: uid.clone(), accepts_loss: order.accepts_loss }))
}

/// Repeats the last SENTINEL FAILOVER as a forced failover, once the claim for its switchover has ended.
pub(super) fn force_request(fleet: &mut Leases, group: &mut Group, cx: &mut Context<'_>) -> bool {
    let Some(leased) = fleet.groups.get(&group.id).filter(|leased| leased.machine.claimed().is_none()) else {
        return false;
    };
    let Ok(target) = target(leased, &group.order) else { return false };
    let input = target.map_or(Input::FailoverRequested, |target| Input::FailoverTo(target, None));
    fleet.on_group(group, cx, |leased, cx| actions::process_input(leased, input, cx));
    true
}
