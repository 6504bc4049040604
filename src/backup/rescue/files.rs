//! The folder with the snapshots of one group's old primaries. All functions block.

use std::fs::{self, DirBuilder, File};
use std::io::{self, BufRead, Write};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::format::{self, Kind, MARKER, MARKER_TEXT, Manifest, SNAPSHOTS};
use crate::keys::Recipients;
use crate::protocol::hex::hex;
use crate::store::check_name;
use crate::types::explanation::size;
use crate::{Error, Silent, codec};

/// Snapshots that are kept for each group.
const KEPT: usize = 5;
/// Follows the group's name. So a store with backups is a safe place: no rescue counts as a backup, or displaces one.
const SUFFIX: &str = ".rescue";
/// The start of the name of a file that isn't complete.
const UNFINISHED: &str = ".unfinished-";
/// An unfinished file or a data object without a manifest belongs to no running daemon after this time.
const ABANDONED_AFTER: Duration = Duration::from_secs(600);

pub(super) struct Folder {
    root: PathBuf,
    /// The group's name in the store.
    name: String,
    snapshots: PathBuf,
    /// The most bytes that a snapshot may have: half of the free space. The daemon's own file may be on this disk.
    room: u64,
}

impl Folder {
    pub(super) fn open(root: &Path, group: &str) -> Result<Self, Error> {
        let name = stored_name(group);
        let own = root.join(&name);
        let snapshots = own.join(SNAPSHOTS);
        let prepare = || {
            DirBuilder::new().recursive(true).mode(0o700).create(&snapshots)?;
            if !own.join(MARKER).exists() {
                write_whole(&own.join(MARKER), |file| file.write_all(MARKER_TEXT.as_bytes()))?;
            }
            remove_abandoned(&snapshots)?;
            // A file system that doesn't know its size reports no blocks.
            let disk = Some(rustix::fs::statvfs(&snapshots)?).filter(|disk| disk.f_blocks > 0);
            Ok(disk.map_or(u64::MAX, |disk| disk.f_bavail.saturating_mul(disk.f_frsize) / 2))
        };
        let room = prepare().map_err(|error| failed(&snapshots, error))?;
        Ok(Self { root: root.to_owned(), name, snapshots, room })
    }

    /// The arguments of `vedette restore` that select a snapshot.
    pub(super) fn arguments(&self, snapshot: &str) -> String {
        format!("{} --store {} --snapshot {snapshot}", self.name, self.root.display())
    }

    /// Stores an RDB file, and then deletes the oldest snapshots. `manifest` lacks the sizes and checksums.
    pub(super) fn write(&self, manifest: Manifest, rdb: impl BufRead) -> Result<(), Error> {
        let data = self.snapshots.join(manifest.data_object());
        let write = || {
            let (rdb, stored) = write_whole(&data, |file| {
                let output = Limited { file, folder: self, written: 0 };
                Ok(codec::pack(rdb, output, &Recipients::default(), &Silent)?)
            })?;
            let manifest = Manifest { rdb_magic: rdb.magic, rdb_bytes: rdb.bytes, stored, ..manifest };
            let path = self.snapshots.join(manifest.object());
            write_whole(&path, |file| file.write_all(&format::seal(&manifest)))?;
            // The snapshot is saved. The next one deletes what stays.
            let _ = self.prune(&manifest.name);
            Ok(())
        };
        write().map_err(|error| failed(&self.snapshots, error))
    }

    /// Keeps `newest` whatever its date is.
    fn prune(&self, newest: &str) -> io::Result<()> {
        let names = names(&self.snapshots)?;
        let mut objects: Vec<_> =
            names.iter().filter_map(|name| Some((format::classify(name)?, name))).collect();
        objects.sort();
        let others =
            objects.iter().filter(|((snapshot, kind), _)| *kind == Kind::Manifest && *snapshot != newest);
        for ((surplus, _), _) in others.rev().skip(KEPT - 1) {
            for (_, name) in objects.iter().filter(|((snapshot, _), _)| snapshot == surplus) {
                fs::remove_file(self.snapshots.join(name))?;
            }
        }
        Ok(())
    }
}

