//! The process's only source of random numbers.

use crate::protocol::hex::hex;

/// A seed for the engine's random number generator.
#[must_use]
pub fn seed() -> u64 {
    rand::random()
}

/// A new random id of 40 lower-case hex digits.
#[must_use]
pub fn hex40() -> String {
    hex(&rand::random::<[u8; 20]>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_draws_differ() {
        assert_ne!(seed(), seed());
        let id = hex40();
        assert_eq!(id.len(), 40);
        assert!(id.bytes().all(|b| b.is_ascii_digit() || (b'a'..=b'f').contains(&b)));
        assert_ne!(id, hex40());
    }
}
