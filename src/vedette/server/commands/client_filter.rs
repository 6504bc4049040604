//! Options that select clients in CLIENT LIST and CLIENT KILL: those of Redis and of Valkey 9.

use std::collections::BTreeMap;

use bytes::Bytes;
use tokio::time::Instant;

use super::client_list::ClientType;
use super::{SYNTAX, integer, is, show};
use crate::acl::session::Session as _;
use crate::protocol::resp::Reply;
use crate::server::client::Client;
use crate::server::describe;
use crate::server::inner::Inner;
use crate::types::ids::ClientId;

/// Options that compare the field of this name in the client's line. With the prefix `not-`, they select all
/// other clients.
const FIELDS: [&str; 9] = ["name", "flags", "lib-name", "lib-ver", "db", "capa", "ip", "addr", "laddr"];
/// With the prefix `not-`, these options also compare a field. Without it they are handled separately.
const NOT_FIELDS: [&str; 2] = ["id", "user"];

/// The conditions that a client must meet. `None` means any value.
#[derive(Debug, Default)]
pub(super) struct Filter {
    pub(super) id: Option<ClientId>,
    pub(super) user: Option<String>,
    pub(super) kind: Option<ClientType>,
    /// Seconds.
    pub(super) min_age: Option<u64>,
    pub(super) min_idle: Option<u64>,
    pub(super) skip: Option<ClientId>,
    /// Fields of the client's line with the expected values. The key also says whether the value must be
    /// equal (`true`) or different.
    fields: BTreeMap<(&'static str, bool), String>,
}

impl Filter {
    /// The client with this remote address.
    pub(super) fn remote(addr: &[u8]) -> Self {
        let fields = BTreeMap::from([(("addr", true), show(addr).into_owned())]);
        Self { fields, ..Self::default() }
    }

    /// Parses pairs of options and values. The option `SKIPME` determines whether `caller` is skipped. Its
    /// default is `skip_caller`.
    pub(super) fn parse(
        server: &Inner,
        caller: ClientId,
        skip_caller: bool,
        mut rest: &[Bytes],
    ) -> Result<Self, Reply> {
        let mut filter = Self { skip: skip_caller.then_some(caller), ..Self::default() };
        while let [option, tail @ ..] = rest {
            let [value, more @ ..] = tail else { return Err(SYNTAX) };
            if is(option, "id") {
                let id = integer(value).filter(|id| *id > 0).and_then(|id| u64::try_from(id).ok());
                filter.id = Some(ClientId(id.ok_or(Reply::err("ERR client-id should be greater than 0"))?));
            } else if is(option, "maxage") {
                let age = integer(value).ok_or(Reply::err("ERR maxage is not an integer or out of range"))?;
                let age = u64::try_from(age).ok().filter(|age| *age > 0);
                filter.min_age = Some(age.ok_or(Reply::err("ERR maxage should be greater than 0"))?);
            } else if is(option, "idle") {
                let idle = integer(value).and_then(|idle| u64::try_from(idle).ok()).filter(|idle| *idle > 0);
                filter.min_idle = Some(idle.ok_or(Reply::err("ERR idle should be greater than 0"))?);
            } else if is(option, "type") {
                filter.kind = Some(ClientType::parse(value)?);
            } else if is(option, "user") {
                let user = show(value).into_owned();
                if !server.acl.borrow().has_user(&user) {
                    return Err(Reply::error(format!("ERR No such user '{user}'")));
                }
                filter.user = Some(user);
            } else if is(option, "skipme") {
                filter.skip = if is(value, "yes") {
                    Some(caller)
                } else if is(value, "no") {
                    None
                } else {
                    return Err(SYNTAX);
                };
            } else {
                let field = field(option).ok_or(SYNTAX)?;
                filter.fields.insert(field, show(value).into_owned());
            }
            rest = more;
        }
        Ok(filter)
    }

    /// Whether a client meets all conditions.
    pub(super) fn matches(&self, client: &Client, now: Instant) -> bool {
        let seconds = |since: Instant| now.duration_since(since).as_secs();
        self.id.is_none_or(|id| id == client.id)
            && self.skip != Some(client.id)
            && self.kind.is_none_or(|kind| kind.matches(client))
            && self.min_age.is_none_or(|age| seconds(client.connected_at) >= age)
            && self.min_idle.is_none_or(|idle| seconds(client.active_at.get()) >= idle)
            && self.user.as_ref().is_none_or(|user| **user == *client.user())
            && (self.fields.is_empty() || self.has_fields(&describe::line(client)))
    }

    fn has_fields(&self, line: &str) -> bool {
        let find = |name: &str| {
            let mut words = line.split(' ');
            words.find_map(|word| word.strip_prefix(name)?.strip_prefix('=')).unwrap_or_default()
        };
        self.fields.iter().all(|((name, wanted), value)| {
            let same = match *name {
                "flags" => value.chars().all(|flag| find("flags").contains(flag)),
                "ip" => {
                    find("addr").rsplit_once(':').is_some_and(|(ip, _)| ip.trim_matches(['[', ']']) == value)
                }
                name => find(name) == value,
            };
            same == *wanted
        })
    }
}

/// The field that an option compares, and whether the value must be equal.
fn field(option: &[u8]) -> Option<(&'static str, bool)> {
    let name = |word: &[u8], names: &[&'static str]| names.iter().copied().find(|name| is(word, name));
    if let Some(field) = name(option, &FIELDS) {
        return Some((field, true));
    }
    let (not, rest) = option.split_at_checked("not-".len())?;
    let field = name(rest, &FIELDS).or_else(|| name(rest, &NOT_FIELDS))?;
    is(not, "not-").then_some((field, false))
}
