//! Copies a large list or string that clients may change.
//!
//! An LPOP between two pages would hide an element, and pieces of two strings would give a value that never existed. So
//! the pages are read twice. If they are the same before and after the last page, the copy is the value of that moment.

use crc_fast::{CrcAlgorithm, Digest};

use super::{Kind, PIECE_BYTES, Pieces, write_elements};
use crate::Error;
use crate::peer::{bytes, number, quoted};
use crate::transfer::reader::room::{FRAME_BYTES, Pager, is_slow};

/// One reading of a value.
struct Pass {
    pager: Pager,
    writes: bool,
    /// The elements of a list, or the bytes of a string, so far.
    length: u64,
    /// The size of their replies.
    bytes: u64,
    sum: Digest,
    /// Bytes whose writing isn't confirmed.
    unsettled: usize,
}

impl Pass {
    fn new(pager: Pager, writes: bool) -> Self {
        Self { pager, writes, length: 0, bytes: 0, sum: Digest::new(CrcAlgorithm::Crc64Redis), unsettled: 0 }
    }
}

impl Pieces<'_> {
    /// Returns the length that the target must have. `None` if the key is gone.
    pub(super) async fn copy_sequence(&mut self, length: u64) -> Result<Option<u64>, Error> {
        let pager = self.from.pager(self.key, length)?;
        let mut first = Pass::new(pager, true);
        let is_stable = loop {
            let (before, sum) = (first.length, first.sum.finalize());
            match self.read_page(&mut first, u64::MAX).await? {
                None => return self.to.settle(&self.key.name).await.map(|_| None),
                Some(false) => break self.sum_of_start(pager, before).await? == Some(sum),
                // A client may append faster than this reads.
                Some(true) if first.length / 2 > length => break false,
                Some(true) => {}
            }
        };
        self.to.settle(&self.key.name).await?;
        if is_stable {
            return Ok(Some(first.length).filter(|length| *length > 0));
        }
        self.to.peer.ask(&[b"UNLINK", self.name]).await?;
        self.copy_at_once(&first).await
    }

    /// Reads the first `length` elements or bytes again.
    async fn sum_of_start(&mut self, pager: Pager, length: u64) -> Result<Option<u64>, Error> {
        let mut second = Pass::new(pager, false);
        while second.length < length {
            if self.read_page(&mut second, length).await? != Some(true) {
                return Ok(None);
            }
        }
        Ok(Some(second.sum.finalize()))
    }

    /// Only one request gives a value that keeps changing. `None` makes the caller try again.
    async fn copy_at_once(&mut self, read: &Pass) -> Result<Option<u64>, Error> {
        let key = self.key;
        self.from.look().await?;
        let Some(length) = self.from.ask(&[key.kind.length_command(), &key.name]).await? else {
            return Ok(None);
        };
        // The value may have grown since it was read.
        let length = number(&length);
        let size = read.bytes.div_ceil(read.length.max(1)).saturating_mul(length).max(key.memory);
        let elements = if key.kind == Kind::List { length } else { 1 };
        if let Some(obstacle) = self.from.room.obstacle(size, elements) {
            self.from.too_large = Some((key.name.clone(), obstacle));
            return Ok(None);
        }
        if is_slow(size, elements) {
            self.to.screen.note(&format!(
                "The key {} keeps changing, so one request reads it. The clients of {} wait meanwhile.",
                quoted(&key.name),
                self.from.peer.name
            ));
        }
        if key.kind == Kind::List {
            return self.copy_collection(1, u32::MAX.into()).await;
        }
        self.from.peer.wire.queue(&[b"GET", &key.name]);
        self.from.peer.flush().await?;
        let length = match self.from.peer.length(b'$').await? {
            Ok(length) => length,
            Err(other) => return self.from.checked(other).map(|_| None),
        };
        self.to.relay([&[b"SET", self.name], &[]], &mut self.from.peer, length).await?;
        self.to.settle(&key.name).await.map(|_| Some(length as u64))
    }

    /// Reads the next page before `end`. Returns whether it was full; `None` if the key has another type.
    async fn read_page(&mut self, pass: &mut Pass, end: u64) -> Result<Option<bool>, Error> {
        self.from.watch().await?;
        let (key, is_list, most) = (self.key, self.key.kind == Kind::List, PIECE_BYTES as u64);
        let room = &self.from.room;
        let count = if is_list { pass.pager.count(room, most) } else { room.request_bytes().min(most) };
        let count = count.min(end - pass.length);
        let [first, last] = [pass.length, pass.length + count - 1].map(|at| at.to_string().into_bytes());
        let (found, size) = if is_list {
            let request: [&[u8]; 4] = [b"LRANGE", &key.name, &first, &last];
            let Some(found) = self.from.begin_page(&request, None).await? else { return Ok(None) };
            let size = self.read_elements(pass, found).await?;
            pass.pager.note(found as u64, size);
            (found as u64, size + found as u64 * FRAME_BYTES)
        } else {
            let piece = self.from.ask(&[b"GETRANGE", &key.name, &first, &last]).await?;
            let Some(piece) = piece.as_ref().and_then(bytes) else { return Ok(None) };
            pass.sum.update(&piece);
            if pass.writes {
                self.to.write(&[b"APPEND", self.name, &piece]);
                self.to.settle(&key.name).await?;
            }
            (piece.len() as u64, piece.len() as u64)
        };
        pass.length += found;
        pass.bytes += size;
        Ok(Some(found == count))
    }

    /// Returns their bytes.
    async fn read_elements(&mut self, pass: &mut Pass, count: usize) -> Result<u64, Error> {
        let (mut piece, mut size) = (Vec::new(), 0);
        for left in (0..count).rev() {
            let element = self.from.peer.word().await?;
            pass.sum.update(&element.len().to_le_bytes());
            pass.sum.update(&element);
            size += element.len() as u64;
            if !pass.writes {
                continue;
            }
            pass.unsettled += element.len() + FRAME_BYTES as usize;
            piece.push(element);
            if left == 0 || pass.unsettled >= PIECE_BYTES {
                write_elements(self.to, self.name, &Kind::List, &mut piece);
                piece.clear();
            }
            if pass.unsettled >= PIECE_BYTES {
                pass.unsettled = 0;
                self.to.settle(&self.key.name).await?;
            }
        }
        Ok(size)
    }
}
