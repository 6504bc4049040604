//! Reads from a scratch server what a target may refuse in a value.

use bytes::Bytes;

use super::reader::{Key, Kind, LARGE, Reader};
use crate::Error;
use crate::peer::{Peer, items, number, words};
use crate::protocol::resp::Reply;

/// The elements of one request.
const PAGE: usize = 1000;
/// The bytes of a word that are held at a time.
const CHUNK: usize = 1 << 20;

/// The length of the longest word that writing this key sends, if that is above `limit`.
pub(crate) async fn word_above(
    from: &mut Reader,
    key: &Key,
    by_commands: bool,
    limit: u64,
) -> Result<Option<u64>, Error> {
    if key.weight <= limit {
        return Ok(None);
    }
    let (peer, name) = (&mut from.peer, &key.name[..]);
    let longest = match key.kind {
        Kind::String if by_commands => 0,
        Kind::List if by_commands => longest_in_list(peer, name).await?,
        Kind::Set if by_commands => longest_in_scan(peer, b"SSCAN", name).await?,
        Kind::SortedSet if by_commands => longest_in_scan(peer, b"ZSCAN", name).await?,
        Kind::Hash if by_commands => longest_in_scan(peer, b"HSCAN", name).await?,
        Kind::Stream if by_commands => longest_in_stream(peer, name).await?,
        Kind::String
        | Kind::List
        | Kind::Set
        | Kind::SortedSet
        | Kind::Hash
        | Kind::Stream
        | Kind::Other(_) => {
            peer.wire.queue(&[b"DUMP", name]);
            peer.flush().await?;
            skip_word(peer).await?
        }
    };
    Ok(Some(longest as u64).filter(|longest| *longest > limit))
}

/// Returns the length of the next string.
async fn skip_word(peer: &mut Peer) -> Result<usize, Error> {
    let Ok(length) = peer.length(b'$').await? else { return Ok(0) };
    let mut left = length;
    while left > CHUNK {
        // `body` also takes the two bytes after the length that it is given.
        peer.body(CHUNK - 2).await?;
        left -= CHUNK;
    }
    peer.body(left).await.map(|_| length)
}

/// Returns the number of strings in the next array, and the length of the longest.
async fn skip_words(peer: &mut Peer) -> Result<(usize, usize), Error> {
    let (count, mut longest) = (peer.length(b'*').await?.unwrap_or(0), 0);
    for _ in 0..count {
        longest = longest.max(skip_word(peer).await?);
    }
    Ok((count, longest))
}

async fn longest_in_list(peer: &mut Peer, key: &[u8]) -> Result<usize, Error> {
    let (mut start, mut longest) = (0, 0);
    loop {
        let [first, last] = [start, start + PAGE - 1].map(|at| at.to_string());
        peer.wire.queue(&[b"LRANGE", key, first.as_bytes(), last.as_bytes()]);
        peer.flush().await?;
        let (count, length) = skip_words(peer).await?;
        (start, longest) = (start + PAGE, longest.max(length));
        if count < PAGE {
            return Ok(longest);
        }
    }
}

async fn longest_in_scan(peer: &mut Peer, command: &[u8], key: &[u8]) -> Result<usize, Error> {
    let (mut cursor, mut longest) = (Bytes::from_static(b"0"), 0);
    loop {
        peer.wire.queue(&[command, key, &cursor, b"COUNT", PAGE.to_string().as_bytes()]);
        peer.flush().await?;
        peer.length(b'*').await?.map_err(|_| peer.unreadable())?;
        cursor = peer.word().await?;
        longest = longest.max(skip_words(peer).await?.1);
        if cursor == "0" {
            return Ok(longest);
        }
    }
}

async fn longest_in_stream(peer: &mut Peer, key: &[u8]) -> Result<usize, Error> {
    let (mut start, mut longest) = (b"-".to_vec(), 0);
    loop {
        peer.wire.queue(&[b"XRANGE", key, &start, b"+", b"COUNT", PAGE.to_string().as_bytes()]);
        peer.flush().await?;
        // A range after the greatest possible id is an error.
        let count = peer.length(b'*').await?.unwrap_or(0);
        for _ in 0..count {
            peer.length(b'*').await?.map_err(|_| peer.unreadable())?;
            start = [b"(", &peer.word().await?[..]].concat();
            longest = longest.max(skip_words(peer).await?.1);
        }
        if count < PAGE {
            return Ok(longest);
        }
    }
}

/// For each hash, the last time at which a field expires. 0 if none has a TTL.
pub(crate) async fn last_field_expiries(from: &mut Reader, hashes: &[&Key]) -> Result<Vec<u64>, Error> {
    let (mut found, mut rest) = (Vec::new(), hashes);
    while let Some(first) = rest.first() {
        let mut bytes = 0;
        let small = rest.iter().take_while(|hash| {
            bytes += hash.memory;
            bytes <= LARGE
        });
        let names: Vec<Bytes> = small.map(|hash| hash.name.clone()).collect();
        rest = &rest[names.len().max(1)..];
        if names.is_empty() {
            found.push(last_in_large_hash(from, &first.name).await?);
            continue;
        }
        for (name, fields) in names.iter().zip(from.peer.ask_each([&[b"HKEYS"], &[]], &names).await?) {
            // For a hash that has expired the reply is an error, which has no time.
            from.queue_field_ttls(name, &words(&fields));
        }
        found.extend(from.peer.replies(names.len()).await?.iter().map(last));
    }
    Ok(found)
}

fn last(times: &Reply) -> u64 {
    items(times).iter().map(number).max().unwrap_or(0)
}

async fn last_in_large_hash(from: &mut Reader, hash: &[u8]) -> Result<u64, Error> {
    let (mut cursor, mut found) = (Bytes::from_static(b"0"), 0);
    loop {
        let page = from.peer.ask(&[b"HSCAN", hash, &cursor, b"COUNT", b"1000", b"NOVALUES"]).await?;
        let [Reply::Bulk(next), fields] = items(&page) else { return Err(from.peer.unreadable()) };
        if !items(fields).is_empty() {
            from.queue_field_ttls(hash, &words(fields));
            found = from.peer.replies(1).await?.iter().map(last).fold(found, u64::max);
        }
        if next == "0" {
            return Ok(found);
        }
        cursor = next.clone();
    }
}
