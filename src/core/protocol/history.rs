//! Replication ids, which show in which order nodes were promoted. [`super::copy`] compares their data.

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
}

impl History {
    /// Whether this is the history `id`, or continues it.
    pub fn continues(&self, id: ReplId) -> bool {
        self.id == id || self.previous == Some(id)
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

    #[test]
    fn ids_are_forty_digits() {
        assert_eq!(repl_id(&"0a".repeat(20)), Some([10; 20]));
        assert_eq!(repl_id(&"0A".repeat(20)), Some([10; 20]));
        for none in ["0".repeat(40), "1".repeat(39), "1".repeat(41), "x".repeat(40), "\u{e9}".repeat(20)] {
            assert_eq!(repl_id(&none), None, "{none}");
        }
    }
}
