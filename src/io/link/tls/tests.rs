use std::ffi::OsString;
use std::fs;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::process::Command;
use std::sync::LazyLock;
use std::time::Duration;

use rustls::pki_types::{ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::{ClientConnection, ServerConfig, ServerConnection, Stream};

use super::*;

/// Certificates made by OpenSSL, as the tests of Redis make them: a CA, one of version 1, one of version 3,
/// and one that another CA signed.
pub(in crate::link) struct Certificates {
    dir: tempfile::TempDir,
}

impl Certificates {
    /// A folder of one's own with these certificates. They are made once, because RSA keys take long.
    pub(in crate::link) fn make() -> Self {
        static FILES: LazyLock<Vec<(OsString, Vec<u8>)>> = LazyLock::new(|| {
            let made = Certificates::generate();
            let files = fs::read_dir(made.dir.path()).unwrap().map(Result::unwrap);
            files.map(|file| (file.file_name(), fs::read(file.path()).unwrap())).collect()
        });
        let dir = tempfile::tempdir().unwrap();
        for (name, content) in &*FILES {
            fs::write(dir.path().join(name), content).unwrap();
        }
        Self { dir }
    }

    fn generate() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let script = "set -e
            openssl req -x509 -newkey rsa:2048 -nodes -sha256 -keyout ca.key -out ca.crt -days 10 -subj '/O=T/CN=CA'
            openssl req -x509 -newkey rsa:2048 -nodes -sha256 -keyout o.key -out o.crt -days 10 -subj '/O=T/CN=CA'
            printf '[v3]\\nkeyUsage=digitalSignature,keyEncipherment\\nbasicConstraints=CA:FALSE\\n' > ext
            for n in v1 v3 foreign; do
              openssl req -new -newkey rsa:2048 -nodes -keyout $n.key -out $n.csr -subj \"/O=T/CN=$n\"
            done
            openssl x509 -req -sha256 -in v1.csr -CA ca.crt -CAkey ca.key -CAcreateserial -days 9 -out v1.crt
            openssl x509 -req -sha256 -in v3.csr -CA ca.crt -CAkey ca.key -days 9 -out v3.crt -CAcreateserial \\
              -extfile ext -extensions v3
            openssl x509 -req -sha256 -in foreign.csr -CA o.crt -CAkey o.key -CAcreateserial -days 9 -out foreign.crt";
        let certificates = Self { dir };
        certificates.run(script);
        certificates
    }

    /// Runs a script of OpenSSL commands in the folder.
    fn run(&self, script: &str) {
        let made = Command::new("sh").args(["-ec", script]).current_dir(self.dir.path()).output().unwrap();
        assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    }

    pub(in crate::link) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub(in crate::link) fn files(&self, identity: Option<&str>, protocols: &str) -> TlsFiles {
        TlsFiles {
            cert_file: identity.map(|name| self.path(&format!("{name}.crt"))),
            key_file: identity.map(|name| self.path(&format!("{name}.key"))),
            key_file_pass: None,
            ca_cert_file: Some(self.path("ca.crt")),
            ca_cert_dir: None,
            protocols: protocols.to_owned(),
        }
    }

    /// Connects a client to a server with these certificates, and sends a word in both directions.
    fn exchange(&self, client: Option<&str>, server: &str, protocols: &str) -> Result<(), String> {
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let files = self.files(Some(server), "");
        let verifier = CaVerifier::new(roots(&files).unwrap(), &provider).unwrap();
        let verifier = if client.is_some() { verifier } else { verifier.optional() };
        assert_eq!(verifier.client_auth_mandatory(), client.is_some());
        let [cert, key] = ["crt", "key"].map(|suffix| self.path(&format!("{server}.{suffix}")));
        let shown = identity(&cert, &key, None, &provider);
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_client_cert_verifier(Arc::new(verifier))
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(shown.unwrap())));
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let addr = listener.local_addr().unwrap();
        let serving = std::thread::spawn(move || -> Result<(), String> {
            let mut tcp = listener.accept().unwrap().0;
            let mut tls = ServerConnection::new(Arc::new(config)).unwrap();
            let mut stream = Stream::new(&mut tls, &mut tcp);
            let mut word = [0; 4];
            stream.read_exact(&mut word).map_err(|error| error.to_string())?;
            stream.write_all(&word).map_err(|error| error.to_string())?;
            stream.flush().map_err(|error| error.to_string())
        });
        let config = client_config(&self.files(client, protocols)).map_err(|error| error.to_string())?;
        let mut tcp = std::net::TcpStream::connect(addr).unwrap();
        tcp.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
        let name = ServerName::IpAddress(addr.ip().into());
        let mut tls = ClientConnection::new(config, name).unwrap();
        let mut stream = Stream::new(&mut tls, &mut tcp);
        let mut word = [0; 4];
        let client_result = stream.write_all(b"word").and_then(|()| stream.read_exact(&mut word));
        drop(tcp);
        let server_result = serving.join().unwrap();
        client_result.map_err(|error| error.to_string())?;
        server_result?;
        assert_eq!(&word, b"word");
        Ok(())
    }
}

