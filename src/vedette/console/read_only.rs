//! Lets a command load a daemon's configuration without any effect.

use std::cell::RefCell;
use std::io;
use std::path::{Path, PathBuf};

use crate::config::system::{RealSystem, System};

/// Reads files, and changes nothing. What only the daemon's user may do counts as possible.
#[derive(Default)]
pub(super) struct ReadOnly {
    /// The folder that the `dir` lines lead to.
    dir: RefCell<PathBuf>,
}

impl System for ReadOnly {
    fn executable(&self, _: &str) -> bool {
        true
    }

    fn writable(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn appendable(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        RealSystem.read(&self.dir.borrow().join(path))
    }

    fn read_stdin(&self) -> io::Result<Vec<u8>> {
        Ok(Vec::new())
    }

    fn list(&self, folder: &Path) -> io::Result<Vec<PathBuf>> {
        RealSystem.list(&self.dir.borrow().join(folder))
    }

    fn change_dir(&self, path: &Path) -> io::Result<()> {
        self.dir.borrow_mut().push(path);
        Ok(())
    }

    fn current_dir(&self) -> io::Result<PathBuf> {
        Ok(RealSystem.current_dir()?.join(&*self.dir.borrow()).components().collect())
    }

    fn variable(&self, name: &str) -> Option<String> {
        RealSystem.variable(name)
    }
}
