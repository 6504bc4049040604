//! The parts of X.509 certificates that `verify` needs. Two kinds must be accepted that rustls rejects,
//! because OpenSSL and all data nodes accept them:
//!
//! - certificates of version 1. `openssl x509 -req` makes them if no extensions are given.
//! - a CA's own certificate, if a server or client uses it. `openssl req -x509` makes such certificates.

use x509_cert::der::asn1::{AnyRef, BitStringRef, ObjectIdentifier};
use x509_cert::der::oid::AssociatedOid as _;
use x509_cert::der::{Decode as _, Reader as _, SliceReader, Tag, Tagged as _};
use x509_cert::ext::Extensions;
use x509_cert::ext::pkix::BasicConstraints;
use x509_cert::time::Time;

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

/// A key on an elliptic curve. The curve's identifier follows.
const ELLIPTIC: &str = "1.2.840.10045.2.1";
/// Supported types of keys: RSA, Ed25519, and the elliptic curves P-256, P-384 and P-521.
const SUPPORTED: [&str; 5] =
    ["1.2.840.113549.1.1.1", "1.3.101.112", "1.2.840.10045.3.1.7", "1.3.132.0.34", "1.3.132.0.35"];
/// Unsupported types of keys that OpenSSL can make, with their names.
const UNSUPPORTED: [(&str, &str); 6] = [
    ("1.2.840.113549.1.1.10", "RSA-PSS"),
    ("1.3.101.113", "Ed448"),
    ("1.2.840.10040.4.1", "DSA"),
    ("1.3.132.0.10", "ECDSA on the curve secp256k1"),
    ("1.3.132.0.33", "ECDSA on the curve P-224"),
    ("1.3.36.3.3.2.8.1.1.7", "ECDSA on the curve brainpoolP256r1"),
];

impl<'a> Certificate<'a> {
    /// Parses a certificate. None if it is invalid.
    pub(super) fn parse(der: &'a [u8]) -> Option<Self> {
        // Signatures and names are compared as they were received. Encoding them again could change their bytes.
        let [signed, signature_algorithm, signature] = elements(content(der)?)?[..] else { return None };
        let fields = elements(content(signed)?)?;
        // The version is optional, and precedes the serial number.
        let has_version = AnyRef::from_der(fields.first()?).ok()?.tag().is_context_specific();
        let version = if has_version { u8::from_der(content(fields[0])?).ok()? } else { 0 };
        let [_serial, algorithm, issuer, validity, subject, key_info, ref rest @ ..] =
            fields[usize::from(has_version)..]
        else {
            return None;
        };
        let [not_before, not_after] = elements(content(validity)?)?[..] else { return None };
        let is_valid = version <= 2
            && algorithm == signature_algorithm
            && [der, signed, issuer, validity, subject, key_info].into_iter().all(is_sequence);
        is_valid.then_some(Self {
            version: version.saturating_add(1),
            signed,
            signature_algorithm: content(signature_algorithm)?,
            signature: bits(signature)?,
            issuer: content(issuer)?,
            subject: content(subject)?,
            is_ca: rest.last().is_some_and(|extensions| is_ca(extensions) == Some(true)),
            not_before: seconds(not_before)?,
            not_after: seconds(not_after)?,
            key: PublicKey::from_info(key_info)?,
            key_info,
        })
    }
}

impl<'a> PublicKey<'a> {
    /// Parses the content of a SubjectPublicKeyInfo.
    pub(super) fn parse(info: &'a [u8]) -> Option<Self> {
        let [algorithm, key] = elements(info)?[..] else { return None };
        Some(Self { algorithm: content(algorithm)?, bits: bits(key)? })
    }

    /// Parses a SubjectPublicKeyInfo.
    pub(super) fn from_info(info: &'a [u8]) -> Option<Self> {
        Self::parse(content(info)?)
    }

    /// The name of the key's type, if that isn't supported.
    pub(super) fn unsupported_kind(&self) -> Option<&'static str> {
        let parts = elements(self.algorithm)?;
        let identifier = |at: usize| Some(<ObjectIdentifier>::from_der(parts.get(at)?).ok()?.to_string());
        let kind = identifier(0)?;
        let kind = if kind == ELLIPTIC { identifier(1).unwrap_or(kind) } else { kind };
        if SUPPORTED.contains(&kind.as_str()) {
            return None;
        }
        let named = UNSUPPORTED.iter().find(|(known, _)| *known == kind);
        Some(named.map_or("an unknown algorithm or curve", |(_, name)| name))
    }
}

