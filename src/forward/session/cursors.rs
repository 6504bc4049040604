//! The cursors of unfinished scans, for all clients together, because a pool continues a scan on any connection.
//!
//! Another server would skip keys. So a scan begins again there: it may return a key twice, but must return each.

use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use super::requests::{Request, number};

/// Beyond this the oldest cursor is forgotten.
const MAX_CURSORS: usize = 4096;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Cursor {
    /// A hash of the command's name and key.
    subject: u64,
    value: u64,
    /// The number of the server that has returned it. 0 stands for any earlier one.
    server: u64,
}

/// One command of a scan.
#[derive(Clone, Copy, Debug)]
pub(super) struct Scan {
    cursor: Cursor,
    /// The index of the cursor among the words.
    pub(super) index: usize,
}

impl Scan {
    pub(super) fn new(name: &[u8], request: &Request<'_>) -> Self {
        let (index, mut hasher) = (if name == b"scan" { 1 } else { 2 }, DefaultHasher::new());
        (name, (index > 1).then(|| request.word(1))).hash(&mut hasher);
        let value = number(request.word(index)).unwrap_or(0);
        Self { cursor: Cursor { subject: hasher.finish(), value, server: 0 }, index }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Cursors(VecDeque<Cursor>);

impl Cursors {
    /// Finds out which server the scan's cursor is from. Returns whether that is another one than `server`. `last` is the
    /// last cursor that this connection has received.
    pub(super) fn is_stale(&self, scan: &mut Scan, server: u64, last: Option<Cursor>) -> bool {
        let own = Cursor { server, ..scan.cursor };
        let is_older = |it: &&Cursor| it.server != server && Cursor { server, ..**it } == own;
        let is_certain = own.value == 0 || last == Some(own);
        scan.cursor = if is_certain { own } else { self.0.iter().find(is_older).copied().unwrap_or(own) };
        scan.cursor != own
    }

    /// `server` has answered the scan with the cursor `next`. Returns that cursor.
    pub(super) fn answered(&mut self, scan: Scan, server: u64, next: u64) -> Cursor {
        let used = scan.cursor;
        if used.value != 0 {
            self.0.iter().rposition(|it| *it == used).and_then(|index| self.0.remove(index));
        }
        // Two scans had this cursor, and it is unknown which has begun again. So the other does, too.
        if used.server != server
            && used.server != 0
            && let Some(twin) = self.0.iter_mut().find(|it| **it == Cursor { server, ..used })
        {
            twin.server = 0;
        }
        let next = Cursor { value: next, server, ..used };
        if next.value != 0 {
            if self.0.len() == MAX_CURSORS {
                self.0.pop_front();
            }
            self.0.push_back(next);
        }
        next
    }
}
