//! Whether another member is alive, judged by its Lease.

use super::member::MemberLease;
use super::observed::ObservedLease;
use crate::types::ids::Version;
use crate::types::time::Time;

/// A member's Lease, and whether it was ever seen to change. If it was seen only once, the member may have
/// died long ago. Such a Lease is ignored until it is renewed, which takes a live member two seconds.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Presence {
    observed: ObservedLease<MemberLease>,
    renewed: bool,
}

impl Presence {
    /// A Lease that is seen for the first time.
    #[must_use]
    pub const fn new(version: Version, lease: MemberLease, now: Time) -> Self {
        Self { observed: ObservedLease::new(version, lease, now), renewed: false }
    }

    /// Updates the state with the Lease as it is seen now.
    pub fn see(&mut self, version: Version, lease: MemberLease, now: Time) {
        self.renewed |= version != self.observed.version;
        self.observed.see(version, lease, now);
    }

    /// The content of the Lease.
    #[must_use]
    pub const fn lease(&self) -> &MemberLease {
        &self.observed.lease
    }

    /// Whether the member renews its Lease in time.
    #[must_use]
    pub fn lives(&self, now: Time) -> bool {
        self.renewed && !self.observed.expired(self.observed.lease.seconds, now)
    }
}
