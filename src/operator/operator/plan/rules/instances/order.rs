//! Decides how many instances the StatefulSet has and which Pod is replaced next.
//!
//! Three rules hold for every sequence of steps:
//!
//! - At most one instance is unavailable because of the operator. The next is evicted only when all are in sync.
//! - The primary is replaced last. The fleet moves its role before that.
//! - A Pod that may have the only copy of the data is never evicted.

/// An instance's Pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Pod {
    /// Its number in the StatefulSet.
    pub(crate) ordinal: i32,
    /// Whether it has the newest Pod template or gets it by a resize, and wasn't asked to leave.
    pub(crate) is_updated: bool,
    /// Whether the kubelet reports it as ready. A replica is ready after its first synchronization, but also while
    /// the fleet knows no primary.
    pub(crate) is_ready: bool,
    /// Whether its server has replied that it is a primary, or a replica whose link to the primary is up.
    pub(crate) is_in_sync: bool,
    /// Whether a server process may be running in it.
    pub(crate) may_run: bool,
    /// Whether it is being deleted.
    pub(crate) is_leaving: bool,
}

/// The instances of a group, as they were read last.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Instances {
    /// The number of instances that the user wants.
    pub(crate) wanted: i32,
    /// The number of instances that the StatefulSet has been given.
    pub(crate) replicas: i32,
    /// The number of replicas that the primary needs for writes.
    pub(crate) min_replicas: i32,
    /// Whether the primary's data outlast its Pod. Otherwise they are lost when all instances end.
    pub(crate) can_restart: bool,
    /// Whether the primary refuses writes, and its replicas have the last one.
    pub(crate) have_writes_ended: bool,
    /// Whether the running servers still write the files that the next ones load.
    pub(crate) is_converting: bool,
    /// The number of instances whose volumes hold the newest data, if there are such volumes.
    pub(crate) count_to_start: Option<i32>,
    /// Whether the StatefulSet controller has seen the newest Pod template. Before that, `is_updated` has no
    /// meaning.
    pub(crate) is_observed: bool,
    /// Whether the user starts the switchover of an update.
    pub(crate) is_manual: bool,
    /// Whether the user has requested a switchover away from the primary.
    pub(crate) is_switchover_requested: bool,
    /// The existing Pods.
    pub(crate) pods: Vec<Pod>,
    /// The primary to which the Service leads.
    pub(crate) primary: Option<i32>,
}

/// What to do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// Everything is as the user wants it.
    Rest,
    /// Nothing can be done before something else has happened.
    Wait(Waiting),
    /// Give the StatefulSet this number of instances.
    Scale(i32),
    /// Evict the Pod with this ordinal. The StatefulSet controller creates it from the newest template.
    Evict(i32),
    /// Move the role away from the primary with this ordinal, which is removed or replaced next.
    HandOver(i32),
    /// Move the role away from the primary with this ordinal, which stays.
    SwitchOver(i32),
}

/// What is waited for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Waiting {
    /// The StatefulSet controller.
    Controller,
    /// An instance that isn't ready.
    Instance(i32),
    /// An instance that is ready, but not in sync.
    Link(i32),
    /// The fleet, which has not chosen a primary.
    Primary,
    /// The user, who starts the switchover away from the primary with this ordinal.
    Switchover(i32),
    /// The replicas, which receive the last writes before all instances stop.
    Writes,
    /// The servers, which write their append-only files.
    Files,
    /// The user, who must let the servers save their data before all instances can stop.
    Persistence,
    /// Another shard of the Redis Cluster, or slots that move.
    Turn,
    /// The fleet, which updates the record of strict mode.
    Record,
    /// Pods that are resized in place.
    Resize,
    /// Room for the successor of the Pod with this ordinal.
    Room(i32),
}

