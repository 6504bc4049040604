//! The operating system as the configuration loader uses it. Tests replace it.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::files::{self, LARGEST_CONFIG};

/// The operations that the configuration loader needs.
pub trait System {
    /// Whether this process can execute the file.
    fn executable(&self, path: &str) -> bool;
    /// Checks that this process can write to the file.
    ///
    /// # Errors
    /// Why it can't.
    fn writable(&self, path: &Path) -> io::Result<()>;
    /// Checks that the file can be opened for appending. Creates it if necessary.
    ///
    /// # Errors
    /// Why it can't be opened.
    fn appendable(&self, path: &Path) -> io::Result<()>;
    /// Reads a regular file.
    ///
    /// # Errors
    /// Why it can't be read.
    fn read(&self, path: &Path) -> io::Result<Vec<u8>>;
    /// Reads standard input to its end.
    ///
    /// # Errors
    /// Why it can't be read.
    fn read_stdin(&self) -> io::Result<Vec<u8>>;
    /// The names of the files in a folder, in any order and without the folder's path.
    ///
    /// # Errors
    /// Why the folder can't be read.
    fn list(&self, folder: &Path) -> io::Result<Vec<PathBuf>>;
    /// Changes the working directory.
    ///
    /// # Errors
    /// Why it can't be changed.
    fn change_dir(&self, path: &Path) -> io::Result<()>;
    /// The working directory.
    ///
    /// # Errors
    /// Why it can't be determined.
    fn current_dir(&self) -> io::Result<PathBuf>;
    /// An environment variable. `None` if it isn't set or isn't UTF-8.
    fn variable(&self, name: &str) -> Option<String>;
}

/// The real system.
#[derive(Clone, Copy, Debug, Default)]
pub struct RealSystem;

impl System for RealSystem {
    fn executable(&self, path: &str) -> bool {
        rustix::fs::access(path, rustix::fs::Access::EXEC_OK).is_ok()
    }

    fn writable(&self, path: &Path) -> io::Result<()> {
        Ok(rustix::fs::access(path, rustix::fs::Access::WRITE_OK)?)
    }

    fn appendable(&self, path: &Path) -> io::Result<()> {
        fs::OpenOptions::new().append(true).create(true).open(path).map(drop)
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        read_regular(path)
    }

    fn read_stdin(&self) -> io::Result<Vec<u8>> {
        files::read_to_limit(io::stdin().lock(), LARGEST_CONFIG)
    }

    fn list(&self, folder: &Path) -> io::Result<Vec<PathBuf>> {
        fs::read_dir(folder)?.map(|entry| entry.map(|entry| PathBuf::from(entry.file_name()))).collect()
    }

    fn change_dir(&self, path: &Path) -> io::Result<()> {
        std::env::set_current_dir(path)
    }

    fn current_dir(&self) -> io::Result<PathBuf> {
        std::env::current_dir()
    }

    fn variable(&self, name: &str) -> Option<String> {
        std::env::var(name).ok()
    }
}

/// Paths that lead to the streams of this process. Another process or a later start would read something else
/// there.
const STREAMS: [&str; 5] = ["/dev/stdin", "/dev/stdout", "/dev/stderr", "/dev/fd", "/proc"];

/// Reads a regular file that is not larger than a configuration file may be.
pub(crate) fn read_regular(path: &Path) -> io::Result<Vec<u8>> {
    read_lasting(path, LARGEST_CONFIG)
}

/// Reads a regular file of at most `limit` bytes that is still there at the next start.
pub(crate) fn read_lasting(path: &Path, limit: usize) -> io::Result<Vec<u8>> {
    if STREAMS.iter().any(|stream| path.starts_with(stream)) {
        return Err(io::Error::other("it is a stream of this process, not a regular file"));
    }
    files::read(path, limit)
}