#[test]
fn certificates_of_the_ca_are_accepted_whatever_their_name_and_version() {
    let made = Certificates::make();
    for protocols in ["", "TLSv1.2", "TLSv1.3", "TLSv1.2 TLSv1.3"] {
        for name in ["v1", "v3"] {
            made.exchange(Some(name), name, protocols).unwrap();
            made.exchange(None, name, protocols).unwrap();
        }
    }
}

#[test]
fn client_and_server_may_use_a_ca_certificate() {
    let made = Certificates::make();
    made.run(
        "printf 'basicConstraints=critical,CA:TRUE\n' > ca.ext
         for n in sub leaf; do openssl req -new -newkey rsa:2048 -nodes -keyout $n.key -out $n.csr -subj /CN=$n; done
         openssl x509 -req -in sub.csr -CA ca.crt -CAkey ca.key -CAcreateserial -days 9 -out sub.crt -extfile ca.ext
         openssl x509 -req -in leaf.csr -CA sub.crt -CAkey sub.key -CAcreateserial -days 9 -out leaf.crt -extfile ca.ext
         cat sub.crt >> leaf.crt",
    );
    for protocols in ["TLSv1.2", "TLSv1.3"] {
        for name in ["ca", "sub", "leaf"] {
            made.exchange(Some(name), name, protocols).unwrap();
            made.exchange(None, name, protocols).unwrap();
        }
        // This CA has the same name, but another key.
        made.exchange(Some("v3"), "o", protocols).unwrap_err();
        made.exchange(Some("o"), "v3", protocols).unwrap_err();
    }
}

#[test]
fn the_number_of_intermediate_certificates_is_limited() {
    let made = Certificates::make();
    made.run(
        "printf 'basicConstraints=critical,CA:TRUE\n' > ca.ext
         for n in sub leaf; do openssl req -new -newkey rsa:2048 -nodes -keyout $n.key -out $n.csr -subj /CN=$n; done
         openssl x509 -req -in sub.csr -CA ca.crt -CAkey ca.key -CAcreateserial -days 9 -out sub.crt -extfile ca.ext
         openssl x509 -req -in leaf.csr -CA sub.crt -CAkey sub.key -CAcreateserial -days 9 -out leaf.crt -extfile ca.ext",
    );
    let verifier = CaVerifier::new(roots(&made.files(None, "")).unwrap(), &Arc::new(provider())).unwrap();
    let read = |name: &str| certificates(&made.path(name), "a certificate").unwrap().remove(0);
    let (leaf, sub, other) = (read("leaf.crt"), read("sub.crt"), read("o.crt"));
    let check = |others: usize| {
        let mut shown = vec![other.clone(); others];
        shown.push(sub.clone());
        verifier.verify_client_cert(&leaf, &shown, UnixTime::now()).is_ok()
    };
    assert!(check(7));
    assert!(!check(8));
}

#[test]
fn p521_is_supported_and_errors_name_unsupported_keys() {
    let made = Certificates::make();
    made.run(
        "new() { openssl req -x509 -nodes -days 9 -subj /CN=$1 -keyout $1.key -out $1.crt -newkey $2; }
         new ed448 ed448
         new pss 'rsa-pss -pkeyopt rsa_keygen_bits:2048'
         new k1 'ec -pkeyopt ec_paramgen_curve:secp256k1'
         new ca 'ec -pkeyopt ec_paramgen_curve:P-521'
         openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-521 -nodes -keyout p521.key -out p521.csr -subj /CN=p
         openssl x509 -req -sha256 -in p521.csr -CA ca.crt -CAkey ca.key -CAcreateserial -days 9 -out p521.crt",
    );
    for protocols in ["TLSv1.2", "TLSv1.3"] {
        made.exchange(Some("p521"), "ca", protocols).unwrap();
        made.exchange(Some("ca"), "p521", protocols).unwrap();
    }
    for (name, kind) in [("ed448", "Ed448"), ("pss", "RSA-PSS"), ("k1", "secp256k1")] {
        let error = client_config(&made.files(Some(name), "")).unwrap_err().to_string();
        assert!(error.contains(kind) && error.contains(&format!("{name}.crt")), "{error}");
        let ca = TlsFiles { ca_cert_file: Some(made.path(&format!("{name}.crt"))), ..TlsFiles::default() };
        let error = client_config(&ca).unwrap_err().to_string();
        assert!(error.contains(kind), "{error}");
    }
}

