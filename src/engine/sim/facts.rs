//! Facts that the invariants check: everything that a daemon sends, receives or saves. Host names are
//! replaced by their addresses.

use std::time::Duration;

use bytes::Bytes;

use super::ledger::Ledger;
use super::plan::DaemonId;
use crate::types::action::Event;
use crate::types::settings::{GroupSettings, Settings};
use crate::types::time::Time;

/// A fact, and the state at that moment.
#[derive(Debug)]
pub(crate) struct Seen<'a> {
    /// Time on that daemon's own clock.
    pub(crate) at: Time,
    pub(crate) daemon: DaemonId,
    /// The daemon's file at this moment.
    pub(crate) saved: &'a Settings,
    /// Groups that SENTINEL REMOVE removed while a write was in progress: the file still contains them until
    /// the next write. The daemon doesn't know them, or monitors them again with new options.
    pub(crate) removed_since_write: &'a [String],
    /// The last write failed. The daemon continues, so it sends facts that aren't saved.
    pub(crate) write_failed: bool,
    pub(crate) ledger: &'a Ledger,
    pub(crate) fact: &'a Fact,
}

impl Seen<'_> {
    /// The groups in the file, without those that were removed since it was written.
    pub(crate) fn known_groups(&self) -> impl Iterator<Item = &GroupSettings> {
        self.saved.groups.iter().filter(|group| !self.was_removed(group.name.as_str()))
    }

    /// Whether the group was removed after the file was written.
    pub(crate) fn was_removed(&self, group: &str) -> bool {
        self.removed_since_write.iter().any(|name| name == group)
    }

    /// Whether [`Fact::Forgot`] makes the records about `daemon` and `group` invalid.
    pub(crate) fn forgets(&self, forgotten: &Option<String>, daemon: DaemonId, group: &str) -> bool {
        daemon == self.daemon && forgotten.as_deref().is_none_or(|name| name == group)
    }
}

/// Addresses are `ip:port`.
#[derive(Debug)]
pub(crate) enum Fact {
    /// The daemon's process starts from its file. `fleet` is the number of daemons.
    Started { fleet: usize },
    /// The daemon lost state: it starts from another file than its last one, or a group was removed. `epoch`
    /// is the highest that it knew: votes up to there may still be on their way.
    Forgot { group: Option<String>, epoch: u64 },
    /// The daemon's file was written.
    Saved,
    /// SLAVEOF was sent to a data node; `target` is `None` for NO ONE. `priority` is the node's
    /// `replica-priority`, known only of replicas. `primary_for` is how long the node has been a primary by
    /// the daemon's clock, if it is one. `replicas` are the nodes that follow another one at this moment.
    Slaveof {
        group: String,
        node: String,
        priority: Option<u32>,
        target: Option<String>,
        primary_for: Option<Duration>,
        replicas: Vec<String>,
    },
    /// The daemon published a hello, to a data node or to another daemon.
    HelloSent(Hello),
    /// The daemon received a hello.
    HelloReceived(Hello),
    /// The daemon asked a peer for its opinion, or for its vote if there is a `candidate`.
    Asked { peer: DaemonId, group: String, epoch: u64, candidate: Option<String> },
    /// The daemon received a peer's answer to [`Fact::Asked`].
    Opinion { group: String, address: String, peer: DaemonId, down: bool },
    /// The daemon replied to a peer's request for its vote.
    Voted { group: String, leader: Option<String>, epoch: u64 },
    /// The daemon emitted an event. `known` is its own state of the group.
    Event { event: Event, known: Option<Box<GroupSettings>> },
    /// The daemon has voted for itself, in an attempt to fail the group over.
    VotedForSelf { group: String, epoch: u64 },
    /// The daemon accepted SENTINEL FAILOVER.
    Forced { group: String },
    /// The daemon sent a client the primary's address.
    AddressSent { group: String, address: String },
    /// The daemon sent a client the group's epoch.
    EpochSent { group: String, config_epoch: u64 },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Hello {
    pub(crate) run_id: String,
    pub(crate) current_epoch: u64,
    pub(crate) group: String,
    pub(crate) address: String,
    pub(crate) config_epoch: u64,
}

impl Hello {
    pub(crate) fn parse(payload: &Bytes) -> Option<Self> {
        let text = std::str::from_utf8(payload).ok()?;
        let parts: Vec<&str> = text.split(',').collect();
        let [_, _, run_id, current, group, ip, port, config] = parts[..] else { return None };
        Some(Self {
            run_id: run_id.to_owned(),
            current_epoch: current.parse().ok()?,
            group: group.to_owned(),
            address: format!("{}:{port}", canonical(ip)),
            config_epoch: config.parse().ok()?,
        })
    }
}

pub(crate) fn group<'a>(settings: &'a Settings, name: &str) -> Option<&'a GroupSettings> {
    settings.groups.iter().find(|group| group.name.as_str() == name)
}

/// A group's primary as `ip:port`.
pub(crate) fn address(group: &GroupSettings) -> String {
    format!("{}:{}", canonical(&group.primary.host), group.primary.port)
}

/// The host name that stands for an IPv4 address.
pub(crate) fn host_name(ip: &str) -> String {
    format!("h{}.test", ip.replace('.', "-"))
}

/// The address behind a host name; an address is returned unchanged.
pub(crate) fn canonical(host: &str) -> String {
    match host.strip_prefix('h').and_then(|rest| rest.strip_suffix(".test")) {
        Some(name) => name.replace('-', "."),
        None => host.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hello_has_eight_fields() {
        let hello = Hello::parse(&Bytes::from_static(b"10.0.0.1,26379,abc,7,m,10.0.1.1,6379,5")).unwrap();
        assert_eq!((hello.current_epoch, hello.config_epoch), (7, 5));
        assert_eq!((hello.group.as_str(), hello.address.as_str()), ("m", "10.0.1.1:6379"));
        assert!(Hello::parse(&Bytes::from_static(b"10.0.0.1,26379,abc,7,m,10.0.1.1,6379")).is_none());
    }

    #[test]
    fn a_host_name_maps_to_its_address() {
        assert_eq!(canonical(&host_name("10.0.1.2")), "10.0.1.2");
        assert_eq!(canonical("10.0.1.2"), "10.0.1.2");
    }
}