/// A name that a store can't have is replaced by the start of its hexadecimal form.
fn stored_name(group: &str) -> String {
    let name = format!("{group}{SUFFIX}");
    if check_name(&name).is_ok() { name } else { hex(&group.as_bytes()[..group.len().min(90)]) + SUFFIX }
}

fn failed(folder: &Path, error: io::Error) -> Error {
    Error::from_io(error, |error| {
        Error::Failed(format!("failed to write into '{}': {error}", folder.display()))
    })
}

fn names(folder: &Path) -> io::Result<Vec<String>> {
    fs::read_dir(folder)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
}

/// Removes what a daemon has left that was killed while it wrote.
fn remove_abandoned(folder: &Path) -> io::Result<()> {
    let names = names(folder)?;
    for name in &names {
        let lacks_manifest =
            |(snapshot, kind)| kind == Kind::Data && !names.contains(&format!("{snapshot}.json"));
        let path = folder.join(name);
        let age =
            fs::metadata(&path).and_then(|file| file.modified()).ok().and_then(|time| time.elapsed().ok());
        if (name.starts_with(UNFINISHED) || format::classify(name).is_some_and(lacks_manifest))
            && age.is_some_and(|age| age > ABANDONED_AFTER)
        {
            // Another daemon with the same folder may have been faster.
            let _ = fs::remove_file(path);
        }
    }
    Ok(())
}

/// Writes a file that only its owner can read. It gets its name when all of it is on the disk.
fn write_whole<T>(path: &Path, fill: impl FnOnce(&mut File) -> io::Result<T>) -> io::Result<T> {
    let unfinished = path.with_file_name(format!("{UNFINISHED}{}", hex(&rand::random::<[u8; 8]>())));
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(&unfinished)?;
    let write = || {
        let result = fill(&mut file)?;
        file.sync_all()?;
        fs::rename(&unfinished, path)?;
        path.parent().map_or(Ok(()), |folder| File::open(folder)?.sync_all())?;
        Ok(result)
    };
    // If this fails, too, the file counts as abandoned later.
    write().inspect_err(|_| drop(fs::remove_file(&unfinished)))
}

/// A file that takes no more than its folder's room. Its errors hold an [`Error`].
struct Limited<'a> {
    file: &'a mut File,
    folder: &'a Folder,
    written: u64,
}

impl Write for Limited<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Folder { room, snapshots, .. } = self.folder;
        if self.written.saturating_add(bytes.len() as u64) > *room {
            let text =
                format!("the snapshot needs more than {}, which is half of the free space", size(*room));
            return Err(failed(snapshots, io::Error::other(text)).into());
        }
        let count = self.file.write(bytes).map_err(|error| failed(snapshots, error))?;
        self.written += count as u64;
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rdb::tests::file;

    fn manifest(day: usize) -> Manifest {
        Manifest { name: format!("202701{day:02}T000000Z-00"), ..Manifest::default() }
    }

    #[test]
    fn the_newest_snapshots_stay_and_so_does_one_with_a_wrong_date() {
        let root = tempfile::tempdir().unwrap();
        let folder = Folder::open(root.path(), "m").unwrap();
        for day in [2, 3, 4, 5, 6, 7, 1] {
            folder.write(manifest(day), &file(b"data")[..]).unwrap();
        }
        let mut days: Vec<String> =
            names(&folder.snapshots).unwrap().iter().map(|name| name[7..8].to_owned()).collect();
        days.sort();
        assert_eq!(days.concat(), "1144556677");
    }

    #[test]
    fn a_snapshot_that_is_cut_or_too_large_leaves_no_file() {
        let root = tempfile::tempdir().unwrap();
        let (folder, whole) = (Folder::open(root.path(), "m").unwrap(), file(b"data"));
        let cut = folder.write(manifest(1), &whole[..whole.len() - 1]).unwrap_err();
        assert!(cut.to_string().contains("unusable"), "{cut}");
        let full = Folder { room: 9, ..folder };
        let large = full.write(manifest(1), &whole[..]).unwrap_err();
        assert!(large.to_string().contains("half of the free space"), "{large}");
        assert_eq!(names(&full.snapshots).unwrap(), [""; 0]);
    }

    #[test]
    fn the_name_of_a_group_cannot_leave_the_folder() {
        assert_eq!([stored_name("cache"), stored_name("../a")], ["cache.rescue", "2e2e2f61.rescue"]);
    }
}
