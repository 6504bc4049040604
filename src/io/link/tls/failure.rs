//! Explains why a TLS connection failed, and what to correct.

use std::fmt;
use std::io::{self, ErrorKind};

use rustls::{AlertDescription, CertificateError, Error};

/// A TLS connection failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The reason. "It" is the other side.
    pub cause: String,
    /// Whether the other side answered during the handshake.
    pub alive: bool,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TLS: {}", self.cause)
    }
}

impl std::error::Error for Failure {}

impl Failure {
    /// The TLS failure behind an error of a connection. None if TLS isn't the reason.
    pub fn of(error: &io::Error) -> Option<Self> {
        let inner = error.get_ref()?;
        if let Some(failure) = inner.downcast_ref::<Self>() {
            return Some(failure.clone());
        }
        let error = inner.downcast_ref::<Error>()?;
        Some(Self { cause: cause(error), alive: true })
    }

    /// Converts an error of a handshake that this side started. A connection that is closed during the
    /// handshake also counts as a TLS failure.
    pub(crate) fn in_handshake(error: io::Error) -> io::Error {
        let closed = matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset);
        if !closed || Self::of(&error).is_some() {
            return error;
        }
        Self::silent(
            "it closed the connection during the handshake; does it speak TLS on this port?",
            error.kind(),
        )
    }

    /// The other side didn't answer a handshake that this side started.
    pub(crate) fn unanswered() -> io::Error {
        Self::silent("it does not answer the handshake; does it speak TLS on this port?", ErrorKind::TimedOut)
    }

    fn silent(cause: &str, kind: ErrorKind) -> io::Error {
        io::Error::new(kind, Self { cause: cause.to_owned(), alive: false })
    }
}

// Enums of rustls, which may get more variants at any time.
#[allow(clippy::wildcard_enum_match_arm)]
fn cause(error: &Error) -> String {
    use AlertDescription as Alert;
    let text = match error {
        Error::InvalidCertificate(error) => return certificate_cause(error),
        Error::NoCertificatesPresented => "it sends no certificate, but 'tls-auth-clients' requires one",
        Error::AlertReceived(alert) => match alert {
            Alert::UnknownCA => {
                "it does not trust this Sentinel's certificate; its CA certificates must include the one that signed it"
            }
            Alert::CertificateExpired => "it rejects this Sentinel's certificate as expired",
            Alert::BadCertificate | Alert::UnsupportedCertificate | Alert::CertificateUnknown => {
                "it does not accept this Sentinel's certificate"
            }
            Alert::CertificateRequired | Alert::NoCertificate => {
                "it requires a certificate, but this Sentinel has none; set 'tls-cert-file' and 'tls-key-file'"
            }
            Alert::HandshakeFailure | Alert::ProtocolVersion | Alert::InsufficientSecurity => NOTHING_COMMON,
            // One text for all unknown numbers: a client could otherwise exhaust the number of different
            // warnings.
            Alert::Unknown(_) => "it closed the connection with an unknown alert",
            alert => return format!("it closed the connection with the alert {alert:?}"),
        },
        Error::PeerIncompatible(_) => NOTHING_COMMON,
        Error::InvalidMessage(_) => "it does not speak TLS on this port",
        Error::InappropriateMessage { .. }
        | Error::InappropriateHandshakeMessage { .. }
        | Error::PeerMisbehaved(_) => "it violates the TLS protocol",
        error => return error.to_string(),
    };
    text.to_owned()
}

const NOTHING_COMMON: &str = "the two sides have no common TLS version, cipher or type of certificate";

#[allow(clippy::wildcard_enum_match_arm)]
fn certificate_cause(error: &CertificateError) -> String {
    let text = match error {
        CertificateError::UnknownIssuer => {
            "its certificate is not signed by a CA of 'tls-ca-cert-file' or 'tls-ca-cert-dir'"
        }
        CertificateError::BadSignature => {
            "its certificate's CA has the same name as the CA in 'tls-ca-cert-file', but a different key"
        }
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => "its certificate has expired",
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "its certificate is not valid yet; compare the clocks of both machines"
        }
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
            "its certificate may not be used for this purpose (see its extendedKeyUsage)"
        }
        CertificateError::UnsupportedSignatureAlgorithmContext { .. }
        | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            "its certificate is signed with an algorithm that is not supported, such as RSA-PSS or Ed448"
        }
        error => return format!("its certificate can't be used: {error}"),
    };
    text.to_owned()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn tls_failures_are_distinguished_from_other_errors() {
        let of = |error| Failure::of(&io::Error::new(ErrorKind::InvalidData, error));
        let expired = of(Error::InvalidCertificate(CertificateError::Expired)).unwrap();
        assert_eq!((expired.cause.as_str(), expired.alive), ("its certificate has expired", true));
        assert!(
            of(Error::AlertReceived(AlertDescription::UnknownCA)).unwrap().cause.contains("does not trust")
        );
        let alerts = (100..=255).map(|number| Error::AlertReceived(AlertDescription::from(number)));
        let causes: BTreeSet<_> = alerts.filter_map(of).map(|failure| failure.cause).collect();
        assert!(causes.len() < 20, "one client could cause too many different warnings: {causes:?}");
        assert_eq!(Failure::of(&io::Error::from_raw_os_error(104)), None);
        let reset = Failure::in_handshake(io::Error::from_raw_os_error(104));
        assert!(!Failure::of(&reset).unwrap().alive);
        assert_eq!(Failure::of(&Failure::in_handshake(io::Error::from_raw_os_error(111))), None);
    }
}
