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
    /// Whether it was created from the newest Pod template, and wasn't asked to leave.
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
    /// Whether the instances have volumes. Otherwise the data is lost when all instances end.
    pub(crate) has_volumes: bool,
    /// Whether the StatefulSet controller has seen the newest Pod template. Before that, `is_updated` has no
    /// meaning.
    pub(crate) is_observed: bool,
    /// Whether the user starts the switchover of an update.
    pub(crate) is_manual: bool,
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
}

impl Instances {
    /// Decides the next step. Repeating a step that was already taken does no harm.
    pub(crate) fn next(&self) -> Next {
        let target = self.target();
        if self.wanted == 0 || self.replicas < target {
            // Scaling up is always safe. With volumes, all instances may stop at once.
            return if self.replicas == target { self.stopped() } else { Next::Scale(target) };
        }
        if !self.is_observed {
            return Next::Wait(Waiting::Controller);
        }
        if let Some(pod) = self.outdated().find(|pod| self.is_away_already(pod)) {
            return Next::Evict(pod.ordinal);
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
        let mut unlinked = self.pods.iter().filter(|pod| pod.ordinal < needed && !pod.is_in_sync);
        if let Some(pod) = unlinked.next() {
            // An outdated replica may need the update to get a link. It can go if all others are in sync.
            let can_go = !pod.is_updated && pod.ordinal != primary && unlinked.next().is_none() && !shrinks;
            return if can_go { Next::Evict(pod.ordinal) } else { Next::Wait(Waiting::Link(pod.ordinal)) };
        }
        if shrinks {
            return Next::Scale(last);
        }
        let replica = self.outdated().filter(|pod| pod.ordinal != primary).max_by_key(|pod| pod.ordinal);
        match replica.or_else(|| self.outdated().next()) {
            Some(pod) if pod.ordinal == primary && self.is_manual => Next::Wait(Waiting::Switchover(primary)),
            Some(pod) => Next::Evict(pod.ordinal),
            None => Next::Rest,
        }
    }

    /// The number of instances to work towards. A single instance without a volume gets a replica during an
    /// update, because its data would be lost otherwise.
    fn target(&self) -> i32 {
        let moves =
            self.wanted == 1 && !self.has_volumes && self.is_observed && self.outdated().next().is_some();
        if moves { 2 } else { self.wanted }
    }

    fn stopped(&self) -> Next {
        match self.pods.first() {
            Some(pod) => Next::Wait(Waiting::Instance(pod.ordinal)),
            None => Next::Rest,
        }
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
