//! Commands that wait for the resolver, or for the check whether their scripts can be executed.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::types::ids::{CheckId, ClientId};

/// SENTINEL SET with script paths that are being checked.
#[derive(Debug)]
pub(crate) struct Parked {
    pub(crate) client: ClientId,
    pub(crate) args: Vec<Bytes>,
    pub(crate) paths: Vec<String>,
}

#[derive(Debug, Default)]
pub(crate) struct Checks {
    pub(crate) parked: BTreeMap<CheckId, Parked>,
    pub(crate) next: u64,
}

/// Most commands that wait for the resolver at a time.
pub(crate) const MAX_WAITING: usize = 64;

/// SENTINEL MONITOR with a host name that is being looked up.
#[derive(Clone, Debug)]
pub(crate) struct WaitingMonitor {
    pub(crate) client: ClientId,
    pub(crate) args: Vec<Bytes>,
    pub(crate) host: String,
}
