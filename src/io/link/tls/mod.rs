//! TLS for connections to data nodes and peers. Their certificates must be signed by the configured CA; names
//! in them are checked only on request.

mod certificate;
#[doc(hidden)]
pub mod failure;
mod key;
mod verify;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use certificate::{Certificate, PublicKey};
use rustls::client::WebPkiServerVerifier;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::{Error as PemError, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SigningKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore, SupportedProtocolVersion};
pub use verify::CaVerifier;

use crate::files::read_pem;

/// The TLS settings for connections to data nodes and peers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsFiles {
    /// Client certificate with its chain.
    pub cert_file: Option<PathBuf>,
    /// Private key of the client certificate.
    pub key_file: Option<PathBuf>,
    /// Password of an encrypted private key.
    pub key_file_pass: Option<String>,
    /// CA certificates.
    pub ca_cert_file: Option<PathBuf>,
    /// A folder of CA certificates.
    pub ca_cert_dir: Option<PathBuf>,
    /// `tls-protocols`. If empty, all supported versions are allowed.
    pub protocols: String,
}

/// Why TLS can't be configured.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A PEM file can't be read or used.
    #[error("failed to read {what} from '{path}': {reason}")]
    File {
        /// What the file should contain.
        what: &'static str,
        /// The file.
        path: PathBuf,
        /// The reason.
        reason: String,
    },
    /// A certificate is configured without a key, or a key without a certificate.
    #[error("certificate and key must be given together")]
    Incomplete,
    /// Without a CA the other side's certificate can't be verified.
    #[error("neither 'tls-ca-cert-file' nor 'tls-ca-cert-dir' names a CA certificate")]
    NoCa,
    /// `tls-protocols` names no supported version.
    #[error("'tls-protocols' must contain TLSv1.2 or TLSv1.3, not only '{0}'")]
    Protocols(String),
    /// Another error of rustls.
    #[error(transparent)]
    Rustls(#[from] rustls::Error),
}

/// The cryptographic algorithms of all TLS connections.
#[must_use]
pub fn provider() -> CryptoProvider {
    rustls::crypto::aws_lc_rs::default_provider()
}

/// Seeds the random generator of TLS. That measures the processor's jitter for over 100 ms of CPU time, and would
/// otherwise delay the first handshake's thread.
#[doc(hidden)]
pub fn seed_random() {
    // A handshake reports the same failure.
    let _ = provider().secure_random.fill(&mut [0]);
}

/// The configuration of outgoing connections.
///
/// # Errors
/// A file can't be used, or there is no CA.
pub fn client_config(files: &TlsFiles) -> Result<Arc<ClientConfig>, Error> {
    let roots = roots(files)?;
    let identity = match (&files.cert_file, &files.key_file) {
        (Some(cert), Some(key)) => Some(identity(cert, key, files.key_file_pass.as_deref(), &provider())?),
        (None, None) => None,
        (Some(_), None) | (None, Some(_)) => return Err(Error::Incomplete),
    };
    with_verifier(CaVerifier::new(roots, &Arc::new(provider()))?, identity, &files.protocols)
}

/// The configuration of outgoing connections from PEM in memory. `authority` has the CA certificates. `identity` has
/// the client certificate with its chain and its private key. A server with one of the `pinned` certificates is
/// accepted even after that has expired.
///
/// # Errors
/// A certificate or the key can't be used, or there is no CA.
pub fn trusting(
    authority: &[u8],
    identity: Option<&[u8]>,
    pinned: &[u8],
) -> Result<Arc<ClientConfig>, Error> {
    let invalid = |error: PemError| rustls::Error::General(error.to_string());
    let mut store = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(authority) {
        store.add(certificate.map_err(invalid)?)?;
    }
    if store.is_empty() {
        return Err(rustls::Error::General("there is no CA certificate".to_owned()).into());
    }
    let parse = |pem| {
        let chain = CertificateDer::pem_slice_iter(pem).collect::<Result<_, _>>().map_err(invalid)?;
        let key = PrivateKeyDer::from_pem_slice(pem).map_err(invalid)?;
        let signer = provider().key_provider.load_private_key(key)?;
        Ok::<_, Error>(Arc::new(CertifiedKey::new(chain, signer)))
    };
    let pinned = CertificateDer::pem_slice_iter(pinned).flatten().collect();
    let verifier = CaVerifier::new(store, &Arc::new(provider()))?.with_pinned(pinned);
    with_verifier(verifier, identity.map(parse).transpose()?, "")
}

/// A copy of `config` that accepts only a certificate for the host that is dialed, from a CA in the file `authority`.
///
/// # Errors
/// The file can't be used.
#[doc(hidden)]
pub fn checking_names(config: &ClientConfig, authority: &Path) -> Result<Arc<ClientConfig>, Error> {
    let roots = roots(&TlsFiles { ca_cert_file: Some(authority.to_owned()), ..TlsFiles::default() })?;
    let verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), Arc::new(provider())).build();
    let verifier = verifier.map_err(|error| unusable("a CA certificate", authority, &error))?;
    let mut config = config.clone();
    config.dangerous().set_certificate_verifier(verifier);
    Ok(Arc::new(config))
}

/// When the first certificate in `pem` expires, in seconds since the Unix epoch. `None` if it can't be read.
#[doc(hidden)]
pub fn expiry(pem: &[u8]) -> Option<i64> {
    let der = CertificateDer::from_pem_slice(pem).ok()?;
    Some(Certificate::parse(&der)?.not_after)
}

