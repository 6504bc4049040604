//! Reads the bytes and the marks of segments.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};

use super::history::{fetch, locate};
use super::plan::Piece;
use super::segment::{Header, Segment};
use crate::backup::keys::Identities;
use crate::backup::pipe::{self, pipe};
use crate::backup::store::Store;
use crate::backup::{Error, Screen, blocking};

const PARALLEL_READS: usize = 8;
/// Bytes that are passed on at a time.
const CHUNK: usize = 256 << 10;

/// Runs `consume` on a thread, with the bytes of the pieces. `store` is the folder of the timelines.
pub(super) async fn feed<T: Send + 'static>(
    store: &Store,
    pieces: &[Piece],
    identities: &Arc<Identities>,
    screen: &Screen,
    consume: impl FnOnce(pipe::Reader) -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let (sender, reader) = pipe();
    let sending = async {
        let fetched = stream::iter(pieces)
            .map(async |piece| Ok((piece, fetch(store, &piece.id, &piece.segment).await?)));
        let unpacked = fetched.buffered(PARALLEL_READS).map_ok(|(piece, stored)| {
            let (Piece { id, segment, from, to }, identities) = (piece.clone(), identities.clone());
            let place = locate(store, &id, &segment);
            blocking(move || {
                let stream = segment.unpack(&segment.open(&id, stored, &identities, &place)?.1, &place)?;
                let index = |offset: u64| usize::try_from(offset - segment.start).unwrap_or(usize::MAX);
                Ok(Bytes::from(stream).slice(index(from)..index(to)))
            })
        });
        let mut unpacked = std::pin::pin!(unpacked.try_buffered(2));
        while let Some(mut bytes) = unpacked.try_next().await? {
            while !bytes.is_empty() {
                let chunk = bytes.split_to(bytes.len().min(CHUNK));
                screen.advance(chunk.len() as u64);
                // A consumer that has ended has a result of its own.
                if sender.send(Ok(Some(chunk))).await.is_err() {
                    return Ok(());
                }
            }
        }
        let _ = sender.send(Ok(None)).await;
        Ok::<(), Error>(())
    };
    tokio::try_join!(sending, blocking(move || consume(reader))).map(|((), result)| result)
}

/// Reads headers, and remembers the last one.
pub(super) struct Headers<'a> {
    store: &'a Store,
    identities: &'a Identities,
    last: Option<(Segment, Header)>,
}

impl<'a> Headers<'a> {
    pub(super) const fn new(store: &'a Store, identities: &'a Identities) -> Self {
        Self { store, identities, last: None }
    }

    pub(super) async fn of(&mut self, id: &str, segment: &Segment) -> Result<&Header, Error> {
        let known = match self.last.take().filter(|(last, _)| last == segment) {
            Some(known) => known,
            None => {
                let (stored, place) =
                    (fetch(self.store, id, segment).await?, locate(self.store, id, segment));
                (*segment, segment.open(id, stored, self.identities, &place)?.0)
            }
        };
        Ok(&self.last.insert(known).1)
    }
}
