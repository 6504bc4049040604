//! What the server asks about a client that has not logged in.

use std::net::IpAddr;

/// Tells how a client is related to the fleet and its groups.
pub(crate) trait Relations {
    /// Whether a member of the fleet has this address.
    fn is_member(&self, ip: IpAddr) -> bool;
    /// Whether a data node of the group has this address.
    fn is_node(&self, ip: IpAddr, group: &str) -> bool;
    /// Whether the address, or the fingerprint of a password, is that of the group's backups.
    fn is_backup(&self, ip: IpAddr, fingerprint: Option<&str>, group: &str) -> bool;
    /// Whether this is the fingerprint of the password of the group's forwarders.
    fn is_forwarder(&self, fingerprint: &str, group: &str) -> bool;
    /// Whether the Pod of the group's primary is being deleted.
    fn is_primary_deleted(&self, group: &str) -> bool;
}
