//! Parses X.509 certificates, as far as `verify` needs it. Two kinds must be accepted that rustls rejects,
//! because OpenSSL and all data nodes accept them:
//!
//! - certificates of version 1. `openssl x509 -req` makes them if no extensions are given.
//! - a CA's own certificate, if a server or client uses it. `openssl req -x509` makes such certificates.

/// Parts of a certificate, borrowed from its DER.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Certificate<'a> {
    /// The version: 1, 2 or 3.
    pub(super) version: u8,
    /// The signed part, including its DER header.
    pub(super) signed: &'a [u8],
    /// Content of the signature's algorithm identifier.
    pub(super) signature_algorithm: &'a [u8],
    /// The signature.
    pub(super) signature: &'a [u8],
    /// Content of the issuer's name.
    pub(super) issuer: &'a [u8],
    /// Content of the subject's name.
    pub(super) subject: &'a [u8],
    /// Whether it is a CA's certificate.
    pub(super) is_ca: bool,
    /// Seconds since the Unix epoch.
    pub(super) not_before: i64,
    /// Seconds since the Unix epoch.
    pub(super) not_after: i64,
    /// The public key with its algorithm.
    pub(super) key: PublicKey<'a>,
    /// The SubjectPublicKeyInfo, including its DER header.
    pub(super) key_info: &'a [u8],
}

/// A public key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PublicKey<'a> {
    /// Content of its algorithm identifier.
    pub(super) algorithm: &'a [u8],
    /// The key's bits.
    pub(super) bits: &'a [u8],
}

const BOOLEAN: u8 = 0x01;
const INTEGER: u8 = 0x02;
const BIT_STRING: u8 = 0x03;
const OCTET_STRING: u8 = 0x04;
const OBJECT: u8 = 0x06;
const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;
const SEQUENCE: u8 = 0x30;
const VERSION: u8 = 0xa0;
const EXTENSIONS: u8 = 0xa3;

/// 2.5.29.19, basicConstraints.
const BASIC_CONSTRAINTS: &[u8] = &[0x55, 0x1d, 0x13];
/// 1.2.840.10045.2.1: a key on an elliptic curve. The curve's identifier follows.
const ELLIPTIC: &[u8] = &[0x2a, 0x86, 0x48, 0xce, 0x3d, 0x02, 0x01];
/// Supported types of keys: RSA, Ed25519, and the elliptic curves P-256, P-384 and P-521.
const SUPPORTED: [&[u8]; 5] = [
    &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x01, 0x01],
    &[0x2b, 0x65, 0x70],
    &[0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07],
    &[0x2b, 0x81, 0x04, 0x00, 0x22],
    &[0x2b, 0x81, 0x04, 0x00, 0x23],
];
/// Unsupported types of keys that OpenSSL can make, with their names.
const UNSUPPORTED: [(&[u8], &str); 6] = [
    (&[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x01, 0x0a], "RSA-PSS"),
    (&[0x2b, 0x65, 0x71], "Ed448"),
    (&[0x2a, 0x86, 0x48, 0xce, 0x38, 0x04, 0x01], "DSA"),
    (&[0x2b, 0x81, 0x04, 0x00, 0x0a], "ECDSA on the curve secp256k1"),
    (&[0x2b, 0x81, 0x04, 0x00, 0x21], "ECDSA on the curve P-224"),
    (&[0x2b, 0x24, 0x03, 0x03, 0x02, 0x08, 0x01, 0x01, 0x07], "ECDSA on the curve brainpoolP256r1"),
];

impl<'a> Certificate<'a> {
    /// Parses a certificate. None if it is invalid.
    pub(super) fn parse(der: &'a [u8]) -> Option<Self> {
        let (whole, rest) = expect(der, SEQUENCE)?;
        if !rest.is_empty() {
            return None;
        }
        let (signed_body, after) = expect(whole, SEQUENCE)?;
        let signed = &whole[..whole.len() - after.len()];
        let (signature_algorithm, after) = expect(after, SEQUENCE)?;
        let (signature, after) = expect(after, BIT_STRING)?;
        if !after.is_empty() {
            return None;
        }
        let (version, body) = version(signed_body)?;
        let (_serial, body) = expect(body, INTEGER)?;
        let (inner_algorithm, body) = expect(body, SEQUENCE)?;
        if inner_algorithm != signature_algorithm {
            return None;
        }
        let (issuer, body) = expect(body, SEQUENCE)?;
        let (validity, body) = expect(body, SEQUENCE)?;
        let (not_before, validity) = time(validity)?;
        let (not_after, validity) = time(validity)?;
        if !validity.is_empty() {
            return None;
        }
        let (subject, body) = expect(body, SEQUENCE)?;
        let (key, after) = expect(body, SEQUENCE)?;
        Some(Self {
            version,
            signed,
            signature_algorithm,
            signature: bits(signature)?,
            issuer,
            subject,
            is_ca: is_ca(after).unwrap_or(false),
            not_before,
            not_after,
            key: PublicKey::parse(key)?,
            key_info: &body[..body.len() - after.len()],
        })
    }
}

impl<'a> PublicKey<'a> {
    /// Parses the content of a SubjectPublicKeyInfo.
    pub(super) fn parse(content: &'a [u8]) -> Option<Self> {
        let (algorithm, rest) = expect(content, SEQUENCE)?;
        let (key, rest) = expect(rest, BIT_STRING)?;
        if rest.is_empty() { Some(Self { algorithm, bits: bits(key)? }) } else { None }
    }

    /// Parses a SubjectPublicKeyInfo.
    pub(super) fn from_info(info: &'a [u8]) -> Option<Self> {
        Self::parse(expect(info, SEQUENCE)?.0)
    }

