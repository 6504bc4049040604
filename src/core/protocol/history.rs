//! Replication histories: whether a data node continues the data of another one.

/// A replication id, Redis's `master_replid`.
#[doc(hidden)]
pub type ReplId = [u8; 20];

/// What INFO reports about a node's data set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct History {
    pub id: ReplId,
    /// The history that this one continues (`master_replid2`).
    pub previous: Option<ReplId>,
    /// Replication offset.
    pub offset: u64,
    /// Number of keys in all databases.
    pub keys: u64,
    /// Whether the process loads its data again when it starts: it has an append-only file, or has loaded a
    /// snapshot.
    pub persistent: bool,
}

impl History {
    /// Whether this is the history `id`, or continues it.
    pub fn continues(&self, id: ReplId) -> bool {
        self.id == id || self.previous == Some(id)
    }

    /// Whether a restarted primary lost most of the replica's data: it started empty or with an old snapshot,
    /// and the replica has not synchronized with it yet.
    pub fn lacks_most(&self, replica: &Self) -> bool {
        self.id != replica.id && self.offset <= replica.offset && self.keys.saturating_mul(2) < replica.keys
    }

    /// Whether a restarted primary lost data that the replica holds. A primary that loaded an append-only
    /// file has a new history, but as many keys.
    pub fn lacks(&self, replica: &Self) -> bool {
        let read_back = self.persistent && self.keys >= replica.keys;
        !self.continues(replica.id) && self.offset < replica.offset && !read_back
    }
}

/// Parses 40 hexadecimal digits. Redis shows "no history" as zeros, which is `None`.
#[doc(hidden)]
pub fn repl_id(text: &str) -> Option<ReplId> {
    let mut id = ReplId::default();
    if text.len() != 2 * id.len() {
        return None;
    }
    for (byte, digits) in id.iter_mut().zip(text.as_bytes().chunks_exact(2)) {
        let digit =
            |at: usize| char::from(digits[at]).to_digit(16).and_then(|digit| u8::try_from(digit).ok());
        *byte = digit(0)? << 4 | digit(1)?;
    }
    Some(id).filter(|id| *id != ReplId::default())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history(id: u8, offset: u64, keys: u64) -> History {
        History { id: [id; 20], previous: None, offset, keys, persistent: false }
    }

    #[test]
    fn ids_are_forty_digits() {
        assert_eq!(repl_id(&"0a".repeat(20)), Some([10; 20]));
        assert_eq!(repl_id(&"0A".repeat(20)), Some([10; 20]));
        for none in ["0".repeat(40), "1".repeat(39), "1".repeat(41), "x".repeat(40), "\u{e9}".repeat(20)] {
            assert_eq!(repl_id(&none), None, "{none}");
        }
    }

    #[test]
    fn a_lower_offset_in_another_history_is_a_loss() {
        let replica = history(1, 100, 5);
        assert!(history(2, 0, 0).lacks(&replica));
        assert!(!history(2, 100, 0).lacks(&replica), "its offset is not lower");
        assert!(!history(1, 0, 0).lacks(&replica), "the same history");
        assert!(
            !History { previous: Some([1; 20]), ..history(2, 50, 0) }.lacks(&replica),
            "it continues the replica's history"
        );
    }

    #[test]
    fn an_empty_primary_lacks_most_until_a_replica_copies_it() {
        let replica = history(1, 100, 5);
        assert!(history(2, 0, 0).lacks_most(&replica));
        assert!(history(2, 0, 2).lacks_most(&replica), "clients have written again");
        assert!(!history(2, 0, 3).lacks_most(&replica), "some keys have expired");
        assert!(!history(1, 0, 0).lacks_most(&replica), "the replica follows this process");
        assert!(!history(2, 101, 0).lacks_most(&replica), "it received the deletion of all keys");
        assert!(!history(2, 0, 0).lacks_most(&history(1, 100, 0)), "the replica is empty");
    }

    #[test]
    fn data_that_was_loaded_from_a_file_is_not_lost() {
        let replica = history(1, 100, 5);
        let back = History { persistent: true, ..history(2, 0, 5) };
        assert!(!back.lacks(&replica));
        assert!(History { keys: 4, ..back }.lacks(&replica));
        assert!(
            History { persistent: false, ..back }.lacks(&replica),
            "nothing was loaded: clients have written again"
        );
    }
}
