//! SENTINEL CONFIG: settings of the daemon itself. All arguments are checked before anything is changed.

use super::outcome::{Outcome, when_saved};
use super::words::Words;
use crate::engine::state::context::{Context, Shared};
use crate::engine::state::{State, registry};
use crate::protocol::glob;
use crate::protocol::resp::Reply;
use crate::types::action::{Action, Actions, Level};
use crate::types::ids::ClientId;
use crate::types::time::Time;

const USAGE: Reply = Reply::err(
    "ERR Only SENTINEL CONFIG GET <param> [<param> <param> ...] / SET <param> <value> [<param> <value> ...] are \
     supported.",
);

/// The settings that clients can read and change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Param {
    ResolveHostnames,
    AnnounceHostnames,
    AnnounceIp,
    AnnouncePort,
    SentinelUser,
    SentinelPass,
    LogLevel,
}

/// The order in which CONFIG GET replies.
const PARAMS: [Param; 7] = [
    Param::ResolveHostnames,
    Param::AnnounceHostnames,
    Param::AnnounceIp,
    Param::AnnouncePort,
    Param::SentinelUser,
    Param::SentinelPass,
    Param::LogLevel,
];

impl Param {
    const fn name(self) -> &'static str {
        match self {
            Self::ResolveHostnames => "resolve-hostnames",
            Self::AnnounceHostnames => "announce-hostnames",
            Self::AnnounceIp => "announce-ip",
            Self::AnnouncePort => "announce-port",
            Self::SentinelUser => "sentinel-user",
            Self::SentinelPass => "sentinel-pass",
            Self::LogLevel => "loglevel",
        }
    }

    fn parse(word: &[u8]) -> Option<Self> {
        PARAMS.into_iter().find(|param| param.name().as_bytes().eq_ignore_ascii_case(word))
    }

    const fn is_credential(self) -> bool {
        matches!(self, Self::SentinelUser | Self::SentinelPass)
    }

    fn value(self, shared: &Shared) -> String {
        let yes_no = |set: bool| if set { "yes" } else { "no" }.to_owned();
        match self {
            Self::ResolveHostnames => yes_no(shared.names.enabled),
            Self::AnnounceHostnames => yes_no(shared.announce_hostnames),
            Self::AnnounceIp => shared.announce_ip.clone().unwrap_or_default(),
            Self::AnnouncePort => shared.announce_port.to_string(),
            Self::SentinelUser => shared.sentinel_user.clone().unwrap_or_default(),
            Self::SentinelPass => shared.sentinel_pass.clone().unwrap_or_default(),
            Self::LogLevel => shared.log_level.name().to_owned(),
        }
    }
}

/// A setting with a valid new value.
#[derive(Debug)]
enum Change {
    ResolveHostnames(bool),
    AnnounceHostnames(bool),
    AnnounceIp(Option<String>),
    AnnouncePort(u16),
    SentinelUser(Option<String>),
    SentinelPass(Option<String>),
    LogLevel(Level),
}

impl Change {
    fn parse(param: Param, words: &Words<'_>, index: usize) -> Option<Self> {
        let value = words.text(index)?;
        // An empty text means "not set", as in the configuration file.
        let text = || Some(value.to_owned()).filter(|value| !value.is_empty());
        let yes_no = || match words.lower(index).as_slice() {
            b"yes" => Some(true),
            b"no" => Some(false),
            _ => None,
        };
        Some(match param {
            Param::ResolveHostnames => Self::ResolveHostnames(yes_no()?),
            Param::AnnounceHostnames => Self::AnnounceHostnames(yes_no()?),
            Param::AnnounceIp => Self::AnnounceIp(text()),
            Param::AnnouncePort => Self::AnnouncePort(words.integer(index)?.try_into().ok()?),
            Param::SentinelUser => Self::SentinelUser(text()),
            Param::SentinelPass => Self::SentinelPass(text()),
            Param::LogLevel => Self::LogLevel(Level::parse(value)?),
        })
    }

    /// Applies the change. Returns whether the credentials for other daemons changed: the connections to them
    /// must then be opened again.
    fn apply(self, cx: &mut Context<'_>) -> bool {
        let mut credentials = false;
        let shared = &mut *cx.shared;
        match self {
            Self::ResolveHostnames(set) => shared.names.enabled = set,
            Self::AnnounceHostnames(set) => shared.announce_hostnames = set,
            Self::AnnounceIp(ip) => shared.announce_ip = ip,
            Self::AnnouncePort(port) => shared.announce_port = port,
            Self::SentinelUser(user) => {
                shared.sentinel_user = user;
                credentials = true;
            }
            Self::SentinelPass(pass) => {
                shared.sentinel_pass = pass;
                credentials = true;
            }
            Self::LogLevel(level) => {
                shared.log_level = level;
                cx.out.push(Action::SetLogLevel(level));
            }
        }
        credentials
    }
}

pub(crate) fn config(
    state: &mut State,
    client: ClientId,
    words: &Words<'_>,
    now: Time,
    out: &mut Actions,
) -> Outcome {
    match (words.lower(2).as_slice(), words.len()) {
        (b"get", 4..) => config_get(state, words).into(),
        (b"set", 5..) => config_set(state, client, words, now, out),
        _ => USAGE.into(),
    }
}

/// Replies in the order of the patterns. A setting that matches several patterns is shown once.
fn config_get(state: &State, words: &Words<'_>) -> Reply {
    let mut found = Vec::new();
    for pattern in words.from(3) {
        for param in PARAMS {
            if glob::matches(pattern, param.name().as_bytes(), true) && !found.contains(&param) {
                found.push(param);
            }
        }
    }
    let rows = found.into_iter();
    Reply::Map(
        rows.map(|param| (Reply::bulk(param.name()), Reply::bulk(param.value(&state.shared)))).collect(),
    )
}

fn config_set(
    state: &mut State,
    client: ClientId,
    words: &Words<'_>,
    now: Time,
    out: &mut Actions,
) -> Outcome {
    let credential = |at: usize| Param::parse(words.bytes(at)).is_some_and(Param::is_credential);
    if let Some(refusal) = words.refusal("CONFIG SET", |index| index % 2 == 0 && credential(index - 1)) {
        return refusal.into();
    }
    let mut seen = Vec::new();
    let mut changes = Vec::new();
    for index in (3..words.len()).step_by(2) {
        let name = words.shown(index);
        let Some(param) = Param::parse(words.bytes(index)) else {
            return Reply::error(format!("ERR Invalid argument '{name}' to SENTINEL CONFIG SET")).into();
        };
        if seen.contains(&param) {
            return Reply::error(format!("ERR Duplicate argument '{name}' to SENTINEL CONFIG SET")).into();
        }
        seen.push(param);
        if index + 1 == words.len() {
            return Reply::error(format!("ERR Missing argument '{name}' value")).into();
        }
        let Some(change) = Change::parse(param, words, index + 1) else {
            let value = words.shown(index + 1);
            return Reply::error(format!("ERR Invalid value '{value}' to SENTINEL CONFIG SET '{name}'"))
                .into();
        };
        changes.push(change);
    }
    let (mut cx, groups) = state.split(now, out);
    let mut credentials = false;
    for change in changes {
        credentials |= change.apply(&mut cx);
    }
    cx.shared.marked.extend(groups.keys());
    if credentials {
        registry::drop_peer_links(state, now, out);
    }
    let (mut cx, _) = state.split(now, out);
    when_saved(client, Reply::OK, &mut cx)
}
