//! The cached reply to the most frequent query, SENTINEL GET-MASTER-ADDR-BY-NAME.

use super::addresses::Address;
use crate::protocol::resp::Reply;

/// The address of a primary, as clients get it.
#[derive(Debug)]
pub(crate) struct CachedReply {
    address: Address,
    hostnames: bool,
    /// Host and port.
    pub(crate) reply: Reply,
}

impl CachedReply {
    pub(crate) fn new(address: Address, hostnames: bool) -> Self {
        let reply = Reply::Array(vec![Reply::bulk(address.shown(hostnames)), Reply::number(address.port)]);
        Self { address, hostnames, reply }
    }

    /// Whether this is the reply for that address.
    pub(crate) fn is_of(&self, address: &Address, hostnames: bool) -> bool {
        self.hostnames == hostnames && self.address == *address
    }
}
