//! What decides whether a data node accepts writes as the primary, and whether other nodes can replicate from it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::logins::{Asker, Digest, HAS_USERS, LoginAnswers, LoginQuestion, SentLogin, account};
use super::writes::WriteState;
use crate::protocol::info::{Details, Info, fields};
use crate::protocol::resp::Reply;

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
    /// `maxclients`, if the node has reached it.
    pub exhausted_clients: Option<u64>,
    /// Its last write to the append-only file has failed.
    pub has_failed_write: bool,
    /// Its last snapshot has failed, and it is unknown whether that stops writes.
    pub has_failed_save: bool,
    /// Absent unless CONFIG GET has shown it.
    pub login: Option<ReplicationLogin>,
}

/// How a node logs in to a primary, and what it requires itself. Passwords are replaced by numbers: 0 is no password,
/// and equal passwords of a group have equal numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[serde(default)]
#[doc(hidden)]
pub struct ReplicationLogin {
    /// `masteruser`. Empty if it is not set, or has no effect because `masterauth` is not set.
    pub user: String,
    /// The number of `masterauth`.
    pub sends: usize,
    /// The number of `requirepass`.
    pub requires: usize,
    /// `tls-replication`.
    pub uses_tls: bool,
    /// Whether `requirepass` alone decides who may log in, as before Redis 6.
    pub lacks_users: bool,
    /// The logins of the group's nodes that this node has answered for.
    pub tried: Vec<TriedLogin>,
}

/// Whether a node accepts a replica with this login.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[serde(default)]
#[doc(hidden)]
pub struct TriedLogin {
    /// `masteruser`.
    pub user: String,
    /// The number of `masterauth`.
    pub sends: usize,
    pub is_accepted: bool,
}

impl ReplicationLogin {
    pub(super) const NO_PASSWORD: usize = 0;

    /// Whether this node accepts the login of `replica`. `None` without proof.
    pub(super) fn accepts(&self, replica: &Self) -> Option<bool> {
        if let Some(tried) = self.tried.iter().find(|it| it.user == replica.user && it.sends == replica.sends)
        {
            return Some(tried.is_accepted);
        }
        if self.lacks_users {
            return Some(replica.user.is_empty() && replica.sends == self.requires);
        }
        match (self.requires, replica.sends) {
            // An ACL file can give the default user a password, and `requirepass` doesn't show that.
            (Self::NO_PASSWORD, _) => None,
            (_, Self::NO_PASSWORD) => Some(false),
            (requires, sends) => (requires == sends && account(&replica.user) == "default").then_some(true),
        }
    }
}

/// Collects a node's replies about its settings and users. It keeps only digests of passwords.
#[derive(Clone, Debug, Default)]
#[doc(hidden)]
pub struct ConfigReplies {
    min_replicas: Option<u64>,
    user: String,
    masterauth: Option<Digest>,
    requirepass: Option<Digest>,
    uses_tls: bool,
    pub answers: LoginAnswers,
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
            user.clone_into(&mut self.user);
        }
        if let Some(password) = reply.field("masterauth") {
            self.masterauth = Some(Digest::of(password));
        }
        if let Some(password) = reply.field("requirepass").map(Digest::of)
            && self.requirepass.as_ref() != Some(&password)
        {
            self.requirepass = Some(password);
            self.answers = LoginAnswers::default();
        }
        if let Some(value) = reply.field("tls-replication") {
            self.uses_tls = value == "yes";
        }
    }

    /// Whether both have the same settings for logins.
    pub fn has_same_logins(&self, other: &Self) -> bool {
        self.user == other.user
            && self.masterauth == other.masterauth
            && self.requirepass == other.requirepass
    }

    /// What the node logs in with as a replica.
    pub fn sent_login(&self) -> Option<SentLogin> {
        let password = self.masterauth.clone()?;
        let user = if password.is_of_no_password() { String::new() } else { self.user.clone() };
        Some(SentLogin { user, password })
    }

    /// What to ask the node about `logins`. `info` is its reply to INFO.
    pub fn questions(
        &mut self,
        logins: &BTreeSet<SentLogin>,
        info: &[u8],
        asker: &Asker,
    ) -> Vec<LoginQuestion> {
        let has_users = Info::parse(info).is_some_and(|info| info.version >= Some(HAS_USERS));
        match &self.requirepass {
            Some(required) if has_users => self.answers.questions(logins, required, asker),
            Some(_) | None => Vec::new(),
        }
    }
}

/// Makes the [`NodeRules`] of one group, and numbers its passwords.
#[doc(hidden)]
pub struct RulesReader {
    /// The index of each is its number.
    passwords: Vec<Digest>,
}

impl Default for RulesReader {
    fn default() -> Self {
        Self { passwords: vec![Digest::of("")] }
    }
}

impl RulesReader {
    /// `None` if `info` is no reply to INFO.
    pub fn rules(&mut self, address: String, info: &[u8], config: &ConfigReplies) -> Option<NodeRules> {
        let details = Details::parse(info);
        let number = |name: &str| fields(info).find(|(key, _)| *key == name)?.1.parse::<u64>().ok();
        let connections =
            details.clients.unwrap_or(0).saturating_add(number("connected_slaves").unwrap_or(0));
        let exhausted_clients = number("maxclients").filter(|limit| connections >= *limit);
        let info = Info::parse(info)?;
        let state = WriteState::of(&info);
        let limit = info.memory.limit;
        let kept = info.memory.counted().saturating_sub(details.evictable_bytes().unwrap_or(0));
        let passwords = config.sent_login().zip(config.requirepass.as_ref());
        let tried = config.answers.results().into_iter().map(|(login, is_accepted)| TriedLogin {
            user: login.user.clone(),
            sends: self.number(&login.password),
            is_accepted,
        });
        let tried = tried.collect();
        Some(NodeRules {
            address,
            // INFO has this line unless min-replicas-to-write or min-replicas-max-lag is 0.
            needed_replicas: match state.good_replicas {
                Some(_) => config.min_replicas.filter(|needed| *needed > 0),
                None => Some(0),
            },
            exhausted_limit: state.exhausted_limit,
            doubtful_limit: (limit > 0 && kept > limit).then_some(limit),
            exhausted_clients,
            has_failed_write: state.has_failed_write,
            has_failed_save: details.has_failed_save == Some(true) && info.version < Some(REFUSES_PING),
            login: passwords.map(|(sent, requires)| ReplicationLogin {
                sends: self.number(&sent.password),
                user: sent.user,
                requires: self.number(requires),
                uses_tls: config.uses_tls,
                lacks_users: info.version.is_some_and(|version| version < HAS_USERS),
                tried,
            }),
        })
    }

    fn number(&mut self, digest: &Digest) -> usize {
        if let Some(number) = self.passwords.iter().position(|known| known == digest) {
            return number;
        }
        self.passwords.push(digest.clone());
        self.passwords.len() - 1
    }
}
