//! The TLS listener.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};

use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::pki_types::ServerName;
use rustls::{ClientConnection, StreamOwned};
use vedette::config::Identity;
use vedette::config::general::{AuthClients, Tls};
use vedette::link::tls::{TlsFiles, client_config};
use vedette::server::{Server, ServerConfig};

use super::running::{Running, TIMEOUT, config, free_port, general};

/// A certificate authority, with its files in a folder.
struct Authority {
    folder: tempfile::TempDir,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    fn new() -> Self {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let folder = tempfile::tempdir().unwrap();
        let certificate = params.self_signed(&key).unwrap();
        std::fs::write(folder.path().join("ca.crt"), certificate.pem()).unwrap();
        Self { folder, issuer: Issuer::new(params, key) }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Writes `name.crt` and `name.key`.
    fn issue(&self, name: &str) {
        let key = KeyPair::generate().unwrap();
        let params = CertificateParams::new(vec![name.to_owned()]).unwrap();
        let certificate = params.signed_by(&key, &self.issuer).unwrap();
        std::fs::write(self.path(&format!("{name}.crt")), certificate.pem()).unwrap();
        std::fs::write(self.path(&format!("{name}.key")), key.serialize_pem()).unwrap();
    }

    fn options(&self, auth_clients: AuthClients) -> Tls {
        Tls {
            port: free_port(),
            cert_file: Some(self.path("server.crt")),
            key_file: Some(self.path("server.key")),
            ca_cert_file: Some(self.path("ca.crt")),
            auth_clients,
            ..Tls::default()
        }
    }

    /// Connects, with the client certificate of this name if there is one.
    fn connect(&self, port: u16, certificate: Option<&str>) -> StreamOwned<ClientConnection, TcpStream> {
        let files = TlsFiles {
            ca_cert_file: Some(self.path("ca.crt")),
            cert_file: certificate.map(|name| self.path(&format!("{name}.crt"))),
            key_file: certificate.map(|name| self.path(&format!("{name}.key"))),
            ..TlsFiles::default()
        };
        let name = ServerName::try_from("vedette.test").unwrap();
        let session = ClientConnection::new(client_config(&files).unwrap(), name).unwrap();
        let stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        StreamOwned::new(session, stream)
    }

    /// The reply to PING. None if the connection fails.
    fn ping(&self, port: u16, certificate: Option<&str>) -> Option<String> {
        let mut stream = self.connect(port, certificate);
        stream.write_all(b"PING\r\nQUIT\r\n").ok()?;
        let mut text = String::new();
        stream.read_to_string(&mut text).ok()?;
        Some(text)
    }
}

fn serve(authority: &Authority, auth_clients: AuthClients) -> Running {
    Running::with(|general| general.tls = authority.options(auth_clients))
}

const PONG: &str = "+PONG\r\n+OK\r\n";

#[test]
fn client_certificates_are_checked_as_configured() {
    let (authority, other) = (Authority::new(), Authority::new());
    authority.issue("server");
    authority.issue("client");
    other.issue("client");
    // The `foreign` client has a certificate from another CA, but still trusts the server's certificate.
    for ending in ["crt", "key"] {
        std::fs::copy(other.path(&format!("client.{ending}")), authority.path(&format!("foreign.{ending}")))
            .unwrap();
    }
    for (mode, none, good, foreign) in [
        (AuthClients::Yes, false, true, false),
        (AuthClients::Optional, true, true, false),
        (AuthClients::No, true, true, true),
    ] {
        let server = serve(&authority, mode);
        for (certificate, wanted) in [(None, none), (Some("client"), good), (Some("foreign"), foreign)] {
            let got = authority.ping(server.tls_port, certificate);
            assert_eq!(got.as_deref() == Some(PONG), wanted, "{mode:?} {certificate:?} {got:?}");
        }
        server.client().expect_reply("PING", "+PONG\n");
    }
}

#[test]
fn the_port_for_outside_clients_uses_tls_if_there_is_a_tls_port() {
    let authority = Authority::new();
    authority.issue("server");
    let start = |tls| {
        let (mut general, port) = (general(), free_port());
        (general.port, general.tls, general.requirepass) = (free_port(), tls, Some("secret".to_owned()));
        (Running::of(ServerConfig { outside_port: Some(port), ..config(general, Identity::Redis70) }), port)
    };
    let (_server, port) = start(authority.options(AuthClients::No));
    let refused = "-NOAUTH Authentication required.\r\n+OK\r\n";
    assert_eq!(authority.ping(port, None).as_deref(), Some(refused));

    let (server, port) = start(Tls::default());
    let mut outside = super::running::Client::connect(port);
    outside.expect_reply("PING", "-NOAUTH Authentication required.\n").expect_reply("AUTH secret", "+OK\n");
    // This daemon knows no address for outside clients.
    outside.expect_reply("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", "*-1\n");
    outside.expect_reply("SUBSCRIBE +sdown", "*3\n$9\nsubscribe\n$6\n+sdown\n:1\n");
    assert_eq!(server.publish("+sdown", "master m 127.0.0.1 6379"), 1);
    outside.expect("*3\n$7\nmessage\n$6\n+sdown\n$12\nmaster m ? 0\n");
}

#[test]
fn a_read_only_port_for_outside_clients_answers_only_queries() {
    let (mut general, port) = (general(), free_port());
    let inside = free_port();
    (general.port, general.outside_read_only) = (inside, true);
    let _server =
        Running::of(ServerConfig { outside_port: Some(port), ..config(general, Identity::Redis70) });
    let mut outside = super::running::Client::connect(port);
    outside.expect_reply("CLIENT SETNAME shop", "+OK\n");
    outside.expect_reply("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", "*-1\n");
    for (command, name) in [
        ("SENTINEL FAILOVER mymaster", "sentinel|failover"),
        ("SHUTDOWN", "shutdown"),
        ("CLIENT KILL ID 999", "client|kill"),
        ("ACL SETUSER default off", "acl|setuser"),
        ("PUBLISH __sentinel__:hello x", "publish"),
    ] {
        let refusal = format!("-NOPERM '{name}' is not allowed at this port, which only answers queries\n");
        outside.expect_reply(command, &refusal);
    }
    super::running::Client::connect(inside).expect_reply("CLIENT KILL ID 999", ":0\n");
}

#[test]
fn clients_without_tls_disturb_no_other_client() {
    let authority = Authority::new();
    authority.issue("server");
    let server = serve(&authority, AuthClients::No);
    let mut plain = super::running::Client::connect(server.tls_port);
    plain.send("PING\r\n");
    assert!(!plain.read_to_end().contains("PONG"));
    let silent = super::running::Client::connect(server.tls_port);
    assert_eq!(authority.ping(server.tls_port, None).as_deref(), Some(PONG));
    drop(silent);
    server.until("all clients are disconnected", |stats| stats.connected_clients == 0);
}

#[test]
fn large_replies_and_pipelines_work_over_tls() {
    let authority = Authority::new();
    authority.issue("server");
    let server = serve(&authority, AuthClients::No);
    let mut stream = authority.connect(server.tls_port, None);
    stream.write_all("SENTINEL INFO-CACHE 300000\r\n".repeat(20).as_bytes()).unwrap();
    stream.write_all(b"QUIT\r\n").unwrap();
    let mut text = Vec::new();
    stream.read_to_end(&mut text).unwrap();
    assert_eq!(text.len(), 20 * (300_000 + "$300000\r\n\r\n".len()) + 5);
}

#[test]
fn certificates_can_be_reloaded() {
    let authority = Authority::new();
    authority.issue("server");
    let server = serve(&authority, AuthClients::No);
    let shown = || {
        let mut stream = authority.connect(server.tls_port, None);
        stream.write_all(b"PING\r\n").unwrap();
        stream.read_exact(&mut [0; 7]).unwrap();
        stream.conn.peer_certificates().unwrap()[0].clone().into_owned()
    };
    let first = shown();
    authority.issue("server");
    assert_eq!(shown(), first);
    assert_eq!(server.reload(), Vec::<String>::new());
    let second = shown();
    assert_ne!(second, first);
    std::fs::write(authority.path("server.crt"), "nonsense").unwrap();
    let problems = server.reload();
    assert!(problems.len() == 1 && problems[0].contains("server.crt"), "{problems:?}");
    assert_eq!(shown(), second);
}

#[test]
fn configuration_errors_name_the_directive_or_the_file() {
    let authority = Authority::new();
    authority.issue("server");
    let refusal = |change: &dyn Fn(&mut Tls)| {
        let mut general = general();
        general.port = 0;
        general.tls = authority.options(AuthClients::Yes);
        change(&mut general.tls);
        Server::bind(config(general, Identity::Redis70)).unwrap_err().log_lines()
    };
    let last = "Failed to configure TLS. Check logs for more info.";
    assert_eq!(refusal(&|tls| tls.cert_file = None), ["No tls-cert-file configured!", last]);
    assert_eq!(refusal(&|tls| tls.key_file = None), ["No tls-key-file configured!", last]);
    assert!(
        refusal(&|tls| tls.ca_cert_file = None)[0]
            .starts_with("Either tls-ca-cert-file or tls-ca-cert-dir must")
    );
    assert!(
        refusal(&|tls| tls.cert_file = Some(Path::new("/nonexistent").into()))[0].contains("/nonexistent")
    );
    assert!(refusal(&|tls| tls.protocols = "TLSv1.1".into())[0].contains("TLSv1.1"));
    assert!(refusal(&|tls| tls.key_file = tls.cert_file.clone())[0].contains("a private key"));
}

#[test]
fn protocols_and_ciphers_can_be_chosen() {
    let authority = Authority::new();
    authority.issue("server");
    for (protocols, ciphers, suites, wanted) in [
        ("TLSv1.2", Some("ECDHE-ECDSA-AES256-GCM-SHA384"), None, "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384"),
        (
            "TLSv1.2 TLSv1.3",
            Some("DEFAULT:!MEDIUM"),
            Some("TLS_CHACHA20_POLY1305_SHA256"),
            "TLS13_CHACHA20_POLY1305_SHA256",
        ),
    ] {
        let server = Running::with(|general| {
            general.tls = Tls {
                protocols: protocols.into(),
                ciphers: ciphers.map(Into::into),
                ciphersuites: suites.map(Into::into),
                ..authority.options(AuthClients::No)
            };
        });
        let mut stream = authority.connect(server.tls_port, None);
        stream.write_all(b"PING\r\n").unwrap();
        stream.read_exact(&mut [0; 7]).unwrap();
        let suite = stream.conn.negotiated_cipher_suite().unwrap().suite();
        assert_eq!(format!("{suite:?}"), wanted);
    }
}

#[test]
fn unfinished_messages_count_as_memory_of_the_client() {
    let authority = Authority::new();
    authority.issue("server");
    let start = || {
        Running::with(|general| {
            general.tls = authority.options(AuthClients::No);
            general.maxmemory_clients = 256 << 10;
        })
    };
    let evicts = |server: &Running| {
        server.until("the server closes clients to free memory", |_| {
            server.log.lock().unwrap().iter().any(|line| line.contains("Evicting client"))
        });
    };
    // A ClientHello of 61,440 bytes. Its first record, which holds 16,000 bytes, is all that is sent.
    let server = start();
    let hello = [&[22, 3, 1, 0x3e, 0x80, 1, 0, 0xf0, 0][..], &[0; 15_996]].concat();
    let shaking: Vec<_> = (0..16)
        .map(|_| {
            let mut stream = TcpStream::connect(("127.0.0.1", server.tls_port)).unwrap();
            // The server may have closed the connection already.
            let _ = stream.write_all(&hello);
            stream
        })
        .collect();
    evicts(&server);
    drop(shaking);
    // The first 16,000 bytes of a record of 16,384 bytes.
    let server = start();
    let record = [&[23, 3, 3, 0x40, 0][..], &[0; 16_000]].concat();
    let connected: Vec<_> = (0..16)
        .filter_map(|_| {
            let mut stream = authority.connect(server.tls_port, None);
            stream.write_all(b"PING\r\n").and_then(|()| stream.read_exact(&mut [0; 7])).ok()?;
            let _ = stream.sock.write_all(&record);
            Some(stream)
        })
        .collect();
    evicts(&server);
    drop(connected);
}
