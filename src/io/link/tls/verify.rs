//! Verifies that certificates are signed by the configured CA. Names in them aren't checked.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms};
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme,
};

use super::certificate::{Certificate, PublicKey};

/// Longest chain from the other side's certificate to a trusted one.
const LONGEST_CHAIN: usize = 4;
/// How many of the received intermediate certificates are used. Each can cost one signature check per link of
/// the chain, before the other side is authenticated.
const MAX_INTERMEDIATES: usize = 8;

/// Accepts every certificate that the CA has signed and that is valid now. Also accepts certificates of
/// version 1 and the CA's own certificate, which rustls rejects.
#[derive(Debug)]
pub struct CaVerifier {
    roots: Arc<RootCertStore>,
    algorithms: WebPkiSupportedAlgorithms,
    /// Verifies the certificates of clients, except those of version 1 or of a CA.
    clients: Arc<dyn ClientCertVerifier>,
    mandatory: bool,
    /// Certificates of servers that are accepted without further checks.
    pinned: Vec<CertificateDer<'static>>,
}

impl CaVerifier {
    /// A verifier that trusts `roots`. Clients must send a certificate.
    ///
    /// # Errors
    /// `roots` is empty.
    pub fn new(roots: RootCertStore, provider: &Arc<CryptoProvider>) -> Result<Self, Error> {
        let roots = Arc::new(roots);
        let clients = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone())
            .build()
            .map_err(|error| Error::General(error.to_string()))?;
        Ok(Self {
            roots,
            algorithms: provider.signature_verification_algorithms,
            clients,
            mandatory: true,
            pinned: Vec::new(),
        })
    }

    /// Also accepts clients without a certificate.
    #[must_use]
    pub fn optional(self) -> Self {
        Self { mandatory: false, ..self }
    }

    /// Also accepts a server whose certificate is in `pinned`, even if it has expired.
    #[must_use]
    pub fn with_pinned(self, pinned: Vec<CertificateDer<'static>>) -> Self {
        Self { pinned, ..self }
    }

    /// Verifies a certificate of version 1 or of a CA. `None` for all others, which rustls verifies.
    fn check_v1_or_ca(
        &self,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Option<Result<(), Error>> {
        let certificate = Certificate::parse(der)?;
        let between = intermediates.iter().take(MAX_INTERMEDIATES);
        let between: Vec<_> = between.filter_map(|der| Certificate::parse(der)).collect();
        (certificate.version == 1 || certificate.is_ca)
            .then(|| self.check_chain(certificate, &between, now).map_err(Error::InvalidCertificate))
    }

    /// Follows the chain of issuers until it reaches a trusted one. Each step uses the first issuer that
    /// matches, so the number of steps is limited however many certificates are received.
    fn check_chain<'c>(
        &self,
        mut certificate: Certificate<'c>,
        between: &[Certificate<'c>],
        now: UnixTime,
    ) -> Result<(), CertificateError> {
        let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
        for _ in 0..LONGEST_CHAIN {
            if now < certificate.not_before {
                return Err(CertificateError::NotValidYet);
            }
            if now > certificate.not_after {
                return Err(CertificateError::Expired);
            }
            let mut issuing_roots =
                self.roots.roots.iter().filter(|root| root.subject.as_ref() == certificate.issuer);
            let is_root_known = issuing_roots.clone().next().is_some();
            let is_signed = issuing_roots.any(|root| {
                let key = PublicKey::parse(root.subject_public_key_info.as_ref());
                key.is_some_and(|key| self.is_signed_by(&certificate, &key))
            });
            if is_signed {
                return Ok(());
            }
            let issuer = between.iter().find(|issuer| {
                issuer.is_ca
                    && issuer.subject == certificate.issuer
                    && self.is_signed_by(&certificate, &issuer.key)
            });
            match issuer {
                Some(issuer) => certificate = *issuer,
                None if is_root_known => return Err(CertificateError::BadSignature),
                None => return Err(CertificateError::UnknownIssuer),
            }
        }
        Err(CertificateError::UnknownIssuer)
    }

    fn is_signed_by(&self, certificate: &Certificate<'_>, key: &PublicKey<'_>) -> bool {
        self.algorithms.all.iter().any(|algorithm| {
            algorithm.signature_alg_id().as_ref() == certificate.signature_algorithm
                && algorithm.public_key_alg_id().as_ref() == key.algorithm
                && algorithm.verify_signature(key.bits, certificate.signed, certificate.signature).is_ok()
        })
    }

    /// Verifies the signature of a TLS 1.2 handshake with the key of a version 1 certificate.
    fn check_v1_tls12(
        &self,
        message: &[u8],
        certificate: &Certificate<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let verified = self
            .algorithms
            .mapping
            .iter()
            .filter(|(scheme, _)| *scheme == signed.scheme)
            .flat_map(|(_, algorithms)| algorithms.iter())
            .any(|algorithm| {
                algorithm.public_key_alg_id().as_ref() == certificate.key.algorithm
                    && algorithm.verify_signature(certificate.key.bits, message, signed.signature()).is_ok()
            });
        if verified {
            Ok(HandshakeSignatureValid::assertion())
        } else {
            Err(Error::InvalidCertificate(CertificateError::BadSignature))
        }
    }

    fn tls12(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match Certificate::parse(der) {
            Some(certificate) if certificate.version == 1 => {
                self.check_v1_tls12(message, &certificate, signed)
            }
            Some(_) | None => rustls::crypto::verify_tls12_signature(message, der, signed, &self.algorithms),
        }
    }

    fn tls13(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match Certificate::parse(der) {
            Some(certificate) if certificate.version == 1 => {
                rustls::crypto::verify_tls13_signature_with_raw_key(
                    message,
                    &SubjectPublicKeyInfoDer::from(certificate.key_info),
                    signed,
                    &self.algorithms,
                )
            }
            Some(_) | None => rustls::crypto::verify_tls13_signature(message, der, signed, &self.algorithms),
        }
    }
}

impl ServerCertVerifier for CaVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.pinned.contains(end_entity) {
            return Ok(ServerCertVerified::assertion());
        }
        if let Some(verdict) = self.check_v1_or_ca(end_entity, intermediates, now) {
            return verdict.map(|()| ServerCertVerified::assertion());
        }
        rustls::client::verify_server_cert_signed_by_trust_anchor(
            &ParsedCertificate::try_from(end_entity)?,
            &self.roots,
            intermediates,
            now,
            self.algorithms.all,
        )?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.tls12(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.tls13(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

impl ClientCertVerifier for CaVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.mandatory
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.clients.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        match self.check_v1_or_ca(end_entity, intermediates, now) {
            Some(verdict) => verdict.map(|()| ClientCertVerified::assertion()),
            None => self.clients.verify_client_cert(end_entity, intermediates, now),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.tls12(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.tls13(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
