//! Puts an RDB file into the folder of a new server.
//!
//! A server reads either `dump.rdb` or `appendonlydir`, depending on `appendonly`, and starts empty if that one is
//! missing. So both are made, as two names of one file.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::num::NonZeroU64;
use std::os::unix::fs::{MetadataExt as _, chown};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, SyncSender};
use std::thread;

use rustix::fs::{Access, Advice, fadvise};

use super::Error;
use crate::types::explanation::size;

const DUMP: &str = "dump.rdb";
const AOF_FOLDER: &str = "appendonlydir";
const AOF_BASE: &str = "appendonly.aof.1.base.rdb";
const AOF_MANIFEST: &str = "appendonly.aof.manifest";
/// The default of `cluster-config-file`.
const NODES: &str = "nodes.conf";
/// Where the files are until they are complete.
const STAGE: &str = ".vedette-restore";
/// A file in the stage: they are complete, and are being moved.
const COMPLETE: &str = "complete";
/// So many bytes are sent to the disk at a time.
const EARLY_BYTES: u64 = 4 << 20;

/// The directives that name a server's files, with the names that are written.
pub(super) const NAMES: [(&str, &str); 3] =
    [("dbfilename", DUMP), ("appenddirname", AOF_FOLDER), ("appendfilename", "appendonly.aof")];

/// A folder without data. No other restore can use it meanwhile.
pub struct Folder {
    path: PathBuf,
    /// The folder itself, locked.
    handle: File,
    /// The text of [`NODES`], if the server is to be a node of a cluster.
    pub(super) nodes: Option<String>,
}

/// What a folder is like.
pub enum Opened {
    Empty(Folder),
    /// The name of a data file in it.
    HasData(String),
}

impl Folder {
    /// Makes the folder if it is missing, and removes what an interrupted restore has left.
    pub fn open(path: &Path) -> Result<Opened, Error> {
        let open = || {
            fs::create_dir_all(path)?;
            let handle = File::open(path)?;
            // Some network file systems can't lock a folder.
            if matches!(handle.try_lock(), Err(fs::TryLockError::WouldBlock)) {
                return Err(io::Error::other("another restore is writing into it"));
            }
            let folder = Self { path: path.to_owned(), handle, nodes: None };
            folder.undo()?;
            Ok(Self::obstacle(path)?.map_or(Opened::Empty(folder), Opened::HasData))
        };
        open().map_err(|error| unusable(path, &error))
    }

    /// The data file that opening the folder would find. It changes nothing.
    pub fn inspect(path: &Path, is_for_shard: bool) -> Result<Option<String>, Error> {
        let inspect = || {
            let path = std::path::absolute(path)?;
            let nearest = path.ancestors().find(|one| one.exists()).unwrap_or(&path);
            fs::read_dir(nearest)?;
            rustix::fs::access(nearest, Access::WRITE_OK)?;
            let file = if nearest == path { Self::obstacle(&path)? } else { None };
            Ok(file.or_else(|| (is_for_shard && path.join(NODES).exists()).then(|| NODES.to_owned())))
        };
        inspect().map_err(|error| unusable(path, &error))
    }

    /// The name of a data file in the folder. Without one, it fails if a server runs there.
    fn obstacle(path: &Path) -> io::Result<Option<String>> {
        match (Self::data_file(path)?, Self::server(path)) {
            (None, Some(pid)) => Err(io::Error::other(format!(
                "a server runs in it (process {pid}), and would overwrite the restored data; stop it first"
            ))),
            (file, _) => Ok(file),
        }
    }

    /// For a node of a cluster, the file with its id and slots counts as data.
    pub fn open_for_shard(path: &Path) -> Result<Opened, Error> {
        Ok(match Self::open(path)? {
            Opened::Empty(_) if path.join(NODES).exists() => Opened::HasData(NODES.to_owned()),
            opened @ (Opened::Empty(_) | Opened::HasData(_)) => opened,
        })
    }

    /// The process of a server whose `dir` is this folder. Only root sees those of other users.
    fn server(path: &Path) -> Option<String> {
        let id = |folder: fs::Metadata| (folder.dev(), folder.ino());
        let own = fs::metadata(path).map(id).ok()?;
        let is_server = |process: &fs::DirEntry| {
            let line = fs::read(process.path().join("cmdline")).unwrap_or_default();
            let program = line.split(|byte| b"\0 ".contains(byte)).next().unwrap_or_default();
            program.ends_with(b"-server")
                && fs::metadata(process.path().join("cwd")).is_ok_and(|cwd| id(cwd) == own)
        };
        fs::read_dir("/proc").ok()?.flatten().find(is_server)?.file_name().into_string().ok()
    }

