//! The Service that selects the primary: its last known state, and the current call that reads or patches it.

use std::time::Duration;

use super::lease::Primary;
use super::messages::{Service, Written};
use crate::types::ids::{CallNo, Version};
use crate::types::time::Time;

/// Time between two attempts.
pub(crate) const RETRY_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) enum Phase {
    #[default]
    Idle,
    /// A commit is being written. This is the Service as it was seen before.
    Committing(Service),
    ReadingService(CallNo),
    ReadingLease(CallNo, Service),
    Patching(CallNo, Service, Basis),
}

/// What a patch is based on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Basis {
    /// The Service that the watch delivered. It may have changed since.
    Seen,
    /// The Service that was read for this patch.
    Read,
}

/// What is known about the Service, and the current call.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Router {
    /// The Service as it was last seen.
    pub(crate) service: Option<Service>,
    pub(crate) phase: Phase,
    /// The watch has delivered the Service since the current read or patch began. The answer may be older.
    seen_meanwhile: bool,
    pub(crate) retry_at: Option<Time>,
    /// When this member may patch the Service. Until then it leaves that to the member that committed.
    pub(crate) turn_at: Option<Time>,
}

impl Router {
    pub(crate) fn seen(&mut self, service: Service) {
        self.seen_meanwhile = matches!(self.phase, Phase::ReadingService(_) | Phase::Patching(..));
        self.service = Some(service);
    }

    /// The basis of the patch that the call makes or prepares. `None` if it doesn't move the Service.
    pub(crate) fn routing(&self, call: CallNo) -> Option<Basis> {
        match &self.phase {
            Phase::Patching(own, _, Basis::Seen) if *own == call => Some(Basis::Seen),
            Phase::ReadingService(own) | Phase::ReadingLease(own, _) | Phase::Patching(own, ..)
                if *own == call =>
            {
                Some(Basis::Read)
            }
            Phase::Idle
            | Phase::Committing(_)
            | Phase::ReadingService(_)
            | Phase::ReadingLease(..)
            | Phase::Patching(..) => None,
        }
    }

    pub(crate) fn version(&self) -> Option<&Version> {
        self.service.as_ref().map(|service| &service.version)
    }

    /// Ends the current read or patch. Its result is the Service's state, unless the watch has delivered one
    /// meanwhile. If the watch lags behind and that state is the older one, another read corrects it.
    pub(crate) fn answered(&mut self, service: Option<Service>) {
        self.phase = Phase::Idle;
        if !std::mem::take(&mut self.seen_meanwhile) {
            self.service = service;
        }
    }

    pub(crate) fn patched(&mut self, call: CallNo, written: &Written, now: Time) {
        let Phase::Patching(patching, service, basis) = &self.phase else { return };
        if *patching != call {
            return;
        }
        match (written, basis) {
            (Written::Landed(version), _) => {
                let service = Service { version: version.clone(), ..service.clone() };
                return self.answered(Some(service));
            }
            // The next step reads the Service at once.
            (Written::Conflict, Basis::Seen) => {}
            (Written::Conflict | Written::Unknown, _) => self.retry_at = Some(now + RETRY_INTERVAL),
        }
        self.idle();
    }

    fn idle(&mut self) {
        (self.phase, self.seen_meanwhile) = (Phase::Idle, false);
    }

    /// A commit is sent. The pause after an earlier failure ends.
    pub(crate) fn committing(&mut self) {
        self.retry_at = None;
        if let (Phase::Idle, Some(service)) = (&self.phase, &self.service)
            && !service.is_none()
        {
            self.phase = Phase::Committing(service.clone());
        }
    }

    /// The commit failed, or its result isn't known.
    pub(crate) fn not_committed(&mut self) {
        if matches!(self.phase, Phase::Committing(_)) {
            self.phase = Phase::Idle;
        }
    }

    /// A read had no answer. The next attempt waits.
    pub(crate) fn failed(&mut self, now: Time) {
        self.retry_at = Some(now + RETRY_INTERVAL);
        self.idle();
    }

    /// Whether the next attempt may begin: the pause after a failure is over.
    pub(crate) fn may_ask(&mut self, now: Time) -> bool {
        if self.retry_at.is_some_and(|at| now < at) {
            return false;
        }
        self.retry_at = None;
        true
    }

    pub(crate) fn next_deadline(&self) -> Option<Time> {
        self.retry_at.into_iter().chain(self.turn_at).min()
    }
}

/// The Service as it must be for this primary; `None` if it already is, or if its epoch is later.
pub(crate) fn wanted(service: &Service, primary: Option<&Primary>) -> Option<Service> {
    let primary = primary?;
    let right = service.pod == primary.instance.pod && service.epoch == primary.epoch;
    let (pod, epoch) = (primary.instance.pod.clone(), primary.epoch);
    (service.epoch <= epoch && !right).then(|| Service { pod, epoch, version: service.version.clone() })
}
