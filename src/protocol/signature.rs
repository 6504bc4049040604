//! Signs the messages between daemons that have a common key: HMAC-SHA256 (RFC 2104) in hexadecimal digits,
//! appended to the text after a comma.
//!
//! A signed hello has nine fields; Sentinels ignore every hello that doesn't have eight. There is no sequence
//! number. If an attacker records a message and sends it again later, it changes nothing, because the daemons
//! already know its epoch or a later one.

use sha2::{Digest as _, Sha256};

use super::hex::hex;

/// Block size of SHA-256, in bytes.
const BLOCK: usize = 64;

/// Appends the signature to `text`. The signature also covers `about`, which the receiver knows.
pub(crate) fn sign(key: &str, about: &str, text: &str) -> String {
    format!("{text},{}", signature(key, about, text))
}

/// The `about` for the signature of a vote request. The signed text itself is the candidate's id.
pub(crate) fn vote(host: &str, port: &str, epoch: &str) -> String {
    format!("vote {host} {port} {epoch}")
}

/// Returns the text without its signature, if the signature is valid.
pub(crate) fn verify<'a>(key: &str, about: &str, signed: &'a str) -> Option<&'a str> {
    let (text, given) = signed.rsplit_once(',')?;
    let expected = signature(key, about, text);
    // The comparison always takes the same time, so that an attacker can't find the signature digit by digit.
    let differs =
        expected.bytes().zip(given.bytes()).fold(0, |differs, (one, other)| differs | (one ^ other));
    (given.len() == expected.len() && differs == 0).then_some(text)
}

fn signature(key: &str, about: &str, text: &str) -> String {
    // With the length in front, no other pair of `about` and `text` gives the same message.
    let message = format!("{} {about} {text}", about.len());
    hex(&hmac(key.as_bytes(), message.as_bytes()))
}

/// HMAC-SHA256 (RFC 2104).
pub(crate) fn hmac(key: &[u8], message: &[u8]) -> [u8; 32] {
    let mut block = [0; BLOCK];
    let hashed: [u8; 32];
    let key = if key.len() > BLOCK {
        hashed = Sha256::digest(key).into();
        &hashed[..]
    } else {
        key
    };
    block.iter_mut().zip(key).for_each(|(byte, key)| *byte = *key);
    let inner = Sha256::new().chain_update(block.map(|byte| byte ^ 0x36)).chain_update(message).finalize();
    Sha256::new().chain_update(block.map(|byte| byte ^ 0x5c)).chain_update(inner).finalize().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 4231, cases 2 and 6.
    #[test]
    fn hmac_gives_the_results_of_rfc_4231() {
        assert_eq!(
            hex(&hmac(b"Jefe", b"what do ya want for nothing?")),
            "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843"
        );
        assert_eq!(
            hex(&hmac(&[0xaa; 131], b"Test Using Larger Than Block-Size Key - Hash Key First")),
            "60e431591ee0b67f0d8a26aacbf5b77f8e0bc6213728c5140546040f0ee37f54"
        );
    }

    #[test]
    fn only_the_same_text_and_key_are_valid() {
        let signed = sign("key", "about", "a,b,c");
        assert_eq!(verify("key", "about", &signed), Some("a,b,c"));
        assert_eq!(verify("other", "about", &signed), None);
        assert_eq!(verify("key", "else", &signed), None);
        assert_eq!(verify("key", "about", &signed.replace("b", "x")), None);
        assert_eq!(verify("key", "about", "a,b,c"), None);
        assert_eq!(verify("key", "about", "a,b,"), None);
        assert_eq!(verify("key", "about", &signed[..signed.len() - 1]), None);
    }
}
