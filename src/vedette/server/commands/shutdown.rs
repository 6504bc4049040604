//! SHUTDOWN.

use bytes::Bytes;

use super::{SYNTAX, is};
use crate::protocol::resp::Reply;
use crate::server::client::{Client, Mode};
use crate::server::inner::Inner;

/// `SHUTDOWN [NOSAVE|SAVE] [NOW] [FORCE] [ABORT]`. `None` means that the process is about to end, so the
/// client gets no reply. The state is always saved already, so SAVE and NOSAVE have the same effect.
pub(crate) fn shutdown(server: &Inner, client: &Client, args: &[Bytes]) -> Option<Reply> {
    let (mut save, mut nosave, mut abort, mut others) = (false, false, false, false);
    for word in &args[1..] {
        if is(word, "nosave") {
            nosave = true;
        } else if is(word, "save") {
            save = true;
        } else if is(word, "now") || is(word, "force") {
            others = true;
        } else if is(word, "abort") {
            abort = true;
        } else {
            return Some(SYNTAX);
        }
    }
    if (abort && (save || nosave || others)) || (save && nosave) {
        return Some(SYNTAX);
    }
    if abort {
        return Some(Reply::err("ERR No shutdown in progress."));
    }
    client.mode.set(Mode::Waiting);
    server.backend.shutdown();
    None
}
