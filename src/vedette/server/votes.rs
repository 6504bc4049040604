//! Lets the votes of many groups share one write of the configuration file.
//!
//! A connection executes one request at a time, and the reply with a vote waits for the disk. A candidate in a hundred
//! groups would so wait for a hundred writes. Instead, the requests behind a waiting one are given to the backend in
//! advance, without a client. In their turn they find the vote saved. Within one epoch a repeated request gets the same
//! reply.

use bytes::{Bytes, BytesMut};

use super::inner::Inner;
use crate::protocol::resp::request::{RequestDecoder, RequestLimits};
use crate::types::ids::ClientId;

/// No client has this id, so its replies are dropped.
const NO_CLIENT: ClientId = ClientId(0);
/// How far to look ahead, in bytes.
const AHEAD: usize = 32 * 1024;

fn is(args: &[Bytes], words: &[&str]) -> bool {
    args.len() >= words.len()
        && args.iter().zip(words).all(|(arg, word)| arg.eq_ignore_ascii_case(word.as_bytes()))
}

/// The epoch of a request for a vote. `None` for other requests.
pub(super) fn epoch(args: &[Bytes]) -> Option<&Bytes> {
    let [_, _, _, _, epoch, candidate] = args else { return None };
    (is(args, &["sentinel", "is-master-down-by-addr"]) && candidate != "*").then_some(epoch)
}

/// `input` follows a request for a vote in this epoch, which has passed the checks of the client's rights.
pub(super) fn request_in_advance(server: &Inner, input: &[u8], epoch: &Bytes) {
    for args in following(input, epoch) {
        server.backend.command(NO_CLIENT, "sentinel|is-master-down-by-addr", args);
    }
}

/// The requests for votes in this epoch. They overtake only questions and hellos.
fn following(input: &[u8], wanted: &Bytes) -> Vec<Vec<Bytes>> {
    let mut input = BytesMut::from(input.get(..AHEAD).unwrap_or(input));
    let (mut decoder, limits) =
        (RequestDecoder::default(), RequestLimits { max_bulk: AHEAD, before_auth: false });
    let is_harmless = |args: &[Bytes]| {
        let questions = ["is-master-down-by-addr", "master", "get-master-addr-by-name"];
        is(args, &["ping"])
            || is(args, &["publish"])
            || questions.iter().any(|name| is(args, &["sentinel", name]))
    };
    std::iter::from_fn(|| decoder.decode(&mut input, &limits).ok().flatten())
        .take_while(|args| epoch(args).map_or_else(|| is_harmless(args), |epoch| epoch == wanted))
        .filter(|args| epoch(args).is_some())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn votes_overtake_no_login_no_change_and_no_other_epoch() {
        let vote = "SENTINEL is-master-down-by-addr host 1 7 id";
        for (between, count) in [
            ("PING", 2),
            ("SENTINEL is-master-down-by-addr host 1 6 *", 2),
            ("SENTINEL is-master-down-by-addr host 1 8 id", 1),
            ("AUTH other password", 1),
            ("SENTINEL REMOVE group", 1),
        ] {
            let input = format!("{vote}\r\n{between}\r\n{vote}\r\n{vote}");
            assert_eq!(following(input.as_bytes(), &Bytes::from("7")).len(), count, "{between}");
        }
    }
}