    /// The name of the key's type, if that isn't supported.
    pub(super) fn unsupported_kind(&self) -> Option<&'static str> {
        let (kind, rest) = expect(self.algorithm, OBJECT)?;
        let kind =
            if kind == ELLIPTIC { expect(rest, OBJECT).map_or(kind, |(curve, _)| curve) } else { kind };
        if SUPPORTED.contains(&kind) {
            return None;
        }
        let named = UNSUPPORTED.iter().find(|(known, _)| *known == kind);
        Some(named.map_or("an unknown algorithm or curve", |(_, name)| name))
    }
}

/// Whether the extensions say that this is a CA's certificate. `rest` is the part of the certificate after
/// the key.
fn is_ca(mut rest: &[u8]) -> Option<bool> {
    // Two optional identifiers, which are hardly ever used, may come first.
    while *rest.first()? != EXTENSIONS {
        (_, rest) = expect(rest, *rest.first()?)?;
    }
    let (tagged, _) = expect(rest, EXTENSIONS)?;
    let (mut extensions, _) = expect(tagged, SEQUENCE)?;
    while !extensions.is_empty() {
        let (extension, others) = expect(extensions, SEQUENCE)?;
        extensions = others;
        let (name, value) = expect(extension, OBJECT)?;
        if name == BASIC_CONSTRAINTS {
            let value = expect(value, BOOLEAN).map_or(value, |(_critical, value)| value);
            let (constraints, _) = expect(expect(value, OCTET_STRING)?.0, SEQUENCE)?;
            return Some(expect(constraints, BOOLEAN)?.0 == [0xff]);
        }
    }
    None
}

fn version(body: &[u8]) -> Option<(u8, &[u8])> {
    if body.first() != Some(&VERSION) {
        return Some((1, body));
    }
    let (tagged, rest) = expect(body, VERSION)?;
    let (number, inner) = expect(tagged, INTEGER)?;
    match (number, inner) {
        ([number @ 0..=2], []) => Some((number + 1, rest)),
        _ => None,
    }
}

/// The content of the first element, which must have this tag, and the rest of the input.
fn expect(input: &[u8], tag: u8) -> Option<(&[u8], &[u8])> {
    let (&first, rest) = input.split_first()?;
    if first != tag {
        return None;
    }
    let (&short, rest) = rest.split_first()?;
    let (length, rest) = match short {
        0..=0x7f => (usize::from(short), rest),
        0x81..=0x83 => {
            let (digits, rest) = rest.split_at_checked(usize::from(short & 0x7f))?;
            (digits.iter().fold(0, |length, &digit| (length << 8) | usize::from(digit)), rest)
        }
        _ => return None,
    };
    rest.split_at_checked(length)
}

/// A bit string of whole bytes.
fn bits(content: &[u8]) -> Option<&[u8]> {
    match content.split_first()? {
        (0, bits) => Some(bits),
        _ => None,
    }
}

/// A UTCTime or GeneralizedTime that ends in `Z`, in seconds since the Unix epoch.
fn time(input: &[u8]) -> Option<(i64, &[u8])> {
    let digits = match *input.first()? {
        UTC_TIME => 2,
        GENERALIZED_TIME => 4,
        _ => return None,
    };
    let (text, rest) = expect(input, *input.first()?)?;
    let text = std::str::from_utf8(text).ok()?.strip_suffix('Z')?;
    if text.len() != digits + 10 || !text.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let number = |from: usize, to: usize| text.get(from..to).and_then(|part| part.parse::<i16>().ok());
    let year = match number(0, digits)? {
        short @ 0..=49 if digits == 2 => 2000 + short,
        short if digits == 2 => 1900 + short,
        long => long,
    };
    let part = |n: usize| number(digits + 2 * n, digits + 2 * n + 2).and_then(|part| i8::try_from(part).ok());
    let civil = jiff::civil::DateTime::new(year, part(0)?, part(1)?, part(2)?, part(3)?, part(4)?, 0).ok()?;
    let stamp = civil.to_zoned(jiff::tz::TimeZone::UTC).ok()?.timestamp().as_second();
    Some((stamp, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_of_both_kinds_are_read() {
        assert_eq!(time(b"\x17\x0d700101000001Z").unwrap().0, 1);
        assert_eq!(time(b"\x17\x0d491231235959Zrest"), Some((2_524_607_999, &b"rest"[..])));
        assert_eq!(time(b"\x18\x0f20501231235959Z").unwrap().0, 2_556_143_999);
        for bad in [
            &b"\x17\x0d70010100000aZ"[..],
            b"\x17\x0c7001010000Z",
            b"\x17\x0d701301000000Z",
            b"\x02\x01\x00",
            b"",
        ] {
            assert_eq!(time(bad), None, "{bad:?}");
        }
    }

    #[test]
    fn lengths_never_reach_beyond_the_input() {
        assert_eq!(expect(b"\x30\x02ab!", SEQUENCE), Some((&b"ab"[..], &b"!"[..])));
        assert_eq!(expect(b"\x30\x81\x02ab", SEQUENCE), Some((&b"ab"[..], &b""[..])));
        for bad in [
            &b"\x30\x03ab"[..],
            b"\x30\x84\xff\xff\xff\xff",
            b"\x30\x83\xff\xff\xff",
            b"\x30\x80",
            b"\x30",
            b"",
        ] {
            assert_eq!(expect(bad, SEQUENCE), None, "{bad:?}");
        }
    }

    #[test]
    fn invalid_certificates_are_rejected() {
        for garbage in [&b""[..], b"\x30\x00", b"\x30\x06\x30\x00\x30\x00\x03\x00", &[0xff; 64]] {
            assert_eq!(Certificate::parse(garbage), None);
        }
    }
}
