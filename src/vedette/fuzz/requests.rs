//! The fuzz target `requests`: requests of clients.

use bytes::{Bytes, BytesMut};

use super::{first, pieces};
use crate::protocol::resp::encode_request;
use crate::protocol::resp::request::{
    MAX_BULK_BEFORE_AUTH, MAX_INLINE, MAX_WORDS_BEFORE_AUTH, ProtocolError, RequestDecoder, RequestLimits,
};

type Read = (Vec<Vec<Bytes>>, Option<ProtocolError>);

/// The first byte selects limits and the pieces in which the rest arrives; the rest is what a client sends.
/// The requests must not depend on the pieces, must respect the limits, must not need more memory than the
/// received bytes justify, and must be the same after they are written and read again.
pub fn requests(data: &[u8]) {
    let (choice, bytes) = first(data);
    let max_bulk = if choice & 2 == 0 { RequestLimits::default().max_bulk } else { 100 };
    let limits = RequestLimits { max_bulk, before_auth: choice & 1 == 1 };
    let whole = read(bytes, std::iter::repeat(bytes.len()), &limits);
    assert_eq!(whole, read(bytes, pieces(choice), &limits), "arrived in pieces");
    for words in &whole.0 {
        check(words, &limits);
    }
}

fn read(bytes: &[u8], mut sizes: impl Iterator<Item = usize>, limits: &RequestLimits) -> Read {
    let (mut decoder, mut buf, mut rest) = (RequestDecoder::default(), BytesMut::new(), bytes);
    let mut requests = Vec::new();
    while !rest.is_empty() {
        let size = sizes.next().unwrap_or(1).min(rest.len());
        buf.extend_from_slice(&rest[..size]);
        rest = &rest[size..];
        loop {
            match decoder.decode(&mut buf, limits) {
                Ok(Some(words)) => requests.push(words),
                Ok(None) => break,
                Err(error) => {
                    assert!(error.line().starts_with(b"ERR Protocol error: "));
                    return (requests, Some(error));
                }
            }
        }
        // An argument has at least six bytes, and a table has at most twice the size that it needs.
        let bound = 2 * size_of::<(usize, usize)>() * (buf.len() / 5 + 8);
        assert!(decoder.memory() <= bound, "{} bytes for {}", decoder.memory(), buf.len());
        assert!(decoder.is_within_request() || buf.len() <= MAX_INLINE + size);
    }
    (requests, None)
}

fn check(words: &[Bytes], limits: &RequestLimits) {
    assert!(!words.is_empty());
    let longest = words.iter().map(Bytes::len).max().unwrap_or(0);
    // Inline requests have their own limit.
    assert!(longest <= limits.max_bulk.max(MAX_INLINE));
    if limits.before_auth && words.len() > MAX_WORDS_BEFORE_AUTH {
        assert!(words.iter().map(Bytes::len).sum::<usize>() <= MAX_INLINE);
    }
    assert!(!limits.before_auth || longest <= MAX_BULK_BEFORE_AUTH.max(MAX_INLINE));
    let mut wire = BytesMut::new();
    encode_request(words, &mut wire);
    let again = RequestDecoder::default().decode(&mut wire, &RequestLimits::default());
    assert_eq!(again, Ok(Some(words.to_vec())), "written and read again");
    assert!(wire.is_empty());
}
