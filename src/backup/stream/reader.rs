//! Reads the bytes and the marks of segments.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::{FutureExt as _, StreamExt as _, stream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use super::history::{fetch, locate};
use super::plan::Piece;
use super::segment::{Header, Segment};
use crate::keys::Identities;
use crate::pipe::{self, interrupted, pipe};
use crate::store::Store;
use crate::{Error, Screen, blocking};

const PARALLEL_READS: usize = 8;
/// Stored bytes that are held at a time. A restore shares the memory of one instance with the scratch server.
const READ_AHEAD: u32 = 8 << 20;

/// A stored segment, with its share of [`READ_AHEAD`].
type Fetched = Result<(Bytes, Option<OwnedSemaphorePermit>), Error>;

/// Runs `consume` on a thread, with the bytes of the pieces. `store` is the folder of the timelines.
pub(super) async fn feed<T: Send + 'static, E: From<Error> + Send + 'static>(
    store: &Store,
    pieces: &[Piece],
    identities: &Arc<Identities>,
    screen: &Screen,
    consume: impl FnOnce(pipe::Reader) -> Result<T, E> + Send + 'static,
) -> Result<T, E> {
    let ((queue, fetched), (sender, reader)) = (mpsc::channel(PARALLEL_READS), pipe());
    let placed: Vec<_> =
        pieces.iter().map(|piece| (piece.clone(), locate(store, &piece.id, &piece.segment))).collect();
    let (identities, screen) = (identities.clone(), screen.clone());
    let unpacking = blocking(move || {
        let unpacked = unpack(&placed, fetched, &identities, |chunk| {
            screen.advance(chunk.len() as u64);
            sender.blocking_send(Ok(Some(chunk))).map_err(|_| interrupted())
        });
        // The consumer reports the error. If it has ended, it has a result of its own.
        let _ = sender.blocking_send(unpacked.map(|()| None));
        Ok(())
    });
    let fetching = fetch_ahead(store, pieces, queue).map(Ok);
    let unpacking = unpacking.map(|ended| ended.map_err(E::from));
    let consuming = blocking(move || Ok(consume(reader))).map(|ended| -> Result<T, E> { ended? });
    tokio::try_join!(fetching, unpacking, consuming).map(|((), (), result)| result)
}

/// Ends when nobody reads the queue.
async fn fetch_ahead(store: &Store, pieces: &[Piece], queue: mpsc::Sender<Fetched>) {
    let room = Arc::new(Semaphore::new(READ_AHEAD as usize));
    // The name has no stored size. That is at most about the size of the stream, and a follower cuts at 4 MiB.
    let share =
        |segment: Segment| u32::try_from(segment.end - segment.start).unwrap_or(u32::MAX).min(READ_AHEAD / 2);
    let admitted = stream::iter(pieces)
        .then(async |piece| (piece, room.clone().acquire_many_owned(share(piece.segment)).await.ok()));
    let fetched =
        admitted.map(async |(piece, permit)| Ok((fetch(store, &piece.id, &piece.segment).await?, permit)));
    let mut fetched = std::pin::pin!(fetched.buffered(PARALLEL_READS));
    while let Some(one) = fetched.next().await
        && queue.send(one).await.is_ok()
    {}
}

/// Blocks. Each piece comes with its place for messages.
fn unpack(
    pieces: &[(Piece, String)],
    mut fetched: mpsc::Receiver<Fetched>,
    identities: &Identities,
    mut send: impl FnMut(Bytes) -> Result<(), Error>,
) -> Result<(), Error> {
    for (Piece { id, segment, from, to }, place) in pieces {
        let (stored, _permit) = fetched.blocking_recv().ok_or_else(interrupted)??;
        let (_, compressed) = segment.open(id, stored, identities, place)?;
        segment.unpack(&compressed, place, |start, chunk| {
            let index = |offset: u64| {
                usize::try_from(offset.saturating_sub(start)).unwrap_or(usize::MAX).min(chunk.len())
            };
            send(chunk.slice(index(*from)..index(*to)))
        })?;
    }
    Ok(())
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
