//! Signs the messages between daemons that have a common key: HMAC-SHA256 (RFC 2104) in hexadecimal digits,
//! appended to the text after a comma.
//!
//! A signed hello has nine fields; Sentinels ignore every hello that doesn't have eight. There is no sequence
//! number. If an attacker records a message and sends it again later, it changes nothing, because the daemons
//! already know its epoch or a later one.

use hmac::{Hmac, Mac as _};
use sha2::Sha256;

use super::hex::hex;

type Signer = Hmac<Sha256>;

/// Appends the signature to `text`. The signature also covers `about`, which the receiver knows.
pub fn sign(key: &str, about: &str, text: &str) -> String {
    format!("{text},{}", hex(&signer(key, about, text).finalize().into_bytes()))
}

/// The `about` for the signature of a vote request. The signed text itself is the candidate's id.
pub fn vote(host: &str, port: &str, epoch: &str) -> String {
    format!("vote {host} {port} {epoch}")
}

/// Returns the text without its signature, if the signature is valid.
pub fn verify<'a>(key: &str, about: &str, signed: &'a str) -> Option<&'a str> {
    let (text, given) = signed.rsplit_once(',')?;
    // The comparison always takes the same time, so that an attacker can't find the signature digit by digit.
    signer(key, about, text).verify_slice(&from_hex(given)?).is_ok().then_some(text)
}

fn signer(key: &str, about: &str, text: &str) -> Signer {
    // With the length in front, no other pair of `about` and `text` gives the same message.
    hmac(key.as_bytes(), format!("{} {about} {text}", about.len()).as_bytes())
}

fn hmac(key: &[u8], message: &[u8]) -> Signer {
    #[expect(clippy::expect_used, reason = "the error exists for other algorithms")]
    Signer::new_from_slice(key).expect("HMAC takes keys of any length").chain_update(message)
}

/// The bytes of a text that [`hex`] has written.
fn from_hex(text: &str) -> Option<Vec<u8>> {
    let byte = |at| u8::from_str_radix(text.get(at..at + 2)?, 16).ok();
    let bytes: Vec<u8> = (0..text.len()).step_by(2).map(byte).collect::<Option<_>>()?;
    (hex(&bytes) == text).then_some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 4231, cases 2 and 6.
    #[test]
    fn hmac_gives_the_results_of_rfc_4231() {
        assert_eq!(
            hex(&hmac(b"Jefe", b"what do ya want for nothing?").finalize().into_bytes()),
            "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843"
        );
        assert_eq!(
            hex(&hmac(&[0xaa; 131], b"Test Using Larger Than Block-Size Key - Hash Key First")
                .finalize()
                .into_bytes()),
            "60e431591ee0b67f0d8a26aacbf5b77f8e0bc6213728c5140546040f0ee37f54"
        );
    }

    /// Daemons of other versions must accept it.
    #[test]
    fn the_signature_keeps_its_form() {
        let digits = "b829fac767ce6572d5ec88c9aa465008c2124cda457e091ddbd1cd18b272878a";
        assert_eq!(sign("key", "about", "a,b,c"), format!("a,b,c,{digits}"));
        assert_eq!(verify("key", "about", &format!("a,b,c,{}", digits.to_uppercase())), None);
        assert_eq!(verify("key", "about", &format!("a,b,c,{}", &digits[..32])), None);
        assert_eq!(verify("key", "about", "a,b,c,aé0"), None);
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
