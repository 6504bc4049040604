//! What decides whether a data node accepts writes as the primary, and whether other nodes can replicate from it.

use serde::{Deserialize, Serialize};

use super::writes::WriteState;
use crate::protocol::info::{Details, Info};
use crate::protocol::resp::Reply;
use crate::protocol::signature;

/// From this version on, a replica that refuses writes after a failed save also refuses PING, and so counts as down.
const REFUSES_PING: (u32, u32) = (7, 0);

/// The state and the settings of one data node. It contains no secret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[serde(default)]
#[doc(hidden)]
pub struct NodeRules {
    /// `host:port`.
    pub address: String,
    /// The replicas that it needs for a write. Absent if only INFO is known, and shows that it needs some.
    pub needed_replicas: Option<u64>,
    /// `maxmemory` in bytes, if the node exceeds it and can evict no key.
    pub exhausted_limit: Option<u64>,
    /// `maxmemory` in bytes, if the keys that the node can evict seem too small to get below it.
    pub doubtful_limit: Option<u64>,
    /// Its last write to the append-only file has failed.
    pub has_failed_write: bool,
    /// Its last snapshot has failed, and it is unknown whether that stops writes.
    pub has_failed_save: bool,
    /// Absent unless CONFIG GET has shown it.
    pub login: Option<ReplicationLogin>,
}

/// How a node logs in to a primary, and what it requires itself. Passwords are replaced by numbers: 0 is no password,
/// 1 is a password that is known to work, and equal passwords of a group have equal numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[serde(default)]
#[doc(hidden)]
pub struct ReplicationLogin {
    /// `masteruser`. Empty for the default user.
    pub user: String,
    /// The number of `masterauth`.
    pub sends: usize,
    /// The number of `requirepass`.
    pub requires: usize,
    /// `tls-replication`.
    pub uses_tls: bool,
}

impl ReplicationLogin {
    pub(super) const NO_PASSWORD: usize = 0;
    pub(super) const WORKING_PASSWORD: usize = 1;
}

/// Collects a node's replies to CONFIG GET. It keeps only digests of passwords.
#[derive(Clone, Default)]
#[doc(hidden)]
pub struct ConfigReplies {
    min_replicas: Option<u64>,
    user: String,
    masterauth: Option<String>,
    requirepass: Option<String>,
    uses_tls: bool,
}

impl std::fmt::Debug for ConfigReplies {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("ConfigReplies").finish_non_exhaustive()
    }
}

impl ConfigReplies {
    /// The pattern for `min-replicas-to-write`. Servers before Redis 7 take one pattern in a request.
    pub const WRITES: &'static str = "min-*";
    /// The patterns for the [`ReplicationLogin`]. All versions know the old names.
    pub const LOGIN: [&'static str; 3] = ["tls-replication", "master*", "requirepass"];

    /// Takes the settings that this reply has.
    pub fn read(&mut self, reply: &Reply) {
        if let Some(value) =
            reply.field("min-replicas-to-write").or_else(|| reply.field("min-slaves-to-write"))
        {
            self.min_replicas = value.parse().ok();
        }
        if let Some(user) = reply.field("masteruser") {
            self.user = if user == "default" { String::new() } else { user.to_owned() };
        }
        if let Some(password) = reply.field("masterauth") {
            self.masterauth = Some(digest(password));
        }
        if let Some(password) = reply.field("requirepass") {
            self.requirepass = Some(digest(password));
        }
        if let Some(value) = reply.field("tls-replication") {
            self.uses_tls = value == "yes";
        }
    }
}

fn digest(password: &str) -> String {
    signature::sign(password, "", "")
}

/// Makes the [`NodeRules`] of one group, and numbers its passwords.
#[doc(hidden)]
pub struct RulesReader {
    /// The digests. The index of each is its number.
    passwords: Vec<Option<String>>,
}

impl RulesReader {
    /// `working` is the password with which the caller logs in to the nodes as the default user.
    pub fn new(working: Option<&str>) -> Self {
        Self { passwords: vec![Some(digest("")), working.map(digest)] }
    }

    /// `None` if `info` is no reply to INFO.
    pub fn rules(&mut self, address: String, info: &[u8], config: &ConfigReplies) -> Option<NodeRules> {
        let details = Details::parse(info);
        let info = Info::parse(info)?;
        let state = WriteState::of(&info);
        let limit = info.memory.limit;
        let kept = info.memory.counted().saturating_sub(details.evictable_bytes().unwrap_or(0));
        let passwords = config.masterauth.as_ref().zip(config.requirepass.as_ref());
        Some(NodeRules {
            address,
            // INFO has this line unless min-replicas-to-write or min-replicas-max-lag is 0.
            needed_replicas: match state.good_replicas {
                Some(_) => config.min_replicas.filter(|needed| *needed > 0),
                None => Some(0),
            },
            exhausted_limit: state.exhausted_limit,
            doubtful_limit: (limit > 0 && kept > limit).then_some(limit),
            has_failed_write: state.has_failed_write,
            has_failed_save: details.has_failed_save == Some(true) && info.version < Some(REFUSES_PING),
            login: passwords.map(|(sends, requires)| ReplicationLogin {
                user: config.user.clone(),
                sends: self.number(sends),
                requires: self.number(requires),
                uses_tls: config.uses_tls,
            }),
        })
    }

    fn number(&mut self, digest: &str) -> usize {
        if let Some(number) = self.passwords.iter().position(|known| known.as_deref() == Some(digest)) {
            return number;
        }
        self.passwords.push(Some(digest.to_owned()));
        self.passwords.len() - 1
    }
}
