//! Reads the files that people write: configuration, users, passwords, tokens, URLs, certificates and keys.
//!
//! Every read has a limit. [`text`] removes the differences between editors, so that a file from Windows gives the
//! same result as a clean one. No error contains a part of a file, because that can be a secret. All functions block.

pub mod grammar;
pub mod modules;
mod pem;
#[cfg(any(test, feature = "sim"))]
pub mod samples;
pub mod secret;
pub mod text;
pub mod value;

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::FileTypeExt as _;
use std::path::Path;
use std::sync::{Arc, LazyLock, mpsc};
use std::time::Duration;

pub use self::pem::read as read_pem;

/// Limit for a configuration file and for the ACL file, in bytes.
pub const LARGEST_CONFIG: usize = 64 << 20;
/// Limit for a file with certificates or keys, in bytes. All public authorities together need 0.2 MiB.
pub(crate) const LARGEST_PEM: usize = 16 << 20;
/// Limit for a file with passwords, a fleet key or a URL, in bytes.
pub const LARGEST_SECRET: usize = 1 << 20;

/// How long a pipe is waited for. The program that writes to it may first ask for a passphrase.
const PIPE_TIMEOUT: Duration = Duration::from_secs(60);
/// Most threads that wait for pipes.
const MOST_PIPE_READERS: usize = 16;

/// Reads a regular file of at most `limit` bytes. Other kinds are refused before they are opened: a FIFO would block
/// until something writes to it, and a device can be endless.
pub fn read(path: &Path, limit: usize) -> io::Result<Vec<u8>> {
    let metadata = fs::metadata(path)?;
    if let Some(kind) = special_kind(&metadata) {
        return Err(io::Error::other(format!("it is {kind}, not a regular file")));
    }
    check_size(usize::try_from(metadata.len()).unwrap_or(usize::MAX), limit)?;
    // For a folder the system returns a well-known error.
    read_to_limit(File::open(path)?, limit)
}

/// As [`read`], but also reads a pipe or a terminal. A secret may come from `<(PROGRAM)`, or from the FIFO of a
/// password manager.
pub fn read_file_or_pipe(path: &Path, limit: usize) -> io::Result<Vec<u8>> {
    if special_kind(&fs::metadata(path)?).is_none() {
        return read(path, limit);
    }
    read_within(path, limit, PIPE_TIMEOUT)
}

/// After a timeout the thread stays blocked until something writes to the pipe.
fn read_within(path: &Path, limit: usize, timeout: Duration) -> io::Result<Vec<u8>> {
    static READERS: LazyLock<Arc<()>> = LazyLock::new(Arc::default);
    let reader = Arc::clone(&READERS);
    if Arc::strong_count(&reader) > MOST_PIPE_READERS + 1 {
        return Err(io::Error::other(format!(
            "it is a pipe, and {MOST_PIPE_READERS} earlier reads still wait"
        )));
    }
    let (path, (sender, receiver)) = (path.to_owned(), mpsc::channel());
    std::thread::Builder::new().spawn(move || {
        let _counted = reader;
        sender.send(File::open(path).and_then(|file| read_to_limit(file, limit)))
    })?;
    receiver.recv_timeout(timeout).unwrap_or_else(|_| {
        let text = format!("it is a pipe or a device, and did not end within {} s", timeout.as_secs());
        Err(io::Error::new(ErrorKind::TimedOut, text))
    })
}

/// Reads a stream to its end, unless it has more than `limit` bytes.
pub fn read_to_limit(stream: impl Read, limit: usize) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    stream.take(limit as u64 + 1).read_to_end(&mut bytes)?;
    check_size(bytes.len(), limit)?;
    Ok(bytes)
}

/// Refuses a size above the limit. Writers call it, too, so that they write nothing that can't be read again.
pub fn check_size(size: usize, limit: usize) -> io::Result<()> {
    if size <= limit {
        return Ok(());
    }
    let limit = if limit >= 1 << 20 { format!("{} MiB", limit >> 20) } else { format!("{limit} bytes") };
    Err(io::Error::new(ErrorKind::FileTooLarge, format!("it is larger than the limit of {limit}")))
}

fn special_kind(metadata: &fs::Metadata) -> Option<&'static str> {
    let kind = metadata.file_type();
    if kind.is_fifo() {
        Some("a FIFO")
    } else if kind.is_socket() {
        Some("a socket")
    } else {
        (kind.is_char_device() || kind.is_block_device()).then_some("a device")
    }
}

fn invalid(reason: impl Into<String>) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, reason.into())
}

#[cfg(test)]
mod tests;