fn with_verifier(
    verifier: CaVerifier,
    identity: Option<Arc<CertifiedKey>>,
    protocols: &str,
) -> Result<Arc<ClientConfig>, Error> {
    let builder = ClientConfig::builder_with_provider(Arc::new(provider()))
        .with_protocol_versions(&versions(protocols)?)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    let mut config = match identity {
        Some(identity) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity))),
        None => builder.with_no_client_auth(),
    };
    // Connections are opened rarely, so keeping the sessions of thousands of data nodes isn't worth the
    // memory.
    config.resumption = rustls::client::Resumption::disabled();
    Ok(Arc::new(config))
}

/// The CA certificates of the files.
///
/// # Errors
/// A file can't be read, or there is no certificate.
pub fn roots(files: &TlsFiles) -> Result<RootCertStore, Error> {
    let mut store = RootCertStore::empty();
    if let Some(file) = &files.ca_cert_file {
        let (mut unsupported, what) = (None, "a CA certificate");
        for cert in certificates(file, what)? {
            match unsupported_kind(&cert) {
                // Other certificates in the file may be supported.
                Some(kind) => unsupported = Some(kind),
                None => store.add(cert).map_err(|error| unusable(what, file, &error))?,
            }
        }
        if let Some(kind) = unsupported.filter(|_| store.is_empty()) {
            return Err(unusable(what, file, &unsupported_text(kind)));
        }
    }
    if let Some(dir) = &files.ca_cert_dir {
        let entries = std::fs::read_dir(dir).map_err(|error| unusable("CA certificates", dir, &error))?;
        for entry in entries.flatten() {
            // Other files in the folder are ignored, as OpenSSL does.
            for cert in certificates(&entry.path(), "a CA certificate").unwrap_or_default() {
                let _ = store.add(cert);
            }
        }
    }
    if store.is_empty() { Err(Error::NoCa) } else { Ok(store) }
}

/// The type of a certificate's key, if it isn't supported.
fn unsupported_kind(cert: &CertificateDer<'_>) -> Option<&'static str> {
    Certificate::parse(cert).and_then(|parsed| parsed.key.unsupported_kind())
}

fn unsupported_text(kind: &str) -> String {
    format!(
        "the type of its key is not supported: {kind}; use RSA, ECDSA on P-256, P-384 or P-521, or Ed25519"
    )
}

/// Reads a certificate with its chain and private key. `pass` decrypts the key. Certificates of version 1 are
/// accepted, too.
///
/// # Errors
/// A file can't be used.
pub fn identity(
    cert: &Path,
    key: &Path,
    pass: Option<&str>,
    provider: &CryptoProvider,
) -> Result<Arc<CertifiedKey>, Error> {
    let chain = certificates(cert, "a certificate")?;
    if let Some(kind) = chain.first().and_then(unsupported_kind) {
        return Err(unusable("a certificate", cert, &unsupported_text(kind)));
    }
    let der = key::load(key, pass).map_err(|reason| unusable("a private key", key, &reason))?;
    let signer = provider
        .key_provider
        .load_private_key(der)
        .map_err(|error| unusable("a private key", key, &error))?;
    if chain.first().is_some_and(|certificate| !may_belong(certificate, &*signer)) {
        return Err(unusable("a private key", key, &format!("it is not the key of '{}'", cert.display())));
    }
    Ok(Arc::new(CertifiedKey::new(chain, signer)))
}

/// Whether a certificate belongs to the private key. True if that can't be determined.
fn may_belong(certificate: &CertificateDer<'_>, signer: &dyn SigningKey) -> bool {
    let public = signer.public_key();
    let own = public.as_ref().and_then(|info| PublicKey::from_info(info));
    let certified = Certificate::parse(certificate).map(|parsed| parsed.key);
    own.zip(certified).is_none_or(|(own, certified)| own.bits == certified.bits)
}

fn certificates(path: &Path, what: &'static str) -> Result<Vec<CertificateDer<'static>>, Error> {
    let text = read_pem(path).map_err(|error| unusable(what, path, &error))?;
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&text).collect();
    let found = found.map_err(|error| unusable(what, path, &error))?;
    if found.is_empty() {
        return Err(unusable(what, path, &"the file contains no certificate"));
    }
    Ok(found)
}

#[doc(hidden)]
pub fn versions(protocols: &str) -> Result<Vec<&'static SupportedProtocolVersion>, Error> {
    if protocols.trim().is_empty() {
        return Ok(rustls::ALL_VERSIONS.to_vec());
    }
    let wanted = |name: &str| protocols.split_ascii_whitespace().any(|word| word.eq_ignore_ascii_case(name));
    let mut chosen = Vec::new();
    if wanted("TLSv1.2") {
        chosen.push(&rustls::version::TLS12);
    }
    if wanted("TLSv1.3") {
        chosen.push(&rustls::version::TLS13);
    }
    if chosen.is_empty() { Err(Error::Protocols(protocols.to_owned())) } else { Ok(chosen) }
}

fn unusable(what: &'static str, path: &Path, reason: &dyn std::fmt::Display) -> Error {
    Error::File { what, path: path.to_owned(), reason: reason.to_string() }
}

#[cfg(test)]
pub(super) mod tests;