    fn data_file(path: &Path) -> io::Result<Option<String>> {
        for entry in fs::read_dir(path)? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            let is_data = match fs::read_dir(path.join(&name)) {
                Ok(mut inside) => inside.any(|file| {
                    name == AOF_FOLDER
                        || file.is_ok_and(|file| file.path().extension() == Some("manifest".as_ref()))
                }),
                // A server that was killed while it saved leaves such files, and never reads them.
                Err(_) if name.starts_with("temp-") => false,
                Err(_) => name == AOF_FOLDER || name.ends_with(".rdb") || name.ends_with(".aof"),
            };
            if is_data {
                return Ok(Some(name));
            }
        }
        Ok(None)
    }

    /// Removes the stage. If only the first of the two names was published, and no server has used it, that goes, too.
    /// If both were published, [`NODES`] follows them.
    fn undo(&self) -> io::Result<()> {
        let (stage, published) = (self.path.join(STAGE), self.path.join(AOF_FOLDER));
        let is_half =
            stage.join(DUMP).exists() && !stage.join(AOF_FOLDER).exists() && stage.join(COMPLETE).exists();
        if is_half && fs::read_dir(&published).is_ok_and(|files| files.count() == 2) {
            fs::rename(&published, stage.join(AOF_FOLDER))?;
        }
        let is_published = !stage.join(DUMP).exists() && self.path.join(DUMP).exists();
        let lacks_nodes = stage.join(NODES).exists() && !self.path.join(NODES).exists();
        if is_published && lacks_nodes && stage.join(COMPLETE).exists() {
            fs::rename(stage.join(NODES), self.path.join(NODES))?;
            self.handle.sync_all()?;
        }
        match fs::remove_dir_all(stage) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// An empty file for the snapshot. `bytes` is its size, if that is known.
    pub(super) fn create(&self, bytes: Option<u64>) -> Result<Output, Error> {
        let stage = self.path.join(STAGE);
        let create = || {
            self.undo()?;
            fs::create_dir(&stage)?;
            File::create_new(stage.join(DUMP))
        };
        let output = Output::new(create().map_err(|error| self.failed(&error))?, &self.path, bytes)?;
        Ok(Output { to_disk: write_early(&output.file).ok(), ..output })
    }

    /// Gives the complete file its names. Blocks.
    pub(super) fn publish(&self) -> Result<(), Error> {
        let stage = self.path.join(STAGE);
        let (dump, aof) = (stage.join(DUMP), stage.join(AOF_FOLDER));
        let (base, manifest) = (aof.join(AOF_BASE), aof.join(AOF_MANIFEST));
        let publish = || {
            fs::create_dir(&aof)?;
            // Some network file systems have no hard links.
            fs::hard_link(&dump, &base).or_else(|_| fs::copy(&dump, &base).map(drop))?;
            fs::write(&manifest, format!("file {AOF_BASE} seq 1 type b\n"))?;
            let nodes = self.nodes.as_ref().map(|text| fs::write(stage.join(NODES), text));
            let nodes = nodes.transpose()?.map(|()| stage.join(NODES));
            // A server that runs as the folder's owner must be able to use what root has restored.
            let owner = self.handle.metadata()?;
            for path in [&dump, &base, &manifest, &aof].into_iter().chain(&nodes) {
                if rustix::process::geteuid().is_root() {
                    // A network file system may refuse that, and then has made its own choice.
                    let _ = chown(path, Some(owner.uid()), Some(owner.gid()));
                }
                File::open(path)?.sync_all()?;
            }
            if let Some(name) = Self::data_file(&self.path)? {
                return Err(io::Error::other(format!(
                    "{name} has appeared in it; is a server running there?"
                )));
            }
            File::create(stage.join(COMPLETE))?;
            File::open(&stage)?.sync_all()?;
            fs::rename(&aof, self.path.join(AOF_FOLDER))?;
            fs::rename(&dump, self.path.join(DUMP))?;
            // Last, because a server with this file alone would serve its slots without their keys.
            if let Some(nodes) = &nodes {
                fs::rename(nodes, self.path.join(NODES))?;
            }
            self.handle.sync_all()
        };
        publish().map_err(|error| self.failed(&error))
    }

    fn failed(&self, error: &io::Error) -> Error {
        Error::Failed(format!("failed to write into {}: {error}", self.path.display()))
    }
}

fn unusable(path: &Path, error: &io::Error) -> Error {
    Error::Failed(format!("failed to use the folder {}: {error}", path.display()))
}

