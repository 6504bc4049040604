//! Certificates of a certificate authority that exists only for the test.

use std::fs;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rcgen::{BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, ServerConfig, ServerConnection, StreamOwned};
use tempfile::TempDir;

/// `ca.crt`, `node.crt` and `node.key` in a temporary folder. The certificate is valid for localhost
/// and both loopback addresses.
#[derive(Debug)]
pub struct Certs {
    dir: TempDir,
    authority: &'static str,
}

impl Certs {
    /// Creates an authority, and one certificate for servers and clients.
    pub fn new() -> Self {
        Self::named("vedette test authority")
    }

    /// As [`Certs::new`]. OpenSSL can trust two such authorities at once only if their names differ.
    pub fn named(authority: &'static str) -> Self {
        let certs = Self { dir: TempDir::with_prefix("vedette-certs").unwrap(), authority };
        certs.issue();
        certs
    }

    /// Replaces all files with those of a new authority, which doesn't trust
    /// certificates that were issued before.
    pub fn issue(&self) {
        self.issue_until(4096);
    }

    /// As [`Certs::issue`], with a certificate that expires at the beginning of this year.
    pub fn issue_until(&self, year: i32) {
        self.issue_with(|params| params.not_after = rcgen::date_time_ymd(year, 1, 1));
    }

    /// As [`Certs::issue`], with a certificate that servers refuse from a client.
    pub fn issue_for_servers_only(&self) {
        self.issue_with(|params| params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth]);
    }

    /// As [`Certs::issue`], with a certificate for these host names.
    pub fn issue_for(&self, names: &[&str]) {
        let names = names.iter().map(|name| rcgen::SanType::DnsName((*name).try_into().unwrap()));
        self.issue_with(|params| params.subject_alt_names = names.collect());
    }

    fn issue_with(&self, change: impl FnOnce(&mut CertificateParams)) {
        let dir = self.dir.path();
        let ca_key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(vec!["vedette test authority".to_owned()]).unwrap();
        params.distinguished_name.push(DnType::CommonName, self.authority);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let ca = params.self_signed(&ca_key).unwrap();
        let issuer = Issuer::new(params, ca_key);
        let key = KeyPair::generate().unwrap();
        let names = ["localhost", "127.0.0.1", "::1"].map(str::to_owned);
        let mut params = CertificateParams::new(names).unwrap();
        params.distinguished_name.push(DnType::CommonName, "vedette test node");
        change(&mut params);
        let cert = params.signed_by(&key, &issuer).unwrap();
        fs::write(dir.join("ca.crt"), ca.pem()).unwrap();
        fs::write(dir.join("node.crt"), cert.pem()).unwrap();
        fs::write(dir.join("node.key"), key.serialize_pem()).unwrap();
    }

    pub fn ca(&self) -> PathBuf {
        self.dir.path().join("ca.crt")
    }

    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Configuration lines for data nodes and Sentinels: TLS only, also for their outgoing connections.
    pub fn lines(&self, tls_port: u16) -> Vec<String> {
        let dir = self.dir.path().display();
        vec![
            "port 0".to_owned(),
            format!("tls-port {tls_port}"),
            "tls-replication yes".to_owned(),
            format!("tls-cert-file {dir}/node.crt"),
            format!("tls-key-file {dir}/node.key"),
            format!("tls-ca-cert-file {dir}/ca.crt"),
        ]
    }

    /// A TLS server session over `stream`. Clients need no certificate.
    pub fn server(&self, stream: TcpStream) -> impl Read + Write + use<> {
        let chain = vec![CertificateDer::from_pem_file(self.dir().join("node.crt")).unwrap()];
        let key = PrivateKeyDer::from_pem_file(self.dir().join("node.key")).unwrap();
        let config = ServerConfig::builder().with_no_client_auth().with_single_cert(chain, key).unwrap();
        StreamOwned::new(ServerConnection::new(Arc::new(config)).unwrap(), stream)
    }

    /// A TLS client session over `stream`.
    pub fn client(&self, stream: TcpStream) -> io::Result<impl Read + Write + Send + use<>> {
        let dir = self.dir.path();
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(dir.join("ca.crt")).unwrap()).unwrap();
        let chain = vec![CertificateDer::from_pem_file(dir.join("node.crt")).unwrap()];
        let key = PrivateKeyDer::from_pem_file(dir.join("node.key")).unwrap();
        let config =
            ClientConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
                .with_safe_default_protocol_versions()
                .unwrap()
                .with_root_certificates(roots)
                .with_client_auth_cert(chain, key)
                .unwrap();
        let name = ServerName::try_from("localhost").unwrap();
        let session = ClientConnection::new(Arc::new(config), name).map_err(io::Error::other)?;
        Ok(StreamOwned::new(session, stream))
    }
}