impl Instances {
    /// Decides the next step. Repeating a step that was already taken does no harm.
    pub(crate) fn next(&self) -> Next {
        if self.wanted == 0 {
            return self.stop();
        }
        let target = self.target();
        // Until there is a primary, a further volume may have old data, and a missing one the newest.
        let least = self.count_to_start.filter(|_| !self.has_primary()).unwrap_or(target);
        if self.replicas < least {
            return Next::Scale(least);
        }
        if !self.is_observed {
            return Next::Wait(Waiting::Controller);
        }
        if let Some(pod) = self.outdated().find(|pod| self.is_away_already(pod)) {
            return Next::Evict(pod.ordinal);
        }
        if self.is_converting {
            return Next::Wait(Waiting::Files);
        }
        if let Some(next) = self.past_unready_primary() {
            return next;
        }
        let last = self.replicas - 1;
        let shrinks = self.replicas > target;
        // The Pod that is removed next needn't be ready.
        let needed = if shrinks { last } else { self.replicas };
        if let Some(pod) = self.pods.iter().find(|pod| pod.ordinal >= self.replicas) {
            return Next::Wait(Waiting::Instance(pod.ordinal));
        }
        if let Some(missing) = (0..needed).find(|ordinal| !self.is_ready(*ordinal)) {
            return Next::Wait(Waiting::Instance(missing));
        }
        let Some(primary) = self.primary.filter(|primary| self.is_ready(*primary)) else {
            return Next::Wait(Waiting::Primary);
        };
        if let Some(pod) = self.pods.iter().find(|pod| pod.ordinal < needed && !pod.is_in_sync) {
            // An outdated replica may need the update to get a link. It can go if all others are in sync.
            let is_fine = |ordinal| {
                self.is_ready(ordinal)
                    && self.pods.iter().any(|other| other.ordinal == ordinal && other.is_in_sync)
            };
            let can_go = !pod.is_updated
                && pod.ordinal != primary
                && (0..self.replicas).all(|other| other == pod.ordinal || is_fine(other));
            return if can_go { Next::Evict(pod.ordinal) } else { Next::Wait(Waiting::Link(pod.ordinal)) };
        }
        let replica = self.outdated().filter(|pod| pod.ordinal != primary).max_by_key(|pod| pod.ordinal);
        if shrinks && primary != last {
            return Next::Scale(last);
        }
        // Outdated replicas come first: no switchover leads to one that was asked to leave.
        if shrinks && replica.is_none() {
            return Next::HandOver(last);
        }
        let requested =
            (self.is_switchover_requested && self.replicas > 1).then_some(Next::SwitchOver(primary));
        match replica.or_else(|| self.outdated().next()) {
            Some(pod) if pod.ordinal == primary && self.is_manual => {
                requested.unwrap_or(Next::Wait(Waiting::Switchover(primary)))
            }
            Some(pod) => Next::Evict(pod.ordinal),
            None => requested.unwrap_or(Next::Rest),
        }
    }

    /// The next step of an update while all servers are in sync, but the primary's Pod isn't ready. It may need the update
    /// for that, for example if its probe has too little memory.
    pub(crate) fn past_unready_primary(&self) -> Option<Next> {
        let primary = self.outdated().find(|pod| Some(pod.ordinal) == self.primary && !pod.is_ready)?.ordinal;
        let works = |pod: &Pod| pod.is_in_sync && !pod.is_leaving && (pod.is_ready || !pod.is_updated);
        let has = |ordinal| self.pods.iter().any(|pod| pod.ordinal == ordinal && works(pod));
        if self.replicas < 2 || !(0..self.replicas).all(has) {
            return None;
        }
        match self.outdated().find(|pod| pod.ordinal != primary && !pod.is_ready) {
            Some(replica) => Some(Next::Evict(replica.ordinal)),
            None => (!self.is_manual).then_some(Next::HandOver(primary)),
        }
    }

    /// Whether a step takes away an instance that works, or its role.
    pub(crate) fn is_disruptive(&self, next: Next) -> bool {
        match next {
            Next::Evict(ordinal) => {
                self.pods.iter().any(|pod| pod.ordinal == ordinal && !self.is_away_already(pod))
            }
            Next::Scale(count) => count < self.replicas,
            Next::HandOver(_) | Next::SwitchOver(_) => true,
            Next::Rest | Next::Wait(_) => false,
        }
    }

    /// The number of instances to work towards. An update adds one if it can't stop any: the only instance would
    /// lose its data, or the primary would have too few replicas for writes.
    fn target(&self) -> i32 {
        let needs_all = match self.wanted {
            1 => !self.can_restart,
            wanted => wanted - 1 <= self.min_replicas,
        };
        let updates = self.is_observed && self.outdated().any(|pod| pod.ordinal < self.wanted);
        self.wanted + i32::from(needs_all && updates)
    }

    /// All instances stop at once, when their volumes have the last write.
    fn stop(&self) -> Next {
        if self.replicas == 0 {
            return self.pods.first().map_or(Next::Rest, |pod| Next::Wait(Waiting::Instance(pod.ordinal)));
        }
        let waits = [
            (!self.can_restart, Waiting::Persistence),
            (self.is_converting, Waiting::Files),
            (!self.have_writes_ended, Waiting::Writes),
        ];
        let has_server = self.pods.iter().any(|pod| pod.may_run && !pod.is_leaving);
        let first = waits.into_iter().find(|(holds, _)| *holds && has_server);
        first.map_or(Next::Scale(0), |(_, waiting)| Next::Wait(waiting))
    }

    pub(crate) fn has_primary(&self) -> bool {
        self.primary.is_some_and(|primary| primary < self.replicas && self.is_ready(primary))
    }

    fn outdated(&self) -> impl Iterator<Item = &Pod> {
        self.pods.iter().filter(|pod| !pod.is_updated && !pod.is_leaving && pod.ordinal < self.replicas)
    }

    /// Whether replacing a Pod doesn't reduce availability: no server runs in it, or it is a replica that isn't
    /// ready while the primary is.
    fn is_away_already(&self, pod: &Pod) -> bool {
        let primary_is_ready = self.primary.is_some_and(|primary| self.is_ready(primary));
        !pod.may_run || (!pod.is_ready && self.primary != Some(pod.ordinal) && primary_is_ready)
    }

    fn is_ready(&self, ordinal: i32) -> bool {
        self.pods.iter().any(|pod| pod.ordinal == ordinal && pod.is_ready && !pod.is_leaving)
    }
}

#[cfg(test)]
mod tests;
