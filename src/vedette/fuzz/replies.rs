//! The fuzz target `replies`: replies of data nodes and peers.

use bytes::BytesMut;
use tokio_util::codec::Decoder as _;

use super::{first, pieces};
use crate::link::replies::ReplyDecoder;
use crate::protocol::resp::{Protocol, Reply, encode_reply};

/// The first byte selects the pieces in which the rest arrives; the rest is what a data node or peer sends.
/// The replies must not depend on the pieces, must respect the limit of nesting, and must be the same after
/// they are written and read again.
pub fn replies(data: &[u8]) {
    let (choice, bytes) = first(data);
    let whole = read(bytes, std::iter::repeat(bytes.len()));
    assert_eq!(whole, read(bytes, pieces(choice)), "arrived in pieces");
    for reply in &whole.0 {
        assert!(depth(reply) <= 9);
        check(reply);
        let mut wire = BytesMut::new();
        encode_reply(reply, Protocol::Resp2, &mut wire);
        let again = ReplyDecoder::default().decode(&mut wire).ok().flatten();
        assert_eq!(again.as_ref(), Some(reply), "written and read again");
        assert!(wire.is_empty());
    }
}

/// The replies, and whether an error ended them.
fn read(bytes: &[u8], mut sizes: impl Iterator<Item = usize>) -> (Vec<Reply>, bool) {
    let (mut decoder, mut buf, mut rest) = (ReplyDecoder::default(), BytesMut::new(), bytes);
    let mut replies = Vec::new();
    while !rest.is_empty() {
        let size = sizes.next().unwrap_or(1).min(rest.len());
        buf.extend_from_slice(&rest[..size]);
        rest = &rest[size..];
        loop {
            match decoder.decode(&mut buf) {
                Ok(Some(reply)) => replies.push(reply),
                Ok(None) => break,
                Err(error) => {
                    assert!(!error.to_string().contains(['\r', '\n']), "errors are logged on one line");
                    return (replies, true);
                }
            }
        }
    }
    (replies, false)
}

fn depth(reply: &Reply) -> usize {
    reply.elements().map_or(0, |items| 1 + items.iter().map(depth).max().unwrap_or(0))
}

/// Checks that simple strings and errors contain no line break.
fn check(reply: &Reply) {
    if let Reply::Simple(text) | Reply::Error(text) = reply {
        assert!(!text.contains(['\r', '\n']), "{text:?}");
    }
    reply.elements().into_iter().flatten().for_each(check);
}
