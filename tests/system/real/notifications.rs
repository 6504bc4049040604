//! How messages reach their receivers: through proxies, with logins, and with TLS.

use std::fs;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use crate::support::node::NodeSpec;
use crate::support::sentinel::SentinelSpec;
use crate::support::{Certs, Names, Node, Program, Sentinel, Spec, eventually, poll};

/// The directive for a receiver. Its URL is in the file `name`.
fn receiver(folder: &Path, name: &str, url: &str) -> String {
    fs::write(folder.join(name), url).unwrap();
    format!("vedette notify-file slack {}", folder.join(name).display())
}

fn listen() -> (TcpListener, u16) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let port = listener.local_addr().unwrap().port();
    (listener, port)
}

fn accept(listener: &TcpListener) -> TcpStream {
    let (stream, _) = poll("the daemon connects", || listener.accept());
    stream.set_read_timeout(Some(std::time::Duration::from_secs(30))).unwrap();
    stream
}

/// Reads a request and answers it with 200. Returns its head.
fn answer(stream: impl Read + Write) -> io::Result<String> {
    let (mut reader, mut head) = (BufReader::new(stream), String::new());
    while reader.read_line(&mut head)? > "\r\n".len() {}
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
    reader.read_exact(&mut vec![0; length.map_or(0, |length| length.parse().unwrap())])?;
    reader.get_mut().write_all(b"HTTP/1.1 200 OK\r\n\r\n")?;
    reader.get_mut().flush()?;
    Ok(head)
}

fn doctor(sentinel: &Sentinel) -> String {
    let at = format!("127.0.0.1:{}", sentinel.port());
    let mut command = Command::new(env!("CARGO_BIN_EXE_vedette"));
    String::from_utf8(command.args(["doctor", "--output", "json", "--at", &at]).output().unwrap().stdout)
        .unwrap()
}

#[test]
fn messages_use_the_proxies_and_logins_and_verify_the_host() {
    let (folder, certs) = (TempDir::with_prefix("vedette-notify").unwrap(), Certs::new());
    certs.issue_for(&["hooks.test", "direct.test", "proxy.test"]);
    let [(tunnels, tunnel_port), (plain, plain_port), (direct, direct_port), (wrong, wrong_port)] =
        [(); 4].map(|()| listen());
    let names = Names::new(&[], "attempts:1");
    names.set("hooks.test plain.test proxy.test direct.test wrong.test");
    let program = names
        .program_without_nss()
        .with_variable("HTTPS_PROXY", &format!("http://gate:secret@proxy.test:{tunnel_port}"))
        .with_variable("HTTP_PROXY", "http://proxy.test:1")
        .with_variable("NO_PROXY", "direct.test, wrong.test")
        .with_variable("SSL_CERT_FILE", certs.ca().to_str().unwrap());
    let head = vec![
        receiver(folder.path(), "tunnel", "https://me:secret%2F@hooks.test/secret?a=b"),
        receiver(folder.path(), "plain", &format!("http://me:secret%2F@plain.test:{plain_port}/secret")),
        receiver(folder.path(), "direct", &format!("https://direct.test:{direct_port}")),
        receiver(folder.path(), "wrong", &format!("https://me:secret@wrong.test:{wrong_port}/secret")),
    ];
    let mut group = Spec { programs: vec![program], quorum: 1, replicas: 1, head, ..Spec::default() }.start();
    group.nodes[0].kill();
    // "gate:secret" and "me:secret/"
    let (proxy_login, login) =
        ("uthorization: Basic Z2F0ZTpzZWNyZXQ=\r\n", "\nauthorization: Basic bWU6c2VjcmV0Lw==\r\n");

    let stream = accept(&tunnels);
    let head = answer(&stream).unwrap();
    assert!(head.starts_with("CONNECT hooks.test:443 ") && head.contains(proxy_login), "{head}");
    assert!(!head.contains(login), "{head}");
    let head = answer(certs.server(stream)).unwrap();
    assert!(head.starts_with("POST /secret?a=b ") && head.contains("host: hooks.test\r\n"), "{head}");
    assert!(head.contains(login) && !head.contains(proxy_login), "{head}");

    let head = answer(accept(&plain)).unwrap();
    assert!(head.starts_with("POST /secret "), "{head}");
    assert!(head.contains(login) && !head.contains(proxy_login), "{head}");

    let head = answer(certs.server(accept(&direct))).unwrap();
    assert!(head.starts_with("POST / ") && !head.contains("uthorization"), "{head}");

    assert!(answer(certs.server(accept(&wrong))).is_err());
    let sentinel = group.wait_for_log("not valid for name");
    let (log, findings) = (sentinel.log(), doctor(sentinel));
    assert!(findings.contains("/wrong' failed: invalid peer certificate"), "{findings}");
    assert_eq!(log.matches("failed to send a message").count(), 1, "{log}");
    assert!(!log.contains("secret") && !findings.contains("secret"), "{log}{findings}");
}

#[test]
fn missing_ca_certificates_and_a_wrong_proxy_are_reported_before_a_failover() {
    let folder = TempDir::with_prefix("vedette-notify").unwrap();
    let authorities = folder.path().join("ca.crt");
    let node = Node::start(&NodeSpec::default());
    let program = Program::subject()
        .with_variable("SSL_CERT_FILE", authorities.to_str().unwrap())
        .with_variable("SSL_CERT_DIR", "")
        .with_variable("NO_PROXY", "other.test")
        .with_variable("HTTPS_PROXY", "ftp://me:secret@127.0.0.1:1");
    let (_listener, port) = listen();
    let lines = vec![
        format!("sentinel monitor m 127.0.0.1 {} 1", node.port()),
        receiver(folder.path(), "tls", &format!("https://localhost:{port}/")),
        receiver(folder.path(), "far", "https://far.test/"),
    ];
    let sentinel = Sentinel::start(&SentinelSpec { program, lines, ..SentinelSpec::default() });
    for problem in ["/tls': no CA certificates were found", "/far': HTTPS_PROXY must be like"] {
        sentinel.wait_for_log(problem);
        let findings = doctor(&sentinel);
        assert!(findings.contains(problem) && !findings.contains("secret"), "{findings}");
    }
    assert!(!sentinel.log().contains("secret"));
    fs::copy(Certs::new().ca(), authorities).unwrap();
    receiver(folder.path(), "far", &format!("http://localhost:{port}/"));
    eventually("doctor sees the corrections", || {
        let findings = doctor(&sentinel);
        findings.starts_with('[') && !findings.contains("notifications")
    });
}
