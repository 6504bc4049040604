//! Writes the configuration file, and replaces it as a whole where possible.
//!
//! The new text is written to a temporary file in the same folder. That is flushed and renamed to the file's
//! name, and the rename is flushed, too. After a failure at any point the file is either the old or the new
//! one.
//!
//! A file can't be replaced if it is a mount point itself, or if new files can't be created in its folder. It
//! is then written in place: first the file is extended to the size that it needs, then the text is written
//! and flushed. If the disk is full, the old text stays. A power failure during the write can leave a mixture
//! of both texts.
//!
//! All methods block.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Seek as _, SeekFrom, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use super::load::reason;
use super::rewrite::{State, rewrite};
use super::system::read_regular;
use super::values::Values;
use super::{Config, General, limits};
use crate::files::text::decode;
use crate::types::action::Level;
use crate::types::settings::Settings;

const BEYOND_LIMITS: &str = "Did not write the new config file, because the next start would refuse it";

/// Writes the configuration file.
#[derive(Debug)]
pub struct Store<D = RealDisk> {
    path: PathBuf,
    general: General,
    disk: D,
    /// Whether the last write failed. The file can have the new contents even so, but they may not be on the
    /// disk yet.
    last_write_failed: AtomicBool,
    /// Whether the file can't be replaced and must be written in place.
    in_place: AtomicBool,
}

/// The result of a successful write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Saved {
    /// The file was written.
    Written,
    /// The file was written in place for the first time. Contains the reason why it can't be replaced.
    InPlace(String),
    /// The file already had these contents, and was not written.
    Unchanged,
}

/// A failed write. The file is the old one, or the new one if only the last flush failed.
#[derive(Debug, thiserror::Error)]
#[error("{step} ({})", reason(source))]
pub struct WriteError {
    /// The failed operation. Redis logs the same texts.
    pub step: String,
    /// The system's error.
    #[source]
    pub source: io::Error,
}

impl WriteError {
    /// The system's error text.
    #[must_use]
    pub fn reason(&self) -> String {
        reason(&self.source)
    }

    /// Whether the error concerns the folder or the replacement, so that writing in place can still succeed.
    fn concerns_the_folder(&self) -> bool {
        matches!(
            self.source.kind(),
            ErrorKind::PermissionDenied
                | ErrorKind::ReadOnlyFilesystem
                | ErrorKind::ResourceBusy
                | ErrorKind::CrossesDevices
        )
    }
}

impl Store {
    /// A store for the file of this configuration.
    #[must_use]
    pub fn new(config: &Config) -> Self {
        Self::with_disk(config, RealDisk)
    }

    /// A store for a file that was not loaded as a configuration. Only for [`Store::edit`].
    #[must_use]
    pub fn unloaded(path: &Path) -> Self {
        let general = General::new(Values::default(), Path::new("/"), Vec::new(), Vec::new());
        Self::with_parts(path.to_owned(), general, RealDisk)
    }
}

impl<D: Disk> Store<D> {
    /// A store that uses another [`Disk`].
    pub fn with_disk(config: &Config, disk: D) -> Self {
        Self::with_parts(config.path.clone(), config.general.clone(), disk)
    }

    const fn with_parts(path: PathBuf, general: General, disk: D) -> Self {
        Self {
            path,
            general,
            disk,
            last_write_failed: AtomicBool::new(false),
            in_place: AtomicBool::new(false),
        }
    }

