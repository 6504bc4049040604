//! What a command means for its connection.

use bytes::Bytes;

use super::blocked;
use super::commands::Entry;
use super::cursors::Scan;
use super::requests::Request;
use super::setup::Setting;
use super::subscriptions::{Change, Channels};

/// The subcommands of CLIENT that set nothing lasting for their own connection.
const STATELESS: [&str; 11] = [
    "caching",
    "getname",
    "getredir",
    "help",
    "info",
    "kill",
    "list",
    "pause",
    "trackinginfo",
    "unblock",
    "unpause",
];

/// What a command does to its connection if the server accepts it.
#[derive(Clone)]
pub(super) enum Effect {
    /// The next server can be sent the same command.
    Set(Setting, Vec<Bytes>),
    /// It leaves a state that only this server has, or it is unknown.
    Pin,
    /// Another connection may name this id after REDIRECT.
    ClientId,
    Reset,
    Multi,
    Exec,
    /// EXEC after a move has lost the watched keys. The server gets DISCARD.
    Conflict,
    Discard,
    Watch,
    Unwatch,
    Scan(Scan),
    FlushScripts,
    /// It may wait without a limit. An unknown one also pins.
    Block {
        is_known: bool,
    },
    /// It may wait, and its reply must cover the connection's writes at earlier servers.
    Wait,
    Subscriptions(Box<Change>),
    /// Its replies can't be counted.
    Uncountable,
    /// Commands and replies no longer alternate.
    Opaque,
}

impl Effect {
    /// `name` is in lower case.
    pub(super) fn of(name: &[u8], entry: Entry, request: &Request<'_>) -> Option<Self> {
        let is = |index: usize, word: &str| request.word(index).eq_ignore_ascii_case(word.as_bytes());
        let set = |setting| request.whole().map_or(Self::Uncountable, |words| Self::Set(setting, words));
        let change = |kind| Self::Subscriptions(Box::new(Change::new(kind, name, request)));
        Some(match name {
            b"auth" => set(Setting::Auth),
            b"hello" => set(Setting::Hello),
            b"select" => set(Setting::Database),
            b"client" if is(1, "setname") => set(Setting::Name),
            b"client" if is(1, "setinfo") && is(2, "lib-name") => set(Setting::Library),
            b"client" if is(1, "setinfo") && is(2, "lib-ver") => set(Setting::LibraryVersion),
            b"client" if is(1, "no-evict") => set(Setting::NoEvict),
            b"client" if is(1, "no-touch") => set(Setting::NoTouch),
            b"client" if is(1, "tracking") => {
                request.whole().map_or(Self::Pin, |words| Self::Set(Setting::Tracking, words))
            }
            b"client" if is(1, "id") => Self::ClientId,
            b"client" if is(1, "reply") => Self::Opaque,
            b"client" if STATELESS.iter().any(|word| is(1, word)) => return None,
            // It isn't replicated. Some applications send it again whenever they connect.
            b"config" if is(1, "set") => Self::Pin,
            b"config" => return None,
            b"script" if is(1, "debug") => Self::Opaque,
            b"script" if is(1, "flush") => Self::FlushScripts,
            b"script" if ["exists", "help", "kill", "load", "show"].iter().any(|word| is(1, word)) => {
                return None;
            }
            b"eval" | b"eval_ro" | b"evalsha" | b"evalsha_ro" | b"fcall" => return None,
            b"monitor" | b"sync" | b"psync" | b"replconf" => Self::Opaque,
            b"reset" => Self::Reset,
            b"multi" => Self::Multi,
            b"exec" => Self::Exec,
            b"discard" => Self::Discard,
            b"watch" => Self::Watch,
            b"unwatch" => Self::Unwatch,
            b"scan" | b"hscan" | b"sscan" | b"zscan" => Self::Scan(Scan::new(name, request)),
            b"ft.aggregate" if request.whole().is_some_and(|words| !has_cursor(&words)) => return None,
            _ if blocked::is_known(name) => {
                return blocked::may_wait(name, request).then_some(Self::Block { is_known: true });
            }
            // A switchover leaves all earlier writes on two servers.
            b"wait" if is(1, "0") || is(1, "1") => Self::Block { is_known: true },
            b"wait" | b"waitaof" => Self::Wait,
            b"subscribe" | b"unsubscribe" => change(Channels::Named),
            b"psubscribe" | b"punsubscribe" => change(Channels::Patterns),
            b"ssubscribe" | b"sunsubscribe" => change(Channels::Sharded),
            _ if entry.may_block => Self::Block { is_known: entry.is_stateless },
            _ if entry.is_stateless => return None,
            _ => Self::Pin,
        })
    }

    /// About the memory that it takes, in bytes.
    pub(super) fn size(&self) -> usize {
        size_of::<Self>()
            + if let Self::Set(_, words) = self {
                words.iter().map(|word| size_of::<Bytes>() + word.len()).sum()
            } else if let Self::Subscriptions(change) = self {
                change.size
            } else {
                0
            }
    }
}

/// Whether the words of a command are needed although it is large. `name` is in lower case.
pub(super) fn needs_words(name: &[u8], request: &Request<'_>) -> bool {
    match name {
        b"eval" | b"eval_ro" => request.word(1).is_empty(),
        b"script" | b"ft.aggregate" | b"scan" | b"hscan" | b"sscan" | b"zscan" => true,
        _ => name.ends_with(b"subscribe") || blocked::is_known(name),
    }
}

fn has_cursor(words: &[Bytes]) -> bool {
    words.iter().any(|word| word.eq_ignore_ascii_case(b"withcursor"))
}
