//! Passwords. Only their SHA-256 is kept.

use std::fmt;

use rand::Rng;
use sha2::{Digest as _, Sha256};

use crate::protocol::hex::hex;

/// The SHA-256 of a password.
#[derive(Clone, Copy)]
pub(super) struct Digest([u8; 32]);

impl Digest {
    /// The digest of a password.
    #[must_use]
    pub(super) fn of(password: &[u8]) -> Self {
        Self(Sha256::digest(password).into())
    }

    /// Parses the 64 lower-case hexadecimal digits that rules contain.
    #[must_use]
    pub(super) fn parse(hex: &[u8]) -> Option<Self> {
        let mut bytes = [0; 32];
        if hex.len() != 64 {
            return None;
        }
        for (byte, pair) in bytes.iter_mut().zip(hex.chunks_exact(2)) {
            *byte = digit(pair[0])? << 4 | digit(pair[1])?;
        }
        Some(Self(bytes))
    }

    /// Whether both are equal. Always takes the same time, so that it reveals nothing about the password.
    #[must_use]
    pub(super) fn same(&self, other: &Self) -> bool {
        // Combines all differences. `black_box` keeps the compiler from stopping at the first one.
        std::hint::black_box(self.0.iter().zip(&other.0).fold(0, |seen, (a, b)| seen | (a ^ b))) == 0
    }
}

/// Shows the 64 hexadecimal digits.
impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex(&self.0))
    }
}

/// Debug output doesn't contain the digest: a weak password can be guessed from it.
impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Digest(..)")
    }
}

const fn digit(hex: u8) -> Option<u8> {
    match hex {
        b'0'..=b'9' => Some(hex - b'0'),
        b'a'..=b'f' => Some(hex - b'a' + 10),
        _ => None,
    }
}

/// A random password of `bits` bits, rounded up to whole hexadecimal digits.
#[must_use]
pub(super) fn generate(bits: usize) -> String {
    let digits = bits.div_ceil(4);
    let mut random = vec![0; digits.div_ceil(2)];
    rand::rng().fill_bytes(&mut random);
    let mut password = hex(&random);
    password.truncate(digits);
    password
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digests_are_formatted_and_parsed() {
        let digest = Digest::of(b"pw");
        let hex = "30c952fab122c3f9759f02a6d95c3758b246b4fee239957b2d4fee46e26170c4";
        assert_eq!(digest.to_string(), hex);
        assert!(Digest::parse(hex.as_bytes()).unwrap().same(&digest));
        assert!(!Digest::of(b"pwx").same(&digest));
        for bad in ["", &hex[1..], &hex.to_uppercase(), &format!("{hex}0"), &format!("g{}", &hex[1..])] {
            assert!(Digest::parse(bad.as_bytes()).is_none(), "{bad}");
        }
    }

    #[test]
    fn generated_passwords_have_the_requested_length() {
        for (bits, digits) in [(1, 1), (4, 1), (5, 2), (8, 2), (9, 3), (256, 64), (4096, 1024)] {
            let password = generate(bits);
            assert_eq!(password.len(), digits);
            assert!(password.bytes().all(|byte| digit(byte).is_some()));
        }
        assert_ne!(generate(256), generate(256));
    }
}