    /// Writes the present state. `users` are the `user` lines, `level` is the `loglevel`.
    ///
    /// # Errors
    /// The operation that failed. No temporary file is left behind.
    pub fn write(&self, settings: &Settings, users: &[String], level: Level) -> Result<Saved, WriteError> {
        let failed = |step: &str| {
            let step = step.to_owned();
            move |source| WriteError { step, source }
        };
        // If the path is a symbolic link, its target is replaced, not the link.
        let path = match self.disk.target(&self.path) {
            Ok(path) => path,
            Err(error) if error.kind() == ErrorKind::NotFound => self.path.clone(),
            Err(error) => return Err(failed("Could not find the config file")(error)),
        };
        let old = match self.disk.read(&path) {
            Ok(old) => Some(old),
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            Err(error) => return Err(failed("Could not read the config file")(error)),
        };
        let mut general = self.general.clone();
        general.set_loglevel(level);
        let text =
            old.as_deref().map(decode).transpose().map_err(failed("Could not read the config file"))?;
        let new = rewrite(text.as_deref(), &State { general: &general, users, settings });
        limits::check_saved_groups(settings, &general).map_err(failed(BEYOND_LIMITS))?;
        if old.as_deref() == Some(new.as_slice()) && !self.last_write_failed.load(Ordering::Relaxed) {
            return Ok(Saved::Unchanged);
        }
        self.last_write_failed.store(true, Ordering::Relaxed);
        let saved = self.put(&path, old.as_deref(), &new)?;
        self.last_write_failed.store(false, Ordering::Relaxed);
        Ok(saved)
    }

    /// Writes the file with its present text, to find out whether it is writable. A missing file is no error.
    ///
    /// # Errors
    /// Why the file isn't writable.
    pub fn probe(&self) -> Result<Saved, WriteError> {
        match self.edit(|text| Some(text.to_vec())) {
            Err(error) if error.source.kind() == ErrorKind::NotFound => Ok(Saved::Unchanged),
            result => result,
        }
    }

    /// Changes the text of the file, and writes it as UTF-8. Nothing is written if `change` returns `None`.
    ///
    /// # Errors
    /// The file can't be read or written.
    pub fn edit(&self, change: impl FnOnce(&[u8]) -> Option<Vec<u8>>) -> Result<Saved, WriteError> {
        let failed = |source| WriteError { step: "Could not read the config file".to_owned(), source };
        let path = self.disk.target(&self.path).map_err(failed)?;
        let old = self.disk.read(&path).map_err(failed)?;
        change(&decode(&old).map_err(failed)?)
            .map_or(Ok(Saved::Unchanged), |new| self.put(&path, Some(&old), &new))
    }

    fn put(&self, path: &Path, old: Option<&[u8]>, new: &[u8]) -> Result<Saved, WriteError> {
        limits::check_saved_size(new)
            .map_err(|source| WriteError { step: BEYOND_LIMITS.to_owned(), source })?;
        let Some(old) = old else { return self.replace(path, new).map(|()| Saved::Written) };
        if self.in_place.load(Ordering::Relaxed) {
            return self.overwrite(path, old, new).map(|()| Saved::Written);
        }
        match self.replace(path, new) {
            Ok(()) => Ok(Saved::Written),
            Err(error) if error.concerns_the_folder() => {
                self.overwrite(path, old, new)?;
                self.in_place.store(true, Ordering::Relaxed);
                Ok(Saved::InPlace(error.reason()))
            }
            Err(error) => Err(error),
        }
    }

    /// Writes the file in place. Until all of the new text is written, the file is never shorter than the old
    /// or the new one; it is padded with empty lines and truncated at the end.
    fn overwrite(&self, path: &Path, old: &[u8], new: &[u8]) -> Result<(), WriteError> {
        let failed =
            |source| WriteError { step: "Could not write the config file in place".to_owned(), source };
        let mut file = self.disk.open(path).map_err(failed)?;
        let more = new.len().saturating_sub(old.len());
        if more > 0 {
            let reserved =
                file.seek(SeekFrom::End(0)).and_then(|_| self.write_all(&mut file, &vec![b'\n'; more]));
            if let Err(error) = reserved {
                // The old text is still complete. Only remove the padding.
                let _ = self.disk.truncate(&file, old.len());
                return Err(failed(error));
            }
        }
        let mut text = new.to_vec();
        text.resize(new.len().max(old.len()), b'\n');
        file.rewind().and_then(|()| self.write_all(&mut file, &text)).map_err(failed)?;
        self.disk.sync(&file).map_err(failed)?;
        if text.len() > new.len() {
            self.disk.truncate(&file, new.len()).and_then(|()| self.disk.sync(&file)).map_err(failed)?;
        }
        Ok(())
    }

