//! What a command means for its connection, and whether it may change data.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::requests::Request;
use super::setup::Setting;
use crate::protocol::resp::Reply;

/// The server's commands by their names in lower case, with whether each may change data. Empty while unknown.
#[derive(Debug, Default)]
pub(crate) struct Commands(BTreeMap<Vec<u8>, bool>);

impl Commands {
    /// Reads the reply to COMMAND.
    pub(crate) fn parse(reply: &Reply) -> Self {
        let entry = |command: &Reply| {
            let name = command.elements()?.first()?.text()?.to_ascii_lowercase();
            // Their flags say nothing about what they run.
            let runs_others = name == "exec" || is_script(name.as_bytes());
            Some((name.into_bytes(), runs_others || may_write(command)))
        };
        Self(reply.elements().unwrap_or_default().iter().filter_map(entry).collect())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// `None` for a command that the server has not listed.
    pub(super) fn may_write(&self, name: &[u8]) -> Option<bool> {
        if self.0.is_empty() { Some(true) } else { self.0.get(name).copied() }
    }
}

/// `name` is in lower case. The read-only forms don't count.
pub(super) fn is_script(name: &[u8]) -> bool {
    matches!(name, b"eval" | b"evalsha" | b"fcall")
}

/// Whether the client may from now on rely on a script that only this server has. `name` is in lower case.
///
/// ioredis sends a script's body once for each connection, and redis-py asks SCRIPT EXISTS before a transaction. Inside
/// MULTI, NOSCRIPT comes only when the other commands have run. Outside it, libraries send the body and try again.
pub(super) fn relies_on_script(name: &[u8], request: &Request<'_>, is_queued: bool) -> bool {
    match name {
        b"eval" | b"eval_ro" => true,
        b"evalsha" | b"evalsha_ro" => is_queued,
        b"script" => !["flush", "help", "kill"]
            .iter()
            .any(|word| request.word(1).eq_ignore_ascii_case(word.as_bytes())),
        _ => false,
    }
}

fn may_write(command: &Reply) -> bool {
    let list = |index: usize| command.elements()?.get(index)?.elements();
    let Some(flags) = list(2) else { return true };
    let has = |flag: &str| flags.iter().any(|one| one.text() == Some(flag));
    has("write")
        || has("module") && !has("readonly")
        || list(9).is_some_and(|inner| inner.iter().any(may_write))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Channels {
    Named,
    Patterns,
    Sharded,
}

/// What a command does to its connection if the server accepts it.
pub(super) enum Effect {
    /// The next server can be sent the same command.
    Set(Setting, Vec<Bytes>),
    /// It leaves a state that only this server has.
    Pin,
    Reset,
    Multi,
    Exec,
    Discard,
    Watch,
    Unwatch,
    Scan {
        is_first: bool,
    },
    /// It may wait without a limit.
    Block,
    /// The same, and its reply must cover the connection's writes at earlier servers.
    Wait,
    /// It gets this many replies. With 0 it ends all such subscriptions, and gets a reply for each.
    Subscriptions(Channels, usize),
    /// Its replies can't be counted.
    Uncountable,
    /// Commands and replies no longer alternate.
    Opaque,
}

impl Effect {
    /// `name` is in lower case. `None` for most commands.
    pub(super) fn of(name: &[u8], request: &Request<'_>) -> Option<Self> {
        let is = |index: usize, word: &str| request.word(index).eq_ignore_ascii_case(word.as_bytes());
        let set = |setting| request.whole().map_or(Self::Uncountable, |words| Self::Set(setting, words));
        Some(match name {
            b"auth" => set(Setting::Auth),
            b"hello" => set(Setting::Hello),
            b"select" => set(Setting::Database),
            b"client" if is(1, "setname") => set(Setting::Name),
            b"client" if is(1, "setinfo") && is(2, "lib-name") => set(Setting::Library),
            b"client" if is(1, "setinfo") && is(2, "lib-ver") => set(Setting::LibraryVersion),
            b"client" if is(1, "reply") => Self::Opaque,
            b"client" if STATELESS.iter().any(|word| is(1, word)) => return None,
            b"client" | b"quit" => Self::Pin,
            b"script" if is(1, "debug") => Self::Opaque,
            b"monitor" | b"sync" | b"psync" | b"replconf" => Self::Opaque,
            b"reset" => Self::Reset,
            b"multi" => Self::Multi,
            b"exec" => Self::Exec,
            b"discard" => Self::Discard,
            b"watch" => Self::Watch,
            b"unwatch" => Self::Unwatch,
            b"scan" => Self::Scan { is_first: is(1, "0") },
            b"hscan" | b"sscan" | b"zscan" => Self::Scan { is_first: is(2, "0") },
            b"blpop" | b"brpop" | b"brpoplpush" | b"blmove" | b"blmpop" | b"bzpopmin" | b"bzpopmax"
            | b"bzmpop" | b"xread" | b"xreadgroup" => Self::Block,
            // A switchover leaves all earlier writes on two servers.
            b"wait" if is(1, "0") || is(1, "1") => Self::Block,
            b"wait" | b"waitaof" => Self::Wait,
            b"subscribe" | b"unsubscribe" => Self::Subscriptions(Channels::Named, request.count - 1),
            b"psubscribe" | b"punsubscribe" => Self::Subscriptions(Channels::Patterns, request.count - 1),
            b"ssubscribe" | b"sunsubscribe" => Self::Subscriptions(Channels::Sharded, request.count - 1),
            _ => return None,
        })
    }

    /// About the memory that it takes, in bytes.
    pub(super) fn size(&self) -> usize {
        let words = if let Self::Set(_, words) = self { words.as_slice() } else { &[] };
        size_of::<Self>() + words.iter().map(|word| size_of::<Bytes>() + word.len()).sum::<usize>()
    }
}

/// The subcommands of CLIENT that set nothing for their own connection.
const STATELESS: [&str; 11] = [
    "getname",
    "getredir",
    "help",
    "id",
    "info",
    "kill",
    "list",
    "pause",
    "trackinginfo",
    "unblock",
    "unpause",
];
