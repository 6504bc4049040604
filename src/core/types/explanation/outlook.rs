//! Whether clients could write after a promotion. It informs people; no failover depends on it.
//!
//! The promoted node needs memory, a disk that works, and as many replicas as its own `min-replicas-to-write`. A node
//! becomes its replica if it is up and can log in there. The old primary is such a node only after a switchover.
//!
//! Example: three nodes have `min-replicas-to-write 1`, and one replica is down. After a switchover the old primary
//! follows the other replica, and clients can write. After a failover no node follows it, and they can't.

use super::node_rules::{NodeRules, ReplicationLogin};
use super::text::{counted, size};

/// Whether a node would accept writes as the primary.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum Outlook {
    Accepts,
    Unknown(Hindrance),
    Refuses(Hindrance),
}

/// Why a node would refuse writes, or might.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct Hindrance {
    /// The node, as `host:port`.
    pub node: String,
    pub cause: Cause,
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum Cause {
    /// It exceeds this `maxmemory`.
    Memory { limit: u64 },
    /// A write to its disk has failed.
    Disk,
    /// It has refused SLAVEOF some time ago.
    Role,
    /// Only `following` replicas are sure to follow it. `stray` is a node that is up, and is not among them.
    Replicas { needed: Option<u64>, following: u64, stray: Option<Stray> },
    /// It needs an unknown number of replicas, and would have `following`.
    UnknownNumber { following: u64 },
}

/// A node that is up, and wouldn't replicate from the new primary, or might not.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct Stray {
    /// `host:port`.
    pub node: String,
    pub why: StrayReason,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum StrayReason {
    LacksPassword,
    RefusedLogin,
    OtherTransport,
    /// Nothing shows that the next primary accepts it, and the next primary itself sends another one.
    OtherLogin,
    /// Nothing shows that the next primary accepts it.
    UnprovenLogin,
    UnknownLogin,
    NoLink,
}

/// What a node that is up does before the promotion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum Duty {
    Primary,
    LinkedReplica,
    UnlinkedReplica,
}

impl StrayReason {
    /// Whether the node is sure not to replicate.
    pub const fn is_certain(self) -> bool {
        match self {
            Self::LacksPassword | Self::RefusedLogin | Self::OtherTransport => true,
            Self::OtherLogin | Self::UnprovenLogin | Self::UnknownLogin | Self::NoLink => false,
        }
    }
}

impl Stray {
    /// As a part of a sentence.
    pub fn text(&self) -> String {
        let why = match self.why {
            StrayReason::LacksPassword => "has no masterauth",
            StrayReason::RefusedLogin => "has a masterauth or masteruser that the next primary refuses",
            StrayReason::UnprovenLogin => "is not known to be able to log in there",
            StrayReason::OtherTransport => "has another tls-replication than the next primary",
            StrayReason::OtherLogin => "has a masterauth or masteruser that the next primary may refuse",
            StrayReason::UnknownLogin => "has not shown its masterauth",
            StrayReason::NoLink => "has no link to the primary",
        };
        format!("{} {why}", self.node)
    }
}

impl Hindrance {
    /// As a part of a sentence.
    pub fn text(&self) -> String {
        let at = &self.node;
        match &self.cause {
            Cause::Memory { limit } => format!("{at} has more data than its maxmemory of {}", size(*limit)),
            Cause::Disk => format!("{at} has failed to write to its disk"),
            Cause::Role => format!("{at} has refused SLAVEOF, and has not accepted it since"),
            Cause::Replicas { needed, following, stray } => {
                let needed = needed.map_or_else(|| "above 0".to_owned(), |needed| needed.to_string());
                let is_sure = stray.as_ref().is_none_or(|stray| stray.why.is_certain());
                let would = if is_sure { "would" } else { "might" };
                let stray =
                    stray.as_ref().map(|stray| format!(", because {}", stray.text())).unwrap_or_default();
                format!(
                    "{at} has min-replicas-to-write {needed} and {would} have {}{stray}",
                    replicas(*following)
                )
            }
            Cause::UnknownNumber { following } => format!(
                "{at} would have {}, and has not shown its min-replicas-to-write",
                replicas(*following)
            ),
        }
    }
}