    fn write_all(&self, file: &mut File, mut text: &[u8]) -> io::Result<()> {
        while !text.is_empty() {
            match self.disk.write(file, text) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(count) => text = text.get(count..).unwrap_or_default(),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn replace(&self, path: &Path, text: &[u8]) -> Result<(), WriteError> {
        let mut name = path.file_name().unwrap_or_default().to_owned();
        name.push(format!(".tmp{}", std::process::id()));
        let temporary = path.with_file_name(name);
        let result = self.write_temporary(&temporary, path, text);
        let result = result.and_then(|()| {
            self.disk
                .rename(&temporary, path)
                .map_err(|source| WriteError { step: "Could not rename tmp config file".to_owned(), source })
        });
        if result.is_err() {
            // Report the first error, and ignore one of this call.
            let _ = self.disk.remove(&temporary);
            return result;
        }
        self.disk
            .sync_folder(
                path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new(".")),
            )
            .map_err(|source| WriteError { step: "Could not sync config file dir".to_owned(), source })
    }

    fn write_temporary(&self, temporary: &Path, path: &Path, text: &[u8]) -> Result<(), WriteError> {
        let failed = |step: &str| {
            let step = step.to_owned();
            move |source| WriteError { step, source }
        };
        let mut file = self.disk.create(temporary).map_err(failed("Could not create tmp config file"))?;
        // Set the owner and mode first, because the contents can include passwords.
        self.disk.copy_owner(&file, path).map_err(failed("Could not chmod config file"))?;
        if let Err(error) = self.write_all(&mut file, text) {
            let written = file.stream_position().unwrap_or_default();
            return Err(failed(&format!("Failed after writing ({written}) bytes to tmp config file"))(error));
        }
        self.disk.sync(&file).map_err(failed("Could not sync tmp config file to disk"))
    }
}

/// The operations of a write. Tests replace them to simulate failures.
pub trait Disk {
    /// The file that a path leads to, after following symbolic links.
    ///
    /// # Errors
    /// The system's.
    fn target(&self, path: &Path) -> io::Result<PathBuf>;
    /// The contents of a file.
    ///
    /// # Errors
    /// The system's.
    fn read(&self, path: &Path) -> io::Result<Vec<u8>>;
    /// Creates an empty file. Other users can read it if the umask allows that. An existing file, left over
    /// from a killed process, is replaced.
    ///
    /// # Errors
    /// The system's.
    fn create(&self, path: &Path) -> io::Result<File>;
    /// Opens an existing file for writing at its beginning.
    ///
    /// # Errors
    /// The system's.
    fn open(&self, path: &Path) -> io::Result<File>;
    /// Truncates a file to `length` bytes.
    ///
    /// # Errors
    /// The system's.
    fn truncate(&self, file: &File, length: usize) -> io::Result<()>;
    /// Writes the beginning of `bytes`, and returns the number of written bytes.
    ///
    /// # Errors
    /// The system's.
    fn write(&self, file: &mut File, bytes: &[u8]) -> io::Result<usize>;
    /// Flushes the contents of a file to the disk.
    ///
    /// # Errors
    /// The system's.
    fn sync(&self, file: &File) -> io::Result<()>;
    /// Prepares `file` for replacing the file `from`: gives it the same owner, and removes permissions that
    /// `from` doesn't have. Does nothing if `from` doesn't exist.
    ///
    /// # Errors
    /// The system's.
    fn copy_owner(&self, file: &File, from: &Path) -> io::Result<()>;
    /// Renames a file, and replaces an existing one.
    ///
    /// # Errors
    /// The system's.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Flushes the entries of a folder to the disk.
    ///
    /// # Errors
    /// The system's.
    fn sync_folder(&self, folder: &Path) -> io::Result<()>;
    /// Removes a file.
    ///
    /// # Errors
    /// The system's.
    fn remove(&self, path: &Path) -> io::Result<()>;
}

/// The real disk.
#[derive(Clone, Copy, Debug, Default)]
pub struct RealDisk;

impl Disk for RealDisk {
    fn target(&self, path: &Path) -> io::Result<PathBuf> {
        fs::canonicalize(path)
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        read_regular(path)
    }

