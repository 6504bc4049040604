use std::path::PathBuf;
use std::process::Command;

use super::samples::saved_forms;
use super::*;

fn fifo(folder: &Path) -> PathBuf {
    let path = folder.join("fifo");
    assert!(Command::new("mkfifo").arg(&path).status().unwrap().success());
    path
}

#[test]
fn a_file_above_the_limit_and_an_endless_one_are_refused() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("file");
    fs::write(&path, "12345").unwrap();
    assert_eq!(read(&path, 5).unwrap(), b"12345");
    assert_eq!(read(&path, 4).unwrap_err().to_string(), "it is larger than the limit of 4 bytes");
    let endless = Path::new("/dev/zero");
    assert!(read(endless, 5).unwrap_err().to_string().contains("a device"));
    assert!(read(&fifo(folder.path()), 5).unwrap_err().to_string().contains("a FIFO"));
    assert!(read_file_or_pipe(endless, LARGEST_SECRET).unwrap_err().to_string().ends_with("of 1 MiB"));
    assert_eq!(read_file_or_pipe(Path::new("/dev/null"), 5).unwrap(), b"");
}

#[test]
fn a_command_reads_a_pipe_but_does_not_wait_forever() {
    let folder = tempfile::tempdir().unwrap();
    let path = fifo(folder.path());
    std::thread::scope(|scope| {
        scope.spawn(|| fs::write(&path, "secret").unwrap());
        assert_eq!(read_file_or_pipe(&path, 10).unwrap(), b"secret");
    });
    assert_eq!(read_within(&path, 10, Duration::ZERO).unwrap_err().kind(), ErrorKind::TimedOut);
}

#[test]
fn a_text_that_cannot_be_decoded_is_refused_with_the_cause() {
    for (bytes, cause) in [
        (&b"\xff\xfe\0\0a\0\0\0"[..], "UTF-32"),
        (b"\xff\xfea\0\n", "cut off"),
        (b"\xff\xfea\0\n\0port 12\n", "another encoding"),
        (b"\xff\xfe\0\xd8a\0", "cut off"),
        (b"caf\xe9", "neither in UTF-8"),
    ] {
        let error = text::decode_string(bytes).unwrap_err().to_string();
        assert!(error.contains(cause), "{bytes:?}: {error}");
    }
}

#[test]
fn commands_try_the_clean_passwords_first_and_then_the_literal_ones() {
    for (form, bytes) in saved_forms("n\u{e9}w one\nold\n") {
        let passwords = secret::passwords(&bytes).unwrap();
        assert_eq!(passwords[..2], ["n\u{e9}w one".as_bytes(), b"old"], "{form}");
    }
    let tried = |bytes| secret::passwords(bytes).unwrap();
    assert_eq!(tried(b"a\r\n\r\n"), [b"a"]);
    assert_eq!(tried(b" a \n"), [&b"a"[..], b" a ", b" a"]);
    assert_eq!(tried(b"\xef\xbb\xbfa"), [&b"a"[..], b"\xef\xbb\xbfa"]);
    assert_eq!(tried(b"caf\xe9\n"), [b"caf\xe9"]);
    assert!(tried(b"\xef\xbb\xbf\r\n").is_empty() && tried(b"\xff\xfe").is_empty());
}

#[test]
fn a_url_is_the_only_line_of_its_file() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("url");
    let url = |bytes: &[u8]| {
        fs::write(&path, bytes).unwrap();
        secret::read_url(&path).map_err(|error| error.to_string())
    };
    for (form, bytes) in saved_forms("https://example.org/secret\n") {
        assert_eq!(url(&bytes).unwrap(), "https://example.org/secret", "{form}");
    }
    assert!(url(b"http://a\nhttp://b\n").unwrap_err().contains("several lines"));
    assert!(url(b" \n").unwrap_err().contains("empty"));
}

#[test]
fn pem_keeps_only_the_empty_line_after_headers() {
    let text = "-----BEGIN KEY-----\nProc-Type: 4\nDEK-Info: A\n\nc2VjcmV0\nAAAA\n-----END KEY-----\n";
    for (form, bytes) in saved_forms(text) {
        assert_eq!(pem::clean(&bytes).unwrap(), text.as_bytes(), "{form}");
    }
    let error = pem::clean(text.replace('\n', " ").as_bytes()).unwrap_err().to_string();
    assert!(error.contains("line breaks") && !error.contains("c2Vj"), "{error}");
}

#[test]
fn a_url_is_read_from_a_fifo() {
    let folder = tempfile::tempdir().unwrap();
    let path = fifo(folder.path());
    let written = path.clone();
    let writer = std::thread::spawn(move || fs::write(written, "https://example.org/hook\n").unwrap());
    assert_eq!(secret::read_url(&path).unwrap(), "https://example.org/hook");
    writer.join().unwrap();
}