#[test]
fn encrypted_keys_need_the_right_password() {
    let made = Certificates::make();
    made.run(
        "out='-passout pass:secret -out'
         openssl pkcs8 -topk8 -v2 aes-256-cbc -in v3.key $out a.key
         openssl pkcs8 -topk8 -v2 des3 -v2prf hmacWithSHA1 -in v3.key $out b.key
         openssl pkcs8 -topk8 -scrypt -in v3.key $out c.key
         for c in aes128 aes192 aes256 des3; do openssl rsa -traditional -$c -in v3.key $out $c.key; done
         openssl pkcs8 -topk8 -v1 PBE-SHA1-3DES -in v3.key $out old.key
         openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -days 9 -subj /CN=e -keyout e -out e.crt
         openssl ec -aes256 -in e $out e.key",
    );
    let provider = provider();
    let load = |cert: &str, key: &str, pass: Option<&str>| {
        let [cert, key] = [format!("{cert}.crt"), format!("{key}.key")].map(|name| made.path(&name));
        identity(&cert, &key, pass, &provider).map(drop).map_err(|error| error.to_string())
    };
    for key in ["a", "b", "c", "aes128", "aes192", "aes256", "des3"] {
        load("v3", key, Some("secret")).unwrap();
        let error = load("v3", key, None).unwrap_err();
        assert!(error.contains("set 'tls-key-file-pass'"), "{key}: {error}");
        let error = load("v3", key, Some("wrong")).unwrap_err();
        assert!(!error.contains("wrong"), "{key}: {error}");
    }
    load("e", "e", Some("secret")).unwrap();
    load("v3", "v3", Some("of no use")).unwrap();
    assert!(load("v3", "old", Some("secret")).unwrap_err().contains("openssl pkcs8 -topk8"));
    assert!(load("v3", "v1", None).unwrap_err().contains("it is not the key of"));
    made.run("mkfifo fifo.key fifo.crt");
    assert!(load("v3", "fifo", None).unwrap_err().contains("a FIFO"));
    assert!(load("fifo", "v3", None).unwrap_err().contains("a FIFO"));
}

#[test]
fn certificates_of_another_ca_are_rejected() {
    let made = Certificates::make();
    for protocols in ["TLSv1.2", "TLSv1.3"] {
        made.exchange(Some("v3"), "foreign", protocols).unwrap_err();
        made.exchange(Some("foreign"), "v3", protocols).unwrap_err();
    }
}

#[test]
fn an_expired_or_altered_version_1_certificate_is_rejected() {
    let made = Certificates::make();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let verifier = CaVerifier::new(roots(&made.files(None, "")).unwrap(), &provider).unwrap();
    let der = certificates(&made.path("v1.crt"), "a certificate").unwrap().remove(0);
    let now = UnixTime::now();
    let check = |der: &CertificateDer<'_>, at: UnixTime| verifier.verify_client_cert(der, &[], at).map(drop);
    check(&der, now).unwrap();
    let day = 24 * 3600;
    let expired = UnixTime::since_unix_epoch(Duration::from_secs(now.as_secs() + 10 * day));
    let early = UnixTime::since_unix_epoch(Duration::from_secs(now.as_secs() - day));
    let refusal = |error| Err(rustls::Error::InvalidCertificate(error));
    assert_eq!(check(&der, expired), refusal(rustls::CertificateError::Expired));
    assert_eq!(check(&der, early), refusal(rustls::CertificateError::NotValidYet));
    // Whichever byte is changed, the certificate can't be parsed or its signature is wrong.
    for at in 0..der.len() {
        let mut altered = der.to_vec();
        altered[at] ^= 1;
        check(&CertificateDer::from(altered), now).unwrap_err();
    }
}

#[test]
fn errors_name_the_file_that_cannot_be_used() {
    let made = Certificates::make();
    let text = |files: &TlsFiles| client_config(files).unwrap_err().to_string();
    let files = made.files(Some("nothing"), "");
    assert!(text(&files).contains("nothing.crt"), "{}", text(&files));
    let half = TlsFiles { key_file: None, ..made.files(Some("v1"), "") };
    assert_eq!(text(&half), "certificate and key must be given together");
    assert_eq!(
        text(&TlsFiles::default()),
        "neither 'tls-ca-cert-file' nor 'tls-ca-cert-dir' names a CA certificate"
    );
    assert_eq!(
        text(&made.files(None, "TLSv1.1")),
        "'tls-protocols' must contain TLSv1.2 or TLSv1.3, not only 'TLSv1.1'"
    );
    fs::write(made.path("empty.crt"), "no PEM").unwrap();
    let empty = TlsFiles { ca_cert_file: Some(made.path("empty.crt")), ..TlsFiles::default() };
    assert!(text(&empty).contains("contains no certificate"), "{}", text(&empty));
    let folder = TlsFiles { ca_cert_dir: Some(made.dir.path().to_owned()), ..TlsFiles::default() };
    client_config(&folder).unwrap();
}
