//! Routes the Service.
//!
//! Any member may make the Service select the committed primary. It reads the Service, *then* the Lease, and
//! patches the Service on the version that it read. A patch that is based on an old Lease fails, because the
//! member that routed a later commit has changed the Service meanwhile. The member that commits needs no extra
//! reads: it has seen the Service before the commit, and the answer to the commit shows the Lease.

use std::time::Duration;

use super::lease::GroupLease;
use super::messages::{Output, Service, Shown};
use super::rules::Rule;
use super::service::{Basis, Phase, RETRY_INTERVAL, wanted};
use super::state::{FailoverMachine, View};
use crate::types::ids::CallNo;
use crate::types::time::Time;

/// The member that committed patches the Service first. Others do it after this time if it is still
/// necessary. If all tried at once, each failover would cost two more conflicts at the API server, while
/// clients wait.
const HEAD_START: Duration = Duration::from_millis(150);

/// A write of the Lease has landed. If it was a commit, the Service is patched at once.
pub(crate) fn route_commit(machine: &mut FailoverMachine, out: &mut Vec<Output>) {
    let Phase::Committing(service) = &machine.router.phase else { return };
    let primary = machine.observed().and_then(|observed| observed.lease.primary.as_ref());
    let wanted = wanted(service, primary);
    machine.router.phase = Phase::Idle;
    patch(machine, wanted, Basis::Seen, out);
}

fn patch(machine: &mut FailoverMachine, wanted: Option<Service>, basis: Basis, out: &mut Vec<Output>) {
    if let Some(service) = wanted {
        let call = machine.next_call();
        machine.router.phase = Phase::Patching(call, service.clone(), basis);
        out.push(Output::Patch(call, service));
    }
}

/// Begins to read the Service if it selects another Pod than the committed primary.
pub(crate) fn route(machine: &mut FailoverMachine, now: Time, out: &mut Vec<Output>) {
    machine.router.turn_at = None;
    if machine.router.phase != Phase::Idle || !machine.router.may_ask(now) {
        return;
    }
    let Some(service) = &machine.router.service else { return };
    let primary = match &machine.view {
        View::Unknown => None,
        View::Missing { .. } => machine.sentinel_primary.as_ref(),
        View::Present(observed) => observed.lease.primary.as_ref().or(machine.sentinel_primary.as_ref()),
    };
    if wanted(service, primary).is_some() {
        // While the claim of a commit is held, its holder patches the Service first.
        let others =
            |lease: &GroupLease| machine.hold.is_none() && lease.holder.is_some() && lease.primary.is_some();
        let observed = match &machine.view {
            View::Present(observed) if others(&observed.lease) => Some(observed),
            View::Present(_) | View::Unknown | View::Missing { .. } => None,
        };
        if let Some(turn_at) =
            observed.map(|observed| observed.changed_at + HEAD_START).filter(|at| now < *at)
        {
            machine.router.turn_at = Some(turn_at);
            return;
        }
        let call = machine.next_call();
        machine.router.phase = Phase::ReadingService(call);
        out.push(Output::ReadService(call));
    }
}

/// The answer to a read of the Service. Reads the Lease after it.
pub(crate) fn service_read(
    machine: &mut FailoverMachine,
    call: CallNo,
    answer: Option<Service>,
    now: Time,
    out: &mut Vec<Output>,
) {
    if machine.router.phase != Phase::ReadingService(call) {
        return;
    }
    let Some(service) = answer else { return machine.router.failed(now) };
    // The Service no longer exists. The watch delivers the next one.
    if service.is_none() {
        return machine.router.answered(None);
    }
    machine.router.answered(Some(service.clone()));
    let call = machine.next_call();
    machine.router.phase = Phase::ReadingLease(call, service);
    if machine.config.rules.applies(Rule::Route) {
        out.push(Output::Read(call));
    } else if let View::Present(observed) = &machine.view {
        let shown = Some((observed.version.clone(), observed.lease.clone()));
        lease_read(machine, call, Some(&shown), now, out);
    }
}

/// The answer to that read of the Lease. Patches the Service if that is still necessary.
pub(crate) fn lease_read(
    machine: &mut FailoverMachine,
    call: CallNo,
    answer: Option<&Shown>,
    now: Time,
    out: &mut Vec<Output>,
) {
    let Phase::ReadingLease(reading, service) = &machine.router.phase else { return };
    if *reading != call {
        return;
    }
    let wanted = match answer {
        Some(Some((_, lease))) => {
            wanted(service, lease.primary.as_ref().or(machine.sentinel_primary.as_ref()))
        }
        Some(None) => wanted(service, machine.sentinel_primary.as_ref()),
        None => {
            machine.router.retry_at = Some(now + RETRY_INTERVAL);
            None
        }
    };
    machine.router.phase = Phase::Idle;
    patch(machine, wanted, Basis::Read, out);
}
