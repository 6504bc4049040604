//! Reads and writes the ACL file. Both jobs block, so they must run on another thread.

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use crate::files::{self, LARGEST_CONFIG};

/// Reads the ACL file.
#[derive(Debug)]
pub struct LoadJob {
    pub(super) path: PathBuf,
}

impl LoadJob {
    /// Reads the file. Blocks.
    ///
    /// # Errors
    /// The system's error, or why the file is refused: its kind, size or encoding.
    pub fn run(&self) -> io::Result<Vec<u8>> {
        Ok(files::text::decode(&files::read_file_or_pipe(&self.path, LARGEST_CONFIG)?)?.into_owned())
    }
}

/// Writes the ACL file.
#[derive(Debug)]
pub struct SaveJob {
    pub(super) path: PathBuf,
    pub(super) text: Vec<u8>,
}

impl SaveJob {
    /// Replaces the file. If that fails, the old file stays unchanged. Blocks.
    ///
    /// # Errors
    /// The operation that failed, for the log.
    pub fn run(&self) -> Result<(), SaveError> {
        files::check_size(self.text.len(), LARGEST_CONFIG)
            .map_err(|error| SaveError::new("writing", error))?;
        let folder =
            self.path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
        let temporary = self.temporary();
        let written = self.write(&temporary).and_then(|()| {
            std::fs::rename(&temporary, &self.path).map_err(|error| SaveError::new("renaming", error))
        });
        if written.is_err() {
            // The first error is the one to report, so ignore an error of this call.
            drop(std::fs::remove_file(&temporary));
        }
        written?;
        std::fs::File::open(folder)
            .and_then(|folder| folder.sync_all())
            .map_err(|error| SaveError::new("syncing the folder of", error))
    }

    fn write(&self, temporary: &Path) -> Result<(), SaveError> {
        let mut file = create(temporary, &self.path).map_err(|error| SaveError::new("opening", error))?;
        file.write_all(&self.text).map_err(|error| SaveError::new("writing", error))?;
        file.sync_all().map_err(|error| SaveError::new("syncing", error))
    }

    fn temporary(&self) -> PathBuf {
        let mut name = self.path.as_os_str().to_owned();
        name.push(format!(".tmp-{}", std::process::id()));
        name.into()
    }
}

/// Creates the new file with the mode of the old one, so that password hashes stay private.
fn create(temporary: &Path, old: &Path) -> io::Result<std::fs::File> {
    use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
    let mode = std::fs::metadata(old).map_or(0o644, |data| data.permissions().mode() & 0o777);
    // Left over if the daemon was killed during an earlier save.
    drop(std::fs::remove_file(temporary));
    std::fs::OpenOptions::new().write(true).create_new(true).mode(mode).open(temporary)
}

/// The ACL file could not be written.
#[derive(Debug, thiserror::Error)]
#[error("{doing} the ACL file for ACL SAVE: {source}")]
pub struct SaveError {
    doing: &'static str,
    source: io::Error,
}

impl SaveError {
    const fn new(doing: &'static str, source: io::Error) -> Self {
        Self { doing, source }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn save(path: &Path) -> Result<(), SaveError> {
        SaveJob { path: path.to_owned(), text: b"user default on\n".to_vec() }.run()
    }

    #[test]
    fn a_saved_file_can_be_loaded_and_keeps_its_mode() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("users.acl");
        save(&path).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).unwrap();
        save(&path).unwrap();
        assert_eq!(LoadJob { path: path.clone() }.run().unwrap(), b"user default on\n");
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(folder.path().read_dir().unwrap().count(), 1);
    }

    #[test]
    fn a_failed_save_leaves_no_temporary_file() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("users.acl");
        std::fs::create_dir(&path).unwrap();
        std::fs::write(path.join("inside"), "").unwrap();
        let error = save(&path).unwrap_err().to_string();
        assert!(error.starts_with("renaming the ACL file"), "{error}");
        assert_eq!(folder.path().read_dir().unwrap().count(), 1);
        assert!(save(&folder.path().join("none/users.acl")).unwrap_err().to_string().starts_with("opening"));
        assert!(LoadJob { path }.run().is_err());
    }
}
