//! Failover of one group, coordinated by Kubernetes Leases. The members' opinions decide whether the primary
//! is down. A compare-and-swap on the group's Lease decides which member acts. A new primary is official once
//! it is committed in that Lease.
//!
//! This is pure logic without IO: events and replies come in as values, and calls and commands go out as
//! values.

mod backoff;
mod choose;
mod fences;
mod fields;
mod founding;
mod held_lease;
mod instance;
mod lease;
mod lineage;
mod linked;
pub(crate) mod machine;
mod member;
mod messages;
mod observed;
mod observer;
mod opinions;
mod order;
mod presence;
mod progress;
mod request;
mod route;
mod rules;
mod service;
mod situation;
mod state;
mod steps;
mod strict;
mod switchover;
#[cfg(test)]
mod tests_claimant;
#[cfg(test)]
mod tests_data;
#[cfg(test)]
mod tests_founding;
#[cfg(test)]
mod tests_group;
#[cfg(test)]
mod tests_linked;
#[cfg(test)]
mod tests_losses;
#[cfg(test)]
mod tests_observer;
#[cfg(test)]
mod tests_request;
#[cfg(test)]
mod tests_service;
#[cfg(test)]
mod tests_switchover;
#[cfg(test)]
mod tests_waiting;
#[cfg(test)]
mod tests_world;

pub use self::fields::Rest;
pub use self::instance::Instance;
pub use self::lease::{CLAIM_SECONDS, GroupLease, HISTORY_LENGTH, MOST_REPLICAS, Primary, Replicas};
pub(crate) use self::lineage::{is_recorded, recorded_line};
pub(crate) use self::linked::LinkList;
pub use self::machine::handle;
pub use self::member::{MEMBER_SECONDS, MOST_OPINIONS, MOST_PROMISES, MemberLease, Opinion};
pub use self::messages::{
    Command, Gathered, Input, Listed, NodeStatus, Output, Role, Service, Shown, Target, Written,
};
pub use self::observed::{ObservedLease, acts_until};
pub use self::opinions::{Count, Needed, Opinions};
pub use self::order::start_after;
pub use self::presence::Presence;
pub(crate) use self::progress::{FORCED, SWITCHOVER};
pub use self::progress::{Failover, Fence, MOST_TRIED, Outcome, Past, Step};
pub use self::rules::{Rule, Rules};
pub(crate) use self::service::{Basis, wanted};
pub(crate) use self::situation::before_claim;
pub use self::state::{Admission, Config, FailoverMachine};
pub use crate::types::lease::Error;
pub use crate::types::lease::{LeaseFields, PREFIX, Purpose};
