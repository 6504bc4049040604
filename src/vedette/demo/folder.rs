//! The temporary folder, removed on drop.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use super::error::Error;

/// A new folder in the system's temporary folder, readable only by its owner.
pub(super) struct Folder {
    path: PathBuf,
    keep: bool,
}

impl Folder {
    /// Creates the folder. With `keep` it isn't removed.
    pub(super) fn new(keep: bool) -> Result<Self, Error> {
        let base = std::env::temp_dir();
        let process = std::process::id();
        for attempt in 0..100 {
            let path = base.join(format!("vedette-demo-{process}-{attempt}"));
            match DirBuilder::new().mode(0o700).create(&path) {
                Ok(()) => return Ok(Self { path, keep }),
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                Err(source) => return Err(Error::Folder { action: "create", path, source }),
            }
        }
        let source = io::ErrorKind::AlreadyExists.into();
        Err(Error::Folder { action: "create a folder in", path: base, source })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Creates a folder in it.
    pub(super) fn folder(&self, name: &str) -> Result<PathBuf, Error> {
        let path = self.path.join(name);
        match fs::create_dir(&path) {
            Ok(()) => Ok(path),
            Err(source) => Err(Error::Folder { action: "create", path, source }),
        }
    }

    /// Whether the folder remains after the demo.
    pub(super) fn kept(&self) -> bool {
        self.keep
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        if !self.keep {
            // A failure only leaves the folder behind.
            let _ = fs::remove_dir_all(&self.path);
        }
    }
}

pub(super) fn write(path: &Path, text: &str) -> Result<(), Error> {
    fs::write(path, text).map_err(|source| Error::Folder { action: "write", path: path.to_owned(), source })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_folder_is_removed_with_its_content_unless_kept() {
        let folder = Folder::new(false).unwrap();
        let path = folder.path().to_owned();
        let inner = folder.folder("node").unwrap();
        write(&inner.join("file"), "text").unwrap();
        drop(folder);
        assert!(!path.exists());

        let kept = Folder::new(true).unwrap();
        let path = kept.path().to_owned();
        drop(kept);
        assert!(path.exists());
        fs::remove_dir_all(path).unwrap();
    }

    #[test]
    fn two_demos_have_different_folders() {
        let (one, two) = (Folder::new(false).unwrap(), Folder::new(false).unwrap());
        assert_ne!(one.path(), two.path());
    }
}