    fn open(&self, path: &Path) -> io::Result<File> {
        fs::OpenOptions::new().write(true).open(path)
    }

    fn truncate(&self, file: &File, length: usize) -> io::Result<()> {
        file.set_len(length as u64)
    }

    fn create(&self, path: &Path) -> io::Result<File> {
        let open = || fs::OpenOptions::new().write(true).create_new(true).mode(0o644).open(path);
        match open() {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                fs::remove_file(path)?;
                open()
            }
            result => result,
        }
    }

    fn write(&self, file: &mut File, bytes: &[u8]) -> io::Result<usize> {
        file.write(bytes)
    }

    fn sync(&self, file: &File) -> io::Result<()> {
        file.sync_all()
    }

    fn copy_owner(&self, file: &File, from: &Path) -> io::Result<()> {
        let old = match fs::metadata(from) {
            Ok(old) => old,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            Err(error) => return Err(error),
        };
        let new = file.metadata()?;
        let mut mode = new.mode() & old.mode() & 0o777;
        let rights = ChownRights::of_this_process();
        let given = || rights.can_change_group(old.gid()) && chown(file, None, Some(old.gid())).is_ok();
        if new.gid() != old.gid() && !given() {
            // The permissions of the old group must not apply to another group.
            mode = (mode & !0o070) | ((mode & 0o007) << 3);
        }
        if new.uid() != old.uid() && rights.can_change_owner() {
            let _ = chown(file, Some(old.uid()), None);
        }
        Ok(rustix::fs::fchmod(file, rustix::fs::Mode::from_raw_mode(mode))?)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn sync_folder(&self, folder: &Path) -> io::Result<()> {
        File::open(folder)?.sync_all()
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }
}

/// Whether this process can change the owner of its files. Don't find it out by calling chown: the system
/// call filter of a service manager can kill the process for it.
#[derive(Debug, PartialEq, Eq)]
struct ChownRights {
    /// The process has the capability CAP_CHOWN.
    capable: bool,
    /// The process has a filter for system calls (seccomp).
    filtered: bool,
}

impl ChownRights {
    fn of_this_process() -> Self {
        Self::read(&fs::read_to_string("/proc/self/status").unwrap_or_default())
    }

    /// Parses the text of `/proc/self/status`. If a field is missing, nothing is allowed.
    fn read(status: &str) -> Self {
        let field = |name: &str| status.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
        let capabilities = field("CapEff:").and_then(|mask| u64::from_str_radix(mask, 16).ok());
        // CAP_CHOWN is bit 0.
        Self {
            capable: capabilities.is_some_and(|mask| mask & 1 == 1),
            filtered: field("Seccomp:") != Some("0"),
        }
    }

    const fn can_change_owner(&self) -> bool {
        self.capable
    }

    /// Every process can give its files to a group that it is a member of.
    fn can_change_group(&self, group: u32) -> bool {
        let own = || {
            let groups = rustix::process::getgroups().unwrap_or_default();
            groups.iter().any(|own| own.as_raw() == group) || rustix::process::getegid().as_raw() == group
        };
        self.capable || (!self.filtered && own())
    }
}

fn chown(file: &File, user: Option<u32>, group: Option<u32>) -> io::Result<()> {
    let user = user.map(rustix::fs::Uid::from_raw);
    let group = group.map(rustix::fs::Gid::from_raw);
    Ok(rustix::fs::fchown(file, user, group)?)
}

#[cfg(test)]
mod tests;