/// Whether the extensions say that this is a CA's certificate.
fn is_ca(extensions: &[u8]) -> Option<bool> {
    let extensions = Extensions::from_der(content(extensions)?).ok()?;
    let found = extensions.iter().find(|extension| extension.extn_id == BasicConstraints::OID)?;
    Some(BasicConstraints::from_der(found.extn_value.as_bytes()).ok()?.ca)
}

/// Seconds since the Unix epoch. Earlier times, which the library refuses, count as 0: Go writes the year 1 if a
/// certificate's start is not set.
fn seconds(time: &[u8]) -> Option<i64> {
    if let Ok(time) = Time::from_der(time) {
        return i64::try_from(time.to_unix_duration().as_secs()).ok();
    }
    let time = AnyRef::from_der(time).ok()?;
    let years = if time.tag() == Tag::UtcTime { "50".."70" } else { "0000".."1970" };
    years.contains(&str::from_utf8(time.value()).ok()?).then_some(0)
}

fn is_sequence(element: &[u8]) -> bool {
    AnyRef::from_der(element).is_ok_and(|element| element.tag() == Tag::Sequence)
}

/// An element without its header.
fn content(element: &[u8]) -> Option<&[u8]> {
    Some(AnyRef::from_der(element).ok()?.value())
}

/// The elements in the content of a sequence, each with its header.
fn elements(content: &[u8]) -> Option<Vec<&[u8]>> {
    let mut reader = SliceReader::new(content).ok()?;
    std::iter::from_fn(|| (!reader.is_finished()).then(|| reader.tlv_bytes().ok())).collect()
}

/// A bit string of whole bytes.
fn bits(element: &[u8]) -> Option<&[u8]> {
    BitStringRef::from_der(element).ok()?.as_bytes()
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, IsCa, KeyPair, PublicKeyData as _, date_time_ymd};

    use super::*;

    fn self_signed(key: &KeyPair, is_ca: IsCa) -> Vec<u8> {
        let mut params = CertificateParams::default();
        // RFC 5280 allows 20 bytes, and has another type for times from 2050 on.
        params.serial_number = Some(vec![0x55; 32].into());
        (params.not_before, params.not_after) = (date_time_ymd(1970, 1, 2), date_time_ymd(2051, 1, 1));
        params.is_ca = is_ca;
        params.self_signed(key).unwrap().der().to_vec()
    }

    #[test]
    fn the_parts_are_read_also_with_a_long_serial_number() {
        let key = KeyPair::generate().unwrap();
        let der = self_signed(&key, IsCa::Ca(rcgen::BasicConstraints::Constrained(0)));
        let parsed = Certificate::parse(&der).unwrap();
        assert_eq!((parsed.version, parsed.is_ca), (3, true));
        assert_eq!((parsed.not_before, parsed.not_after), (86_400, 2_556_144_000));
        assert_eq!((parsed.issuer, parsed.key.bits), (parsed.subject, key.der_bytes()));
        assert_eq!(parsed.key_info, key.subject_public_key_info());
        assert_eq!(parsed.key.unsupported_kind(), None);
        assert!(!Certificate::parse(&self_signed(&key, IsCa::NoCa)).unwrap().is_ca);
    }

    #[test]
    fn a_certificate_may_be_valid_from_before_1970() {
        for year in [1, 1949, 1950, 1969] {
            let mut params = CertificateParams::default();
            params.not_before = date_time_ymd(year, 12, 31);
            let certificate = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
            assert_eq!(Certificate::parse(certificate.der()).unwrap().not_before, 0, "{year}");
        }
    }

    #[test]
    fn invalid_certificates_are_rejected() {
        for garbage in [&b""[..], b"\x30\x00", b"\x30\x06\x30\x00\x30\x00\x03\x00", &[0xff; 64]] {
            assert_eq!(Certificate::parse(garbage), None);
        }
        let der = self_signed(&KeyPair::generate().unwrap(), IsCa::NoCa);
        assert!((0..der.len()).all(|length| Certificate::parse(&der[..length]).is_none()));
        assert_eq!(Certificate::parse(&[&der[..], &[0]].concat()), None);
    }
}
