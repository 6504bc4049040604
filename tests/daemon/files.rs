//! The daemon and its commands with files from Windows, with typing mistakes, and with endless ones.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::{Command, Stdio};
use std::rc::Rc;

use tempfile::TempDir;

use crate::support::node::NodeSpec;
use crate::support::sentinel::SentinelSpec;
use crate::support::{Certs, Login, Node, Port, Program, Sentinel, eventually};

/// The text as `>` of Windows PowerShell saves it, after a stray empty line.
fn from_windows(text: &str) -> Vec<u8> {
    format!("\u{feff}\n{text}\n").replace('\n', "\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect()
}

/// Writes a file and returns its path.
fn file(folder: &TempDir, name: &str, bytes: impl AsRef<[u8]>) -> String {
    let path = folder.path().join(name);
    fs::write(&path, bytes).unwrap();
    path.display().to_string()
}

fn start(lines: Vec<String>) -> Sentinel {
    Sentinel::start(&SentinelSpec { lines, ..SentinelSpec::default() })
}

/// Runs a command of the console, and returns its output with single blanks between the words.
fn console(sentinel: &Sentinel, words: &[&str], stdin: &[u8]) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_vedette"));
    command.args(words).args(["--at", &format!("127.0.0.1:{}", sentinel.port())]);
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(stdin).unwrap();
    let output = child.wait_with_output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn the_daemon_logs_in_whether_or_not_blanks_and_marks_belong_to_the_password() {
    let folder = TempDir::new().unwrap();
    let cases = [
        ("s3cret", from_windows("s3cret")),
        ("s3cret", "\u{feff}s3cret\r\n".into()),
        ("s3cret", "\n s3cret \n\n".into()),
        (" s3cret ", " s3cret \n".into()),
        ("\u{feff}s3cret", "\u{feff}s3cret\n".into()),
    ];
    let lines = vec!["user default on >admin ~* &* +@all".to_owned()];
    let node = Node::start(&NodeSpec { lines, login: Login::password("admin"), ..NodeSpec::default() });
    let mut lines = Vec::new();
    for (at, (password, bytes)) in cases.iter().enumerate() {
        node.call(&["ACL", "SETUSER", &format!("u{at}"), "on", &format!(">{password}"), "&*", "+@all"]);
        let user = file(&folder, &format!("user{at}"), from_windows(&format!("u{at} ")));
        lines.extend([
            format!("sentinel monitor g{at} 127.0.0.1 {} 1", node.port()),
            format!("vedette auth-user-file g{at} {user}"),
            format!("vedette auth-pass-file g{at} {}", file(&folder, &format!("pass{at}"), bytes)),
        ]);
    }
    let sentinel = start(lines);
    let id = node.info("run_id");
    for at in 0..cases.len() {
        eventually(&format!("INFO of g{at} arrives"), || {
            sentinel.master_field(&format!("g{at}"), "runid") == id
        });
    }
    sentinel.wait_for_log("pass2' has blanks at the beginning or end of its line");
    assert!(!sentinel.log().contains("s3cret"));
}

#[test]
fn a_command_takes_its_password_from_windows_or_a_pipe_but_not_from_an_endless_file() {
    let folder = TempDir::new().unwrap();
    let lines = ["requirepass s3cret", "sentinel monitor orders 127.0.0.1 0 1"].map(str::to_owned).into();
    let login = Login::password("s3cret");
    let sentinel = Sentinel::start(&SentinelSpec { lines, login, ..SentinelSpec::default() });
    let status = |path: &str, stdin| console(&sentinel, &["status", "--sentinel-pass-file", path], stdin);
    for text in
        [status(&file(&folder, "pass", from_windows(" s3cret")), b""), status("/dev/stdin", b"s3cret")]
    {
        assert!(text.contains("orders"), "{text}");
    }
    let text = status("/dev/zero", b"");
    assert!(text.contains("'/dev/zero': it is larger than the limit of 1 MiB"), "{text}");
}

#[test]
fn certificates_and_keys_from_windows_are_used() {
    let (folder, certs) = (TempDir::new().unwrap(), Rc::new(Certs::new()));
    let files = [("cert", "node.crt"), ("key", "node.key"), ("ca-cert", "ca.crt")];
    let lines = files.map(|(kind, name)| {
        let text = fs::read_to_string(certs.dir().join(name)).unwrap().replace('\n', " \n ");
        format!("tls-{kind}-file {}", file(&folder, name, from_windows(&text)))
    });
    let spec = SentinelSpec { lines: lines.into(), certs: Some(certs), ..SentinelSpec::default() };
    assert_eq!(Sentinel::start(&spec).call(&["PING"]).text(), "PONG");
}

#[test]
fn tokens_and_urls_from_windows_are_used() {
    let (folder, admin, token) = (TempDir::new().unwrap(), Port::reserve(), "t".repeat(32));
    let tokens = file(&folder, "tokens", from_windows(&format!(" # staff\nops {token}")));
    let sentinel = start(vec![
        format!("vedette admin 127.0.0.1:{}", admin.number()),
        format!("vedette admin-token-file {tokens}"),
        format!("vedette notify-file json {}", file(&folder, "hook", from_windows("ftp://127.0.0.1/"))),
        format!("vedette history file:{}", file(&folder, "database", from_windows("oracle://127.0.0.1/d"))),
    ]);
    // Only a reader that has decoded the file can object to the scheme.
    sentinel.wait_for_log("hook': the URL must begin with http");
    sentinel.wait_for_log("'oracle://' is not a URL like");
    let mut stream = TcpStream::connect(("127.0.0.1", admin.number())).unwrap();
    let head = "POST /api/v1/groups/none/switchovers HTTP/1.1\r\nHost: localhost\r\nConnection: close";
    let body = "Content-Type: application/json\r\nIf-Match: \"0\"\r\nContent-Length: 2\r\n\r\n{}";
    write!(stream, "{head}\r\nAuthorization: Bearer {token}\r\n{body}").unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    assert!(answer.starts_with("HTTP/1.1 404") && answer.contains("'none'"), "{answer}");
}

#[test]
fn a_time_with_a_unit_is_reported_by_the_log_and_by_doctor_until_it_is_corrected() {
    let lines = ["sentinel monitor m 127.0.0.1 0 2", "sentinel down-after-milliseconds m 5s"];
    let mut sentinel = start(lines.map(str::to_owned).into());
    let warning = "down-after-milliseconds '5s' is read as 5 ms";
    sentinel.wait_for_log(warning);
    sentinel.ok(&["SENTINEL", "FLUSHCONFIG"]);
    sentinel.terminate();
    sentinel.restart();
    let text = console(&sentinel, &["doctor"], b"");
    assert!(text.contains(warning), "{text}");
    sentinel.ok(&["SENTINEL", "SET", "m", "down-after-milliseconds", "5000"]);
    let text = console(&sentinel, &["doctor"], b"");
    assert!(text.contains("1 group") && !text.contains(warning), "{text}");
}

#[test]
fn endless_standard_input_is_refused() {
    let folder = TempDir::new().unwrap();
    let mut command = Program::subject().command();
    command.args([&file(&folder, "s.conf", "port 0\n"), "-"]);
    let output = command.stdin(fs::File::open("/dev/zero").unwrap()).output().unwrap();
    let log = String::from_utf8(output.stdout).unwrap();
    assert!(log.contains("Error reading stdin: it is larger than the limit of 64 MiB"), "{log}");
    assert_eq!(output.status.code(), Some(1));
}
