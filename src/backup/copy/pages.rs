//! Lists each key of a scratch server once.

use bytes::Bytes;

use crate::Error;
use crate::peer::{Peer, START};

/// When expiries shrink a table, SCAN begins with the last keys of the page before. So many are compared.
const OVERLAP: usize = 32;

pub(super) struct Pages {
    cursor: Option<Bytes>,
    last: Vec<Bytes>,
}

impl Pages {
    pub(super) async fn of(peer: &mut Peer, database: u32) -> Result<Self, Error> {
        peer.select(database).await.map(|()| Self { cursor: START, last: Vec::new() })
    }

    pub(super) async fn next(&mut self, peer: &mut Peer) -> Result<Option<Vec<Bytes>>, Error> {
        if self.cursor.is_none() {
            return Ok(None);
        }
        let keys = peer.scan(&mut self.cursor, None).await?;
        Ok(Some(self.without_repeats(keys)))
    }

    fn without_repeats(&mut self, mut keys: Vec<Bytes>) -> Vec<Bytes> {
        let mut places = 0..OVERLAP;
        keys.retain(|key| places.next().is_none() || !self.last.contains(key));
        self.last.extend_from_slice(&keys[keys.len().saturating_sub(OVERLAP)..]);
        self.last.drain(..self.last.len().saturating_sub(OVERLAP));
        keys
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_that_scan_repeats_is_listed_once() {
        let mut pages = Pages { cursor: START, last: Vec::new() };
        let listed = [&["a", "b"][..], &[], &["c", "b", "d"]]
            .map(|page| pages.without_repeats(page.iter().map(|key| Bytes::from(*key)).collect()));
        assert_eq!(listed.concat(), ["a", "b", "c", "d"]);
    }
}
