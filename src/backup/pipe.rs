//! Carries bytes from a task to a thread that blocks.

use std::io::{self, BufRead, Read};

use bytes::{Buf as _, Bytes};
use tokio::sync::mpsc;

use super::Error;

/// Pieces on their way. One has at most a few hundred kilobytes.
const PIECES: usize = 16;

/// `Ok(None)` is the end. Without it the reader fails, so an interrupted stream never looks complete.
pub(super) type Sender = mpsc::Sender<Result<Option<Bytes>, Error>>;

pub(super) fn pipe() -> (Sender, Reader) {
    let (sender, pieces) = mpsc::channel(PIECES);
    (sender, Reader { pieces, current: Some(Bytes::new()) })
}

/// The error when the other end is gone.
pub(super) fn interrupted() -> Error {
    Error::Failed("the transfer was interrupted".to_owned())
}

pub(super) struct Reader {
    pieces: mpsc::Receiver<Result<Option<Bytes>, Error>>,
    /// `None` after the end.
    current: Option<Bytes>,
}

impl BufRead for Reader {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.current.as_ref().is_some_and(Bytes::is_empty) {
            self.current = self.pieces.blocking_recv().ok_or_else(interrupted)??;
        }
        Ok(self.current.as_deref().unwrap_or_default())
    }

    fn consume(&mut self, count: usize) {
        if let Some(current) = &mut self.current {
            current.advance(count);
        }
    }
}

impl Read for Reader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.fill_buf()?.read(buffer)?;
        self.consume(count);
        Ok(count)
    }
}
