//! CLIENT and its subcommands.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use super::{NOT_AN_INTEGER, SYNTAX, client_kill, client_list, integer, is, show};
use crate::protocol::resp::Reply;
use crate::server::client::{Client, Silence};
use crate::server::describe;
use crate::server::inner::Inner;
use crate::server::pause::Pause;

/// The reply to CLIENT GETREDIR if no keys are tracked.
const NO_REDIRECTION: Reply = Reply::Int(-1);
/// Longer pauses are shortened to this.
const LONGEST_PAUSE: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

/// Runs a subcommand. `None` if the client gets no reply.
pub(crate) fn execute(
    server: &Rc<Inner>,
    client: &Rc<Client>,
    command: &str,
    args: &[Bytes],
) -> Option<Reply> {
    let result = match command {
        "id" => Ok(Reply::Int(i64::try_from(client.id.0).unwrap_or(i64::MAX))),
        "info" => Ok(Reply::Verbatim(Bytes::from(describe::line(client) + "\n"))),
        "list" => client_list::list(server, client, args),
        "kill" => client_kill::kill(server, client, args),
        "getname" => {
            let name = client.name();
            Ok(if name.is_empty() { Reply::Nil } else { Reply::Bulk(name) })
        }
        "setname" => set_name(client, &args[2]),
        "setinfo" => set_info(client, &args[2], &args[3]),
        "reply" => return set_reply(client, &args[2]),
        "no-evict" => on_or_off(&args[2]).map(|on| {
            client.no_evict.set(on);
            Reply::OK
        }),
        // There are no keys to track. Some client libraries wait for the replies.
        "tracking" | "caching" => Ok(Reply::OK),
        "trackinginfo" => Ok(Reply::Map(vec![
            (Reply::bulk("flags"), Reply::Set(vec![Reply::bulk("off")])),
            (Reply::bulk("redirect"), NO_REDIRECTION),
            (Reply::bulk("prefixes"), Reply::Array(Vec::new())),
        ])),
        "getredir" => Ok(NO_REDIRECTION),
        "pause" => begin_pause(server, args),
        "unpause" => {
            *server.pause.borrow_mut() = None;
            Ok(Reply::OK)
        }
        "unblock" => unblock(args),
        _ => Err(no_such_form(args)),
    };
    Some(result.unwrap_or_else(|error| error))
}

/// Longest name or attribute of a client, in bytes. Libraries send host names, which have at most 253 bytes,
/// with some additions.
const LONGEST_LABEL: usize = 1024;

/// Refuses names and attributes that are too long.
fn check_length(what: &str, word: &[u8]) -> Result<(), Reply> {
    if word.len() <= LONGEST_LABEL {
        return Ok(());
    }
    Err(Reply::error(format!("ERR {what} is too long, the limit is {LONGEST_LABEL} bytes")))
}

/// Whether a name or attribute can be shown in CLIENT LIST, where spaces separate fields.
fn is_plain(word: &[u8]) -> bool {
    word.iter().all(u8::is_ascii_graphic)
}

/// Refuses a client name that CLIENT LIST can't show.
pub(super) fn check_name(name: &[u8]) -> Result<(), Reply> {
    check_length("the client's name", name)?;
    if is_plain(name) {
        Ok(())
    } else {
        Err(Reply::err("ERR Client names cannot contain spaces, newlines or special characters."))
    }
}

fn set_name(client: &Client, name: &Bytes) -> Result<Reply, Reply> {
    check_name(name)?;
    client.label(|labels| labels.name = Bytes::copy_from_slice(name));
    Ok(Reply::OK)
}

fn set_info(client: &Client, option: &Bytes, value: &Bytes) -> Result<Reply, Reply> {
    let (name, version) = (is(option, "lib-name"), is(option, "lib-ver"));
    if !name && !version {
        return Err(Reply::error(format!("ERR Unrecognized option '{}'", show(option))));
    }
    if !is_plain(value) {
        let option = if name { "lib-name" } else { "lib-ver" };
        let text = format!("ERR {option} cannot contain spaces, newlines or special characters.");
        return Err(Reply::error(text));
    }
    check_length(if name { "lib-name" } else { "lib-ver" }, value)?;
    let value = Bytes::copy_from_slice(value);
    client.label(|labels| if name { labels.lib_name = value } else { labels.lib_version = value });
    Ok(Reply::OK)
}

fn set_reply(client: &Client, word: &[u8]) -> Option<Reply> {
    if is(word, "on") {
        client.silence.set(Silence::Off);
        return Some(Reply::OK);
    }
    if is(word, "off") {
        client.silence.set(Silence::On);
    } else if is(word, "skip") {
        if client.silence.get() != Silence::On {
            client.silence.set(Silence::NextCommand);
        }
    } else {
        return Some(SYNTAX);
    }
    None
}

pub(super) fn on_or_off(word: &[u8]) -> Result<bool, Reply> {
    if is(word, "on") {
        Ok(true)
    } else if is(word, "off") {
        Ok(false)
    } else {
        Err(SYNTAX)
    }
}

fn begin_pause(server: &Inner, args: &[Bytes]) -> Result<Reply, Reply> {
    let all = match args.get(3) {
        _ if args.len() > 4 => return Err(no_such_form(args)),
        None => true,
        Some(word) if is(word, "all") => true,
        Some(word) if is(word, "write") => false,
        Some(_) => return Err(Reply::err("ERR CLIENT PAUSE mode must be WRITE or ALL")),
    };
    let millis = integer(&args[2]).ok_or(Reply::err("ERR timeout is not an integer or out of range"))?;
    let millis = u64::try_from(millis).map_err(|_| Reply::err("ERR timeout is negative"))?;
    let now = Instant::now();
    let wanted = Pause { until: now + Duration::from_millis(millis).min(LONGEST_PAUSE), all };
    let mut pause = server.pause.borrow_mut();
    *pause = Some(wanted.joined(*pause, now));
    Ok(Reply::OK)
}

/// Always replies 0, because no command of this daemon blocks a client.
fn unblock(args: &[Bytes]) -> Result<Reply, Reply> {
    match args.get(3) {
        _ if args.len() > 4 => return Err(no_such_form(args)),
        Some(word) if !is(word, "timeout") && !is(word, "error") => {
            return Err(Reply::err("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR"));
        }
        Some(_) | None => {}
    }
    integer(&args[2]).map(|_| Reply::Int(0)).ok_or(NOT_AN_INTEGER)
}

fn no_such_form(args: &[Bytes]) -> Reply {
    Reply::error(format!(
        "ERR unknown subcommand or wrong number of arguments for '{}'. Try CLIENT HELP.",
        show(&args[1])
    ))
}
