//! Batches requests to save: one write runs at a time and covers all requests made before it began.

use std::cell::Cell;

use crate::types::ids::SaveNo;

/// The last request that waits, and whether a write runs.
#[derive(Debug, Default)]
pub(crate) struct Batch {
    wanted: Cell<Option<SaveNo>>,
    writing: Cell<bool>,
}

impl Batch {
    /// Notes a request. Returns true if no writer runs: the caller must start one.
    pub(crate) fn request(&self, save: SaveNo) -> bool {
        self.wanted.set(Some(self.wanted.get().map_or(save, |wanted| wanted.max(save))));
        !self.writing.replace(true)
    }

    /// The last request that the next write covers. None if no request waits: the writer must end.
    pub(crate) fn take(&self) -> Option<SaveNo> {
        let upto = self.wanted.take();
        if upto.is_none() {
            self.writing.set(false);
        }
        upto
    }

    /// Whether a write runs or waits.
    pub(crate) fn busy(&self) -> bool {
        self.writing.get()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_during_a_write_share_the_next_one() {
        let batch = Batch::default();
        assert!(batch.request(SaveNo(1)));
        assert!(batch.busy());
        assert_eq!(batch.take(), Some(SaveNo(1)));
        assert!(!batch.request(SaveNo(2)), "one writer only");
        assert!(!batch.request(SaveNo(3)));
        assert_eq!(batch.take(), Some(SaveNo(3)));
        assert_eq!(batch.take(), None);
        assert!(!batch.busy());
        assert!(batch.request(SaveNo(4)), "a new writer must be started");
    }
}
