//! The permissions that each role needs, and what for.

use super::Feature::{
    Cache, Cluster, Kubernetes, Marks, MinReplicas, Notifications, Rescue, Scan, Strict, Web,
};
use super::{Feature, Place, Role, Version};

pub(super) const FIRST_WITH_ACL: Version = Version(6, 0);

/// Some rules of an ACL line.
pub(super) struct Grant {
    pub(super) rules: &'static str,
    /// They are needed if any of these features is used, or always if the list is empty.
    pub(super) features: &'static [Feature],
    /// The first version of the server that accepts them.
    pub(super) since: Version,
}

const fn always(rules: &'static str) -> Grant {
    with(&[], rules)
}

const fn with(features: &'static [Feature], rules: &'static str) -> Grant {
    Grant { rules, features, since: FIRST_WITH_ACL }
}

impl Grant {
    const fn since(self, major: u32, minor: u32) -> Self {
        Self { since: Version(major, minor), ..self }
    }
}

const DAEMON: &[Grant] = &[
    // What Redis documents for Sentinel.
    always("allchannels").since(6, 2),
    always("-@all +multi +slaveof +ping +exec +subscribe +config|rewrite +role +publish +info"),
    always("+client|setname +client|kill +script|kill"),
    // A switchover that loses no write.
    always("+client|pause +client|unpause +failover").since(6, 2),
    // A claim finds the connections of earlier claims.
    with(&[Strict, Kubernetes], "+client|list"),
    // CONFIG GET also reveals the servers' passwords, so it is granted only where a setting matters.
    with(&[Strict, MinReplicas, Cache], "+config|get"),
    // Whether the replicas could log in at the next primary.
    with(&[Strict, MinReplicas], "+acl|getuser"),
    with(&[Strict, MinReplicas], "+acl|dryrun").since(7, 0),
    with(&[Strict, Marks], "+fcall_ro +function|load +function|delete +command|list").since(7, 0),
    with(&[Rescue], "+psync +replconf"),
];

const PROXY: &[Grant] = &[
    always("-@all +role +info +command +script|load +script|exists +client|unblock"),
    with(&[Strict, MinReplicas, Notifications], "+config|get"),
    with(&[Strict], "+wait"),
    with(&[Strict], "+spublish resetchannels &__vedette__:*").since(7, 0),
];

const BACKUP: &[Grant] = &[
    always("-@all +psync +replconf +info +ping"),
    with(&[Scan], "~* +@read +select +config|get"),
    with(&[Scan], "+function|list").since(7, 0),
    with(&[Scan], "+client|no-touch").since(7, 2),
    with(&[Cluster], "+cluster|nodes +cluster|info"),
];

const RESTORE: &[Grant] = &[
    always("~* -@all +@read +@write +@transaction -@dangerous"),
    always("+restore +select +wait +info +config|get +client|setname +client|list"),
    always("+function|list").since(7, 0),
    // The snapshot with which a restore can be undone, and the check that the user may take it.
    always("+psync +replconf +ping +acl|whoami"),
    always("+acl|dryrun").since(7, 0),
    with(&[Scan], "+client|no-touch").since(7, 2),
    with(&[Cluster], "+cluster|nodes +cluster|info"),
];

const DAEMON_ON_DAEMONS: &[Grant] = &[
    always("allchannels -@all +auth +hello +ping +client|setname +publish +sentinel|is-master-down-by-addr"),
    always("+sentinel|myid +sentinel|master +sentinel|slaves +sentinel|get-master-addr-by-name"),
    with(&[Web], "+sentinel|set"),
];

const PROXY_ON_DAEMONS: &[Grant] = &[
    always("allchannels -@all +ping +subscribe +sentinel|myid +sentinel|master +sentinel|masters"),
    always("+sentinel|sentinels +sentinel|get-master-addr-by-name +sentinel|forwarder"),
];

const BACKUP_ON_DAEMONS: &[Grant] = &[
    always(
        "-@all +sentinel|masters +sentinel|get-master-addr-by-name +sentinel|replicas +sentinel|sentinels",
    ),
    always("+ping +sentinel|backup-report"),
];

/// The user's name in the manual, and its permissions.
pub(super) const fn of(role: Role, place: Place) -> (&'static str, &'static [Grant]) {
    match (role, place) {
        (Role::Daemon, Place::Servers) => ("vedette", DAEMON),
        (Role::Proxy, Place::Servers) => ("forwarder", PROXY),
        (Role::Backup, Place::Servers) => ("backup", BACKUP),
        (Role::Restore, Place::Servers) => ("restore", RESTORE),
        (Role::Daemon, Place::Daemons) => ("peer", DAEMON_ON_DAEMONS),
        (Role::Proxy, Place::Daemons) => ("forwarder", PROXY_ON_DAEMONS),
        (Role::Backup | Role::Restore, Place::Daemons) => ("backup-daemon", BACKUP_ON_DAEMONS),
    }
}
