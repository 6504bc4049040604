//! What monitoring does for a group besides PING, INFO and ROLE. The coordination decides this.

/// Each duty can be on or off.
#[derive(Clone, Copy, Debug)]
#[allow(clippy::struct_excessive_bools)] // independent switches
pub(crate) struct Duties {
    /// The configuration names the primary, and the primary's INFO names the replicas. Otherwise the
    /// coordination sets both.
    pub(crate) discover: bool,
    /// Sends this daemon's hellos to all instances.
    pub(crate) publish_hellos: bool,
    /// Subscribes to the hellos on the data nodes.
    pub(crate) subscribe: bool,
    /// A restarted primary keeps its role without a new commit, so it must be compared with its replicas at once.
    pub(crate) compare_data: bool,
    /// Sentinels manage this group. This daemon sends no command that changes its data nodes.
    pub(crate) observe: bool,
}

impl Duties {
    /// What a Sentinel does.
    pub(crate) const SENTINEL: Self =
        Self { discover: true, publish_hellos: true, subscribe: true, compare_data: true, observe: false };

    /// What a member of a fleet does: the Leases name the primaries, and the Pods are their replicas. A member that
    /// only observes a group follows the hellos of its Sentinels.
    pub(crate) const fn with_leases(observe: bool) -> Self {
        Self { discover: false, publish_hellos: false, subscribe: observe, compare_data: false, observe }
    }
}