impl Drop for Folder {
    fn drop(&mut self) {
        // The next restore tries again.
        let _ = self.undo();
    }
}

/// Starts a thread that sends the file to the disk while it grows, so that little is left for the final sync. That sync
/// reports all errors.
fn write_early(file: &File) -> io::Result<SyncSender<u64>> {
    let (file, (sender, sizes)) = (file.try_clone()?, mpsc::sync_channel(1));
    thread::Builder::new().spawn(move || {
        sizes.iter().fold(0, |start, end: u64| {
            // Linux begins to write such pages, and keeps them in its cache.
            let _ = fadvise(&file, start, NonZeroU64::new(end - start), Advice::DontNeed);
            end
        })
    })?;
    Ok(sender)
}

/// A file whose errors hold an [`Error`] with its folder.
pub(super) struct Output {
    pub(super) file: File,
    folder: PathBuf,
    written: u64,
    /// Takes the size of the file now and then. `None` if the file needn't reach the disk.
    to_disk: Option<SyncSender<u64>>,
}

impl Output {
    /// Fails if the disk has no room for `bytes`.
    pub(super) fn new(file: File, folder: &Path, bytes: Option<u64>) -> Result<Self, Error> {
        // A file system that doesn't know its size reports no blocks.
        let disk = rustix::fs::fstatvfs(&file).ok().filter(|disk| disk.f_blocks > 0);
        match bytes.zip(disk.map(|disk| disk.f_bavail.saturating_mul(disk.f_frsize))) {
            Some((needed, free)) if needed > free => Err(Error::Failed(format!(
                "the snapshot needs {} in {}, but only {} are free",
                size(needed),
                folder.display(),
                size(free)
            ))),
            Some(_) | None => Ok(Self { file, folder: folder.to_owned(), written: 0, to_disk: None }),
        }
    }
}

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let failed =
            |error| Error::Failed(format!("failed to write into {}: {error}", self.folder.display()));
        let count = self.file.write(bytes).map_err(failed)?;
        let before = self.written;
        self.written += count as u64;
        if let Some(to_disk) =
            self.to_disk.as_ref().filter(|_| self.written / EARLY_BYTES > before / EARLY_BYTES)
        {
            // If the thread is busy, the next size includes these bytes.
            let _ = to_disk.try_send(self.written);
        }
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(path: &Path) -> Vec<String> {
        let mut names: Vec<_> = fs::read_dir(path)
            .unwrap()
            .map(|file| file.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        names
    }

    fn written(path: &Path) -> Folder {
        let Opened::Empty(folder) = Folder::open(path).unwrap() else { panic!("it has data") };
        folder.create(Some(4)).unwrap().write_all(b"data").unwrap();
        folder
    }

    #[test]
    fn files_appear_only_when_they_are_published() {
        let place = tempfile::tempdir().unwrap();
        let path = place.path();
        drop(written(path));
        assert!(names(path).is_empty());
        let folder = written(path);
        assert!(Folder::open(path).err().unwrap().to_string().contains("another restore"));
        folder.publish().unwrap();
        drop(folder);
        assert_eq!(names(path), [AOF_FOLDER, DUMP]);
        assert_eq!(fs::read(path.join(AOF_FOLDER).join(AOF_BASE)).unwrap(), b"data");
    }

    #[test]
    fn half_a_restore_is_undone_unless_a_server_has_used_it() {
        for is_used in [false, true] {
            let place = tempfile::tempdir().unwrap();
            let path = place.path();
            written(path).publish().unwrap();
            fs::create_dir(path.join(STAGE)).unwrap();
            fs::write(path.join(STAGE).join(COMPLETE), "").unwrap();
            fs::rename(path.join(DUMP), path.join(STAGE).join(DUMP)).unwrap();
            if is_used {
                fs::write(path.join(AOF_FOLDER).join("appendonly.aof.1.incr.aof"), "").unwrap();
            }
            assert_eq!(matches!(Folder::open(path).unwrap(), Opened::HasData(_)), is_used);
            assert_eq!(names(path).len(), usize::from(is_used));
        }
    }

    #[test]
    fn data_under_other_names_is_found() {
        for (file, is_data) in [
            ("x.rdb", true),
            ("x.aof", true),
            ("temp-7.rdb", false),
            ("aof/x.aof.manifest", true),
            ("lost+found/x", false),
        ] {
            let place = tempfile::tempdir().unwrap();
            let file = place.path().join(file);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(&file, "").unwrap();
            assert_eq!(
                matches!(Folder::open(place.path()).unwrap(), Opened::HasData(_)),
                is_data,
                "{file:?}"
            );
        }
    }
}
