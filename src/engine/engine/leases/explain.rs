//! What the coordination by Leases knows about a group, for its explanation.

use super::assessing;
use super::commands;
use super::failover::Step;
use super::service::leading_service;
use super::state::Leases;
use crate::engine::coordination::Plan;
use crate::engine::monitor::access;
use crate::engine::monitor::situation;
use crate::engine::policy::Verdict;
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::types::explanation::{Activity, KubernetesNames, WriteRefusal};
use crate::types::objects::POD_KEY;
use crate::types::time::Time;

pub(super) fn explain(fleet: &Leases, group: &Group, cx: &Context<'_>) -> Plan {
    let leased = fleet.groups.get(&group.id);
    let pods = leased.into_iter().flat_map(|leased| leased.pods.values());
    let names = KubernetesNames {
        namespace: cx.shared.node.namespace.clone(),
        service: group.service.clone(),
        pods: pods.map(|pod| (pod.shown.clone(), pod.pod.clone())).collect(),
        pending_pods: leased.into_iter().flat_map(|leased| leased.pending_pods.values().cloned()).collect(),
        fleet_size: fleet.config.size,
    };
    Plan {
        situation: match leased {
            Some(leased) => assessing::situation(leased, group, &fleet.objects, cx),
            None => situation::of(group, cx),
        },
        activity: activity(fleet, group).unwrap_or_else(|| without_claim(group, cx)),
        majority: fleet.config.size / 2 + 1,
        problems: commands::obstacles(fleet, group, cx.now).1,
        kubernetes: Some(names),
        no_route: no_endpoint(fleet, group),
    }
}

/// What the member waits for while no member holds the group's Lease.
fn without_claim(group: &Group, cx: &Context<'_>) -> Activity {
    if !group.primary.is_down() {
        Activity::Watching
    } else if access::is_own_fault(group, cx) {
        Activity::Refused
    } else if group.odown_since.is_none() {
        Activity::Agreeing { agree: group.daemons_reporting_down() }
    } else if group.assessment.can_promote() {
        Activity::Running { step: "Waiting for the group's Lease".to_owned() }
    } else {
        Activity::NoReplica {
            until: group.assessment.verdict().and_then(Verdict::deadline).map(Time::as_millis),
        }
    }
}

/// Reports that the Service selects a Pod that isn't ready.
fn no_endpoint(fleet: &Leases, group: &Group) -> Option<WriteRefusal> {
    let leased = fleet.groups.get(&group.id)?;
    let service = leading_service(leased, &fleet.objects).filter(|service| !service.publishes_unready)?;
    let pod = fleet.objects.pods.get(service.selector.get(POD_KEY)?).filter(|pod| pod.unready)?;
    Some(WriteRefusal::Endpoint { service: service.name.clone(), pod: pod.name.clone() })
}

/// What is done for the group under its Lease. `None` if the Lease is free and nothing is to be done.
fn activity(fleet: &Leases, group: &Group) -> Option<Activity> {
    if group.duties.observe {
        return Some(Activity::Observing);
    }
    let leased = fleet.groups.get(&group.id)?;
    let lease = &leased.machine.observed()?.lease;
    if let Some(holder) = lease.holder.as_ref().filter(|_| leased.machine.claimed().is_none()) {
        return Some(Activity::Running { step: format!("Member {holder} leads a failover") });
    }
    leased.machine.claimed()?;
    let step = match leased.progress.as_ref().map(|progress| progress.step) {
        None | Some(Step::Claimed) => "Disconnecting other daemons, and choosing a replica",
        Some(Step::Chosen) => "Promoting the chosen replica",
        Some(Step::Committed) => "Making the replicas follow the new primary",
    };
    Some(Activity::Running { step: step.to_owned() })
}
