//! The commands that the server answers without the engine.

pub(super) mod client;
mod client_filter;
mod client_kill;
mod client_list;
pub(super) mod hello;
pub(super) mod info;
mod info_text;
pub(super) mod shutdown;
pub(super) mod subscribe;

use bytes::Bytes;

use super::client::Client;
use crate::protocol::resp::{Protocol, Reply};

const SYNTAX: Reply = Reply::err("ERR syntax error");
const NOT_AN_INTEGER: Reply = Reply::err("ERR value is not an integer or out of range");

/// `PING [message]`.
pub(super) fn ping(client: &Client, args: &[Bytes]) -> Reply {
    if args.len() > 2 {
        return Reply::err("ERR wrong number of arguments for 'ping' command");
    }
    let message = args.get(1).cloned();
    if client.protocol.get() == Protocol::Resp2 && client.subscription_count() > 0 {
        return Reply::Array(vec![Reply::bulk("pong"), Reply::Bulk(message.unwrap_or_default())]);
    }
    message.map_or(Reply::Simple("PONG".into()), Reply::Bulk)
}

/// Parses a number as Redis does in a command: without plus sign, leading zeros or spaces.
fn integer(word: &[u8]) -> Option<i64> {
    crate::protocol::resp::request::parse(word)
}

/// Compares a word with an option, ignoring case.
fn is(word: &[u8], option: &str) -> bool {
    word.eq_ignore_ascii_case(option.as_bytes())
}

/// Converts a word to text for a message.
fn show(word: &[u8]) -> std::borrow::Cow<'_, str> {
    String::from_utf8_lossy(word)
}