fn replicas(count: u64) -> String {
    if count == 0 { "no replica".to_owned() } else { counted(count, "replica") }
}

impl Outlook {
    /// Whether `next` would accept writes as the primary. `others` are the nodes that would be sent to follow it.
    /// `needs_login` says whether the nodes ask for a password or a certificate.
    pub fn after_promotion(next: &NodeRules, others: &[(NodeRules, Duty)], needs_login: bool) -> Self {
        let hindrance = |cause| Hindrance { node: next.address.clone(), cause };
        if let Some(limit) = next.exhausted_limit {
            return Self::Refuses(hindrance(Cause::Memory { limit }));
        }
        if next.has_failed_write {
            return Self::Refuses(hindrance(Cause::Disk));
        }
        let strays: Vec<Stray> =
            others.iter().filter_map(|(node, duty)| Stray::find(node, *duty, next, needs_login)).collect();
        let (certain, doubtful): (Vec<Stray>, Vec<Stray>) =
            strays.into_iter().partition(|it| it.why.is_certain());
        let at_most = (others.len() - certain.len()) as u64;
        let at_least = at_most - doubtful.len() as u64;
        let needed = next.needed_replicas;
        let too_few = |following, strays: Vec<Stray>| {
            hindrance(Cause::Replicas { needed, following, stray: strays.into_iter().next() })
        };
        if at_most < needed.unwrap_or(1) {
            Self::Refuses(too_few(at_most, certain))
        } else if at_least < needed.unwrap_or(1) {
            Self::Unknown(too_few(at_least, doubtful))
        } else if needed.is_none() {
            Self::Unknown(hindrance(Cause::UnknownNumber { following: at_least }))
        } else if let Some(limit) = next.doubtful_limit {
            Self::Unknown(hindrance(Cause::Memory { limit }))
        } else if next.has_failed_save {
            Self::Unknown(hindrance(Cause::Disk))
        } else {
            Self::Accepts
        }
    }

    /// The worst of these. Of equally bad ones, the first.
    pub fn worst(all: impl IntoIterator<Item = Self>) -> Option<Self> {
        all.into_iter().min_by_key(|outlook| match outlook {
            Self::Refuses(_) => 0,
            Self::Unknown(_) => 1,
            Self::Accepts => 2,
        })
    }
}

impl Stray {
    /// Why `node` wouldn't replicate from `next`, or might not.
    pub(super) fn find(node: &NodeRules, duty: Duty, next: &NodeRules, needs_login: bool) -> Option<Self> {
        let by_login = match node.login.as_ref().zip(next.login.as_ref()) {
            Some((own, theirs)) => wrong_login(own, theirs),
            // A link shows only that the login has worked at the present primary.
            None => (needs_login || node.login.is_some() || next.login.is_some())
                .then_some(StrayReason::UnknownLogin),
        };
        let why = by_login.or((duty == Duty::UnlinkedReplica).then_some(StrayReason::NoLink))?;
        Some(Self { node: node.address.clone(), why })
    }
}

fn wrong_login(own: &ReplicationLogin, next: &ReplicationLogin) -> Option<StrayReason> {
    if own.uses_tls != next.uses_tls {
        return Some(StrayReason::OtherTransport);
    }
    match next.accepts(own) {
        Some(true) => None,
        Some(false) if own.sends == ReplicationLogin::NO_PASSWORD => Some(StrayReason::LacksPassword),
        Some(false) => Some(StrayReason::RefusedLogin),
        None if own.user == next.user && own.sends == next.sends => Some(StrayReason::UnprovenLogin),
        None => Some(StrayReason::OtherLogin),
    }
}

#[cfg(test)]
mod tests;
